//! An epoch: the time in which one set of validators votes. Connections, ordered log and chain live as
//! long as it.
//!
//! When a block changes the validators or the protocol, these three end, and begin anew with the new ones. Store,
//! mempool and API go on meanwhile. So no part of an epoch has to handle another set of validators,
//! and no message, vote or log entry of one epoch counts in another.
//!
//! [`EpochOpener::begin`] has the order of the steps: [`signing`] decides the role, [`mesh`] and [`log`]
//! are opened, the chain starts, and then the background tasks of the status, [`join`] and [`duties`].

mod duties;
pub(crate) mod join;
mod log;
mod mesh;
mod quorum_height;
pub(crate) mod signing;
mod unconnected;

use std::sync::{Arc, OnceLock, atomic::AtomicBool};

use cairn_api::NodeStatus;
use cairn_base::exit::{ExitCode, Failure};
use cairn_chain::{
    fatal::Fatal,
    repair::StoreRepaired,
    role::{Role, Signer},
    runtime::{ChainEnd, ChainHandle, ChainParts, QuorumHeightReader, RunningChain},
};
use cairn_history::History;
use cairn_keys::member::MemberKey;
use cairn_ledger::{
    genesis::Genesis,
    ids::{Height, PublicKey},
    protocol::Protocol,
};
use cairn_mempool::Mempool;
use cairn_mesh::{Channel, Mesh, Peer, Service, SharedCredential};
use cairn_observer::{LocalLedger, ObserverPort};
use cairn_order::Order;
use cairn_query::Query;
use cairn_store::{Findings, Store};
use cairn_telemetry::metrics::{Metrics, value_of};
use tokio::{
    net::TcpListener,
    sync::watch,
    task::{AbortHandle, block_in_place},
};

use self::{
    duties::Duties,
    join::{JoinAttempts, Joiner},
    log::{LogOpener, OpenedLog},
    mesh::{MeshOpener, set_consensus_keys},
    quorum_height::CurrentQuorumHeight,
    signing::{Signing, open_signing},
};
pub(crate) use self::{
    log::{LogEnd, RaftIdentity, is_log_member, raft_failure, remove_logs_before},
    mesh::Peers,
};
use crate::{
    LOG_TARGET,
    addresses::AddressUpdater,
    backup_check::{BackupCheck, BackupStanding},
    catching_up::CatchingUp,
    certified::Certifier,
    config::Config,
    governance::ConsentSigner,
    old_log,
    recovery::{ChainRecovery, RecoveryEpoch, UnknownPeers, adopt_spare_key},
    start::Tikv,
    status::{Serving, StatusPublisher},
    store_failure,
};

/// The configuration, the ledger and the mempool, which all epochs of a process share.
pub(crate) struct Node {
    pub(crate) config: Config,
    pub(crate) genesis: Arc<Genesis>,
    pub(crate) member_key: MemberKey,
    /// Signs handshakes and batches.
    pub(crate) credential: SharedCredential,
    /// The node's own blocks. No read of it waits for a backup.
    pub(crate) store: Arc<dyn Store>,
    /// Set if `query` and the services read dropped blocks from the backup.
    pub(crate) tiered: Option<Arc<cairn_archive::backup::TieredStore>>,
    /// Set if the log or the store is in TiKV.
    pub(crate) tikv: Option<Tikv>,
    pub(crate) query: Arc<Query>,
    pub(crate) mempool: Arc<Mempool>,
    pub(crate) linker: Arc<cairn_links::Linker>,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) certifier: Arc<Certifier>,
    pub(crate) pruner: Arc<cairn_pruning::Pruner>,
    pub(crate) catching_up: Arc<CatchingUp>,
    pub(crate) clock: crate::clock::ClockWatch,
    /// The chain of the current epoch. An observer has none.
    pub(crate) chain_handle: parking_lot::Mutex<Option<ChainHandle>>,
    pub(crate) eraser: Arc<cairn_erasure::Eraser>,
}

impl Node {
    pub(crate) fn ledger(&self) -> LocalLedger {
        LocalLedger {
            store: Arc::clone(&self.store),
            query: Arc::clone(&self.query),
            mempool: Arc::clone(&self.mempool),
            metrics: Arc::clone(&self.metrics),
        }
    }

    /// Repairs pass the eraser, so that a peer brings no erased data back.
    pub(crate) fn store_repaired(&self) -> StoreRepaired {
        let eraser = Arc::clone(&self.eraser);
        Arc::new(move |blocks| eraser.repair_all(blocks))
    }

