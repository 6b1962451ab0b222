//! Admission: parses transactions and checks their signatures and the state before they enter the
//! mempool.
//!
//! Requests wait in a [`queue`], in which clients take turns. [`cairn_mempool::checks`] takes all that have arrived
//! when a core is free, and [`checker`] answers them. Under load some requests first wait shortly for
//! others: see [`gathering`].

mod checker;
mod examination;
mod gathering;
mod queue;
mod undecided;

use std::{fmt, sync::Arc, time::Duration};

use cairn_api_types::NodeStatus;
use cairn_ledger::{
    ids::{Height, TransactionId},
    protocol::Protocol,
    refusal::{Refusal, RegisterRule, Rule},
    transaction::{Admitted, RespelledNumber},
};
use tokio::{
    runtime::Handle,
    sync::{Semaphore, mpsc, oneshot, watch},
};

use self::{
    checker::Checker,
    gathering::gather,
    queue::{ListPlaces, QUEUE_MAX},
};
use super::{QuorumHeight, error::ApiError, submit::Wait};
use cairn_mempool::{ClientId, Mempool, Prerequisite, checks::Lane};
use cairn_query::{LastChange, Query};
use cairn_telemetry::metrics::Metrics;

/// Maximum number of requests that wait until this validator has reached the quorum's height.
const CATCH_UP_MAX: usize = 1024;

/// A transaction that admission rejected.
#[derive(Clone, Debug)]
pub(super) struct RejectedTransaction {
    /// Its id, if it could be parsed.
    pub(super) id: Option<TransactionId>,
    pub(super) refusal: Refusal,
    pub(super) fault: Option<FaultDetail>,
    /// Set if the signatures are valid, and a block that is not here yet could change the result.
    missing: Option<Missing>,
}

/// The part of the state that a transaction, or its group, needs and that this validator lacks.
#[derive(Clone, Copy, Debug)]
enum Missing {
    /// The transaction of an input.
    Input(TransactionId),
    /// A class, an asset, a policy, a link, a vote, the target of an erasure, a change of observers, or a numbered entry
    /// of a register.
    Entry,
    /// The upgrade to the protocol that has its syntax.
    Upgrade,
}

impl Missing {
    fn of(refusal: &Refusal) -> Option<Self> {
        const OF_POLICIES: [Rule; 4] =
            [Rule::ClassRequired, Rule::ClassMaker, Rule::PolicyNumber, Rule::PolicyQuorum];
        const OF_ERASURES: [Rule; 3] =
            [Rule::ErasureTarget, Rule::ErasureSigner, Rule::ErasureQuorum];
        const OF_LINKS: [Rule; 5] = [
            Rule::LinkUnknown,
            Rule::LinkNotOpen,
            Rule::LinkNumber,
            Rule::LinkQuorum,
            Rule::NoticeFalse,
        ];
        const OF_REGISTERS: [RegisterRule; 7] = [
            RegisterRule::Frozen,
            RegisterRule::AuthoritySigner,
            RegisterRule::AuthorityPower,
            RegisterRule::RevisionConflict,
            RegisterRule::CustodySigner,
            RegisterRule::NumberTaken,
            RegisterRule::RecordEditor,
        ];
        match refusal {
            _ if OF_REGISTERS.iter().any(|it| *it as u16 == refusal.number()) => Some(Self::Entry),
            Refusal::InputUnknown(id) => Some(Self::Input(*id)),
            Refusal::Rule { rule, .. } if OF_POLICIES.contains(rule) => Some(Self::Entry),
            Refusal::Rule { rule, .. } if OF_ERASURES.contains(rule) => Some(Self::Entry),
            Refusal::Rule { rule, .. } if OF_LINKS.contains(rule) => Some(Self::Entry),
            Refusal::Rule { rule: Rule::ObserverStale, .. } => Some(Self::Entry),
            _ => Prerequisite::may_cause(refusal.number()).then_some(Self::Entry),
        }
    }
}

