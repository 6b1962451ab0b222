//! Common edits, and what an administrator sees of each.

use cairn_operator::manifest::Kind;

use super::{
    remedies::lead_to_ready,
    world::{
        Edit::{self, *},
        KeySource::{self, *},
        World,
    },
};
use crate::serving::selected;

const FOUR: &str = "a1 a2 a3 a4";
const TWO_ORGANISATIONS: &str = "a1 a2 a3 b1 b2";
const MEMBERSHIP: &str = "MembershipChangePending";

fn found(names: &str, source: KeySource) -> World {
    World::found(&names.split(' ').map(|name| (name, source)).collect::<Vec<_>>())
}

impl World {
    fn after(&mut self, edits: &[(&str, Edit)]) -> &mut Self {
        edits.iter().for_each(|(name, edit)| self.edit(name, *edit));
        self.settle();
        self
    }

    #[track_caller]
    fn says(&mut self, organisation: &str, condition: &str, words: &str) {
        let condition = self.owner(organisation).condition(condition);
        let said = format!("{} {}: {}", condition.status, condition.reason, condition.message);
        assert!(said.contains(words), "{said}");
    }

    /// It becomes Ready by itself, and the operators have restarted these pods since the last call.
    #[track_caller]
    fn is_ready_after_restarts(&mut self, expected: &[&str]) {
        self.settle();
        assert!(self.is_ready(), "{}", self.describe());
        let restarted = self.organisations.iter_mut().flat_map(|it| it.restarted.drain(..));
        assert_eq!(restarted.collect::<Vec<_>>(), expected);
    }
}

#[test]
fn a_refused_removal_cuts_no_link_and_the_other_organisation_sees_it() {
    for founders in [TWO_ORGANISATIONS, "a1 a2 b2"] {
        let mut world = found(founders, OnVolume);
        let before = world.specs();
        world.after(&[("b2", Expel)]).says("a", MEMBERSHIP, "True ElectionOpen");
        assert!(world.chain.votes("b2"));
        world.says("b", MEMBERSHIP, "False ElectionProposed: a1 proposes to remove b2");
        world.says("b", "Ready", "True");
        world.put_back(before);
        world.is_ready_after_restarts(&[]);
        world.says("a", MEMBERSHIP, "False AsElected");
    }
}

#[test]
fn an_outdated_spec_proposes_nothing_and_stays_ready() {
    for (name, edit, words) in [
        ("a7", Add(OnVolume), "the spec lacks the validator a7"),
        ("a6", Remove, "the spec lists the former or unelected validator a6"),
        ("a6", Key(NewSecret), "an election has given a6 the memberKey"),
        ("a6", Power(2), "an election has given a6 the power 2"),
    ] {
        let mut world = found("a1 a2 a3 a4 a5 a6 b1", OnVolume);
        world.after(&[(name, edit)]);
        world.says("b", MEMBERSHIP, &format!("False SpecOutdated: {words}"));
        world.says("b", "Ready", "True");
        let slowest = world.elected_key("b1");
        let mut elections = world.chain.records.iter().flat_map(|it| it.elections());
        assert!(elections.all(|it| Some(it.proposer) != slowest), "{edit:?}");
        world.agree();
        world.after(&[]).says("b", MEMBERSHIP, "False AsElected");
    }
}

#[test]
fn a_new_object_whose_manifest_lists_a_removed_member_becomes_ready() {
    let mut world = found("a1 a2 a3 a4 b1", OnVolume);
    world.after(&[("a5", Add(OnVolume))]).agree();
    world.after(&[]).after(&[("a5", Remove)]);
    let simulation = &mut world.owner("b").simulation;
    simulation.objects.remove(&(Kind::ConfigMap, "demo-desired-federation-members".to_owned()));
    simulation.cluster.status = None;
    world.after(&[]).says("b", MEMBERSHIP, "False SpecOutdated");
    world.says("b", "Ready", "True");
}

#[test]
fn an_outdated_entry_holds_up_no_removal() {
    let mut world = found("a1 a2 a3 a4 a5 b1", OnVolume);
    world.after(&[("a5", Remove)]).after(&[("a4", Expel)]);
    world.says("b", MEMBERSHIP, "True ElectionOpen: an election is open to remove a4");
}

