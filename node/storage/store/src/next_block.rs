//! A block that is being committed, and what every store asserts of it.

use std::sync::Arc;

use cairn_ledger::{
    block::{Block, Tip},
    state::Changes,
};

use crate::{Rows, index::EncodedRows};

/// The arguments of [`crate::StoreWriter::commit`].
#[derive(Clone, Copy)]
pub(crate) struct NextBlock<'a> {
    pub(crate) block: &'a Arc<Block>,
    pub(crate) changes: &'a Changes,
}

impl NextBlock<'_> {
    /// Computes and encodes the rows that the block adds to an index.
    pub(crate) fn encode_rows(&self) -> EncodedRows {
        EncodedRows::encode(&Rows::from_changes(self.block, self.changes))
    }
}

/// Panics unless the block follows the tip, and can be decoded again. Callers verify a block from outside first.
pub(crate) fn assert_follows(tip: &Tip, block: &Block) {
    let header = &block.header;
    assert_eq!(header.height, tip.height.next(), "blocks are committed in height order");
    assert_eq!(header.parent, tip.block, "a block names the one before it");
    assert_eq!(header.chain, tip.chain, "a block belongs to the chain of the store");
    assert!(block.certificate.is_for(header), "a block is stored with its own certificate");
    assert_eq!(block.body.len(), header.transactions as usize, "the header counts the body");
    assert_eq!(block.body.len(), block.outcomes.len(), "each transaction has one outcome");
}