/// Details that the refusal's text, which is the same as BigchainDB's, does not contain.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum FaultDetail {
    /// The first input with an invalid signature.
    Signature { input: usize },
    /// The first input that has too few signatures for its output's condition.
    TooFewSignatures { input: usize, have: usize, need: usize },
    /// Something is [`Missing`] here, and this validator may be behind the others.
    Behind(Behind),
    /// The id does not match because the signer spells this number in another way.
    Respelled(Box<RespelledNumber>),
    /// The index of the output that an input names, which does not fit into 32 bits.
    OutputIndex { transaction: TransactionId, index: String },
}

/// Why this validator cannot exclude that a transaction is in the ledger.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Behind {
    /// No quorum responds, so the other validators may have decided more blocks.
    Alone,
    /// A quorum reports this height, which is not stored here yet.
    Below(Height),
    /// The last block may have upgraded the protocol, and its epoch has not begun here yet.
    Changing,
}

impl fmt::Display for Behind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Alone => write!(f, "no quorum of them answers"),
            Self::Below(height) => write!(f, "they decide block {height}, which is not here yet"),
            Self::Changing => write!(f, "the federation is changing"),
        }
    }
}

impl From<RejectedTransaction> for ApiError {
    fn from(rejected: RejectedTransaction) -> Self {
        match rejected {
            RejectedTransaction { fault: Some(FaultDetail::Signature { input }), .. } => {
                Self::Unsigned { input }
            }
            RejectedTransaction {
                fault: Some(FaultDetail::TooFewSignatures { input, have, need }),
                ..
            } => Self::Unmet { input, have, need },
            RejectedTransaction {
                fault: Some(FaultDetail::Behind(why)),
                missing: Some(Missing::Entry | Missing::Upgrade),
                refusal,
                ..
            } => Self::NotCurrent(format!("here {refusal}, and {why}")),
            RejectedTransaction { fault: Some(FaultDetail::Behind(why)), .. } => Self::behind(why),
            RejectedTransaction {
                fault: Some(FaultDetail::Respelled(number)), refusal, ..
            } => Self::Respelled { refusal, number },
            RejectedTransaction {
                fault: Some(FaultDetail::OutputIndex { transaction, index }),
                ..
            } => Self::OutputIndex { transaction, index },
            RejectedTransaction { refusal, fault: None, .. } => Self::Refused(refusal),
        }
    }
}

/// The result for one transaction.
pub(super) type AdmissionResult = Result<Arc<Admitted>, RejectedTransaction>;

/// The transactions of a request.
#[derive(Clone)]
enum Items {
    /// If it is a member of a group, it may wait in the mempool for the others.
    One(Arc<[u8]>),
    /// A list must have each of its groups whole.
    List(Vec<Arc<[u8]>>),
}

impl Items {
    fn as_slice(&self) -> &[Arc<[u8]>] {
        match self {
            Self::One(bytes) => std::slice::from_ref(bytes),
            Self::List(all) => all,
        }
    }
}

struct AdmissionRequest {
    client: ClientId,
    items: Items,
    /// What earlier checks have admitted of the same list. The items may depend on it.
    earlier: Vec<Arc<Admitted>>,
    /// Whether the check may wait for further requests.
    may_wait: bool,
    /// Receives the results in the order of `items`. They end early if the client has used its steps of this check.
    reply: oneshot::Sender<Result<Vec<AdmissionResult>, ApiError>>,
}

/// Checks transactions.
#[derive(Debug)]
pub(super) struct Admission {
    requests: mpsc::Sender<AdmissionRequest>,
    query: Arc<Query>,
    metrics: Arc<Metrics>,
    lists: ListPlaces,
    catching_up: Semaphore,
    quorum_height: Arc<dyn QuorumHeight>,
    status: watch::Receiver<NodeStatus>,
    /// Maximum time to wait until this validator has reached the quorum's height.
    input_timeout: Duration,
}

