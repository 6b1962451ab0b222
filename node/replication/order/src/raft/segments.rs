//! Log records in segment files of fixed size, which are allocated in advance and reused: a sync
//! after overwriting allocated blocks is ten to a hundred times faster than one after growing a
//! file.
//!
//! The checksum of a record is seeded with the chain and the number of the segment, so that remains
//! of an earlier use of the file are never read as new records. Each record also holds the position
//! up to which its segment was synced when the record was written. An invalid record before that
//! position is damage; one after it is a torn write, which was never acknowledged.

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

use super::types::{Kind, LogId, log_id};

/// The position of a segment's first record.
pub(crate) const HEADER: usize = 64;
/// Marker, checksum, length, synced, index, term, node, kind.
pub(crate) const RECORD_HEADER: usize = 4 * 4 + 3 * 8 + 1;
const MAGIC: &[u8; 8] = b"CAIRNRL1";
const MARKER: u32 = 0xca1e_0a27;

/// The log is damaged: synced data differs from what was written.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("RAFT_LOG_CORRUPT: {file} at byte {at}: {what}")]
pub(crate) struct Corrupt {
    /// The path of the file.
    pub(crate) file: String,
    /// The position in the file, in bytes.
    pub(crate) at: u64,
    /// A description of the damage.
    pub(crate) what: String,
}

/// One file of the log.
#[derive(Debug)]
pub(crate) struct Segment {
    pub(crate) number: u64,
    pub(crate) path: PathBuf,
    pub(crate) file: File,
    seed: u32,
}

/// A record that was read.
#[derive(Clone, Debug)]
pub(crate) struct Record {
    pub(crate) id: LogId,
    pub(crate) kind: Kind,
    pub(crate) at: usize,
    pub(crate) synced: usize,
    pub(crate) payload: Bytes,
}

