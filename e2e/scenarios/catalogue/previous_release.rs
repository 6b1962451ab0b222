//! The charts, the operator and a ledger of the previous release are upgraded by the commands of the
//! guide, while clients write.

use anyhow::{Context, ensure};
use serde_json::json;

use crate::{
    client::Client,
    federation::Federation,
    guide::Guide,
    installation::{Charts, SYSTEM, helm, operator_runs, schema, works},
    rollout::{Rollout, pods},
    scenario::{Scenario, TIMEOUT, Unsupported},
};

const PRESENT: &str = env!("CARGO_PKG_VERSION");
const SECTION: &str = "On Kubernetes";

pub(super) fn run(scenario: &mut Scenario) -> anyhow::Result<()> {
    let Ok(folder) = std::env::var("CAIRN_PREVIOUS_CHARTS") else {
        return Err(Unsupported("the nodes have no images of the previous release".into()).into());
    };
    // The version, a hyphen and the commit.
    let previous = std::env::var("CAIRN_PREVIOUS_TAG").context("CAIRN_PREVIOUS_TAG")?;
    let mut guide = Guide::open(scenario, "docs/guides/upgrade.md")?;
    // The release of the CRDs is in the reader's namespace, which here is not the scenario's.
    guide.shell("HELM_NAMESPACE=default")?;
    let present_schema = schema(scenario)?;
    let _charts = Charts::remove_with_crds(scenario)?;
    helm(scenario, &["install", "cairn-crds", &format!("{folder}/cairn-crds")])?;
    let install = ["install", "cairn-operator", &format!("{folder}/cairn-operator"), "--wait"];
    helm(scenario, &[&install[..], &SYSTEM].concat())?;
    operator_runs(scenario, &previous)?;
    ensure!(schema(scenario)? != present_schema, "the previous CRD is the present one");

    let own = ["--namespace", scenario.namespace.as_str()];
    let chart = format!("{folder}/cairn-cluster");
    helm(scenario, &[&["install", "bikes", chart.as_str()][..], &own].concat())?;
    let validators = ["alice", "bob", "carol", "dave"].map(String::from).into();
    let federation = Federation { name: "bikes".into(), validators };
    federation.wait_for(scenario, "Ready", "True")?;
    validators_run(scenario, &federation, &previous)?;
    let client = Client::committing(&federation.service(scenario)?, 4)?;
    client.wait_for_commits(200, TIMEOUT)?;
    let mut rollout = Rollout::begin(scenario, &federation)?;

    scenario.print("--- the CRDs and the operator");
    guide.run_only(scenario, SECTION, "helm upgrade cairn-crds ")?;
    ensure!(schema(scenario)? == present_schema, "the CRD was not upgraded");
    guide.run_only(scenario, SECTION, "helm upgrade cairn-operator ")?;
    operator_runs(scenario, PRESENT)?;
    works(scenario, &federation, &rollout)?;
    client.wait_for_commits(20, TIMEOUT)?;

    scenario.print("--- the ledger's chart");
    helm(scenario, &[&["upgrade", "bikes", "charts/cairn-cluster"][..], &own].concat())?;
    works(scenario, &federation, &rollout)?;

    scenario.print("--- the validators");
    guide.run_only(scenario, SECTION, "kubectl patch bcc bikes ")?;
    both_versions_vote(scenario, &federation, &mut rollout, &client)?;
    rollout.until_settled(scenario, &federation)?;
    rollout.replaced_each_once(scenario)?;
    validators_run(scenario, &federation, PRESENT)?;
    client.wait_for_commits(20, TIMEOUT)?;
    scenario.check(&federation, client)
}

/// Holds the update halfway, where every quorum needs validators of both versions.
fn both_versions_vote(
    scenario: &Scenario,
    federation: &Federation,
    rollout: &mut Rollout,
    client: &Client,
) -> anyhow::Result<()> {
    rollout.until(scenario, federation, "two validators are replaced", |rollout| {
        ensure!(rollout.replaced().len() >= 2, "only {:?} are", rollout.replaced());
        Ok(())
    })?;
    federation.patch(scenario, json!({ "paused": true }))?;
    rollout.until(scenario, federation, "all four vote", |_| {
        federation.validators.iter().try_for_each(|it| federation.votes(scenario, it))
    })?;
    client.wait_for_commits(100, TIMEOUT)?;
    let pods = pods(scenario, federation)?;
    let upgraded = pods.values().filter(|pod| pod.image.ends_with(PRESENT)).count();
    ensure!(upgraded < pods.len(), "the update has gone on although it was paused");
    scenario.print(format!("100 transactions were committed while {upgraded} of 4 were upgraded"));
    federation.patch(scenario, json!({ "paused": false }))
}

fn validators_run(scenario: &Scenario, federation: &Federation, tag: &str) -> anyhow::Result<()> {
    let version = tag.split_once('-').map_or(tag, |(version, _)| version);
    for (validator, pod) in pods(scenario, federation)? {
        ensure!(pod.image == format!("ghcr.io/cairndb/cairn:{tag}"), "{validator}: {pod:?}");
        let pod = federation.pod(&validator);
        let found = scenario.kubectl_quiet(&["exec", &pod, "--", "cairn", "--version"])?;
        ensure!(found.trim() == format!("cairn {version}"), "{validator} runs {found}");
    }
    scenario.print(format!("all validators run {tag}"));
    Ok(())
}
