//! Decides when the [rows are sorted](super::sorted_rows) for chunks, and how long they are kept.
//!
//! The first request for a chunk of a large index begins a pass, on a thread of its own. With little room on the disk, a
//! pass covers a *window* of the partitions. The windows follow a cycle through the requested partitions, so no peer can
//! keep another from its turn. A *sweep* is a series of passes whose windows ascend. The sorter rests between two
//! sweeps, so whatever peers ask, it works for at most a third of the time.

use std::{
    collections::BTreeMap,
    ops::RangeInclusive,
    sync::{Arc, atomic::Ordering::Relaxed},
    thread::{self, JoinHandle},
    time::Duration,
};

use cairn_base::{clock::Stopwatch, files::Space};
use cairn_ledger::ids::Height;

use super::{ChunkRows, scratch::Scratch, sorted_rows::SortedRows};
use crate::{
    IdRange, StoreError,
    chunk::PARTITIONS,
    files::BUILD_RESERVE_BYTES,
    index::{Index, IndexDirectory, Limits, entry::Family},
    snapshot_not_ready,
    threads::{Monitor, lower_priority},
};

/// The rest after a sweep is so many times as long as its passes, and likewise after a chunk that ran out of time.
const REST_FACTOR: u32 = 2;
/// The least rest after a pass that has failed.
const RETRY_AFTER: Duration = Duration::from_secs(60);
/// How often the thread looks whether the sorted rows are idle, or the disk is short.
const PAUSE: Duration = Duration::from_secs(1);
/// The fewest partitions of a window, which bounds the passes of a sweep.
const WINDOW_MIN: u64 = 16;
/// A joining node asks for several ranges at once, so a window begins so many partitions before the requested one.
const WINDOW_OVERLAP: u8 = 4;
/// The rows are sorted again for a later snapshot when they have grown by this fraction.
const GROWTH_DIVISOR: u64 = 16;

/// Limits that tests reduce.
#[derive(Clone, Copy, Debug)]
pub(in crate::index) struct SortLimits {
    /// The memory for records. An index with fewer bytes of rows is not sorted.
    pub(in crate::index) memory_bytes: usize,
    /// The size of a read, if memory allows it.
    pub(in crate::index) read_bytes: usize,
    /// The size of the pieces of a scratch file.
    pub(in crate::index) piece_bytes: usize,
    /// So many scratch files are merged at a time.
    pub(in crate::index) files_together: usize,
    /// The most disk space for a pass, if the disk has that much to spare.
    pub(in crate::index) disk_bytes: u64,
    /// Until the rows are sorted, a chunk may read them at random for so long. Two such answers in turn must fit into
    /// the timeout of a request.
    pub(in crate::index) unsorted_time: Duration,
    /// A partition counts as wanted, and sorted rows as in use, for so long after a request.
    pub(in crate::index) request_time: Duration,
    /// Sorted rows that are in use are not replaced before they are so old.
    pub(in crate::index) hold_time: Duration,
    /// Sorted rows are removed after so long without a request.
    pub(in crate::index) idle_time: Duration,
}

impl From<Limits> for SortLimits {
    /// The sizes follow that of the memtable. By default they are 64 MiB, 8 MiB and 256 KiB.
    fn from(Limits { flush_weight, .. }: Limits) -> Self {
        Self {
            memory_bytes: flush_weight.saturating_mul(256),
            read_bytes: flush_weight.saturating_mul(32),
            piece_bytes: flush_weight,
            files_together: 64,
            disk_bytes: u64::MAX,
            unsorted_time: Duration::from_secs(8),
            request_time: Duration::from_secs(60),
            hold_time: Duration::from_secs(1800),
            idle_time: Duration::from_secs(600),
        }
    }
}

/// Where a chunk gets its rows.
enum Source {
    Sorted(Arc<SortedRows>),
    /// The index, because it is small, or cannot be sorted.
    Index,
    /// The index, if that is quick enough, until a pass has ended.
    Pending,
}

/// The last pass that has ended.
#[derive(Debug)]
struct LastPass {
    ended: Stopwatch,
    /// The duration of all passes of its sweep.
    sweep_time: Duration,
    /// The end of its window; `None` if it has failed.
    last_partition: Option<u8>,
}

