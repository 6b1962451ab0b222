//! Reads what the manifests of observers depend on, besides the spec: their key, their volumes, and whether
//! they can be admitted.

use std::collections::{BTreeMap, BTreeSet};

use cairn_api_types::address::parse_key;
use serde_json::{Value, json};

use super::{Checked, Refusal};
use crate::{
    crd::{BlockchainCluster, VolumeSpec},
    manifest::Kind,
    names::{ClusterName, LABEL_VALIDATOR, OBSERVERS_KEY},
    observe::Observed,
    quantity::bytes,
};

/// What exists of a cluster's observers.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ExistingObservers {
    /// The public key that they share, once a pod has reported it.
    pub public_key: Option<String>,
    /// Whether the validators have a list of observers. It then stays, because only a list revokes.
    pub has_list: bool,
    /// The claim template of their StatefulSet, which cannot change.
    pub claim_template: Option<VolumeSpec>,
    /// Their volumes by ordinal, with the size that each should have now.
    pub volumes: BTreeMap<u32, VolumeSpec>,
}

pub(super) fn existing(
    cluster: &BlockchainCluster,
    name: &ClusterName,
    observed: &Observed,
) -> ExistingObservers {
    let live = |kind, name| observed.objects.get(&(kind, name));
    let own = cluster.spec.observers.as_ref().map(|it| it.storage.as_ref());
    let wanted = own.map(|own| own.unwrap_or(&cluster.spec.storage.data));
    let volume = |((kind, claim), live): (&(Kind, String), &Value)| {
        let ordinal = name.observer_ordinal(claim.strip_prefix("data-")?)?;
        let is_observers = live["metadata"]["labels"][LABEL_VALIDATOR].is_null();
        let mut volume =
            volume_of(live).filter(|_| *kind == Kind::PersistentVolumeClaim && is_observers)?;
        // The API server lets only a bound claim grow.
        if let Some(wanted) = wanted.filter(|it| bytes(&it.size.0) > bytes(&volume.size.0))
            && live["status"]["phase"] == "Bound"
        {
            volume.size = wanted.size.clone();
        }
        Some((ordinal, volume))
    };
    ExistingObservers {
        public_key: observer_key(cluster, observed),
        has_list: live(Kind::ConfigMap, name.desired_members())
            .is_some_and(|map| map["data"][OBSERVERS_KEY].is_string()),
        claim_template: live(Kind::StatefulSet, name.observers())
            .and_then(|set| volume_of(&set["spec"]["volumeClaimTemplates"][0])),
        volumes: observed.objects.iter().filter_map(volume).collect(),
    }
}

/// The key of the last replica, where an update to another key begins. While that pod does not answer, the
/// key stays as it is, so that no restart revokes it.
pub(crate) fn observer_key(cluster: &BlockchainCluster, observed: &Observed) -> Option<String> {
    let replicas = cluster.spec.observers.as_ref()?.replicas;
    let key_of = |ordinal: u32| {
        let report = observed.observers.nodes.get(&ordinal)?.as_ref().ok()?;
        Some(report.member_key.clone())
    };
    let recorded = || cluster.status.as_ref()?.observers.as_ref()?.public_key.clone();
    let last = replicas.checked_sub(1).and_then(key_of);
    last.or_else(recorded).or_else(|| (0..replicas).find_map(key_of))
}

/// Reports admissions that the validators cannot make. An invalid key is left out, because the validators
/// would reject the whole list.
pub(super) fn skip_inadmissible(checked: &mut Checked) {
    let refusal =
        |reason, field: String, message| Refusal { reason, condition: "SpecValid", field, message };
    let own = checked.spec.observers.as_ref().map(|_| "spec.observers");
    let field = own.or(checked.spec.admitted_observers.first().map(|_| "spec.admittedObservers"));
    if let Some(field) =
        field.filter(|_| !checked.can_admit_observers() && !checked.awaits_upgrade())
    {
        let message = "observers need protocol 3: set spec.chain.protocol to 3".to_owned();
        checked.skipped.push(refusal("ProtocolTooOld", field.into(), message));
    }
    let mut seen = BTreeSet::new();
    checked.spec.admitted_observers.retain(|observer| {
        let message = match parse_key(&observer.public_key).map(|key| seen.insert(key)) {
            Ok(true) => return true,
            // CEL cannot compare a key with its address.
            Ok(false) => "another admitted observer has this key: remove one".to_owned(),
            Err(error) => error.to_string(),
        };
        let field = format!("spec.admittedObservers[{}].publicKey", observer.name);
        checked.skipped.push(refusal("SpecInvalid", field, message));
        false
    });
}

fn volume_of(claim: &Value) -> Option<VolumeSpec> {
    let spec = claim.get("spec")?;
    let volume = json!({
        "size": spec["resources"]["requests"]["storage"],
        "storageClassName": spec["storageClassName"],
        "accessMode": spec["accessModes"][0],
    });
    serde_json::from_value(volume).ok()
}
