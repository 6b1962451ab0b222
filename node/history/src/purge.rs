//! Erases transactions in the copies of blocks.

use std::{collections::BTreeSet, sync::Arc};

use cairn_ledger::{
    block::Block,
    erasure::{CommittedErasure, Erasable},
    ids::Height,
};
use cairn_store::{StoreError, StoreReader};

use crate::History;

impl History {
    /// Makes the copies at these heights equal to the blocks in the store, which has erased them.
    ///
    /// # Errors
    /// When a block cannot be read, or a file cannot be written.
    pub fn refresh_copies(
        &self,
        store: &dyn StoreReader,
        heights: &BTreeSet<Height>,
    ) -> Result<(), StoreError> {
        let Some(copies) = &self.copies else { return Ok(()) };
        for height in copies.heights().into_iter().filter(|it| heights.contains(it)) {
            let stored = match store.block(height) {
                Err(StoreError::Pruned { .. }) => None,
                stored => stored?,
            };
            if let Some(block) = stored.filter(|it| copies.block(height).as_ref() != Some(it)) {
                copies.replace_block(&block)?;
            }
        }
        Ok(())
    }

    /// Applies erasures to the copies up to a height, whose blocks the store has pruned.
    ///
    /// # Errors
    /// When a file cannot be written.
    pub fn erase_in_copies(
        &self,
        to: Height,
        erasures: &[CommittedErasure],
    ) -> Result<(), StoreError> {
        let Some(copies) = &self.copies else { return Ok(()) };
        let heights = copies.heights().into_iter().filter(|height| *height <= to);
        for mut block in heights.filter_map(|it| copies.block(it)).map(Arc::unwrap_or_clone) {
            if erase_covered(&mut block, erasures) {
                copies.replace_block(&block)?;
            }
        }
        Ok(())
    }
}

/// Returns whether the block has changed.
fn erase_covered(block: &mut Block, erasures: &[CommittedErasure]) -> bool {
    let erased: BTreeSet<u32> = block.marks().map(|(index, _)| index).collect();
    let mut has_changed = false;
    for index in (0..block.header.transactions).filter(|index| !erased.contains(index)) {
        let Ok(erasable) = Erasable::at(block, index) else { continue };
        if let Some(first) = erasures.iter().find(|it| it.erasure.covers(&erasable).is_ok()) {
            has_changed |= block.erase(index, first.mark).is_ok_and(|changed| changed);
        }
    }
    has_changed
}
