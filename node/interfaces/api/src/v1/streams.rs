//! `/api/v1/streams/valid_transactions`: all transactions that are committed after the client
//! connected.

use std::sync::Arc;

use axum::{
    Router,
    extract::{
        State,
        ws::{WebSocketUpgrade, rejection::WebSocketUpgradeRejection},
    },
    response::Response,
    routing::get,
};

use super::{
    super::{
        Api, ApiState, add_route,
        error::ApiError,
        stream_stop::StreamStop,
        websocket::{self, MessageFormat},
    },
    respond,
};
use cairn_query::streams::{Filter, StreamKind};

/// Adds the route, which both ports serve.
pub(in super::super) fn routes(router: Router<Arc<Api>>) -> Router<Arc<Api>> {
    add_route(router, "/api/v1/streams/valid_transactions", get(valid_transactions))
}

type Upgrade = Result<WebSocketUpgrade, WebSocketUpgradeRejection>;

async fn valid_transactions(State(api): ApiState, stop: StreamStop, upgrade: Upgrade) -> Response {
    respond(follow(&api, stop, upgrade))
}

fn follow(api: &Arc<Api>, stop: StreamStop, upgrade: Upgrade) -> Result<Response, ApiError> {
    let upgrade = upgrade.map_err(|_| ApiError::NoUpgrade)?;
    // Opened before the handshake is complete, so that the client gets every transaction that is
    // committed after it.
    let event_stream = api.streams.follow(StreamKind::V1, None, Filter::committed());
    let full = || ApiError::TooManyStreams(api.streams.limits().streams);
    Ok(websocket::serve_stream(upgrade, event_stream.ok_or_else(full)?, MessageFormat::V1, stop))
}
