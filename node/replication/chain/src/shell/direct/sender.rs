//! Makes the batches of this validator from its mempool.
//!
//! A transaction leaves at once while no own batch waits for a block. Otherwise transactions are gathered
//! for an eighth of the time that the last batch took to its block, so batches grow with the distance and
//! with the load.

use std::{sync::Arc, time::Duration};

use cairn_base::clock::{self, Stopwatch};
use cairn_consensus::direct::{BatchId, Limits, Origin, SignedBatch};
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

use super::DirectEvent;
use crate::shell::{Event, Inbox, PeerReports};

const GATHER_MIN: Duration = Duration::from_millis(1);
const GATHER_MAX: Duration = Duration::from_millis(25);

/// An own batch that is in no block yet. When it is dropped, the mempool queues its transactions that are
/// still pending again.
struct Sent {
    id: BatchId,
    load: usize,
    steps: usize,
    since: Stopwatch,
    transactions: Option<Outgoing>,
}

#[derive(Default)]
struct WindowState {
    /// The oldest first.
    sent: Vec<Sent>,
    /// The time that the last batch took.
    took: Duration,
    /// The limit on their load; [`Limits::window`] until a block changes it.
    load_max: Option<usize>,
}

/// The own batches that are in no block yet.
#[derive(Default)]
pub(super) struct Window {
    state: Mutex<WindowState>,
    changed: Notify,
    wants_empty_batch: Notify,
}

impl Window {
    pub(super) fn ended(&self, id: BatchId) {
        let mut state = self.state.lock();
        let Some(at) = state.sent.iter().position(|sent| sent.id == id) else { return };
        state.took = state.sent.remove(at).since.elapsed();
        self.changed.notify_one();
    }

    pub(super) fn oversized(&self, id: BatchId) {
        for sent in self.state.lock().sent.iter().filter(|sent| sent.id == id) {
            sent.transactions.iter().for_each(Outgoing::note_oversized);
        }
        self.ended(id);
    }

    pub(super) fn resize(&self, load: usize) {
        self.state.lock().load_max = Some(load);
        self.changed.notify_one();
    }

    pub(super) fn ask_for_empty_batch(&self) {
        self.wants_empty_batch.notify_one();
    }

    async fn until(&self, holds: impl Fn(&WindowState) -> bool) {
        while !holds(&self.state.lock()) {
            self.changed.notified().await;
        }
    }
}

/// What making batches needs.
pub(super) struct Sender {
    pub(super) set: Arc<ValidatorSet>,
    pub(super) me: Peer,
    pub(super) credential: SharedCredential,
    pub(super) mempool: Arc<Mempool>,
    pub(super) window: Arc<Window>,
    pub(super) tip: watch::Receiver<Tip>,
    pub(super) reports: Arc<PeerReports>,
    pub(super) inbox: Inbox,
    /// For the log, if there is one.
    pub(super) references: Option<mpsc::Sender<BatchId>>,
    pub(super) metrics: Arc<Metrics>,
}

impl Sender {
    /// Runs until it is aborted.
    pub(super) async fn run(self) {
        let limits = Limits::for_set(&self.set);
        let has_room = |WindowState { sent, load_max, .. }: &WindowState| {
            // One block has room for the steps of all, so a new client waits for few blocks behind expensive transactions.
            sent.len() < Limits::WINDOW_BATCHES
                && sent.iter().map(|sent| sent.steps).sum::<usize>() + BATCH_STEPS_MAX
                    <= BLOCK_STEPS_MAX
                && sent.iter().map(|sent| sent.load).sum::<usize>() + limits.batch
                    <= load_max.unwrap_or(limits.window)
        };
        // By the clock, so that the batches of an earlier process come first.
        for sequence in clock::unix_ms().saturating_mul(1000).. {
            self.window.until(has_room).await;
            let outgoing = tokio::select! {
                outgoing = self.mempool.next_batch(limits.transactions(), limits.batch) => {
                    Some(outgoing)
                }
                () = self.window.wants_empty_batch.notified() => None,
            };
            if 2 * self.send(sequence, outgoing) < limits.batch {
                let gather = (self.window.state.lock().took / 8).clamp(GATHER_MIN, GATHER_MAX);
                let _ =
                    tokio::time::timeout(gather, self.window.until(|it| it.sent.is_empty())).await;
            }
        }
    }

    /// Returns the load of the batch.
    fn send(&self, sequence: u64, outgoing: Option<Outgoing>) -> usize {
        let admitted = outgoing.iter().flat_map(Outgoing::transactions);
        let candidates: Vec<_> = admitted.cloned().map(Candidate::Admitted).collect();
        let origin = Origin {
            validator: self.me,
            // A validator that is behind must not make batches that have expired at its peers.
            height: self.reports.height().max(self.tip.borrow().height),
            sequence,
            previous: self.window.state.lock().sent.last().map(|sent| sent.id),
        };
        let body: Vec<_> = candidates.iter().map(|one| Arc::clone(one.bytes())).collect();
        self.metrics.appended_bytes.inc_by(body.iter().map(|bytes| bytes.len() as u64).sum());
        let batch =
            SignedBatch::sign_with(self.set.chain(), &self.credential.current(), origin, body);
        let packed = packing::pack(batch.bytes());
        let batch = Arc::new(batch.with_packed(packed));
        let id = batch.id();
        let load = batch.load();
        outgoing.iter().for_each(Outgoing::note_sent);
        let steps = outgoing.as_ref().map_or(0, Outgoing::steps);
        let sent = Sent { id, load, steps, since: Stopwatch::start(), transactions: outgoing };
        self.window.state.lock().sent.push(sent);
        self.inbox.put(Event::Direct(DirectEvent::Own(batch, candidates), None));
        if let Some(references) = &self.references {
            // The queue is full only while the log hangs, and then no proposer waits for it.
            let _ = references.try_send(id);
        }
        load
    }
}
