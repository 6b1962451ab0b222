//! The segment files of the log, and the spare files that become its next segments.
//!
//! A *segment* is a file of fixed size with records; [`crate::raft::segments`] has its format. A *spare* is an unused
//! file of that size. To *rotate* is to rename a spare into the next segment. A file that ends in `.making` is a
//! spare or pointer that is still being written.
//!
//! A reused file keeps its old bytes behind the last record. Whoever chooses a payload can give it the form of a record
//! of a later segment, with the right checksum. So a file is reused only if it is known to have no *stray marker*: the
//! marker of a record at a place where no record begins.

use std::{
    collections::{BTreeSet, VecDeque},
    fs,
    io::{self, Read as _},
    os::unix::fs::FileExt,
    path::{Path, PathBuf},
    sync::Arc,
};

use cairn_base::{
    clock::Stopwatch,
    files::{check_room, open_uncached, sync_directory},
};
use cairn_ledger::ids::ChainId;

use super::{LogInner, index::EntryIndex};
use crate::raft::{
    segments::{
        Corruption, LogOpenError, RECORD_HEADER_BYTES, SEGMENT_HEADER_BYTES, Segment,
        SegmentRecord, has_marker, preallocate, segment_path,
    },
    types::LogRecord,
};

/// Maximum number of unused files that are kept for reuse. A purge usually empties four or five:
/// `RaftTuning::compact_bytes` divided by `LogSizes::segment`. So a busy log does not have to fill new files with
/// zeros.
const SPARES_MAX: usize = 6;

/// The end of the name of a spare that was a segment. It keeps the name apart from those of new spares, which have
/// numbers of their own.
const USED_SPARE_SUFFIX: &str = "-used.spare";

#[derive(Debug)]
pub(super) struct LogFiles {
    /// Oldest first, with consecutive numbers.
    pub(super) segments: VecDeque<Arc<Segment>>,
    /// The offset of the next record in the last segment. The segment is synced up to there.
    end: usize,
    /// The numbers of the segments without a stray marker. That is known only of those begun since the log was opened.
    reusable: BTreeSet<u64>,
    pub(super) spares: Vec<PathBuf>,
    last_spare_number: u64,
    /// The error of a failed write. No write is possible after it.
    pub(super) failure: Option<String>,
}

impl LogFiles {
    /// Opens the files in a directory, and applies all their records to `index`.
    pub(super) fn open(
        directory: &Path,
        chain: &ChainId,
        index: &mut EntryIndex,
    ) -> Result<Self, LogOpenError> {
        let Listing { segment_numbers, spares } = list_files(directory)?;
        let mut segments = VecDeque::new();
        for number in segment_numbers {
            segments.push_back(Segment::open(segment_path(directory, number), chain, number)?);
        }
        let end = replay_segments(&mut segments, index)?;
        // A killed process may have left its last records in the page cache only, and they now count as durable.
        if let Some(last) = segments.back() {
            last.file.sync_data()?;
        }
        let last_spare_number = spares.iter().filter_map(|path| file_number(path)).max();
        let last_spare_number = last_spare_number.unwrap_or(0);
        let reusable = BTreeSet::new();
        Ok(Self { segments, end, reusable, spares, last_spare_number, failure: None })
    }

    pub(super) fn next_spare_number(&mut self) -> u64 {
        self.last_spare_number += 1;
        self.last_spare_number
    }

    fn last_segment(&self) -> &Arc<Segment> {
        self.segments.back().expect("a log has a segment")
    }
}

impl LogInner {
    /// Writes and syncs records. They are in the index before the sync, so that replication need not wait for it.
    pub(super) fn write(&self, files: &mut LogFiles, records: Vec<LogRecord>) -> io::Result<()> {
        let mut buffer = Vec::new();
        for LogRecord { id, kind, payload } in records {
            let record_end = files.end + buffer.len() + RECORD_HEADER_BYTES + payload.len();
            if record_end > self.sizes.segment {
                self.flush(files, &mut buffer)?;
                self.rotate(files)?;
            }
            let start_in_buffer = buffer.len();
            let offset = files.end + start_in_buffer;
            let record = SegmentRecord { id, kind, offset, synced: files.end, payload };
            let segment = Arc::clone(files.last_segment());
            segment.encode(&record, &mut buffer);
            // The search begins one byte later, to miss the record's own marker.
            if has_marker(&buffer[start_in_buffer + 1..]) {
                files.reusable.remove(&segment.number);
            }
            assert_eq!(files.end + buffer.len(), record.end(), "the index locates what is written");
            let mut index = self.index.lock();
            assert!(index.is_continued_by(&record), "an entry before {id} is missing");
            index.apply(&segment, &record);
        }
        self.flush(files, &mut buffer)
    }

