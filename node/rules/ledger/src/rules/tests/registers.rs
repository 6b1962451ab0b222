//! The authority of a class, expiry, conserved fields and custody. `node/tests/sim/registers.rs` mixes them at random.

use super::*;
use crate::{
    class::Class,
    erasure::{Mark, erased_form},
    federation::Federation,
    ids::Height,
    limits::ERASED_EXCESS_MAX,
    protocol::Protocol,
    transaction::parse_stored,
};

pub(super) const ISSUER: u8 = 1;
pub(super) const AUTHORITY: u8 = 7;

pub(super) fn merged(mut base: Value, more: Value) -> Value {
    base.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    base
}

/// The chain of these tests. It begins with protocol 4.
pub(super) fn chain_4() -> ChainId {
    founders_of(4, &[1; 4]).0.chain()
}

/// That chain after its upgrade to protocol 5.
pub(super) fn upgraded() -> Ledger {
    let genesis = founders_of(4, &[1; 4]).0;
    let record = Federation::founded(&genesis).upgraded_to(Protocol::V5);
    Ledger::of(Electorate::new(genesis.set(), Some(record.into())))
}

/// Metadata with these terms, for that chain.
pub(super) fn terms(more: Value) -> Value {
    json!({"$cairn": merged(json!({"chain": chain_4()}), more)})
}

pub(super) fn make(signer: u8, data: Value, metadata: Value, outputs: &[Share]) -> Prepared {
    build::prepare_create(&data.to_string(), &metadata.to_string(), outputs, &[public(signer)])
        .unwrap()
}

/// A version of the class `a`.
pub(super) struct Version(pub(super) Value);

impl Version {
    pub(super) fn new(version: u32, more: Value) -> Self {
        let keys = [public(ISSUER)];
        Self(merged(
            json!({"name": "a", "version": version, "administrators": keys, "issuers": keys}),
            more,
        ))
    }

    pub(super) fn declared(&self) -> Vec<u8> {
        signed(
            make(ISSUER, self.0.clone(), terms(json!({"declares": "class"})), &[to(ISSUER, 1)]),
            &[ISSUER],
        )
    }

    /// The terms `class` and `register` of its assets.
    pub(super) fn terms(&self) -> Value {
        let (class, rules) =
            Class::parse_by(self.0.to_string().as_bytes(), Protocol::NEWEST).unwrap();
        let register = rules.repeated().map_or(json!({}), |it| json!({"register": it}));
        merged(json!({"class": class.reference()}), register)
    }

    pub(super) fn draft(&self, data: Value, more: Value, outputs: &[Share]) -> Prepared {
        make(ISSUER, data, terms(merged(self.terms(), more)), outputs)
    }

    pub(super) fn asset(&self, data: Value, outputs: &[Share]) -> Vec<u8> {
        signed(self.draft(data, json!({}), outputs), &[ISSUER])
    }
}

pub(super) fn authority(may: &[&str]) -> Value {
    json!({"authority": {"keys": [public(AUTHORITY)], "may": may}})
}

/// `signer` spends an output, whoever owns it.
pub(super) fn pay(
    signer: u8,
    (asset, maker, index): (&[u8], &[u8], u32),
    metadata: Value,
    outputs: &[Share],
) -> Prepared {
    build::prepare(id(asset), &metadata.to_string(), &[spend(signer, maker, index)], outputs)
        .unwrap()
}

pub(super) fn send(
    signer: u8,
    input: (&[u8], &[u8], u32),
    more: Value,
    outputs: &[Share],
) -> Vec<u8> {
    signed(pay(signer, input, terms(more), outputs), &[signer])
}

pub(super) fn act(
    signer: u8,
    (name, owner): (&str, u8),
    input: (&[u8], &[u8], u32),
    outputs: &[Share],
) -> Vec<u8> {
    let retire = if name == "withdraw" { json!({"retire": 0}) } else { json!({}) };
    let own = terms(merged(json!({"authority": {"act": name, "from": [public(owner)]}}), retire));
    signed(pay(signer, input, merged(own, json!({"reason": "lost key"})), outputs), &[signer])
}

pub(super) fn state(signer: u8, data: Value, more: Value) -> Vec<u8> {
    signed(make(signer, data, terms(more), &[to(signer, 1)]), &[signer])
}

