//! The changes that follow from the outcomes of a block. No vote on the block needs them, because only the next
//! header commits to the state after it.
//!
//! The state is a set of *rows*, such as one for each unspent output. Its hash is the sum of the hashes of its rows, so
//! a block adds those that it creates, and subtracts those that it spends.

use std::collections::HashSet;

use super::{Candidate, Outcome, row_of, withdrawn_output};
use crate::{
    block::Place,
    cores::Cores,
    ids::{Height, OutputReference},
    rules::{OutputRow, spent_outputs},
    state::{Changes, RowSum, StateHash},
    transaction::Parsed,
};

/// The outcomes of a block, and the rows of the state that its changes need.
#[derive(Clone, Debug, Default)]
pub struct Decisions {
    /// One outcome for each transaction, in block order.
    pub outcomes: Vec<Outcome>,
    /// The rows of the parent state that the block spends.
    pub(super) removed: Vec<(OutputReference, OutputRow)>,
    /// The outputs that the block both creates and spends. They are not hashed as unspent outputs, because adding and
    /// subtracting them would cancel out.
    pub(super) transient: HashSet<OutputReference>,
}

impl Decisions {
    /// The changes that the decided `transactions` make to the state with the hash `state`.
    ///
    /// # Panics
    /// When other transactions were decided.
    pub fn changes(
        &self,
        cores: &impl Cores,
        transactions: &[Candidate],
        state: StateHash,
    ) -> Changes {
        assert_eq!(transactions.len(), self.outcomes.len(), "these are what was decided");
        let mut changes = Changes::none(state);
        changes.committed.reserve(transactions.len());
        changes.created.reserve(transactions.len());
        changes.spent.reserve(self.removed.len() + self.transient.len());
        for (index, (candidate, outcome)) in (0..).zip(transactions.iter().zip(&self.outcomes)) {
            let (Some(transaction), Outcome::Committed) = (candidate.admitted(), outcome) else {
                continue;
            };
            let id = transaction.id();
            changes.committed.push((id, index));
            for spent in spent_outputs(transaction).chain(withdrawn_output(transaction)) {
                changes.spent.push((spent, id));
            }
            changes.entries.extend(transaction.entries());
            for (index, output) in (0..).zip(transaction.outputs()) {
                let created = OutputReference { transaction: id, index };
                changes.created.push((created, row_of(transaction.asset(), output)));
            }
        }

        // The hash of a set of rows is a sum, so each core hashes some of the rows, and the results are added up.
        let removed = cores.map(&self.removed, |_, rows| hash_rows(rows.iter()));
        let added = cores.map(&changes.created, |_, rows| {
            hash_rows(rows.iter().filter(|(output, _)| !self.transient.contains(output)))
        });
        // The hash is taken out, because `past_rows` borrows `changes` while the hash is updated.
        let mut state = std::mem::take(&mut changes.state);
        for rows in &removed {
            state.subtract(rows);
        }
        for rows in &added {
            state.merge(rows);
        }
        state.add_past_rows(|height| past_rows(cores, height, transactions, &changes));
        changes.state = state;
        changes
    }
}

fn hash_rows<'a>(rows: impl Iterator<Item = &'a (OutputReference, OutputRow)>) -> StateHash {
    let mut hash = StateHash::default();
    for (output, row) in rows {
        hash.add(output, row);
    }
    hash
}

/// The sum of the rows that the block at `height` adds, and that never change: committed ids, spenders and entries.
/// The state hash covers this *past* only from protocol 4 on. Before, `add_past_rows` does not ask for it.
fn past_rows(
    cores: &impl Cores,
    height: Height,
    transactions: &[Candidate],
    changes: &Changes,
) -> RowSum {
    let mut partial_sums = cores.map(&changes.committed, |_, committed| {
        let mut rows = RowSum::default();
        for &(id, index) in committed {
            let asset = transactions[index as usize].admitted().map(Parsed::asset);
            let has_created_asset = asset == Some(id);
            rows.add_committed(&id, Place { height, index }, has_created_asset);
        }
        rows
    });
    // The state keeps an entry of the registry as a spent output, so both are hashed alike.
    for spenders in [&changes.spent, &changes.entries] {
        partial_sums.extend(cores.map(spenders, |_, spenders| {
            let mut rows = RowSum::default();
            for (output, spender) in spenders {
                rows.add_spent(output, spender);
            }
            rows
        }));
    }
    let mut sum = RowSum::default();
    for partial_sum in &partial_sums {
        sum.merge(partial_sum);
    }
    sum
}
