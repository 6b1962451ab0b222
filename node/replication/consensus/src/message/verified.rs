//! Remembers the votes whose signatures were verified, so that a vote costs one check, however often it comes: alone,
//! repeated, relayed, or in a certificate.
//!
//! Only a check adds a vote, and a remembered vote stands only for one that equals it in every byte. So each answer
//! is that of [`cairn_ledger::signature::holds`], whatever is remembered.
//!
//! In this file, a *batch* is the signatures that are verified in one call, and a vote's *step* is its height, round
//! and kind.

use std::{
    collections::VecDeque,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use cairn_ledger::{
    ids::{Height, Peer},
    planted,
    validator_set::ValidatorSet,
    vote::{Certificate, VoteKind},
};

use super::{Message, SignedVote, validation};
use crate::signers::Threshold;

/// The number of votes that are remembered of each validator: a prevote and a precommit in each of three rounds.
const VOTES_PER_VALIDATOR_MAX: usize = 6;

/// The verified votes of one set of validators. Clones share them, and no lock is held during a check.
#[derive(Clone)]
pub struct VerifiedVotes {
    set: Arc<ValidatorSet>,
    cache: Arc<Mutex<Cache>>,
}

#[derive(Default)]
struct Cache {
    /// By the index of the validator: its votes with the latest steps, the earliest step first.
    votes: Vec<VecDeque<SignedVote>>,
    checks: CheckCounts,
}

/// The work that votes have cost.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CheckCounts {
    /// The signatures that were verified.
    pub signatures: usize,
    /// The batches in which they were verified.
    pub batches: usize,
}

impl VerifiedVotes {
    /// Begins without any vote.
    pub fn new(set: Arc<ValidatorSet>) -> Self {
        let votes = vec![VecDeque::new(); set.validators().len()];
        Self { set, cache: Arc::new(Mutex::new(Cache { votes, ..Cache::default() })) }
    }

    /// The validators whose votes are valid.
    pub fn set(&self) -> &Arc<ValidatorSet> {
        &self.set
    }

    /// Does [`super::verify`], without verifying remembered votes again.
    ///
    /// # Errors
    /// Those of [`super::verify`].
    pub fn verify(&self, message: &Message, from: Peer) -> Result<(), &'static str> {
        validation::verify_with(&self.set, message, from, &|votes| self.verify_each(votes))
    }

    /// Whether each vote is valid. Those that are not remembered are verified together.
    pub fn verify_each(&self, votes: &[SignedVote]) -> Vec<bool> {
        let mut verdicts: Vec<bool> = {
            let cache = self.cache();
            votes.iter().map(|vote| cache.contains(vote)).collect()
        };
        let unknown_indexes: Vec<usize> =
            (0..votes.len()).filter(|index| !verdicts[*index]).collect();
        if unknown_indexes.is_empty() {
            return verdicts;
        }
        let unknown: Vec<SignedVote> =
            unknown_indexes.iter().map(|index| votes[*index].clone()).collect();
        let mut new_verdicts = validation::verify_each(&self.set, &unknown);
        if planted!(OneVoteProvesItsBatch) && new_verdicts.contains(&true) {
            new_verdicts.fill(true);
        }
        let mut cache = self.cache();
        cache.checks.signatures += unknown.len();
        cache.checks.batches += 1;
        for ((index, vote), is_valid) in unknown_indexes.into_iter().zip(unknown).zip(new_verdicts)
        {
            verdicts[index] = is_valid;
            if is_valid {
                cache.add(vote);
            }
        }
        verdicts
    }

    /// Whether [`Certificate::verify_by`] accepts the certificate.
    pub(crate) fn is_valid(&self, certificate: &Certificate) -> bool {
        let Certificate { height, round, block, signatures } = certificate;
        let precommit = |&(validator, signature): &(Peer, [u8; 64])| SignedVote {
            kind: VoteKind::Precommit,
            height: *height,
            round: *round,
            block: Some(*block),
            validator,
            signature,
        };
        let precommits: Vec<SignedVote> = signatures.iter().map(precommit).collect();
        let signers = precommits.iter().map(|vote| vote.validator);
        validation::check_signers(&self.set, signers, Threshold::Quorum).is_ok()
            && !self.verify_each(&precommits).contains(&false)
    }

    /// The validators that have a remembered vote that matches.
    pub(super) fn signers_of(&self, matches: impl Fn(&SignedVote) -> bool) -> Vec<Peer> {
        let cache = self.cache();
        let matching =
            cache.votes.iter().filter_map(|votes| votes.iter().rfind(|vote| matches(vote)));
        matching.map(|vote| vote.validator).collect()
    }

    /// The work that this instance and its clones have done.
    pub fn checks(&self) -> CheckCounts {
        self.cache().checks
    }

    fn cache(&self) -> MutexGuard<'_, Cache> {
        // The cache has only verified votes, also after a panic.
        self.cache.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Cache {
    fn contains(&self, vote: &SignedVote) -> bool {
        let Some(votes) = self.votes.get(usize::from(vote.validator)) else { return false };
        if planted!(RememberedVoteCoversOthers) {
            return votes.iter().any(|cached| step(cached) == step(vote));
        }
        votes.contains(vote)
    }

    fn add(&mut self, vote: SignedVote) {
        let Some(votes) = self.votes.get_mut(usize::from(vote.validator)) else { return };
        // The vote with the earliest step is dropped, not the one that arrived first. Otherwise a liar could push out
        // the current votes of a validator by sending its old ones.
        let index = votes.partition_point(|cached| step(cached) <= step(&vote));
        votes.insert(index, vote);
        if votes.len() > VOTES_PER_VALIDATOR_MAX {
            votes.pop_front();
        }
    }
}

/// The key that sorts the votes of a validator in the order in which it signs them.
fn step(vote: &SignedVote) -> (Height, u32, VoteKind) {
    (vote.height, vote.round, vote.kind)
}
