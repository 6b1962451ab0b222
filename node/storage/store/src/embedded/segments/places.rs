//! The file `places` says where the record of each block is, so that neither a start nor the memory grows with the
//! blocks. It also shows the loss of the last blocks.
//!
//! The segments remain the source of truth. So most errors of writing this file are ignored: the entries stay in memory
//! until a later write succeeds, and after a crash the next start only searches longer.
//!
//! ```text
//! file       = checkpoint ‖ the entry of each height, from 1 on
//! checkpoint = "places/2" ‖ height ‖ pruned to ‖ last gap ‖ digest (u64 each) ‖ segment (u32) ‖ CRC-32
//! entry      = height (u64) ‖ segment (u32) ‖ sector (u32) ‖ sectors (u32) ‖ CRC-32
//! ```
//!
//! An entry is written when its record is synced. The file is synced only before a [`Checkpoint`], so a start checks the
//! entries after that. Any entry can be [found again](super::relocation) in the segments.
//!
//! Version 0.2.0 has no checkpoint, and appends the entries in the order of the log. It takes this file for a damaged
//! one, and searches all segments.

use std::{
    collections::BTreeMap,
    fs::{self, File},
    io::{self, BufReader, Read, Write},
    ops::RangeInclusive,
    os::unix::fs::FileExt,
    path::{Path, PathBuf},
};

use cairn_base::{
    files::sync_directory,
    salvage::{read_padded, write_over_damage},
};
use cairn_ledger::{
    encoding::{Reader, Writer},
    ids::Height,
};
use parking_lot::Mutex;

use super::{Span, files::is_named, usage::Usage};
use crate::{StoreError, files::replace};

pub(in crate::embedded) const FILE: &str = "places";
/// The name of the file until its first checkpoint.
const DRAFT: &str = "places.new";
const TAG: &[u8; 8] = b"places/2";
const ENTRY_BYTES: usize = 8 + 3 * 4 + 4;
/// A multiple of an entry's size, so that [`Places::import`] can still decode the entries behind a damaged checkpoint.
const CHECKPOINT_BYTES: usize = 2 * ENTRY_BYTES;

/// The number of entries that are read or written at a time. A commit waits for that.
const PAGE_ENTRIES: u64 = 4096;
/// The number of appended entries after which the file is synced.
const UNSYNCED_MAX: u64 = 1024;

impl Span {
    pub(super) fn encode(&self, height: Height) -> [u8; ENTRY_BYTES] {
        let mut bytes = [0; ENTRY_BYTES];
        bytes[..8].copy_from_slice(&height.0.to_be_bytes());
        let numbers = [self.segment, self.sector, self.sectors].map(u32::to_be_bytes);
        bytes[8..20].copy_from_slice(numbers.as_flattened());
        let checksum = crc32fast::hash(&bytes[..20]);
        bytes[20..].copy_from_slice(&checksum.to_be_bytes());
        bytes
    }

    /// `None` if the entry is incomplete, has a wrong checksum, or names height 0, which no block has.
    fn decode(bytes: &[u8]) -> Option<(Height, Self)> {
        let mut reader = Reader::new("place of a block", bytes);
        let height = Height(reader.u64().ok()?);
        let segment = reader.u32().ok()?;
        let sector = reader.u32().ok()?;
        let span = Self { segment, sector, sectors: reader.u32().ok()? };
        (height > Height(0) && span.encode(height) == bytes).then_some((height, span))
    }
}

/// Decodes consecutive entries; `None` for a damaged one.
pub(in crate::embedded) fn entries(bytes: &[u8]) -> impl Iterator<Item = Option<(Height, Span)>> {
    bytes.chunks(ENTRY_BYTES).map(Span::decode)
}

/// Writes the places from height 1 on, for the conversion of an earlier store. The file has no checkpoint, like that of
/// version 0.2.0, so [`Places::open`] imports it, and the start checks it against the segments.
pub(in crate::embedded) fn write(directory: &Path, spans: &[Span]) -> Result<(), StoreError> {
    let entries = (1..).map(Height).zip(spans).flat_map(|(height, span)| span.encode(height));
    replace(&directory.join(FILE), |file| file.write_all(&Vec::from_iter(entries)))
}

