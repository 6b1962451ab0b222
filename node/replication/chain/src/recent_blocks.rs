//! A small cache for the blocks that are proposed at one height.

use std::collections::VecDeque;

use cairn_ledger::ids::BlockId;

/// The maximum number of blocks. At most two proposals per round are accepted, and few rounds fail. A displaced block
/// is executed again if it is needed, even if a validator is locked on it. From protocol 3 on, the executor keeps the
/// transactions of each valid block until the height is decided. In earlier protocols the log or a peer has them.
const BLOCKS_MAX: usize = 8;

/// A value for each of the newest blocks, the oldest first.
pub(crate) struct RecentBlocks<T>(VecDeque<(BlockId, T)>);

impl<T> Default for RecentBlocks<T> {
    fn default() -> Self {
        Self(VecDeque::new())
    }
}

impl<T> RecentBlocks<T> {
    /// Adds or replaces a block as the newest one. A full cache drops its oldest block.
    pub(crate) fn insert(&mut self, block: BlockId, value: T) {
        self.remove(&block);
        if self.0.len() == BLOCKS_MAX {
            self.0.pop_front();
        }
        self.0.push_back((block, value));
    }

    /// Makes a block the newest one. Returns whether it is in the cache.
    pub(crate) fn refresh(&mut self, block: &BlockId) -> bool {
        let Some(value) = self.remove(block) else { return false };
        self.0.push_back((*block, value));
        true
    }

    pub(crate) fn get(&self, block: &BlockId) -> Option<&T> {
        self.0.iter().find(|(id, _)| id == block).map(|(_, value)| value)
    }

    pub(crate) fn remove(&mut self, block: &BlockId) -> Option<T> {
        let index = self.0.iter().position(|(id, _)| id == block)?;
        self.0.remove(index).map(|(_, value)| value)
    }

    pub(crate) fn clear(&mut self) {
        self.0.clear();
    }
}
