//! Converts the indexes of versions up to 0.1, which were LSM trees. It is needed only where the blocks cannot rebuild
//! the index: they are pruned, damaged, or not fetched yet.
//!
//! The new index is built as a [`DraftIndex`], and the old files are not changed before it is complete.

mod embedded;
pub(crate) mod saved_state;
mod tikv;

use std::{
    panic::{AssertUnwindSafe, catch_unwind},
    path::Path,
};

use cairn_ledger::encoding::DecodeError;
use fjall::{Database, Keyspace, KeyspaceCreateOptions};

pub(super) use self::tikv::hashed_id;
pub(crate) use self::{embedded::EmbeddedTree, tikv::TikvTree};
use super::{DraftIndex, IndexDirectory};
use crate::{
    StoreError,
    files::{corrupt, exists},
    sorted,
};

/// The size of the cache of an earlier tree while it is read.
const CACHE_BYTES: u64 = 8 * 1024 * 1024;

/// Whether an earlier version has made the index. Only an LSM tree has files of these names.
pub(crate) fn is_earlier_index(directory: &IndexDirectory) -> Result<bool, StoreError> {
    Ok(exists(&directory.path.join("version"))? || exists(&directory.path.join("keyspaces"))?)
}

/// Puts a draft in the place of the earlier index.
fn complete(draft: DraftIndex, directory: &IndexDirectory) -> Result<(), StoreError> {
    draft.finish()?;
    directory.resolve_drafts_at_any_height()?;
    tracing::info!(target: "cairn_node::store::index", path = %directory.path.display(), "the index of an earlier version is converted");
    Ok(())
}

/// Runs a conversion, and reports a panic as damage. The library of the tree may panic on damaged files.
pub(crate) fn catch_panics<T>(
    directory: &IndexDirectory,
    convert: impl FnOnce() -> Result<T, StoreError>,
) -> Result<T, StoreError> {
    let damaged = || Err(corrupt(&directory.path, 0, "it cannot be read"));
    catch_unwind(AssertUnwindSafe(convert)).unwrap_or_else(|_| damaged())
}

/// The open LSM tree of an earlier index.
struct EarlierTree<'a> {
    path: &'a Path,
    database: Database,
}

impl<'a> EarlierTree<'a> {
    fn open(directory: &'a IndexDirectory) -> Result<Self, StoreError> {
        let path = &directory.path;
        // Without the file `version`, the library would create an empty tree instead of failing.
        if !exists(&path.join("version"))? || exists(&directory.damage_note())? {
            return Err(corrupt(path, 0, "it is missing or damaged"));
        }
        let database = sorted::open(path, CACHE_BYTES);
        Ok(Self { path, database: database.map_err(|error| tree_error(path, error))? })
    }

    fn family(&self, name: &str) -> Result<Keyspace, StoreError> {
        let family = self.database.keyspace(name, KeyspaceCreateOptions::default);
        family.map_err(|error| tree_error(self.path, error))
    }

    fn get(&self, family: &Keyspace, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        let value = family.get(key).map_err(|error| tree_error(self.path, error))?;
        Ok(value.map(|value| value.to_vec()))
    }

    /// Decodes the rows whose keys begin with a prefix, in order.
    fn visit(
        &self,
        family: &Keyspace,
        prefix: &[u8],
        mut decode: impl FnMut(&[u8], &[u8]) -> Result<(), DecodeError>,
    ) -> Result<(), StoreError> {
        for guard in family.prefix(prefix) {
            let (key, value) = guard.into_inner().map_err(|error| tree_error(self.path, error))?;
            decode(&key, &value).map_err(|error| self.malformed(&error))?;
        }
        Ok(())
    }

    fn malformed(&self, why: &dyn std::fmt::Display) -> StoreError {
        corrupt(self.path, 0, why.to_string())
    }
}

fn tree_error(path: &Path, error: fjall::Error) -> StoreError {
    if sorted::is_damaged(&error) {
        corrupt(path, 0, error.to_string())
    } else {
        sorted::store_error("reading", path, error)
    }
}
