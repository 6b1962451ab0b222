//! Starts the parts of an opened validator or observer, and stops them.

use std::{sync::Arc, time::Duration};

use cairn_accounts::Accounts;
use cairn_api::{Admin, Api, ApiParts, Identity, NodeStatus, access::read_authorities, serve};
use cairn_base::exit::{ExitCode, Failure};
use cairn_erasure::{Eraser, EraserParts};
use cairn_keys::member::MemberKey;
use cairn_ledger::genesis::Genesis;
use cairn_links::{LinkSettings, Linker, LinkerParts};
use cairn_mempool::Mempool;
use cairn_mesh::SharedCredential;
use cairn_query::Query;
use cairn_search::Search;
use cairn_sink::SinkHost;
use cairn_store::{Located, Store};
use cairn_telemetry::{metrics::Metrics, traces::Traces};
use tokio::{
    sync::watch,
    task::{JoinHandle, block_in_place},
};

use super::{
    Listeners, OpenedNode, ShutdownSignal,
    http::api_settings,
    participation::Participation,
    store::{open_accounts, open_search},
};
use crate::{
    LOG_TARGET,
    catching_up::CatchingUp,
    certified::Certifier,
    clock::{ClockWatch, keep_watching},
    config::Config,
    delegate::Delegator,
    epoch::{Node, signing::Signing},
    erasure::ErasingNode,
    failures::store_failure,
    governance::note_members,
    old_log,
    purge::Purger,
    refill::keep_refilling,
    resuming::Keeper,
    status::volume,
    tiered::{Readers, keep_filling},
};

/// How long each task may take to finish its work when the node ends.
const TASK_STOP_TIMEOUT: Duration = Duration::from_secs(6);

/// A running validator or observer.
pub(super) struct Running {
    node: Arc<Node>,
    participation: Participation,
    search: Arc<Search>,
    accounts: Arc<Accounts>,
    traces: Arc<Traces>,
    stop_serving: watch::Sender<bool>,
    /// The HTTP servers and the services. They end after `stop_serving`.
    tasks: Vec<JoinHandle<()>>,
}

impl Running {
    pub(super) async fn start(
        config: Config,
        opened: OpenedNode,
        signing: Option<Signing>,
        listeners: Listeners,
    ) -> Result<Self, Failure> {
        let OpenedNode { genesis, history, member_key, store, stores, tikv, http, .. } = opened;
        let metrics = Arc::clone(&http.api.metrics);
        let credential = start_delegate(&config, &genesis, &member_key, &metrics)?;
        let identity = build_identity(&config, &member_key, signing.as_ref());
        let highest_stored_height =
            signing.as_ref().map(|signing| signing.highest_stored_height).unwrap_or_default();
        let store = stores.change_to(config.store, store, highest_stored_height)?;
        let traces = open_traces(&config, &genesis, &metrics)?;
        let mempool = open_mempool(&config, &store, &metrics);
        let (status_sender, status) = watch::channel(NodeStatus::default());
        let services_status = status_sender.clone();
        let Readers { store: readable, query, tiered } =
            block_in_place(|| Readers::open(&config, &genesis, &store, &metrics))
                .map_err(store_failure)?;
        let eraser = open_eraser(&config, &readable, &query, &metrics)?;
        let certifier =
            Certifier::new(Arc::clone(&query), Arc::clone(&metrics), Arc::clone(&eraser));
        let pruner = Arc::new(crate::pruning::open(&config, &genesis, &store, &metrics)?);
        let linker = Linker::open(LinkerParts {
            store: Arc::clone(&readable) as _,
            state: Arc::clone(&store),
            query: Arc::clone(&query),
            mempool: Arc::clone(&mempool),
            metrics: Arc::clone(&metrics),
            status: status_sender.clone(),
            data: config.data.clone(),
        });
        if let Some(members) = &config.desired_members {
            // Ignore errors: each later comparison of the members with the chain reports them.
            let _ = note_members(members, &config.data, query.height());
        }
        let node = Node {
            linker,
            pruner,
            catching_up: Arc::new(CatchingUp::open(&config.data).after_erasures(&eraser)),
            clock: block_in_place(|| ClockWatch::open(&config.data)),
            config,
            genesis,
            member_key,
            credential,
            store,
            tiered,
            tikv,
            query,
            mempool,
            metrics,
            certifier,
            eraser,
            chain_handle: parking_lot::Mutex::default(),
        };
        let node = Arc::new(node);
        let participation =
            Participation::start(&node, history, signing, listeners.mesh, status_sender).await?;
        let Node { config, genesis, store, query, mempool, metrics, .. } = &*node;
        let admin = Admin {
            access: Arc::clone(&http.admin_access),
            identity,
            genesis: Some(Arc::clone(genesis)),
            status: status.clone(),
            metrics: Arc::clone(metrics),
            mempool: Some(Arc::clone(mempool)),
            query: Some(Arc::clone(query)),
            quorum_height: Some(participation.quorum_height()),
            recovery: participation.recovery(),
        };
        let search = open_search(config, &readable, query, metrics)?;
        let accounts = open_accounts(config, &readable, metrics)?;
        store.scrub_every(config.scrub_every).map_err(store_failure)?;
        search.scrub_every(config.scrub_every).map_err(store_failure)?;
        if traces.are_on() {
            tokio::spawn(trace_searchable_heights(Arc::clone(&search), Arc::clone(&traces)));
        }
        let api = Api::open(ApiParts {
            query: Arc::clone(query),
            search: Arc::clone(&search),
            accounts: Arc::clone(&accounts),
            mempool: Arc::clone(mempool),
            metrics: Arc::clone(metrics),
            traces: Arc::clone(&traces),
            status,
            quorum_height: participation.quorum_height(),
            pages: &cairn_explorer::Explorer,
            settings: api_settings(config, http.access),
        });
        node.certifier.attach(&api);
        api.link_with(Arc::clone(&node.linker));
        api.erase_with(Arc::clone(&node.eraser), Arc::clone(&node.certifier) as _);
        drop(listeners.stop_early_admin);
        let (stop_serving, stop) = watch::channel(false);
        let mut tasks = vec![
            tokio::spawn(serve(listeners.api, api.router(), http.api.clone(), stop.clone())),
            tokio::spawn(serve(listeners.api_events, api.events_router(), http.api, stop.clone())),
            tokio::spawn(serve(listeners.admin, admin.router(), http.admin, stop.clone())),
        ];
        tasks.extend(start_services(&node, &participation, &api, &search, services_status, stop)?);
        log_serving(&node);
        Ok(Self { node, participation, search, accounts, traces, stop_serving, tasks })
    }

