//! Makes the batches of this validator from its mempool.
//!
//! A transaction leaves at once while no own batch waits for a block. Otherwise transactions are gathered
//! for an eighth of the time that the last batch took to its block, so batches grow with the distance and
//! with the load.
//!
//! While the cores are busy, they are also gathered during the vote on a block, which they cannot enter anyway. They
//! leave with the precommit, in time for the next block. A lone client has no batch in the window when it writes.

use std::{sync::Arc, time::Duration};

use cairn_base::clock::{self, Stopwatch};
use cairn_consensus::direct::{BatchId, Limits, Origin, SignedBatch};
use cairn_ledger::{block::Tip, execution::Candidate, ids::Peer, validator_set::ValidatorSet};
use cairn_mempool::{Mempool, Outgoing};
use cairn_mesh::{SharedCredential, packing};
use cairn_telemetry::metrics::Metrics;
use parking_lot::Mutex;
use tokio::sync::{Notify, mpsc, watch};

use super::DirectEvent;
use crate::shell::{Event, Inbox, PeerReports};

const GATHER_MIN: Duration = Duration::from_millis(1);
const GATHER_MAX: Duration = Duration::from_millis(25);

/// A vote that takes longer holds no batch, because it may need further rounds.
const HOLD_MAX: Duration = Duration::from_millis(250);

/// After a batch with a greater load, the next one is not held: its fixed costs matter little.
const HOLD_LOAD_MAX: usize = 16 << 10;

/// An own batch that is in no block yet. When it is dropped, the mempool queues its transactions that are
/// still pending again.
struct Sent {
    id: BatchId,
    load: usize,
    since: Stopwatch,
    _transactions: Option<Outgoing>,
}

#[derive(Default)]
struct WindowState {
    /// The oldest first.
    sent: Vec<Sent>,
    /// The time that the last batch took.
    took: Duration,
    /// The limit on their load; [`Limits::window`] until a block changes it.
    load_max: Option<usize>,
    /// Whether a block is being voted on while the cores are busy.
    is_vote_slow: bool,
}

impl WindowState {
    fn holds_next_batch(&self) -> bool {
        self.is_vote_slow && self.sent.last().is_some_and(|sent| sent.load <= HOLD_LOAD_MAX)
    }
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

    pub(super) fn resize(&self, load: usize) {
        self.state.lock().load_max = Some(load);
        self.changed.notify_one();
    }

    /// Sets whether a block is being voted on while the cores are busy.
    pub(super) fn set_vote_slow(&self, is_slow: bool) {
        let mut state = self.state.lock();
        let held = state.holds_next_batch();
        state.is_vote_slow = is_slow;
        if state.holds_next_batch() != held {
            self.changed.notify_one();
        }
    }

    pub(super) fn ask_for_empty_batch(&self) {
        self.wants_empty_batch.notify_one();
    }

    async fn until_released(&self) {
        if tokio::time::timeout(HOLD_MAX, self.until(|it| !it.holds_next_batch())).await.is_err() {
            self.state.lock().is_vote_slow = false;
        }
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
        let limits = Limits::of(&self.set);
        let has_room = |WindowState { sent, load_max, .. }: &WindowState| {
            sent.len() < Limits::WINDOW_BATCHES
                && sent.iter().map(|sent| sent.load).sum::<usize>() + limits.batch
                    <= load_max.unwrap_or(limits.window)
        };
        // By the clock, so that the batches of an earlier process come first.
        for sequence in clock::unix_ms().saturating_mul(1000).. {
            self.window.until(has_room).await;
            let outgoing = self.next_transactions(&limits).await;
            if 2 * self.send(sequence, outgoing) < limits.batch {
                let gather = (self.window.state.lock().took / 8).clamp(GATHER_MIN, GATHER_MAX);
                let _ =
                    tokio::time::timeout(gather, self.window.until(|it| it.sent.is_empty())).await;
            }
        }
    }

    /// `None` for an empty batch.
    async fn next_transactions(&self, limits: &Limits) -> Option<Outgoing> {
        loop {
            tokio::select! {
                biased;
                () = self.window.until(WindowState::holds_next_batch) => {}
                outgoing = self.mempool.next_batch(limits.transactions(), limits.batch) => {
                    return Some(outgoing);
                }
                () = self.window.wants_empty_batch.notified() => return None,
            }
            self.window.until_released().await;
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
        let (id, load) = (batch.id(), batch.load());
        outgoing.iter().for_each(Outgoing::sent);
        let sent = Sent { id, load, since: Stopwatch::start(), _transactions: outgoing };
        self.window.state.lock().sent.push(sent);
        self.inbox.put(Event::Direct(DirectEvent::Own(batch, candidates), None));
        if let Some(references) = &self.references {
            // The queue is full only while the log hangs, and then no proposer waits for it.
            let _ = references.try_send(id);
        }
        load
    }
}

#[cfg(test)]
mod tests {
    use cairn_ledger::ids::Hash;

    use super::*;

    #[test]
    fn a_batch_is_held_only_on_busy_cores_and_behind_a_small_one() {
        #[rustfmt::skip]
        let table = [
            (true,  Some(1 << 10), true,  "many clients"),
            (false, Some(1 << 10), false, "the cores have time, or no block is voted on"),
            (true,  None,          false, "a lone client"),
            (true,  Some(1 << 20), false, "lists"),
        ];
        for (is_slow, load, expected, why) in table {
            let window = Window::default();
            let id = BatchId(Hash([1; 32]));
            let sent = |load| Sent { id, load, since: Stopwatch::start(), _transactions: None };
            window.state.lock().sent.extend(load.map(sent));
            window.set_vote_slow(is_slow);
            assert_eq!(window.state.lock().holds_next_batch(), expected, "{why}");
            window.ended(id);
            assert!(!window.state.lock().holds_next_batch(), "its block is stored: {why}");
        }
    }
}
