//! A ledger with the TiKV and the gateway of an earlier chart gets the present images and charts, and is rolled
//! back twice, while a client writes and an application pays.

use std::{env, time::Instant};

use anyhow::{Context, ensure};
use serde_json::{Value, json};

use crate::{
    client::Client,
    federation::Federation,
    guide::Guide,
    installation::{Charts, PRESENT, SYSTEM, helm, operator_runs, works},
    payer::Gateway,
    rollout::{Rollout, pods},
    scenario::{Scenario, TIMEOUT, Unsupported},
};

const VERSION: &str = env!("CARGO_PKG_VERSION");
const LEDGER: &str = "bikes";

pub(super) fn run(scenario: &mut Scenario) -> anyhow::Result<()> {
    let Ok(folder) = env::var("CAIRN_EARLIER_CHARTS") else {
        return Err(Unsupported("the nodes have no images of the earlier charts".into()).into());
    };
    let [crds, operator, chart] =
        ["crds", "operator", "cluster"].map(|name| format!("{folder}/cairn-{name}"));
    let shell = Guide::open(scenario, "docs/guides/upgrade.md")?;
    let _charts = Charts::remove_with_crds(scenario)?;
    helm(scenario, &["install", "cairn-crds", &crds])?;
    on_operator(scenario, &["install", "cairn-operator", &operator])?;
    operator_runs(scenario, &env::var("CAIRN_EARLIER_TAG").context("CAIRN_EARLIER_TAG")?)?;

    scenario.print("--- revision 1 has a gateway, and revision 2 adds TiKV");
    let (gateway_values, api_key) = make_secrets(&shell)?;
    on_ledger(scenario, &["install", LEDGER, &chart, "--values", &gateway_values])?;
    let validators = ["alice", "bob", "carol", "dave"].map(String::from).into();
    let federation = Federation { name: LEDGER.into(), validators };
    federation.wait_for(scenario, "Ready", "True")?;
    let client = Client::slow(&federation.service(scenario)?)?;
    let gateway = Gateway::of(scenario, LEDGER, &api_key)?;
    let payer = gateway.start_paying()?;
    on_ledger(scenario, &["upgrade", LEDGER, &chart, "--reuse-values", "--set=tikv.enabled=true"])?;
    stores_in(scenario, &federation, "TiKV", || Ok(()))?;
    let parts = identities(scenario)?;
    let is_whole = || {
        let now = identities(scenario)?;
        ensure!(now == parts, "TiKV and the gateway had {parts}, and now have {now}");
        Ok(())
    };

    scenario.print("--- revision 3 has the present images");
    let images = format!("--set=image.tag={VERSION},validatorImage.tag={VERSION}");
    on_operator(scenario, &["upgrade", "cairn-operator", &operator, &images])?;
    operator_runs(scenario, VERSION)?;
    let mut rollout = Rollout::begin(scenario, &federation)?;
    let image = format!("--set=spec.image.tag={VERSION}");
    on_ledger(scenario, &["upgrade", LEDGER, &chart, "--reuse-values", &image])?;
    rollout.until_settled(scenario, &federation)?;
    rollout.replaced_each_once(scenario)?;
    let rollout = Rollout::begin(scenario, &federation)?;
    let is_unchanged = || {
        works(scenario, &federation, &rollout)?;
        for (validator, pod) in pods(scenario, &federation)? {
            ensure!(pod.image.ends_with(VERSION), "{validator} runs {}", pod.image);
        }
        client.wait_for_commits(10, TIMEOUT)?;
        is_whole()
    };

    scenario.print("--- revision 4 has the present charts");
    install_present_operator(scenario)?;
    on_ledger(scenario, &["upgrade", LEDGER, "charts/cairn-cluster", "--reset-then-reuse-values"])?;
    is_unchanged()?;

    scenario.print("--- back to the earlier charts, with the present images");
    on_ledger(scenario, &["rollback", LEDGER, "3"])?;
    on_operator(scenario, &["rollback", "cairn-operator", "2"])?;
    helm(scenario, &["rollback", "cairn-crds", "1"])?;
    operator_runs(scenario, VERSION)?;
    is_unchanged()?;

    scenario.print("--- under the present operator, back to the revision without TiKV");
    install_present_operator(scenario)?;
    is_unchanged()?;
    on_ledger(scenario, &["rollback", LEDGER, "1"])?;
    // That revision also has the earlier image, which refuses a converted store in TiKV. The guide has the remedy.
    federation.wait_for_reason(scenario, "Degraded", "FormatTooNew")?;
    client.wait_for_commits(10, TIMEOUT)?;
    federation.patch(scenario, json!({ "image": { "tag": VERSION } }))?;
    stores_in(scenario, &federation, "Embedded", is_whole)?;
    // From here on, only the validators' copies have the blocks.
    scenario.kubectl(&[
        "delete",
        "statefulsets,pvc",
        "--selector=app.kubernetes.io/name=cairn-tikv",
    ])?;
    client.wait_for_commits(10, TIMEOUT)?;
    let payments = payer.stop()?;
    gateway.check_each_is_paid_once(scenario, &payments, Instant::now())?;
    scenario.check(&federation, client)
}

