//! Sorts more records than fit in memory: an external merge sort. A *record* is a string of at least eight bytes, which
//! are its *key*.
//!
//! The files have no names, so they vanish when they are dropped, or when the process ends. A file is a sequence of
//! *pieces*, whose first keys and checksums stay in memory.
//!
//! ```text
//! piece = (length ‖ record)*
//! ```

use std::{
    cmp::Reverse,
    collections::BinaryHeap,
    fs::{self, File},
    mem,
    ops::{Range, RangeInclusive},
    os::unix::fs::FileExt,
    path::PathBuf,
    sync::atomic::{AtomicBool, Ordering::Relaxed},
};

use cairn_base::files::check_room;
use cairn_ledger::encoding::{Reader, Writer};

use super::SortLimits;
use crate::{
    StoreError,
    files::{BUILD_RESERVE_BYTES, corrupt, io_error, read_error},
    index::write_synced,
    varint::{put_count, take_count},
};

/// Where and how records are sorted.
#[derive(Debug)]
pub(super) struct Scratch {
    /// The name that each file has for the moment of its creation.
    pub(super) path: PathBuf,
    pub(super) limits: SortLimits,
    pub(super) is_cancelled: AtomicBool,
    /// The number of reads of these files and of the rows, and their bytes.
    #[cfg(test)]
    pub(super) reads: parking_lot::Mutex<(u64, u64)>,
}

impl Scratch {
    pub(super) fn read(
        &self,
        file: &impl FileExt,
        bytes: &mut [u8],
        at: u64,
    ) -> std::io::Result<()> {
        if self.is_cancelled.load(Relaxed) {
            return Err(std::io::Error::other("the store is closed"));
        }
        #[cfg(test)]
        {
            let mut reads = self.reads.lock();
            *reads = (reads.0 + 1, reads.1 + bytes.len() as u64);
        }
        file.read_exact_at(bytes, at)
    }

    /// Fails unless the disk has room for so many bytes beyond its reserve.
    pub(super) fn check_room(&self, bytes: u64) -> Result<(), StoreError> {
        check_room(&self.path.with_file_name(""), BUILD_RESERVE_BYTES + bytes)
            .map_err(io_error("writing", &self.path))
    }
}

fn key_of(record: &[u8]) -> u64 {
    u64::from_be_bytes(*record.first_chunk().expect("a record begins with its key"))
}

#[derive(Debug)]
struct Piece {
    first_key: u64,
    offsets: Range<u64>,
    checksum: u32,
}

/// Records in ascending order.
#[derive(Debug)]
pub(super) struct SortedFile {
    pub(super) file: File,
    pieces: Vec<Piece>,
}

impl SortedFile {
    pub(super) fn bytes(&self) -> u64 {
        self.pieces.last().map_or(0, |piece| piece.offsets.end)
    }

    /// The records of the pieces that may have these keys. They are read about `read_bytes` at a time.
    pub(super) fn records<'a>(
        &'a self,
        scratch: &'a Scratch,
        keys: &RangeInclusive<u64>,
        read_bytes: usize,
    ) -> Records<'a> {
        // The last piece that begins before the keys may reach into them.
        let first = self.pieces.partition_point(|piece| piece.first_key < *keys.start());
        let end = self.pieces.partition_point(|piece| piece.first_key <= *keys.end());
        let pieces = &self.pieces[first.saturating_sub(1)..end];
        Records { scratch, file: &self.file, pieces, read_bytes, buffer: Vec::new(), at: 0 }
    }
}

/// Reads consecutive records.
pub(super) struct Records<'a> {
    scratch: &'a Scratch,
    file: &'a File,
    /// The pieces that are not read yet.
    pieces: &'a [Piece],
    read_bytes: usize,
    buffer: Vec<u8>,
    /// The offset of the next record in `buffer`.
    at: usize,
}

impl Records<'_> {
    pub(super) fn next_record(&mut self) -> Result<Option<&[u8]>, StoreError> {
        if self.at == self.buffer.len() {
            if self.pieces.is_empty() {
                return Ok(None);
            }
            self.read_pieces()?;
        }
        let mut reader = Reader::new("sorted record", &self.buffer[self.at..]);
        let record = take_count(&mut reader, usize::MAX).and_then(|length| reader.raw(length));
        self.at += reader.at();
        Ok(Some(record.expect("the piece has its checksum")))
    }

    fn read_pieces(&mut self) -> Result<(), StoreError> {
        let path = &self.scratch.path;
        let start = self.pieces[0].offsets.start;
        let offset = |at: u64| (at - start) as usize;
        let count =
            self.pieces.partition_point(|piece| offset(piece.offsets.start) < self.read_bytes);
        let (pieces, later) = self.pieces.split_at(count);
        self.buffer.resize(offset(pieces[count - 1].offsets.end), 0);
        self.scratch.read(self.file, &mut self.buffer, start).map_err(read_error(path, start))?;
        for Piece { offsets, checksum, .. } in pieces {
            let bytes = &self.buffer[offset(offsets.start)..offset(offsets.end)];
            if crc32fast::hash(bytes) != *checksum {
                return Err(corrupt(path, offsets.start, "its checksum does not match"));
            }
        }
        self.pieces = later;
        self.at = 0;
        Ok(())
    }
}

/// Writes records that come in the order of their keys.
pub(super) struct FileWriter<'a> {
    scratch: &'a Scratch,
    sorted: SortedFile,
    /// The last pieces, which are not written yet.
    unwritten: Vec<u8>,
    /// The piece that takes the next records.
    piece: Writer,
    first_key: u64,
}

