//! The queue in which the transactions of clients and of peers are parsed, and their signatures verified.
//!
//! A signature costs four times as much alone as among 1,024. Work begins at once while a core is free. Under
//! load it piles up in its [`WorkSource`], and the next check takes up to [`CHECK_LOAD`] of it: requests of
//! clients, filled up with batches of peers. Each [`Lane`] may always run one check, so neither starves the other.

#[cfg(test)]
mod tests;
mod work;

use std::{
    panic::{AssertUnwindSafe, catch_unwind},
    sync::{Arc, Weak},
};

use cairn_ledger::limits::{BATCH_BYTES_MAX, BATCH_TRANSACTIONS_MAX};
use parking_lot::Mutex;
use tokio::runtime::Handle;

pub use self::work::{Finish, Verdict, Work};

/// A check takes work until it has this load: 1,024 small transactions. Larger batches are not verified faster.
pub const CHECK_LOAD: usize = BATCH_BYTES_MAX;

/// With this load of peers' transactions, another thread is started while one is busy with them. Less waits for
/// the busy one.
pub const WORTH_A_THREAD: usize = CHECK_LOAD / 4;

/// The load of transactions: their bytes, and at least 1 KiB for each.
pub fn load_of(texts: &[Arc<[u8]>]) -> usize {
    let bytes: usize = texts.iter().map(|text| text.len()).sum();
    bytes.max(texts.len() * (CHECK_LOAD / BATCH_TRANSACTIONS_MAX))
}

/// Checks work on this thread, for a caller that has too little for waking another one.
pub fn check_here(works: Vec<Work>) {
    // After a panic, which the hook has printed, other work still needs this thread.
    let _ = catch_unwind(AssertUnwindSafe(|| work::check(works)));
}

/// Where transactions come from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lane {
    /// Requests to the API.
    Clients,
    /// Batches of other validators.
    Peers,
}

/// Holds waiting transactions, and decides their order. The queue calls it under its own lock, so a source must
/// release its lock before it calls [`CheckQueue::wake`].
pub trait WorkSource: Send + Sync {
    /// The load that waits.
    fn load(&self) -> usize;

    /// Removes waiting transactions until they have the load `room`, or none is left.
    fn take(&self, room: usize) -> Vec<Work>;
}

/// Runs the checks of all sources on blocking threads.
pub struct CheckQueue {
    scheduler: Mutex<Scheduler>,
    runtime: Handle,
}

impl CheckQueue {
    pub(crate) fn new(runtime: Handle) -> Arc<Self> {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        Arc::new(Self { scheduler: Mutex::new(Scheduler::new(cores)), runtime })
    }

    /// Serves a source until it is dropped.
    pub fn register<S: WorkSource + 'static>(&self, lane: Lane, source: &Arc<S>) {
        self.scheduler.lock().register(lane, source);
    }

    /// Starts the checks that may begin now. A source calls it after it has got work.
    pub fn wake(self: &Arc<Self>) {
        loop {
            let Some(check) = self.scheduler.lock().begin(false) else { return };
            let queue = Arc::clone(self);
            self.runtime.spawn_blocking(move || queue.run(check));
        }
    }

    /// Runs checks until none may begin.
    fn run(self: &Arc<Self>, first: Check) {
        let mut next = Some(first);
        while let Some(Check { lane, works }) = next {
            check_here(works);
            next = self.scheduler.lock().begin_after(lane);
            self.wake();
        }
    }
}

/// The work of one thread. It counts as a check of clients if it has any of their requests.
struct Check {
    lane: Lane,
    works: Vec<Work>,
}

/// Decides when a check begins, and what it takes.
struct Scheduler {
    sources: Vec<(Lane, Weak<dyn WorkSource>)>,
    /// The number of running checks of each lane.
    running: [usize; 2],
    cores: usize,
}

impl Scheduler {
    fn new(cores: usize) -> Self {
        Self { sources: Vec::new(), running: [0; 2], cores }
    }

    fn register<S: WorkSource + 'static>(&mut self, lane: Lane, source: &Arc<S>) {
        let source: Weak<S> = Arc::downgrade(source);
        let source: Weak<dyn WorkSource> = source;
        self.sources.retain(|(_, source)| source.strong_count() > 0);
        self.sources.push((lane, source));
    }

    /// Ends a check, and begins the next one on its thread.
    fn begin_after(&mut self, ended: Lane) -> Option<Check> {
        self.running[ended as usize] -= 1;
        self.begin(true)
    }

    /// Only requests that have waited for a thread are filled up with batches, because that delays their answers.
    fn begin(&mut self, has_waited: bool) -> Option<Check> {
        let mut lanes = [Lane::Peers, Lane::Clients];
        lanes.sort_by_key(|lane| self.running[*lane as usize]);
        let (lane, own) = lanes.into_iter().find_map(|lane| {
            let own = self.may_begin(lane).then(|| self.take(lane, CHECK_LOAD))?;
            (!own.is_empty()).then_some((lane, own))
        })?;
        let mut works = Vec::new();
        if lane == Lane::Clients && has_waited {
            let load: usize = own.iter().map(|work| load_of(&work.texts)).sum();
            works = self.take(Lane::Peers, CHECK_LOAD.saturating_sub(load));
        }
        // Batches come first, because votes wait for them.
        works.extend(own);
        self.running[lane as usize] += 1;
        Some(Check { lane, works })
    }

    fn may_begin(&self, lane: Lane) -> bool {
        let is_core_free = self.running.iter().sum::<usize>() < self.cores;
        let load = || self.sources_of(lane).iter().map(|source| source.load()).sum::<usize>();
        self.running[lane as usize] == 0
            || is_core_free && (lane == Lane::Clients || load() >= WORTH_A_THREAD)
    }

    fn take(&self, lane: Lane, room: usize) -> Vec<Work> {
        let sources = self.sources_of(lane);
        sources.iter().flat_map(|source| source.take(room)).collect()
    }

    fn sources_of(&self, lane: Lane) -> Vec<Arc<dyn WorkSource>> {
        let of_lane = self.sources.iter().filter(|(its, _)| *its == lane);
        of_lane.filter_map(|(_, source)| source.upgrade()).collect()
    }
}
