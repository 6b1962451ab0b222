//! Runs the effects of the machine. A [`Chain`] owns machine, executor and journal, and handles one
//! [`Event`] after the other. It has no thread and reaches the outside only through a [`Host`] and a
//! [`Clock`], so the simulation runs it as it is.
//!
//! [`Shell`] gives it a thread in a validator. Other tasks wait for the log, for peers and for
//! signature checks, and send events.

use std::{
    collections::{BTreeSet, VecDeque},
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
        mpsc::{Sender, channel},
    },
    time::Duration,
};

use cairn_base::clock::Stopwatch;
use cairn_consensus::{
    ValidatorIndex,
    direct::DirectPath,
    machine::{Effect, Input, Machine, Record, Timeouts, Verdict},
    message::{Message, VerifiedVotes},
    reports::MissedBlocks,
    turns::Turns,
};
use cairn_history::History;
use cairn_ledger::{
    block::{Block, Body, Header, Tip},
    ids::{BlockId, Height},
    upgrade::Consent,
    validator_set::ValidatorSet,
};
use cairn_mempool::Mempool;
use cairn_mesh::{Channel, Decline, Mesh, Peer, PeerEvent, SharedCredential};
use cairn_order::Order;
use cairn_store::{Store, StoreError, retrying::RetryingStore};
use cairn_telemetry::{metrics::Metrics, traces::DecisionTimes};
use tokio::{
    runtime::Handle,
    sync::{
        broadcast::{self, error::RecvError},
        watch,
    },
    task::JoinHandle,
};

use super::{
    executor::{CommitError, Executor, Prepared},
    journal::{self, Journal, JournalError, OwnSignature, SignRefused},
    role::{Role, Signer},
};
use crate::repair::{self, Repair};

mod abstention;
mod block_sync;
mod certified;
mod direct;
mod effects;
mod host;
mod pace;
mod peer_reports;
mod peers;
mod process_host;
mod proposed;
mod purge;
mod quorum_height;
mod reader;
mod relayed_votes;
mod request_error;
mod signing;
mod snapshots;
mod thread;
mod timers;
mod verifier;

pub use abstention::{AbstainError, AbstentionRequest, Precommitted};
pub use cairn_consensus::direct::{LOG_WAIT_DEFAULT, LOG_WAIT_MAX};
pub use direct::DirectEvent;
pub use host::{Clock, Host};
pub use peer_reports::PeerReports;
pub use peers::ProposedBodies;
pub use purge::PurgeRequest;
pub use quorum_height::{QuorumHeightReader, highest_of_a_quorum};
pub use verifier::{MessageVerifier, Received};

use self::{
    block_sync::{BlockSync, PendingCommit},
    pace::ProposalPace,
    process_host::{ProcessHost, SystemClock},
    proposed::Proposals,
    signing::SigningState,
    thread::ChainThread,
    timers::Timers,
};
pub use self::{
    certified::CertifiedHeader,
    peers::{Request, ask_consent, decode_blocks},
    process_host::guests,
    snapshots::{Offer, SnapshotRequest, StoredRange, answer as answer_snapshot},
};

/// How long the log may take to provide the body of a proposal before it is requested from a peer.
/// The body and the proposal are sent at the same time.
const LOG_GRACE: Duration = Duration::from_millis(150);

/// Something that happened outside of a [`Chain`].
pub enum Event {
    /// Messages from peers, as [`MessageVerifier::receive`] returns them.
    Messages(Vec<Received>),
    /// A peer was connected or disconnected.
    Peer(PeerEvent),
    /// New entries of the log, checked.
    Prepared(Vec<Prepared>),
    /// An event of the direct path, with its place in a bounded queue.
    Direct(DirectEvent, Option<tokio::sync::OwnedSemaphorePermit>),
    /// The response to a request for a body.
    Body {
        /// The header of the proposed block.
        header: Box<Header>,
        /// `None` if the peer did not provide it.
        body: Option<Body>,
    },
    /// The response to a request for blocks.
    Blocks {
        /// The sender.
        from: Peer,
        /// The requested height.
        height: Height,
        /// The blocks from that height on, whose certificates are not verified yet.
        blocks: Vec<Block>,
    },
    /// Peers have reported the signatures of this validator that they have seen.
    SignaturesChecked(Vec<OwnSignature>),
    /// Peers report another process of this validator. Contains the reason why this one must not
    /// sign.
    Duplicate(String),
    /// These reports have expired.
    DuplicateGone,
    /// A recovery concerns the votes of this validator.
    Abstention(AbstentionRequest),
    /// Transactions were erased.
    Purge(PurgeRequest),
    /// Stop.
    Stop,
}

