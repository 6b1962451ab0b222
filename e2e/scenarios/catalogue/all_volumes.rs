//! All validators lose their volumes and pods at once, as when a node pool is replaced. TiKV and the Secrets stay, and
//! one command continues the chain without a backup.

use std::time::Instant;

use anyhow::ensure;
use serde_json::Value;

use super::tikv::LEDGER;
use crate::{
    federation::Federation, guide::Guide, nodes::three_nodes, payer::Gateway, scenario::Scenario,
};

pub(super) fn run(scenario: &mut Scenario) -> anyhow::Result<()> {
    three_nodes(scenario)?;
    let mut guide = Guide::open(scenario, "docs/tutorials/kubernetes.md")?;
    for section in ["Install the operator", "Create the ledger", "Create an asset", "Pay with curl"]
    {
        guide.follow(scenario, section)?;
    }
    let validators = ["alice", "bob", "carol", "dave"].map(String::from).into();
    let federation = Federation { name: LEDGER.into(), validators };
    let gateway = Gateway::of(scenario, LEDGER, &guide.shell("echo $key")?)?;
    lose_and_recover(scenario, &federation, &gateway)
}

/// Only the gateway may write meanwhile, so that TiKV can catch up.
fn lose_and_recover(
    scenario: &Scenario,
    federation: &Federation,
    gateway: &Gateway,
) -> anyhow::Result<()> {
    secrets_are_protected(scenario)?;
    let payments = gateway.pay_a_few()?;
    scenario.until("TiKV has all blocks of all validators", || {
        let statuses = statuses(scenario, federation)?;
        for status in &statuses {
            let is_level = status["height"] == statuses[0]["height"];
            ensure!(is_level && status["tikv_behind_blocks"].is_null(), "{status}");
        }
        Ok(())
    })?;

    scenario.print("--- all validators lose their volumes");
    let mut runs = Vec::new();
    let mut objects = Vec::new();
    for validator in &federation.validators {
        runs.push((validator, federation.run(scenario, validator)?));
        objects.push(format!("pvc/{}", federation.claim(validator)));
    }
    objects.extend(federation.validators.iter().map(|it| format!("pod/{}", federation.pod(it))));
    let mut delete = vec!["delete", "--wait=false"];
    delete.extend(objects.iter().map(String::as_str));
    scenario.kubectl(&delete)?;
    let height = scenario.until("all have their blocks from TiKV, and none votes", || {
        for (validator, before) in &runs {
            ensure!(
                federation.run(scenario, validator)?.0 != before.0,
                "{validator} has its old pod"
            );
        }
        let statuses = statuses(scenario, federation)?;
        let height = statuses[0]["height"].as_u64().unwrap_or(0);
        for status in &statuses {
            ensure!(
                height > 0 && status["height"] == height && status["voting"] == false,
                "{status}"
            );
        }
        Ok(height)
    })?;
    scenario.until("the status names the recovery", || {
        let found = federation.condition(scenario, "Available")?;
        let message = found["message"].as_str().unwrap_or_default();
        ensure!(message.ends_with(&format!("kubectl cairn recover {LEDGER}")), "{found}");
        Ok(())
    })?;

    let said = scenario.plugin(&["recover", LEDGER, "--yes"])?;
    ensure!(
        said.contains(&format!("all blocks up to {height}, of ")),
        "it names no block and time"
    );
    for validator in &federation.validators {
        scenario.until(&format!("{validator} votes"), || federation.votes(scenario, validator))?;
    }
    federation.wait_for(scenario, "Ready", "True")?;
    gateway.check_each_is_paid_once(scenario, &payments, Instant::now())
}

fn statuses(scenario: &Scenario, federation: &Federation) -> anyhow::Result<Vec<Value>> {
    federation.validators.iter().map(|validator| federation.status(scenario, validator)).collect()
}

fn secrets_are_protected(scenario: &Scenario) -> anyhow::Result<()> {
    for suffix in ["alice-member-key", "gateway-secret", "resume-keys"] {
        let secret = format!("secret/{LEDGER}-{suffix}");
        let delete = ["delete", &secret, "--dry-run=server"];
        ensure!(scenario.kubectl(&delete).is_err(), "{secret} can be deleted");
        // The annotation shows that the policy has refused, and nothing else.
        scenario.kubectl(&["annotate", &secret, "cairndb.io/allow-deletion=true"])?;
        scenario.kubectl(&delete)?;
        scenario.kubectl(&["annotate", &secret, "cairndb.io/allow-deletion-"])?;
    }
    Ok(())
}