pub(super) fn freeze(signer: u8, about: &Value, number: u32) -> Vec<u8> {
    let freeze = json!({"class": "a", "number": number, "frozen": number % 2 == 1});
    state(signer, json!({"reason": "stolen"}), json!({"about": about, "freeze": freeze}))
}

pub(super) fn group_of(members: &[Prepared], signers: &[u8]) -> Vec<Vec<u8>> {
    group::bind(members).into_iter().map(|it| signed(it, signers)).collect()
}

/// Executes it in one block and in a block for each step, and checks that each erased form leaves the same entries.
#[track_caller]
pub(super) fn expect_steps(steps: &[&[(&Vec<u8>, &str)]]) -> Ledger {
    expect_steps_on(|| ledger(4), steps)
}

/// The same with a block for each transaction, after an upgrade to protocol 5.
#[track_caller]
pub(super) fn expect_upgraded(story: &[(&Vec<u8>, &str)]) -> Ledger {
    expect_steps_on(upgraded, &Vec::from_iter(story.chunks(1)))
}

#[track_caller]
pub(super) fn expect_steps_on(new: fn() -> Ledger, steps: &[&[(&Vec<u8>, &str)]]) -> Ledger {
    expect(&mut new(), &steps.concat());
    let mut ledger = new();
    steps.iter().for_each(|step| expect(&mut ledger, step));
    let mark =
        Mark { erasure: TransactionId([7; 32]), height: Height(u64::MAX), time_ms: u64::MAX };
    for (bytes, _) in steps.concat().into_iter().filter(|(_, code)| *code == "ok") {
        let Ok(erased) = erased_form(bytes, &Outcome::Committed, mark) else { continue };
        assert!(erased.len() <= bytes.len() + ERASED_EXCESS_MAX);
        let [whole, erased] = [bytes.as_slice().into(), erased].map(|it| parse_stored(it).unwrap());
        assert_eq!((whole.entries(), whole.kept_hash()), (erased.entries(), erased.kept_hash()));
    }
    ledger
}

#[track_caller]
pub(super) fn expect_each(story: &[(&Vec<u8>, &str)]) -> Ledger {
    expect_steps(&Vec::from_iter(story.chunks(1)))
}

#[test]
fn a_freeze_stops_owners_and_issuers_until_the_authority_ends_it() {
    let class = Version::new(1, merged(authority(&["freeze"]), json!({"reissuable": true})));
    let stone = class.asset(json!({"n": 1}), &[to(2, 1)]);
    let other = class.asset(json!({"n": 2}), &[to(3, 1)]);
    let asset = json!({"asset": id(&stone)});
    let key = json!({"key": public(3)});
    let sale = send(2, (&stone, &stone, 0), json!({}), &[to(3, 1)]);
    let issue = |owner| {
        signed(class.draft(json!(null), json!({"issue": id(&other)}), &[to(owner, 5)]), &[ISSUER])
    };
    expect_each(&[
        (&class.declared(), "ok"),
        (&freeze(AUTHORITY, &asset, 1), "AUTHORITY_POWER"),
        (&stone, "ok"),
        (&other, "ok"),
        (&freeze(ISSUER, &asset, 1), "AUTHORITY_SIGNER"),
        (&freeze(AUTHORITY, &asset, 2), "NUMBER_TAKEN"),
        (&freeze(AUTHORITY, &asset, 1), "ok"),
        (&sale, "FROZEN"),
        (&send(2, (&stone, &stone, 0), json!({"retire": 0}), &[to(2, 1)]), "FROZEN"),
        (&act(AUTHORITY, ("reassign", 2), (&stone, &stone, 0), &[to(3, 1)]), "AUTHORITY_POWER"),
        (
            &give(AUTHORITY, &freeze(AUTHORITY, &asset, 1), &metadata(json!({"retire": 0}))),
            "NOT_TRANSFERABLE",
        ),
        (&freeze(AUTHORITY, &asset, 2), "ok"),
        (&freeze(AUTHORITY, &key, 1), "ok"),
        (&sale, "ok"),
        (&send(3, (&stone, &sale, 0), json!({}), &[to(2, 1)]), "FROZEN"),
        (&class.asset(json!({"n": 3}), &[to(3, 1)]), "FROZEN"),
        (&issue(3), "FROZEN"),
        (&issue(2), "ok"),
    ]);
}

