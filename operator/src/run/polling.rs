//! How often the validators of a cluster are asked for their state, which no watch of Kubernetes shows.

use std::time::Duration;

/// Each cluster adds this to the interval, so that polling takes about 3 % of a core at most.
const PER_CLUSTER: Duration = Duration::from_millis(60);

/// The least interval of a cluster at rest. A `--look-interval` above its default stretches it.
const AT_REST_MIN: Duration = Duration::from_secs(2);
const LOOK_INTERVAL_PER_MIN: u32 = 15;

/// The interval of a cluster that is changing, or not ready.
const BUSY_MIN: Duration = Duration::from_secs(1);
const BUSY_MAX: Duration = Duration::from_secs(4);

/// The intervals between passes over each cluster.
#[derive(Clone, Copy, Debug)]
pub(super) struct Polling {
    pub(super) at_rest: Duration,
    pub(super) busy: Duration,
}

impl Polling {
    /// The intervals for an operator with this many clusters. Neither exceeds `longest`.
    pub(super) fn new(clusters: usize, longest: Duration) -> Self {
        let shared = PER_CLUSTER * u32::try_from(clusters).unwrap_or(u32::MAX);
        Self {
            at_rest: shared.max(AT_REST_MIN).max(longest / LOOK_INTERVAL_PER_MIN).min(longest),
            busy: shared.clamp(BUSY_MIN, BUSY_MAX).min(longest),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn intervals_grow_with_the_number_of_clusters_up_to_the_flag() {
        // Clusters, `--look-interval`, seconds at rest and while busy.
        let table =
            [(1, 30, 2, 1), (50, 30, 3, 3), (900, 30, 30, 4), (900, 5, 5, 4), (1, 600, 40, 1)];
        for (clusters, flag, at_rest, busy) in table {
            let polling = Polling::new(clusters, Duration::from_secs(flag));
            assert_eq!([polling.at_rest, polling.busy], [at_rest, busy].map(Duration::from_secs));
        }
    }
}
