//! Lets a transaction spend what another one makes that is not decided yet: one before it in the same
//! request, or one in the mempool. A block executes both in this order.

use std::{collections::HashMap, sync::Arc};

use cairn_ledger::{
    execution::row_of,
    ids::{OutputReference, TransactionId},
    refusal::Refusal,
    rules::{self, OutputState, View},
    transaction::{Admitted, Parsed},
};

use cairn_mempool::Mempool;
use cairn_query::{Query, StoreError};

/// Checks the transactions again whose inputs are unknown to the ledger.
pub(super) fn check_after_undecided(
    query: &Query,
    mempool: &Mempool,
    admitted: &[Result<Admitted, Parsed>],
    checked: &mut [Result<(), Refusal>],
) -> Result<(), StoreError> {
    let is_unknown = |at: &usize| matches!(checked[*at], Err(Refusal::InputUnknown(_)));
    let again = (0..admitted.len()).filter(is_unknown);
    let again: Vec<(usize, &Admitted)> =
        again.filter_map(|at| Some((at, admitted[at].as_ref().ok()?))).collect();
    if again.is_empty() {
        return Ok(());
    }
    let (mut view, electorate) =
        query.view(again.iter().map(|(_, transaction)| &***transaction))?;
    let known = admitted.iter().enumerate();
    let known: HashMap<TransactionId, (usize, &Admitted)> =
        known.filter_map(|(at, it)| it.as_ref().ok().map(|it| (it.id(), (at, it)))).collect();
    for (at, transaction) in again {
        for spent in transaction.inputs().iter().filter_map(|input| input.spends) {
            let before = known.get(&spent.transaction).filter(|(before, _)| *before < at);
            match before.filter(|(before, _)| checked[*before].is_ok()) {
                Some((_, maker)) => add(&mut view, spent, maker),
                None => {
                    let maker: Option<Arc<Admitted>> = mempool.pending(&spent.transaction);
                    maker.iter().for_each(|maker| add(&mut view, spent, maker));
                }
            }
        }
        checked[at] = rules::check(&view, transaction, &electorate);
    }
    Ok(())
}

/// Adds an output to the view as if its transaction were committed.
fn add(view: &mut View, spent: OutputReference, maker: &Admitted) {
    view.transactions.insert(spent.transaction, true);
    let Some(output) = maker.outputs().get(spent.index as usize) else { return };
    if view.outputs.get(&spent) == Some(&OutputState::Unknown) {
        view.outputs.insert(spent, OutputState::Unspent(row_of(maker.asset(), output)));
    }
}
