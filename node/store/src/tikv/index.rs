//! The index for queries and rules: a row for each transaction, spent output, owner and asset, on
//! the validator's own volume. All of it follows from the blocks in TiKV.
//!
//! It is an LSM tree, into which the rows of many blocks are written together, sorted. The key of a
//! row is a keyed hash of its subject, followed by the position for rows of a list. The overlay
//! keeps the rows of a block until they are written here. The index is never the only copy: one
//! that is missing, behind, damaged or of another volume is rebuilt from the blocks.

use std::{
    collections::BTreeSet,
    fs, io,
    ops::Range,
    panic::{AssertUnwindSafe, catch_unwind},
    path::{Path, PathBuf},
};

use cairn_ledger::{
    encoding::{DecodeError, Reader},
    ids::Height,
};
use fjall::{
    Database, Keyspace, KeyspaceCreateOptions, PersistMode, UserKey, UserValue,
    config::{PartitioningPolicy, PinningPolicy},
};
use parking_lot::Mutex;

use cairn_tikv::Pair;

use super::{authenticated::IndexBinding, families::subject_bytes};
use crate::{
    Findings, Problem, StoreError,
    files::{corrupt, io_error},
    sorted::{self, failed},
};

/// The size of the block cache.
const CACHE_BYTES: u64 = 4 * 1024 * 1024;
/// The size of the hash of a row's subject. It excludes collisions.
const SUBJECT_BYTES: usize = 16;
/// The version of the layout. An index with another version is rebuilt.
const LAYOUT: u8 = 2;
/// The key of the binding. It is written first, so that a tree that lost its files, and is opened
/// as an empty one, is detected.
const BORN: &[u8] = b"born";
/// The key of the index's progress. Both keys are shorter than the names of rows.
const REACH: &[u8] = b"reach";
/// The maximum number of gaps while the index is rebuilt.
const GAPS_MAX: usize = 1024;

/// An open index.
pub(super) struct Index {
    path: PathBuf,
    rows: Keyspace,
    key: [u8; 32],
    reach: Mutex<IndexProgress>,
    /// The threads of the tree that merge files.
    _database: Database,
}

/// The progress of the index.
#[derive(Debug, Default)]
struct IndexProgress {
    /// The index has the rows of all blocks up to this height, except those of the gaps.
    to: Height,
    /// Blocks that were missing when their rows were to be computed.
    gaps: BTreeSet<Height>,
}

impl IndexProgress {
    /// The height below the first gap, where the next process continues.
    fn whole(&self) -> Height {
        self.gaps.first().map_or(self.to, |gap| Height(gap.0 - 1).min(self.to))
    }

    fn encode(&self) -> [u8; 8] {
        self.whole().0.to_be_bytes()
    }

    fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let mut reader = Reader::new("reach of the index", bytes);
        let to = Height(reader.u64()?);
        reader.finish()?;
        Ok(Self { to, gaps: BTreeSet::new() })
    }
}

impl Index {
    /// Opens the index. Creates an empty one if there is none, if it is unusable, or if it is ahead
    /// of the tip because the store was rolled back.
    pub(super) fn open(
        path: &Path,
        binding: &IndexBinding,
        tip: Height,
        findings: &Findings,
    ) -> Result<Self, StoreError> {
        let note = damage_note(path);
        if !note.exists() {
            // The tree is a library, which may panic on damaged files.
            let why = match catch_unwind(AssertUnwindSafe(|| Self::try_open(path, binding))) {
                Ok(Ok(index)) if index.height() <= tip => return Ok(index),
                Ok(Ok(index)) => format!("it is of block {}, above the tip", index.height()),
                Ok(Err(error)) => error.to_string(),
                Err(_) => "it cannot be read".to_owned(),
            };
            tracing::warn!(target: "cairn_node::store::tikv::index", path = %path.display(), why, "makes the index again");
            findings.add(Problem::UnusableRows, path, why);
        }
        remove(path)?;
        if note.exists() {
            fs::remove_file(&note).map_err(io_error("removing", &note))?;
        }
        Self::try_open(path, binding)
    }

    fn try_open(path: &Path, binding: &IndexBinding) -> Result<Self, StoreError> {
        let opening = |error| failed("opening", path, error);
        let database = sorted::open(path, CACHE_BYTES).map_err(opening)?;
        // Filters and indexes grow with the ledger, so they are partitioned and only partly in
        // memory.
        let options = || {
            KeyspaceCreateOptions::default()
                .filter_block_partitioning_policy(PartitioningPolicy::all(true))
                .index_block_partitioning_policy(PartitioningPolicy::all(true))
                .filter_block_pinning_policy(PinningPolicy::disabled())
                .index_block_pinning_policy(PinningPolicy::disabled())
        };
        let rows = database.keyspace("rows", options).map_err(opening)?;
        let born = [&[LAYOUT][..], &binding.label].concat();
        match rows.get(BORN).map_err(opening)? {
            Some(found) if *found == born[..] => {}
            None if rows.is_empty().map_err(opening)? => {
                rows.insert(BORN, born).map_err(opening)?;
                database.persist(PersistMode::SyncAll).map_err(opening)?;
            }
            _ => return Err(corrupt(path, 0, "it is another volume's, or lost what it had")),
        }
        let found = rows.get(REACH).map_err(opening)?;
        let reach = found.map(|bytes| IndexProgress::decode(&bytes)).transpose();
        let reach = reach.map_err(|error| corrupt(path, 0, error.to_string()))?;
        let reach = Mutex::new(reach.unwrap_or_default());
        let path = path.to_owned();
        Ok(Self { path, rows, key: binding.key, reach, _database: database })
    }

