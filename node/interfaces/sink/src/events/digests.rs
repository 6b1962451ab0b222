//! Computes digests from the ids of verified blocks, one in each interval that has a block.
//!
//! The times of the blocks decide which of them get one, and no clock does. So every sink and every attempt
//! has the same events, on which the position in NATS depends.

use cairn_feed::{Ledger, Position, SinkError};
use cairn_ledger::{digest::Frontier, ids::Height};

pub(crate) struct Digests {
    interval_ms: u64,
    /// The time of the previous block.
    time_ms: u64,
    /// The tree up to that block. `None` before the first block, when the chain may have no digest yet.
    tree: Option<Frontier>,
}

impl Digests {
    /// Fails on a chain without digests, so that nobody waits for them in vain.
    pub(crate) async fn open(
        interval_ms: u64,
        after: &Position,
        ledger: &Ledger,
    ) -> Result<Self, SinkError> {
        let tree = match after.height {
            Height(0) => None,
            _ => Some(ledger.tree_up_to(after).await?),
        };
        Ok(Self { interval_ms, time_ms: after.time_ms, tree })
    }

    /// Adds the next block. Returns the digest up to it, if it is the first block of its interval.
    pub(crate) async fn add(
        &mut self,
        block: &Position,
        ledger: &Ledger,
    ) -> Result<Option<String>, SinkError> {
        let tree = match self.tree.take() {
            Some(mut tree) => {
                tree.push(block.block);
                tree
            }
            None => ledger.tree_up_to(block).await?,
        };
        let is_first = block.time_ms / self.interval_ms > self.time_ms / self.interval_ms;
        let digest = is_first.then(|| tree.digest(block.chain));
        (self.time_ms, self.tree) = (block.time_ms, Some(tree));
        Ok(digest)
    }
}
