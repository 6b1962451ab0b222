//! What `spec.monitoring` gives in a Kubernetes cluster without the Prometheus operator.

use cairn_operator::manifest::Kind;
use serde_json::{Value, json};

use super::{orders::restarts, serving::says, simulation::Simulation};

fn monitored(namespace: &str) -> Simulation {
    let monitoring = json!({ "podMonitor": true, "rules": true, "dashboards": true });
    let mut simulation =
        Simulation::new(json!({ "validators": [{ "name": "alice" }], "monitoring": monitoring }));
    simulation.cluster.metadata.namespace = Some(namespace.into());
    restarts(&mut simulation);
    simulation
}

#[test]
fn a_ledger_becomes_ready_without_the_kinds_of_prometheus() {
    let simulation = monitored("ledgers");
    says(&simulation, "Ready", "True");
    says(&simulation, "MonitoringConfigured", "False CRDMissing");
}

#[test]
fn ledgers_of_one_name_have_dashboards_that_fit_into_one_grafana() {
    let [first, second] = ["red", "blue"].map(|namespace| {
        let key = (Kind::ConfigMap, "demo-dashboard-for-grafana".to_owned());
        let config_map = &monitored(namespace).objects[&key];
        assert_eq!(config_map["metadata"]["labels"]["grafana_dashboard"], "1");
        let (file, text) = config_map["data"].as_object().unwrap().iter().next().unwrap();
        let board: Value = serde_json::from_str(text.as_str().unwrap()).unwrap();
        let variables = board["templating"]["list"].as_array().unwrap().iter();
        let constants = variables.filter(|variable| variable["type"] == "constant");
        let values: Vec<_> = constants.map(|variable| variable["query"].clone()).collect();
        assert_eq!(values, [namespace, "demo"]);
        [json!(file), board["uid"].clone(), board["title"].clone()]
    });
    let of_chart = [json!("cairn-cluster.json"), json!("cairn-cluster"), json!("Cairn / Cluster")];
    for ((first, second), of_chart) in first.iter().zip(&second).zip(&of_chart) {
        assert!(first != second && first != of_chart, "{first}");
    }
}
