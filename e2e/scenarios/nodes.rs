//! The nodes under a federation: placing validators on them, and breaking them such that they are
//! repaired when the scenario ends, even after an error.

use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use cairn_ledger::ids::TransactionId;
use serde_json::{Value, json};

use crate::{
    client::Client,
    cluster::Cluster,
    federation::Federation,
    scenario::{Scenario, Unsupported},
    validator::text,
};

/// A broken node, with the command that repairs it. Dropping it repairs the node.
#[must_use = "the node is repaired when this is dropped"]
pub(crate) struct BrokenNode<'a> {
    cluster: &'a Cluster,
    repair: Option<Vec<String>>,
}

impl BrokenNode<'_> {
    /// Repairs the node.
    ///
    /// # Errors
    ///
    /// If the command fails.
    pub(crate) fn repair(mut self, scenario: &Scenario) -> anyhow::Result<()> {
        let repair = self.repair.take().unwrap_or_default();
        act(scenario, &repair)
    }
}

impl Drop for BrokenNode<'_> {
    fn drop(&mut self) {
        let Some(repair) = self.repair.take() else { return };
        let words: Vec<&str> = repair.iter().map(String::as_str).collect();
        if let Err(error) = self.cluster.node(&words) {
            println!("    could not be repaired with {}: {error:#}", repair.join(" "));
        }
    }
}

/// Breaks a node with a command of `cluster.sh`; the command `repair` repairs it.
///
/// # Errors
///
/// [`Unsupported`] on a cluster whose nodes must not be broken.
pub(crate) fn break_node<'a>(
    scenario: &Scenario<'a>,
    words: &[&str],
    repair: &[&str],
) -> anyhow::Result<BrokenNode<'a>> {
    let owned = |words: &[&str]| words.iter().map(ToString::to_string).collect::<Vec<_>>();
    let broken = BrokenNode { cluster: scenario.cluster, repair: Some(owned(repair)) };
    act(scenario, &owned(words))?;
    Ok(broken)
}

/// Drops all packets between the pod of one validator and those of others, on its node. Other links are not
/// affected.
///
/// # Errors
///
/// [`Unsupported`] on a cluster whose nodes must not be broken.
pub(crate) fn cut_links<'a>(
    scenario: &Scenario<'a>,
    federation: &Federation,
    one: &str,
    others: &[&str],
) -> anyhow::Result<BrokenNode<'a>> {
    let pod = scenario.object("pod", &federation.pod(one))?;
    let node = text(&pod["spec"]["nodeName"])?;
    let here = text(&pod["status"]["podIP"])?;
    let address =
        |other: &&str| text(&scenario.object("pod", &federation.pod(other))?["status"]["podIP"]);
    let there = others.iter().map(address).collect::<anyhow::Result<Vec<_>>>()?.join(", ");
    let family = if here.contains(':') { "ip6" } else { "ip" };
    let table = format!("inet {}", scenario.namespace);
    let cut = format!(
        "add table {table}; add chain {table} cut {{ type filter hook forward priority 0; }}; \
         add rule {table} cut {family} saddr {here} {family} daddr {{ {there} }} drop; \
         add rule {table} cut {family} daddr {here} {family} saddr {{ {there} }} drop"
    );
    let repair = format!("delete table {table}");
    break_node(scenario, &["exec", &node, "nft", &cut], &["exec", &node, "nft", &repair])
}

/// Sends a signal to a program in the pod of this name, on its node.
pub(crate) fn signal(
    scenario: &Scenario,
    name: &str,
    program: &str,
    signal: &str,
) -> anyhow::Result<()> {
    let pod = scenario.object("pod", name)?;
    let node = text(&pod["spec"]["nodeName"])?;
    let uid = text(&pod["metadata"]["uid"])?;
    scenario.print(format!("kill -{signal} the process of {name} on {node}"));
    // The name of the pod's cgroup contains its uid.
    let script = format!(
        "for p in /proc/[0-9]*; do \
           if grep -q {uid} $p/cgroup && [ \"$(cat $p/comm)\" = {program} ]; then kill -{signal} ${{p#/proc/}} && echo done; fi; \
         done 2>/dev/null"
    );
    let done = scenario.cluster.node(&["exec", &node, "sh", "-c", &script]);
    let done = done.with_context(|| format!("looking for the process of {name}"))?;
    ensure!(done.trim() == "done", "no process of {name} was found on {node}");
    Ok(())
}

