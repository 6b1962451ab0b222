//! Gives the batches of peers to the queue of signature checks, ahead of the votes. Origins take turns, so that
//! one that floods delays no other, and what a vote waits for comes first.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::{
        Arc, Weak,
        atomic::{AtomicBool, Ordering},
    },
};

use cairn_consensus::direct::{BatchId, SignedBatch};
use cairn_ledger::execution::Candidate;
use cairn_mempool::checks::{CheckQueue, Finish, Lane, Work, WorkSource, check_here};
use cairn_mesh::Peer;
use cairn_telemetry::metrics::Metrics;
use parking_lot::Mutex;

use super::DirectEvent;
use crate::shell::{Event, Inbox};

/// The first batch of at most this load after each block is checked on the chain's thread. Handing it to another thread
/// and back costs about as much as the check, and a lone client's block has no other batch.
const SMALL_LOAD: usize = 4 << 10;

type Queue = VecDeque<Weak<SignedBatch>>;

/// The batches that wait for their check, for as long as the pool has them.
#[derive(Default)]
struct Waiting {
    first: Queue,
    of_origin: BTreeMap<Peer, Queue>,
    /// The origin whose turn it was last.
    last: Peer,
}

impl Waiting {
    fn push(&mut self, batch: &Arc<SignedBatch>) {
        let queue = self.of_origin.entry(batch.origin().validator).or_default();
        queue.retain(|batch| batch.strong_count() > 0);
        queue.push_back(Arc::downgrade(batch));
    }

    fn move_to_front(&mut self, id: BatchId) {
        self.first.retain(|batch| batch.strong_count() > 0);
        for queue in self.of_origin.values_mut() {
            let at = queue.iter().position(|it| it.upgrade().is_some_and(|it| it.id() == id));
            self.first.extend(at.and_then(|at| queue.remove(at)));
        }
    }

    fn load(&self) -> usize {
        let all = self.first.iter().chain(self.of_origin.values().flatten());
        all.filter_map(Weak::upgrade).map(|batch| batch.load()).sum()
    }

    fn next_in_turn(&mut self) -> Option<Weak<SignedBatch>> {
        let waiting = self.of_origin.iter_mut().filter(|(_, queue)| !queue.is_empty());
        let (origin, queue) = waiting.min_by_key(|(origin, _)| **origin <= self.last)?;
        self.last = *origin;
        queue.pop_front()
    }

    /// The batches for one check, until they have the load `room`.
    fn take(&mut self, room: usize) -> Vec<Arc<SignedBatch>> {
        let mut taken = Vec::new();
        let mut load = 0;
        let is_urgent = !self.first.is_empty();
        while load < room {
            let is_done = is_urgent && !taken.is_empty();
            let urgent = self.first.pop_front();
            let Some(next) = urgent.or_else(|| (!is_done).then(|| self.next_in_turn())?) else {
                break;
            };
            if let Some(batch) = next.upgrade() {
                load += batch.load();
                taken.push(batch);
            }
        }
        taken
    }
}

/// The source of the peers' batches.
pub(super) struct Checks {
    waiting: Mutex<Waiting>,
    /// Whether no small batch has come since the last block.
    is_first_small: AtomicBool,
    queue: Arc<CheckQueue>,
    inbox: Inbox,
    metrics: Arc<Metrics>,
}

impl Checks {
    pub(super) fn new(queue: Arc<CheckQueue>, inbox: Inbox, metrics: Arc<Metrics>) -> Arc<Self> {
        let checks = Arc::new(Self {
            waiting: Mutex::default(),
            is_first_small: AtomicBool::new(true),
            queue,
            inbox,
            metrics,
        });
        checks.queue.register(Lane::Peers, &checks);
        checks
    }

    pub(super) fn push(&self, batch: &Arc<SignedBatch>) {
        if batch.load() <= SMALL_LOAD && self.is_first_small.swap(false, Ordering::Relaxed) {
            return check_here(vec![self.work_for(vec![Arc::clone(batch)])]);
        }
        self.waiting.lock().push(batch);
        self.queue.wake();
    }

    pub(super) fn block_stored(&self) {
        self.is_first_small.store(true, Ordering::Relaxed);
    }

    pub(super) fn move_to_front(&self, id: BatchId) {
        self.waiting.lock().move_to_front(id);
    }

    fn work_for(&self, batches: Vec<Arc<SignedBatch>>) -> Work {
        let texts = batches.iter().flat_map(|batch| batch.transactions()).cloned().collect();
        let inbox = self.inbox.clone();
        let metrics = Arc::clone(&self.metrics);
        let finish: Finish = Box::new(move |verdicts, seconds| {
            metrics.checked("log", verdicts.len(), seconds);
            let mut checked = verdicts.into_iter().map(Candidate::from);
            let each = batches.iter().map(|batch| {
                (batch.id(), checked.by_ref().take(batch.transactions().len()).collect())
            });
            inbox.put(Event::Direct(DirectEvent::Checked(each.collect()), None));
        });
        Work { texts, is_suspect: false, finish }
    }
}

impl WorkSource for Checks {
    fn load(&self) -> usize {
        self.waiting.lock().load()
    }

    fn take(&self, room: usize) -> Vec<Work> {
        let batches = self.waiting.lock().take(room);
        if batches.is_empty() { Vec::new() } else { vec![self.work_for(batches)] }
    }
}

#[cfg(test)]
mod tests {
    use cairn_consensus::direct::Origin;
    use cairn_ledger::ids::{ChainId, Height};
    use cairn_mempool::checks::CHECK_LOAD;
    use cairn_store::testing::key;

    use super::*;

    #[test]
    fn origins_take_turns_after_what_a_vote_waits_for() {
        let full = |(sequence, validator)| {
            let origin = Origin { validator, height: Height(0), sequence, previous: None };
            Arc::new(SignedBatch::sign(ChainId([1; 32]), &key(1), origin, vec![[0].into(); 1024]))
        };
        let mut batches: Vec<_> = (0..).zip([1, 1, 1, 1, 1, 2, 3]).map(full).collect();
        let mut waiting = Waiting::default();
        batches.iter().for_each(|batch| waiting.push(batch));
        waiting.move_to_front(batches[4].id());
        batches.remove(1);
        let order =
            std::iter::from_fn(|| waiting.take(CHECK_LOAD).pop()).map(|it| it.origin().sequence);
        assert_eq!(order.collect::<Vec<_>>(), [4, 0, 5, 6, 2, 3], "1 has left the pool");
    }
}
