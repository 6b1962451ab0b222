//! The numbers of transactions in the newest blocks.

use cairn_ledger::ids::Height;

use crate::{Query, StoreError};

/// The number of blocks in [`Query::activity`]. No header counts the transactions before it, so each has to be read.
pub const ACTIVITY_BLOCKS: u64 = 500;

/// The number of transactions that a block has committed, and its time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BlockActivity {
    /// The block that is described.
    pub height: Height,
    /// Its time, in Unix milliseconds.
    pub time_ms: u64,
    /// The number of its committed transactions.
    pub committed: u32,
}

impl Query {
    /// The last [`ACTIVITY_BLOCKS`] blocks up to `as_of` that this node keeps, the oldest first. It reads only the headers
    /// that the previous call has not read, and one more.
    pub fn activity(&self, as_of: Height) -> Result<Vec<BlockActivity>, StoreError> {
        let first = as_of.0.saturating_sub(ACTIVITY_BLOCKS).max(self.dropped_to().0) + 1;
        let mut cached = self.activity.lock().clone();
        cached.retain(|block| (first..=as_of.0).contains(&block.height.0));
        // A recovery can replace the newest blocks.
        if let Some(last) = cached.last().copied()
            && self.read_activity(last.height)? != Some(last)
        {
            cached.clear();
        }
        let is_new = |height: &Height| cached.binary_search_by_key(height, |it| it.height).is_err();
        let new = (first..=as_of.0).map(Height).filter(is_new);
        let _scope = self.rehearse(new, |height| self.header(*height));
        let mut blocks = Vec::new();
        for height in (first..=as_of.0).map(Height) {
            match cached.binary_search_by_key(&height, |block| block.height) {
                Ok(index) => blocks.push(cached[index]),
                Err(_) => blocks.extend(self.read_activity(height)?),
            }
        }
        self.activity.lock().clone_from(&blocks);
        Ok(blocks)
    }

    fn read_activity(&self, height: Height) -> Result<Option<BlockActivity>, StoreError> {
        let Some(header) = self.header(height)? else { return Ok(None) };
        Ok(Some(BlockActivity { height, time_ms: header.time_ms, committed: header.committed }))
    }
}
