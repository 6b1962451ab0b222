//! The port of `cairn sink --listen`: probes, status and metrics.

use std::{net::SocketAddr, sync::Arc};

use axum::{
    Json, Router,
    extract::State,
    http::{StatusCode, header},
    response::IntoResponse,
    routing::get,
};
use cairn_api::{ServerLimits, Serving, serve};
use cairn_api_types::{SinkState, SinkStatus};
use cairn_base::exit::{ExitCode, Failure};
use cairn_feed::Reporter;
use cairn_telemetry::metrics::{Format, Metrics};
use tokio::{net::TcpListener, sync::watch};

const CONNECTIONS_MAX: usize = 64;

const OWN_METRICS: [&str; 3] = ["cairn_sink_", "cairn_build_info", "process_"];

#[derive(Clone)]
pub(crate) struct Port {
    pub(crate) reporters: Vec<Reporter>,
    pub(crate) metrics: Arc<Metrics>,
}

impl Port {
    pub(crate) async fn open(
        self,
        address: SocketAddr,
        stop: watch::Receiver<bool>,
    ) -> Result<(), Failure> {
        let listener = TcpListener::bind(address).await.map_err(|error| {
            Failure::new(ExitCode::PortBusy, format!("--listen: {address} cannot be used: {error}"))
        })?;
        let limits = ServerLimits { connections: CONNECTIONS_MAX, ..ServerLimits::default() };
        let serving = Serving::plain(limits, Arc::clone(&self.metrics));
        let routes = Router::new()
            .route("/livez", get(async || "ok\n"))
            .route("/readyz", get(ready))
            .route("/status", get(status))
            .route("/metrics", get(metrics));
        tokio::spawn(serve(listener, routes.with_state(self), serving, stop));
        Ok(())
    }

    fn sinks(&self) -> Vec<SinkStatus> {
        self.reporters.iter().map(Reporter::status).collect()
    }
}

async fn ready(State(port): State<Port>) -> (StatusCode, String) {
    match port.sinks().iter().find(|sink| sink.state != SinkState::Running) {
        None => (StatusCode::OK, "ok\n".to_owned()),
        Some(sink) => (StatusCode::SERVICE_UNAVAILABLE, format!("{sink}\n")),
    }
}

async fn status(State(port): State<Port>) -> impl IntoResponse {
    Json(serde_json::json!({ "sinks": port.sinks() }))
}

async fn metrics(State(port): State<Port>) -> impl IntoResponse {
    let page = port.metrics.page_of(&OWN_METRICS);
    ([(header::CONTENT_TYPE, Format::Text.content_type())], page)
}
