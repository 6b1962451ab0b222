//! Two of four validators lose their volumes, so that no quorum is left. `kubectl cairn recover` continues
//! the chain with their new consensus keys.

use std::time::Instant;

use anyhow::ensure;
use serde_json::json;

use super::volume_lost::member_key;
use crate::{
    client::Client,
    federation::Federation,
    scenario::{Scenario, TIMEOUT},
};

const LOST: [&str; 2] = ["carol", "dave"];

pub(super) fn run(scenario: &mut Scenario) -> anyhow::Result<()> {
    let carol = member_key(scenario, "carol")?;
    let dave = member_key(scenario, "dave")?;
    let validators = json!([{ "name": "alice" }, { "name": "bob" }, carol, dave]);
    let federation = Federation::of_four(scenario, json!({ "validators": validators }))?;
    let client = Client::committing(&federation.service(scenario)?, 2)?;
    let refused = scenario.plugin(&["recover", &federation.name, "--yes"]);
    let refused = refused.err().map(|error| error.to_string()).unwrap_or_default();
    ensure!(refused.contains("sees a quorum"), "a healthy chain was recovered: {refused}");

    scenario.print("--- carol and dave lose their volumes");
    let since = Instant::now();
    federation.patch(scenario, json!({ "fencedValidators": LOST }))?;
    for validator in LOST {
        federation.has_no_pod(scenario, validator)?;
        federation.drop_claim(scenario, validator)?;
    }
    federation.patch(scenario, json!({ "fencedValidators": null }))?;
    scenario.until("they have copied the chain, and there is no quorum", || {
        let height = federation.status(scenario, "alice")?["height"].take();
        for validator in LOST {
            let status = federation.status_when_ready(scenario, validator)?;
            ensure!(status["height"] == height && status["quorum"] == false, "{status}");
        }
        Ok(())
    })?;
    federation.wait_for_reason(scenario, "Degraded", "NotVoting")?;
    let message = federation.wait_for_reason(scenario, "Ready", "NoQuorum")?;
    ensure!(message.contains("kubectl cairn recover ledger"), "the object names no remedy");
    federation.is_served_by(scenario, &["alice", "bob", "carol", "dave"])?;
    let screen = federation.is_explained(scenario)?;
    screen.lines().for_each(|line| scenario.print(format!("  {line}")));
    ensure!(screen.contains("kubectl cairn recover ledger"), "the remedy is missing");

    // Clients were writing when the volumes were lost, so a survivor may have precommitted a block.
    scenario.plugin(&["recover", &federation.name, "--yes", "--discard-undecided"])?;
    client.wait_for_commits(20, TIMEOUT)?;
    client.excuse(since);
    for validator in &federation.validators {
        scenario.until(&format!("{validator} votes"), || federation.votes(scenario, validator))?;
        let recoveries = federation.status_when_ready(scenario, validator)?["recoveries"].take();
        ensure!(recoveries.as_array().is_some_and(|it| it.len() == 1), "{validator}: {recoveries}");
    }
    federation.wait_for(scenario, "Ready", "True")?;
    scenario.check(&federation, client)
}
