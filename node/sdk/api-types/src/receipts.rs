//! The result of `POST /api/v2/receipts/verify`.

use cairn_ledger::ids::{BlockId, ChainId, TransactionId};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::TransactionStatus;

/// The result of the verification.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(untagged)]
pub enum Verdict {
    /// The receipt is valid.
    Valid(Proof),
    /// The receipt is invalid.
    Invalid(Fault),
}

/// The content of a valid receipt.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Proof {
    /// `true`
    pub valid: bool,
    /// The chain's name.
    pub chain: String,
    /// The hash of the chain's genesis.
    #[schema(value_type = String, example = "8f4c…")]
    pub chain_id: ChainId,
    /// The transaction's id; null for a refused transaction that is too malformed to have one.
    #[schema(value_type = Option<String>)]
    pub transaction_id: Option<TransactionId>,
    /// `committed` or `refused`.
    #[schema(value_type = String)]
    pub outcome: TransactionStatus,
    /// Why it was refused; null if it was committed.
    pub refusal: Option<Refusal>,
    /// The height of its block.
    pub height: u64,
    /// The transaction's index in the block, from 0.
    pub index: u32,
    /// The hash of the block's header.
    #[schema(value_type = String)]
    pub block_id: BlockId,
    /// The block's time in Unix milliseconds.
    pub time_ms: u64,
    /// Names of the validators that signed.
    pub signers: Vec<String>,
    /// Their total voting power.
    pub signed_power: u64,
    /// The voting power of all validators.
    pub total_power: u64,
    /// The recoveries up to the block, oldest first; missing if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(required = false)]
    pub recoveries: Vec<Recovery>,
}

/// A block with which the members continued the chain after the loss of a quorum.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Recovery {
    /// Its height.
    pub height: u64,
    /// The hash of its header.
    #[schema(value_type = String)]
    pub block_id: BlockId,
}

/// The reason of a refusal, as recorded in the block.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = RecordedRefusal)]
pub struct Refusal {
    /// The stable number of the reason.
    pub number: u16,
    /// The reason as text.
    pub text: String,
}

/// Why a receipt is invalid.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Fault {
    /// `false`
    pub valid: bool,
    /// The invalid field.
    #[schema(example = "receipt.certificate.signatures[1].signature")]
    pub field: String,
    /// What is wrong with it, and which values are valid.
    pub reason: String,
}
