//! Extends the hash of the state when protocol 4 begins. From then on it also covers the *past*: the sum over the rows
//! that never change, and the tree over all blocks. Each later block adds to both.
//!
//! A hash of the state has its past exactly if `StateHash::blocks` is `Some`.

use cairn_ledger::{
    digest::Frontier,
    ids::Height,
    state::{RowSum, StateHash},
};

use crate::{
    SnapshotPart, Store, StoreError, TipAndState,
    chunk::{ChunkReader, refused},
    rows::{ParsedBlock, Rows},
    snapshot_parts,
};

/// Adds the past to the hash of a store's state, unless it has one. It reads all rows. Nothing may be committed
/// meanwhile.
///
/// # Errors
/// [`StoreError::Unreachable`] while the [`crate::BlockTree`] lacks blocks that the store has pruned.
/// [`StoreError::Foreign`] if a transaction or a chunk that the store returns cannot be decoded.
pub fn add_past(store: &dyn Store) -> Result<(), StoreError> {
    if store.tip_and_state().state.blocks().is_some() {
        Ok(())
    } else {
        store.set_past(store.state_with_past()?)
    }
}

/// The hash that [`add_past`] gives the store.
pub(crate) fn compute_state_with_past(
    store: &(impl Store + ?Sized),
) -> Result<StateHash, StoreError> {
    let TipAndState { tip, state } = store.tip_and_state();
    let tree = store.block_tree();
    // A snapshot has all rows, also those of pruned blocks. A store without snapshots reads its blocks instead. At
    // height 0 there is nothing to read either way.
    let snapshots = match store.snapshots() {
        Some(snapshots) if tip.height > Height(0) => snapshots,
        _ => {
            let read = |height| {
                let block = store.block_to_follow(Height(height))?;
                let rows = Rows::from_block(&block).map_err(refused)?;
                Ok(ParsedBlock { header: block.header.clone(), rows })
            };
            return from_blocks(&state, (1..=tip.height.0).map(read));
        }
    };
    tree.catch_up(store)?;
    let blocks = tree.frontier(tip.height)?;
    let mut reader = ChunkReader::default();
    for part in snapshot_parts(snapshots, tip.height) {
        if let SnapshotPart::Chunk(chunk) = part? {
            reader.read(&chunk).map_err(refused)?;
        } else {
            reader.end_partition()?;
        }
    }
    Ok(state.with_past(reader.rows, blocks))
}

/// The state after all blocks of a chain, with the past that follows from them.
pub(crate) fn from_blocks(
    state: &StateHash,
    blocks: impl Iterator<Item = Result<ParsedBlock, StoreError>>,
) -> Result<StateHash, StoreError> {
    let mut sum = RowSum::default();
    let mut frontier = Frontier::default();
    for block in blocks {
        let ParsedBlock { header, rows } = block?;
        sum.merge(&rows.sum());
        frontier.push(header.id());
    }
    Ok(state.without_past().with_past(sum, frontier))
}