/// Splits heights at the borders of pages.
pub(in crate::embedded) fn pages(
    heights: RangeInclusive<Height>,
) -> impl DoubleEndedIterator<Item = RangeInclusive<Height>> {
    let (Height(first), Height(last)) = heights.into_inner();
    let page = move |number: u64| {
        Height(first.max(number * PAGE_ENTRIES + 1))..=Height(last.min((number + 1) * PAGE_ENTRIES))
    };
    (page_of(Height(first))..last.div_ceil(PAGE_ENTRIES)).map(page).filter(|page| !page.is_empty())
}

fn page_of(height: Height) -> u64 {
    height.0.saturating_sub(1) / PAGE_ENTRIES
}

fn offset_of(height: Height) -> u64 {
    CHECKPOINT_BYTES as u64 + (height.0 - 1) * ENTRY_BYTES as u64
}

/// The facts that a start does not check again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Checkpoint {
    /// The entries up to here are synced.
    pub(super) height: Height,
    /// The entries up to here may be outdated, because compaction does not update those of pruned blocks.
    pub(super) pruned_to: Height,
    /// The last block that was without a record, even if it is repaired by now; 0 if there is none. Unless it is
    /// pruned, a start reads the entries of all kept blocks, to list the missing ones.
    pub(super) last_gap: Height,
    /// The [`digest`] of the segments up to `segment`. If the files have another one, entries may be outdated.
    pub(super) digest: u64,
    /// The last segment that had a fingerprint when the checkpoint was written.
    pub(super) segment: u32,
}

/// Combines the fingerprints of segments.
pub(super) fn digest(fingerprints: &BTreeMap<u32, u64>) -> u64 {
    fingerprints.values().fold(0, |digest, fingerprint| digest ^ fingerprint)
}

impl Checkpoint {
    fn encode(&self) -> Vec<u8> {
        let mut writer = Writer::default();
        writer.raw(TAG).u64(self.height.0).u64(self.pruned_to.0).u64(self.last_gap.0);
        writer.u64(self.digest).u32(self.segment);
        let mut bytes = writer.finish();
        bytes.extend(crc32fast::hash(&bytes).to_be_bytes());
        bytes
    }

    fn read(file: &File) -> Option<Self> {
        let bytes = read_padded(file, 0, CHECKPOINT_BYTES).ok()?;
        let mut reader = Reader::new("checkpoint of the places", bytes.strip_prefix(TAG)?);
        let checkpoint = Self {
            height: Height(reader.u64().ok()?),
            pruned_to: Height(reader.u64().ok()?),
            last_gap: Height(reader.u64().ok()?),
            digest: reader.u64().ok()?,
            segment: reader.u32().ok()?,
        };
        (checkpoint.encode() == bytes).then_some(checkpoint)
    }
}

/// The place of each block. Errors of the file lose none: entries stay in memory until they are written.
#[derive(Debug, Default)]
pub(in crate::embedded) struct Places {
    directory: PathBuf,
    file: Option<File>,
    /// Whether `file` has the name [`DRAFT`].
    is_draft: bool,
    height: Height,
    /// The entries that the file lacks. They take precedence over it.
    unwritten: BTreeMap<Height, Span>,
    /// The checkpoint in the file.
    saved: Option<Checkpoint>,
    /// Whether an entry was set or removed since the checkpoint.
    has_changed: bool,
    /// Whether the entry of an earlier block was replaced since the checkpoint.
    has_moved: bool,
    pruned_to: Height,
    /// No kept block after this one is known to lack its record. A repair does not lower it; the next start does.
    pub(super) last_gap: Height,
    /// The fingerprint of each segment as the entries describe it. A fingerprint changes when the file is cut or
    /// compacted.
    pub(super) fingerprints: BTreeMap<u32, u64>,
    /// A cache of [`Places::usage`] for whole pages, by the number of the page.
    usage: Mutex<BTreeMap<u64, Vec<(u32, Usage)>>>,
    #[cfg(test)]
    pub(super) entries_read: std::sync::atomic::AtomicU64,
}

