//! A receipt: an offline proof that a transaction was decided. It contains the transaction, its
//! Merkle path, the block's header and the certificate.
//!
//! This module creates receipts. The crate `cairn-verifier`, which does not depend on this one,
//! verifies them with nothing but a trust file.
//!
//! The file is JSON (`docs/reference/receipt.md` specifies it byte for byte):
//!
//! | field | content |
//! |---|---|
//! | `format` | the version of the header: 1, 2 or 3 |
//! | `chain_id` | the id of the chain, hexadecimal; it names the genesis to verify against |
//! | `transaction` | the transaction as it was received, byte for byte |
//! | `encoding` | how `transaction` is written: `text`, or `hex` for bytes that are not UTF-8 |
//! | `data_hash` | of an erased transaction: the hash of its data, for which `transaction` has null |
//! | `kept_hash` | format 3: the hash of what an erasure keeps, if it keeps anything |
//! | `index` | the position of the transaction in the block, from 0 |
//! | `outcome` | `"committed"`, or `{"refused": {"number": …, "text": …}}` |
//! | `path` | the sibling hashes from the leaf to the root, hexadecimal |
//! | `header` | the block's header in its signed layout ([`Header::encode`]), hexadecimal |
//! | `certificate` | `round`, and `signatures` in the order of the validators: `validator` (name) and `signature` |
//! | `voters` | format 3: the validators that voted on the block |
//! | `changes` | from format 2 on: the [`SetChange`]s that a verifier cannot skip |
//!
//! The verifier trusts no field. The signatures prove the header, the header contains the root over
//! all transactions with their outcomes, and the path leads from this transaction to that root.

mod changes;
mod digest;
mod proof;

use std::sync::Arc;

use self::changes::{Signatures, Step};
use crate::{
    block::{Block, Header},
    execution::Outcome,
    ids::{ChainId, Hash},
    validator_set::ValidatorSet,
};

pub use changes::SetChange;
pub use digest::digest_file;
pub use proof::BlockProof;

#[doc(hidden)]
pub use crate::superseded::certified_digest;

/// A receipt for one transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Receipt {
    chain: ChainId,
    transaction: Arc<[u8]>,
    data_hash: Option<Hash>,
    kept_hash: Option<Hash>,
    index: u32,
    outcome: Outcome,
    path: Vec<Hash>,
    header: Header,
    signatures: Signatures,
    /// [`ValidatorSet::encode`] of the voters; `None` before protocol 3.
    voters: Option<Vec<u8>>,
    /// `None` in protocol 1.
    changes: Option<Vec<Step>>,
}

impl Receipt {
    /// The receipt of the transaction at `index` of a decided block, on which `voters` have voted. `changes` are all
    /// that lead to the voters from the genesis, or from a checkpoint; the receipt has those that a verifier needs.
    ///
    /// `None` when the block has no such transaction or belongs to another chain.
    pub fn new(
        block: &Block,
        index: u32,
        voters: &ValidatorSet,
        changes: &[SetChange],
    ) -> Option<Self> {
        let transaction = Arc::clone(block.body.get(index as usize)?);
        BlockProof::of(block).receipt_for(index, transaction, voters, changes)
    }
    /// The receipt file: indented JSON that ends in a newline.
    pub fn to_json(&self) -> String {
        let file = file::ReceiptFile::from(self);
        serde_json::to_string_pretty(&file).expect("these fields always serialise") + "\n"
    }
}

/// The receipt file. The module documentation describes its fields.
mod file {
    use super::{ChainId, Hash, Outcome, Signatures, Step};
    use crate::refusal::RecordedRefusal;

    #[derive(serde::Serialize)]
    pub(super) struct ReceiptFile<'a> {
        format: u16,
        chain_id: ChainId,
        transaction: String,
        encoding: EncodingField,
        #[serde(skip_serializing_if = "Option::is_none")]
        data_hash: Option<Hash>,
        #[serde(skip_serializing_if = "Option::is_none")]
        kept_hash: Option<Hash>,
        index: u32,
        outcome: OutcomeField<'a>,
        path: &'a [Hash],
        header: String,
        certificate: CertificateField<'a>,
        #[serde(skip_serializing_if = "Option::is_none")]
        voters: Option<String>,
        #[serde(skip_serializing_if = "Option::is_none")]
        changes: Option<Vec<ChangeField<'a>>>,
    }

    #[derive(serde::Serialize)]
    pub(super) struct ChangeField<'a> {
        header: String,
        certificate: CertificateField<'a>,
        validators: String,
        rest: Hash,
    }

    #[derive(serde::Serialize)]
    #[serde(rename_all = "lowercase")]
    enum EncodingField {
        Text,
        Hex,
    }

    #[derive(serde::Serialize)]
    #[serde(rename_all = "lowercase")]
    enum OutcomeField<'a> {
        Committed,
        Refused { number: u16, text: &'a str },
    }

    #[derive(serde::Serialize)]
    pub(super) struct CertificateField<'a> {
        round: u32,
        signatures: Vec<SignatureField<'a>>,
    }

    #[derive(serde::Serialize)]
    struct SignatureField<'a> {
        validator: &'a str,
        signature: String,
    }

    impl<'a> From<&'a super::Receipt> for ReceiptFile<'a> {
        fn from(receipt: &'a super::Receipt) -> Self {
            let (encoding, transaction) = match std::str::from_utf8(&receipt.transaction) {
                Ok(text) => (EncodingField::Text, text.to_owned()),
                Err(_) => (EncodingField::Hex, hex::encode(&receipt.transaction)),
            };
            let outcome = match &receipt.outcome {
                Outcome::Committed => OutcomeField::Committed,
                Outcome::Refused(RecordedRefusal { number, text }) => {
                    OutcomeField::Refused { number: *number, text }
                }
            };
            let changes = receipt
                .changes
                .as_ref()
                .map(|changes| changes.iter().map(ChangeField::from).collect());
            Self {
                format: 1 + u16::from(changes.is_some()) + u16::from(receipt.voters.is_some()),
                chain_id: receipt.chain,
                transaction,
                encoding,
                data_hash: receipt.data_hash,
                kept_hash: receipt.kept_hash,
                index: receipt.index,
                outcome,
                path: &receipt.path,
                header: hex::encode(receipt.header.encode()),
                certificate: CertificateField::of(&receipt.signatures),
                voters: receipt.voters.as_ref().map(hex::encode),
                changes,
            }
        }
    }

    impl<'a> CertificateField<'a> {
        pub(super) fn of(Signatures { round, signers }: &'a Signatures) -> Self {
            let signatures = signers.iter().map(|signer| SignatureField {
                validator: &signer.name,
                signature: hex::encode(signer.signature),
            });
            Self { round: *round, signatures: signatures.collect() }
        }
    }

    impl<'a> From<&'a Step> for ChangeField<'a> {
        fn from(step: &'a Step) -> Self {
            Self {
                header: hex::encode(step.header.encode()),
                certificate: CertificateField::of(&step.signatures),
                validators: hex::encode(step.next.encode()),
                rest: step.rest,
            }
        }
    }
}

#[cfg(test)]
mod tests;
