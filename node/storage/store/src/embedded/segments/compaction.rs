//! Removes bytes from the block log. A segment is compacted: the records in use, some of them changed,
//! are copied into a new file, which one rename puts in its place. After a crash there is the old
//! file or the new one, and a start [corrects](super::relocation) the places by it.
//!
//! ```text
//! compacted segment = records ‖ hash of their heights and places (16 bytes)
//! ```
//!
//! So its length distinguishes it from other segments, and the hash shows whether the recorded places
//! are still right. Nothing is appended to it.

use std::{
    collections::BTreeMap,
    fs::{self, File},
    io::{self, Write},
    path::Path,
    thread,
    time::Duration,
};

use cairn_base::{
    files::{RESERVE_BYTES, check_room},
    salvage::Salvaged,
};
use cairn_ledger::ids::Height;
use xxhash_rust::xxh3::xxh3_128;

use super::{Log, Payload, SECTOR, Span, read_back, segment_path, usage::Usage};
use crate::{
    StoreError,
    embedded::record::SectorState,
    files::{exists, io_error, remove_if_there, sync_directory},
};

/// The name of the file while it is written.
pub(super) const DRAFT: &str = "packing";
pub(super) const HASH_BYTES: usize = 16;
/// The new file is synced in pieces of this size, so that the sync of a vote never waits for more. The search for
/// leftovers reads pieces of the same size.
const PIECE_BYTES: usize = 1024 * 1024;

/// Whether a segment with this length is compacted.
pub(in crate::embedded) fn is_compacted(length: u64) -> bool {
    length % SECTOR as u64 == HASH_BYTES as u64
}

impl Log {
    /// The segment to which blocks are appended. Earlier ones get no more records.
    pub(in crate::embedded) fn last_segment(&self) -> u32 {
        self.tail.lock().segment
    }

    /// Whether a segment has bytes that no block uses: the record of a repaired or pruned block, or the rest of an
    /// interrupted write. If the segment cannot be read, it may have some.
    pub(in crate::embedded) fn has_leftovers(&self, segment: u32, usage: &Usage) -> bool {
        if is_compacted(usage.length) {
            return usage.bytes + HASH_BYTES as u64 != usage.length;
        }
        // There is a gap before or between the records in use.
        if usage.bytes != usage.end {
            return true;
        }
        if self.zeros_from.lock().get(&segment) == Some(&usage.end) {
            return false;
        }
        // The rest of the file must be zeros. Other bytes are no leftovers if they are the record of a block that was
        // appended meanwhile: the search then goes on behind the last record.
        let path = segment_path(&self.directory, segment);
        let zeros = vec![0; PIECE_BYTES];
        let mut at = usage.end;
        while at < usage.length {
            if read_back(&path, at, PIECE_BYTES).is_ok_and(|piece| piece == zeros) {
                at += PIECE_BYTES as u64;
                continue;
            }
            match self.written_bytes(segment) {
                Some(written) if written > at && self.is_appended(segment, at) => at = written,
                _ => return true,
            }
        }
        self.zeros_from.lock().insert(segment, usage.end);
        false
    }

    /// The offset of the next record in the open segment; `None` for any other segment.
    fn written_bytes(&self, segment: u32) -> Option<u64> {
        let tail = self.tail.lock();
        if tail.segment == segment { Some(u64::from(tail.sector) * SECTOR as u64) } else { None }
    }

    /// Whether the byte at this offset belongs to the record of one of the last blocks.
    fn is_appended(&self, segment: u32, at: u64) -> bool {
        for height in (1..=self.height().0).rev() {
            let Ok(Some(span)) = self.span(Height(height)) else { return false };
            if span.segment != segment {
                return false;
            }
            if (span.offset()..span.offset() + span.bytes()).contains(&at) {
                return true;
            }
        }
        false
    }

