//! Follows the guide to a ledger on TiKV while a client writes. Between its sections, each PD is
//! stopped in turn, and the leading store is killed. Payments through the gateway are repeated afterwards.

mod faults;
mod gateway;

use std::time::{Duration, Instant};

use anyhow::{Context, ensure};

use crate::{
    client::{Client, ClientRecord},
    federation::Federation,
    guide::Guide,
    nodes::{pod_runs, three_nodes},
    scenario::{Scenario, TIMEOUT},
};

/// The guide's release and ledger.
const RELEASE: &str = "bikes";

pub(super) fn run(scenario: &mut Scenario) -> anyhow::Result<()> {
    three_nodes(scenario)?;
    let mut guide = Guide::open(scenario, "docs/tutorials/kubernetes.md")?;
    guide.follow(scenario, "Install the operator")?;
    let validators = ["alice", "bob", "carol", "dave"].map(String::from).into();
    let federation = Federation { name: RELEASE.into(), validators };
    guide.follow(scenario, "Install the ledger")?;
    let client = Client::start(&federation.service(scenario)?, 1);
    guide.follow(scenario, "Create an asset")?;
    guide.follow(scenario, "Pay with curl")?;
    let gateway = gateway::Gateway::of(scenario, &guide)?;
    let payments = gateway.pay_while_a_replica_is_replaced()?;
    guide.follow(scenario, "Watch it")?;

    let runs = pod_runs(scenario, &federation)?;
    faults::stop_each_pd(scenario, &client)?;
    faults::kill_leading_store(scenario, &client)?;
    ensure!(pod_runs(scenario, &federation)? == runs, "a validator was restarted");
    gateway.check_each_is_paid_once(&payments)?;

    let backup_begun = Instant::now();
    guide.follow(scenario, "Back up")?;
    guide.follow(scenario, "Prune")?;
    for validator in &federation.validators {
        scenario.until(&format!("{validator} has pruned"), || {
            let pruning = federation.status(scenario, validator)?["pruning"].take();
            ensure!(pruning["pruned_to"].as_u64() > Some(0), "{pruning}");
            Ok(())
        })?;
    }
    let committed = client.latest().context("nothing was acknowledged")?;
    client.wait_for_commits(5, TIMEOUT)?;
    let mut seen = ClientRecord::default();
    let silence = client.stop_and_add_to(&mut seen);
    seen.acknowledged.retain(|(_, at)| *at < backup_begun);

    guide.follow(scenario, "Lose TiKV")?;
    reports_the_loss(scenario, &federation, &committed)?;
    guide.follow(scenario, "Restore")?;
    guide.finish()?;
    let client = Client::start(&federation.service(scenario)?, 1);
    client.wait_for_commits(10, TIMEOUT)?;
    let silence = silence.max(client.stop_and_add_to(&mut seen));
    scenario.check_record(&federation, &seen, silence)
}

/// Without TiKV the status names the store, and no validator denies a committed transaction.
fn reports_the_loss(scenario: &Scenario, federation: &Federation, id: &str) -> anyhow::Result<()> {
    scenario.until("the status says that the store cannot be reached", || {
        let found = federation.condition(scenario, "Available")?;
        let message = found["message"].as_str().unwrap_or_default();
        ensure!(message.starts_with("the store cannot be reached"), "{found}");
        Ok(())
    })?;
    for validator in &federation.validators {
        let url = format!("{}/api/v1/transactions/{id}", federation.address(scenario, validator)?);
        let request = ureq::get(&url).config().http_status_as_error(false);
        let answer = request.timeout_global(Some(Duration::from_secs(60))).build().call();
        let status = answer.context(url)?.status().as_u16();
        ensure!([200, 503].contains(&status), "{validator} answers {status} for {id}");
    }
    Ok(())
}
