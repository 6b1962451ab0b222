//! The JSON of a receipt. The parent module describes its fields.

use super::{
    Receipt,
    changes::{Signatures, Step},
};
use crate::{
    execution::Outcome,
    ids::{ChainId, Hash},
    refusal::RecordedRefusal,
};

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

impl<'a> From<&'a Receipt> for ReceiptFile<'a> {
    fn from(receipt: &'a Receipt) -> Self {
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
        let changes =
            receipt.changes.as_ref().map(|changes| changes.iter().map(ChangeField::from).collect());
        // Format 2 adds the changes, and format 3 the voters.
        let format = 1 + u16::from(changes.is_some()) + u16::from(receipt.voters.is_some());
        Self {
            format,
            chain_id: receipt.chain,
            transaction,
            encoding,
            data_hash: receipt.data_hash,
            kept_hash: receipt.kept_hash,
            index: receipt.index,
            outcome,
            path: &receipt.path,
            header: hex::encode(receipt.header.encode()),
            certificate: CertificateField::from(&receipt.signatures),
            voters: receipt.voters.as_ref().map(hex::encode),
            changes,
        }
    }
}

impl<'a> From<&'a Signatures> for CertificateField<'a> {
    fn from(Signatures { round, signers }: &'a Signatures) -> Self {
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
            certificate: CertificateField::from(&step.signatures),
            validators: hex::encode(step.next_validators.encode()),
            rest: step.rest_hash,
        }
    }
}
