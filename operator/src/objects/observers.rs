//! The objects of a cluster's observers. No quorum depends on them, so they are one StatefulSet whose own
//! controller replaces the pods, and all of them may be written at any time.

mod config;
mod pod;
mod sinks;

use std::collections::BTreeMap;

use k8s_openapi::{
    api::apps::v1::{RollingUpdateStatefulSetStrategy, StatefulSetUpdateStrategy},
    api::core::v1::PersistentVolumeClaim,
    api::networking::v1::NetworkPolicy,
    api::policy::v1::{PodDisruptionBudget, PodDisruptionBudgetSpec},
    apimachinery::pkg::apis::meta::v1::ObjectMeta,
    apimachinery::pkg::util::intstr::IntOrString,
};
use serde_json::Value;

use super::{
    history::{self, PORT_HTTPS},
    network, owned_manifest,
    parts::{config_map, default, selector, to_json, with_labels, without_kind},
    retained_manifest, services,
    validator::{claim_spec, set_without_template},
};
use crate::{
    check::Checked,
    crd::{DisruptionBudget, ObserversSpec, UpdateStrategy, VolumeSpec},
    manifest::{Kind, Manifest},
    names::{ADDRESSES_KEY, PORT_MESH},
};

pub(super) fn manifests(checked: &Checked) -> Vec<Manifest> {
    let mut manifests = claims(checked);
    let Some(observers) = &checked.spec.observers else { return manifests };
    let spec = &checked.spec;
    let pods = checked.name.observer_selector();
    let addresses = toml::Table::from_iter(
        config::peers(checked, observers).into_iter().map(|(name, address)| (name, address.into())),
    );
    let mut objects = vec![
        (Kind::ServiceAccount, to_json(services::account_without_token())),
        (Kind::ConfigMap, to_json(config_map([(ADDRESSES_KEY, Some(addresses.to_string()))]))),
        (Kind::Service, to_json(services::api_service(checked, &observers.service, pods.clone()))),
    ];
    if spec.network_policy.enabled {
        objects.push((Kind::NetworkPolicy, to_json(policy(checked, observers))));
    }
    if spec.availability.pod_disruption_budget != DisruptionBudget::Disabled {
        let spec = PodDisruptionBudgetSpec {
            max_unavailable: Some(IntOrString::Int(1)),
            selector: Some(selector(pods)),
            unhealthy_pod_eviction_policy: Some("AlwaysAllow".into()),
            ..default()
        };
        let budget = PodDisruptionBudget { spec: Some(spec), ..default() };
        objects.push((Kind::PodDisruptionBudget, to_json(budget)));
    }
    // Without the genesis a pod would wait for its mount, with a growing backoff.
    if checked.genesis.is_some() {
        objects.push((Kind::StatefulSet, stateful_set(checked, observers)));
    }
    let object = |(kind, body)| {
        with_observer_labels(
            checked,
            owned_manifest(checked, kind, checked.name.observers(), None, body),
        )
    };
    manifests.extend(objects.into_iter().map(object));
    manifests
}

fn stateful_set(checked: &Checked, observers: &ObserversSpec) -> Value {
    let name = &checked.name;
    let replicas = checked.spec.observer_replicas().cast_signed();
    let mut set = set_without_template(&name.observers(), name.observer_selector(), replicas);
    // Pods below the partition keep their template.
    let partition = match checked.spec.update.strategy {
        UpdateStrategy::Supervised if !checked.approved => Some(observers.replicas.cast_signed()),
        UpdateStrategy::Supervised | UpdateStrategy::RollingUpdate => Some(0),
        UpdateStrategy::OnDelete => None,
    };
    if partition.is_some() {
        set.spec.get_or_insert_default().update_strategy = Some(StatefulSetUpdateStrategy {
            type_: Some("RollingUpdate".into()),
            rolling_update: Some(RollingUpdateStatefulSetStrategy { partition, ..default() }),
        });
    }
    let existing = checked.observers.claim_template.as_ref();
    let claim = PersistentVolumeClaim {
        metadata: ObjectMeta { name: Some("data".into()), ..with_labels(name.observer_labels()) },
        spec: Some(claim_spec(existing.unwrap_or_else(|| volume(checked, observers)))),
        ..default()
    };
    let mut set = to_json(set);
    set["spec"]["template"] = pod::template(checked, observers);
    // The hashes of existing StatefulSets cover a claim template without a kind.
    set["spec"]["volumeClaimTemplates"] = [without_kind(claim)].into();
    set
}

/// The operator writes the claims before the StatefulSet would, because a claim template cannot grow. The
/// claims of replicas that no longer run stay, and follow `retention.whenDeleted`.
fn claims(checked: &Checked) -> Vec<Manifest> {
    let mut volumes = BTreeMap::new();
    if let Some(observers) = &checked.spec.observers {
        for ordinal in 0..observers.replicas {
            volumes.insert(ordinal, volume(checked, observers));
        }
    }
    for (ordinal, existing) in &checked.observers.volumes {
        volumes.insert(*ordinal, existing);
    }
    let claim = |(ordinal, volume)| {
        let name = checked.name.observer_claim(ordinal);
        let body = PersistentVolumeClaim { spec: Some(claim_spec(volume)), ..default() };
        with_observer_labels(
            checked,
            retained_manifest(checked, Kind::PersistentVolumeClaim, name, None, body),
        )
    };
    volumes.into_iter().map(claim).collect()
}

fn volume<'a>(checked: &'a Checked, observers: &'a ObserversSpec) -> &'a VolumeSpec {
    observers.storage.as_ref().unwrap_or(&checked.spec.storage.data)
}

fn policy(checked: &Checked, observers: &ObserversSpec) -> NetworkPolicy {
    let peers = config::peers(checked, observers);
    let settings = config::user_settings(checked, observers);
    let ports = (peers.values().filter_map(|endpoint| network::port_of(endpoint)))
        .chain([PORT_MESH])
        .chain(sinks::ports(&observers.sinks))
        .chain(network::ports_of_urls(checked, Some(&settings)))
        .chain(observers.restore.as_ref().map(|_| PORT_HTTPS))
        .chain(history::ports(observers.retention.as_ref()))
        .chain(observers.egress_ports.iter().copied());
    network::of_observers(checked, ports)
}

fn with_observer_labels(checked: &Checked, mut manifest: Manifest) -> Manifest {
    for (key, label) in checked.name.observer_labels() {
        manifest.value["metadata"]["labels"][key] = label.into();
    }
    manifest
}
