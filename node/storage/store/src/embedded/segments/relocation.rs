//! Corrects the [`places`](super::places) from the segments: damaged entries, and those that a compaction has outdated.
//!
//! Each record names its block, so a walk through a segment finds all places in it. A start avoids that walk if the
//! [`Checkpoint`] of the places has the fingerprints of the segments as they are now.

use std::{
    collections::{BTreeMap, btree_map::Entry},
    fs::File,
    io,
    path::{Path, PathBuf},
    sync::atomic::Ordering::Relaxed,
};

use cairn_base::{files::open_uncached, pace::Pace, salvage::Salvaged};
use cairn_ledger::ids::Height;
use xxhash_rust::xxh3::xxh3_64;

use super::{
    Framing, Log, SECTOR, Span,
    compaction::{HASH_BYTES, hash_of, is_compacted},
    places::{Checkpoint, FILE, Places, digest, pages},
    read_back, segment_lengths, segment_path,
};
use crate::{StoreError, embedded::heights::Heights, files::io_error};

/// Forgotten records are looked for in so many segments. They hold several times the blocks that an index can lack.
const SEARCHED_SEGMENTS: usize = 8;

/// The segments of a log.
#[derive(Clone, Copy)]
pub(super) struct Segments<'a> {
    pub(super) directory: &'a Path,
    pub(super) framing: &'a Framing,
}

/// The blocks whose entries are damaged.
#[derive(Default)]
struct LostPlaces {
    heights: Heights,
    /// The segment of the block before the first of them. The search begins there, and a block of which it finds no
    /// record is placed at the beginning of that segment.
    near: u32,
}

impl LostPlaces {
    /// Notes the damaged entries, whose span is `None`. The entries must come in the order of their heights.
    fn add(&mut self, entries: impl IntoIterator<Item = (Height, Option<Span>)>) {
        for (height, span) in entries {
            match span {
                None => self.heights.insert(height),
                Some(span) if self.heights.count() == 0 => self.near = span.segment,
                Some(_) => {}
            }
        }
    }
}

