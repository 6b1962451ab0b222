//! Log records in segment files of fixed size, which are allocated in advance and reused: a sync
//! after overwriting allocated blocks is ten to a hundred times faster than a sync after growing a
//! file.
//!
//! The checksum of a record is seeded with the chain and the number of the segment, so that remains
//! of an earlier use of the file are not read as new records. Each record also holds the offset
//! up to which its segment was synced when the record was written. An invalid record before that
//! offset is damage; an invalid record after it counts as a torn write, which was never acknowledged.
//!
//! No later record shows that the last write was synced, so damage to that write looks like a torn write too.
//! [`super::directory`] finds such a loss, by comparing the log with the file of [`super::high_water`].
//! The opposite error remains possible: a torn write whose payload imitates a record is taken for damage.

use std::{
    fs::{File, OpenOptions},
    io,
    os::unix::fs::FileExt,
    path::{Path, PathBuf},
    sync::Arc,
};

use bytes::Bytes;
use cairn_ledger::{
    encoding::{Reader, Writer},
    ids::ChainId,
};

use super::types::{LogId, RecordKind, log_id};

/// The offset of a segment's first record.
pub(crate) const SEGMENT_HEADER_BYTES: usize = 64;
/// Marker, checksum, length, synced, index, term, node, kind.
pub(crate) const RECORD_HEADER_BYTES: usize = 4 * 4 + 3 * 8 + 1;
/// The first bytes of a segment.
const MAGIC: &[u8; 8] = b"CAIRNRL1";
/// The first bytes of each record, by which intact records are found behind damaged data.
const MARKER: u32 = 0xca1e_0a27;

/// The log is damaged: synced data differs from what was written.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("RAFT_LOG_CORRUPT: {file} at byte {offset}: {description}")]
pub(crate) struct Corruption {
    pub(crate) file: String,
    pub(crate) offset: u64,
    pub(crate) description: String,
}

impl Corruption {
    pub(crate) fn new(path: &Path, offset: usize, description: &str) -> Self {
        let file = path.display().to_string();
        Self { file, offset: offset as u64, description: description.to_owned() }
    }
}

/// One file of the log.
#[derive(Debug)]
pub(crate) struct Segment {
    pub(crate) number: u64,
    pub(crate) path: PathBuf,
    pub(crate) file: File,
    seed: u32,
}

/// A record with its place in a segment.
#[derive(Clone, Debug)]
pub(crate) struct SegmentRecord {
    pub(crate) id: LogId,
    pub(crate) kind: RecordKind,
    pub(crate) offset: usize,
    /// The offset up to which the segment was synced when the record was written.
    pub(crate) synced: usize,
    pub(crate) payload: Bytes,
}

impl SegmentRecord {
    pub(crate) fn end(&self) -> usize {
        self.offset + RECORD_HEADER_BYTES + self.payload.len()
    }
}

fn seed(chain: &ChainId, number: u64) -> u32 {
    let mut hasher = crc32fast::Hasher::new();
    hasher.update(chain.as_bytes());
    hasher.update(&number.to_be_bytes());
    hasher.finalize()
}

fn checksum(seed: u32, parts: &[&[u8]]) -> u32 {
    let mut hasher = crc32fast::Hasher::new();
    hasher.update(&seed.to_be_bytes());
    for part in parts {
        hasher.update(part);
    }
    hasher.finalize()
}

/// Whether the marker of a record stands anywhere in the bytes.
pub(crate) fn has_marker(bytes: &[u8]) -> bool {
    memchr::memmem::find(bytes, &MARKER.to_be_bytes()).is_some()
}

/// Creates and syncs a file of zeros, so that later writes do not change its metadata.
pub(crate) fn preallocate(path: &Path, bytes: usize) -> io::Result<()> {
    let file = OpenOptions::new().write(true).create(true).truncate(true).open(path)?;
    let zeros = vec![0; 256 * 1024];
    let mut offset = 0;
    while offset < bytes {
        let piece_bytes = zeros.len().min(bytes - offset);
        file.write_all_at(&zeros[..piece_bytes], offset as u64)?;
        // Syncs after each piece. A file system that keeps writes in order would otherwise write
        // the whole file during the sync of an append.
        file.sync_data()?;
        offset += piece_bytes;
    }
    file.sync_all()
}

pub(crate) fn segment_path(directory: &Path, number: u64) -> PathBuf {
    directory.join(format!("{number:016x}.log"))
}

impl Segment {
    pub(crate) fn open(path: PathBuf, chain: &ChainId, number: u64) -> io::Result<Arc<Self>> {
        let file = OpenOptions::new().read(true).write(true).open(&path)?;
        Ok(Arc::new(Self { number, path, file, seed: seed(chain, number) }))
    }

    /// Writes the header, with the end of the previous segment.
    pub(crate) fn write_header(&self, previous_end: usize) -> io::Result<()> {
        self.file.write_all_at(&self.header(previous_end), 0)?;
        self.file.sync_data()
    }

    fn header(&self, previous_end: usize) -> Vec<u8> {
        let mut writer = Writer::tagged(MAGIC);
        writer.u64(self.number).u64(previous_end as u64);
        let mut header = writer.finish();
        let header_checksum = checksum(self.seed, &[&header]);
        header.extend_from_slice(&header_checksum.to_be_bytes());
        header
    }

    /// The end of the previous segment, from this segment's header; `None` if the header is damaged.
    pub(crate) fn previous_end(&self, bytes: &[u8]) -> Option<usize> {
        // The magic and the number of the segment come first.
        let previous_end = u64::from_be_bytes(bytes.get(16..24)?.try_into().ok()?);
        let previous_end = usize::try_from(previous_end).ok()?;
        bytes.starts_with(&self.header(previous_end)).then_some(previous_end)
    }

