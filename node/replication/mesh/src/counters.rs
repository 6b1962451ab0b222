//! Counts of the mesh, and its warnings: one a minute for each cause and subject, so that no client can
//! fill a disk with log lines.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use cairn_base::clock::Stopwatch;
use parking_lot::Mutex;

use super::{Peer, credentials::KeyError};

const LOG_TARGET: &str = "cairn_node::mesh::counters";

/// A warning with the same code and subject is logged again after this long.
const REPEAT_AFTER: Duration = Duration::from_secs(60);

/// Most different warnings in one period of [`REPEAT_AFTER`].
const WARNINGS_MAX: usize = 64;

/// The events of all connections since the mesh started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counters {
    /// Connections with a hello from a member of this chain.
    pub connects: u64,
    /// How many of them ended.
    pub disconnects: u64,
    /// Handshakes with a key that may not connect, or whose delegation is invalid or has expired.
    pub unauthenticated: u64,
    /// Handshakes that failed otherwise: no TLS, a timeout, or a closed connection.
    pub handshakes_failed: u64,
    /// Hellos with a wrong tag, another chain, another version, or an index that is not the key's. It also counts
    /// invalid proofs of consensus keys.
    pub hellos_refused: u64,
    /// Connections closed because of a malformed frame.
    pub frames_malformed: u64,
    /// Frames that were not sent because the queue was full. It also counts one-way messages that were too large to
    /// send, or that arrived for a channel without a service.
    pub dropped: u64,
    /// Requests of peers that were declined because too many were being answered.
    pub overloaded: u64,
    /// Frames that were written to peers, including pings.
    pub frames_sent: u64,
    /// Frames that were read from peers, including pings.
    pub frames_received: u64,
    /// Bytes sent, before TLS.
    pub bytes_sent: u64,
    /// Bytes received, after TLS.
    pub bytes_received: u64,
}

/// The measurements of the connection to one peer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PeerTraffic {
    /// The last round trip, with the wait behind bytes that were already written. `None` before the first
    /// answer, and while the peer gives none.
    pub round_trip: Option<Duration>,
    /// Bytes sent to it since the start, before TLS.
    pub bytes_sent: u64,
    /// Bytes received from it since the start, after TLS.
    pub bytes_received: u64,
}

/// The running counts of all connections to one peer.
#[derive(Debug, Default)]
pub(super) struct PeerBytes {
    pub(super) sent: AtomicU64,
    pub(super) received: AtomicU64,
}

/// The atomics behind [`Counters`], which all tasks of a mesh share.
#[derive(Debug, Default)]
pub(super) struct LiveCounters {
    pub(super) connects: AtomicU64,
    pub(super) disconnects: AtomicU64,
    unauthenticated: AtomicU64,
    pub(super) handshakes_failed: AtomicU64,
    pub(super) hellos_refused: AtomicU64,
    pub(super) frames_malformed: AtomicU64,
    pub(super) dropped: AtomicU64,
    pub(super) overloaded: AtomicU64,
    pub(super) frames_sent: AtomicU64,
    pub(super) frames_received: AtomicU64,
    bytes: Mutex<BTreeMap<Peer, Arc<PeerBytes>>>,
    warnings: Mutex<RecentWarnings>,
}

/// The warnings of one period of [`REPEAT_AFTER`].
#[derive(Debug)]
struct RecentWarnings {
    period: Stopwatch,
    logged: BTreeSet<Warning>,
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Warning {
    code: &'static str,
    subject: String,
}

impl Default for RecentWarnings {
    fn default() -> Self {
        Self { period: Stopwatch::start(), logged: BTreeSet::new() }
    }
}

impl LiveCounters {
    pub(super) fn peer_bytes(&self, peer: Peer) -> Arc<PeerBytes> {
        Arc::clone(self.bytes.lock().entry(peer).or_default())
    }

    pub(super) fn read(&self) -> Counters {
        let bytes = self.bytes.lock();
        Counters {
            connects: self.connects.load(Relaxed),
            disconnects: self.disconnects.load(Relaxed),
            unauthenticated: self.unauthenticated.load(Relaxed),
            handshakes_failed: self.handshakes_failed.load(Relaxed),
            hellos_refused: self.hellos_refused.load(Relaxed),
            frames_malformed: self.frames_malformed.load(Relaxed),
            dropped: self.dropped.load(Relaxed),
            overloaded: self.overloaded.load(Relaxed),
            frames_sent: self.frames_sent.load(Relaxed),
            frames_received: self.frames_received.load(Relaxed),
            bytes_sent: bytes.values().map(|peer| peer.sent.load(Relaxed)).sum(),
            bytes_received: bytes.values().map(|peer| peer.received.load(Relaxed)).sum(),
        }
    }

    /// Counts and logs a handshake whose key was refused.
    pub(super) fn report_unauthenticated(&self, key: &str, error: KeyError) {
        increment(&self.unauthenticated);
        self.warn_limited("PEER_UNAUTHENTICATED", key, &error.to_string());
    }

    /// Logs a warning, or a debug line if the current period has the same warning already, or has too many. `code` is
    /// stable; `subject` is a validator, an address or a key.
    pub(super) fn warn_limited(&self, code: &'static str, subject: &str, why: &str) {
        if self.record_warning(code, subject) {
            tracing::warn!(target: LOG_TARGET, code, subject, why, "an error in the mesh");
        } else {
            tracing::debug!(target: LOG_TARGET, code, subject, why, "an error in the mesh");
        }
    }

    /// Returns false if this period has the warning already, or has too many.
    fn record_warning(&self, code: &'static str, subject: &str) -> bool {
        let mut warnings = self.warnings.lock();
        if warnings.period.elapsed() >= REPEAT_AFTER {
            *warnings = RecentWarnings::default();
        }
        if warnings.logged.len() >= WARNINGS_MAX {
            return false;
        }
        warnings.logged.insert(Warning { code, subject: subject.to_owned() })
    }
}

pub(super) fn increment(counter: &AtomicU64) {
    counter.fetch_add(1, Relaxed);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn warnings_are_limited_for_each_cause_and_subject_and_in_number() {
        let counters = LiveCounters::default();
        assert!(counters.record_warning("A", "alice"));
        assert!(!counters.record_warning("A", "alice"), "twice");
        assert!(counters.record_warning("A", "bob") && counters.record_warning("B", "alice"));
        let logged = (0..1000).filter(|n| counters.record_warning("A", &n.to_string())).count();
        assert_eq!(logged, WARNINGS_MAX - 3);
    }
}
