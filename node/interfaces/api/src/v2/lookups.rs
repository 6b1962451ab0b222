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
use cairn_ledger::{idempotency::IdempotencyKey, ids::TransactionId};
use cairn_query::At;

use super::{openapi::CommonFailures, parameters::QueryParameters, respond};
use crate::{Api, ApiState, body::require_json, error::ApiError, with_height};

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
    respond(look_up(&api, request).await)
}

async fn look_up(api: &Arc<Api>, request: Request) -> Result<Response, ApiError> {
    QueryParameters::parse_and_wait(api, request.uri(), &[]).await?;
    require_json(request.headers())?;
    let asked =
        serde_json::from_slice::<Lookup>(&api.body(request, 1 << 20).await?).map_err(|why| {
            let wanted = format!("must have `ids` or `idempotency_keys`: {:.200}", why.to_string());
            ApiError::Value { name: "body", wanted }
        })?;
    let asked = Some(asked).filter(|it| it.ids.len().max(it.idempotency_keys.len()) <= LOOKUP_MAX);
    let wanted = format!("must have at most {LOOKUP_MAX} `ids`, and as many `idempotency_keys`");
    let asked = asked.ok_or(ApiError::Value { name: "body", wanted })?;
    let as_of = api.latest();
    let read = api.read(move |query| {
        let report = |id: TransactionId| {
            // A pruned or damaged block does not change that the transaction is committed.
            let erased = |at| query.body_of(at).and_then(|it| query.erasure_of(&it)).ok().flatten();
            let found = |at| Report { erased: erased(at), ..Report::committed(id, at, as_of) };
            query.committed_at(&id, as_of).map(|it| it.map(found))
        };
        let ids = asked.ids.iter().copied().map(report).collect::<Result<_, _>>()?;
        let rows = asked
            .idempotency_keys
            .iter()
            .map(|it| IdempotencyKey { payer: it.payer, hash: it.key }.row());
        let users = query.spenders(rows.collect(), as_of)?.into_iter();
        let idempotency_keys =
            users.map(|id| id.map_or(Ok(None), report)).collect::<Result<_, _>>()?;
        Ok(At { height: as_of, found: LookupResult { ids, idempotency_keys, as_of } })
    });
    Ok(with_height(as_of, Json(read.await?.found)))
}
