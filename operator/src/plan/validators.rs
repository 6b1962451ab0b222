//! The writes to validators' volumes, configurations, StatefulSets and pods that stop no validator
//! with a vote, unless the spec asks for that by suspending the cluster or fencing the validator.
//!
//! The writes that may stop a validator with a vote are in `update`, which makes them one validator at a time.

use serde_json::Value;

use super::{
    PlanStep,
    changes::has_desired_template,
    input::PlanInput,
    writes::{apply_if_needed, delete, restart_pod},
};
use crate::{
    condition::Reason,
    crd::{Retention, UpdateStrategy, ValidatorSpec},
    manifest::{Kind, Manifest, hash, is_being_deleted},
    names::{ANNOTATION_MEMBERS, LABEL_CHAIN, LABEL_VALIDATOR},
    objects,
};

/// Applies the claims that are missing, lack a label, or have to grow.
pub(super) fn apply_claims(input: &PlanInput<'_>) -> Vec<PlanStep> {
    input
        .changeable_validators()
        .filter_map(|validator| apply_if_needed(input, &objects::claim(input.checked, validator)))
        .collect()
}

/// Deletes the claims of validators that were voted out, if the spec says so.
pub(super) fn delete_claims_of_removed(input: &PlanInput<'_>) -> Vec<PlanStep> {
    let checked = input.checked;
    let is_requested = checked.spec.storage.retention.when_removed == Retention::Delete;
    let has_elections = checked.rules().is_some_and(|rules| rules.changes_validators());
    if !is_requested || !has_elections {
        return vec![];
    }
    // `checked.needed` has the validators whose votes may still be needed. While no validator answers, it comes from
    // the status, which may be old. So a validator with a quorum has to have reported who votes. Its chain id also
    // protects the volumes of other chains.
    let witness = input.observed.reports().find(|report| {
        report.ready && report.voting && report.quorum && report.voting_power.is_some()
    });
    let Some(witness) = witness else { return vec![] };
    let mut steps = Vec::new();
    for ((kind, name), live) in &input.observed.objects {
        if *kind != Kind::PersistentVolumeClaim || is_being_deleted(live) {
            continue;
        }
        let labels = &live["metadata"]["labels"];
        let Some(validator) = labels[LABEL_VALIDATOR].as_str() else { continue };
        // A label is too short for the whole chain id.
        let Some(chain_prefix) = labels[LABEL_CHAIN].as_str() else { continue };
        let has_left = !input.is_local(validator) && !checked.needed.contains(validator);
        if has_left && witness.chain_id.starts_with(chain_prefix) {
            steps.extend(delete(*kind, name, live));
        }
    }
    steps
}

/// Applies the configurations and StatefulSets that are missing, were modified, or have to start or stop.
/// A new template and its configuration wait until their validator is updated, unless no validator votes
/// yet or users delete the pods. A barred validator is at most started or stopped.
pub(super) fn apply_stateful_sets(input: &PlanInput<'_>) -> Vec<PlanStep> {
    let may_change_templates =
        !input.checked.founded || input.checked.spec.update.strategy == UpdateStrategy::OnDelete;
    let mut steps = Vec::new();
    for validator in &input.checked.spec.validators {
        if let Some(refusal) = input.checked.barred.get(&validator.name) {
            steps.extend(scale_barred(input, validator, &refusal.reason).map(PlanStep::Apply));
            continue;
        }
        let desired = input.desired_stateful_set(validator);
        match input.live_stateful_set(validator) {
            None if input.checked.key_secrets.awaited.contains(&validator.name) => {}
            None if waits_for_backup(input, validator) => {}
            // A later pass creates the StatefulSet again, once it is gone.
            Some(live) if is_being_deleted(live) => {}
            Some(live) if !may_change_templates && !has_desired_template(desired, live) => {
                steps.extend(scale_with_live_template(desired, live).map(PlanStep::Apply));
            }
            _ => {
                steps.extend(apply_if_needed(input, &objects::config(input.checked, validator)));
                steps.extend(apply_if_needed(input, desired));
            }
        }
    }
    steps
}

/// Restarts validators that were voted out and are to return. No election accepts their consensus keys again,
/// and a validator makes a new key when it starts. Such a validator has no vote, so its restart needs no check of the
/// quorum.
pub(super) fn restart_for_new_keys(input: &PlanInput<'_>) -> Vec<PlanStep> {
    let mut steps = Vec::new();
    for ValidatorSpec { name, .. } in input.changeable_validators() {
        let has_retired_key =
            input.observed.report(name).is_some_and(|report| report.consensus_key_retired);
        if has_retired_key && input.checked.membership.is_pending(name) {
            steps.extend(restart_pod(input, name));
        }
    }
    steps
}

/// A ConfigMap lists the members that the spec wants. This annotates the pods that may still mount an old copy of it.
/// Without the annotation, their kubelets would update the mounted files only after a minute or two.
pub(super) fn announce_members(input: &PlanInput<'_>) -> Vec<PlanStep> {
    let name = input.checked.name.desired_members();
    let Some(desired) = input.supporting_objects.iter().find(|manifest| manifest.name == name)
    else {
        return vec![];
    };
    // The kubelets must find the new ConfigMap, so the annotations wait until it is applied.
    if apply_if_needed(input, desired).is_some() {
        return vec![];
    }
    let members_hash = hash(&desired.value["data"]);
    let listed = input.changeable_validators().map(|validator| &validator.name);
    let mut steps = Vec::new();
    // `left_out` has the local validators that the spec has dropped. Elections may still need their votes.
    for validator in listed.chain(&input.checked.membership.left_out) {
        let health = input.health(validator);
        let is_annotated = health.pod_annotation(ANNOTATION_MEMBERS) == Some(members_hash.as_str());
        if health.is_running() && !health.is_terminating() && !is_annotated {
            steps.push(PlanStep::AnnotatePod {
                pod: input.checked.name.pod(validator),
                annotation: ANNOTATION_MEMBERS,
                value: members_hash.clone(),
            });
        }
    }
    steps
}

