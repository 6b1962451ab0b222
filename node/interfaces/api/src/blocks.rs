//! `GET /blocks?from=HEIGHT` of the admin port: decided blocks with their certificates, for `cairn backup`.

use std::sync::Arc;

use axum::{
    extract::State,
    http::{HeaderValue, StatusCode, Uri, header},
    response::{IntoResponse, Response},
};
use cairn_ledger::ids::Height;
use cairn_query::{At, StoreError};

use crate::{HEIGHT, admin::Admin};

/// A response has at least this many bytes, unless the chain ends before.
const RESPONSE_BYTES_MIN: usize = 8 << 20;

pub(super) async fn blocks(State(admin): State<Arc<Admin>>, uri: Uri) -> Response {
    let (Some(query), Some(genesis)) = (&admin.query, &admin.genesis) else {
        return (StatusCode::NOT_FOUND, "this validator has no chain yet\n").into_response();
    };
    let Some(from) = parse_from(&uri) else {
        return (StatusCode::BAD_REQUEST, "?from= must be a height of at least 1\n")
            .into_response();
    };
    let query = Arc::clone(query);
    // The encoding of a block of protocol 1 has one bit for each validator of the genesis.
    let validators = genesis.validators().len();
    let export = move || query.export_blocks(from, validators, RESPONSE_BYTES_MIN);
    match tokio::task::spawn_blocking(export).await {
        Ok(Ok(At { height, found: bytes })) => {
            let content_type = HeaderValue::from_static("application/octet-stream");
            let headers =
                [(header::CONTENT_TYPE, content_type), (HEIGHT, HeaderValue::from(height.0))];
            (headers, bytes).into_response()
        }
        Ok(Err(error @ StoreError::Pruned { .. })) => {
            let holders = admin.status.borrow().pruning.clone().unwrap_or_default().history;
            (StatusCode::GONE, format!("{error}; {holders}\n")).into_response()
        }
        Ok(Err(error)) => (StatusCode::SERVICE_UNAVAILABLE, format!("{error}\n")).into_response(),
        Err(_) => StatusCode::INTERNAL_SERVER_ERROR.into_response(),
    }
}

/// The height in a query that is exactly `from=HEIGHT`, if it is at least 1.
fn parse_from(uri: &Uri) -> Option<Height> {
    let from: u64 = uri.query()?.strip_prefix("from=")?.parse().ok()?;
    (from > 0).then_some(Height(from))
}
