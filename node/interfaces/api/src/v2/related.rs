//! Routes that find committed transactions by the hash of a body, by a group, and by an output that they spend.

use std::sync::Arc;

use axum::{
    Json,
    extract::{Path, State, rejection::PathRejection},
    http::Uri,
    response::Response,
};
use cairn_api_types::{Page, Report, Step, schema};
use cairn_ledger::{
    ids::{Height, OutputReference, TransactionId},
    registry::body_key,
};
use serde::Serialize;
use utoipa::ToSchema;

use super::{
    criteria::parse_hash,
    openapi::{CommonFailures, NotFound},
    parameters::{QueryParameters, parse_id_in_path},
    respond,
};
use crate::{
    Api, ApiState, PathSegment,
    certified::malformed_path,
    error::ApiError,
    readable::Readable,
    reads::{assets::transaction_at, units::add_decimals_to_steps},
    with_height,
};

/// The transaction of a body
///
/// The body of a transaction with a deadline, or of a CREATE with terms, is committed at most once, under
/// any id. After a 404, a transaction with the body may still be pending.
#[utoipa::path(
    get,
    path = "/api/v2/bodies/{hash}",
    operation_id = "get_body",
    tag = "transactions",
    params(("hash" = schema::Hash, Path, description = "The SHA3-256 of the canonical transaction with id and fulfillments null")),
    responses((status = 200, description = "The id and the block", body = Report), NotFound, CommonFailures),
)]
pub(super) async fn body(
    State(api): ApiState,
    PathSegment(hash): PathSegment,
    uri: Uri,
) -> Response {
    respond(get_body(&api, &hash, &uri).await)
}

async fn get_body(api: &Arc<Api>, hash: &str, uri: &Uri) -> Result<Response, ApiError> {
    QueryParameters::parse_and_wait(api, uri, &[]).await?;
    let key = body_key(parse_hash(hash).ok_or_else(malformed_path)?);
    let height = api.latest_height();
    let reading = api.read_blocking(move |query| {
        let Some(id) = query.entry(key, height)? else { return Ok(None) };
        let place = query.committed_at(&id, height)?;
        Ok(place.map(|place| Report::committed(id, place, height)))
    });
    match reading.await? {
        Some(report) => Ok(with_height(height, Json(report))),
        // The 404 names the height that was read. The current height may be later, and its block may have the body.
        None => Ok(with_height(height, ApiError::NotFound.to_v2_response())),
    }
}

/// A transaction's group
///
/// All members of the group of a committed transaction, in their order and in one page. A transaction
/// without a group is the only row. A reader of classes gets only the members in those classes.
#[utoipa::path(
    get,
    path = "/api/v2/transactions/{id}/group",
    operation_id = "get_group",
    tag = "transactions",
    params(("id" = schema::Id, Path, description = "The id of any member")),
    responses((status = 200, description = "The members", body = Page<Step>), NotFound, CommonFailures),
)]
pub(super) async fn group(
    State(api): ApiState,
    PathSegment(id): PathSegment,
    uri: Uri,
) -> Response {
    respond(get_group(&api, &id, &uri).await)
}

async fn get_group(api: &Arc<Api>, id: &str, uri: &Uri) -> Result<Response, ApiError> {
    QueryParameters::parse_and_wait(api, uri, &[]).await?;
    let id = parse_id_in_path(id)?;
    let height = api.latest_height();
    let readable = Readable::current();
    let reading = api.read_blocking(move |query| {
        let Some(place) = query.committed_at(&id, height)? else {
            return Err(ApiError::missing("committed transaction", id, height));
        };
        let mut steps: Vec<Step> = Vec::new();
        let members = readable.group(query, place)?;
        let _scope = query.rehearse(&members, |place| transaction_at(query, **place, height));
        for member_place in members {
            steps.push(Step::from(transaction_at(query, member_place, height)?));
        }
        add_decimals_to_steps(query, &mut steps)?;
        Ok(steps)
    });
    let items = reading.await?;
    Ok(with_height(height, Json(Page::new(height, items, None))))
}

/// The transaction that has spent an output.
#[derive(Serialize, ToSchema)]
struct Spender {
    /// Null if the output is unspent, or if its transaction has no such output.
    #[schema(value_type = Option<schema::Id>)]
    spent_by: Option<TransactionId>,
    /// The height at which this is valid.
    #[schema(value_type = u64)]
    as_of: Height,
}

/// The spender of an output
///
/// The committed transaction that has spent an output. It needs no search index.
#[utoipa::path(
    get,
    path = "/api/v2/outputs/{id}/{index}/spender",
    operation_id = "get_spender",
    tag = "outputs",
    params(
        ("id" = schema::Id, Path, description = "The transaction that has created the output"),
        ("index" = u32, Path, description = "The index of the output in that transaction"),
    ),
    responses((status = 200, description = "Its spender, if any", body = Spender), NotFound, CommonFailures),
)]
pub(super) async fn spender(
    State(api): ApiState,
    path: Result<Path<(String, u32)>, PathRejection>,
    uri: Uri,
) -> Response {
    respond(get_spender(&api, path, &uri).await)
}

async fn get_spender(
    api: &Arc<Api>,
    path: Result<Path<(String, u32)>, PathRejection>,
    uri: &Uri,
) -> Result<Response, ApiError> {
    QueryParameters::parse_and_wait(api, uri, &[]).await?;
    let Path((id, index)) = path.map_err(|_| malformed_path())?;
    let transaction = parse_id_in_path(&id)?;
    let as_of = api.latest_height();
    let reading = api.read_blocking(move |query| {
        if query.committed_at(&transaction, as_of)?.is_none() {
            return Err(ApiError::missing("committed transaction", transaction, as_of));
        }
        Ok(query.spenders(vec![OutputReference { transaction, index }], as_of)?.remove(0))
    });
    let spent_by = reading.await?;
    Ok(with_height(as_of, Json(Spender { spent_by, as_of })))
}
