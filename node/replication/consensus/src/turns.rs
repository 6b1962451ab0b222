//! Who proposes in which round, from protocol 3 on: validators take turns, and one that keeps failing
//! is passed over for a while.
//!
//! The rule follows from the last header alone, so that a validator that has just started or joined
//! agrees with the others. Certificates could not serve, because they differ between validators. A
//! header names its proposer, so all validators before that one in the order of its height have failed.
//! Failures raise a validator's *score*. The header carries the new scores in its `extension`, and voters check them.
//!
//! Only progress depends on this rule. Validators that disagreed about it would lose rounds.

use std::{cmp::Reverse, collections::BTreeMap};

use cairn_ledger::{
    block::Header,
    ids::{Height, Peer},
    quorum::reaches_thirds,
    recovery::is_recovery,
    validator_set::ValidatorSet,
};

/// A failed turn adds this to the score. A decided block lowers its proposer's score by one, and to at most this
/// value. A validator with a greater score is passed over: it has failed again before its score was back at 0.
const FAILURE_SCORE: u8 = 8;

/// The greatest score. The header of a recovery has the text [`cairn_ledger::recovery::MARK`] in place of the scores.
/// All bytes of that text are above this limit, so no scores can be mistaken for it.
const SCORE_MAX: u8 = 4 * FAILURE_SCORE;

/// The number of scores that fit into a header. The highest are kept.
const SCORES_MAX: usize = 8;

/// The proposer of a round if no validator is passed over: the validators take turns in their order, with another
/// first proposer for each height. This is the whole rule before protocol 3.
pub(crate) fn round_robin_proposer(height: u64, round: u32, validators: usize) -> Peer {
    let count = u64::try_from(validators.max(1)).unwrap_or(u64::MAX);
    let turn = (height % count + u64::from(round) % count) % count;
    Peer::try_from(turn).expect("a chain has at most 2^16 validators")
}

/// The scores of the validators that have failed lately as proposers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Turns {
    scores: BTreeMap<Peer, u8>,
}

impl Turns {
    /// The scores that a header carries. They hold for the next block only if it has the same validators, because
    /// they name validators by index. A recovery resets them.
    pub fn from_header(header: &Header) -> Self {
        let Some(link) = &header.federation else { return Self::default() };
        if is_recovery(header) {
            return Self::default();
        }
        let (pairs, _) = link.extension.as_chunks::<2>();
        // Unused pairs have the score 0.
        let valid = pairs.iter().filter(|[_, score]| (1..=SCORE_MAX).contains(score));
        Self { scores: valid.map(|[validator, score]| (Peer::from(*validator), *score)).collect() }
    }

    /// The extension of a header: index and score of each validator, then zeros.
    pub fn encode(&self) -> [u8; 2 * SCORES_MAX] {
        let mut bytes = [0; 2 * SCORES_MAX];
        let (pairs, _) = bytes.as_chunks_mut::<2>();
        for (pair, (validator, score)) in pairs.iter_mut().zip(&self.scores) {
            *pair = [u8::try_from(*validator).expect("a chain has at most 128 validators"), *score];
        }
        bytes
    }

    /// Each validator with its score, the highest first.
    fn worst_first(&self) -> Vec<(Peer, u8)> {
        let mut scores: Vec<_> = self.scores.iter().map(|(peer, score)| (*peer, *score)).collect();
        scores.sort_by_key(|(_, score)| Reverse(*score));
        scores
    }

    /// The validators that lose their turns. Together they have less than a third of the power, so some correct
    /// validators keep their turns even if only correct ones are blamed.
    pub fn passed_over(&self, set: &ValidatorSet) -> Vec<Peer> {
        let mut passed_over = Vec::new();
        let mut power = 0;
        for (peer, _) in self.worst_first().into_iter().filter(|(_, score)| *score > FAILURE_SCORE)
        {
            let Some(validator) = set.validators().get(usize::from(peer)) else { continue };
            if !reaches_thirds(power + validator.power, set.total_power(), 1) {
                power += validator.power;
                passed_over.push(peer);
            }
        }
        passed_over
    }

    /// The proposers of a height, round by round; then the order repeats. Validators that are passed over
    /// come last. The exception is a *trial*: now and then such a validator keeps its place as the first proposer, so
    /// that it can show that it works again.
    pub fn proposers(&self, set: &ValidatorSet, height: Height) -> Vec<Peer> {
        let count = set.validators().len();
        let rounds = (0..).take(count);
        let mut order: Vec<_> =
            rounds.map(|round| round_robin_proposer(height.0, round, count)).collect();
        let first = order[0];
        // A cycle has one height for each validator, at which it is the first proposer.
        let cycle = height.0 / count as u64;
        let has_trial =
            |peer: Peer| peer == first && cycle.is_multiple_of(self.cycles_per_trial(peer));
        let mut passed_over = self.passed_over(set);
        passed_over.retain(|peer| !has_trial(*peer));
        order.sort_by_key(|peer| passed_over.contains(peer));
        order
    }

