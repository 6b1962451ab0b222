//! Routes for one transaction: its status and its receipt.

use std::sync::Arc;

use axum::{
    Json,
    extract::State,
    http::{StatusCode, Uri},
    response::{IntoResponse, Response},
};
use cairn_api_types::{Report, TransactionStatus, erasures::Erased, schema};
use cairn_base::text::bare;
use cairn_ledger::{
    block::Place,
    erasure::mark_of,
    execution::Outcome,
    ids::{Height, TransactionId},
};
use serde_json::value::RawValue;

use super::{
    super::{
        Api, ApiState, PathSegment, certified::malformed_path, error::ApiError, json_text,
        with_height,
    },
    openapi::{CommonFailures, NotFound},
    parameters::QueryParameters,
    respond,
};
use cairn_query::{At, Decision, unreadable};

/// A report on a single transaction, with an HTTP status.
pub(super) fn alone(status: StatusCode, report: Report) -> Response {
    with_height(report.as_of, (status, Json(report)).into_response())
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
    QueryParameters::parse_and_wait(api, uri, &[]).await?;
    let id: TransactionId = bare(id).parse().map_err(|_| malformed_path())?;
    report_of(api, id).await
}

/// The status of a transaction, with the transaction if it is committed.
pub(super) async fn report_of(api: &Arc<Api>, id: TransactionId) -> Result<Response, ApiError> {
    let (pending, answer) = read_status(api, id).await?;
    let as_of = answer.height;
    let report = match answer.found {
        Some(Decision::Committed(Place { height, .. })) if height <= api.query.pruned_to() => {
            return Err(ApiError::Pruned(format!(
                "transaction {id} is committed in block {height}, which this node has pruned"
            )));
        }
        Some(Decision::Committed(place)) => {
            let mut report = Report::committed(id, place, as_of);
            let (text, erased) = transaction(api, place).await?;
            (report.transaction, report.erased) = (Some(text), erased);
            report
        }
        // It was refused once, and has been submitted again.
        _ if pending => Report::new(Some(id), TransactionStatus::Pending, as_of),
        Some(Decision::Refused(place, why)) => {
            let report = Report::refused(id, place, &why, as_of);
            let erased = api.read(move |query| {
                let mark = mark_of(&query.body_of(place)?, &Outcome::Refused(why));
                Ok(At { height: as_of, found: mark.map(|it| query.explain_mark(it)) })
            });
            Report { erased: erased.await?.found, ..report }
        }
        None => return Err(ApiError::missing("transaction", id, as_of)),
    };
    Ok(with_height(report.as_of, Json(report)))
}

async fn transaction(
    api: &Arc<Api>,
    place: Place,
) -> Result<(Box<RawValue>, Option<Erased>), ApiError> {
    let read = api.read(move |query| {
        let bytes = query.body_of(place)?;
        let text = serde_json::from_slice(&bytes).map_err(|error| unreadable(place, error))?;
        Ok(At { height: place.height, found: (text, query.erasure_of(&bytes)?) })
    });
    Ok(read.await?.found)
}

/// Whether the transaction is pending, and the decision on it. The mempool must be asked first: a
/// transaction that leaves it after that is in the store already.
pub async fn read_status(
    api: &Arc<Api>,
    id: TransactionId,
) -> Result<(bool, At<Option<Decision>>), ApiError> {
    // Validators differ in what is pending, and a later commit hides a refusal.
    if let Some(height) = crate::certified::pinned() {
        let committed = api.read(move |query| {
            Ok(At { height, found: query.committed_at(&id, height)?.map(Decision::Committed) })
        });
        return Ok((false, committed.await?));
    }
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
        (status = 200, description = "The receipt", body = schema::Receipt),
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
    let id: TransactionId = bare(id).parse().map_err(|_| malformed_path())?;
    let pending = api.mempool.is_pending(&id);
    let answer = api.read(move |query| query.receipt_from(checkpoint, &id)).await?;
    match answer.found {
        Some(text) => Ok(with_height(answer.height, json_text(StatusCode::OK, text))),
        None if pending => Err(ApiError::StillPending(id)),
        None => Err(ApiError::missing("transaction", id, answer.height)),
    }
}
