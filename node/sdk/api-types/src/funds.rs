//! The question with which outputs many keys can pay.

use cairn_ledger::ids::{Height, PublicKey, TransactionId};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use utoipa::ToSchema;

use crate::{Report, accounts::decimal, lookup::LookupKey, schema};

/// Maximum number of accounts in a [`FundsRequest`].
pub const ACCOUNTS_MAX: usize = 1000;

/// The number of outputs that an account lists after those that cover its amount.
pub const FURTHER_OUTPUTS: usize = 32;

/// All that the payments of many keys have to read before they are signed.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct FundsRequest {
    /// At most 1,000 accounts.
    #[serde(default)]
    pub accounts: Vec<WantedFunds>,
    /// At most 2,000 idempotency keys.
    #[serde(default)]
    pub idempotency_keys: Vec<LookupKey>,
}

/// An amount that one key wants to pay.
#[derive(Clone, Copy, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct WantedFunds {
    /// The payer.
    #[serde(deserialize_with = "crate::address::deserialize")]
    #[schema(value_type = schema::KeyOrAddress)]
    pub public_key: PublicKey,
    /// The asset.
    #[schema(value_type = schema::Id)]
    pub asset_id: TransactionId,
    /// The shares.
    #[serde(with = "decimal")]
    #[schema(value_type = schema::Amount)]
    pub amount: u64,
}

/// The answer to a [`FundsRequest`].
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct FundsResult {
    /// In the order of the request. A large answer has only the first accounts, and at least one: ask again for the rest.
    pub accounts: Vec<Funds>,
    /// The transactions that have created the outputs that cover the amounts, each once. One that is pruned or does not
    /// fit is missing.
    #[schema(value_type = Vec<schema::Transaction>)]
    pub transactions: Vec<Box<RawValue>>,
    /// The transaction of each idempotency key, in the order of the request; null if none is committed.
    pub idempotency_keys: Vec<Option<Report>>,
    /// The height at which this is valid.
    #[schema(value_type = u64)]
    pub as_of: Height,
}

/// Unspent outputs whose condition is the signature of one key.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Funds {
    /// Oldest first: those that cover the amount, and up to 32 more, but at most 1,000. If they do not cover it, the key
    /// may still have other outputs.
    pub outputs: Vec<FundsOutput>,
}

/// An output of [`Funds`].
#[derive(Clone, Copy, Debug, Serialize, Deserialize, ToSchema)]
pub struct FundsOutput {
    /// The transaction that created the output.
    #[schema(value_type = schema::Id)]
    pub transaction_id: TransactionId,
    /// The index of the output in that transaction, from 0.
    pub output_index: u32,
    /// The shares.
    #[serde(with = "decimal")]
    #[schema(value_type = schema::Amount)]
    pub amount: u64,
}
