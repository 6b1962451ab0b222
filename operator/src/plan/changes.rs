//! Finds the validators that do not run the current spec, and the next action for each.

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::Pod;
use serde_json::Value;

use super::input::{PlanInput, is_going};
use crate::{
    crd::{OperationKind, ValidatorSpec},
    manifest::{Kind, Manifest},
    names::ANNOTATION_TEMPLATE,
    objects,
};

/// How long a volume may take to grow while its validator runs.
const RESIZE_PATIENCE: SignedDuration = SignedDuration::from_mins(5);

/// Label of a StatefulSet's pod: the revision of its template.
const LABEL_REVISION: &str = "controller-revision-hash";

/// A change that a validator changes.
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

/// All pending changes by validator, without those of fenced and barred validators.
pub(super) fn pending_changes(input: &PlanInput<'_>) -> Vec<PendingChange> {
    let changeable = input.changeable().filter(|validator| !input.is_fenced(&validator.name));
    let mut changes: Vec<_> =
        changeable.filter_map(|validator| pending_change(input, validator)).collect();
    changes.sort_by(|a, b| a.validator.cmp(&b.validator));
    changes
}

fn pending_change(input: &PlanInput<'_>, validator: &ValidatorSpec) -> Option<PendingChange> {
    let (desired, live) = input.stateful_set(validator);
    let live = live.filter(|live| !is_going(live))?;
    let change =
        |kind, to, next| Some(PendingChange { validator: validator.name.clone(), kind, to, next });
    let to = objects::template_hash(desired).to_owned();
    if !holds_this_template(desired, live) {
        let config = Box::new(objects::config(input.checked, validator));
        return change(
            OperationKind::Update,
            to,
            NextAction::Apply { config, stateful_set: Box::new(desired.clone()) },
        );
    }
    let health = input.health(&validator.name);
    let pod = health.pod.filter(|_| !health.is_terminating())?;
    match is_outdated(pod, live) {
        None => return change(OperationKind::Update, to, NextAction::Await),
        Some(true) => return change(OperationKind::Update, to, NextAction::Restart),
        Some(false) => {}
    }
    let claim = input.checked.name.claim(&validator.name);
    let claim_live = input.live(Kind::PersistentVolumeClaim, &claim)?;
    if !grows_at_restart(claim_live, pod, input.observed.now) {
        return None;
    }
    let claim = objects::claim(input.checked, validator);
    let size = claim.value.pointer("/spec/resources/requests/storage").and_then(Value::as_str)?;
    change(OperationKind::VolumeGrowth, size.to_owned(), NextAction::Restart)
}

/// Whether the StatefulSet has this template. Other fields may differ; they are applied at any
/// time.
pub(super) fn holds_this_template(desired: &Manifest, live: &Value) -> bool {
    let metadata = live.pointer("/spec/template/metadata");
    let annotations = metadata.and_then(|metadata| metadata.get("annotations"));
    let held = annotations.and_then(|annotations| annotations.get(ANNOTATION_TEMPLATE));
    held.and_then(Value::as_str) == Some(objects::template_hash(desired))
}

/// Whether a pod's template is older than its StatefulSet's. `None` until the StatefulSet's
/// controller has processed the latest change.
pub(crate) fn is_outdated(pod: &Pod, live: &Value) -> Option<bool> {
    let generation = live.pointer("/metadata/generation").and_then(Value::as_i64)?;
    let looked_at = live.pointer("/status/observedGeneration").and_then(Value::as_i64)?;
    let revision = live.pointer("/status/updateRevision").and_then(Value::as_str)?;
    if looked_at < generation {
        return None;
    }
    let labels = pod.metadata.labels.as_ref();
    Some(labels.and_then(|labels| labels.get(LABEL_REVISION)).is_none_or(|has| has != revision))
}

/// Whether the file system only grows at a restart, and the pod has not restarted since. Most drivers grow it
/// while it is in use, and say that it is pending for a moment.
fn grows_at_restart(claim: &Value, pod: &Pod, now: Timestamp) -> bool {
    let conditions = claim.pointer("/status/conditions").and_then(Value::as_array);
    let since = conditions.into_iter().flatten().find_map(|condition| {
        (condition["type"] == "FileSystemResizePending" && condition["status"] == "True")
            .then(|| condition["lastTransitionTime"].as_str()?.parse::<Timestamp>().ok())?
    });
    let started = pod.metadata.creation_timestamp.as_ref().map(|time| time.0);
    let is_due = |since: Timestamp| now.duration_since(since) >= RESIZE_PATIENCE;
    matches!((since, started), (Some(since), Some(started)) if started <= since && is_due(since))
}

/// Number of validators that run the current spec.
pub(super) fn updated(input: &PlanInput<'_>) -> usize {
    let is_updated = |validator: &&ValidatorSpec| {
        let (_, live) = input.stateful_set(validator);
        let change = pending_change(input, validator);
        live.is_some() && change.is_none_or(|change| change.kind != OperationKind::Update)
    };
    input.checked.spec.validators.iter().filter(is_updated).count()
}
