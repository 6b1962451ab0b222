//! The rules of protocol 6: names, receivers, conserved amounts and withdrawn attestations.
//! `node/tests/sim/receivers.rs` mixes them at random.

use super::{
    registers::{
        AUTHORITY, ISSUER, Version, act, authority, expect_steps_on, group_of, make, merged, pay,
        send, state, terms, upgraded,
    },
    *,
};
use crate::{federation::Federation, protocol::Protocol};

const OTHER: &str = "GROUP_REFUSED";
const RECEIVER: &str = "CLASS_RECEIVER";

fn upgraded_to_6() -> Ledger {
    let genesis = founders_of(4, &[1; 4]).0;
    let record = Federation::founded(&genesis).upgraded_to(Protocol::V6);
    Ledger::of(Electorate::new(genesis.set(), Some(record.into())))
}

#[track_caller]
fn expect_6(story: &[(&Vec<u8>, &str)]) -> Ledger {
    expect_steps_on(upgraded_to_6, &Vec::from_iter(story.chunks(1)))
}

#[track_caller]
fn expect_group(ledger: &mut Ledger, members: &[Prepared], signers: &[u8], codes: &[&str]) {
    let members = group_of(members, signers);
    expect(ledger, &Vec::from_iter(members.iter().zip(codes.iter().copied())));
}

fn members() -> Version {
    let rules = json!({"name": "member", "admits": true, "expires_field": "until"});
    Version::new(1, merged(rules, authority(&["withdraw"])))
}

fn admission(key: u8, number: u32, until: &str) -> Vec<u8> {
    let own = json!({"about": {"key": public(key)}, "admission": number});
    state(ISSUER, json!({"until": until}), merged(members().terms(), own))
}

fn in_escrow(sender: u8, receiver: u8, amount: u64) -> (Value, Share) {
    let condition = Condition::all_of(&[public(receiver), public(sender)]);
    let escrow = json!({"escrow": [{"output": 0, "receiver": public(receiver), "until": 500}]});
    (escrow, Share { amount, condition })
}

#[test]
fn data_has_any_name_but_those_of_cairn() {
    let table = [
        (json!({"log.level": "info", "a": [{"k8s.io/decision": 1, "$ref": 2, "\0": 3}]}), "ok"),
        (json!({"$cairn": 1}), "KEY_NAME"),
        (json!({"a": [{"$Cairn-erased": true}]}), "KEY_NAME"),
    ];
    for (data, code) in table {
        let in_data = create(&[1], data.clone(), json!(null));
        let in_metadata = signed(make(1, json!(null), json!({"a": data}), &[to(1, 1)]), &[1]);
        expect(&mut ledger(6), &[(&in_data, code), (&in_metadata, code)]);
        for protocol in 1..=5 {
            expect(&mut ledger(protocol), &[(&in_data, "KEY_NAME"), (&in_metadata, "KEY_NAME")]);
        }
    }
    let misspelled = make(1, json!(null), json!({"$Cairn": {"until": 1}}), &[to(1, 1)]);
    expect(&mut ledger(6), &[(&signed(misspelled, &[1]), "KEY_NAME")]);
}

#[test]
fn a_name_with_dots_does_not_bypass_a_seal() {
    let class = Version::new(1, json!({"sealed": [{"field": "data.user.email"}]}));
    expect_6(&[
        (&class.declared(), "ok"),
        (&class.asset(json!({"user.email": "a@b"}), &[to(2, 1)]), "CLASS_SEALED"),
        (&class.asset(json!({"user": {"email.work": "a@b"}}), &[to(2, 1)]), "CLASS_SEALED"),
        (&class.asset(json!({"user.name": "ann"}), &[to(2, 1)]), "ok"),
    ]);
}

#[test]
fn protocol_5_knows_none_of_the_rules() {
    let class = Version::new(1, authority(&["withdraw"]));
    let about = merged(class.terms(), json!({"about": {"key": public(2)}}));
    let attestation = state(ISSUER, json!({}), about);
    let withdrawal =
        act(AUTHORITY, ("withdraw", ISSUER), (&attestation, &attestation, 0), &[to(ISSUER, 1)]);
    let declared = |more| Version::new(1, more).declared();
    expect(
        &mut upgraded(),
        &[
            (&declared(json!({"receivers": "signing"})), "FIELD_UNKNOWN"),
            (&declared(json!({"admits": true})), "FIELD_UNKNOWN"),
            (&declared(json!({"conserved_amounts": true})), "FIELD_UNKNOWN"),
            (&admission(2, 1, "2100-01-01"), "FIELD_UNKNOWN"),
            (&class.declared(), "ok"),
            (&attestation, "ok"),
            (&withdrawal, "AUTHORITY_POWER"),
        ],
    );
}

