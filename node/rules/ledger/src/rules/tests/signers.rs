//! Who signs for a class on protocol 5: the authority for its successor, no frozen key, and owners for a handover.

use super::{registers::*, *};
use crate::motion::Motion;

const MEMBER: u8 = 129;
const SUCCESSOR: u8 = 8;

fn ruled_by(key: u8, may: &[&str]) -> Value {
    json!({"authority": {"keys": [public(key)], "may": may}})
}

/// A CREATE of one share for all its signers.
fn together(signers: &[u8], data: &Value, more: Value) -> Vec<u8> {
    create(signers, data.clone(), terms(more)["$cairn"].clone())
}

fn declared_by(signers: &[u8], version: &Version) -> Vec<u8> {
    together(signers, &version.0, json!({"declares": "class"}))
}

#[test]
fn an_authority_consents_to_its_replacement_and_to_the_loss_of_a_power() {
    let first = Version::new(1, ruled_by(AUTHORITY, &["freeze"]));
    let replaced = Version::new(2, ruled_by(SUCCESSOR, &["freeze"]));
    let joined = json!({"authority": {"keys": [public(AUTHORITY), public(ISSUER)], "threshold": 1, "may": ["freeze"]}});
    let dropped = Version::new(
        2,
        json!({"authority": {"keys": [public(AUTHORITY)], "may": [], "dropped": ["freeze"]}}),
    );
    expect_each(&[(&first.declared(), "ok"), (&replaced.declared(), "ok")]);
    expect_upgraded(&[
        (&first.declared(), "ok"),
        (&replaced.declared(), "AUTHORITY_SIGNER"),
        (&Version::new(2, joined).declared(), "AUTHORITY_SIGNER"),
        (&dropped.declared(), "AUTHORITY_SIGNER"),
        (&declared_by(&[AUTHORITY], &replaced), "CLASS_ADMINISTRATOR"),
        (&declared_by(&[ISSUER, SUCCESSOR], &replaced), "AUTHORITY_SIGNER"),
        (&declared_by(&[ISSUER, AUTHORITY], &replaced), "ok"),
        (&Version::new(3, ruled_by(SUCCESSOR, &["freeze", "reassign"])).declared(), "ok"),
    ]);
}

#[test]
fn in_a_closed_class_the_authority_or_the_members_replace_its_keys() {
    let first = Version::new(1, ruled_by(AUTHORITY, &["reassign"]));
    let asset = first.asset(json!(null), &[to(2, 9)]);
    let closed = |number, key| {
        Version::new(
            number,
            merged(ruled_by(key, &["reassign"]), json!({"administrators": [], "issuers": []})),
        )
    };
    let closing = Motion::CloseClass { name: "a".to_owned() };
    let rescue = Motion::replace_authority("a", vec![public(9)], 1);
    let vote = |motion: &Motion, member| motion.vote(chain_4(), &key(MEMBER + member)).unwrap();
    let result = |motion: &Motion, version: Version| {
        motion.declaration(chain_4(), &version.0.to_string(), &key(MEMBER)).unwrap()
    };
    let reopened = Version(merged(closed(3, SUCCESSOR).0, json!({"issuers": [public(AUTHORITY)]})));
    let stronger =
        Version(merged(closed(3, SUCCESSOR).0, ruled_by(SUCCESSOR, &["reassign", "freeze"])));
    let take = |signer| act(signer, ("reassign", 2), (&asset, &asset, 0), &[to(3, 9)]);
    expect_upgraded(&[
        (&first.declared(), "ok"),
        (&asset, "ok"),
        (&vote(&closing, 0), "ok"),
        (&vote(&closing, 1), "ok"),
        (&vote(&closing, 2), "ok"),
        (&result(&closing, closed(2, AUTHORITY)), "ok"),
        (&declared_by(&[ISSUER], &closed(3, SUCCESSOR)), "AUTHORITY_SIGNER"),
        (&declared_by(&[ISSUER], &closed(3, AUTHORITY)), "AUTHORITY_SIGNER"),
        (&declared_by(&[AUTHORITY], &reopened), "CLASS_ADMINISTRATOR"),
        (&declared_by(&[AUTHORITY], &stronger), "CLASS_ADMINISTRATOR"),
        (&declared_by(&[AUTHORITY], &closed(3, SUCCESSOR)), "ok"),
        (&take(AUTHORITY), "AUTHORITY_SIGNER"),
        (&vote(&rescue, 0), "ok"),
        (&vote(&rescue, 1), "ok"),
        (&result(&rescue, closed(4, 9)), "POLICY_QUORUM"),
        (&vote(&rescue, 2), "ok"),
        (&result(&rescue, closed(4, MEMBER)), "CLASS_MISMATCH"),
        (&result(&rescue, closed(4, 9)), "ok"),
        (&take(SUCCESSOR), "AUTHORITY_SIGNER"),
        (&take(9), "ok"),
        (&declared_by(&[9], &closed(5, SUCCESSOR)), "ok"),
        (&result(&rescue, closed(6, 9)), "CLASS_VERSION"),
    ]);
}

