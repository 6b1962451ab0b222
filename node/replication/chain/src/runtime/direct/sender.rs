//! Makes the batches of this validator from its mempool.
//!
//! A transaction leaves at once while no own batch waits for a block. Otherwise transactions are gathered
//! for an eighth of the time that the last batch took to its block, so batches grow with the distance
//! between the validators and with the traffic.
//!
//! The *load* of a batch is the room that it takes in a block: see [`Limits`]. Its *steps* are the work of checking it
//! against the state: see [`cairn_ledger::work`].

use std::{sync::Arc, time::Duration};

use cairn_base::clock::{self, Stopwatch};
use cairn_consensus::direct::{BatchId, Limits, Origin, SignedBatch, sequence_of};
use cairn_ledger::{
    block::Tip,
    execution::Candidate,
    ids::Peer,
    limits::{BATCH_STEPS_MAX, BLOCK_STEPS_MAX},
    validator_set::ValidatorSet,
};
use cairn_mempool::{Mempool, Outgoing};
use cairn_mesh::{SharedCredential, packing};
use cairn_telemetry::metrics::Metrics;
use parking_lot::Mutex;
use tokio::sync::{Notify, mpsc, watch};

use crate::{
    deterministic::{DirectEvent, Event, PeerReports},
    runtime::inbox::Inbox,
};

/// The bounds of the time in which transactions are gathered.
const GATHER_MIN: Duration = Duration::from_millis(1);
const GATHER_MAX: Duration = Duration::from_millis(25);

/// The task that makes this validator's batches.
pub(super) struct BatchSender {
    pub(super) set: Arc<ValidatorSet>,
    pub(super) me: Peer,
    pub(super) credential: SharedCredential,
    pub(super) mempool: Arc<Mempool>,
    pub(super) undecided: Arc<UndecidedBatches>,
    pub(super) tip: watch::Receiver<Tip>,
    pub(super) reports: Arc<PeerReports>,
    pub(super) inbox: Inbox,
    /// Takes the id of each batch to the log, if there is one.
    pub(super) references: Option<mpsc::Sender<BatchId>>,
    pub(super) metrics: Arc<Metrics>,
}

impl BatchSender {
    /// Runs until it is aborted.
    pub(super) async fn run(self) {
        let limits = Limits::for_set(&self.set);
        // The numbers begin at the clock's time in microseconds, so that the batches of an earlier process have lower
        // ones.
        for number in clock::steady_ms().saturating_mul(1000).. {
            self.undecided.wait_until(|state| state.has_room(&limits)).await;
            let outgoing = tokio::select! {
                outgoing = self.mempool.next_batch(limits.transactions(), limits.batch) => {
                    Some(outgoing)
                }
                () = self.undecided.wants_empty_batch.notified() => None,
            };
            let sequence = sequence_of(number, self.undecided.state.lock().is_run_long);
            let load = self.send(sequence, outgoing);
            // Gathering serves to make small batches larger, so it is skipped after a large batch.
            let was_half_full = 2 * load >= limits.batch;
            if !was_half_full {
                self.gather_transactions().await;
            }
        }
    }

    /// Lets transactions accumulate in the mempool, but only while an own batch waits for a block.
    async fn gather_transactions(&self) {
        let last_delay = self.undecided.state.lock().last_delay;
        let limit = (last_delay / 8).clamp(GATHER_MIN, GATHER_MAX);
        let all_decided = self.undecided.wait_until(|state| state.batches.is_empty());
        // Reaching the limit is no failure: either way the gathering is over.
        let _ = tokio::time::timeout(limit, all_decided).await;
    }

