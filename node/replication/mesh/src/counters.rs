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

use parking_lot::Mutex;

use super::Peer;
use cairn_base::clock::Stopwatch;

/// The same warning is logged again after this long.
const REPEAT_AFTER: Duration = Duration::from_secs(60);

/// Most different warnings in that time.
const WARNINGS_MAX: usize = 64;

/// Counts since the start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counters {
    /// Connections with a hello from a member of this chain.
    pub connects: u64,
    /// How many of them ended.
    pub disconnects: u64,
    /// Handshakes with a key that the genesis record does not name.
    pub unauthenticated: u64,
    /// Handshakes that failed otherwise: no TLS, a timeout, or a closed connection.
    pub handshakes_failed: u64,
    /// Hellos with another chain, another version, or an index that is not the key's.
    pub hellos_refused: u64,
    /// Connections closed because of a malformed frame.
    pub frames_malformed: u64,
    /// Messages that were not sent because the queue was full.
    pub dropped: u64,
    /// Requests of peers that were declined because too many were being answered.
    pub overloaded: u64,
    /// Frames sent.
    pub frames_sent: u64,
    /// Frames received.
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

/// The running counts.
#[derive(Debug)]
pub(super) struct Tally {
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
    logged: Mutex<(Stopwatch, BTreeSet<(&'static str, String)>)>,
}

impl Tally {
    pub(super) fn new() -> Self {
        let zero = || AtomicU64::new(0);
        Self {
            connects: zero(),
            disconnects: zero(),
            unauthenticated: zero(),
            handshakes_failed: zero(),
            hellos_refused: zero(),
            frames_malformed: zero(),
            dropped: zero(),
            overloaded: zero(),
            frames_sent: zero(),
            frames_received: zero(),
            bytes: Mutex::default(),
            logged: Mutex::new((Stopwatch::start(), BTreeSet::new())),
        }
    }

    pub(super) fn bytes_of(&self, peer: Peer) -> Arc<PeerBytes> {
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
            bytes_sent: bytes.values().map(|it| it.sent.load(Relaxed)).sum(),
            bytes_received: bytes.values().map(|it| it.received.load(Relaxed)).sum(),
        }
    }

    /// A peer authenticated with a key that is not expected.
    pub(super) fn unauthenticated(&self, fingerprint: &str, why: &str) {
        self.unauthenticated.fetch_add(1, Relaxed);
        self.warn_limited("PEER_UNAUTHENTICATED", fingerprint, why);
    }

    /// Logs a warning, or a debug line when the same one was logged within a minute. `code` is stable; `subject`
    /// is a validator, an address or a key.
    pub(super) fn warn_limited(&self, code: &'static str, subject: &str, detail: &str) {
        if self.is_new(code, subject) {
            tracing::warn!(target: "cairn_node::mesh::counters", code, subject, why = detail, "an error in the mesh");
        } else {
            tracing::debug!(target: "cairn_node::mesh::counters", code, subject, why = detail, "an error in the mesh");
        }
    }

    fn is_new(&self, code: &'static str, subject: &str) -> bool {
        let mut logged = self.logged.lock();
        if logged.0.elapsed() >= REPEAT_AFTER {
            *logged = (Stopwatch::start(), BTreeSet::new());
        }
        logged.1.len() < WARNINGS_MAX && logged.1.insert((code, subject.to_owned()))
    }
}

/// Adds one.
pub(super) fn count(counter: &AtomicU64) {
    counter.fetch_add(1, Relaxed);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn warnings_are_limited_for_each_cause_and_subject_and_in_number() {
        let tally = Tally::new();
        assert!(tally.is_new("A", "alice"));
        assert!(!tally.is_new("A", "alice"), "twice");
        assert!(tally.is_new("A", "bob") && tally.is_new("B", "alice"));
        let logged = (0..1000).filter(|n| tally.is_new("A", &n.to_string())).count();
        assert_eq!(logged, WARNINGS_MAX - 3);
    }
}
