//! Who signs for an address, and the allowances of its owner.

use cairn_ledger::{
    ids::{Height, PublicKey, TransactionId},
    signers::{Allowance, AllowanceEnd, AllowanceState},
};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::{accounts::decimal, schema};

/// The key that signs for an address on this ledger.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct PresentSigner {
    /// The last successor, or the address itself if it is not replaced.
    #[schema(value_type = schema::PublicKey)]
    pub signer: PublicKey,
    /// The successors in their order. Each has replaced the one before it, and the first the address.
    pub successors: Vec<Successor>,
    /// The height at which this is valid.
    #[schema(value_type = u64)]
    pub as_of: Height,
}

/// A key that has replaced another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Successor {
    /// The new key.
    #[schema(value_type = schema::PublicKey)]
    pub key: PublicKey,
    /// The replacement. On a later shard, the delivery that has brought it.
    #[schema(value_type = schema::Id)]
    pub id: TransactionId,
}

/// An allowance, and what is left of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct GivenAllowance {
    /// The id of its statement.
    #[schema(value_type = schema::Id)]
    pub id: TransactionId,
    /// The address whose shares may be transferred.
    #[schema(value_type = schema::PublicKey)]
    pub owner: PublicKey,
    /// The address that may transfer them.
    #[schema(value_type = schema::PublicKey)]
    pub spender: PublicKey,
    /// Its limits.
    #[schema(value_type = schema::AllowTerm)]
    pub allow: Allowance,
    /// The number of its uses.
    pub uses: u32,
    /// The shares that they have transferred.
    #[serde(with = "decimal")]
    #[schema(value_type = schema::Total)]
    pub used: u64,
    /// The shares that the spender may still transfer; 0 unless it is in force. The owner may hold fewer.
    #[serde(with = "decimal")]
    #[schema(value_type = schema::Total)]
    pub left: u64,
    /// Whether it can be used.
    pub status: AllowanceStatus,
}

/// Whether an allowance can be used, or why not.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum AllowanceStatus {
    /// It can be used.
    InForce,
    /// Its whole amount is transferred.
    UsedUp,
    /// The owner has revoked it.
    Revoked,
    /// The key that has given it is replaced.
    KeyReplaced,
    /// Its time has passed.
    Expired,
}

impl AllowanceStatus {
    /// The status in words.
    pub fn words(self) -> &'static str {
        match self {
            Self::InForce => "in force",
            Self::UsedUp => "used up",
            Self::Revoked => "revoked",
            Self::KeyReplaced => "ended by the replacement of its owner's key",
            Self::Expired => "expired",
        }
    }
}

#[doc(hidden)]
impl PresentSigner {
    /// For an address with these successors.
    pub fn new(
        address: PublicKey,
        successors: Vec<(PublicKey, TransactionId)>,
        as_of: Height,
    ) -> Self {
        let successors =
            Vec::from_iter(successors.into_iter().map(|(key, id)| Successor { key, id }));
        Self { signer: successors.last().map_or(address, |last| last.key), successors, as_of }
    }
}

#[doc(hidden)]
impl GivenAllowance {
    /// What the state says at a time, in milliseconds since 1970.
    pub fn at(state: AllowanceState, now_ms: u64) -> Self {
        let AllowanceState { id, granted, uses, total, end } = state;
        let allow = granted.allowance;
        let rest = allow.amount.saturating_sub(total);
        let status = match end {
            _ if rest == 0 => AllowanceStatus::UsedUp,
            Some(AllowanceEnd::Revoked(_)) => AllowanceStatus::Revoked,
            Some(AllowanceEnd::Replaced) => AllowanceStatus::KeyReplaced,
            None if allow.until <= now_ms => AllowanceStatus::Expired,
            None => AllowanceStatus::InForce,
        };
        let left = if status == AllowanceStatus::InForce { rest } else { 0 };
        let (owner, spender) = (granted.owner, granted.spender);
        Self { id, owner, spender, allow, uses, used: total, left, status }
    }
}