impl LastPass {
    fn is_rest_over(&self) -> bool {
        let least = if self.last_partition.is_some() { Duration::ZERO } else { RETRY_AFTER };
        self.ended.elapsed() >= least.max(self.sweep_time * REST_FACTOR)
    }
}

#[derive(Debug, Default)]
struct State {
    sorted: Option<Arc<SortedRows>>,
    /// The time since `sorted` was made or used.
    idle: Option<Stopwatch>,
    is_sorting: bool,
    /// The time since a chunk ran out of time. Constant attempts would only slow the pass.
    timed_out: Option<Stopwatch>,
    /// The partitions that wait for a pass, with the time since their last request.
    wanted: BTreeMap<u8, Stopwatch>,
    last_pass: Option<LastPass>,
    /// The thread of the latest pass.
    thread: Option<JoinHandle<()>>,
}

/// Serves the chunks of a store.
#[derive(Debug)]
pub(in crate::index) struct Sorter {
    scratch: Arc<Scratch>,
    state: Arc<Monitor<State>>,
}

impl Sorter {
    pub(in crate::index) fn new(directory: &IndexDirectory, limits: SortLimits) -> Self {
        let scratch = Scratch {
            path: directory.path.join("sorting"),
            limits,
            is_cancelled: false.into(),
            #[cfg(test)]
            reads: Default::default(),
        };
        Self { scratch: Arc::new(scratch), state: Arc::default() }
    }

    /// See [`crate::Snapshots::chunk`].
    pub(in crate::index) fn chunk(
        &self,
        index: &Arc<Index>,
        height: Height,
        range: IdRange,
        bytes_max: usize,
    ) -> Result<Option<Vec<u8>>, StoreError> {
        index.check_snapshot_height(height)?;
        let mut chunk = ChunkRows::new(height, range, bytes_max);
        match self.source(index, height, range) {
            Source::Index => index.add_rows(&mut chunk, &|| Ok(()))?,
            Source::Pending => {
                let started = Stopwatch::start();
                index.add_rows(&mut chunk, &|| self.check_time(&started))?;
            }
            Source::Sorted(sorted) => {
                index.add_later_rows(&mut chunk, Family::Spenders, &sorted)?;
                if let Err(error) = sorted.add_to(&mut chunk, &self.scratch) {
                    // The error of a scratch file must not count as damage of the index.
                    self.state.update(|state| state.fail(&error));
                    return index.chunk(height, range, bytes_max);
                }
                index.add_later_rows(&mut chunk, Family::Transactions, &sorted)?;
            }
        }
        Ok(chunk.encode())
    }

    /// Waits a moment if a chunk is pending. Returns whether it was.
    pub(in crate::index) fn wait_if_pending(
        &self,
        index: &Arc<Index>,
        height: Height,
        range: IdRange,
    ) -> bool {
        let is_pending = index.check_snapshot_height(height).is_ok()
            && matches!(self.source(index, height, range), Source::Pending);
        if is_pending {
            self.state.wait_for(&mut self.state.lock(), PAUSE / 10);
        }
        is_pending
    }

    /// Ends a pass, and begins no other. Chunks then come from the index.
    pub(in crate::index) fn cancel(&self) {
        self.state.update(|_| self.scratch.is_cancelled.store(true, Relaxed));
    }

    fn check_time(&self, started: &Stopwatch) -> Result<(), StoreError> {
        let limit = self.scratch.limits.unsorted_time;
        let rest = limit.saturating_mul(REST_FACTOR);
        let mut state = self.state.lock();
        if state.timed_out.as_ref().is_some_and(|since| since.elapsed() < rest) {
            return Err(snapshot_not_ready());
        }
        if started.elapsed() >= limit {
            state.timed_out = Some(Stopwatch::start());
            return Err(snapshot_not_ready());
        }
        Ok(())
    }

