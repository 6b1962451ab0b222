//! Makes Events from changes of conditions.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;

use super::observers::UNDER_WAY;
use crate::crd::BlockchainClusterStatus;

/// An Event about a changed condition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConditionEvent {
    /// Whether it is of type Warning.
    pub warning: bool,
    /// CamelCase.
    pub reason: String,
    /// The condition's type.
    pub action: String,
    /// One sentence.
    pub note: String,
}

/// Conditions that report a problem when they are True.
pub(super) const PROBLEMS: &[&str] = &["Degraded", "QuorumAtRisk", "MembershipChangePending"];

/// Conditions without Events: they follow from the others, or only from an edit of the spec.
const WITHOUT_EVENTS: &[&str] =
    &["Ready", "Reconciling", "Stalled", "FederationTrust", "MonitoringConfigured", "Restorable"];

/// The Events for the differences between two statuses. Pure. A new condition has an Event only if
/// it reports a problem, or is `Progressing`. Conditions with the same reason have one cause, and one
/// Event: a warning if any of them is one.
#[must_use]
pub fn condition_events(
    before: Option<&BlockchainClusterStatus>,
    after: &BlockchainClusterStatus,
) -> Vec<ConditionEvent> {
    let was = |condition: &Condition| {
        let mut conditions = before?.conditions.iter();
        conditions.find(|was| was.type_ == condition.type_)
    };
    let is_reported = |condition: &Condition| match was(condition) {
        Some(was) => was.status != condition.status || was.reason != condition.reason,
        None => is_problem(condition) || condition.type_ == "Progressing",
    };
    let candidates =
        after.conditions.iter().filter(|c| !WITHOUT_EVENTS.contains(&c.type_.as_str()));
    let all = candidates
        .filter(|condition| condition.status != "Unknown" && is_reported(condition))
        .map(|condition| ConditionEvent {
            warning: is_problem(condition),
            reason: condition.reason.clone(),
            action: condition.type_.clone(),
            note: condition.message.clone(),
        });
    let mut events: Vec<ConditionEvent> = Vec::new();
    for event in all {
        match events.iter_mut().find(|other| other.reason == event.reason) {
            Some(other) if event.warning && !other.warning => *other = event,
            Some(_) => {}
            None => events.push(event),
        }
    }
    events
}

/// Whether a condition reports a problem. Waiting for an approval is not one.
fn is_problem(condition: &Condition) -> bool {
    match condition.type_.as_str() {
        "Progressing" => ["UpdateHalted", "ApplyRefused"].contains(&condition.reason.as_str()),
        "ReconciliationPaused" | "Suspended" => false,
        "ObserversReady" | "SinksHealthy" | "Available"
            if UNDER_WAY.contains(&condition.reason.as_str()) =>
        {
            false
        }
        "LinksOpen" if condition.reason == "Linking" => false,
        // An election takes its time.
        "MembershipChangePending" => ["ElectionMissing", "ElectionRefused", "KeyRetired"]
            .contains(&condition.reason.as_str()),
        // It stays True until the certificate expires; the warning comes before.
        "CertificatesValid" => condition.status == "False" || condition.reason == "ExpiresSoon",
        // Before the first start is complete, these are expected to be False.
        "Initialized" | "Available" | "KeysAvailable" => {
            condition.status == "False"
                && !["Founding", "Starting", "Suspended"].contains(&condition.reason.as_str())
        }
        negative if PROBLEMS.contains(&negative) => condition.status == "True",
        _ => condition.status == "False",
    }
}
