//! The *tail*: the committed blocks that TiKV does not have yet, in files on the validator's volume.
//!
//! A block lies there as the rows that TiKV will get, so it is encrypted, and an erasure destroys its key here too. A
//! *segment* is written again from its beginning once TiKV has all its blocks, because a write that does not grow a
//! file needs the shortest sync.
//!
//! ```text
//! record = length ‖ CRC-32 ‖ number of the write ‖ id of the parent ‖ tip after it ‖ rows ‖ zeros up to a whole sector
//! ```
//!
//! A start takes the records that continue the tip in TiKV. So it also replaces blocks that TiKV has lost lately.
//! Records behind a gap stay until the chain has passed them: they are [later blocks](super::later_blocks).

use std::{
    collections::{BTreeMap, VecDeque},
    fs::{self, File},
    os::unix::fs::FileExt,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use cairn_base::clock::Stopwatch;
use cairn_ledger::{
    block::Tip,
    encoding::{DecodeError, Reader, Writer},
    ids::{BlockId, Height},
    limits::FRAME_BYTES_MAX,
    planted,
};
use cairn_tikv::Pair;
use parking_lot::Mutex;

use super::stored_tip::StoredTip;
use crate::{
    StoreError,
    files::{corrupt, io_error, is_damage, read_error, sync_directory},
};

pub(super) const DIRECTORY: &str = "tikv.tail";
const SEGMENT_BYTES: u64 = if cfg!(test) { 32 * 1024 } else { 4 << 20 };
/// A torn write damages no earlier record, because each begins in a sector of its own.
const SECTOR_BYTES: usize = 4096;
/// The length and the checksum.
const FRAME_BYTES: usize = 8;
const RECORD_BYTES_MAX: usize = 2 * FRAME_BYTES_MAX;
/// The segments without a needed block that stay for later writes.
const SPARE_SEGMENTS: usize = 2;

/// One block of the tail.
pub(super) struct TailBlock {
    pub(super) parent: BlockId,
    /// The tip after it.
    pub(super) stored: StoredTip,
    /// Without keyed hashes.
    pub(super) rows: Vec<Pair>,
}

/// Where the record of a block is.
#[derive(Clone)]
struct Record {
    height: Height,
    file: Arc<File>,
    offset: u64,
    bytes: usize,
    age: Stopwatch,
}

struct Segment {
    number: u64,
    file: Arc<File>,
    /// The highest block of its records. It may be above the tip, after TiKV has lost the blocks in between.
    highest: Height,
}

#[derive(Default)]
struct Segments {
    /// The one that is written comes last.
    all: Vec<Segment>,
    /// Where the next record goes; `None` until this process has chosen a segment.
    offset: Option<u64>,
    /// The number of the last write. Of two records of one height, the later one counts.
    writes: u64,
    /// The tip after the last write before the start.
    last_loaded: Option<Tip>,
    /// The records that were above the tip at the start, and did not continue it.
    behind_gap: BTreeMap<Height, Record>,
}

/// How much only the tail has.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct TailSize {
    pub(super) blocks: u64,
    pub(super) bytes: u64,
    pub(super) age: Duration,
}

#[derive(Default)]
struct Unmoved {
    /// Consecutive blocks, the oldest first.
    records: VecDeque<Record>,
    bytes: u64,
}

pub(super) struct Tail {
    directory: PathBuf,
    /// It is locked before `unmoved`.
    segments: Mutex<Segments>,
    unmoved: Mutex<Unmoved>,
}

impl TailBlock {
    fn encode(&self, write: u64) -> Vec<u8> {
        let mut writer = Writer::after(vec![0; FRAME_BYTES]);
        writer.u64(write).raw(&self.parent.0).bytes(&self.stored.encode());
        for (key, value) in &self.rows {
            writer.bytes(key).bytes(value);
        }
        let mut record = writer.finish();
        assert!(record.len() <= RECORD_BYTES_MAX, "limits keep a block below a frame");
        let (frame, content) = record.split_at_mut(FRAME_BYTES);
        let fields = [content.len() as u32, crc32fast::hash(content)];
        frame.copy_from_slice(fields.map(u32::to_be_bytes).as_flattened());
        record.resize(record.len().next_multiple_of(SECTOR_BYTES), 0);
        record
    }

    /// The block, and the number of its write.
    fn decode(record: &[u8]) -> Result<(Self, u64), DecodeError> {
        let mut frame = Reader::new("record of the tail", record);
        let length = frame.count(RECORD_BYTES_MAX)?;
        let checksum = frame.u32()?;
        let content = frame.raw(length)?;
        if crc32fast::hash(content) != checksum {
            return Err(frame.malformed());
        }
        let mut reader = Reader::new("record of the tail", content);
        let write = reader.u64()?;
        let parent = BlockId(reader.array()?);
        let stored = StoredTip::decode(reader.bytes(length)?)?;
        let mut rows = Vec::new();
        while !reader.is_done() {
            rows.push((reader.bytes(length)?.to_vec(), reader.bytes(length)?.to_vec()));
        }
        Ok((Self { parent, stored, rows }, write))
    }
}