#[test]
fn the_removal_of_a_founder_goes_on_without_the_record_of_edits() {
    let mut world = found(TWO_ORGANISATIONS, OnVolume);
    world.after(&[("b2", Expel)]);
    let members = (Kind::ConfigMap, "demo-desired-federation-members".to_owned());
    let written = world.owner("a").simulation.objects.get_mut(&members).unwrap();
    let annotations = written["metadata"]["annotations"].as_object_mut().unwrap();
    annotations.remove("cairndb.io/listed-members").unwrap();
    world.after(&[]).says("a", MEMBERSHIP, "True ElectionOpen");
    world.after(&[("b2", Remove)]).is_ready_after_restarts(&[]);
}

#[test]
fn a_founder_of_another_organisation_leaves_without_a_restart() {
    let mut world = found(TWO_ORGANISATIONS, OnVolume);
    world.after(&[("b2", Expel), ("b2", Remove)]).is_ready_after_restarts(&[]);
}

#[test]
fn a_wrong_address_does_not_block_its_repair() {
    let mut world = found(TWO_ORGANISATIONS, OnVolume);
    world.after(&[("b2", MistypeAddress)]).agree();
    world.is_ready_after_restarts(&[]);
}

#[test]
fn an_election_that_differs_from_the_spec_is_shown_with_the_difference() {
    let mut world = found("a1 a2 b1 b2", OnVolume);
    world.after(&[("a3", Add(OnVolume))]).agree();
    world.after(&[("a3", MistypeAddress)]);
    world.says("b", MEMBERSHIP, "endpoint demo-a3.a.svc:9987 (this spec: typo.example:9987)");
    world.says("a", MEMBERSHIP, "endpoint typo.example:9987 (this spec: demo-a3.a.svc:9987)");
    world.agree();
    world.is_ready_after_restarts(&[]);
}

#[test]
fn a_validator_stays_until_its_replacement_votes() {
    let mut world = found(FOUR, OnVolume);
    world.after(&[("a5", Add(MissingSecret)), ("a4", Remove)]);
    world.says("a", MEMBERSHIP, "the removal of a4 waits for the vote of a5");
    world.edit("a5", Key(NewSecret));
    while world.chain.validator("a5").is_none() {
        assert!(world.round(), "{}", world.describe());
    }
    world.after(&[("a5", DeletePod), ("a5", Fence)]);
    assert!(world.chain.votes("a4"), "a5 is elected, and has not voted");
    assert!(lead_to_ready(&mut world).is_empty());
}

#[test]
fn empty_volumes_join_after_all_founders_have_left() {
    let mut world = found("a1", NewSecret);
    world.after(&["a2", "a3", "a4", "a5"].map(|name| (name, Add(NewSecret))));
    world.after(&[("a1", Remove)]).is_ready_after_restarts(&[]);
    world.after(&[("a2", LoseVolume), ("a6", Add(OnVolume))]).is_ready_after_restarts(&[]);
}

#[test]
fn a_founder_that_lost_its_keys_is_removed_and_added_again_or_gets_a_secret() {
    let mut world = found(FOUR, OnVolume);
    world.after(&[("a2", LoseVolume)]).after(&[("a2", Remove)]);
    world.after(&[("a2", Add(OnVolume))]).after(&[("a2", Readmit)]).is_ready_after_restarts(&[]);
    world.after(&[("a3", LoseVolume)]).after(&[("a3", Key(NewSecret))]);
    world.is_ready_after_restarts(&["a3"]);
}

#[test]
fn a_member_key_follows_its_secret() {
    let mut world = found(FOUR, OnVolume);
    let first = world.elected_key("a4");
    for (edits, restarted) in [
        (&[("a4", Key(NewSecret))][..], &["a4"][..]),
        (&[("a4", Key(NewSecret))], &["a4"]),
        (&[("a4", OverwriteSecret), ("a4", DeletePod)], &[]),
    ] {
        let before = world.elected_key("a4");
        world.after(edits).is_ready_after_restarts(restarted);
        assert_ne!(world.elected_key("a4"), before, "{edits:?}");
    }
    world.after(&[("a4", Key(OnVolume))]).after(&[("a4", Readmit)]);
    world.is_ready_after_restarts(&["a4"]);
    assert_eq!(world.elected_key("a4"), first);
}

