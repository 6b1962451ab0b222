//! The messages of one height: kept to send them again to peers that miss them, and to detect double
//! signing.
//!
//! [`HeightMessages`] keeps a bounded number of rounds, and of each round one vote of each kind for each validator, and
//! up to two proposals.

use std::collections::BTreeMap;

use cairn_ledger::{
    ids::{Height, Peer},
    vote::VoteKind,
};

use crate::{
    message::{
        Evidence, Message, PolkaCertificate, RoundCertificate, STATUS_ROUNDS_MAX, SeenVotes,
        SignedProposal, SignedVote,
    },
    signers::bit_set,
};

/// The maximum number of rounds that are kept; the oldest are dropped. It is greater than the
/// number of future rounds of the voting rules and the number of rounds in a status.
const ROUNDS_KEPT_MAX: usize = 32;

/// The `round_max` for messages of this validator and of its journal. Only the rounds that peers choose need a limit.
pub(super) const ANY_ROUND: u32 = u32::MAX;

/// Two proposals are enough to prove double signing.
const PROPOSALS_MAX: usize = 2;

/// The result of adding a message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Added {
    New,
    /// The message is a duplicate, or there is no room for it.
    Ignored,
    /// The signer has signed another message of the same kind for this height and round before.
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
    pub(crate) round_certificate: Option<RoundCertificate>,
}

impl HeightMessages {
    pub(crate) fn new(height: Height) -> Self {
        Self { height, rounds: BTreeMap::new(), polka: None, round_certificate: None }
    }

    pub(crate) fn rounds(&self) -> &BTreeMap<u32, RoundMessages> {
        &self.rounds
    }

    /// Adds a vote. Rounds above `round_max` are ignored, because the sender can choose any number.
    pub(crate) fn add_vote(&mut self, vote: &SignedVote, round_max: u32) -> Added {
        debug_assert_eq!(vote.height, self.height);
        let Some(round) = self.open_round(vote.round, round_max) else { return Added::Ignored };
        let votes = match vote.kind {
            VoteKind::Prevote => &mut round.prevotes,
            VoteKind::Precommit => &mut round.precommits,
        };
        match votes.get(&vote.validator) {
            None => {
                votes.insert(vote.validator, vote.clone());
                Added::New
            }
            Some(first) if first.block == vote.block => Added::Ignored,
            Some(first) => {
                Added::Conflict(Evidence::Votes(Box::new((first.clone(), vote.clone()))))
            }
        }
    }

    /// Adds a proposal, unless its round is above `round_max`.
    pub(crate) fn add_proposal(&mut self, proposal: &SignedProposal, round_max: u32) -> Added {
        debug_assert_eq!(proposal.header.height, self.height);
        let Some(round) = self.open_round(proposal.round, round_max) else { return Added::Ignored };
        let is_duplicate = |kept: &SignedProposal| {
            kept.header == proposal.header && kept.valid_round == proposal.valid_round
        };
        if round.proposals.iter().any(is_duplicate) || round.proposals.len() >= PROPOSALS_MAX {
            return Added::Ignored;
        }
        round.proposals.push(proposal.clone());
        match &round.proposals[..] {
            [first, second] => {
                Added::Conflict(Evidence::Proposals(Box::new((first.clone(), second.clone()))))
            }
            _ => Added::New,
        }
    }

    /// The messages of a round, for which the oldest round makes room if necessary. `None` if the round is above
    /// `round_max`, or too old to get room.
    fn open_round(&mut self, round: u32, round_max: u32) -> Option<&mut RoundMessages> {
        let needs_room = self.rounds.len() >= ROUNDS_KEPT_MAX && !self.rounds.contains_key(&round);
        let is_oldest = self.rounds.keys().next().is_some_and(|oldest| round < *oldest);
        if round > round_max || (needs_room && is_oldest) {
            return None;
        }
        if needs_room {
            self.rounds.pop_first();
        }
        Some(self.rounds.entry(round).or_default())
    }

    /// Keeps the newest certificate of each kind, to send it to other peers. Other messages are ignored.
    pub(crate) fn keep_certificate(&mut self, message: &Message) {
        match message {
            Message::PolkaCertificate(new)
                if self.polka.as_ref().is_none_or(|kept| kept.round < new.round) =>
            {
                self.polka = Some(new.clone());
            }
            Message::RoundCertificate(new)
                if self.round_certificate.as_ref().is_none_or(|kept| kept.round < new.round) =>
            {
                self.round_certificate = Some(new.clone());
            }
            // The message is no certificate, or no newer than the one that is kept.
            _ => (),
        }
    }

    /// The bit set of the validators that signed a kept proposal or vote, or the round certificate. They have begun
    /// this height, and an idle validator joins them once they have more than a third of the power.
    pub(crate) fn signers(&self) -> u128 {
        let mut signers = 0;
        for round in self.rounds.values() {
            signers |= bit_set(round.prevotes.keys().chain(round.precommits.keys()).copied());
            signers |= bit_set(round.proposals.iter().map(|proposal| proposal.validator));
        }
        // The votes of a certificate are in `rounds` too, unless their round is too far ahead. Then only a round
        // certificate can lead the voting rules to that round, so `polka` is not counted.
        if let Some(certificate) = &self.round_certificate {
            signers |= bit_set(certificate.signers());
        }
        signers
    }

    /// The part of a status about this height.
    pub(crate) fn seen(&self) -> Vec<SeenVotes> {
        let older_rounds = self.rounds.len().saturating_sub(STATUS_ROUNDS_MAX);
        let latest = self.rounds.iter().skip(older_rounds);
        latest.map(|(round, messages)| messages.seen(*round)).collect()
    }
}

impl RoundMessages {
    fn seen(&self, round: u32) -> SeenVotes {
        SeenVotes {
            round,
            proposal: !self.proposals.is_empty(),
            prevotes: bit_set(self.prevotes.keys().copied()),
            precommits: bit_set(self.precommits.keys().copied()),
        }
    }
}
