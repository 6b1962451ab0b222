//! Finds the validators that do not run the current spec, and the next action for each.
//!
//! A change of the spec reaches a validator in three actions: the operator applies the new pod template, the
//! StatefulSet's controller gives it a revision, and the operator deletes the old pod. *Desired* objects are made
//! from the spec, and *live* ones are those that the API server has.

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::Pod;
use serde_json::Value;

use super::input::PlanInput;
use crate::{
    crd::{OperationKind, ValidatorSpec},
    manifest::{Kind, Manifest, is_being_deleted},
    names::ANNOTATION_TEMPLATE,
    objects,
};

/// How long a volume may take to grow while its validator runs.
const ONLINE_RESIZE_TIMEOUT: SignedDuration = SignedDuration::from_mins(5);

/// Label of a StatefulSet's pod: the revision of its template.
const LABEL_REVISION: &str = "controller-revision-hash";

/// A change that a validator still needs.
#[derive(Clone, Debug)]
pub(super) struct PendingChange {
    pub(super) validator: String,
    pub(super) kind: OperationKind,
    /// The hash of the new pod template, or the new size of the volume.
    pub(super) to: String,
    pub(super) next: NextAction,
}

/// The next action of a change.
#[derive(Clone, Debug)]
pub(super) enum NextAction {
    /// Apply the configuration and the StatefulSet.
    Apply { config: Box<Manifest>, stateful_set: Box<Manifest> },
    /// Wait until the StatefulSet's controller has processed the template.
    Await,
    /// Restart the pod: its template is outdated, or its file system grows when it starts.
    Restart,
}

/// How the template of a pod compares with the template of its StatefulSet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PodRevision {
    Current,
    Outdated,
    /// The StatefulSet's controller has not processed the latest change yet.
    Unknown,
}

/// The pending changes, sorted by validator. Fenced and barred validators have none.
pub(super) fn pending_changes(input: &PlanInput<'_>) -> Vec<PendingChange> {
    let mut changes: Vec<_> = input
        .changeable_validators()
        .filter(|validator| !input.is_fenced(&validator.name))
        .filter_map(|validator| pending_change(input, validator))
        .collect();
    changes.sort_by(|a, b| a.validator.cmp(&b.validator));
    changes
}

/// Counts the validators that run the current spec, or will when their next pod starts. A volume that has yet to
/// grow does not matter.
pub(super) fn count_updated(input: &PlanInput<'_>) -> usize {
    let is_updated = |validator: &&ValidatorSpec| {
        let change = pending_change(input, validator);
        let needs_update = change.is_some_and(|change| change.kind == OperationKind::Update);
        input.live_stateful_set(validator).is_some() && !needs_update
    };
    input.checked.spec.validators.iter().filter(is_updated).count()
}

/// Whether the StatefulSet has the desired pod template. Its other fields may differ, because applying them
/// needs no restart.
pub(super) fn has_desired_template(desired: &Manifest, live: &Value) -> bool {
    let annotations = &live["spec"]["template"]["metadata"]["annotations"];
    annotations[ANNOTATION_TEMPLATE].as_str() == Some(objects::template_hash(desired))
}

pub(crate) fn pod_revision(pod: &Pod, stateful_set: &Value) -> PodRevision {
    let Some(latest) = latest_revision(stateful_set) else { return PodRevision::Unknown };
    let revision = pod.metadata.labels.as_ref().and_then(|labels| labels.get(LABEL_REVISION));
    if revision.is_some_and(|revision| revision == latest) {
        PodRevision::Current
    } else {
        PodRevision::Outdated
    }
}

/// Returns `None` while the status of the StatefulSet is older than its spec.
fn latest_revision(stateful_set: &Value) -> Option<&str> {
    let generation = stateful_set["metadata"]["generation"].as_i64()?;
    let observed_generation = stateful_set["status"]["observedGeneration"].as_i64()?;
    if observed_generation < generation {
        return None;
    }
    stateful_set["status"]["updateRevision"].as_str()
}

/// The change that a validator needs. `None` also if its StatefulSet or its pod is missing or being deleted: that
/// object is created anew, from the current spec or template.
fn pending_change(input: &PlanInput<'_>, validator: &ValidatorSpec) -> Option<PendingChange> {
    let desired = input.desired_stateful_set(validator);
    let live = input.live_stateful_set(validator)?;
    if is_being_deleted(live) {
        return None;
    }
    let next = if has_desired_template(desired, live) {
        let health = input.health(&validator.name);
        let pod = health.pod?;
        if health.is_terminating() {
            return None;
        }
        match pod_revision(pod, live) {
            PodRevision::Unknown => NextAction::Await,
            PodRevision::Outdated => NextAction::Restart,
            PodRevision::Current => return pending_volume_growth(input, validator, pod),
        }
    } else {
        NextAction::Apply {
            config: Box::new(objects::config(input.checked, validator)),
            stateful_set: Box::new(desired.clone()),
        }
    };
    Some(PendingChange {
        validator: validator.name.clone(),
        kind: OperationKind::Update,
        to: objects::template_hash(desired).to_owned(),
        next,
    })
}

fn pending_volume_growth(
    input: &PlanInput<'_>,
    validator: &ValidatorSpec,
    pod: &Pod,
) -> Option<PendingChange> {
    let claim_name = input.checked.name.claim(&validator.name);
    let live = input.observed.object(Kind::PersistentVolumeClaim, claim_name)?;
    if !needs_restart_to_grow(live, pod, input.observed.now) {
        return None;
    }
    let desired = objects::claim(input.checked, validator);
    let size = desired.value["spec"]["resources"]["requests"]["storage"].as_str()?;
    Some(PendingChange {
        validator: validator.name.clone(),
        kind: OperationKind::VolumeGrowth,
        to: size.to_owned(),
        next: NextAction::Restart,
    })
}

/// Whether the file system grows only at a restart, and the pod has not restarted since the resize. Most
/// drivers grow a file system while it is in use, and report the resize as pending only for a moment.
fn needs_restart_to_grow(claim: &Value, pod: &Pod, now: Timestamp) -> bool {
    let Some(pending_since) = resize_pending_since(claim) else { return false };
    let Some(created) = &pod.metadata.creation_timestamp else { return false };
    created.0 <= pending_since && now.duration_since(pending_since) >= ONLINE_RESIZE_TIMEOUT
}

fn resize_pending_since(claim: &Value) -> Option<Timestamp> {
    let conditions = claim["status"]["conditions"].as_array()?;
    let pending = conditions.iter().find(|condition| {
        condition["type"] == "FileSystemResizePending" && condition["status"] == "True"
    })?;
    pending["lastTransitionTime"].as_str()?.parse().ok()
}
