//! Digests, and the proofs that a block or an earlier digest lies under one.
//!
//! A *digest* is a certified root of the Merkle tree over all blocks up to a height. It exists from protocol 4 on.

use std::ops::Range;

use cairn_ledger::{
    digest::inclusion,
    ids::{Hash, Height},
    receipt::digest_file,
};
use cairn_store::TipAndState;

use super::{At, Query, StoreError};

impl Query {
    /// The certified digest of all blocks, for a trust file with a checkpoint at this height. `None` until a block of
    /// protocol 4 was executed here.
    pub fn digest(&self, checkpoint: Height) -> Result<At<Option<String>>, StoreError> {
        let TipAndState { tip, state } = self.store.tip_and_state();
        let height = tip.height;
        let history = self.history();
        let Some(block) = self.whole_block(height)? else { return Ok(At { height, found: None }) };
        if state.blocks().is_none() {
            return Ok(At { height, found: None });
        }
        // The history is replaced a moment after a block that changes the federation is stored. Until then it lacks
        // that change.
        let federation = block.header.federation.as_ref();
        let is_history_behind =
            federation.is_some_and(|link| link.changed > history.tip().changed());
        if is_history_behind {
            return Err(StoreError::Unreachable("the validators are changing".to_owned()));
        }
        let path = self.tree_path(inclusion(height.0 - 1, height.0))?;
        let changes = history.changes_between(checkpoint, height);
        let file = digest_file(&block, &state, &path, history.at(height), changes);
        Ok(At { height, found: file.map(|json| format!("{json:#}\n")) })
    }

    /// The hashes of these nodes of the Merkle tree over the stored blocks. A node is the range of its leaves.
    pub fn tree_path(&self, nodes: Vec<Range<u64>>) -> Result<Vec<Hash>, StoreError> {
        let tree = self.store.block_tree();
        tree.follow(&*self.store)?;
        tree.path(nodes)
    }
}
