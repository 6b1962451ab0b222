//! Which validators clients reach, and what the status says, when the validators' reports differ.

use cairn_api_types::MemberEntry;
use cairn_ledger::ids::PublicKey;
use cairn_operator::{
    manifest::Kind,
    observe::{NodeReport, Observed},
};

use super::{set, simulation::Simulation};

const ALL: &str = "alice bob carol dave";

/// Four validators that are ready.
pub(crate) fn settled() -> Simulation {
    crate::audits::settled(&Vec::from_iter(ALL.split(' ')))
}

/// Runs a pass in which these validators report something else.
pub(crate) fn pass_with(simulation: &mut Simulation, names: &str, change: fn(&mut NodeReport)) {
    let mut observed: Observed = simulation.observe();
    let reports = observed.nodes.values_mut().flatten();
    reports.filter(|it| names.contains(&it.validator)).for_each(change);
    simulation.pass_over(observed, usize::MAX);
}

fn cut_off(report: &mut NodeReport) {
    report.quorum = false;
    report.voting_validators = [report.validator.clone()].into();
}

fn full(report: &mut NodeReport) {
    report.reads_only_because = Some("no space".into());
}

fn without_dave(report: &mut NodeReport) {
    report.voting_power.as_mut().expect("it exists").remove("dave");
}

/// The validators whose pods the client Service selects.
pub(crate) fn selected(simulation: &Simulation) -> String {
    let service = &simulation.objects[&(Kind::Service, "demo-api".to_owned())];
    let selector = service["spec"]["selector"].as_object().expect("it exists");
    let pods = simulation.pods.iter().filter(|(_, pod)| {
        selector.iter().all(|(label, value)| pod["metadata"]["labels"][label] == *value)
    });
    pods.map(|(name, _)| name.as_str()).collect::<Vec<_>>().join(" ")
}

/// Checks the beginning of `status reason: message` of a condition, and returns all of it.
#[track_caller]
pub(crate) fn says(simulation: &Simulation, name: &str, expected: &str) -> String {
    let conditions = &simulation.cluster.status.as_ref().expect("it exists").conditions;
    let found = conditions.iter().find(|it| it.type_ == name).expect("it exists");
    let line = format!("{} {}: {}", found.status, found.reason, found.message);
    assert!(line.starts_with(expected), "{name} is {line}");
    line
}

#[test]
fn the_service_has_those_that_write_or_else_all_that_read() {
    type Row = (&'static str, fn(&mut NodeReport), &'static str);
    let table: [Row; 6] = [
        ("bob", full, "alice carol dave"),
        (ALL, full, ALL),
        ("alice", cut_off, "bob carol dave"),
        (ALL, cut_off, ALL),
        ("bob", |report| report.ready = false, ALL),
        (ALL, without_dave, "alice bob carol"),
    ];
    let mut simulation = settled();
    for (row, (names, change, expected)) in table.into_iter().enumerate() {
        pass_with(&mut simulation, names, change);
        assert_eq!(selected(&simulation), expected, "row {row}");
    }
}

#[test]
fn a_validator_returns_when_it_has_caught_up_or_has_a_new_pod() {
    let mut simulation = settled();
    pass_with(&mut simulation, "alice bob", cut_off);
    pass_with(&mut simulation, "bob", |report| report.ready = false);
    assert_eq!(selected(&simulation), "alice carol dave");
    simulation.pods.clear();
    simulation.tick();
    assert_eq!(selected(&simulation), ALL, "without the operator");
}

#[test]
fn a_validator_leaves_the_service_before_it_is_voted_out() {
    let mut simulation = settled();
    simulation.cluster.spec.validators.pop();
    simulation.pass(usize::MAX);
    assert_eq!(selected(&simulation), "alice bob carol");
    pass_with(&mut simulation, "alice bob carol", full);
    assert_eq!(selected(&simulation), "dave", "no other one takes writes");
}

