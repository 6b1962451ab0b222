//! The changes of the last blocks, whose rows may not be written yet. Reads ask the overlay first.
//! For everything that it does not contain the rows are complete, up to [`Overlay::settled`].

use std::{
    collections::{HashMap, VecDeque},
    sync::Arc,
};

use cairn_ledger::{
    block::Place,
    ids::{BlockId, Height, OutputReference, PublicKey, TransactionId},
    rules::{OutputRow, OutputState, Reads, View},
};

use crate::{
    pending::{Pending, TransactionStatus},
    rows::Rows,
};

/// Committed blocks whose rows are not all written.
#[derive(Debug)]
pub(super) struct Overlay {
    pending: Pending,
    outputs: HashMap<OutputReference, OutputRow>,
    /// The approximate size of each block in memory.
    sizes: VecDeque<usize>,
    bytes: usize,
}

/// The part of a view that the overlay knows, and the remaining rows to read from the index.
#[derive(Debug, Default)]
pub(super) struct PartialView {
    pub(super) view: View,
    /// Transactions whose status must be read from the index.
    pub(super) transactions: Vec<TransactionId>,
    /// Outputs whose state must be read from the index. No block in the overlay concerns them.
    pub(super) outputs: Vec<OutputReference>,
    /// Rows of later blocks must be ignored, because they are newer than this result.
    pub(super) settled: Height,
}

impl Overlay {
    /// Empty, with an index of this height.
    pub(super) fn new(settled: Height) -> Self {
        let (sizes, bytes) = (VecDeque::new(), 0);
        Self { pending: Pending::new(settled), outputs: HashMap::new(), sizes, bytes }
    }

    /// Adds the next block.
    pub(super) fn push(&mut self, block: BlockId, rows: Arc<Rows>) {
        self.outputs.extend(rows.created.iter().map(|made| (made.at, made.row.clone())));
        let size = size(&rows);
        self.sizes.push_back(size);
        self.bytes += size;
        self.pending.push(block, rows);
    }

    /// The blocks whose rows are to be written, the lowest first.
    pub(super) fn blocks(&self) -> impl Iterator<Item = &(BlockId, Arc<Rows>)> {
        self.pending.blocks()
    }

    /// Removes the lowest block after its rows were written.
    pub(super) fn forget_first(&mut self) {
        let Some((_, rows)) = self.pending.blocks().next() else { return };
        for made in &rows.created {
            self.outputs.remove(&made.at);
        }
        self.bytes -= self.sizes.pop_front().expect("each block has its size");
        self.pending.forget_first();
    }

    /// The height of the index.
    pub(super) fn settled(&self) -> Height {
        self.pending.indexed()
    }

    /// The approximate size in memory.
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn status(&self, id: &TransactionId) -> Option<TransactionStatus> {
        self.pending.status(id)
    }

    pub(super) fn spender(&self, at: &OutputReference) -> Option<TransactionId> {
        self.pending.spender(at)
    }

    pub(super) fn transfers(
        &self,
        asset: &TransactionId,
    ) -> impl DoubleEndedIterator<Item = Place> {
        self.pending.transfers(asset)
    }

    pub(super) fn outputs(
        &self,
        owner: &PublicKey,
    ) -> impl DoubleEndedIterator<Item = (Height, OutputReference)> {
        self.pending.outputs(owner)
    }

    /// Reads the selected rows, consistently for one height.
    pub(super) fn answer(&self, reads: &Reads) -> PartialView {
        let mut partial = PartialView { settled: self.settled(), ..PartialView::default() };
        for id in &reads.transactions {
            match self.status(id) {
                Some(TransactionStatus::Committed { .. }) => {
                    partial.view.transactions.insert(*id, true);
                }
                // It was refused in the overlay, but may have been committed earlier.
                Some(TransactionStatus::Refused { .. }) | None => partial.transactions.push(*id),
            }
        }
        for at in &reads.outputs {
            match self.output(at) {
                Some(state) => {
                    partial.view.outputs.insert(*at, state);
                }
                None => partial.outputs.push(*at),
            }
        }
        partial
    }

    fn output(&self, at: &OutputReference) -> Option<OutputState> {
        if let Some(spender) = self.spender(at) {
            return Some(OutputState::Spent(spender));
        }
        if let Some(row) = self.outputs.get(at) {
            return Some(OutputState::Unspent(row.clone()));
        }
        match self.status(&at.transaction) {
            // Its transaction is in the overlay with all outputs, and this is none of them.
            Some(TransactionStatus::Committed { .. }) => Some(OutputState::Unknown),
            Some(TransactionStatus::Refused { .. }) | None => None,
        }
    }

    /// Which of the outputs that these blocks spent were spent up to `tip`.
    pub(super) fn spent_by(
        &self,
        outputs: &[OutputReference],
        tip: Height,
    ) -> HashMap<OutputReference, bool> {
        let spent = outputs.iter().filter_map(|at| {
            let status = self.status(&self.spender(at)?)?;
            Some((*at, status.place().height <= tip))
        });
        spent.collect()
    }
}

/// The approximate size of the rows of a block in the maps above.
fn size(rows: &Rows) -> usize {
    let owners: usize = rows.created.iter().map(|made| made.row.owners.len()).sum();
    200 * (rows.committed.len() + rows.refused.len())
        + 400 * rows.created.len()
        + 160 * owners
        + 200 * rows.spenders().count()
        + 4 * rows.ends.len()
        + 256
}