    /// Appends the bytes of a record to `buffer`.
    pub(crate) fn encode(&self, record: &SegmentRecord, buffer: &mut Vec<u8>) {
        let SegmentRecord { id, kind, synced, ref payload, .. } = *record;
        let mut writer = Writer::default();
        writer.u32(u32::try_from(payload.len()).expect("a payload is far below 4 GiB"));
        writer.u32(u32::try_from(synced).expect("a segment is far below 4 GiB"));
        writer.u64(id.index).u64(id.leader_id.term).u64(id.leader_id.node_id).u8(kind as u8);
        let fields = writer.finish();
        buffer.extend_from_slice(&MARKER.to_be_bytes());
        buffer.extend_from_slice(&checksum(self.seed, &[&fields[..], &payload[..]]).to_be_bytes());
        buffer.extend_from_slice(&fields);
        buffer.extend_from_slice(payload);
    }

    /// Decodes the record at an offset, if it is complete.
    pub(crate) fn decode(&self, bytes: &[u8], offset: usize) -> Option<SegmentRecord> {
        let mut reader = Reader::new("log record", bytes.get(offset..)?);
        if reader.u32().ok()? != MARKER {
            return None;
        }
        let stored_checksum = reader.u32().ok()?;
        let length = reader.u32().ok()? as usize;
        let synced = reader.u32().ok()? as usize;
        let index = reader.u64().ok()?;
        let term = reader.u64().ok()?;
        let node = reader.u64().ok()?;
        let kind = RecordKind::from_byte(reader.u8().ok()?)?;
        if length > kind.max_bytes() {
            return None;
        }
        let payload = reader.raw(length).ok()?;
        // The marker and the checksum come first.
        let fields = &bytes[offset + 8..offset + RECORD_HEADER_BYTES];
        if checksum(self.seed, &[fields, payload]) != stored_checksum {
            return None;
        }
        let payload = Bytes::copy_from_slice(payload);
        Some(SegmentRecord { id: log_id(term, node, index), kind, offset, synced, payload })
    }

    /// Reads the record with a payload of `length` bytes from the disk; `None` if the bytes there are no intact
    /// record. A file that is too short is an error. The field `offset` of the result is 0.
    pub(crate) fn read(&self, offset: usize, length: usize) -> io::Result<Option<SegmentRecord>> {
        let mut bytes = vec![0; RECORD_HEADER_BYTES + length];
        self.file.read_exact_at(&mut bytes, offset as u64)?;
        Ok(self.decode(&bytes, 0))
    }

    /// All complete records after an offset, also between damaged data.
    fn intact_records<'a>(
        &'a self,
        bytes: &'a [u8],
        from: usize,
    ) -> impl Iterator<Item = SegmentRecord> + 'a {
        let marker = MARKER.to_be_bytes();
        // The offsets at which a whole record header still fits.
        let starts = bytes.get(from..bytes.len().saturating_sub(RECORD_HEADER_BYTES - 1));
        memchr::memchr_iter(marker[0], starts.unwrap_or_default())
            .map(move |offset| from + offset)
            .filter(move |offset| bytes[*offset..].starts_with(&marker))
            .filter_map(|offset| self.decode(bytes, offset))
    }

    /// Whether the segment has any complete record.
    pub(crate) fn has_records(&self, bytes: &[u8]) -> bool {
        self.intact_records(bytes, SEGMENT_HEADER_BYTES).next().is_some()
    }

    /// Whether a marker begins before an offset and ends after it.
    pub(crate) fn has_marker_across(&self, offset: usize) -> io::Result<bool> {
        const REACH: usize = size_of::<u32>() - 1;
        let mut bytes = [0; 2 * REACH];
        let read_bytes = self.file.read_at(&mut bytes, (offset - REACH) as u64)?;
        Ok(has_marker(&bytes[..read_bytes]))
    }

    pub(crate) fn corruption(&self, offset: usize, description: &str) -> Corruption {
        Corruption::new(&self.path, offset, description)
    }

    /// Returns all records. `sealed_end` is the end of this segment according to the next segment; a
    /// segment is synced up to there before the next segment starts. It is `None` for the last
    /// segment, which may end with a torn write.
    pub(crate) fn scan(
        &self,
        bytes: &[u8],
        sealed_end: Option<usize>,
    ) -> Result<Vec<SegmentRecord>, LogOpenError> {
        let mut records = Vec::new();
        let mut end = SEGMENT_HEADER_BYTES;
        while let Some(record) = self.decode(bytes, end) {
            end = record.end();
            records.push(record);
            if Some(end) == sealed_end {
                break;
            }
        }
        match sealed_end {
            Some(sealed_end) if sealed_end == end => {}
            Some(_) => return Err(self.corruption(end, "a synced record is damaged").into()),
            None => self.erase_torn_write(bytes, end)?,
        }
        Ok(records)
    }

    /// Overwrites the remains of a torn write after `end` with zeros, so that they are never read
    /// after a later record. Fails if one of these records shows that the gap before it was synced.
    fn erase_torn_write(&self, bytes: &[u8], end: usize) -> Result<(), LogOpenError> {
        let mut has_remains = false;
        for record in self.intact_records(bytes, end) {
            if record.synced > end {
                return Err(self.corruption(end, "a synced record is damaged").into());
            }
            has_remains = true;
        }
        if has_remains {
            self.file.write_all_at(&vec![0; bytes.len() - end], end as u64)?;
            self.file.sync_data()?;
        }
        Ok(())
    }
}

/// Why the log could not be opened.
#[derive(Debug, thiserror::Error)]
pub(crate) enum LogOpenError {
    #[error(transparent)]
    Corrupt(#[from] Corruption),
    #[error(transparent)]
    Io(#[from] io::Error),
}