#[test]
fn validators_that_are_being_replaced_keep_the_ledger_available() {
    let mut simulation = settled();
    set(&mut simulation, "/validators", r#"[{"name":"erin"},{"name":"frank"}]"#).unwrap();
    simulation.pass(usize::MAX);
    says(&simulation, "Available", "True");
    assert_eq!(selected(&simulation), ALL);
}

#[test]
fn missing_connections_are_a_fault_only_when_they_last() {
    for (names, fault) in [(ALL, "False NoQuorum"), ("bob carol dave", "False NotVoting: bob")] {
        let mut simulation = settled();
        for expected in ["Unknown Connecting", "Unknown Connecting", fault, fault] {
            pass_with(&mut simulation, names, cut_off);
            assert!(!says(&simulation, "Ready", expected).contains("recover"));
            let risk = says(&simulation, "QuorumAtRisk", "");
            assert_eq!(risk.contains("NoQuorum"), expected.contains("NoQuorum"), "{risk}");
            assert_eq!(simulation.cluster.status.as_ref().unwrap().quorum.as_deref(), Some("4/3"));
            simulation.now += jiff::SignedDuration::from_secs(2);
        }
        simulation.pass(usize::MAX);
        says(&simulation, "Ready", "True");
    }
}

#[test]
fn a_lost_quorum_points_to_the_recovery_before_the_others_notice_it() {
    let mut simulation = settled();
    for _ in 0..2 {
        pass_with(&mut simulation, "bob dave", |report| {
            report.voting = false;
            report.not_voting_because = Some("it has to wait until block 7".into());
        });
        assert!(
            says(&simulation, "Ready", "False NoQuorum").ends_with("kubectl cairn recover demo")
        );
        simulation.now += jiff::SignedDuration::from_secs(4);
    }
    assert!(says(&simulation, "Degraded", "True NotVoting").ends_with("until block 7"));
}

#[test]
fn the_loss_of_all_volumes_points_to_the_restore_only_if_no_block_is_left() {
    fn resumed(report: &mut NodeReport) {
        let registered = PublicKey([7; 32]);
        let entry = MemberEntry {
            consensus_key: registered,
            member_key: registered,
            address: String::new(),
        };
        report.members.insert(report.validator.clone(), entry);
        report.voting = false;
        report.quorum = false;
    }
    fn empty(report: &mut NodeReport) {
        resumed(report);
        report.height = 0;
        report.best_peer = 0;
    }
    fn only_alice_has_blocks(report: &mut NodeReport) {
        if report.validator == "alice" { resumed(report) } else { empty(report) }
    }
    type Change = fn(&mut NodeReport);
    let mut rolled_back = settled();
    pass_with(&mut rolled_back, ALL, |report| {
        resumed(report);
        report.lost_blocks_to = Some(report.height + 12);
    });
    let said = says(&rolled_back, "Available", "False NoQuorum");
    assert!(said.ends_with("CairnStoreDamaged") && !said.contains("cairn recover"), "{said}");

    let table: [(Change, bool); 3] =
        [(resumed, true), (only_alice_has_blocks, true), (empty, false)];
    for (change, can_recover) in table {
        let mut simulation = settled();
        pass_with(&mut simulation, ALL, change);
        let said = says(&simulation, "Available", "False NoQuorum");
        assert_eq!(said.contains("kubectl cairn recover demo"), can_recover, "{said}");
        assert_eq!(said.contains("spec.bootstrap.restore"), !can_recover, "{said}");
    }
}

#[test]
fn a_quorum_that_stays_away_although_all_run_has_a_next_step() {
    let mut simulation = settled();
    for _ in 0..2 {
        pass_with(&mut simulation, ALL, cut_off);
        simulation.now += jiff::SignedDuration::from_secs(4);
    }
    assert!(says(&simulation, "Ready", "False NoQuorum").ends_with("kubectl cairn logs demo"));
}

#[test]
fn validators_that_answer_nobody_are_not_taken_to_be_connecting() {
    for (silent, expected) in [("dave", "Unknown Connecting"), ("carol dave", "False NoQuorum")] {
        let mut simulation = settled();
        simulation.broken.extend(silent.split(' ').map(|it| (it.into(), "unreachable".into())));
        simulation.pass(usize::MAX);
        says(&simulation, "Available", "True");
        pass_with(&mut simulation, ALL, cut_off);
        says(&simulation, "Available", expected);
    }
}

#[test]
fn one_that_is_cut_off_does_not_speak_for_a_quorum_that_cannot_be_asked() {
    let mut simulation = settled();
    simulation.broken.extend(["bob", "carol", "dave"].map(|it| (it.into(), "unreachable".into())));
    pass_with(&mut simulation, "alice", cut_off);
    says(&simulation, "Available", "Unknown NotAsked");
    assert_eq!(selected(&simulation), ALL);
}

#[test]
fn the_status_has_the_address_that_an_election_would_record() {
    let mut simulation = settled();
    set(&mut simulation, "/validators/0/meshService/type", "ClusterIP").unwrap();
    simulation.pass(usize::MAX);
    let alice = &simulation.cluster.status.unwrap().members[0];
    assert_eq!(alice.endpoint.as_deref(), Some("demo-alice.ledgers.svc:9987"));
}

#[test]
fn a_validator_that_leaves_gets_the_desired_members_at_once() {
    let mut simulation = settled();
    let hash = |simulation: &Simulation| {
        simulation.pods["dave"]["metadata"]["annotations"]["cairndb.io/members"].clone()
    };
    let before = hash(&simulation);
    simulation.cluster.spec.validators.pop();
    simulation.pass(usize::MAX);
    simulation.pass(usize::MAX);
    assert_ne!(hash(&simulation), before);
}