#[test]
fn powers_are_fixed_when_an_asset_is_created_and_a_dropped_one_never_returns() {
    let all = authority(&["freeze", "reassign", "withdraw"]);
    let first = Version::new(1, json!({}));
    let second = Version::new(2, all.clone());
    let old = first.asset(json!(null), &[to(2, 9)]);
    let new = second.asset(json!(null), &[to(2, 9)]);
    let reassigned = act(AUTHORITY, ("reassign", 2), (&new, &new, 0), &[to(3, 9)]);
    let withdraw =
        |rest| act(AUTHORITY, ("withdraw", 3), (&new, &reassigned, 0), &[to(3, 4), to(rest, 5)]);
    let dropped = json!({"authority": {"keys": [public(AUTHORITY)], "may": ["withdraw"], "dropped": ["freeze", "reassign"]}});
    expect_each(&[
        (&first.declared(), "ok"),
        (&old, "ok"),
        (&second.declared(), "ok"),
        (&new, "ok"),
        (&freeze(AUTHORITY, &json!({"asset": id(&old)}), 1), "AUTHORITY_POWER"),
        (&act(AUTHORITY, ("reassign", 2), (&old, &old, 0), &[to(3, 9)]), "AUTHORITY_POWER"),
        (&freeze(AUTHORITY, &json!({"key": public(2)}), 1), "ok"),
        (&send(2, (&old, &old, 0), json!({}), &[to(4, 9)]), "ok"),
        (&send(AUTHORITY, (&new, &new, 0), json!({}), &[to(3, 9)]), "SIG_INVALID"),
        (&act(3, ("reassign", 2), (&new, &new, 0), &[to(3, 9)]), "AUTHORITY_SIGNER"),
        (&act(AUTHORITY, ("reassign", 4), (&new, &new, 0), &[to(3, 9)]), "AUTHORITY_POWER"),
        (&reassigned, "ok"),
        (&freeze(AUTHORITY, &json!({"key": public(3)}), 1), "ok"),
        (&withdraw(AUTHORITY), "AUTHORITY_POWER"),
        (&withdraw(3), "ok"),
        (&Version::new(3, json!({})).declared(), "CLASS_MISMATCH"),
        (&Version::new(3, dropped).declared(), "ok"),
        (&Version::new(4, all).declared(), "CLASS_MISMATCH"),
        (&send(3, (&new, &withdraw(3), 1), json!({}), &[to(4, 5)]), "ok"),
    ]);
}

#[test]
fn expired_shares_are_only_retired_and_an_escrow_is_still_refunded() {
    let class =
        Version::new(1, merged(authority(&["freeze"]), json!({"expires_field": "valid.until"})));
    let asset = class.asset(json!({"valid": {"until": "1970-01-01"}}), &[to(2, 9), to(2, 5)]);
    let both = Share { amount: 5, condition: Condition::all_of(&[public(3), public(2)]) };
    let escrow = json!({"escrow": [{"output": 0, "receiver": public(3), "until": 86_400_001}]});
    let held = send(2, (&asset, &asset, 1), escrow, &[both]);
    let unrepeated = signed(
        make(ISSUER, json!(null), terms(json!({"class": class.terms()["class"]})), &[to(2, 1)]),
        &[ISSUER],
    );
    let mut ledger = expect_each(&[
        (&class.declared(), "ok"),
        (&class.asset(json!({"valid": {"until": "31.12.2027"}}), &[to(2, 1)]), "CLASS_SCHEMA"),
        (&unrepeated, "CLASS_MISMATCH"),
        (&asset, "ok"),
        (&held, "ok"),
    ]);
    ledger.time_ms = 86_400_000;
    expect(
        &mut ledger,
        &[
            (&send(2, (&asset, &asset, 0), json!({}), &[to(3, 9)]), "ASSET_EXPIRED"),
            (
                &send(2, (&asset, &asset, 0), json!({"retire": 0}), &[to(2, 1), to(3, 8)]),
                "ASSET_EXPIRED",
            ),
            (&send(2, (&asset, &asset, 0), json!({"retire": 0}), &[to(2, 1), to(2, 8)]), "ok"),
            (&send(3, (&asset, &held, 0), json!({}), &[to(3, 5)]), "ASSET_EXPIRED"),
            (&freeze(AUTHORITY, &json!({"asset": id(&asset)}), 1), "ok"),
        ],
    );
    ledger.time_ms += 1;
    let refund = |owner| send(2, (&asset, &held, 0), json!({}), &[to(owner, 5)]);
    expect(&mut ledger, &[(&refund(4), "FROZEN"), (&refund(2), "ok")]);
}

