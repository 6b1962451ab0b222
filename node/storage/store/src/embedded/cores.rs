//! Distributes work over all cores while a store is opened, when little else runs.
//!
//! The items of that work are a few whole blocks. [`crate::pool`] is made for hundreds of transactions, and would leave
//! so few items to the calling thread.

use std::{num::NonZero, panic::resume_unwind, thread};

const THREADS_MAX: usize = 8;

/// Maps all items in parallel, in equal shares, on one thread for each core but at most [`THREADS_MAX`]. The results
/// are in the order of the items.
pub(super) fn map_on_all_cores<T: Sync, R: Send>(
    items: &[T],
    work: impl Fn(&T) -> R + Sync,
) -> Vec<R> {
    let threads = thread::available_parallelism().map_or(1, NonZero::get).min(THREADS_MAX);
    let share_length = items.len().div_ceil(threads).max(1);
    thread::scope(|scope| {
        let work = &work;
        let workers: Vec<_> = items
            .chunks(share_length)
            .map(|share| scope.spawn(move || share.iter().map(work).collect::<Vec<_>>()))
            .collect();
        let mut results = Vec::with_capacity(items.len());
        for worker in workers {
            results.extend(worker.join().unwrap_or_else(|panic| resume_unwind(panic)));
        }
        results
    })
}