impl Record {
    fn read(&self, directory: &Path) -> Result<TailBlock, StoreError> {
        let mut bytes = vec![0; self.bytes];
        self.file.read_exact_at(&mut bytes, self.offset).map_err(read_error(directory, 0))?;
        match TailBlock::decode(&bytes) {
            Ok((block, _)) if block.stored.tip.height == self.height => Ok(block),
            _ => {
                let what = format!(
                    "block {} cannot be read; the next start fetches it from peers",
                    self.height
                );
                Err(corrupt(directory, 0, what))
            }
        }
    }
}

/// The record at an offset, with its size; `None` at the end of a segment's records.
fn read_next(file: &File, offset: u64) -> std::io::Result<Option<(TailBlock, u64, usize)>> {
    let read = |bytes: usize| {
        let mut bytes = vec![0; bytes];
        match file.read_exact_at(&mut bytes, offset) {
            Err(error) if is_damage(&error) => Ok(None),
            result => result.map(|()| Some(bytes)),
        }
    };
    let Some(frame) = read(FRAME_BYTES)? else { return Ok(None) };
    let Ok(length) = Reader::new("frame", &frame).count(RECORD_BYTES_MAX) else { return Ok(None) };
    let bytes = (FRAME_BYTES + length).next_multiple_of(SECTOR_BYTES);
    let decoded = read(bytes)?.and_then(|record| TailBlock::decode(&record).ok());
    Ok(decoded.map(|(block, write)| (block, write, bytes)))
}

impl Tail {
    /// A tail without blocks. [`Self::load`] reads the files.
    pub(super) fn new(data: &Path) -> Self {
        Self {
            directory: data.join(DIRECTORY),
            segments: Mutex::default(),
            unmoved: Mutex::default(),
        }
    }

    /// Takes the blocks that continue a tip, and returns the tip after them.
    pub(super) fn load(
        &self,
        moved: &StoredTip,
        is_readable: impl Fn(&TailBlock) -> bool,
    ) -> Result<StoredTip, StoreError> {
        let failed = io_error("reading", &self.directory);
        fs::create_dir_all(&self.directory).map_err(&failed)?;
        sync_directory(&self.directory.with_file_name(""))?;
        let segments = &mut *self.segments.lock();
        let mut latest = BTreeMap::<Height, (u64, Record)>::new();
        for entry in fs::read_dir(&self.directory).map_err(&failed)? {
            let path = entry.map_err(&failed)?.path();
            let Some(number) = path.file_name().and_then(|name| name.to_str()?.parse().ok()) else {
                continue;
            };
            let file =
                Arc::new(File::options().read(true).write(true).open(&path).map_err(&failed)?);
            // The process may have ended between a write and its sync.
            file.sync_data().map_err(&failed)?;
            let mut segment = Segment { number, file: Arc::clone(&file), highest: Height(0) };
            let mut offset = 0;
            while let Some((block, write, bytes)) = read_next(&file, offset).map_err(&failed)? {
                let height = block.stored.tip.height;
                if latest.get(&height).is_none_or(|(other, _)| *other < write) {
                    let file = Arc::clone(&file);
                    latest.insert(
                        height,
                        (write, Record { height, file, offset, bytes, age: Stopwatch::start() }),
                    );
                }
                if write >= segments.writes {
                    segments.writes = write;
                    segments.last_loaded = Some(block.stored.tip);
                }
                segment.highest = segment.highest.max(height);
                offset += bytes as u64;
            }
            segments.all.push(segment);
        }
        let mut last = moved.clone();
        while let Some((_, record)) = latest.remove(&last.tip.height.next()) {
            let block = record.read(&self.directory)?;
            if block.parent != last.tip.block || !is_readable(&block) {
                break;
            }
            last = StoredTip { writer: moved.writer, ..block.stored };
            self.unmoved.lock().push(record);
        }
        if !planted!(TailIgnoredBehindGap) {
            let records = latest.split_off(&last.tip.height.next()).into_values();
            segments.behind_gap = records.map(|(_, record)| (record.height, record)).collect();
        }
        Ok(last)
    }

    /// The tip after the last write before the start. Higher records are of a branch that was abandoned, or lost earlier.
    pub(super) fn last_loaded(&self) -> Option<Tip> {
        self.segments.lock().last_loaded.clone()
    }

    /// The height of the last block that did not continue the tip at the start; 0 if there is none.
    pub(super) fn last_behind_gap(&self) -> Height {
        self.segments.lock().behind_gap.keys().next_back().copied().unwrap_or_default()
    }

    /// A block that did not continue the tip at the start. `None` also if its record cannot be read any more.
    pub(super) fn block_behind_gap(&self, height: Height) -> Option<TailBlock> {
        let record = self.segments.lock().behind_gap.get(&height).cloned()?;
        record.read(&self.directory).ok()
    }

