//! Sends batches to peers, to each as fast as its line takes them.
//!
//! A peer acknowledges each batch, and only a window of bytes is on its way. The window grows while
//! acknowledgements come in time, and shrinks when they are late. So a long line is filled, and the votes
//! on a thin one do not wait behind a queue of batches. What a slow peer has not got when it is in a block
//! is never sent.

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

/// The window of a new line, and the greatest one, in unpacked bytes. One batch may always be on its way.
const WINDOW_FIRST: usize = 1 << 20;
const WINDOW_MAX: usize = 16 << 20;

/// The number of batches on their way. The peer's mesh takes 128 requests of all kinds.
const SENT_MAX: usize = 48;

/// The number of batches that wait for a line. Further ones come when the peer asks for them.
const WAITING_MAX: usize = 1024;

/// An acknowledgement is late if it takes so much longer than the fastest one did.
const LATE: Duration = Duration::from_millis(250);

const ACKNOWLEDGED_WITHIN: Duration = Duration::from_secs(30);

/// The batches for one peer.
struct Line {
    waiting: VecDeque<(BatchId, Weak<SignedBatch>)>,
    /// The size of each batch that is on its way, and when it left.
    sent: BTreeMap<BatchId, (usize, Duration)>,
    window: usize,
    fastest: Option<Duration>,
    /// The last batch that left on an empty line. It has waited for no other, so its time replaces `fastest`.
    first: Option<BatchId>,
}

impl Default for Line {
    fn default() -> Self {
        Self {
            waiting: VecDeque::new(),
            sent: BTreeMap::new(),
            window: WINDOW_FIRST,
            fastest: None,
            first: None,
        }
    }
}

impl Line {
    fn push(&mut self, batch: &Arc<SignedBatch>, is_wanted: bool) {
        let id = batch.id();
        self.waiting.retain(|(other, batch)| *other != id && batch.strong_count() > 0);
        if self.sent.contains_key(&id) {
            return;
        }
        if is_wanted {
            self.waiting.push_front((id, Arc::downgrade(batch)))
        } else {
            self.waiting.push_back((id, Arc::downgrade(batch)))
        }
        self.waiting.truncate(WAITING_MAX);
    }

    fn is_late(&self, took: Duration) -> bool {
        self.fastest.is_some_and(|fastest| took > fastest + LATE)
    }

    /// The next batch to send, if the line has room.
    fn next(&mut self, now: Duration) -> Option<Arc<SignedBatch>> {
        let bytes: usize = self.sent.values().map(|(bytes, _)| bytes).sum();
        let is_full = bytes > self.window
            || self.sent.len() >= SENT_MAX
            || self.sent.values().any(|(_, left)| self.is_late(now.saturating_sub(*left)));
        if is_full {
            return None;
        }
        let batch =
            std::iter::from_fn(|| self.waiting.pop_front()).find_map(|it| it.1.upgrade())?;
        if self.sent.is_empty() {
            self.first = Some(batch.id());
        }
        self.sent.insert(batch.id(), (batch.bytes().len(), now));
        Some(batch)
    }

    fn answered(&mut self, id: &BatchId, is_acknowledged: bool, now: Duration) {
        let Some((bytes, left)) = self.sent.remove(id).filter(|_| is_acknowledged) else { return };
        let took = now.saturating_sub(left);
        self.window = if self.is_late(took) {
            self.window / 2
        } else {
            (self.window + bytes).min(WINDOW_MAX)
        };
        let before = self.fastest.filter(|_| self.first != Some(*id));
        self.fastest = Some(before.map_or(took, |fastest| fastest.min(took)));
    }
}

/// The lines to all peers.
pub(super) struct Lines {
    mesh: Arc<Mesh>,
    runtime: Handle,
    clock: Stopwatch,
    lines: Mutex<BTreeMap<Peer, Line>>,
}

impl Lines {
    pub(super) fn new(mesh: Arc<Mesh>, runtime: Handle) -> Arc<Self> {
        Arc::new(Self { mesh, runtime, clock: Stopwatch::start(), lines: Mutex::default() })
    }

    /// Queues a batch for as long as the pool has it. A wanted one comes first.
    pub(super) fn send(self: &Arc<Self>, to: Peer, batch: &Arc<SignedBatch>, is_wanted: bool) {
        if self.mesh.is_connected(to) {
            self.change(to, &|line| line.push(batch, is_wanted));
        }
    }

    /// Changes a line, and sends what it then has room for.
    fn change(self: &Arc<Self>, to: Peer, change: &dyn Fn(&mut Line)) {
        let mut lines = self.lines.lock();
        let line = lines.entry(to).or_default();
        change(line);
        while let Some(batch) = line.next(self.clock.elapsed()) {
            let lines = Arc::clone(self);
            let id = batch.id();
            let request = Payload { plain: batch.bytes().clone(), packed: batch.packed().cloned() };
            self.runtime.spawn(async move {
                let answer = lines
                    .mesh
                    .ask_payload(to, Channel::Batches, request, ACKNOWLEDGED_WITHIN)
                    .await;
                let now = lines.clock.elapsed();
                lines.change(to, &|line| line.answered(&id, answer.is_ok(), now));
            });
        }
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

    /// Sends as much as the line takes, and acknowledges it after a round trip and a time for each batch.
    /// Returns how much.
    fn exchange(
        line: &mut Line,
        now: &mut Duration,
        (round_trip_ms, each_ms): (u64, u64),
    ) -> usize {
        let sent: Vec<_> = std::iter::from_fn(|| line.next(*now)).collect();
        *now += Duration::from_millis(round_trip_ms);
        for batch in &sent {
            *now += Duration::from_millis(each_ms);
            line.answered(&batch.id(), true, *now);
        }
        sent.len()
    }

    #[test]
    fn a_long_line_is_filled_and_a_thin_one_gets_little() {
        let batches = batches(64);
        #[rustfmt::skip]
        let table = [
            ([(300, 0), (300, 0), (300, 0), (300, 0)], [4, 8, 16, 32], "long"),
            ([(1, 0),   (300, 0), (300, 0), (300, 0)], [4, 8, 11, 22], "it has become long"),
            ([(1, 0),   (1, 900), (1, 900), (1, 900)], [4, 8, 1, 2],   "it has become thin"),
        ];
        for (times, expected, why) in table {
            let mut line = Line::default();
            let mut now = Duration::ZERO;
            batches.iter().for_each(|batch| line.push(batch, false));
            assert_eq!(times.map(|it| exchange(&mut line, &mut now, it)), expected, "{why}");
        }
    }

    #[test]
    fn a_wanted_batch_comes_first_and_one_that_is_in_a_block_never() {
        let mut batches = batches(3);
        let mut line = Line::default();
        batches.iter().for_each(|batch| line.push(batch, false));
        line.push(&batches[2], true);
        batches.remove(0);
        let sent = std::iter::from_fn(|| line.next(Duration::ZERO)).map(|batch| batch.id());
        assert_eq!(sent.collect::<Vec<_>>(), [batches[1].id(), batches[0].id()]);
    }
}
