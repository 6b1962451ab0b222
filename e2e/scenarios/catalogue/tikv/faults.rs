//! Failures of one PD or one store, during which the client must be able to write.

use std::time::Instant;

use anyhow::{Context, ensure};
use serde_json::Value;

use super::RELEASE;
use crate::{
    client::Client,
    cluster::host_and_port,
    nodes::signal,
    scenario::{Scenario, TIMEOUT},
    validator::text,
};

/// Stops each PD while it leads. It keeps its connections open, and answers nothing.
pub(super) fn stop_each_pd(scenario: &Scenario, client: &Client) -> anyhow::Result<()> {
    let mut waiting = Vec::from([0, 1, 2].map(|number| format!("{RELEASE}-pd-{number}")));
    while let Some(first) = waiting.first() {
        let leader = scenario.until("all PDs are healthy, and the next one leads", || {
            let health = ask(scenario, first, "GET", "health")?;
            let healthy = health.as_array().into_iter().flatten().filter(|it| it["health"] == true);
            ensure!(healthy.count() == 3, "{health}");
            let leader = text(&ask(scenario, first, "GET", "leader")?["name"])?;
            if !waiting.contains(&leader) {
                ask(scenario, first, "POST", &format!("leader/transfer/{first}"))?;
            }
            ensure!(waiting.contains(&leader), "{leader} leads");
            Ok(leader)
        })?;
        signal(scenario, &leader, "pd-server", "STOP")?;
        let result = goes_on(scenario, client);
        signal(scenario, &leader, "pd-server", "CONT")?;
        result?;
        waiting.retain(|pd| *pd != leader);
    }
    Ok(())
}

/// Kills the store that leads the region of the ledger's first keys, and waits until it is back.
pub(super) fn kill_leading_store(scenario: &Scenario, client: &Client) -> anyhow::Result<()> {
    let pd = format!("{RELEASE}-pd-0");
    let store = scenario.until("the ledger's region has three voters and a leader", || {
        let region = ask(scenario, &pd, "GET", &format!("region/key/{RELEASE}"))?;
        let peers = region["peers"].as_array().into_iter().flatten();
        ensure!(peers.filter(|peer| peer["role_name"] == "Voter").count() == 3, "{region}");
        let store = ask(scenario, &pd, "GET", &format!("store/{}", region["leader"]["store_id"]))?;
        let address = text(&store["store"]["address"])?;
        Ok(address.split_once('.').context("its address is no pod's")?.0.to_owned())
    })?;
    let container =
        || anyhow::Ok(scenario.object("pod", &store)?["status"]["containerStatuses"][0].take());
    let restarts = container()?["restartCount"].take();
    signal(scenario, &store, "tikv-server", "KILL")?;
    goes_on(scenario, client)?;
    scenario.until(&format!("{store} is back"), || {
        let container = container()?;
        ensure!(container["restartCount"] != restarts && container["ready"] == true, "{container}");
        Ok(())
    })
}

fn goes_on(scenario: &Scenario, client: &Client) -> anyhow::Result<()> {
    let begun = Instant::now();
    client.wait_for_commits(10, TIMEOUT)?;
    scenario.print(format!("10 more transactions in {:.1} s", begun.elapsed().as_secs_f64()));
    Ok(())
}

/// Sends a request to a PD from its own node, to which the NetworkPolicy does not apply.
fn ask(scenario: &Scenario, pd: &str, method: &str, path: &str) -> anyhow::Result<Value> {
    let pod = scenario.object("pod", pd)?;
    let node = text(&pod["spec"]["nodeName"])?;
    let address = text(&pod["status"]["podIP"])?;
    let url = format!("http://{}/pd/api/v1/{path}", host_and_port(&address, 2379));
    let curl = ["exec", &node, "curl", "-fsS", "--noproxy", "*", "-m", "10", "-X", method, &url];
    Ok(serde_json::from_str(&scenario.cluster.node(&curl)?)?)
}
