//! The expiry of parts, and recalls. `node/tests/sim/lots.rs` mixes them at random.

use super::{
    registers::{
        AUTHORITY, ISSUER, Version, authority, expect_steps_on, freeze, group_of, pay, state, terms,
    },
    *,
};
use crate::{federation::Federation, protocol::Protocol};

fn upgraded_to(protocol: Protocol) -> Ledger {
    let genesis = founders_of(4, &[1; 4]).0;
    let record = Federation::founded(&genesis).upgraded_to(protocol);
    Ledger::of(Electorate::new(genesis.set(), Some(record.into())))
}

fn recall(about: &Value, number: u32, lot: &[u8]) -> Vec<u8> {
    let freeze = json!({"class": "a", "number": number, "frozen": number % 2 == 1});
    let terms = json!({"about": about, "freeze": freeze, "recall": id(lot)});
    state(AUTHORITY, json!({"reason": "ergot"}), terms)
}

#[test]
fn a_recall_freezes_another_asset_while_its_lot_is_frozen() {
    let class = Version::new(1, authority(&["freeze"]));
    let [lot, part, late] = [1, 2, 3].map(|n| class.asset(json!({"n": n}), &[to(2, 1)]));
    let [of_lot, of_part, of_late] = [&lot, &part, &late].map(|it| json!({"asset": id(it)}));
    let without_freeze = json!({"about": of_part, "recall": id(&lot)});
    let story = [
        (&class.declared(), "ok"),
        (&lot, "ok"),
        (&part, "ok"),
        (&late, "ok"),
        (&recall(&of_part, 1, &late), "RECALL_LOT"),
        (&recall(&of_part, 1, &freeze(AUTHORITY, &of_late, 1)), "RECALL_LOT"),
        (&freeze(AUTHORITY, &of_lot, 1), "ok"),
        (&recall(&of_part, 1, &part), "FIELD_VALUE"),
        (&recall(&json!({"key": public(2)}), 1, &lot), "FIELD_VALUE"),
        (&state(AUTHORITY, json!({}), without_freeze), "FIELD_VALUE"),
        (&recall(&of_part, 1, &lot), "ok"),
        (&recall(&of_part, 2, &lot), "FIELD_VALUE"),
        (&freeze(AUTHORITY, &of_lot, 2), "ok"),
        (&recall(&of_late, 1, &lot), "RECALL_LOT"),
    ];
    expect_steps_on(|| upgraded_to(Protocol::V7), &Vec::from_iter(story.chunks(1)));
}

#[test]
fn protocol_6_does_not_know_the_term_recall() {
    let class = Version::new(1, authority(&["freeze"]));
    let lot = class.asset(json!({}), &[to(2, 1)]);
    let freeze = json!({"class": "a", "number": 1, "frozen": true});
    let own =
        json!({"about": {"asset": id(&class.declared())}, "freeze": freeze, "recall": id(&lot)});
    // The name with a dot needs protocol 6.
    let dotted = state(AUTHORITY, json!({"reason": "ergot", "a.b": 1}), own.clone());
    let plain = state(AUTHORITY, json!({"reason": "ergot"}), own);
    expect(
        &mut upgraded_to(Protocol::V6),
        &[(&plain, "FIELD_UNKNOWN"), (&dotted, "FIELD_UNKNOWN")],
    );
}

#[test]
fn a_part_expires_no_later_than_its_parents() {
    const REFUSED: &str = "PART_EXPIRY";
    let dated = Version::new(1, json!({"expires_field": "until"}));
    let loose = Version::new(1, json!({"name": "loose"}));
    let lot = |until: &str| dated.asset(json!({"until": until}), &[to(2, 1)]);
    let (early, late) = (lot("2090-01-01"), lot("2099-01-01"));
    let sand = loose.asset(json!({}), &[to(2, 1)]);
    let cases = [
        (&dated, "2090-01-01", vec![&early], "ok"),
        (&dated, "2090-01-02T00:00:00.001Z", vec![&early], REFUSED),
        (&loose, "2090-01-01", vec![&early], REFUSED),
        (&dated, "2095-01-01", vec![&late, &sand], "ok"),
        (&dated, "2095-01-01", vec![&late, &early], REFUSED),
        (&loose, "2095-01-01", vec![&sand], "ok"),
    ];
    for (class, until, parents, code) in cases {
        let retire = |lot: &&Vec<u8>| {
            pay(2, (lot, lot, 0), terms(json!({"until": 9, "retire": 0})), &[to(2, 1)])
        };
        let ids = Vec::from_iter(parents.iter().map(|parent| id(parent)));
        let own = json!({"until": 9, "parents": ids});
        let mut members = vec![class.draft(json!({"until": until}), own, &[to(2, 1)])];
        members.extend(parents.iter().map(retire));
        let members = group_of(&members, &[ISSUER, 2]);
        for (protocol, code) in [(Protocol::V6, "ok"), (Protocol::V7, code)] {
            let mut ledger = upgraded_to(protocol);
            let before = [&dated.declared(), &loose.declared(), &early, &late, &sand];
            expect(&mut ledger, &before.map(|it| (it, "ok")));
            let others = std::iter::repeat(if code == "ok" { code } else { "GROUP_REFUSED" });
            let codes = std::iter::once(code).chain(others);
            expect(&mut ledger, &Vec::from_iter(members.iter().zip(codes)));
        }
    }
}
