//! What a proposer does if its selection takes more [steps](cairn_ledger::work) than a block may.
//!
//! Only execution shows the steps of a batch, because they depend on the state. So the proposer executes at most three
//! times: in the order of the log, then in turns with the most expensive origin last, and then the part of that order
//! that fits. The other batches wait for the next block.

use cairn_ledger::{ids::Peer, limits::BATCH_STEPS_MAX};

use crate::direct::BatchId;

/// A batch of a selection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Selected {
    pub(crate) id: BatchId,
    pub(crate) origin: Peer,
    pub(crate) transactions: usize,
}

/// The next attempt.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Reduced {
    pub(crate) batches: Vec<Selected>,
    /// A batch with more steps than its origin may give it. It is never proposed here.
    pub(crate) oversized: Option<Selected>,
}

/// `steps` has those of each transaction, up to the one that did not fit. With `first`, the origins take turns from that
/// one on; without it the order stays.
pub(crate) fn reduce(batches: &[Selected], steps: &[usize], first: Option<Peer>) -> Reduced {
    let mut rest = steps;
    let mut executed = Vec::new();
    for batch in batches {
        let (own, later) = rest.split_at(batch.transactions.min(rest.len()));
        executed.push((*batch, own.iter().sum::<usize>()));
        rest = later;
        if rest.is_empty() {
            break;
        }
    }
    let (last, of_last) = *executed.last().expect("a batch has taken the steps");
    let oversized = (of_last > BATCH_STEPS_MAX).then_some(last);
    let fitting = &batches[..executed.len() - 1];
    let Some(first) = first else { return Reduced { batches: fitting.to_vec(), oversized } };
    let steps_of = |origin: &Peer| -> usize {
        executed.iter().filter(|(it, _)| it.origin == *origin).map(|(_, steps)| steps).sum()
    };
    let expensive = executed.iter().map(|(it, _)| it.origin).max_by_key(steps_of);
    let later = batches[fitting.len()..].iter();
    let later = later.filter(|it| oversized.is_none_or(|of| of.origin != it.origin));
    let mut order = in_turns(fitting.iter().chain(later), first, expensive);
    if order.starts_with(&batches[..executed.len()]) {
        order.truncate(fitting.len());
    }
    Reduced { batches: order, oversized }
}

/// One batch of each origin after the other. The origin `first` begins even if it is `last`, so that each origin gets
/// into the blocks that it proposes.
fn in_turns<'b>(
    batches: impl Iterator<Item = &'b Selected>,
    first: Peer,
    last: Option<Peer>,
) -> Vec<Selected> {
    let mut counts = std::collections::HashMap::<Peer, usize>::new();
    let mut placed = Vec::new();
    for batch in batches {
        let turn = counts.entry(batch.origin).or_default();
        let within_turn = batch.origin.wrapping_sub(first);
        let waits = Some(batch.origin) == last && (*turn, within_turn) != (0, 0);
        placed.push(((waits, *turn, within_turn), *batch));
        *turn += 1;
    }
    placed.sort_by_key(|(place, _)| *place);
    placed.into_iter().map(|(_, batch)| batch).collect()
}

#[cfg(test)]
mod tests {
    use cairn_ledger::ids::Hash;

    use super::*;

    /// Each digit is a batch of that origin with one transaction. The proposer is origin 1.
    #[test]
    fn cheap_origins_pass_an_expensive_one() {
        #[rustfmt::skip]
        let table: [(_, &[usize], _, _, _, _); _] = [
            // selection, millions of steps, in turns, next attempt, oversized
            ("33330", &[4, 4, 4, 1], true,  "03333", false, "the expensive origin comes last"),
            ("03333", &[0, 4, 4, 4, 1], false, "0333", false, "and is cut"),
            ("3333",  &[4, 4, 4, 1], true,  "333",   false, "one origin is cut at once"),
            ("11110", &[4, 4, 4, 1], true,  "10111", false, "the proposer keeps one batch in front"),
            ("00223", &[3, 3, 4, 3], true,  "30022", false, "the others take turns"),
            ("3302",  &[13],         true,  "20",    true,  "an oversized batch holds up only its origin"),
            ("3",     &[13],         true,  "",      true,  "nothing is left"),
        ];
        for (origins, millions, in_turns, expected, is_oversized, why) in table {
            let batch = |(at, digit): (u8, u8)| Selected {
                id: BatchId(Hash([at; 32])),
                origin: (digit - b'0').into(),
                transactions: 1,
            };
            let batches = Vec::from_iter((0..).zip(origins.bytes()).map(batch));
            let steps = Vec::from_iter(millions.iter().map(|it| it * 1_000_000));
            let reduced = reduce(&batches, &steps, in_turns.then_some(1));
            let order = String::from_iter(reduced.batches.iter().map(|it| it.origin.to_string()));
            assert_eq!((&*order, reduced.oversized.is_some()), (expected, is_oversized), "{why}");
        }
    }
}