#[test]
fn a_new_member_key_waits_for_the_other_organisation() {
    let mut world = found(TWO_ORGANISATIONS, NewSecret);
    world.after(&[("a3", Key(NewSecret))]).says("a", "KeysAvailable", "False KeyNotElected");
    let key = world.chain.processes["a3"].member_key;
    world.says("b", MEMBERSHIP, &format!("memberKey {key}"));
    assert_eq!(selected(&world.owner("a").simulation), "a1 a2");
    world.agree();
    world.is_ready_after_restarts(&["a3"]);
    assert_eq!(selected(&world.owner("a").simulation), "a1 a2 a3");
}

#[test]
fn a_change_of_a_secret_that_would_lock_a_validator_out_is_held() {
    for (founders, source) in [(FOUR, OnVolume), ("a1 a2 a3", NewSecret)] {
        let mut world = found(founders, NewSecret);
        let before = world.specs();
        world.after(&[("a2", Key(source))]).says("a", "SpecValid", "False KeyChangeHeld");
        world.put_back(before);
        world.is_ready_after_restarts(&[]);
    }
}

#[test]
fn an_approval_moves_the_same_key_to_another_secret() {
    let mut world = found("a1 a2", NewSecret);
    let metadata =
        &mut world.after(&[("a2", Key(CopiedSecret))]).owner("a").simulation.cluster.metadata;
    let approval = ("cairndb.io/approve-update".into(), metadata.generation.unwrap().to_string());
    metadata.annotations = Some([approval].into());
    world.is_ready_after_restarts(&["a2"]);
}

#[test]
fn a_validator_that_returns_gets_a_new_consensus_key() {
    let mut world = found("a1 a2 a3 a4 a5", OnVolume);
    world.after(&[("a5", Fence)]).after(&[("a5", Remove)]);
    world
        .after(&[("a5", Add(OnVolume))])
        .after(&[("a5", Readmit)])
        .is_ready_after_restarts(&["a5"]);
    // After another change it gets no connection, and cannot learn of its removal.
    world.after(&[("a5", Fence)]).after(&[("a5", Remove)]).after(&[("a4", Remove)]);
    world.after(&[("a5", Add(OnVolume))]).after(&[("a5", Readmit)]).says(
        "a",
        MEMBERSHIP,
        "True KeyRetired",
    );
    assert_eq!(lead_to_ready(&mut world).len(), 1);
}

#[test]
fn an_organisation_notices_that_its_last_validator_was_voted_out() {
    let mut world = found("a1 b1 b2 b3", OnVolume);
    world.after(&[("a1", Expel)]).says("a", MEMBERSHIP, "an election is needed to admit a1");
    world.agree();
    world.is_ready_after_restarts(&["a1"]);
}

#[test]
fn a_validator_that_was_voted_out_holds_up_no_restart() {
    let mut world = found("a1 a2 b1 b2 b3 b4 b5", OnVolume);
    world.after(&[("a1", Expel)]).says("a", "Available", "True");
    world.after(&[("a2", RestartAll)]);
    let restarted = world.owner("a").restarted.clone();
    assert!(restarted.contains(&"a2".to_owned()), "{restarted:?}\n{}", world.describe());
}

#[test]
fn keys_that_took_the_quorum_can_be_put_back() {
    let mut world = found(FOUR, NewSecret);
    let all = |edit| ["a1", "a2", "a3"].map(|name| (name, edit));
    world.after(&all(OverwriteSecret)).after(&all(DeletePod)).says(
        "a",
        "Available",
        "False NoQuorum",
    );
    // The first one stays locked out, and must not hold up the others.
    world.after(&[("a1", Key(NewSecret))]).after(&all(Key(CopiedSecret))[1..]);
    world.is_ready_after_restarts(&["a1", "a2", "a3"]);
}

#[test]
fn a_validator_whose_key_is_held_keeps_its_signer() {
    let mut world = found(FOUR, NewSecret);
    let signer = serde_json::from_value(serde_json::json!({ "image": "hsm:1" }));
    world.entry("a2").unwrap().member_key_signer = signer.unwrap();
    world.is_ready_after_restarts(&["a2"]);
    let before = world.specs();
    world.entry("a2").unwrap().member_key_signer = None;
    world.after(&[("a2", Key(OnVolume))]).says("a", "SpecValid", "False KeyChangeHeld");
    world.put_back(before);
    world.is_ready_after_restarts(&[]);
}

