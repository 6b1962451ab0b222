//! Detects jumps of the wall clock, by comparing it with a clock that nobody can set and that counts sleep.
//!
//! The *origin* is the Unix time at which that clock was zero. It changes only when the wall clock is set.

/// The origin may move by this much. A time service makes such steps, and voters allow twice as much.
const TOLERANCE_MS: i64 = 5000;

/// A new origin is accepted after this time at the earliest. So many small steps count as one jump.
const LASTING_MS: i64 = 10 * 60 * 1000;

/// Both clocks at one moment.
#[derive(Clone, Copy, Debug)]
pub(super) struct Reading {
    pub(super) unix_ms: i64,
    pub(super) uptime_ms: i64,
}

/// The accepted origin, and how long the wall clock has contradicted it.
#[derive(Debug)]
pub(super) struct JumpDetector {
    origin_ms: i64,
    direction: Direction,
    /// The uptime at the last change of `origin_ms` or `direction`.
    since_ms: i64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Direction {
    Back,
    WithinTolerance,
    Forward,
}

impl JumpDetector {
    /// The first reading is taken to be right.
    pub(super) fn new(first: Reading) -> Self {
        Self {
            origin_ms: first.unix_ms - first.uptime_ms,
            direction: Direction::WithinTolerance,
            since_ms: first.uptime_ms,
        }
    }

    /// How far the wall clock is ahead by a jump that is not accepted. It is negative after a jump back.
    pub(super) fn jump_ms(&mut self, reading: Reading) -> i64 {
        let moved_ms = reading.unix_ms - reading.uptime_ms - self.origin_ms;
        let direction = if moved_ms.abs() <= TOLERANCE_MS {
            Direction::WithinTolerance
        } else if moved_ms > 0 {
            Direction::Forward
        } else {
            Direction::Back
        };
        if direction != self.direction {
            self.direction = direction;
            self.since_ms = reading.uptime_ms;
        }
        if reading.uptime_ms - self.since_ms >= moved_ms.abs().max(LASTING_MS) {
            *self = Self::new(reading);
        }
        if self.direction == Direction::WithinTolerance { 0 } else { moved_ms }
    }

    /// Accepts a jump of this size.
    pub(super) fn accept(&mut self, jump_ms: i64) {
        self.origin_ms = self.origin_ms.saturating_add(jump_ms);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MINUTE: i64 = 60;
    const HOUR: i64 = 3600;
    const YEAR: i64 = 365 * 24 * HOUR;

    fn reading(uptime: i64, offset: i64) -> Reading {
        Reading { unix_ms: (1_700_000_000 + uptime + offset) * 1000, uptime_ms: uptime * 1000 }
    }

    /// The jump in seconds after the last of these uptimes and offsets of the wall clock.
    fn jump_after(readings: impl IntoIterator<Item = (i64, i64)>) -> i64 {
        let mut detector = JumpDetector::new(reading(0, 0));
        let jumps =
            readings.into_iter().map(|(uptime, offset)| detector.jump_ms(reading(uptime, offset)));
        jumps.fold(0, |_, last| last) / 1000
    }

    #[test]
    fn a_jump_counts_until_it_is_corrected_or_has_lasted() {
        #[rustfmt::skip]
        let table = [
            // uptimes and offsets, the jump after them
            (vec![(1, 4)],                                      0,    "a step of a time service"),
            (vec![(YEAR, 0)],                                   0,    "a long sleep"),
            (vec![(1, YEAR)],                                   YEAR, "a jump"),
            (vec![(YEAR, HOUR)],                                HOUR, "a jump during a long sleep"),
            (vec![(1, YEAR), (13, 0)],                          0,    "corrected"),
            (vec![(1, YEAR), (100 * HOUR, YEAR)],               YEAR, "a large jump lasts"),
            (vec![(1, 20), (9 * MINUTE, 20)],                   20,   "a small one, for a while"),
            (vec![(1, 20), (11 * MINUTE, 20)],                  0,    "a small one has lasted"),
            (vec![(1, HOUR), (HOUR + 1, HOUR)],                 0,    "it has lasted for its size"),
            (vec![(1, HOUR), (2, 0), (HOUR + 1, HOUR)],         HOUR, "a second jump begins anew"),
            (vec![(1, -YEAR)],                                  -YEAR, "back"),
            (vec![(1, -YEAR), (13, 0)],                         0,    "back, and corrected"),
            (vec![(1, -YEAR), (HOUR, -YEAR)],                   -YEAR, "a large jump back lasts"),
            (vec![(1, -HOUR), (2 * HOUR, -HOUR), (YEAR, 0)],    HOUR, "back for good, then a jump"),
        ];
        for (readings, jump, which) in table {
            assert_eq!(jump_after(readings), jump, "{which}");
        }
    }

    #[test]
    fn small_steps_add_up_unless_they_are_rare() {
        assert_eq!(jump_after((1..=1000).map(|step| (step, 2 * step))), 2000);
        assert!((1..100).all(|steps| jump_after((1..=steps).map(|step| (step * HOUR, step))) == 0));
    }

    #[test]
    fn an_accepted_jump_hides_no_further_one() {
        let mut detector = JumpDetector::new(reading(0, 0));
        let jump_ms = detector.jump_ms(reading(1, HOUR));
        detector.accept(jump_ms);
        assert_eq!(detector.jump_ms(reading(2, HOUR)), 0);
        assert_eq!(detector.jump_ms(reading(3, 2 * HOUR)), jump_ms);
    }
}
