//! Erases and prunes. Both first destroy keys of the [`super::keyring`], and then delete what these have encrypted.

use cairn_ledger::{block::Block, ids::Height};

use super::{
    TikvStore,
    families::{LETTERS, blocks, ends, keys_at},
    keyring::is_committed_in_clear,
    remote::{RemoteKeys, remove_range},
};
use crate::{StoreError, StoreReader, erased::apply_edit};

/// The number of blocks for which the keyring is written once.
const BLOCKS_TOGETHER: usize = 256;

impl TikvStore {
    pub(super) fn erase_blocks(
        &self,
        heights: &[Height],
        edit: &mut dyn FnMut(&mut Block),
    ) -> Result<(), StoreError> {
        let mut damaged = None;
        for some in heights.chunks(BLOCKS_TOGETHER) {
            let _rewriting = self.blocks.rewriting.lock();
            self.blocks.settle_keys()?;
            let mut versions = Vec::new();
            let mut headers = Vec::new();
            for &height in some.iter().filter(|it| !self.absent().contains(it)) {
                let stored =
                    match self.of_trusted_block(height, || self.blocks.read(height).map(Some)) {
                        Ok(Some(block)) => block,
                        Ok(None) | Err(StoreError::Pruned { .. }) => continue,
                        Err(error @ StoreError::Damaged { .. }) => {
                            damaged.get_or_insert(error);
                            continue;
                        }
                        Err(error) => return Err(error),
                    };
                // After a rollback, a peer's erased copy has the key of the whole block that was here.
                let needs_key = stored.marks().next().is_some()
                    && self.tikv.keyring.version(height)?.is_first();
                if let Some(block) =
                    apply_edit(&stored, edit)?.as_ref().or(needs_key.then_some(&stored))
                {
                    versions.extend(self.blocks.write_versions(&[block])?);
                }
                headers.push(stored.header);
            }
            self.blocks.switch_to(&versions)?;
            headers.iter().try_for_each(|it| self.delete_other_versions(it.height))?;
            headers.retain(is_committed_in_clear);
            self.delete_in_other_volumes(&headers.iter().map(|it| it.height).collect::<Vec<_>>())?;
        }
        self.delete_pruned()?;
        damaged.map_or(Ok(()), Err)
    }

    fn delete_other_versions(&self, height: Height) -> Result<(), StoreError> {
        let version = self.tikv.keyring.version(height)?;
        let ends = ends::key(height);
        for own in [blocks::range(height), ends.clone()..[&ends[..], &[0]].concat()] {
            let all = keys_at(own.start[0], height..height.next());
            let own = version.range(&own);
            self.tikv.remove_range(all.start..own.start)?;
            self.tikv.remove_range(own.end..all.end)?;
        }
        Ok(())
    }

    /// Deletes clear blocks of this validator's earlier volumes. Their other blocks are unreadable without those.
    fn delete_in_other_volumes(&self, heights: &[Height]) -> Result<(), StoreError> {
        let Some(all) = self.all_volumes.as_ref().filter(|_| !heights.is_empty()) else {
            return Ok(());
        };
        let mut from = vec![0];
        while let Some(key) = all.scan_keys(from..vec![0xFF], 1)?.pop() {
            let volume = key.split(|byte| *byte == b'/').next().unwrap_or_default();
            let below = |rest: &[u8]| [volume, b"/", rest].concat();
            if !self.tikv.name().as_bytes().ends_with(&below(b"")) {
                for range in heights.iter().copied().map(blocks::range) {
                    remove_range(all, below(&range.start)..below(&range.end))?;
                }
            }
            from = [volume, b"0"].concat();
        }
        Ok(())
    }

    /// The index keeps its rows.
    pub(super) fn prune_blocks(&self, to: Height) -> Result<Height, StoreError> {
        let to = to.min(Height(self.index.height().0.saturating_sub(1)));
        if to > self.pruned_to() {
            let _fetching = self.fetching.lock();
            self.index.prepare_pruning(to)?;
            let _rewriting = self.blocks.rewriting.lock();
            self.blocks.forget_through(to)?;
        }
        self.delete_pruned().map(|()| self.pruned_to())
    }

    fn delete_pruned(&self) -> Result<(), StoreError> {
        if self.tikv.keyring.is_uncertain() {
            let _rewriting = self.blocks.rewriting.lock();
            self.blocks.settle_keys()?;
        }
        let (from, to) = (*self.deleted_to.lock(), self.pruned_to());
        for letter in LETTERS {
            self.tikv.remove_range(keys_at(letter, from.next()..to.next()))?;
        }
        *self.deleted_to.lock() = to;
        Ok(())
    }
}
