//! The format of the file that `cairn_ledger::receipt` writes.

use utoipa::ToSchema;

use super::{Hash, Hex};
use crate::Refusal;

/// The proof that a block has decided a transaction. Its fields are claims until a verifier has checked it.
#[derive(ToSchema)]
pub struct Receipt {
    /// 1; 2 with `changes`; 3 with `voters` too.
    format: u16,
    chain_id: Hash,
    /// The bytes of the transaction.
    transaction: String,
    encoding: ReceiptEncoding,
    /// The hash of the data, if that is left out.
    #[schema(required = false)]
    data_hash: Hash,
    /// The hash of what an erasure keeps, if the leaf has it.
    #[schema(required = false)]
    kept_hash: Hash,
    /// Its index in the block, from 0.
    index: u32,
    outcome: ReceiptOutcome,
    /// The Merkle path from its leaf to the root in the header.
    path: Vec<Hash>,
    header: Hex,
    certificate: ReceiptCertificate,
    /// The validators that voted on the block.
    #[schema(required = false)]
    voters: Hex,
    /// The changes of the validators since the genesis or the checkpoint, as far as a verifier needs them.
    #[schema(required = false)]
    changes: Vec<ReceiptChange>,
}

/// `hex` for a refused transaction that is not UTF-8.
#[derive(ToSchema)]
#[schema(rename_all = "lowercase")]
enum ReceiptEncoding {
    Text,
    Hex,
}

/// The decision of the block.
#[derive(ToSchema)]
#[schema(rename_all = "lowercase")]
enum ReceiptOutcome {
    Committed,
    Refused(Refusal),
}

/// Signatures of more than two thirds of the voting power.
#[derive(ToSchema)]
struct ReceiptCertificate {
    round: u32,
    signatures: Vec<ReceiptSignature>,
}

/// The ed25519 signature of the validator with this name.
#[derive(ToSchema)]
struct ReceiptSignature {
    validator: String,
    signature: Hex,
}

/// A block that changed the validators.
#[derive(ToSchema)]
struct ReceiptChange {
    header: Hex,
    certificate: ReceiptCertificate,
    /// The validators after it.
    validators: Hex,
    /// The hash of the rest of the federation's record.
    rest: Hash,
}
