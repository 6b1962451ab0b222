//! An epoch: the time in which one set of validators votes. Connections, ordered log and chain live as
//! long as it.
//!
//! When a block changes the validators or the protocol, these three end, and begin anew with the new ones. Store,
//! mempool and API go on meanwhile. So no part of an epoch has to handle another set of validators,
//! and no message, vote or log entry of one epoch counts in another.

use std::sync::{Arc, OnceLock, atomic::AtomicBool};

use cairn_ledger::{
    federation::Member,
    genesis::Genesis,
    ids::{Height, PublicKey},
    protocol::Protocol,
    signature::SigningKey,
};
use cairn_mesh::{Channel, ConsensusKeys, Contact, Mesh, MeshConfig, Peer, Service};
use cairn_order::Order;
use cairn_store::Store;
use parking_lot::RwLock;
use tokio::{
    net::TcpListener,
    sync::watch,
    task::{AbortHandle, block_in_place},
};

use super::{
    branch_check::BranchCheck,
    elections::Elections,
    founding::may_have_changed,
    governance::{self, ElectionProblem},
    join::JoinAttempts,
    known_height::KnownHeight,
    listeners::{clone_listener, missing_address},
    log::{LogEnd, LogOpener},
    recovery::{ChainRecovery, RecoveryEpoch, adopt_spare_key, recover_when_due},
    registration::Registration,
    signing::{Signing, open_signing},
    status_reporter::StatusReporter,
    store_failure,
    tikv::Tikv,
    unconnected::UnconnectedCatchUp,
    upgrade::{ConsentSigner, Upgrader},
};
use crate::config::Config;
use cairn_api as api;
use cairn_api::NodeStatus;
use cairn_base::clock::Stopwatch;
use cairn_base::exit::{ExitCode, Failure};
use cairn_chain::shell::{End, Fatal, Parts, QuorumHeightReader, Shell, guests};
use cairn_history::History;
use cairn_keys as keys;
use cairn_mempool::Mempool;
use cairn_query::Query;
use cairn_telemetry::metrics::{Metrics, value_of};

/// Begins epochs, with what outlives them.
pub(super) struct EpochOpener {
    pub(super) config: Config,
    pub(super) genesis: Arc<Genesis>,
    pub(super) member_key: SigningKey,
    pub(super) store: Arc<dyn Store>,
    pub(super) tikv: Option<Tikv>,
    pub(super) metrics: Arc<Metrics>,
    pub(super) mempool: Arc<Mempool>,
    pub(super) query: Arc<Query>,
    pub(super) quorum_height: Arc<CurrentQuorumHeight>,
    pub(super) recovery: Arc<ChainRecovery>,
    pub(super) status: Arc<watch::Sender<NodeStatus>>,
    pub(super) listener: TcpListener,
    pub(super) election_problem: ElectionProblem,
    /// Random for each start of the process.
    pub(super) incarnation: u64,
    pub(super) join_attempts: Arc<JoinAttempts>,
    /// Set when the blocks here must not be served any more.
    pub(super) fork: Arc<OnceLock<Failure>>,
    pub(super) unconnected_because: watch::Sender<Option<&'static str>>,
}

/// A running epoch.
pub(super) struct EpochRuntime {
    pub(super) shell: Shell,
    pub(super) order: Arc<dyn Order>,
    pub(super) log_ended: watch::Receiver<Option<LogEnd>>,
    /// Set when a snapshot should replace the blocks that this validator lacks.
    pub(super) wants_snapshot: Arc<AtomicBool>,
    /// See [`EpochOpener::fork`].
    pub(super) fork: Arc<OnceLock<Failure>>,
    mesh: Arc<Mesh>,
    tasks: Vec<AbortHandle>,
}

/// The members that this one connects to.
pub(super) struct Peers {
    contacts: Vec<Contact>,
    /// This member among them. It is a validator if its index is below their number.
    pub(super) me: Peer,
    is_guest: bool,
}

