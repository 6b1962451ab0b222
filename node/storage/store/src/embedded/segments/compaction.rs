//! Removes bytes from the block log. A segment is compacted: the records in use, some of them changed,
//! are copied into a new file, which one rename puts in its place. After a crash there is the old
//! file or the new one, and no other file has to agree with it.
//!
//! ```text
//! compacted segment = records ‖ hash of their heights and places (16 bytes)
//! ```
//!
//! So its length tells it from other segments, and the hash tells whether the recorded places
//! are still right. Nothing is appended to it.

use std::{
    collections::BTreeMap,
    fs::{self, File},
    io::{self, Write},
    ops::RangeInclusive,
    path::Path,
    thread,
    time::Duration,
};

use cairn_base::files::{RESERVE_BYTES, check_room};
use cairn_ledger::ids::Height;
use xxhash_rust::xxh3::xxh3_128;

use super::{
    Framing, Log, Payload, SECTOR, Span, index_of, lengths, read_back, read_padded, segment_path,
};
use crate::{
    StoreError,
    embedded::record::Sector,
    files::{io_error, remove_if_there, sync_directory},
};

/// The name of the file while it is written.
pub(super) const DRAFT: &str = "packing";
const HASH_BYTES: usize = 16;
/// The new file is synced in pieces of this size, so that the sync of a vote never waits for more.
const PIECE_BYTES: usize = 1024 * 1024;
/// The number of places that are read at a time. A commit waits for that.
const SLICE_SPANS: usize = 64 * 1024;

/// Whether a segment with this length is compacted.
pub(in crate::embedded) fn is_compacted(length: u64) -> bool {
    length % SECTOR as u64 == HASH_BYTES as u64
}

/// The part of a segment's file that blocks use.
#[derive(Debug, Default)]
pub(in crate::embedded) struct Usage {
    /// The length of the file.
    pub(in crate::embedded) length: u64,
    /// The size of the records in use.
    pub(in crate::embedded) bytes: u64,
    /// The offset after the last of them.
    end: u64,
    /// Their lowest and highest height.
    heights: Option<RangeInclusive<Height>>,
}

impl Log {
    /// The segment to which blocks are appended. Earlier ones get no more records.
    pub(in crate::embedded) fn last_segment(&self) -> u32 {
        self.tail.lock().segment
    }

    /// Visits the records in use in a range of heights, the highest first.
    pub(in crate::embedded) fn visit(
        &self,
        heights: RangeInclusive<Height>,
        mut visit: impl FnMut(Height, Span),
    ) {
        let (first, mut to) = heights.into_inner();
        while to >= first {
            let after = Height(to.0.saturating_sub(SLICE_SPANS as u64).max(first.0 - 1));
            let slice = (1..=to.0).rev().map(Height).zip(self.spans(after, to).into_iter().rev());
            slice.filter(|(_, span)| span.sectors > 0).for_each(|(at, span)| visit(at, span));
            to = after;
        }
    }

    /// The usage of each segment that has a file.
    pub(in crate::embedded) fn usage(&self) -> Result<BTreeMap<u32, Usage>, StoreError> {
        let files = (0..).zip(lengths(&self.directory)?).filter(|(_, length)| *length > 0);
        let mut all: BTreeMap<_, _> =
            files.map(|(number, length)| (number, Usage { length, ..Usage::default() })).collect();
        self.visit(self.kept(), |height, span| {
            let Some(usage) = all.get_mut(&span.segment) else { return };
            usage.bytes += span.bytes();
            usage.end = usage.end.max(span.offset() + span.bytes());
            usage.heights = Some(height..=usage.heights.as_ref().map_or(height, |it| *it.end()));
        });
        Ok(all)
    }

