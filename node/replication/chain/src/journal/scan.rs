//! Reads the records of a journal after a crash, and tells torn ones from damaged ones.
//!
//! A record is *torn* if a crash came before its sync. No signature that depends on it has left, so it may be dropped.
//! A record is *damaged* if it was synced and cannot be read. The *gap* is the first place where no record of the
//! current generation can be read. [`crate::journal`] has the argument, and the module `layout` the bytes.

use cairn_base::salvage::Salvaged;
use cairn_ledger::ids::Height;

use super::{
    JournalError,
    disk::Disk,
    generation,
    layout::{
        ALIGN, JournalRecord, Owner, PAGE_BYTES, RECORD_HEADER_BYTES, RECORDS_START, Slot,
        SlotPage, unchecked_generation, unchecked_length,
    },
};

/// The valid content of a journal. Offsets count from the first record.
pub(super) struct Scanned {
    /// The newest slot, with the signatures of the records.
    pub(super) slot: Slot,
    pub(super) slot_page: SlotPage,
    /// The records of the slot's generation, up to the first gap.
    pub(super) records: Vec<JournalRecord>,
    /// The offset at which `records` end.
    pub(super) end: u64,
    /// The offset at which the last whole record behind the gap ends. Without such a record, it equals `end`.
    pub(super) stale_end: u64,
    /// The highest generation of the slot and of all whole records, including those behind the gap.
    pub(super) highest_generation: u64,
    /// Whether the records before the gap have a secret generation. Otherwise a client may have forged the records
    /// behind the gap, as bytes of a transaction in an old body.
    pub(super) has_secret: bool,
    /// Whether a record that was synced cannot be read.
    pub(super) is_damaged: bool,
    /// Whether the disk cannot read the place at which a further record would be. If a crash has also lost the slot
    /// that attests it, such a record may have been synced.
    pub(super) is_gap_unreadable: bool,
    /// Whether the header is intact.
    pub(super) has_header: bool,
}

/// Reads the whole file. An unreadable page reads as zeros, and so is damage like any other.
pub(super) fn read_all(disk: &dyn Disk) -> Result<Salvaged, JournalError> {
    let length = disk.len().map_err(JournalError::io("measuring"))?;
    let read = |at, length| {
        let mut bytes = vec![0; length];
        disk.read_at(at, &mut bytes).map(|()| bytes)
    };
    Salvaged::read_with(0, usize::try_from(length).expect("the file fits memory"), read)
        .map_err(JournalError::io("reading"))
}

/// Reads the newest slot and its records from the whole file. `tip` is that of the store.
pub(super) fn scan(
    owner: &Owner,
    file: &Salvaged,
    tip: Height,
    warnings: &mut Vec<String>,
) -> Result<Scanned, JournalError> {
    let image = &file.bytes[..];
    let has_header = check_header(owner, image, warnings)?;
    let (mut slot, slot_page) = read_newest_slot(owner, image, warnings)?;
    let area = image.get(RECORDS_START as usize..).unwrap_or_default();
    if let Some(first) = owner.read_record(area, 0)
        && first.stamp.generation > slot.generation
    {
        // The slot that began these records is lost: it was torn with the rest of an unsynced write, or damaged later.
        // The stamp of the first record gives the generation and the height of that slot. It needs no `can_follow`,
        // unlike the stamps behind the gap: the bytes of a client's transaction never lie at offset 0.
        slot.generation = first.stamp.generation;
        slot.height = first.stamp.height;
        slot.attested_bytes = 0;
    }

    let mut records = Vec::new();
    let mut end = 0;
    while let Some(raw) = owner.read_record(area, end)
        && raw.stamp.generation == slot.generation
    {
        let (record, signature) =
            raw.decode().map_err(|_| JournalError::Corrupt { what: "a record" })?;
        records.push(record);
        if let Some(signature) = signature {
            slot.guard.remember(signature);
        }
        end = raw.end;
    }

    let is_gap_unreadable = is_unreadable_at(file, end, slot.generation);

    // Whole records may follow the gap. Their stamps show whether the bytes of the gap were synced. Their signatures are
    // not needed: if the gap is torn, none of them was sent, and if it is damaged, their height is closed.
    let has_secret = generation::is_secret(slot.generation);
    // Without a secret, a stamp may be a client's. It then closes at most the height in progress.
    let height_max = if has_secret { Height(u64::MAX) } else { tip.next() };
    let mut stale_end = end;
    let mut highest_generation = slot.generation;
    let mut synced_bytes = slot.attested_bytes;
    let mut has_lost_first_record = false;
    let mut offset = end;
    while offset + RECORD_HEADER_BYTES <= area.len() {
        // The generation comes first, so that lengths inside a body cost no checksum.
        let is_plausible = unchecked_generation(area, offset)
            .is_some_and(|stamped| generation::can_follow(slot.generation, stamped));
        let raw = if is_plausible { owner.read_record(area, offset) } else { None };
        let Some(raw) = raw else {
            offset += ALIGN;
            continue;
        };
        // Records of a later generation were synced, and both its slot and its first record are lost. The damage is
        // then at the height of that generation. A stamp without synced bytes proves no damage: it is from the first
        // write of its generation, which a crash may have torn.
        if raw.stamp.generation > slot.generation && raw.stamp.synced_bytes > 0 {
            slot.generation = raw.stamp.generation;
            slot.height = slot.height.max(raw.stamp.height.min(height_max));
            has_lost_first_record = true;
        }
        highest_generation = highest_generation.max(raw.stamp.generation);
        synced_bytes = synced_bytes.max(raw.stamp.synced_bytes);
        // The file may end within the padding of its last record.
        stale_end = raw.end.min(area.len());
        offset = raw.end;
    }
    assert!(end <= stale_end, "stale records lie behind the valid ones");
    // No chain reaches the largest height, and no floor can lie above it.
    if slot.height.0 == u64::MAX {
        return Err(JournalError::Corrupt { what: "the height" });
    }

    let end = end as u64;
    let stale_end = stale_end as u64;
    let is_damaged = has_lost_first_record || synced_bytes > end;
    Ok(Scanned {
        slot,
        slot_page,
        records,
        end,
        stale_end,
        highest_generation,
        has_secret,
        is_damaged,
        is_gap_unreadable,
        has_header,
    })
}

