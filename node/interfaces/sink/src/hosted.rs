//! Sinks inside a node. They have a thread of their own, and call the node's API without a socket.

use std::{path::PathBuf, sync::Arc, time::Duration};

use axum::{
    Router,
    body::{Body, to_bytes},
};
use cairn_api::{NodeStatus, access::InProcess};
use cairn_base::exit::Failure;
use cairn_feed::{
    Context, Ledger, Recoveries, Reporter, Request, SinkError, Transport, TransportError,
};
use cairn_ledger::{genesis::Genesis, ids::Height, trust::Trust};
use cairn_telemetry::metrics::Metrics;
use tokio::{
    runtime::{Builder, Handle},
    sync::watch,
    task::{JoinHandle, JoinSet},
    time::timeout,
};
use tower::Service as _;

use crate::{SinksConfig, supervisor::Sink};

const STATUS_INTERVAL: Duration = Duration::from_millis(200);

/// The parts of a node that its sinks use.
#[derive(Debug)]
pub struct SinkHost {
    /// The routes of the API.
    pub api: Router,
    /// The genesis.
    pub genesis: Arc<Genesis>,
    /// The data directory.
    pub data: PathBuf,
    /// The metrics.
    pub metrics: Arc<Metrics>,
    /// The status, of which the sinks write only their own field.
    pub status: watch::Sender<NodeStatus>,
}

impl SinksConfig {
    /// The name of a sink that reads transactions of any age.
    pub fn needing_history(&self) -> Option<&str> {
        let needs = |sink: &Sink| match sink {
            Sink::Webhook(settings) => settings.filter.needs_origins(),
            Sink::Nats(settings) => settings.filter.needs_origins(),
            Sink::Postgres(_) | Sink::Resolve(_) => false,
        };
        self.sinks.iter().find(|(_, sink)| needs(sink)).map(|(name, _)| name.as_str())
    }

    /// Whether this process runs any sink.
    pub fn runs_here(&self) -> bool {
        let replica = std::env::var("CAIRN_REPLICA").unwrap_or_default();
        !self.sinks.is_empty() && ["", "0"].contains(&replica.trim())
    }
}

impl SinkHost {
    /// Runs the sinks until `stop` is true or its sender is dropped. Of replicas with one configuration,
    /// only the first runs them. Must be called within the node's runtime.
    ///
    /// # Errors
    /// When the operating system refuses a runtime. No error of a sink reaches the node.
    pub fn start(
        self,
        config: &SinksConfig,
        stop: watch::Receiver<bool>,
    ) -> Result<Option<JoinHandle<()>>, Failure> {
        if !config.runs_here() {
            return Ok(None);
        }
        let runtime = Builder::new_current_thread().thread_name("sinks").enable_all().build();
        let runtime =
            runtime.map_err(|error| Failure::general(format!("no runtime for sinks: {error}")))?;
        let api = OwnApi { routes: self.api.clone(), runtime: Handle::current() };
        let config = config.clone();
        Ok(Some(tokio::task::spawn_blocking(move || {
            runtime.block_on(self.run(api, config, stop));
            runtime.shutdown_background();
        })))
    }

    async fn run(self, api: OwnApi, config: SinksConfig, stop: watch::Receiver<bool>) {
        // The node has accepted the recoveries of its chain, by its own trust file.
        let ledger = Ledger::open(vec![Arc::new(api)], Trust::of(self.genesis), Recoveries::Signed);
        let mut running = JoinSet::new();
        let mut reporters = Vec::new();
        for (name, sink) in config.sinks {
            let reporter = Reporter::new(&name, Arc::clone(&self.metrics));
            let mut context = Context::new(ledger.clone(), reporter.clone(), stop.clone());
            context.directory = Some(self.data.join("sinks").join(name));
            running.spawn(host(sink, context, config.rewind_to));
            reporters.push(reporter);
        }
        while !running.is_empty() {
            // Nothing that waits for a change of the status depends on sinks.
            self.status.send_if_modified(|status| {
                status.sinks = reporters.iter().map(Reporter::status).collect();
                false
            });
            let _ = timeout(STATUS_INTERVAL, running.join_next()).await;
        }
    }
}

async fn host(sink: Sink, mut context: Context, rewind_to: Option<Height>) {
    let why = loop {
        match sink.run(&context).await {
            Ok(()) => return,
            Err(error @ SinkError::Restored { height, common }) if !context.rewind => {
                let common = common.unwrap_or(height);
                if rewind_to != Some(common) {
                    break format!(
                        "{error}; to go back, set `rewind_to = {common}` in [sinks] and restart the node"
                    );
                }
                context.rewind = true;
            }
            Err(error) => break error.to_string(),
        }
    };
    context.reporter.stopped(why);
    tokio::select! {
        never = sink.observe(&context) => match never {},
        () = context.stopping() => {}
    }
}

#[derive(Debug)]
struct OwnApi {
    routes: Router,
    /// Routes start tasks that belong to the node.
    runtime: Handle,
}

#[async_trait::async_trait]
impl Transport for OwnApi {
    fn name(&self) -> &str {
        "this node"
    }

    async fn send(&self, request: Request) -> Result<(u16, Vec<u8>), TransportError> {
        let bytes_max = request.bytes_max;
        let mut routes = self.routes.clone();
        let mut request = request.to("").map_err(TransportError::new)?.map(Body::from);
        request.extensions_mut().insert(InProcess);
        let exchange = async move {
            let Ok(response) = routes.call(request).await;
            let (head, body) = response.into_parts();
            let body = to_bytes(body, bytes_max).await.map_err(TransportError::new)?;
            Ok((head.status.as_u16(), body.into()))
        };
        self.runtime.spawn(exchange).await.map_err(TransportError::new)?
    }
}
