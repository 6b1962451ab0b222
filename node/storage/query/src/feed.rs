//! Reads for the feed of certified blocks.

use std::sync::Arc;

use cairn_ledger::{
    block::{Block, Place},
    ids::Height,
};

use super::{Query, StoreError, missing_at};

impl Query {
    /// A stored block for a reader that verifies it. It displaces no block in the cache.
    pub fn block_to_copy(&self, height: Height) -> Result<Arc<Block>, StoreError> {
        let block = self.history().or_copy(height, self.visible.store.block_to_index(height))?;
        self.visible.visible(block.ok_or_else(|| missing_at(Place { height, index: 0 }))?)
    }

    /// The heights from `from` to `to` at which a block changed the federation, in ascending order.
    pub fn federation_changes(&self, from: Height, to: Height) -> Result<Vec<Height>, StoreError> {
        self.history().changed_heights(&*self.store, from, to)
    }
}
