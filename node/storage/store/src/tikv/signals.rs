//! How the scrub and repeated calls pause, and learn that the store ends.

use std::time::Duration;

use cairn_base::clock::Stopwatch;

use crate::{StoreError, threads::Monitor};

/// The number of attempts and the interval while TiKV is unreachable.
const TRIES: usize = 40;
const PAUSE: Duration = Duration::from_millis(250);

/// Requests to the background threads, and their state.
#[derive(Debug, Default)]
pub(super) struct Work {
    /// The store is being stopped.
    pub(super) stopping: bool,
    /// Do not wait for TiKV.
    pub(super) closing: bool,
    /// End immediately.
    pub(super) abandoned: bool,
    /// A damaged block was found, so the scrub begins immediately.
    pub(super) suspicious: bool,
}

impl Work {
    /// Whether threads that may stop early must end.
    pub(super) fn ends(&self) -> bool {
        self.stopping || self.closing || self.abandoned
    }
}

/// The requests to the scrub.
#[derive(Debug, Default)]
pub(super) struct Signals {
    pub(super) work: Monitor<Work>,
}

impl Signals {
    /// Changes the requests, and wakes the threads that pause.
    pub(super) fn request(&self, change: impl FnOnce(&mut Work)) {
        self.work.update(change);
    }

    /// Waits. Returns whether to continue.
    pub(super) fn wait(&self, time: Duration) -> bool {
        let mut work = self.work.lock();
        if !work.ends() {
            self.work.wait_for(&mut work, time);
        }
        !work.ends()
    }

    /// Waits for the next scrub. Returns whether a damaged block has ended the wait; `None` if the store ends.
    pub(super) fn wait_to_scrub(&self, pause: Duration) -> Option<bool> {
        let (watch, mut work) = (Stopwatch::start(), self.work.lock());
        while !work.ends() && !work.suspicious {
            let left = pause.saturating_sub(watch.elapsed());
            if left.is_zero() {
                break;
            }
            self.work.wait_for(&mut work, left);
        }
        (!work.ends()).then(|| std::mem::take(&mut work.suspicious))
    }

    /// Repeats a step for a while if TiKV is unreachable.
    pub(super) fn retry<T>(
        &self,
        mut step: impl FnMut() -> Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        let mut tries = 1;
        loop {
            match step() {
                Err(StoreError::Unreachable(_)) if tries < TRIES && self.wait(PAUSE) => tries += 1,
                done => return done,
            }
        }
    }
}
