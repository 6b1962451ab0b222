//! Remembers the votes whose signatures were verified, so that a vote costs one check, however often it comes: alone,
//! repeated, relayed, or in a certificate.
//!
//! Only a check adds a vote, and a remembered vote stands only for one that equals it in every byte. So each answer
//! is that of [`cairn_ledger::signature::holds`], whatever is remembered.

use std::{
    collections::VecDeque,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use cairn_ledger::{
    ids::Peer,
    planted,
    validator_set::ValidatorSet,
    vote::{Certificate, VoteKind},
};

use super::{Message, SignedVote, validation};

/// The number of votes that are remembered of each validator: those of three rounds or heights.
const VOTES_EACH_MAX: usize = 6;

/// The verified votes of one set of validators. Clones share them, and no lock is held during a check.
#[derive(Clone)]
pub struct VerifiedVotes {
    set: Arc<ValidatorSet>,
    memory: Arc<Mutex<Memory>>,
}

#[derive(Default)]
struct Memory {
    /// The votes of each validator with the latest steps, in their order.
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
        Self { set, memory: Arc::new(Mutex::new(Memory { votes, ..Memory::default() })) }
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
            let memory = self.memory();
            votes.iter().map(|vote| memory.has(vote)).collect()
        };
        let places: Vec<usize> = (0..votes.len()).filter(|at| !verdicts[*at]).collect();
        if places.is_empty() {
            return verdicts;
        }
        let unknown: Vec<SignedVote> = places.iter().map(|at| votes[*at].clone()).collect();
        let mut checked = validation::verify_each(&self.set, &unknown);
        if planted!(OneVoteProvesItsBatch) && checked.contains(&true) {
            checked.fill(true);
        }
        let mut memory = self.memory();
        memory.checks.signatures += unknown.len();
        memory.checks.batches += 1;
        for ((at, vote), is_valid) in places.into_iter().zip(unknown).zip(checked) {
            verdicts[at] = is_valid;
            if is_valid {
                memory.add(vote);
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
        validation::holds_more_than(&self.set, 2, signers).is_ok()
            && !self.verify_each(&precommits).contains(&false)
    }

    /// The validators of which a remembered vote passes a test.
    pub(super) fn signers(&self, test: impl Fn(&SignedVote) -> bool) -> Vec<Peer> {
        let memory = self.memory();
        let passing = memory.votes.iter().filter_map(|votes| votes.iter().rfind(|it| test(it)));
        passing.map(|vote| vote.validator).collect()
    }

    /// The checks so far.
    pub fn checks(&self) -> CheckCounts {
        self.memory().checks
    }

    fn memory(&self) -> MutexGuard<'_, Memory> {
        // It has only verified votes, also after a panic.
        self.memory.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Memory {
    fn has(&self, vote: &SignedVote) -> bool {
        let Some(votes) = self.votes.get(usize::from(vote.validator)) else { return false };
        if planted!(RememberedVoteCoversOthers) {
            let slot = |it: &SignedVote| (it.height, it.round, it.kind);
            return votes.iter().any(|known| slot(known) == slot(vote));
        }
        votes.contains(vote)
    }

    fn add(&mut self, vote: SignedVote) {
        let Some(votes) = self.votes.get_mut(usize::from(vote.validator)) else { return };
        // By their steps, because a liar can send old votes of others at any time.
        let step = |it: &SignedVote| (it.height, it.round, it.kind);
        let at = votes.partition_point(|known| step(known) <= step(&vote));
        votes.insert(at, vote);
        if votes.len() > VOTES_EACH_MAX {
            votes.pop_front();
        }
    }
}
