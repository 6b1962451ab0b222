//! Checks the validators' volumes. They hold keys and signing state, so a volume that is missing,
//! being deleted, or of another chain is never replaced silently. One exception: a validator whose
//! member key is in a Secret gets an empty volume, follows the chain on it, and signs nothing.

use cairn_ledger::protocol::Protocol;
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use serde_json::Value;

use super::{Checked, Refusal};
use crate::{
    condition::{ConditionType, Explanation, Reason},
    crd::{BlockchainClusterSpec, ValidatorSpec},
    manifest::{Kind, is_being_deleted},
    names::{ClusterName, LABEL_CHAIN},
    observe::Observed,
    quantity::bytes,
};

const MEBIBYTE: u64 = 1 << 20;
/// The field for the volumes of nodes that have none of their own.
const COMMON_FIELD: &str = "spec.storage.data";

/// Refuses sizes that are not quantities above 0.
pub(super) fn check_sizes(spec: &BlockchainClusterSpec) -> Vec<Refusal> {
    let mut refusals = Vec::new();
    for validator in &spec.validators {
        let Quantity(size) = &validator.storage.as_ref().unwrap_or(&spec.storage.data).size;
        if !matches!(bytes(size), Some(1..)) {
            let message = format!("size {size} is not a quantity above 0, such as 20Gi");
            refusals.push(refuse_storage(validator, message));
        }
    }
    dedup_by_field(refusals)
}

/// Gives each validator the size and class of its existing claim where they cannot be changed. Returns a refusal
/// for each class that differs, and for each size that the driver cannot provide.
pub(super) fn adopt_existing(
    name: &ClusterName,
    spec: &mut BlockchainClusterSpec,
    observed: &Observed,
) -> Vec<Refusal> {
    let mut refusals = Vec::new();
    for validator in &mut spec.validators {
        let Some(live) = find_claim(name, &validator.name, observed) else { continue };
        let text = |pointer| live.pointer(pointer).and_then(Value::as_str);
        let mut volume = validator.storage.as_ref().unwrap_or(&spec.storage.data).clone();
        refusals.extend(refuse_infeasible(&storage_field(validator), &volume.size, live));
        volume.size = size_to_request(&volume.size, live);
        if let (Some(wanted), Some(class)) =
            (&mut volume.storage_class_name, text("/spec/storageClassName"))
            && wanted != class
        {
            let claim = name.claim(&validator.name);
            let message = format!(
                "storageClassName is {wanted}, {claim} is of {class}: it cannot be changed"
            );
            refusals.push(refuse_storage(validator, message));
            class.clone_into(wanted);
        }
        validator.storage = Some(volume);
    }
    if let Some(observers) = &spec.observers {
        let (field, volume) = match &observers.storage {
            Some(own) => ("spec.observers.storage", own),
            None => (COMMON_FIELD, &spec.storage.data),
        };
        for ordinal in 0..observers.replicas {
            let claim = observed.object(Kind::PersistentVolumeClaim, name.observer_claim(ordinal));
            refusals.extend(claim.and_then(|live| refuse_infeasible(field, &volume.size, live)));
        }
    }
    dedup_by_field(refusals)
}

/// The size that an existing claim should request. That of the spec is a minimum, because volumes do not shrink, and
/// an autoresizer may enlarge them. Only a request that the driver cannot meet is lowered.
pub(crate) fn size_to_request(wanted: &Quantity, claim: &Value) -> Quantity {
    let requested = claim["spec"]["resources"]["requests"]["storage"].as_str().unwrap_or_default();
    // Kubernetes accepts a lower request only while it is above the capacity.
    let least = match capacity_if_infeasible(claim).and_then(bytes) {
        Some(capacity) if bytes(requested) > Some(capacity.saturating_add(MEBIBYTE)) => {
            format!("{}Mi", capacity / MEBIBYTE + 1)
        }
        _ => requested.to_owned(),
    };
    if bytes(&least) > bytes(&wanted.0) { Quantity(least) } else { wanted.clone() }
}

/// The size of a claim's volume, if its driver has refused for good to enlarge it.
fn capacity_if_infeasible(claim: &Value) -> Option<&str> {
    let status = &claim["status"];
    let is_infeasible =
        status["allocatedResourceStatuses"]["storage"] == "ControllerResizeInfeasible";
    status["capacity"]["storage"].as_str().filter(|_| is_infeasible)
}

