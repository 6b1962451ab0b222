//! Random events and crashes of the operator: every plan passes the audit, no restart or eviction
//! loses the quorum, no volume and no genesis is lost, and without faults the cluster settles.

use cairn_operator::{manifest::Kind, plan::Progress};
use proptest::prelude::*;
use serde_json::{Value, json};

use super::{orders::set_order, put, set, simulation::Simulation};

/// An event. Numbers select a validator, modulo their count.
#[derive(Clone, Debug)]
enum Event {
    Image(&'static str),
    Order(&'static str),
    Break(usize, &'static str),
    Repair(usize),
    DeletePod(usize),
    DeleteSet(usize),
    StopByHand(usize),
    Fence(usize),
    Unfence,
    Suspend(bool),
    Strategy(&'static str),
    Approve,
    Grow(u8),
    FileSystemWaits(usize),
    /// A pass of the operator, then an eviction.
    Evict(usize),
    Wait(i64),
    Tick,
    /// A pass of an operator that crashes after this many writes.
    Pass(usize),
}

fn event() -> impl Strategy<Value = Event> {
    use Event::*;
    let who = 0_usize..7;
    let fault =
        ["unpullable", "crashing", "unscheduled", "unready", "silent", "behind", "unreachable"];
    prop_oneof![
        2 => prop::sample::select(vec!["2", "3", "unpullable", "crashing"]).prop_map(Image),
        2 => prop::sample::select(vec!["Raft", "Direct", "TiKV"]).prop_map(Order),
        2 => (who.clone(), prop::sample::select(fault.to_vec())).prop_map(|(who, how)| Break(who, how)),
        2 => who.clone().prop_map(Repair),
        1 => who.clone().prop_map(DeletePod),
        1 => who.clone().prop_map(DeleteSet),
        1 => who.clone().prop_map(StopByHand),
        1 => who.clone().prop_map(Fence),
        1 => Just(Unfence),
        1 => any::<bool>().prop_map(Suspend),
        1 => prop::sample::select(vec!["RollingUpdate", "Supervised", "OnDelete"]).prop_map(Strategy),
        1 => Just(Approve),
        1 => (0_u8..3).prop_map(Grow),
        1 => who.clone().prop_map(FileSystemWaits),
        3 => who.prop_map(Evict),
        2 => prop::sample::select(vec![30, 700]).prop_map(Wait),
        8 => Just(Tick),
        12 => prop::sample::select(vec![0, 1, 2, usize::MAX, usize::MAX, usize::MAX]).prop_map(Pass),
    ]
}

fn happen(simulation: &mut Simulation, names: &[String], event: &Event) {
    let name = |who: &usize| names[who % names.len()].clone();
    let edit = |simulation: &mut Simulation, pointer: &str, value: Value| {
        set(simulation, pointer, &value.to_string()).expect("an edit");
    };
    match event {
        Event::Image(tag) => edit(simulation, "/image", json!({ "tag": tag })),
        Event::Order(order) => set_order(simulation, order),
        Event::Break(who, how) => drop(simulation.broken.insert(name(who), (*how).to_owned())),
        Event::Repair(who) => drop(simulation.broken.remove(&name(who))),
        Event::DeletePod(who) => drop(simulation.pods.remove(&name(who))),
        Event::DeleteSet(who) => {
            simulation.objects.remove(&(Kind::StatefulSet, format!("demo-{}", name(who))));
        }
        Event::StopByHand(who) => {
            let key = (Kind::StatefulSet, format!("demo-{}", name(who)));
            if let Some(live) = simulation.objects.get_mut(&key) {
                put(live, "/spec/replicas", "0").expect("an edit");
            }
        }
        Event::Fence(who) => edit(simulation, "/fencedValidators", json!([name(who)])),
        Event::Unfence => edit(simulation, "/fencedValidators", json!([])),
        Event::Suspend(suspend) => edit(simulation, "/suspend", json!(suspend)),
        Event::Strategy(strategy) => edit(simulation, "/update/strategy", json!(strategy)),
        Event::Approve => {
            let generation = simulation.cluster.metadata.generation.unwrap_or(0).to_string();
            let annotations = simulation.cluster.metadata.annotations.get_or_insert_default();
            annotations.insert("cairndb.io/approve-update".into(), generation);
        }
        Event::Grow(step) => {
            let size = &simulation.cluster.spec.storage.data.size.0;
            let now: u32 = size.trim_end_matches("Gi").parse().expect("a size");
            edit(simulation, "/storage/data/size", json!(format!("{}Gi", now + u32::from(*step))));
        }
        Event::FileSystemWaits(who) => {
            let key = (Kind::PersistentVolumeClaim, format!("data-demo-{}", name(who)));
            if let Some(live) = simulation.objects.get_mut(&key) {
                live["status"]["conditions"] = json!([{
                    "type": "FileSystemResizePending", "status": "True",
                    "lastTransitionTime": simulation.now.to_string() }]);
            }
        }
        Event::Evict(who) => {
            simulation.pass(usize::MAX);
            let before = simulation.has_quorum() && !simulation.cluster.spec.suspend;
            let evicted = simulation.evict(&name(who));
            assert!(!evicted || !before || simulation.has_quorum(), "an eviction lost the quorum");
        }
        Event::Wait(seconds) => simulation.now += jiff::SignedDuration::from_secs(*seconds),
        Event::Tick => simulation.tick(),
        Event::Pass(writes) => drop(simulation.pass(*writes)),
    }
}

/// Objects that must never be lost: volumes, and the genesis.
fn kept_objects(simulation: &Simulation) -> Vec<(Kind, String, Value)> {
    let precious =
        |key: &&(Kind, String)| key.0 == Kind::PersistentVolumeClaim || key.1 == "demo-genesis";
    let keep = |key: &(Kind, String)| {
        let live = &simulation.objects[key];
        (key.0, key.1.clone(), json!([live["metadata"]["uid"], live["data"]]))
    };
    simulation.objects.keys().filter(precious).map(keep).collect()
}

/// Ends all faults, and sets a spec that can be reached.
fn end_faults(simulation: &mut Simulation) {
    simulation.broken.clear();
    for live in simulation.objects.values_mut() {
        live["status"]["conditions"] = Value::Null;
    }
    for (pointer, value) in [
        ("/fencedValidators", "[]"),
        ("/suspend", "false"),
        ("/update/strategy", "RollingUpdate"),
        ("/image", r#"{"tag":"9"}"#),
    ] {
        set(simulation, pointer, value).expect("an edit");
    }
}

/// Few cases by default. `PROPTEST_CASES=1000` runs more.
fn config() -> ProptestConfig {
    let usual = ProptestConfig { failure_persistence: None, ..ProptestConfig::default() };
    let cases = if std::env::var_os("PROPTEST_CASES").is_some() { usual.cases } else { 32 };
    ProptestConfig { cases, ..usual }
}

proptest! {
    #![proptest_config(config())]

    #[test]
    fn any_sequence_of_events_ends_in_a_settled_cluster(
        powers in prop::collection::vec(1_u32..5, 1..=7),
        founded in any::<bool>(),
        events in prop::collection::vec(event(), 1..60),
    ) {
        let names: Vec<String> = ('a'..='g').take(powers.len()).map(String::from).collect();
        let validators: Vec<_> = names.iter().zip(&powers)
            .map(|(name, power)| json!({ "name": name, "power": power })).collect();
        let mut simulation = Simulation::new(json!({ "validators": validators }));
        if founded {
            simulation.settle(|_, _| {}).expect("it settles");
        }
        for event in &events {
            let before = kept_objects(&simulation);
            if matches!(event, Event::Pass(_)) {
                prop_assert!(simulation.plans_are_equal(), "two plans for the same observation differ");
            }
            happen(&mut simulation, &names, event);
            let after = kept_objects(&simulation);
            prop_assert!(before.iter().all(|object| after.contains(object)), "{before:?}");
        }
        end_faults(&mut simulation);
        let rest = simulation.settle(|_, _| {});
        prop_assert!(rest.is_some(), "it does not settle");
        let (_, _, plan) = simulation.plan_now().expect("the spec is valid");
        prop_assert_eq!(&plan.progress, &Progress::Settled);
        prop_assert!(plan.steps.is_empty() && plan.operation.is_none());
        prop_assert!(simulation.has_quorum());
        let order = simulation.cluster.status.as_ref().and_then(|status| status.order);
        prop_assert_eq!(order, Some(simulation.cluster.spec.order.kind));
        for pod in simulation.pods.values() {
            let image = pod["spec"]["containers"][0]["image"].as_str();
            prop_assert_eq!(image, Some("r.example/cairn:9"));
        }
    }
}