impl Places {
    /// Opens the file. The places end before the first damaged entry that was not synced. The second result is the last
    /// block that any intact entry names, which therefore was committed.
    pub(super) fn open(directory: &Path, pruned_to: Height) -> (Self, Height) {
        let mut places = Self::default();
        places.directory = directory.to_owned();
        places.pruned_to = pruned_to;
        let path = directory.join(FILE);
        let file = File::options().read(true).write(true).open(&path).ok();
        let committed = match file.as_ref().and_then(Checkpoint::read) {
            Some(saved) => {
                places.file = file;
                places.resume(saved)
            }
            None => {
                places.file = create(&directory.join(DRAFT)).ok();
                places.is_draft = true;
                File::open(&path).map_or(Height(0), |earlier| places.import(earlier))
            }
        };
        (places, committed)
    }

    /// Empty places for a scan that must not change the log's own. Their file has no name, and they are never saved.
    pub(in crate::embedded) fn temporary(directory: &Path) -> Self {
        let mut places = Self::default();
        let path = directory.join("places.temporary");
        places.file = create(&path).ok();
        // Ignore errors: a leftover file only wastes space.
        let _ = fs::remove_file(path);
        places
    }

    /// Checks the entries after the checkpoint. Returns the last block that an intact entry names.
    fn resume(&mut self, saved: Checkpoint) -> Height {
        let metadata = self.file.as_ref().and_then(|file| file.metadata().ok());
        let length = metadata.map_or(0, |metadata| metadata.len());
        let in_file = length.saturating_sub(CHECKPOINT_BYTES as u64) / ENTRY_BYTES as u64;
        // `iter` reads only up to `self.height`, so that field first covers the whole file. It is lowered to
        // `intact_to` below.
        self.height = saved.height.max(Height(in_file));
        let mut intact_to = saved.height;
        let mut committed = saved.height;
        for (height, _) in self.iter(saved.height.next()).filter(|(_, span)| span.is_some()) {
            committed = height;
            if height == intact_to.next() {
                intact_to = height;
            }
        }
        self.height = intact_to;
        self.last_gap = saved.last_gap;
        self.saved = Some(saved);
        committed
    }

    /// Takes the entries before the first damaged one from a file without a checkpoint. The last one of a height counts.
    /// Returns the last block that any intact entry names.
    fn import(&mut self, earlier: File) -> Height {
        let mut reader = BufReader::new(earlier);
        let mut bytes = [0; ENTRY_BYTES];
        let mut is_intact = true;
        let mut committed = Height(0);
        while reader.read_exact(&mut bytes).is_ok() {
            let entry = Span::decode(&bytes);
            is_intact &= entry.is_some();
            let Some((height, span)) = entry else { continue };
            committed = committed.max(height);
            if is_intact {
                self.set(height, span);
            }
        }
        committed
    }

    /// The last height.
    pub(in crate::embedded) fn height(&self) -> Height {
        self.height
    }

    pub(super) fn pruned_to(&self) -> Height {
        self.pruned_to
    }

    pub(super) fn saved(&self) -> Option<Checkpoint> {
        self.saved
    }

    /// Whether the checkpoint is missing or outdated, so that a new one is worth its sync at a start.
    pub(super) fn has_changed(&self) -> bool {
        self.has_changed || self.saved.is_none_or(|saved| saved.last_gap != self.last_gap)
    }

    /// `None` if the entry is damaged, or there is none.
    pub(in crate::embedded) fn get(&self, height: Height) -> Option<Span> {
        let (_, span) = self.read(height..=height).pop()?;
        span
    }

    /// The entries from a height on; `None` for a damaged one.
    pub(in crate::embedded) fn iter(
        &self,
        first: Height,
    ) -> impl Iterator<Item = (Height, Option<Span>)> {
        pages(first..=self.height).flat_map(|page| self.read(page))
    }

    /// The entries of at most a page of blocks; `None` for a damaged one.
    pub(super) fn read(&self, heights: RangeInclusive<Height>) -> Vec<(Height, Option<Span>)> {
        let first = Height(1).max(*heights.start());
        let count = (self.height.min(*heights.end()).0 + 1).saturating_sub(first.0);
        #[cfg(test)]
        self.entries_read.fetch_add(count, std::sync::atomic::Ordering::Relaxed);
        let length = count as usize * ENTRY_BYTES;
        let bytes =
            self.file.as_ref().and_then(|file| read_padded(file, offset_of(first), length).ok());
        // Zeros are no valid entry, so all entries of an unreadable file count as damaged.
        let bytes = bytes.unwrap_or_else(|| vec![0; length]);
        let mut places = Vec::with_capacity(count as usize);
        for (height, entry) in (first.0..).map(Height).zip(entries(&bytes)) {
            let in_file = match entry {
                Some((named, span)) if named == height => Some(span),
                _ => None,
            };
            places.push((height, self.unwritten.get(&height).copied().or(in_file)));
        }
        places
    }

