//! Answers at the admin port while the store is opened. A conversion or a rebuild of the index can take hours, and a
//! supervisor must not take the node for dead meanwhile.

use std::{net::SocketAddr, time::Duration};

use axum::{
    Router,
    http::{StatusCode, header},
    routing::get,
};
use cairn_api::{Serving, serve};
use tokio::{net::TcpListener, sync::watch, task::JoinHandle};

use super::listeners::{clone_listener, listen};

const OPENING: &str = "opens the store; the log shows the progress\n";

/// A usual start is faster than this, so scripts that wait for the port to open find a running node.
const DELAY: Duration = Duration::from_secs(10);

/// The admin port, and a server on it that ends when the sender is dropped.
type Answering = (TcpListener, watch::Sender<bool>);

/// Answers `/livez` with 200 and everything else with 503, once [`DELAY`] has passed.
pub(super) struct Probes(JoinHandle<Option<Answering>>);

impl Probes {
    pub(super) fn start(address: SocketAddr, serving: Serving) -> Self {
        Self(tokio::spawn(async move {
            tokio::time::sleep(DELAY).await;
            // The start reports a busy port after it has opened the store.
            let admin = listen(address, "admin").ok()?;
            let (answering, stop) = watch::channel(false);
            tokio::spawn(serve(clone_listener(&admin).ok()?, router(), serving, stop));
            Some((admin, answering))
        }))
    }

    /// Hands the port over; `None` if it was not opened.
    pub(super) async fn end(self) -> Option<Answering> {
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