    fn consent_signer(&self) -> ConsentSigner {
        let query = Arc::clone(&self.query);
        let store = Arc::clone(&self.store);
        ConsentSigner { member: self.member_key.clone(), query, store }
    }
}

/// Begins epochs, with the parts that outlive them.
pub(crate) struct EpochOpener {
    pub(crate) node: Arc<Node>,
    pub(crate) recovery: Arc<ChainRecovery>,
    pub(crate) quorum_height: Arc<CurrentQuorumHeight>,
    mesh: MeshOpener,
    observers: Arc<ObserverPort>,
    status: StatusPublisher,
    serving: Arc<Serving>,
    join_attempts: Arc<JoinAttempts>,
    /// See [`EpochRuntime::fork`].
    fork: Arc<OnceLock<Failure>>,
}

/// What is opened for one epoch before its chain and its tasks start.
pub(crate) struct OpenedEpoch {
    pub(crate) history: Arc<History>,
    pub(crate) role: Role,
    /// The address of this process in the mesh.
    pub(crate) me: Peer,
    /// The consensus key on the volume, whether it is the registered one or not.
    pub(crate) consensus_key: PublicKey,
    /// The highest block that was ever stored here, by the journal or the store.
    pub(crate) highest_stored_height: Height,
    /// Why the role is not that of a voter, in one sentence.
    pub(crate) not_voting_because: watch::Sender<Option<String>>,
    pub(crate) mesh: Arc<Mesh>,
    pub(crate) order: Arc<dyn Order>,
}

/// A running epoch.
pub(crate) struct EpochRuntime {
    pub(crate) chain: RunningChain,
    order: Arc<dyn Order>,
    pub(crate) log_ended: watch::Receiver<Option<LogEnd>>,
    /// Set when a snapshot should replace the blocks that this validator lacks.
    pub(crate) wants_snapshot: Arc<AtomicBool>,
    /// Set when the blocks here must not be served any more.
    pub(crate) fork: Arc<OnceLock<Failure>>,
    mesh: Arc<Mesh>,
    tasks: Vec<AbortHandle>,
}

impl EpochOpener {
    /// `listener` is the port of the mesh, and `role` the role in the first epoch.
    pub(crate) fn new(
        node: Arc<Node>,
        listener: TcpListener,
        status: watch::Sender<NodeStatus>,
        role: Option<Role>,
    ) -> Self {
        let data = node.config.data.clone();
        let member_key = node.member_key.clone();
        let query = Arc::clone(&node.query);
        let store = Arc::clone(&node.store);
        let backup = BackupStanding::at_start(&node.config, role);
        let catching_up = Arc::clone(&node.catching_up);
        let serving =
            Arc::new(Serving::new(catching_up, Arc::clone(&store), status.subscribe(), backup));
        let backup = serving.backup.subscribe();
        let recovery = Arc::new(ChainRecovery::new(
            data,
            member_key,
            query,
            store,
            status.subscribe(),
            backup,
        ));
        let key = node.member_key.public();
        let settings = node.config.observer_port.clone();
        Self {
            observers: ObserverPort::new(node.ledger(), key, settings, &node.config.peers),
            quorum_height: Arc::new(CurrentQuorumHeight::new(Arc::clone(&serving))),
            node,
            mesh: MeshOpener::new(listener),
            status: StatusPublisher::new(status, Arc::clone(&recovery), Arc::clone(&serving)),
            serving,
            recovery,
            join_attempts: Arc::default(),
            fork: Arc::default(),
        }
    }

