//! The objects of one validator (configuration, StatefulSet, volume), and the genesis that all
//! validators read.

use cairn_ledger::genesis::Genesis;
use serde_json::{Value, json};

use super::{config as configuration, is_stopped, kept, owned, pod};
use crate::{
    check::Checked,
    crd::{ValidatorSpec, VolumeSpec},
    manifest::{Kind, Manifest, hash},
    names::{ANNOTATION_HAS_MEMBER_KEY, ANNOTATION_TEMPLATE, CONFIG_KEY, GENESIS_KEY, LABEL_CHAIN},
};

/// How many earlier pod templates the API server keeps.
pub(super) const REVISIONS: u32 = 3;

/// A validator's `cairn.toml`. It is applied together with the StatefulSet when the validator is
/// updated: if its pod is replaced before that, it must start with its previous configuration.
#[must_use]
pub fn config(checked: &Checked, validator: &ValidatorSpec) -> Manifest {
    let text = configuration::cairn_toml(checked, validator);
    let name = checked.name.validator(&validator.name);
    let rest = json!({ "data": { CONFIG_KEY: text } });
    owned(checked, Kind::ConfigMap, name, Some(&validator.name), rest)
}

/// The StatefulSet of a validator. The number of replicas is not part of the template, so stopping
/// and starting does not change the template's hash.
#[must_use]
pub fn stateful_set(checked: &Checked, validator: &ValidatorSpec) -> Manifest {
    let name = checked.name.validator(&validator.name);
    let mut template = pod::template(checked, validator);
    template["metadata"]["annotations"][ANNOTATION_TEMPLATE] = hash(&template).into();
    let mut rest = json!({
        "spec": {
            "replicas": u8::from(!is_stopped(checked, &validator.name)),
            "selector": { "matchLabels": checked.name.validator_selector(&validator.name) },
            "serviceName": name,
            "podManagementPolicy": "Parallel",
            // The operator deletes the pod when the validator is updated; the StatefulSet's
            // controller must not.
            "updateStrategy": { "type": "OnDelete" },
            "revisionHistoryLimit": REVISIONS,
        }
    });
    // Not inside `json!`, which would copy it.
    rest["spec"]["template"] = template;
    owned(checked, Kind::StatefulSet, name, Some(&validator.name), rest)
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
    let rest = json!({
        "metadata": { "labels": { LABEL_CHAIN: checked.genesis.as_ref().map(chain_label) } },
        "spec": claim_spec(volume),
    });
    let name = checked.name.claim(&validator.name);
    let mut claim = kept(checked, Kind::PersistentVolumeClaim, name, Some(&validator.name), rest);
    if checked.membership.keys_on_volumes.contains(&validator.name) {
        claim.value["metadata"]["annotations"][ANNOTATION_HAS_MEMBER_KEY] = "true".into();
    }
    claim
}

pub(super) fn claim_spec(
    VolumeSpec { size, storage_class_name, access_mode }: &VolumeSpec,
) -> Value {
    json!({
        "accessModes": [access_mode],
        "resources": { "requests": { "storage": size } },
        "storageClassName": storage_class_name,
    })
}

/// The genesis document. After it was created, only its labels can change.
#[must_use]
pub fn genesis(checked: &Checked, genesis: &Genesis) -> Manifest {
    let rest = json!({
        "metadata": { "labels": { LABEL_CHAIN: chain_label(genesis) } },
        "immutable": true,
        "data": { GENESIS_KEY: genesis.to_json() },
    });
    kept(checked, Kind::ConfigMap, checked.name.genesis(), None, rest)
}

/// Label values have at most 63 characters, a chain id has 64.
fn chain_label(genesis: &Genesis) -> String {
    let mut chain = genesis.chain().to_string();
    chain.truncate(63);
    chain
}