#[test]
fn a_frozen_key_no_longer_acts_for_its_class() {
    let rules =
        merged(authority(&["freeze"]), json!({"reissuable": true, "erasure": {"by": ["issuer"]}}));
    let class = Version::new(1, rules.clone());
    let asset = class.asset(json!({"n": 1}), &[to(2, 1)]);
    let issue = signed(
        class.draft(json!(null), json!({"issue": id(&asset)}), &[to(3, 1_000_000)]),
        &[ISSUER],
    );
    let erasure = json!({"ground": "issuer", "targets": [{"transaction": id(&asset)}]});
    let erasure = state(ISSUER, erasure, json!({"declares": "erasure"}));
    let next = Version::new(2, merged(rules, json!({"issuers": [public(3)]})));
    let frozen = freeze(AUTHORITY, &json!({"key": public(ISSUER)}), 1);
    let before = [(&class.declared(), "ok"), (&asset, "ok"), (&frozen, "ok")];
    let acts = [&issue, &class.asset(json!({"n": 2}), &[to(3, 1)]), &erasure, &next.declared()];
    expect_each(&[&before[..], &acts.map(|it| (it, "ok"))].concat());
    let with_authority = declared_by(&[ISSUER, AUTHORITY], &next);
    expect_upgraded(
        &[&before[..], &acts.map(|it| (it, "FROZEN")), &[(&with_authority, "ok")]].concat(),
    );
}

fn guarded() -> Version {
    let rules = json!({"custody": true, "erasure": {"by": ["issuer"]}});
    Version::new(1, merged(authority(&["freeze", "withdraw"]), rules))
}

/// The terms of a handover to the key `20 + number`.
fn handover(asset: &[u8], number: u8, owned_in: Option<&[u8]>) -> Value {
    let owned = owned_in.map_or(json!({}), |it| json!({"owned_in": id(it)}));
    let custody = merged(json!({"number": number, "custodian": public(20 + number)}), owned);
    json!({"about": {"asset": id(asset)}, "custody": custody})
}

#[test]
fn whoever_can_sell_hands_over_unless_a_key_is_frozen() {
    let subconditions = [2, 3, 4].map(|it| Condition::Ed25519(public(it))).into();
    let owners =
        Share { amount: 1, condition: Condition::Threshold { threshold: 2, subconditions } };
    let stone = guarded().asset(json!(null), &[owners]);
    let hand = |signers: &[u8], number| {
        together(signers, &json!(null), handover(&stone, number, Some(&stone)))
    };
    let frozen = |key| freeze(AUTHORITY, &json!({"key": public(key)}), 1);
    let before = [(&guarded().declared(), "ok"), (&stone, "ok")];
    expect_each(&[&before[..], &[(&hand(&[2, 4], 1), "CUSTODY_SIGNER")]].concat());
    let story = [
        (&hand(&[2, 5], 1), "CUSTODY_SIGNER"),
        (&hand(&[2, 4], 1), "ok"),
        (&frozen(3), "ok"),
        (&hand(&[2, 4], 2), "FROZEN"),
        (&hand(&[21], 2), "ok"),
        (&frozen(22), "ok"),
        (&hand(&[22], 3), "FROZEN"),
    ];
    expect_upgraded(&[&before[..], &story].concat());
}

#[test]
fn a_handover_is_erased_by_the_rule_of_its_class_and_a_withdrawn_asset_has_none() {
    let stone = guarded().asset(json!(null), &[to(2, 1)]);
    let first = |version: u32| {
        let class = json!({"custody_class": {"name": "a", "version": version}});
        state(2, json!({"driver": "Ann"}), merged(handover(&stone, 1, Some(&stone)), class))
    };
    let second = state(21, json!({"driver": "Ben"}), handover(&stone, 2, None));
    let erasure = |signer, target: &[u8]| {
        let data = json!({"ground": "issuer", "targets": [{"transaction": id(target)}]});
        state(signer, data, json!({"declares": "erasure"}))
    };
    let sale = send(2, (&stone, &stone, 0), json!({}), &[to(3, 1)]);
    let withdrawal = act(AUTHORITY, ("withdraw", 3), (&stone, &sale, 0), &[to(3, 1)]);
    let third = |owned_in| state(22, json!(null), handover(&stone, 3, owned_in));
    expect_upgraded(&[
        (&guarded().declared(), "ok"),
        (&stone, "ok"),
        (&first(2), "CLASS_MISMATCH"),
        (&first(1), "ok"),
        (&erasure(2, &first(1)), "ERASURE_SIGNER"),
        (&erasure(ISSUER, &first(1)), "ok"),
        (&sale, "ok"),
        (&second, "ok"),
        (&erasure(ISSUER, &second), "ERASURE_GROUND"),
        (&withdrawal, "ok"),
        (&third(None), "OUTPUT_RETIRED"),
        (&third(Some(&sale)), "OUTPUT_RETIRED"),
        (&third(Some(&withdrawal)), "OUTPUT_RETIRED"),
    ]);
}