#[test]
fn the_authority_takes_all_of_an_escrow_and_a_frozen_owner_erases_nothing() {
    let class = Version::new(
        1,
        merged(authority(&["freeze", "withdraw"]), json!({"erasure": {"by": ["owner"]}})),
    );
    let asset = class.asset(json!({"n": 1}), &[to(2, 5)]);
    let both = |amount| Share { amount, condition: Condition::all_of(&[public(3), public(2)]) };
    let held = send(
        2,
        (&asset, &asset, 0),
        json!({"escrow": [{"output": 0, "receiver": public(3), "until": 9}]}),
        &[both(5)],
    );
    let withdraw = |outputs: &[Share]| {
        let own = terms(
            json!({"authority": {"act": "withdraw", "from": [public(2), public(3)]}, "retire": 0}),
        );
        signed(
            pay(AUTHORITY, (&asset, &held, 0), merged(own, json!({"reason": "wrong"})), outputs),
            &[AUTHORITY],
        )
    };
    let target = json!({"transaction": id(&asset), "outputs": [{"transaction_id": id(&asset), "output_index": 0}]});
    let erasure =
        state(2, json!({"ground": "owner", "targets": [target]}), json!({"declares": "erasure"}));
    let about = json!({"asset": id(&asset)});
    expect_each(&[
        (&class.declared(), "ok"),
        (&asset, "ok"),
        (&freeze(AUTHORITY, &about, 1), "ok"),
        (&erasure, "FROZEN"),
        (&freeze(AUTHORITY, &about, 2), "ok"),
        (&erasure, "ok"),
        (&held, "ok"),
        (&withdraw(&[both(1), both(4)]), "AUTHORITY_POWER"),
        (&withdraw(&[both(5)]), "ok"),
    ]);
}

#[test]
fn a_split_does_not_raise_a_conserved_field() {
    let class = Version::new(1, json!({"conserved_field": "carat"}));
    let small = class.asset(json!({"carat": 0.3}), &[to(2, 1)]);
    let large = class.asset(json!({"carat": 9}), &[to(2, 1)]);
    let retire =
        |it: &[u8]| pay(2, (it, it, 0), terms(json!({"until": 9, "retire": 0})), &[to(2, 1)]);
    let part = |carat: Value, parents: &[&[u8]]| {
        let parents = Vec::from_iter(parents.iter().map(|it| id(it)));
        class.draft(json!({"carat": carat}), json!({"until": 9, "parents": parents}), &[to(2, 1)])
    };
    let plain = make(
        ISSUER,
        json!({"carat": 5}),
        terms(json!({"until": 9, "parents": [id(&small)]})),
        &[to(2, 1)],
    );
    let splits = [
        vec![
            retire(&small),
            part(json!(0.1), &[&small]),
            part(json!("0.200000000000000001"), &[&small]),
        ],
        vec![retire(&small), retire(&large), part(json!(5), &[&small]), part(json!(1), &[&large])],
        vec![
            retire(&small),
            retire(&large),
            part(json!(9), &[&large]),
            part(json!(9), &[&small, &large]),
        ],
        vec![retire(&small), plain],
        vec![retire(&small), part(json!(0.1), &[&small]), part(json!("0.2"), &[&small])],
    ];
    let splits = splits.map(|it| group_of(&it, &[ISSUER, 2]));
    const OTHER: &str = "GROUP_REFUSED";
    const GAIN: &str = "CLASS_CONSERVED";
    let codes: [&[&str]; 5] = [
        &[OTHER, GAIN, GAIN],
        &[OTHER, OTHER, GAIN, OTHER],
        &[OTHER, OTHER, GAIN, GAIN],
        &[OTHER, GAIN],
        &["ok"; 3],
    ];
    let declared = class.declared();
    let two = class.asset(json!({"carat": 1}), &[to(2, 2)]);
    let mut steps =
        vec![vec![(&declared, "ok"), (&two, "CLASS_SHARES"), (&small, "ok"), (&large, "ok")]];
    steps.extend(
        splits
            .iter()
            .zip(codes)
            .map(|(all, codes)| all.iter().zip(codes.iter().copied()).collect()),
    );
    expect_steps(&Vec::from_iter(steps.iter().map(Vec::as_slice)));
}

