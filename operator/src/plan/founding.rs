//! The steps before the chain exists: publish the genesis, and make the validators read it at once.

use super::{
    PlanStep,
    changes::{NextAction, pending_changes},
    input::PlanInput,
    writes::{apply_if_needed, restart_pod},
};
use crate::{
    manifest::{Kind, controller_uid},
    names::ANNOTATION_GENESIS,
    objects,
};

/// Publishes the genesis once it can be made. Afterwards only its labels and owner can change.
pub(super) fn publish_genesis(input: &PlanInput<'_>) -> Option<PlanStep> {
    let genesis = input.checked.genesis.as_ref()?;
    let manifest = objects::genesis(input.checked, genesis);
    let Some(live) = input.observed.object(Kind::ConfigMap, &manifest.name) else {
        return Some(PlanStep::CreateGenesis(manifest));
    };
    // The document is immutable, so a ConfigMap that a person has restored with other text is left as it is.
    // `check` has made sure that it has the genesis of this chain.
    if live["data"] != manifest.value["data"] {
        return None;
    }
    // A genesis that is to outlive the cluster must lose its owner, or it is deleted with the cluster. The step removes
    // the owner in a second request. If only that request has failed, `apply_if_needed` sees no difference, because it
    // ignores fields that the manifest lacks.
    let must_lose_owner = controller_uid(live) == Some(input.checked.uid.as_str())
        && controller_uid(&manifest.value).is_none();
    if must_lose_owner {
        return Some(PlanStep::Apply(manifest));
    }
    apply_if_needed(input, &manifest)
}

/// Annotates the pods that still wait for the published genesis. Without the annotation, their kubelets
/// would update the file only after a minute or two.
pub(super) fn announce_genesis(input: &PlanInput<'_>) -> Vec<PlanStep> {
    let Some(genesis) = &input.checked.genesis else { return vec![] };
    let chain_id = genesis.chain().to_string();
    let mut steps = Vec::new();
    for validator in input.changeable_validators() {
        let health = input.health(&validator.name);
        let awaits_genesis = health.report().is_some_and(|report| report.phase == "founding");
        let is_annotated = health.pod_annotation(ANNOTATION_GENESIS) == Some(chain_id.as_str());
        if awaits_genesis && !is_annotated && !health.is_terminating() {
            steps.push(PlanStep::AnnotatePod {
                pod: input.checked.name.pod(&validator.name),
                annotation: ANNOTATION_GENESIS,
                value: chain_id.clone(),
            });
        }
    }
    steps
}

/// Restarts all pods with outdated templates at once. No validator votes yet, so no quorum can be lost.
pub(super) fn restart_outdated_pods(input: &PlanInput<'_>) -> Vec<PlanStep> {
    pending_changes(input)
        .into_iter()
        .filter(|change| matches!(change.next, NextAction::Restart))
        .filter_map(|change| restart_pod(input, &change.validator))
        .collect()
}
