//! Opens the ports, watches the ledger, and stops without cutting off a payment.

use std::{
    io,
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    thread,
    time::Duration,
};

use axum::{
    Router,
    extract::{Request, State},
    http::{StatusCode, header},
    response::{IntoResponse, Response},
};
use cairn_api::{
    ServerLimits, Serving,
    access::Access,
    guard::Guard,
    serve,
    server::{ConnectionSlots, Tls, descriptors},
};
use cairn_base::exit::{ExitCode, Failure};
use cairn_client::Client;
use cairn_telemetry::metrics::{Format, Metrics};
use parking_lot::RwLock;
use tokio::{
    net::{TcpListener, TcpSocket},
    runtime::Runtime,
    sync::watch,
    time::timeout,
};

use crate::{
    Config, LOG_TARGET,
    assets::KnownAssets,
    directory::Directory,
    feed::Feed,
    grants::warn_of_unmatched,
    ledger::{Ledger, NEEDS_LIST},
    recipients::KnownKeys,
    routes,
    service::{self, STOP_TIMEOUT, Service},
    shippers::Warnings,
    threads::{THREADS_MAX, Threads},
};

const ADMIN_CONNECTIONS: usize = 64;
const BACKLOG: u32 = 4096;

/// After [`STOP_TIMEOUT`], the last responses have so long to be sent.
const LAST_RESPONSES: Duration = Duration::from_secs(3);

const CHECK_INTERVAL: Duration = Duration::from_secs(5);
const FIRST_CHECK_INTERVAL: Duration = Duration::from_millis(250);

const OWN_METRICS: [&str; 4] = ["cairn_gateway_", "cairn_http_", "cairn_build_info", "process_"];

/// A gateway whose ports are open.
#[derive(Debug)]
pub struct Gateway {
    service: Arc<Service>,
    api: (TcpListener, Serving),
    admin: Option<(TcpListener, Serving)>,
    stop: watch::Sender<bool>,
    runtime: Runtime,
}

/// What the admin port shows.
struct Health {
    service: Arc<Service>,
    /// Whether a validator of any shard has answered since the start. Replicas stay ready when the ledger fails later, because
    /// their callers then get its error, and no other replica would do better.
    has_answered: AtomicBool,
}

impl Gateway {
    /// Reads API keys and certificates, and opens the ports. Connections wait until [`Self::serve`]. With a client of
    /// [`cairn_client::Shards`] it serves all shards.
    ///
    /// # Errors
    /// For an invalid file, or a port that is in use.
    pub fn open(config: Config, client: Client) -> Result<Self, Failure> {
        config.check_access()?;
        let directory = Directory::new(&config.accounts, config.exports_file());
        let feed = Feed::new(config.index_dir.clone(), config.beside_secret(".index"));
        let Config { accounts, listen, admin, api, grants, logs_names, watched, .. } = config;
        cairn_heap::share_between_threads();
        let mut builder = tokio::runtime::Builder::new_multi_thread();
        // The threads beyond those of the calls read files, decompress bodies, and make the lookups of the directory.
        builder.worker_threads(2).max_blocking_threads(THREADS_MAX + 16).enable_all();
        let runtime = builder.build().map_err(Failure::general)?;
        let entered = runtime.enter();
        let invalid = |why: String| Failure::new(ExitCode::Config, why);
        let metrics = Arc::new(Metrics::new());
        let request_timeout = api.access.request_timeout;
        let tls = api
            .tls
            .map(|files| Tls::open(files, Arc::clone(&metrics)))
            .transpose()
            .map_err(invalid)?;
        let access = Access::open_with(api.access, tls.clone()).map_err(invalid)?;
        warn_of_unmatched(grants.as_deref().unwrap_or_default(), &access);
        let guard = Guard::new(Arc::clone(&access), Arc::clone(&metrics));
        let limits = ServerLimits {
            connections: descriptors::raise_limit(api.limits.connections),
            shutdown_timeout: STOP_TIMEOUT + LAST_RESPONSES,
            ..api.limits
        };
        let serving = Serving { tls, ..Serving::plain(limits, Arc::clone(&metrics)) };
        let admin_serving = Serving {
            slots: ConnectionSlots::new(ADMIN_CONNECTIONS, Arc::clone(&metrics)),
            tls: serving.tls.clone().filter(|_| api.admin_tls),
            ..serving.clone()
        };
        let api = (bind(listen)?, serving);
        let admin = admin.map(bind).transpose()?.map(|listener| (listener, admin_serving));
        let (stop, stopped) = watch::channel(false);
        let service = Arc::new(Service {
            ledger: Ledger::new(client),
            directory,
            accounts,
            grants: grants.map(|grants| RwLock::new(grants.into())),
            known_assets: KnownAssets::default(),
            known_keys: KnownKeys::default(),
            logs_names,
            feed,
            guard,
            warnings: Warnings::default(),
            metrics,
            threads: Threads::new(THREADS_MAX),
            calls: watch::channel(()).0,
            request_timeout,
            stop: stopped,
        });
        if let Some((file, watcher)) = watched {
            watcher.spawn(&service, move |service| service.reload(&file, &access));
        }
        drop(entered);
        Ok(Self { service, api, admin, stop, runtime })
    }

