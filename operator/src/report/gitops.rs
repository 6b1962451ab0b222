//! `Reconciling` and `Stalled`, as the kstatus library of Flux and other tools reads them. A ledger that is neither
//! ready nor stopped on purpose has exactly one of them.

use super::{
    ReportInput,
    conditions::{ConditionStatus, Finding},
};

/// Reasons that waiting does not end, besides those of refusals. Flux gives up at `Stalled`, so a missing node,
/// Secret or vote is not among them, nor a refused election, which the next block may allow.
const NEEDS_A_PERSON: &[&str] = &[
    "ApplyRefused",
    "ConfigRejected",
    "ElectionMissing",
    "FormatTooNew",
    "GenesisMismatch",
    "KeyMismatch",
    "NameConflict",
    "SafetyViolated",
    "SinkStopped",
    "StoreCorrupt",
    "UpdateHalted",
    "VolumeForeignChain",
    "VolumeLost",
];

/// Derives both conditions from `Ready` and the conditions that it depends on.
pub(super) fn conditions(
    input: &ReportInput<'_>,
    ready: &Finding,
    others: &[Finding],
) -> [Finding; 2] {
    use ConditionStatus::{False, True};
    let idle = Finding::new("Reconciling", False, "Idle", "nothing is under way");
    let not_stalled = Finding::new("Stalled", False, "NotStalled", "nothing blocks the operator");
    if ready.status == True {
        return [idle, not_stalled];
    }
    match obstacle(input, others) {
        Some(stalled) => [idle, stalled],
        None if input.is_stopped() || input.cluster.spec.paused => [idle, not_stalled],
        None => [ready.renamed("Reconciling", True), not_stalled],
    }
}

fn obstacle(input: &ReportInput<'_>, findings: &[Finding]) -> Option<Finding> {
    let partial = input.checked().into_iter().flat_map(|it| it.barred.values().chain(&it.skipped));
    if let Some(refusal) = input.refusals().iter().chain(partial).next() {
        let message = refusal.to_string();
        return Some(Finding::new("Stalled", ConditionStatus::True, refusal.reason, message));
    }
    // A corrected spec is being rolled out while the pod still has its fault.
    if findings.iter().any(|it| ["Updating", "ObserversUpdating"].contains(&it.reason)) {
        return None;
    }
    let found = findings.iter().find(|it| NEEDS_A_PERSON.contains(&it.reason))?;
    Some(found.renamed("Stalled", ConditionStatus::True))
}
