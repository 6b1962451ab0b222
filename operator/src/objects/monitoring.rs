//! Objects for Prometheus and Grafana: scrape configuration, alerts and a dashboard. The rules are those of
//! `cairn_dashboards::rules`, restricted to one cluster.
//! `k8s-openapi` lacks these kinds, so they are built with `json!`.

use cairn_dashboards::{
    boards,
    rules::{self, Scope},
};
use serde_json::{Value, json};

use super::{merge, owned_manifest};
use crate::{
    check::Checked,
    manifest::{Kind, Manifest, short_hash},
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
    if monitoring.dashboards {
        manifests.push(dashboard(checked));
    }
    manifests
}

/// Grafana's sidecar writes the keys of all such ConfigMaps into one folder, so file, uid and title are the ledger's own.
fn dashboard(checked: &Checked) -> Manifest {
    let name = &checked.name;
    let uid = format!("cairn-{}", short_hash(name.to_string().as_bytes()));
    let text = boards::of_ledger(&uid, &name.namespace, &name.name);
    let mut body = json!({
        "metadata": { "labels": { "grafana_dashboard": "1" } },
        "data": { format!("{uid}.json"): text },
    });
    merge(&mut body["metadata"]["labels"], &json!(checked.spec.monitoring.labels));
    owned_manifest(checked, Kind::ConfigMap, name.dashboard(), None, body)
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
