//! Tracks whether TiKV is reachable, from the results of calls, for readiness and metrics.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::{sync::watch, time::Instant};

/// TiKV counts as unreachable when all attempts have failed for this long, so that a brief failure does not change the
/// readiness of a node.
const UNREACHABLE_AFTER: Duration = Duration::from_secs(2);

/// Whether TiKV is reachable.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reachability {
    /// Why TiKV is unreachable; `None` while it is reachable.
    pub why: Option<String>,
    /// When TiKV became reachable or unreachable.
    pub since: Instant,
}

impl Reachability {
    /// Whether no lasting failure is known.
    pub fn is_reachable(&self) -> bool {
        self.why.is_none()
    }
}

pub(crate) struct ReachabilityTracker {
    state: watch::Sender<Reachability>,
    failures: Mutex<FailureRecord>,
}

struct FailureRecord {
    /// The start of the first failed attempt after the last success.
    first_failure: Option<Instant>,
    last_success: Instant,
    /// The key of a failed attempt, which the client reads to check whether TiKV is back. It is an arbitrary key until
    /// an attempt with a key has failed.
    key: Vec<u8>,
}

impl ReachabilityTracker {
    /// TiKV counts as reachable at first.
    pub(crate) fn new() -> Self {
        let now = Instant::now();
        let state = watch::Sender::new(Reachability { why: None, since: now });
        let failures = FailureRecord { first_failure: None, last_success: now, key: vec![0] };
        Self { state, failures: Mutex::new(failures) }
    }

    pub(crate) fn watch(&self) -> watch::Receiver<Reachability> {
        self.state.subscribe()
    }

    pub(crate) fn is_reachable(&self) -> bool {
        self.state.borrow().is_reachable()
    }

    pub(crate) fn probe_key(&self) -> Vec<u8> {
        self.failures.lock().key.clone()
    }

    /// Records that a store has answered.
    pub(crate) fn record_success(&self) {
        let now = Instant::now();
        let mut failures = self.failures.lock();
        failures.first_failure = None;
        failures.last_success = now;
        self.state.send_if_modified(|state| {
            let changed = !state.is_reachable();
            if changed {
                *state = Reachability { why: None, since: now };
            }
            changed
        });
    }

    /// Records a failed attempt that started at `attempt_started`. Returns whether this
    /// failure makes TiKV count as unreachable.
    pub(crate) fn record_failure(
        &self,
        attempt_started: Instant,
        key: Option<&[u8]>,
        why: &str,
    ) -> bool {
        let mut failures = self.failures.lock();
        let last_success = failures.last_success;
        // Another attempt may have succeeded while this one ran. The outage cannot have begun before that.
        let since = *failures.first_failure.get_or_insert(attempt_started.max(last_success));
        // A range may begin with the empty key, which cannot be read.
        if let Some(key) = key
            && !key.is_empty()
        {
            failures.key = key.to_vec();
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
        reachability.failures.lock().first_failure = None;
        reachability.failures.lock().last_success = now - Duration::from_secs(60);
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
