//! A pool of threads, one for each core up to a limit, all named `block`. They hash, encode and look up for the thread
//! that executes and commits. Work is counted in *items*, usually transactions, and is divided into shares of [`SHARE`]
//! items.
//!
//! Work of at most one [`SHARE`] stays on the calling thread, because waking another costs more. The work
//! is the same code in both places, and its result does not depend on the place. It must take no lock of a store:
//! callers hold those while they wait.

use std::{
    num::NonZero,
    panic::{AssertUnwindSafe, catch_unwind, resume_unwind},
    sync::{Arc, LazyLock, OnceLock},
    thread,
};

use cairn_ledger::cores::{Cores, OneCore, SHARE};
use parking_lot::Mutex;
use rayon::{ThreadPool, ThreadPoolBuilder, prelude::*};

/// The most threads. A block has too few shares to keep more of them busy.
const THREADS_MAX: usize = 16;

/// `None` on one core, and if the system has no further threads.
static THREADS: LazyLock<Option<ThreadPool>> = LazyLock::new(|| {
    let cores = thread::available_parallelism().map_or(1, NonZero::get).min(THREADS_MAX);
    if cores == 1 {
        return None;
    }
    ThreadPoolBuilder::new().num_threads(cores).thread_name(|_| "block".to_owned()).build().ok()
});

/// Starts the threads now, so that they do not inherit the low priority of a background thread.
pub(crate) fn start() {
    LazyLock::force(&THREADS);
}

fn threads_for(items: usize) -> Option<&'static ThreadPool> {
    if items > SHARE { THREADS.as_ref() } else { None }
}

/// The threads of the pool.
#[derive(Clone, Copy, Debug)]
pub struct AllCores;

impl Cores for AllCores {
    fn map<T: Sync, R: Send>(&self, items: &[T], work: impl Fn(usize, &[T]) -> R + Sync) -> Vec<R> {
        let Some(threads) = threads_for(items.len()) else { return OneCore.map(items, work) };
        let shares = items.par_chunks(SHARE).enumerate();
        threads.install(|| shares.map(|(number, share)| work(number * SHARE, share)).collect())
    }
}

/// Calls `work` with each part and its index. `items` is the size of the whole work.
pub(crate) fn map_parts<T: Send, R: Send>(
    items: usize,
    parts: impl Iterator<Item = T>,
    work: impl Fn(usize, T) -> R + Sync,
) -> Vec<R> {
    let Some(threads) = threads_for(items) else {
        return parts.enumerate().map(|(index, part)| work(index, part)).collect();
    };
    let parts: Vec<_> = parts.enumerate().collect();
    threads.install(|| parts.into_par_iter().map(|(index, part)| work(index, part)).collect())
}

/// Runs `here` on this thread, and meanwhile `beside`, which works on so many `items`. The results are in the order of
/// the arguments.
pub(crate) fn join<A: Send, B>(
    items: usize,
    beside: impl FnOnce() -> A + Send,
    here: impl FnOnce() -> B,
) -> (A, B) {
    let Some(threads) = threads_for(items) else { return (beside(), here()) };
    let mut result_beside = None;
    let result_here = threads.in_place_scope(|scope| {
        scope.spawn(|_| result_beside = Some(beside()));
        here()
    });
    (result_beside.expect("a scope waits for its work"), result_here)
}

/// Drops a value with so many `items` on a thread of the pool. A small one is dropped here.
pub fn free(items: usize, value: impl Send + 'static) {
    if let Some(threads) = threads_for(items) {
        threads.spawn(move || drop(value));
    }
}

/// Work whose result is needed later.
#[derive(Debug)]
pub struct Job<R>(Arc<OnceLock<JobResult<R>>>);

/// The result of a job, or its panic. A [`OnceLock`] only lends its value, so the waiting thread takes it from a mutex.
type JobResult<R> = Mutex<Option<thread::Result<R>>>;

impl<R: Send + 'static> Job<R> {
    /// Starts work on so many `items`.
    pub fn start(items: usize, work: impl FnOnce() -> R + Send + 'static) -> Self {
        let result = Arc::new(OnceLock::new());
        let job = Self(Arc::clone(&result));
        let run = move || {
            result.get_or_init(|| Mutex::new(Some(catch_unwind(AssertUnwindSafe(work)))));
        };
        match threads_for(items) {
            Some(threads) => threads.spawn(run),
            None => run(),
        }
        job
    }

    /// Waits for the result.
    ///
    /// # Panics
    /// When the work has panicked.
    pub fn wait(self) -> R {
        let result = self.0.wait().lock().take().expect("only this call takes the result");
        result.unwrap_or_else(|panic| resume_unwind(panic))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn results_are_those_of_one_core() {
        for length in [0, 1, SHARE, SHARE + 1, 9 * SHARE] {
            let items: Vec<_> = (0..length).collect();
            let work = |first, share: &[usize]| (first, share.to_vec());
            assert_eq!(AllCores.map(&items, work), OneCore.map(&items, work));
            assert_eq!(map_parts(length, items.iter(), |index, _| index), items);
            assert_eq!(join(length, || 1, || 2), (1, 2));
        }
    }

    #[test]
    #[should_panic(expected = "a bug")]
    fn the_panic_of_a_job_reaches_the_thread_that_waits() {
        Job::<()>::start(2 * SHARE, || panic!("a bug")).wait();
    }
}