impl Record {
    pub(crate) fn end(&self) -> usize {
        self.at + RECORD_HEADER + self.payload.len()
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

/// Creates and syncs a file of zeros, so that later writes do not change its metadata.
pub(crate) fn preallocate(path: &Path, bytes: usize) -> io::Result<()> {
    let file = OpenOptions::new().write(true).create(true).truncate(true).open(path)?;
    let zeros = vec![0; 256 * 1024];
    let mut at = 0;
    while at < bytes {
        let piece = zeros.len().min(bytes - at);
        file.write_all_at(&zeros[..piece], at as u64)?;
        // Syncs after each piece. A file system that keeps writes in order would otherwise write
        // the whole file during the sync of an append.
        file.sync_data()?;
        at += piece;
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
    pub(crate) fn begin(&self, previous_end: usize) -> io::Result<()> {
        self.file.write_all_at(&self.header(previous_end), 0)?;
        self.file.sync_data()
    }

    fn header(&self, previous_end: usize) -> Vec<u8> {
        let mut writer = Writer::tagged(MAGIC);
        writer.u64(self.number).u64(previous_end as u64);
        let mut header = writer.finish();
        let sum = checksum(self.seed, &[&header]);
        header.extend_from_slice(&sum.to_be_bytes());
        header
    }

    /// The end of the previous segment, from this one's header; `None` if the header is damaged.
    pub(crate) fn previous_end(&self, bytes: &[u8]) -> Option<usize> {
        let stated = u64::from_be_bytes(bytes.get(16..24)?.try_into().ok()?);
        let stated = usize::try_from(stated).ok()?;
        bytes.starts_with(&self.header(stated)).then_some(stated)
    }

    pub(crate) fn encode(
        &self,
        into: &mut Vec<u8>,
        synced: usize,
        id: &LogId,
        kind: Kind,
        payload: &[u8],
    ) {
        let mut writer = Writer::default();
        writer.u32(u32::try_from(payload.len()).expect("a payload is far below 4 GiB"));
        writer.u32(u32::try_from(synced).expect("a segment is far below 4 GiB"));
        writer.u64(id.index).u64(id.leader_id.term).u64(id.leader_id.node_id).u8(kind as u8);
        let head = writer.finish();
        into.extend_from_slice(&MARKER.to_be_bytes());
        into.extend_from_slice(&checksum(self.seed, &[&head, payload]).to_be_bytes());
        into.extend_from_slice(&head);
        into.extend_from_slice(payload);
    }

    /// Decodes the record at a position, if it is complete.
    pub(crate) fn decode(&self, bytes: &[u8], at: usize) -> Option<Record> {
        let mut reader = Reader::new("log record", bytes.get(at..)?);
        if reader.u32().ok()? != MARKER {
            return None;
        }
        let sum = reader.u32().ok()?;
        let length = reader.u32().ok()? as usize;
        let synced = reader.u32().ok()? as usize;
        let index = reader.u64().ok()?;
        let term = reader.u64().ok()?;
        let node = reader.u64().ok()?;
        let kind = Kind::from_byte(reader.u8().ok()?)?;
        if length > kind.max_bytes() {
            return None;
        }
        let payload = reader.raw(length).ok()?;
        let head = &bytes[at + 8..at + RECORD_HEADER];
        if checksum(self.seed, &[head, payload]) != sum {
            return None;
        }
        let payload = Bytes::copy_from_slice(payload);
        Some(Record { id: log_id(term, node, index), kind, at, synced, payload })
    }

    /// Reads a record from the disk; `None` if it is missing or damaged.
    pub(crate) fn read(&self, at: usize, length: usize) -> io::Result<Option<Record>> {
        let mut bytes = vec![0; RECORD_HEADER + length];
        self.file.read_exact_at(&mut bytes, at as u64)?;
        Ok(self.decode(&bytes, 0))
    }

    /// All complete records after a position, also between damaged data.
    fn survivors<'a>(&'a self, bytes: &'a [u8], from: usize) -> impl Iterator<Item = Record> + 'a {
        let marker = MARKER.to_be_bytes();
        let starts = bytes.get(from..bytes.len().saturating_sub(RECORD_HEADER - 1));
        memchr::memchr_iter(marker[0], starts.unwrap_or_default())
            .map(move |at| from + at)
            .filter(move |at| bytes[*at..].starts_with(&marker))
            .filter_map(|at| self.decode(bytes, at))
    }

    /// Whether the segment has any complete record.
    pub(crate) fn has_records(&self, bytes: &[u8]) -> bool {
        self.survivors(bytes, HEADER).next().is_some()
    }

    pub(crate) fn corrupt(&self, at: usize, what: &str) -> Corrupt {
        Corrupt { file: self.path.display().to_string(), at: at as u64, what: what.to_owned() }
    }

    /// Returns all records and their end. `sealed_at` is the end of this segment according to the
    /// next one; a segment is synced up to there before the next one starts. The last segment may
    /// end with a torn write. It is overwritten with zeros, so that its remains are never read
    /// after a later record.
    pub(crate) fn scan(
        &self,
        bytes: &[u8],
        sealed_at: Option<usize>,
    ) -> Result<(Vec<Record>, usize), OpenError> {
        let mut records = Vec::new();
        let mut at = HEADER;
        while let Some(record) = self.decode(bytes, at) {
            at = record.end();
            records.push(record);
            if Some(at) == sealed_at {
                break;
            }
        }
        if let Some(sealed) = sealed_at {
            if at == sealed {
                return Ok((records, at));
            }
            return Err(self.corrupt(at, "a synced record is damaged").into());
        }
        let mut torn = false;
        for survivor in self.survivors(bytes, at) {
            torn = true;
            if survivor.synced > at {
                return Err(self.corrupt(at, "a synced record is damaged").into());
            }
        }
        if torn {
            self.file.write_all_at(&vec![0; bytes.len() - at], at as u64)?;
            self.file.sync_data()?;
        }
        Ok((records, at))
    }
}

/// Why the log could not be opened.
#[derive(Debug, thiserror::Error)]
pub(crate) enum OpenError {
    #[error(transparent)]
    Corrupt(#[from] Corrupt),
    #[error(transparent)]
    Io(#[from] io::Error),
}