/// Whether a page is unreadable that a record of a generation at this offset would have.
fn is_unreadable_at(file: &Salvaged, offset: usize, generation: u64) -> bool {
    let area = file.bytes.get(RECORDS_START as usize..).unwrap_or_default();
    let has_begun = unchecked_generation(area, offset) == Some(generation);
    let payload_bytes = unchecked_length(area, offset).filter(|_| has_begun).unwrap_or(0);
    let start = RECORDS_START + offset as u64;
    let end = start + RECORD_HEADER_BYTES as u64 + u64::from(payload_bytes);
    file.unreadable.iter().any(|page| page.start < end && start < page.end)
}

/// Returns whether the header is intact. A damaged one is no loss if both slots are, because their checksums prove the
/// owner and the format.
fn check_header(
    owner: &Owner,
    image: &[u8],
    warnings: &mut Vec<String>,
) -> Result<bool, JournalError> {
    let header = page_at(image, 0).ok_or(JournalError::Corrupt { what: "the header" })?;
    let is_intact = |page| read_slot(owner, image, page).is_some();
    match owner.check_header(header) {
        Err(JournalError::Corrupt { .. })
            if is_intact(SlotPage::First) && is_intact(SlotPage::Second) =>
        {
            warnings.push(
                "the header of the signing state was damaged, and is written again".to_owned(),
            );
            Ok(false)
        }
        checked => checked.map(|()| true),
    }
}

fn read_slot(owner: &Owner, image: &[u8], page: SlotPage) -> Option<Slot> {
    owner.read_slot(page_at(image, page.offset())?)
}

fn read_newest_slot(
    owner: &Owner,
    image: &[u8],
    warnings: &mut Vec<String>,
) -> Result<(Slot, SlotPage), JournalError> {
    let first = read_slot(owner, image, SlotPage::First);
    let second = read_slot(owner, image, SlotPage::Second);
    if first.is_none() || second.is_none() {
        // A crash may tear one slot. It cannot tear both, because only one is written between two syncs.
        warnings.push("one of the two slots of the signing state was torn or damaged".to_owned());
    }
    match (first, second) {
        (Some(first), Some(second)) if second.sequence > first.sequence => {
            Ok((second, SlotPage::Second))
        }
        (Some(first), _) => Ok((first, SlotPage::First)),
        (None, Some(second)) => Ok((second, SlotPage::Second)),
        (None, None) => Err(JournalError::Corrupt { what: "each of the two slots" }),
    }
}

/// `None` if the file ends before the page does.
fn page_at(image: &[u8], offset: u64) -> Option<&[u8]> {
    image.get(offset as usize..(offset + PAGE_BYTES) as usize)
}