    /// Chooses the source of a chunk, and begins a pass if one is due.
    fn source(&self, index: &Arc<Index>, height: Height, range: IdRange) -> Source {
        let row_bytes = index.row_bytes();
        if row_bytes < self.scratch.limits.memory_bytes as u64 {
            return Source::Index;
        }
        let partition = range.partition();
        let scratch_bytes = SortedRows::scratch_bytes(index);
        let mut state = self.state.lock();
        if self.scratch.is_cancelled.load(Relaxed) {
            return Source::Index;
        }
        let usable = state
            .sorted
            .clone()
            .filter(|sorted| sorted.salt == index.salt && sorted.partitions.contains(&partition));
        let is_recent = usable.as_ref().is_some_and(|sorted| {
            sorted.heights.contains(&height)
                || row_bytes.saturating_sub(sorted.end) <= sorted.end / GROWTH_DIVISOR
        });
        let limits = &self.scratch.limits;
        state.wanted.retain(|_, requested| requested.elapsed() < limits.request_time);
        if !is_recent {
            state.wanted.insert(partition, Stopwatch::start());
        }
        if state.is_sorting {
            return Source::Pending;
        }
        let next = state.next_wanted().filter(|_| !is_recent);
        let window = next.and_then(|next| self.window(&state, scratch_bytes, next));
        if let (Some(next), Some(window)) = (next, &window)
            && !state.is_held(index, limits)
            && let Some(sweep_time) = state.sweep_time_before(next)
        {
            return self.begin_pass(&mut state, index, window.clone(), sweep_time);
        }
        let has_failed = state.last_pass.as_ref().is_some_and(|last| last.last_partition.is_none());
        match usable {
            Some(sorted) => {
                state.idle = Some(Stopwatch::start());
                Source::Sorted(sorted)
            }
            None if window.is_some() && !has_failed => Source::Pending,
            None => Source::Index,
        }
    }

    /// The partitions for the next pass; `None` if the disk has too little room. Half of the room is left for new blocks
    /// and for merges.
    fn window(&self, state: &State, bytes: u64, partition: u8) -> Option<RangeInclusive<u8>> {
        let free = Space::at(&self.scratch.path.with_file_name("")).map_or(0, |space| space.free);
        let freed = state.sorted.as_ref().map_or(0, |sorted| sorted.file.bytes());
        let room = free.saturating_add(freed).saturating_sub(BUILD_RESERVE_BYTES) / 2;
        let count = room.min(self.scratch.limits.disk_bytes) / bytes.div_ceil(PARTITIONS as u64);
        let first = partition.saturating_sub(WINDOW_OVERLAP);
        match u8::try_from(count) {
            _ if count < WINDOW_MIN => None,
            Ok(count) => Some(first..=first.saturating_add(count - 1)),
            Err(_) => Some(0..=u8::MAX),
        }
    }

    fn begin_pass(
        &self,
        state: &mut State,
        index: &Arc<Index>,
        window: RangeInclusive<u8>,
        sweep_time: Duration,
    ) -> Source {
        // The thread of the last pass closes the file.
        state.sorted = None;
        self.state.wake();
        let pass = Pass { scratch: Arc::clone(&self.scratch), state: Arc::clone(&self.state) };
        let index = Arc::clone(index);
        let run = move || pass.run(index, window, sweep_time);
        match thread::Builder::new().name("snapshot".to_owned()).spawn(run) {
            Ok(thread) => {
                state.thread = Some(thread);
                state.is_sorting = true;
                Source::Pending
            }
            Err(error) => {
                state.fail(&error);
                Source::Index
            }
        }
    }
}

impl Drop for Sorter {
    fn drop(&mut self) {
        self.cancel();
        let thread = self.state.lock().thread.take();
        if let Some(thread) = thread {
            // A panic of the thread was already printed.
            let _ = thread.join();
        }
    }
}

impl State {
    /// The first wanted partition after the last window, or else the first of all.
    fn next_wanted(&self) -> Option<u8> {
        let last = self.last_pass.as_ref().and_then(|last| last.last_partition);
        let later = self.wanted.keys().find(|partition| Some(**partition) > last);
        later.or_else(|| self.wanted.keys().next()).copied()
    }

    /// Whether the sorted rows are in use, and too new to be replaced.
    fn is_held(&self, index: &Index, limits: &SortLimits) -> bool {
        self.sorted.as_ref().is_some_and(|sorted| sorted.salt == index.salt)
            && self.idle.as_ref().is_some_and(|idle| idle.elapsed() < limits.request_time)
            && self.last_pass.as_ref().is_some_and(|last| last.ended.elapsed() < limits.hold_time)
    }

