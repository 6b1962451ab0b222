//! Keeps the newest signature of each validator, to answer a validator that restarts and asks for
//! its own.

use std::{collections::BTreeMap, sync::Arc};

use cairn_ledger::{ids::Height, vote::VoteKind};
use parking_lot::Mutex;

use cairn_consensus::{
    machine::{Record, SignedKind},
    message::{Message, SignedVote},
};
use cairn_mesh::Peer;
use cairn_store::Store;

/// How many of the last blocks are searched for a validator's signature. One that signed none of them has
/// to catch up before it can sign, and its older signatures are at decided heights.
const BLOCKS_SEARCHED: u64 = 8;

/// The newest vote or proposal of each validator that has come here. In memory: after a restart it is
/// filled from the journal, and for what that lacks there are the certificates of the last blocks.
#[derive(Clone, Debug, Default)]
pub struct NewestSignatures(Arc<Mutex<BTreeMap<Peer, Message>>>);

impl NewestSignatures {
    /// Takes in a message whose signatures hold.
    pub fn remember(&self, message: &Message) {
        let mut signed: Vec<_> = message.votes().into_iter().map(Message::Vote).collect();
        if let Message::Proposal(proposal) = message {
            signed.push(Message::Proposal(proposal.clone()));
        }
        let mut newest = self.0.lock();
        for message in signed {
            let Some((signer, place)) = place_of(&message) else { continue };
            let known = newest.get(&signer).and_then(place_of);
            if known.is_none_or(|(_, known)| known < place) {
                newest.insert(signer, message);
            }
        }
    }

    /// Takes in what the journal holds of other validators' messages.
    pub fn remember_journal(&self, records: &[Record]) {
        for record in records {
            match record {
                Record::Vote(vote) => self.remember(&Message::Vote(vote.clone())),
                Record::Proposal(proposal) => self.remember(&Message::Proposal(proposal.clone())),
                Record::PolkaCertificate(certificate) => {
                    self.remember(&Message::PolkaCertificate(certificate.clone()));
                }
                Record::ProposedValue { .. } | Record::TimeoutElapsed { .. } => {}
            }
        }
    }

    /// The newest vote or proposal of a validator, here or in the certificates of the last blocks.
    /// `index_at` gives its index at earlier heights.
    pub fn of(
        &self,
        validator: Peer,
        store: &dyn Store,
        index_at: &dyn Fn(Height) -> Option<Peer>,
    ) -> Option<Message> {
        let heard = self.0.lock().get(&validator).cloned();
        let above = heard.as_ref().map_or(Height(0), Message::height);
        in_last_blocks(index_at, above, store).map(Message::Vote).or(heard)
    }
}

/// The newest precommit of a validator in the last blocks above a height, as far as they can be read.
fn in_last_blocks(
    index_at: &dyn Fn(Height) -> Option<Peer>,
    above: Height,
    store: &dyn Store,
) -> Option<SignedVote> {
    let tip = store.tip().height.0;
    let first = above.0.max(tip.saturating_sub(BLOCKS_SEARCHED));
    for height in (first + 1..=tip).rev() {
        let Some(block) = store.block(Height(height)).ok()? else { continue };
        let Some(validator) = index_at(Height(height)) else { continue };
        let certificate = &block.certificate;
        let signed = certificate.signatures.iter().find(|(signer, _)| *signer == validator);
        if let Some((_, signature)) = signed {
            return Some(SignedVote {
                kind: VoteKind::Precommit,
                height: certificate.height,
                round: certificate.round,
                block: Some(certificate.block),
                validator,
                signature: *signature,
            });
        }
    }
    None
}

/// Who signed a vote or a proposal, and its place in the order in which a validator signs.
fn place_of(message: &Message) -> Option<(Peer, (Height, u32, SignedKind))> {
    match message {
        Message::Vote(vote) => {
            Some((vote.validator, (vote.height, vote.round, SignedKind::from(vote.kind))))
        }
        Message::Proposal(proposal) => {
            let place = (proposal.header.height, proposal.round, SignedKind::Proposal);
            Some((proposal.validator, place))
        }
        Message::PolkaCertificate(_) | Message::RoundCertificate(_) | Message::Status(_) => None,
    }
}
