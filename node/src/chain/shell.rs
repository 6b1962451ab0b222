//! Runs the effects of the machine: one thread owns machine, executor and journal, and handles one
//! event after the other. Other tasks wait for the log, for peers and for signature checks, and send
//! events.

use std::{
    collections::{BTreeSet, VecDeque},
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
        mpsc::{Receiver, RecvTimeoutError, Sender, channel},
    },
    time::Duration,
};

use cairn_ledger::{
    block::{Block, Body, Header, Tip},
    ids::{BlockId, Height},
    signature::SigningKey,
    upgrade::Consent,
    validator_set::ValidatorSet,
    vote::Certificate,
};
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
    identity::NewestSignatures,
    journal::{self, Journal, JournalError, OwnSignature, SignRefused},
    machine::{Effect, Input, Machine, Record, Timeouts, Verdict},
    message::Message,
    reports::MissedBlocks,
};
use crate::{history::History, mempool::Mempool, metrics::Metrics, traces::DecisionTimes};
use cairn_base::clock::Stopwatch;
use cairn_mesh::{Channel, Contact, Mesh, Peer, PeerEvent};
use cairn_order::Order;
use cairn_store::{Store, StoreError, retrying::RetryingStore};

mod abstention;
mod certified;
mod effects;
mod mend;
mod pace;
mod peer_reports;
mod peers;
mod proposed;
mod quorum_height;
mod reader;
mod signing;
mod snapshots;
mod timers;

pub use abstention::{AbstainError, Precommitted};
pub use peer_reports::PeerReports;
pub use quorum_height::QuorumHeightReader;

use self::{
    abstention::{AbstentionRequest, OwnPrecommits},
    pace::ProposalPace,
    proposed::Proposals,
    signing::SignHold,
    timers::Timers,
};
pub(crate) use self::{
    certified::CertifiedHeader,
    effects::guests,
    peers::{Request, ask_blocks, ask_consent, decode_blocks},
    snapshots::{Offer, SnapshotRequest},
};

/// How long the log may take to provide the body of a proposal before it is requested from a peer.
/// The body and the proposal are sent at the same time.
const LOG_GRACE: Duration = Duration::from_millis(150);

/// The interval between attempts to get the body of a decided block.
const RETRY_AFTER: Duration = Duration::from_millis(300);

/// Something that happened outside of the chain's thread.
enum Event {
    /// A verified message from a peer.
    Message { from: Peer, message: Message },
    /// A peer was connected or disconnected.
    Peer(PeerEvent),
    /// New entries of the log, checked.
    Prepared(Vec<Prepared>),
    /// The response to a request for a body.
    Body { header: Box<Header>, body: Option<Body> },
    /// The response to a request for blocks.
    Blocks { from: Peer, height: Height, blocks: Vec<Block> },
    /// Peers have reported the signatures of this validator that they have seen.
    SignaturesChecked(Vec<OwnSignature>),
    /// Peers report another process of this validator. Contains the reason why this one must not
    /// sign.
    Duplicate(String),
    /// These reports have expired.
    DuplicateGone,
    /// A recovery concerns the votes of this validator.
    Abstention(AbstentionRequest),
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
        let (from, height) = (self.me, block.header.height);
        self.inbox.put(Event::Blocks { from, height, blocks: vec![block] });
    }
}

/// The components of a chain.
pub struct Parts {
    /// Who votes on the next block, and who voted before. The chain runs until its validators change.
    pub history: Arc<History>,
    /// The index of this validator among them; a greater number if it only follows the chain.
    pub me: Peer,
    /// The signing key, if this validator may sign.
    pub signer: Option<SigningKey>,
    /// The first height at which it may sign.
    pub sign_from: Height,
    /// The journal; `None` if this validator never signs.
    pub journal: Option<Journal>,
    /// The records of the journal for the height after the tip.
    pub replay: Vec<journal::Record>,
    /// The store of decided blocks.
    pub store: Arc<dyn Store>,
    /// The ordered log.
    pub order: Arc<dyn Order>,
    /// The connections to the other validators.
    pub mesh: Arc<Mesh>,
    /// The mempool, which waits for decisions.
    pub mempool: Arc<Mempool>,
    /// The metrics.
    pub metrics: Arc<Metrics>,
    /// The file for evidence, with one line each.
    pub evidence: PathBuf,
    /// Answers peers that ask for the consent to a protocol.
    pub sign_consent: SignConsent,
    /// No block is requested from a peer until this is true, or closed: a snapshot may come instead.
    pub may_fetch: watch::Receiver<bool>,
}

/// Signs the consent to a protocol, or says why not. It may wait for the store.
pub type SignConsent = Arc<dyn Fn(u16) -> Result<Consent, String> + Send + Sync>;

/// The status of the chain.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChainStatus {
    /// The last block of this validator.
    pub tip: Tip,
    /// The round of the height in progress; `None` while the chain is idle.
    pub round: Option<u32>,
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
}