    /// The time that the sweep has taken before a pass for this partition; `None` if no such pass may begin yet.
    fn sweep_time_before(&self, partition: u8) -> Option<Duration> {
        match &self.last_pass {
            Some(last) if !last.is_rest_over() => {
                (partition > last.last_partition?).then_some(last.sweep_time)
            }
            _ => Some(Duration::ZERO),
        }
    }

    fn fail(&mut self, error: &dyn std::error::Error) {
        tracing::warn!(target: "cairn_node::store::index", %error, "the rows for a snapshot could not be sorted: reads them at random");
        self.sorted = None;
        let sweep_time = self.last_pass.as_ref().map_or(Duration::ZERO, |last| last.sweep_time);
        self.last_pass =
            Some(LastPass { ended: Stopwatch::start(), sweep_time, last_partition: None });
    }
}

/// The thread that sorts the rows, and later removes them.
struct Pass {
    scratch: Arc<Scratch>,
    state: Arc<Monitor<State>>,
}

impl Pass {
    fn run(&self, index: Arc<Index>, window: RangeInclusive<u8>, sweep_time: Duration) {
        lower_priority();
        let percent = window.len() * 100 / PARTITIONS;
        tracing::info!(target: "cairn_node::store::index", percent, "sorts the rows for a snapshot");
        let started = Stopwatch::start();
        let last_partition = Some(*window.end());
        let sorted = SortedRows::sort(&index, window.clone(), &self.scratch).map(Arc::new);
        drop(index);
        let sweep_time = sweep_time + started.elapsed();
        self.state.update(|state| {
            state.is_sorting = false;
            state.wanted.retain(|partition, _| !window.contains(partition));
            state.idle = Some(Stopwatch::start());
            state.last_pass =
                Some(LastPass { ended: Stopwatch::start(), sweep_time, last_partition });
            match &sorted {
                Ok(sorted) => state.sorted = Some(Arc::clone(sorted)),
                Err(_) if self.scratch.is_cancelled.load(Relaxed) => {}
                Err(error) => state.fail(error),
            }
        });
        if let Ok(sorted) = sorted {
            tracing::info!(target: "cairn_node::store::index", seconds = started.seconds(), "the rows for a snapshot are sorted");
            self.keep(&sorted);
        }
    }

    /// Returns when the sorted rows are no longer in use. Idle ones stay until another pass may begin.
    fn keep(&self, sorted: &Arc<SortedRows>) {
        let idle_time = self.scratch.limits.idle_time;
        let mut state = self.state.lock();
        while state.sorted.as_ref().is_some_and(|current| Arc::ptr_eq(current, sorted)) {
            let is_idle = state.idle.as_ref().is_some_and(|idle| idle.elapsed() >= idle_time)
                && state.last_pass.as_ref().is_some_and(LastPass::is_rest_over);
            let is_cancelled = self.scratch.is_cancelled.load(Relaxed);
            if is_idle || is_cancelled || self.scratch.check_room(0).is_err() {
                state.sorted = None;
            } else {
                self.state.wait_for(&mut state, PAUSE.min(idle_time));
            }
        }
    }
}

#[cfg(test)]
impl Sorter {
    /// The number of reads of rows and scratch files in order, and their bytes.
    pub(in crate::index) fn reads(&self) -> (u64, u64) {
        *self.scratch.reads.lock()
    }

    /// The partitions and the file of the sorted rows.
    pub(in crate::index) fn sorted(&self) -> Option<(RangeInclusive<u8>, std::fs::File)> {
        let sorted = self.state.lock().sorted.clone()?;
        Some((sorted.partitions.clone(), sorted.file.file.try_clone().unwrap()))
    }

    /// Waits until the thread has ended by itself.
    pub(in crate::index) fn join(&self) {
        let thread = self.state.lock().thread.take();
        thread.unwrap().join().unwrap();
    }

    /// Waits until no pass runs.
    pub(in crate::index) fn wait_for_pass(&self) {
        let mut state = self.state.lock();
        while state.is_sorting {
            self.state.wait_for(&mut state, PAUSE);
        }
    }

    /// Makes the passes so far count as this long.
    pub(in crate::index) fn set_sweep_time(&self, time: Duration) {
        self.state.lock().last_pass.as_mut().unwrap().sweep_time = time;
    }
}
