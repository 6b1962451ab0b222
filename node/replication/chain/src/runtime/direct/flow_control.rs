//! Sends batches to peers, to each as fast as its connection takes them.
//!
//! A peer acknowledges each batch, and only a window of bytes is in flight. The window grows while
//! acknowledgements come in time, and shrinks when they are late. So a connection with a long round trip is filled, and
//! the votes on a narrow one do not wait behind a queue of batches.
//!
//! The queues hold weak references, so a batch that the chain has dropped is not sent. The chain keeps a batch until
//! two more blocks follow the one that has it, because a slow peer may still be deciding that block.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::{Arc, Weak},
    time::Duration,
};

use cairn_base::clock::Stopwatch;
use cairn_consensus::direct::{BatchId, SignedBatch};
use cairn_mesh::{Channel, Mesh, Peer, packing::Payload};
use parking_lot::Mutex;
use tokio::runtime::Handle;

/// The first and the greatest window, in unpacked bytes. One batch may always be in flight.
const WINDOW_FIRST: usize = 1 << 20;
const WINDOW_MAX: usize = 16 << 20;

/// The maximum number of batches in flight to a peer. Each is a request, and the peer answers at most 128 requests of
/// this validator at once, so this leaves room for other kinds.
const IN_FLIGHT_MAX: usize = 48;

/// The maximum number of batches that wait for a peer. The peer gets further ones when it asks for them.
const WAITING_MAX: usize = 1024;

/// An acknowledgement is late if it takes so much longer than the fastest one did.
const LATE_AFTER: Duration = Duration::from_millis(250);

/// After this time without an acknowledgement, a batch no longer counts as in flight.
const ACKNOWLEDGED_WITHIN: Duration = Duration::from_secs(30);

/// Where a batch joins the queue.
#[derive(Clone, Copy)]
pub(super) enum Priority {
    /// At the end.
    Normal,
    /// At the front, because the peer has asked for the batch.
    Wanted,
}

/// The queues of all peers.
pub(super) struct SendQueues {
    mesh: Arc<Mesh>,
    runtime: Handle,
    clock: Stopwatch,
    queues: Mutex<BTreeMap<Peer, PeerQueue>>,
}

impl SendQueues {
    pub(super) fn new(mesh: Arc<Mesh>, runtime: Handle) -> Arc<Self> {
        Arc::new(Self { mesh, runtime, clock: Stopwatch::start(), queues: Mutex::default() })
    }

    /// Queues a batch for a connected peer, for as long as the chain keeps the batch. Nothing is queued for a
    /// disconnected peer: it gets this validator's undecided batches when it connects.
    pub(super) fn send(self: &Arc<Self>, to: Peer, batch: &Arc<SignedBatch>, priority: Priority) {
        if !self.mesh.is_connected(to) {
            return;
        }
        let mut queues = self.queues.lock();
        let queue = queues.entry(to).or_default();
        queue.push(batch, priority);
        self.fill_window(to, queue);
    }

    fn handle_answer(self: &Arc<Self>, to: Peer, id: BatchId, is_acknowledged: bool) {
        let now = self.clock.elapsed();
        let mut queues = self.queues.lock();
        let queue = queues.entry(to).or_default();
        queue.record_answer(&id, is_acknowledged, now);
        self.fill_window(to, queue);
    }

    /// Sends as many batches as the window has room for.
    fn fill_window(self: &Arc<Self>, to: Peer, queue: &mut PeerQueue) {
        while let Some(batch) = queue.take_next(self.clock.elapsed()) {
            let queues = Arc::clone(self);
            let id = batch.id();
            let request = Payload { plain: batch.bytes().clone(), packed: batch.packed().cloned() };
            self.runtime.spawn(async move {
                let answer = queues
                    .mesh
                    .ask_payload(to, Channel::Batches, request, ACKNOWLEDGED_WITHIN)
                    .await;
                queues.handle_answer(to, id, answer.is_ok());
            });
        }
    }
}

/// The batches for one peer.
struct PeerQueue {
    waiting: VecDeque<(BatchId, Weak<SignedBatch>)>,
    in_flight: BTreeMap<BatchId, InFlight>,
    window: usize,
    fastest_round_trip: Option<Duration>,
    /// The last batch that left while none was in flight. It has waited for no other, so its round trip replaces the
    /// fastest one even if it is longer. Otherwise every acknowledgement would stay late once the route has become
    /// longer.
    probe: Option<BatchId>,
}

/// A batch that is sent and not acknowledged yet.
struct InFlight {
    bytes: usize,
    sent_at: Duration,
}

impl Default for PeerQueue {
    fn default() -> Self {
        Self {
            waiting: VecDeque::new(),
            in_flight: BTreeMap::new(),
            window: WINDOW_FIRST,
            fastest_round_trip: None,
            probe: None,
        }
    }
}

