//! Measures the connections to the other validators, and the path that batches take.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use cairn_api_types::status::PeerConnection;
use cairn_ledger::validator_set::ValidatorSet;
use cairn_mesh::{Peer, PeerTraffic};
use cairn_telemetry::metrics::{Metrics, advance_to};

use super::recent::Recent;

/// The period of the rates of a connection.
const RATES_OVER: Duration = Duration::from_secs(10);

/// The period of the share of batches that came directly.
const BATCHES_OVER: Duration = Duration::from_secs(60);

/// The recent traffic of one epoch. Times count from any fixed moment.
pub(super) struct Traffic {
    set: Arc<ValidatorSet>,
    metrics: Arc<Metrics>,
    /// Bytes sent and received.
    bytes: BTreeMap<Peer, Recent>,
    /// Batches that came directly, and through the log.
    batches: Recent,
}

impl Traffic {
    pub(super) fn new(set: Arc<ValidatorSet>, metrics: Arc<Metrics>) -> Self {
        Self { set, metrics, bytes: BTreeMap::new(), batches: Recent::over(BATCHES_OVER) }
    }

    /// The connections to the connected validators by name. It updates their metrics too. Guests are left
    /// out, which bounds the labels.
    pub(super) fn connections(
        &mut self,
        now: Duration,
        connected: &BTreeMap<Peer, PeerTraffic>,
    ) -> BTreeMap<String, PeerConnection> {
        let metrics = &self.metrics;
        let mut connections = BTreeMap::new();
        for (peer, validator) in (0..).zip(self.set.validators()) {
            let label = &[&validator.name];
            let traffic = connected.get(&peer);
            match traffic.and_then(|traffic| traffic.round_trip) {
                Some(time) => {
                    metrics.peer_round_trip.with_label_values(label).set(time.as_secs_f64())
                }
                // The error says that the series is absent already.
                None => drop(metrics.peer_round_trip.remove_label_values(label)),
            }
            let Some(&PeerTraffic { round_trip, bytes_sent, bytes_received }) = traffic else {
                continue;
            };
            advance_to(&metrics.peer_sent_bytes.with_label_values(label), bytes_sent);
            advance_to(&metrics.peer_received_bytes.with_label_values(label), bytes_received);
            let bytes = self.bytes.entry(peer).or_insert_with(|| Recent::over(RATES_OVER));
            bytes.record(now, [bytes_sent, bytes_received]);
            let [sent_bytes_per_second, received_bytes_per_second] = bytes.rates();
            let round_trip_us = round_trip.and_then(|time| time.as_micros().try_into().ok());
            let connection =
                PeerConnection { round_trip_us, sent_bytes_per_second, received_bytes_per_second };
            connections.insert(validator.name.clone(), connection);
        }
        connections
    }

    /// The share of the recent batches in blocks that the log had not ordered; `None` without batches.
    pub(super) fn direct_batches_percent(&mut self, now: Duration) -> Option<u8> {
        let count = |path| self.metrics.batches.with_label_values(&[path]).get();
        self.batches.record(now, ["direct", "log"].map(count));
        self.batches.percent()
    }
}

#[cfg(test)]
mod tests {
    use cairn_telemetry::metrics::Format;

    use super::*;
    use crate::status::quorum::tests::set;

    #[test]
    fn connected_validators_have_a_connection_and_a_round_trip() {
        let metrics = Arc::new(Metrics::new());
        let mut traffic = Traffic::new(set(&[1; 3]), Arc::clone(&metrics));
        let round_trip = Some(Duration::from_millis(30));
        let of = |bytes_sent| PeerTraffic { round_trip, bytes_sent, bytes_received: 7 };
        let series = || -> Vec<String> {
            let page = metrics.page(Format::Text);
            page.lines().filter(|it| it.starts_with("cairn_peer_")).map(str::to_owned).collect()
        };
        traffic.connections(Duration::ZERO, &[(1, of(100))].into());
        // The index 3 is a guest's.
        let connections =
            traffic.connections(Duration::from_secs(2), &[(1, of(500)), (3, of(9))].into());
        let connection = PeerConnection {
            round_trip_us: Some(30_000),
            sent_bytes_per_second: 200,
            received_bytes_per_second: 0,
        };
        assert_eq!(connections, [("b".to_owned(), connection)].into());
        let received = r#"cairn_peer_received_bytes_total{validator="b"} 7"#;
        let sent = r#"cairn_peer_sent_bytes_total{validator="b"} 500"#;
        assert_eq!(
            series(),
            [received, r#"cairn_peer_round_trip_seconds{validator="b"} 0.03"#, sent]
        );
        assert!(traffic.connections(Duration::from_secs(3), &BTreeMap::new()).is_empty());
        assert_eq!(series(), [received, sent], "a disconnected peer has no round trip");
    }

    #[test]
    fn the_share_is_that_of_the_direct_batches() {
        let metrics = Arc::new(Metrics::new());
        let mut traffic = Traffic::new(set(&[1]), Arc::clone(&metrics));
        assert_eq!(traffic.direct_batches_percent(Duration::ZERO), None);
        metrics.batches.with_label_values(&["direct"]).inc_by(1);
        metrics.batches.with_label_values(&["log"]).inc_by(9);
        assert_eq!(traffic.direct_batches_percent(Duration::from_secs(1)), Some(10));
    }
}
