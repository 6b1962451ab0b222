//! The timers of a chain.

use std::{
    collections::{BTreeMap, HashMap},
    sync::Arc,
    time::Duration,
};

use super::Clock;
use cairn_consensus::machine::Timer;

/// The expiry of a timer, and a number that distinguishes timers with the same
/// expiry.
type Place = (Duration, u64);

/// The active timers and their clock.
pub(super) struct Timers {
    clock: Arc<dyn Clock>,
    running: BTreeMap<Place, Timer>,
    places: HashMap<Timer, Place>,
    made: u64,
}

impl Timers {
    pub(super) fn new(clock: Arc<dyn Clock>) -> Self {
        let (running, places) = Default::default();
        Self { clock, running, places, made: 0 }
    }

    /// The time of the monotonic clock.
    pub(super) fn now(&self) -> Duration {
        self.clock.now()
    }

    /// Starts a timer. It replaces an active one with the same identity.
    pub(super) fn schedule(&mut self, timer: Timer, after: Duration) {
        self.cancel(&timer);
        self.made += 1;
        let place = (self.now() + after, self.made);
        self.running.insert(place, timer);
        self.places.insert(timer, place);
    }

    pub(super) fn cancel(&mut self, timer: &Timer) {
        if let Some(place) = self.places.remove(timer) {
            self.running.remove(&place);
        }
    }

    /// Cancels the timers of rounds.
    pub(super) fn cancel_rounds(&mut self) {
        let rounds = self.places.extract_if(|timer, _| matches!(timer, Timer::Round { .. }));
        for (_, place) in rounds {
            self.running.remove(&place);
        }
    }

    /// Removes and returns the next expired timer.
    pub(super) fn take_expired(&mut self) -> Option<Timer> {
        let entry = self.running.first_entry()?;
        if entry.key().0 > self.clock.now() {
            return None;
        }
        let timer = entry.remove();
        self.places.remove(&timer);
        Some(timer)
    }

    /// The next expiry.
    pub(super) fn next(&self) -> Option<Duration> {
        self.running.first_key_value().map(|((at, _), _)| *at)
    }
}

#[cfg(test)]
mod tests {
    use cairn_base::clock::Stopwatch;
    use cairn_ledger::ids::Height;

    use super::*;
    use crate::shell::SystemClock;
    use cairn_consensus::machine::RoundStep;

    #[test]
    fn timers_run_out_in_order_and_an_equal_one_is_replaced() {
        let round = |round| Timer::Round { height: Height(1), round, step: RoundStep::Propose };
        let soon = Duration::ZERO;
        let never = Duration::from_secs(3600);
        let mut timers = Timers::new(Arc::new(SystemClock(Stopwatch::start())));
        timers.schedule(round(0), soon);
        timers.schedule(Timer::Status, soon);
        timers.schedule(round(1), soon);
        timers.schedule(round(0), never);
        assert_eq!(timers.take_expired(), Some(Timer::Status));
        timers.cancel(&round(1));
        assert_eq!(timers.take_expired(), None);
        assert!(timers.next().is_some());
        timers.schedule(Timer::Status, never);
        timers.cancel_rounds();
        timers.cancel(&Timer::Status);
        assert_eq!(timers.next(), None);
    }
}
