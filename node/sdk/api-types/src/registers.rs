//! Records, freezes, and what the rules of a register say about an asset.

use cairn_ledger::{
    class::{Authority, Decimals, RegisterRules},
    ids::{Height, PublicKey, TransactionId},
    terms::ClassReference,
};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use utoipa::ToSchema;

use crate::{Asset, AssetClass, DecisionTime, Holder, Raw, erasures::Erased, schema};

/// What stops an asset or can happen to it, by the rules of its class. It follows from the state alone.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Standing {
    /// The version of the class with which it was created, as the term `class` has it; null without a class.
    #[schema(value_type = Option<Object>)]
    pub class: Option<ClassReference>,
    /// The later version of the class that the owners of a record have accepted last; left out if there is none.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub accepted_version: u32,
    /// The number of those acceptances; left out if there is none.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub acceptances: u32,
    /// The rules of a register in the accepted version, or else in `class`, such as `decimals` and `records`.
    /// docs/reference/registers.md has them.
    #[schema(value_type = Object)]
    pub rules: RegisterRules,
    /// The keys that may revise the record now; left out if its owners do.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Vec<schema::PublicKey>>, nullable = false)]
    pub editors: Option<Vec<PublicKey>>,
    /// The present `keys` and `threshold` of the authority, and in `may` its powers over this asset; null if it has none.
    #[schema(value_type = Option<Object>)]
    pub authority: Option<Authority>,
    /// The freeze of the asset that is in force: a statement whose data has the reason.
    #[schema(value_type = Option<schema::Id>)]
    pub frozen_by: Option<TransactionId>,
    /// The first moment at which it is expired, in Unix milliseconds.
    pub expires_ms: Option<u64>,
    /// The key that the last handover names.
    #[schema(value_type = Option<schema::PublicKey>)]
    pub custodian: Option<PublicKey>,
    /// The number of its handovers.
    pub handovers: u32,
    /// The number of its last revision; 0 if it is no record.
    pub revision: u32,
    /// The transaction of that revision.
    #[schema(value_type = Option<schema::Id>)]
    pub revision_id: Option<TransactionId>,
    /// Whether that revision has deleted the record.
    pub deleted: bool,
    /// The height at which this is valid.
    #[schema(value_type = u64)]
    pub as_of: Height,
}

impl Standing {
    /// The version of the class that gives the powers over the asset; 0 without a class.
    #[doc(hidden)]
    pub fn version_of_powers(&self) -> u32 {
        self.class.as_ref().map_or(0, |it| it.version).max(self.accepted_version)
    }

    /// Whether the asset is expired at a time, in Unix milliseconds.
    pub fn is_expired(&self, now_ms: u64) -> bool {
        self.expires_ms.is_some_and(|it| it <= now_ms)
    }
}

/// Validators of different releases must give the same answer to a certified read.
fn is_zero(number: &u32) -> bool {
    *number == 0
}

/// What a reader must know before relying on an asset. A member that does not apply is left out.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct AssetState {
    /// The decimal places of its amounts. Answers count whole shares: with 2, `1250` means 12.50.
    #[serde(default, skip_serializing_if = "Decimals::is_zero")]
    #[schema(value_type = Option<u8>, nullable = false)]
    pub decimals: Decimals,
    /// Its freeze that is in force: a statement whose data has the reason.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<schema::Id>, nullable = false)]
    pub frozen_by: Option<TransactionId>,
    /// The lot to whose recall that freeze belongs. The end of that recall ends the freeze.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<schema::Id>, nullable = false)]
    pub recall: Option<TransactionId>,
    /// The frozen assets from which it was made, also through other parts. Their freezes do not stop it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub frozen_parents: Vec<FrozenParent>,
    /// The assets from which it was made, and that are withdrawn, or were before a further issue.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(value_type = Vec<schema::Id>)]
    pub withdrawn_parents: Vec<TransactionId>,
    /// `true` if `frozen_parents` may lack some, because it has more than 256 ancestors, or one is pruned or on another shard.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub parents_unchecked: bool,
    /// The authority's last withdrawal of its shares, if none is left. Its metadata has the reason.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<schema::Id>, nullable = false)]
    pub withdrawn_by: Option<TransactionId>,
    /// `true` if its owners have retired its last shares, or if it is an attestation that its signers have revoked.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub retired: bool,
    /// `true` if it has no share left on this ledger, and may have some on another.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub moved_away: bool,
    /// The first moment at which it is expired, or an asset from which it was made, in Unix milliseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub expires_ms: Option<u64>,
    /// The asset from which it was made, if that expires first. Only a split before protocol 7 makes such a part.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<schema::Id>, nullable = false)]
    pub expires_with: Option<TransactionId>,
    /// `true` if it is a deleted record.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub deleted: bool,
    /// The number of a record's last revision.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub revision: Option<u32>,
    /// The transaction of that revision.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<schema::Id>, nullable = false)]
    pub revision_id: Option<TransactionId>,
    /// The keys that have signed that revision. They vouch for its data, and the `issuers` only for the first one.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(value_type = Vec<schema::PublicKey>)]
    pub written_by: Vec<String>,
}

