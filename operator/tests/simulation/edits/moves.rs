//! A member gets another address, or returns after the loss of its Kubernetes cluster.

use cairn_operator::{
    check::check, crd::BlockchainClusterSpec, manifest::Kind, names::ANNOTATION_RETURNS,
};
use serde_json::json;

use super::{
    organisation::Organisation,
    world::{Edit::*, KeySource::*, World},
};
use crate::simulation::Simulation;

/// Three founders of one organisation, and `b1` of another.
fn founded() -> World {
    World::found(&["a1", "a2", "a3", "b1"].map(|name| (name, NewSecret)))
}

/// Both organisations admit `added`, and remove `removed`.
fn replace(world: &mut World, removed: &str, added: &str) {
    for (name, edit) in [(added, Add(NewSecret)), (removed, Remove)] {
        world.edit(name, edit);
        world.settle();
        world.agree();
        world.settle();
    }
    assert_ready_without_restarts(world);
}

#[track_caller]
fn assert_ready_without_restarts(world: &mut World) {
    world.settle();
    assert!(world.is_ready(), "{}", world.describe());
    assert_eq!(world.organisations.iter().flat_map(|it| &it.restarted).next(), None);
}

/// The address of a validator in the file of a running process.
fn listed<'a>(world: &'a World, process: &str, name: &str) -> Option<&'a str> {
    world.chain.processes[process].environment.addresses.get(name)?.as_str()
}

#[test]
fn a_new_address_reaches_running_validators_without_a_restart_or_an_election() {
    for name in ["b1", "b2"] {
        let mut world = founded();
        if name == "b2" {
            replace(&mut world, "b1", name);
        }
        let records = world.chain.records.len();
        world.entry(name).unwrap().endpoint = Some("new.example:9987".into());
        assert_ready_without_restarts(&mut world);
        assert_eq!(listed(&world, name, name), Some("new.example:9987"), "it announces it");

        let federation = world.owner("a").edit().federation.as_mut().unwrap();
        federation.members.as_mut().unwrap()[0].endpoint = "new.example:9987".into();
        assert_ready_without_restarts(&mut world);
        assert_eq!(listed(&world, "a1", name), Some("new.example:9987"));
        assert_eq!(world.chain.records.len(), records);
    }
}

#[test]
fn a_member_returns_with_its_manifest_and_its_member_key() {
    for (change, name) in [(None, "b1"), (Some(["a3", "a4"]), "b1"), (Some(["b1", "b2"]), "b2")] {
        let mut world = founded();
        if let Some([removed, added]) = change {
            replace(&mut world, removed, added);
        }
        let lost = std::mem::replace(world.owner("b"), Organisation::new("b"));
        let lost_key = world.chain.validator(name).unwrap().consensus_key;
        let new = world.owner("b");
        *new.edit() = lost.spec().clone();
        new.secrets = lost.secrets;
        new.simulation.reference = lost.simulation.reference;
        assert_ready_without_restarts(&mut world);
        assert_ne!(world.chain.validator(name).unwrap().consensus_key, lost_key);
    }
}

/// A new object whose pods wait for the genesis.
fn waiting(spec: &BlockchainClusterSpec) -> Simulation {
    let mut simulation = Simulation::new(json!(spec));
    simulation.settle(|_, _| {}).expect("it settles");
    simulation
}

#[test]
fn a_genesis_that_comes_after_the_pod_is_compared_unless_the_member_returns() {
    let mut world = founded();
    let founder = world.chain.validator("b1").unwrap().clone();
    let genesis = world.owner("b").simulation.reference.clone();
    let chain = world.chain.tip().set().chain().to_string();
    let other = world.chain.new_key();
    replace(&mut world, "a3", "a4");
    let consensus = founder.consensus_key;
    let member = founder.member_key;
    #[rustfmt::skip]
    let table = [ // its keys, another consensus key of a1, declared as a return, published
        ([other, member],     false, false, false, "a replaced consensus key"),
        ([other, member],     false, true,  true,  "a return"),
        ([consensus, member], false, false, false, "a founding with other members"),
        ([other, other],      false, false, false, "another member key"),
        ([other, other],      false, true,  true,  "a return after a rotation"),
        ([other, member],     true,  false, false, "a forged genesis"),
        ([other, member],     true,  true,  true,  "a return after another one"),
    ];
    for (keys, is_swapped, is_declared, expected, why) in table {
        let mut spec = world.owner("b").spec().clone();
        spec.chain.chain_id = Some(chain.clone());
        if is_swapped {
            spec.federation.as_mut().unwrap().members.as_mut().unwrap()[0].consensus_key =
                other.to_string();
        }
        let mut simulation = waiting(&spec);
        let returns = (ANNOTATION_RETURNS.to_owned(), chain.clone());
        simulation.cluster.metadata.annotations = is_declared.then(|| [returns].into());
        let mut observed = simulation.observe();
        observed.genesis_reference.clone_from(&genesis);
        let report = observed.nodes.get_mut("b1").unwrap().as_mut().unwrap();
        [report.consensus_key, report.member_key] = keys.map(|key| key.to_string());
        let checked = check(&simulation.cluster, &observed);
        assert_eq!(checked.is_ok_and(|it| it.genesis.is_some()), expected, "{why}");
    }
}

#[test]
fn a_founder_is_not_restarted_when_it_learns_the_other_founders() {
    let mut world = founded();
    let spec = world.owner("b").spec().clone();
    let mut alone = spec.clone();
    alone.federation.as_mut().unwrap().members = Some(vec![]);
    let mut simulation = waiting(&alone);
    let config = (Kind::ConfigMap, "demo-b1".to_owned());
    let before = simulation.objects[&config]["data"].clone();
    simulation.cluster.spec = spec;
    simulation.settle(|_, _| {}).expect("it settles");
    assert_eq!(simulation.objects[&config]["data"], before);
}