impl Peers {
    /// An address that a block has set counts before a configured one.
    ///
    /// # Errors
    /// When a validator's address is not known, and no block can set it.
    pub(super) fn of(
        config: &Config,
        genesis: &Genesis,
        history: &History,
        own: &SigningKey,
    ) -> Result<Self, Failure> {
        let tip = history.tip();
        let record = tip.record();
        let contact = |Member { validator, address }| {
            let configured = || config.peers.get(&validator.name).cloned().unwrap_or_default();
            let address = Some(address).filter(|it| !it.is_empty()).unwrap_or_else(configured);
            Contact::new(validator, address)
        };
        let mut contacts: Vec<_> = record.members().map(contact).collect();
        for missing in contacts.iter().filter(|it| it.address.is_empty()) {
            if !may_have_changed(config, genesis) && missing.member_key != own.public() {
                return Err(missing_address(&missing.name));
            }
        }
        contacts.extend(record.left().cloned().map(contact));
        let me = contacts.iter().position(|it| it.member_key == own.public());
        if me.is_none() {
            let (name, member_key) = (config.name.clone(), own.public());
            contacts.push(Contact { name, member_key, address: String::new() });
        }
        let index = me.unwrap_or(contacts.len() - 1);
        let index = Peer::try_from(index).expect("a chain has at most 128 validators");
        Ok(Self { contacts, me: index, is_guest: me.is_none() })
    }
}

