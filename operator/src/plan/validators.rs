//! Volumes, configurations and StatefulSets that can be written without stopping a validator that has a vote.

use serde_json::Value;

use super::{
    PlanStep,
    changes::holds_this_template,
    founding::restart,
    input::{PlanInput, is_going},
    writes::apply,
};
use crate::{
    crd::{Retention, UpdateStrategy, ValidatorSpec},
    manifest::{Kind, Manifest, hash},
    names::{ANNOTATION_MEMBERS, LABEL_CHAIN, LABEL_VALIDATOR},
    objects,
};

/// Volumes that are missing, lack a label, or have to grow.
pub(super) fn claims(input: &PlanInput<'_>) -> Vec<PlanStep> {
    let claims = input.changeable().map(|validator| objects::claim(input.checked, validator));
    claims.filter_map(|claim| apply(input, &claim)).collect()
}

/// Deletes the volumes of validators that were voted out, if the spec says so. A validator with a quorum
/// has to report it: the status alone may be old.
pub(super) fn removed_claims(input: &PlanInput<'_>) -> Vec<PlanStep> {
    let checked = input.checked;
    let current = input.observed.nodes.values().flatten().find(|report| {
        report.ready && report.voting && report.quorum && report.voting_power.is_some()
    });
    let deletes = checked.spec.storage.retention.when_removed == Retention::Delete;
    let can_leave = checked.rules().is_some_and(|rules| rules.changes_validators());
    let Some(current) = current.filter(|_| deletes && can_leave) else {
        return vec![];
    };
    let delete = |((kind, name), live): (&(Kind, String), &Value)| {
        let labels = &live["metadata"]["labels"];
        let validator = labels[LABEL_VALIDATOR].as_str()?;
        let has_left = !input.runs_here(validator) && !checked.needed.contains(validator);
        let is_ours = current.chain_id.starts_with(labels[LABEL_CHAIN].as_str()?);
        let uid = live["metadata"]["uid"].as_str()?.to_owned();
        (*kind == Kind::PersistentVolumeClaim && has_left && is_ours && !is_going(live))
            .then(|| PlanStep::Delete { kind: *kind, name: name.clone(), uid })
    };
    input.observed.objects.iter().filter_map(delete).collect()
}

/// Configurations and StatefulSets that are missing, were modified, or have to start or stop. A new
/// template and its configuration wait until the validator is updated, unless no validator votes
/// yet or users delete the pods.
pub(super) fn stateful_sets(input: &PlanInput<'_>) -> Vec<PlanStep> {
    let anytime =
        !input.checked.founded || input.checked.spec.update.strategy == UpdateStrategy::OnDelete;
    let mut steps = Vec::new();
    for validator in input.changeable() {
        let (desired, live) = input.stateful_set(validator);
        match live {
            None if waits_for_backup(input, validator) => {}
            Some(live) if is_going(live) => {}
            Some(live) if !anytime && !holds_this_template(desired, live) => {
                steps.extend(starts_or_stops(desired, live).map(PlanStep::Apply));
            }
            _ => {
                steps.extend(apply(input, &objects::config(input.checked, validator)));
                steps.extend(apply(input, desired));
            }
        }
    }
    steps
}

/// Restarts validators that were voted out and are to return. No election accepts their consensus keys again,
/// and a start makes a new one.
pub(super) fn restarts_for_new_keys(input: &PlanInput<'_>) -> Vec<PlanStep> {
    let is_due = |name: &&String| {
        input.checked.membership.pending.contains(name)
            && input.health(name).report().is_some_and(|report| report.consensus_key_retired)
    };
    let names = input.changeable().map(|validator| &validator.name);
    names.filter(is_due).filter_map(|name| restart(input, name)).collect()
}

/// Whether the validator from which this one copies a backup does not run yet.
fn waits_for_backup(input: &PlanInput<'_>, validator: &ValidatorSpec) -> bool {
    let source = objects::restores_through(input.checked, validator);
    source.is_some_and(|source| input.health(source).report().is_none())
}

/// Validators whose file of desired members may be old. Without the annotation, their kubelets would
/// update it within a minute or two.
pub(super) fn annotations_for_members(input: &PlanInput<'_>) -> Vec<PlanStep> {
    let name = input.checked.name.desired_members();
    let Some(desired) = input.surroundings.iter().find(|manifest| manifest.name == name) else {
        return vec![];
    };
    // First, the ConfigMap itself.
    if apply(input, desired).is_some() {
        return vec![];
    }
    let value = hash(&desired.value["data"]);
    let is_old = |validator: &&String| {
        let health = input.health(validator);
        let annotations = health.pod.and_then(|pod| pod.metadata.annotations.as_ref());
        let held = annotations.and_then(|annotations| annotations.get(ANNOTATION_MEMBERS));
        health.runs() && !health.is_terminating() && held != Some(&value)
    };
    let annotate = |validator: &String| PlanStep::AnnotatePod {
        pod: input.checked.name.pod(validator),
        annotation: ANNOTATION_MEMBERS,
        value: value.clone(),
    };
    // Elections may need the votes of those that leave.
    let listed = input.changeable().map(|validator| &validator.name);
    listed.chain(&input.checked.membership.left_out).filter(is_old).map(annotate).collect()
}

/// The StatefulSet with its present template and the new number of replicas, if that has changed.
fn starts_or_stops(desired: &Manifest, live: &Value) -> Option<Manifest> {
    let replicas = desired.value.pointer("/spec/replicas")?;
    if live.pointer("/spec/replicas") == Some(replicas) {
        return None;
    }
    let mut manifest = desired.clone();
    *manifest.value.pointer_mut("/spec/template")? = without_nulls(live.pointer("/spec/template")?);
    Some(manifest)
}

/// The API server returns unset fields of pod templates as null, but does not accept them.
fn without_nulls(value: &Value) -> Value {
    match value {
        Value::Object(fields) => fields
            .iter()
            .filter(|(_, value)| !value.is_null())
            .map(|(key, value)| (key.clone(), without_nulls(value)))
            .collect(),
        Value::Array(items) => items.iter().map(without_nulls).collect(),
        other => other.clone(),
    }
}
