//! Replaces a damaged block by the copy of a peer.

use cairn_ledger::{
    block::Block,
    ids::{BlockId, Height},
};

use super::TikvStore;
use crate::{StoreError, StoreReader, certified};

impl TikvStore {
    /// Stores a peer's copy of a block that is not absent. The copy is compared with the id that the stored chain
    /// names, if that is known, because a block of a branch that a recovery gave up has a certificate too.
    pub(super) fn replace_block(&self, block: &Block) -> Result<(), StoreError> {
        certified::check(block, self.blocks.genesis())?;
        let height = block.header.height;
        if self.known_id(height).is_some_and(|id| id != block.header.id()) {
            return Err(report_fork(height));
        }
        self.scrub.repair(block)
    }

    /// The id of a block according to the tip or the next block. `None` if the next block cannot be read.
    fn known_id(&self, height: Height) -> Option<BlockId> {
        let tip = self.tip();
        if height == tip.height {
            return Some(tip.block);
        }
        let next = self.header(height.next()).ok()??;
        Some(next.parent)
    }
}

/// Logs the alarm that a peer's certified block does not fit the stored chain, and returns it as an error.
pub(super) fn report_fork(height: Height) -> StoreError {
    let alarm = "two blocks of one height are certified";
    tracing::error!(target: "cairn_node::store::tikv", alarm, height = height.0, "a peer has another block than was stored here");
    StoreError::Foreign(format!("block {height}: {alarm}"))
}
