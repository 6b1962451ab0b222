//! The mempool: holds admitted transactions until a block decides them, and returns the outcome to
//! their submitters. Its size is bounded.
//!
//! [`Mempool::submit_each`] adds transactions, and the chain calls [`Mempool::apply_block`] for each stored block. A
//! transaction leaves by a decision, an erasure or its expiry, and never because a block or an append has failed.
//!
//! `state` holds the pending transactions, the queue and the positions in the log, as plain data
//! behind one lock that is never held across an await. This file contains the tasks that append
//! batches to the ordered log and expire old transactions. From protocol 3 on the mempool has no log, and
//! the direct path takes its batches (`outgoing`).
//!
//! Clients take turns in the queue, and the longest queue is refused first (`fairness`).
//!
//! Before a transaction enters, its signatures are verified in one queue with the batches of peers ([`checks`]).
//!
//! A group leaves only as a whole, in one batch. `groups` holds the members that arrive one by one.

use std::{sync::Arc, time::Duration};

use cairn_base::{backoff::Backoff, clock::Stopwatch};
use cairn_ledger::{
    block::{Block, Place},
    ids::{OutputReference, Position, TransactionId},
    planted,
    refusal::RecordedRefusal,
    transaction::Admitted,
};
use cairn_order::{AppendError, Order};
use cairn_telemetry::{
    metrics::{Metrics, value_of},
    traces::{DecisionTimes, TransactionTrace},
};
use parking_lot::Mutex;
use tokio::{
    runtime::Handle,
    sync::{Notify, OwnedSemaphorePermit, Semaphore, oneshot, watch},
    time::{Instant, sleep, timeout},
};

pub mod checks;
mod fairness;
mod groups;
mod outgoing;
mod prerequisites;
mod state;

#[cfg(test)]
mod tests;

use checks::CheckQueue;
pub use fairness::{ClientId, FairQueue, Turn, has_room};
pub use groups::{GroupError, check_group_size};
pub use outgoing::Outgoing;
pub use prerequisites::Prerequisite;
use state::{Insertion, MempoolState, Priority, TakenBatch};

const LOG_TARGET: &str = "cairn_node::mempool";

/// Maximum number of concurrent appends.
const APPENDS_IN_FLIGHT: usize = 4;

/// While an append is in progress, new transactions are collected until it ends or for this long.
/// Every append costs all validators a message and a sync, and signatures are cheaper to check in
/// large batches.
const APPEND_DELAY_MAX: Duration = Duration::from_millis(50);

/// The pauses after failed appends.
const BACKOFF: Backoff = Backoff::from_millis(50, 1000);

/// Limits of the mempool. Clients with short queues may exceed those on number and size by a quarter.
#[derive(Clone, Copy, Debug)]
pub struct MempoolLimits {
    /// Maximum number of pending transactions.
    pub transactions: usize,
    /// Maximum size of all pending transactions in bytes.
    pub bytes: usize,
    /// After this time without a decision a transaction is removed and its outcome is
    /// [`SubmitOutcome::Unknown`]. Its id can be queried later.
    pub timeout: Duration,
}

impl Default for MempoolLimits {
    fn default() -> Self {
        Self { transactions: 50_000, bytes: 64 << 20, timeout: Duration::from_secs(120) }
    }
}

/// Whether the mempool accepts and appends transactions. Each that is appended takes space on the
/// disks of all validators.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AdmissionMode {
    /// They are taken and appended.
    Open,
    /// No more are taken; those that are pending are appended.
    Closed,
    /// Those that are pending wait as well, and may expire.
    Held,
}

/// The outcome of a submitted transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SubmitOutcome {
    /// Committed at this place.
    Committed(Place),
    /// Refused by a block at this place, with the reason.
    Refused(Place, RecordedRefusal),
    /// There was no decision in time. The transaction may still be committed.
    Unknown,
}

/// The load at the last block that committed a pending transaction. It is zero at an idle validator.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Load {
    /// The number of transactions that were pending before that block.
    pub pending: usize,
    /// The longest time for which one of its transactions was pending.
    pub latency: Duration,
}

/// An output that a pending transaction spends already.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Conflict {
    /// The output that both transactions spend.
    pub output: OutputReference,
    /// Of the pending transactions that spend it, the one that arrived first.
    pub spender: TransactionId,
}

