//! Reads for those who copy certified blocks: the feed, and exports.

use std::sync::Arc;

use cairn_ledger::{
    block::{Block, Place},
    ids::Height,
};

use super::{At, Query, StoreError, missing_at};

impl Query {
    /// A stored block for a reader that verifies it. It displaces no block in the cache.
    pub fn block_to_copy(&self, height: Height) -> Result<Arc<Block>, StoreError> {
        let stored = self.visible.unfiltered().block_to_index(height);
        // The history keeps copies of some pruned blocks, and erasures apply to those too.
        let block = self.history().or_copy(height, stored)?;
        let block = block.ok_or_else(|| missing_at(Place { height, index: 0 }))?;
        self.visible.hide_erased(block)
    }

    /// Blocks from a height on with their certificates, as records of an exported stream. They have at least
    /// `bytes_min`, unless the chain ends before.
    pub fn export_blocks(
        &self,
        from: Height,
        validators: usize,
        bytes_min: usize,
    ) -> Result<At<Vec<u8>>, StoreError> {
        let height = self.height();
        let mut records = Vec::new();
        let mut next = from;
        while next <= height && records.len() < bytes_min {
            let Some(block) = self.store.block_to_index(next)? else { break };
            let (content, certificate) = block.encode_apart(validators);
            for record in [content, certificate] {
                let length = u32::try_from(record.len()).expect("a block is one frame");
                records.extend_from_slice(&length.to_be_bytes());
                records.extend_from_slice(&record);
            }
            next = next.next();
        }
        Ok(At { height, found: records })
    }

    /// The heights from `from` to `to` at which a block changed the federation, in ascending order.
    pub fn federation_changes(&self, from: Height, to: Height) -> Result<Vec<Height>, StoreError> {
        self.history().changed_heights(&*self.store, from, to)
    }
}
