//! The queue of clusters to reconcile. Each cluster is in it at most once, and is never reconciled
//! twice at the same time. After failures it waits with exponential backoff.

use std::{
    collections::{BTreeSet, HashMap},
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use cairn_base::backoff::Backoff;
use tokio::{sync::Notify, time::Instant};

use crate::{clock, names::ClusterName};

/// The result of a pass.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PassResult {
    /// Nothing had to be written: reconcile again after this time.
    Settled(Duration),
    /// Nothing has changed since the last pass: reconcile again after this time.
    Unchanged(Duration),
    /// Something was written: reconcile again soon.
    Written,
    /// The cluster was deleted, or needs nothing until it changes.
    Gone,
    /// It failed: retry with exponential backoff.
    Failed {
        /// The first wait.
        first: Duration,
        /// The longest.
        most: Duration,
        /// Whether something was written before it failed. The backoff then starts again.
        progress: bool,
    },
}

/// The wait after a pass that wrote something.
const WRITE_WAIT: Duration = Duration::from_millis(50);
/// The longest wait after many such passes in a row: a spec that is never reached must not keep the
/// API server busy.
const WRITE_WAIT_MAX: Duration = Duration::from_secs(15);
/// This many passes in a row may write before the waits grow.
const WRITES_WITHOUT_BACKOFF: u32 = 20;

#[derive(Debug, Default)]
struct QueueEntry {
    due: Option<Instant>,
    /// When the running pass began.
    running: Option<Instant>,
    /// Whether the cluster changed while the pass ran.
    again: bool,
    failures: u32,
    writes: u32,
    /// The earliest start of the next pass, even if the cluster changes: its own writes change it.
    earliest: Option<Instant>,
}

#[derive(Debug, Default)]
struct QueueState {
    entries: HashMap<ClusterName, QueueEntry>,
    due: BTreeSet<(Instant, ClusterName)>,
}

/// The queue.
#[derive(Debug, Default)]
pub(crate) struct Queue {
    state: Mutex<QueueState>,
    notify: Notify,
}

impl Queue {
    fn lock(&self) -> MutexGuard<'_, QueueState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Makes a cluster due. If a pass over it is running, another one follows.
    pub(crate) fn wake(&self, name: ClusterName) {
        let mut state = self.lock();
        let entry = state.entries.entry(name.clone()).or_default();
        if entry.running.is_some() {
            entry.again = true;
        } else {
            state.schedule(name, Duration::ZERO);
        }
        drop(state);
        self.notify.notify_one();
    }

    /// Makes several clusters due.
    pub(crate) fn wake_all(&self, names: impl IntoIterator<Item = ClusterName>) {
        names.into_iter().for_each(|name| self.wake(name));
    }

    /// Waits until a cluster is due, and takes it. [`Queue::finish`] must follow.
    pub(crate) async fn next(&self) -> ClusterName {
        loop {
            let wait = match self.lock().take() {
                Ok(name) => {
                    // Another cluster may be due as well, and each notification wakes only one
                    // worker.
                    self.notify.notify_one();
                    return name;
                }
                Err(wait) => wait,
            };
            tokio::select! {
                () = self.notify.notified() => {}
                () = sleep_until(wait) => {}
            }
        }
    }

    /// Ends a pass, and schedules the next one.
    pub(crate) fn finish(&self, name: ClusterName, pass: PassResult) {
        let mut state = self.lock();
        let Some(entry) = state.entries.get_mut(&name) else { return };
        entry.running = None;
        let again = std::mem::take(&mut entry.again);
        entry.failures = match pass {
            PassResult::Failed { progress: true, .. } => 1,
            PassResult::Failed { .. } => entry.failures.saturating_add(1),
            _ => 0,
        };
        entry.writes = if pass == PassResult::Written { entry.writes.saturating_add(1) } else { 0 };
        let wait = match pass {
            PassResult::Settled(wait) | PassResult::Unchanged(wait) => Some(clock::jittered(wait)),
            PassResult::Written => {
                let excess = entry.writes.saturating_sub(WRITES_WITHOUT_BACKOFF);
                Some(Backoff::new(WRITE_WAIT, WRITE_WAIT_MAX).after_failures(excess + 1))
            }
            PassResult::Gone => None,
            PassResult::Failed { first, most, .. } => {
                Some(clock::jittered(Backoff::new(first, most).after_failures(entry.failures)))
            }
        };
        let slowed = entry.writes > WRITES_WITHOUT_BACKOFF;
        entry.earliest = wait.filter(|_| slowed).map(|wait| Instant::now() + wait);
        match (wait, again) {
            (Some(_), true) if !matches!(pass, PassResult::Failed { .. } | PassResult::Written) => {
                state.schedule(name, Duration::ZERO);
            }
            (None, true) => state.schedule(name, Duration::ZERO),
            (Some(wait), _) => state.schedule(name, wait),
            (None, false) => {
                state.entries.remove(&name);
            }
        }
        drop(state);
        self.notify.notify_one();
    }