/// The queue of the chain's thread. Sending never blocks; each source limits its own messages.
#[derive(Clone)]
struct Inbox {
    sender: Sender<Event>,
    closed: Arc<AtomicBool>,
}

impl Inbox {
    fn put(&self, event: Event) {
        // After the end, there is no receiver.
        let _ = self.sender.send(event);
    }

    fn is_closed(&self) -> bool {
        self.closed.load(Ordering::Relaxed)
    }
}

/// Takes blocks that were decided elsewhere, as from a peer; and ends the votes for a recovery.
#[derive(Clone)]
pub struct BlockInbox {
    inbox: Inbox,
    me: Peer,
}

impl BlockInbox {
    /// Offers a block. It is verified, and stored if it is the next one.
    pub fn put(&self, block: Block) {
        let from = self.me;
        let height = block.header.height;
        self.inbox.put(Event::Blocks { from, height, blocks: vec![block] });
    }
}

/// Gets each block that the chain has stored, on its thread. It must return at once.
pub type OnStored = Arc<dyn Fn(&crate::executor::Stored) + Send + Sync>;

/// The components of a chain.
pub struct Parts {
    /// Who votes on the next block, and who voted before. The chain runs until its validators change.
    pub history: Arc<History>,
    /// The address of this process in the mesh.
    pub me: Peer,
    /// Signs this validator's batches.
    pub credential: SharedCredential,
    /// The store of decided blocks.
    pub store: Arc<dyn Store>,
    /// Stores the blocks that peers send for a repair.
    pub store_repaired: StoreRepaired,
    /// The ordered log.
    pub order: Arc<dyn Order>,
    /// How long this validator waits for the log to order a batch.
    pub log_wait: Duration,
    /// The connections to the other validators.
    pub mesh: Arc<Mesh>,
    /// The mempool, which waits for decisions.
    pub mempool: Arc<Mempool>,
    /// Is called after the mempool.
    pub on_stored: OnStored,
    /// The metrics.
    pub metrics: Arc<Metrics>,
    /// The file for evidence, with one line each.
    pub evidence: PathBuf,
    /// Answers peers that ask for the consent to a protocol.
    pub sign_consent: SignConsent,
    /// No block is requested from a peer until this is true, or closed: a snapshot may come instead.
    pub may_fetch: watch::Receiver<bool>,
}

/// Stores a peer's copy of a damaged block, or of consecutive absent ones. Their certificates are verified.
pub type StoreRepaired = Arc<dyn Fn(&[Block]) -> Result<(), StoreError> + Send + Sync>;

/// Signs the consent to a protocol, or says why not. It may wait for the store.
pub type SignConsent = Arc<dyn Fn(u16) -> Result<Consent, Decline> + Send + Sync>;

/// The status of the chain.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChainStatus {
    /// The last block of this validator.
    pub tip: Tip,
    /// The round of the height in progress; `None` while the chain is idle.
    pub round: Option<u32>,
    /// The highest block that this validator has stored or precommitted. It rises before a precommit is sent.
    pub precommitted: Height,
    /// The height that the chain is known to have: by a certificate, or by connected peers with more than
    /// a third of the voting power.
    pub best_peer: Height,
    /// Whether this validator has a key and may use it.
    pub signing: bool,
    /// Why a validator with the key of the chain does not sign, unless it waits for a height.
    pub not_signing_because: Option<String>,
    /// The first height at which it may sign, if it waits for one.
    pub signs_from: Option<Height>,
    /// Whether it takes part in decisions. False after it missed some consecutive blocks although
    /// it was up to date.
    pub takes_part: bool,
    /// The validators that lose their turns as proposer, because they keep failing.
    pub passed_over: Vec<Peer>,
    /// The batches that the log has ordered and that are in no block yet. Only with the direct path.
    pub ordered_batches: usize,
}

