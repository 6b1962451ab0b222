//! Assets, their transactions and their outputs.

use cairn_ledger::{
    class::Decimals,
    ids::{ChainId, Hash, Height, OutputReference, TransactionId},
    terms::Subject,
};
use serde::{Deserialize, Deserializer, Serialize, de::Error as _};
use serde_json::value::RawValue;
use utoipa::ToSchema;

use crate::{
    Action, AssetClass, AssetHome, AssetKind, AssetOrigin, AttachedFile, OperationName,
    OutputEscrow,
    registers::{AssetState, AssetStatus},
    schema,
};

/// JSON text as submitted; `None` for `null`.
pub type Raw = Option<Box<RawValue>>;

/// A reference to an output.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = OutputReference)]
pub struct Reference {
    /// The transaction that created the output.
    #[schema(value_type = schema::Id)]
    pub transaction_id: TransactionId,
    /// The index of the output in that transaction, from 0.
    pub output_index: u32,
}

impl From<Reference> for OutputReference {
    fn from(Reference { transaction_id, output_index }: Reference) -> Self {
        Self { transaction: transaction_id, index: output_index }
    }
}

/// The place and time of a decision.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = Moment)]
pub struct DecisionTime {
    /// The block's height.
    #[schema(value_type = u64)]
    pub height: Height,
    /// The index in the block, from 0.
    pub index: u32,
    /// The block's time: Unix milliseconds, by its proposer's clock.
    pub time_ms: u64,
}

/// An asset. A voucher has `home`, no data and no issuers; its `amount` is 0, and `created` is its first arrival.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Asset {
    /// The asset's id, which is the id of the transaction that created it, unless it is a voucher.
    #[schema(value_type = schema::Id)]
    pub id: TransactionId,
    /// Where the asset was created, if it is a voucher here.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub home: Option<AssetHome>,
    /// The asset's data. It never changes, except in a record: that has the data of its last revision, and null once it is deleted.
    #[schema(value_type = schema::FreeForm)]
    pub data: Raw,
    /// The metadata of the transaction that created it.
    #[schema(value_type = schema::FreeForm)]
    pub metadata: Raw,
    /// Public keys that signed the transaction that created it.
    #[schema(value_type = Vec<schema::PublicKey>)]
    pub issuers: Vec<String>,
    /// Number of shares at its creation, without further issues and retirements.
    #[schema(value_type = schema::Amount)]
    pub amount: String,
    /// Block and time of its creation.
    pub created: DecisionTime,
    /// Whether it is an asset with shares, a statement or a declaration.
    #[serde(default)]
    pub kind: AssetKind,
    /// Its class. Anybody can create an asset without a class, with any data.
    pub class: Option<AssetClass>,
    /// What a statement is about: `{"asset": ID}` or `{"key": PUBLICKEY}`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<schema::Subject>)]
    pub about: Option<Subject>,
    /// The assets from which it was made.
    #[serde(default)]
    #[schema(value_type = Vec<schema::Id>)]
    pub parents: Vec<TransactionId>,
    /// The files that were attached at its creation.
    #[serde(default)]
    pub files: Vec<AttachedFile>,
    /// The erasure that has removed its data and metadata.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub erased: Option<crate::erasures::Erased>,
    /// The reasons for its status, and its decimal places; left out if nothing applies.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub state: Option<AssetState>,
    /// Whether one can rely on it. Left out for a declaration, a freeze and a handover, in a certified read
    /// before protocol 6, and with `state` inside a relative, which has both itself.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub status: Option<AssetStatus>,
}

/// An asset and its current state.
#[derive(Clone, Debug, Serialize, ToSchema)]
#[serde(into = "InSignedOrder")]
#[expect(missing_docs, reason = "comments are part of the OpenAPI document")]
pub struct AssetNow {
    #[serde(flatten)]
    pub asset: Asset,
    /// The latest transaction of the asset, which has its latest metadata.
    pub last_transaction: LastTransaction,
    /// Unspent outputs with shares of the asset, newest first.
    pub holders: Vec<Holder>,
    /// Whether `holders` is complete. It has at most 100 outputs, or as many as were requested. Add
    /// up only a complete list; `/api/v2/outputs?spent=false&asset_id=…` returns all in pages.
    pub holders_complete: bool,
    /// The height at which this is valid.
    #[schema(value_type = u64)]
    pub as_of: Height,
}

