//! Announces facts again whose blocks are pruned, or were certified by former validators.
//!
//! A request with the right to read causes this, so whatever a reader could cause without end has a rate.

use std::{collections::HashSet, sync::Arc};

use cairn_base::{
    backoff::Backoff,
    clock::{Stopwatch, steady_ms},
};
use cairn_ledger::{ids::Height, link::Notice};

use crate::{
    Linker,
    deliver::decided,
    index::{ANNOUNCEMENTS_KEPT, Topic},
};

/// The rate of the notices that are limited, and how many of them pass at once.
const NOTICES_PER_SECOND: f64 = 16.0;
const NOTICES_AT_ONCE: f64 = 4096.0;

/// The pauses between renewals.
const RENEWAL_BACKOFF: Backoff = Backoff::from_millis(10_000, 3_600_000);

/// So many open moves are announced to new validators. The index must remember each announcement.
const OPEN_MOVES_MAX: usize = ANNOUNCEMENTS_KEPT / 2;

/// A true fact that a request needs in a later block.
pub(crate) struct Restatement {
    pub(crate) notice: Notice,
    /// Its block, if only the height in the request excludes that.
    pub(crate) proven_at: Option<Height>,
}

impl Restatement {
    /// The others are bounded by the moves under way, the classes and the replaced keys.
    fn is_limited(&self) -> bool {
        self.proven_at.is_some()
            || matches!(&self.notice, Notice::Arrived(it) if it.until < steady_ms())
    }
}

#[derive(Default)]
pub(crate) struct Allowance {
    is_announcing: bool,
    used: f64,
    since: Option<Stopwatch>,
    /// Facts that blocks up to this one prove are announced again for any request.
    renewed_to: Height,
    renewed: Option<Stopwatch>,
    renewals: u32,
}

impl Allowance {
    /// The notices that may be announced now, each once. `tip` is the last block.
    fn grant(&mut self, mut facts: Vec<Restatement>, tip: Height) -> Vec<Notice> {
        let mut seen = HashSet::new();
        facts.retain(|it| {
            seen.insert(it.notice.encode())
                && it.proven_at.is_none_or(|height| self.renews(height, tip))
                && (!it.is_limited() || self.take())
        });
        facts.into_iter().map(|it| it.notice).collect()
    }

    /// A link that was elected with a checkpoint needs later blocks, and any reader can claim to have such a link.
    /// A renewal covers all blocks so far, so it serves every true link, whoever has caused it.
    fn renews(&mut self, height: Height, tip: Height) -> bool {
        if height > self.renewed_to
            && self
                .renewed
                .is_none_or(|it| it.elapsed() >= RENEWAL_BACKOFF.after_failures(self.renewals))
        {
            (self.renewed_to, self.renewed) = (tip, Some(Stopwatch::start()));
            self.renewals += 1;
        }
        height <= self.renewed_to
    }

    fn take(&mut self) -> bool {
        let seconds = self.since.replace(Stopwatch::start()).map_or(0.0, |it| it.seconds());
        self.used = (self.used - seconds * NOTICES_PER_SECOND).max(0.0);
        let is_allowed = self.used + 1.0 <= NOTICES_AT_ONCE;
        self.used += f64::from(is_allowed);
        is_allowed
    }
}

impl Linker {
    /// Announces the open moves again that were last stated before the present validators. A pruning validator with
    /// a new disk has no earlier block, and has changed them by its new key. So the moves outlive all disks.
    pub(crate) fn restate_open(self: &Arc<Self>) {
        let (changed, index) = (self.node.query.history().epoch().made, self.index.lock());
        let due =
            index.open.iter().take(OPEN_MOVES_MAX).filter(|(id, it)| {
                index.announced(Topic::Move(**id)).unwrap_or(it.height) <= changed
            });
        let notices = due.map(|(_, it)| Notice::Locked(it.record.clone()));
        let facts = notices.map(|notice| Restatement { notice, proven_at: None });
        let facts = facts.take(NOTICES_AT_ONCE as usize).collect();
        drop(index);
        self.restate(facts);
    }

    /// Does nothing while earlier announcements are pending. The request will be repeated.
    pub(crate) fn restate(self: &Arc<Self>, facts: Vec<Restatement>) {
        let mut allowance = self.allowance.lock();
        if facts.is_empty() || allowance.is_announcing || !self.can_write() {
            return;
        }
        let notices = allowance.grant(facts, self.node.query.height());
        let linker = Arc::clone(self);
        if notices.is_empty() {
            return;
        }
        allowance.is_announcing = true;
        tokio::spawn(async move {
            let announce = move |it: &Self| it.submit(it.key().author().announce(&notices));
            if let Ok(submitted) = linker.blocking(announce).await {
                decided(submitted).await;
                linker.scanned_now().await;
            }
            linker.allowance.lock().is_announcing = false;
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reader_gets_a_proven_fact_announced_once_in_each_renewal() {
        let granted = |allowance: &mut Allowance, proven_at: Option<u64>, tip| {
            let fact = || Restatement {
                notice: Notice::Class(Vec::new()),
                proven_at: proven_at.map(Height),
            };
            allowance.grant(vec![fact(), fact()], Height(tip)).len()
        };
        let mut allowance = Allowance { renewals: 20, ..Allowance::default() };
        for (proven_at, tip, count) in
            [(Some(3), 9, 1), (Some(10), 10, 0), (Some(9), 10, 1), (None, 11, 1)]
        {
            assert_eq!(granted(&mut allowance, proven_at, tip), count, "{proven_at:?}");
        }
        allowance.renewed = None;
        assert_eq!(granted(&mut allowance, Some(10), 12), 1);
    }
}