/// Why a chain has ended without an error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum End {
    /// It was stopped.
    Stopped,
    /// Other validators vote on the next block.
    ValidatorsChanged,
    /// Another process ran as this validator, and is gone. The next chain may sign.
    DuplicateGone,
}

impl Parts {
    /// The validators that vote.
    pub fn set(&self) -> &Arc<ValidatorSet> {
        &self.history.epoch().set
    }

    /// Makes the chain, which takes the key and the journal.
    fn chain(
        &self,
        role: Role<Signer>,
        store: Arc<RetryingStore>,
        inbox: &Inbox,
        runtime: &Handle,
    ) -> Chain<ProcessHost> {
        let tip = self.store.tip();
        let host = ProcessHost {
            set: self.set().clone(),
            mesh: self.mesh.clone(),
            order: self.order.clone(),
            mempool: self.mempool.clone(),
            on_stored: self.on_stored.clone(),
            evidence: self.evidence.clone(),
            may_fetch: self.may_fetch.clone(),
            inbox: inbox.clone(),
            runtime: runtime.clone(),
            tip: watch::Sender::new(tip.clone()),
            ahead: reader::Ahead::default(),
            bodies: ProposedBodies::default(),
            direct: None,
            status: None,
        };
        let start = ChainStart {
            history: self.history.clone(),
            set: self.set().clone(),
            tip,
            log_wait: if self.order.is_absent() { Duration::ZERO } else { self.log_wait },
            executor: Executor::new(store, self.history.tip()),
            clock: Arc::new(SystemClock(Stopwatch::start())),
            metrics: self.metrics.clone(),
        };
        Chain::new(start, role, host)
    }

    /// Starts the tasks that bring transactions to the chain.
    fn feed(&self, chain: &mut Chain<ProcessHost>, runtime: &Handle) -> Vec<JoinHandle<()>> {
        if chain.direct.is_some() {
            return direct::tasks::start(self, chain, runtime);
        }
        if self.history.rules().has_direct_path() {
            // It is no validator, and fetches bodies.
            return Vec::new();
        }
        let reader = reader::Reader {
            order: self.order.clone(),
            mempool: self.mempool.clone(),
            tip: chain.host.tip.subscribe(),
            inbox: chain.host.inbox.clone(),
            ahead: chain.host.ahead.clone(),
            metrics: self.metrics.clone(),
        };
        vec![runtime.spawn(reader.run())]
    }
}

/// A running chain.
pub struct Shell {
    inbox: Inbox,
    me: Peer,
    status: watch::Receiver<ChainStatus>,
    thread: std::thread::JoinHandle<Result<End, Fatal>>,
    /// Closed when the thread ends. It never changes, so no block wakes those that wait for the end.
    running: watch::Receiver<()>,
    tasks: Vec<JoinHandle<()>>,
    store: Arc<RetryingStore>,
    reports: Arc<PeerReports>,
}

/// Why the chain stopped.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Fatal {
    /// There is no space to write to. Nothing was damaged.
    #[error("{0}")]
    DiskFull(String),
    /// A write or sync failed. The next start reads what is on the disk.
    #[error("{0}")]
    Storage(String),
    /// Stored data is damaged. The next start checks all of it.
    #[error("{0}")]
    Corrupt(String),
    /// Continuing could violate a guarantee. An administrator must act.
    #[error("{0}")]
    Safety(String),
    /// A bug.
    #[error("{0}")]
    Bug(String),
    /// The process was stopped while the store was unreachable.
    #[error("{0}")]
    Interrupted(String),
}

