//! The route that finds the transaction of an idempotency key.

use std::sync::Arc;

use axum::{
    extract::{Path, State, rejection::PathRejection},
    http::Uri,
    response::Response,
};
use cairn_api_types::{Report, schema};
use cairn_base::text::bare;
use cairn_ledger::idempotency::IdempotencyKey;

use super::{
    openapi::{CommonFailures, NotFound},
    parameters::{QueryParameters, parse_key_in_path},
    respond,
    transactions::report_status,
};
use crate::{Api, ApiState, certified::malformed_path, error::ApiError};

/// The transaction of an idempotency key
///
/// The committed transaction that has this payer and key in `metadata.$cairn.idempotency`. There is at
/// most one. After a 404, a transaction with the key may still be pending.
#[utoipa::path(
    get,
    path = "/api/v2/idempotency-keys/{payer}/{key}",
    operation_id = "get_idempotency_key",
    tag = "transactions",
    params(
        ("payer" = schema::KeyOrAddress, Path, description = "The payer's public key"),
        ("key" = schema::Id, Path, description = "The key, as in the transaction"),
    ),
    responses((status = 200, description = "The transaction and its block", body = Report), NotFound, CommonFailures),
)]
pub(super) async fn one(
    State(api): ApiState,
    path: Result<Path<(String, String)>, PathRejection>,
    uri: Uri,
) -> Response {
    respond(get_idempotency_key(&api, path, &uri).await)
}

async fn get_idempotency_key(
    api: &Arc<Api>,
    path: Result<Path<(String, String)>, PathRejection>,
    uri: &Uri,
) -> Result<Response, ApiError> {
    QueryParameters::parse_and_wait(api, uri, &[]).await?;
    let Path((payer, hash)) = path.map_err(|_| malformed_path())?;
    let hash = bare(&hash).parse().map_err(|_| malformed_path())?;
    let key = IdempotencyKey { payer: parse_key_in_path(&payer)?, hash };
    let id = api.read(move |query| query.transaction_with_key(&key)).await?.found;
    report_status(api, id.ok_or(ApiError::NotFound)?).await
}