/// Makes the gateway's Secrets as the earlier chart expects them. Returns the file with its values, and the API key.
fn make_secrets(shell: &Guide) -> anyhow::Result<(String, String)> {
    let values = shell.shell(
        r#"fingerprint=$(cairn gateway init --output json | jq .fingerprint)
        cairn key api --name shop --output json >shop.json
        kubectl create secret generic gateway-secret --from-file gateway.secret >&2
        kubectl create secret generic gateway-keys --from-literal "api-keys.toml=$(jq -r .line shop.json)" >&2
        echo "gateway: {enabled: true, secretName: gateway-secret, fingerprint: $fingerprint," \
          "keysSecretName: gateway-keys, grants: [{key: shop, accounts: ['*'], actions: ['*']}]}" >values.yaml
        realpath values.yaml"#,
    )?;
    Ok((values.trim().into(), shell.shell("jq -r .key shop.json")?))
}

fn install_present_operator(scenario: &Scenario) -> anyhow::Result<()> {
    let [crds, operator] = PRESENT;
    helm(scenario, &["upgrade", "cairn-crds", crds])?;
    on_operator(scenario, &["upgrade", "cairn-operator", operator, "--reset-values"])?;
    operator_runs(scenario, VERSION)
}

/// Waits until the ledger is ready with this store. Fails at once if `holds` does before all validators have it.
fn stores_in(
    scenario: &Scenario,
    federation: &Federation,
    store: &str,
    holds: impl Fn() -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    // Each validator restarts for the order, for the store, and to let go of TiKV.
    scenario.within(TIMEOUT * 5, &format!("the ledger is ready with the store {store}"), || {
        let held = holds();
        let found = scenario.object("bcc", LEDGER)?["status"]["store"].take();
        if found != store && held.is_err() {
            return Ok(held);
        }
        let ready = federation.condition(scenario, "Ready")?;
        ensure!(found == store && ready["status"] == "True", "{found}: {ready}");
        Ok(Ok(()))
    })?
}

/// The uids of TiKV's objects and claims, and of the gateway's Secrets. An object that is being deleted has none.
fn identities(scenario: &Scenario) -> anyhow::Result<Value> {
    let tikv =
        ["statefulsets,services,configmaps,pvc", "--selector=app.kubernetes.io/name=cairn-tikv"];
    let mut uids = serde_json::Map::new();
    for objects in [&tikv[..], &["secrets", "gateway-secret", "gateway-keys"]] {
        let list = scenario.kubectl_quiet(&[&["get", "--output=json"], objects].concat())?;
        let list: Value = serde_json::from_str(&list)?;
        for object in list["items"].as_array().context("a list has items")? {
            let metadata = &object["metadata"];
            if metadata["deletionTimestamp"].is_null() {
                uids.insert(
                    format!("{} {}", object["kind"], metadata["name"]),
                    metadata["uid"].clone(),
                );
            }
        }
    }
    Ok(uids.into())
}

fn on_operator(scenario: &Scenario, command: &[&str]) -> anyhow::Result<()> {
    helm(scenario, &[command, &SYSTEM, &["--wait"]].concat())
}

fn on_ledger(scenario: &Scenario, command: &[&str]) -> anyhow::Result<()> {
    helm(scenario, &[command, &["--namespace", &scenario.namespace]].concat())
}
