//! The question which of many transactions are committed.

use cairn_ledger::ids::{Hash, Height, PublicKey, TransactionId};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::{Report, schema};

/// Maximum length of each list in a [`Lookup`].
pub const LOOKUP_MAX: usize = 2000;

/// Transactions, by their ids or their idempotency keys.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Lookup {
    /// At most 2,000 ids.
    #[serde(default)]
    #[schema(value_type = Vec<schema::Id>)]
    pub ids: Vec<TransactionId>,
    /// At most 2,000 idempotency keys.
    #[serde(default)]
    pub idempotency_keys: Vec<LookupKey>,
}

/// An idempotency key, as a transaction has it.
#[derive(Clone, Copy, Debug, Serialize, Deserialize, ToSchema)]
pub struct LookupKey {
    /// The payer.
    #[serde(deserialize_with = "crate::address::deserialize")]
    #[schema(value_type = schema::KeyOrAddress)]
    pub payer: PublicKey,
    /// The key.
    #[schema(value_type = schema::Hash)]
    pub key: Hash,
}

/// The id and the block of each transaction, in the order of the request; null if it is not committed.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct LookupResult {
    /// Those that were named by their ids.
    pub ids: Vec<Option<Report>>,
    /// Those that were named by their idempotency keys.
    pub idempotency_keys: Vec<Option<Report>>,
    /// The height at which this is valid.
    #[schema(value_type = u64)]
    pub as_of: Height,
}
