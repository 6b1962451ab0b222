//! The blocks that changed the federation outlive pruning as copies. Validators that join and readers of the
//! feed need them to know who votes.

use std::{path::Path, sync::Arc};

use cairn_ledger::{
    block::Block,
    erasure::ErasureSet,
    genesis::Genesis,
    ids::{BlockId, Height},
};
use cairn_store::{BackupBlocks, StoreError, StoreReader};

use super::{Copies, History, corrupt};

impl History {
    /// The same history for a node that prunes, or does not.
    #[must_use]
    pub fn pruning(self, prunes: bool) -> Self {
        Self { prunes, ..self }
    }

    /// Whether this node prunes.
    pub fn prunes(&self) -> bool {
        self.prunes
    }

    /// The result of reading a block, with its copy in place of [`StoreError::Pruned`].
    pub fn or_copy(
        &self,
        height: Height,
        read: Result<Option<Arc<Block>>, StoreError>,
    ) -> Result<Option<Arc<Block>>, StoreError> {
        match read {
            Err(error @ StoreError::Pruned { .. }) => self.copy(height).map(Some).ok_or(error),
            read => read,
        }
    }

    /// The copy of a block that changed the federation.
    pub fn copy(&self, height: Height) -> Option<Arc<Block>> {
        self.copies.as_ref()?.block(height)
    }

    /// The block with which a peer compares its branch. In place of a pruned one it gets the last recovery
    /// before that, because an abandoned branch begins at a recovery.
    pub fn block_to_compare(
        &self,
        store: &dyn StoreReader,
        height: Height,
    ) -> Result<Option<Arc<Block>>, StoreError> {
        self.or_copy(height, store.block(height)).or_else(|error| {
            match self.recoveries.iter().rfind(|it| **it < height) {
                Some(recovery) => self.or_copy(*recovery, Err(error)),
                None => Err(error),
            }
        })
    }

    /// The heights from `from` to `to` at which a block changed the federation, in ascending order.
    pub fn changed_heights(
        &self,
        store: &dyn StoreReader,
        from: Height,
        to: Height,
    ) -> Result<Vec<Height>, StoreError> {
        let mut changes = Vec::new();
        let mut height = to;
        while height >= from.max(Height(1)) {
            let copy = |error| self.or_copy(height, Err(error)).map(|it| Some(it?.header.clone()));
            let header = store.header(height).or_else(copy)?;
            let header = header.ok_or_else(|| corrupt(height, "it is not there"))?;
            changes.extend(header.changes_federation().then_some(height));
            height = header.federation.map_or(Height(0), |link| link.changed);
        }
        changes.reverse();
        Ok(changes)
    }

    /// The height of the first copy after a height.
    pub fn copy_after(&self, height: Height) -> Option<Height> {
        self.copies.as_ref()?.heights().into_iter().filter(|it| *it > height).min()
    }

    /// Writes the lost copies of pruned blocks again. The first kept block proves those of the backup.
    ///
    /// # Errors
    /// A sentence that says why the backup does not have them.
    pub fn restore_copies(
        store: &dyn StoreReader,
        genesis: &Genesis,
        data: &Path,
        backup: &BackupBlocks,
    ) -> Result<(), String> {
        let copies = Copies::of(data, genesis.validators().len());
        let mut cursor = backup.open()?;
        let mut history = Self::founded(genesis);
        let mut parent = BlockId(genesis.chain().0);
        let mut lost = Vec::new();
        for height in (1..=store.tip().height.0).map(Height) {
            let is_pruned = height <= store.pruned_to();
            let block = if is_pruned {
                Arc::new(cursor.block(height)?)
            } else {
                store.block_to_follow(height).map_err(|it| it.to_string())?
            };
            if block.header.parent != parent {
                return Err(format!("block {height} does not follow from the block before it"));
            }
            parent = block.header.id();
            if is_pruned && block.header.changes_federation() {
                // The id of a block does not cover its certificate.
                history.verify(&block).map_err(|it| format!("block {height}: {it}"))?;
                history.execute(&block).map_err(|it| it.to_string())?;
                lost.extend(copies.block(height).is_none().then(|| Block::clone(&block)));
            }
            // The backup may still have data that was erased since.
            let mut erasures = ErasureSet::default();
            erasures.add(block.erasures());
            for copy in &mut lost {
                erasures.apply(copy);
            }
        }
        match lost.iter().all(|block| copies.write_block(block)) {
            true => Ok(()),
            false => Err("a copy cannot be written".to_owned()),
        }
    }

    /// Copies the changes among the blocks that are about to be pruned.
    ///
    /// # Errors
    /// When one cannot be read or written. Nothing may be pruned then.
    pub fn copy_changes(&self, store: &dyn StoreReader, to: Height) -> Result<(), StoreError> {
        let Some(copies) = &self.copies else { return Ok(()) };
        for height in self.changed_heights(store, store.pruned_to().next(), to)? {
            // The block is read again after the write, because an erasure may have changed it meanwhile.
            let mut written = copies.block(height);
            while let Some(block) = store.block(height)?.filter(|it| written.as_ref() != Some(it)) {
                if !copies.write_block(&block) {
                    return Err(corrupt(height, "no copy of it can be written"));
                }
                written = Some(block);
            }
        }
        Ok(())
    }
}