/// Refuses a size that the claim requests in vain.
fn refuse_infeasible(field: &str, wanted: &Quantity, claim: &Value) -> Option<Refusal> {
    let capacity = capacity_if_infeasible(claim)?;
    let requested = claim["spec"]["resources"]["requests"]["storage"].as_str()?;
    let name = claim["metadata"]["name"].as_str()?;
    (bytes(requested) == bytes(&wanted.0)).then(|| Refusal {
        reason: Reason::ResizeInfeasible,
        condition: ConditionType::StorageHealthy,
        field: field.to_owned(),
        message: format!(
            "the driver cannot enlarge {name} from {capacity} to {requested}: set a lower size"
        ),
    })
}

fn refuse_storage(validator: &ValidatorSpec, message: String) -> Refusal {
    Refusal::invalid(&storage_field(validator), message)
}

fn storage_field(validator: &ValidatorSpec) -> String {
    match validator.storage {
        Some(_) => format!("spec.validators[{}].storage", validator.name),
        None => COMMON_FIELD.into(),
    }
}

/// A field that is wrong for every volume is reported once.
fn dedup_by_field(mut refusals: Vec<Refusal>) -> Vec<Refusal> {
    refusals.dedup_by(|a, b| a.field == b.field);
    refusals
}

/// Bars the validators whose volumes do not allow changes.
pub(super) fn bar_validators(checked: &mut Checked, observed: &Observed) {
    for validator in &checked.spec.validators {
        if let Some(Explanation { reason, message }) = volume_problem(checked, validator, observed)
        {
            let field = format!("spec.validators[{}]", validator.name);
            let refusal =
                Refusal { reason, condition: ConditionType::StorageHealthy, field, message };
            checked.barred.insert(validator.name.clone(), refusal);
        }
    }
}

fn volume_problem(
    checked: &Checked,
    validator: &ValidatorSpec,
    observed: &Observed,
) -> Option<Explanation> {
    let name = &validator.name;
    let claim = checked.name.claim(name);
    let has_elections = checked.rules().is_some_and(Protocol::changes_validators);
    let Some(live) = find_claim(&checked.name, name, observed) else {
        let has_vote = checked.power_once_founded().is_some_and(|power| power.has_vote(name));
        if !has_vote || may_start_empty(&checked.spec, validator) {
            return None;
        }
        let otherwise = if has_elections {
            "or give it a memberKeySecret, or remove it from spec.validators and add it again once it has left: then an election gives it new keys"
        } else {
            "without it the validator cannot rejoin, because the federation does not know its keys"
        };
        let message = format!(
            "the volume {claim} with the keys of {name} is missing: create a claim of that name for the volume itself (spec.volumeName), never for an older copy; {otherwise}"
        );
        return Some(Explanation::new(Reason::VolumeLost, message));
    };
    if is_being_deleted(live) {
        let start_empty = if has_elections && validator.member_key_secret.is_some() {
            "if the others have a quorum, delete the pod, and the validator votes again on an empty volume; "
        } else {
            ""
        };
        // With a copy of its volume, a validator could sign twice.
        let keep = "to keep the volume, keep the pod running until its PersistentVolume has the reclaim policy Retain, then fence the validator and create the claim again with spec.volumeName; never use a copy or a snapshot";
        let message = format!(
            "the volume {claim} is marked for deletion, and is deleted when the pod of {name} ends: {start_empty}{keep}"
        );
        return Some(Explanation::new(Reason::VolumeTerminating, message));
    }
    let label = chain_label(live)?;
    let chain = checked.genesis.as_ref()?.chain().to_string();
    if chain.starts_with(label) {
        return None;
    }
    let message = format!(
        "the volume {claim} belongs to the chain {label}…, not to {chain}: rename this cluster or the validator, or delete the volume if it is not needed"
    );
    Some(Explanation::new(Reason::VolumeForeignChain, message))
}

/// Whether a validator that votes may get an empty volume: the federation knows its member key, and it is
/// meant to run. While it is stopped, its lost volume can still be restored.
fn may_start_empty(spec: &BlockchainClusterSpec, validator: &ValidatorSpec) -> bool {
    validator.member_key_secret.is_some() && !spec.suspend && !spec.is_fenced(&validator.name)
}

/// The beginning of the id of the chain that a volume belongs to.
pub(super) fn chain_label(claim: &Value) -> Option<&str> {
    claim["metadata"]["labels"][LABEL_CHAIN].as_str()
}

/// The claim of a validator's volume, if it exists.
pub(super) fn find_claim<'a>(
    name: &ClusterName,
    validator: &str,
    observed: &'a Observed,
) -> Option<&'a Value> {
    observed.object(Kind::PersistentVolumeClaim, name.claim(validator))
}
