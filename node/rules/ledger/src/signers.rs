//! A key can let another key sign for it, from protocol 7 on. `docs/reference/terms.md` specifies how.
//!
//! The *address* is the key that conditions, `owners_before`, classes and idempotency keys name. It never changes. The
//! *signer* is the key that makes the signature in its place: see [`SigningKey::signing_for`].
//!
//! * A [`Replacement`] gives a key a *successor*, for good. The *present signer* of an address is the last key in the
//!   chain of its successors, or the address itself.
//! * An [`Allowance`] lets a *spender* transfer some shares of the owner. Each transfer is an [`AllowanceUse`].
//!
//! [`SigningKey::signing_for`]: crate::signature::SigningKey::signing_for

mod entries;

pub(crate) use entries::{allowance_entries, allowance_keys, use_key};
#[doc(hidden)]
pub use entries::{replacement_key, successor_key};
use serde::{Deserialize, Serialize};

use crate::{
    ids::{ChainId, PublicKey, TransactionId},
    link::digits,
    terms::{Subject, Terms},
};

/// A key and its successor.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Replacement {
    /// The key that signs nothing more.
    pub key: PublicKey,
    /// The key that signs in its place.
    pub successor: PublicKey,
}

impl Replacement {
    /// The replacement of `key` by `successor`.
    pub fn new(key: PublicKey, successor: PublicKey) -> Self {
        Self { key, successor }
    }

    /// The terms of its statement, which both keys sign for themselves.
    #[doc(hidden)]
    pub fn terms(self, chain: ChainId) -> Terms {
        let about = Some(Subject::Key(self.key));
        Terms { chain: Some(chain), about, successor: Some(self.successor), ..Terms::default() }
    }
}

/// The term `allow`: the signer of a statement lets the key that it is about transfer its shares.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Allowance {
    /// The asset, by its id on this chain.
    pub asset: TransactionId,
    /// The most shares that all uses together may transfer.
    #[serde(with = "digits")]
    pub amount: u64,
    /// The end, in milliseconds since 1970: only a block with an earlier time commits a use.
    pub until: u64,
    /// What the owner gets for the whole `amount`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub price: Option<Price>,
}

impl Allowance {
    /// An allowance for `amount` shares of `asset`.
    pub fn new(asset: TransactionId, amount: u64, until: u64, price: Option<Price>) -> Self {
        Self { asset, amount, until, price }
    }

    /// What a use of so many shares must pay: their part of the price, rounded up.
    pub fn price_of(&self, shares: u64) -> Option<Price> {
        let Price { asset, amount } = self.price?;
        let due = (u128::from(amount) * u128::from(shares)).div_ceil(self.amount.max(1).into());
        Some(Price { asset, amount: due.try_into().unwrap_or(u64::MAX) })
    }

    /// The terms of its statement, which the owner signs.
    #[doc(hidden)]
    pub fn terms(self, chain: ChainId, spender: PublicKey) -> Terms {
        let about = Some(Subject::Key(spender));
        Terms { chain: Some(chain), about, allow: Some(Box::new(self)), ..Terms::default() }
    }
}

/// An amount of an asset.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Price {
    /// The asset, by its id on this chain.
    pub asset: TransactionId,
    /// The number of shares.
    #[serde(with = "digits")]
    pub amount: u64,
}

impl Price {
    /// The price of `amount` shares of `asset`.
    pub fn new(asset: TransactionId, amount: u64) -> Self {
        Self { asset, amount }
    }
}

/// The term `allowance`: a spender signs a TRANSFER in place of the owner.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct AllowanceUse {
    /// The id of the statement with the term `allow`.
    pub id: TransactionId,
    /// The address that the statement is about.
    pub spender: PublicKey,
    /// The number of this use, from 1.
    pub number: u32,
    /// The shares that this use and all before it have transferred. Change to the owner does not count.
    #[serde(with = "digits")]
    pub total: u64,
    /// The output that pays the price, if the allowance has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub payment: Option<PricePayment>,
}

/// An output of another member of the group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct PricePayment {
    /// The index of the member in the group.
    pub member: usize,
    /// The index of its output.
    pub output: u32,
}

impl PricePayment {
    /// The output with the index `output` of the member with the index `member`.
    pub fn new(member: usize, output: u32) -> Self {
        Self { member, output }
    }
}

/// An allowance, and the parties of its statement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[doc(hidden)]
pub struct GrantedAllowance {
    /// The address whose shares may be transferred.
    pub owner: PublicKey,
    /// The key that has signed the statement for the owner. Its replacement ends the allowance.
    pub granted_by: PublicKey,
    /// The address that may transfer them.
    pub spender: PublicKey,
    /// The limits.
    pub allowance: Allowance,
}

/// What the ledger knows of an allowance.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[doc(hidden)]
pub struct AllowanceState {
    /// The id of its statement.
    pub id: TransactionId,
    /// What the statement says.
    pub granted: GrantedAllowance,
    /// The number of its uses.
    pub uses: u32,
    /// The shares that they have transferred.
    pub total: u64,
    /// Why it has ended, apart from its time and its amount.
    pub end: Option<AllowanceEnd>,
}

/// An act of the owner that has ended an allowance.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[doc(hidden)]
pub enum AllowanceEnd {
    /// This transaction has retired the output of its statement.
    Revoked(TransactionId),
    /// The key that has signed it is replaced.
    Replaced,
}

impl AllowanceUse {
    /// The use that follows `uses` earlier ones. `total` includes its own shares.
    #[doc(hidden)]
    pub fn after(id: TransactionId, spender: PublicKey, uses: u32, total: u64) -> Self {
        Self { id, spender, number: uses + 1, total, payment: None }
    }
}
