//! Makes single steps, and plans the writes to the objects that support the validators.
//!
//! *Supporting objects* are all but the genesis and each validator's claim, configuration and StatefulSet. A
//! [`Manifest`] is an object as the spec wants it, and `live` is that object as the API server has it.

use std::collections::BTreeSet;

use serde_json::Value;

use super::{PlanStep, input::PlanInput};
use crate::{
    manifest::{Kind, Manifest, controller_uid, is_being_deleted},
    names::LABEL_VALIDATOR,
};

/// Applies the Services, policies, disruption budget and other supporting objects that are missing or differ.
pub(super) fn apply_supporting_objects(input: &PlanInput<'_>) -> Vec<PlanStep> {
    let manifests = input.supporting_objects.iter();
    manifests.filter_map(|manifest| apply_if_needed(input, manifest)).collect()
}

/// Deletes objects of this cluster that the spec does not need. Volumes, the genesis and objects of
/// validators whose vote may still be needed are kept.
pub(super) fn delete_unneeded(input: &PlanInput<'_>) -> Vec<PlanStep> {
    let checked = input.checked;
    let mut desired = BTreeSet::from([(Kind::ConfigMap, checked.name.genesis())]);
    for manifest in &input.supporting_objects {
        desired.insert((manifest.kind, manifest.name.clone()));
    }
    for validator in &checked.spec.validators {
        desired.insert((Kind::StatefulSet, checked.name.validator(&validator.name)));
        desired.insert((Kind::ConfigMap, checked.name.validator(&validator.name)));
    }
    let mut steps = Vec::new();
    for (key, live) in &input.observed.objects {
        let (kind, name) = key;
        let is_kept = *kind == Kind::PersistentVolumeClaim
            || desired.contains(key)
            || belongs_to_voter(input, live);
        let is_ours = controller_uid(live) == Some(checked.uid.as_str());
        if is_ours && !is_kept && !is_being_deleted(live) {
            steps.extend(delete(*kind, name, live));
        }
    }
    steps
}

/// Applies an object if it is missing, or differs in more than what Kubernetes' admission control, such as a webhook,
/// changed when it was applied. An object that is being deleted is created again once it is gone.
pub(super) fn apply_if_needed(input: &PlanInput<'_>, manifest: &Manifest) -> Option<PlanStep> {
    let is_needed = match input.observed.object(manifest.kind, &manifest.name) {
        None => true,
        Some(live) => {
            !is_being_deleted(live)
                && manifest.differs(live)
                && !differs_only_by_admission(input, manifest, live)
        }
    };
    is_needed.then(|| PlanStep::Apply(manifest.clone()))
}

/// Replaces a validator's pod, unless it has none or the pod is already being deleted.
pub(super) fn restart_pod(input: &PlanInput<'_>, validator: &str) -> Option<PlanStep> {
    let health = input.health(validator);
    if health.is_terminating() {
        return None;
    }
    Some(PlanStep::RestartPod {
        validator: validator.to_owned(),
        pod: input.checked.name.pod(validator),
        uid: health.pod_uid()?.to_owned(),
    })
}

/// Deletes exactly the observed object, which its uid identifies.
pub(super) fn delete(kind: Kind, name: &str, live: &Value) -> Option<PlanStep> {
    let uid = live["metadata"]["uid"].as_str()?;
    Some(PlanStep::Delete { kind, name: name.to_owned(), uid: uid.to_owned() })
}

/// The key that sorts steps so that a pod's dependencies come before the pod.
pub(super) fn apply_order(step: &PlanStep) -> usize {
    match step {
        PlanStep::Apply(manifest) => manifest.kind.rank(),
        _ => Kind::ALL.len(),
    }
}

/// Whether the object differs exactly as it did when this process last applied the manifest. Applying it again would
/// change nothing, and would be repeated in every pass.
fn differs_only_by_admission(input: &PlanInput<'_>, manifest: &Manifest, live: &Value) -> bool {
    let accepted = input.observed.mutations.get(&(manifest.kind, manifest.name.clone()));
    accepted.is_some_and(|accepted| manifest.mutation(live).as_ref() == Some(accepted))
}

/// Whether an object belongs to a validator whose vote may still be needed.
fn belongs_to_voter(input: &PlanInput<'_>, live: &Value) -> bool {
    let validator = live["metadata"]["labels"][LABEL_VALIDATOR].as_str();
    validator.is_some_and(|validator| input.checked.needed.contains(validator))
}
