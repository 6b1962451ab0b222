//! Runs a validator: opens its files, starts mesh, log, chain and API in this order, and stops them in
//! the opposite order.

use std::{
    path::{Path, PathBuf},
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use cairn_ledger::{genesis::Genesis, signature::SigningKey};
use tokio::sync::watch;

use crate::config::{Config, OrderKind, StoreKind};
use cairn_api as api;
use cairn_api::{
    Admin, Api, ApiParts, ApiSettings, Identity, NodeStatus, Serving,
    access::{Access, authorities_of},
    serve,
    server::{ConnectionSlots, Tls, descriptors},
};
use cairn_base::exit::{ExitCode, Failure};
use cairn_base::{clock, files::advise, text};
use cairn_chain::shell::End;
use cairn_keys as keys;
use cairn_mempool::Mempool;
use cairn_mesh::Peer;
use cairn_query::{Query, streams::StreamLimits};
use cairn_search::Search;
use cairn_store::{DamagedBlocks, Findings, Located, Store, StoreError, embedded::Embedded};
use cairn_telemetry::{metrics::Metrics, traces::Traces};

mod branch_check;
pub mod config;
mod desired;
mod elections;
mod epoch;
mod examination;
mod failures;
mod fork;
mod founding;
mod governance;
mod join;
mod known_height;
mod listeners;
mod log;
mod quorum;
mod recovery;
mod registration;
mod signing;
mod status_reporter;
mod tikv;
mod trust;
mod unconnected;
mod upgrade;
mod volume;
mod voting;

pub use cairn_history::History;
pub use cairn_search::IndexProblem;
pub use cairn_store::{Finding, Problem as StoreProblem};
pub use elections::{RunningMembers, power_advice};
use epoch::{EpochOpener, EpochRuntime, Peers};
pub use examination::{CannotStart, Examination, Examined, Problem, examine};
pub use failures::store_failure;
use failures::{create_dir_failure, fatal_failure};
use founding::{FoundedNode, ShutdownSignal};
use governance::ElectionProblem;
use listeners::Listeners;
use log::LogEnd;
pub use recovery::signed_by_earlier_version;
use recovery::{ChainRecovery, adopt_spare_key};
use signing::{Signing, check_not_misplaced, open_signing, set_aside_replaced_key};
use status_reporter::LOOK;
use tikv::Tikv;

const LOG_TARGET: &str = "cairn_node::node";

/// Maximum number of connections of the admin port.
const ADMIN_CONNECTIONS: usize = 256;

/// Runs one validator until SIGTERM, SIGINT, or an error after which it must not continue.
///
/// # Errors
/// One sentence, and the exit code for it.
pub fn run(config: Config) -> Result<(), Failure> {
    tracing::info!(
        target: LOG_TARGET,
        validator = config.name,
        version = env!("CARGO_PKG_VERSION"),
        data = %config.data.display(),
        order = %config.order,
        store = %config.store,
        "starts"
    );
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .build()
        .map_err(|error| Failure::general(format!("the runtime does not start: {error}")))?;
    runtime.block_on(async {
        if !config.create_keys || !founding::is_due(&config)? {
            return live(config, None).await;
        }
        match founding::wait(&config).await? {
            Some(founded) => live(config, Some(founded)).await,
            None => Ok(()),
        }
    })
}

/// Opens, starts, and runs until a signal ends it.
async fn live(config: Config, founded: Option<FoundedNode>) -> Result<(), Failure> {
    let (http, admin, shutdown, answering) = match founded {
        Some(FoundedNode { http, admin, shutdown, answering }) => {
            (Some(http), Some(admin), Some(shutdown), Some(answering))
        }
        None => (None, None, None, None),
    };
    let opened =
        tokio::task::block_in_place(|| OpenedNode::open(&config, http, &Findings::ignored()))?;
    // Before the signing state, which opening changes: a busy port must change no file. After the
    // store: a second process on one directory should report that, and not its ports.
    let listeners = Listeners::take(&config, admin)?;
    let _pid = PidFile::write(&config.home);
    let signing = tokio::task::block_in_place(|| opened.signing(&config))?;
    // From the first answer on, a signal ends it in order.
    let shutdown = shutdown.map_or_else(ShutdownSignal::listen, Ok)?;
    let running = Running::start(config, opened, signing, listeners).await?;
    drop(answering);
    running.run_until_shutdown(shutdown).await
}

/// The file beside the configuration with the id of this validator's process. The process that has
/// locked the data directory writes it, and removes it when it ends in order.
struct PidFile(PathBuf);

impl PidFile {
    /// Nothing if the configuration is on a read-only file system, as in a container.
    fn write(home: &Path) -> Option<Self> {
        let path = home.join("pid");
        match std::fs::write(&path, format!("{}\n", std::process::id())) {
            Ok(()) => Some(Self(path)),
            Err(error) => {
                tracing::debug!(target: LOG_TARGET, %error, path = %path.display(), "no pid file");
                None
            }
        }
    }
}

impl Drop for PidFile {
    fn drop(&mut self) {
        let own = std::process::id().to_string();
        if std::fs::read_to_string(&self.0).is_ok_and(|text| text.trim() == own) {
            let _ = std::fs::remove_file(&self.0);
        }
    }
}

/// What was opened before anything was started.
struct OpenedNode {
    genesis: Arc<Genesis>,
    history: Arc<History>,
    /// The index of this member among the validators, or a greater number.
    me: Peer,
    member_key: SigningKey,
    store: Arc<dyn Store>,
    /// Set if the log or the store is in TiKV.
    tikv: Option<Tikv>,
    http: HttpServices,
}

impl OpenedNode {
    fn open(
        config: &Config,
        http: Option<HttpServices>,
        findings: &Findings,
    ) -> Result<Self, CannotStart> {
        fork::check_none_recorded(&config.data)?;
        let genesis = Arc::new(genesis_of(config)?);
        if config.create_keys {
            founding::check_there(config, &genesis)?;
        }
        let member_key = keys::read(&config.member_key)?;
        if !founding::may_have_changed(config, &genesis) {
            let me = find_me(&genesis, config, &member_key)?;
            if config.create_keys {
                founding::check_named(config, &genesis, me)?;
            }
        }
        let http = http.map_or_else(|| HttpServices::open(config), Ok)?;
        std::fs::create_dir_all(&config.data)
            .map_err(|error| create_dir_failure(&config.data, error))?;
        let wanted = config.order == OrderKind::Tikv || config.store == StoreKind::Tikv;
        let tikv = match config.tikv.as_ref().filter(|_| wanted) {
            Some(cluster) => Some(Tikv::open(cluster, genesis.chain(), &http.api.metrics)?),
            None => None,
        };
        // A peer has every decided block. The founder of a chain may have got peers later.
        let was_changed = History::was_changed(&config.data);
        let damaged = match genesis.validators().len() {
            1 if !was_changed => DamagedBlocks::Refuse,
            _ => DamagedBlocks::Fetch,
        };
        let store = store(config, &genesis, tikv.as_ref(), &http.api.metrics, damaged, findings)?;
        if config.create_keys {
            founding::pin(config, &genesis)?;
        }
        let history = History::read(&*store, &genesis, &config.data).map_err(store_failure)?;
        let history = trust::apply(config, history, &*store)?;
        history.keep_missing(&*store);
        let me = Peers::of(config, &genesis, &history, &member_key)?.me;
        Ok(Self { genesis, history: Arc::new(history), me, member_key, store, tikv, http })
    }

    fn signing(&self, config: &Config) -> Result<Signing, Failure> {
        check_not_misplaced(config)?;
        adopt_spare_key(&config.data, &self.history, self.me)?;
        set_aside_replaced_key(&config.data, self.history.tip().record())?;
        open_signing(&config.data, &self.history, self.me, self.store.tip().0.height)
    }
}

/// Opens the store of a validator that does not run.
///
/// # Errors
/// One sentence, and the exit code for it.
pub fn open_store(config: &Config, genesis: &Arc<Genesis>) -> Result<Arc<dyn Store>, Failure> {
    let cluster = config.tikv.as_ref().filter(|_| config.store == StoreKind::Tikv);
    let metrics = Arc::default();
    let tikv = match cluster {
        Some(cluster) => Some(Tikv::open(cluster, genesis.chain(), &metrics)?),
        None => None,
    };
    Ok(store(
        config,
        genesis,
        tikv.as_ref(),
        &metrics,
        DamagedBlocks::Refuse,
        &Findings::ignored(),
    )?)
}

fn store(
    config: &Config,
    genesis: &Arc<Genesis>,
    tikv: Option<&Tikv>,
    metrics: &Metrics,
    damaged: DamagedBlocks,
    findings: &Findings,
) -> Result<Arc<dyn Store>, CannotStart> {
    if let (StoreKind::Tikv, Some(tikv)) = (config.store, tikv) {
        return tikv.store(&config.data, genesis, &config.name, findings);
    }
    let opened = Embedded::open_recording(&config.data, Arc::clone(genesis), damaged, findings);
    let opened = opened.map_err(|error| {
        let alone = genesis.validators().len() == 1;
        let advice = match alone {
            true => "no other validator has the blocks of this chain: put the file back from a backup, or make a new data directory of an exported ledger with `cairn import`",
            false => "start the validator: it fetches what is damaged from the others",
        };
        match error {
StoreError::Corrupt { .. } => CannotStart::Other(store_failure(error).advise(advice)),
_ => error.into(),
}
    })?;
    opened.count_snapshots(metrics.snapshot.clone());
    Ok(Arc::new(opened))
}

/// The genesis of a validator's chain.
///
/// # Errors
/// One sentence, and the exit code for it.
pub fn genesis_of(config: &Config) -> Result<Genesis, Failure> {
    if config.create_keys { founding::genesis(config) } else { read_genesis(&config.genesis) }
}

fn read_genesis(path: &Path) -> Result<Genesis, Failure> {
    let failed = |why: String| {
        Failure::new(ExitCode::Genesis, format!("the genesis file {}: {why}", path.display()))
    };
    let text = text::read(path).map_err(|error| failed(advise(error).to_string()))?;
    Genesis::from_json(&text).map_err(|error| failed(error.to_string()))
}

fn find_me(genesis: &Genesis, config: &Config, member_key: &SigningKey) -> Result<Peer, Failure> {
    let failed = |why: String| Failure::new(ExitCode::Genesis, why);
    let at = genesis.validators().iter().position(|validator| validator.name == config.name);
    let Some(at) = at else {
        let names: Vec<_> = genesis.validators().iter().map(|v| v.name.as_str()).collect();
        let (name, names) = (&config.name, names.join(", "));
        return Err(failed(format!(
            "the genesis names no validator {name}; it names {names}; to join a chain that was upgraded to protocol 2, set `federation.members`"
        )));
    };
    let named = genesis.validators()[at].member_key;
    if named != member_key.public() {
        let (file, own) = (config.member_key.display(), member_key.public());
        return Err(Failure::new(
            ExitCode::Key,
            format!(
                "{file} holds the key {own}; the genesis names {named} as the member key of {}",
                config.name
            ),
        ));
    }
    Ok(Peer::try_from(at).expect("a genesis has at most 128 validators"))
}

/// A running validator.
struct Running {
    epoch: EpochRuntime,
    epochs: EpochOpener,
    search: Arc<Search>,
    traces: Arc<Traces>,
    stop_serving: watch::Sender<bool>,
    servers: Vec<tokio::task::JoinHandle<()>>,
}

impl Running {
    #[expect(clippy::too_many_lines, reason = "the order in which a node starts, in one place")]
    async fn start(
        config: Config,
        opened: OpenedNode,
        signing: Signing,
        listeners: Listeners,
    ) -> Result<Self, Failure> {
        let OpenedNode { genesis, history, me: _, member_key, store, tikv, http } = opened;
        let metrics = Arc::clone(&http.api.metrics);
        let identity = Identity {
            validator: config.name.clone(),
            consensus_key: signing.shown,
            member_key: member_key.public(),
        };
        let highest_stored_height = signing.highest_stored_height;
        let traces = open_traces(&config, &genesis, &metrics)?;
        let mempool = open_mempool(&config, &store, &metrics);
        let (status_sender, status) = watch::channel(NodeStatus::default());
        let query = Arc::new(Query::new(Arc::clone(&store), Arc::clone(&genesis)));
        let member = SigningKey::from_seed(member_key.seed());
        let ledger = (Arc::clone(&query), Arc::clone(&store));
        let recovery =
            Arc::new(ChainRecovery::new(config.data.clone(), member, ledger, status.clone()));
        let epochs = EpochOpener {
            query,
            genesis: Arc::clone(&genesis),
            member_key,
            store,
            tikv,
            metrics: Arc::clone(&metrics),
            mempool: Arc::clone(&mempool),
            quorum_height: Arc::default(),
            recovery,
            status: Arc::new(status_sender),
            listener: listeners.mesh,
            election_problem: ElectionProblem::default(),
            incarnation: u64::from_be_bytes(clock::random()),
            join_attempts: Arc::default(),
            fork: Arc::default(),
            unconnected_because: watch::Sender::default(),
            config,
        };
        let epoch = epochs.begin(history, Some(signing)).await?;
        let config = &epochs.config;
        let admin = Admin {
            identity,
            genesis: Some(Arc::clone(&genesis)),
            status: status.clone(),
            metrics: Arc::clone(&metrics),
            mempool: Some(Arc::clone(&mempool)),
            query: Some(Arc::clone(&epochs.query)),
            recovery: Some(Arc::clone(&epochs.recovery) as Arc<dyn api::Recovery>),
        };
        let search = open_search(config, &epochs.store, &metrics)?;
        epochs.store.scrub_every(config.scrub_every).map_err(store_failure)?;
        search.scrub_every(config.scrub_every).map_err(store_failure)?;
        if traces.are_on() {
            tokio::spawn(tell_what_is_searchable(Arc::clone(&search), Arc::clone(&traces)));
        }
        let api = Api::open(ApiParts {
            query: Arc::clone(&epochs.query),
            search: Arc::clone(&search),
            mempool: Arc::clone(&mempool),
            metrics: Arc::clone(&metrics),
            traces: Arc::clone(&traces),
            status,
            quorum_height: Arc::clone(&epochs.quorum_height) as Arc<dyn api::QuorumHeight>,
            highest_stored_height,
            pages: &cairn_explorer::Explorer,
            settings: settings(config, http.access),
        });
        let (stop_serving, stop) = watch::channel(false);
        let http = [
            (listeners.api, api.router(), http.api.clone()),
            (listeners.api_events, api.events_router(), http.api),
            (listeners.admin, admin.router(), http.admin),
        ];
        let servers = Vec::from(http.map(|(listener, router, serving)| {
            tokio::spawn(serve(listener, router, serving, stop.clone()))
        }));
        tokio::spawn(volume::keep_measuring(config.data.clone(), Arc::clone(&metrics)));
        tokio::spawn(volume::keep_room(config.data.clone(), mempool, metrics));
        if let Some(tikv) = &epochs.tikv
            && config.tikv.as_ref().is_some_and(|tikv| tikv.collect_garbage)
        {
            tokio::spawn(tikv.clone().collect_garbage());
        }
        tracing::info!(
            target: LOG_TARGET,
            validator = config.name,
            chain = %genesis.chain(),
            height = epochs.store.tip().0.height.0,
            api = %config.listen.api,
            "serving"
        );
        Ok(Self { epoch, epochs, search, traces, stop_serving, servers })
    }

    /// Waits for a reason to end, then ends in order.
    async fn run_until_shutdown(self, mut shutdown: ShutdownSignal) -> Result<(), Failure> {
        let Self { mut epoch, epochs, search, traces, stop_serving, servers } = self;
        let (reason, last) = loop {
            if let Some(reason) = reason_to_end(&epoch, &mut shutdown).await {
                break (reason, Some(epoch));
            }
            epochs.mempool.set_order(None);
            let wants_snapshot = epoch.wants_snapshot.load(Ordering::Relaxed);
            let next = match epoch.end().await {
                Ok(_) if wants_snapshot => {
                    let joined = tokio::select! {
                        () = shutdown.requested() => break (Ok(()), None),
                        joined = epochs.join() => joined,
                    };
                    match joined {
                        Ok(history) => epochs.begin(history, None).await,
                        Err(failure) => Err(failure),
                    }
                }
                Ok(End::ValidatorsChanged) => epochs.next().await,
                Ok(End::DuplicateGone) => epochs.without_duplicate().await,
                Ok(End::Stopped) => epochs.again().await,
                Err(fatal) => break (Err(fatal_failure(fatal)), None),
            };
            match next {
                Ok(next) => epoch = next,
                Err(failure) => break (Err(failure), None),
            }
        };
        stop_serving.send_replace(true);
        epochs.mempool.stop().await;
        for server in servers {
            let _ = tokio::time::timeout(Duration::from_secs(6), server).await;
        }
        let ended = match last {
            Some(epoch) => epoch.end().await.map(|_| ()).map_err(fatal_failure),
            None => Ok(()),
        };
        tokio::task::block_in_place(|| {
            search.stop();
            epochs.store.stop();
            traces.stop();
        });
        let ended = reason.and(ended);
        match &ended {
            Ok(()) => tracing::info!(target: LOG_TARGET, "ended"),
            Err(why) => tracing::error!(target: LOG_TARGET, %why, "ended by a failure"),
        }
        ended
    }
}

/// Why the validator has to end; nothing when only the epoch has ended.
async fn reason_to_end(
    epoch: &EpochRuntime,
    shutdown: &mut ShutdownSignal,
) -> Option<Result<(), Failure>> {
    let mut look = tokio::time::interval(LOOK);
    loop {
        tokio::select! {
            () = shutdown.requested() => return Some(Ok(())),
            () = epoch.shell.ended() => return None,
            _ = look.tick() => {
                if let Some(failure) = epoch.fork.get() {
                    return Some(Err(failure.clone()));
                }
                if epoch.wants_snapshot.load(Ordering::Relaxed) {
                    return None;
                }
                match &*epoch.log_ended.borrow() {
                    None => {}
                    Some(LogEnd::Failed(failure)) => return Some(Err(failure.clone())),
                    Some(LogEnd::Damaged(why)) => {
                        tracing::warn!(
                            target: LOG_TARGET, why,
                            "the ordered log is damaged: it is opened again"
                        );
                        return None;
                    }
                }
            }
        }
    }
}

/// Opens the traces of transactions.
fn open_traces(
    config: &Config,
    genesis: &Genesis,
    metrics: &Arc<Metrics>,
) -> Result<Arc<Traces>, Failure> {
    let Some(settings) = config.traces.clone() else { return Ok(Traces::off()) };
    let authorities = settings.ca_file.as_deref().map(authorities_of).transpose();
    let authorities = authorities
        .map_err(|why| Failure::new(ExitCode::Config, format!("traces.ca_file: {why}")))?;
    let chain = genesis.chain();
    Traces::open(settings, authorities, &config.name, &chain, Arc::clone(metrics))
        .map_err(|error| Failure::general(format!("no thread for traces: {error}")))
}

/// Until the end of the index.
async fn tell_what_is_searchable(search: Arc<Search>, traces: Arc<Traces>) {
    // Only so many transactions are followed at a time, each until searches find it.
    let _waiting = search.wait();
    let mut heights = search.heights();
    drop(search);
    loop {
        traces.searchable(*heights.borrow_and_update());
        if heights.changed().await.is_err() {
            return;
        }
    }
}

fn settings(config: &Config, access: Arc<Access>) -> ApiSettings {
    ApiSettings {
        advertised_streams_url: config.api.advertised_streams_url.clone(),
        streams_port: config.listen.api_events.port(),
        tls: config.api.tls.is_some(),
        access,
        streams: StreamLimits { streams: config.streams, ..StreamLimits::default() },
        ..ApiSettings::default()
    }
}

/// The mempool gets its log when the first epoch begins.
fn open_mempool(config: &Config, store: &Arc<dyn Store>, metrics: &Arc<Metrics>) -> Arc<Mempool> {
    let store = Arc::clone(store);
    let lookup = move |id: &_| match store.locate(id) {
        Ok(Some(Located::Committed(place))) => Some(place),
        Ok(Some(Located::Refused(_)) | None) | Err(_) => None,
    };
    Mempool::start_with(None, config.mempool, Arc::clone(metrics), Box::new(lookup))
}

fn open_search(
    config: &Config,
    store: &Arc<dyn Store>,
    metrics: &Arc<Metrics>,
) -> Result<Arc<Search>, Failure> {
    let (store, metrics) = (Arc::clone(store), Arc::clone(metrics));
    let search = Search::open(&config.data.join("search"), store, metrics);
    Ok(Arc::new(search.map_err(store_failure)?))
}

/// Settings and limits of the HTTP servers.
struct HttpServices {
    access: Arc<Access>,
    /// For the API and its streams, which share one limit of connections.
    api: Serving,
    admin: Serving,
}

impl HttpServices {
    fn open(config: &Config) -> Result<Self, Failure> {
        let failed = |why: String| Failure::new(ExitCode::Config, format!("[api]: {why}"));
        let metrics = Arc::new(Metrics::new());
        let access = Access::open(config.api.access.clone()).map_err(failed)?;
        let mut limits = config.api.limits;
        limits.connections = descriptors::make_room(limits.connections);
        let tls = config.api.tls.clone();
        let tls = tls.map(|files| Tls::open(files, Arc::clone(&metrics))).transpose();
        let tls = tls.map_err(failed)?;
        let slots = ConnectionSlots::new(limits.connections, Arc::clone(&metrics));
        let api = Serving { limits, slots, tls: tls.clone(), metrics };
        // The admin port has a limit of its own: it stays reachable when the API is overloaded.
        let slots = ConnectionSlots::new(ADMIN_CONNECTIONS, Arc::clone(&api.metrics));
        let tls = tls.filter(|_| config.api.admin_tls);
        let admin = Serving { slots, tls, ..api.clone() };
        Ok(Self { access, api, admin })
    }
}

/// The OpenAPI document of the API that a node serves.
pub fn openapi() -> String {
    cairn_api::openapi()
}