    /// Waits for a reason to end, then ends in order.
    pub(super) async fn run_until_shutdown(
        self,
        mut shutdown: ShutdownSignal,
    ) -> Result<(), Failure> {
        let Self { node, mut participation, search, accounts, traces, stop_serving, tasks } = self;
        let reason = participation.run(&mut shutdown).await;
        stop_serving.send_replace(true);
        node.mempool.stop();
        for task in tasks {
            let _ = tokio::time::timeout(TASK_STOP_TIMEOUT, task).await;
        }
        node.store.interrupt();
        let stopped = participation.stop().await;
        block_in_place(|| {
            node.certifier.stop();
            search.stop();
            accounts.stop();
            node.pruner.wait();
            node.store.stop();
            traces.stop();
        });
        let ended = reason.and(stopped);
        match &ended {
            Ok(()) => tracing::info!(target: LOG_TARGET, "ended"),
            Err(why) => tracing::error!(target: LOG_TARGET, %why, "ended by a failure"),
        }
        ended
    }
}

/// Starts the background work that outlives the epochs. Returns the tasks that end after `stop`; the
/// others end with the runtime.
fn start_services(
    node: &Arc<Node>,
    participation: &Participation,
    api: &Arc<Api>,
    search: &Arc<Search>,
    status: watch::Sender<NodeStatus>,
    stop: watch::Receiver<bool>,
) -> Result<Vec<JoinHandle<()>>, Failure> {
    let Node { config, genesis, tikv, mempool, metrics, .. } = &**node;
    let mut tasks = Vec::new();
    if let Some(tiered) = node.tiered.clone() {
        tasks.push(tokio::spawn(keep_filling(tiered, config.scrub_every, stop.clone())));
    }
    tasks.push(tokio::spawn(keep_refilling(Arc::clone(node), stop.clone())));
    tasks.push(tokio::spawn(crate::block_tree::maintain(Arc::clone(node), stop.clone())));
    tasks.push(tokio::spawn(keep_watching(Arc::clone(node), stop.clone())));
    let purger = Purger::new(Arc::clone(node), Arc::clone(search), api.streams());
    let keeper = Keeper::new(Arc::clone(node), Arc::clone(search))?;
    tasks.push(tokio::spawn(Arc::clone(&keeper).run(stop.clone())));
    let host = ErasingNode { node: Arc::clone(node), purger, keeper, status: status.clone() };
    tasks.push(tokio::spawn(Arc::clone(&node.eraser).run(Arc::new(host), stop.clone())));
    if config.observer.is_none() {
        let certifier = Arc::clone(&node.certifier);
        let member = node.member_key.public();
        tasks.push(tokio::spawn(certifier.keep_taking_expiring(member, stop.clone())));
        let quorum = participation.quorum_height();
        tasks.push(tokio::spawn(old_log::submit_saved(Arc::clone(node), quorum, stop.clone())));
    }
    let links = LinkSettings {
        file: config.links.clone(),
        member: config.approves.then(|| node.member_key.clone()),
        is_observer: config.observer.is_some(),
    };
    tasks.push(tokio::spawn(Arc::clone(&node.linker).run(links, stop.clone())));
    let sinks = SinkHost {
        api: api.router(),
        genesis: Arc::clone(genesis),
        data: config.data.clone(),
        metrics: Arc::clone(metrics),
        status,
    };
    tasks.extend(sinks.start(&config.sinks, stop)?);
    tokio::spawn(volume::keep_measuring(config.data.clone(), Arc::clone(metrics)));
    tokio::spawn(volume::watch_free_space(
        config.data.clone(),
        Arc::clone(mempool),
        Arc::clone(metrics),
    ));
    if let Some(tikv) = tikv
        && let Some(section) = &config.tikv
        && section.collect_garbage
    {
        tokio::spawn(tikv.clone().collect_garbage(section.replace_collector));
    }
    Ok(tasks)
}

