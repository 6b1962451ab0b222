//! The query index: the outcome of each transaction, the outputs of an owner, the transactions of
//! an asset, the spender of an output, the position of a transaction in its block.
//!
//! It is an LSM tree that is written behind the commits. The rows of many blocks are written
//! together as sorted files, so there is no journal to replay: after a crash, the blocks since then
//! are read again. There is one module for each family of keys. Families are written one after the
//! other, and each records the height up to which it is complete. An index that is missing,
//! damaged, ahead of the blocks or of another chain is rebuilt from the blocks, unless they are pruned.

mod assets;
mod bodies;
mod owners;
mod partial;
mod pruned;
mod spenders;
mod transactions;

use std::{
    fs, io,
    ops::{Range, RangeInclusive},
    panic::{AssertUnwindSafe, catch_unwind},
    path::{Path, PathBuf},
    sync::atomic::{AtomicBool, Ordering},
};

use cairn_ledger::{
    block::Place,
    encoding::{DecodeError, Reader, Writer},
    ids::{BlockId, ChainId, Height, OutputReference, PublicKey, TransactionId},
};
use fjall::{
    Database, Keyspace, KeyspaceCreateOptions, PersistMode, UserKey, UserValue,
    config::PinningPolicy,
};
use parking_lot::Mutex;

pub(super) use self::pruned::{History, OwnerRows};
use super::pruning::irreplaceable;
use crate::{
    AssetRange, Findings, Problem, StoreError,
    files::{corrupt, io_error, is_damage},
    owners as owners_of,
    pending::{Stored, TransactionStatus},
    rows::{Rows, put_place, take_place},
    sorted::{self, FixedFile, failed, io_cause},
};

/// The size of the block cache. An idle validator must use less than 60 MiB in total.
const CACHE_BYTES: u64 = 8 * 1024 * 1024;
/// The version of the layout of all families. An index with another version is rebuilt.
const LAYOUT: u8 = 4;
/// The same for a partial index, so that programs which know none rebuild it.
const LAYOUT_PARTIAL: u8 = 128 + LAYOUT;
/// The same for the index of a pruned store. It cannot be rebuilt, so a new layout must convert it.
const LAYOUT_PRUNED: u8 = 64 + LAYOUT;

/// The blocks of which an index lacks rows. Where families differ, the greatest value counts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Coverage {
    #[default]
    Whole,
    /// See [`Index::partial_to`].
    Partial(Height),
    /// See [`Index::pruned_to`].
    Pruned(Height),
}

/// The query index. Its height is the lowest height of its families.
pub(super) struct Index {
    path: PathBuf,
    bodies: Keyspace,
    transactions: Keyspace,
    assets: Keyspace,
    owners: Keyspace,
    spenders: Keyspace,
    coverage: Mutex<Coverage>,
    /// The files that only opening the tree changes.
    fixed: Vec<FixedFile>,
    /// Set when something could not be read or had an unexpected value.
    damaged: AtomicBool,
    /// The threads of the tree that merge files.
    database: Database,
}

impl std::fmt::Debug for Index {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Index").field("path", &self.path).finish_non_exhaustive()
    }
}

/// The last block whose rows a family has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct IndexedBlock {
    pub(super) height: Height,
    pub(super) block: BlockId,
    coverage: Coverage,
}

impl IndexedBlock {
    fn encode(&self, chain: &ChainId) -> Vec<u8> {
        let mut writer = Writer::default();
        let (layout, to) = match self.coverage {
            Coverage::Whole => (LAYOUT, None),
            Coverage::Partial(to) => (LAYOUT_PARTIAL, Some(to)),
            Coverage::Pruned(to) => (LAYOUT_PRUNED, Some(to)),
        };
        writer.u8(layout).raw(&chain.0).u64(self.height.0).raw(&self.block.0);
        if let Some(to) = to {
            writer.u64(to.0);
        }
        writer.finish()
    }

    fn decode(bytes: &[u8], chain: &ChainId) -> Result<Self, DecodeError> {
        let mut reader = Reader::new("mark of the index", bytes);
        let layout = reader.u8()?;
        if reader.array()? != chain.0 {
            return Err(reader.malformed());
        }
        let (height, block) = (Height(reader.u64()?), BlockId(reader.array()?));
        let coverage = match layout {
            LAYOUT => Coverage::Whole,
            LAYOUT_PARTIAL => Coverage::Partial(Height(reader.u64()?)),
            LAYOUT_PRUNED => Coverage::Pruned(Height(reader.u64()?)),
            _ => return Err(reader.malformed()),
        };
        reader.finish()?;
        Ok(Self { height, block, coverage })
    }
}

/// Shorter than all other keys of a family.
const MARK: &[u8] = b"mark";

