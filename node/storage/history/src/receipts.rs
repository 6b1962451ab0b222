//! The changes of the validators that a receipt needs.

use cairn_ledger::{ids::Height, receipt::SetChange};

use super::History;

impl History {
    /// The changes of the validators after the block at `checkpoint` and before that at `height`.
    pub fn changes_between(&self, checkpoint: Height, height: Height) -> &[SetChange] {
        let before = &self.changes[..self.changes.partition_point(|it| it.height() < height)];
        &before[before.partition_point(|it| it.height() <= checkpoint)..]
    }
}