    /// The places of at most a page of blocks, of which pruned ones have no sectors. `None` if an entry is damaged.
    pub(super) fn spans(&self, heights: RangeInclusive<Height>) -> Option<Vec<(Height, Span)>> {
        let span = |(height, span): (Height, Option<Span>)| {
            if height <= self.pruned_to {
                Some((height, Span { sectors: 0, ..span.unwrap_or_default() }))
            } else {
                Some((height, span?))
            }
        };
        self.read(heights).into_iter().map(span).collect()
    }

    /// What one of the [`pages`] uses of each segment. `None` if an entry is damaged.
    pub(super) fn usage(&self, heights: RangeInclusive<Height>) -> Option<Vec<(u32, Usage)>> {
        let page = page_of(*heights.start());
        let is_whole = heights.end().0 - heights.start().0 + 1 == PAGE_ENTRIES;
        if is_whole && let Some(cached) = self.usage.lock().get(&page) {
            return Some(cached.clone());
        }
        let mut usage = BTreeMap::<u32, Usage>::new();
        for (_, span) in self.spans(heights)?.into_iter().filter(|(_, span)| span.has_record()) {
            usage.entry(span.segment).or_default().add(Usage::of_record(span));
        }
        let usage = Vec::from_iter(usage);
        if is_whole {
            self.usage.lock().insert(page, usage.clone());
        }
        Some(usage)
    }

    /// Sets a place. Blocks between the last one and this one have no record. The file gets it with a later write.
    pub(in crate::embedded) fn set(&mut self, height: Height, span: Span) {
        for skipped in (self.height.next().0..height.0).map(Height) {
            self.set_one(skipped, Span { sectors: 0, ..span });
        }
        self.set_one(height, span);
    }

    fn set_one(&mut self, height: Height, span: Span) {
        // The entries in memory are written when they fill a page, which bounds the memory. That comes before the
        // insertion, so that the newest entry stays out of the file. A start's scan may yet find its record incomplete
        // and take it back, and an entry in the file says that its block was committed.
        if (self.unwritten.len() as u64 + 1).is_multiple_of(PAGE_ENTRIES) {
            let _ = self.write();
        }
        self.unwritten.insert(height, span);
        self.usage.get_mut().remove(&page_of(height));
        self.has_changed = true;
        self.has_moved |= height <= self.height;
        self.height = self.height.max(height);
        if !span.has_record() {
            self.last_gap = self.last_gap.max(height);
        }
    }

    /// Adds the place of a new last block, and writes it.
    pub(super) fn append(&mut self, height: Height, span: Span) {
        // The new place of a repaired block is synced before a later block follows it. A start searches only behind the
        // last block, so it would not find that record again.
        if self.has_moved {
            let _ = self.save();
        }
        self.set(height, span);
        let _ = if self.unsynced() >= UNSYNCED_MAX { self.save() } else { self.write() };
    }

    /// Changes the place of an earlier block, and writes it.
    pub(super) fn change(&mut self, height: Height, span: Span) {
        // The entries of the last blocks are synced first, so that a crash cannot lose them and keep the changed entry.
        // If that became the last entry, a start would scan only behind its new record, and miss the records of the
        // later blocks, which lie before it.
        // The same holds for the new places of earlier blocks, if the last block moves.
        if self.unsynced() > 0 || (self.has_moved && height == self.height) {
            let _ = self.save();
        }
        self.set(height, span);
        // A start finds a new record again by itself. That a block has none is known only from this file.
        let _ = if span.has_record() { self.write() } else { self.save() };
    }

    /// The number of blocks after the checkpoint.
    fn unsynced(&self) -> u64 {
        self.height.0.saturating_sub(self.saved.map_or(0, |saved| saved.height.0))
    }

