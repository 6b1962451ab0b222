//! Skips passes over clusters that have not changed. `plan` and `report` depend only on what was
//! observed, so if that equals the observation of a pass that had nothing to write, the next pass
//! has nothing to write either. Time is the exception: every tenth pass is therefore a full one.

use std::{
    collections::{BTreeMap, HashMap},
    sync::{Mutex, MutexGuard, PoisonError},
};

use crate::{
    names::ClusterName,
    observe::{NodeReport, ProbeResult},
};

/// Every tenth pass is a full one, which is at least every five minutes by default. Only the warning about
/// certificates that expire depends on time alone, and it comes two weeks before.
const FULL_PASS_EVERY: u32 = 10;

/// The reports without what changes all the time: heights are replaced by how many blocks a
/// validator is behind, if that is more than `max_lag`. Nothing else depends on heights
/// (`health::blocks_behind`).
pub(super) fn health_summary(
    reports: BTreeMap<String, ProbeResult>,
    max_lag: u64,
) -> BTreeMap<String, ProbeResult> {
    let answered = reports.values().filter_map(|report| report.as_ref().ok());
    let best = answered.map(|report| report.height.max(report.best_peer)).max().unwrap_or(0);
    let behind = |report: NodeReport| {
        let behind = best.saturating_sub(report.height);
        let height = if behind > max_lag { behind } else { 0 };
        NodeReport { height, best_peer: 0, clock_ahead_seconds: 0, ..report }
    };
    reports.into_iter().map(|(name, report)| (name, report.map(behind))).collect()
}

/// What was observed of a cluster.
struct UnchangedCluster {
    fingerprint: u64,
    /// The reports of a pass that had nothing to write. `None` until there was one.
    reports: Option<BTreeMap<String, ProbeResult>>,
    passes: u32,
}

/// What was observed of each cluster in its last full pass.
#[derive(Default)]
pub(super) struct UnchangedCache(Mutex<HashMap<ClusterName, UnchangedCluster>>);

impl UnchangedCache {
    fn lock(&self) -> MutexGuard<'_, HashMap<ClusterName, UnchangedCluster>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether the cluster's objects are unchanged. If not, remembers them, and a full pass must
    /// follow.
    pub(super) fn has_same_objects(&self, name: &ClusterName, fingerprint: u64) -> bool {
        let mut clusters = self.lock();
        let same = |cluster: &UnchangedCluster| {
            cluster.fingerprint == fingerprint
                && cluster.reports.is_some()
                && cluster.passes < FULL_PASS_EVERY
        };
        let is_same = clusters.get(name).is_some_and(same);
        if !is_same {
            clusters
                .insert(name.clone(), UnchangedCluster { fingerprint, reports: None, passes: 1 });
        }
        is_same
    }

    /// Whether the validators' reports are unchanged. If not, a full pass must follow.
    pub(super) fn has_same_reports(
        &self,
        name: &ClusterName,
        reports: &BTreeMap<String, ProbeResult>,
    ) -> bool {
        let mut clusters = self.lock();
        let Some(cluster) = clusters.get_mut(name) else { return false };
        cluster.passes += 1;
        if cluster.reports.as_ref() != Some(reports) {
            cluster.reports = None;
            cluster.passes = 1;
        }
        cluster.reports.is_some()
    }

    /// Remembers the reports of a full pass that had nothing to write.
    pub(super) fn remember(&self, name: &ClusterName, reports: BTreeMap<String, ProbeResult>) {
        if let Some(cluster) = self.lock().get_mut(name) {
            cluster.reports = Some(reports);
        }
    }

    /// Removes a deleted cluster.
    pub(super) fn forget(&self, name: &ClusterName) {
        self.lock().remove(name);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::observe::ProbeError;

    #[test]
    fn passes_are_skipped_while_nothing_changes_except_every_tenth() {
        let unchanged = UnchangedCache::default();
        let name = ClusterName { namespace: "n".into(), name: "c".into() };
        let at = |height| {
            let report = NodeReport { height, ..NodeReport::default() };
            BTreeMap::from([("alice".to_owned(), Ok(report))])
        };
        assert!(!unchanged.has_same_objects(&name, 7), "there was no pass yet");
        assert!(!unchanged.has_same_objects(&name, 7), "the first pass has not ended");
        unchanged.remember(&name, at(1));
        let mut passes = 0;
        while unchanged.has_same_objects(&name, 7) && unchanged.has_same_reports(&name, &at(1)) {
            passes += 1;
        }
        assert_eq!(passes, FULL_PASS_EVERY - 1, "the tenth pass is a full one");
        unchanged.remember(&name, at(1));
        assert!(!unchanged.has_same_objects(&name, 8), "an object changed");
        assert!(
            !unchanged.has_same_objects(&name, 7),
            "it changed back, but no pass has ended since"
        );
        unchanged.remember(&name, at(1));
        assert!(unchanged.has_same_objects(&name, 7));
        assert!(!unchanged.has_same_reports(&name, &at(2)), "a validator's report changed");
        assert!(!unchanged.has_same_reports(&name, &at(1)), "no full pass has ended since");
        unchanged.remember(&name, at(2));
        assert!(unchanged.has_same_objects(&name, 7) && unchanged.has_same_reports(&name, &at(2)));
        unchanged.forget(&name);
        assert!(!unchanged.has_same_objects(&name, 7));
    }

    #[test]
    fn the_summary_ignores_new_blocks_and_has_validators_that_lag() {
        let at = |alice, bob, best_peer| {
            let report = |height| Ok(NodeReport { height, best_peer, ..NodeReport::default() });
            let reports = [
                ("alice", report(alice)),
                ("bob", report(bob)),
                ("carol", Err(ProbeError::NoAddress)),
            ];
            health_summary(reports.map(|(name, reports)| (name.to_owned(), reports)).into(), 3)
        };
        assert_eq!(at(7, 7, 7), at(90, 87, 90));
        assert_ne!(at(7, 7, 7), at(90, 86, 90));
        assert_ne!(at(90, 86, 90), at(90, 80, 90));
        assert_ne!(at(7, 7, 7), at(7, 7, 11), "both are behind a validator elsewhere");
    }
}