impl Segments<'_> {
    /// A number that changes when the file of a segment is cut or compacted.
    pub(super) fn fingerprint(self, segment: u32, length: u64) -> u64 {
        let hash = if is_compacted(length) { self.hash_in(segment, length) } else { None };
        let hash = hash.unwrap_or_default().to_be_bytes();
        xxh3_64(&[&segment.to_be_bytes()[..], &length.to_be_bytes(), &hash].concat())
    }

    /// The fingerprint of each file up to a segment.
    pub(super) fn fingerprints(self, last: u32) -> Result<BTreeMap<u32, u64>, StoreError> {
        let files =
            segment_lengths(self.directory)?.into_iter().filter(|(segment, _)| *segment <= last);
        Ok(files.map(|(segment, length)| (segment, self.fingerprint(segment, length))).collect())
    }

    /// The hash at the end of a compacted segment.
    fn hash_in(self, segment: u32, length: u64) -> Option<u128> {
        let path = segment_path(self.directory, segment);
        let bytes = read_back(&path, length - HASH_BYTES as u64, HASH_BYTES).ok()?;
        Some(u128::from_be_bytes(bytes.try_into().ok()?))
    }

    /// Makes the places fit the segments at a start. Returns the height up to which their checkpoint says that no kept
    /// block is missing, or `None` if all entries had to be read.
    pub(super) fn check(self, places: &mut Places) -> Result<Option<Height>, StoreError> {
        let pruned_to = places.pruned_to();
        if let Some(saved) = self.valid_checkpoint(places)? {
            // The checkpoint names only the last block without a record, so any kept block before it may lack one too.
            return Ok(Some(if saved.last_gap > pruned_to { pruned_to } else { saved.height }));
        }
        let mut lost = LostPlaces::default();
        lost.add(places.iter(Height(1)));
        self.search(lost, pruned_to, |height, span| places.set(height, span))?;
        self.relocate(places)?;
        Ok(None)
    }

    /// The checkpoint of the places, unless it does not describe the segments as they are now, or blocks that it counts
    /// as pruned are kept again.
    ///
    /// It is not used either if the last block has no record. `Scan::run` begins at that block's place, and a compaction
    /// updates only places with a record. So [`Self::relocate`] must correct that place first.
    fn valid_checkpoint(self, places: &Places) -> Result<Option<Checkpoint>, StoreError> {
        let has_last_record = places.height() == Height(0)
            || places.get(places.height()).is_some_and(|span| span.has_record());
        let Some(saved) = places.saved() else { return Ok(None) };
        if !has_last_record || saved.pruned_to > places.pruned_to() {
            return Ok(None);
        }
        let is_unchanged = digest(&self.fingerprints(saved.segment)?) == saved.digest;
        // The digest does not cover the segments that were begun after the checkpoint.
        let is_later_compacted = segment_lengths(self.directory)?
            .into_iter()
            .any(|(segment, length)| segment > saved.segment && is_compacted(length));
        let is_valid = is_unchanged && !is_later_compacted;
        Ok(is_valid.then_some(saved))
    }

    /// Gives each lost block a place: that of an intact record if there is one. Pruned blocks are not searched for, and
    /// get a place without a record.
    fn search(
        self,
        lost: LostPlaces,
        pruned_to: Height,
        mut place: impl FnMut(Height, Span),
    ) -> Result<(), StoreError> {
        // A block is `wanted` until an intact record of it is found, and `unplaced` until any record is found. A
        // damaged record serves as its place meanwhile.
        let LostPlaces { heights: mut wanted, near } = lost;
        let mut unplaced = wanted.clone();
        wanted.remove_all(Height(0)..pruned_to.next());
        let files = segment_lengths(self.directory)?.into_iter();
        let (earlier, later): (Vec<_>, Vec<_>) = files.partition(|(segment, _)| *segment < near);
        for (segment, length) in later.into_iter().chain(earlier) {
            if wanted.count() == 0 {
                break;
            }
            for (height, span) in self.walk(segment, length)? {
                if !wanted.contains(height) {
                    continue;
                }
                let is_intact = self.is_intact(height, span)?;
                if unplaced.remove(height) || is_intact {
                    place(height, span);
                }
                if is_intact {
                    wanted.remove(height);
                }
            }
        }
        // If the last block has no record, `Scan::run` begins at its place. From `near` on, it need not read the
        // whole log.
        for height in unplaced.iter() {
            place(height, Span { segment: near, ..Span::default() });
        }
        Ok(())
    }

    fn is_intact(self, height: Height, span: Span) -> Result<bool, StoreError> {
        let path = segment_path(self.directory, span.segment);
        match read_back(&path, span.offset(), span.bytes() as usize) {
            Err(StoreError::Corrupt { .. }) => Ok(false),
            record => Ok(self.framing.payload(height, &record?).is_ok()),
        }
    }

    /// Corrects the places that were recorded before their segment was compacted. A block that is not found in that
    /// segment has no record.
    fn relocate(self, places: &mut Places) -> Result<(), StoreError> {
        let lengths = segment_lengths(self.directory)?;
        let is_current = self.compare_hashes(places, &lengths);
        if is_current.is_empty() {
            return Ok(());
        }
        // To bound memory, a walked segment is kept only while consecutive pages of places refer to it.
        let mut walked = BTreeMap::<u32, BTreeMap<Height, Span>>::new();
        for page in pages(Height(1)..=places.height()) {
            let mut walked_before = std::mem::take(&mut walked);
            for (height, span) in places.read(page) {
                let Some(span) = span else { continue };
                let segment = span.segment;
                let without_record = Span { segment, ..Span::default() };
                let actual = match is_current.get(&segment) {
                    // The segment is not compacted.
                    None => continue,
                    // The hash covers only places with a record, so this sector may be one of the file before the
                    // compaction. `Scan::run` begins at the last block's sector, and at sector 0 it skips no record.
                    Some(_) if !span.has_record() => without_record,
                    Some(true) => continue,
                    Some(false) => {
                        if let Entry::Vacant(entry) = walked.entry(segment) {
                            entry.insert(match walked_before.remove(&segment) {
                                Some(records) => records,
                                None => self.walk(segment, lengths[&segment])?,
                            });
                        }
                        walked[&segment].get(&height).copied().unwrap_or(without_record)
                    }
                };
                if actual != span {
                    places.set(height, actual);
                }
            }
        }
        Ok(())
    }

    /// For each compacted segment, whether the places that point into it are current. They are if the XOR of their
    /// hashes equals the hash that the compaction has written at the end of the file.
    fn compare_hashes(self, places: &Places, lengths: &BTreeMap<u32, u64>) -> BTreeMap<u32, bool> {
        let compacted = lengths.iter().filter(|(_, length)| is_compacted(**length));
        let mut hashes: BTreeMap<u32, u128> = compacted.map(|(segment, _)| (*segment, 0)).collect();
        if hashes.is_empty() {
            return BTreeMap::new();
        }
        for (height, span) in places.iter(Height(1)) {
            let Some(span) = span.filter(Span::has_record) else { continue };
            hashes.entry(span.segment).and_modify(|hash| *hash ^= hash_of(height, &span));
        }
        let mut is_current = BTreeMap::new();
        for (segment, hash) in hashes {
            is_current.insert(segment, self.hash_in(segment, lengths[&segment]) == Some(hash));
        }
        is_current
    }

    /// The places of the records in a segment. A record is found if its own first sector is intact; its other sectors
    /// are not checked. Of two records of one block, the later one counts.
    fn walk(self, segment: u32, length: u64) -> Result<BTreeMap<Height, Span>, StoreError> {
        let path = segment_path(self.directory, segment);
        let walk = || -> io::Result<_> {
            let file = File::open(&path)?;
            let mut records = BTreeMap::new();
            let mut span = Span { segment, ..Span::default() };
            while span.offset() + SECTOR as u64 <= length {
                let first = Salvaged::read(&file, span.offset(), SECTOR)?;
                let header = self.framing.header(&first.bytes);
                // If no record begins here, the walk continues at the next sector.
                span.sectors = 1;
                if let Some(header) = header {
                    span.sectors = header.sectors().try_into().unwrap_or(1);
                    records.insert(header.height, span);
                }
                span.sector = span.end();
            }
            Ok(records)
        };
        walk().map_err(io_error("reading", &path))
    }
}

