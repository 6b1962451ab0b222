//! Which steps of a plan wait for a write that the API server refused.

use cairn_operator::{
    apply::depends_on,
    manifest::{Kind, Manifest},
    plan::PlanStep,
};
use serde_json::json;

use super::simulation::Simulation;

#[test]
fn a_refused_object_holds_up_only_what_depends_on_it() {
    let mut simulation =
        Simulation::new(json!({ "validators": [{ "name": "alice" }, { "name": "bob" }] }));
    let empty = simulation.observe();
    simulation.settle(|_, _| {}).expect("it settles");
    let settled = simulation.observe();
    let manifest = |kind, name: &str| {
        let value = settled.objects.get(&(kind, name.to_owned())).cloned().unwrap_or_default();
        Manifest { kind, name: name.into(), value }
    };
    let apply = |kind, name| PlanStep::Apply(manifest(kind, name));
    let alice = apply(Kind::StatefulSet, "demo-alice");
    let bob = apply(Kind::StatefulSet, "demo-bob");
    let claim = apply(Kind::PersistentVolumeClaim, "data-demo-alice");
    let restart =
        PlanStep::RestartPod { validator: "alice".into(), pod: "it".into(), uid: "1".into() };
    let delete = PlanStep::Delete { kind: Kind::Service, name: "it".into(), uid: "1".into() };
    let genesis = PlanStep::CreateGenesis(manifest(Kind::ConfigMap, "demo-genesis"));
    #[rustfmt::skip]
    let table = [ // step, refused step, what exists, whether it waits
        (&alice,   &claim, &empty,   true),
        (&bob,     &claim, &empty,   false),
        (&alice,   &claim, &settled, false),
        (&restart, &claim, &settled, false),
        (&delete,  &claim, &settled, false),
        (&claim,   &genesis, &empty, true),
        (&restart, &delete, &settled, false),
        (&restart, &alice, &settled, true),
        (&restart, &bob,   &settled, false),
        (&alice,   &apply(Kind::ConfigMap, "demo-alice"), &settled, true),
        (&alice,   &apply(Kind::ConfigMap, "demo-desired-federation-members"), &empty, true),
        (&alice,   &apply(Kind::ConfigMap, "demo-connection-for-clients"), &empty, false),
        (&restart, &apply(Kind::Ingress, "demo-api"), &settled, false),
        (&restart, &apply(Kind::Certificate, "demo-api-tls"), &settled, true),
    ];
    for (row, (step, refused, observed, waits)) in table.into_iter().enumerate() {
        assert_eq!(depends_on(step, refused, observed), waits, "row {row}");
    }
}
