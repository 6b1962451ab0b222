//! The body of a failed request.

use cairn_ledger::ids::{Height, TransactionId};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::{ErrorCode, TransactionStatus, schema};

/// A problem (RFC 9457).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(example = json!({
    "type": "about:blank", "title": "Service Unavailable",
    "cause": "This validator has not stored the requested height yet", "status": 503, "code": "HEIGHT_NOT_REACHED",
    "detail": "height 12 is not stored here yet: this validator stands at 9",
    "request_id": "5d0bd0e0f3a6c1b2", "wanted_height": 12, "height": 9,
}))]
pub struct Problem {
    /// Always `about:blank`; `code` identifies the problem.
    pub r#type: String,
    /// The name of the HTTP status.
    pub title: String,
    /// A short description of the code.
    #[serde(default)]
    #[schema(required = true)]
    pub cause: String,
    /// The HTTP status.
    pub status: u16,
    /// A stable code, on which programs may rely.
    #[schema(value_type = String)]
    pub code: ErrorCode,
    /// What is wrong with this request, and which values are valid.
    pub detail: String,
    /// The field of the transaction that breaks a rule on its terms, such as `asset.data.serial`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub field: Option<String>,
    /// The id of the request in the validator's log.
    pub request_id: String,
    /// `unknown` if the transaction may still be committed.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>, nullable = false)]
    pub outcome: Option<TransactionStatus>,
    /// The transaction's id.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<schema::Id>, nullable = false)]
    pub id: Option<TransactionId>,
    /// The committed transaction that spent an input. A refusal by a block lacks it; the response to the
    /// same transaction, sent again, has it.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<schema::Id>, nullable = false)]
    pub spent_by: Option<TransactionId>,
    /// The requested height, which is not stored yet.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<u64>, nullable = false)]
    pub wanted_height: Option<Height>,
    /// The height of this validator.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<u64>, nullable = false)]
    pub height: Option<Height>,
}