    /// Whether a segment has bytes that no block uses: the record of a repaired or pruned block, or
    /// the rest of an interrupted write.
    pub(in crate::embedded) fn has_leftovers(&self, segment: u32, usage: &Usage) -> bool {
        let written = || {
            let tail = self.tail.lock();
            (tail.segment == segment).then(|| u64::from(tail.sector) * SECTOR as u64)
        };
        if is_compacted(usage.length) {
            return usage.bytes + HASH_BYTES as u64 != usage.length;
        }
        if usage.bytes != usage.end {
            return true;
        }
        if self.zeros_from.lock().get(&segment) == Some(&usage.end) {
            return false;
        }
        // A block that is appended meanwhile moves the beginning of the zeros.
        let (path, zeros) = (segment_path(&self.directory, segment), vec![0; PIECE_BYTES]);
        let mut at = usage.end;
        while at < usage.length {
            if read_back(&path, at, PIECE_BYTES).is_ok_and(|piece| piece == zeros) {
                at += PIECE_BYTES as u64;
                continue;
            }
            match written() {
                Some(written) if written > at && self.is_appended(segment, at) => at = written,
                _ => return true,
            }
        }
        self.zeros_from.lock().insert(segment, usage.end);
        false
    }

    /// Whether one of the last blocks has its record at this offset.
    fn is_appended(&self, segment: u32, at: u64) -> bool {
        let spans = self.spans.read();
        let mut last = spans.iter().rev().take_while(|span| span.segment == segment);
        last.any(|span| (span.offset()..span.offset() + span.bytes()).contains(&at))
    }

    /// Appends to a later segment from now on. Commits do not wait while that one is made.
    fn close(&self, segment: u32) -> Result<(), StoreError> {
        loop {
            let mut tail = self.tail.lock();
            if tail.segment > segment {
                return Ok(());
            }
            tail.check(&self.directory)?;
            if tail.next.as_ref().is_some_and(|making| !making.is_finished()) {
                drop(tail);
                thread::sleep(Duration::from_millis(5));
            } else if segment_path(&self.directory, tail.segment + 1).exists() {
                self.roll(&mut tail)?;
            } else {
                let made = tail.next.take().map(|it| it.join().expect("it does not panic"));
                made.transpose()?;
                self.prepare_next(&mut tail);
            }
        }
    }

    /// Compacts a segment, with new payloads for some of its blocks. A segment without blocks is removed.
    /// `usage` is used if the segment got no record since. The caller keeps repairs out.
    pub(in crate::embedded) fn compact(
        &self,
        segment: u32,
        usage: Option<&Usage>,
        payloads: &BTreeMap<Height, Vec<u8>>,
    ) -> Result<(), StoreError> {
        self.close(segment)?;
        let mut records = Vec::new();
        if let Some(heights) = usage.map_or_else(|| Some(self.kept()), |it| it.heights.clone()) {
            self.visit(heights, |height, span| {
                records.extend((span.segment == segment).then_some((height, span)));
            });
        }
        records.sort_by_key(|(_, span)| span.sector);
        self.zeros_from.lock().remove(&segment);
        let (path, draft) = (segment_path(&self.directory, segment), self.directory.join(DRAFT));
        if records.is_empty() {
            remove_if_there(&path)?;
            return sync_directory(&self.directory);
        }
        // While the old file is open, the rename need not free its space, and readers wait less.
        let old = File::open(&path).map_err(io_error("opening", &path))?;
        let replaced = self.copy(&old, &draft, &mut records, payloads).and_then(|()| {
            let _names = self.names.write();
            fs::rename(&draft, &path)?;
            let mut spans = self.spans.write();
            records.iter().for_each(|(height, span)| spans[index_of(*height)] = *span);
            Ok(())
        });
        remove_if_there(&draft)?;
        replaced.map_err(io_error("compacting", &path))?;
        sync_directory(&self.directory)
    }