    /// The number of due clusters, and the duration so far of the oldest running pass.
    pub(crate) fn load(&self) -> (usize, Duration) {
        let state = self.lock();
        let now = Instant::now();
        let due = state.due.iter().take_while(|(due, _)| *due <= now).count();
        let oldest = state.entries.values().filter_map(|entry| entry.running).min();
        (due, oldest.map_or(Duration::ZERO, |since| now.saturating_duration_since(since)))
    }

    /// Removes everything, after the workers have ended.
    pub(crate) fn reset(&self) {
        *self.lock() = QueueState::default();
    }
}

impl QueueState {
    fn schedule(&mut self, name: ClusterName, wait: Duration) {
        let entry = self.entries.entry(name.clone()).or_default();
        let due = Instant::now() + wait;
        let due = entry.earliest.map_or(due, |earliest| due.max(earliest));
        if let Some(before) = entry.due.replace(due) {
            // A change can only make it due earlier.
            let due = due.min(before);
            entry.due = Some(due);
            self.due.remove(&(before, name.clone()));
            self.due.insert((due, name));
        } else {
            self.due.insert((due, name));
        }
    }

    /// Takes a due cluster. Otherwise returns when the next one is due.
    fn take(&mut self) -> Result<ClusterName, Option<Instant>> {
        let Some((due, name)) = self.due.first().cloned() else { return Err(None) };
        if due > Instant::now() {
            return Err(Some(due));
        }
        self.due.pop_first();
        let entry = self.entries.entry(name.clone()).or_default();
        entry.due = None;
        entry.running = Some(Instant::now());
        Ok(name)
    }
}

async fn sleep_until(instant: Option<Instant>) {
    match instant {
        Some(instant) => tokio::time::sleep_until(instant).await,
        None => std::future::pending().await,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn name(name: &str) -> ClusterName {
        ClusterName { namespace: "test".into(), name: name.into() }
    }

    async fn waited(queue: &Queue) -> (ClusterName, Duration) {
        let begun = Instant::now();
        (queue.next().await, begun.elapsed())
    }

    #[tokio::test(start_paused = true)]
    async fn a_change_during_a_pass_causes_another_pass() {
        let queue = Queue::default();
        queue.wake(name("a"));
        queue.wake(name("a"));
        assert_eq!(queue.next().await, name("a"));
        queue.wake(name("a"));
        let next = tokio::time::timeout(Duration::from_secs(60), queue.next()).await;
        assert!(next.is_err(), "no two passes at the same time");
        queue.finish(name("a"), PassResult::Settled(Duration::from_secs(15)));
        let (_, wait) = waited(&queue).await;
        assert_eq!(wait, Duration::ZERO);
        queue.finish(name("a"), PassResult::Settled(Duration::from_secs(15)));
        let (_, wait) = waited(&queue).await;
        assert!(wait >= Duration::from_secs(12), "{wait:?}");
    }

    #[tokio::test(start_paused = true)]
    async fn the_backoff_grows_until_a_pass_succeeds() {
        let queue = Queue::default();
        let failed = PassResult::Failed {
            first: Duration::from_secs(1),
            most: Duration::from_secs(30),
            progress: false,
        };
        queue.wake(name("a"));
        queue.next().await;
        let mut waits = vec![];
        for _ in 0..8 {
            queue.wake(name("a"));
            queue.finish(name("a"), failed);
            waits.push(waited(&queue).await.1.as_secs_f64());
        }
        assert!(
            waits[0] >= 0.8 && waits[0] <= 1.3,
            "woken while it ran changes nothing: {waits:?}"
        );
        assert!(waits[3] >= 6.4 && waits[3] <= 9.7, "{waits:?}");
        assert!(waits[7] >= 24.0 && waits[7] <= 36.1, "{waits:?}");
        queue.finish(name("a"), PassResult::Settled(Duration::from_secs(1)));
        queue.next().await;
        queue.finish(name("a"), failed);
        assert!(waited(&queue).await.1 <= Duration::from_millis(1300));
    }

    #[tokio::test(start_paused = true)]
    async fn many_writing_passes_in_a_row_are_slowed_down() {
        let queue = Queue::default();
        queue.wake(name("a"));
        queue.next().await;
        let mut waits = vec![];
        for _ in 0..40 {
            queue.finish(name("a"), PassResult::Written);
            queue.wake(name("a"));
            waits.push(waited(&queue).await.1);
        }
        assert!(waits[..20].iter().all(Duration::is_zero), "{waits:?}");
        assert_eq!(waits[39].as_secs(), WRITE_WAIT_MAX.as_secs());
    }
}
