//! The directory `tikv.keys.d`. Each file in it has the keys of one *part* of the chain in which blocks were erased,
//! and is named after the first height of that part.
//!
//! A part is a subtree that was moved out of the [keyring](super), so that an erasure rewrites one small file.

use std::{
    collections::{BTreeSet, VecDeque},
    fs, io,
    path::{Path, PathBuf},
};

use cairn_tikv::{KeyTree, TreeKey};
use parking_lot::Mutex;

use super::{read_tree, unusable_file};
use crate::{
    StoreError,
    files::{exists, io_error, remove_if_there, replace_secret, sync_directory},
};

/// The level of a part in the key tree. A part has 2^12 = 4,096 heights, so its file has at most 172 kB.
pub(super) const LEVEL: u8 = if cfg!(test) { 4 } else { 12 };
/// The number of parts in memory.
const CACHED_MAX: usize = 8;

/// The part of a height, which is named by its first height.
pub(super) fn part_of(height: u64) -> u64 {
    height >> LEVEL << LEVEL
}

pub(super) struct Parts {
    directory: PathBuf,
    /// The most recently used part is the last. [`Parts::key`] holds this lock while it reads a file. Otherwise it
    /// could cache the old keys of a part just after [`Parts::write`] has dropped them from the cache.
    cached: Mutex<VecDeque<CachedPart>>,
}

struct CachedPart {
    part: u64,
    tree: KeyTree,
}

impl Parts {
    pub(super) fn new(directory: PathBuf) -> Self {
        Self { directory, cached: Mutex::default() }
    }

    pub(super) fn key(&self, height: u64) -> Result<TreeKey, StoreError> {
        let part = part_of(height);
        let mut cached = self.cached.lock();
        let index = cached.iter().position(|entry| entry.part == part);
        let tree = match index.and_then(|index| cached.remove(index)) {
            Some(entry) => entry.tree,
            None => self.read(part)?,
        };
        let key = tree.key(height);
        if cached.len() == CACHED_MAX {
            cached.pop_front();
        }
        cached.push_back(CachedPart { part, tree });
        assert!(cached.len() <= CACHED_MAX, "the cache of parts is within its limit");
        key.ok_or_else(|| unusable_file(&self.path(part), "has other keys than tikv.keys names"))
    }

    pub(super) fn read(&self, part: u64) -> Result<KeyTree, StoreError> {
        let path = self.path(part);
        let tree = read_tree(&path)?;
        if part_of(tree.first()) == part {
            Ok(tree)
        } else {
            Err(unusable_file(&path, "has the keys of other blocks"))
        }
    }

    /// Replaces a file durably.
    pub(super) fn write(&self, part: u64, tree: &KeyTree) -> Result<(), StoreError> {
        if !self.has_directory()? {
            fs::create_dir(&self.directory).map_err(io_error("making", &self.directory))?;
            let data_directory = self.directory.with_file_name("");
            sync_directory(&data_directory)?;
        }
        let written = replace_secret(&self.path(part), &tree.encode());
        // Even a failed write may have replaced the file, so the cached keys go in any case.
        self.cached.lock().retain(|entry| entry.part != part);
        written
    }

    /// Destroys the keys of these parts below a height.
    pub(super) fn remove_below(
        &self,
        parts: impl IntoIterator<Item = u64>,
        height: u64,
    ) -> Result<(), StoreError> {
        let mut has_removed = false;
        for part in parts {
            if part < part_of(height) {
                remove_if_there(&self.path(part))?;
                has_removed = true;
            } else if part < height {
                let mut tree = match self.read(part) {
                    // The repair of its blocks replaces the file.
                    Err(StoreError::Corrupt { .. }) => continue,
                    read => read?,
                };
                if tree.first() < height {
                    tree.remove_below(height);
                    self.write(part, &tree)?;
                }
            }
        }
        self.cached.lock().retain(|entry| entry.part >= height);
        if has_removed { sync_directory(&self.directory) } else { Ok(()) }
    }

    /// Lists the parts, and makes their files durable. Removes the files of unfinished writes, because they have keys.
    pub(super) fn recover(&self) -> Result<BTreeSet<u64>, StoreError> {
        let listing_error = io_error("listing", &self.directory);
        let entries = match fs::read_dir(&self.directory) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(BTreeSet::new()),
            entries => entries.map_err(&listing_error)?,
        };
        let mut parts = BTreeSet::new();
        for entry in entries {
            let path = entry.map_err(&listing_error)?.path();
            // `files::replace` gives this extension to the file that it is writing.
            if path.extension().is_some_and(|extension| extension == "new") {
                remove_if_there(&path)?;
            }
            parts.extend(parse_file_name(&path));
        }
        sync_directory(&self.directory)?;
        Ok(parts)
    }

    pub(super) fn has_directory(&self) -> Result<bool, StoreError> {
        exists(&self.directory)
    }

    pub(super) fn path(&self, part: u64) -> PathBuf {
        self.directory.join(part.to_string())
    }
}

fn parse_file_name(path: &Path) -> Option<u64> {
    let height = path.file_name()?.to_str()?.parse().ok()?;
    (part_of(height) == height).then_some(height)
}