impl AssetState {
    /// Its status at a time, in Unix milliseconds.
    pub fn status(&self, now_ms: u64) -> AssetStatus {
        if self.withdrawn_by.is_some() {
            AssetStatus::Withdrawn
        } else if self.frozen_by.is_some() {
            AssetStatus::Frozen
        } else if !self.frozen_parents.is_empty() || !self.withdrawn_parents.is_empty() {
            AssetStatus::Tainted
        } else if self.retired || self.deleted {
            AssetStatus::Retired
        } else if self.expires_ms.is_some_and(|expires_ms| expires_ms <= now_ms) {
            AssetStatus::Expired
        } else if self.parents_unchecked {
            AssetStatus::Unchecked
        } else {
            AssetStatus::InForce
        }
    }
}

/// Whether one can rely on an asset or an attestation. The first that applies counts: `withdrawn`, `frozen`, `tainted`
/// (made from a frozen or withdrawn asset), `retired` (also revoked or deleted), `expired`, `unchecked` (not all that it
/// was made from could be read), `in_force`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum AssetStatus {
    /// An authority has withdrawn shares of it, and none is left.
    Withdrawn,
    /// An authority has frozen it.
    Frozen,
    /// It was made from an asset that is frozen or withdrawn.
    Tainted,
    /// Its owners have retired its last shares, revoked the attestation, or deleted the record.
    Retired,
    /// Its time has passed.
    Expired,
    /// Nothing is against it.
    InForce,
    /// Nothing is known against it, but not all assets from which it was made could be read.
    #[serde(other)]
    Unchecked,
}

impl std::fmt::Display for AssetStatus {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::Withdrawn => "withdrawn",
            Self::Frozen => "frozen",
            Self::Tainted => "tainted",
            Self::Retired => "retired",
            Self::Expired => "expired",
            Self::InForce => "in force",
            Self::Unchecked => "unchecked",
        })
    }
}

/// An asset that was made from another one, or from which that was made.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Relative {
    /// The asset, with its `parents`.
    pub asset: Asset,
    /// Its status.
    pub status: AssetStatus,
    /// The reasons for that status, and its decimal places.
    pub state: AssetState,
    /// Its newest 100 unspent outputs.
    pub holders: Vec<Holder>,
    /// Whether those are all.
    pub holders_complete: bool,
    /// The newest 100 outputs that their owners have retired, also in a split.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub used_by: Vec<Holder>,
    /// `true` if it may have more of those.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub more_used_by: bool,
    /// The key that its last handover names.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<schema::PublicKey>, nullable = false)]
    pub custodian: Option<PublicKey>,
}

#[doc(hidden)]
impl Relative {
    /// An asset without holders.
    pub fn new(asset: Asset, status: AssetStatus, state: AssetState) -> Self {
        Self {
            asset,
            status,
            state,
            holders: Vec::new(),
            holders_complete: true,
            used_by: Vec::new(),
            more_used_by: false,
            custodian: None,
        }
    }
}

/// Whether the attestations of a class with `admits` admit a key.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Admissions {
    /// The newest attestation that is in force; null if the key is not admitted.
    #[schema(value_type = Option<schema::Id>)]
    pub admitted_by: Option<TransactionId>,
    /// The number of the attestations about the key. The next one takes this number and 1.
    pub number: u32,
    /// The height at which this is valid.
    #[schema(value_type = u64)]
    pub as_of: Height,
}