    fn flush(&self, files: &mut LogFiles, buffer: &mut Vec<u8>) -> io::Result<()> {
        if buffer.is_empty() {
            return Ok(());
        }
        let file = &files.last_segment().file;
        file.write_all_at(buffer, files.end as u64)?;
        let stopwatch = Stopwatch::start();
        file.sync_data()?;
        if let Some(sync_seconds) = self.sync_seconds.get() {
            sync_seconds.observe(stopwatch.seconds());
        }
        files.end += buffer.len();
        buffer.clear();
        Ok(())
    }

    /// Begins the next segment, in a spare file.
    pub(super) fn rotate(&self, files: &mut LogFiles) -> io::Result<()> {
        // The end of the last record and the old bytes behind it may together form a stray marker, which the search in
        // `write` does not see.
        if let Some(last) = files.segments.back()
            && last.has_marker_across(files.end)?
        {
            files.reusable.remove(&last.number);
        }
        let number = files.segments.back().map_or(1, |last| last.number + 1);
        let spare = match files.spares.pop() {
            Some(path) => path,
            None => self.create_spare(files.next_spare_number())?,
        };
        let path = segment_path(&self.directory, number);
        fs::rename(spare, &path)?;
        sync_directory(&self.directory)?;
        let segment = Segment::open(path, &self.chain, number)?;
        segment.write_header(files.end)?;
        files.segments.push_back(segment);
        files.reusable.insert(number);
        files.end = SEGMENT_HEADER_BYTES;
        Ok(())
    }

    pub(super) fn create_spare(&self, number: u64) -> io::Result<PathBuf> {
        let path = self.directory.join(format!("{number:016x}.spare"));
        let temporary = path.with_extension("making");
        check_room(&self.directory, self.sizes.segment as u64)?;
        preallocate(&temporary, self.sizes.segment)?;
        fs::rename(temporary, &path)?;
        Ok(path)
    }

    /// Turns the segments before the first entry into spare files, or removes them.
    pub(super) fn recycle_purged_segments(&self) -> io::Result<()> {
        let mut files = self.files.lock();
        let first_used = self.index.lock().first().map_or(u64::MAX, |first| first.segment.number);
        // The last segment stays even without entries, because it takes the next record.
        while files.segments.len() > 1 && files.segments[0].number < first_used {
            let segment = files.segments.pop_front().expect("there is more than one");
            let is_reusable = files.reusable.remove(&segment.number);
            if is_reusable && files.spares.len() < SPARES_MAX {
                let path =
                    self.directory.join(format!("{:016x}{USED_SPARE_SUFFIX}", segment.number));
                fs::rename(&segment.path, &path)?;
                files.spares.push(path);
            } else {
                fs::remove_file(&segment.path)?;
            }
        }
        sync_directory(&self.directory)
    }

    /// Compares the segments with what was written, newest first. Returns the first damage.
    pub(super) fn find_damage(&self) -> Option<Corruption> {
        let files = self.files.lock();
        let segments = files.segments.clone();
        let mut end = files.end;
        drop(files);
        for segment in segments.iter().rev() {
            let mut bytes = Vec::new();
            let read =
                open_uncached(&segment.path).and_then(|mut file| file.read_to_end(&mut bytes));
            let mut offset = SEGMENT_HEADER_BYTES;
            while offset < end
                && let Some(record) = segment.decode(&bytes, offset)
            {
                offset = record.end();
            }
            if offset == end
                && let Some(previous_end) = segment.previous_end(&bytes)
            {
                end = previous_end;
                continue;
            }
            // A purge may have recycled the segment meanwhile, and then all earlier segments too.
            let is_in_use =
                self.files.lock().segments.iter().any(|other| other.number == segment.number);
            if !is_in_use {
                return None;
            }
            return Some(match read {
                Ok(_) => segment.corruption(offset, "a synced record is damaged"),
                Err(error) => segment.corruption(offset, &error.to_string()),
            });
        }
        None
    }
}

