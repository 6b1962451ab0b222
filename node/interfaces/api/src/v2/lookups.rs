//! The route that says which of many transactions are committed.

use std::sync::Arc;

use axum::{
    Json,
    extract::{Request, State},
    response::Response,
};
use cairn_api_types::{
    Problem, Report,
    lookup::{LOOKUP_MAX, Lookup, LookupResult},
};
use cairn_ledger::{
    idempotency::IdempotencyKey,
    ids::{Height, TransactionId},
};
use cairn_query::{Query, StoreError};

use super::{openapi::CommonFailures, parameters::QueryParameters, respond};
use crate::{Api, ApiState, body::require_json, error::ApiError, with_height};

/// Maximum size of a body in bytes.
const BODY_BYTES_MAX: usize = 1024 * 1024;

/// Look up many transactions
///
/// Which of them are committed, all at one height. It changes nothing, and needs the right to read.
#[utoipa::path(
    post,
    path = "/api/v2/lookups",
    operation_id = "look_up_transactions",
    tag = "transactions",
    request_body = Lookup,
    responses(
        (status = 200, description = "Their ids and blocks", body = LookupResult),
        (status = 413, description = "The body is larger than 1 MiB (`BODY_TOO_LARGE`)", body = Problem, content_type = "application/problem+json"),
        (status = 415, description = "The body is not `application/json` (`MEDIA_TYPE`)", body = Problem, content_type = "application/problem+json"),
        CommonFailures
    ),
)]
pub(super) async fn many(State(api): ApiState, request: Request) -> Response {
    respond(look_up_transactions(&api, request).await)
}

async fn look_up_transactions(api: &Arc<Api>, request: Request) -> Result<Response, ApiError> {
    QueryParameters::parse_and_wait(api, request.uri(), &[]).await?;
    require_json(request.headers())?;
    let body = api.body(request, BODY_BYTES_MAX).await?;
    let lookup = parse_lookup(&body.bytes)?;
    let as_of = api.latest_height();
    let result = api.read_blocking(move |query| Ok(look_up(query, &lookup, as_of)?)).await?;
    Ok(with_height(as_of, Json(result)))
}

fn parse_lookup(body: &[u8]) -> Result<Lookup, ApiError> {
    let lookup: Lookup = serde_json::from_slice(body).map_err(|error| {
        let wanted = format!("must have `ids` or `idempotency_keys`: {:.200}", error.to_string());
        ApiError::Value { name: "body", wanted }
    })?;
    if lookup.ids.len() > LOOKUP_MAX || lookup.idempotency_keys.len() > LOOKUP_MAX {
        let wanted =
            format!("must have at most {LOOKUP_MAX} `ids`, and as many `idempotency_keys`");
        return Err(ApiError::Value { name: "body", wanted });
    }
    Ok(lookup)
}

fn look_up(query: &Query, lookup: &Lookup, as_of: Height) -> Result<LookupResult, StoreError> {
    let mut reports_by_id = Vec::with_capacity(lookup.ids.len());
    for id in &lookup.ids {
        reports_by_id.push(report_if_committed(query, *id, as_of)?);
    }
    // The state has a row for each used key. The transaction that has used the key counts as the row's spender.
    let rows = lookup
        .idempotency_keys
        .iter()
        .map(|key| IdempotencyKey { payer: key.payer, hash: key.key }.row());
    let mut reports_by_key = Vec::with_capacity(lookup.idempotency_keys.len());
    for spender in query.spenders(rows.collect(), as_of)? {
        let report = match spender {
            Some(id) => report_if_committed(query, id, as_of)?,
            None => None,
        };
        reports_by_key.push(report);
    }
    Ok(LookupResult { ids: reports_by_id, idempotency_keys: reports_by_key, as_of })
}

fn report_if_committed(
    query: &Query,
    id: TransactionId,
    as_of: Height,
) -> Result<Option<Report>, StoreError> {
    let Some(place) = query.committed_at(&id, as_of)? else { return Ok(None) };
    // Ignore errors: a pruned or damaged block does not change that the transaction is committed.
    let erased = query.body_of(place).and_then(|bytes| query.erasure_of(&bytes)).unwrap_or(None);
    Ok(Some(Report { erased, ..Report::committed(id, place, as_of) }))
}