    /// The URL for applications.
    pub fn url(&self) -> String {
        let (listener, serving) = &self.api;
        let address = listener.local_addr().map(|it| it.to_string()).unwrap_or_default();
        format!("{}://{address}", if serving.tls.is_some() { "https" } else { "http" })
    }

    /// Serves until the channel of `signal` is true, and then completes the requests in progress. `signal` is called
    /// within the runtime.
    ///
    /// # Errors
    /// When `signal` fails, or a thread cannot be started.
    pub fn serve(self, signal: &dyn Fn() -> io::Result<watch::Receiver<bool>>) -> io::Result<()> {
        let url = self.url();
        let fingerprint = self.service.accounts.fingerprints().join(",");
        let Self { service, api: (listener, serving), admin, stop, runtime } = self;
        // A rate needs a sample from before the first write.
        for route in routes::all().filter(|it| it.is_write()) {
            for outcome in ["committed", "repeated", "refused", "unknown", "failed"] {
                service.metrics.gateway_writes.with_label_values(&[route.action.name(), outcome]);
            }
        }
        for outcome in ["written", "repeated", "stand_in"] {
            service.metrics.gateway_events.with_label_values(&[outcome]);
        }
        let health = Arc::new(Health {
            service: Arc::clone(&service),
            has_answered: AtomicBool::new(false),
        });
        let watched = Arc::clone(&health);
        thread::Builder::new().name("ledger".to_owned()).spawn(move || watched.watch_ledger())?;
        let shared = Arc::clone(&service);
        thread::Builder::new().name("feed".to_owned()).spawn(move || shared.feed.serve(&shared))?;
        let served = runtime.block_on(async {
            let mut signalled = signal()?;
            // The admin port stays open until the process ends.
            let (_running, never) = watch::channel(false);
            if let Some((listener, serving)) = admin {
                let routes = Router::new().fallback(show_health).with_state(health);
                tokio::spawn(serve(listener, routes, serving, never));
            }
            let routes = Router::new().fallback(service::respond).with_state(Arc::clone(&service));
            let server = tokio::spawn(serve(listener, routes, serving, stop.subscribe()));
            tracing::info!(target: LOG_TARGET, url, fingerprint, "the gateway listens");
            let _ = signalled.wait_for(|it| *it).await;
            tracing::info!(target: LOG_TARGET, "the gateway stops after the requests in progress");
            stop.send_replace(true);
            let drained = async {
                let _ = server.await;
                service.calls.closed().await;
            };
            let _ = timeout(STOP_TIMEOUT + LAST_RESPONSES, drained).await;
            Ok(())
        });
        runtime.shutdown_background();
        service.feed.remove_temporary_files();
        served
    }
}

impl Health {
    fn watch_ledger(&self) {
        let Service { ledger, metrics, stop, .. } = &*self.service;
        let (client, shards) = (ledger.first(), &ledger.shard_check);
        let gauge = metrics.gateway_ledger_up.with_label_values::<&str>(&[]);
        let mut was_up = None;
        while !*stop.borrow() {
            let error = ledger.probe(|| self.has_answered.store(true, Relaxed)).err();
            let is_up = error.is_none();
            gauge.set((is_up && !shards.is_shard()).into());
            let has_answered = self.has_answered.load(Relaxed);
            match error {
                _ if was_up.replace(is_up) == Some(is_up) => {}
                Some(error) => {
                    tracing::warn!(target: LOG_TARGET, %error, "no validator is current")
                }
                None => {
                    tracing::info!(target: LOG_TARGET, url = client.url(), "a validator is current")
                }
            }
            thread::sleep(if has_answered { CHECK_INTERVAL } else { FIRST_CHECK_INTERVAL });
        }
    }
}

async fn show_health(State(health): State<Arc<Health>>, request: Request) -> Response {
    let Service { metrics, ledger, stop, .. } = &*health.service;
    let shards = &ledger.shard_check;
    let answer = match request.uri().path() {
        "/metrics" => {
            let kind = [(header::CONTENT_TYPE, Format::Text.content_type())];
            return (kind, metrics.page_of(&OWN_METRICS)).into_response();
        }
        "/readyz" if *stop.borrow() => (StatusCode::SERVICE_UNAVAILABLE, "stopping\n"),
        "/readyz" if !health.has_answered.load(Relaxed) => {
            (StatusCode::SERVICE_UNAVAILABLE, "no validator has answered with a quorum yet\n")
        }
        "/readyz" if shards.is_shard() => {
            return (StatusCode::SERVICE_UNAVAILABLE, format!("{NEEDS_LIST}\n")).into_response();
        }
        "/livez" | "/readyz" => (StatusCode::OK, "ok\n"),
        _ => (StatusCode::NOT_FOUND, "this port has /livez, /readyz and /metrics\n"),
    };
    answer.into_response()
}

fn bind(address: SocketAddr) -> Result<TcpListener, Failure> {
    let listen = || {
        let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
        socket.set_reuseaddr(true)?;
        socket.bind(address)?;
        socket.listen(BACKLOG)
    };
    listen().map_err(|error| {
        Failure::new(ExitCode::PortBusy, format!("the gateway cannot listen on {address}: {error}"))
    })
}