    /// Forgets the blocks above a height.
    pub(in crate::embedded) fn truncate(&mut self, height: Height) {
        self.height = height;
        self.unwritten.split_off(&height.next());
        self.usage.get_mut().split_off(&page_of(height.next()));
        self.has_changed = true;
    }

    /// Sets the last pruned block. The height falls to 0 when a snapshot is installed. The blocks above it that were
    /// pruned then get entries without a record.
    pub(super) fn set_pruned(&mut self, to: Height) {
        let before = std::mem::replace(&mut self.pruned_to, to);
        if to != before {
            self.usage.get_mut().retain(|page, _| *page > page_of(to.max(before)));
        }
        if to < before {
            for height in (to.next().0..=before.min(self.height).0).map(Height) {
                self.set(height, Span::default());
            }
            let _ = self.save();
        }
    }

    /// Writes the entries that are only in memory, the lowest first.
    fn write(&mut self) -> io::Result<()> {
        let file = self.file.as_ref().ok_or(io::ErrorKind::NotFound)?;
        while let Some((&first, _)) = self.unwritten.first_key_value() {
            // One write takes at most a page of consecutive heights.
            let mut entries = Vec::new();
            for ((height, span), expected) in
                self.unwritten.iter().zip(first.0..first.0 + PAGE_ENTRIES)
            {
                if height.0 != expected {
                    break;
                }
                entries.push(span.encode(*height));
            }
            write_over_damage(file, entries.as_flattened(), offset_of(first))?;
            self.unwritten = self.unwritten.split_off(&Height(first.0 + entries.len() as u64));
        }
        Ok(())
    }

    /// Syncs the entries, and writes a checkpoint. After an error the next start only searches longer.
    pub(super) fn save(&mut self) -> io::Result<()> {
        self.write()?;
        let file = self.file.as_ref().ok_or(io::ErrorKind::NotFound)?;
        // This cuts off the entries of the blocks that `truncate` has forgotten.
        file.set_len(offset_of(self.height.next()))?;
        file.sync_data()?;
        let checkpoint = Checkpoint {
            height: self.height,
            pruned_to: self.pruned_to,
            last_gap: self.last_gap,
            digest: digest(&self.fingerprints),
            segment: self.fingerprints.keys().next_back().copied().unwrap_or_default(),
        };
        // The checkpoint needs no sync of its own. If a crash loses it, the next start goes by the earlier one, and
        // checks more entries.
        write_over_damage(file, &checkpoint.encode(), 0)?;
        if self.is_draft {
            file.sync_all()?;
            fs::rename(self.directory.join(DRAFT), self.directory.join(FILE))?;
            self.is_draft = false;
            sync_directory(&self.directory)?;
        }
        self.saved = Some(checkpoint);
        self.has_changed = false;
        self.has_moved = false;
        Ok(())
    }

    /// Whether the open file still has the name [`DRAFT`], because no checkpoint was written to it yet.
    pub(super) fn is_draft(&self) -> bool {
        self.is_draft
    }

    /// Whether the open file has its name and its checkpoint.
    pub(super) fn is_in_place(&self) -> bool {
        let Some(file) = &self.file else { return false };
        is_named(file, &self.directory.join(FILE)).unwrap_or(false)
            && Checkpoint::read(file) == self.saved
    }

    /// Continues with a copy of the file. The next checkpoint gives it its name.
    pub(super) fn copy_to_draft(&mut self) -> io::Result<()> {
        let draft = create(&self.directory.join(DRAFT))?;
        for page in pages(Height(1)..=self.height) {
            let at = offset_of(*page.start());
            let encode = |(height, span): (_, Option<Span>)| {
                span.map_or([0; ENTRY_BYTES], |span| span.encode(height))
            };
            let entries = Vec::from_iter(self.read(page).into_iter().map(encode));
            draft.write_all_at(entries.as_flattened(), at)?;
        }
        self.file = Some(draft);
        self.is_draft = true;
        Ok(())
    }
}

impl Drop for Places {
    fn drop(&mut self) {
        if self.is_draft {
            // A start that fails leaves no file behind.
            let _ = fs::remove_file(self.directory.join(DRAFT));
        }
    }
}

/// Makes a new file. An earlier one of that name stays readable where it is open.
fn create(path: &Path) -> io::Result<File> {
    let _ = fs::remove_file(path);
    File::options().read(true).write(true).create_new(true).open(path)
}
