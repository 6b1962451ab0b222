//! A federation that prunes moves to new volumes while clients write, as it does to a new node pool. Its backup is
//! older than all that. An observer that is added afterwards gets every block, from the backup and the validators.

use anyhow::{Context, ensure};
use serde_json::{Value, json};

use super::{
    backup::{secrets, start_server, stop_server},
    members::votes_on_an_empty_volume,
    volume_lost::{lose_pod_and_claim, member_key},
};
use crate::{
    client::Client,
    federation::Federation,
    scenario::{Scenario, TIMEOUT},
};

pub(super) fn run(scenario: &mut Scenario) -> anyhow::Result<()> {
    let endpoint = start_server(scenario)?;
    let place = json!({ "url": "s3://backups/ledger", "credentialsSecret": "s3" });
    let validators = secrets(scenario, &endpoint)?;
    let spec = json!({ "validators": validators, "retention": { "age": "1m" } });
    let federation = Federation::of_four(scenario, spec)?;
    let client = Client::committing(&federation.service(scenario)?, 1)?;
    let backed_up = back_up(scenario, "first", &place)?;
    for validator in &federation.validators {
        scenario.within(
            TIMEOUT * 2,
            &format!("{validator} has pruned what the backup has"),
            || {
                let pruning = federation.status(scenario, validator)?["pruning"].take();
                ensure!(pruning["pruned_to"] == backed_up, "{pruning}");
                Ok(())
            },
        )?;
    }

    for validator in &federation.validators {
        scenario.print(format!("--- {validator} gets a new volume"));
        votes_on_an_empty_volume(scenario, &federation, validator)?;
    }
    client.wait_for_commits(10, TIMEOUT)?;
    let (seen, silence) = client.stop();

    scenario.print("--- an observer without a backup says what it lacks");
    let key = member_key(scenario, "observer")?["memberKeySecret"].take();
    federation.patch(scenario, json!({ "observers": { "keySecret": key } }))?;
    federation.wait_for_reason(scenario, "ObserversReady", "HistoryAtRisk")?;
    federation.wait_for_reason(scenario, "NodesHealthy", "HistoryAtRisk")?;
    scenario.has_endpoints("ledger-observers", &[])?;

    scenario.print("--- with the backup and a new volume it has all blocks");
    let observers = json!({ "restore": { "from": place }, "egressPorts": [7070] });
    federation.patch(scenario, json!({ "observers": observers }))?;
    scenario.until("the observer's pod has its init container", || {
        let pod = scenario.object("pod", &federation.pod("observers"))?;
        ensure!(pod["spec"]["initContainers"].is_array(), "it has none");
        Ok(())
    })?;
    lose_pod_and_claim(scenario, &federation.pod("observers"), "data-ledger-observers-0")?;
    federation.wait_for(scenario, "Ready", "True")?;
    federation.wait_for(scenario, "NodesHealthy", "True")?;

    ensure!(back_up(scenario, "second", &place)? > backed_up, "the backup has not grown");
    let observer = Federation { validators: vec!["observers".into()], ..federation };
    scenario.check_record(&observer, &seen, silence)?;
    stop_server(scenario)
}

/// Makes a verified backup, and returns its height.
fn back_up(scenario: &Scenario, name: &str, place: &Value) -> anyhow::Result<u64> {
    let backup = json!({
        "apiVersion": "cairndb.io/v1alpha1", "kind": "LedgerBackup", "metadata": { "name": name },
        "spec": { "cluster": "ledger", "to": place },
    });
    scenario.apply("a backup", &backup)?;
    scenario.until("it is verified", || {
        let status = scenario.object("ledgerbackup", name)?["status"].take();
        ensure!(status["phase"] == "Completed", "{status}");
        status["verifiedHeight"].as_u64().context("it has no verified block")
    })
}