impl Index {
    /// Opens the index, or creates an empty one if there is none or it is unusable.
    ///
    /// # Errors
    /// When the disk is full, or an empty index cannot be created. If blocks are pruned, an index that
    /// does not reach past them is left as it is, and the error is [`StoreError::Corrupt`].
    pub(super) fn open(
        path: &Path,
        chain: &ChainId,
        pruned_to: Height,
        findings: &Findings,
    ) -> Result<(Self, Option<IndexedBlock>), StoreError> {
        let is_pruned = pruned_to > Height(0);
        let is_enough = |last: IndexedBlock| {
            last.height > pruned_to && !matches!(last.coverage, Coverage::Partial(_))
        };
        let why = if Self::damage_note(path).exists() {
            "it could not be read".to_owned()
        } else {
            // The tree is a library, which may panic on damaged files.
            match catch_unwind(AssertUnwindSafe(|| Self::try_open(path, chain))) {
                Ok(Ok((_, last))) if is_pruned && !last.is_some_and(is_enough) => {
                    "it is missing or too old".to_owned()
                }
                Ok(Ok(opened)) => return Ok(opened),
                Ok(Err(full @ StoreError::Full { .. })) => return Err(full),
                Ok(Err(error)) => error.to_string(),
                Err(_) => "it cannot be read".to_owned(),
            }
        };
        if is_pruned {
            return Err(irreplaceable(path, &why));
        }
        tracing::warn!(target: "cairn_node::store::embedded::index", path = %path.display(), why, "rebuilds the query index from the blocks");
        findings.add(Problem::UnusableIndex, path, why);
        Ok((Self::reset(path, chain)?, None))
    }

    /// Replaces the index by an empty one.
    pub(super) fn reset(path: &Path, chain: &ChainId) -> Result<Self, StoreError> {
        Self::remove(path)?;
        Self::try_open(path, chain).map(|(index, _)| index)
    }

    /// Removes the files of a closed index.
    pub(super) fn remove(path: &Path) -> Result<(), StoreError> {
        if path.exists() {
            fs::remove_dir_all(path).map_err(io_error("removing", path))?;
        }
        let note = Self::damage_note(path);
        if note.exists() {
            fs::remove_file(&note).map_err(io_error("removing", &note))?;
        }
        Ok(())
    }

    /// The file that marks an index as damaged.
    pub(super) fn damage_note(path: &Path) -> PathBuf {
        path.with_extension("damaged")
    }

    fn try_open(path: &Path, chain: &ChainId) -> Result<(Self, Option<IndexedBlock>), StoreError> {
        let opening = |error| failed("opening", path, error);
        let database = sorted::open(path, CACHE_BYTES).map_err(opening)?;
        let family = |name| {
            // Filters and indexes of the files stay in memory, about ten bytes per transaction.
            // Otherwise, each new transaction would cause reads of a large part of a file.
            let options = || {
                KeyspaceCreateOptions::default()
                    .filter_block_pinning_policy(PinningPolicy::all(true))
                    .index_block_pinning_policy(PinningPolicy::all(true))
            };
            database.keyspace(name, options).map_err(opening)
        };
        let mut index = Self {
            path: path.to_owned(),
            coverage: Mutex::default(),
            fixed: Vec::new(),
            bodies: family("bodies")?,
            transactions: family("transactions")?,
            assets: family("assets")?,
            owners: family("owners")?,
            spenders: family("spenders")?,
            damaged: AtomicBool::new(false),
            database,
        };
        let indexed_block = index.indexed_block(chain)?;
        *index.coverage.get_mut() = indexed_block.map(|it| it.coverage).unwrap_or_default();
        index.fixed = fixed_files(path);
        Ok((index, indexed_block))
    }

    /// The last block whose rows all families have. Each family records its own, because the tree
    /// opens a family with lost files as an empty one.
    fn indexed_block(&self, chain: &ChainId) -> Result<Option<IndexedBlock>, StoreError> {
        let mut marks = Vec::new();
        for family in self.families() {
            if let Some(indexed_block) = family.get(MARK).map_err(|error| self.unreadable(error))? {
                marks.push(
                    IndexedBlock::decode(&indexed_block, chain)
                        .map_err(|error| self.malformed(error))?,
                );
            }
        }
        if !marks.is_empty() && marks.len() < self.families().len() {
            return Err(self.malformed(Reader::new("mark of a family", &[]).malformed()));
        }
        let coverage = marks.iter().map(|mark| mark.coverage).max().unwrap_or_default();
        let lowest = marks.into_iter().min_by_key(|mark| mark.height);
        Ok(lowest.map(|mark| IndexedBlock { coverage, ..mark }))
    }