impl From<cairn_ledger::chain::TrustFault> for Fatal {
    fn from(error: cairn_ledger::chain::TrustFault) -> Self {
        Self::Safety(format!(
            "the peers have another chain than `join.trust`: {error}; check the file and [peers] with the members, then start on an empty data directory"
        ))
    }
}

impl From<StoreError> for Fatal {
    fn from(error: StoreError) -> Self {
        match &error {
            StoreError::Full { .. } => Self::DiskFull(error.to_string()),
            StoreError::Io { .. }
            | StoreError::InUse { .. }
            | StoreError::FormatTooNew { .. }
            | StoreError::Pruned { .. }
            | StoreError::Foreign(_) => Self::Storage(error.to_string()),
            StoreError::Corrupt { .. } | StoreError::Damaged { .. } => {
                Self::Corrupt(error.to_string())
            }
            // The store retries while it is unreachable, so this happens only after the process was
            // stopped.
            StoreError::Unreachable(_) => Self::Interrupted(error.to_string()),
        }
    }
}

impl From<JournalError> for Fatal {
    fn from(error: JournalError) -> Self {
        let fatal = if error.is_full() { Self::DiskFull } else { Self::Storage };
        fatal(error.to_string())
    }
}

impl From<SignRefused> for Fatal {
    fn from(error: SignRefused) -> Self {
        Self::Safety(error.to_string())
    }
}

impl From<CommitError> for Fatal {
    fn from(error: CommitError) -> Self {
        match error {
            CommitError::Store(error) => error.into(),
            CommitError::BodyMissing(_)
            | CommitError::Diverged { .. }
            | CommitError::FalseErasure { .. } => Self::Safety(error.to_string()),
        }
    }
}

impl Shell {
    /// Starts the chain's thread and its tasks, and registers its services at the mesh, which must
    /// not have been started yet.
    pub fn start(parts: Parts, role: Role<Signer>, runtime: &Handle) -> Self {
        let (sender, receiver) = channel();
        let inbox = Inbox { sender, closed: Arc::default() };
        let store = Arc::new(RetryingStore::new(parts.store.clone()));
        let plain_role = role.plain();
        let mut chain = parts.chain(role, store.clone(), &inbox, runtime);
        let reports = chain.reports().clone();
        let (status_sender, status) = watch::channel(chain.status());
        chain.host.status = Some(status_sender.clone());
        let waiting = Arc::new(peers::QueuedMessages::default());

        let messages = peers::Messages {
            verifier: chain.verifier.clone(),
            inbox: inbox.clone(),
            waiting: waiting.clone(),
        };
        parts.mesh.serve(Channel::Chain, Arc::new(messages));
        let blocks = peers::Blocks {
            history: parts.history.clone(),
            store: parts.store.clone(),
            bodies: chain.host.bodies.clone(),
            status: status.clone(),
            verifier: chain.verifier.clone(),
            reports: reports.clone(),
            sign_consent: parts.sign_consent.clone(),
            snapshots: snapshots::SnapshotServer::new(parts.store.clone(), parts.history.clone()),
        };
        parts.mesh.serve(Channel::Blocks, Arc::new(blocks));

        let mesh = parts.mesh.clone();
        let events = parts.mesh.events();
        let history = parts.history.clone();
        let repair = Repair {
            source: parts.mesh.clone(),
            store: parts.store.clone(),
            write: parts.store_repaired.clone(),
            history: Box::new(move || history.clone()),
            log: repair::log,
        };
        let mut tasks = vec![
            runtime.spawn(reports.clone().keep_asking(mesh, events, status.clone())),
            runtime.spawn(watch_peers(parts.mesh.clone(), parts.mesh.events(), inbox.clone())),
            runtime.spawn(repair.run()),
        ];
        tasks.extend(parts.feed(&mut chain, runtime));
        match plain_role {
            Role::Voter(me, ()) => {
                let voter = (me, chain.awaits_signatures());
                tasks.extend(signing::watch_peers(&parts, voter, &inbox, runtime));
            }
            Role::WithoutJournal(_) | Role::WithoutKey(_) | Role::Removed | Role::Guest => {}
        }
        let thread = ChainThread { chain, waiting, status: status_sender };
        let (runs, running) = watch::channel(());
        let thread = thread.spawn(receiver, inbox.closed.clone(), runs);
        Self { inbox, me: parts.me, status, thread, running, tasks, store, reports }
    }

