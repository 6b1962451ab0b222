//! Sums up the connections of the polled validators, by the validator at their other end.

use std::collections::BTreeMap;

use cairn_api_types::{NodeStatus, PeerConnection};
use serde::Serialize;

/// The connections from all polled validators to one validator, which need not be polled itself.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(super) struct PeerRow {
    pub(super) validator: String,
    pub(super) round_trip_min_seconds: Option<f64>,
    pub(super) round_trip_max_seconds: Option<f64>,
    /// Sent to it.
    pub(super) sent_bytes_per_second: u64,
    /// Received from it.
    pub(super) received_bytes_per_second: u64,
}

/// One row for each validator that a polled one is connected to, by name.
pub(super) fn peer_rows<'s>(statuses: impl Iterator<Item = &'s NodeStatus>) -> Vec<PeerRow> {
    // A validator that was polled at two addresses counts once.
    let polled: BTreeMap<_, _> = statuses.map(|it| (&it.validator, &it.links)).collect();
    let mut by_peer = BTreeMap::<&String, Vec<&PeerConnection>>::new();
    for (peer, connection) in polled.into_values().flatten() {
        by_peer.entry(peer).or_default().push(connection);
    }
    let row = |(validator, connections): (&String, Vec<&PeerConnection>)| {
        let round_trips = || connections.iter().filter_map(|connection| connection.round_trip());
        let sum = |of: fn(&&PeerConnection) -> u64| {
            connections.iter().map(of).fold(0, u64::saturating_add)
        };
        PeerRow {
            validator: validator.clone(),
            round_trip_min_seconds: round_trips().min().map(|it| it.as_secs_f64()),
            round_trip_max_seconds: round_trips().max().map(|it| it.as_secs_f64()),
            sent_bytes_per_second: sum(|connection| connection.sent_bytes_per_second),
            received_bytes_per_second: sum(|connection| connection.received_bytes_per_second),
        }
    };
    by_peer.into_iter().map(row).collect()
}
