//! Plans for an upgrade of the protocol, a restore, and the volume of a validator that has left.

use cairn_operator::{
    check::check,
    crd::MemberRole,
    manifest::Kind,
    observe::Observed,
    plan::{PlanStep, audit::audit, plan},
};
use serde_json::{Value, json};

use super::{
    orders::{FOUR, edit, restarts, running},
    released::released,
    serving::says,
    simulation::{IMAGE, Simulation},
};

fn settled(mut spec: Value) -> Simulation {
    spec["validators"] =
        ["alice", "bob", "carol", "dave", "erin"].map(|name| json!({ "name": name })).into();
    let mut simulation = Simulation::new(spec);
    simulation.settle(|_, _| {}).expect("it settles");
    simulation
}

/// The steps of a plan that passed the audit.
fn steps(simulation: &Simulation, observed: &Observed) -> Vec<PlanStep> {
    let checked = check(&simulation.cluster, observed).expect("the spec is valid");
    let plan = plan(&simulation.cluster, &checked, observed);
    audit(&plan, &checked, observed).expect("the plan is safe");
    plan.steps
}

#[test]
fn validators_approve_the_protocol_of_the_spec() {
    let mut simulation = running(&FOUR, 1, "Raft");
    let members = (Kind::ConfigMap, "demo-desired-federation-members".to_owned());
    assert!(!simulation.objects.contains_key(&members));
    simulation.cluster.spec.chain.protocol = Some(2);
    simulation.settle(|_, _| {}).expect("it settles");
    let text = simulation.objects[&members]["data"]["members.toml"].as_str().expect("a file");
    assert!(text.starts_with("protocol = 2\n"), "{text}");
    let status = simulation.cluster.status.as_mut().expect("a status");
    assert_eq!((status.protocol, &*status.conditions[0].reason), (Some(1), "UpgradePending"));

    // Once the chain has changed, the spec cannot take it back.
    status.protocol = Some(2);
    simulation.cluster.spec.chain.protocol = Some(1);
    assert_eq!(steps(&simulation, &simulation.observe()), []);
}

#[test]
fn a_chain_is_upgraded_only_when_the_spec_names_a_later_protocol() {
    let members = (Kind::ConfigMap, "demo-desired-federation-members".to_owned());
    let mut simulation = running(&FOUR, 2, "Raft");
    assert_eq!(steps(&simulation, &simulation.observe()), []);
    simulation.cluster.spec.chain.protocol = Some(3);
    simulation.settle(|_, _| {}).expect("it settles");
    let text = simulation.objects[&members]["data"]["members.toml"].as_str().expect("a file");
    assert!(text.starts_with("protocol = 3\n"), "{text}");
    let status = simulation.cluster.status.as_ref().expect("a status");
    assert_eq!((status.protocol, &*status.conditions[0].reason), (Some(2), "UpgradePending"));
}

fn founded(chain: Value) -> Simulation {
    let mut simulation =
        Simulation::new(json!({ "validators": [{ "name": "alice" }], "chain": chain }));
    simulation.settle(|_, _| {}).expect("it settles");
    simulation
}

fn protocol(simulation: &Simulation) -> Option<u16> {
    simulation.cluster.status.as_ref().expect("a status").protocol
}

#[test]
fn a_new_chain_has_the_newest_protocol_and_an_earlier_one_is_refused() {
    for chain in [json!({}), json!({ "protocol": 7 })] {
        assert_eq!(protocol(&founded(chain)), Some(7));
    }
    let mut simulation = founded(json!({ "protocol": 6 }));
    let said = says(&simulation, "Stalled", "True ProtocolTooOld: spec.chain.protocol");
    assert!(said.contains("remove this field") && simulation.objects.is_empty(), "{said}");
    edit(&mut simulation, "/chain/protocol", "null");
    restarts(&mut simulation);
    assert_eq!(protocol(&simulation), Some(7));
}

