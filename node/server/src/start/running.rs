//! Starts the parts of an opened validator, runs one epoch after the other, and stops the parts.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use cairn_accounts::Accounts;
use cairn_api::{
    self as api, Admin, Api, ApiParts, Identity, NodeStatus, access::authorities_of, serve,
};
use cairn_base::exit::{ExitCode, Failure};
use cairn_chain::shell::End;
use cairn_ledger::genesis::Genesis;
use cairn_mempool::Mempool;
use cairn_query::Query;
use cairn_search::Search;
use cairn_store::{Located, Store};
use cairn_telemetry::{metrics::Metrics, traces::Traces};
use tokio::sync::watch;

use super::{
    Listeners, OpenedNode, ShutdownSignal,
    http::settings,
    store::{open_accounts, open_search},
};
use crate::{
    LOG_TARGET,
    config::Config,
    delegate::Delegator,
    epoch::{EpochOpener, EpochRuntime, LogEnd, Node, signing::Signing},
    failures::{fatal_failure, store_failure},
    status::{LOOK, volume},
};

/// A running validator.
pub(super) struct Running {
    epoch: EpochRuntime,
    epochs: EpochOpener,
    search: Arc<Search>,
    accounts: Arc<Accounts>,
    traces: Arc<Traces>,
    stop_serving: watch::Sender<bool>,
    servers: Vec<tokio::task::JoinHandle<()>>,
}

impl Running {
    #[expect(clippy::too_many_lines, reason = "the order in which a node starts, in one place")]
    pub(super) async fn start(
        config: Config,
        opened: OpenedNode,
        signing: Signing,
        listeners: Listeners,
    ) -> Result<Self, Failure> {
        let OpenedNode { genesis, history, member_key, store, tikv, http, .. } = opened;
        let metrics = Arc::clone(&http.api.metrics);
        let delegator = Delegator {
            member: member_key.clone(),
            chain: genesis.chain(),
            data: config.data.clone(),
            metrics: Arc::clone(&metrics),
        };
        let credential = tokio::task::block_in_place(|| delegator.start())?;
        let identity = Identity {
            validator: config.name.clone(),
            consensus_key: signing.consensus_key,
            member_key: member_key.public(),
        };
        let highest_stored_height = signing.highest_stored_height;
        let traces = open_traces(&config, &genesis, &metrics)?;
        let mempool = open_mempool(&config, &store, &metrics);
        let (status_sender, status) = watch::channel(NodeStatus::default());
        let query = Arc::new(Query::new(Arc::clone(&store) as _, Arc::clone(&genesis)));
        let node =
            Node { config, genesis, member_key, credential, store, tikv, query, mempool, metrics };
        let epochs = EpochOpener::new(node, listeners.mesh, status_sender);
        let epoch = epochs.begin(history, Some(signing)).await?;
        let Node { config, genesis, store, tikv, query, mempool, metrics, .. } = &epochs.node;
        let admin = Admin {
            identity,
            genesis: Some(Arc::clone(genesis)),
            status: status.clone(),
            metrics: Arc::clone(metrics),
            mempool: Some(Arc::clone(mempool)),
            query: Some(Arc::clone(query)),
            recovery: Some(Arc::clone(&epochs.recovery) as Arc<dyn api::Recovery>),
        };
        let search = open_search(config, store, metrics)?;
        let accounts = open_accounts(config, store, metrics)?;
        store.scrub_every(config.scrub_every).map_err(store_failure)?;
        search.scrub_every(config.scrub_every).map_err(store_failure)?;
        if traces.are_on() {
            tokio::spawn(tell_what_is_searchable(Arc::clone(&search), Arc::clone(&traces)));
        }
        let api = Api::open(ApiParts {
            query: Arc::clone(query),
            search: Arc::clone(&search),
            accounts: Arc::clone(&accounts),
            mempool: Arc::clone(mempool),
            metrics: Arc::clone(metrics),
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
        tokio::spawn(volume::keep_measuring(config.data.clone(), Arc::clone(metrics)));
        tokio::spawn(volume::keep_room(
            config.data.clone(),
            Arc::clone(mempool),
            Arc::clone(metrics),
        ));
        if let Some(tikv) = tikv
            && config.tikv.as_ref().is_some_and(|tikv| tikv.collect_garbage)
        {
            tokio::spawn(tikv.clone().collect_garbage());
        }
        tracing::info!(
            target: LOG_TARGET,
            validator = config.name,
            chain = %genesis.chain(),
            height = store.tip().0.height.0,
            api = %config.listen.api,
            "serving"
        );
        Ok(Self { epoch, epochs, search, accounts, traces, stop_serving, servers })
    }

    /// Waits for a reason to end, then ends in order.
    pub(super) async fn run_until_shutdown(
        self,
        mut shutdown: ShutdownSignal,
    ) -> Result<(), Failure> {
        let Self { mut epoch, epochs, search, accounts, traces, stop_serving, servers } = self;
        let (reason, last) = loop {
            if let Some(reason) = reason_to_end(&epoch, &mut shutdown).await {
                break (reason, Some(epoch));
            }
            epochs.node.mempool.set_order(None);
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
        epochs.node.mempool.stop().await;
        for server in servers {
            let _ = tokio::time::timeout(Duration::from_secs(6), server).await;
        }
        let ended = match last {
            Some(epoch) => epoch.end().await.map(|_| ()).map_err(fatal_failure),
            None => Ok(()),
        };
        tokio::task::block_in_place(|| {
            search.stop();
            accounts.stop();
            epochs.node.store.stop();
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

/// The mempool gets its log when the first epoch begins.
fn open_mempool(config: &Config, store: &Arc<dyn Store>, metrics: &Arc<Metrics>) -> Arc<Mempool> {
    let store = Arc::clone(store);
    let lookup = move |id: &_| match store.locate(id) {
        Ok(Some(Located::Committed(place))) => Some(place),
        Ok(Some(Located::Refused(_)) | None) | Err(_) => None,
    };
    Mempool::start_with(None, config.mempool, Arc::clone(metrics), Box::new(lookup))
}
