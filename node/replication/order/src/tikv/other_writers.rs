//! Finds validators that write another log, because they have their own TiKV or prefix.
//!
//! A writer sends hints only while it holds its lease. So hints that go on while another validator renews the
//! lease of this log are about another log.
//!
//! A *hint* is the message in which a writer announces the end of its log.

use std::{collections::BTreeMap, time::Duration};

use cairn_mesh::Peer;
use tokio::time::Instant;

/// The hints must go on for this many durations of a lease. A former writer of this log stops within one.
const LEASES_MIN: u32 = 3;

/// Hints of one validator, without a pause as long as a lease.
#[derive(Clone, Copy, Debug)]
struct HintStreak {
    first: Instant,
    last: Instant,
}

/// The recent hints of validators that do not hold the lease.
#[derive(Debug)]
pub(super) struct OtherWriters {
    /// How long a lease lasts without a renewal.
    lease: Duration,
    hints: BTreeMap<Peer, HintStreak>,
}

impl OtherWriters {
    pub(super) fn new(lease: Duration) -> Self {
        Self { lease, hints: BTreeMap::new() }
    }

    /// Records a hint. `writer` is the validator that renews the lease of this log, if it is known. The sender's streak
    /// ends unless that is another validator.
    pub(super) fn record(&mut self, from: Peer, writer: Option<Peer>, now: Instant) {
        let streak = self.hints.remove(&from).filter(|streak| self.is_recent(streak, now));
        if writer.is_some_and(|writer| writer != from) {
            let first = streak.map_or(now, |streak| streak.first);
            self.hints.insert(from, HintStreak { first, last: now });
        }
    }

    /// The validators that write another log, by their own word.
    pub(super) fn peers(&self, now: Instant) -> Vec<Peer> {
        let has_lasted =
            |streak: &HintStreak| streak.last - streak.first >= self.lease * LEASES_MIN;
        let others = self
            .hints
            .iter()
            .filter(|(_, streak)| self.is_recent(streak, now) && has_lasted(streak));
        others.map(|(peer, _)| *peer).collect()
    }

    fn is_recent(&self, streak: &HintStreak, now: Instant) -> bool {
        now - streak.last < self.lease
    }
}