#[test]
fn volumes_lost_in_two_organisations_lead_to_the_recovery() {
    let mut world = found("a1 a2 b1 b2", NewSecret);
    world.after(&[("a2", LoseVolume), ("b2", LoseVolume)]);
    assert_eq!(lead_to_ready(&mut world), ["kubectl cairn recover"]);
}

#[test]
fn an_update_does_not_count_on_relayed_votes() {
    let mut world = found("a1 a2 b1 b2", OnVolume);
    world.edit("a1", RestartAll);
    let reports = world.owner("a").simulation.reports.as_mut().unwrap();
    let of_a2 = reports.get_mut("a2").unwrap().as_mut().unwrap();
    of_a2.relayed_validators = ["b1", "b2"].map(String::from).into();
    world.owner("a").run_operator();
    world.says("a", "Progressing", "a1 waits: without it 1 of 4");
}

#[test]
fn validators_that_begin_an_epoch_have_not_lost_the_quorum() {
    let mut world = found(FOUR, NewSecret);
    for report in world.owner("a").simulation.reports.as_mut().unwrap().values_mut().flatten() {
        (report.voting, report.quorum) = (false, false);
    }
    world.owner("a").run_operator();
    world.says("a", "Available", "Unknown Connecting");
}

#[test]
fn old_specs_bring_back_no_member_key_of_either_organisation() {
    let mut world = found(TWO_ORGANISATIONS, NewSecret);
    let (old_specs, old_key) = (world.specs(), world.elected_key("a3"));
    world.after(&[("a3", Key(NewSecret))]).agree();
    world.is_ready_after_restarts(&["a3"]);
    let new_key = world.elected_key("a3");
    world.put_back(old_specs);
    world.after(&[]).says("a", "SpecValid", "False ReadmissionHeld");
    world.says("b", MEMBERSHIP, "spec.readmit.a3");
    assert!(
        !world.chain.processes["b1"].environment.members["a3"].to_string().contains("member_key")
    );
    assert_eq!(world.elected_key("a3"), new_key);
    world.after(&[("a3", Readmit)]).is_ready_after_restarts(&["a3"]);
    assert_eq!(world.elected_key("a3"), old_key);
}

#[test]
fn old_specs_propose_no_removed_validator_of_either_organisation() {
    let mut world = found(TWO_ORGANISATIONS, OnVolume);
    let old_specs = world.specs();
    world.after(&[("b2", Expel), ("b2", Remove)]).put_back(old_specs);
    world.after(&[]).says("b", "SpecValid", "False ReadmissionHeld");
    world.says("a", MEMBERSHIP, "False SpecOutdated: the spec lists the former");
    assert!(!world.chain.processes["a1"].environment.members.contains_key("b2"));
    assert!(!world.chain.processes.contains_key("b2"));
    world.after(&[("b2", Readmit)]).agree();
    world.is_ready_after_restarts(&[]);
}

#[test]
fn a_missing_list_removes_nobody_and_local_validators_can_still_leave() {
    let mut world = found("a1 a2 a3 a4 a5 b1", OnVolume);
    world.after(&[("a1", DropFederation)]).says("a", "Ready", "True");
    world.after(&[("a5", Remove)]);
    assert!(world.chain.votes("b1") && world.chain.validator("a5").is_none());
    // Nor does a new object that has never had the list.
    let simulation = &mut world.owner("a").simulation;
    simulation.objects.remove(&(Kind::ConfigMap, "demo-desired-federation-members".to_owned()));
    world.after(&[]).says("a", MEMBERSHIP, "spec.federation.members is missing");
    world.agree();
    world.is_ready_after_restarts(&[]);
}

#[test]
fn a_replaced_key_is_not_elected_although_its_validator_starts_with_it() {
    let mut world = found(FOUR, NewSecret);
    let old_specs = world.specs();
    let new_key = world.after(&[("a4", Key(NewSecret))]).elected_key("a4");
    world.put_back(old_specs);
    let simulation = &mut world.owner("a").simulation;
    simulation.objects.remove(&(Kind::StatefulSet, "demo-a4".to_owned()));
    simulation.pods.remove("a4");
    world.after(&[]).says("a", "SpecValid", "False ReadmissionHeld");
    assert_eq!(world.elected_key("a4"), new_key);
    assert_eq!(lead_to_ready(&mut world), ["spec.readmit.NAME to"]);
}
