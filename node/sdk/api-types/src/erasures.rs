//! Erasures: their plans, the marks that they leave, and the confirmations of validators.

use cairn_ledger::{
    encoding::Writer,
    ids::{ChainId, Hash, Height, PublicKey, TransactionId},
    signature::{Claim, SigningKey, holds},
};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use utoipa::ToSchema;

use crate::{PolicyVoter, schema};

/// The greatest number of transactions in one plan.
pub const PLAN_TRANSACTIONS_MAX: usize = 10_000;

/// When and on whose word the data of a transaction was erased.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Erased {
    /// The id of the erasure.
    #[schema(value_type = schema::Id)]
    pub erasure: TransactionId,
    /// The height of its block.
    #[schema(value_type = u64)]
    pub height: Height,
    /// The time of that block, in Unix milliseconds.
    pub time_ms: u64,
    /// `issuer`, `owner`, `administrator`, `retention` or `election`; null while this node lacks the erasure.
    pub ground: Option<String>,
    /// The keys that signed the erasure.
    #[schema(value_type = Vec<schema::PublicKey>)]
    pub signers: Vec<PublicKey>,
}

/// A committed erasure.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ErasureEntry {
    /// The id of its transaction.
    #[schema(value_type = schema::Id)]
    pub id: TransactionId,
    /// The height of its block.
    #[schema(value_type = u64)]
    pub height: Height,
    /// Its index in that block.
    pub index: u32,
    /// The time of that block, in Unix milliseconds.
    pub time_ms: u64,
    /// `issuer`, `owner`, `administrator`, `retention` or `election`.
    pub ground: String,
    /// The keys that signed it.
    #[schema(value_type = Vec<schema::PublicKey>)]
    pub signers: Vec<PublicKey>,
    /// The transactions that it names.
    pub targets: Vec<ErasureTarget>,
    /// The blocks of this node with committed or refused copies of them, in ascending order.
    #[schema(value_type = Vec<u64>)]
    pub heights: Vec<Height>,
    /// Whether this node has carried it out.
    pub done: bool,
}

/// A transaction that an erasure names.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ErasureTarget {
    /// Its asset.
    #[schema(value_type = schema::Id)]
    pub asset_id: TransactionId,
    /// Its id.
    #[schema(value_type = schema::Id)]
    pub transaction_id: TransactionId,
}

/// Which validators confirm an erasure now.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ErasureStatus {
    /// The erasure.
    pub erasure: ErasureEntry,
    /// The chain.
    #[schema(value_type = schema::Hash)]
    pub chain_id: ChainId,
    /// The challenge of the request, which each signature covers.
    #[schema(value_type = schema::Hash)]
    pub challenge: Hash,
    /// Whether every validator has confirmed.
    pub complete: bool,
    /// The current validators.
    pub validators: Vec<ErasureValidator>,
    /// The height of this node.
    #[schema(value_type = u64)]
    pub as_of: Height,
}

/// A validator, and whether it confirms an erasure.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ErasureValidator {
    /// Its name.
    pub name: String,
    /// The key that signs its confirmation.
    #[schema(value_type = schema::PublicKey)]
    pub consensus_key: PublicKey,
    /// Its confirmation.
    pub confirmation: Option<ErasureConfirmation>,
    /// Why there is none.
    pub reason: Option<String>,
}

/// A validator's word that it has carried out an erasure and all earlier ones.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ErasureConfirmation {
    /// The last block that it has searched for copies.
    #[schema(value_type = u64)]
    pub height: Height,
    /// When it signed, in Unix milliseconds.
    pub time_ms: u64,
    /// The Ed25519 signature of its consensus key.
    #[schema(value_type = schema::Hex)]
    pub signature: String,
}

/// What a validator is asked to confirm.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[doc(hidden)]
pub struct ConfirmationRequest {
    /// The chain.
    pub chain: ChainId,
    /// The erasure.
    pub erasure: TransactionId,
    /// Random bytes of the client, so that an earlier confirmation does not pass for a new one.
    pub challenge: Hash,
}

impl ConfirmationRequest {
    /// Signs the confirmation.
    pub fn confirm(&self, height: Height, time_ms: u64, key: &SigningKey) -> ErasureConfirmation {
        let signature = hex::encode(key.sign(&self.sign_bytes(height, time_ms)));
        ErasureConfirmation { height, time_ms, signature }
    }

    /// Verifies the answer of a validator. The error of `answer` is its reason to decline.
    pub fn judge(
        &self,
        name: &str,
        consensus_key: PublicKey,
        answer: Result<ErasureConfirmation, String>,
    ) -> ErasureValidator {
        let verified = answer.and_then(|it| {
            let message = &self.sign_bytes(it.height, it.time_ms);
            let mut signature = [0; 64];
            let is_valid = hex::decode_to_slice(&it.signature, &mut signature).is_ok()
                && holds(&Claim { key: consensus_key, message, signature });
            is_valid.then_some(it).ok_or_else(|| "its signature is invalid".to_owned())
        });
        let reason = verified.clone().err();
        let confirmation = verified.ok();
        ErasureValidator { name: name.to_owned(), consensus_key, confirmation, reason }
    }

