//! Keeps the newest signature of each validator, to answer a validator that restarts and asks for
//! its own.

use std::{collections::BTreeMap, sync::Arc};

use cairn_consensus::{
    machine::{Record, SignedKind},
    message::{Message, SignedVote},
};
use cairn_ledger::{
    ids::{Height, Peer},
    vote::VoteKind,
};
use cairn_store::Store;
use parking_lot::Mutex;

/// How many of the last blocks are searched for a validator's signature. It bounds the reads for one answer. A
/// signature in an older certificate is not found, so the asking validator may sign at that height again. This node has
/// decided that height and votes there no more, so it cannot help a second signature to a quorum.
const BLOCKS_SEARCHED: u64 = 8;

/// The newest vote or proposal of each validator that has arrived here. They are kept in memory, by one chain. After a
/// restart and in a new epoch, only the journal and the certificates of the last blocks take their place.
#[derive(Clone, Debug, Default)]
pub struct NewestSignatures(Arc<Mutex<BTreeMap<Peer, Message>>>);

impl NewestSignatures {
    /// Records the signatures of a verified message.
    pub fn remember(&self, message: &Message) {
        let mut signed: Vec<_> = message.votes().into_iter().map(Message::Vote).collect();
        if let Message::Proposal(proposal) = message {
            signed.push(Message::Proposal(proposal.clone()));
        }
        let mut newest = self.0.lock();
        for message in signed {
            let Some((signer, step)) = signer_and_step(&message) else { continue };
            let previous = newest.get(&signer).and_then(signer_and_step);
            if previous.is_none_or(|(_, previous_step)| previous_step < step) {
                newest.insert(signer, message);
            }
        }
    }

    /// Records the signatures in the records of a journal.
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
    /// `index_at` gives the validator's index at an earlier height, because the index can change with the epoch.
    pub fn find(
        &self,
        validator: Peer,
        store: &dyn Store,
        index_at: &dyn Fn(Height) -> Option<Peer>,
    ) -> Option<Message> {
        let received = self.0.lock().get(&validator).cloned();
        // Only higher blocks are searched. So a precommit that arrived only in a certificate is missed if an earlier
        // signature of the same height is in memory.
        let above = received.as_ref().map_or(Height(0), Message::height);
        match find_in_last_blocks(index_at, above, store) {
            Some(precommit) => Some(Message::Vote(precommit)),
            None => received,
        }
    }
}

/// The newest precommit of a validator in the last blocks above a height, as far as they can be read.
fn find_in_last_blocks(
    index_at: &dyn Fn(Height) -> Option<Peer>,
    above: Height,
    store: &dyn Store,
) -> Option<SignedVote> {
    let tip = store.tip().height.0;
    let searched_after = above.0.max(tip.saturating_sub(BLOCKS_SEARCHED));
    // The addition saturates, because a faulty validator may have signed a vote for the height `u64::MAX`.
    for height in (searched_after.saturating_add(1)..=tip).rev() {
        let Some(block) = store.block(Height(height)).ok()? else { continue };
        // Without an index, the validator's present key was not in the set at that height.
        let Some(validator) = index_at(Height(height)) else { continue };
        // The certificate of a recovery has signatures of member keys. The asking validator finds such an answer
        // invalid, and counts it as an empty one.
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

/// A validator signs its messages in the order of these fields.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct SigningStep {
    height: Height,
    round: u32,
    kind: SignedKind,
}

/// `None` for a message that is neither a vote nor a proposal.
fn signer_and_step(message: &Message) -> Option<(Peer, SigningStep)> {
    match message {
        Message::Vote(vote) => {
            let kind = SignedKind::from(vote.kind);
            Some((vote.validator, SigningStep { height: vote.height, round: vote.round, kind }))
        }
        Message::Proposal(proposal) => {
            let height = proposal.header.height;
            let step = SigningStep { height, round: proposal.round, kind: SignedKind::Proposal };
            Some((proposal.validator, step))
        }
        Message::PolkaCertificate(_) | Message::RoundCertificate(_) | Message::Status(_) => None,
    }
}
