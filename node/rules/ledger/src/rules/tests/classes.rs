use super::*;
use crate::{
    execution::{self, Outcome},
    ids::Height,
    policy::Policy,
    rules::Reads,
    work::Meter,
};

/// A version of the class `stone`, with the administrator 1 and the issuer 2.
fn stone_class(version: u32, changes: Value) -> Value {
    let mut class = json!({
        "name": "stone", "version": version, "administrators": [public(1)], "issuers": [public(2)],
        "unique": ["serial"], "data_schema": {"properties": {"carat": {"type": "number"}}},
    });
    class.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
    class
}

fn stone(issuer: u8, version: u32, data: Value) -> Vec<u8> {
    create(
        &[issuer],
        data,
        json!({"class": {"name": "stone", "version": version, "unique": ["serial"]}}),
    )
}

fn issue(issuer: u8, version: u32, asset: &[u8]) -> Vec<u8> {
    create(
        &[issuer],
        json!(null),
        json!({"class": {"name": "stone", "version": version}, "issue": id(asset)}),
    )
}

#[test]
fn a_counterfeit_is_refused() {
    let first = stone(2, 1, json!({"serial": "GIA-1"}));
    let class = declare(&[1], stone_class(1, json!({})));
    let unlisted = json!({"class": {"name": "stone", "version": 1}});
    expect_story(&[
        (&first, "CLASS_UNKNOWN"),
        (&class, "ok"),
        (&give(1, &class, "null"), "NOT_TRANSFERABLE"),
        (&declare(&[3], stone_class(1, json!({}))), "CLASS_EXISTS"),
        (&stone(3, 1, json!({"serial": "GIA-1"})), "CLASS_ISSUER"),
        (&first, "ok"),
        (&stone(2, 1, json!({"serial": " gia-1"})), "CLASS_UNIQUE"),
        (&create(&[2], json!({"serial": "GIA-1"}), unlisted), "CLASS_MISMATCH"),
        (&stone(2, 1, json!({"serial": 17, "carat": "big"})), "CLASS_SCHEMA"),
        (&stone(2, 1, json!({"carat": 1})), "CLASS_SCHEMA"),
        (&stone(2, 1, json!({"serial": 17})), "ok"),
        (&stone(2, 1, json!({"serial": "17"})), "CLASS_UNIQUE"),
        (&issue(2, 1, &first), "SUPPLY_FIXED"),
    ]);
}