    /// Signs a batch, and passes it to the chain and the log. Without `outgoing`, the batch is empty. Returns its load.
    fn send(&self, sequence: u64, outgoing: Option<Outgoing>) -> usize {
        let admitted = outgoing.iter().flat_map(Outgoing::transactions);
        let candidates: Vec<_> = admitted.cloned().map(Candidate::Admitted).collect();
        let origin = Origin {
            validator: self.me,
            // A batch expires some blocks after this height. If a validator that is behind named its own tip, its
            // batches could arrive expired. So the height that the peers report counts too.
            height: self.reports.height().max(self.tip.borrow().height),
            sequence,
            previous: self.undecided.state.lock().batches.last().map(|batch| batch.id),
        };
        let body: Vec<_> =
            candidates.iter().map(|candidate| Arc::clone(candidate.bytes())).collect();
        self.metrics.appended_bytes.inc_by(body.iter().map(|bytes| bytes.len() as u64).sum());
        let batch =
            SignedBatch::sign_with(self.set.chain(), &self.credential.current(), origin, body);
        let packed = packing::pack(batch.bytes());
        let batch = Arc::new(batch.with_packed(packed));

        let id = batch.id();
        let load = batch.load();
        if let Some(outgoing) = &outgoing {
            outgoing.note_sent();
        }
        let steps = outgoing.as_ref().map_or(0, Outgoing::steps);
        let sent = SentBatch { id, load, steps, age: Stopwatch::start(), transactions: outgoing };
        self.undecided.state.lock().batches.push(sent);
        self.inbox.send(Event::Direct(DirectEvent::Own(batch, candidates)));
        if let Some(references) = self.references.as_ref().filter(|_| !origin.is_alone()) {
            // The queue is full only while the log hangs, and then no proposer waits for the log.
            let _ = references.try_send(id);
        }
        load
    }
}

/// The own batches that are in no block yet. They limit how many more the [`BatchSender`] makes.
#[derive(Default)]
pub(super) struct UndecidedBatches {
    state: Mutex<UndecidedState>,
    changed: Notify,
    wants_empty_batch: Notify,
}

impl UndecidedBatches {
    /// Removes a batch that is in a block, has expired, or was dropped by the chain.
    pub(super) fn remove(&self, id: BatchId) {
        let mut state = self.state.lock();
        let Some(index) = state.batches.iter().position(|batch| batch.id == id) else { return };
        state.last_delay = state.batches.remove(index).age.elapsed();
        self.changed.notify_one();
    }

    /// Removes a batch that takes too many steps. The mempool puts its transactions into smaller batches.
    pub(super) fn remove_oversized(&self, id: BatchId) {
        for batch in &self.state.lock().batches {
            if batch.id == id
                && let Some(transactions) = &batch.transactions
            {
                transactions.note_oversized();
            }
        }
        self.remove(id);
    }

    pub(super) fn set_load_max(&self, load: usize) {
        self.state.lock().load_max = Some(load);
        self.changed.notify_one();
    }

    pub(super) fn set_long_run(&self, is_long: bool) {
        self.state.lock().is_run_long = is_long;
    }

    /// Asks for a batch without transactions. A height that has begun ends only with a block, which needs a batch.
    pub(super) fn request_empty_batch(&self) {
        self.wants_empty_batch.notify_one();
    }

    async fn wait_until(&self, condition: impl Fn(&UndecidedState) -> bool) {
        while !condition(&self.state.lock()) {
            self.changed.notified().await;
        }
    }
}

#[derive(Default)]
struct UndecidedState {
    /// The oldest first.
    batches: Vec<SentBatch>,
    /// The time from the sending of the last removed batch to its removal.
    last_delay: Duration,
    /// The limit on the load of the batches; [`Limits::window`] until a block changes it.
    load_max: Option<usize>,
    /// See [`sequence_of`].
    is_run_long: bool,
}

impl UndecidedState {
    /// Whether a further batch of the greatest size stays within the limits.
    fn has_room(&self, limits: &Limits) -> bool {
        let steps: usize = self.batches.iter().map(|batch| batch.steps).sum();
        let load: usize = self.batches.iter().map(|batch| batch.load).sum();
        // The steps of all batches fit in one block, so a new client waits for few blocks behind expensive transactions.
        self.batches.len() < Limits::WINDOW_BATCHES
            && steps + BATCH_STEPS_MAX <= BLOCK_STEPS_MAX
            && load + limits.batch <= self.load_max.unwrap_or(limits.window)
    }
}

/// An own batch that is in no block yet. When it is dropped, the mempool queues its pending transactions again.
struct SentBatch {
    id: BatchId,
    load: usize,
    steps: usize,
    age: Stopwatch,
    /// `None` in an empty batch.
    transactions: Option<Outgoing>,
}