impl Log {
    pub(super) fn segments(&self) -> Segments<'_> {
        Segments { directory: &self.directory, framing: &self.framing }
    }

    /// Extends the log by the records of later blocks, up to a height, that lie in its last segments.
    pub(in crate::embedded) fn find_after_end(&self, to: Height) -> Result<(), StoreError> {
        let _moving = self.moving.lock();
        let mut records = BTreeMap::new();
        for (segment, length) in
            segment_lengths(&self.directory)?.into_iter().rev().take(SEARCHED_SEGMENTS).rev()
        {
            records.extend(self.segments().walk(segment, length)?);
        }
        let places = &mut *self.places.write();
        for (height, span) in records.split_off(&places.height().next()).range(..=to) {
            places.set(*height, *span);
        }
        // Ignore errors: the next start searches again.
        let _ = places.save();
        Ok(())
    }

    /// Reads the places. `read` returns `None` if it meets a damaged entry, and is then repeated once after a repair.
    pub(super) fn read_places<T>(
        &self,
        read: impl Fn(&Places) -> Option<T>,
    ) -> Result<T, StoreError> {
        if let Some(result) = read(&self.places.read()) {
            return Ok(result);
        }
        self.find_lost_places()?;
        let path = self.directory.join(FILE);
        let unreadable = || io_error("reading", &path)(io::ErrorKind::InvalidData.into());
        read(&self.places.read()).ok_or_else(unreadable)
    }

    /// Searches the segments for the blocks whose entries are damaged. Commits and the reads of other blocks go on
    /// meanwhile.
    fn find_lost_places(&self) -> Result<(), StoreError> {
        let _moving = self.moving.lock();
        let mut lost = LostPlaces::default();
        for page in pages(Height(1)..=self.height()) {
            lost.add(self.places.read().read(page));
        }
        // Another thread may have repaired them while this one waited for the lock.
        if lost.heights.count() == 0 {
            return Ok(());
        }
        let place = |height, span| self.places.write().set(height, span);
        self.segments().search(lost, self.pruned_to(), place)?;
        self.has_lost_places.store(true, Relaxed);
        // Ignore errors: the places stay in memory until they can be written.
        let _ = self.places.write().save();
        Ok(())
    }

    /// Reads the whole file `places`, and repairs it. Returns its path if it was damaged since the last call.
    pub(in crate::embedded) fn restore_places(
        &self,
        pace: &Pace<'_>,
    ) -> Result<Option<PathBuf>, StoreError> {
        let path = self.directory.join(FILE);
        // This drops the file from the page cache, so that it is read from the disk. A missing file is found below.
        let _ = open_uncached(&path);
        if !self.places.read().is_in_place() {
            let _names = self.names.write();
            let _moving = self.moving.lock();
            let places = &mut *self.places.write();
            // The file was removed or overwritten, which is damage. Or it is a *draft*: a new file of places that could
            // not be saved under its final name yet, which is no new damage.
            self.has_lost_places.fetch_or(!places.is_draft(), Relaxed);
            places.copy_to_draft().map_err(io_error("writing", &path))?;
            // An older copy of the file may have been written over it, with places from before a compaction.
            self.segments().relocate(places)?;
            places.save().map_err(io_error("writing", &path))?;
        }
        for page in pages(Height(1)..=self.height()) {
            let entries = self.places.read().read(page);
            if entries.iter().any(|(_, span)| span.is_none()) {
                self.find_lost_places()?;
            }
            if !pace.has_read(size_of_val(&entries[..]) as u64) {
                break;
            }
        }
        Ok(self.has_lost_places.swap(false, Relaxed).then_some(path))
    }
}
