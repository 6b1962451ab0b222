//! Salt, sealed fields, and who may erase.

use super::*;
use crate::erasure::{Erasure, Ground, Target};

/// A version of the class `deed`, with the administrators 1 and 4 and the issuer 2.
pub(super) fn class(version: u32, changes: Value) -> Vec<u8> {
    let mut class = json!({
        "name": "deed", "version": version, "administrators": [public(1), public(4)], "issuers": [public(2)],
    });
    class.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
    declare(&[1, 4], class)
}

fn terms() -> Value {
    json!({"class": {"name": "deed", "version": 1}})
}

fn erase(ground: Ground, target: Target, signers: &[u8]) -> Vec<u8> {
    let keys: Vec<_> = signers.iter().copied().map(key).collect();
    let erasure = Erasure::split(ground, vec![target], Some(500)).remove(0);
    erasure.declaration(chain(), &keys.iter().collect::<Vec<_>>()).unwrap()
}

fn target(asset: &[u8]) -> Target {
    Target::new(id(asset), id(asset))
}

#[test]
fn salt_alone_changes_no_rule_and_a_class_can_demand_it() {
    let salted = |mut terms: Value| {
        terms["salt"] = json!(chain());
        create(&[2], json!({"a": 1}), terms)
    };
    let plain = salted(json!({}));
    let deed = salted(terms());
    let parsed = crate::transaction::parse_stored(plain.as_slice().into()).unwrap();
    assert!(parsed.is_salted() && parsed.terms().is_none() && parsed.entries().is_empty());
    expect(&mut ledger(2), &[(&plain, "KEY_NAME")]);
    expect_story(&[
        (&plain, "ok"),
        (&create(&[2], json!(null), json!({"salt": "Ada"})), "FIELD_VALUE"),
        (&class(1, json!({"salted": true})), "ok"),
        (&create(&[2], json!({"a": 1}), terms()), "CLASS_SALT"),
        (&deed, "ok"),
        (&give(2, &deed, r#"{"a":1}"#), "CLASS_SALT"),
        (&give(2, &deed, "null"), "ok"),
    ]);
}

#[test]
fn a_demanded_field_is_an_envelope_for_the_demanded_readers() {
    let envelope = |reader| {
        let slot = json!({"reader": public(reader), "key": chain(), "wrapped": "ab".repeat(80)});
        json!({"sealed": "cairn/1", "key_hash": chain(), "ciphertext": "cd".repeat(80), "readers": [slot]})
    };
    let sealed = ["data.price", "metadata.sale.price"]
        .map(|it| json!({"field": it, "readers": [public(7)]}));
    let schema = json!({"additionalProperties": {"type": "number"}});
    let of = |data| create(&[2], data, terms());
    let deed = of(json!({"price": envelope(7)}));
    let mut leaking = envelope(7);
    leaking["clear"] = 5.into();
    let sale = |sale: Value| give(2, &deed, &json!({"sale": sale}).to_string());
    expect_story(&[
        (&class(1, json!({"sealed": sealed, "unique": ["price"]})), "FIELD_VALUE"),
        (&class(1, json!({"sealed": [{"field": "price"}]})), "FIELD_VALUE"),
        (&class(1, json!({"sealed": sealed, "data_schema": schema})), "ok"),
        (&of(json!({"price": 5})), "CLASS_SEALED"),
        (&of(json!({"price": envelope(8)})), "CLASS_SEALED"),
        (&of(json!({"price": leaking})), "CLASS_SEALED"),
        (&of(json!({"area": envelope(7)})), "CLASS_SCHEMA"),
        (&of(json!({"area": 5})), "ok"),
        (&deed, "ok"),
        (&sale(json!({"price": 5})), "CLASS_SEALED"),
        (&sale(json!([{"price": 5}])), "CLASS_SEALED"),
        (&sale(envelope(8)), "CLASS_SEALED"),
        (&sale(json!({"price": envelope(7)})), "ok"),
    ]);
}

#[test]
fn the_assets_version_says_who_erases_and_the_current_one_has_the_keys() {
    let deed = create(&[2], json!({"a": 1}), terms());
    let plain = create(&[2], json!({}), json!(null));
    let statement =
        create(&[2], json!({}), json!({"class": terms()["class"], "about": {"key": public(5)}}));
    expect_story(&[
        (&class(1, json!({"erasure": {"by": ["issuer", "administrator"]}})), "ok"),
        (&erase(Ground::Issuer, target(&deed), &[2]), "ERASURE_TARGET"),
        (&deed, "ok"),
        (&plain, "ok"),
        (&statement, "ok"),
        (&erase(Ground::Issuer, target(&statement), &[2]), "ok"),
        (&erase(Ground::Issuer, target(&plain), &[2]), "ERASURE_GROUND"),
        (&class(2, json!({"issuers": [public(3)], "erasure": {"by": ["owner"]}})), "ok"),
        (&erase(Ground::Owner, target(&deed), &[2]), "ERASURE_GROUND"),
        (&erase(Ground::Issuer, target(&deed), &[2]), "ERASURE_SIGNER"),
        (&erase(Ground::Issuer, target(&deed), &[3]), "ok"),
        (&erase(Ground::Administrator, target(&deed), &[1, 3]), "ERASURE_SIGNER"),
        (&erase(Ground::Administrator, target(&deed), &[1, 4]), "ok"),
    ]);
}

#[test]
fn only_the_owners_of_all_shares_erase() {
    let of =
        |data| build::create(data, &metadata(terms()), &[to(5, 1), to(6, 99)], &key(2)).unwrap();
    let deed = of("{}");
    let other = of("null");
    let sale = give(5, &deed, "null");
    let by = |outputs: &[(&Vec<u8>, u32)], signers| {
        let outputs = outputs.iter().map(|(maker, index)| spend(0, maker, *index).output).collect();
        erase(Ground::Owner, Target { outputs, ..target(&deed) }, signers)
    };
    expect_story(&[
        (&class(1, json!({"erasure": {"by": ["owner"]}, "reissuable": true})), "FIELD_VALUE"),
        (&class(1, json!({"erasure": {"by": ["owner"]}})), "ok"),
        (&deed, "ok"),
        (&other, "ok"),
        (&by(&[(&deed, 0)], &[5]), "ERASURE_SIGNER"),
        (&by(&[(&deed, 0); 100], &[5]), "FIELD_VALUE"),
        (&by(&[(&deed, 0), (&deed, 1)], &[5]), "ERASURE_SIGNER"),
        (&by(&[(&other, 0), (&other, 1)], &[5, 6]), "ERASURE_SIGNER"),
        (&sale, "ok"),
        (&by(&[(&deed, 0), (&deed, 1)], &[5, 6]), "ERASURE_SIGNER"),
        (&by(&[(&sale, 0), (&deed, 1)], &[9, 6]), "ok"),
    ]);
}

#[test]
fn anybody_erases_after_the_period_of_retention() {
    let mut ledger = ledger(3);
    let deed = create(&[2], json!({"a": 1}), terms());
    expect(
        &mut ledger,
        &[(&class(1, json!({"erasure": {"retention_seconds": 2}})), "ok"), (&deed, "ok")],
    );
    for (time_ms, code) in [(2499, "ERASURE_GROUND"), (2500, "ok")] {
        ledger.time_ms = time_ms;
        expect(&mut ledger, &[(&erase(Ground::Retention, target(&deed), &[8]), code)]);
    }
}

#[test]
fn one_vote_of_each_member_elects_ten_thousand_targets() {
    let of = |number: u32| {
        Target::new(TransactionId([9; 32]), crate::registry::padded(&number.to_be_bytes()))
    };
    let all = Erasure::split(Ground::Election, (0..10_000).map(of).collect(), None);
    assert_eq!((all.len(), all.iter().map(|it| it.targets.len()).sum()), (36, 10_000));
    let vote = |member| all[7].vote(chain(), &key(member)).unwrap();
    let keys: Vec<_> = (1..=32).map(key).collect();
    let declared =
        |it: &Erasure| it.declaration(chain(), &keys.iter().collect::<Vec<_>>()).unwrap();
    let smuggled = Erasure { targets: vec![of(10_001)], ..all[0].clone() };
    let other = Erasure::split(Ground::Election, smuggled.targets.clone(), None);
    let again = json!({"chain": chain(), "declares": "erasure_vote", "until": 5});
    expect_story(&[
        (&vote(1), "ERASURE_VOTER"),
        (&vote(129), "ok"),
        (&vote(130), "ok"),
        (&create(&[130], json!({"parts": all[0].parts}), again), "ERASURE_VOTER"),
        (&declared(&all[0]), "ERASURE_QUORUM"),
        (&vote(131), "ok"),
        (&declared(&smuggled), "FIELD_VALUE"),
        (&declared(&other[0]), "ERASURE_QUORUM"),
        (&declared(&all[0]), "ok"),
        (&declared(&all[35]), "ok"),
    ]);
}