/// The mempool is full.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "{waiting} transactions wait for a decision, the most that fit; try again in {retry_after_s} s"
)]
pub struct Busy {
    /// Number of pending transactions.
    pub waiting: usize,
    /// Seconds after which a retry can succeed.
    pub retry_after_s: u64,
}

/// Returns where a transaction is committed, if the store has it. Called when a block refuses
/// a copy of a pending transaction as a duplicate, because an earlier block has it.
pub type Lookup = Box<dyn Fn(&TransactionId) -> Option<Place> + Send + Sync>;

/// The mempool.
pub struct Mempool {
    state: Mutex<MempoolState>,
    /// Notified when a transaction is queued.
    queued: Notify,
    appends: Arc<Semaphore>,
    mode: watch::Sender<AdmissionMode>,
    stopping: watch::Sender<bool>,
    /// Nothing before the first epoch, and on the direct path.
    order: watch::Sender<Option<Arc<dyn Order>>>,
    lookup: Lookup,
    checks: Arc<CheckQueue>,
    metrics: Arc<Metrics>,
    runtime: Handle,
}

impl std::fmt::Debug for Mempool {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Mempool({} waiting)", self.pending_count())
    }
}

impl Mempool {
    /// Starts the mempool. It appends batches to `order` until [`Mempool::stop`].
    pub fn start(order: Arc<dyn Order>, limits: MempoolLimits) -> Arc<Self> {
        Self::start_with(Some(order), limits, Arc::new(Metrics::new()), Box::new(|_| None))
    }

    /// Like [`Mempool::start`], with a log now or later, with metrics, and with `lookup` to find the first copy of a
    /// duplicate. Must be called within a tokio runtime.
    pub fn start_with(
        order: Option<Arc<dyn Order>>,
        limits: MempoolLimits,
        metrics: Arc<Metrics>,
        lookup: Lookup,
    ) -> Arc<Self> {
        metrics.pending_transactions_max.set(value_of(limits.transactions));
        metrics.pending_bytes_max.set(value_of(limits.bytes));
        let mempool = Arc::new(Self {
            state: Mutex::new(MempoolState::new(limits)),
            queued: Notify::new(),
            appends: Arc::new(Semaphore::new(APPENDS_IN_FLIGHT)),
            mode: watch::Sender::new(AdmissionMode::Open),
            stopping: watch::Sender::new(false),
            order: watch::Sender::new(order),
            lookup,
            checks: CheckQueue::new(Handle::current()),
            metrics,
            runtime: Handle::current(),
        });
        tokio::spawn(Self::flush(Arc::clone(&mempool)));
        tokio::spawn(Self::expire(Arc::clone(&mempool), limits.timeout));
        mempool
    }

    /// The queue in which this process checks the signatures of clients and of peers.
    pub fn checks(&self) -> &Arc<CheckQueue> {
        &self.checks
    }

    /// Submits one transaction.
    #[cfg(test)]
    fn submit(
        &self,
        transaction: Arc<Admitted>,
        trace: Option<Arc<TransactionTrace>>,
    ) -> Result<oneshot::Receiver<SubmitOutcome>, Busy> {
        let mut receivers = self.submit_each(ClientId::Node, vec![transaction], trace)?;
        Ok(receivers.pop().expect("one transaction, one receiver"))
    }

    /// Submits transactions, all or none. Each receiver gets exactly one [`SubmitOutcome`], in the
    /// order of the transactions. An id that is pending already is not appended again: all its
    /// receivers get the same outcome. `trace` is the trace of the first transaction, if it has
    /// one.
    pub fn submit_each(
        &self,
        client: ClientId,
        transactions: Vec<Arc<Admitted>>,
        trace: Option<Arc<TransactionTrace>>,
    ) -> Result<Vec<oneshot::Receiver<SubmitOutcome>>, Busy> {
        let outcomes = self.submit_as(Priority::Normal(client), transactions, trace)?;
        if planted!(MempoolAnswersBeforeTheBlock) {
            let committed = |_| {
                let (sender, receiver) = oneshot::channel();
                drop(sender.send(SubmitOutcome::Committed(Place {
                    height: cairn_ledger::ids::Height(1),
                    index: 0,
                })));
                receiver
            };
            return Ok(outcomes.iter().map(committed).collect());
        }
        Ok(outcomes)
    }