#[test]
fn the_new_fields_of_a_class_fit_the_others_and_last() {
    let declared = |version, more| Version::new(version, more).declared();
    expect_6(&[
        (&declared(1, json!({"receivers": "nobody"})), "FIELD_VALUE"),
        (&declared(1, json!({"conserved_amounts": true, "reissuable": true})), "FIELD_VALUE"),
        (&declared(1, json!({"receivers": {"attested": "member"}})), "CLASS_UNKNOWN"),
        (&declared(1, json!({"name": "member"})), "ok"),
        (&declared(1, json!({"receivers": {"attested": "member"}})), "CLASS_UNKNOWN"),
        (&declared(2, json!({"name": "member", "admits": true})), "CLASS_MISMATCH"),
        (&declared(1, json!({"conserved_amounts": true})), "ok"),
        (&declared(2, json!({})), "CLASS_MISMATCH"),
    ]);
}

#[test]
fn a_receiver_signs_by_an_escrow_or_a_group() {
    let class = Version::new(1, merged(json!({"receivers": "signing"}), authority(&["reassign"])));
    let lot = class.asset(json!({}), &[to(ISSUER, 5), to(ISSUER, 5), to(ISSUER, 5)]);
    let (escrow, locked) = in_escrow(ISSUER, 2, 5);
    let offer = send(ISSUER, (&lot, &lot, 0), escrow, &[locked]);
    let mut ledger = expect_6(&[
        (&class.declared(), "ok"),
        (&class.asset(json!({}), &[to(2, 5)]), RECEIVER),
        (&lot, "ok"),
        (&send(ISSUER, (&lot, &lot, 0), json!({}), &[to(2, 1), to(ISSUER, 4)]), RECEIVER),
        (&offer, "ok"),
        (&send(2, (&lot, &offer, 0), json!({}), &[to(3, 5)]), RECEIVER),
        (&send(2, (&lot, &offer, 0), json!({}), &[to(2, 3), to(ISSUER, 2)]), "ok"),
        (&act(AUTHORITY, ("reassign", ISSUER), (&lot, &lot, 1), &[to(4, 5)]), "ok"),
    ]);
    let payment = || pay(ISSUER, (&lot, &lot, 2), terms(json!({"until": 9})), &[to(3, 5)]);
    let consent = |key| make(key, json!(null), terms(json!({"until": 9})), &[to(key, 1)]);
    expect_group(&mut ledger, &[payment(), consent(4)], &[ISSUER, 4], &[RECEIVER, OTHER]);
    expect_group(&mut ledger, &[payment(), consent(3)], &[ISSUER, 3], &["ok", "ok"]);
}

#[test]
fn a_custodian_is_a_receiver() {
    let class = Version::new(1, json!({"receivers": "signing", "custody": true}));
    let stone = class.asset(json!({}), &[to(ISSUER, 1)]);
    let handover = |signers: &[u8]| {
        let custody = json!({"number": 1, "custodian": public(2), "owned_in": id(&stone)});
        let own = terms(json!({"about": {"asset": id(&stone)}, "custody": custody}));
        create(signers, json!(null), own["$cairn"].clone())
    };
    expect_6(&[
        (&class.declared(), "ok"),
        (&stone, "ok"),
        (&handover(&[ISSUER]), RECEIVER),
        (&handover(&[ISSUER, 2]), "ok"),
    ]);
}