#[test]
fn an_agreed_genesis_of_an_earlier_protocol_is_adopted() {
    for named in [json!(null), json!(1)] {
        let mut simulation = running(&FOUR, 1, "Raft");
        let key = (Kind::ConfigMap, "demo-genesis".to_owned());
        let published = simulation.objects.remove(&key).expect("it is published");
        simulation.reference = published["data"]["genesis.json"].as_str().map(str::to_owned);
        simulation.objects.retain(|(kind, _), _| *kind == Kind::PersistentVolumeClaim);
        simulation.objects.values_mut().for_each(|claim| claim["metadata"]["labels"] = json!({}));
        simulation.pods.clear();
        simulation.cluster.status = None;
        edit(&mut simulation, "/bootstrap/genesisRef", r#"{"name": "agreed"}"#);
        edit(&mut simulation, "/chain/protocol", &named.to_string());
        restarts(&mut simulation);
        says(&simulation, "Ready", "True");
        assert_eq!(protocol(&simulation), Some(1));
    }
}

/// The image of each validator's pod.
fn images(simulation: &Simulation) -> Vec<&str> {
    let pods = simulation.pods.values();
    pods.map(|pod| pod["spec"]["containers"][0]["image"].as_str().expect("an image")).collect()
}

const NEXT: &str = "r.example/cairn:2";

#[test]
fn an_earlier_protocol_keeps_its_image_until_it_has_voted_for_6() {
    let overrides = json!({ "spec": { "containers": [{ "name": "cairn", "image": NEXT }] } });
    for (pointer, value, expected) in [
        ("/image/tag", json!("2"), [NEXT; 4]),
        ("/validators/1/image", json!({ "tag": "2" }), [IMAGE, NEXT, IMAGE, IMAGE]),
        ("/podOverrides", overrides, [NEXT; 4]),
    ] {
        for first in 1..=5 {
            let mut simulation = running(&FOUR, first, "Raft");
            edit(&mut simulation, pointer, &value.to_string());
            assert_eq!(restarts(&mut simulation), "", "{pointer} in protocol {first}");
            let said = says(&simulation, "Stalled", "True ProtocolTooOld: spec.image");
            assert!(said.contains("spec.chain.protocol: 6") && said.contains("OnDelete"), "{said}");

            edit(&mut simulation, "/chain/protocol", "6");
            simulation.protocols.insert("alice".into(), 5);
            restarts(&mut simulation);
            assert_eq!(images(&simulation), [IMAGE; 4]);
            let said = says(&simulation, "Ready", "False UpgradePending");
            assert!(said.contains("new image follows") && said.contains("OnDelete"), "{said}");
            says(&simulation, "Stalled", "False");

            simulation.protocols.insert("alice".into(), 6);
            restarts(&mut simulation);
            assert_eq!(images(&simulation), expected, "{pointer} in protocol {first}");
            says(&simulation, "Ready", "True");
        }
    }
}

#[test]
fn one_edit_of_a_released_ledger_asks_for_access_protocol_and_image() {
    let mut simulation = released("minimal");
    edit(&mut simulation, "/api/access", "Credentials");
    edit(&mut simulation, "/chain/protocol", "6");
    edit(&mut simulation, "/image/tag", r#""2""#);
    restarts(&mut simulation);
    assert_eq!(images(&simulation), [IMAGE; 4]);
    let members = (Kind::ConfigMap, "demo-desired-federation-members".to_owned());
    let text = simulation.objects[&members]["data"]["members.toml"].as_str().expect("a file");
    assert!(text.starts_with("protocol = 6\n"), "{text}");
    simulation.protocols.insert("alice".into(), 6);
    restarts(&mut simulation);
    assert_eq!(images(&simulation), [NEXT; 4]);
    says(&simulation, "Ready", "True");
}

#[test]
fn an_earlier_protocol_gets_another_image_only_from_a_person_who_deletes_the_pods() {
    let mut simulation = running(&FOUR, 2, "Raft");
    edit(&mut simulation, "/update/strategy", "OnDelete");
    for (tag, image) in [("crashing", "r.example/cairn:crashing"), (r#""2""#, NEXT)] {
        edit(&mut simulation, "/image/tag", tag);
        assert_eq!(restarts(&mut simulation), "");
        edit(&mut simulation, "/update/strategy", "RollingUpdate");
        assert_eq!(restarts(&mut simulation), "", "the strategy is restored too early");
        says(&simulation, "Progressing", "False AwaitingDeletion");
        simulation.pods.clear();
        assert_eq!(restarts(&mut simulation), "");
        assert_eq!(images(&simulation), [image; 4]);
        edit(&mut simulation, "/update/strategy", "OnDelete");
    }
    restarts(&mut simulation);
    says(&simulation, "Ready", "True");
}

#[test]
fn an_update_without_the_votes_from_elsewhere_names_the_way_to_correct_their_addresses() {
    let validators = json!([{ "name": "alice" }, { "name": "bob" }]);
    let mut simulation = Simulation::new(json!({ "validators": validators }));
    for name in ["carol", "dave"] {
        super::member(&mut simulation, name, "other").expect("an edit");
    }
    simulation.settle(|_, _| {}).expect("it settles");
    simulation.down.extend(["carol".to_owned(), "dave".to_owned()]);
    simulation.cluster.spec.restarted_at = Some("now".into());
    assert_eq!(restarts(&mut simulation), "");
    let said = says(&simulation, "Progressing", "False QuorumAtRisk");
    assert!(said.contains("corrects the address of carol or dave"), "{said}");
}

#[test]
fn a_lost_genesis_is_made_again_with_the_protocol_of_its_day() {
    let genesis = (Kind::ConfigMap, "demo-genesis".to_owned());
    for approved in [None, Some(3), Some(5)] {
        let mut simulation = running(&["alice"], 3, "Raft");
        let lost = simulation.objects.remove(&genesis).expect("it is published");
        simulation.cluster.spec.chain.protocol = approved;
        simulation.settle(|_, _| {}).expect("it settles");
        assert_eq!(simulation.objects[&genesis]["data"], lost["data"]);
        assert_eq!(protocol(&simulation), Some(3));
    }
}

#[test]
fn the_volume_of_a_removed_validator_is_deleted_only_on_request_and_after_the_vote() {
    #[rustfmt::skip]
    let table = [ // policy, voted out, the others have a quorum, deleted
        ("Delete", true,  true,  true),
        ("Retain", true,  true,  false),
        ("Delete", false, true,  false),
        ("Delete", true,  false, false),
    ];
    for (policy, has_left, quorum, expected) in table {
        let mut simulation =
            settled(json!({ "storage": { "retention": { "whenRemoved": policy } } }));
        simulation.cluster.spec.validators.pop();
        simulation.cluster.status.as_mut().expect("a status").members.pop();
        let mut observed = simulation.observe();
        observed.objects.remove(&(Kind::StatefulSet, "demo-erin".to_owned()));
        observed.nodes.remove("erin");
        observed.pods.remove("erin");
        for report in observed.nodes.values_mut().flatten() {
            report.quorum = quorum;
            report
                .voting_power
                .as_mut()
                .expect("a list")
                .retain(|name, _| !has_left || name != "erin");
        }
        let volumes = steps(&simulation, &observed).into_iter().filter_map(|step| match step {
            PlanStep::Delete { kind: Kind::PersistentVolumeClaim, name, .. } => Some(name),
            _ => None,
        });
        let expected = Vec::from_iter(expected.then_some("data-demo-erin"));
        assert_eq!(volumes.collect::<Vec<_>>(), expected, "{policy} {has_left} {quorum}");
    }
}

#[test]
fn a_founder_has_its_vote_before_any_validator_reports_it() {
    let mut simulation = settled(json!({}));
    let members = &mut simulation.cluster.status.as_mut().expect("a status").members;
    members.iter_mut().for_each(|member| member.role = MemberRole::External);
    members[0].role = MemberRole::Founding;
    let mut observed = simulation.observe();
    observed.nodes.clear();
    let checked = check(&simulation.cluster, &observed).expect("the spec is valid");
    assert_eq!(checked.membership.pending, [""; 0]);
}

#[test]
fn putting_a_name_back_cancels_its_removal() {
    let mut simulation = settled(json!({}));
    let objects = simulation.objects.clone();
    let pods = simulation.pods.clone();
    let is_pending = |simulation: &Simulation| {
        let conditions = &simulation.cluster.status.as_ref().expect("a status").conditions;
        conditions.iter().any(|it| it.type_ == "MembershipChangePending" && it.status == "True")
    };
    let members = (Kind::ConfigMap, "demo-desired-federation-members".to_owned());
    let erin = simulation.cluster.spec.validators.pop().expect("five");
    simulation.settle(|_, _| {}).expect("it settles");
    assert!(is_pending(&simulation), "the validators have not voted");
    assert_ne!(simulation.objects[&members]["data"], objects[&members]["data"]);

    simulation.cluster.spec.validators.push(erin);
    simulation.settle(|_, _| {}).expect("it settles");
    assert!(!is_pending(&simulation));
    assert_eq!(simulation.objects[&members]["data"], objects[&members]["data"]);
    assert_eq!(simulation.pods, pods, "no pod was replaced");
}

#[test]
fn the_pod_of_a_validator_that_was_voted_out_does_not_stand_in_for_a_vote() {
    let mut simulation = settled(json!({}));
    simulation.cluster.spec.validators.pop();
    let mut observed = simulation.observe();
    observed.objects.remove(&(Kind::PodDisruptionBudget, "demo".to_owned()));
    for report in observed.nodes.values_mut().flatten() {
        report.voting_power.as_mut().expect("a list").remove("erin");
    }
    let budget = steps(&simulation, &observed).into_iter().find_map(|step| match step {
        PlanStep::Apply(budget) if budget.kind == Kind::PodDisruptionBudget => Some(budget.value),
        _ => None,
    });
    assert_eq!(budget.expect("it is written")["spec"]["minAvailable"], 4, "of five pods");
}

#[test]
fn a_restore_never_founds_another_chain_and_says_why_it_fails() {
    let restore = json!({ "from": { "url": "s3://a/b" }, "toHeight": 7 });
    let mut simulation = Simulation::new(
        json!({ "validators": [{ "name": "alice" }], "bootstrap": { "restore": restore } }),
    );
    simulation.settle(|_, _| {}).expect("it settles");
    assert!(!simulation.objects.contains_key(&(Kind::ConfigMap, "demo-genesis".to_owned())));
    let set = &simulation.objects[&(Kind::StatefulSet, "demo-alice".to_owned())];
    let arguments = &set["spec"]["template"]["spec"]["initContainers"][0]["args"];
    assert_eq!(
        *arguments,
        json!([
            "restore",
            "s3://a/b",
            "--data",
            "/var/lib/cairn",
            "--unless-exists",
            "--to-height=7"
        ])
    );

    let container = |name: &str, state: Value| json!([{ "name": name, "image": "", "imageID": "", "ready": false, "restartCount": 0, "state": state }]);
    simulation.pods.get_mut("alice").expect("a pod")["status"] = json!({
        "initContainerStatuses": container("restore", json!({ "terminated": { "exitCode": 1, "message": "access is denied\n" } })),
        "containerStatuses": container("cairn", json!({ "waiting": { "reason": "PodInitializing" } })),
    });
    simulation.pass(usize::MAX);
    let conditions = &simulation.cluster.status.as_ref().expect("a status").conditions;
    let degraded = conditions.iter().find(|it| it.type_ == "Degraded").expect("it is there");
    assert_eq!(degraded.reason, "RestoreFailed", "{}", degraded.message);
    assert!(degraded.message.contains("access is denied"), "{}", degraded.message);
}
