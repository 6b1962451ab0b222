//! Runs a process with `role = "observer"`: starts the tasks of [`cairn_observer`] in place of the epochs.

mod setup;
mod status;

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use cairn_api::{NodeStatus, QuorumHeight};
use cairn_base::exit::Failure;
use cairn_history::History;
use cairn_ledger::ids::Height;
use cairn_mesh::{AskError, Peer};
use cairn_observer::{Cursor, NamedAddress, SourceAddresses, Upstream, forward, repair};
use cairn_store::{Store, retrying::RetryingStore};
use futures_util::{StreamExt, stream::FuturesUnordered};
use tokio::{
    sync::watch,
    task::{JoinSet, block_in_place},
    time::sleep,
};

pub use self::setup::{ObserverSetup, ObserverSetupReport};
pub(crate) use self::status::{NO_VOTE, mark_metrics};
use crate::{
    addresses::AddressFile,
    block_tree,
    certified::ValidatorConnections,
    config::{Config, ObserverConfig},
    epoch::{
        Node,
        join::{SnapshotFetch, discard_when_overtaken},
        require_protocol,
    },
    failures::fatal_failure,
    past::Past,
    recovery::{
        first_difference,
        fork::{self, Fork, Stopped},
    },
};

/// The interval between comparisons with sources that may be on another branch.
const COMPARE_EVERY: Duration = Duration::from_secs(1);

/// A running observer.
pub(crate) struct RunningObserver {
    pub(crate) freshness: Arc<Freshness>,
    store: Arc<RetryingStore>,
    /// The tasks that can end the process.
    vital: JoinSet<Failure>,
    others: JoinSet<()>,
    node: Arc<Node>,
    status: watch::Sender<NodeStatus>,
    /// Ends when the observer needs a snapshot.
    pruning: JoinSet<()>,
}

impl RunningObserver {
    pub(crate) fn start(
        node: &Arc<Node>,
        settings: ObserverConfig,
        history: Arc<History>,
        status: watch::Sender<NodeStatus>,
    ) -> Self {
        node.query.set_history(history);
        let upstream = Upstream::new(node.ledger(), node.credential.clone());
        node.certifier.set_connections(Arc::clone(&upstream) as _);
        let freshness = Freshness {
            upstream: Arc::clone(&upstream),
            settings,
            status: status.subscribe(),
            catching_up: Arc::clone(&node.catching_up),
        };
        let store = Arc::new(RetryingStore::new(Arc::clone(&node.store)));
        let vital = JoinSet::new();
        let pruning = JoinSet::new();
        let mut others = JoinSet::new();
        others.spawn(status::publish(
            Arc::clone(node),
            Arc::clone(&store) as _,
            Arc::clone(&upstream),
            settings,
            status.clone(),
        ));
        others.spawn(Arc::clone(&upstream).connect(address_book(&node.config)));
        others.spawn(repair(Arc::clone(&upstream), node.store_repaired()));
        others.spawn(block_tree::run(Arc::clone(node), Arc::clone(&upstream) as _));
        if settings.forward_writes {
            others.spawn(forward(Arc::clone(&upstream)));
        }
        let freshness = Arc::new(freshness);
        let node = Arc::clone(node);
        let mut observer = Self { freshness, store, vital, others, node, status, pruning };
        observer.start_following();
        observer
    }

    fn start_following(&mut self) {
        let node = || Arc::clone(&self.node);
        let upstream = || Arc::clone(&self.freshness.upstream);
        self.vital.spawn(follow(node(), upstream(), Arc::clone(&self.store) as _));
        self.vital.spawn(check_branches(node(), upstream()));
        self.vital.spawn(discard_when_overtaken(Arc::clone(&self.node.store)));
        self.pruning.spawn(crate::pruning::run(
            node(),
            upstream(),
            self.status.clone(),
            Arc::default(),
        ));
    }

    /// Continues from a snapshot, because the validators have pruned the next block.
    async fn join_from_snapshot(&mut self) -> Result<(), Failure> {
        self.vital.shutdown().await;
        let node = &*self.node;
        let upstream = &self.freshness.upstream;
        let connect = |history: &Arc<History>| {
            node.query.set_history(Arc::clone(history));
            Ok(Arc::clone(upstream) as _)
        };
        let history = SnapshotFetch { node, connect: &connect, report: &|_| {} }.run().await?;
        node.query.set_history(history);
        upstream.skip_to_tip();
        self.start_following();
        Ok(())
    }