fn act(scenario: &Scenario, words: &[String]) -> anyhow::Result<()> {
    scenario.print(format!("# node: {}", words.join(" ")));
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    scenario.cluster.node(&words).map(drop)
}

/// Three nodes that accept pods.
///
/// # Errors
///
/// [`Unsupported`] if there are fewer, or if they must not be broken.
pub(crate) fn three_nodes(scenario: &Scenario) -> anyhow::Result<[String; 3]> {
    if !scenario.cluster.has_our_nodes() {
        return Err(
            Unsupported("it breaks nodes, which is not allowed on this cluster".into()).into()
        );
    }
    let list: Value =
        serde_json::from_str(&scenario.kubectl_quiet(&["get", "nodes", "-o", "json"])?)?;
    let nodes = list["items"].as_array().into_iter().flatten();
    let free = nodes.filter(|node| node["spec"]["unschedulable"] != true);
    let names = free.filter_map(|node| Some(node["metadata"]["name"].as_str()?.to_owned()));
    let names: Vec<String> = names.take(3).collect();
    names
        .try_into()
        .map_err(|few: Vec<_>| Unsupported(format!("it needs three nodes, not {few:?}")).into())
}

/// Places four validators on three nodes: alice on the first, bob on the second, carol and dave on
/// the third. With three nodes, one of them always runs so many that its loss ends the quorum.
pub(crate) fn federation_on(
    scenario: &Scenario,
    nodes: &[String; 3],
) -> anyhow::Result<Federation> {
    let [first, second, third] = nodes;
    let places = [("alice", first), ("bob", second), ("carol", third), ("dave", third)];
    let place = |(name, node): &(&str, &String)| json!({ "name": name, "nodeSelector": { "kubernetes.io/hostname": node } });
    let validators: Vec<Value> = places.iter().map(place).collect();
    Federation::of_four(scenario, json!({ "validators": validators }))
}

/// Keys and volumes of all validators, which must not change.
pub(crate) fn identities(
    scenario: &Scenario,
    federation: &Federation,
) -> anyhow::Result<Vec<Value>> {
    let object = scenario.object("bcc", &federation.name)?;
    let members = object["status"]["members"].as_array().cloned().unwrap_or_default();
    ensure!(
        members.len() == federation.validators.len(),
        "the status does not list all: {members:?}"
    );
    let mut identities = vec![];
    for member in members {
        let claim = member["claim"].as_str().unwrap_or_default();
        let volume = scenario.object("persistentvolumeclaim", claim)?["spec"]["volumeName"].clone();
        identities.push(json!([
            member["name"],
            member["consensusKey"],
            member["memberKey"],
            volume
        ]));
    }
    Ok(identities)
}

/// Checks that the two validators in `left`, which are no quorum, decide nothing. Returns the
/// transactions that clients got acknowledged since `since`, and the highest block that may contain
/// them.
pub(crate) fn nothing_is_decided(
    scenario: &Scenario,
    federation: &Federation,
    left: &[String],
    (client, since): (&Client, Instant),
) -> anyhow::Result<(Vec<TransactionId>, u64)> {
    let before = federation.highest(scenario, left)?;
    std::thread::sleep(Duration::from_secs(3));
    let after = federation.highest(scenario, left)?;
    // Votes that the others had sent before can still complete one block.
    ensure!(after <= before + 1, "half of the votes decided: after block {before}, block {after}");
    // A client without an answer repeats its request, and then learns what had been decided before.
    Ok((client.since(since), before + 1))
}

/// For each pod, its uid and the number of its container's restarts: equal values mean that nothing
/// was restarted.
pub(crate) fn pod_runs(scenario: &Scenario, federation: &Federation) -> anyhow::Result<Vec<Value>> {
    let life = |validator: &String| {
        let pod = scenario.object("pod", &federation.pod(validator))?;
        Ok(json!([pod["metadata"]["uid"], pod["status"]["containerStatuses"][0]["restartCount"]]))
    };
    federation.validators.iter().map(life).collect()
}

/// A validator's entry in `status.members`.
pub(crate) fn member(
    scenario: &Scenario,
    federation: &Federation,
    name: &str,
) -> anyhow::Result<Value> {
    let object = scenario.object("bcc", &federation.name)?;
    let mut members = object["status"]["members"].as_array().into_iter().flatten();
    Ok(members.find(|member| member["name"] == name).cloned().unwrap_or_default())
}
