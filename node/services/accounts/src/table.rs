//! Sorted rows with one writer. The newest are in memory, until a flush adds all of them to an LSM tree in one
//! atomic step. There is no journal: after a crash, the blocks since the last flush are read again.
//!
//! A flush first *freezes* the new rows, so that another thread can write them while the writer goes on. A read looks
//! at the new rows, the frozen ones, a [`cache`] of the tree, and the tree. Rows move in the same order, so a concurrent
//! flush hides none.

mod cache;
mod memtable;

#[cfg(test)]
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::{
    collections::BTreeMap,
    fmt::Display,
    ops::RangeInclusive,
    path::{Path, PathBuf},
    sync::{Arc, OnceLock},
};

use cairn_base::files::{self, RESERVE_BYTES, check_room};
use cairn_ledger::encoding::Reader;
use cairn_store::{
    StoreError,
    sorted::{self, take_in_order},
};
use fjall::{Database, Keyspace, PersistMode, Slice};
use parking_lot::RwLock;

use self::{cache::Cache, memtable::Memtable};
use crate::{
    names::COUNT,
    rows::{Family, Row, encode},
};

const CACHE_BYTES: u64 = 8 << 20;

/// The memory of new rows from which a flush is due.
const FLUSH_BYTES: usize = 32 << 20;

/// A file up to this size is always checked when the table is opened.
const SMALL_FILE_BYTES_MAX: u64 = 64 << 10;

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

/// The files that are compared with their checksums when a table is opened. Every later read checks what it reads.
#[derive(Clone, Copy)]
pub(crate) enum Check {
    /// The list of files, and the small ones.
    Quick,
    Full,
}

/// The rows that are not in the tree.
#[derive(Default)]
struct Unflushed {
    new: Memtable,
    /// Earlier rows, which are being written.
    frozen: Option<Arc<Memtable>>,
}

#[derive(Default)]
pub(crate) struct Table {
    directory: Option<PathBuf>,
    /// The first flush creates it.
    tree: OnceLock<(Keyspace, Database)>,
    unflushed: RwLock<Unflushed>,
    cache: RwLock<Cache>,
    damage: OnceLock<String>,
    /// The number of rows that were requested.
    #[cfg(test)]
    pub(crate) reads: AtomicUsize,
    /// The number of lookups that went to the tree.
    #[cfg(test)]
    pub(crate) tree_reads: AtomicUsize,
}

