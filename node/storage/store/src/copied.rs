//! Computes the [`Changes`] of blocks without executing them, so that a store can commit blocks that another store of
//! the same node has committed already. `past.rs` explains the *past* that protocol 4 adds to the hash of the state.

use std::{collections::HashMap, sync::Arc};

use cairn_ledger::{
    block::{Block, Tip},
    ids::OutputReference,
    rules::{OutputState, Reads},
    state::{Changes, StateHash},
};

use crate::{BlockWithChanges, Store, StoreError, TipAndState, rows::Rows};

/// Computes what the next blocks of a store change, by their stored outcomes. It checks no signature and no rule.
/// Before protocol 4 the result ends with the first block that may be an upgrade, because the hash of the state may get
/// its past after that block. If the first block is the first of protocol 4, this call sets the past in the store.
///
/// # Errors
/// [`StoreError::Foreign`] when a block names another parent or state than the store leads to.
pub fn derive_changes(
    store: &dyn Store,
    mut blocks: Vec<Arc<Block>>,
) -> Result<Vec<BlockWithChanges>, StoreError> {
    let TipAndState { tip, state } = store.tip_and_state();
    let is_before_protocol_4 = state.blocks().is_none();
    if is_before_protocol_4 {
        // The first header of protocol 4 has the root of the same state with its past. Any other difference is refused
        // by `PendingState::apply`.
        if let Some(first) = blocks.first()
            && first.header.state_root != tip.state_root
        {
            let with_past = store.state_with_past()?;
            if with_past.root() == first.header.state_root {
                store.set_past(with_past)?;
            }
        }
        // Each upgrade changes the federation, so any block that changes it may be the upgrade to protocol 4.
        if let Some(upgrade) = blocks.iter().position(|block| block.header.changes_federation()) {
            blocks.truncate(upgrade + 1);
        }
    }
    // They are read again, because `set_past` changes the hash of the state.
    let TipAndState { tip, state } = store.tip_and_state();
    let mut pending = PendingState { store, tip, state, outputs: HashMap::new() };
    let mut derived = Vec::with_capacity(blocks.len());
    for block in blocks {
        let changes = pending.apply(&block)?;
        derived.push(BlockWithChanges { block, changes });
    }
    Ok(derived)
}

/// The state of a store after blocks that it has not committed yet.
struct PendingState<'a> {
    store: &'a dyn Store,
    tip: Tip,
    state: StateHash,
    /// The outputs that these blocks have created and not spent, and those that the current block spends.
    outputs: HashMap<OutputReference, OutputState>,
}

impl PendingState<'_> {
    /// Adds the next block, and returns its changes.
    fn apply(&mut self, block: &Block) -> Result<Changes, StoreError> {
        let header = &block.header;
        let foreign = |why: &str| StoreError::Foreign(format!("block {} {why}", header.height));
        if header.parent != self.tip.block || header.state_root != self.tip.state_root {
            return Err(foreign("does not follow from the blocks before it"));
        }
        let rows = Rows::from_block(block).map_err(foreign)?;
        self.state.add_past_rows(|_| rows.sum());
        let Rows { committed, created, spent, entries, .. } = rows;

        let created: Vec<_> = created.into_iter().map(|output| (output.at, output.row)).collect();
        for (at, row) in &created {
            self.state.add(at, row);
            self.outputs.insert(*at, OutputState::Unspent(row.clone()));
        }

        let stored = spent.iter().map(|(at, _)| *at).filter(|at| !self.outputs.contains_key(at));
        let reads = Reads { transactions: Vec::new(), outputs: stored.collect() };
        self.outputs.extend(self.store.view(&reads)?.outputs);
        for (at, _) in &spent {
            let Some(OutputState::Unspent(row)) = self.outputs.remove(at) else {
                return Err(foreign("spends an output that the store lacks"));
            };
            self.state.remove(at, &row);
        }

        self.state.end_block(header.id());
        self.tip = Tip::after(header, self.state.root());
        let committed =
            committed.iter().map(|transaction| (transaction.id, transaction.index)).collect();
        Ok(Changes { committed, spent, created, entries, state: self.state.clone() })
    }
}
