//! Receipts, with the changes of the validators that lead to their blocks.

use cairn_ledger::{
    block::Block,
    ids::Height,
    receipt::{Receipt, SetChange},
};

use super::History;

impl History {
    /// The receipt of the transaction at `index` of a block, for a verifier that begins at the genesis.
    pub fn receipt(&self, block: &Block, index: u32) -> Option<Receipt> {
        self.receipt_from(Height(0), block, index)
    }

    /// The same for a verifier that begins with the validators after the block at `checkpoint`.
    pub fn receipt_from(&self, checkpoint: Height, block: &Block, index: u32) -> Option<Receipt> {
        let height = block.header.height;
        Receipt::after(block, index, self.at(height), self.changes_between(checkpoint, height))
    }

    /// The changes of the validators after the block at `checkpoint` and before that at `height`.
    pub fn changes_between(&self, checkpoint: Height, height: Height) -> &[SetChange] {
        let before = &self.changes[..self.changes.partition_point(|it| it.height() < height)];
        &before[before.partition_point(|it| it.height() <= checkpoint)..]
    }
}
