//! The index for queries and rules: a row for each transaction, spent output, owner and asset, on
//! the validator's own volume. All of it follows from the blocks in TiKV.
//!
//! It is an LSM tree, into which the rows of many blocks are written together, sorted. Transactions and
//! spenders sort by id, as in a snapshot. A list has a keyed hash of its subject as its key, and then the
//! position. The overlay keeps the rows of a block until they are written here. An index
//! that is missing, behind, damaged or of another volume is rebuilt from the blocks.

use std::{
    collections::BTreeSet,
    fs, io,
    ops::{Range, RangeInclusive},
    panic::{AssertUnwindSafe, catch_unwind},
    path::{Path, PathBuf},
};

use cairn_base::pace::Pace;
use cairn_ledger::{
    encoding::{DecodeError, Reader},
    ids::{Height, TransactionId},
};
use fjall::{Database, Keyspace, PersistMode, UserKey, UserValue};
use parking_lot::{MappedRwLockReadGuard, Mutex, RwLock, RwLockReadGuard};

use cairn_tikv::Pair;

use super::{
    authenticated::IndexBinding,
    backfill::SnapshotBase,
    families::{spenders, subject_bytes, transactions},
    keyring::START_ANEW,
};
use crate::{
    Findings, Problem, StoreError,
    files::{corrupt, io_error, remove_if_there, sync_directory},
    sorted::{self, failed},
};

/// Its directory in the data directory.
pub(super) const DIRECTORY: &str = "rows";
/// The directory in which it is built from a snapshot.
pub(super) const DRAFT: &str = "rows-partial";
/// The number of rows that are written together while it is built, which have about ten megabytes.
pub(super) const ROWS_TOGETHER: usize = if cfg!(test) { 150 } else { 100_000 };
/// The size of the block cache.
const CACHE_BYTES: u64 = 4 * 1024 * 1024;
/// The size of a family's letter and the hash of a subject. It excludes collisions.
const SUBJECT_BYTES: usize = 1 + 16;
/// The version of the layout. An index with another version is rebuilt.
const LAYOUT: u8 = 3;
/// The key of the binding. It is written first, so that a tree that lost its files, and is opened
/// as an empty one, is detected.
const BORN: &[u8] = b"born";
/// The key of its [`SnapshotBase`].
const BASE: &[u8] = b"base";
/// The key of the index's progress. All three keys are shorter than the names of rows.
const REACH: &[u8] = b"reach";
/// The maximum number of gaps while the index is rebuilt.
const GAPS_MAX: usize = 1024;

/// An open index.
pub(super) struct Index {
    path: PathBuf,
    /// `None` after a replacement has failed. The database has the threads that merge files.
    tree: RwLock<Option<(Keyspace, Database)>>,
    key: [u8; 32],
    reach: Mutex<IndexProgress>,
    base: Mutex<SnapshotBase>,
}

/// The progress of the index.
#[derive(Debug, Default)]
struct IndexProgress {
    /// The index has the rows of all blocks up to this height, except those of the gaps.
    to: Height,
    /// Blocks that were missing when their rows were to be computed.
    gaps: BTreeSet<Height>,
    /// The approximate number of spenders.
    spent: u64,
}

impl IndexProgress {
    /// The height below the first gap, where the next process continues.
    fn whole(&self) -> Height {
        self.gaps.first().map_or(self.to, |gap| Height(gap.0 - 1).min(self.to))
    }

    fn encode(&self) -> Vec<u8> {
        [self.whole().0, self.spent].map(u64::to_be_bytes).concat()
    }

    fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let mut reader = Reader::new("reach of the index", bytes);
        let (to, spent) = (Height(reader.u64()?), reader.u64()?);
        reader.finish()?;
        Ok(Self { to, gaps: BTreeSet::new(), spent })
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
        if note.exists() {
            let why = fs::read_to_string(&note).unwrap_or_default();
            findings.add(Problem::UnusableRows, path, why);
        } else {
            // The tree is a library, which may panic on damaged files.
            let why = match catch_unwind(AssertUnwindSafe(|| Self::try_open(path, binding))) {
                Ok(Ok(index)) if index.height() <= tip => return Ok(index),
                Ok(Ok(index)) => format!("it is of block {}, above the tip", index.height()),
                Ok(Err(full @ StoreError::Full { .. })) => return Err(full),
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

    /// Opens the index of a pruned store, whose height must be one of `heights`. Nothing can rebuild it, so it stays
    /// after any error.
    pub(super) fn open_pruned(
        path: &Path,
        binding: &IndexBinding,
        heights: RangeInclusive<Height>,
        checks_files: bool,
    ) -> Result<Self, StoreError> {
        let open = || {
            let index = Self::try_open(path, binding)?;
            if checks_files {
                sorted::check(&*index.rows()?, &Pace::at_once())
                    .map_err(io_error("reading", path))?;
            }
            Ok(index)
        };
        let why = match catch_unwind(AssertUnwindSafe(open)) {
            Ok(Ok(_)) if damage_note(path).exists() => "a read has found damage".to_owned(),
            Ok(Ok(index)) if heights.contains(&index.height()) => return Ok(index),
            Ok(Ok(index)) => format!("it is of block {}", index.height()),
            Ok(Err(full @ StoreError::Full { .. })) => return Err(full),
            Ok(Err(error)) => error.to_string(),
            Err(_) => "it cannot be read".to_owned(),
        };
        let pruned = heights.start();
        let what = format!(
            "{why}, and the blocks up to {pruned} are pruned: mend the cause, or {START_ANEW}"
        );
        Err(corrupt(path, 0, what))
    }

    fn try_open(path: &Path, binding: &IndexBinding) -> Result<Self, StoreError> {
        let opening = |error| failed("opening", path, error);
        let database = sorted::open(path, CACHE_BYTES).map_err(opening)?;
        let rows = database.keyspace("rows", sorted::partitioned).map_err(opening)?;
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
        let base = rows.get(BASE).map_err(opening)?.map(|bytes| SnapshotBase::decode(&bytes));
        let base = base.transpose().map_err(|error| corrupt(path, 0, error.to_string()))?;
        let (base, tree) =
            (Mutex::new(base.unwrap_or_default()), RwLock::new(Some((rows, database))));
        Ok(Self { path: path.to_owned(), tree, key: binding.key, reach, base })
    }

    /// After a crash, takes the draft of a snapshot if the tip had moved to it, and removes it otherwise.
    pub(super) fn resolve_draft(
        path: &Path,
        binding: &IndexBinding,
        tip: Height,
    ) -> Result<(), StoreError> {
        let draft = path.with_file_name(DRAFT);
        let is_installed = draft.exists()
            && tip > Height(0)
            && Self::open(&draft, binding, tip, &Findings::ignored())?.base().height == tip;
        if is_installed { take_draft(path) } else { remove(&draft) }
    }

    /// Continues with the rows of the draft, which is closed.
    pub(super) fn switch_to_draft(&self, binding: &IndexBinding) -> Result<(), StoreError> {
        let mut tree = self.tree.write();
        *tree = None;
        take_draft(&self.path)?;
        let new = Self::try_open(&self.path, binding)?;
        *tree = new.tree.into_inner();
        *self.reach.lock() = new.reach.into_inner();
        *self.base.lock() = new.base.into_inner();
        Ok(())
    }

    fn rows(&self) -> Result<MappedRwLockReadGuard<'_, Keyspace>, StoreError> {
        RwLockReadGuard::try_map(self.tree.read_recursive(), |tree| Some(&tree.as_ref()?.0))
            .map_err(|_| StoreError::Unreachable("its index is closed".to_owned()))
    }

    /// Compares its files with their checksums. After an error it is rebuilt when it is opened.
    pub(super) fn check_files(&self) -> Result<(), StoreError> {
        sorted::check(&*self.rows()?, &Pace::at_once())
            .map_err(|error| self.damaged(error.to_string()))
    }

    pub(super) fn base(&self) -> SnapshotBase {
        *self.base.lock()
    }

    /// The approximate number of spent outputs and entries of the registry.
    pub(super) fn spent_count(&self) -> u64 {
        self.reach.lock().spent
    }

    /// Passes the transactions or the spenders of a range of ids to `take`, until it returns false.
    pub(super) fn visit(
        &self,
        letter: u8,
        ids: &RangeInclusive<TransactionId>,
        mut take: impl FnMut(&[u8], &[u8]) -> Result<bool, StoreError>,
    ) -> Result<(), StoreError> {
        let key = |id: &TransactionId, rest: &[u8]| [&[letter][..], &id.0, rest].concat();
        for guard in self.rows()?.range(key(ids.start(), &[])..key(ids.end(), &[u8::MAX; 5])) {
            let (key, value) = guard.into_inner().map_err(|error| self.unreadable(error))?;
            if !take(&key, &value)? {
                break;
            }
        }
        Ok(())
    }

    /// The height of the index.
    pub(super) fn height(&self) -> Height {
        self.reach.lock().to
    }

    /// The value of a row. With gaps, a missing row does not mean that the data does not exist.
    pub(super) fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        let found = self.rows()?.get(self.name(key)).map_err(|error| self.unreadable(error))?;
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
        let rows = self.rows()?;
        let found = rows.range(first..end);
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
            if to >= reach.to {
                reach.to = to;
                reach.spent +=
                    rows.iter().filter(|(key, _)| key[0] == spenders::LETTER).count() as u64;
            }
            reach.encode()
        };
        self.ingest(rows, (REACH.into(), reach.into()))
    }

    /// Writes rows of blocks up to the snapshot, and the base that says so: both or neither.
    pub(super) fn write_earlier(
        &self,
        rows: &[Pair],
        base: SnapshotBase,
    ) -> Result<(), StoreError> {
        self.ingest(rows, (BASE.into(), base.encode().into()))?;
        *self.base.lock() = base;
        Ok(())
    }

    fn ingest(&self, rows: &[Pair], progress: (UserKey, UserValue)) -> Result<(), StoreError> {
        let mut rows: Vec<(UserKey, UserValue)> =
            rows.iter().map(|(key, value)| (self.name(key).into(), value[..].into())).collect();
        rows.push(progress);
        sorted::ingest(&*self.rows()?, rows).map_err(|error| failed("writing", &self.path, error))
    }

    /// Records a gap: a block is missing, so its rows cannot be computed.
    pub(super) fn add_gap(&self, height: Height) -> Result<(), StoreError> {
        let mut reach = self.reach.lock();
        reach.gaps.insert(height);
        if reach.gaps.len() > GAPS_MAX {
            let what = format!(
                "it cannot be made again: more than {GAPS_MAX} blocks are missing in TiKV; \
                 restore them, or {START_ANEW}"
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

    /// The name of a row. In a list it is its letter, the hash of its subject, and its position.
    fn name(&self, key: &[u8]) -> Vec<u8> {
        if let [transactions::LETTER | spenders::LETTER, ..] = key {
            return key.to_vec();
        }
        let (subject, place) = key.split_at(subject_bytes(key));
        let mut name = vec![key[0]; SUBJECT_BYTES];
        blake3::Hasher::new_keyed(&self.key).update(subject).finalize_xof().fill(&mut name[1..]);
        name.extend(place);
        name
    }

    /// The error for an inconsistent row. The index is rebuilt at the next start.
    pub(super) fn damaged(&self, what: impl Into<String>) -> StoreError {
        let what = what.into();
        let _ = fs::write(damage_note(&self.path), &what);
        corrupt(&self.path, 0, what)
    }

    /// The error for a row that cannot be decoded.
    pub(super) fn malformed(&self, error: DecodeError) -> StoreError {
        self.damaged(error.to_string())
    }

    /// The error for a failed read. After damage, the index is rebuilt at the next start.
    fn unreadable(&self, error: fjall::Error) -> StoreError {
        if sorted::is_damaged(&error) {
            let _ = fs::write(damage_note(&self.path), b"");
        }
        failed("reading", &self.path, error)
    }
}

fn damage_note(path: &Path) -> PathBuf {
    path.with_extension("damaged")
}

fn take_draft(path: &Path) -> Result<(), StoreError> {
    remove(path)?;
    remove_if_there(&damage_note(path))?;
    fs::rename(path.with_file_name(DRAFT), path).map_err(io_error("replacing", path))?;
    path.parent().map_or(Ok(()), sync_directory)
}

fn remove(path: &Path) -> Result<(), StoreError> {
    match fs::remove_dir_all(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            Err(io_error("removing", path)(error))
        }
        _ => Ok(()),
    }
}