impl PeerQueue {
    fn push(&mut self, batch: &Arc<SignedBatch>, priority: Priority) {
        let id = batch.id();
        self.waiting.retain(|(queued_id, queued)| *queued_id != id && queued.strong_count() > 0);
        if self.in_flight.contains_key(&id) {
            return;
        }
        let entry = (id, Arc::downgrade(batch));
        match priority {
            Priority::Normal => self.waiting.push_back(entry),
            Priority::Wanted => self.waiting.push_front(entry),
        }
        self.waiting.truncate(WAITING_MAX);
    }

    /// Returns the next batch to send, if there is room for one, and counts it as in flight.
    fn take_next(&mut self, now: Duration) -> Option<Arc<SignedBatch>> {
        if self.is_full(now) {
            return None;
        }
        while let Some((id, queued)) = self.waiting.pop_front() {
            let Some(batch) = queued.upgrade() else { continue };
            if self.in_flight.is_empty() {
                self.probe = Some(id);
            }
            self.in_flight.insert(id, InFlight { bytes: batch.bytes().len(), sent_at: now });
            return Some(batch);
        }
        None
    }

    fn record_answer(&mut self, id: &BatchId, is_acknowledged: bool, now: Duration) {
        let Some(InFlight { bytes, sent_at }) = self.in_flight.remove(id) else { return };
        // The batch is not sent again here. Validators list their older batches in `Note::Holds`, and a peer asks for
        // the ones that it lacks.
        if !is_acknowledged {
            return;
        }
        let round_trip = now.saturating_sub(sent_at);
        self.window = if self.is_late(round_trip) {
            self.window / 2
        } else {
            (self.window + bytes).min(WINDOW_MAX)
        };
        let is_fastest = self.fastest_round_trip.is_none_or(|fastest| round_trip < fastest);
        if is_fastest || self.probe == Some(*id) {
            self.fastest_round_trip = Some(round_trip);
        }
    }

    /// Whether no further batch may leave. An overdue batch stops the sending at once, because the window shrinks only
    /// when its late acknowledgement comes.
    fn is_full(&self, now: Duration) -> bool {
        let bytes: usize = self.in_flight.values().map(|batch| batch.bytes).sum();
        bytes > self.window
            || self.in_flight.len() >= IN_FLIGHT_MAX
            || self.in_flight.values().any(|batch| self.is_late(now.saturating_sub(batch.sent_at)))
    }

    fn is_late(&self, round_trip: Duration) -> bool {
        self.fastest_round_trip.is_some_and(|fastest| round_trip > fastest + LATE_AFTER)
    }
}

#[cfg(test)]
mod tests {
    use cairn_consensus::direct::Origin;
    use cairn_ledger::ids::{ChainId, Height};
    use cairn_store::testing::key;

    use super::*;

    fn batches(count: u64) -> Vec<Arc<SignedBatch>> {
        let batch = |sequence| {
            let origin = Origin { validator: 0, height: Height(0), sequence, previous: None };
            SignedBatch::sign(ChainId([1; 32]), &key(1), origin, vec![[0; 60_000].into(); 5])
        };
        (0..count).map(batch).map(Arc::new).collect()
    }

    /// Sends as many batches as the window allows, and returns their number. The acknowledgements come after the round
    /// trip, `each_ms` apart.
    fn exchange(
        queue: &mut PeerQueue,
        now: &mut Duration,
        (round_trip_ms, each_ms): (u64, u64),
    ) -> usize {
        let sent: Vec<_> = std::iter::from_fn(|| queue.take_next(*now)).collect();
        *now += Duration::from_millis(round_trip_ms);
        for batch in &sent {
            *now += Duration::from_millis(each_ms);
            queue.record_answer(&batch.id(), true, *now);
        }
        sent.len()
    }

    #[test]
    fn a_long_line_is_filled_and_a_thin_one_gets_little() {
        let batches = batches(64);
        // For each of four exchanges: (round trip, time for each batch) in ms, and then the batches sent.
        #[rustfmt::skip]
        let table = [
            ([(300, 0), (300, 0), (300, 0), (300, 0)], [4, 8, 16, 32], "long"),
            ([(1, 0),   (300, 0), (300, 0), (300, 0)], [4, 8, 11, 22], "it has become long"),
            ([(1, 0),   (1, 900), (1, 900), (1, 900)], [4, 8, 1, 2],   "it has become thin"),
        ];
        for (times, expected, why) in table {
            let mut queue = PeerQueue::default();
            let mut now = Duration::ZERO;
            batches.iter().for_each(|batch| queue.push(batch, Priority::Normal));
            assert_eq!(times.map(|it| exchange(&mut queue, &mut now, it)), expected, "{why}");
        }
    }

    #[test]
    fn a_wanted_batch_comes_first_and_one_that_is_in_a_block_never() {
        let mut batches = batches(3);
        let mut queue = PeerQueue::default();
        batches.iter().for_each(|batch| queue.push(batch, Priority::Normal));
        queue.push(&batches[2], Priority::Wanted);
        batches.remove(0);
        let sent = std::iter::from_fn(|| queue.take_next(Duration::ZERO)).map(|batch| batch.id());
        assert_eq!(sent.collect::<Vec<_>>(), [batches[1].id(), batches[0].id()]);
    }
}
