//! Admission: parses transactions and checks their signatures and the state before they enter the
//! mempool.
//!
//! Verifying one signature alone costs three times as much as verifying it in a batch of hundreds.
//! So all requests that arrive during one check are checked together in the next. No request waits
//! for others to arrive.

mod undecided;

use std::{collections::BTreeSet, fmt, sync::Arc, time::Duration};

use cairn_ledger::{
    ids::{Height, OutputReference, TransactionId},
    json::Strictness,
    refusal::Refusal,
    rules,
    transaction::{self, Admitted, Parsed, RespelledNumber},
};
use tokio::sync::{Semaphore, mpsc, oneshot};

use self::undecided::check_after_undecided;
use super::{QuorumHeight, error::ApiError};
use cairn_base::clock::Stopwatch;
use cairn_mempool::Mempool;
use cairn_query::{Query, StoreError};
use cairn_telemetry::metrics::Metrics;

/// Requests are combined until they have this many transactions. Larger batches are not verified
/// faster, and delay the first request.
const GATHERED: usize = 512;

/// Maximum number of queued requests.
const QUEUE_MAX: usize = 8192;

/// Maximum number of concurrent requests with more than one transaction.
const BATCHES_MAX: usize = 64;

/// Maximum number of requests that wait until this validator has reached the quorum's height.
const CATCH_UP_MAX: usize = 1024;

/// A transaction that admission rejected.
#[derive(Clone, Debug)]
pub(super) struct RejectedTransaction {
    /// Its id, if it could be parsed.
    pub(super) id: Option<TransactionId>,
    pub(super) refusal: Refusal,
    pub(super) fault: Option<FaultDetail>,
    /// An input's transaction that this validator does not have, if nothing else is wrong.
    missing: Option<TransactionId>,
}

/// Details that the refusal's text, which is the same as BigchainDB's, does not contain.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum FaultDetail {
    /// The first input with an invalid signature.
    Signature { input: usize },
    /// The first input that has too few signatures for its output's condition.
    TooFewSignatures { input: usize, have: usize, need: usize },
    /// The output that it spends is unknown here, and this validator may be behind the others.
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
}

impl fmt::Display for Behind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Alone => write!(f, "no quorum of them answers"),
            Self::Below(height) => write!(f, "they decide block {height}, which is not here yet"),
        }
    }
}