impl ChainStatus {
    fn at_start(parts: &Parts, hold: &SignHold) -> Self {
        let (tip, has_key) = (parts.store.tip().0, parts.signer.is_some());
        let signs_from = Some(parts.sign_from).filter(|from| has_key && *from > tip.height.next());
        Self {
            tip,
            round: None,
            best_peer: Height(0),
            signing: has_key && signs_from.is_none() && hold.because.is_none(),
            not_signing_because: hold.because.clone(),
            signs_from,
            takes_part: true,
        }
    }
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
        &self.history.era().set
    }
}

/// A running chain.
pub struct Shell {
    inbox: Inbox,
    me: Peer,
    status: watch::Receiver<ChainStatus>,
    thread: std::thread::JoinHandle<Result<End, Fatal>>,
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

impl From<cairn_ledger::trust::TrustError> for Fatal {
    fn from(error: cairn_ledger::trust::TrustError) -> Self {
        Self::Safety(format!(
            "the peers have another chain than `join.trust`: {error}; check the file and [peers] with the members, then start on an empty data directory"
        ))
    }
}

impl From<StoreError> for Fatal {
    fn from(error: StoreError) -> Self {
        match &error {
            StoreError::Full { .. } => Self::DiskFull(error.to_string()),
            StoreError::Io { .. } | StoreError::Foreign(_) => Self::Storage(error.to_string()),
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
            CommitError::BodyMissing(_) | CommitError::Diverged { .. } => {
                Self::Safety(error.to_string())
            }
        }
    }
}

impl Shell {
    /// Starts the chain's thread and its tasks, and registers its services at the mesh, which must
    /// not have been started yet.
    pub fn start(parts: Parts, runtime: &Handle) -> Self {
        let (sender, receiver) = channel();
        let inbox = Inbox { sender, closed: Arc::default() };
        let (tip_sender, tip_receiver) = watch::channel(parts.store.tip().0);
        let hold = SignHold::new(&parts);
        let status = ChainStatus::at_start(&parts, &hold);
        let reports = Arc::new(PeerReports::new(parts.set(), parts.me, status.signing));
        let (status_sender, status) = watch::channel(status);
        let newest_signatures = NewestSignatures::default();
        let waiting = Arc::new(peers::QueuedMessages::default());
        let ahead = reader::Ahead::default();

        let messages = peers::Messages {
            set: parts.set().clone(),
            inbox: inbox.clone(),
            waiting: waiting.clone(),
            metrics: parts.metrics.clone(),
            newest_signatures: newest_signatures.clone(),
        };
        parts.mesh.serve(Channel::Chain, Arc::new(messages));
        let store = Arc::new(RetryingStore::new(parts.store.clone()));
        let executor = Executor::new(store.clone(), parts.history.tip(), parts.me);
        let bodies = peers::ProposedBodies::default();
        let blocks = peers::Blocks {
            history: parts.history.clone(),
            store: parts.store.clone(),
            bodies: bodies.clone(),
            status: status.clone(),
            newest_signatures: newest_signatures.clone(),
            reports: reports.clone(),
            sign_consent: parts.sign_consent.clone(),
            snapshots: snapshots::SnapshotServer::new(parts.store.clone(), parts.history.clone()),
        };
        parts.mesh.serve(Channel::Blocks, Arc::new(blocks));

        let reader = reader::Reader {
            order: parts.order.clone(),
            mempool: parts.mempool.clone(),
            tip: tip_receiver,
            inbox: inbox.clone(),
            ahead: ahead.clone(),
            metrics: parts.metrics.clone(),
        };
        let (mesh, events) = (parts.mesh.clone(), parts.mesh.events());
        let mut tasks = vec![
            runtime.spawn(reader.run()),
            runtime.spawn(reports.clone().keep_asking(mesh, events, status.clone())),
            runtime.spawn(watch_peers(parts.mesh.clone(), parts.mesh.events(), inbox.clone())),
            runtime.spawn(mend::run(
                parts.mesh.clone(),
                parts.store.clone(),
                parts.history.clone(),
            )),
        ];
        if parts.signer.is_some() {
            tasks.extend(signing::watch_peers(&parts, &hold, &inbox, runtime));
        }
        let outside = Outside {
            hold,
            inbox: inbox.clone(),
            runtime: runtime.clone(),
            tip: tip_sender,
            status: status_sender,
            waiting,
            ahead,
            reports: reports.clone(),
            bodies,
        };
        let me = parts.me;
        let chain = Chain::new(parts, executor, outside);
        newest_signatures.remember_journal(&chain.replay);
        let thread = chain.start_thread(receiver, inbox.closed.clone());
        Self { inbox, me, status, thread, tasks, store, reports }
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
        // The thread owns the sender.
        let mut status = self.status.clone();
        while status.changed().await.is_ok() {}
    }

