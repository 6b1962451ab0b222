//! `Reconciling` and `Stalled`, as the kstatus library of Flux and other tools reads them. A ledger that is neither
//! ready nor stopped on purpose has exactly one of them.

use super::{ReportInput, storage::explain_retention};
use crate::condition::{
    ConditionStatus::{False, True},
    ConditionType::{Reconciling, Stalled},
    Finding, Reason,
};

/// Reasons that waiting does not end, besides those of refusals. Flux gives up at `Stalled`, so a missing node,
/// Secret or vote is not among them, nor a refused election, which the next block may allow.
const NEEDS_A_PERSON: &[Reason] = &[
    Reason::ApplyRefused,
    Reason::ConfigRejected,
    Reason::ElectionMissing,
    Reason::FingerprintChanged,
    Reason::FormatTooNew,
    Reason::GatewayInvalid,
    Reason::GenesisMismatch,
    Reason::KeyMismatch,
    Reason::NameConflict,
    Reason::SafetyViolated,
    Reason::SinkStopped,
    Reason::SpecInvalid,
    Reason::StoreCorrupt,
    Reason::UpdateHalted,
    Reason::VolumeForeignChain,
    Reason::VolumeLost,
];

/// Derives both conditions from `Ready` and the conditions that it depends on.
pub(super) fn findings(
    input: &ReportInput<'_>,
    ready: &Finding,
    others: &[Finding],
) -> [Finding; 2] {
    let idle = Finding::new(Reconciling, False, Reason::Idle, "nothing is under way");
    let not_stalled =
        Finding::new(Stalled, False, Reason::NotStalled, "nothing blocks the operator");
    if ready.status == True {
        return [idle, not_stalled];
    }
    match find_stall(input, others) {
        Some(stalled) => [idle, stalled],
        None if input.is_stopped() || input.cluster.spec.paused => [idle, not_stalled],
        None => [ready.copy_as(Reconciling, True), not_stalled],
    }
}

fn find_stall(input: &ReportInput<'_>, findings: &[Finding]) -> Option<Finding> {
    if let Some(problem) = explain_retention(input) {
        return Some(Finding::from_explanation(Stalled, True, problem));
    }
    if let Some(refusal) = input.refusals().first() {
        return Some(Finding::from_explanation(Stalled, True, refusal.explanation()));
    }
    // A pod still has its fault while a corrected spec is being rolled out.
    let is_updating = findings
        .iter()
        .any(|finding| matches!(finding.reason, Reason::Updating | Reason::ObserversUpdating));
    if is_updating {
        return None;
    }
    let problem = findings.iter().find(|finding| NEEDS_A_PERSON.contains(&finding.reason))?;
    Some(problem.copy_as(Stalled, True))
}
