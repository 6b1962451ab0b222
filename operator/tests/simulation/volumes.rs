//! Volumes that the plan for the validators does not write: those of observers, and of validators that have left.

use cairn_operator::{manifest::Kind, plan::PlanStep, plan::retention_steps};
use serde_json::{Value, json};

use super::{orders::edit, serving::says, simulation::Simulation};

fn claim<'a>(simulation: &'a mut Simulation, name: &str) -> &'a mut Value {
    simulation.objects.get_mut(&(Kind::PersistentVolumeClaim, name.into())).expect("it exists")
}

fn settled(mut spec: Value) -> Simulation {
    spec["validators"] = json!([{ "name": "alice" }, { "name": "bob" }]);
    let mut simulation = Simulation::new(spec);
    simulation.settle(|_, _| {}).expect("it settles");
    simulation
}

#[test]
fn retain_covers_a_validator_that_has_left_and_a_spec_that_is_refused() {
    let mut simulation =
        settled(json!({ "storage": { "retention": { "whenDeleted": "Delete" } } }));
    assert_eq!(retention_steps(&simulation.cluster, &simulation.observe()), []);
    edit(&mut simulation, "/validators", r#"[{"name":"Alice"}]"#);
    edit(&mut simulation, "/storage/retention/whenDeleted", "Retain");
    assert!(simulation.plan_now().is_none());
    let expected = [
        (Kind::ConfigMap, "demo-genesis"),
        (Kind::PersistentVolumeClaim, "data-demo-alice"),
        (Kind::PersistentVolumeClaim, "data-demo-bob"),
    ];
    let step = |(kind, name): (Kind, &str)| PlanStep::Retain {
        kind,
        name: name.into(),
        owner: "uid-of-demo".into(),
    };
    assert_eq!(retention_steps(&simulation.cluster, &simulation.observe()), expected.map(step));
}

#[test]
fn an_infeasible_size_of_observers_is_named_and_can_be_taken_back() {
    let name = "data-demo-observers-0";
    let mut simulation =
        settled(json!({ "observers": { "keySecret": { "name": "k", "key": "k" } } }));
    edit(&mut simulation, "/observers/storage/size", "2000Ti");
    simulation.pass(usize::MAX);
    claim(&mut simulation, name)["status"]["allocatedResourceStatuses"] =
        json!({ "storage": "ControllerResizeInfeasible" });
    simulation.pass(usize::MAX);
    says(&simulation, "Stalled", "True ResizeInfeasible: spec.observers.storage");

    // Kubernetes accepts no request that is not above the capacity, 20Gi.
    for (size, request) in [("30Gi", "30Gi"), ("20Gi", "20481Mi"), ("1Gi", "20481Mi")] {
        edit(&mut simulation, "/observers/storage/size", size);
        simulation.pass(usize::MAX);
        assert_eq!(
            claim(&mut simulation, name)["spec"]["resources"]["requests"]["storage"],
            request
        );
    }
    says(&simulation, "Stalled", "False");
}
