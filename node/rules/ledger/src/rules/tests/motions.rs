//! The form of motions, and closing a class. `node/tests/sim/moves/motions.rs` has the races, and links.

use super::{registers::chain_4, *};
use crate::{motion::Motion, refusal::RecordedRefusal};

const MEMBER: u8 = 129;

fn class(version: u32, keys: &[PublicKey]) -> Value {
    json!({"name": "fake", "version": version, "administrators": keys, "issuers": keys, "salted": true})
}

fn closing() -> Motion {
    Motion::CloseClass { name: "fake".to_owned() }
}

fn asset(version: u32) -> Vec<u8> {
    let terms =
        json!({"$cairn": {"chain": chain_4(), "class": {"name": "fake", "version": version}}});
    build::create("null", &terms.to_string(), &[to(1, 1)], &key(1)).unwrap()
}

#[test]
fn members_close_a_class_and_its_assets_stay_transferable() {
    let vote = |member| closing().vote(chain_4(), &key(MEMBER + member)).unwrap();
    let result = |class: Value, signer| {
        closing().declaration(chain_4(), &class.to_string(), &key(signer)).unwrap()
    };
    let first =
        create(&[1], class(1, &[public(1)]), json!({"chain": chain_4(), "declares": "class"}));
    let again = json!({"chain": chain_4(), "about": {"key": public(1)}, "motion": closing()});
    let mut unsalted = class(2, &[]);
    unsalted["salted"] = false.into();
    let story = [
        (&vote(0), "CLASS_UNKNOWN"),
        (&first, "ok"),
        (&asset(1), "ok"),
        (&vote(0), "ok"),
        (&give(MEMBER, &vote(0), &metadata(json!({"retire": 0}))), "NOT_TRANSFERABLE"),
        (&create(&[MEMBER], json!(null), again), "POLICY_VOTER"),
        (&vote(1), "ok"),
        (&result(class(2, &[]), MEMBER), "POLICY_QUORUM"),
        (&vote(2), "ok"),
        (&result(class(2, &[]), 1), "POLICY_VOTER"),
        (&result(class(2, &[public(MEMBER)]), MEMBER), "CLASS_MISMATCH"),
        (&result(unsalted, MEMBER), "CLASS_MISMATCH"),
        (&result(class(2, &[]), MEMBER), "ok"),
        (&result(class(3, &[]), MEMBER), "CLASS_VERSION"),
        (&vote(3), "CLASS_VERSION"),
        (&asset(2), "CLASS_ISSUER"),
        (&give(1, &asset(1), "null"), "ok"),
    ];
    expect(&mut ledger(4), &story);
    let mut ledger = ledger(4);
    story.chunks(1).for_each(|step| expect(&mut ledger, step));
}

#[test]
fn a_motion_is_a_vote_or_a_declaration() {
    let about = json!({"key": public(1)});
    for (terms, code) in [
        (json!({"chain": chain_4(), "motion": closing()}), "FIELD_VALUE"),
        (json!({"about": about, "motion": closing()}), "FIELD_MISSING"),
        (
            json!({"chain": chain_4(), "about": about, "motion": {"close_class": "No"}}),
            "FIELD_VALUE",
        ),
        (
            json!({"chain": chain_4(), "about": about, "motion": {"open_class": "a"}}),
            "FIELD_UNKNOWN",
        ),
    ] {
        expect(&mut ledger(4), &[(&create(&[MEMBER], json!(null), terms), code)]);
    }
}

/// Blocks record refusals, and released programs execute them again.
#[test]
fn protocol_3_refuses_a_motion_like_any_unknown_term() {
    let recorded = |protocol, terms: Value| -> RecordedRefusal {
        let body = [Arc::from(create(&[MEMBER], json!(null), terms))];
        match ledger(protocol).block(&candidates(&body, |_| None)).outcomes.remove(0) {
            Outcome::Refused(why) => why,
            Outcome::Committed => panic!("it is committed"),
        }
    };
    let with =
        |name: &str, value| json!({"chain": chain(), "about": {"key": public(1)}, name: value});
    let unknown = recorded(3, with("notion", json!(closing())));
    assert_eq!(unknown.code(), "FIELD_UNKNOWN");
    assert_eq!(recorded(3, with("motion", json!(closing()))), unknown);
    assert_eq!(recorded(3, with("motion", json!(7))), unknown);
}
