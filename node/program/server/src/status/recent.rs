//! How much two counters have grown lately. Pure.

use std::{collections::VecDeque, time::Duration};

/// The least time between two samples, so that the status changes at most this often.
const SAMPLE_EVERY: Duration = Duration::from_secs(1);

/// Samples of two counters that only grow, over a period.
#[derive(Debug)]
pub(super) struct Recent {
    period: Duration,
    samples: VecDeque<Sample>,
}

#[derive(Debug)]
struct Sample {
    time: Duration,
    totals: [u64; 2],
}

impl Recent {
    pub(super) fn over(period: Duration) -> Self {
        Self { period, samples: VecDeque::new() }
    }

    /// Records the totals at a time, and forgets the samples before the period.
    pub(super) fn record(&mut self, now: Duration, totals: [u64; 2]) {
        if self.samples.back().is_none_or(|last| now >= last.time + SAMPLE_EVERY) {
            self.samples.push_back(Sample { time: now, totals });
            self.samples.retain(|sample| sample.time + self.period >= now);
        }
    }

    /// The increase of each counter per second.
    pub(super) fn rates(&self) -> [u64; 2] {
        let ms = u64::try_from(self.sampled_time().as_millis()).unwrap_or(u64::MAX);
        self.increases().map(|increase| increase.saturating_mul(1000).checked_div(ms).unwrap_or(0))
    }

    /// The first counter's share of both increases, in percent; `None` if neither has grown.
    pub(super) fn percent(&self) -> Option<u8> {
        let [first, second] = self.increases();
        let all = first + second;
        u8::try_from((100 * first + all / 2).checked_div(all)?).ok()
    }

    /// The time between the oldest and the newest sample.
    fn sampled_time(&self) -> Duration {
        match (self.samples.front(), self.samples.back()) {
            (Some(oldest), Some(newest)) => newest.time.saturating_sub(oldest.time),
            _ => Duration::ZERO,
        }
    }

    /// The increase of each counter between the oldest and the newest sample.
    fn increases(&self) -> [u64; 2] {
        let (Some(oldest), Some(newest)) = (self.samples.front(), self.samples.back()) else {
            return [0, 0];
        };
        [0, 1].map(|counter| newest.totals[counter].saturating_sub(oldest.totals[counter]))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_period_counts() {
        let mut recent = Recent::over(Duration::from_secs(10));
        #[rustfmt::skip]
        let table = [
            // ms,  totals,       rates,     percent
            (0,      [500, 500],  [0, 0],    None,      "earlier counts are not recent"),
            (900,    [900, 900],  [0, 0],    None,      "too soon for a sample"),
            (2000,   [700, 1100], [100, 300], Some(25), "two samples"),
            (10_000, [700, 1100], [20, 60],  Some(25),  "the whole period"),
            (12_000, [800, 1100], [10, 0],   Some(100), "the first increase has left the period"),
            (22_000, [800, 1100], [0, 0],    None,      "idle"),
        ];
        for (ms, totals, rates, percent, why) in table {
            recent.record(Duration::from_millis(ms), totals);
            assert_eq!((recent.rates(), recent.percent()), (rates, percent), "{why}");
        }
    }
}
