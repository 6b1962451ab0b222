//! The file `pruned` has the last pruned block: height (u64) ‖ CRC-32. The index has that height too, so that the
//! loss of either is noticed.
//!
//! A pruned store that loses its index is *reset*: it begins at height 0, and no block counts as pruned. Until its
//! index has reached the earlier height again, the file `pruned-before` has that height, so that the blocks up to it
//! are not reported as damaged.

use std::{
    fs,
    io::Write,
    ops::RangeInclusive,
    path::{Path, PathBuf},
    sync::atomic::Ordering,
};

use cairn_ledger::ids::Height;

use super::Log;
use crate::{
    StoreError,
    files::{remove_if_there, replace},
};

const NAME: &str = "pruned";
const BEFORE: &str = "pruned-before";

/// Reads the file `pruned`; 0 if it is missing or damaged.
pub(in crate::embedded) fn read(directory: &Path) -> Height {
    read_file(&directory.join(NAME))
}

/// Records that a store which had pruned up to the height `from` begins at height 0.
pub(in crate::embedded) fn reset(directory: &Path, from: Height) -> Result<(), StoreError> {
    replace(&directory.join(BEFORE), |file| file.write_all(&encode(from)))?;
    write(directory, Height(0)).map(drop)
}

/// The last block that was pruned before a [`reset`]; 0 if there was no reset. Once the index has reached that block
/// (`indexed` is its height), the reset is over: the file is removed, and the result is 0.
pub(in crate::embedded) fn before_reset(
    directory: &Path,
    indexed: Height,
) -> Result<Height, StoreError> {
    let path = directory.join(BEFORE);
    let pruned_to = read_file(&path);
    if pruned_to > Height(0) && pruned_to <= indexed {
        remove_if_there(&path)?;
        return Ok(Height(0));
    }
    Ok(pruned_to)
}

fn read_file(path: &Path) -> Height {
    let bytes = fs::read(path).unwrap_or_default();
    let height = bytes.first_chunk().map(|height| Height(u64::from_be_bytes(*height)));
    height.filter(|height| encode(*height) == bytes).unwrap_or_default()
}

/// Writes the file `pruned` and returns its path; `None` if it has this height already.
pub(in crate::embedded) fn write(
    directory: &Path,
    to: Height,
) -> Result<Option<PathBuf>, StoreError> {
    if read(directory) == to {
        return Ok(None);
    }
    let path = directory.join(NAME);
    replace(&path, |file| file.write_all(&encode(to)))?;
    Ok(Some(path))
}

fn encode(to: Height) -> Vec<u8> {
    let height = to.0.to_be_bytes();
    [&height[..], &crc32fast::hash(&height).to_be_bytes()].concat()
}

impl Log {
    /// The last pruned block; 0 if there is none.
    pub(in crate::embedded) fn pruned_to(&self) -> Height {
        Height(self.pruned_to.load(Ordering::SeqCst))
    }

    /// The heights that are not pruned.
    pub(in crate::embedded) fn kept(&self) -> RangeInclusive<Height> {
        self.pruned_to().next()..=self.height()
    }

    /// Forgets the records up to a height. Their bytes stay until their segments are compacted.
    pub(in crate::embedded) fn set_pruned(&self, to: Height) {
        // This waits for each reader that has found its block kept, and has not opened the segment yet.
        let _names = self.names.write();
        self.pruned_to.store(to.0, Ordering::SeqCst);
        self.places.write().set_pruned(to);
    }
}
