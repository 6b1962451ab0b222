//! The condition `StorageHealthy`: whether each local validator has a volume that works.

use serde_json::Value;

use super::{ReportInput, input::Node};
use crate::{
    check::size_to_request,
    condition::{
        ConditionStatus::{False, True, Unknown},
        ConditionType, Explanation, Finding, Reason,
    },
    crd::{Retention, ValidatorSpec},
    manifest::Kind,
    plan::wrongly_owned,
};

const TYPE: ConditionType = ConditionType::StorageHealthy;

/// The reasons for an exit that concern the volume.
const STORAGE_FAULTS: &[Reason] = &[
    Reason::DiskFull,
    Reason::StoreCorrupt,
    Reason::StorageFailed,
    Reason::VolumeForeignChain,
    Reason::FormatTooNew,
];

pub(super) fn finding(input: &ReportInput<'_>) -> Finding {
    if let Some(refused) = input.refused(TYPE) {
        return refused;
    }
    if let Some(problem) = input.active_validators().iter().find_map(storage_problem) {
        return Finding::from_explanation(TYPE, False, problem);
    }
    let cluster = input.cluster.cluster_name();
    let mut resizing = Vec::new();
    let mut unbound = Vec::new();
    for validator in &input.effective_spec().validators {
        let claim = cluster.claim(&validator.name);
        match input.observed.object(Kind::PersistentVolumeClaim, &claim) {
            Some(live) if live["status"]["phase"] == "Lost" => {
                let message = format!("the volume of {claim} is lost");
                return Finding::new(TYPE, False, Reason::VolumeLost, message);
            }
            Some(live) if live["status"]["phase"] == "Bound" => {
                if is_resizing(live) {
                    resizing.push(claim);
                }
            }
            Some(live) if requests_more(input, validator, live) => {
                unbound.push(format!("{claim} (it keeps its larger size until you delete it)"));
            }
            _ => unbound.push(claim),
        }
    }
    if !resizing.is_empty() {
        let message = format!("growing: {}", resizing.join(", "));
        return Finding::new(TYPE, True, Reason::Resizing, message);
    }
    if !unbound.is_empty() {
        let message = format!("these claims have no volume yet: {}", unbound.join(", "));
        return Finding::new(TYPE, Unknown, Reason::Provisioning, message);
    }
    Finding::new(TYPE, True, Reason::VolumesBound, "every claim has its volume")
}

/// Whether the volumes would be deleted with the cluster.
pub(super) fn owns_volumes(input: &ReportInput<'_>) -> bool {
    input.cluster.spec.storage.retention.when_deleted == Retention::Delete
        || !wrongly_owned(input.cluster, input.observed).is_empty()
        || input.cluster.status.iter().flat_map(|status| &status.tikv).any(|tikv| tikv.owns_volumes)
}

/// Names what would be deleted with the cluster in spite of `Retain`. A pass reports only after it has tried to
/// change that.
pub(super) fn explain_retention(input: &ReportInput<'_>) -> Option<Explanation> {
    let owned = wrongly_owned(input.cluster, input.observed);
    let names: Vec<_> = owned.iter().map(|(_, name)| name.as_str()).collect();
    if names.is_empty() {
        return None;
    }
    let message = format!(
        "whenDeleted: Retain is not in force, so deleting this ledger would delete {}: the API server does not let the operator remove their owner, and the operator's log says why",
        names.join(", ")
    );
    Some(Explanation::new(Reason::RetentionNotInForce, message))
}

/// Whether a claim has kept a request above the size that the user's spec has now.
fn requests_more(input: &ReportInput<'_>, validator: &ValidatorSpec, claim: &Value) -> bool {
    let spec = &input.cluster.spec;
    let written = spec.validators.iter().find(|written| written.name == validator.name);
    let volume = written.and_then(|written| written.storage.as_ref()).unwrap_or(&spec.storage.data);
    size_to_request(&volume.size, claim) != volume.size
}

/// A problem with the volume that a validator reports, or for which it has exited.
fn storage_problem(validator: &Node<'_>) -> Option<Explanation> {
    let Node { name, health } = validator;
    if let Some(why) = health.report().and_then(|report| report.reads_only_because.as_ref()) {
        let message = format!("{name} takes no transactions: {why}");
        return Some(Explanation::new(Reason::DiskFull, message));
    }
    let fault = health.fault().filter(|fault| STORAGE_FAULTS.contains(&fault.reason))?;
    Some(Explanation::new(fault.reason, format!("{name}: {}", fault.message)))
}

fn is_resizing(claim: &Value) -> bool {
    let Some(conditions) = claim["status"]["conditions"].as_array() else { return false };
    conditions.iter().any(|condition| {
        matches!(condition["type"].as_str(), Some("Resizing" | "FileSystemResizePending"))
            && condition["status"] == "True"
    })
}
