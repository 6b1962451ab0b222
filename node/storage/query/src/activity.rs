//! The numbers of transactions in the newest blocks.

use cairn_ledger::ids::Height;

use crate::{Query, StoreError};

/// The blocks of [`Query::activity`]. No header counts the transactions before it, so each has to be read.
pub const ACTIVITY_BLOCKS: u64 = 500;

/// What a block has committed, and when.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BlockActivity {
    /// Its height.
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
        let read = |height| -> Result<_, StoreError> {
            let header = self.header(height)?;
            Ok(header.map(|it| BlockActivity {
                height,
                time_ms: it.time_ms,
                committed: it.committed,
            }))
        };
        let first = as_of.0.saturating_sub(ACTIVITY_BLOCKS).max(self.dropped_to().0) + 1;
        let mut known = self.activity.lock().clone();
        known.retain(|it| (first..=as_of.0).contains(&it.height.0));
        // A recovery can replace the newest blocks.
        if let Some(last) = known.last().copied()
            && read(last.height)? != Some(last)
        {
            known.clear();
        }
        let mut blocks = Vec::new();
        for height in (first..=as_of.0).map(Height) {
            match known.binary_search_by_key(&height, |it| it.height) {
                Ok(at) => blocks.push(known[at]),
                Err(_) => blocks.extend(read(height)?),
            }
        }
        self.activity.lock().clone_from(&blocks);
        Ok(blocks)
    }
}