    /// The status of the chain. Receivers are notified of every change.
    pub fn status(&self) -> watch::Receiver<ChainStatus> {
        self.status.clone()
    }

    /// For blocks that were decided elsewhere.
    pub fn block_inbox(&self) -> BlockInbox {
        BlockInbox { inbox: self.inbox.clone(), me: self.me }
    }

    /// What is known about the clocks and votes of the peers.
    pub fn reports(&self) -> Arc<PeerReports> {
        self.reports.clone()
    }

    /// Waits until the chain's thread has ended. Without [`Shell::stop`], that happens only after an
    /// error, and when the validators change.
    pub async fn ended(&self) {
        let _ = self.running.clone().changed().await;
    }

    /// Stops after the current event. Returns the reason if the chain had ended before.
    pub fn stop(self) -> Result<End, Fatal> {
        self.inbox.put(Event::Stop);
        self.store.stop_retrying();
        let ended = self.thread.join();
        for task in self.tasks {
            task.abort();
        }
        match ended {
            Ok(Err(Fatal::Interrupted(_))) => Ok(End::Stopped),
            Ok(ended) => ended,
            Err(_) => Err(Fatal::Bug("the chain's thread panicked, which is a bug".to_owned())),
        }
    }
}

/// Forwards connections and disconnections of peers to the chain.
async fn watch_peers(mesh: Arc<Mesh>, mut events: broadcast::Receiver<PeerEvent>, inbox: Inbox) {
    while !inbox.is_closed() {
        match events.recv().await {
            Ok(event) => inbox.put(Event::Peer(event)),
            Err(RecvError::Lagged(_)) => {
                for peer in mesh.connected() {
                    inbox.put(Event::Peer(PeerEvent::Connected(peer)));
                }
            }
            Err(RecvError::Closed) => return,
        }
    }
}

/// What a [`Chain`] begins with. [`Parts`] explains the fields that both have.
pub struct ChainStart {
    /// Who votes on the next block, and who voted before.
    pub history: Arc<History>,
    /// The validators that vote.
    pub set: Arc<ValidatorSet>,
    /// The last block in the executor's store.
    pub tip: Tip,
    /// How long this validator waits for the log to order a batch. Zero if it has no log.
    pub log_wait: Duration,
    /// Executes and stores blocks.
    pub executor: Executor,
    /// The clocks.
    pub clock: Arc<dyn Clock>,
    /// The metrics.
    pub metrics: Arc<Metrics>,
}

/// The machine of one validator with everything that runs its effects, while one set of validators
/// votes. Call [`Chain::start`] once, then [`Chain::turn`] for each event and each deadline.
pub struct Chain<H> {
    host: H,
    history: Arc<History>,
    set: Arc<ValidatorSet>,
    me: Option<ValidatorIndex>,
    verifier: Arc<MessageVerifier>,
    machine: Machine,
    /// Inputs that the machine has not handled yet.
    inputs: VecDeque<Input>,
    executor: Executor,
    /// Set in a validator from protocol 3 on.
    direct: Option<DirectPath>,
    /// Whether the machine was told last that there are transactions for a block.
    announced_work: bool,
    signing: SigningState,
    timers: Timers,
    proposals: Proposals,
    pace: ProposalPace,
    decided: PendingCommit,
    block_sync: BlockSync,
    connected: BTreeSet<Peer>,
    reports: Arc<PeerReports>,
    missed: MissedBlocks,
    metrics: Arc<Metrics>,
    times: BlockTimes,
    /// Whether other validators vote on the next block. Then nothing more is done here.
    is_over: bool,
}

/// Times for metrics and traces. Nothing is decided by them.
#[derive(Default)]
struct BlockTimes {
    last_stored: Option<Stopwatch>,
    /// When this validator voted on the height in progress, and when it was decided.
    decision: DecisionTimes,
}