    /// Begins the epoch of the next block. `signing` is the signing state, if it is open already.
    pub(crate) async fn begin(
        &self,
        history: Arc<History>,
        signing: Option<Signing>,
    ) -> Result<EpochRuntime, Failure> {
        let node @ Node { config, store, .. } = &*self.node;
        require_protocol(&history)?;
        self.joiner().add_past(&history).await?;
        let peers = Peers::new(config, &node.genesis, &history, &node.member_key)?;
        let me = peers.me;
        let tip = store.tip();
        node.metrics.height.set(value_of(tip.height.0));
        let mut signing = match signing {
            Some(signing) => signing,
            None => block_in_place(|| {
                adopt_spare_key(&config.data, &history, peers.role)?;
                open_signing(&config.data, &history, peers.role, &**store, &Findings::ignored())
            })?,
        };
        block_in_place(|| old_log::take_over(node, &history, &mut signing.role))?;

        let role = signing.role.without_signer();
        let backup_check = BackupCheck::begin(node, &history, role, &self.serving.backup).await;

        let mesh = self.mesh.open(node, peers, &history);
        set_consensus_keys(&mesh, &config.data, &history.epoch().set)?;
        mesh.serve(Channel::Recovery, Arc::clone(&self.recovery) as Arc<dyn Service>);
        let log = LogOpener { node, history: &history, me, mesh: &mesh };
        let OpenedLog { order, ended: log_ended } = log.open(&signing).await?;

        let Signing { mut role, consensus_key, highest_stored_height, not_voting_because } =
            signing;
        let signs_from = role.signer_mut().map(|signer| signer.signs_from);
        let epoch = OpenedEpoch {
            history,
            role: role.without_signer(),
            me,
            consensus_key,
            highest_stored_height,
            not_voting_because: watch::Sender::new(not_voting_because),
            mesh,
            order,
        };
        node.query.set_history(Arc::clone(&epoch.history));
        let (allow_fetching, may_fetch) = watch::channel(false);
        let chain = self.start_chain(&epoch, role, may_fetch);
        node.certifier.begin(config, &epoch, &chain)?;
        self.observers.attach(chain.status(), node.certifier.service());
        epoch.mesh.serve_observers(Arc::clone(&self.observers) as _);
        let addresses =
            block_in_place(|| AddressUpdater::open(config, &epoch, Arc::clone(&self.observers)));
        self.mesh.start(&epoch.mesh)?;
        let unknown_peers = UnknownPeers::new(&node.config, &epoch.history);
        self.attach(&epoch, &chain, signs_from, Arc::clone(&unknown_peers));

        let mut tasks = vec![self.status.start_reporter(node, &epoch, &chain)];
        tasks.push(tokio::spawn(addresses.run()).abort_handle());
        tasks
            .extend(backup_check.map(|check| check.start(chain.handle(), self.status.subscribe())));
        let wants_snapshot = Arc::default();
        tasks.extend(self.joiner().compare_with_peers(&epoch, allow_fetching, &wants_snapshot));
        let discard = join::discard_when_overtaken(Arc::clone(&node.store));
        tasks.push(tokio::spawn(discard).abort_handle());
        let mesh = Arc::clone(&epoch.mesh);
        let pruning = crate::pruning::run(
            Arc::clone(&self.node),
            mesh,
            self.status.sender(),
            Arc::clone(&wants_snapshot),
        );
        tasks.push(tokio::spawn(pruning).abort_handle());
        let block_tree =
            crate::block_tree::run(Arc::clone(&self.node), Arc::clone(&epoch.mesh) as _);
        tasks.push(tokio::spawn(block_tree).abort_handle());
        let duties =
            Duties { node, status: &self.status, epoch: &epoch, chain: &chain, unknown_peers };
        tasks.extend(duties.start(&self.recovery, &self.fork));
        let OpenedEpoch { mesh, order, .. } = epoch;
        let fork = Arc::clone(&self.fork);
        Ok(EpochRuntime { chain, order, log_ended, wants_snapshot, fork, mesh, tasks })
    }

    /// Starts the chain, which registers its services at the mesh before that is started.
    fn start_chain(
        &self,
        epoch: &OpenedEpoch,
        mut role: Role<Signer>,
        may_fetch: watch::Receiver<bool>,
    ) -> RunningChain {
        if let (Some(signer), Some(promised)) = (role.signer_mut(), self.recovery.promised()) {
            signer.signs_from = signer.signs_from.max(promised.next());
        }
        let node = &self.node;
        let consent_signer = node.consent_signer();
        let linker = Arc::clone(&node.linker);
        let parts = ChainParts {
            on_stored: Arc::new(move |stored| linker.stored(&stored.block, &stored.transactions)),
            store_repaired: node.store_repaired(),
            history: Arc::clone(&epoch.history),
            me: epoch.me,
            credential: node.credential.clone(),
            store: Arc::clone(&node.store),
            order: Arc::clone(&epoch.order),
            log_wait: node.config.log_wait,
            mesh: Arc::clone(&epoch.mesh),
            mempool: Arc::clone(&node.mempool),
            metrics: Arc::clone(&node.metrics),
            evidence: node.config.data.join("evidence.jsonl"),
            sign_consent: Arc::new(move |protocol| Ok(consent_signer.sign(protocol)?)),
            may_fetch,
            is_key_withheld: *self.serving.backup.borrow() != BackupStanding::Clear,
        };
        let chain = RunningChain::start(parts, role, &tokio::runtime::Handle::current());
        match epoch.role {
            Role::Voter(..) | Role::WithoutJournal(_) | Role::WithoutKey(_) => {}
            // The validators compare this key with the key that an election proposes.
            Role::Removed | Role::Guest => chain.reports().set_key(epoch.consensus_key),
        }
        chain
    }

