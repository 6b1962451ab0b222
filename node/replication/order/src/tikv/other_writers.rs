//! Finds validators that write another log, because they have their own TiKV or prefix.
//!
//! A writer sends hints only while it holds its lease. So hints that go on while another validator renews the
//! lease of this log are about another log.

use std::{collections::BTreeMap, time::Duration};

use cairn_mesh::Peer;
use tokio::time::Instant;

/// For so many leases the hints have to go on. Those of a former writer of this log end within one.
const LEASES_MIN: u32 = 3;

/// Hints of one validator, without a pause as long as a lease.
#[derive(Clone, Copy, Debug)]
struct Hints {
    first: Instant,
    last: Instant,
}

/// The recent hints of validators that do not hold the lease.
#[derive(Debug)]
pub(super) struct OtherWriters {
    lease: Duration,
    hints: BTreeMap<Peer, Hints>,
}

impl OtherWriters {
    pub(super) fn new(lease: Duration) -> Self {
        Self { lease, hints: BTreeMap::new() }
    }

    /// Records a hint. `writer` is the validator that renews the lease of this log, if one is known to.
    pub(super) fn record(&mut self, from: Peer, writer: Option<Peer>, now: Instant) {
        let before = self.hints.remove(&from).filter(|it| self.is_recent(it, now));
        if writer.is_some_and(|writer| writer != from) {
            let first = before.map_or(now, |it| it.first);
            self.hints.insert(from, Hints { first, last: now });
        }
    }

    /// The validators that write another log, by their own word.
    pub(super) fn at(&self, now: Instant) -> Vec<Peer> {
        let has_lasted = |hints: &Hints| hints.last - hints.first >= self.lease * LEASES_MIN;
        let others = self.hints.iter().filter(|(_, it)| self.is_recent(it, now) && has_lasted(it));
        others.map(|(peer, _)| *peer).collect()
    }

    fn is_recent(&self, hints: &Hints, now: Instant) -> bool {
        now - hints.last < self.lease
    }
}