    /// Adds the blocks after the store's tip. They are durable when this returns. After an error, the process must end.
    pub(super) fn append(&self, blocks: &[TailBlock]) -> Result<(), StoreError> {
        let Some(first) = blocks.first() else { return Ok(()) };
        let failed = io_error("writing", &self.directory);
        let segments = &mut *self.segments.lock();
        let start = match segments.offset {
            Some(offset) if offset < SEGMENT_BYTES => offset,
            _ => {
                self.choose_segment(segments, first.stored.tip.height)?;
                0
            }
        };
        let segment = segments.all.last_mut().expect("a segment was chosen");
        let mut records = Vec::new();
        let mut offset = start;
        segments.writes += 1;
        for block in blocks {
            let bytes = block.encode(segments.writes);
            segment.file.write_all_at(&bytes, offset).map_err(&failed)?;
            let height = block.stored.tip.height;
            let file = Arc::clone(&segment.file);
            records.push(Record {
                height,
                file,
                offset,
                bytes: bytes.len(),
                age: Stopwatch::start(),
            });
            segment.highest = segment.highest.max(height);
            offset += bytes.len() as u64;
        }
        segment.file.sync_data().map_err(&failed)?;
        segments.offset = Some(offset);
        let mut unmoved = self.unmoved.lock();
        records.into_iter().for_each(|record| unmoved.push(record));
        Ok(())
    }

    /// Makes the oldest segment whose blocks TiKV has, or else a new one, the last in the list. `next` is the height of
    /// the next block.
    fn choose_segment(&self, segments: &mut Segments, next: Height) -> Result<(), StoreError> {
        let first_needed = self.first().unwrap_or(next);
        let free = segments.all.iter().enumerate().filter(|(_, it)| it.highest < first_needed);
        // The blocks that TiKV has got last stay for a while, in case it loses them.
        let oldest = free.min_by_key(|(_, it)| it.highest).filter(|_| segments.all.len() > 1);
        let segment = if let Some((index, _)) = oldest {
            segments.all.remove(index)
        } else {
            let number = segments.all.iter().map(|it| it.number).max().unwrap_or(0) + 1;
            let path = self.directory.join(number.to_string());
            let file = File::options().read(true).write(true).create_new(true).open(&path);
            let file = Arc::new(file.map_err(io_error("making", &path))?);
            sync_directory(&self.directory)?;
            Segment { number, file, highest: Height(0) }
        };
        segments.all.push(segment);
        Ok(())
    }

    /// The height of its oldest block.
    pub(super) fn first(&self) -> Option<Height> {
        self.unmoved.lock().records.front().map(|record| record.height)
    }

    pub(super) fn size(&self) -> TailSize {
        let Unmoved { records, bytes } = &*self.unmoved.lock();
        let age = records.front().map(|record| record.age.elapsed()).unwrap_or_default();
        TailSize { blocks: records.len() as u64, bytes: *bytes, age }
    }

    fn record(&self, height: Height) -> Option<Record> {
        let records = &self.unmoved.lock().records;
        records.get(height.0.checked_sub(records.front()?.height.0)? as usize).cloned()
    }

    /// `None` unless only the tail has the block.
    pub(super) fn block(&self, height: Height) -> Result<Option<TailBlock>, StoreError> {
        let Some(record) = self.record(height) else { return Ok(None) };
        match record.read(&self.directory) {
            // It was moved meanwhile, and its segment is written again.
            Err(_) if self.record(height).is_none() => Ok(None),
            block => block.map(Some),
        }
    }

    /// The oldest blocks, until they have so many bytes.
    pub(super) fn oldest(&self, bytes: u64) -> Result<Vec<TailBlock>, StoreError> {
        let mut left = bytes;
        let fits = |record: &&Record| {
            let has_room = left > 0;
            left = left.saturating_sub(record.bytes as u64);
            has_room
        };
        let records: Vec<_> =
            self.unmoved.lock().records.iter().take_while(fits).cloned().collect();
        records.iter().map(|record| record.read(&self.directory)).collect()
    }

    /// Forgets the blocks up to a height, which TiKV has.
    pub(super) fn release(&self, to: Height) {
        {
            let Unmoved { records, bytes } = &mut *self.unmoved.lock();
            while let Some(record) = records.pop_front_if(|record| record.height <= to) {
                *bytes -= record.bytes as u64;
            }
        }
        let removed = {
            let Segments { all, behind_gap, .. } = &mut *self.segments.lock();
            *behind_gap = behind_gap.split_off(&to.next());
            let written = all.pop();
            // The free ones come first, the oldest of them at the beginning.
            all.sort_by_key(|segment| segment.highest);
            let free = all.partition_point(|segment| segment.highest <= to);
            let removed: Vec<_> = all.drain(..free.saturating_sub(SPARE_SEGMENTS)).collect();
            all.extend(written);
            for segment in &removed {
                // Ignore errors: a later process finds the segment free again.
                let _ = fs::remove_file(self.directory.join(segment.number.to_string()));
            }
            removed
        };
        // The file system frees the space with the last handle, for which commits need not wait.
        drop(removed);
    }
}

impl Unmoved {
    fn push(&mut self, record: Record) {
        let follows = self.records.back().is_none_or(|last| last.height.next() == record.height);
        assert!(follows, "the tail has no gap");
        self.bytes += record.bytes as u64;
        self.records.push_back(record);
    }
}
