//! Routes for one transaction: its status and its receipt.

use std::sync::Arc;

use axum::{
    Json,
    extract::State,
    http::{StatusCode, Uri},
    response::{IntoResponse, Response},
};
use cairn_base::text::bare;
use cairn_ledger::{
    block::Place,
    ids::{Height, TransactionId},
    refusal::RecordedRefusal,
};
use serde::Serialize;
use serde_json::value::RawValue;
use utoipa::ToSchema;

use super::{
    super::{Api, ApiState, PathSegment, at, error::ApiError, json_text},
    openapi::{CommonFailures, NotFound},
    parameters::QueryParameters,
    respond, schema,
};
use cairn_query::{At, Decision, unreadable};

/// Why a transaction was refused or rejected.
#[derive(Debug, Serialize, ToSchema)]
pub(super) struct Reason {
    /// A stable code, on which programs may rely.
    code: &'static str,
    /// What is wrong, and which values are valid.
    message: String,
}

impl Reason {
    /// The reason that a block recorded.
    pub(super) fn of(why: &RecordedRefusal) -> Self {
        Self { code: why.code(), message: why.text.clone() }
    }
}

/// The status of a transaction.
#[derive(Debug, Serialize, ToSchema)]
#[schema(example = json!({
    "id": "3b5ddc4a5a3e6bd2b3e3d2d5b5b5d3c1f6a3a7c3cbe8e1c4ad0d4c2f4f6f0a11",
    "status": "committed", "height": 12, "index": 3, "as_of": 12,
}))]
pub(super) struct Report {
    /// The transaction's id, if it could be read.
    #[schema(value_type = Option<schema::Id>)]
    id: Option<TransactionId>,
    /// `pending`, `committed`, `refused` or `unknown`.
    #[schema(pattern = "^(pending|committed|refused|unknown)$")]
    status: &'static str,
    /// Height of the block that decided it.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<u64>, nullable = false)]
    height: Option<Height>,
    /// Its index in that block.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    index: Option<u32>,
    /// `true` in the response to a submission if the transaction had been submitted before. It is in
    /// the ledger once, in the block at `height`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    #[schema(value_type = Option<bool>, nullable = false)]
    resubmitted: bool,
    /// Why it was refused or rejected.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    reason: Option<Reason>,
    /// The committed transaction, byte for byte as it was submitted, if a single one was requested.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<schema::Transaction>, nullable = false)]
    transaction: Option<Box<RawValue>>,
    /// The height at which this is valid.
    #[schema(value_type = u64)]
    pub(super) as_of: Height,
}

impl Report {
    pub(super) fn new(id: Option<TransactionId>, status: &'static str, as_of: Height) -> Self {
        let (height, index, reason, transaction) = (None, None, None, None);
        Self { id, status, height, index, resubmitted: false, reason, transaction, as_of }
    }

    /// Says whether the transaction had been submitted before.
    pub(super) fn resubmitted(self, resubmitted: bool) -> Self {
        Self { resubmitted, ..self }
    }

    fn at(mut self, place: Place) -> Self {
        self.height = Some(place.height);
        self.index = Some(place.index);
        // The response is valid at least at the height of the block that decided the transaction.
        self.as_of = self.as_of.max(place.height);
        self
    }

    pub(super) fn because(mut self, code: &'static str, message: String) -> Self {
        self.reason = Some(Reason { code, message });
        self
    }

    pub(super) fn committed(id: TransactionId, place: Place, as_of: Height) -> Self {
        Self::new(Some(id), "committed", as_of).at(place)
    }

    pub(super) fn refused(
        id: TransactionId,
        place: Place,
        why: &RecordedRefusal,
        as_of: Height,
    ) -> Self {
        let report = Self::new(Some(id), "refused", as_of).at(place);
        report.because(why.code(), why.text.clone())
    }
}

/// A report on a single transaction, with an HTTP status.
pub(super) fn alone(status: StatusCode, report: Report) -> Response {
    at(report.as_of, (status, Json(report)).into_response())
}

