//! The state in memory, which reads see and commits change.

use std::sync::Arc;

use cairn_ledger::{
    block::{Block, Header, Place, Tip},
    ids::{OutputReference, TransactionId},
    rules::OutputState,
    state::{Changes, StateHash},
};

use super::{index::Index, outputs::Outputs, snapshot::End};
use crate::{
    StoreError,
    pending::{Pending, TransactionStatus},
    pool,
    rows::Rows,
};

/// The state after the last block. It changes only by complete blocks.
#[derive(Debug)]
pub(super) struct State {
    pub(super) tip: Tip,
    /// The header of the last block; `None` before the first block.
    pub(super) header: Option<Header>,
    pub(super) hash: StateHash,
    pub(super) outputs: Outputs,
    pub(super) pending: Pending,
}

impl State {
    pub(super) fn end(&self) -> End {
        let (height, block) = (self.tip.height, self.tip.block);
        End { height, block, state: self.hash.clone(), header: self.header.clone() }
    }

    pub(super) fn apply(&mut self, block: &Block, rows: Rows, changes: &Changes) {
        self.tip = Tip::after(&block.header, changes.state.root());
        self.header = Some(block.header.clone());
        self.hash = changes.state.clone();
        let Self { tip, outputs, pending, .. } = self;
        let push = || {
            // Behind a gap, the rows are read together with those of the blocks in it.
            if pending.end().next() == tip.height {
                pending.push(tip.block, Arc::new(rows));
            }
        };
        pool::join(block.body.len(), push, || outputs.apply(changes));
    }

    /// Whether the rows of all blocks are in the index, or pending.
    pub(super) fn is_indexed(&self) -> bool {
        self.pending.end() >= self.tip.height
    }

    /// The error of reads that need the index while it is incomplete.
    pub(super) fn unindexed(&self) -> Option<StoreError> {
        let (has, all) = (self.pending.end(), self.tip.height);
        let why = format!("the query index is being rebuilt, it has {has} of {all} blocks");
        (!self.is_indexed()).then_some(StoreError::Unreachable(why))
    }

    /// The status of a transaction. Committed has precedence over refused.
    pub(super) fn status(
        &self,
        index: &Index,
        id: &TransactionId,
    ) -> Result<Option<TransactionStatus>, StoreError> {
        match self.pending.status(id) {
            Some(status @ TransactionStatus::Committed { .. }) => Ok(Some(status)),
            later => match index.status(id)? {
                Some(status @ TransactionStatus::Committed { .. }) => Ok(Some(status)),
                earlier => Ok(later.or(earlier)),
            },
        }
    }

    pub(super) fn output(
        &self,
        index: &Index,
        at: &OutputReference,
    ) -> Result<OutputState, StoreError> {
        if let Some(row) = self.outputs.get(at) {
            return Ok(OutputState::Unspent(row));
        }
        let spender = match self.pending.spender(at) {
            Some(spender) => Some(spender),
            None => index.spender(at)?,
        };
        Ok(spender.map_or(OutputState::Unknown, OutputState::Spent))
    }

    /// The place of the CREATE transaction of an asset.
    pub(super) fn creation(
        &self,
        index: &Index,
        asset: &TransactionId,
    ) -> Result<Option<Place>, StoreError> {
        match self.status(index, asset)? {
            Some(TransactionStatus::Committed { place, created: true }) => Ok(Some(place)),
            _ => Ok(None),
        }
    }
}
