//! Tracks whether TiKV is reachable, from the results of calls, for readiness and metrics.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::{sync::watch, time::Instant};

/// TiKV counts as unreachable when all attempts have failed for this long. Leader elections and
/// restarts of a store take less.
const UNREACHABLE_AFTER: Duration = Duration::from_secs(2);

/// Whether TiKV is reachable.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reachability {
    /// Why TiKV is unreachable; `None` while it is reachable.
    pub why: Option<String>,
    /// The start of the current state.
    pub since: Instant,
}

impl Reachability {
    /// Whether TiKV is reachable.
    pub fn is_reachable(&self) -> bool {
        self.why.is_none()
    }
}

pub(crate) struct ReachabilityTracker {
    state: watch::Sender<Reachability>,
    failing: Mutex<FailureRecord>,
}

struct FailureRecord {
    /// The start of the first failed attempt after the last success.
    since: Option<Instant>,
    worked: Instant,
    /// The key of a failed attempt, which the client reads to check whether TiKV is back.
    key: Vec<u8>,
}

impl ReachabilityTracker {
    /// TiKV counts as reachable at first.
    pub(crate) fn new() -> Self {
        let now = Instant::now();
        let state = watch::Sender::new(Reachability { why: None, since: now });
        let failing = FailureRecord { since: None, worked: now, key: vec![0] };
        Self { state, failing: Mutex::new(failing) }
    }

    pub(crate) fn watch(&self) -> watch::Receiver<Reachability> {
        self.state.subscribe()
    }

    pub(crate) fn is_reachable(&self) -> bool {
        self.state.borrow().is_reachable()
    }

    pub(crate) fn probe_key(&self) -> Vec<u8> {
        self.failing.lock().key.clone()
    }

    /// Records that a store has answered.
    pub(crate) fn record_success(&self) {
        let now = Instant::now();
        let mut failing = self.failing.lock();
        failing.since = None;
        failing.worked = now;
        self.state.send_if_modified(|state| {
            let changed = !state.is_reachable();
            if changed {
                *state = Reachability { why: None, since: now };
            }
            changed
        });
    }

    /// Records a failed attempt that started at `begun`. Returns whether TiKV has become
    /// unreachable by it.
    pub(crate) fn record_failure(&self, begun: Instant, key: Option<&[u8]>, why: &str) -> bool {
        let mut failing = self.failing.lock();
        let worked = failing.worked;
        let since = *failing.since.get_or_insert(begun.max(worked));
        if let Some(key) = key.filter(|key| !key.is_empty()) {
            failing.key = key.to_vec();
        }
        if since.elapsed() < UNREACHABLE_AFTER {
            return false;
        }
        self.state.send_if_modified(|state| {
            let changed = state.is_reachable();
            if changed {
                *state = Reachability { why: Some(why.to_owned()), since };
            }
            changed
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tikv_is_unreachable_only_after_lasting_failures() {
        let reachability = ReachabilityTracker::new();
        let now = Instant::now();
        assert!(!reachability.record_failure(now, None, "a moment"));
        assert!(reachability.is_reachable());
        // An earlier success, and an attempt that has hung since then.
        reachability.failing.lock().since = None;
        reachability.failing.lock().worked = now - Duration::from_secs(60);
        let mut watch = reachability.watch();
        assert!(reachability.record_failure(now - Duration::from_secs(3), Some(b"k"), "no answer"));
        assert!(!reachability.record_failure(now, None, "still"), "it is unreachable already");
        assert_eq!(watch.borrow_and_update().why.as_deref(), Some("no answer"));
        assert!(
            !reachability.record_failure(now, Some(b""), "still"),
            "no key that can be asked for"
        );
        assert_eq!(reachability.probe_key(), b"k");
        reachability.record_success();
        assert!(watch.borrow_and_update().is_reachable());
        assert!(!reachability.record_failure(
            now - Duration::from_secs(60),
            None,
            "begun before the success"
        ));
        assert!(reachability.is_reachable());
    }
}