impl<'a> FileWriter<'a> {
    pub(super) fn create(scratch: &'a Scratch) -> Result<Self, StoreError> {
        let path = &scratch.path;
        let file = File::options().read(true).write(true).create(true).truncate(true).open(path);
        let file = file.map_err(io_error("making", path))?;
        fs::remove_file(path).map_err(io_error("removing", path))?;
        let sorted = SortedFile { file, pieces: Vec::new() };
        Ok(Self { scratch, sorted, unwritten: Vec::new(), piece: Writer::default(), first_key: 0 })
    }

    pub(super) fn add(&mut self, record: &[u8]) -> Result<(), StoreError> {
        if self.piece.is_empty() {
            self.first_key = key_of(record);
        }
        put_count(&mut self.piece, record.len());
        self.piece.raw(record);
        if self.piece.len() >= self.scratch.limits.piece_bytes {
            self.end_piece();
        }
        if self.unwritten.len() >= self.scratch.limits.read_bytes { self.write() } else { Ok(()) }
    }

    pub(super) fn finish(mut self) -> Result<SortedFile, StoreError> {
        if !self.piece.is_empty() {
            self.end_piece();
        }
        self.write()?;
        Ok(self.sorted)
    }

    fn end_piece(&mut self) {
        let bytes = mem::take(&mut self.piece).finish();
        let start = self.sorted.bytes();
        self.sorted.pieces.push(Piece {
            first_key: self.first_key,
            offsets: start..start + bytes.len() as u64,
            checksum: crc32fast::hash(&bytes),
        });
        self.unwritten.extend_from_slice(&bytes);
    }

    fn write(&mut self) -> Result<(), StoreError> {
        let bytes = self.unwritten.len() as u64;
        self.scratch.check_room(bytes)?;
        write_synced(&self.sorted.file, &self.unwritten, self.sorted.bytes() - bytes)
            .map_err(io_error("writing", &self.scratch.path))?;
        self.unwritten.clear();
        Ok(())
    }
}

/// Takes records in any order.
pub(super) struct Sort<'a> {
    scratch: &'a Scratch,
    /// The records that are in no file yet.
    buffer: Vec<u8>,
    /// The key of each, and its place in `buffer`.
    buffered: Vec<(u64, Range<u32>)>,
    /// The files, each with the number of merges that have led to it. Those with the most are first.
    files: Vec<(u32, SortedFile)>,
}

impl<'a> Sort<'a> {
    pub(super) fn new(scratch: &'a Scratch) -> Self {
        Self { scratch, buffer: Vec::new(), buffered: Vec::new(), files: Vec::new() }
    }

    pub(super) fn add(&mut self, record: &[u8]) -> Result<(), StoreError> {
        let SortLimits { memory_bytes, files_together, .. } = self.scratch.limits;
        if self.buffer.len() + record.len() > memory_bytes {
            self.write_buffer()?;
            // Merging early bounds the number of open files.
            while let Some(first) = self.files.len().checked_sub(files_together)
                && self.files[first].0 == self.files[self.files.len() - 1].0
            {
                self.merge_last(files_together)?;
            }
        }
        self.buffer.reserve_exact(memory_bytes.saturating_sub(self.buffer.len()));
        let start = self.buffer.len() as u32;
        self.buffer.extend_from_slice(record);
        self.buffered.push((key_of(record), start..self.buffer.len() as u32));
        Ok(())
    }

    /// Calls `visit` with all records in ascending order.
    pub(super) fn finish(
        mut self,
        visit: impl FnMut(&mut [u8]) -> Result<(), StoreError>,
    ) -> Result<(), StoreError> {
        self.write_buffer()?;
        let files_together = self.scratch.limits.files_together;
        while self.files.len() > files_together {
            self.merge_last(files_together.min(self.files.len() - files_together + 1))?;
        }
        merge(self.scratch, &self.files, visit)
    }

    /// Writes the buffered records as a file, and frees their memory for a merge.
    fn write_buffer(&mut self) -> Result<(), StoreError> {
        let buffer = mem::take(&mut self.buffer);
        let mut buffered = mem::take(&mut self.buffered);
        let record = |place: &Range<u32>| &buffer[place.start as usize..place.end as usize];
        buffered.sort_unstable_by(|(key, place), (other_key, other_place)| {
            key.cmp(other_key).then_with(|| record(place).cmp(record(other_place)))
        });
        let mut writer = FileWriter::create(self.scratch)?;
        buffered.iter().try_for_each(|(_, place)| writer.add(record(place)))?;
        self.files.push((0, writer.finish()?));
        Ok(())
    }

    fn merge_last(&mut self, count: usize) -> Result<(), StoreError> {
        let files = self.files.split_off(self.files.len() - count);
        let mut writer = FileWriter::create(self.scratch)?;
        merge(self.scratch, &files, |record| writer.add(record))?;
        self.files.push((files[0].0 + 1, writer.finish()?));
        Ok(())
    }
}

fn merge(
    scratch: &Scratch,
    files: &[(u32, SortedFile)],
    mut visit: impl FnMut(&mut [u8]) -> Result<(), StoreError>,
) -> Result<(), StoreError> {
    let SortLimits { memory_bytes, read_bytes, .. } = scratch.limits;
    let read_bytes = read_bytes.min(memory_bytes / files.len());
    let mut sources = Vec::new();
    // The next record of each source.
    let mut heap = BinaryHeap::new();
    for (number, (_, file)) in files.iter().enumerate() {
        let mut records = file.records(scratch, &(0..=u64::MAX), read_bytes);
        heap.extend(records.next_record()?.map(|record| Reverse((record.to_vec(), number))));
        sources.push(records);
    }
    while let Some(Reverse((mut record, number))) = heap.pop() {
        visit(&mut record)?;
        if let Some(next) = sources[number].next_record()? {
            next.clone_into(&mut record);
            heap.push(Reverse((record, number)));
        }
    }
    Ok(())
}
