//! Adds decided blocks to an index without executing them, and computes the state after them.

use std::path::Path;

use cairn_ledger::{
    block::Header,
    ids::{BlockId, ChainId, Height},
    state::StateHash,
};

use super::{EncodedRows, Index, summaries::index_memory};
use crate::{Rows, StoreError, files::corrupt};

/// Where the replayed blocks come from.
#[derive(Clone, Copy)]
pub(crate) struct BlockOrigin<'a> {
    pub(crate) chain: ChainId,
    /// The path that errors name.
    pub(crate) path: &'a Path,
}

impl BlockOrigin<'_> {
    pub(crate) fn diverged(self, height: Height, what: &str) -> StoreError {
        corrupt(self.path, 0, format!("STATE_DIVERGED: block {height} {what}"))
    }
}

impl Index {
    /// Adds the next block, if it names the block and the state before it, and advances `state`. For the first block
    /// of protocol 4, `with_past` extends the state before it by its *past*: the unchanging rows and the tree over all
    /// blocks.
    pub(crate) fn replay(
        &self,
        origin: BlockOrigin<'_>,
        header: &Header,
        rows: &Rows,
        state: &mut StateHash,
        with_past: impl FnOnce(&StateHash) -> Option<StateHash>,
    ) -> Result<(), StoreError> {
        let BlockOrigin { chain, .. } = origin;
        let height = header.height;
        // The first block names the chain id as its parent.
        let parent = if height == Height(1) {
            BlockId(chain.0)
        } else {
            self.progress(|progress| progress.block)
        };
        if header.parent != parent || header.chain != chain {
            return Err(origin.diverged(height, "does not follow from the block before it"));
        }
        // The roots may differ only at the first block of protocol 4, whose header has the root of the same state with
        // its past.
        if header.state_root != state.root() {
            let extended = if state.blocks().is_none() { with_past(state) } else { None };
            let Some(extended) = extended.filter(|extended| extended.root() == header.state_root)
            else {
                return Err(
                    origin.diverged(height, "is built upon another state than its blocks lead to")
                );
            };
            *state = extended;
        }
        // No thread of the index runs yet, and each spent output is looked up in all runs.
        self.load_summaries(index_memory())?;
        // The block is added first, because it may spend its own outputs, which `apply_to_state` looks up.
        self.push(header, EncodedRows::encode(rows), None);
        if !self.apply_to_state(state, rows)? {
            return Err(origin.diverged(height, "spends what is not there"));
        }
        state.end_block(header.id());
        self.update(|progress| progress.state = Some(state.clone()));
        Ok(())
    }
}
