//! Distributes work over all cores while a store is opened or filled, when little else runs.

use std::{num::NonZero, thread};

/// Maps all items in parallel, with an equal share for each core. The results are in the order of
/// the items.
pub(super) fn on_all_cores<T: Sync, R: Send>(all: &[T], one: impl Fn(&T) -> R + Sync) -> Vec<R> {
    let workers = thread::available_parallelism().map_or(1, NonZero::get).min(8);
    let share = all.len().div_ceil(workers).max(1);
    thread::scope(|scope| {
        let one = &one;
        let running: Vec<_> = all
            .chunks(share)
            .map(|share| scope.spawn(move || share.iter().map(one).collect::<Vec<_>>()))
            .collect();
        let done = running.into_iter().flat_map(|worker| {
            worker.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
        });
        done.collect()
    })
}