/// A transaction's status
///
/// Whether it is pending, committed (then the response contains it, byte for byte as submitted) or
/// refused, with its block and the reason.
#[utoipa::path(
    get,
    path = "/api/v2/transactions/{id}",
    operation_id = "get_transaction",
    tag = "transactions",
    params(("id" = schema::Id, Path, description = "The transaction's id")),
    responses((status = 200, description = "The status", body = Report), NotFound, CommonFailures),
)]
pub(super) async fn one(State(api): ApiState, PathSegment(id): PathSegment, uri: Uri) -> Response {
    respond(report_on(&api, &id, &uri).await)
}

async fn report_on(api: &Arc<Api>, id: &str, uri: &Uri) -> Result<Response, ApiError> {
    QueryParameters::ask(api, uri, &[]).await?;
    let id: TransactionId = bare(id).parse().map_err(|_| ApiError::NotFound)?;
    report_of(api, id).await
}

/// The status of a transaction, with the transaction if it is committed.
pub(super) async fn report_of(api: &Arc<Api>, id: TransactionId) -> Result<Response, ApiError> {
    let (pending, answer) = status_of(api, id).await?;
    let as_of = answer.height;
    let report = match answer.found {
        Some(Decision::Committed(place)) => {
            let mut report = Report::committed(id, place, as_of);
            report.transaction = Some(transaction(api, place).await?);
            report
        }
        // It was refused once, and has been submitted again.
        _ if pending => Report::new(Some(id), "pending", as_of),
        Some(Decision::Refused(place, why)) => Report::refused(id, place, &why, as_of),
        None => return Err(ApiError::NotFound),
    };
    Ok(at(report.as_of, Json(report)))
}

async fn transaction(api: &Arc<Api>, place: Place) -> Result<Box<RawValue>, ApiError> {
    let read = api.read(move |query| {
        let bytes = query.body_of(place)?;
        let text = serde_json::from_slice(&bytes).map_err(|error| unreadable(place, error))?;
        Ok(At { height: place.height, found: text })
    });
    Ok(read.await?.found)
}

/// Whether the transaction is pending, and the decision on it. The mempool must be asked first: a
/// transaction that leaves it after that is in the store already.
pub(crate) async fn status_of(
    api: &Arc<Api>,
    id: TransactionId,
) -> Result<(bool, At<Option<Decision>>), ApiError> {
    let pending = api.mempool.is_pending(&id);
    Ok((pending, api.read(move |query| query.decision(&id)).await?))
}

/// A transaction's receipt
///
/// A proof, which can be verified offline, that the federation committed or refused this
/// transaction. Verify it with `cairn verify receipt`.
#[utoipa::path(
    get,
    path = "/api/v2/transactions/{id}/receipt",
    operation_id = "get_receipt",
    tag = "transactions",
    params(
        ("id" = schema::Id, Path, description = "The transaction's id"),
        ("checkpoint" = Option<u64>, Query, description = "The height of the checkpoint in the trust file that will verify it"),
    ),
    responses(
        (status = 200, description = "The receipt", body = Object),
        NotFound,
        CommonFailures
    ),
)]
pub(super) async fn receipt(
    State(api): ApiState,
    PathSegment(id): PathSegment,
    uri: Uri,
) -> Response {
    respond(receipt_for(&api, &id, &uri).await)
}

async fn receipt_for(api: &Arc<Api>, id: &str, uri: &Uri) -> Result<Response, ApiError> {
    let checkpoint = super::receipts::checkpoint(api, uri).await?.unwrap_or(Height(0));
    let id: TransactionId = bare(id).parse().map_err(|_| ApiError::NotFound)?;
    let pending = api.mempool.is_pending(&id);
    let answer = api.read(move |query| query.receipt_from(checkpoint, &id)).await?;
    match answer.found {
        Some(text) => Ok(at(answer.height, json_text(StatusCode::OK, text))),
        None if pending => Err(ApiError::StillPending(id)),
        None => Err(ApiError::NotFound),
    }
}
