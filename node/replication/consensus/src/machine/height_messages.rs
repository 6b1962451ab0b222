//! The messages of one height: kept to send them again to peers that miss them, and to detect double
//! signing.

use std::collections::BTreeMap;

use cairn_ledger::{ids::Height, vote::VoteKind};

use crate::message::{
    Evidence, PolkaCertificate, RoundCertificate, STATUS_ROUNDS_MAX, SeenVotes, SignedProposal,
    SignedVote,
};
use cairn_ledger::ids::Peer;

/// The maximum number of rounds that are kept; the oldest are dropped. It is greater than the
/// number of future rounds of the voting rules and the number of rounds in a status.
const ROUNDS_KEPT_MAX: usize = 32;

/// Two proposals are enough to prove double signing.
const PROPOSALS_MAX: usize = 2;

/// The result of adding a message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Added {
    /// It is new.
    New,
    /// It is a duplicate.
    Known,
    /// Its signer signed something else for the same slot before.
    Conflict(Evidence),
}

/// The messages of one round.
#[derive(Debug, Default)]
pub(crate) struct RoundMessages {
    pub(crate) proposals: Vec<SignedProposal>,
    pub(crate) prevotes: BTreeMap<Peer, SignedVote>,
    pub(crate) precommits: BTreeMap<Peer, SignedVote>,
}

/// The messages of one height.
#[derive(Debug)]
pub(crate) struct HeightMessages {
    height: Height,
    rounds: BTreeMap<u32, RoundMessages>,
    /// The latest certificate of prevotes for a block.
    pub(crate) polka: Option<PolkaCertificate>,
    /// The latest certificate that allows validators to enter a round.
    pub(crate) entry: Option<RoundCertificate>,
}

impl HeightMessages {
    pub(crate) fn new(height: Height) -> Self {
        Self { height, rounds: BTreeMap::new(), polka: None, entry: None }
    }

    pub(crate) fn rounds(&self) -> &BTreeMap<u32, RoundMessages> {
        &self.rounds
    }

    /// Adds a vote. Rounds above `newest` are ignored, because the sender can choose any number.
    pub(crate) fn vote(&mut self, vote: &SignedVote, newest: u32) -> Added {
        debug_assert_eq!(vote.height, self.height);
        let Some(round) = self.round(vote.round, newest) else { return Added::Known };
        let votes = match vote.kind {
            VoteKind::Prevote => &mut round.prevotes,
            VoteKind::Precommit => &mut round.precommits,
        };
        match votes.get(&vote.validator) {
            None => {
                votes.insert(vote.validator, vote.clone());
                Added::New
            }
            Some(first) if first.block == vote.block => Added::Known,
            Some(first) => {
                Added::Conflict(Evidence::Votes(Box::new((first.clone(), vote.clone()))))
            }
        }
    }

    /// Adds a proposal, with the same limit.
    pub(crate) fn proposal(&mut self, proposal: &SignedProposal, newest: u32) -> Added {
        debug_assert_eq!(proposal.header.height, self.height);
        let Some(round) = self.round(proposal.round, newest) else { return Added::Known };
        let same = |known: &SignedProposal| {
            known.header == proposal.header && known.valid_round == proposal.valid_round
        };
        if round.proposals.iter().any(same) || round.proposals.len() >= PROPOSALS_MAX {
            return Added::Known;
        }
        round.proposals.push(proposal.clone());
        match &round.proposals[..] {
            [first, second] => {
                Added::Conflict(Evidence::Proposals(Box::new((first.clone(), second.clone()))))
            }
            _ => Added::New,
        }
    }

    fn round(&mut self, round: u32, newest: u32) -> Option<&mut RoundMessages> {
        let full = self.rounds.len() >= ROUNDS_KEPT_MAX && !self.rounds.contains_key(&round);
        let oldest = self.rounds.keys().next().copied();
        if round > newest || (full && oldest.is_some_and(|oldest| round < oldest)) {
            return None;
        }
        if full {
            self.rounds.pop_first();
        }
        Some(self.rounds.entry(round).or_default())
    }

    /// The validators that signed any message of this height.
    pub(crate) fn signers(&self) -> u128 {
        let mut signers = 0;
        for round in self.rounds.values() {
            let SeenVotes { prevotes, precommits, .. } = round.seen(0);
            signers |= prevotes | precommits;
            signers |= bits(round.proposals.iter().map(|proposal| proposal.validator));
        }
        let entry = self.entry.iter().flat_map(|entry| &entry.signatures);
        signers | bits(entry.map(|signed| signed.validator))
    }

    /// The part of a status about this height.
    pub(crate) fn seen(&self) -> Vec<SeenVotes> {
        let newest = self.rounds.len().saturating_sub(STATUS_ROUNDS_MAX);
        self.rounds.iter().skip(newest).map(|(round, heard)| heard.seen(*round)).collect()
    }
}

impl RoundMessages {
    fn seen(&self, round: u32) -> SeenVotes {
        SeenVotes {
            round,
            proposal: !self.proposals.is_empty(),
            prevotes: bits(self.prevotes.keys().copied()),
            precommits: bits(self.precommits.keys().copied()),
        }
    }
}

/// A bit set with one bit per validator. Indexes are below 128.
pub(crate) fn bits(validators: impl Iterator<Item = Peer>) -> u128 {
    validators.fold(0, |bits, validator| bits | bit(validator))
}

/// The bit of a validator; 0 for an invalid index.
pub(crate) fn bit(validator: Peer) -> u128 {
    1_u128.checked_shl(u32::from(validator)).unwrap_or(0)
}
