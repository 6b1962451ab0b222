//! The objects of one validator (configuration, StatefulSet, volume), and the genesis that all
//! validators read.

use cairn_ledger::genesis::Genesis;
use k8s_openapi::{
    api::apps::v1::{StatefulSet, StatefulSetSpec, StatefulSetUpdateStrategy},
    api::core::v1::{
        ConfigMap, PersistentVolumeClaim, PersistentVolumeClaimSpec, VolumeResourceRequirements,
    },
    apimachinery::pkg::apis::meta::v1::ObjectMeta,
};

use super::{
    config as configuration, is_stopped, owned_manifest,
    parts::{StringMap, config_map, default, selector, string_map, variant_name, with_labels},
    pod, retained_manifest,
};
use crate::{
    check::Checked,
    crd::{ValidatorSpec, VolumeSpec},
    manifest::{Kind, Manifest, hash},
    names::{
        ANNOTATION_HAS_MEMBER_KEY, ANNOTATION_KEY_SECRET, ANNOTATION_TEMPLATE, CONFIG_KEY,
        GENESIS_KEY, LABEL_CHAIN,
    },
};

/// How many earlier pod templates the API server keeps.
const REVISIONS: i32 = 3;

/// A validator's `cairn.toml`. It is applied together with the StatefulSet when the validator is
/// updated: if its pod is replaced before that, it must start with its previous configuration.
#[must_use]
pub fn config(checked: &Checked, validator: &ValidatorSpec) -> Manifest {
    let text = configuration::cairn_toml(checked, validator);
    let name = checked.name.validator(&validator.name);
    let body = config_map([(CONFIG_KEY, Some(text))]);
    owned_manifest(checked, Kind::ConfigMap, name, Some(&validator.name), body)
}

/// The StatefulSet of a validator. The number of replicas is not part of the template, so stopping
/// and starting does not change the template's hash.
#[must_use]
pub fn stateful_set(checked: &Checked, validator: &ValidatorSpec) -> Manifest {
    let name = checked.name.validator(&validator.name);
    let mut template = pod::template(checked, validator);
    template["metadata"]["annotations"][ANNOTATION_TEMPLATE] = hash(&template).into();
    let replicas = (!is_stopped(checked, &validator.name)).into();
    let set =
        set_without_template(&name, checked.name.validator_selector(&validator.name), replicas);
    let mut manifest = owned_manifest(checked, Kind::StatefulSet, name, Some(&validator.name), set);
    manifest.value["spec"]["template"] = template;
    manifest
}

/// A StatefulSet whose controller replaces no pods: the operator deletes a validator's pod to update it.
pub(super) fn set_without_template(service: &str, pods: StringMap, replicas: i32) -> StatefulSet {
    let on_delete = StatefulSetUpdateStrategy { type_: Some("OnDelete".into()), ..default() };
    let spec = StatefulSetSpec {
        replicas: Some(replicas),
        selector: selector(pods),
        service_name: Some(service.into()),
        pod_management_policy: Some("Parallel".into()),
        update_strategy: Some(on_delete),
        revision_history_limit: Some(REVISIONS),
        ..default()
    };
    StatefulSet { spec: Some(spec), ..default() }
}

/// The hash of a StatefulSet's pod template. Its pods have it as an annotation.
#[must_use]
pub fn template_hash(stateful_set: &Manifest) -> &str {
    let annotations = &stateful_set.value["spec"]["template"]["metadata"]["annotations"];
    annotations[ANNOTATION_TEMPLATE].as_str().unwrap_or_default()
}

/// The claim of a validator's volume. It is separate from the StatefulSet, so that it can grow
/// without a change there. It has the chain id as a label once there is a genesis.
#[must_use]
pub fn claim(checked: &Checked, validator: &ValidatorSpec) -> Manifest {
    let volume = validator.storage.as_ref().unwrap_or(&checked.spec.storage.data);
    let metadata = checked.genesis.as_ref().map(with_chain_label).unwrap_or_default();
    let body = PersistentVolumeClaim { metadata, spec: Some(claim_spec(volume)), ..default() };
    let name = checked.name.claim(&validator.name);
    let mut claim =
        retained_manifest(checked, Kind::PersistentVolumeClaim, name, Some(&validator.name), body);
    if checked.membership.keys_on_volumes.contains(&validator.name) {
        claim.value["metadata"]["annotations"][ANNOTATION_HAS_MEMBER_KEY] = "true".into();
    }
    if let Some(secret) = checked.key_secrets.remembered.get(&validator.name) {
        claim.value["metadata"]["annotations"][ANNOTATION_KEY_SECRET] = secret.as_str().into();
    }
    claim
}

pub(crate) fn claim_spec(volume: &VolumeSpec) -> PersistentVolumeClaimSpec {
    let requests = Some([("storage".to_owned(), volume.size.clone())].into());
    PersistentVolumeClaimSpec {
        access_modes: Some(vec![variant_name(volume.access_mode)]),
        resources: Some(VolumeResourceRequirements { requests, ..default() }),
        storage_class_name: volume.storage_class_name.clone(),
        ..default()
    }
}

/// The genesis document. After it was created, only its labels can change.
#[must_use]
pub fn genesis(checked: &Checked, genesis: &Genesis) -> Manifest {
    let data = config_map([(GENESIS_KEY, Some(genesis.to_json()))]);
    let body = ConfigMap { metadata: with_chain_label(genesis), immutable: Some(true), ..data };
    retained_manifest(checked, Kind::ConfigMap, checked.name.genesis(), None, body)
}

/// Label values have at most 63 characters, a chain id has 64.
fn with_chain_label(genesis: &Genesis) -> ObjectMeta {
    let mut chain = genesis.chain().to_string();
    chain.truncate(63);
    with_labels(string_map([(LABEL_CHAIN, &chain)]))
}
