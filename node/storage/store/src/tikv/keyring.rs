//! The file `tikv.keys`, which has the key of each block's pieces. A rewritten block has a new key, and lies beside
//! the old one in TiKV. So replacing this file commits the new version, and makes the old one unreadable.

use std::{fs, ops::Range, path::PathBuf};

use cairn_ledger::{block::Header, ids::Height};
use cairn_tikv::{KeyTree, Pair, TreeKey};
use parking_lot::RwLock;

use super::families::blocks;
use crate::{
    StoreError,
    files::{corrupt, io_error, replace_secret, sync_directory},
};

/// The last resort when a file on the volume cannot be rebuilt.
pub(super) const START_ANEW: &str = "remove tikv.secret, tikv.keys and tip.pinned, so that all blocks come from peers that have them";

/// The first byte of an encrypted piece. That of a clear one is the highest of a length.
pub(super) const ENCRYPTED: u8 = 0xFF;

/// The letter of the family and the height, with which each key of a block begins.
const HEAD_BYTES: usize = 1 + 8;

pub(super) struct Keyring {
    path: PathBuf,
    tree: RwLock<KeyTree>,
}

impl Keyring {
    /// Without the file the keys are new, and [`Keyring::create`] has to follow.
    pub(super) fn open(path: PathBuf) -> Result<Self, StoreError> {
        let tree = if path.exists() {
            // The last process may have ended before this sync, and the blocks of the earlier keys are deleted next.
            path.parent().map_or(Ok(()), sync_directory)?;
            let bytes = fs::read(&path).map_err(io_error("reading", &path))?;
            let what = format!("it is damaged: restore it, or {START_ANEW}");
            KeyTree::decode(&bytes).ok_or_else(|| corrupt(&path, 0, what))?
        } else {
            KeyTree::new(cairn_base::clock::random())
        };
        Ok(Self { path, tree: RwLock::new(tree) })
    }

    /// Writes a missing file, unless `was_used` finds a block that a lost key has encrypted.
    pub(super) fn create(
        &self,
        was_used: impl FnOnce() -> Result<bool, StoreError>,
    ) -> Result<(), StoreError> {
        if self.path.exists() {
            return Ok(());
        }
        if was_used()? {
            return Err(corrupt(
                &self.path,
                0,
                format!("it is missing: restore it, or {START_ANEW}"),
            ));
        }
        self.change(|_| {})
    }

    /// Changes the keys durably. The caller excludes other changes.
    pub(super) fn change(&self, change: impl FnOnce(&mut KeyTree)) -> Result<(), StoreError> {
        let mut tree = self.tree.read().clone();
        change(&mut tree);
        replace_secret(&self.path, &tree.encode())?;
        *self.tree.write() = tree;
        Ok(())
    }

    /// Pruning destroys the keys up to this height.
    pub(super) fn pruned_to(&self) -> Height {
        Height(self.tree.read().first().saturating_sub(1))
    }

    pub(super) fn version(&self, height: Height) -> Result<BlockVersion, StoreError> {
        let key = self.tree.read().key(height.0);
        key.map(BlockVersion).ok_or_else(|| StoreError::Pruned { to: self.pruned_to() })
    }
}

/// Whether a block is committed in clear. Earlier programs read protocols 1 and 2, and know no encryption.
pub(super) fn is_committed_in_clear(header: &Header) -> bool {
    header.federation.as_ref().is_none_or(|link| link.lineage.is_none())
}

/// Translates between the rows of a block and what TiKV has of them.
#[derive(Clone, Copy)]
pub(super) struct BlockVersion(pub(super) TreeKey);

impl BlockVersion {
    pub(super) fn is_first(&self) -> bool {
        self.0.version().is_none()
    }

    /// Later versions sort behind all keys of the first, and before the next height.
    pub(super) fn key(&self, key: &[u8]) -> Vec<u8> {
        let Some(version) = self.0.version() else { return key.to_vec() };
        [&key[..HEAD_BYTES], &[0xFF; 2], &version, &key[HEAD_BYTES..]].concat()
    }

    pub(super) fn range(&self, range: &Range<Vec<u8>>) -> Range<Vec<u8>> {
        self.key(&range.start)..self.key(&range.end)
    }

    pub(super) fn stored(&self, header: &Header, (key, value): Pair) -> Pair {
        if !blocks::is_piece(&key) || self.is_first() && is_committed_in_clear(header) {
            return (self.key(&key), value);
        }
        (self.key(&key), [&[ENCRYPTED], &self.0.encrypt(value)[..]].concat())
    }

    /// Reverses [`BlockVersion::stored`]. `None` for a piece of another key.
    pub(super) fn row(&self, (mut key, value): Pair) -> Option<Pair> {
        key.drain(HEAD_BYTES..self.key(&[0; HEAD_BYTES]).len());
        let value = match value.split_first() {
            Some((&ENCRYPTED, rest)) if blocks::is_piece(&key) => self.0.decrypt(rest)?,
            _ => value,
        };
        Some((key, value))
    }
}
