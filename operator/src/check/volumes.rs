//! Checks the validators' volumes. They hold keys and signing state, so a volume that is missing,
//! being deleted, or of another chain is never replaced silently. One exception: a validator whose
//! member key is in a Secret gets an empty volume, follows the chain on it, and signs nothing.

use std::collections::BTreeMap;

use cairn_ledger::protocol::Protocol;
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use serde_json::Value;

use super::{Checked, Refusal};
use crate::{
    crd::{BlockchainClusterSpec, ValidatorSpec},
    manifest::Kind,
    names::{ClusterName, LABEL_CHAIN},
    observe::Observed,
    quantity::bytes,
};

/// Sizes that are no quantities.
pub(super) fn refusals(spec: &BlockchainClusterSpec) -> Vec<Refusal> {
    let refusal = |validator: &ValidatorSpec| {
        let Quantity(size) = &validator.storage.as_ref().unwrap_or(&spec.storage.data).size;
        let message = format!("size {size} is not a quantity above 0, such as 20Gi");
        (!matches!(bytes(size), Some(1..))).then(|| invalid(validator, message))
    };
    once_for_each_field(spec.validators.iter().filter_map(refusal).collect())
}

/// Gives each validator the size and class of its existing claim where they cannot be changed. The
/// size of the spec is a minimum, because an autoresizer may enlarge a claim. Returns the classes that
/// differ.
pub(super) fn adopt_existing(
    name: &ClusterName,
    spec: &mut BlockchainClusterSpec,
    observed: &Observed,
) -> Vec<Refusal> {
    let mut refusals = Vec::new();
    for validator in &mut spec.validators {
        let Some(live) = claim(name, &validator.name, observed) else { continue };
        let text = |pointer| live.pointer(pointer).and_then(Value::as_str);
        let mut volume = validator.storage.as_ref().unwrap_or(&spec.storage.data).clone();
        if let Some(size) = text("/spec/resources/requests/storage")
            && bytes(size) > bytes(&volume.size.0)
        {
            volume.size = Quantity(size.to_owned());
        }
        if let (Some(wanted), Some(class)) =
            (&mut volume.storage_class_name, text("/spec/storageClassName"))
            && wanted != class
        {
            let claim = name.claim(&validator.name);
            let message = format!(
                "storageClassName is {wanted}, {claim} is of {class}: it cannot be changed"
            );
            refusals.push(invalid(validator, message));
            class.clone_into(wanted);
        }
        validator.storage = Some(volume);
    }
    once_for_each_field(refusals)
}

fn invalid(validator: &ValidatorSpec, message: String) -> Refusal {
    let field = match validator.storage {
        Some(_) => format!("spec.validators[{}].storage", validator.name),
        None => "spec.storage.data".into(),
    };
    Refusal { reason: "SpecInvalid", condition: "SpecValid", field, message }
}

/// A field that is wrong for every volume is reported once.
fn once_for_each_field(mut refusals: Vec<Refusal>) -> Vec<Refusal> {
    refusals.dedup_by(|a, b| a.field == b.field);
    refusals
}

/// Validators whose volumes do not allow changes, and why.
pub(super) fn barred(checked: &Checked, observed: &Observed) -> BTreeMap<String, Refusal> {
    let Checked { name, spec, .. } = checked;
    let power = checked.power.as_ref();
    let protocol = checked.protocol;
    let chain = checked.genesis.as_ref().map(|genesis| genesis.chain().to_string());
    let votes = |validator: &str| power.is_some_and(|power| power.held_by(validator) > 0);
    let otherwise = if protocol.map(Protocol::of).is_some_and(Protocol::changes_validators) {
        "or give it a memberKeySecret, or remove it from spec.validators and add it again once it has left: then an election gives it new keys"
    } else {
        "without it the validator cannot rejoin, because the federation does not know its keys"
    };
    let mut barred = BTreeMap::new();
    for founder in &spec.validators {
        let validator = &founder.name;
        let claim_name = name.claim(validator);
        let live = claim(name, validator, observed);
        let (reason, message) = match live {
            None if checked.founded && votes(validator) && !may_start_empty(spec, founder) => (
                "VolumeLost",
                format!(
                    "the volume {claim_name} with the keys of {validator} is missing: create a claim of that name for the volume itself (spec.volumeName), never for an older copy; {otherwise}"
                ),
            ),
            Some(live) if live.pointer("/metadata/deletionTimestamp").is_some() => (
                "VolumeTerminating",
                format!(
                    "the volume {claim_name} is marked for deletion, and is deleted when the pod of {validator} ends: {}",
                    before_deletion(founder, protocol)
                ),
            ),
            Some(live) => match (label(live), &chain) {
                (Some(label), Some(chain)) if !chain.starts_with(label) => (
                    "VolumeForeignChain",
                    format!(
                        "the volume {claim_name} belongs to the chain {label}…, not to {chain}: rename this cluster or the validator, or delete the volume if it is not needed"
                    ),
                ),
                _ => continue,
            },
            None => continue,
        };
        let field = format!("spec.validators[{validator}]");
        let refusal = Refusal { reason, condition: "StorageHealthy", field, message };
        barred.insert(validator.clone(), refusal);
    }
    barred
}

/// What to do about a claim that is being deleted. With a copy of its volume, a validator could sign twice.
fn before_deletion(validator: &ValidatorSpec, protocol: Option<u16>) -> String {
    let keep = "to keep the volume, keep the pod running until its PersistentVolume has the reclaim policy Retain, then fence the validator and create the claim again with spec.volumeName; never use a copy or a snapshot";
    let registers_keys = protocol.map(Protocol::of).is_some_and(Protocol::changes_validators);
    if registers_keys && validator.member_key_secret.is_some() {
        return format!(
            "if the others have a quorum, delete the pod, and the validator votes again on an empty volume; {keep}"
        );
    }
    keep.to_owned()
}

/// Whether a validator that votes may get an empty volume: the federation knows its member key, and it is
/// meant to run. While it is stopped, its lost volume can still be restored.
fn may_start_empty(spec: &BlockchainClusterSpec, validator: &ValidatorSpec) -> bool {
    validator.member_key_secret.is_some()
        && !spec.suspend
        && !spec.fenced_validators.contains(&validator.name)
}

/// The chain of a volume, from its label.
pub(super) fn label(live: &Value) -> Option<&str> {
    live.get("metadata")?.get("labels")?.get(LABEL_CHAIN)?.as_str()
}

/// The claim of a validator's volume, if it exists.
pub(super) fn claim<'a>(
    name: &ClusterName,
    validator: &str,
    observed: &'a Observed,
) -> Option<&'a Value> {
    observed.objects.get(&(Kind::PersistentVolumeClaim, name.claim(validator)))
}
