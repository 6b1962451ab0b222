//! The link between the leader of the log and one other validator fails. Every validator still takes
//! writes, votes and follows the chain.

use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use serde_json::json;

use crate::{
    client::{Client, ClientRecord},
    federation::Federation,
    nodes::{cut_links, pod_runs},
    scenario::{Scenario, TIMEOUT},
};

pub(super) fn run(scenario: &mut Scenario) -> anyhow::Result<()> {
    let federation = Federation::of_four(scenario, json!({}))?;
    let before = pod_runs(scenario, &federation)?;
    let mut clients = vec![];
    for validator in &federation.validators {
        clients.push((validator, Client::start(&federation.address(scenario, validator)?, 1)));
    }
    all_commit(&clients)?;

    let leader = federation.leader(scenario)?;
    let other = federation.validators.iter().find(|it| **it != leader).context("there are four")?;
    scenario.print(format!("--- the link between {leader}, the leader of the log, and {other}"));
    let since = Instant::now();
    let cut = cut_links(scenario, &federation, &leader, &[other])?;
    has_peers(scenario, &federation, [&leader, other], 2)?;
    // A validator acknowledges a write when it has stored the block itself.
    all_commit(&clients)?;
    scenario.until("all four vote", || {
        federation.validators.iter().try_for_each(|it| federation.votes(scenario, it))
    })?;
    for (validator, client) in &clients {
        let silence = client.silence(since).as_secs_f64();
        scenario.print(format!("longest silence of {validator}: {silence:.1} s"));
    }
    cut.repair(scenario)?;
    has_peers(scenario, &federation, [&leader, other], 3)?;
    all_commit(&clients)?;

    ensure!(pod_runs(scenario, &federation)? == before, "a validator was restarted");
    let mut seen = ClientRecord::default();
    let silences = clients.into_iter().map(|(_, client)| client.stop_and_add_to(&mut seen));
    let longest = silences.fold(Duration::ZERO, Duration::max);
    scenario.check_record(&federation, &seen, longest)
}

fn all_commit(clients: &[(&String, Client)]) -> anyhow::Result<()> {
    clients.iter().try_for_each(|(validator, client)| {
        client.wait_for_commits(5, TIMEOUT).with_context(|| format!("writes through {validator}"))
    })
}

/// Waits until both validators are connected to this many others.
fn has_peers(
    scenario: &Scenario,
    federation: &Federation,
    pair: [&str; 2],
    count: usize,
) -> anyhow::Result<()> {
    scenario.until(&format!("{} have {count} peers", pair.join(" and ")), || {
        for validator in pair {
            let peers = federation.status(scenario, validator)?["peers"].take();
            ensure!(peers.as_array().map(Vec::len) == Some(count), "{validator}: {peers}");
        }
        Ok(())
    })
}
