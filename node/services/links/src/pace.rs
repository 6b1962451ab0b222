//! Remembers the highest recent commit latency, and lets it fade slowly. Validators wait a multiple of it before they
//! take over from a carrier. The mempool's own figure resets within a second, so under load they would replace a
//! healthy carrier.

use std::time::Duration;

use cairn_base::clock::Stopwatch;

/// After an outage, a failed carrier must still be replaced soon.
pub(crate) const REMEMBERED_MAX: Duration = Duration::from_secs(3);

/// A latency is forgotten after so many times its length.
const FADING: u32 = 8;

/// The highest latency, and the time since then.
#[derive(Default)]
pub(crate) struct Pace(Option<(Duration, Stopwatch)>);

impl Pace {
    /// Takes the present latency, and returns it or a higher one that has not faded yet.
    pub(crate) fn note(&mut self, latency: Duration) -> Duration {
        let left = self.0.as_ref().map(|(peak, since)| faded(*peak, since.elapsed()));
        let left = left.unwrap_or_default();
        if latency > left {
            self.0 = Some((latency, Stopwatch::start()));
        }
        latency.max(left)
    }
}

fn faded(peak: Duration, age: Duration) -> Duration {
    peak.min(REMEMBERED_MAX).saturating_sub(age / FADING)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slow_commit_counts_for_a_while_and_an_outage_no_longer() {
        for (peak, age, left) in [(2, 0, 2), (2, 8, 1), (2, 16, 0), (600, 0, 3), (600, 24, 0)] {
            let [peak, age, left] = [peak, age, left].map(Duration::from_secs);
            assert_eq!(faded(peak, age), left);
        }
    }
}