    /// Returns when the observer must not continue.
    pub(crate) async fn wait_for_failure(&mut self) -> Failure {
        let bug = |error| Failure::general(format!("a task has ended, which is a bug: {error}"));
        loop {
            tokio::select! {
                Some(ended) = self.vital.join_next() => return ended.unwrap_or_else(bug),
                Some(Err(error)) = self.others.join_next() => return bug(error),
                Some(ended) = self.pruning.join_next() => if let Err(error) = ended {
                    return bug(error);
                },
            }
            if let Err(failure) = self.join_from_snapshot().await {
                return failure;
            }
        }
    }

    /// No block is stored after this call.
    pub(crate) async fn stop(mut self) {
        self.store.interrupt();
        self.vital.shutdown().await;
        self.pruning.shutdown().await;
        self.others.shutdown().await;
    }
}

/// Tells the API whether the observer may answer.
pub(crate) struct Freshness {
    upstream: Arc<Upstream>,
    settings: ObserverConfig,
    status: watch::Receiver<NodeStatus>,
    catching_up: Arc<crate::catching_up::CatchingUp>,
}

impl std::fmt::Debug for Freshness {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.settings.fmt(f)
    }
}

#[async_trait::async_trait]
impl QuorumHeight for Freshness {
    async fn highest(&self) -> Option<Height> {
        // Heights alone do not show that the blocks here are of the validators' branch.
        let is_ready = self.status.borrow().ready;
        if !is_ready {
            return None;
        }
        self.upstream.quorum_height().await
    }

    fn is_observer(&self) -> bool {
        true
    }

    async fn stale_because(&self, accepts_old_data: bool) -> Option<String> {
        let not_ready = || self.status.borrow().not_ready_because.clone();
        let accepts_old_data = accepts_old_data || self.settings.stale_reads;
        if accepts_old_data && self.catching_up.pending_because().is_none() {
            return None;
        }
        if not_ready().is_none() && self.upstream.confirm_current(self.settings.max_staleness).await
        {
            return None;
        }
        let why = not_ready()
            .unwrap_or_else(|| "no quorum has just confirmed that it has all blocks".to_owned());
        let serves_old_data = self.catching_up.pending_because().is_none();
        Some(if serves_old_data { format!("{why}; `stale=true` reads old data") } else { why })
    }
}

#[async_trait::async_trait]
impl ValidatorConnections for Upstream {
    async fn ask(
        &self,
        validator: Peer,
        request: Bytes,
        within: Duration,
    ) -> Result<Bytes, AskError> {
        self.sign_read(validator, request, within).await
    }
}

/// `[peers]`, and the file of addresses beside the configuration, which may change.
fn address_book(config: &Config) -> SourceAddresses {
    let peers = config.peers.clone();
    let mut file = AddressFile::new(config);
    SourceAddresses::open(&config.data, move || {
        let configured = peers.clone().into_iter().chain(file.read().clone());
        configured.map(|(name, address)| NamedAddress { name, address }).collect()
    })
}

async fn follow(node: Arc<Node>, upstream: Arc<Upstream>, store: Arc<dyn Store>) -> Failure {
    upstream.wait_for_sources().await;
    let mut cursor = Cursor::new(Arc::clone(&upstream), store);
    loop {
        let history = node.query.history();
        if let Err(failure) = require_protocol(&history) {
            return failure;
        }
        if let Err(failure) = Past::new(&node, &history).add(&*upstream, drop).await {
            return failure;
        }
        if let Err(fatal) = cursor.follow_epoch().await {
            return fatal_failure(fatal);
        }
    }
}

/// Returns when a source has proved that the blocks here must not be served.
async fn check_branches(node: Arc<Node>, upstream: Arc<Upstream>) -> Failure {
    loop {
        sleep(COMPARE_EVERY).await;
        let doubtful = upstream.doubtful_sources().into_iter();
        let mut compared: FuturesUnordered<_> =
            doubtful.map(|address| compare_with_source(&node, &upstream, address)).collect();
        while let Some(outcome) = compared.next().await {
            if let Some(failure) = outcome {
                return failure;
            }
        }
    }
}

async fn compare_with_source(node: &Node, upstream: &Upstream, address: String) -> Option<Failure> {
    let ask = |height| upstream.certified_header(&address, height);
    let last = ask(node.query.height()).await?;
    let (own, other) = first_difference(&node.store, last, ask).await?;
    let history = node.query.history();
    let fork = Fork::between(&own, &other, history.at(own.height), &history.epoch().set)?;
    let why = fork.reason_to_stop(&own, &other.header, Stopped::Observer)?;
    Some(block_in_place(|| fork::record(&node.config.data, &why, &other)))
}
