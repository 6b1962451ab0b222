//! Nodes lose power under load and boot again: first a node with one validator, then the node with
//! two, which ends the quorum.

use std::{collections::BTreeMap, time::Instant};

use anyhow::{Context, ensure};
use serde_json::Value;

use crate::{
    client::Client,
    federation::Federation,
    nodes::{break_node, federation_on, identities, member, nothing_is_decided, three_nodes},
    rollout,
    scenario::{Scenario, TIMEOUT},
};

/// The taint that Kubernetes sets on a node that does not respond.
const UNREACHABLE: &str = "node.kubernetes.io/unreachable";

pub(super) fn run(scenario: &mut Scenario) -> anyhow::Result<()> {
    let nodes = three_nodes(scenario)?;
    let federation = federation_on(scenario, &nodes)?;
    let before = identities(scenario, &federation)?;
    let pods = uids(scenario, &federation)?;
    let client = Client::committing(&federation.service(scenario)?, 8)?;

    let [first, _, third] = &nodes;
    one_validator(scenario, &federation, &client, first)?;
    the_quorum(scenario, &federation, &client, third)?;
    ensure!(identities(scenario, &federation)? == before, "keys or volumes have changed");
    ensure!(uids(scenario, &federation)? == pods, "a pod was replaced");
    scenario.check(&federation, client)
}

/// The others keep deciding, the status reports the missing validator, and booting the node is
/// enough to repair it.
fn one_validator(
    scenario: &Scenario,
    federation: &Federation,
    client: &Client,
    node: &str,
) -> anyhow::Result<()> {
    let since = Instant::now();
    let crashed = break_node(scenario, &["crash", node], &["boot", node])?;
    client.wait_for_commits(20, TIMEOUT).context("one validator of four is down")?;
    scenario.until("the status no longer reports alice as ready", || {
        let alice = member(scenario, federation, "alice")?;
        ensure!(alice["ready"] != true, "{alice}");
        scenario.print(format!("alice: {}", alice["message"].as_str().unwrap_or_default()));
        ensure!(
            federation.condition(scenario, "QuorumAtRisk")?["status"] != "False",
            "the status claims that one more may be lost"
        );
        Ok(())
    })?;
    federation.wait_for(scenario, "Available", "True")?;
    client.wait_for_commits(20, TIMEOUT).context("one validator of four is down")?;
    scenario
        .print(format!("longest silence meanwhile: {:.1} s", client.silence(since).as_secs_f64()));
    crashed.repair(scenario)?;
    federation.wait_for(scenario, "Ready", "True").map(drop)
}

/// Nothing is decided, and the status says so. Afterwards nothing that was acknowledged is missing.
fn the_quorum(
    scenario: &Scenario,
    federation: &Federation,
    client: &Client,
    node: &str,
) -> anyhow::Result<()> {
    let since = Instant::now();
    let crashed = break_node(scenario, &["crash", node], &["boot", node])?;
    federation.wait_for(scenario, "Available", "False")?;
    let found = federation.condition(scenario, "QuorumAtRisk")?;
    scenario.print(format!("QuorumAtRisk: {}", found["message"].as_str().unwrap_or_default()));
    let left = &federation.validators[..2];
    let (acknowledged, last) = nothing_is_decided(scenario, federation, left, (client, since))?;
    scenario.until("Kubernetes considers the node as failed", || {
        let found = scenario.object("node", node)?;
        let taints = found["spec"]["taints"].as_array().map_or(&[][..], Vec::as_slice);
        let is_unreachable = |it: &Value| it["key"] == UNREACHABLE && it["effect"] == "NoExecute";
        ensure!(taints.iter().any(is_unreachable), "not yet");
        Ok(())
    })?;
    client.excuse(since);
    let since = Instant::now();
    crashed.repair(scenario)?;
    client.wait_for_commits(20, TIMEOUT).context("the node is back")?;
    federation.decided_before(scenario, &acknowledged, last)?;
    scenario.print(format!(
        "longest silence after the boot: {:.1} s",
        client.silence(since).as_secs_f64()
    ));
    federation.wait_for(scenario, "Ready", "True").map(drop)
}

/// The uid of each validator's pod.
fn uids(scenario: &Scenario, federation: &Federation) -> anyhow::Result<BTreeMap<String, String>> {
    let pods = rollout::pods(scenario, federation)?;
    Ok(pods.into_iter().map(|(validator, pod)| (validator, pod.uid)).collect())
}