impl RejectedTransaction {
    /// The rejection of a transaction that cannot be parsed.
    fn unparsed(bytes: &[u8], refusal: Refusal) -> Self {
        let fault = match refusal {
            Refusal::IdMismatch { .. } => respelled(bytes),
            _ => None,
        };
        Self { id: None, refusal, fault, missing: None }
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

struct AdmissionRequest {
    items: Vec<Arc<[u8]>>,
    /// Receives the results in the order of `items`.
    reply: oneshot::Sender<Result<Vec<AdmissionResult>, ApiError>>,
}

/// Checks transactions.
#[derive(Debug)]
pub(super) struct Admission {
    requests: mpsc::Sender<AdmissionRequest>,
    query: Arc<Query>,
    metrics: Arc<Metrics>,
    batches: Semaphore,
    catching_up: Semaphore,
    quorum_height: Arc<dyn QuorumHeight>,
    /// Maximum time to wait until this validator has reached the quorum's height.
    input_timeout: Duration,
}

impl Admission {
    /// Starts the task that checks transactions. It ends when the result is dropped.
    pub(super) fn open(
        query: Arc<Query>,
        mempool: Arc<Mempool>,
        metrics: Arc<Metrics>,
        quorum_height: Arc<dyn QuorumHeight>,
        input_timeout: Duration,
    ) -> Self {
        let (requests, queue) = mpsc::channel(QUEUE_MAX);
        let checker = Checker { query: Arc::clone(&query), mempool, metrics: Arc::clone(&metrics) };
        tokio::spawn(gather(queue, checker));
        let (batches, catching_up) = (Semaphore::new(BATCHES_MAX), Semaphore::new(CATCH_UP_MAX));
        Self { requests, query, metrics, batches, catching_up, quorum_height, input_timeout }
    }

    /// Checks one transaction.
    ///
    /// If its input is unknown here, another validator may have reported that input as committed
    /// before this one stored the block: consecutive requests of a client can reach different
    /// validators. So the transaction is checked again once this validator has reached the height
    /// of a quorum. If that takes too long, the result is [`FaultDetail::Behind`] instead of a
    /// refusal.
    pub(super) async fn one(&self, bytes: Arc<[u8]>) -> Result<AdmissionResult, ApiError> {
        let looked_at = self.query.height();
        let ask = async |bytes| {
            let mut answers = self.ask(vec![bytes]).await?;
            Ok::<_, ApiError>(answers.pop().expect("an answer for each item"))
        };
        let mut answer = ask(Arc::clone(&bytes)).await?;
        if missing(&answer).is_some() {
            match self.catch_up().await? {
                Ok(()) if self.query.height() > looked_at => answer = ask(bytes).await?,
                Ok(()) => (),
                Err(why) => mark_undecided(&mut answer, why),
            }
        }
        self.count(&answer);
        Ok(answer)
    }

    async fn ask(&self, items: Vec<Arc<[u8]>>) -> Result<Vec<AdmissionResult>, ApiError> {
        let (reply, answers) = oneshot::channel();
        self.requests
            .try_send(AdmissionRequest { items, reply })
            .map_err(|_| ApiError::Overloaded)?;
        answers.await.map_err(|_| ApiError::Stopping)?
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

    /// Checks many transactions together; returns the results in the given order.
    pub(super) async fn many(
        &self,
        items: Vec<Arc<[u8]>>,
    ) -> Result<Vec<AdmissionResult>, ApiError> {
        let Ok(_place) = self.batches.try_acquire() else { return Err(ApiError::Overloaded) };
        let looked_at = self.query.height();
        let mut answers = self.ask(items.clone()).await?;
        let catching_up = waiting_for_blocks(&answers);
        if !catching_up.is_empty() {
            match self.catch_up().await? {
                Ok(()) if self.query.height() > looked_at => {
                    // All are checked, because each may spend what stands before it.
                    let again = self.ask(items).await?;
                    catching_up.iter().for_each(|at| answers[*at].clone_from(&again[*at]));
                }
                Ok(()) => (),
                Err(why) => {
                    catching_up.iter().for_each(|at| mark_undecided(&mut answers[*at], why))
                }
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

/// Combines queued requests whenever a thread is free, until all senders are dropped.
async fn gather(mut queue: mpsc::Receiver<AdmissionRequest>, checker: Checker) {
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let threads = Arc::new(Semaphore::new(cores));
    loop {
        let Ok(thread) = Arc::clone(&threads).acquire_owned().await else { return };
        let Some(first) = queue.recv().await else { return };
        let mut items = first.items.len();
        let mut requests = vec![first];
        while items < GATHERED
            && let Ok(next) = queue.try_recv()
        {
            items += next.items.len();
            requests.push(next);
        }
        let checker = checker.clone();
        tokio::task::spawn_blocking(move || {
            let _thread = thread;
            checker.serve(requests);
        });
    }
}

/// What a batch is checked against.
#[derive(Clone)]
struct Checker {
    query: Arc<Query>,
    mempool: Arc<Mempool>,
    metrics: Arc<Metrics>,
}

impl Checker {
    /// Checks the transactions of several requests together, and sends each request its results.
    fn serve(&self, requests: Vec<AdmissionRequest>) {
        let (items, waiting): (Vec<_>, Vec<_>) =
            requests.into_iter().map(|AdmissionRequest { items, reply }| (items, reply)).unzip();
        let counts: Vec<usize> = items.iter().map(Vec::len).collect();
        match self.examine(items.into_iter().flatten().collect()) {
            Ok(answers) => {
                let mut answers = answers.into_iter();
                for (reply, count) in waiting.into_iter().zip(counts) {
                    let _ = reply.send(Ok(answers.by_ref().take(count).collect()));
                }
            }
            Err(error) => {
                let failure = ApiError::from(error);
                for reply in waiting {
                    let _ = reply.send(Err(failure.clone()));
                }
            }
        }
    }

    fn examine(&self, items: Vec<Arc<[u8]>>) -> Result<Vec<AdmissionResult>, StoreError> {
        let (watch, count) = (Stopwatch::start(), items.len());
        let answers = examine(&self.query, &self.mempool, items);
        self.metrics.checked("door", count, watch.seconds());
        answers
    }
}

/// Parses all transactions, then checks signatures and state for all together. BigchainDB reports a
/// missing input or a double spend before an invalid signature, so the state is checked for
/// transactions with invalid signatures too.
#[expect(clippy::result_large_err, reason = "a refusal is the rare case, and is moved once")]
fn examine(
    query: &Query,
    mempool: &Mempool,
    items: Vec<Arc<[u8]>>,
) -> Result<Vec<AdmissionResult>, StoreError> {
    let mut refused = Vec::new();
    let mut parsed = Vec::new();
    let mut at_of_parsed = Vec::new();
    let count = items.len();
    for (at, answer) in transaction::parse_all(&items, Strictness::Strict).into_iter().enumerate() {
        match answer {
            Ok(transaction) => {
                parsed.push(transaction);
                at_of_parsed.push(at);
            }
            Err(refusal) => {
                let refusal = rules::refusal_of(&items[at], refusal, &query.electorate());
                refused.push((at, RejectedTransaction::unparsed(&items[at], refusal)));
            }
        }
    }
    let admitted = transaction::admit(parsed);
    let mut checked = query.check(admitted.iter().map(either))?;
    check_after_undecided(query, mempool, &admitted, &mut checked)?;
    let mut answers: Vec<Option<AdmissionResult>> = (0..count).map(|_| None).collect();
    for (at, rejected) in refused {
        answers[at] = Some(Err(rejected));
    }
    for ((at, admitted), checked) in at_of_parsed.into_iter().zip(admitted).zip(checked) {
        let id = Some(either(&admitted).id());
        answers[at] = Some(match (checked, admitted) {
            (Err(refusal), asked) => {
                let missing = match refusal {
                    Refusal::InputUnknown(missing) if asked.is_ok() => Some(missing),
                    _ => None,
                };
                let asked = either(&asked);
                let fault = match refusal {
                    Refusal::SignatureInvalid => {
                        asked.unsigned_input().map(|input| FaultDetail::Signature { input })
                    }
                    Refusal::OutputUnknown { transaction, index: index @ u32::MAX } => {
                        let spent = OutputReference { transaction, index };
                        let written = transaction::written_output_index(asked.bytes(), spent);
                        written.map(|index| FaultDetail::OutputIndex { transaction, index })
                    }
                    Refusal::IdMismatch { .. } => respelled(asked.bytes()),
                    _ => too_few_signatures(query, asked, &refusal),
                };
                Err(RejectedTransaction { id, refusal, fault, missing })
            }
            (Ok(()), Err(parsed)) => {
                let fault = parsed.unsigned_input().map(|input| FaultDetail::Signature { input });
                Err(RejectedTransaction {
                    id,
                    refusal: Refusal::SignatureInvalid,
                    fault,
                    missing: None,
                })
            }
            (Ok(()), Ok(admitted)) => Ok(Arc::new(admitted)),
        });
    }
    Ok(answers.into_iter().map(|answer| answer.expect("each was refused or parsed")).collect())
}

/// The indexes of the results that a block of other validators could change: their unknown input is
/// not part of the request, or is such a transaction before them.
fn waiting_for_blocks(answers: &[AdmissionResult]) -> Vec<usize> {
    let mut waiting = Vec::new();
    for (at, answer) in answers.iter().enumerate() {
        let Some(input) = missing(answer) else { continue };
        let place = answers.iter().position(|other| id_of(other) == Some(input));
        if place.is_none_or(|place| waiting.contains(&place)) {
            waiting.push(at);
        }
    }
    waiting
}

/// Marks a result as undecided: another validator may accept the transaction.
fn mark_undecided(answer: &mut AdmissionResult, why: Behind) {
    if let Err(rejected) = answer {
        rejected.fault = Some(FaultDetail::Behind(why));
    }
}

/// The unknown transaction of an input, if nothing else is wrong.
fn missing(answer: &AdmissionResult) -> Option<TransactionId> {
    answer.as_ref().err()?.missing
}

fn id_of(answer: &AdmissionResult) -> Option<TransactionId> {
    match answer {
        Ok(admitted) => Some(admitted.id()),
        Err(rejected) => rejected.id,
    }
}

/// The number because of which the id does not match, if that is the reason.
fn respelled(bytes: &[u8]) -> Option<FaultDetail> {
    transaction::respelled_number(bytes).map(|number| FaultDetail::Respelled(Box::new(number)))
}

/// Whether an input fails only because signatures are missing. The state has just the condition's
/// fingerprint; the condition is read from the transaction that made the output.
fn too_few_signatures(query: &Query, spender: &Parsed, refusal: &Refusal) -> Option<FaultDetail> {
    let Refusal::ConditionMismatch { input } = *refusal else { return None };
    let spent = spender.inputs().get(input)?.spends?;
    let bytes = query.transaction(&spent.transaction).ok()?.found?;
    let made = transaction::parse(bytes, Strictness::Lenient).ok()?;
    let condition = &made.outputs().get(usize::try_from(spent.index).ok()?)?.condition;
    let keys = condition.keys();
    let signers: BTreeSet<_> = spender.signers(input).filter(|key| keys.contains(key)).collect();
    let (have, need) = (signers.len(), condition.signatures_needed());
    // Without any of the required signatures, the reason is a wrong key.
    (0 < have && have < need).then_some(FaultDetail::TooFewSignatures { input, have, need })
}

fn either(admitted: &Result<Admitted, Parsed>) -> &Parsed {
    match admitted {
        Ok(admitted) => admitted,
        Err(parsed) => parsed,
    }
}