#[test]
fn administrators_change_who_issues_and_assets_keep_their_schema() {
    let board = json!({"administrators": [public(1), public(4), public(5)], "threshold": 2});
    let next = json!({"issuers": [public(3)], "metadata_schema": {"additionalProperties": false}});
    let old = stone(2, 1, json!({"serial": 1}));
    let new = stone(3, 2, json!({"serial": 2}));
    expect_story(&[
        (&declare(&[1], stone_class(1, board)), "ok"),
        (&old, "ok"),
        (&declare(&[1, 2], stone_class(2, next.clone())), "CLASS_ADMINISTRATOR"),
        (&declare(&[4, 5], stone_class(3, next.clone())), "CLASS_VERSION"),
        (&declare(&[4, 5], stone_class(2, json!({"unique": []}))), "CLASS_MISMATCH"),
        (&declare(&[4, 5], stone_class(2, next)), "ok"),
        (&stone(2, 1, json!({"serial": 2})), "CLASS_VERSION"),
        (&stone(2, 2, json!({"serial": 2})), "CLASS_ISSUER"),
        (&stone(3, 2, json!({"serial": 1})), "CLASS_UNIQUE"),
        (&new, "ok"),
        (&give(2, &old, r#"{"note":1}"#), "ok"),
        (&give(3, &new, r#"{"note":1}"#), "CLASS_SCHEMA"),
        (&give(3, &new, "null"), "ok"),
    ]);
}

#[test]
fn more_is_issued_only_if_both_versions_allow_it_and_retired_shares_are_gone() {
    let fixed = stone(2, 1, json!({"serial": 1}));
    let open = stone(2, 2, json!({"serial": 2}));
    let plain = create(&[2], json!(null), json!(null));
    let more = issue(2, 2, &open);
    let pay = |terms, spends: &[Spend], outputs: &[Share]| {
        build::transfer(id(&open), &metadata(terms), spends, outputs, &[&key(2)]).unwrap()
    };
    let both = [spend(2, &open, 0), spend(2, &more, 0)];
    let retired = pay(json!({"retire": 1}), &both, &[to(2, 1), to(2, 1)]);
    expect_story(&[
        (&declare(&[1], stone_class(1, json!({}))), "ok"),
        (&fixed, "ok"),
        (&declare(&[1], stone_class(2, json!({"reissuable": true}))), "ok"),
        (&open, "ok"),
        (&plain, "ok"),
        (&issue(2, 2, &fixed), "SUPPLY_FIXED"),
        (&issue(2, 2, &plain), "CLASS_MISMATCH"),
        (&issue(3, 2, &open), "CLASS_ISSUER"),
        (&more, "ok"),
        (&issue(2, 2, &more), "CLASS_MISMATCH"),
        (&retired, "ok"),
        (&pay(json!(null), &[spend(2, &retired, 1)], &[to(3, 1)]), "OUTPUT_RETIRED"),
        (&pay(json!(null), &[spend(2, &open, u32::MAX - 1)], &[to(3, 1)]), "INPUT_NOT_FOUND"),
        (&pay(json!(null), &[spend(2, &retired, 0)], &[to(3, 1)]), "ok"),
        (&declare(&[1], stone_class(3, json!({}))), "ok"),
        (&issue(2, 3, &open), "SUPPLY_FIXED"),
    ]);
}

#[test]
fn a_policy_needs_a_quorum_and_leaves_governance_possible() {
    let closed = Policy { number: 1, classes_only: true, class_makers: Some(vec![public(1)]) };
    let open = Policy { number: 2, ..Policy::default() };
    let vote = |policy: &Policy, member: u8| policy.vote(chain(), &key(129 + member)).unwrap();
    let declared = |policy: &Policy| policy.declaration(chain(), &key(9)).unwrap();
    let plain = |number| create(&[2], json!({"number": number}), json!(null));
    let registration =
        |signer| build::registration("a", &public(7), Height(1), &key(signer)).unwrap();
    let disguised =
        build::create(r#"{"protocol":0,"consents":[]}"#, "null", &[to(129, 500)], &key(129));
    let again = json!({"chain": chain(), "declares": "policy_vote", "until": 99});
    expect_story(&[
        (&vote(&closed, 0), "ok"),
        (&create(&[129], json!(closed), again), "POLICY_VOTER"),
        (&vote(&closed, 1), "ok"),
        (&vote(&closed, 4), "POLICY_VOTER"),
        (&vote(&open, 2), "POLICY_NUMBER"),
        (&vote(&Policy { class_makers: None, ..closed.clone() }, 2), "ok"),
        (&declared(&closed), "POLICY_QUORUM"),
        (&vote(&closed, 3), "ok"),
        (&plain(1), "ok"),
        (&declared(&closed), "ok"),
        (&plain(2), "CLASS_REQUIRED"),
        (&registration(2), "CLASS_REQUIRED"),
        (&registration(129), "ok"),
        (&disguised.unwrap(), "CLASS_REQUIRED"),
        (&give(2, &plain(1), "null"), "ok"),
        (&declare(&[2], stone_class(1, json!({}))), "CLASS_MAKER"),
        (&declare(&[1], stone_class(1, json!({}))), "ok"),
        (&stone(2, 1, json!({"serial": 1})), "ok"),
        (&vote(&open, 0), "ok"),
        (&vote(&open, 1), "ok"),
        (&vote(&open, 2), "ok"),
        (&declared(&open), "ok"),
        (&plain(2), "ok"),
    ]);
}

#[test]
fn a_block_reads_a_class_once_and_a_failed_read_is_no_refusal() {
    let mut ledger = ledger(3);
    expect(&mut ledger, &[(&declare(&[1], stone_class(1, json!({}))), "ok")]);
    let body: Vec<Arc<[u8]>> =
        (0..20).map(|it| stone(2, 1, json!({"serial": it})).into()).collect();
    let block = candidates(&body, |_| None);
    let committed = |mut left: u32| {
        let read = |reads: &Reads| {
            left = left.checked_sub(1).ok_or("failed")?;
            Ok(ledger.view(reads))
        };
        let decisions = execution::decide(read, &ledger.electorate, 0, &block, Meter::unlimited());
        decisions
            .map(|it| it.unwrap().outcomes.iter().filter(|it| **it == Outcome::Committed).count())
    };
    assert_eq!(committed(0), Err("failed"));
    // One of the reads is the class's key in the cache.
    assert_eq!((1..=5).map(committed).find(Result::<usize, &str>::is_ok), Some(Ok(20)));
}

#[test]
fn a_create_with_terms_is_committed_once_however_it_is_signed() {
    let terms = metadata(json!({"chain": chain()}));
    let prepared =
        build::prepare_create("null", &terms, &[to(1, 5)], &[public(1), public(2)]).unwrap();
    let text = String::from_utf8(prepared.to_json()).unwrap();
    let mut other: Value = serde_json::from_str(&text).unwrap();
    other["inputs"][0]["fulfillment"]["threshold"] = json!(1);
    let other = Prepared::read(other.to_string().as_bytes()).unwrap();
    expect_story(&[(&signed(prepared, &[1, 2]), "ok"), (&signed(other, &[1]), "BODY_DUPLICATE")]);
}
