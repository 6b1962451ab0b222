//! The status of a transaction.

use std::fmt;

use cairn_ledger::{
    block::Place,
    ids::{Height, TransactionId},
    refusal::{RecordedRefusal, Rule},
};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use utoipa::ToSchema;

use crate::{ErrorCode, schema, time::with_dates};

/// What became of a transaction. Blocks, events and receipts have only committed and refused ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum TransactionStatus {
    /// It waits for a decision.
    Pending,
    /// It is part of the ledger.
    Committed,
    /// A block refused it, or admission rejected it.
    Refused,
    /// No decision came in time; it may still be committed. A status of a later version reads as this.
    #[serde(other)]
    Unknown,
}

impl fmt::Display for TransactionStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

/// Why a transaction was refused or rejected.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Reason {
    /// A stable code, on which programs may rely.
    #[schema(value_type = String)]
    pub code: ErrorCode,
    /// What is wrong, and which values are valid.
    pub message: String,
    /// The field of the transaction that breaks a rule on its terms, such as `asset.data.serial`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub field: Option<String>,
}

#[doc(hidden)]
impl Reason {
    /// The reason that a block recorded.
    pub fn of(why: &RecordedRefusal) -> Self {
        // Blocks record a broken rule as "Class: `field` why", which is part of the protocol.
        let quoted = || Some(why.text.split_once(": `")?.1.split_once("` ")?.0.to_owned());
        let field = (why.number >= Rule::Chain as u16).then(quoted).flatten();
        Self { code: ErrorCode::named(why.code()), message: with_dates(&why.text), field }
    }
}

/// The status of a transaction.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[schema(example = json!({
    "id": "3b5ddc4a5a3e6bd2b3e3d2d5b5b5d3c1f6a3a7c3cbe8e1c4ad0d4c2f4f6f0a11",
    "status": "committed", "height": 12, "index": 3, "as_of": 12,
}))]
pub struct Report {
    /// The transaction's id, if it could be read.
    #[schema(value_type = Option<schema::Id>)]
    pub id: Option<TransactionId>,
    /// `pending`, `committed`, `refused` or `unknown`.
    #[schema(value_type = String, pattern = "^(pending|committed|refused|unknown)$")]
    pub status: TransactionStatus,
    /// Height of the block that decided it.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<u64>, nullable = false)]
    pub height: Option<Height>,
    /// Its index in that block.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub index: Option<u32>,
    /// `true` in the response to a submission if the transaction had been submitted before. It is in
    /// the ledger once, in the block at `height`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    #[schema(value_type = Option<bool>, nullable = false)]
    pub resubmitted: bool,
    /// Why it was refused or rejected.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub reason: Option<Reason>,
    /// The committed transaction, byte for byte as it was submitted, if a single one was requested.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<schema::Transaction>, nullable = false)]
    pub transaction: Option<Box<RawValue>>,
    /// The height at which this is valid.
    #[schema(value_type = u64)]
    pub as_of: Height,
    /// The erasure that has removed its data and metadata.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub erased: Option<crate::erasures::Erased>,
}

#[doc(hidden)]
impl Report {
    /// A report without a block and without a reason.
    pub fn new(id: Option<TransactionId>, status: TransactionStatus, as_of: Height) -> Self {
        let height = None;
        let index = None;
        let reason = None;
        let transaction = None;
        Self {
            id,
            status,
            height,
            index,
            resubmitted: false,
            reason,
            transaction,
            as_of,
            erased: None,
        }
    }

    /// The report on a transaction that a block committed.
    pub fn committed(id: TransactionId, place: Place, as_of: Height) -> Self {
        Self::new(Some(id), TransactionStatus::Committed, as_of).at(place)
    }

    /// The report on a transaction that a block refused.
    pub fn refused(id: TransactionId, place: Place, why: &RecordedRefusal, as_of: Height) -> Self {
        Self::new(Some(id), TransactionStatus::Refused, as_of).at(place).because(Reason::of(why))
    }

    /// Says whether the transaction had been submitted before.
    pub fn resubmitted(self, resubmitted: bool) -> Self {
        Self { resubmitted, ..self }
    }

    /// Adds the reason.
    pub fn because(self, reason: Reason) -> Self {
        Self { reason: Some(reason), ..self }
    }

    fn at(mut self, place: Place) -> Self {
        self.height = Some(place.height);
        self.index = Some(place.index);
        // The response is valid at least at the height of the block that decided the transaction.
        self.as_of = self.as_of.max(place.height);
        self
    }
}