/// What one receiver of a payment, or the authority in its place, has paid back with the term `repays`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Refunds {
    /// The shares that the receiver has got in the payment.
    #[serde(with = "crate::accounts::decimal")]
    #[schema(value_type = schema::Total)]
    pub paid: u64,
    /// The number of the refunds. The next one takes this number and 1.
    pub number: u32,
    /// The sum of the refunds.
    #[serde(with = "crate::accounts::decimal")]
    #[schema(value_type = schema::Total)]
    pub total: u64,
    /// The last refund; null if there is none.
    #[schema(value_type = Option<schema::Id>)]
    pub last: Option<TransactionId>,
    /// The height at which this is valid.
    #[schema(value_type = u64)]
    pub as_of: Height,
}

/// A frozen asset from which another was made.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct FrozenParent {
    /// Its id.
    #[schema(value_type = schema::Id)]
    pub asset_id: TransactionId,
    /// Its freeze: a statement whose data has the reason.
    #[schema(value_type = schema::Id)]
    pub frozen_by: TransactionId,
}

#[doc(hidden)]
impl FrozenParent {
    /// An asset with its freeze.
    pub fn new(asset_id: TransactionId, frozen_by: TransactionId) -> Self {
        Self { asset_id, frozen_by }
    }
}

/// Protocol 6 has no term for a recall. There, this note and `ID]` follow the reason in the freeze of a descendant.
#[doc(hidden)]
pub const RECALL_NOTE: &str = " [recall of ";

/// The lot that the [`RECALL_NOTE`] of a reason names.
#[doc(hidden)]
pub fn recall_in_reason(reason: &str) -> Option<TransactionId> {
    reason.rsplit_once(RECALL_NOTE)?.1.strip_suffix(']')?.parse().ok()
}

/// Whether the authority of a class has frozen an asset or a key.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Freezes {
    /// Whether a freeze is in force.
    pub frozen: bool,
    /// The number of the freezes and of their ends. The next one takes this number and 1.
    pub number: u32,
    /// The last of them: a statement whose data has the reason.
    #[schema(value_type = Option<schema::Id>)]
    pub id: Option<TransactionId>,
    /// The height at which this is valid.
    #[schema(value_type = u64)]
    pub as_of: Height,
}

/// A revision of a record.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Record {
    /// The id of the record, which is that of its first revision.
    #[schema(value_type = schema::Id)]
    pub id: TransactionId,
    /// The version of the class with which the record was created.
    pub class: Option<AssetClass>,
    /// The version of the class whose schemas and seals the revision names.
    #[serde(default)]
    pub class_version: u32,
    /// The number of the revision, from 1.
    pub revision: u32,
    /// The transaction of the revision, which has a receipt and can be erased.
    #[schema(value_type = schema::Id)]
    pub revision_id: TransactionId,
    /// The whole data; null if the revision deletes the record, or is erased.
    #[schema(value_type = schema::FreeForm)]
    pub data: Raw,
    /// Whether the revision deletes the record.
    pub deleted: bool,
    /// `true` if the authority of its class has deleted it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub withdrawn: bool,
    /// In a read of the last revision: the freeze of the record that is in force.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<schema::Id>, nullable = false)]
    pub frozen_by: Option<TransactionId>,
    /// The keys that have signed the revision.
    #[schema(value_type = Vec<schema::PublicKey>)]
    pub signers: Vec<String>,
    /// Block and time of the revision.
    pub decided: DecisionTime,
    /// The erasure that has removed the data of the revision.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub erased: Option<Erased>,
}

#[doc(hidden)]
impl Record {
    /// A revision without data and signers.
    pub fn new(
        id: TransactionId,
        (revision, revision_id): (u32, TransactionId),
        decided: DecisionTime,
    ) -> Self {
        Self {
            id,
            class: None,
            class_version: 0,
            revision,
            revision_id,
            data: None,
            deleted: false,
            withdrawn: false,
            frozen_by: None,
            signers: Vec::new(),
            decided,
            erased: None,
        }
    }
}

/// The unique values that a record is about to get.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[doc(hidden)]
pub struct WantedValues {
    /// The name of a class of records.
    pub class: String,
    /// The record that is updated; left out for a new one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<schema::Id>)]
    pub record: Option<TransactionId>,
    /// The new data. Only its unique fields are needed.
    #[schema(value_type = Object)]
    pub data: Box<RawValue>,
}

/// The numbers under which a record takes its unique values.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
#[doc(hidden)]
pub struct Claims {
    /// The term `claims`: a number for each unique field, in their order. It does not say that the values are free.
    pub claims: Vec<u32>,
    /// The height at which this is valid.
    #[schema(value_type = u64)]
    pub as_of: Height,
}
