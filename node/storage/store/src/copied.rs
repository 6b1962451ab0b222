//! The changes of blocks that another store of the same node has committed.

use std::{collections::HashMap, sync::Arc};

use cairn_ledger::{
    block::{Block, Tip},
    rules::{OutputState, Reads},
    state::Changes,
};

use crate::{StoreError, StoreReader, rows::Rows};

/// Computes what the next blocks of a store change, by their stored outcomes. It checks no signature and no rule.
///
/// # Errors
/// [`StoreError::Foreign`] when a block names another parent or state than the store leads to.
pub fn with_changes(
    store: &dyn StoreReader,
    blocks: Vec<Arc<Block>>,
) -> Result<Vec<(Arc<Block>, Changes)>, StoreError> {
    let ((mut tip, mut state), mut unspent) = (store.tip(), HashMap::new());
    let next = |block: Arc<Block>| {
        let header = &block.header;
        let foreign = |why: &str| StoreError::Foreign(format!("block {} {why}", header.height));
        if (header.parent, header.state_root) != (tip.block, tip.state_root) {
            return Err(foreign("does not follow from the blocks before it"));
        }
        let Rows { committed, created, spent, entries, .. } =
            Rows::replayed(&block).map_err(foreign)?;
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
        tip = Tip::after(header, state.root());
        let committed = committed.iter().map(|it| (it.id, it.index)).collect();
        Ok((block, Changes { committed, spent, created, entries, state: state.clone() }))
    };
    blocks.into_iter().map(next).collect()
}