/// An [`AssetNow`] as it is sent. All validators must sign the same bytes, in which `state` and `status` come last.
#[derive(Serialize)]
struct InSignedOrder {
    #[serde(flatten)]
    asset: Asset,
    last_transaction: LastTransaction,
    holders: Vec<Holder>,
    holders_complete: bool,
    as_of: Height,
    #[serde(skip_serializing_if = "Option::is_none")]
    state: Option<AssetState>,
    #[serde(skip_serializing_if = "Option::is_none")]
    status: Option<AssetStatus>,
}

impl From<AssetNow> for InSignedOrder {
    fn from(now: AssetNow) -> Self {
        let AssetNow { mut asset, last_transaction, holders, holders_complete, as_of } = now;
        let (state, status) = (asset.state.take(), asset.status.take());
        Self { asset, last_transaction, holders, holders_complete, as_of, state, status }
    }
}

/// Serde cannot read [`Raw`] inside a flattened field, so the text is read twice.
impl<'de> Deserialize<'de> for AssetNow {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        #[derive(Deserialize)]
        struct State {
            last_transaction: LastTransaction,
            holders: Vec<Holder>,
            holders_complete: bool,
            as_of: Height,
        }
        let text = Box::<RawValue>::deserialize(deserializer)?;
        let asset = serde_json::from_str(text.get()).map_err(D::Error::custom)?;
        let State { last_transaction, holders, holders_complete, as_of } =
            serde_json::from_str(text.get()).map_err(D::Error::custom)?;
        Ok(Self { asset, last_transaction, holders, holders_complete, as_of })
    }
}

/// The latest transaction of an asset.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[expect(missing_docs, reason = "comments are part of the OpenAPI document")]
pub struct LastTransaction {
    #[schema(value_type = schema::Id)]
    pub id: TransactionId,
    /// `CREATE` or `TRANSFER`.
    #[schema(value_type = String)]
    pub operation: OperationName,
    #[schema(value_type = schema::FreeForm)]
    pub metadata: Raw,
    #[serde(flatten)]
    pub decided: DecisionTime,
    /// The erasure that has removed its data and metadata.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub erased: Option<crate::erasures::Erased>,
}

/// An unspent output.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[expect(missing_docs, reason = "comments are part of the OpenAPI document")]
pub struct Holder {
    #[serde(flatten)]
    pub output: Reference,
    #[schema(value_type = Vec<schema::PublicKey>)]
    pub public_keys: Vec<String>,
    #[schema(value_type = schema::Amount)]
    pub amount: String,
    /// Its escrow, if it was created with one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub escrow: Option<OutputEscrow>,
}

