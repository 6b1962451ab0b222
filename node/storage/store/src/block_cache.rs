//! A cache of the blocks that were stored or read last. Most requests of the API are for these.

use std::{collections::VecDeque, sync::Arc};

use cairn_ledger::{block::Block, ids::Height};

/// The maximum size of the transactions in the cache. It is small because idle validators must use
/// little memory.
const BYTES_MAX: usize = 8 * 1024 * 1024;
/// The maximum number of blocks.
const BLOCKS_MAX: usize = 64;

/// The most recently used block is the last one.
#[derive(Debug, Default)]
pub(super) struct BlockCache {
    blocks: VecDeque<Arc<Block>>,
    bytes: usize,
}

impl BlockCache {
    pub(super) fn get(&mut self, height: Height) -> Option<Arc<Block>> {
        let at = self.blocks.iter().rposition(|block| block.header.height == height)?;
        let block = self.blocks.remove(at)?;
        self.blocks.push_back(Arc::clone(&block));
        Some(block)
    }

    /// Removes the selected blocks.
    pub(super) fn remove_if(&mut self, is_selected: impl Fn(Height) -> bool) {
        self.blocks.retain(|block| !is_selected(block.header.height));
        self.bytes = self.blocks.iter().map(|block| size_in_memory(block)).sum();
    }

    /// Returns the blocks that have left the cache.
    pub(super) fn put(&mut self, block: Arc<Block>) -> Vec<Arc<Block>> {
        let mut evicted = Vec::new();
        if self.get(block.header.height).is_some() {
            return evicted;
        }
        self.bytes += size_in_memory(&block);
        self.blocks.push_back(block);
        while self.blocks.len() > BLOCKS_MAX || (self.bytes > BYTES_MAX && self.blocks.len() > 1) {
            let dropped = self.blocks.pop_front().expect("there is more than one");
            self.bytes -= size_in_memory(&dropped);
            evicted.push(dropped);
        }
        evicted
    }
}

/// The approximate size of a block in memory.
pub(super) fn size_in_memory(block: &Block) -> usize {
    block.body.iter().map(|bytes| bytes.len() + 64).sum()
}