/// The scores of the proposers after the last block. New validators begin without any. So does one that
/// cannot read that block: it may miss the next decision, and has the scores again with that block.
fn first_turns(history: &History, tip: Height, executor: &Executor) -> Option<Turns> {
    history.rules().passes_over_proposers().then(|| {
        let last = (tip > history.epoch().made).then(|| executor.last_header().ok().flatten());
        last.flatten().map(|header| Turns::from_header(&header)).unwrap_or_default()
    })
}

impl<H: Host> Chain<H> {
    /// A chain that has not started.
    pub fn new(mut start: ChainStart, role: Role<Signer>, host: H) -> Self {
        let me = role.index();
        let (signing, signer) = SigningState::new(role, &mut start);
        let ChainStart { history, set, tip, log_wait, executor, clock, metrics } = start;
        let direct = me.filter(|_| history.rules().has_direct_path()).map(|me| {
            let set = set.clone();
            let me = me.peer();
            let epoch = history.epoch().made;
            DirectPath::new(&cairn_consensus::direct::PathStart {
                set,
                me,
                epoch,
                tip: tip.height,
                log_wait,
            })
        });
        let turns = first_turns(&history, tip.height, &executor);
        metrics.duplicate_identity.set(0);
        let verified = VerifiedVotes::new(set.clone());
        Self {
            verifier: Arc::new(MessageVerifier::new(
                verified.clone(),
                me,
                signing.replay(),
                metrics.clone(),
            )),
            machine: Machine::new(set.clone(), me, signer, tip, Timeouts::default())
                .with_turns(turns)
                .with_verified(verified),
            reports: Arc::new(PeerReports::new(&set, me, signing.is_active(), clock.clone())),
            host,
            history,
            set,
            me,
            inputs: VecDeque::new(),
            executor,
            direct,
            announced_work: false,
            signing,
            timers: Timers::new(clock),
            proposals: Proposals::default(),
            pace: ProposalPace::default(),
            decided: PendingCommit::default(),
            block_sync: BlockSync::default(),
            connected: BTreeSet::new(),
            missed: MissedBlocks::default(),
            metrics,
            times: BlockTimes::default(),
            is_over: false,
        }
    }

    /// Its surroundings.
    pub fn host(&mut self) -> &mut H {
        &mut self.host
    }

    /// Where the messages of peers go first.
    pub fn verifier(&self) -> &MessageVerifier {
        &self.verifier
    }

    /// The executor, with the part of the log that is in no block yet.
    pub fn executor(&self) -> &Executor {
        &self.executor
    }

    /// The state of the votes.
    pub fn machine(&self) -> &Machine {
        &self.machine
    }

    /// Whether there are transactions for a block.
    pub fn has_work(&self) -> bool {
        let due = |direct: &DirectPath| direct.has_work(self.timers.now());
        self.direct.as_ref().map_or_else(|| self.executor.has_work(), due)
    }

    /// What is known about the clocks and votes of the peers.
    pub fn reports(&self) -> &Arc<PeerReports> {
        &self.reports
    }

    /// Whether other validators vote on the next block. Then another chain must take over.
    pub fn is_over(&self) -> bool {
        self.is_over
    }

    /// The status after the last turn.
    pub fn status(&self) -> ChainStatus {
        let tip = self.machine.tip().clone();
        ChainStatus {
            round: self.machine.round(),
            precommitted: if self.precommitted().is_empty() {
                tip.height
            } else {
                tip.height.next()
            },
            best_peer: self.best_height(),
            signing: self.signing.is_active(),
            not_signing_because: self.signing.held_because(),
            signs_from: self.signing.waits_for(tip.height.next()),
            takes_part: self.missed.takes_part(),
            passed_over: self
                .machine
                .turns()
                .map(|it| it.passed_over(&self.set))
                .unwrap_or_default(),
            ordered_batches: self.direct.as_ref().map_or(0, DirectPath::ordered_batches),
            tip,
        }
    }
}
