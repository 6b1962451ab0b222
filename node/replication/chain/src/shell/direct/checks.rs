//! Checks the transactions of peers' batches ahead of the votes. Origins take turns, so that one that
//! floods delays no other, and what a vote waits for comes first.

use std::{
    collections::{BTreeMap, VecDeque},
    panic::{AssertUnwindSafe, catch_unwind},
    sync::{Arc, Weak},
};

use cairn_base::clock::Stopwatch;
use cairn_consensus::direct::{BatchId, SignedBatch};
use cairn_ledger::execution::candidates;
use cairn_mesh::Peer;
use cairn_telemetry::metrics::Metrics;
use parking_lot::Mutex;
use tokio::{
    runtime::Handle,
    sync::{OwnedSemaphorePermit, Semaphore},
};

use super::DirectEvent;
use crate::shell::{Event, Inbox, reader::WORTH_A_THREAD};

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

    fn is_worth_a_thread(&self) -> bool {
        let all = self.first.iter().chain(self.of_origin.values().flatten());
        all.filter_map(Weak::upgrade).map(|batch| batch.load()).sum::<usize>() >= WORTH_A_THREAD
    }

    fn next_in_turn(&mut self) -> Option<Weak<SignedBatch>> {
        let waiting = self.of_origin.iter_mut().filter(|(_, queue)| !queue.is_empty());
        let (origin, queue) = waiting.min_by_key(|(origin, _)| **origin <= self.last)?;
        self.last = *origin;
        queue.pop_front()
    }

    /// The batches for one check. Several small ones go together, because it is cheaper to verify many
    /// signatures at once.
    fn take(&mut self) -> Vec<Arc<SignedBatch>> {
        let (mut taken, mut load, is_urgent) = (Vec::new(), 0, !self.first.is_empty());
        while load < WORTH_A_THREAD {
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

/// The queue of the checks. While a check runs, another begins only if enough is waiting.
pub(super) struct Checks {
    waiting: Mutex<Waiting>,
    /// A permit for each core. They are taken and returned under the lock, so no batch is left without a thread.
    threads: Arc<Semaphore>,
    cores: usize,
    inbox: Inbox,
    metrics: Arc<Metrics>,
    runtime: Handle,
}

impl Checks {
    pub(super) fn new(inbox: Inbox, metrics: Arc<Metrics>, runtime: Handle) -> Arc<Self> {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        let threads = Arc::new(Semaphore::new(cores));
        Arc::new(Self { waiting: Mutex::default(), threads, cores, inbox, metrics, runtime })
    }

    pub(super) fn push(self: &Arc<Self>, batch: &Arc<SignedBatch>) {
        let mut waiting = self.waiting.lock();
        waiting.push(batch);
        if (self.running() == 0 || waiting.is_worth_a_thread())
            && let Ok(thread) = Arc::clone(&self.threads).try_acquire_owned()
        {
            drop(waiting);
            let checks = Arc::clone(self);
            self.runtime.spawn_blocking(move || checks.run(thread));
        }
    }

    pub(super) fn move_to_front(&self, id: BatchId) {
        self.waiting.lock().move_to_front(id);
    }

    fn running(&self) -> usize {
        self.cores - self.threads.available_permits()
    }

    /// Checks batches until none is left, or the other threads suffice.
    fn run(&self, thread: OwnedSemaphorePermit) {
        while !self.inbox.is_closed() {
            let mut waiting = self.waiting.lock();
            let is_needed = self.running() == 1 || waiting.is_worth_a_thread();
            let taken = if is_needed { waiting.take() } else { Vec::new() };
            if taken.is_empty() {
                return drop(thread);
            }
            drop(waiting);
            // After a panic, which the hook has printed, the waiting batches still need this thread.
            let _ =
                catch_unwind(AssertUnwindSafe(|| check_now(&taken, &self.inbox, &self.metrics)));
        }
    }
}

fn check_now(batches: &[Arc<SignedBatch>], inbox: &Inbox, metrics: &Metrics) {
    let watch = Stopwatch::start();
    let all: Vec<_> = batches.iter().flat_map(|batch| batch.transactions()).cloned().collect();
    let mut checked = candidates(&all, |_| None).into_iter();
    metrics.checked("log", all.len(), watch.seconds());
    let each = batches
        .iter()
        .map(|batch| (batch.id(), checked.by_ref().take(batch.transactions().len()).collect()));
    inbox.put(Event::Direct(DirectEvent::Checked(each.collect()), None));
}

#[cfg(test)]
mod tests {
    use cairn_consensus::direct::Origin;
    use cairn_ledger::ids::{ChainId, Height};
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
        let order = std::iter::from_fn(|| waiting.take().pop()).map(|it| it.origin().sequence);
        assert_eq!(order.collect::<Vec<_>>(), [4, 0, 5, 6, 2, 3], "1 has left the pool");
    }
}
