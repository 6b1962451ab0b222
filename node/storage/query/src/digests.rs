//! Digests, and the proofs that a block or an earlier digest lies under one.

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
        let Some(block) = self.whole_block(height)?.filter(|_| state.blocks().is_some()) else {
            return Ok(At { height, found: None });
        };
        if block.header.federation.as_ref().is_some_and(|it| it.changed > history.tip().changed()) {
            return Err(StoreError::Unreachable("the validators are changing".to_owned()));
        }
        let path = self.tree_path(inclusion(height.0 - 1, height.0))?;
        let changes = history.changes_between(checkpoint, height);
        let found = digest_file(&block, &state, &path, history.at(height), changes);
        Ok(At { height, found: found.map(|it| format!("{it:#}\n")) })
    }

    /// The roots of nodes of the tree over the stored blocks.
    pub fn tree_path(&self, nodes: Vec<Range<u64>>) -> Result<Vec<Hash>, StoreError> {
        let tree = self.store.block_tree();
        tree.follow(&*self.store)?;
        tree.path(nodes)
    }
}
