//! Independent reads for a service that follows the chain. They do not use the [pool](crate::pool), where they would
//! delay a commit.

use std::{panic::resume_unwind, thread, time::Duration};

use cairn_base::clock::Stopwatch;

/// A read that takes longer waits for a disk or a network.
const SLOW_READ: Duration = Duration::from_micros(50);
/// The time that reads may lose before further threads are worth starting.
const PATIENCE: Duration = Duration::from_millis(2);
const THREADS_MAX: usize = 32;

/// Calls `read` for each item, and returns the results in their order. Quick reads stay on this thread. Once they prove
/// slow, the others are divided among threads, which have the name and the priority of this one.
pub fn read_together<T: Sync, R: Send>(items: &[T], read: impl Fn(&T) -> R + Sync) -> Vec<R> {
    let mut results = Vec::with_capacity(items.len());
    let watch = Stopwatch::start();
    let mut deadline = PATIENCE;
    for item in items {
        results.push(read(item));
        // Quick reads earn only a limited credit, so that they do not hide the slow ones after them.
        let elapsed = watch.elapsed();
        deadline = (deadline + SLOW_READ).min(elapsed + PATIENCE);
        if elapsed > deadline {
            break;
        }
    }
    let rest = &items[results.len()..];
    if rest.is_empty() {
        return results;
    }
    let read_share = |share: &[T]| share.iter().map(&read).collect::<Vec<R>>();
    let name = thread::current().name().unwrap_or_default().to_owned();
    thread::scope(|scope| {
        let mut shares = Vec::new();
        for share in rest.chunks(rest.len().div_ceil(THREADS_MAX)) {
            let builder = thread::Builder::new().name(name.clone());
            shares.push((share, builder.spawn_scoped(scope, move || read_share(share))));
        }
        for (share, started) in shares {
            results.extend(match started {
                Ok(thread) => thread.join().unwrap_or_else(|panic| resume_unwind(panic)),
                Err(_) => read_share(share),
            });
        }
    });
    results
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use super::*;

    #[test]
    fn slow_reads_are_divided_among_threads_and_keep_their_order() {
        let items: Vec<u32> = (0..100).collect();
        let results = read_together(&items, |item| {
            thread::sleep(Duration::from_millis(1));
            (*item, thread::current().id())
        });
        let (order, threads): (Vec<_>, HashSet<_>) = results.into_iter().unzip();
        assert_eq!(order, items);
        assert!(threads.len() > THREADS_MAX / 2, "{}", threads.len());
    }
}