fn log_serving(node: &Node) {
    tracing::info!(
        target: LOG_TARGET,
        validator = node.config.name,
        chain = %node.genesis.chain(),
        height = node.store.tip().height.0,
        api = %node.config.listen.api,
        "serving"
    );
}

fn start_delegate(
    config: &Config,
    genesis: &Genesis,
    member_key: &MemberKey,
    metrics: &Arc<Metrics>,
) -> Result<SharedCredential, Failure> {
    let delegator = Delegator {
        member: member_key.clone(),
        chain: genesis.chain(),
        data: config.data.clone(),
        metrics: Arc::clone(metrics),
    };
    block_in_place(|| delegator.start()).map_err(Failure::from)
}

/// An observer has no consensus key, and shows its member key instead.
fn build_identity(config: &Config, member_key: &MemberKey, signing: Option<&Signing>) -> Identity {
    let member_key = member_key.public();
    let consensus_key = signing.map_or(member_key, |signing| signing.consensus_key);
    Identity { validator: config.name.clone(), consensus_key, member_key }
}

fn open_eraser(
    config: &Config,
    store: &Arc<dyn Store>,
    query: &Arc<Query>,
    metrics: &Arc<Metrics>,
) -> Result<Arc<Eraser>, Failure> {
    let parts = EraserParts {
        store: Arc::clone(store),
        query: Arc::clone(query),
        metrics: Arc::clone(metrics),
        data: config.data.clone(),
        prunes: config.retention.is_some(),
        scrub_every: config.scrub_every,
    };
    block_in_place(|| Eraser::open(parts)).map_err(store_failure)
}

fn open_traces(
    config: &Config,
    genesis: &Genesis,
    metrics: &Arc<Metrics>,
) -> Result<Arc<Traces>, Failure> {
    let Some(settings) = config.traces.clone() else { return Ok(Traces::off()) };
    let authorities = settings.ca_file.as_deref().map(read_authorities).transpose();
    let authorities = authorities
        .map_err(|why| Failure::new(ExitCode::Config, format!("traces.ca_file: {why}")))?;
    let chain = genesis.chain();
    Traces::open(settings, authorities, &config.name, &chain, Arc::clone(metrics))
        .map_err(|error| Failure::general(format!("no thread for traces: {error}")))
}

/// Reports to the traces up to which height searches find transactions, until the index stops.
async fn trace_searchable_heights(search: Arc<Search>, traces: Arc<Traces>) {
    // Only so many transactions are followed at a time, each until searches find it.
    let _waiting = search.register_waiter();
    let mut heights = search.heights();
    drop(search);
    loop {
        traces.searchable(*heights.borrow_and_update());
        if heights.changed().await.is_err() {
            return;
        }
    }
}

fn open_mempool(config: &Config, store: &Arc<dyn Store>, metrics: &Arc<Metrics>) -> Arc<Mempool> {
    let store = Arc::clone(store);
    let lookup = move |id: &_| match store.locate(id) {
        Ok(Some(Located::Committed(place))) => Some(place),
        Ok(Some(Located::Refused(_)) | None) | Err(_) => None,
    };
    Mempool::start(config.mempool, Arc::clone(metrics), Box::new(lookup))
}