    fn submit_as(
        &self,
        priority: Priority,
        transactions: Vec<Arc<Admitted>>,
        trace: Option<Arc<TransactionTrace>>,
    ) -> Result<Vec<oneshot::Receiver<SubmitOutcome>>, Busy> {
        let (senders, receivers): (Vec<_>, Vec<_>) =
            transactions.iter().map(|_| oneshot::channel()).unzip();
        self.enter(priority, entries(transactions, senders.into_iter().map(Some), trace))?;
        Ok(receivers)
    }

    /// Like [`Mempool::submit_each`], without outcomes.
    pub fn submit_all(
        &self,
        client: ClientId,
        transactions: Vec<Arc<Admitted>>,
        trace: Option<Arc<TransactionTrace>>,
    ) -> Result<(), Busy> {
        let entries = entries(transactions, std::iter::repeat_with(|| None), trace);
        self.enter(Priority::Normal(client), entries)
    }

    /// Like [`Mempool::submit_each`], for the proofs that this node carries from other ledgers. They leave before the
    /// transactions of clients, and have room beyond the limits, so load holds up no move that has begun.
    pub fn submit_first(
        &self,
        transactions: Vec<Arc<Admitted>>,
    ) -> Result<Vec<oneshot::Receiver<SubmitOutcome>>, Busy> {
        self.submit_as(Priority::First, transactions, None)
    }

    /// Submits a transaction that a block is expected to refuse. It reserves no output, and the outcome of
    /// a duplicate is its refusal.
    pub fn certify(
        &self,
        client: ClientId,
        transaction: Arc<Admitted>,
        trace: Option<Arc<TransactionTrace>>,
    ) -> Result<oneshot::Receiver<SubmitOutcome>, Busy> {
        let (sender, receiver) = oneshot::channel();
        let certifier = Some(sender);
        let entry = Insertion { transaction, group: None, waiter: None, certifier, trace };
        self.enter(Priority::Normal(client), vec![entry])?;
        Ok(receiver)
    }

    /// Whether the transaction is pending here, or held for its group.
    pub fn is_pending(&self, id: &TransactionId) -> bool {
        let state = self.state.lock();
        state.is_pending(id) || state.held.contains(id)
    }