    /// All files, with their checksums.
    ///
    /// # Errors
    /// When a file that names others is missing or damaged.
    pub(super) fn files(&self) -> io::Result<Vec<FixedFile>> {
        let mut files = self.fixed.clone();
        for family in self.families() {
            files.extend(sorted::files(family)?);
        }
        Ok(files)
    }

    fn families(&self) -> [&Keyspace; 5] {
        [&self.bodies, &self.transactions, &self.assets, &self.owners, &self.spenders]
    }

    /// Writes the rows of the next blocks. Rows that an earlier, failed call wrote are written
    /// again.
    pub(super) fn write(&self, chain: &ChainId, blocks: &[Stored]) -> Result<(), StoreError> {
        let Some((block, last)) = blocks.last() else { return Ok(()) };
        let (height, coverage) = (last.height, *self.coverage.lock());
        self.write_marked(blocks, &IndexedBlock { height, block: *block, coverage }.encode(chain))
    }

    fn write_marked(&self, blocks: &[Stored], indexed_block: &[u8]) -> Result<(), StoreError> {
        let all = || blocks.iter().map(|(_, rows)| &**rows);
        let statuses = self.statuses(all())?;
        let statuses = statuses.into_iter().map(|(id, status)| (id.0, status.encode()));
        self.take_in(&self.transactions, statuses, indexed_block)?;
        let bodies = all().map(|rows| (bodies::key(rows.height), bodies::encode(&rows.ends)));
        self.take_in(&self.bodies, bodies, indexed_block)?;
        let transfers = all().flat_map(|rows| {
            let transfers = rows.committed.iter().filter(|it| it.id != it.asset);
            transfers.map(|it| (assets::key(&it.asset, rows.place(it.index)), []))
        });
        self.take_in(&self.assets, transfers, indexed_block)?;
        let created =
            all().flat_map(|rows| rows.created.iter().map(|it| (rows.place(it.index), it)));
        let outputs = created.flat_map(|(place, it)| {
            let key = move |owner| owners::key(owner, place, it.at.index);
            owners_of(&it.row).map(move |owner| (key(owner), it.at.transaction.0))
        });
        self.take_in(&self.owners, outputs, indexed_block)?;
        let spent = all().flat_map(|rows| rows.spenders());
        let spent = spent.map(|(at, spender)| (spenders::key(at), spender.0));
        self.take_in(&self.spenders, spent, indexed_block)
    }

