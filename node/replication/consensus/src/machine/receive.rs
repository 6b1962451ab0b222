//! Handles the verified messages of peers: keeps them by their height, passes new ones to the voting rules, and
//! reports double signing.
//!
//! The *tip* is the last stored block. The *current* height is the one after it, the *next* height follows that, and
//! the *previous* height is that of the tip.

use cairn_ledger::{
    ids::{BlockId, Peer},
    vote::VoteKind,
};

use super::{Effect, Machine, height_messages::Added};
use crate::{
    core::{ROUNDS_AHEAD_MAX, RulesInput},
    message::{Evidence, Message, SignedVote},
    record::SigningSlot,
    signers::{Threshold, bit_set},
};

impl Machine {
    /// Handles a verified message. Messages for the height after the tip are processed, those for
    /// the following height are kept, and later ones only show that this validator is behind.
    /// Votes for the height of the tip are checked for double signing, and earlier messages are dropped.
    pub(super) fn receive(&mut self, from: Peer, message: Message, effects: &mut Vec<Effect>) {
        if let Message::Status(status) = message {
            return self.receive_status(from, status, effects);
        }
        let height = message.height();
        let tip = self.tip.height;
        if let Message::Vote(SignedVote { validator, .. }) = &message {
            let last_height = self.last_vote_heights.entry(*validator).or_default();
            *last_height = height.max(*last_height);
        }
        if height == tip.next() {
            self.receive_for_current_height(message, effects);
        } else if height == tip.next().next() {
            self.receive_for_next_height(&message, effects);
        } else if height == tip {
            self.receive_for_previous_height(&message, effects);
        } else if height > tip {
            // This validator is behind. The sender sees that in the status, and answers with its own status, which
            // starts the catching up.
            self.send_status_once(from, effects);
        }
    }

    fn receive_for_current_height(&mut self, message: Message, effects: &mut Vec<Effect>) {
        // The votes in a certificate are handled like single ones. The voting rules get each new vote, and the first
        // one that conflicts with it.
        for vote in message.votes() {
            let added = self.current.add_vote(&vote, self.accepted_round_max());
            if self.check_for_double_signing(added, effects) {
                self.feed_vote(vote, effects);
            }
        }
        if self.is_sufficient_certificate(&message) {
            self.current.keep_certificate(&message);
        }
        if let Some(block) = prevoted_block(&message) {
            self.reexamine_if_polka(block, effects);
        }
        match message {
            Message::Proposal(proposal) if !self.is_in_turn(&proposal) => (),
            Message::Proposal(proposal) => {
                let added = self.current.add_proposal(&proposal, self.accepted_round_max());
                if self.check_for_double_signing(added, effects) {
                    self.feed_proposal(*proposal, effects);
                }
            }
            // Certificates are also passed on as a whole: one may contain the other vote of a
            // validator that signed twice, or belong to a later round than the single votes.
            Message::PolkaCertificate(certificate) => {
                self.feed(RulesInput::PolkaCertificate(certificate), effects);
            }
            Message::RoundCertificate(certificate) => {
                self.feed(RulesInput::RoundCertificate(certificate), effects);
            }
            Message::Vote(_) | Message::Status(_) => (),
        }
        self.begin_height_if_others_have(effects);
    }

    fn receive_for_next_height(&mut self, message: &Message, effects: &mut Vec<Effect>) {
        for vote in message.votes() {
            let added = self.next.add_vote(&vote, ROUNDS_AHEAD_MAX);
            self.check_for_double_signing(added, effects);
        }
        if let Message::Proposal(proposal) = message {
            self.keep_early_proposal(proposal, effects);
        }
        if self.is_sufficient_certificate(message) {
            self.next.keep_certificate(message);
        }
    }

    /// The height is decided, so the votes in the message are only checked for double signing. Those of a later round
    /// than was seen are ignored, so that invented rounds cannot displace the real ones.
    fn receive_for_previous_height(&mut self, message: &Message, effects: &mut Vec<Effect>) {
        let last_round = self.previous.rounds().keys().next_back().copied().unwrap_or(0);
        for vote in message.votes() {
            let added = self.previous.add_vote(&vote, last_round);
            self.check_for_double_signing(added, effects);
        }
    }

    /// The highest round of the current height for which messages are accepted.
    fn accepted_round_max(&self) -> u32 {
        self.round().unwrap_or(0).saturating_add(ROUNDS_AHEAD_MAX)
    }

    /// Stores evidence if the added message is the first to contradict an earlier one.
    ///
    /// Returns whether the voting rules need the message: it is new, or it is that evidence. They get no
    /// duplicates, because they would write each to the journal.
    pub(super) fn check_for_double_signing(
        &mut self,
        added: Added,
        effects: &mut Vec<Effect>,
    ) -> bool {
        let evidence = match added {
            Added::New => return true,
            Added::Ignored => return false,
            Added::Conflict(evidence) => evidence,
        };
        let slot = match &evidence {
            Evidence::Votes(votes) => SigningSlot::from_vote(&votes.0),
            Evidence::Proposals(proposals) => SigningSlot::from_proposal(&proposals.0),
        };
        let is_first = self.double_signings.insert(slot);
        if is_first {
            effects.push(Effect::Evidence(evidence));
        }
        is_first
    }

    /// Whether the message is a certificate whose signers have enough power. It is checked before the certificate is
    /// kept, because only the one with the highest round is kept: a liar could otherwise displace it with any round
    /// number.
    fn is_sufficient_certificate(&self, message: &Message) -> bool {
        match message {
            Message::PolkaCertificate(certificate) => {
                self.has_power(bit_set(certificate.signers()), Threshold::Quorum)
            }
            Message::RoundCertificate(certificate) => {
                self.has_power(bit_set(certificate.signers()), certificate.kind.threshold())
            }
            Message::Proposal(_) | Message::Vote(_) | Message::Status(_) => false,
        }
    }
}

/// The block of a prevote or of a polka.
fn prevoted_block(message: &Message) -> Option<BlockId> {
    match message {
        Message::Vote(vote) if vote.kind == VoteKind::Prevote => vote.block,
        Message::PolkaCertificate(certificate) => Some(certificate.block),
        _ => None,
    }
}
