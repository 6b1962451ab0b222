//! The round trips to the peers, as the requests for their reports measure them.
//!
//! They lengthen the timeouts of the votes for validators that are far apart, and show the direct path which
//! connections are slow.

use std::{collections::BTreeMap, time::Duration};

use cairn_ledger::{ids::Peer, quorum::is_quorum};

/// A longer round trip counts as this. It is a queue or an outage, and not a distance.
const ROUND_TRIP_MAX: Duration = Duration::from_secs(1);

/// The last round trip to each peer.
#[derive(Clone, Debug, Default)]
pub struct RoundTrips {
    /// The voting power of each validator.
    powers: Vec<u64>,
    measured: BTreeMap<Peer, Duration>,
}

impl RoundTrips {
    pub(super) fn new(powers: Vec<u64>, me: Option<Peer>) -> Self {
        let mut measured = BTreeMap::new();
        if let Some(me) = me {
            measured.insert(me, Duration::ZERO);
        }
        Self { powers, measured }
    }

    pub(super) fn record(&mut self, peer: Peer, round_trip: Duration) {
        if usize::from(peer) < self.powers.len() {
            self.measured.insert(peer, round_trip.min(ROUND_TRIP_MAX));
        }
    }

    /// The round trip to a validator, if it was measured.
    pub fn to(&self, peer: Peer) -> Option<Duration> {
        self.measured.get(&peer).copied()
    }

    /// The time within which a quorum answers; zero while too few were measured. Once all correct validators are
    /// measured, faulty ones cannot make it longer than the longest round trip to a correct validator.
    pub fn to_quorum(&self) -> Duration {
        let mut nearest_first: Vec<_> =
            self.measured.iter().map(|(peer, round_trip)| (*round_trip, *peer)).collect();
        nearest_first.sort_unstable();
        let total_power = self.powers.iter().sum();
        let mut power = 0;
        for (round_trip, peer) in nearest_first {
            power += self.powers[usize::from(peer)];
            if is_quorum(power, total_power) {
                return round_trip;
            }
        }
        Duration::ZERO
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_slow_peer_does_not_set_the_round_trip() {
        let mut trips = RoundTrips::new(vec![1; 4], Some(0));
        let ms = Duration::from_millis;
        trips.record(1, ms(38));
        trips.record(9, ms(1));
        assert_eq!(trips.to_quorum(), ms(0), "a guest is no part of a quorum");
        trips.record(2, ms(9000));
        assert_eq!(trips.to_quorum(), ROUND_TRIP_MAX);
        trips.record(3, ms(118));
        assert_eq!(trips.to_quorum(), ms(118));
    }
}