    /// Stops after the current event. Returns the reason if the chain had ended before.
    pub fn stop(self) -> Result<End, Fatal> {
        self.inbox.put(Event::Stop);
        self.store.interrupt();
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

/// The connections of the chain's thread to other components.
struct Outside {
    hold: SignHold,
    inbox: Inbox,
    runtime: Handle,
    tip: watch::Sender<Tip>,
    status: watch::Sender<ChainStatus>,
    waiting: Arc<peers::QueuedMessages>,
    ahead: reader::Ahead,
    reports: Arc<PeerReports>,
    bodies: peers::ProposedBodies,
}

/// The chain's thread.
struct Chain {
    history: Arc<History>,
    set: Arc<ValidatorSet>,
    me: Peer,
    /// Unused until the first height at which this validator may sign.
    signer: Option<(SigningKey, Height)>,
    signing: bool,
    /// The seed of the key, for the next height after an abstention.
    seed: Option<[u8; 32]>,
    hold: SignHold,
    machine: Machine,
    executor: Executor,
    journal: Option<Journal>,
    order: Arc<dyn Order>,
    mesh: Arc<Mesh>,
    mempool: Arc<Mempool>,
    metrics: Arc<Metrics>,
    evidence: PathBuf,
    may_fetch: watch::Receiver<bool>,
    inbox: Inbox,
    runtime: Handle,
    tip: watch::Sender<Tip>,
    status: watch::Sender<ChainStatus>,
    waiting: Arc<peers::QueuedMessages>,
    ahead: reader::Ahead,
    reports: Arc<PeerReports>,
    /// Inputs that the machine has not handled yet.
    inputs: VecDeque<Input>,
    replay: Vec<Record>,
    connected: BTreeSet<Peer>,
    /// The highest block whose certificate a peer has shown.
    certified: Height,
    precommits: OwnPrecommits,
    timers: Timers,
    proposals: Proposals,
    /// Certified blocks from a peer, in the order of heights, which the machine has not received
    /// yet.
    synced: VecDeque<(Peer, Block)>,
    /// The block that the machine has received.
    offered: Option<(BlockId, Block)>,
    /// The block that was decided by votes and is not stored yet, because its body is missing.
    decided: Option<(Header, Certificate)>,
    retry_at: Option<Duration>,
    pace: ProposalPace,
    retries: usize,
    last_block: Option<Stopwatch>,
    /// When this validator voted on the height in progress, and when it was decided.
    seen: DecisionTimes,
    missed: MissedBlocks,
    /// Whether other validators vote on the next block. Then nothing more is done here.
    is_over: bool,
}

impl Chain {
    /// Runs the chain on a new thread. `closed` is set when it has ended.
    fn start_thread(
        self,
        events: Receiver<Event>,
        closed: Arc<AtomicBool>,
    ) -> std::thread::JoinHandle<Result<End, Fatal>> {
        let run = move || {
            let ended = self.run(&events);
            closed.store(true, Ordering::Relaxed);
            ended
        };
        let thread = std::thread::Builder::new().name("chain".to_owned());
        thread.spawn(run).expect("the operating system starts a thread")
    }

    #[expect(clippy::too_many_lines, reason = "the fields of one struct")]
    fn new(parts: Parts, mut executor: Executor, outside: Outside) -> Self {
        let start = parts.store.tip().0;
        let Outside { hold, inbox, runtime, tip, status, waiting, ahead, reports, bodies } =
            outside;
        let set = parts.set().clone();
        let Parts {
            sign_consent: _,
            history,
            me,
            signer,
            sign_from,
            journal,
            replay,
            store: _,
            order,
            mesh,
            mempool,
            metrics,
            evidence,
            may_fetch,
        } = parts;
        let validators = set.validators().len();
        let replay: Vec<_> = replay
            .into_iter()
            .filter_map(|record| match record {
                journal::Record::Input(bytes) => Record::decode(&bytes, validators).ok(),
                journal::Record::Body { block, transactions } => {
                    executor.offer_body(block, transactions);
                    None
                }
            })
            .collect();
        let precommits = OwnPrecommits::of(&replay, me);
        let may_sign = hold.because.is_none() && sign_from <= start.height.next();
        let seed = signer.as_ref().map(SigningKey::seed);
        let (signer, later) = if may_sign { (signer, None) } else { (None, signer) };
        let signing = signer.is_some();
        Self {
            machine: effects::new_machine(&set, me, signer, start),
            signer: later.map(|signer| (signer, sign_from)),
            signing,
            seed,
            hold,
            history,
            set,
            me,
            executor,
            journal,
            order,
            mesh,
            mempool,
            metrics,
            evidence,
            may_fetch,
            inbox,
            runtime,
            tip,
            status,
            waiting,
            ahead,
            reports,
            inputs: VecDeque::new(),
            replay,
            connected: BTreeSet::new(),
            certified: Height(0),
            precommits,
            timers: Timers::start(),
            proposals: Proposals::new(bodies),
            synced: VecDeque::new(),
            offered: None,
            decided: None,
            retry_at: None,
            pace: ProposalPace::default(),
            retries: 0,
            last_block: None,
            seen: DecisionTimes::default(),
            missed: MissedBlocks::default(),
            is_over: false,
        }
    }
}
