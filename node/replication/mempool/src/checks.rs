//! The queue in which the transactions of clients and of peers are parsed, and their signatures verified.
//!
//! A *check* is one run of a thread over some waiting transactions, whose signatures it verifies together: a signature
//! costs four times as much alone as among 1,024. A check begins at once while a core is free, except that a further
//! check of peers needs the load [`WORTH_A_THREAD`]. Otherwise transactions pile up in their [`WorkSource`], and the
//! next check takes about [`CHECK_LOAD`] of them from one [`Lane`]. If that is the clients' lane and room is left, the
//! check takes batches of peers too. Each lane may always run one check, so neither starves the other.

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

/// A check takes work from a source until it has this load: 1,024 small transactions. A larger check would be no
/// faster per signature.
pub const CHECK_LOAD: usize = BATCH_BYTES_MAX;

/// The load of peers' transactions that starts a further thread. A smaller load waits for the thread that is busy.
pub const WORTH_A_THREAD: usize = CHECK_LOAD / 4;

/// The *load* estimates the work of checking transactions: their total bytes, or their number times 1 KiB if that is
/// more.
pub fn load_of(texts: &[Arc<[u8]>]) -> usize {
    let bytes: usize = texts.iter().map(|text| text.len()).sum();
    bytes.max(texts.len() * (CHECK_LOAD / BATCH_TRANSACTIONS_MAX))
}

/// Checks work on this thread, for a caller whose work is too small to wake another thread.
pub fn check_here(works: Vec<Work>) {
    // After a panic, which the panic hook has printed, other work still needs this thread. The unfinished work is
    // dropped without verdicts.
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
    /// The load of the waiting transactions: see [`load_of`].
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
            let Some(check) = self.scheduler.lock().begin() else { return };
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
            // The other lane may be able to begin a check now too, on another thread.
            self.wake();
        }
    }
}

/// The work of one thread. A check of the clients' lane may contain batches of peers too.
struct Check {
    lane: Lane,
    works: Vec<Work>,
}

struct RegisteredSource {
    lane: Lane,
    source: Weak<dyn WorkSource>,
}

/// Decides when a check begins, and what it takes.
struct Scheduler {
    sources: Vec<RegisteredSource>,
    /// The number of running checks of each lane, indexed by `Lane as usize`.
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
        self.sources.retain(|registered| registered.source.strong_count() > 0);
        self.sources.push(RegisteredSource { lane, source });
    }

    /// Begins a check if one may run now. The lane with fewer running checks goes first, and the peers on a tie.
    fn begin(&mut self) -> Option<Check> {
        let mut lanes = [Lane::Peers, Lane::Clients];
        lanes.sort_by_key(|lane| self.running[*lane as usize]);
        for lane in lanes {
            if !self.may_begin(lane) {
                continue;
            }
            let works = self.take(lane, CHECK_LOAD);
            if !works.is_empty() {
                self.running[lane as usize] += 1;
                return Some(Check { lane, works });
            }
        }
        None
    }

    /// Ends a check, and begins the next one on its thread.
    ///
    /// If the next check is one of clients, it is filled up with batches of peers, because signatures are cheaper to
    /// verify together. That delays the answers to the clients, so a check that finds a free core at once, through
    /// [`CheckQueue::wake`], is not filled up.
    fn begin_after(&mut self, ended: Lane) -> Option<Check> {
        let running = &mut self.running[ended as usize];
        *running = running.checked_sub(1).expect("only a running check ends");
        let mut check = self.begin()?;
        if check.lane == Lane::Clients {
            let load: usize = check.works.iter().map(|work| load_of(&work.texts)).sum();
            // The last request may have taken the load past the limit.
            let room = CHECK_LOAD.saturating_sub(load);
            // Batches come first, because votes wait for them.
            let mut works = self.take(Lane::Peers, room);
            works.append(&mut check.works);
            check.works = works;
        }
        Some(check)
    }

    fn may_begin(&self, lane: Lane) -> bool {
        if self.running[lane as usize] == 0 {
            return true;
        }
        let is_core_free = self.running.iter().sum::<usize>() < self.cores;
        match lane {
            Lane::Clients => is_core_free,
            Lane::Peers => is_core_free && self.waiting_load(lane) >= WORTH_A_THREAD,
        }
    }

    fn waiting_load(&self, lane: Lane) -> usize {
        self.live_sources(lane).iter().map(|source| source.load()).sum()
    }

    /// Takes work from every source of a lane. Each source may fill the whole `room`, so a lane with several sources
    /// can exceed it.
    fn take(&self, lane: Lane, room: usize) -> Vec<Work> {
        let mut works = Vec::new();
        for source in &self.live_sources(lane) {
            works.extend(source.take(room));
        }
        works
    }

    fn live_sources(&self, lane: Lane) -> Vec<Arc<dyn WorkSource>> {
        let in_lane = self.sources.iter().filter(|registered| registered.lane == lane);
        in_lane.filter_map(|registered| registered.source.upgrade()).collect()
    }
}
