//! A Prometheus in a pod reads the targets of the charts' monitors, with the labels that dashboards
//! and alerts use.

use std::collections::BTreeSet;

use anyhow::ensure;
use serde_json::{Value, json};

use crate::{
    client::Client,
    federation::Federation,
    prometheus::{ask, finds, start},
    scenario::{Scenario, Unsupported},
};

/// Namespace and name of the operator's release.
const OPERATOR: (&str, &str) = ("cairn-system", "cairn-operator");

pub(super) fn run(scenario: &mut Scenario) -> anyhow::Result<()> {
    if !scenario.cluster.has_our_nodes() {
        let why = "the nodes of this cluster have no Prometheus image";
        return Err(Unsupported(why.into()).into());
    }
    let spec = json!({ "monitoring": { "podMonitor": true } });
    let federation = Federation::of_four(scenario, spec)?;
    let client = Client::start(&federation.service(scenario)?, 2);
    let of_validators = scenario.until("the operator has created a PodMonitor", || {
        scenario.object("podmonitor", &federation.name)
    })?;
    start(scenario, &[of_validators, monitor_of_operator(scenario)?])?;

    scenario.until("it reads four validators and two operators", || {
        let read = ask(scenario, "up == 1")?;
        let validators: BTreeSet<_> =
            read.iter().filter_map(|it| it["cairndb_io_validator"].as_str()).collect();
        let operators = read.iter().filter(|it| it["namespace"] == OPERATOR.0).count();
        let all = federation.validators.iter().map(String::as_str).collect();
        ensure!(validators == all && operators == 2, "{validators:?} and {operators} operators");
        ensure!(read.len() == 6, "it reads other targets as well: {read:?}");
        Ok(())
    })?;
    let namespace = &scenario.namespace;
    let name = &federation.name;
    let of = format!(r#"{{namespace="{namespace}",cairndb_io_cluster="{name}"}}"#);
    finds(scenario, &format!("cairn_height{of} > 0"), 4)?;
    finds(scenario, "cairn_operator_leader == 1", 1)?;
    scenario.check(&federation, client)
}

/// The ServiceMonitor of the operator's chart.
fn monitor_of_operator(scenario: &Scenario) -> anyhow::Result<Value> {
    let (namespace, release) = OPERATOR;
    let template = format!(
        "template {release} charts/cairn-operator --namespace {namespace} --validate \
         --set serviceMonitor.enabled=true --show-only templates/servicemonitor.yaml"
    );
    scenario.print(format!("$ helm {template}"));
    let monitor = scenario.cluster.helm(&template.split(' ').collect::<Vec<_>>())?;
    // A dry run: the API server checks it without storing it.
    let apply = ["apply", "--dry-run=server", "--output", "json", "-f", "-"];
    Ok(serde_json::from_str(&scenario.cluster.kubectl(&apply, Some(&monitor))?)?)
}
