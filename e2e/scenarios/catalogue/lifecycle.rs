//! Changes that users make to a federation: grow its volumes, pause, fence, suspend, delete and
//! create it again. And a volume of another chain in a validator's place.

use std::time::Duration;

use anyhow::{Context, ensure};
use serde_json::{Value, json};

use crate::{
    client::{Client, ClientRecord},
    federation::Federation,
    scenario::{Scenario, TIMEOUT},
    validator::text,
};

pub(super) fn run(scenario: &mut Scenario) -> anyhow::Result<()> {
    let federation = Federation::of_four(scenario, json!({}))?;
    let client = Client::committing(&federation.service(scenario)?, 2)?;
    if federation.volumes_grow(scenario)? {
        pause_and_grow(scenario, &federation)?;
    }
    fence(scenario, &federation, &client)?;
    let mut seen = ClientRecord::default();
    let mut longest = client.stop_and_add_to(&mut seen);

    suspend_and_resume(scenario, &federation)?;
    let client = Client::committing(&federation.service(scenario)?, 2)?;
    longest = longest.max(client.stop_and_add_to(&mut seen));

    delete_and_make_again(scenario, &federation)?;
    let client = Client::committing(&federation.service(scenario)?, 2)?;
    foreign_volume(scenario, &federation, &client)?;
    longest = longest.max(client.stop_and_add_to(&mut seen));
    scenario.check_record(&federation, &seen, longest)?;
    delete_for_good(scenario, &federation)
}

/// Grows the volumes: not while the operator is paused, but afterwards.
fn pause_and_grow(scenario: &Scenario, federation: &Federation) -> anyhow::Result<()> {
    scenario.print("--- pause, then grow the volumes");
    let runs = runs(scenario, federation)?;
    let larger = json!({ "paused": true, "storage": { "data": { "size": "2Gi" } } });
    federation.patch(scenario, larger)?;
    federation.wait_for(scenario, "ReconciliationPaused", "True")?;
    ensure!(sizes(scenario, federation)?.iter().all(|size| size == "1Gi"), "it grew while paused");
    federation.patch(scenario, json!({ "paused": false }))?;
    scenario.until("every volume has 2Gi", || {
        let sizes = sizes(scenario, federation)?;
        ensure!(sizes.iter().all(|size| size == "2Gi"), "they have {sizes:?}");
        Ok(())
    })?;
    federation.wait_for(scenario, "Ready", "True")?;
    ensure!(self::runs(scenario, federation)? == runs, "a validator was restarted");
    Ok(())
}

fn sizes(scenario: &Scenario, federation: &Federation) -> anyhow::Result<Vec<String>> {
    let size = |validator: &String| {
        let claim = scenario.object("pvc", &federation.claim(validator))?;
        text(&claim["status"]["capacity"]["storage"])
    };
    federation.validators.iter().map(size).collect()
}

fn runs(scenario: &Scenario, federation: &Federation) -> anyhow::Result<Vec<(String, u64)>> {
    federation.validators.iter().map(|validator| federation.run(scenario, validator)).collect()
}

fn fence(scenario: &Scenario, federation: &Federation, client: &Client) -> anyhow::Result<()> {
    scenario.print("--- fence and unfence bob");
    let before = federation.identity(scenario, "bob")?;
    federation.patch(scenario, json!({ "fencedValidators": ["bob"] }))?;
    federation.has_no_pod(scenario, "bob")?;
    scenario.until("bob has the role Fenced", || {
        let object = scenario.object("bcc", &federation.name)?;
        let members = object["status"]["members"].as_array().context("no members yet")?;
        let bob = members.iter().find(|it| it["name"] == "bob").context("no bob")?;
        ensure!(bob["role"] == "Fenced", "{bob}");
        Ok(())
    })?;
    client.wait_for_commits(20, TIMEOUT)?;
    federation.patch(scenario, json!({ "fencedValidators": null }))?;
    scenario.until("bob votes again", || federation.votes(scenario, "bob"))?;
    ensure!(federation.identity(scenario, "bob")? == before, "bob's identity has changed");
    federation.wait_for(scenario, "Ready", "True").map(drop)
}

fn suspend_and_resume(scenario: &Scenario, federation: &Federation) -> anyhow::Result<()> {
    scenario.print("--- suspend and resume");
    let before = federation.identity(scenario, "alice")?;
    federation.patch(scenario, json!({ "suspend": true }))?;
    federation.wait_for(scenario, "Suspended", "True")?;
    for validator in &federation.validators {
        federation.has_no_pod(scenario, validator)?;
        scenario.object("pvc", &federation.claim(validator))?;
    }
    federation.patch(scenario, json!({ "suspend": false }))?;
    federation.wait_for(scenario, "Ready", "True")?;
    ensure!(federation.identity(scenario, "alice")? == before, "alice's identity has changed");
    Ok(())
}

