//! The validators of a chain change by edits of the spec, while clients write: four
//! become seven and four again, one loses its volume, and one is replaced by one that had left.

use anyhow::ensure;
use serde_json::{Value, json};

use super::volume_lost::{lose, member_key};
use crate::{
    client::Client,
    federation::Federation,
    scenario::{Scenario, TIMEOUT},
};

pub(super) fn run(scenario: &mut Scenario) -> anyhow::Result<()> {
    let dave = member_key(scenario, "dave")?;
    let validators = |names: &[&str]| -> Value {
        let entry =
            |name: &&str| if *name == "dave" { dave.clone() } else { json!({ "name": name }) };
        names.iter().map(entry).collect()
    };
    let four = validators(&["alice", "bob", "carol", "dave"]);
    let spec = json!({ "validators": four });
    let mut federation = Federation::of_four(scenario, spec)?;
    let client = Client::committing(&federation.service(scenario)?, 2)?;
    let before = federation.run(scenario, "bob")?;
    let status = federation.watch_status(scenario)?;

    scenario.print("--- four become seven");
    let names = ["alice", "bob", "carol", "dave", "erin", "frank", "grace"];
    change(scenario, &mut federation, &names, &validators(&names))?;

    scenario.print("--- and four again, of which alice is none");
    let names = ["bob", "carol", "dave", "erin"];
    change(scenario, &mut federation, &names, &validators(&names))?;
    for left in ["alice", "frank", "grace"] {
        federation.has_no_pod(scenario, left)?;
        scenario.object("pvc", &federation.claim(left))?;
    }
    ensure!(federation.run(scenario, "bob")? == before, "bob was restarted for a change of others");

    scenario.print("--- dave, whose member key is in a Secret, loses its volume");
    votes_on_an_empty_volume(scenario, &federation, "dave")?;

    scenario.print("--- alice replaces erin, on its old volume");
    let names = ["alice", "bob", "carol", "dave"];
    change(scenario, &mut federation, &names, &validators(&names))?;
    client.wait_for_commits(20, TIMEOUT)?;
    status.was_true(scenario, &client)?;
    scenario.check(&federation, client)
}

/// Edits the list of validators, and waits until the federation has voted for it.
pub(super) fn change(
    scenario: &Scenario,
    federation: &mut Federation,
    names: &[&str],
    validators: &Value,
) -> anyhow::Result<()> {
    let mut spec = json!({ "validators": validators });
    let object = scenario.object("bcc", &federation.name)?;
    for history in object["status"]["memberHistory"].as_array().into_iter().flatten() {
        let name = history["name"].as_str().unwrap_or_default();
        if history["removed"] == true && names.contains(&name) {
            spec["readmit"][name] = history["changedAt"].clone();
        }
    }
    federation.patch(scenario, spec)?;
    // Each validator that joins or leaves needs an election of its own.
    let elections = u32::try_from(names.len().abs_diff(federation.validators.len()).max(1))?;
    let ended = scenario.within(TIMEOUT * elections, "MembershipChangePending is False", || {
        let found = federation.condition(scenario, "MembershipChangePending")?;
        ensure!(found["status"] == "False", "{found}");
        Ok(found)
    })?;
    ensure!(ended["reason"] == "AsElected", "{ended}");
    federation.validators = names.iter().map(|name| (*name).to_owned()).collect();
    for name in names {
        scenario.until(&format!("{name} votes"), || federation.votes(scenario, name))?;
    }
    federation.is_served_by(scenario, names)?;
    federation.wait_for(scenario, "Ready", "True").map(drop)
}

/// Deletes the volume of a validator whose member key is in a Secret, and waits until it votes again.
pub(super) fn votes_on_an_empty_volume(
    scenario: &Scenario,
    federation: &Federation,
    validator: &str,
) -> anyhow::Result<()> {
    let old = federation.identity(scenario, validator)?;
    lose(scenario, federation, validator)?;
    scenario.until(&format!("{validator} votes with a new key"), || {
        federation.votes(scenario, validator)?;
        let new = federation.identity(scenario, validator)?;
        ensure!(new.consensus_key != old.consensus_key, "it has its old key");
        Ok(())
    })
}
