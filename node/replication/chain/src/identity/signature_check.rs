//! Collects the answers of the peers about this validator's signatures, until a quorum has answered
//! and it may sign.

use std::{collections::BTreeSet, sync::Arc};

use cairn_ledger::{
    limits::VALIDATORS_MAX,
    signature::{self, Claim},
    validator_set::ValidatorSet,
    vote::{is_quorum, proposal_sign_bytes, vote_sign_bytes},
};

use crate::journal::OwnSignature;
use cairn_consensus::{
    ValidatorIndex,
    machine::Record,
    message::{Message, SignedProposal, SignedVote},
};
use cairn_mesh::Peer;

/// Gathers the answers of peers to the question which signature of this validator is the newest.
#[derive(Debug)]
pub struct SignatureCheck {
    set: Arc<ValidatorSet>,
    me: ValidatorIndex,
    answered: BTreeSet<Peer>,
    signatures: Vec<OwnSignature>,
}

impl SignatureCheck {
    /// No peer has answered yet.
    pub fn new(set: Arc<ValidatorSet>, me: ValidatorIndex) -> Self {
        Self { set, me, answered: BTreeSet::new(), signatures: Vec::new() }
    }

    /// A peer's answer: the binary form of the newest message with this validator's signature, or nothing.
    /// An answer that does not hold counts as nothing: its sender could have said that as well.
    pub fn answered(&mut self, peer: Peer, answer: &[u8]) {
        self.answered.insert(peer);
        self.signatures.extend(self.own_signature(answer));
    }

    /// Only the key proves that a signature is this validator's: its index may be another one at the
    /// height of the message.
    fn own_signature(&self, answer: &[u8]) -> Option<OwnSignature> {
        let chain = self.set.chain();
        let me = self.me.peer();
        let (record, message) = match Message::decode(answer, VALIDATORS_MAX).ok()? {
            Message::Vote(vote) => {
                let SignedVote { kind, height, round, block, .. } = vote;
                let message = vote_sign_bytes(&chain, kind, height, round, block);
                (Record::Vote(SignedVote { validator: me, ..vote }), message)
            }
            Message::Proposal(mut proposal) => {
                proposal.validator = me;
                let SignedProposal { header, round, valid_round, .. } = &*proposal;
                let height = header.height;
                let block = header.id();
                let message = proposal_sign_bytes(&chain, height, *round, *valid_round, block);
                (Record::Proposal(proposal), message)
            }
            _ => return None,
        };
        let signed = record.signed_by(me)?;
        let key = self.me.validator(&self.set).consensus_key;
        let claim = Claim { key, message: &message, signature: signed.signature };
        signature::holds(&claim).then(|| signed.into())
    }

    /// Whether that peer has answered.
    pub fn has_answer_of(&self, peer: Peer) -> bool {
        self.answered.contains(&peer)
    }

    /// Whether those that answered are a quorum together with this validator.
    pub fn is_complete(&self) -> bool {
        let validators = (0..).zip(self.set.validators());
        let counted =
            validators.filter(|(peer, _)| *peer == self.me.peer() || self.has_answer_of(*peer));
        let power = counted.map(|(_, validator)| validator.power).sum();
        is_quorum(power, self.set.total_power())
    }

    /// The signatures of this validator that peers have shown.
    pub fn into_signatures(self) -> Vec<OwnSignature> {
        self.signatures
    }
}