/// A new object of the same name takes over the volumes and the genesis that the deleted one left.
fn delete_and_make_again(scenario: &Scenario, federation: &Federation) -> anyhow::Result<()> {
    scenario.print("--- delete, and create again on the same volumes");
    let before: Vec<_> = identities(scenario, federation)?;
    let height = federation.status(scenario, "alice")?["height"].as_u64();
    let storage = scenario.object("bcc", &federation.name)?["spec"]["storage"].clone();
    scenario.kubectl(&["delete", "bcc", &federation.name])?;
    for validator in &federation.validators {
        federation.has_no_pod(scenario, validator)?;
        scenario.object("pvc", &federation.claim(validator))?;
    }
    scenario.object("configmap", &format!("{}-genesis", federation.name))?;
    let again = Federation::of_four(scenario, json!({ "storage": storage }))?;
    ensure!(identities(scenario, &again)? == before, "the validators' identities have changed");
    let now = again.status(scenario, "alice")?["height"].as_u64();
    ensure!(now >= height && height > Some(0), "from height {height:?} to {now:?}");
    Ok(())
}

fn identities(
    scenario: &Scenario,
    federation: &Federation,
) -> anyhow::Result<Vec<crate::validator::Identity>> {
    federation.validators.iter().map(|validator| federation.identity(scenario, validator)).collect()
}

/// A volume of another chain is rejected because of its label, and without a label because of its
/// content.
fn foreign_volume(
    scenario: &Scenario,
    federation: &Federation,
    client: &Client,
) -> anyhow::Result<()> {
    scenario.print("--- dave gets a volume of another chain");
    let other = Federation::of(scenario, "other", &["zoe"], json!({}))?;
    let chain = text(&other.status(scenario, "zoe")?["chain_id"])?;
    let foreign = scenario.keep_volume(&other.claim("zoe"))?;
    scenario.kubectl(&["delete", "bcc", &other.name])?;
    other.has_no_pod(scenario, "zoe")?;
    other.drop_claim(scenario, "zoe")?;

    let before = federation.identity(scenario, "dave")?;
    let own = scenario.keep_volume(&federation.claim("dave"))?;
    federation.patch(scenario, json!({ "fencedValidators": ["dave"] }))?;
    federation.has_no_pod(scenario, "dave")?;
    federation.drop_claim(scenario, "dave")?;
    let label = json!({ "cairndb.io/chain": &chain[..63] });
    scenario.claim_volume(&federation.claim("dave"), &foreign, &label)?;
    federation.patch(scenario, json!({ "fencedValidators": null }))?;
    refused(scenario, federation, "belongs to the chain")?;
    federation.has_no_pod(scenario, "dave")?;
    client.wait_for_commits(10, TIMEOUT)?;

    scenario.kubectl(&["label", "pvc", &federation.claim("dave"), "cairndb.io/chain-"])?;
    refused(scenario, federation, "dave: ")?;
    ensure!(federation.votes(scenario, "dave").is_err(), "dave votes on a foreign volume");
    client.wait_for_commits(10, TIMEOUT)?;

    federation.patch(scenario, json!({ "fencedValidators": ["dave"] }))?;
    federation.has_no_pod(scenario, "dave")?;
    federation.drop_claim(scenario, "dave")?;
    scenario.claim_volume(&federation.claim("dave"), &own, &json!({}))?;
    federation.patch(scenario, json!({ "fencedValidators": null }))?;
    scenario.until("dave votes again", || federation.votes(scenario, "dave"))?;
    ensure!(
        federation.identity(scenario, "dave")?.consensus_key == before.consensus_key,
        "dave has another key"
    );
    federation.wait_for(scenario, "Ready", "True").map(drop)
}

fn refused(
    scenario: &Scenario,
    federation: &Federation,
    text_of_message: &str,
) -> anyhow::Result<()> {
    let message = scenario.until("StorageHealthy is False: VolumeForeignChain", || {
        let found = federation.condition(scenario, "StorageHealthy")?;
        ensure!(found["reason"] == "VolumeForeignChain", "StorageHealthy: {found}");
        let message = text(&found["message"])?;
        ensure!(message.contains(text_of_message), "{message}");
        Ok(message)
    })?;
    scenario.print(format!("  {message}"));
    Ok(())
}

/// With `whenDeleted: Delete`, nothing remains.
fn delete_for_good(scenario: &Scenario, federation: &Federation) -> anyhow::Result<()> {
    scenario.print("--- delete with all volumes");
    federation
        .patch(scenario, json!({ "storage": { "retention": { "whenDeleted": "Delete" } } }))?;
    federation.wait_for(scenario, "Ready", "True")?;
    scenario.kubectl(&["delete", "bcc", &federation.name])?;
    let kinds = "pods,statefulsets,services,configmaps,persistentvolumeclaims,\
                 poddisruptionbudgets,networkpolicies,serviceaccounts";
    let of_it = |object: &Value| {
        object["metadata"]["labels"]["cairndb.io/cluster"] == federation.name.as_str()
    };
    scenario.within(Duration::from_secs(120), "all its objects are deleted", || {
        let all: Value =
            serde_json::from_str(&scenario.kubectl_quiet(&["get", kinds, "--output", "json"])?)?;
        let items = all["items"].as_array().context("a list")?;
        let left: Vec<_> = items
            .iter()
            .filter(|object| of_it(object))
            .map(|object| format!("{} {}", object["kind"], object["metadata"]["name"]))
            .collect();
        ensure!(left.is_empty(), "there are {left:?}");
        Ok(())
    })
}