impl Admission {
    /// Starts the task that queues requests for their check. It ends when the result is dropped.
    pub(super) fn open(
        query: Arc<Query>,
        mempool: Arc<Mempool>,
        metrics: Arc<Metrics>,
        quorum_height: Arc<dyn QuorumHeight>,
        status: watch::Receiver<NodeStatus>,
        input_timeout: Duration,
    ) -> Self {
        let (requests, arriving) = mpsc::channel(QUEUE_MAX);
        let checker = Arc::new(Checker {
            queue: Arc::default(),
            query: Arc::clone(&query),
            mempool,
            metrics: Arc::clone(&metrics),
            runtime: Handle::current(),
        });
        checker.mempool.checks().register(Lane::Clients, &checker);
        tokio::spawn(enqueue(arriving, checker));
        let lists = ListPlaces::default();
        let catching_up = Semaphore::new(CATCH_UP_MAX);
        Self { requests, query, metrics, lists, catching_up, quorum_height, status, input_timeout }
    }

    /// Checks one transaction.
    ///
    /// If its input is unknown here, another validator may have reported that input as committed
    /// before this one stored the block: consecutive requests of a client can reach different
    /// validators. So the transaction is checked again once this validator has reached the height
    /// of a quorum. If that takes too long, the result is [`FaultDetail::Behind`] instead of a
    /// refusal.
    pub(super) async fn one(
        &self,
        client: ClientId,
        bytes: Arc<[u8]>,
        wait: Wait,
    ) -> Result<AdmissionResult, ApiError> {
        let looked_at = self.position();
        let ask = async |bytes, may_wait| {
            let mut answers = self.ask(client, Items::One(bytes), may_wait).await?;
            Ok::<_, ApiError>(answers.pop().expect("an answer for each item"))
        };
        let mut answer = ask(Arc::clone(&bytes), wait != Wait::Accepted).await?;
        if missing(&answer).is_some() {
            let doubts = self.doubts().await?;
            if self.position() != looked_at {
                answer = ask(bytes, false).await?;
            }
            let cause = missing(&answer);
            doubts.mark(&mut answer, cause);
        }
        self.count(&answer);
        Ok(answer)
    }

    /// An expensive request takes several turns.
    async fn ask(
        &self,
        client: ClientId,
        mut rest: Items,
        may_wait: bool,
    ) -> Result<Vec<AdmissionResult>, ApiError> {
        let mut all: Vec<AdmissionResult> = Vec::new();
        loop {
            let (reply, answers) = oneshot::channel();
            let earlier = all.iter().flatten().cloned().collect();
            self.requests
                .try_send(AdmissionRequest {
                    client,
                    items: rest.clone(),
                    earlier,
                    may_wait,
                    reply,
                })
                .map_err(|_| ApiError::Overloaded)?;
            let answers = answers.await.map_err(|_| ApiError::Stopping)??;
            let count = answers.len();
            all.extend(answers);
            if count == rest.as_slice().len() {
                return Ok(all);
            }
            if let Items::List(items) = &mut rest {
                items.drain(..count);
            }
        }
    }

    /// Waits until this validator has every block that may have been reported to a client.
    pub(super) async fn catch_up(&self) -> Result<Result<(), Behind>, ApiError> {
        let Ok(_place) = self.catching_up.try_acquire() else { return Err(ApiError::Overloaded) };
        let Some(highest) = self.quorum_height.highest().await else {
            return Ok(Err(Behind::Alone));
        };
        let reached = self.query.reaches(highest, self.input_timeout).await;
        Ok(if reached { Ok(()) } else { Err(Behind::Below(highest)) })
    }

    /// Catches up, and returns what remains uncertain.
    async fn doubts(&self) -> Result<Doubts, ApiError> {
        let state = self.catch_up().await?.err();
        let LastChange { height, changed } = self.query.last_change();
        let status = self.status.borrow();
        let protocol = match state {
            _ if self.query.history().tip().changed() < changed => Some(Behind::Changing),
            // Clients learn from this refusal that a chain takes no salt, also while it has no quorum.
            Some(Behind::Alone) if status.voting && status.best_peer <= height.0 => None,
            behind => behind,
        };
        Ok(Doubts { state, protocol })
    }

