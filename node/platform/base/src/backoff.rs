//! Exponential back-off: the pauses between the attempts of an operation that keeps failing.
//!
//! It only computes durations. The caller sleeps, because each caller is woken early by other events.

use std::{ops::Range, time::Duration};

use crate::clock;

/// A series of pauses, each twice as long as the one before, up to a maximum.
#[derive(Clone, Debug)]
pub struct Backoff {
    first: Duration,
    max: Duration,
    /// The number of pauses since the last reset.
    taken: u32,
}

impl Backoff {
    /// A series that begins with `first`, and never exceeds `max`.
    pub const fn new(first: Duration, max: Duration) -> Self {
        Self { first, max, taken: 0 }
    }

    /// The same in milliseconds.
    pub const fn from_millis(first: u64, max: u64) -> Self {
        Self::new(Duration::from_millis(first), Duration::from_millis(max))
    }

    /// The longest pause.
    pub const fn max(&self) -> Duration {
        self.max
    }

    /// The pause after so many failures in a row, for a caller that counts them itself. It is at least the first pause.
    pub fn after_failures(&self, failures: u32) -> Duration {
        self.first.saturating_mul(2_u32.saturating_pow(failures.saturating_sub(1))).min(self.max)
    }

    /// Counts a failure, and returns the pause that follows it.
    pub fn next_pause(&mut self) -> Duration {
        self.taken = self.taken.saturating_add(1);
        self.after_failures(self.taken)
    }

    /// Begins the series again, after a success.
    pub fn reset(&mut self) {
        self.taken = 0;
    }
}

/// Multiplies a pause by a random factor, so that callers that failed together do not retry together.
pub fn jitter(pause: Duration, factors: Range<f64>) -> Duration {
    let fraction = f64::from(u32::from_le_bytes(clock::random())) / f64::from(u32::MAX);
    pause.mul_f64(factors.start + (factors.end - factors.start) * fraction)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_double_up_to_the_maximum_and_begin_again_after_a_reset() {
        let mut backoff = Backoff::from_millis(50, 300);
        assert_eq!([(); 5].map(|()| backoff.next_pause().as_millis()), [50, 100, 200, 300, 300]);
        backoff.reset();
        assert_eq!(backoff.next_pause().as_millis(), 50);
        let pauses = [0, 1, 2, 33, u32::MAX].map(|it| backoff.after_failures(it).as_millis());
        assert_eq!(pauses, [50, 50, 100, 300, 300]);
    }

    #[test]
    fn jitter_spreads_pauses_over_its_range() {
        let mut pauses = [(); 500].map(|()| jitter(Duration::from_secs(1), 0.5..1.5).as_millis());
        pauses.sort_unstable();
        assert!((500..750).contains(&pauses[0]) && (1250..=1500).contains(&pauses[499]));
    }
}
