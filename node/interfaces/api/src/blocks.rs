//! `GET /blocks?from=HEIGHT` of the admin port: decided blocks with their certificates, for `cairn backup`.

use std::sync::Arc;

use axum::{
    extract::State,
    http::{HeaderValue, StatusCode, Uri, header},
    response::{IntoResponse, Response},
};
use cairn_ledger::ids::Height;

use super::{HEIGHT, admin::Admin};

/// A response has at least this many bytes, unless the chain ends before.
const BYTES: usize = 8 << 20;

pub(super) async fn blocks(State(admin): State<Arc<Admin>>, uri: Uri) -> Response {
    let (Some(query), Some(genesis)) = (&admin.query, &admin.genesis) else {
        return (StatusCode::NOT_FOUND, "this validator has no chain yet\n").into_response();
    };
    let from = uri.query().and_then(|query| query.strip_prefix("from=")?.parse().ok());
    let Some(from) = from.filter(|from| *from > 0) else {
        return (StatusCode::BAD_REQUEST, "?from= must be a height of at least 1\n")
            .into_response();
    };
    let query = Arc::clone(query);
    let validators = genesis.validators().len();
    let read = move || query.export_blocks(Height(from), validators, BYTES);
    match tokio::task::spawn_blocking(read).await {
        Ok(Ok(read)) => {
            let kind = HeaderValue::from_static("application/octet-stream");
            let headers =
                [(header::CONTENT_TYPE, kind), (HEIGHT, HeaderValue::from(read.height.0))];
            (headers, read.found).into_response()
        }
        Ok(Err(error @ cairn_query::StoreError::Pruned { .. })) => {
            let holders = admin.status.borrow().pruning.clone().unwrap_or_default().history;
            (StatusCode::GONE, format!("{error}; {holders}\n")).into_response()
        }
        Ok(Err(error)) => (StatusCode::SERVICE_UNAVAILABLE, format!("{error}\n")).into_response(),
        Err(_) => StatusCode::INTERNAL_SERVER_ERROR.into_response(),
    }
}
