//! Answers at the admin port while the store is opened. A conversion or a rebuild of the index can take hours, and a
//! supervisor must not take the node for dead meanwhile.

use std::{net::SocketAddr, time::Duration};

use axum::{
    Router,
    http::{StatusCode, header},
    routing::get,
};
use cairn_api::{Serving, serve};
use tokio::{sync::watch, task::JoinHandle};

use super::listeners::{EarlyAdminPort, clone_listener, listen};

const OPENING: &str = "opens the store; the log shows the progress\n";

/// A usual start is faster than this, so scripts that wait for the port to open find a running node.
const DELAY: Duration = Duration::from_secs(10);

/// Answers `/livez` with 200 and everything else with 503, once [`DELAY`] has passed.
pub(super) struct Probes(JoinHandle<Option<EarlyAdminPort>>);

impl Probes {
    pub(super) fn start(address: SocketAddr, serving: Serving) -> Self {
        Self(tokio::spawn(async move {
            tokio::time::sleep(DELAY).await;
            // The start reports a busy port after it has opened the store.
            let listener = listen(address, "admin").ok()?;
            let (stop_server, stop) = watch::channel(false);
            tokio::spawn(serve(clone_listener(&listener).ok()?, router(), serving, stop));
            Some(EarlyAdminPort { listener, stop_server })
        }))
    }

    /// Hands the port over; `None` if it was not opened.
    pub(super) async fn into_port(self) -> Option<EarlyAdminPort> {
        self.0.abort();
        self.0.await.ok().flatten()
    }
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
