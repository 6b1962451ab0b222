//! Sorted rows with one writer. The newest are in memory, until a flush adds all of them to an LSM tree in one
//! atomic step. There is no journal: after a crash, the blocks since the last flush are read again.
//!
//! The rows that most transactions need stay in a cache after a flush, so that the writer seldom reads the tree.

use std::{
    collections::BTreeMap,
    fmt::Display,
    ops::{Bound, RangeInclusive},
    path::{Path, PathBuf},
    sync::{
        OnceLock,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
};

use cairn_base::files::{self, RESERVE_BYTES, check_room};
use cairn_ledger::encoding::Reader;
use cairn_store::{
    StoreError,
    sorted::{self, take_in_order},
};
use fjall::{Database, Keyspace, PersistMode, Slice};
use foldhash::HashMap;
use parking_lot::RwLock;

use crate::rows::{Family, Row, encode};

const CACHE_BYTES: u64 = 8 << 20;

/// The memory of new rows from which a flush is due.
const FLUSH_BYTES: usize = 32 << 20;

/// A flush empties the cache if it has more rows. A key with one asset needs two.
const CACHED_ROWS_MAX: usize = 300_000;

/// The memory of a row besides its key and value.
const ROW_OVERHEAD_BYTES: usize = 100;

/// The free space that a flush needs, so that the index does not make the validator refuse transactions.
pub(crate) const FREE_BYTES_MIN: u64 = 4 * RESERVE_BYTES;

/// Why a read or a write of the index failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum IndexError {
    /// The index must be rebuilt.
    #[error("{0}")]
    Unusable(String),
    /// The same call may succeed later.
    #[error(transparent)]
    Transient(#[from] StoreError),
}

impl From<IndexError> for StoreError {
    fn from(error: IndexError) -> Self {
        match error {
            IndexError::Unusable(_) => {
                Self::Unreachable("the index of accounts is damaged, and is built again".to_owned())
            }
            IndexError::Transient(error) => error,
        }
    }
}

pub(crate) type Result<T> = std::result::Result<T, IndexError>;

/// The value of a row in the cache.
struct Cached {
    value: Slice,
    /// Whether the tree lacks it.
    is_new: bool,
}

#[derive(Default)]
pub(crate) struct Table {
    directory: Option<PathBuf>,
    /// The first flush creates it.
    tree: OnceLock<(Keyspace, Database)>,
    /// The new rows of the families that are [scanned](Family::is_scanned).
    recent: RwLock<BTreeMap<Slice, Slice>>,
    /// The other new rows, and those that [stay](Family::is_cached) after a flush.
    cache: RwLock<HashMap<Slice, Cached>>,
    /// By how much both have grown since the last flush.
    recent_bytes: AtomicUsize,
    damage: OnceLock<String>,
    /// The number of rows that were requested.
    #[cfg(test)]
    pub(crate) reads: AtomicUsize,
    /// The number of lookups that went to the tree.
    #[cfg(test)]
    pub(crate) tree_reads: AtomicUsize,
}

impl Table {
    /// Opens a table, and compares its files with their checksums.
    pub(crate) fn open(directory: Option<&Path>) -> Result<Self> {
        let table = Self { directory: directory.map(Path::to_owned), ..Self::default() };
        if let Some(directory) = directory
            && files::exists(directory)
                .map_err(|error| sorted::store_error("opening", directory, error.into()))?
        {
            let failed = |error: fjall::Error| {
                if sorted::is_transient(&error) {
                    IndexError::Transient(sorted::store_error("opening", directory, error))
                } else {
                    table.unusable(error)
                }
            };
            let (rows, _) = table.open_tree(directory).map_err(failed)?;
            sorted::verify_checksums(rows).map_err(|error| failed(error.into()))?;
        }
        Ok(table)
    }

    pub(crate) fn get<T: Row>(&self, key: &[u8]) -> Result<Option<T>> {
        self.bytes(key)?.map(|bytes| self.decode(&bytes)).transpose()
    }

    pub(crate) fn bytes(&self, key: &[u8]) -> Result<Option<Slice>> {
        // Memory comes first, so that a concurrent flush hides no row.
        self.in_memory(key).map_or_else(|| self.in_tree(key), |found| Ok(Some(found)))
    }

    /// Like [`Self::get`], but a row of a cached family stays in memory. Only the writer calls it: another thread
    /// could cache a value that has been replaced meanwhile.
    pub(crate) fn get_and_cache<T: Row>(&self, key: &[u8]) -> Result<Option<T>> {
        if let Some(value) = self.in_memory(key) {
            return self.decode(&value).map(Some);
        }
        let Some(value) = self.in_tree(key)? else { return Ok(None) };
        let row = self.decode(&value)?;
        if Family::is_cached(key) {
            self.insert(key, Cached { value, is_new: false });
        }
        Ok(Some(row))
    }

    /// A row to which another row refers.
    pub(crate) fn required<T: Row>(&self, key: &[u8]) -> Result<T> {
        self.get(key)?.ok_or_else(|| self.unusable("a row is missing"))
    }

    /// The values of the first or the last `most` rows of a range.
    pub(crate) fn scan<T: Row>(
        &self,
        keys: RangeInclusive<Vec<u8>>,
        backwards: bool,
        most: usize,
    ) -> Result<Vec<T>> {
        #[cfg(test)]
        self.reads.fetch_add(most, Relaxed);
        assert!(Family::is_scanned(keys.start()), "only these rows are sorted in memory");
        if keys.is_empty() {
            return Ok(Vec::new());
        }
        let bounds = (Bound::Included(&keys.start()[..]), Bound::Included(&keys.end()[..]));
        let mut found: BTreeMap<Slice, Slice> =
            take_in_order(self.recent.read().range::<[u8], _>(bounds), backwards, most)
                .map(|(key, value)| (key.clone(), value.clone()))
                .collect();
        if let Some((rows, _)) = self.tree.get() {
            for row in take_in_order(rows.range(keys), backwards, most) {
                let (key, value) = row.into_inner().map_err(|it| self.failed("reading", it))?;
                found.entry(key).or_insert(value);
            }
        }
        take_in_order(found.values(), backwards, most).map(|bytes| self.decode(bytes)).collect()
    }

    pub(crate) fn put(&self, key: &[u8], value: &impl Row) {
        self.insert(key, Cached { value: encode(value).into(), is_new: true });
    }

    pub(crate) fn needs_flush(&self) -> bool {
        self.recent_bytes.load(Relaxed) >= FLUSH_BYTES
    }

    /// Moves the rows in memory to the disk. After an error they stay in memory.
    pub(crate) fn flush(&self) -> Result<()> {
        let has_rows = self.recent_bytes.load(Relaxed) > 0;
        let Some(directory) = self.directory.as_deref().filter(|_| has_rows) else { return Ok(()) };
        let volume = directory.ancestors().find(|it| it.exists()).unwrap_or(directory);
        check_room(volume, FREE_BYTES_MIN).map_err(|it| self.failed("writing", it.into()))?;
        let (rows, database) =
            self.open_tree(directory).map_err(|it| self.failed("opening", it))?;
        // After a failed compaction the tree compacts nothing until it is opened again.
        database
            .persist(PersistMode::Buffer)
            .map_err(|it| sorted::store_error("compacting", directory, it))?;
        sorted::ingest(rows, self.new_rows()).map_err(|it| self.failed("writing", it))?;
        // The rows are freed after the locks are released.
        let _flushed = std::mem::take(&mut *self.recent.write());
        let _evicted = {
            let mut cache = self.cache.write();
            let others: Vec<_> = cache.extract_if(|key, _| !Family::is_cached(key)).collect();
            cache.values_mut().for_each(|it| it.is_new = false);
            (others, (cache.len() > CACHED_ROWS_MAX).then(|| std::mem::take(&mut *cache)))
        };
        self.recent_bytes.store(0, Relaxed);
        Ok(())
    }

    /// The rows that the next flush writes.
    pub(crate) fn new_rows(&self) -> Vec<(Slice, Slice)> {
        let mut rows: Vec<_> =
            self.recent.read().iter().map(|(key, it)| (key.clone(), it.clone())).collect();
        let cache = self.cache.read();
        let changed = cache.iter().filter(|(_, it)| it.is_new);
        rows.extend(changed.map(|(key, it)| (key.clone(), it.value.clone())));
        rows
    }

    /// Fails if any thread has found damage.
    pub(crate) fn check(&self) -> Result<()> {
        self.damage.get().map_or(Ok(()), |why| Err(IndexError::Unusable(why.clone())))
    }

    /// Records that the index must be rebuilt.
    pub(crate) fn unusable(&self, why: impl Display) -> IndexError {
        IndexError::Unusable(self.damage.get_or_init(|| why.to_string()).clone())
    }

    fn in_memory(&self, key: &[u8]) -> Option<Slice> {
        #[cfg(test)]
        self.reads.fetch_add(1, Relaxed);
        if Family::is_scanned(key) {
            self.recent.read().get(key).cloned()
        } else {
            self.cache.read().get(key).map(|it| it.value.clone())
        }
    }

    fn in_tree(&self, key: &[u8]) -> Result<Option<Slice>> {
        let Some((rows, _)) = self.tree.get() else { return Ok(None) };
        #[cfg(test)]
        self.tree_reads.fetch_add(1, Relaxed);
        rows.get(key).map_err(|it| self.failed("reading", it))
    }

    fn insert(&self, key: &[u8], row: Cached) {
        let bytes = key.len() + row.value.len() + ROW_OVERHEAD_BYTES;
        let is_added = if Family::is_scanned(key) {
            self.recent.write().insert(key.into(), row.value).is_none()
        } else {
            self.cache.write().insert(key.into(), row).is_none()
        };
        if is_added {
            self.recent_bytes.fetch_add(bytes, Relaxed);
        }
    }

    fn open_tree(&self, directory: &Path) -> fjall::Result<&(Keyspace, Database)> {
        if let Some(tree) = self.tree.get() {
            return Ok(tree);
        }
        let database = sorted::open(directory, CACHE_BYTES)?;
        let rows = database.keyspace("rows", sorted::partitioned_options)?;
        Ok(self.tree.get_or_init(|| (rows, database)))
    }

    fn decode<T: Row>(&self, bytes: &[u8]) -> Result<T> {
        let mut reader = Reader::new("row of the index of accounts", bytes);
        let row = T::read(&mut reader).and_then(|row| reader.finish().map(|()| row));
        row.map_err(|error| self.unusable(error))
    }

    fn failed(&self, doing: &'static str, error: fjall::Error) -> IndexError {
        match &self.directory {
            Some(path) if !sorted::is_damaged(&error) => {
                sorted::store_error(doing, path, error).into()
            }
            _ => self.unusable(error),
        }
    }
}

#[cfg(test)]
mod tests {
    use fjall::AbstractTree as _;

    use super::*;

    #[test]
    fn filters_stay_on_disk() {
        let name = format!("cairn-accounts-filters-{}", std::process::id());
        let directory = std::env::temp_dir().join(name);
        let table = Table::open(Some(&directory)).unwrap();
        let rows = (0..20_000_u32).map(|it| (it.to_be_bytes().into(), Slice::from([1])));
        sorted::ingest(&table.open_tree(&directory).unwrap().0, rows.collect()).unwrap();
        drop(table);

        let table = Table::open(Some(&directory)).unwrap();
        assert!(table.in_tree(&7_u32.to_be_bytes()).unwrap().is_some());
        let tree = &table.tree.get().unwrap().0.tree;
        let in_memory = tree.pinned_filter_size() + tree.pinned_block_index_size();
        assert!(in_memory < 1000, "{in_memory} bytes");
        drop(table);
        std::fs::remove_dir_all(directory).unwrap();
    }
}
