//! The end of a hold without a reference has that of the hold, and such a refund has that of its payment. That earlier
//! transaction is its *origin*, and is on the same shard.

use std::{collections::HashMap, iter::successors};

use cairn_client::{Client, Parsed, TransactionId};

use super::{blocks::transactions, rows::Metadata};
use crate::rejection::Rejection;

/// A refund of a capture needs two. Only refunds of refunds need more.
const ORIGINS_MAX: usize = 4;

type Read = HashMap<TransactionId, Parsed>;

/// Whether it needs no origin. An erased transaction may have had a reference, so it takes no other.
pub(crate) fn has_own_reference(transaction: &Parsed) -> bool {
    let own = Metadata::opened(transaction, None);
    own.reference.is_some() || own.is_sealed || transaction.mark().is_some()
}

/// Adds the origins of these transactions, which `read` has, and the origins of those.
pub(super) fn read_all(
    shard: &Client,
    mut ids: Vec<TransactionId>,
    read: &mut Read,
) -> Result<(), Rejection> {
    for _ in 0..ORIGINS_MAX {
        let wanted = ids.iter().filter_map(|id| Some(candidate(&read[id])?.0));
        let missing = Vec::from_iter(wanted.filter(|id| !read.contains_key(id)));
        if !missing.is_empty() {
            read.extend(transactions(shard, &missing)?);
        }
        ids = ids.iter().filter_map(|id| Some(origin(&read[id], read)?.id())).collect();
    }
    Ok(())
}

/// The origin of a transaction, the origin of that, and so on up to one with a reference. It is empty if none has one.
pub(super) fn chain(transaction: &Parsed, read: &Read) -> Vec<TransactionId> {
    let all = successors(origin(transaction, read), |it| origin(it, read));
    let mut all = Vec::from_iter(all.take(ORIGINS_MAX));
    if !all.last().is_some_and(|last| has_own_reference(last)) {
        all.clear();
    }
    all.iter().map(|it| it.id()).collect()
}

fn origin<'a>(transaction: &Parsed, read: &'a Read) -> Option<&'a Parsed> {
    let (id, output) = candidate(transaction)?;
    let found = read.get(&id)?;
    let is_hold = |index: u32| {
        found.terms().is_some_and(|terms| terms.escrow.iter().any(|it| it.output == index))
    };
    output.is_none_or(is_hold).then_some(found)
}

/// The payment that it refunds, or else the only output that it spends, which may be a hold.
fn candidate(transaction: &Parsed) -> Option<(TransactionId, Option<u32>)> {
    if has_own_reference(transaction) {
        return None;
    }
    if let Some(refund) = transaction.register_terms().and_then(|terms| terms.repays) {
        return Some((refund.payment, None));
    }
    let [only] = transaction.inputs() else { return None };
    only.spends.map(|spent| (spent.transaction, Some(spent.index)))
}
