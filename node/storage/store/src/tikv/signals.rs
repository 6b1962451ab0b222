//! How the scrub and repeated calls pause, and learn that the store ends.

use std::time::Duration;

use cairn_base::clock::Stopwatch;

use crate::{StoreError, threads::Monitor};

/// The number of attempts of a call while TiKV is unreachable.
const ATTEMPTS_MAX: usize = 40;
const RETRY_PAUSE: Duration = Duration::from_millis(250);

/// What the store has asked of its threads.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Requests {
    /// The store stops in order. A scrub that a caller waits for goes on.
    pub(super) is_stopping: bool,
    /// The process ends, and nothing may wait for TiKV.
    pub(super) is_interrupted: bool,
    /// The store is being dropped, and waits for its threads.
    pub(super) is_dropped: bool,
    /// A read has found a damaged block, so a scrub begins immediately.
    pub(super) has_found_damage: bool,
}

impl Requests {
    /// Whether work in the background must end.
    pub(super) fn is_ending(self) -> bool {
        self.is_stopping || self.is_interrupted || self.is_dropped
    }
}

/// Why the wait for the next scrub has ended.
pub(super) enum Wakeup {
    Due,
    Damage,
    Ending,
}

#[derive(Debug, Default)]
pub(super) struct Signals {
    requests: Monitor<Requests>,
}

impl Signals {
    pub(super) fn requests(&self) -> Requests {
        *self.requests.lock()
    }

    /// Changes the requests, and wakes the threads that pause.
    pub(super) fn request(&self, change: impl FnOnce(&mut Requests)) {
        self.requests.update(change);
    }

    /// Pauses until the time is over or a request arrives. Returns whether to continue.
    pub(super) fn pause(&self, time: Duration) -> bool {
        let mut requests = self.requests.lock();
        if !requests.is_ending() {
            self.requests.wait_for(&mut requests, time);
        }
        !requests.is_ending()
    }

    /// Waits for `pause`, or until a read finds damage or the store ends. It consumes the report of damage.
    pub(super) fn wait_to_scrub(&self, pause: Duration) -> Wakeup {
        let stopwatch = Stopwatch::start();
        let mut requests = self.requests.lock();
        loop {
            if requests.is_ending() {
                return Wakeup::Ending;
            }
            if requests.has_found_damage {
                requests.has_found_damage = false;
                return Wakeup::Damage;
            }
            let remaining = pause.saturating_sub(stopwatch.elapsed());
            if remaining.is_zero() {
                return Wakeup::Due;
            }
            self.requests.wait_for(&mut requests, remaining);
        }
    }

    /// Repeats a call while TiKV is unreachable, with about 10 seconds of pauses in all. Once the store is ending, even
    /// in an orderly stop, it repeats nothing and returns the error.
    pub(super) fn retry<T>(
        &self,
        mut call: impl FnMut() -> Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        for _ in 1..ATTEMPTS_MAX {
            let result = call();
            let is_transient = matches!(result, Err(StoreError::Unreachable(_)));
            if !is_transient || !self.pause(RETRY_PAUSE) {
                return result;
            }
        }
        call()
    }
}