struct Listing {
    /// In ascending order.
    segment_numbers: Vec<u64>,
    spares: Vec<PathBuf>,
}

/// Lists the files of the log. Removes the temporary files that a crash has left, and the used spares, in which an
/// earlier release may have left stray markers.
fn list_files(directory: &Path) -> io::Result<Listing> {
    let mut segment_numbers = Vec::new();
    let mut spares = Vec::new();
    for entry in fs::read_dir(directory)? {
        let path = entry?.path();
        let is_used_spare = path.to_string_lossy().ends_with(USED_SPARE_SUFFIX);
        match path.extension().and_then(|extension| extension.to_str()) {
            Some("log") => segment_numbers.extend(file_number(&path)),
            Some("spare") if !is_used_spare => spares.push(path),
            Some("spare" | "making") => fs::remove_file(&path)?,
            _ => {}
        }
    }
    segment_numbers.sort_unstable();
    Ok(Listing { segment_numbers, spares })
}

/// The hexadecimal number that is the stem of a file's name.
fn file_number(path: &Path) -> Option<u64> {
    u64::from_str_radix(path.file_stem()?.to_str()?, 16).ok()
}

/// Applies the records of all segments to the index. Returns the end of the last segment.
fn replay_segments(
    segments: &mut VecDeque<Arc<Segment>>,
    index: &mut EntryIndex,
) -> Result<usize, LogOpenError> {
    let mut contents = Vec::new();
    for segment in segments.iter() {
        contents.push(fs::read(&segment.path)?);
    }
    remove_unfinished_segment(segments, &mut contents)?;
    let mut end = SEGMENT_HEADER_BYTES;
    for (nth, segment) in segments.iter().enumerate() {
        let sealed_end = match segments.get(nth + 1) {
            Some(next) => Some(read_sealed_end(segment, next, &contents[nth + 1])?),
            None => None,
        };
        let records = segment.scan(&contents[nth], sealed_end)?;
        for record in &records {
            // The entries before the first may have been in recycled segments. Their purge then comes later, which
            // the check after the loop demands.
            if !index.is_continued_by(record) && !index.could_begin_with(record.id) {
                let gap = segment.corruption(record.offset, "an entry is missing before it");
                return Err(gap.into());
            }
            index.apply(segment, record);
        }
        end = records.last().map_or(SEGMENT_HEADER_BYTES, SegmentRecord::end);
    }
    let expected_first = index.purged().map_or(0, |purged| purged.index + 1);
    if index.first().is_some_and(|first| first.id.index > expected_first)
        && let Some(segment) = segments.front()
    {
        return Err(segment
            .corruption(SEGMENT_HEADER_BYTES, "entries before it are missing")
            .into());
    }
    Ok(end)
}

/// The end of `segment`, according to the header of the `next` segment. That header *seals* it: no record follows.
fn read_sealed_end(
    segment: &Segment,
    next: &Segment,
    next_content: &[u8],
) -> Result<usize, Corruption> {
    if next.number != segment.number + 1 {
        return Err(next.corruption(0, "the segment before it is missing"));
    }
    next.previous_end(next_content).ok_or_else(|| next.corruption(0, "the header is damaged"))
}

/// Removes the last segment if a crash has interrupted the write of its header.
fn remove_unfinished_segment(
    segments: &mut VecDeque<Arc<Segment>>,
    contents: &mut Vec<Vec<u8>>,
) -> Result<(), LogOpenError> {
    let (Some(last), Some(content)) = (segments.back(), contents.last()) else { return Ok(()) };
    if last.previous_end(content).is_some() {
        return Ok(());
    }
    // Records are written only after the header is synced.
    if last.has_records(content) {
        return Err(last.corruption(0, "the header is damaged").into());
    }
    fs::remove_file(&last.path)?;
    segments.pop_back();
    contents.pop();
    Ok(())
}
