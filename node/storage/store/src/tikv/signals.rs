//! How the threads of the store wait for each other, and learn that it ends.

use std::time::Duration;

use cairn_base::clock::Stopwatch;
use cairn_ledger::ids::Height;
use parking_lot::{Condvar, MutexGuard};

use crate::{StoreError, threads::Monitor};

/// The number of attempts and the interval while TiKV is unreachable.
const TRIES: usize = 40;
const PAUSE: Duration = Duration::from_millis(250);

/// Requests to the background threads, and their state.
#[derive(Debug, Default)]
pub(super) struct Work {
    /// Write the rows of all blocks, then end.
    pub(super) stopping: bool,
    /// Do not wait for TiKV.
    pub(super) closing: bool,
    /// End immediately.
    pub(super) abandoned: bool,
    /// Why no more rows are written.
    pub(super) error: Option<String>,
    /// A damaged block was found, so the scrub begins immediately.
    pub(super) suspicious: bool,
    /// The interval between scrubs, if it is not the usual one.
    pub(super) scrub_every: Option<Duration>,
    /// A thread waits for the rows of all blocks up to this height.
    pub(super) awaited: Height,
}

impl Work {
    /// Whether threads that may stop early must end.
    pub(super) fn ends(&self) -> bool {
        self.stopping || self.closing || self.abandoned
    }
}

/// The requests, with two signals, so that a commit does not wake a thread that pauses.
#[derive(Debug, Default)]
pub(super) struct Signals {
    pub(super) work: Monitor<Work>,
    /// Signals the end of the store, or a reason to scrub.
    ending: Condvar,
}

impl Signals {
    /// Changes the requests, and wakes all threads, including those that pause.
    pub(super) fn request(&self, change: impl FnOnce(&mut Work)) {
        self.work.update(change);
        self.ending.notify_all();
    }

    /// Begins a scrub early.
    pub(super) fn request_scrub(&self) {
        self.work.lock().suspicious = true;
        self.ending.notify_all();
    }

    /// Waits for some time, or until the next request.
    pub(super) fn pause(&self, work: &mut MutexGuard<'_, Work>, time: Duration) {
        self.ending.wait_for(work, time);
    }

    /// Waits. Returns whether to continue.
    pub(super) fn wait(&self, time: Duration) -> bool {
        let mut work = self.work.lock();
        if !work.ends() {
            self.pause(&mut work, time);
        }
        !work.ends()
    }

    /// Waits for the next scrub, or a reason to begin early. Returns whether to continue.
    pub(super) fn wait_to_scrub(&self, usual_interval: Duration) -> bool {
        let (watch, mut work) = (Stopwatch::start(), self.work.lock());
        while !work.ends() && !work.suspicious {
            let every = work.scrub_every.unwrap_or(usual_interval);
            let left = every.saturating_sub(watch.elapsed());
            if left.is_zero() {
                break;
            }
            self.pause(&mut work, left);
        }
        work.suspicious = false;
        !work.ends()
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
