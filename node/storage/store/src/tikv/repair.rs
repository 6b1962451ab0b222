//! Replaces a damaged block by the copy of a peer.

use cairn_ledger::{
    block::{Block, Header},
    ids::{BlockId, Height},
};

use super::TikvStore;
use crate::{StoreError, StoreReader, certified};

impl TikvStore {
    /// Stores a peer's copy of a block that is not absent. The copy is compared with the stored chain, because a block
    /// of a branch that a recovery gave up has a certificate too.
    pub(super) fn replace_block(&self, block: &Block) -> Result<(), StoreError> {
        certified::check(block, self.blocks.genesis())?;
        let header = &block.header;
        // The id covers the parent, so a known id decides alone.
        // If neither neighbour can be read, only the certificate proves the copy.
        let fits = match self.known_id(header.height)? {
            Some(id) => id == header.id(),
            None => self.parent_id(header.height)?.is_none_or(|id| id == header.parent),
        };
        if !fits {
            return Err(report_fork(header.height));
        }
        self.mover.move_through(header.height)?;
        self.scrub.repair(block)
    }

    /// The id of the block before a height, if that block can be read.
    pub(super) fn parent_id(&self, height: Height) -> Result<Option<BlockId>, StoreError> {
        let parent = self.readable_header(Height(height.0.saturating_sub(1)))?;
        Ok(parent.map(|parent| parent.id()))
    }

    /// The id of a block according to the tip or the next block. `None` if the next block cannot be read.
    fn known_id(&self, height: Height) -> Result<Option<BlockId>, StoreError> {
        let tip = self.tip();
        if height == tip.height {
            return Ok(Some(tip.block));
        }
        Ok(self.readable_header(height.next())?.map(|next| next.parent))
    }

    /// `None` for a block that is absent, pruned or damaged. Fails while TiKV is unreachable, because the block may
    /// be intact.
    fn readable_header(&self, height: Height) -> Result<Option<Header>, StoreError> {
        if self.absent_heights().contains(&height) {
            return Ok(None);
        }
        match self.header(height) {
            Ok(header) => Ok(header),
            Err(error @ StoreError::Unreachable(_)) => Err(error),
            Err(_) => Ok(None),
        }
    }
}

/// Logs the alarm that a peer's certified block does not fit the stored chain, and returns it as an error.
pub(super) fn report_fork(height: Height) -> StoreError {
    let alarm = "two blocks of one height are certified";
    tracing::error!(target: "cairn_node::store::tikv", alarm, height = height.0, "a peer has another block than was stored here");
    StoreError::Foreign(format!("block {height}: {alarm}"))
}
