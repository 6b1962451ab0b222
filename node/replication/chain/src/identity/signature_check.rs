//! Collects the answers of the peers about this validator's signatures, until a quorum has answered
//! and it may sign.

use std::{collections::BTreeSet, sync::Arc};

use cairn_consensus::{
    ValidatorIndex,
    machine::Record,
    message::{Message, SignedProposal, SignedVote},
};
use cairn_ledger::{
    ids::Peer,
    limits::VALIDATORS_MAX,
    signature::{self, Claim},
    validator_set::ValidatorSet,
    vote::{is_quorum, proposal_sign_bytes, vote_sign_bytes},
};

use crate::journal::OwnSignature;

/// Gathers the answers of peers to the question which signature of this validator is the newest.
#[derive(Debug)]
pub struct SignatureCheck {
    set: Arc<ValidatorSet>,
    me: ValidatorIndex,
    answered: BTreeSet<Peer>,
    signatures: Vec<OwnSignature>,
}

impl SignatureCheck {
    /// A check that no peer has answered yet.
    pub fn new(set: Arc<ValidatorSet>, me: ValidatorIndex) -> Self {
        Self { set, me, answered: BTreeSet::new(), signatures: Vec::new() }
    }

    /// Records the answer of a peer: the encoded newest message with this validator's signature, or no bytes.
    /// An invalid answer counts as an empty one, which its sender could have given as well.
    pub fn record_answer(&mut self, peer: Peer, answer: &[u8]) {
        self.answered.insert(peer);
        if let Some(signature) = self.verify_answer(answer) {
            self.signatures.push(signature);
        }
    }

    /// The signature in an answer, if this validator's key has made it. The index in the message is not signed, and the
    /// validator may have had another one at that height. So the index is replaced with the present one, which
    /// `signed_by` looks for.
    fn verify_answer(&self, answer: &[u8]) -> Option<OwnSignature> {
        let chain = self.set.chain();
        let me = self.me.peer();
        let (record, sign_bytes) = match Message::decode(answer, VALIDATORS_MAX).ok()? {
            Message::Vote(vote) => {
                let SignedVote { kind, height, round, block, .. } = vote;
                let sign_bytes = vote_sign_bytes(&chain, kind, height, round, block);
                (Record::Vote(SignedVote { validator: me, ..vote }), sign_bytes)
            }
            Message::Proposal(mut proposal) => {
                proposal.validator = me;
                let SignedProposal { header, round, valid_round, .. } = &*proposal;
                let sign_bytes =
                    proposal_sign_bytes(&chain, header.height, *round, *valid_round, header.id());
                (Record::Proposal(proposal), sign_bytes)
            }
            Message::PolkaCertificate(_) | Message::RoundCertificate(_) | Message::Status(_) => {
                return None;
            }
        };
        let signed = record.signed_by(me)?;
        let key = self.me.validator(&self.set).consensus_key;
        let claim = Claim { key, message: &sign_bytes, signature: signed.signature };
        if !signature::holds(&claim) {
            return None;
        }
        Some(signed.into())
    }

    /// An empty or invalid answer counts, too.
    pub fn has_answer_from(&self, peer: Peer) -> bool {
        self.answered.contains(&peer)
    }

    /// Whether the peers that have answered are a quorum together with this validator. Waiting for more peers would
    /// stop a chain that can still decide. [`crate::identity`] says which signatures can escape a quorum.
    pub fn is_complete(&self) -> bool {
        let validators = (0..).zip(self.set.validators());
        let counted =
            validators.filter(|(peer, _)| *peer == self.me.peer() || self.has_answer_from(*peer));
        let power = counted.map(|(_, validator)| validator.power).sum();
        is_quorum(power, self.set.total_power())
    }

    /// The signatures of this validator that peers have shown.
    pub fn into_signatures(self) -> Vec<OwnSignature> {
        self.signatures
    }
}