impl EpochOpener {
    /// Begins the epoch of the next block. `signing` is the signing state, if it is open already.
    #[expect(clippy::too_many_lines, reason = "the order in which an epoch begins, in one place")]
    pub(super) async fn begin(
        &self,
        history: Arc<History>,
        signing: Option<Signing>,
    ) -> Result<EpochRuntime, Failure> {
        let Self { config, genesis, store, metrics, mempool, .. } = self;
        let protocol = history.rules();
        if !protocol.is_supported() {
            let (from, newest) = (history.epoch().made.next(), Protocol::NEWEST);
            let why = format!(
                "the chain has protocol {protocol} from block {from} on, and this program supports up to {newest}: install a later version"
            );
            return Err(Failure::new(ExitCode::FormatTooNew, why));
        }
        block_in_place(|| store.require(protocol)).map_err(store_failure)?;
        let peers = Peers::of(config, genesis, &history, &self.member_key)?;
        let (set, me) = (Arc::clone(&history.epoch().set), peers.me);
        let tip = store.tip().0;
        metrics.height.set(value_of(tip.height.0));
        let signing = match signing {
            Some(signing) => signing,
            None => block_in_place(|| {
                adopt_spare_key(&config.data, &history, me)?;
                open_signing(&config.data, &history, me, tip.height)
            })?,
        };
        let mesh = self.connections(peers, &history);
        let own = block_in_place(|| keys::read(&config.data.join("consensus.key")))?;
        let registered = set.validators().iter().map(|it| it.consensus_key).collect();
        mesh.set_consensus_keys(ConsensusKeys { own, registered });
        mesh.serve(Channel::Recovery, Arc::clone(&self.recovery) as Arc<dyn Service>);
        let opening = LogOpener {
            config,
            history: &history,
            me,
            mesh: &mesh,
            metrics,
            tikv: self.tikv.as_ref(),
        };
        let (order, log_ended) = opening.order(&signing, tip.order).await?;
        let Signing {
            member: _,
            shown,
            key,
            from,
            highest_stored_height,
            journal,
            replay,
            not_because,
        } = signing;
        let signs_from = key.is_some().then_some(from);
        let not_voting_because = watch::Sender::new(not_because);
        self.query.set_history(Arc::clone(&history));
        let member = SigningKey::from_seed(self.member_key.seed());
        let signer = Arc::new(ConsentSigner { member, query: Arc::clone(&self.query) });
        let for_peers = Arc::clone(&signer);
        let (allow_fetching, may_fetch) = watch::channel(false);
        let shell = Shell::start(
            Parts {
                history: Arc::clone(&history),
                me,
                signer: key,
                sign_from: self.recovery.promised().map_or(from, |height| from.max(height.next())),
                journal,
                replay,
                store: Arc::clone(store),
                order: Arc::clone(&order),
                mesh: Arc::clone(&mesh),
                mempool: Arc::clone(mempool),
                metrics: Arc::clone(metrics),
                evidence: config.data.join("evidence.jsonl"),
                sign_consent: Arc::new(move |protocol| for_peers.sign(protocol)),
                may_fetch,
            },
            &tokio::runtime::Handle::current(),
        );
        if usize::from(me) >= set.validators().len() {
            shell.reports().set_key(shown);
        }
        mesh.start(clone_listener(&self.listener)?);
        mempool.set_order(Some(Arc::clone(&order)));
        let reader =
            QuorumHeightReader::new(Arc::clone(&mesh), Arc::clone(&set), me, shell.status());
        self.quorum_height.set(reader);
        let (chain, consensus_key) = (shell.block_inbox(), shown);
        let epoch = RecoveryEpoch {
            chain,
            mesh: Arc::clone(&mesh),
            set: Arc::clone(&set),
            me,
            consensus_key,
            signs_from,
            highest_stored_height,
        };
        self.recovery.begin(epoch, mempool);
        let mut reporter = StatusReporter {
            set: Arc::clone(&set),
            history: Arc::clone(&history),
            election_problem: Arc::clone(&self.election_problem),
            name: config.name.clone(),
            me,
            has_no_key: not_voting_because.subscribe(),
            unconnected_because: self.unconnected_because.subscribe(),
            highest_stored_height,
            known_height: KnownHeight::open(&config.data),
            reports: shell.reports(),
            mesh: Arc::clone(&mesh),
            order: Arc::clone(&order),
            store: Arc::clone(store),
            mempool: Arc::clone(mempool),
            metrics: Arc::clone(metrics),
            since: Stopwatch::start(),
            log_behind: None,
            undecided: None,
            recovery: Arc::clone(&self.recovery),
        };
        self.status.send_replace(reporter.status(&shell.status().borrow()));
        let reporting = tokio::spawn(reporter.run(shell.status(), Arc::clone(&self.status)));
        let mut tasks = vec![reporting.abort_handle()];
        let wants_snapshot = Arc::default();
        tasks.extend(self.compare_with_peers(&mesh, &set, allow_fetching, &wants_snapshot));
        if config.recovers && protocol.changes_validators() {
            tasks.push(tokio::spawn(recover_when_due(Arc::clone(&self.recovery))).abort_handle());
        }
        tasks.extend(self.compare_blocks(&history, &mesh, &shell, (me, shown)));
        let is_new =
            set.validators().get(usize::from(me)).is_some_and(|it| it.consensus_key != shown)
                && !history.tip().record().is_retired(&shown);
        if is_new && protocol.changes_validators() {
            let registration = Registration {
                history: Arc::clone(&history),
                me,
                key: shown,
                member: SigningKey::from_seed(self.member_key.seed()),
                query: Arc::clone(&self.query),
                mempool: Arc::clone(mempool),
                mesh: Arc::clone(&mesh),
                status: self.status.subscribe(),
                not_voting_because,
            };
            tasks.push(tokio::spawn(registration.run()).abort_handle());
        }
        let (problem, desired) =
            (Arc::clone(&self.election_problem), config.desired_members.clone());
        *problem.lock() = None;
        if usize::from(me) < set.validators().len() {
            let (mempool, mesh) = (Arc::clone(mempool), Arc::clone(&mesh));
            let upgrader = protocol.next().map(|protocol| Upgrader {
                protocol,
                desired: desired.clone().filter(|_| config.approves),
                me,
                signer,
                mempool: Arc::clone(&mempool),
                mesh: Arc::clone(&mesh),
            });
            let desired = desired.filter(|_| protocol.changes_validators());
            let elections = desired.map(|desired| Elections {
                desired,
                approves: config.approves,
                me,
                member: SigningKey::from_seed(self.member_key.seed()),
                query: Arc::clone(&self.query),
                mempool,
                mesh,
                reports: shell.reports(),
                status: self.status.subscribe(),
            });
            tasks.push(tokio::spawn(governance::run(elections, upgrader, problem)).abort_handle());
        }
        Ok(EpochRuntime {
            shell,
            order,
            log_ended,
            wants_snapshot,
            fork: Arc::clone(&self.fork),
            mesh,
            tasks,
        })
    }

