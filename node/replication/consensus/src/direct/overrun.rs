//! What a proposer does if its selection takes more [steps](cairn_ledger::work) than a block may.
//!
//! Only execution shows the steps of a batch, because they depend on the state. So the proposer executes at most three
//! times: in the order of the log, then *in turns*, and then the part of that order that fits. In turns, each origin
//! gets one batch before any gets another, and the most expensive origin comes last. The batches that do not fit wait
//! for the next block.

use std::collections::HashMap;

use cairn_ledger::{ids::Peer, limits::BATCH_STEPS_MAX};

use crate::direct::BatchId;

/// A batch of a selection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Selected {
    pub(crate) id: BatchId,
    pub(crate) origin: Peer,
    pub(crate) transactions: usize,
}

/// The batches for the next attempt.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Reduced {
    pub(crate) batches: Vec<Selected>,
    /// The batch that did not fit, if it alone takes more than [`BATCH_STEPS_MAX`]. The pool drops it.
    pub(crate) oversized: Option<Selected>,
}

/// A batch whose execution has begun.
#[derive(Clone, Copy)]
struct Executed {
    batch: Selected,
    steps: usize,
}

/// The place of a batch among those that take turns. The fields are in the order in which they are compared.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    /// Whether the batch comes after those of all other origins.
    is_deferred: bool,
    /// The number of earlier batches of its origin.
    turn: usize,
    /// The distance of its origin from the first one. It wraps around, so lower indexes follow the highest one.
    place_in_turn: Peer,
}

/// Chooses the batches for the next attempt. `steps` has the steps of each transaction, up to and including the one
/// that did not fit. With `first`, the origins take turns from that one on. Without it, the order stays, and is cut
/// before the batch that did not fit.
pub(crate) fn reduce(batches: &[Selected], steps: &[usize], first: Option<Peer>) -> Reduced {
    let executed = sum_steps_by_batch(batches, steps);
    let overrunning = *executed.last().expect("a batch has taken the steps");
    let oversized =
        if overrunning.steps > BATCH_STEPS_MAX { Some(overrunning.batch) } else { None };
    let (fitting, rest) = batches.split_at(executed.len() - 1);
    let Some(first) = first else { return Reduced { batches: fitting.to_vec(), oversized } };
    // The batches of an origin keep their order, so those behind an oversized one wait for another block.
    let oversized_origin = oversized.map(|batch| batch.origin);
    let rest = rest.iter().filter(|batch| Some(batch.origin) != oversized_origin);
    let mut order = interleave(fitting.iter().chain(rest), first, most_expensive_origin(&executed));
    if order.starts_with(&batches[..executed.len()]) {
        // The turns have changed nothing, so the same batch would exceed the limit again.
        order.truncate(fitting.len());
    }
    Reduced { batches: order, oversized }
}

/// The batches up to the one whose transaction did not fit.
fn sum_steps_by_batch(batches: &[Selected], mut steps: &[usize]) -> Vec<Executed> {
    let mut executed = Vec::new();
    for batch in batches {
        let (of_batch, later) = steps.split_at(batch.transactions.min(steps.len()));
        executed.push(Executed { batch: *batch, steps: of_batch.iter().sum() });
        steps = later;
        if steps.is_empty() {
            break;
        }
    }
    executed
}

fn most_expensive_origin(executed: &[Executed]) -> Option<Peer> {
    let steps_of = |origin: &Peer| -> usize {
        let of_origin = executed.iter().filter(|entry| entry.batch.origin == *origin);
        of_origin.map(|entry| entry.steps).sum()
    };
    executed.iter().map(|entry| entry.batch.origin).max_by_key(steps_of)
}

/// Orders batches in turns: one of each origin after the other, from the origin `first` on. The batches of the origin
/// `deferred` follow all others. The origin `first` begins even if it is deferred, so that each origin gets into the
/// blocks that it proposes.
fn interleave<'b>(
    batches: impl Iterator<Item = &'b Selected>,
    first: Peer,
    deferred: Option<Peer>,
) -> Vec<Selected> {
    let mut turns = HashMap::<Peer, usize>::new();
    let mut ranked = Vec::new();
    for batch in batches {
        let turn = turns.entry(batch.origin).or_default();
        let begins_block = batch.origin == first && *turn == 0;
        let rank = Rank {
            is_deferred: Some(batch.origin) == deferred && !begins_block,
            turn: *turn,
            place_in_turn: batch.origin.wrapping_sub(first),
        };
        ranked.push((rank, *batch));
        *turn += 1;
    }
    ranked.sort_by_key(|(rank, _)| *rank);
    ranked.into_iter().map(|(_, batch)| batch).collect()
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