    /// Writes the new file, and changes the places to those in it.
    fn copy(
        &self,
        old: &File,
        draft: &Path,
        records: &mut [(Height, Span)],
        payloads: &BTreeMap<Height, Vec<u8>>,
    ) -> io::Result<()> {
        let bytes: u64 = records.iter().map(|(_, span)| span.bytes()).sum();
        check_room(&self.directory, RESERVE_BYTES + bytes)?;
        let (mut file, mut sector, mut unsynced) = (File::create(draft)?, 0, 0);
        for (height, span) in &mut *records {
            let record = match payloads.get(height) {
                Some(payload) => self.framed(*height, payload),
                None => self.intact_part(old, *height, span)?,
            };
            let sectors = u32::try_from(record.len() / SECTOR).expect("a record is below 4 GiB");
            *span = Span { sector, sectors, ..*span };
            sector = span.end();
            for piece in record.chunks(PIECE_BYTES) {
                file.write_all(piece)?;
                unsynced += piece.len();
                if unsynced >= PIECE_BYTES {
                    file.sync_data()?;
                    unsynced = 0;
                }
            }
        }
        let hash = records.iter().fold(0, |hash, (height, span)| hash ^ hash_of(*height, span));
        file.write_all(&hash.to_be_bytes())?;
        file.sync_all()
    }

    /// A record as it is. Damaged sectors stay damaged but lose their bytes, which may be another block's.
    fn intact_part(&self, file: &File, height: Height, span: &Span) -> io::Result<Vec<u8>> {
        let mut record = read_padded(file, span.offset(), span.sectors as usize * SECTOR)?;
        for (number, sector) in record.chunks_mut(SECTOR).enumerate() {
            if self.framing.sector_state(height, number, sector) != Sector::Whole {
                sector.fill(u8::MAX);
            }
        }
        Ok(record)
    }

    fn framed(&self, height: Height, payload: &[u8]) -> Vec<u8> {
        let slices = [payload];
        let payload = Payload::new(height, &slices);
        let mut sectors = vec![[0; SECTOR]; payload.sectors()];
        self.framing.frame(&payload, 0, &mut sectors);
        sectors.into_flattened()
    }
}

fn hash_of(height: Height, span: &Span) -> u128 {
    xxh3_128(&span.encode(height))
}

/// Corrects the places in segments that were compacted after these were recorded. A block that
/// is not found there has no record.
pub(super) fn relocate(
    directory: &Path,
    framing: &Framing,
    spans: &mut [Span],
) -> Result<(), StoreError> {
    let compacted = (0..).zip(lengths(directory)?).filter(|(_, length)| is_compacted(*length));
    let mut compacted: BTreeMap<u32, (u64, u128)> =
        compacted.map(|(segment, length)| (segment, (length - HASH_BYTES as u64, 0))).collect();
    for (height, span) in (1..).map(Height).zip(&*spans).filter(|(_, span)| span.sectors > 0) {
        compacted.entry(span.segment).and_modify(|(_, hash)| *hash ^= hash_of(height, span));
    }
    let mut found = BTreeMap::new();
    for (&segment, &(end, hash)) in &compacted {
        let path = segment_path(directory, segment);
        if hash != 0 && !read_back(&path, end, HASH_BYTES).is_ok_and(|it| it == hash.to_be_bytes())
        {
            let records = walk(&path, framing, segment, end);
            found.insert(segment, records.map_err(io_error("reading", &path))?);
        }
    }
    for (height, span) in (1..).map(Height).zip(spans) {
        let nowhere = Span { sector: 0, sectors: 0, ..*span };
        if span.sectors == 0 && compacted.contains_key(&span.segment) {
            *span = nowhere;
        } else if let Some(records) = found.get(&span.segment) {
            *span = records.get(&height).copied().unwrap_or(nowhere);
        }
    }
    Ok(())
}

/// The records of a segment whose first sector is intact.
fn walk(
    path: &Path,
    framing: &Framing,
    segment: u32,
    end: u64,
) -> io::Result<BTreeMap<Height, Span>> {
    let (file, mut records) = (File::open(path)?, BTreeMap::new());
    let mut span = Span { segment, sector: 0, sectors: 0 };
    while span.offset() < end {
        let head = framing.head(&read_padded(&file, span.offset(), SECTOR)?);
        span.sectors = head.and_then(|head| head.sectors().try_into().ok()).unwrap_or(1);
        records.extend(head.map(|head| (head.height, span)));
        span.sector = span.end();
    }
    Ok(records)
}
