//! The Helm charts: upgraded from an earlier version, uninstalled, and installed again, without an
//! effect on running federations.

use anyhow::{Context, ensure};
use serde_json::{Value, json};

use crate::{
    client::Client,
    cluster::Cluster,
    federation::Federation,
    rollout::Rollout,
    scenario::{Scenario, TIMEOUT, Unsupported},
};

/// The charts of this source tree.
const PRESENT: [&str; 2] = ["charts/cairn-crds", "charts/cairn-operator"];

/// The charts as of November 2026, with an earlier CRD, fewer objects and other RBAC rules; the
/// CRD's status is the present one. After a release, `helm package` creates the next earlier
/// version from it.
const EARLIER: [&str; 2] = [
    "e2e/scenarios/earlier/cairn-crds-0.0.1.tgz",
    "e2e/scenarios/earlier/cairn-operator-0.0.1.tgz",
];

/// The namespace of the operator.
const SYSTEM: [&str; 2] = ["--namespace", "cairn-system"];

pub(super) fn run(scenario: &mut Scenario) -> anyhow::Result<()> {
    if !scenario.cluster.has_our_nodes() {
        let why =
            "for a while, every BlockchainCluster would have an earlier schema, and no operator";
        return Err(Unsupported(why.into()).into());
    }
    let charts = Charts::of(scenario.cluster)?;
    let present = schema(scenario)?;
    charts.uninstall(scenario)?;
    charts.install(scenario, EARLIER)?;
    ensure!(schema(scenario)? != present, "the earlier CRD is the present one");

    let federation = Federation::of_four(scenario, json!({}))?;
    let client = Client::committing(&federation.service(scenario)?, 4)?;
    let rollout = Rollout::begin(scenario, &federation)?;
    let volumes = volumes(scenario)?;

    // The commands of docs/guides/upgrade.md. Helm keeps the values.
    let [crds, operator] = PRESENT;
    helm(scenario, &["upgrade", "cairn-crds", crds])?;
    helm(scenario, &[&["upgrade", "cairn-operator", operator, "--wait"], &SYSTEM[..]].concat())?;
    ensure!(schema(scenario)? == present, "the CRD was not upgraded");
    works(scenario, &federation, &rollout)?;
    client.wait_for_commits(20, TIMEOUT)?;

    charts.uninstall(scenario)?;
    client.wait_for_commits(20, TIMEOUT)?;
    rollout.nobody_restarted(scenario, &federation)?;
    scenario
        .object("bcc", &federation.name)
        .context("the BlockchainCluster went with the charts")?;
    ensure!(self::volumes(scenario)? == volumes, "a volume went with the charts");
    scenario
        .print("without the charts, the federation and its volumes remain, and it keeps voting");

    charts.install(scenario, PRESENT)?;
    works(scenario, &federation, &rollout)?;
    scenario.check(&federation, client)
}

/// Checks that the operator carries out a change and has restarted no validator. Pausing is a
/// change that does not restart any.
fn works(scenario: &Scenario, federation: &Federation, rollout: &Rollout) -> anyhow::Result<()> {
    for (paused, status) in [(true, "True"), (false, "False")] {
        federation.patch(scenario, json!({ "paused": paused }))?;
        federation.wait_for(scenario, "ReconciliationPaused", status)?;
    }
    federation.wait_for(scenario, "Ready", "True")?;
    rollout.nobody_restarted(scenario, federation)
}

/// The hash of the installed CRD's schema, from its annotation.
fn schema(scenario: &Scenario) -> anyhow::Result<String> {
    let crd = scenario.object("crd", "blockchainclusters.cairndb.io")?;
    let hash = crd["metadata"]["annotations"]["cairndb.io/schema-hash"].as_str();
    hash.map(str::to_owned).context("the CRD has no schema hash")
}

/// The uids of all volume claims.
fn volumes(scenario: &Scenario) -> anyhow::Result<String> {
    scenario.kubectl_quiet(&["get", "pvc", "--output", "jsonpath={.items[*].metadata.uid}"])
}

fn helm(scenario: &Scenario, arguments: &[&str]) -> anyhow::Result<()> {
    scenario.print(format!("$ helm {}", arguments.join(" ")));
    scenario.cluster.helm(arguments).map(drop)
}

/// Both charts with their values. Dropping this installs the present charts again, even after an
/// error.
struct Charts<'a> {
    cluster: &'a Cluster,
    /// Values of the operator's release, as Helm arguments.
    values: Vec<String>,
}

impl<'a> Charts<'a> {
    fn of(cluster: &'a Cluster) -> anyhow::Result<Self> {
        let get = ["get", "values", "cairn-operator", "--output", "json"];
        let values: Value = serde_json::from_str(&cluster.helm(&[&get[..], &SYSTEM].concat())?)?;
        let values = values.as_object().into_iter().flatten();
        // The scenario `tikv` turns the dashboards on, which the earlier chart does not have.
        let values = values.filter(|(name, _)| *name != "dashboards");
        let values = values.map(|(name, value)| format!("--set-json={name}={value}")).collect();
        Ok(Self { cluster, values })
    }

    fn uninstall(&self, scenario: &Scenario) -> anyhow::Result<()> {
        helm(scenario, &[&["uninstall", "cairn-operator", "--wait"], &SYSTEM[..]].concat())?;
        helm(scenario, &["uninstall", "cairn-crds"])
    }

    fn install(&self, scenario: &Scenario, charts: [&str; 2]) -> anyhow::Result<()> {
        scenario.print(format!("$ helm install   # {}", charts.join(", ")));
        self.upgrade(charts)
    }

    fn upgrade(&self, [crds, operator]: [&str; 2]) -> anyhow::Result<()> {
        self.cluster.helm(&["upgrade", "--install", "cairn-crds", crds])?;
        let install = ["upgrade", "--install", "cairn-operator", operator, "--wait"];
        let values: Vec<&str> = self.values.iter().map(String::as_str).collect();
        self.cluster.helm(&[&install[..], &SYSTEM, &values].concat()).map(drop)
    }
}

impl Drop for Charts<'_> {
    fn drop(&mut self) {
        // Changes nothing if the present charts are installed.
        if let Err(error) = self.upgrade(PRESENT) {
            println!("    the charts could not be installed again: {error:#}");
        }
    }
}
