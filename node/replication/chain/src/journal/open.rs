//! Creates a journal, or opens one and decides from which height on its key may sign.
//!
//! That height is the *floor*. It is the height after the last block that was ever stored, unless the journal
//! forbids more or is damaged. [`crate::journal`] explains slots, records and generations.

use std::{fs, io, ops::Range, path::Path};

use cairn_base::files::{in_file, sync_directory_of};
use cairn_ledger::{
    ids::{ChainId, Height, PublicKey},
    planted,
};
use rustix::fs::{CWD, RenameFlags, renameat_with};

use super::{
    Disk, Journal, JournalError, JournalRecord,
    disk::FileDisk,
    generation,
    guard::Guard,
    layout::{Owner, PAGE_BYTES, RECORDS_START, Slot, SlotPage},
    scan::{Scanned, read_all, scan},
};

/// The step by which a file grows. Zeros are written ahead, so that a sync rarely has to write
/// metadata, and a full disk is noticed before a vote needs the space.
const GROWTH_BYTES: u64 = 1 << 20;

/// The state that [`Journal::open`] has recovered from the disk.
#[derive(Debug)]
pub struct Recovered {
    /// The first height at which this node may sign. It is the height after `highest_stored_height`, or above it if the
    /// journal may lack signatures of that height.
    pub may_sign_from: Height,
    /// The highest block that was ever in the store, by the journal.
    pub highest_stored_height: Height,
    /// The records of the height `may_sign_from`, to be replayed in order.
    pub records: Vec<JournalRecord>,
    /// Damage that was repaired, to be logged.
    pub warnings: Vec<String>,
}

/// Which peers a validator [asks for its signatures](crate::identity) before it signs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Witnesses {
    /// A quorum, which may lack the peer that has got the last vote.
    Quorum,
    /// All, because a quorum needs every validator. A vote that none of them has kept has had no effect.
    All,
}

impl Journal {
    /// Creates the journal of a key that has certainly signed nothing on this chain. A crash leaves no file, or a
    /// whole one.
    pub fn create(path: &Path, chain: ChainId, key: PublicKey) -> Result<Self, JournalError> {
        let temporary = path.with_extension("new");
        if let Err(error) = fs::remove_file(&temporary)
            && error.kind() != io::ErrorKind::NotFound
        {
            let error = in_file(&temporary)(error);
            return Err(JournalError::io("clearing what an earlier start left")(error));
        }
        let disk = FileDisk::create(&temporary).map_err(JournalError::io("making"))?;
        let owner = Owner { chain, key };
        let journal =
            Self::format(Box::new(disk), owner, Some(GROWTH_BYTES), generation::draw_secret())?;
        renameat_with(CWD, &temporary, CWD, path, RenameFlags::NOREPLACE)
            .map_err(io::Error::from)
            .map_err(in_file(path))
            .map_err(JournalError::io("naming"))?;
        sync_directory_of(path)
            .map_err(in_file(path))
            .map_err(JournalError::io("syncing the directory"))?;
        Ok(journal)
    }

    /// Does [`Journal::create`] on a simulated disk: it draws no random number, and writes no zeros ahead.
    pub fn create_on(
        disk: Box<dyn Disk>,
        chain: ChainId,
        key: PublicKey,
    ) -> Result<Self, JournalError> {
        Self::format(disk, Owner { chain, key }, None, generation::SECRET_MIN)
    }

    /// Opens a journal. `tip` is the height of the last block in the store: nothing at or below it is ever
    /// signed again. The file is synced before this returns: a killed process may have left bytes in the
    /// page cache only.
    pub fn open(
        path: &Path,
        chain: ChainId,
        key: PublicKey,
        tip: Height,
    ) -> Result<(Self, Recovered), JournalError> {
        Self::open_with(path, chain, key, tip, Witnesses::Quorum)
    }

    /// Does [`Journal::open`]. A height whose last vote may be unreadable stays open only with [`Witnesses::All`].
    pub fn open_with(
        path: &Path,
        chain: ChainId,
        key: PublicKey,
        tip: Height,
        witnesses: Witnesses,
    ) -> Result<(Self, Recovered), JournalError> {
        let disk = FileDisk::open(path).map_err(|error| match error.kind() {
            io::ErrorKind::NotFound => JournalError::Missing { path: path.display().to_string() },
            io::ErrorKind::WouldBlock => JournalError::Locked { path: path.display().to_string() },
            _ => JournalError::io("opening")(error),
        })?;
        let owner = Owner { chain, key };
        let (mut journal, recovered) =
            Self::recover(Box::new(disk), owner, tip, witnesses, generation::draw_secret())?;
        journal.growth_bytes = Some(GROWTH_BYTES);
        Ok((journal, recovered))
    }

    /// Does [`Journal::open`] on a simulated disk: it draws no random number, and writes no zeros ahead.
    pub fn open_on(
        disk: Box<dyn Disk>,
        chain: ChainId,
        key: PublicKey,
        tip: Height,
    ) -> Result<(Self, Recovered), JournalError> {
        Self::recover(disk, Owner { chain, key }, tip, Witnesses::Quorum, generation::SECRET_MIN)
    }

