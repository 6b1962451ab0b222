//! A cache of the blocks that were stored or read last. Most requests of the API are for these.

use std::{collections::VecDeque, sync::Arc};

use cairn_ledger::{block::Block, ids::Height};

/// The maximum size of the transactions in the cache. It is small because idle validators must use
/// little memory.
const BYTES_MAX: usize = 8 * 1024 * 1024;
/// The maximum number of blocks.
const BLOCKS_MAX: usize = 64;
/// An estimate of the memory that a transaction takes besides its text.
const TRANSACTION_OVERHEAD_BYTES: usize = 64;

/// The most recently used block is the last one.
#[derive(Debug, Default)]
pub(super) struct BlockCache {
    blocks: VecDeque<Arc<Block>>,
    /// The sum of [`size_in_memory`] over `blocks`.
    bytes: usize,
}

impl BlockCache {
    /// Returns a block, and makes it the most recently used one.
    pub(super) fn get(&mut self, height: Height) -> Option<Arc<Block>> {
        let position = self.blocks.iter().rposition(|block| block.header.height == height)?;
        let block = self.blocks.remove(position)?;
        self.blocks.push_back(Arc::clone(&block));
        Some(block)
    }

    /// Removes the selected blocks.
    pub(super) fn remove_if(&mut self, is_selected: impl Fn(Height) -> bool) {
        self.blocks.retain(|block| !is_selected(block.header.height));
        self.bytes = self.blocks.iter().map(|block| size_in_memory(block)).sum();
    }

    /// Adds a block as the most recently used one. Returns the blocks that have left the cache, so that the caller can
    /// free them without its lock.
    pub(super) fn put(&mut self, block: Arc<Block>) -> Vec<Arc<Block>> {
        let mut evicted = Vec::new();
        // A cached block of this height stays, and `get` makes it the most recently used one. A store that rewrites a
        // block has to remove it from the cache.
        if self.get(block.header.height).is_some() {
            return evicted;
        }
        let added_bytes = size_in_memory(&block);
        self.bytes += added_bytes;
        self.blocks.push_back(block);
        // The newest block stays, however large it is.
        while self.blocks.len() > 1 && (self.blocks.len() > BLOCKS_MAX || self.bytes > BYTES_MAX) {
            let oldest = self.blocks.pop_front().expect("there is more than one");
            self.bytes =
                self.bytes.checked_sub(size_in_memory(&oldest)).expect("a cached block is counted");
            evicted.push(oldest);
        }
        if self.blocks.len() == 1 {
            assert_eq!(self.bytes, added_bytes, "only cached blocks are counted");
        }
        evicted
    }
}

/// The approximate size of a block in memory.
pub(super) fn size_in_memory(block: &Block) -> usize {
    block.body.iter().map(|bytes| bytes.len() + TRANSACTION_OVERHEAD_BYTES).sum()
}