#[test]
fn after_many_transfers_the_custodian_names_the_last_one() {
    let stone = guarded().asset(json!(null), &[to(2, 1)]);
    let mut ledger = expect_upgraded(&[
        (&guarded().declared(), "ok"),
        (&stone, "ok"),
        (&state(2, json!(null), handover(&stone, 1, Some(&stone))), "ok"),
    ]);
    let mut last = stone.clone();
    for _ in 0..17 {
        last = send(2, (&stone, &last, 0), json!({}), &[to(2, 1)]);
        expect(&mut ledger, &[(&last, "ok")]);
    }
    let hand = |owned_in| state(21, json!(null), handover(&stone, 2, owned_in));
    expect(&mut ledger, &[(&hand(None), "CUSTODY_SIGNER"), (&hand(Some(&last)), "ok")]);
}

fn erasure_by_owner(owner: u8, target: &[u8]) -> Vec<u8> {
    let outputs = json!([{"transaction_id": id(target), "output_index": 0}]);
    let targets = json!([{"transaction": id(target), "outputs": outputs}]);
    state(owner, json!({"ground": "owner", "targets": targets}), json!({"declares": "erasure"}))
}

#[test]
fn a_frozen_custodian_erases_no_handover_as_its_owner() {
    let rules = json!({"custody": true, "erasure": {"by": ["owner"]}});
    let class = Version::new(1, merged(authority(&["freeze"]), rules));
    let stone = class.asset(json!(null), &[to(2, 1)]);
    let named = json!({"custody_class": {"name": "a", "version": 1}});
    let second = state(21, json!({"driver": "Ben"}), merged(handover(&stone, 2, None), named));
    let erasure = erasure_by_owner(21, &second);
    let custodian = json!({"key": public(21)});
    expect_upgraded(&[
        (&class.declared(), "ok"),
        (&stone, "ok"),
        (&state(2, json!(null), handover(&stone, 1, Some(&stone))), "ok"),
        (&second, "ok"),
        (&freeze(AUTHORITY, &custodian, 1), "ok"),
        (&erasure, "FROZEN"),
        (&freeze(AUTHORITY, &custodian, 2), "ok"),
        (&erasure, "ok"),
    ]);
}

#[test]
fn the_receiver_and_the_authority_pay_a_payment_back_once_and_nobody_else_can_stop_them() {
    let class = Version::new(1, authority(&["reassign"]));
    let shares = [to(2, 5), to(3, 5), to(3, 5), to(3, 5), to(3, 5), to(4, 5)];
    let points = class.asset(json!(null), &shares);
    let payment = send(2, (&points, &points, 0), json!({}), &[to(3, 5)]);
    let term = json!({"reverses": id(&payment)});
    let back =
        |signer, at, outputs: &[Share]| send(signer, (&points, &points, at), term.clone(), outputs);
    let taken =
        merged(term.clone(), json!({"authority": {"act": "reassign", "from": [public(3)]}}));
    let taken = merged(terms(taken), json!({"reason": "reversal"}));
    let taken = signed(pay(AUTHORITY, (&points, &payment, 0), taken, &[to(2, 5)]), &[AUTHORITY]);
    let retired = merged(term.clone(), json!({"retire": 0}));
    let before = [
        (&class.declared(), "ok"),
        (&points, "ok"),
        (&payment, "ok"),
        (&send(3, (&points, &points, 1), retired, &[to(2, 5)]), "FIELD_VALUE"),
        (&back(4, 5, &[to(2, 5)]), "ok"),
        (&back(3, 1, &[to(2, 1), to(3, 4)]), "ok"),
        (&back(3, 2, &[to(4, 5)]), "ok"),
    ];
    let own = back(3, 3, &[to(2, 5)]);
    let again = back(3, 4, &[to(2, 5)]);
    for (first, second) in [(&own, &taken), (&taken, &own)] {
        let story = [(first, "ok"), (second, "REVERSAL_DONE"), (&again, "REVERSAL_DONE")];
        expect_upgraded(&[&before[..], &story].concat());
    }
}

#[test]
fn a_frozen_key_still_erases_its_asset_from_before_the_authority() {
    let erasable = json!({"erasure": {"by": ["owner"]}});
    let first = Version::new(1, erasable.clone());
    let stone = first.asset(json!({"n": 1}), &[to(2, 1)]);
    expect_upgraded(&[
        (&first.declared(), "ok"),
        (&stone, "ok"),
        (&Version::new(2, merged(erasable, authority(&["freeze"]))).declared(), "ok"),
        (&freeze(AUTHORITY, &json!({"key": public(2)}), 1), "ok"),
        (&erasure_by_owner(2, &stone), "ok"),
    ]);
}