    /// Points reads and recovery at a new epoch.
    fn attach(
        &self,
        epoch: &OpenedEpoch,
        chain: &RunningChain,
        signs_from: Option<Height>,
        unknown_peers: Arc<UnknownPeers>,
    ) {
        let mesh = Arc::clone(&epoch.mesh);
        let set = Arc::clone(&epoch.history.epoch().set);
        let reader =
            QuorumHeightReader::new(Arc::clone(&mesh), Arc::clone(&set), epoch.me, chain.status());
        let is_only_voter = set.validators().len() == 1 && matches!(epoch.role, Role::Voter(..));
        self.quorum_height.set(reader, is_only_voter);
        *self.node.chain_handle.lock() = Some(chain.handle());
        let recovery = RecoveryEpoch {
            chain: chain.handle(),
            mesh,
            set,
            me: epoch.role.index(),
            consensus_key: epoch.consensus_key,
            signs_from,
            highest_stored_height: epoch.highest_stored_height,
            unknown_peers,
        };
        self.recovery.begin(recovery, &self.node.mempool);
    }

    fn joiner(&self) -> Joiner<'_> {
        Joiner {
            node: &self.node,
            mesh: &self.mesh,
            status: &self.status,
            attempts: &self.join_attempts,
        }
    }

    /// Fetches and installs a snapshot, between two epochs. Returns the history for the next one.
    pub(crate) async fn join_from_snapshot(&self) -> Result<Arc<History>, Failure> {
        self.joiner().join().await
    }

    /// Begins the next epoch, after the last one has ended.
    pub(crate) async fn begin_next(&self) -> Result<EpochRuntime, Failure> {
        let history = block_in_place(|| self.node.query.history().followed(&*self.node.store));
        let history = Arc::new(history.map_err(store_failure)?);
        let names: Vec<_> = history
            .epoch()
            .set
            .validators()
            .iter()
            .map(|validator| validator.name.as_str())
            .collect();
        let Height(from) = self.node.store.tip().height.next();
        tracing::info!(target: LOG_TARGET, from, protocol = history.protocol(), validators = names.join(", "), "the federation has changed");
        self.begin(history, None).await
    }

    /// Begins the same epoch again, after another process of this validator has ended.
    pub(crate) async fn restart_without_duplicate(&self) -> Result<EpochRuntime, Failure> {
        tracing::info!(target: LOG_TARGET, "no other process runs as this validator any more: it signs again once its peers have said what it signed last");
        self.begin(self.node.query.history(), None).await
    }

    /// Begins the same epoch again, after a file of its log was damaged.
    pub(crate) async fn restart_after_log_damage(&self) -> Result<EpochRuntime, Failure> {
        let recoveries = &self.node.metrics.log_recoveries;
        let before = recoveries.get();
        let epoch = self.begin(self.node.query.history(), None).await?;
        // A log that lost no entry is not counted when it is opened.
        if recoveries.get() == before {
            recoveries.inc();
        }
        Ok(epoch)
    }
}

impl EpochRuntime {
    /// Stops chain, log, mesh and tasks, and returns why the chain has ended.
    pub(crate) async fn end(self) -> Result<ChainEnd, Fatal> {
        let chain = self.chain;
        let ended = block_in_place(|| chain.stop());
        self.order.stop().await;
        self.mesh.stop().await;
        for task in &self.tasks {
            task.abort();
        }
        ended
    }
}

/// Fails unless this program supports the protocol of the next block.
pub(crate) fn require_protocol(history: &History) -> Result<(), Failure> {
    let protocol = history.rules();
    if !protocol.is_supported() {
        let from = history.epoch().made.next();
        let newest = Protocol::NEWEST;
        let why = format!(
            "the chain has protocol {protocol} from block {from} on, and this program supports up to {newest}: install a later version"
        );
        return Err(Failure::new(ExitCode::FormatTooNew, why));
    }
    Ok(())
}
