//! Crashes of the operator. In each scenario it is killed at every write, either before the write
//! reaches the API server or before its answer arrives. Another operator then has to reach the same
//! state, and no rule may be violated in between.
//!
//! By default the two kinds of crashes alternate. `CAIRN_CRASH_ALL=1` runs both for each write,
//! `CAIRN_CRASH_STRIDE=3` only every third write.

use std::{collections::BTreeMap, io::Write, sync::Arc};

use cairn_operator::manifest::Kind;
use futures_util::{StreamExt, stream};
use kube::{ResourceExt, api::DeleteParams};
use serde_json::{Value, json};

use crate::{
    environment::{Environment, four, four_with, until},
    faults::{Faults, RequestFault},
};

/// The number of crashes that run in parallel.
const AT_ONCE: usize = 4;

/// A scenario: an action, and the state that it has to reach.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Scenario {
    Create,
    Upgrade,
    Growth,
    Readopt,
}

impl Scenario {
    fn name(self) -> &'static str {
        match self {
            Self::Create => "crash-create",
            Self::Upgrade => "crash-upgrade",
            Self::Growth => "crash-growth",
            Self::Readopt => "crash-readopt",
        }
    }

    /// Prepares the cluster.
    async fn prepare(self, environment: &Environment) {
        if self == Self::Create {
            return;
        }
        let operator = environment.operator();
        environment.settle("demo", four()).await;
        operator.stop().await;
        if self == Self::Readopt {
            environment.kubelet.allow_downtime();
            environment.clusters().delete("demo", &DeleteParams::background()).await.unwrap();
            until("what is not kept is gone", async || {
                let sets = environment.objects("apps/v1", "StatefulSet").await.len();
                let maps = environment.objects("v1", "ConfigMap").await.len();
                if (sets, maps) == (0, 1) { Ok(()) } else { Err(format!("{sets} {maps}")) }
            })
            .await;
        }
    }

    /// The action during which the operator crashes.
    async fn act(self, environment: &Environment) {
        let spec = match self {
            Self::Create | Self::Readopt => four(),
            Self::Upgrade => {
                four_with("image", json!({"repository": "registry.test/cairn", "tag": "2"}))
            }
            Self::Growth => {
                let mut spec = four();
                spec["storage"]["data"]["size"] = json!("2Gi");
                spec
            }
        };
        environment.apply("demo", spec).await;
    }

    async fn ends(self, environment: &Environment) {
        environment
            .wait_for("demo", "it is settled", |status| {
                status.is("Ready", "True")
                    && status.because("Progressing", "Settled")
                    && status.0.operation.is_none()
                    && status.0.updated_validators == 4
            })
            .await;
        if self == Self::Growth {
            until("all volumes have grown", async || {
                let claims = environment.objects("v1", "PersistentVolumeClaim").await;
                let has = |c: &&kube::api::DynamicObject| {
                    c.data["status"]["capacity"]["storage"] == "2Gi"
                };
                let grown = claims.iter().filter(has).count();
                if grown == 4 { Ok(()) } else { Err(format!("{grown}")) }
            })
            .await;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_creation_survives_a_crash_at_any_write() {
    at_every_write(Scenario::Create).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_upgrade_survives_a_crash_at_any_write() {
    at_every_write(Scenario::Upgrade).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_volume_growth_survives_a_crash_at_any_write() {
    at_every_write(Scenario::Growth).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn taking_over_kept_volumes_survives_a_crash_at_any_write() {
    at_every_write(Scenario::Readopt).await;
}

async fn at_every_write(scenario: Scenario) {
    let (writes, expected) = undisturbed(scenario).await;
    assert!(writes > 0);
    let all = std::env::var_os("CAIRN_CRASH_ALL").is_some();
    let stride = std::env::var("CAIRN_CRASH_STRIDE").map_or(1, |stride| stride.parse().unwrap());
    let points = (1..=writes).step_by(stride).flat_map(|k| {
        let both = [(k, RequestFault::DieBefore), (k, RequestFault::DieAfter)];
        both.into_iter()
            .filter(move |(k, verdict)| all || (k % 2 == 0) == (*verdict == RequestFault::DieAfter))
    });
    let deaths = stream::iter(points).map(|(k, verdict)| reaches(scenario, k, verdict, &expected));
    let died: Vec<bool> = deaths.buffer_unordered(AT_ONCE).collect().await;
    let covered = died.iter().filter(|died| **died).count();
    // Written past the test's capture, so that the coverage is always shown.
    let reported = format!(
        "{}: died at {covered} of {} points, {writes} writes\n",
        scenario.name(),
        died.len()
    );
    std::io::stderr().write_all(reported.as_bytes()).unwrap();
    // The number of writes varies a little, because the status may be written in fewer steps.
    // So the last point may be missed, however few there are.
    let missed = died.len() - covered;
    assert!(covered > 0 && missed <= (died.len() / 5).max(1), "too few points were reached");
}

/// The number of writes without a crash, and the final state.
async fn undisturbed(scenario: Scenario) -> (u64, BTreeMap<String, Value>) {
    let environment = Environment::new(scenario.name()).await;
    scenario.prepare(&environment).await;
    let operator = environment.operator();
    scenario.act(&environment).await;
    scenario.ends(&environment).await;
    nothing_bad_happened(&environment, scenario);
    (operator.faults.writes(), state(&environment).await)
}

/// Repeats a run that ended before the write: how often the status is written depends on timing.
async fn reaches(
    scenario: Scenario,
    at: u64,
    how: RequestFault,
    expected: &BTreeMap<String, Value>,
) -> bool {
    for _ in 0..3 {
        if dies(scenario, at, how, expected).await {
            return true;
        }
    }
    false
}

/// Runs a crash at one write. Returns whether that write was reached.
async fn dies(
    scenario: Scenario,
    at: u64,
    how: RequestFault,
    expected: &BTreeMap<String, Value>,
) -> bool {
    let environment = Environment::new(scenario.name()).await;
    scenario.prepare(&environment).await;
    let faults = Faults::new(move |write, _, _| if write == at { how } else { RequestFault::Pass });
    let first = environment.operator_with(faults.clone());
    scenario.act(&environment).await;
    let died = tokio::select! {
        () = death(&faults) => true,
        () = scenario.ends(&environment) => faults.is_dead(),
    };
    drop(first);
    let _second = environment.operator();
    scenario.ends(&environment).await;
    nothing_bad_happened(&environment, scenario);
    let came_to = state(&environment).await;
    for (name, object) in expected {
        assert_eq!(came_to.get(name), Some(object), "{name}, dead at write {at} {how:?}");
    }
    assert_eq!(came_to.len(), expected.len(), "dead at write {at} {how:?}");
    died
}

async fn death(faults: &Arc<Faults>) {
    while !faults.is_dead() {
        tokio::time::sleep(std::time::Duration::from_millis(20)).await;
    }
}

fn nothing_bad_happened(environment: &Environment, scenario: Scenario) {
    let record = environment.kubelet.record();
    assert_eq!(record.documents.len(), 1, "one genesis");
    assert!(record.claims_gone.is_empty(), "no volume may be deleted: {:?}", record.claims_gone);
    assert!(!record.lost_quorum, "the quorum must not be lost");
    let stops = if scenario == Scenario::Upgrade { 1 } else { 0 };
    assert!(record.down_most <= stops, "{} were down at once", record.down_most);
}

/// Everything that the operator wrote, without values that differ between runs.
async fn state(environment: &Environment) -> BTreeMap<String, Value> {
    let cluster = environment.clusters().get("demo").await.unwrap();
    let chain = cluster.status.as_ref().and_then(|s| s.chain_id.clone()).unwrap();
    let uid = cluster.uid().unwrap();
    let mut state = BTreeMap::new();
    for kind in Kind::ALL.into_iter().filter(|kind| !kind.is_optional()) {
        let api_version = kind.names().api_version;
        let title = kind.names().kind;
        for object in environment.objects(api_version, title).await {
            let mut value = json!({
                "labels": object.labels(),
                "annotations": object.annotations().keys().filter(|k| k.starts_with("cairndb.io/")).collect::<Vec<_>>(),
                "owners": object.owner_references(),
                "spec": object.data["spec"],
                "data": object.data["data"],
            });
            for field in ["clusterIP", "clusterIPs", "volumeName"] {
                value["spec"].as_object_mut().and_then(|spec| spec.remove(field));
            }
            if let Some(template) = value.pointer_mut("/spec/template/metadata/annotations") {
                *template =
                    json!(template.as_object().map(|t| t.keys().cloned().collect::<Vec<_>>()));
            }
            if let Some(genesis) = value["data"].get_mut("genesis.json") {
                *genesis = json!("the genesis");
            }
            let text = value.to_string();
            let text = text.replace(&environment.namespace, "NAMESPACE").replace(&uid, "UID");
            let text = text.replace(&chain, "CHAIN").replace(&chain[..63], "CHAIN");
            state.insert(
                format!("{title} {}", object.name_any()),
                serde_json::from_str(&text).unwrap(),
            );
        }
    }
    state
}
