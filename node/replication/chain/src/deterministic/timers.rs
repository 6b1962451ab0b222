//! The timers of a chain.
//!
//! The machine has no clock: it asks for a [`Timer`], and gets it back as an input when it expires. No task sleeps for
//! a timer. The caller of the chain waits until the next expiry, and the following turn takes the expired timers.

use std::{
    collections::{BTreeMap, HashMap},
    sync::Arc,
    time::Duration,
};

use cairn_consensus::machine::Timer;

use super::Clock;

/// Timers are ordered by these fields, so those with the same time expire in the order in which they were scheduled.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Expiry {
    time: Duration,
    sequence: u64,
}

/// The active timers and their clock. Both maps have the same timers.
pub(super) struct Timers {
    clock: Arc<dyn Clock>,
    by_expiry: BTreeMap<Expiry, Timer>,
    expiries: HashMap<Timer, Expiry>,
    last_sequence: u64,
}

impl Timers {
    pub(super) fn new(clock: Arc<dyn Clock>) -> Self {
        Self { clock, by_expiry: BTreeMap::new(), expiries: HashMap::new(), last_sequence: 0 }
    }

    /// The time of the monotonic clock.
    pub(super) fn now(&self) -> Duration {
        self.clock.now()
    }

    /// Starts a timer. It replaces an active one with the same identity.
    pub(super) fn schedule(&mut self, timer: Timer, after: Duration) {
        self.cancel(&timer);
        self.last_sequence += 1;
        let expiry = Expiry { time: self.now() + after, sequence: self.last_sequence };
        self.by_expiry.insert(expiry, timer);
        self.expiries.insert(timer, expiry);
    }

    pub(super) fn cancel(&mut self, timer: &Timer) {
        if let Some(expiry) = self.expiries.remove(timer) {
            self.by_expiry.remove(&expiry);
        }
    }

    /// Cancels every [`Timer::Round`].
    pub(super) fn cancel_rounds(&mut self) {
        let rounds = self.expiries.extract_if(|timer, _| matches!(timer, Timer::Round { .. }));
        for (_, expiry) in rounds {
            self.by_expiry.remove(&expiry);
        }
    }

    /// Removes and returns the next expired timer.
    pub(super) fn take_expired(&mut self) -> Option<Timer> {
        let entry = self.by_expiry.first_entry()?;
        if entry.key().time > self.clock.now() {
            return None;
        }
        let timer = entry.remove();
        self.expiries.remove(&timer);
        Some(timer)
    }

    pub(super) fn next_expiry(&self) -> Option<Duration> {
        self.by_expiry.first_key_value().map(|(expiry, _)| expiry.time)
    }
}

#[cfg(test)]
mod tests {
    use cairn_consensus::machine::RoundStep;
    use cairn_ledger::ids::Height;

    use super::*;

    #[derive(Debug)]
    struct StoppedClock;

    impl Clock for StoppedClock {
        fn now(&self) -> Duration {
            Duration::ZERO
        }

        fn unix_ms(&self) -> u64 {
            0
        }
    }

    #[test]
    fn timers_run_out_in_order_and_an_equal_one_is_replaced() {
        let round = |round| Timer::Round { height: Height(1), round, step: RoundStep::Propose };
        let soon = Duration::ZERO;
        let never = Duration::from_secs(3600);
        let mut timers = Timers::new(Arc::new(StoppedClock));
        timers.schedule(round(0), soon);
        timers.schedule(Timer::Status, soon);
        timers.schedule(round(1), soon);
        timers.schedule(round(0), never);
        assert_eq!(timers.take_expired(), Some(Timer::Status));
        timers.cancel(&round(1));
        assert_eq!(timers.take_expired(), None);
        assert!(timers.next_expiry().is_some());
        timers.schedule(Timer::Status, never);
        timers.cancel_rounds();
        timers.cancel(&Timer::Status);
        assert_eq!(timers.next_expiry(), None);
    }
}
