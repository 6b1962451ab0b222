//! Reads files slowly, so that checking all of them for ever does not slow other work down.

use std::{cell::Cell, thread, time::Duration};

use crate::clock::Stopwatch;

/// The most that is read in a second. A checksum over so much takes a percent of a core.
const BYTES_PER_SECOND: f64 = 16.0 * 1024.0 * 1024.0;
/// Shorter pauses are saved up, because waking up costs more than reading some more.
const PAUSE_MIN: Duration = Duration::from_millis(250);

/// Pauses this thread while it goes on, and returns whether it does.
/// [`unpark`](thread::Thread::unpark) makes it look again.
pub fn pause(time: Duration, goes_on: impl Fn() -> bool) -> bool {
    let watch = Stopwatch::start();
    loop {
        if !goes_on() {
            return false;
        }
        let left = time.saturating_sub(watch.elapsed());
        if left.is_zero() {
            return true;
        }
        thread::park_timeout(left);
    }
}

/// Spreads the reading of files over a period.
pub struct Pace<'a> {
    seconds_per_byte: f64,
    /// Seconds to pause for what was read since the last pause.
    due: Cell<f64>,
    wait: &'a dyn Fn(Duration) -> bool,
}

impl<'a> Pace<'a> {
    /// Takes the whole period for so many bytes, or longer if that would be too fast. `wait` pauses,
    /// and returns whether to continue.
    pub fn over(period: Duration, bytes: u64, wait: &'a dyn Fn(Duration) -> bool) -> Self {
        let seconds_per_byte = period.as_secs_f64() / bytes.max(1) as f64;
        let seconds_per_byte = seconds_per_byte.max(1.0 / BYTES_PER_SECOND);
        Self { seconds_per_byte, due: Cell::default(), wait }
    }

    /// Reads without pauses.
    pub fn at_once() -> Self {
        Self { seconds_per_byte: 0.0, due: Cell::default(), wait: &|_| true }
    }

    /// Pauses after this many bytes were read, if it is time. Returns whether to continue.
    pub fn has_read(&self, bytes: u64) -> bool {
        let due = self.due.get() + bytes as f64 * self.seconds_per_byte;
        if due < PAUSE_MIN.as_secs_f64() {
            self.due.set(due);
            return true;
        }
        self.due.set(0.0);
        (self.wait)(Duration::from_secs_f64(due))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pass_takes_its_period_and_never_reads_too_fast() {
        // Seconds, MiB, and the seconds that all pauses take.
        for (period, mib, expected) in [(100, 10, 100.0), (1, 160, 10.0), (0, 1600, 100.0)] {
            let waited = Cell::new(0.0);
            let wait = |time: Duration| {
                assert!(time >= PAUSE_MIN);
                waited.set(waited.get() + time.as_secs_f64());
                true
            };
            let pace = Pace::over(Duration::from_secs(period), mib << 20, &wait);
            (0..mib * 64).for_each(|_| assert!(pace.has_read(16 << 10)));
            let waited: f64 = waited.get();
            assert!((waited - expected).abs() < 0.5, "{period} s, {mib} MiB: {waited} s");
        }
    }
}
