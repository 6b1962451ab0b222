//! The API server and the database of Kubernetes are down for a while. Validators do not need them
//! to vote. The operator waits and continues afterwards.

use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use serde_json::json;

use crate::{
    client::Client,
    nodes::{break_node, federation_on, pod_runs, three_nodes},
    scenario::Scenario,
};

pub(super) fn run(scenario: &mut Scenario) -> anyhow::Result<()> {
    let nodes = three_nodes(scenario)?;
    let federation = federation_on(scenario, &nodes)?;
    let before = pod_runs(scenario, &federation)?;
    let client = Client::committing(&federation.service(scenario)?, 8)?;

    for service in ["kube-apiserver", "etcd"] {
        let since = Instant::now();
        let gone = break_node(scenario, &["stop", "cp", service], &["start", "cp", service])?;
        while since.elapsed() < AWAY {
            client
                .wait_for_commits(20, Duration::from_secs(20))
                .context("the federation keeps voting")?;
        }
        gone.repair(scenario)?;
        scenario.until("the API server is back", || {
            scenario.kubectl_quiet(&["get", "--raw", "/readyz"])
        })?;
        scenario.print(format!(
            "longest silence without {service}: {:.1} s",
            client.silence(since).as_secs_f64()
        ));
    }
    scenario.print("the operator carries out a change again");
    let note =
        json!({ "api": { "service": { "annotations": { "example.com/after": "the outage" } } } });
    federation.patch(scenario, note)?;
    scenario.until("the Service has its new annotation", || {
        let service = scenario.object("service", "ledger-api")?;
        ensure!(service["metadata"]["annotations"]["example.com/after"] == "the outage", "not yet");
        Ok(())
    })?;
    federation.wait_for(scenario, "Ready", "True")?;
    ensure!(pod_runs(scenario, &federation)? == before, "no validator was restarted");
    scenario.check(&federation, client)
}

/// Longer than the time after which Kubernetes considers silent nodes as failed.
const AWAY: Duration = Duration::from_secs(20);
