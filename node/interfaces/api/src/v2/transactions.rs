//! Routes for one transaction: its status and its receipt.

use std::sync::Arc;

use axum::{
    Json,
    extract::State,
    http::{StatusCode, Uri},
    response::Response,
};
use cairn_api_types::{Report, TransactionStatus, schema};
use cairn_ledger::{
    block::Place,
    erasure::mark_of,
    execution::Outcome,
    ids::{Height, TransactionId},
    refusal::RecordedRefusal,
};
use cairn_query::{At, Decision, unreadable};
use serde_json::value::RawValue;

use super::{
    openapi::{CommonFailures, NotFound},
    parameters::{QueryParameters, parse_id_in_path},
    receipts::parse_checkpoint,
    respond,
};
use crate::{Api, ApiState, PathSegment, certified, error::ApiError, json_text, with_height};

/// What this node knows about a transaction.
#[derive(Debug)]
pub struct KnownStatus {
    /// Whether the transaction is in the mempool. A refused transaction can be pending again.
    pub is_pending: bool,
    /// The decision of a stored block.
    pub decision: At<Option<Decision>>,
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
    respond(get_transaction(&api, &id, &uri).await)
}

async fn get_transaction(api: &Arc<Api>, id: &str, uri: &Uri) -> Result<Response, ApiError> {
    QueryParameters::parse_and_wait(api, uri, &[]).await?;
    let id = parse_id_in_path(id)?;
    report_status(api, id).await
}

/// Responds with the status of a transaction, and with the transaction if it is committed.
pub(super) async fn report_status(api: &Arc<Api>, id: TransactionId) -> Result<Response, ApiError> {
    let KnownStatus { is_pending, decision } = read_status(api, id).await?;
    let as_of = decision.height;
    let report = match decision.found {
        Some(Decision::Committed(place)) => report_committed(api, id, place, as_of).await?,
        // This comes before a refusal, because a refused transaction may have been submitted again.
        _ if is_pending => Report::new(Some(id), TransactionStatus::Pending, as_of),
        Some(Decision::Refused(place, refusal)) => {
            report_refused(api, id, place, refusal, as_of).await?
        }
        None => return Err(ApiError::missing("transaction", id, as_of)),
    };
    Ok(with_height(report.as_of, Json(report)))
}

async fn report_committed(
    api: &Api,
    id: TransactionId,
    place: Place,
    as_of: Height,
) -> Result<Report, ApiError> {
    let height = place.height;
    // The read below would fail too. This error also tells the client that the transaction is committed.
    if height <= api.query.pruned_to() {
        return Err(ApiError::Pruned(format!(
            "transaction {id} is committed in block {height}, which this node has pruned"
        )));
    }
    api.read_blocking(move |query| {
        let bytes = query.body_of(place)?;
        let text: Box<RawValue> =
            serde_json::from_slice(&bytes).map_err(|error| unreadable(place, error))?;
        let erased = query.erasure_of(&bytes)?;
        Ok(Report { transaction: Some(text), erased, ..Report::committed(id, place, as_of) })
    })
    .await
}

async fn report_refused(
    api: &Api,
    id: TransactionId,
    place: Place,
    refusal: RecordedRefusal,
    as_of: Height,
) -> Result<Report, ApiError> {
    // Unlike a commit, a refusal was read from its block, so that block was not pruned.
    api.read_blocking(move |query| {
        let report = Report::refused(id, place, &refusal, as_of);
        let mark = mark_of(&query.body_of(place)?, &Outcome::Refused(refusal));
        Ok(Report { erased: mark.map(|mark| query.explain_mark(mark)), ..report })
    })
    .await
}

/// Looks a transaction up in the mempool and in the store.
pub async fn read_status(api: &Arc<Api>, id: TransactionId) -> Result<KnownStatus, ApiError> {
    // In a certified read all validators must give the same answer for one height. So it reports only commits:
    // validators differ in what is pending, and a later commit hides a refusal.
    if let Some(height) = certified::pinned_height() {
        let place = api.read_blocking(move |query| Ok(query.committed_at(&id, height)?)).await?;
        let decision = At { height, found: place.map(Decision::Committed) };
        return Ok(KnownStatus { is_pending: false, decision });
    }
    // The mempool is asked first: a transaction that leaves it after that is in the store already.
    let is_pending = api.mempool.is_pending(&id);
    let decision = api.read(move |query| query.decision(&id)).await?;
    Ok(KnownStatus { is_pending, decision })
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
    respond(get_receipt(&api, &id, &uri).await)
}

async fn get_receipt(api: &Arc<Api>, id: &str, uri: &Uri) -> Result<Response, ApiError> {
    // Without a checkpoint, the receipt is for a trust file that has only the genesis.
    let checkpoint = parse_checkpoint(api, uri).await?.unwrap_or(Height(0));
    let id = parse_id_in_path(id)?;
    // The mempool is asked before the store, as in `read_status`.
    let is_pending = api.mempool.is_pending(&id);
    let At { height, found: receipt } =
        api.read(move |query| query.receipt_from(checkpoint, &id)).await?;
    match receipt {
        Some(text) => Ok(with_height(height, json_text(StatusCode::OK, text))),
        None if is_pending => Err(ApiError::StillPending(id)),
        None => Err(ApiError::missing("transaction", id, height)),
    }
}