    /// Makes sure that nothing more is appended to a segment, by moving the end of the log to a later one. It waits for
    /// the file of that one without the lock, so that commits go on.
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
            } else if exists(&segment_path(&self.directory, tail.segment + 1))? {
                self.roll(&mut tail)?;
            } else {
                // The next segment has no file. If its thread has failed, that error is returned. Otherwise a new
                // thread creates the file, because `roll` would do that under the lock.
                if let Some(making) = tail.next.take() {
                    making.join().expect("making a segment does not panic")?;
                }
                self.prepare_next(&mut tail);
            }
        }
    }

    /// Compacts a segment, with new payloads for some of its blocks. A segment without blocks is removed. The caller
    /// holds the lock `BlockFiles::rewriting`, so that no repair changes a place meanwhile.
    pub(in crate::embedded) fn compact(
        &self,
        segment: u32,
        payloads: &BTreeMap<Height, Vec<u8>>,
    ) -> Result<(), StoreError> {
        self.close(segment)?;
        let mut records = self.records_in(segment)?;
        self.zeros_from.lock().remove(&segment);
        let path = segment_path(&self.directory, segment);
        let draft = self.directory.join(DRAFT);
        if records.is_empty() {
            let _moving = self.moving.lock();
            remove_if_there(&path)?;
            self.places.write().fingerprints.remove(&segment);
            sync_directory(&self.directory)?;
        } else {
            // While the old file is open, the rename need not free its space, and readers wait less.
            let old = File::open(&path).map_err(io_error("opening", &path))?;
            let copied = self.copy(&old, &draft, &mut records, payloads);
            let replaced = copied.and_then(|()| self.replace(segment, &draft, &records));
            remove_if_there(&draft)?;
            replaced.map_err(io_error("compacting", &path))?;
        }
        // Ignore errors: without the checkpoint, the next start corrects the places.
        let _ = self.places.write().save();
        Ok(())
    }

    /// Puts the new file of a segment in its place, and changes the places to those in it.
    fn replace(&self, segment: u32, draft: &Path, records: &[(Height, Span)]) -> io::Result<()> {
        let length = fs::metadata(draft)?.len();
        let _names = self.names.write();
        let _moving = self.moving.lock();
        fs::rename(draft, segment_path(&self.directory, segment))?;
        // The rename is synced before the places change: a start can correct old places by the new file, but not new
        // places by the old one. The places change after an error of the sync too, because the new file is in use.
        let synced = cairn_base::files::sync_directory(&self.directory);
        let fingerprint = self.segments().fingerprint(segment, length);
        let places = &mut *self.places.write();
        for (height, span) in records {
            places.set(*height, *span);
        }
        places.fingerprints.insert(segment, fingerprint);
        synced
    }

    /// Writes the new file, and changes the spans in `records` to those in it. The log's places stay as they are.
    fn copy(
        &self,
        old: &File,
        draft: &Path,
        records: &mut [(Height, Span)],
        payloads: &BTreeMap<Height, Vec<u8>>,
    ) -> io::Result<()> {
        let bytes: u64 = records.iter().map(|(_, span)| span.bytes()).sum();
        check_room(&self.directory, RESERVE_BYTES + bytes)?;
        let mut file = File::create(draft)?;
        let mut sector = 0;
        let mut unsynced = 0;
        for (height, span) in &mut *records {
            let record = match payloads.get(height) {
                Some(payload) => self.frame_record(*height, payload),
                None => self.read_intact_sectors(old, *height, span)?,
            };
            assert!(record.len().is_multiple_of(SECTOR), "a record consists of whole sectors");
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

    /// Reads a record. Damaged sectors stay damaged but lose their bytes, which may be another block's.
    fn read_intact_sectors(&self, file: &File, height: Height, span: &Span) -> io::Result<Vec<u8>> {
        let mut record = Salvaged::read(file, span.offset(), span.bytes() as usize)?.bytes;
        for (number, sector) in record.chunks_mut(SECTOR).enumerate() {
            if self.framing.sector_state(height, number, sector) != SectorState::Intact {
                // Zeros would look like a write that a crash has interrupted.
                sector.fill(u8::MAX);
            }
        }
        Ok(record)
    }

    fn frame_record(&self, height: Height, payload: &[u8]) -> Vec<u8> {
        let slices = [payload];
        let payload = Payload::new(height, &slices);
        let mut sectors = vec![[0; SECTOR]; payload.sectors()];
        self.framing.frame(&payload, 0, &mut sectors);
        sectors.into_flattened()
    }
}

/// The hash of one place. The hash at the end of a compacted segment is the XOR of these.
pub(super) fn hash_of(height: Height, span: &Span) -> u128 {
    xxh3_128(&span.encode(height))
}