    fn sign_bytes(&self, height: Height, time_ms: u64) -> Vec<u8> {
        let mut writer = Writer::tagged(b"cairn/erasure-confirmation/1");
        writer.raw(&self.chain.0).raw(&self.erasure.0).raw(&self.challenge.0);
        writer.u64(height.0).u64(time_ms);
        writer.finish()
    }
}

/// How far a node is with the erasures of its chain.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[doc(hidden)]
pub struct ErasureProgress {
    /// The last block that it has searched for erasures and copies.
    pub scanned: Height,
    /// The number of erasures that it cannot confirm yet.
    pub pending: usize,
    /// Why the work does not go on, and how many marks no committed erasure proves.
    pub problem: Option<String>,
}

/// What somebody wants erased.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct PlanRequest {
    /// Transactions, committed or refused.
    #[schema(value_type = Vec<schema::Id>)]
    pub transactions: Vec<TransactionId>,
    /// Assets, each of which stands for all its transactions.
    #[schema(value_type = Vec<schema::Id>)]
    pub assets: Vec<TransactionId>,
    /// The keys that will sign.
    #[serde(deserialize_with = "crate::address::deserialize_all")]
    #[schema(value_type = Vec<schema::KeyOrAddress>)]
    pub signers: Vec<PublicKey>,
    /// `issuer`, `owner`, `administrator`, `retention` or `election`; by default the first that holds.
    pub ground: Option<String>,
}

/// What an erasure would remove, and the declarations that it takes.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ErasurePlan {
    /// One item for each transaction.
    pub items: Vec<PlanItem>,
    /// The erasures that name all items in the state `erasable`.
    pub declarations: Vec<PlannedErasure>,
    /// Refused transfers of the assets that still have data. They are no items; an election can erase them.
    #[serde(default)]
    #[schema(value_type = Vec<schema::Id>)]
    pub refused_transfers: Vec<TransactionId>,
    /// The height at which this is valid.
    #[schema(value_type = u64)]
    pub as_of: Height,
}

/// A transaction in a plan.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PlanItem {
    /// Its id.
    #[schema(value_type = schema::Id)]
    pub transaction_id: TransactionId,
    /// Its asset, if that is known.
    #[schema(value_type = Option<schema::Id>)]
    pub asset_id: Option<TransactionId>,
    /// Whether the signers can erase it.
    pub state: PlanState,
    /// The ground on which they can.
    pub ground: Option<String>,
    /// Why they cannot.
    pub reason: Option<String>,
    /// The erasure that covers it already.
    #[schema(value_type = Option<schema::Id>)]
    pub erasure: Option<TransactionId>,
    /// Whether it has salt. Without salt, its id still confirms a correct guess of the data.
    pub salted: bool,
    /// Whether it was refused and never committed.
    pub refused: bool,
    /// The first 32 fields that go, such as `data.name`.
    pub fields: Vec<String>,
    /// The unique fields, whose hashes stay.
    pub unique: Vec<String>,
}

/// Whether a transaction can be erased.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum PlanState {
    /// A declaration of the plan names it.
    Erasable,
    /// The signers have no ground; other keys or an election can erase it.
    NeedsElection,
    /// A committed erasure covers it.
    Erased,
    /// It has nothing that could be erased.
    NoData,
    /// Nobody can erase it.
    Impossible,
}

/// An erasure that is not signed yet.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct PlannedErasure {
    /// Its ground.
    pub ground: String,
    /// The `asset.data` of its declaration.
    #[schema(value_type = schema::FreeForm)]
    pub data: Box<RawValue>,
    /// In an election: the members and their votes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub voters: Vec<PolicyVoter>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_confirmation_answers_one_request_and_is_of_one_key() {
        let [key, other] = [1, 2].map(|seed| SigningKey::from_seed([seed; 32]));
        let chain = ChainId([1; 32]);
        let erasure = TransactionId([2; 32]);
        let challenge = Hash([3; 32]);
        let asked = ConfirmationRequest { chain, erasure, challenge };
        let by = |request: ConfirmationRequest, key| request.confirm(Height(7), 9, key);
        #[rustfmt::skip]
        let table = [
            (by(asked, &key),                                                            true),
            (by(asked, &other),                                                          false),
            (by(ConfirmationRequest { chain: ChainId([0; 32]), ..asked }, &key),         false),
            (by(ConfirmationRequest { erasure: TransactionId([0; 32]), ..asked }, &key), false),
            (by(ConfirmationRequest { challenge: Hash([0; 32]), ..asked }, &key),        false),
            (ErasureConfirmation { height: Height(8), ..by(asked, &key) },               false),
            (ErasureConfirmation { time_ms: 10, ..by(asked, &key) },                     false),
            (ErasureConfirmation { signature: "00".to_owned(), ..by(asked, &key) },      false),
        ];
        for (row, (confirmation, is_valid)) in table.into_iter().enumerate() {
            let judged = asked.judge("a", key.public(), Ok(confirmation));
            assert_eq!(judged.confirmation.is_some(), is_valid, "{row}");
        }
    }
}
