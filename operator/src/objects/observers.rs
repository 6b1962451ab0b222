//! The objects of a cluster's observers. No quorum depends on them, so they are one StatefulSet whose own
//! controller replaces the pods, and all of them may be written at any time.

mod config;
mod pod;
mod sinks;

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::{
    kept, network, owned, services,
    validator::{REVISIONS, claim_spec},
};
use crate::{
    check::Checked,
    crd::{DisruptionBudget, ObserversSpec, UpdateStrategy, VolumeSpec},
    manifest::{Kind, Manifest},
    names::{ADDRESSES_KEY, PORT_MESH},
};

pub(super) fn all(checked: &Checked) -> Vec<Manifest> {
    let mut manifests = claims(checked);
    let Some(observers) = &checked.spec.observers else { return manifests };
    let (spec, selector) = (&checked.spec, checked.name.observer_selector());
    let addresses = toml::Table::from_iter(
        config::peers(checked, observers).into_iter().map(|(name, it)| (name, it.into())),
    );
    let mut objects = vec![
        (Kind::ServiceAccount, json!({ "automountServiceAccountToken": false })),
        (Kind::ConfigMap, json!({ "data": { ADDRESSES_KEY: addresses.to_string() } })),
        (Kind::Service, services::of_api(checked, &observers.service, &selector)),
    ];
    if spec.network_policy.enabled {
        objects.push((Kind::NetworkPolicy, policy(checked, observers)));
    }
    if spec.availability.pod_disruption_budget == DisruptionBudget::Auto {
        let budget = json!({
            "maxUnavailable": 1,
            "selector": { "matchLabels": selector },
            "unhealthyPodEvictionPolicy": "AlwaysAllow",
        });
        objects.push((Kind::PodDisruptionBudget, json!({ "spec": budget })));
    }
    // Without the genesis a pod would wait for its mount, with a growing backoff.
    if checked.genesis.is_some() {
        objects.push((Kind::StatefulSet, stateful_set(checked, observers)));
    }
    let object = |(kind, rest)| {
        labelled(checked, owned(checked, kind, checked.name.observers(), None, rest))
    };
    manifests.extend(objects.into_iter().map(object));
    manifests
}

fn stateful_set(checked: &Checked, observers: &ObserversSpec) -> Value {
    // Pods below the partition keep their template.
    let rolling = |partition: u32| json!({ "type": "RollingUpdate", "rollingUpdate": { "partition": partition } });
    let strategy = match checked.spec.update.strategy {
        UpdateStrategy::Supervised if !checked.approved => rolling(observers.replicas),
        UpdateStrategy::Supervised | UpdateStrategy::RollingUpdate => rolling(0),
        UpdateStrategy::OnDelete => json!({ "type": "OnDelete" }),
    };
    let existing = checked.observers.claim_template.as_ref();
    json!({
        "spec": {
            "replicas": checked.spec.observer_replicas(),
            "selector": { "matchLabels": checked.name.observer_selector() },
            "serviceName": checked.name.observers(),
            "podManagementPolicy": "Parallel",
            "updateStrategy": strategy,
            "revisionHistoryLimit": REVISIONS,
            "template": pod::template(checked, observers),
            "volumeClaimTemplates": [{
                "metadata": { "name": "data", "labels": checked.name.observer_labels() },
                "spec": claim_spec(existing.unwrap_or_else(|| volume(checked, observers))),
            }],
        }
    })
}

/// The operator writes the claims before the StatefulSet would, because a claim template cannot grow. Those
/// of replicas that no longer run stay, and follow `retention.whenDeleted`.
fn claims(checked: &Checked) -> Vec<Manifest> {
    let observers = checked.spec.observers.iter();
    let wanted = observers.flat_map(|it| (0..it.replicas).map(|at| (at, volume(checked, it))));
    let mut volumes = BTreeMap::from_iter(wanted);
    volumes.extend(checked.observers.volumes.iter().map(|(at, volume)| (*at, volume)));
    let claim = |(ordinal, volume)| {
        let (name, rest) =
            (checked.name.observer_claim(ordinal), json!({ "spec": claim_spec(volume) }));
        labelled(checked, kept(checked, Kind::PersistentVolumeClaim, name, None, rest))
    };
    volumes.into_iter().map(claim).collect()
}

fn volume<'a>(checked: &'a Checked, observers: &'a ObserversSpec) -> &'a VolumeSpec {
    observers.storage.as_ref().unwrap_or(&checked.spec.storage.data)
}

fn policy(checked: &Checked, observers: &ObserversSpec) -> Value {
    let (peers, settings) =
        (config::peers(checked, observers), config::of_user(checked, observers));
    let ports = (peers.values().filter_map(|endpoint| network::port_of(endpoint)))
        .chain([PORT_MESH])
        .chain(sinks::ports(&observers.sinks))
        .chain(network::ports_of_urls(checked, Some(&settings)))
        .chain(observers.egress_ports.iter().copied());
    json!({ "spec": network::of_observers(checked, ports) })
}

fn labelled(checked: &Checked, mut manifest: Manifest) -> Manifest {
    for (key, label) in checked.name.observer_labels() {
        manifest.value["metadata"]["labels"][key] = label.into();
    }
    manifest
}
