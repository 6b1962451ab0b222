//! Objects for the Prometheus operator: scrape configuration and alerts. The rules are those of
//! `cairn_dashboards::rules`, restricted to one cluster.
//! `k8s-openapi` lacks these kinds, so they are built with `json!`.

use cairn_dashboards::rules::{self, Scope};
use serde_json::{Value, json};

use super::owned_manifest;
use crate::{
    check::Checked,
    manifest::{Kind, Manifest},
    names::{LABEL_CLUSTER, LABEL_VALIDATOR},
};

pub(super) fn manifests(checked: &Checked) -> Vec<Manifest> {
    let monitoring = &checked.spec.monitoring;
    let mut manifests = vec![];
    let name = &checked.name;
    if monitoring.pod_monitor && !checked.is_without_validators() {
        manifests.push(monitoring_manifest(
            checked,
            Kind::PodMonitor,
            &name.name,
            pod_monitor(checked),
        ));
    }
    if monitoring.pod_monitor && checked.spec.observers.is_some() {
        manifests.push(monitoring_manifest(
            checked,
            Kind::PodMonitor,
            &name.observers(),
            observer_monitor(checked),
        ));
    }
    if monitoring.rules {
        manifests.push(monitoring_manifest(
            checked,
            Kind::PrometheusRule,
            &name.name,
            rules(checked),
        ));
    }
    manifests
}

fn monitoring_manifest(checked: &Checked, kind: Kind, name: &str, spec: Value) -> Manifest {
    let body = json!({ "metadata": { "labels": checked.spec.monitoring.labels }, "spec": spec });
    owned_manifest(checked, kind, name.to_owned(), None, body)
}

fn pod_monitor(checked: &Checked) -> Value {
    json!({
        "selector": { "matchLabels": checked.name.selector() },
        // Rules and dashboards distinguish clusters and validators by these labels.
        "podTargetLabels": [LABEL_CLUSTER, LABEL_VALIDATOR],
        "podMetricsEndpoints": [{ "port": "admin", "path": "/metrics" }],
    })
}

/// Rules about the quorum leave out series with `cairndb_io_observer`. The others name the pod.
fn observer_monitor(checked: &Checked) -> Value {
    let relabelings = json!([
        { "action": "replace", "targetLabel": "cairndb_io_observer", "replacement": "true" },
        { "action": "replace", "targetLabel": "cairndb_io_validator", "sourceLabels": ["__meta_kubernetes_pod_name"] },
    ]);
    json!({
        "selector": { "matchLabels": checked.name.observer_selector() },
        "podTargetLabels": [LABEL_CLUSTER],
        "podMetricsEndpoints": [{ "port": "admin", "path": "/metrics", "relabelings": relabelings }],
    })
}

fn rules(checked: &Checked) -> Value {
    let cluster = &checked.name;
    let scope = Scope::One(&cluster.namespace, &cluster.name);
    let mut rules = rules::value(&rules::validators(), &format!("cairn.{}", cluster.name), scope);
    // Before the genesis is published, or while all validators are stopped, none is expected to
    // run.
    if checked.spec.suspend || !checked.founded || checked.is_without_validators() {
        let groups = rules["groups"].as_array_mut().into_iter().flatten();
        for rules in groups.filter_map(|group| group["rules"].as_array_mut()) {
            rules.retain(|rule| rule["alert"] != "CairnNoValidators");
        }
    }
    rules
}