    /// Drops the pending and held copies of erased transactions. Their outcome is [`SubmitOutcome::Unknown`].
    pub fn discard<'a>(&self, ids: impl IntoIterator<Item = &'a TransactionId>) {
        for id in ids {
            let mut state = self.state.lock();
            state.resolve(id, &SubmitOutcome::Unknown);
            state::answer(state.held.remove(id), &SubmitOutcome::Unknown);
        }
    }

    /// The pending transaction that is this prerequisite.
    pub fn prerequisite(&self, wanted: Prerequisite) -> Option<Arc<Admitted>> {
        let state = self.state.lock();
        state.pending(&state.prerequisite(wanted)?)
    }

    /// The pending transaction with this id.
    pub fn pending(&self, id: &TransactionId) -> Option<Arc<Admitted>> {
        self.state.lock().pending(id)
    }

    /// Finds another pending transaction that spends an input of `transaction`.
    pub fn find_conflict(&self, transaction: &Admitted) -> Option<Conflict> {
        let (output, spender) = self.state.lock().spender(transaction)?;
        Some(Conflict { output, spender })
    }

    /// Returns an admitted transaction by its exact bytes, so that it is not verified again when it
    /// is read from the log.
    pub fn find_admitted(&self, bytes: &[u8]) -> Option<Arc<Admitted>> {
        // The bytes are hashed and compared without the lock: two short locks cost less than a long
        // one.
        let fingerprint = self.state.lock().fingerprints().of(bytes);
        let found = self.state.lock().by_fingerprint(fingerprint)?;
        (**found.bytes() == *bytes).then_some(found)
    }

    /// Processes a stored block: sends the outcomes of its transactions. A pending transaction that
    /// was appended at or before the block's `order_to` and is not in the block is appended again,
    /// so a faulty log can only delay it. So is one that the block has before a pending input, once
    /// that input is decided. `seen` holds the times of the decision, for traces.
    pub fn apply_block(&self, block: &Block, ids: &[Option<TransactionId>], seen: &DecisionTimes) {
        let decided = self.state.lock().decided(block, ids, seen, Instant::now());
        if !decided.committed.is_empty() {
            // A task wakes other tasks without the system call that the caller's thread needs for each.
            self.runtime.spawn(async move {
                for (waiters, place) in decided.committed {
                    state::answer(waiters, &SubmitOutcome::Committed(place));
                }
            });
        }
        for (waited, _) in &decided.waited {
            self.metrics.commit_latency.observe(waited.as_secs_f64());
        }
        if let Some((slowest, id)) = decided.waited.iter().max() {
            self.metrics.commit_latency.name(slowest.as_secs_f64(), id.to_string());
        }
        for duplicate in decided.duplicates {
            // Called without the lock, because the store may read from disk.
            let outcome = match (self.lookup)(&duplicate.id) {
                Some(place) => SubmitOutcome::Committed(place),
                None => SubmitOutcome::Refused(duplicate.place, duplicate.refusal),
            };
            self.state.lock().resolve(&duplicate.id, &outcome);
        }
        let again = self.state.lock().queue_deferred();
        self.queued_again(again);
    }

    fn queued_again(&self, again: u64) {
        if again > 0 {
            self.metrics.appended_again.inc_by(again);
            self.queued.notify_one();
        }
    }

    /// Replaces the log; nothing is appended before there is one. Pending transactions that an
    /// earlier log has are appended again, because no further block takes them from there.
    pub fn set_order(&self, order: Option<Arc<dyn Order>>) {
        self.order.send_replace(order);
        self.append_all_again();
    }

    fn append_all_again(&self) {
        let again = self.state.lock().log_replaced();
        self.metrics.appended_again.inc_by(again);
        self.queued.notify_one();
    }

    /// Whether transactions are admitted. Callers check this before they submit some.
    pub fn set_admission_mode(&self, mode: AdmissionMode) {
        self.mode.send_if_modified(|old| std::mem::replace(old, mode) != mode);
    }

    /// The current mode.
    pub fn admission_mode(&self) -> AdmissionMode {
        *self.mode.borrow()
    }

    /// Number of pending transactions.
    pub fn pending_count(&self) -> usize {
        self.state.lock().waiting()
    }

    /// The recent load.
    pub fn load(&self) -> Load {
        self.state.lock().load(Instant::now())
    }

    /// Size of all pending transactions in bytes.
    pub fn pending_bytes(&self) -> usize {
        self.state.lock().bytes()
    }

    /// Resolves all pending transactions as [`SubmitOutcome::Unknown`] and stops.
    pub async fn stop(&self) {
        self.stopping.send_replace(true);
        self.state.lock().close();
        // All permits are free once every append has ended.
        let all = u32::try_from(APPENDS_IN_FLIGHT).expect("a handful");
        let _all = self.appends.acquire_many(all).await;
    }

    fn enter(&self, priority: Priority, entries: Vec<Insertion>) -> Result<(), Busy> {
        // Hashed without the lock, because a batch has up to a megabyte.
        let fingerprints = self.state.lock().fingerprints();
        let hashed =
            entries.iter().map(|entry| fingerprints.of(entry.transaction.bytes())).collect();
        self.state.lock().enter(entries, hashed, priority, Instant::now())?;
        self.queued.notify_one();
        Ok(())
    }

    /// Appends queued transactions: immediately if no append is in progress, else in larger
    /// batches.
    async fn flush(self: Arc<Self>) {
        let mut mode = self.mode.subscribe();
        let mut stopping = self.stopping.subscribe();
        let mut orders = self.order.subscribe();
        loop {
            let permit = Arc::clone(&self.appends).acquire_owned().await;
            let permit = permit.expect("the semaphore is never closed");
            let taken = loop {
                if *stopping.borrow() {
                    return;
                }
                let has_log = orders.borrow_and_update().is_some();
                if !has_log {
                    // The last notification may have been meant for the direct path.
                    self.queued.notify_one();
                }
                if *mode.borrow_and_update() != AdmissionMode::Held && has_log {
                    let taken = self.state.lock().take();
                    if !taken.batch.transactions.is_empty() {
                        break taken;
                    }
                }
                tokio::select! {
                    () = self.queued.notified(), if has_log => {}
                    _ = orders.changed() => {}
                    _ = mode.changed() => {}
                    _ = stopping.changed() => {}
                }
            };
            let append = tokio::spawn(Self::append(Arc::clone(&self), taken, permit));
            let _ = timeout(APPEND_DELAY_MAX, append).await;
        }
    }

    /// Appends one batch; retries until the log accepts it or none of its transactions is pending.
    async fn append(self: Arc<Self>, mut taken: TakenBatch, permit: OwnedSemaphorePermit) {
        let mut orders = self.order.subscribe();
        let mut stopping = self.stopping.subscribe();
        let mut backoff = BACKOFF;
        while !taken.batch.transactions.is_empty() && !*stopping.borrow() {
            let order = orders.borrow_and_update().clone();
            let Some(order) = order else {
                let again = self.state.lock().returned(&taken);
                self.queued_again(again);
                break;
            };
            let watch = Stopwatch::start();
            let answer = tokio::select! {
                answer = order.append(&taken.batch) => answer,
                _ = orders.changed() => Err(AppendError::Unknown("the log was replaced".to_owned())),
                _ = stopping.changed() => break,
            };
            count_append(&self.metrics, &answer, watch.seconds());
            match answer {
                Ok(position) => {
                    let bytes = taken.batch.transactions.iter().map(|bytes| bytes.len() as u64);
                    self.metrics.appended_bytes.inc_by(bytes.sum());
                    let again = self.state.lock().appended(&taken, position);
                    self.queued_again(again);
                    if orders.has_changed().unwrap_or(true) {
                        self.append_all_again();
                    }
                    break;
                }
                // A retry may append a second copy, which the ledger refuses as a duplicate.
                Err(AppendError::Unavailable(why) | AppendError::Unknown(why)) => {
                    tracing::debug!(
                        target: LOG_TARGET, %why, "the log did not take a batch; trying again"
                    );
                }
                Err(error @ AppendError::TooLarge { .. }) => {
                    unreachable!("batches are cut to the log's limits: {error}")
                }
            }
            tokio::select! {
                () = sleep(backoff.next_pause()) => {}
                _ = stopping.changed() => break,
            }
            taken = self.state.lock().still_waiting(taken);
        }
        drop(permit);
    }

    /// Removes transactions that have been pending for longer than `timeout`.
    async fn expire(self: Arc<Self>, timeout: Duration) {
        let pause = (timeout / 8).clamp(Duration::from_millis(5), Duration::from_secs(1));
        let mut stopping = self.stopping.subscribe();
        while !*stopping.borrow() {
            tokio::select! {
                () = sleep(pause) => self.state.lock().expire(Instant::now()),
                _ = stopping.changed() => break,
            }
        }
    }
}

