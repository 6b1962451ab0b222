//! The changes of blocks that another store of the same node has committed.

use std::{collections::HashMap, sync::Arc};

use cairn_ledger::{
    block::{Block, Tip},
    rules::{OutputState, Reads},
    state::Changes,
};

use crate::{BlockWithChanges, Store, StoreError, TipAndState, rows::Rows};

/// Computes what the next blocks of a store change, by their stored outcomes. It checks no signature and no rule.
/// Before protocol 4 it ends with a block that may be an upgrade.
///
/// # Errors
/// [`StoreError::Foreign`] when a block names another parent or state than the store leads to.
pub fn derive_changes(
    store: &dyn Store,
    mut blocks: Vec<Arc<Block>>,
) -> Result<Vec<BlockWithChanges>, StoreError> {
    let TipAndState { tip, state } = store.tip_and_state();
    let lacks_past = state.blocks().is_none();
    if let Some(first) =
        blocks.first().filter(|it| lacks_past && it.header.state_root != tip.state_root)
    {
        let state = store.state_with_past()?;
        if state.root() == first.header.state_root {
            store.set_past(state)?;
        }
    }
    // An upgrade changes the federation.
    let upgrade = blocks.iter().position(|it| lacks_past && it.header.changes_federation());
    blocks.truncate(upgrade.map_or(usize::MAX, |at| at + 1));
    let TipAndState { mut tip, mut state } = store.tip_and_state();
    let mut unspent = HashMap::new();
    let next = |block: Arc<Block>| {
        let header = &block.header;
        let foreign = |why: &str| StoreError::Foreign(format!("block {} {why}", header.height));
        if (header.parent, header.state_root) != (tip.block, tip.state_root) {
            return Err(foreign("does not follow from the blocks before it"));
        }
        let rows = Rows::from_block(&block).map_err(foreign)?;
        state.add_past_rows(|_| rows.sum());
        let Rows { committed, created, spent, entries, .. } = rows;
        let created: Vec<_> = created.into_iter().map(|it| (it.at, it.row)).collect();
        for (at, row) in &created {
            state.add(at, row);
            unspent.insert(*at, OutputState::Unspent(row.clone()));
        }
        let outputs = spent.iter().map(|it| it.0).filter(|at| !unspent.contains_key(at)).collect();
        unspent.extend(store.view(&Reads { transactions: Vec::new(), outputs })?.outputs);
        for (at, _) in &spent {
            let Some(OutputState::Unspent(row)) = unspent.remove(at) else {
                return Err(foreign("spends an output that the store lacks"));
            };
            state.remove(at, &row);
        }
        state.end_block(header.id());
        tip = Tip::after(header, state.root());
        let committed = committed.iter().map(|it| (it.id, it.index)).collect();
        let changes = Changes { committed, spent, created, entries, state: state.clone() };
        Ok(BlockWithChanges { block, changes })
    };
    blocks.into_iter().map(next).collect()
}