/// An output.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[expect(missing_docs, reason = "comments are part of the OpenAPI document")]
pub struct Output {
    #[serde(flatten)]
    pub output: Reference,
    /// The id of the asset whose shares it holds.
    #[schema(value_type = schema::Id)]
    pub asset_id: TransactionId,
    /// Where the asset was created, if it is a voucher here.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub home: Option<AssetHome>,
    /// Number of shares.
    #[schema(value_type = schema::Amount)]
    pub amount: String,
    /// Public keys of its owners.
    #[schema(value_type = Vec<schema::PublicKey>)]
    pub public_keys: Vec<String>,
    /// The condition that a spending transaction must fulfil, as in the transaction.
    #[schema(value_type = schema::Condition)]
    pub condition: Box<RawValue>,
    /// The metadata of the transaction that created it.
    #[schema(value_type = schema::FreeForm)]
    pub metadata: Raw,
    /// Block and time of its creation.
    pub created: DecisionTime,
    /// The transaction that spent it at or before `as_of`.
    #[schema(value_type = Option<schema::Id>)]
    pub spent_by: Option<TransactionId>,
    /// `true` if its shares have left circulation. `spent_by` is then the transaction that created it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub retired: bool,
    /// The ledger for which its shares were locked. `spent_by` is then the transaction that created it.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<schema::Hash>)]
    pub moved_to: Option<ChainId>,
    /// Its escrow, if it was created with one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub escrow: Option<OutputEscrow>,
    /// With `include=asset`: the class and the issuers of its asset.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub asset: Option<AssetOrigin>,
    /// `true` if this node has pruned its transaction. `metadata` is null then, `created.time_ms` is 0, and
    /// a nested condition has only its `uri`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub pruned: bool,
    /// The erasure that has removed its data and metadata.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub erased: Option<crate::erasures::Erased>,
    /// The decimal places of its amounts. Answers count whole shares: with 2, `1250` means 12.50.
    #[serde(default, skip_serializing_if = "Decimals::is_zero")]
    #[schema(value_type = Option<u8>, nullable = false)]
    pub decimals: Decimals,
}

/// A transaction of an asset.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[expect(missing_docs, reason = "comments are part of the OpenAPI document")]
pub struct Step {
    /// The transaction's id.
    #[schema(value_type = schema::Id)]
    pub id: TransactionId,
    /// `CREATE` or `TRANSFER`.
    #[schema(value_type = String)]
    pub operation: OperationName,
    #[serde(flatten)]
    pub decided: DecisionTime,
    #[schema(value_type = schema::FreeForm)]
    pub metadata: Raw,
    /// The inputs. Those of a CREATE have the keys of the issuers, or of a carrier, and spend no output.
    pub inputs: Vec<StepInput>,
    /// The outputs, in order.
    pub outputs: Vec<StepOutput>,
    /// The asset that it creates, issues or transfers.
    #[schema(value_type = Option<schema::Id>)]
    pub asset_id: Option<TransactionId>,
    /// Where the asset was created, if it is a voucher here.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub home: Option<AssetHome>,
    /// The move that it locks, completes or refunds. It has this id on both ledgers.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<schema::Hash>)]
    pub move_id: Option<Hash>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub action: Option<Action>,
    /// The files that it attaches.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub files: Vec<AttachedFile>,
    /// The erasure that has removed its data and metadata.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub erased: Option<crate::erasures::Erased>,
    /// The decimal places of its amounts. Answers count whole shares: with 2, `1250` means 12.50.
    #[serde(default, skip_serializing_if = "Decimals::is_zero")]
    #[schema(value_type = Option<u8>, nullable = false)]
    pub decimals: Decimals,
}

/// An input.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[expect(missing_docs, reason = "comments are part of the OpenAPI document")]
pub struct StepInput {
    #[schema(value_type = Vec<schema::PublicKey>)]
    pub owners_before: Vec<String>,
    pub fulfills: Option<Reference>,
    /// Shares in the output that it spends.
    #[schema(value_type = Option<schema::Amount>)]
    pub amount: Option<String>,
}

/// An output.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[expect(missing_docs, reason = "comments are part of the OpenAPI document")]
pub struct StepOutput {
    pub output_index: u32,
    #[schema(value_type = Vec<schema::PublicKey>)]
    pub public_keys: Vec<String>,
    #[schema(value_type = schema::Amount)]
    pub amount: String,
    /// The transaction that spent it at or before `as_of`.
    #[schema(value_type = Option<schema::Id>)]
    pub spent_by: Option<TransactionId>,
    /// `true` if its shares have left circulation. `spent_by` is then the transaction that created it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub retired: bool,
    /// The ledger for which its shares were locked. `spent_by` is then the transaction that created it.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<schema::Hash>)]
    pub moved_to: Option<ChainId>,
    /// Its escrow, if it was created with one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub escrow: Option<OutputEscrow>,
}