    pub(super) fn recover(
        disk: Box<dyn Disk>,
        owner: Owner,
        tip: Height,
        witnesses: Witnesses,
        secret_generation: u64,
    ) -> Result<(Self, Recovered), JournalError> {
        let file = read_all(disk.as_ref())?;
        let mut warnings = Vec::new();
        let Scanned {
            mut slot,
            slot_page,
            mut records,
            end,
            stale_end,
            highest_generation,
            has_secret,
            is_damaged,
            is_gap_unreadable,
            has_header,
        } = scan(&owner, &file, tip, &mut warnings)?;

        let next = tip.next();
        // The journal begins a height only once the block before it is stored.
        let highest_stored_height = Height(slot.height.0.saturating_sub(1)).max(tip);
        slot.floor = slot.floor.max(next);
        if is_damaged || (is_gap_unreadable && witnesses == Witnesses::Quorum) {
            warnings.push(format!(
                "SIGN_STATE_CORRUPT: records of height {} are damaged; nothing is signed at that height",
                slot.height
            ));
            slot.floor = slot.floor.max(slot.height.next());
        }
        slot.floor = slot.floor.max(slot.height);
        // The store has lost blocks. The records have the votes and the lock of their height, and wait for those blocks.
        if slot.height > next {
            warnings.push(format!(
                "STORE_ROLLBACK: the store ends at height {tip}, but block {highest_stored_height} was stored once; nothing is signed until it is back"
            ));
            if planted!(RollbackClosesTheHeight) {
                slot.floor = slot.floor.max(slot.height.next());
            }
        }
        let may_sign_from = slot.floor;
        // Records are only replayed to go on signing at their height.
        let can_replay = may_sign_from == slot.height;

        let mut journal = Self {
            disk,
            owner,
            maybe_torn_up_to: if slot.height >= tip { highest_stored_height } else { Height(0) },
            slot,
            slot_page,
            is_slot_page_dirty: false,
            pending: Vec::new(),
            must_sync: false,
            synced_bytes: end,
            growth_bytes: None,
            secret_generation,
        };
        // The bytes may be in the page cache only. They must be durable before anything depends on them, and
        // before the other slot is written.
        journal.sync_disk()?;
        if !has_header {
            journal.write(0, &owner.encode_header())?;
        }
        if !can_replay {
            records = Vec::new();
            // A crash can lose the slot and the first record of a generation, and keep later records. They would
            // become valid again if the journal reused that generation.
            journal.slot.generation = if has_secret {
                highest_generation
            } else {
                generation::secret_from(highest_generation, secret_generation)
            };
            // The new slot stores the raised floor. A later start could not compute it again, because the next records
            // overwrite the damaged ones.
            journal.begin_generation(journal.slot.height.max(next))?;
        }
        journal.mend_pages(&file.unreadable)?;
        if can_replay && stale_end > end {
            // Whole records after a torn one are erased. A new record could end exactly where one of them begins, and
            // the next start would then replay a record that this one has dropped.
            journal.write_zeros(RECORDS_START + end, stale_end - end)?;
        }
        journal.sync_disk()?;
        // The kept records are durable now, also those that the earlier process had not synced.
        journal.attest()?;

        assert!(journal.height() > tip, "an open journal is ahead of the store");
        assert_eq!(journal.may_sign_from(), may_sign_from, "the caller gets the journal's floor");
        Ok((journal, Recovered { may_sign_from, highest_stored_height, records, warnings }))
    }

    /// Makes the unreadable pages of the records readable again, with the zeros that the scan has seen there. A floor
    /// that they have raised is durable first.
    fn mend_pages(&mut self, unreadable: &[Range<u64>]) -> Result<(), JournalError> {
        if !unreadable.is_empty() {
            self.sync_disk()?;
        }
        let mut pages = unreadable.iter().filter(|page| page.start >= RECORDS_START);
        pages.try_for_each(|page| self.write_zeros(page.start, PAGE_BYTES))
    }

    /// Writes the header and both slots of an empty journal, durably.
    fn format(
        disk: Box<dyn Disk>,
        owner: Owner,
        growth_bytes: Option<u64>,
        secret_generation: u64,
    ) -> Result<Self, JournalError> {
        let slot = Slot {
            sequence: 1,
            generation: secret_generation,
            height: Height(1),
            floor: Height(1),
            attested_bytes: 0,
            guard: Guard::default(),
        };
        let encoded_slot = owner.encode_slot(&slot);
        let mut journal = Self {
            disk,
            owner,
            slot,
            slot_page: SlotPage::First,
            is_slot_page_dirty: true,
            pending: Vec::new(),
            must_sync: false,
            synced_bytes: 0,
            growth_bytes,
            maybe_torn_up_to: Height(0),
            secret_generation,
        };
        journal.write(0, &owner.encode_header())?;
        journal.write(SlotPage::First.offset(), &encoded_slot)?;
        journal.write(SlotPage::Second.offset(), &encoded_slot)?;
        // The first step of growth is taken before any vote needs it.
        journal.grow_to(1)?;
        journal.sync_disk()?;
        Ok(journal)
    }
}