    /// Connects nothing before it is started.
    pub(super) fn connections(&self, peers: Peers, history: &History) -> Arc<Mesh> {
        let others = (0..).zip(&peers.contacts).filter(|(index, _)| *index != peers.me);
        for (_, Contact { name, .. }) in others.filter(|(_, it)| it.address.is_empty()) {
            // The validator whose name is smaller connects to the other one.
            if peers.is_guest || self.config.name < *name {
                tracing::error!(target: "cairn_node::node", validator = %name, "there is no connection to this validator, because its address is not known: add it to [peers] and restart");
            }
        }
        let mesh = Mesh::new(MeshConfig {
            chain: self.genesis.chain(),
            peers: peers.contacts,
            me: peers.me,
            is_guest: peers.is_guest,
            has_fixed_indexes: !history.rules().changes_validators() && !peers.is_guest,
            member_key: SigningKey::from_seed(self.member_key.seed()),
            incarnation: self.incarnation,
        });
        mesh.admit(guests(&history.tip()));
        // Each of them may be on a branch that the recovery has abandoned.
        let recovered = history.recoveries().iter().flat_map(|at| history.at(*at).validators());
        mesh.allow_inquiries(recovered.map(|it| it.member_key).collect());
        mesh
    }

    /// Starts the tasks that find another branch, and blocks that no connection provides.
    fn compare_blocks(
        &self,
        history: &Arc<History>,
        mesh: &Arc<Mesh>,
        shell: &Shell,
        (me, consensus_key): (Peer, PublicKey),
    ) -> [AbortHandle; 2] {
        let branches = BranchCheck {
            history: Arc::clone(history),
            store: Arc::clone(&self.store),
            mesh: Arc::clone(mesh),
            reports: shell.reports(),
            me,
            data: self.config.data.clone(),
        };
        let catch_up = UnconnectedCatchUp {
            history: Arc::clone(history),
            query: Arc::clone(&self.query),
            mesh: Arc::clone(mesh),
            reports: shell.reports(),
            chain: shell.block_inbox(),
            status: self.status.subscribe(),
            configured: self.config.peers.values().cloned().collect(),
            has_registered_key: history.epoch().set.index_of(&consensus_key) == Some(me),
            not_ready_because: self.unconnected_because.clone(),
        };
        let branches = tokio::spawn(branches.run(Arc::clone(&self.fork)));
        [branches.abort_handle(), tokio::spawn(catch_up.run()).abort_handle()]
    }

    /// Begins the next epoch, after the last one has ended.
    pub(super) async fn next(&self) -> Result<EpochRuntime, Failure> {
        let history = block_in_place(|| self.query.history().followed(&*self.store));
        let history = Arc::new(history.map_err(store_failure)?);
        let names: Vec<_> =
            history.epoch().set.validators().iter().map(|it| it.name.as_str()).collect();
        let Height(from) = self.store.tip().0.height.next();
        tracing::info!(target: "cairn_node::node", from, protocol = history.protocol(), validators = names.join(", "), "the federation has changed");
        self.begin(history, None).await
    }

    /// Begins the same epoch again, after another process of this validator has ended.
    pub(super) async fn without_duplicate(&self) -> Result<EpochRuntime, Failure> {
        tracing::info!(target: "cairn_node::node", "no other process runs as this validator any more: it signs again once its peers have said what it signed last");
        self.begin(self.query.history(), None).await
    }

    /// Begins the same epoch again, after a file of its log was damaged.
    pub(super) async fn again(&self) -> Result<EpochRuntime, Failure> {
        let recoveries = &self.metrics.log_recoveries;
        let before = recoveries.get();
        let epoch = self.begin(self.query.history(), None).await?;
        // A log that lost no entry is not counted when it is opened.
        recoveries.inc_by(u64::from(recoveries.get() == before));
        Ok(epoch)
    }
}

impl EpochRuntime {
    /// Stops everything that belongs to it.
    pub(super) async fn end(self) -> Result<End, Fatal> {
        let shell = self.shell;
        let ended = block_in_place(|| shell.stop());
        self.order.stop().await;
        self.mesh.stop().await;
        self.tasks.iter().for_each(AbortHandle::abort);
        ended
    }
}

/// Asks the quorum of the current epoch.
#[derive(Default)]
pub(super) struct CurrentQuorumHeight(RwLock<Option<Arc<QuorumHeightReader>>>);

impl CurrentQuorumHeight {
    fn set(&self, reader: QuorumHeightReader) {
        *self.0.write() = Some(Arc::new(reader));
    }
}

impl std::fmt::Debug for CurrentQuorumHeight {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.0.read().fmt(f)
    }
}

#[async_trait::async_trait]
impl api::QuorumHeight for CurrentQuorumHeight {
    async fn highest(&self) -> Option<Height> {
        let reader = self.0.read().clone()?;
        reader.highest().await
    }
}