    /// What the result of a check depends on.
    fn position(&self) -> (Height, Protocol) {
        (self.query.height(), self.query.history().tip().rules())
    }

    /// Checks many transactions together; returns the results in the given order.
    pub(super) async fn many(
        &self,
        client: ClientId,
        items: Vec<Arc<[u8]>>,
    ) -> Result<Vec<AdmissionResult>, ApiError> {
        let _place = self.lists.take(client).ok_or(ApiError::Overloaded)?;
        let looked_at = self.position();
        let mut answers = self.ask(client, Items::List(items.clone()), false).await?;
        let catching_up = waiting_for_blocks(&answers);
        if !catching_up.is_empty() {
            let doubts = self.doubts().await?;
            if self.position() != looked_at {
                // All are checked, because each may spend what stands before it.
                let again = self.ask(client, Items::List(items), false).await?;
                catching_up.iter().for_each(|(at, _)| answers[*at].clone_from(&again[*at]));
            }
            for (at, cause) in waiting_for_blocks(&answers) {
                doubts.mark(&mut answers[at], Some(cause));
            }
        }
        for answer in &answers {
            self.count(answer);
        }
        Ok(answers)
    }

    fn count(&self, answer: &AdmissionResult) {
        if let Err(rejected) = answer
            && !matches!(rejected.fault, Some(FaultDetail::Behind(_)))
        {
            self.metrics.refused.with_label_values(&[rejected.refusal.code()]).inc();
        }
    }
}

/// Gathers arriving requests and queues them for their check, until all senders are dropped.
async fn enqueue(mut arriving: mpsc::Receiver<AdmissionRequest>, checker: Arc<Checker>) {
    while let Some(first) = arriving.recv().await {
        let requests = gather(first, &mut arriving, checker.mempool.load()).await;
        checker.queue.lock().extend(requests);
        checker.mempool.checks().wake();
    }
}

/// The indexes of the results that a block of other validators could change, each with what it lacks. One that spends
/// a transaction of the request lacks what that one lacks.
fn waiting_for_blocks(answers: &[AdmissionResult]) -> Vec<(usize, Missing)> {
    let mut waiting: Vec<(usize, Missing)> = Vec::new();
    for (at, answer) in answers.iter().enumerate() {
        let Some(own) = missing(answer) else { continue };
        let maker = match own {
            Missing::Entry | Missing::Upgrade => None,
            Missing::Input(id) => answers.iter().position(|other| id_of(other) == Some(id)),
        };
        let cause = match maker {
            None => Some(own),
            Some(maker) => waiting.iter().find(|it| it.0 == maker).map(|it| it.1),
        };
        waiting.extend(cause.map(|it| (at, it)));
    }
    waiting
}

/// Why this validator may still lack something after it has tried to catch up.
#[derive(Clone, Copy)]
struct Doubts {
    /// About an input or an entry.
    state: Option<Behind>,
    /// About an upgrade.
    protocol: Option<Behind>,
}

impl Doubts {
    /// Marks a result as undecided if another validator may accept the transaction.
    fn mark(self, answer: &mut AdmissionResult, cause: Option<Missing>) {
        let why = match cause {
            None => None,
            Some(Missing::Upgrade) => self.protocol,
            Some(Missing::Input(_) | Missing::Entry) => self.state,
        };
        if let (Err(rejected), Some(why)) = (answer, why) {
            rejected.fault = Some(FaultDetail::Behind(why));
        }
    }
}

fn missing(answer: &AdmissionResult) -> Option<Missing> {
    answer.as_ref().err()?.missing
}

fn id_of(answer: &AdmissionResult) -> Option<TransactionId> {
    match answer {
        Ok(admitted) => Some(admitted.id()),
        Err(rejected) => rejected.id,
    }
}