    /// The height of the index.
    pub(super) fn height(&self) -> Height {
        self.reach.lock().to
    }

    /// The value of a row. With gaps, a missing row does not mean that the data does not exist.
    pub(super) fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        let found = self.rows.get(self.name(key)).map_err(|error| self.unreadable(error))?;
        Ok(found.map(|value| value.to_vec()))
    }

    /// The first or the last rows in a range of keys with the same subject.
    pub(super) fn scan(
        &self,
        range: &Range<Vec<u8>>,
        most: usize,
        backwards: bool,
    ) -> Result<Vec<Pair>, StoreError> {
        let subject = &range.start[..subject_bytes(&range.start)];
        assert!(range.end.starts_with(subject), "a range is about one subject");
        let (first, end) = (self.name(&range.start), self.name(&range.end));
        if first >= end {
            return Ok(Vec::new());
        }
        let found = self.rows.range(first..end);
        let row = |guard: fjall::Guard| {
            let (name, value) = guard.into_inner().map_err(|error| self.unreadable(error))?;
            Ok(([subject, &name[SUBJECT_BYTES..]].concat(), value.to_vec()))
        };
        if backwards {
            found.rev().take(most).map(row).collect()
        } else {
            found.take(most).map(row).collect()
        }
    }

    /// Writes the rows of all blocks up to a height. They are durable when this returns.
    pub(super) fn write(&self, rows: &[Pair], to: Height) -> Result<(), StoreError> {
        let reach = {
            let mut reach = self.reach.lock();
            reach.to = reach.to.max(to);
            reach.encode()
        };
        let mut rows: Vec<(UserKey, UserValue)> =
            rows.iter().map(|(key, value)| (self.name(key).into(), value[..].into())).collect();
        rows.push((REACH.into(), reach.into()));
        sorted::ingest(&self.rows, rows).map_err(|error| failed("writing", &self.path, error))
    }

    /// Records a gap: a block is missing, so its rows cannot be computed.
    pub(super) fn add_gap(&self, height: Height) -> Result<(), StoreError> {
        let mut reach = self.reach.lock();
        reach.gaps.insert(height);
        if reach.gaps.len() > GAPS_MAX {
            let what = format!(
                "it cannot be made again: more than {GAPS_MAX} blocks are missing in TiKV; \
                 restore them, or let the validator begin anew with an empty volume"
            );
            return Err(corrupt(&self.path, 0, what));
        }
        Ok(())
    }

    /// Removes a gap after the rows of the repaired block were written.
    pub(super) fn found(&self, height: Height) {
        self.reach.lock().gaps.remove(&height);
    }

    /// The first gap, if there is one.
    pub(super) fn gap(&self) -> Option<Height> {
        self.reach.lock().gaps.first().copied()
    }

    /// The name of a row: the hash of its subject, then its position in the list of the subject.
    fn name(&self, key: &[u8]) -> Vec<u8> {
        let (subject, place) = key.split_at(subject_bytes(key));
        let mut name = vec![0; SUBJECT_BYTES];
        blake3::Hasher::new_keyed(&self.key).update(subject).finalize_xof().fill(&mut name);
        name.extend(place);
        name
    }

    /// The error for an inconsistent row. The index is rebuilt at the next start.
    pub(super) fn damaged(&self, what: impl Into<String>) -> StoreError {
        let _ = fs::write(damage_note(&self.path), b"");
        corrupt(&self.path, 0, what)
    }

    /// The error for a row that cannot be decoded.
    pub(super) fn malformed(&self, error: DecodeError) -> StoreError {
        self.damaged(error.to_string())
    }

    /// The error for a failed read. The index is rebuilt at the next start.
    fn unreadable(&self, error: fjall::Error) -> StoreError {
        let _ = fs::write(damage_note(&self.path), b"");
        failed("reading", &self.path, error)
    }
}

fn damage_note(path: &Path) -> PathBuf {
    path.with_extension("damaged")
}

fn remove(path: &Path) -> Result<(), StoreError> {
    match fs::remove_dir_all(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            Err(io_error("removing", path)(error))
        }
        _ => Ok(()),
    }
}