/// Counts an append to the log, and its duration.
pub fn count_append(metrics: &Metrics, answer: &Result<Position, AppendError>, seconds: f64) {
    metrics.append.observe(seconds);
    let outcome = match answer {
        Ok(_) => "done",
        Err(AppendError::Unavailable(_)) => "unavailable",
        Err(AppendError::Unknown(_)) => "unknown",
        Err(AppendError::TooLarge { .. }) => "too_large",
    };
    metrics.appends.with_label_values(&[outcome]).inc();
}

/// Combines transactions with their groups and receivers; the first one gets the trace.
fn entries(
    transactions: Vec<Arc<Admitted>>,
    waiters: impl Iterator<Item = Option<oneshot::Sender<SubmitOutcome>>>,
    trace: Option<Arc<TransactionTrace>>,
) -> Vec<Insertion> {
    let traces = std::iter::once(trace).chain(std::iter::repeat_with(|| None));
    let mut groups = Vec::with_capacity(transactions.len());
    while groups.len() < transactions.len() {
        let group = groups::leading(&transactions[groups.len()..]);
        let members = group.as_ref().map_or(1, |group| group.len());
        groups.extend(std::iter::repeat_n(group, members));
    }
    let each = transactions.into_iter().zip(groups).zip(waiters.zip(traces));
    let insertion = |((transaction, group), (waiter, trace))| Insertion {
        transaction,
        group,
        waiter,
        certifier: None,
        trace,
    };
    each.map(insertion).collect()
}
