//! Revisions of records, and unique values that follow them.

use super::{registers::*, *};

fn vehicles() -> Version {
    let schema = json!({"properties": {"km": {"type": "integer"}}});
    let rules = json!({
        "records": true, "unique": ["plate?", "vin"], "compare": "looks", "data_schema": schema,
        "metadata_schema": {"additionalProperties": false},
    });
    Version::new(1, merged(rules, authority(&["reassign"])))
}

/// The revision `number` by key 2, which spends the output of `last`. Without a document it is a deletion.
fn draft(record: &[u8], (last, number): (&[u8], u32), document: Value, more: Value) -> Prepared {
    let of_class = vehicles().terms();
    let revision = json!({"number": number, "class": of_class["class"]});
    let own = json!({"revision": revision, "register": of_class["register"], "salt": chain()});
    let metadata = if document.is_null() {
        terms(merged(merged(own, json!({"retire": 0})), more))
    } else {
        merged(terms(merged(own, more)), json!({"document": document}))
    };
    pay(2, (record, last, 0), metadata, &[to(2, 1)])
}

fn revise(record: &[u8], after: (&[u8], u32), document: Value, more: Value) -> Vec<u8> {
    signed(draft(record, after, document, more), &[2])
}

fn car(vin: &str, plate: Option<&str>) -> Value {
    json!({"vin": vin, "plate": plate})
}

fn register(data: Value, more: Value) -> Vec<u8> {
    signed(vehicles().draft(data, more, &[to(2, 1)]), &[ISSUER])
}

#[test]
fn an_update_follows_the_last_revision_or_fails() {
    let first = register(car("V1", None), json!({}));
    let update =
        |after, km: Value| revise(&first, after, json!({"vin": "v1", "km": km}), json!({}));
    let second = update((&first, 2), json!(1));
    let moved = signed(pay(2, (&first, &second, 0), json!(null), &[to(2, 1)]), &[2]);
    let read = |revision: u32| json!({"unchanged": [{"record": id(&first), "revision": revision}]});
    let plain =
        signed(build::prepare_create("null", "null", &[to(2, 1)], &[public(2)]).unwrap(), &[2]);
    let retired =
        signed(pay(2, (&first, &moved, 0), terms(json!({"retire": 0})), &[to(2, 1)]), &[2]);
    expect_each(&[
        (&vehicles().declared(), "ok"),
        (&first, "ok"),
        (&plain, "ok"),
        (&revise(&plain, (&plain, 2), car("V9", None), json!({})), "CLASS_MISMATCH"),
        (&update((&first, 3), json!(1)), "REVISION_CONFLICT"),
        (&update((&first, 2), json!("far")), "CLASS_SCHEMA"),
        (&second, "ok"),
        (&update((&first, 2), json!(2)), "REVISION_CONFLICT"),
        (&moved, "ok"),
        (&update((&moved, 2), json!(2)), "REVISION_CONFLICT"),
        (&retired, "CLASS_MISMATCH"),
        (&register(car("V2", None), read(1)), "REVISION_CONFLICT"),
        (&register(car("V2", None), read(2)), "ok"),
        (&update((&moved, 3), json!(2)), "ok"),
    ]);
}

#[test]
fn a_unique_value_is_free_again_when_its_record_changes_or_is_deleted() {
    let one = register(car("V1", Some("B-1")), json!({}));
    let two = register(car("V2", None), json!({}));
    let claims = |plate: u32, vin: u32| json!({"claims": [plate, vin]});
    let takes = |more| revise(&two, (&two, 2), car("V2", Some("b-1\u{a0}")), more);
    let releases = revise(&one, (&one, 2), car("V1", None), json!({}));
    let returns = revise(&one, (&releases, 3), car("V1", Some("B-1")), claims(3, 0));
    expect_each(&[
        (&vehicles().declared(), "ok"),
        (&one, "ok"),
        (&two, "ok"),
        (&takes(claims(2, 0)), "CLASS_UNIQUE"),
        (&takes(json!({})), "CLASS_UNIQUE"),
        (&releases, "ok"),
        (&takes(json!({})), "NUMBER_TAKEN"),
        (&takes(claims(1, 0)), "NUMBER_TAKEN"),
        (&takes(claims(2, 2)), "NUMBER_TAKEN"),
        (&takes(claims(2, 0)), "ok"),
        (&returns, "CLASS_UNIQUE"),
        (&register(car("v2", None), claims(0, 2)), "CLASS_UNIQUE"),
        (&revise(&two, (&takes(claims(2, 0)), 3), Value::Null, json!({})), "ok"),
        (&returns, "ok"),
        (&register(car("v2", None), json!({})), "NUMBER_TAKEN"),
        (&register(car("v2", None), claims(0, 2)), "ok"),
    ]);
}

#[test]
fn two_records_exchange_their_values_in_a_group() {
    let one = register(car("V1", Some("A")), json!({}));
    let two = register(car("V2", Some("B")), json!({}));
    let change = |record: &[u8], vin, plate, claim: u32| {
        draft(record, (record, 2), car(vin, Some(plate)), json!({"until": 9, "claims": [claim, 0]}))
    };
    let [kept, same, exchanged] = [
        [change(&one, "V1", "B", 2), change(&two, "V2", "B", 0)],
        [change(&one, "V1", "C", 1), change(&two, "V2", "C", 1)],
        [change(&one, "V1", "B", 2), change(&two, "V2", "A", 2)],
    ]
    .map(|it| group_of(&it, &[2]));
    expect_steps(&[
        &[(&vehicles().declared(), "ok"), (&one, "ok"), (&two, "ok")],
        &[(&kept[0], "CLASS_UNIQUE"), (&kept[1], "GROUP_REFUSED")],
        &[(&same[0], "GROUP_REFUSED"), (&same[1], "GROUP_CONFLICT")],
        &[(&exchanged[0], "ok"), (&exchanged[1], "ok")],
        &[(&register(car("V3", Some("a")), json!({"claims": [3, 1]})), "CLASS_UNIQUE")],
    ]);
}