    /// The statuses of the transactions of some blocks, sorted by id. Committed has precedence, in
    /// these blocks or earlier ones; otherwise the last refusal counts.
    fn statuses<'r>(
        &self,
        blocks: impl Iterator<Item = &'r Rows>,
    ) -> Result<Vec<(TransactionId, TransactionStatus)>, StoreError> {
        let mut statuses = Vec::new();
        for rows in blocks {
            let refused = rows.refused.iter().map(|(id, index)| (*id, rows.place(*index)));
            statuses.extend(refused.map(|(id, place)| (id, TransactionStatus::Refused { place })));
            statuses.extend(rows.committed.iter().map(|it| {
                let (place, created) = (rows.place(it.index), it.id == it.asset);
                (it.id, TransactionStatus::Committed { place, created })
            }));
        }
        statuses.sort_by_key(|(id, _)| *id);
        statuses.dedup_by(|later, kept| {
            let same = later.0 == kept.0;
            if same && !matches!(kept.1, TransactionStatus::Committed { .. }) {
                *kept = *later;
            }
            same
        });
        let mut certain = Vec::with_capacity(statuses.len());
        for (id, status) in statuses {
            let is_refused = matches!(status, TransactionStatus::Refused { .. });
            let prevails = |known: TransactionStatus| match known {
                TransactionStatus::Committed { .. } => true,
                TransactionStatus::Refused { place } => place.height > status.place().height,
            };
            if !is_refused || !self.status(&id)?.is_some_and(prevails) {
                certain.push((id, status));
            }
        }
        Ok(certain)
    }

    /// Writes rows and the last block into a family.
    fn take_in(
        &self,
        family: &Keyspace,
        rows: impl Iterator<Item = (impl Into<UserKey>, impl Into<UserValue>)>,
        indexed_block: &[u8],
    ) -> Result<(), StoreError> {
        let mut rows: Vec<(UserKey, UserValue)> =
            rows.map(|(key, value)| (key.into(), value.into())).collect();
        rows.push((MARK.into(), indexed_block.into()));
        sorted::ingest(family, rows).map_err(|error| failed("writing", &self.path, error))
    }

    /// The status of a transaction.
    pub(super) fn status(
        &self,
        id: &TransactionId,
    ) -> Result<Option<TransactionStatus>, StoreError> {
        let found = self.transactions.get(id.0).map_err(|error| self.unreadable(error))?;
        found
            .map(|bytes| TransactionStatus::decode(&bytes))
            .transpose()
            .map_err(|error| self.malformed(error))
    }

    /// The range of a transaction within the body of its block; `None` if the index does not have
    /// the block, or the block has fewer transactions.
    pub(super) fn body(&self, place: Place) -> Result<Option<Range<usize>>, StoreError> {
        let found = self.bodies.get(bodies::key(place.height));
        let found = found.map_err(|error| self.unreadable(error))?;
        let Some(ends) = found else { return Ok(None) };
        bodies::decode(&ends, place.index).map_err(|error| self.malformed(error))
    }

    /// The transaction that spent an output.
    pub(super) fn spender(
        &self,
        at: &OutputReference,
    ) -> Result<Option<TransactionId>, StoreError> {
        let found = self.spenders.get(spenders::key(at)).map_err(|error| self.unreadable(error))?;
        found
            .map(|bytes| spenders::decode(&bytes))
            .transpose()
            .map_err(|error| self.malformed(error))
    }

    /// The places of an asset's transfers, up to a height, in chain order.
    pub(super) fn transfers(
        &self,
        asset: &TransactionId,
        to: Height,
    ) -> impl DoubleEndedIterator<Item = Result<Place, StoreError>> {
        let found = self.assets.range(assets::range(asset, to));
        found.map(|guard| self.place_of(guard.key()))
    }

    /// The places of an asset's transfers in a range.
    pub(super) fn transfers_along(
        &self,
        asset: &TransactionId,
        to: Height,
        range: &AssetRange,
    ) -> impl DoubleEndedIterator<Item = Result<Place, StoreError>> {
        let mut bounds = assets::range(asset, to).into_inner();
        if let Some(after) = range.after {
            let key = assets::key(asset, after);
            if range.newest_first {
                bounds.1 = key.min(bounds.1);
            } else {
                bounds.0 = key.max(bounds.0);
            }
        }
        // The tree panics on a range whose end is before its start.
        let found = (bounds.0 <= bounds.1).then(|| self.assets.range(bounds.0..=bounds.1));
        found.into_iter().flatten().map(|guard| self.place_of(guard.key()))
    }

    fn place_of(&self, key: fjall::Result<impl AsRef<[u8]>>) -> Result<Place, StoreError> {
        let key = key.map_err(|error| self.unreadable(error))?;
        assets::decode(key.as_ref()).map_err(|error| self.malformed(error))
    }

    /// The outputs of an owner in a range of heights, in chain order.
    pub(super) fn outputs(
        &self,
        owner: &PublicKey,
        heights: &RangeInclusive<Height>,
    ) -> impl DoubleEndedIterator<Item = Result<(Height, OutputReference), StoreError>> {
        // The tree panics on a range whose end is before its start.
        let range = (!heights.is_empty()).then(|| owners::range(owner, heights));
        let found = range.into_iter().flat_map(|range| self.owners.range(range));
        found.map(|guard| {
            let (key, value) = guard.into_inner().map_err(|error| self.unreadable(error))?;
            owners::decode(&key, &value).map_err(|error| self.malformed(error))
        })
    }

    /// Whether the tree still merges files in the background. After an error it stops until it is
    /// opened again.
    pub(super) fn is_sound(&self) -> bool {
        self.database.persist(PersistMode::Buffer).is_ok()
    }

    /// Whether the index must be rebuilt.
    pub(super) fn is_damaged(&self) -> bool {
        self.damaged.load(Ordering::Relaxed)
    }

    /// Records that the index is damaged. It is rebuilt when it is opened again.
    pub(super) fn note_damage(&self) {
        self.damaged.store(true, Ordering::Relaxed);
        let _ = fs::write(Self::damage_note(&self.path), b"");
    }

    fn unreadable(&self, error: fjall::Error) -> StoreError {
        if io_cause(&error).is_none_or(is_damage) {
            self.note_damage();
        }
        failed("reading", &self.path, error)
    }

    fn malformed(&self, error: DecodeError) -> StoreError {
        self.note_damage();
        corrupt(&self.path, 0, error.to_string())
    }
}

/// The files of the tree as a whole: its journal, and the names of its families.
fn fixed_files(path: &Path) -> Vec<FixedFile> {
    let directories = ["", "keyspaces/0", "keyspaces/0/tables"].map(|name| path.join(name));
    let entries = directories.iter().flat_map(fs::read_dir).flatten().flatten();
    // Nothing is read from the file `lock`.
    let paths =
        entries.map(|entry| entry.path()).filter(|it| it.is_file() && !it.ends_with("lock"));
    paths.filter_map(|path| FixedFile::beginning(path).ok()).collect()
}