    /// A validator that is passed over keeps one of 16, 32 or 64 turns, by its score.
    fn cycles_per_trial(&self, peer: Peer) -> u64 {
        // Its score is above `FAILURE_SCORE`, so the quotient is 2, 3 or 4.
        4 << self.scores[&peer].div_ceil(FAILURE_SCORE)
    }

    /// The scores after the block of `proposer` at a height.
    #[must_use]
    pub fn after(&self, set: &ValidatorSet, height: Height, proposer: Peer) -> Self {
        let mut next = self.clone();
        for failed in self.proposers(set, height).into_iter().take_while(|peer| *peer != proposer) {
            let score = next.scores.entry(failed).or_default();
            *score = (*score + FAILURE_SCORE).min(SCORE_MAX);
        }
        if let Some(score) = next.scores.get_mut(&proposer) {
            // A validator whose block was decided works again, so it is no longer passed over.
            *score = (*score - 1).min(FAILURE_SCORE);
        }
        let positive = next.worst_first().into_iter().filter(|(_, score)| *score > 0);
        Self { scores: positive.take(SCORES_MAX).collect() }
    }
}

#[cfg(test)]
mod tests {
    use cairn_testing::chain::genesis;

    use super::*;

    fn set(powers: &[u64]) -> ValidatorSet {
        ValidatorSet::clone(genesis(powers).set())
    }

    /// Decides the heights from the first to the last of `heights`, while some validators fail. Returns the number
    /// of failed rounds.
    fn run(turns: &mut Turns, set: &ValidatorSet, heights: [u64; 2], failing: &[Peer]) -> usize {
        let decide = |height| {
            let order = turns.proposers(set, Height(height));
            let round = order.iter().position(|peer| !failing.contains(peer)).unwrap();
            *turns = turns.after(set, Height(height), order[round]);
            round
        };
        (heights[0]..=heights[1]).map(decide).sum()
    }

    #[test]
    fn whose_turn_it_is_has_an_answer_for_every_height_and_round() {
        for validators in [0, 1, 4, 128] {
            for height in [0, 1, u64::MAX] {
                for round in [0, 1, u32::MAX] {
                    let turn = round_robin_proposer(height, round, validators);
                    assert!(usize::from(turn) < validators.max(1));
                }
            }
        }
        let turns: Vec<_> = (0..5).map(|round| round_robin_proposer(7, round, 4)).collect();
        assert_eq!(turns, [3, 0, 1, 2, 3], "each has a turn");
    }

    #[test]
    fn a_proposer_that_keeps_failing_is_tried_ever_less_and_returns_with_one_block() {
        let set = set(&[1; 4]);
        let mut turns = Turns::default();
        assert_eq!(run(&mut turns, &set, [1, 4], &[2]), 1);
        assert!(turns.passed_over(&set).is_empty(), "once is no reason");
        assert_eq!(run(&mut turns, &set, [5, 8], &[2]), 1);
        assert_eq!(turns.passed_over(&set), [2]);
        assert_eq!(turns.proposers(&set, Height(10)), [3, 0, 1, 2]);
        assert_eq!(run(&mut turns, &set, [9, 1000], &[2]), 5, "at 66, 130, 258, 514 and 770");
        run(&mut turns, &set, [1001, 1026], &[]);
        assert!(turns.passed_over(&set).is_empty());
        run(&mut turns, &set, [1027, 1060], &[]);
        assert_eq!(turns, Turns::default());
    }

    #[test]
    fn less_than_a_third_of_the_power_is_passed_over() {
        #[rustfmt::skip]
        let table: [(&[u64], &[Peer], usize); 6] = [
            (&[1, 1, 1],    &[0],       0),
            (&[1; 4],       &[0, 1, 2], 1),
            (&[1; 7],       &[0, 1, 2], 2),
            (&[3, 3, 1, 1], &[2, 3],    2),
            (&[3, 3, 1, 1], &[0],       0),
            (&[1; 40],      &[0, 2, 4, 6, 8, 10, 12, 14, 16, 18], SCORES_MAX),
        ];
        for (powers, failing, expected) in table {
            let set = set(powers);
            let mut turns = Turns::default();
            run(&mut turns, &set, [1, 200], failing);
            let passed_over = turns.passed_over(&set);
            assert_eq!(passed_over.len(), expected, "{powers:?}, {failing:?}");
            assert!(passed_over.iter().all(|peer| failing.contains(peer)));
            assert_eq!(turns.proposers(&set, Height(201)).len(), powers.len(), "all have a round");
        }
    }
}
