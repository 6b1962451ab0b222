//! The order of a running federation changes from Raft to Direct and back, one validator at a time,
//! while clients write.

use std::time::Instant;

use anyhow::ensure;
use serde_json::json;

use crate::{
    client::Client,
    federation::Federation,
    rollout::Rollout,
    scenario::{Scenario, TIMEOUT},
};

pub(super) fn run(scenario: &mut Scenario) -> anyhow::Result<()> {
    let federation = Federation::of_four(scenario, json!({}))?;
    let client = Client::committing(&federation.service(scenario)?, 4)?;

    change(scenario, &federation, &client, "Direct")?;
    for validator in &federation.validators {
        let status = federation.status_when_ready(scenario, validator)?;
        ensure!(status["leads"] == false, "{validator} leads a log: {status}");
    }
    change(scenario, &federation, &client, "Raft")?;
    scenario.print(format!("{} leads the new log", federation.leader(scenario)?));
    client.wait_for_commits(20, TIMEOUT)?;
    scenario.check(&federation, client)
}

/// Changes the order, and checks that writes go on while the validators have different ones.
fn change(
    scenario: &Scenario,
    federation: &Federation,
    client: &Client,
    order: &str,
) -> anyhow::Result<()> {
    scenario.print(format!("--- to {order}"));
    let since = Instant::now();
    let mut rollout = Rollout::begin(scenario, federation)?;
    // With this strategy the pods are replaced below, so that each mixture of orders lasts.
    let update = json!({ "strategy": "OnDelete" });
    federation.patch(scenario, json!({ "order": { "type": order }, "update": update }))?;
    scenario.until("the operator has applied the templates", || {
        let progressing = federation.condition(scenario, "Progressing")?;
        let message = progressing["message"].as_str().unwrap_or_default();
        let waits = |validator: &String| message.contains(&federation.pod(validator));
        ensure!(federation.validators.iter().all(waits), "{progressing}");
        Ok(())
    })?;
    for validator in &federation.validators[..2] {
        let before = federation.run(scenario, validator)?;
        scenario.kubectl(&["delete", "pod", &federation.pod(validator)])?;
        federation.is_back(scenario, validator, &before)?;
        client.wait_for_commits(20, TIMEOUT)?;
    }
    federation.patch(scenario, json!({ "update": { "strategy": "RollingUpdate" } }))?;
    rollout.until_settled(scenario, federation)?;
    let replaced = rollout.replaced();
    ensure!(replaced.len() == federation.validators.len(), "not each once: {replaced:?}");
    federation.wait_for_status(scenario, "order", &json!(order))?;
    client.wait_for_commits(20, TIMEOUT)?;
    scenario.print(format!("longest silence: {:.1} s", client.silence(since).as_secs_f64()));
    Ok(())
}
