//! The part of a receipt that all transactions of a block share.

use std::{collections::BTreeMap, sync::Arc};

use super::{
    Receipt, SetChange,
    changes::{self, Signatures, TrustPath},
};
use crate::{
    block::{Block, FederationLink, Header, PartHashes, Parts},
    erasure::form::ErasedForm,
    execution::Outcome,
    ids::Hash,
    merkle::Tree,
    refusal::RecordedRefusal,
    validator_set::ValidatorSet,
    vote::Certificate,
};

/// The header, the certificate, the outcomes and the Merkle tree of a block. It contains no transaction, so an
/// erasure does not change it.
#[derive(Clone, Debug)]
pub struct BlockProof {
    header: Header,
    certificate: Certificate,
    transactions: usize,
    /// By the index in the block. All other transactions are committed.
    refusals: BTreeMap<u32, RecordedRefusal>,
    tree: Tree,
}

impl BlockProof {
    /// Hashes all transactions of a decided block.
    pub fn of(block: &Block) -> Self {
        let refusals = (0..).zip(&block.outcomes).filter_map(|(index, outcome)| match outcome {
            Outcome::Committed => None,
            Outcome::Refused(refusal) => Some((index, refusal.clone())),
        });
        let leaves = block.leaves();
        Self {
            header: block.header.clone(),
            certificate: block.certificate.clone(),
            transactions: leaves.len(),
            refusals: refusals.collect(),
            tree: Tree::of(leaves),
        }
    }

    /// An estimate of its size in memory, in bytes. The tree has about twice as many hashes as leaves, and the nodes of
    /// the map are taken to be half full.
    pub fn size(&self) -> usize {
        let refusals =
            self.refusals.values().map(|refusal| 2 * size_of_val(refusal) + refusal.text.len());
        size_of::<Self>()
            + self.certificate.signatures.len() * size_of::<(u16, [u8; 64])>()
            + 2 * self.transactions * size_of::<Hash>()
            + refusals.sum::<usize>()
    }

    /// Does [`Receipt::new`] without hashing the block again.
    /// The caller passes the `transaction` that the block has at `index`, whole or erased.
    pub fn receipt_for(
        &self,
        index: u32,
        transaction: Arc<[u8]>,
        voters: &ValidatorSet,
        changes: &[SetChange],
    ) -> Option<Receipt> {
        if self.header.chain != voters.chain() || index as usize >= self.transactions {
            return None;
        }
        let refusal = self.refusals.get(&index).cloned();
        let outcome = refusal.map_or(Outcome::Committed, Outcome::Refused);
        let mut signatures = Signatures::from_certificate(&self.header, &self.certificate, voters)?;
        let TrustPath { steps, trusted } = changes::select_steps(changes, &signatures);
        let link = self.header.federation.as_ref();
        let names_voters = link.is_some_and(FederationLink::is_from_protocol_3);
        // Before protocol 3 a receipt does not list the voters, so a verifier knows only the keys of the last
        // validators that it trusts. If the validators have never changed, `trusted` is `None`, and it knows all keys.
        if !names_voters && let Some(trusted) = trusted {
            signatures = signatures.known_to(trusted);
        }
        let mut receipt = Receipt {
            chain: voters.chain(),
            transaction,
            data_hash: None,
            kept_hash: None,
            index,
            outcome,
            path: self.tree.path(index as usize),
            header: self.header.clone(),
            signatures,
            voters: names_voters.then(|| voters.encode()),
            changes: None,
        };
        // Protocol 1 has neither changes of the validators nor erasures.
        if let Some(link) = link {
            receipt.changes = Some(steps);
            receipt.kept_hash =
                PartHashes::in_block(link, &receipt.transaction, &receipt.outcome).kept;
            // The receipt of an erased transaction has the rest and the hash of the data, which give the same leaf.
            if let Some(form) = ErasedForm::read(&receipt.transaction, &receipt.outcome) {
                receipt.data_hash = Some(form.erased.data_hash);
                receipt.transaction = Parts::of(&form.text, &receipt.outcome).rest.into();
            }
        }
        Some(receipt)
    }
}