#[test]
fn only_keys_with_an_attestation_in_force_receive() {
    let class = Version::new(1, json!({"receivers": {"attested": "member"}}));
    let bond = class.asset(json!({}), &[to(ISSUER, 5), to(ISSUER, 5), to(ISSUER, 5)]);
    let give = |index, key| send(ISSUER, (&bond, &bond, index), json!({}), &[to(key, 5)]);
    let [first, second] = [1, 2].map(|number| admission(2, number, "2100-01-01"));
    let unnumbered = merged(members().terms(), json!({"about": {"key": public(2)}}));
    let withdraw =
        |signer| act(signer, ("withdraw", ISSUER), (&first, &first, 0), &[to(ISSUER, 1)]);
    let (escrow, locked) = in_escrow(ISSUER, 2, 5);
    let mut ledger = expect_6(&[
        (&members().declared(), "ok"),
        (&class.declared(), "ok"),
        (&class.asset(json!({}), &[to(2, 5)]), RECEIVER),
        (&bond, "ok"),
        (&give(0, 2), RECEIVER),
        (&send(ISSUER, (&bond, &bond, 0), escrow, &[locked]), RECEIVER),
        (&state(ISSUER, json!({"until": "2100-01-01"}), unnumbered), "CLASS_MISMATCH"),
        (&second, "NUMBER_TAKEN"),
        (&first, "ok"),
        (&second, "ok"),
        (&send(ISSUER, (&second, &second, 0), json!({"retire": 0}), &[to(ISSUER, 1)]), "ok"),
        (&give(0, 2), "ok"),
        (&withdraw(3), "AUTHORITY_SIGNER"),
        (&withdraw(AUTHORITY), "ok"),
        (&give(1, 2), RECEIVER),
        (&admission(3, 1, "1970-01-01T00:00:01Z"), "ok"),
        // The sender is no longer admitted, and keeps its change.
        (&send(2, (&bond, &give(0, 2), 0), json!({}), &[to(3, 1), to(2, 4)]), "ok"),
    ]);
    ledger.time_ms = 1000;
    expect(&mut ledger, &[(&give(2, 3), RECEIVER)]);
}

#[test]
fn a_split_does_not_raise_conserved_amounts() {
    const GAIN: &str = "CLASS_CONSERVED";
    let wheat = Version::new(1, json!({"name": "wheat", "conserved_amounts": true, "decimals": 3}));
    let flour = Version::new(1, json!({"name": "flour", "conserved_amounts": true}));
    let loose = Version::new(1, json!({"name": "loose"}));
    let [east, west] = [1, 2].map(|lot| wheat.asset(json!({"lot": lot}), &[to(2, 9000)]));
    let sand = loose.asset(json!({}), &[to(2, 9000)]);
    let declared = [&wheat, &flour, &loose].map(Version::declared);
    let story = declared.iter().chain([&east, &west, &sand]).map(|it| (it, "ok"));
    let mut ledger = expect_6(&Vec::from_iter(story));
    let retire = |lot: &[u8], shares| {
        let own = terms(json!({"until": 9, "retire": 0}));
        pay(2, (lot, lot, 0), own, &[to(2, shares), to(2, 9000 - shares)])
    };
    let part = |class: &Version, amount: u64, parents: &[&[u8]]| {
        let parents = Vec::from_iter(parents.iter().map(|parent| id(parent)));
        class.draft(json!({}), json!({"until": 9, "parents": parents}), &[to(2, amount)])
    };
    let both: &[&[u8]] = &[&east, &west];
    #[rustfmt::skip]
    let splits: [(Vec<Prepared>, &[&str]); 6] = [
        (vec![retire(&east, 2999), part(&flour, 1, &[&east]), part(&flour, 2, &[&east])], &[OTHER, GAIN, GAIN]),
        (vec![retire(&east, 2000), part(&loose, 1, &[&east])], &[OTHER, GAIN]),
        (vec![retire(&sand, 2000), part(&flour, 1, &[&sand])], &[OTHER, GAIN]),
        (vec![retire(&east, 1), retire(&sand, 2000), part(&flour, 1, &[&east, &sand])], &[OTHER, OTHER, GAIN]),
        (vec![retire(&east, 1000), retire(&west, 1000), part(&flour, 1, &[&east]), part(&flour, 2, both)], &[OTHER, OTHER, GAIN, GAIN]),
        (vec![retire(&east, 1500), retire(&west, 1500), part(&flour, 1, both), part(&flour, 2, both)], &["ok"; 4]),
    ];
    for (members, codes) in splits {
        expect_group(&mut ledger, &members, &[ISSUER, 2], codes);
    }
}