impl Table {
    pub(crate) fn open(directory: Option<&Path>, check: Check) -> Result<Self> {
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
            let file_bytes_max = match check {
                Check::Quick => SMALL_FILE_BYTES_MAX,
                Check::Full => u64::MAX,
            };
            sorted::verify_files_up_to(rows, file_bytes_max)
                .map_err(|error| failed(error.into()))?;
        }
        Ok(table)
    }

    pub(crate) fn get<T: Row>(&self, key: &[u8]) -> Result<Option<T>> {
        self.bytes(key)?.map(|bytes| self.decode(&bytes)).transpose()
    }

    pub(crate) fn bytes(&self, key: &[u8]) -> Result<Option<Slice>> {
        match self.in_memory(key) {
            Some(value) => Ok(Some(value)),
            None => {
                // The lock is released before the tree is read.
                let cached = self.cache.read().get(key);
                cached.or_else(|_| self.in_tree(key))
            }
        }
    }

    /// Like [`Self::get`], but a row of a cached family stays in memory. Requests do not call it, so that they cannot
    /// displace the rows of the writer.
    pub(crate) fn get_and_cache<T: Row>(&self, key: &[u8]) -> Result<Option<T>> {
        let value = match self.in_memory(key) {
            Some(value) => Some(value),
            None => self.through_cache(key)?,
        };
        value.map(|bytes| self.decode(&bytes)).transpose()
    }

    /// Reads a row of the tree into the cache. The result may be outdated, and is `None` after an error.
    pub(crate) fn prefetch(&self, key: &[u8]) -> Option<Slice> {
        self.through_cache(key).ok()?
    }

    pub(crate) fn has_tree(&self) -> bool {
        self.tree.get().is_some()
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
        if keys.is_empty() {
            return Ok(Vec::new());
        }
        let mut found = BTreeMap::new();
        {
            let Unflushed { new, frozen } = &*self.unflushed.read();
            for rows in frozen.as_deref().into_iter().chain([new]) {
                found.extend(take_in_order(rows.range(&keys), backwards, most));
            }
        }
        if let Some((rows, _)) = self.tree.get() {
            for row in take_in_order(rows.range(keys), backwards, most) {
                let (key, value) = row.into_inner().map_err(|it| self.failed("reading", it))?;
                found.entry(key).or_insert(value);
            }
        }
        take_in_order(found.values(), backwards, most).map(|bytes| self.decode(bytes)).collect()
    }

    /// Some keys within a range of a family that is not scanned. It looks at all such rows in memory.
    pub(crate) fn keys_within(
        &self,
        keys: RangeInclusive<Vec<u8>>,
        most: usize,
    ) -> Result<Vec<Slice>> {
        let is_within =
            |key: &[u8]| (keys.start().as_slice()..=keys.end().as_slice()).contains(&key);
        let mut found = Vec::new();
        {
            let Unflushed { new, frozen } = &*self.unflushed.read();
            for rows in frozen.as_deref().into_iter().chain([new]) {
                found.extend(rows.unsorted_keys().filter(|key| is_within(key)).take(most).cloned());
            }
        }
        if let Some((rows, _)) = self.tree.get() {
            for row in rows.range(keys).take(most) {
                let (key, _) = row.into_inner().map_err(|it| self.failed("reading", it))?;
                found.push(key);
            }
        }
        Ok(found)
    }

    pub(crate) fn put(&self, key: &[u8], value: &impl Row) {
        let value = encode(value).into();
        self.unflushed.write().new.insert(key, value);
    }

    pub(crate) fn needs_flush(&self) -> bool {
        self.directory.is_some() && self.unflushed.read().new.bytes() >= FLUSH_BYTES
    }

    pub(crate) fn has_frozen_rows(&self) -> bool {
        self.unflushed.read().frozen.is_some()
    }

    /// Sets the new rows aside for [`Self::write_frozen`]. Only the writer calls it, between blocks.
    pub(crate) fn freeze(&self) {
        let Unflushed { new, frozen } = &mut *self.unflushed.write();
        assert!(frozen.is_none(), "the previous rows are written");
        if self.directory.is_some() && new.bytes() > 0 {
            let is_busy = new.bytes() >= FLUSH_BYTES;
            let empty = if is_busy { new.with_same_capacity() } else { Memtable::default() };
            *frozen = Some(Arc::new(std::mem::replace(new, empty)));
        }
    }

    /// Moves the frozen rows to the disk. After an error they stay in memory.
    pub(crate) fn write_frozen(&self) -> Result<()> {
        let frozen = self.unflushed.read().frozen.clone();
        let (Some(directory), Some(frozen)) = (self.directory.as_deref(), frozen) else {
            return Ok(());
        };
        let volume = directory.ancestors().find(|it| it.exists()).unwrap_or(directory);
        check_room(volume, FREE_BYTES_MIN).map_err(|it| self.failed("writing", it.into()))?;
        let (rows, database) =
            self.open_tree(directory).map_err(|it| self.failed("opening", it))?;
        // After a failed compaction the tree compacts nothing until it is opened again.
        database
            .persist(PersistMode::Buffer)
            .map_err(|it| sorted::store_error("compacting", directory, it))?;
        sorted::ingest(rows, frozen.sorted_rows())
            .map_err(|error| self.failed("writing", error))?;
        self.cache.write().update(&frozen);
        self.unflushed.write().frozen = None;
        Ok(())
    }

    #[cfg(test)]
    pub(crate) fn flush(&self) -> Result<()> {
        self.freeze();
        self.write_frozen()
    }

    /// The rows that the next flush writes.
    #[cfg(test)]
    pub(crate) fn new_rows(&self) -> Vec<(Slice, Slice)> {
        self.unflushed.read().new.sorted_rows()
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
        let Unflushed { new, frozen } = &*self.unflushed.read();
        new.get(key).or_else(|| frozen.as_ref()?.get(key)).cloned()
    }

    /// What the tree has under a key.
    fn through_cache(&self, key: &[u8]) -> Result<Option<Slice>> {
        if !self.has_tree() || !Family::is_cached(key) {
            return self.in_tree(key);
        }
        let miss = match self.cache.read().get(key) {
            Ok(value) => return Ok(value),
            Err(miss) => miss,
        };
        // The tree has no row of a key or an asset that got its number after the last flush.
        if let Some(name) = Family::greatest_name(key) {
            let Some(count) = self.through_cache(COUNT)? else { return Ok(None) };
            if name >= self.decode::<u64>(&count)? {
                return Ok(None);
            }
        }
        let value = self.in_tree(key)?;
        // The value is copied, because it would keep its whole block of the file in memory.
        self.cache.write().fill(&miss, key, value.as_deref().map(Slice::from));
        Ok(value)
    }

    fn in_tree(&self, key: &[u8]) -> Result<Option<Slice>> {
        let Some((rows, _)) = self.tree.get() else { return Ok(None) };
        #[cfg(test)]
        self.tree_reads.fetch_add(1, Relaxed);
        rows.get(key).map_err(|it| self.failed("reading", it))
    }

    fn open_tree(&self, directory: &Path) -> fjall::Result<&(Keyspace, Database)> {
        if let Some(tree) = self.tree.get() {
            return Ok(tree);
        }
        let database = sorted::open(directory, CACHE_BYTES)?;
        let rows = database.keyspace("rows", sorted::partitioned_options)?;
        Ok(self.tree.get_or_init(|| (rows, database)))
    }

    pub(crate) fn decode<T: Row>(&self, bytes: &[u8]) -> Result<T> {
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
        let table = Table::open(Some(&directory), Check::Full).unwrap();
        let rows = (0..20_000_u32).map(|it| (it.to_be_bytes().into(), Slice::from([1])));
        sorted::ingest(&table.open_tree(&directory).unwrap().0, rows.collect()).unwrap();
        drop(table);

        let table = Table::open(Some(&directory), Check::Full).unwrap();
        assert!(table.in_tree(&7_u32.to_be_bytes()).unwrap().is_some());
        let tree = &table.tree.get().unwrap().0.tree;
        let in_memory = tree.pinned_filter_size() + tree.pinned_block_index_size();
        assert!(in_memory < 1000, "{in_memory} bytes");
        drop(table);
        std::fs::remove_dir_all(directory).unwrap();
    }
}