#[test]
fn the_owner_or_the_custodian_names_the_next_custodian_who_cannot_sell() {
    let class = Version::new(1, json!({"custody": true}));
    let stone = class.asset(json!(null), &[to(2, 1)]);
    let hand = |signer, number: u32, next, owned_in: Option<&[u8]>| {
        let owned = owned_in.map_or(json!({}), |it| json!({"owned_in": id(it)}));
        let custody = merged(json!({"number": number, "custodian": public(next)}), owned);
        state(signer, json!(null), json!({"about": {"asset": id(&stone)}, "custody": custody}))
    };
    let sale = send(2, (&stone, &stone, 0), json!({}), &[to(3, 1)]);
    expect_each(&[
        (&class.declared(), "ok"),
        (&stone, "ok"),
        (&hand(5, 1, 5, None), "CUSTODY_SIGNER"),
        (&hand(5, 1, 5, Some(&stone)), "CUSTODY_SIGNER"),
        (&hand(2, 1, 5, Some(&stone)), "ok"),
        (&send(5, (&stone, &stone, 0), json!({}), &[to(5, 1)]), "SIG_INVALID"),
        (&hand(5, 1, 6, None), "NUMBER_TAKEN"),
        (&hand(5, 2, 6, None), "ok"),
        (&hand(5, 3, 5, None), "CUSTODY_SIGNER"),
        (&sale, "ok"),
        (&hand(2, 3, 2, Some(&stone)), "CUSTODY_SIGNER"),
        (&hand(3, 3, 3, Some(&sale)), "ok"),
    ]);
}

/// Blocks record refusals, and released programs execute them again.
#[test]
fn protocol_3_refuses_all_of_it_as_it_was_released() {
    let first = |more| declare(&[ISSUER], Version::new(1, more).0);
    let about = json!({"chain": chain(), "about": {"key": public(1)}, "freeze": 7});
    let nested = json!({"class": {"name": "a", "version": 1, "unique": ["a.b"]}});
    let story = [
        (&first(json!({"decimals": 2})), "FIELD_UNKNOWN"),
        (&first(json!({"decimals": 19})), "FIELD_UNKNOWN"),
        (&first(json!({"data_schema": {"pattern": "a"}})), "FIELD_UNKNOWN"),
        (&first(json!({"data_schema": {"$ref": "#"}})), "KEY_NAME"),
        (&first(json!({"data_schema": {"enum": [1, 1]}})), "FIELD_VALUE"),
        (&first(json!({"data_schema": {"items": [true]}})), "FIELD_TYPE"),
        (&first(json!({"description": "a".repeat(8192)})), "FIELD_VALUE"),
        (&create(&[1], json!(null), about), "FIELD_UNKNOWN"),
        (&create(&[1], json!({"a": {"b": 1}}), nested), "FIELD_VALUE"),
    ];
    expect(&mut ledger(3), &story);
    let member = |more| {
        let terms = merged(json!({"chain": chain(), "until": 9}), more);
        make(1, json!(null), json!({"$cairn": terms}), &[to(1, 1)])
    };
    let later = json!({"class": {"name": "a", "version": 1}, "register": {"compare": "exact"}});
    let pair = group_of(&[member(json!({})), member(later)], &[1]);
    expect(&mut ledger(3), &[(&pair[0], "GROUP_INCOMPLETE"), (&pair[1], "FIELD_UNKNOWN")]);
    let large = json!({"description": "a".repeat(30_000), "data_schema": {"$defs": {"a.b": false}, "properties": {"n": {"$ref": "#/$defs/a.b"}}}});
    let class = Version::new(1, large);
    expect_each(&[
        (&class.declared(), "ok"),
        (&class.asset(json!({"n": 1}), &[to(2, 1)]), "CLASS_SCHEMA"),
        (&class.asset(json!({"m": 1}), &[to(2, 1)]), "ok"),
        (&Version::new(2, json!({"decimals": 2})).declared(), "CLASS_MISMATCH"),
    ]);
}
