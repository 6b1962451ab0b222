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
use cairn_query::streams::{Filter, StreamKind};

use super::respond;
use crate::{
    Api, ApiState, add_route,
    error::ApiError,
    stream_stop::StreamStop,
    websocket::{self, MessageFormat},
};

/// Adds the route, which both the port of the API and the port for events serve.
pub(super) fn routes(router: Router<Arc<Api>>) -> Router<Arc<Api>> {
    add_route(router, "/api/v1/streams/valid_transactions", get(valid_transactions))
}

type Upgrade = Result<WebSocketUpgrade, WebSocketUpgradeRejection>;

async fn valid_transactions(State(api): ApiState, stop: StreamStop, upgrade: Upgrade) -> Response {
    respond(open_stream(&api, stop, upgrade))
}

fn open_stream(api: &Api, stop: StreamStop, upgrade: Upgrade) -> Result<Response, ApiError> {
    let upgrade = upgrade.map_err(|_| ApiError::NoUpgrade)?;
    // The stream is opened before the handshake is complete, so that the client gets every transaction that is
    // committed after the handshake.
    let Some(event_stream) = api.streams.follow(StreamKind::V1, None, Filter::committed()) else {
        return Err(ApiError::TooManyStreams(api.streams.limits().streams));
    };
    Ok(websocket::serve_stream(upgrade, event_stream, MessageFormat::V1, stop))
}
