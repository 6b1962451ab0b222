//! Answers at the admin port while the store is opened. A conversion or a rebuild of the index can take hours, and a
//! supervisor must not take the node for dead meanwhile.

use axum::{
    Router,
    http::{StatusCode, header},
    routing::get,
};
use cairn_api::{Serving, serve};
use cairn_base::exit::Failure;
use tokio::{net::TcpListener, sync::watch};

use super::listeners::clone_listener;

const OPENING: &str = "opens the store; the log shows the progress\n";

/// Answers `/livez` with 200 and everything else with 503, until the result is dropped. The port stays open then.
pub(super) fn answer(
    admin: &TcpListener,
    serving: Serving,
) -> Result<watch::Sender<bool>, Failure> {
    let (answering, stop) = watch::channel(false);
    tokio::spawn(serve(clone_listener(admin)?, router(), serving, stop));
    Ok(answering)
}

fn router() -> Router {
    // Each connection is closed, so that the next request can reach the running node.
    let live = async || ([(header::CONNECTION, "close")], "ok\n");
    let not_ready = async || {
        let headers = [(header::CONNECTION, "close"), (header::RETRY_AFTER, "1")];
        (StatusCode::SERVICE_UNAVAILABLE, headers, OPENING)
    };
    Router::new().route("/livez", get(live)).fallback(not_ready)
}
