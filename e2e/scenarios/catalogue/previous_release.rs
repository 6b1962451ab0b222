//! The CRDs, the operator and a ledger of the previous release are upgraded by the commands of the
//! guide, while clients write.

use anyhow::ensure;
use serde_json::json;

use crate::{
    client::Client,
    federation::Federation,
    guide::Guide,
    installation::{Charts, SYSTEM, helm, schema, works},
    rollout::Rollout,
    scenario::{Scenario, TIMEOUT, Unsupported},
};

const PREVIOUS: &str = "0.1.0";
const PRESENT: &str = env!("CARGO_PKG_VERSION");
const SECTION: &str = "On Kubernetes";

pub(super) fn run(scenario: &mut Scenario) -> anyhow::Result<()> {
    let Ok(folder) = std::env::var("CAIRN_PREVIOUS_CHARTS") else {
        return Err(Unsupported("the nodes have no images of the previous release".into()).into());
    };
    let mut guide = Guide::open(scenario, "docs/guides/upgrade.md")?;
    // The release of the CRDs is in the reader's namespace, which here is not the scenario's.
    guide.shell("HELM_NAMESPACE=default")?;
    let present_schema = schema(scenario)?;
    let _charts = Charts::remove_with_crds(scenario)?;
    helm(scenario, &["install", "cairn-crds", &format!("{folder}/cairn-crds")])?;
    let install = ["install", "cairn-operator", &format!("{folder}/cairn-operator"), "--wait"];
    helm(scenario, &[&install[..], &SYSTEM].concat())?;
    operator_runs(scenario, PREVIOUS)?;
    ensure!(schema(scenario)? != present_schema, "the previous CRD is the present one");

    let names = ["alice", "bob", "carol", "dave"];
    let federation = Federation::of(scenario, "bikes", &names, json!({}))?;
    validators_run(scenario, &federation, PREVIOUS)?;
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

    scenario.print("--- the validators");
    guide.run_only(scenario, SECTION, "kubectl patch bcc bikes ")?;
    rollout.until_settled(scenario, &federation)?;
    rollout.replaced_each_once(scenario)?;
    validators_run(scenario, &federation, PRESENT)?;
    client.wait_for_commits(20, TIMEOUT)?;
    scenario.check(&federation, client)
}

/// Waits until every pod of the operator has the image of this version.
fn operator_runs(scenario: &Scenario, version: &str) -> anyhow::Result<()> {
    let get = ["get", "pods", "--output=jsonpath={.items[*].spec.containers[0].image}"];
    let image = format!("ghcr.io/cairndb/cairn-operator:{version}");
    scenario.until(&format!("both replicas of the operator run {version}"), || {
        let images = scenario.cluster.kubectl(&[&get[..], &SYSTEM].concat(), None)?;
        ensure!(images == format!("{image} {image}"), "they run {images}");
        Ok(())
    })
}

fn validators_run(
    scenario: &Scenario,
    federation: &Federation,
    version: &str,
) -> anyhow::Result<()> {
    for validator in &federation.validators {
        let pod = federation.pod(validator);
        let found = scenario.kubectl_quiet(&["exec", &pod, "--", "cairn", "--version"])?;
        ensure!(found.trim() == format!("cairn {version}"), "{validator} runs {found}");
    }
    scenario.print(format!("all validators run {version}"));
    Ok(())
}