/// Whether this validator copies a backup from another validator that does not answer yet. If the backup is on a
/// claim, only the first validator mounts it, and the others fetch it from that validator.
fn waits_for_backup(input: &PlanInput<'_>, validator: &ValidatorSpec) -> bool {
    let source = objects::restores_through(input.checked, validator);
    source.is_some_and(|source| input.observed.report(source).is_none())
}

/// Starts or stops a barred validator with its live template, as far as the reason for the bar allows.
fn scale_barred(
    input: &PlanInput<'_>,
    validator: &ValidatorSpec,
    reason: &Reason,
) -> Option<Manifest> {
    let live = input.live_stateful_set(validator).filter(|live| !is_being_deleted(live))?;
    let is_fenced = input.is_fenced(&validator.name);
    let may_scale = match reason {
        // The live template has the present key and its signer.
        Reason::KeyChangeHeld | Reason::ReadmissionHeld => true,
        // The claim is deleted when the pod ends. A fence names the validator, but a suspension promises to keep
        // all volumes.
        Reason::VolumeTerminating => is_fenced,
        // Without its own volume, a validator may stop but not start.
        _ => is_fenced || input.checked.spec.suspend,
    };
    if !may_scale {
        return None;
    }
    scale_with_live_template(input.desired_stateful_set(validator), live)
}

/// Makes a StatefulSet with the live template and the desired replicas. Returns `None` if the replicas
/// are as desired.
fn scale_with_live_template(desired: &Manifest, live: &Value) -> Option<Manifest> {
    let replicas = desired.value.pointer("/spec/replicas")?;
    if live.pointer("/spec/replicas") == Some(replicas) {
        return None;
    }
    let mut template = live.pointer("/spec/template")?.clone();
    // The API server returns unset fields of pod templates as null, but does not accept them.
    objects::remove_nulls(&mut template);
    let mut manifest = desired.clone();
    manifest.value["spec"]["template"] = template;
    Some(manifest)
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use jiff::Timestamp;
    use serde_json::json;

    use super::*;
    use crate::{
        check::{Checked, Refusal},
        condition::{
            ConditionType,
            Reason::{KeyChangeHeld, VolumeForeignChain, VolumeLost, VolumeTerminating},
        },
        crd::BlockchainCluster,
        observe::{Observed, ObserverPods, PodDefaults},
    };

    fn observed_with(stateful_set: &Manifest) -> Observed {
        let key = (Kind::StatefulSet, stateful_set.name.clone());
        Observed {
            now: Timestamp::UNIX_EPOCH,
            objects: BTreeMap::from([(key, stateful_set.value.clone())]),
            pods: BTreeMap::new(),
            nodes: BTreeMap::new(),
            observers: ObserverPods::default(),
            genesis_reference: None,
            prefix_rivals: vec![],
            installed: BTreeSet::new(),
            default_image: String::new(),
            pod_defaults: PodDefaults::default(),
            refused_pods: BTreeMap::new(),
            mutations: BTreeMap::new(),
        }
    }

    #[test]
    fn a_barred_validator_is_scaled_with_its_live_template_where_that_is_safe() {
        #[rustfmt::skip]
        let table = [ // reason, fenced, suspended, live replicas, applied replicas
            (VolumeTerminating,  true,  false, 1, Some(0)),
            (VolumeTerminating,  true,  true,  1, Some(0)),
            (VolumeTerminating,  false, true,  1, None),
            (VolumeTerminating,  false, false, 0, None),
            (VolumeLost,         false, true,  1, Some(0)),
            (VolumeLost,         false, false, 0, None),
            (VolumeForeignChain, true,  false, 1, Some(0)),
            (VolumeForeignChain, false, false, 0, None),
            (KeyChangeHeld,      true,  false, 1, Some(0)),
            (KeyChangeHeld,      false, true,  1, Some(0)),
            (KeyChangeHeld,      false, false, 0, Some(1)),
            (KeyChangeHeld,      false, false, 1, None),
        ];
        for (reason, is_fenced, is_suspended, live_replicas, applied_replicas) in table {
            let case = format!("{reason:?}, fenced {is_fenced}, suspended {is_suspended}");
            let spec = json!({ "validators": [{ "name": "alice" }], "suspend": is_suspended });
            let mut cluster = BlockchainCluster::new("demo", serde_json::from_value(spec).unwrap());
            if is_fenced {
                cluster.spec.fenced_validators = vec!["alice".into()];
            }
            let mut checked = Checked::assumed(&cluster, None, "r.example/cairn:2");
            let refusal = Refusal {
                reason,
                condition: ConditionType::StorageHealthy,
                field: String::new(),
                message: String::new(),
            };
            checked.barred.insert("alice".into(), refusal);
            let mut live = objects::stateful_set(&checked, &checked.spec.validators[0]);
            live.value["spec"]["replicas"] = json!(live_replicas);
            live.value["spec"]["template"] = json!({ "spec": { "hostname": "earlier" } });
            let observed = observed_with(&live);

            let steps = apply_stateful_sets(&PlanInput::new(&cluster, &checked, &observed));

            let mut expected = Vec::new();
            if let Some(replicas) = applied_replicas {
                live.value["spec"]["replicas"] = json!(replicas);
                expected.push(PlanStep::Apply(live));
            }
            assert_eq!(steps, expected, "{case}");
        }
    }
}
