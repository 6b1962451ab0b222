//! A ledger outlives the keys and the validators of its genesis, while clients write: a founder returns with new
//! keys, a member key is rotated, all founders are replaced, and empty volumes still join.

use anyhow::ensure;
use serde_json::{Value, json};

use super::{
    members::{change, votes_on_an_empty_volume},
    volume_lost::{lose, member_key},
};
use crate::{
    client::Client,
    federation::Federation,
    nodes::member,
    scenario::{Scenario, TIMEOUT},
};

const FOUNDERS: [&str; 4] = ["alice", "bob", "carol", "dave"];
const SUCCESSORS: [&str; 5] = ["erin", "frank", "grace", "heidi", "ivan"];

pub(super) fn run(scenario: &mut Scenario) -> anyhow::Result<()> {
    let mut founders = FOUNDERS.map(|name| json!({ "name": name }));
    founders[3] = member_key(scenario, "dave")?;
    let mut federation = Federation::of_four(scenario, json!({ "validators": founders }))?;
    let client = Client::start(&federation.service(scenario)?, 1);
    client.wait_for_commits(10, TIMEOUT)?;
    let status = federation.watch_status(scenario)?;

    scenario.print("--- alice loses its volume with both keys, is removed, and added again");
    lose(scenario, &federation, "alice")?;
    federation.wait_for_reason(scenario, "Stalled", "VolumeLost")?;
    change(scenario, &mut federation, &FOUNDERS[1..], &json!(founders[1..]))?;
    change(scenario, &mut federation, &FOUNDERS, &json!(founders))?;

    scenario.print("--- dave gets another member key");
    founders[3]["memberKeySecret"] = member_key(scenario, "rotated")?["memberKeySecret"].take();
    rotate(scenario, &federation, &founders)?;
    client.wait_for_commits(10, TIMEOUT)?;

    scenario.print("--- one edit replaces all founders");
    let mut successors = SUCCESSORS.map(|name| json!({ "name": name }));
    successors[0] = member_key(scenario, "erin")?;
    change(scenario, &mut federation, &SUCCESSORS[..4], &json!(successors[..4]))?;
    FOUNDERS.iter().try_for_each(|founder| federation.has_no_pod(scenario, founder))?;

    scenario.print("--- erin loses its volume, and ivan joins");
    let before = federation.run(scenario, "frank")?;
    votes_on_an_empty_volume(scenario, &federation, "erin")?;
    change(scenario, &mut federation, &SUCCESSORS, &json!(successors))?;
    ensure!(federation.run(scenario, "frank")? == before, "frank was restarted");
    client.wait_for_commits(10, TIMEOUT)?;
    status.was_true(scenario, &client)?;
    scenario.check(&federation, client)
}

fn rotate(
    scenario: &Scenario,
    federation: &Federation,
    validators: &[Value],
) -> anyhow::Result<()> {
    let old = member(scenario, federation, "dave")?["memberKey"].take();
    federation.patch(scenario, json!({ "validators": validators }))?;
    scenario.until("dave votes with the new member key", || {
        let new = member(scenario, federation, "dave")?["memberKey"].take();
        ensure!(new.is_string() && new != old, "its member key is {new}");
        federation.votes(scenario, "dave")
    })?;
    federation.wait_for(scenario, "Ready", "True")?;
    federation.wait_for_status(scenario, "quorum", &json!("4/3"))
}
