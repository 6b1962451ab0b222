//! A ledger with the TiKV and the gateway of the released chart follows the guide's steps to those of the operator,
//! while a client writes and an application pays. Only the chart is the released one: all programs are the present ones.

use std::{process::Command, time::Instant};

use anyhow::ensure;
use serde_json::{Value, json};

use crate::{
    client::Client,
    federation::Federation,
    guide::Guide,
    nodes::three_nodes,
    payer::Gateway,
    scenario::{Scenario, TIMEOUT, Unsupported, run_program},
};

/// The commit of the last release whose chart has `tikv.enabled` and `gateway.enabled`.
const RELEASED: &str = "708d28ec";
const LEDGER: &str = "demo";
const PAGE: &str = "docs/guides/upgrade.md";
const SECTION: &str = "Move from the chart's TiKV and gateway";

pub(super) fn run(scenario: &mut Scenario) -> anyhow::Result<()> {
    three_nodes(scenario)?;
    let mut guide = Guide::open(scenario, PAGE)?;
    guide.replace("--timeout=24h", "--timeout=10m")?;
    unpack_released_chart(&guide)?;
    let fingerprint = create_gateway_secrets(&guide)?;
    install(scenario, &guide, &fingerprint)?;
    let validators = ["alice", "bob", "carol", "dave"].map(String::from).into();
    let federation = Federation { name: LEDGER.into(), validators };
    let client = Client::slow(&federation.service(scenario)?)?;
    let gateway = Gateway::of(scenario, LEDGER, &guide.shell("cat gateway/gateway.api-key")?)?;
    let payer = gateway.start_paying()?;
    client.wait_for_commits(5, TIMEOUT)?;

    for flag in ["--reuse-values", "--reset-values"] {
        let upgrade = format!("helm upgrade {LEDGER} charts/cairn-cluster {flag}");
        let refusal = guide.shell(&upgrade).err().map(|error| error.to_string());
        ensure!(refusal.as_ref().is_some_and(|it| it.contains(PAGE)), "{upgrade}: {refusal:?}");
        scenario.print(format!("{upgrade} is refused, and names the steps"));
    }

    for command in
        ["old=", "kubectl annotate ", "helm get values ", "helm upgrade ", "kubectl wait "]
    {
        guide.run_only(scenario, SECTION, command)?;
    }
    are_deleted(&guide, "statefulsets")?;
    let configs = scenario.kubectl_quiet(&["get", "configmaps", "--output=yaml"])?;
    ensure!(!configs.contains(".demo-pd."), "it was deleted while a validator had its address");
    client.wait_for_commits(5, TIMEOUT)?;

    guide.run_only(scenario, SECTION, "helm upgrade ")?;
    are_deleted(&guide, "pvc")?;
    federation.wait_for(scenario, "Ready", "True")?;
    let status = scenario.object("bcc", LEDGER)?["status"].take();
    ensure!(status["store"] == "TiKV" && status["order"] == "TiKV", "{status}");
    ensure!(status["tikv"]["clusterId"].is_string(), "the operator runs no TiKV: {status}");
    ensure!(status["gateway"]["fingerprint"] == fingerprint, "another secret serves: {status}");
    client.wait_for_commits(5, TIMEOUT)?;
    gateway.check_each_is_paid_once(scenario, &payer.stop()?, Instant::now())?;
    scenario.check(&federation, client)
}

/// The guide deletes the objects of the chart's TiKV at the end of a chain with `&&`, whose failure ends no shell.
fn are_deleted(guide: &Guide, kind: &str) -> anyhow::Result<()> {
    let left = guide.shell(&format!(r#"kubectl get {kind} --selector "$old" --output name"#))?;
    ensure!(left.is_empty(), "a command of the last step has failed, and left {left}");
    Ok(())
}

/// Puts it into the guide's folder, below `released/`.
fn unpack_released_chart(guide: &Guide) -> anyhow::Result<()> {
    let commit = format!("{RELEASED}^{{commit}}");
    if run_program(Command::new("git").args(["cat-file", "-e", &commit]), None).is_err() {
        return Err(Unsupported(format!("this clone lacks the commit {RELEASED}")).into());
    }
    // The guide's `charts` is a link into the repository.
    let archive = format!("git -C charts/.. archive {RELEASED} charts/cairn-cluster");
    guide.shell(&format!("mkdir released; {archive} | tar -x -C released")).map(drop)
}

/// Returns the fingerprint.
fn create_gateway_secrets(guide: &Guide) -> anyhow::Result<Value> {
    let made = guide.shell("cairn gateway init --dir gateway --output json")?;
    guide.shell("kubectl create secret generic secret --from-file=gateway/gateway.secret")?;
    guide.shell("kubectl create secret generic keys --from-file=gateway/api-keys.toml")?;
    Ok(serde_json::from_str::<Value>(&made)?["fingerprint"].take())
}

fn install(scenario: &Scenario, guide: &Guide, fingerprint: &Value) -> anyhow::Result<()> {
    let values = json!({
        "preset": "tikv-small",
        "tikv": { "enabled": true },
        // That chart gives the gateway neither a key for the validators, nor the permission to serve without TLS.
        "spec": { "config": { "api": { "anonymous": ["read", "write"] } } },
        "gateway": {
            "enabled": true,
            "image": concat!("ghcr.io/cairndb/cairn:", env!("CARGO_PKG_VERSION")),
            "config": { "api": { "plaintext": true } },
            "secretName": "secret",
            "fingerprint": fingerprint,
            "keysSecretName": "keys",
            "grants": [{ "key": "admin", "accounts": ["*"], "actions": ["*"] }],
        },
    });
    let install = format!("helm install {LEDGER} released/charts/cairn-cluster");
    scenario.print(format!("$ {install}   # with tikv.enabled and gateway.enabled"));
    guide.shell(&format!("{install} --values - <<'VALUES'\n{values}\nVALUES"))?;
    scenario.kubectl(&["wait", "bcc/demo", "--for=condition=Ready", "--timeout=10m"]).map(drop)
}
