//! The replacement of a key. `node/tests/sim/signers.rs` mixes it with allowances and shards at random.

use super::{
    registers::{
        AUTHORITY, Version, authority, chain_4, expect_steps_on, freeze, make, pay, terms,
    },
    *,
};
use crate::{
    execution::reads_of,
    federation::Federation,
    json::Strictness,
    link::{Notice, to_text},
    protocol::Protocol,
    signature::SigningKey,
    signers::{Replacement, successor_key},
    transaction::{assert_scanner_agrees, parse},
};

/// The keys 1 to 4 are consensus keys, and those from 129 on member keys.
pub(super) const OLD: u8 = 10;
pub(super) const NEW: u8 = 11;
const NEWER: u8 = 12;
const OTHER: u8 = 13;
const MEMBER: u8 = 129;

/// The chain of [`chain_4`] after its upgrades.
fn upgraded_to(protocol: Protocol) -> Ledger {
    let genesis = founders_of(4, &[1; 4]).0;
    let record = Federation::founded(&genesis).upgraded_to(protocol);
    Ledger::of(Electorate::new(genesis.set(), Some(record.into())))
}

/// Executes a story in one block, and in a block for each transaction.
#[track_caller]
pub(super) fn expect_7(story: &[(&Vec<u8>, &str)]) -> Ledger {
    story.iter().for_each(|(bytes, _)| assert_scanner_agrees(bytes));
    expect_steps_on(|| upgraded_to(Protocol::V7), &Vec::from_iter(story.chunks(1)))
}

/// The key `signer`, which signs for `address`.
fn key_for(address: u8, signer: u8) -> SigningKey {
    key(signer).signing_for(public(address))
}

/// The transaction, signed for each address by the key beside it. It travels as text between them.
pub(super) fn signed_for(mut prepared: Prepared, keys: &[(u8, u8)]) -> Vec<u8> {
    for (address, signer) in keys {
        prepared.sign(&[&key_for(*address, *signer).with_entropy([1; 32])]);
        prepared = Prepared::read(&prepared.to_json()).unwrap();
    }
    prepared.signed().unwrap()
}

fn statement_of(addresses: &[u8], more: Value) -> Prepared {
    let keys = Vec::from_iter(addresses.iter().copied().map(public));
    let own = [Share { amount: 1, condition: Condition::all_of(&keys) }];
    build::prepare_create("null", &terms(more).to_string(), &own, &keys).unwrap()
}

fn replacing(old: u8, new: u8) -> Value {
    json!(Replacement::new(public(old), public(new)).terms(chain_4()))
}

pub(super) fn replace(old: u8, new: u8) -> Vec<u8> {
    signed(statement_of(&[old, new], replacing(old, new)), &[old, new])
}

/// A plain asset with an output of 10 for each owner.
pub(super) fn coins(owners: &[u8]) -> Vec<u8> {
    let outputs = Vec::from_iter(owners.iter().map(|owner| to(*owner, 10)));
    signed(make(9, json!(null), json!(null), &outputs), &[9])
}

/// A transfer without terms of an output of such an asset.
fn give_for((address, signer): (u8, u8), asset: &[u8], index: u32) -> Vec<u8> {
    let spends = [spend(address, asset, index)];
    build::transfer(id(asset), "null", &spends, &[to(9, 10)], &[&key_for(address, signer)]).unwrap()
}

#[test]
fn only_the_last_successor_signs_for_an_address() {
    let asset = coins(&[OLD, OLD, OLD, NEW]);
    let give = |keys, index| give_for(keys, &asset, index);
    expect_7(&[
        (&asset, "ok"),
        (&give((OLD, NEW), 0), "KEY_NOT_SUCCESSOR"),
        (&give((OLD, OLD), 0), "ok"),
        (&replace(OLD, NEW), "ok"),
        (&give((OLD, OLD), 1), "KEY_REPLACED"),
        (&create(&[OLD], json!(null), json!(null)), "KEY_REPLACED"),
        (&give((OLD, OTHER), 1), "KEY_NOT_SUCCESSOR"),
        (&give((NEW, OLD), 3), "KEY_REPLACED"),
        (&give((OLD, NEW), 1), "ok"),
        (&replace(OLD, OTHER), "KEY_REPLACED"),
        (&replace(NEW, OLD), "KEY_REPLACED"),
        (&replace(NEW, NEWER), "ok"),
        (&give((OLD, NEW), 2), "KEY_REPLACED"),
        (&give((OLD, NEWER), 2), "ok"),
        (&give((NEW, NEWER), 3), "ok"),
    ]);
}

#[test]
fn both_keys_sign_a_replacement_for_themselves_and_none_takes_it_back() {
    let by = |addresses: &[u8]| signed(statement_of(addresses, replacing(OLD, NEW)), addresses);
    let by_proxy =
        signed_for(statement_of(&[OLD, NEW], replacing(OLD, NEW)), &[(OLD, OLD), (NEW, OTHER)]);
    let replacement = replace(OLD, NEW);
    let owners = vec![public(OLD), public(NEW)];
    let output = OutputReference { transaction: id(&replacement), index: 0 };
    let spends = [Spend { output, condition: Condition::all_of(&owners), owners }];
    let retire = metadata(json!({"retire": 0}));
    let revocation = build::prepare(id(&replacement), &retire, &spends, &[to(NEW, 1)]).unwrap();
    expect_7(&[
        (&by(&[OLD]), "FIELD_VALUE"),
        (&by(&[NEW]), "FIELD_VALUE"),
        (&by(&[OLD, OTHER]), "FIELD_VALUE"),
        (&by_proxy, "FIELD_VALUE"),
        (&replace(MEMBER, NEW), "KEY_OF_VALIDATOR"),
        (&replace(1, NEW), "KEY_OF_VALIDATOR"),
        (&replacement, "ok"),
        (&signed_for(revocation, &[(OLD, NEW), (NEW, NEW)]), "NOT_TRANSFERABLE"),
    ]);
}

#[test]
fn rights_freezes_and_idempotency_keys_stay_with_the_address() {
    let mut class = Version::new(1, authority(&["freeze"]));
    class.0["issuers"] = json!([public(OLD)]);
    let issue = |signer, number: u8| {
        let mut own = class.terms();
        own["idempotency"] = json!({"payer": public(OLD), "key": "ab".repeat(32)});
        signed_for(make(OLD, json!({"n": number}), terms(own), &[to(OTHER, 1)]), &[(OLD, signer)])
    };
    let stone = issue(NEW, 1);
    let sale = pay(OTHER, (&stone, &stone, 0), json!(null), &[to(9, 1)]);
    let about = json!({"key": public(OTHER)});
    let thaw = json!({"about": about, "freeze": {"class": "a", "number": 2, "frozen": false}});
    let thaw = make(AUTHORITY, json!({"reason": "x"}), terms(thaw), &[to(AUTHORITY, 1)]);
    expect_7(&[
        (&class.declared(), "ok"),
        (&replace(OLD, NEW), "ok"),
        (&issue(OLD, 1), "KEY_REPLACED"),
        (&stone, "ok"),
        (&freeze(AUTHORITY, &about, 1), "ok"),
        (&replace(OTHER, 14), "ok"),
        (&signed_for(sale.clone(), &[(OTHER, 14)]), "FROZEN"),
        (&replace(AUTHORITY, 15), "ok"),
        (&signed(thaw.clone(), &[AUTHORITY]), "KEY_REPLACED"),
        (&signed_for(thaw, &[(AUTHORITY, 15)]), "ok"),
        (&signed_for(sale, &[(OTHER, 14)]), "ok"),
        (&replace(NEW, NEWER), "ok"),
        (&issue(NEWER, 1), "BODY_DUPLICATE"),
        (&issue(NEWER, 2), "IDEMPOTENCY_KEY_USED"),
    ]);
}

#[test]
fn a_signature_for_one_address_counts_for_no_other() {
    let joint = || statement_of(&[OLD, OTHER], json!({"about": {"key": public(9)}}));
    let mut half = joint();
    half.sign(&[&key_for(OLD, NEW)]);
    let mut text: Value = serde_json::from_slice(&half.to_json()).unwrap();
    let details = &mut text["inputs"][0]["fulfillment"]["subconditions"];
    for name in ["signature", "signer"] {
        details[1][name] = details[0][name].clone();
    }
    assert!(Prepared::read(text.to_string().as_bytes()).is_err());
    expect_7(&[
        (&replace(OLD, NEW), "ok"),
        (&replace(OTHER, NEW), "ok"),
        (&signed_for(joint(), &[(OLD, NEW), (OTHER, OTHER)]), "KEY_REPLACED"),
        (&signed_for(joint(), &[(OLD, NEW), (OTHER, NEW)]), "ok"),
    ]);
}

#[test]
fn a_key_that_is_elected_after_its_replacement_only_governs() {
    // The members of this chain are the keys 129 to 132, and the next test key becomes a fifth.
    let fifth = MEMBER + 4;
    let asset = coins(&[fifth]);
    let mut ledger = expect_7(&[(&asset, "ok"), (&replace(fifth, NEW), "ok")]);
    let genesis = founders_of(7, &[1; 5]).0;
    ledger.electorate = Electorate::of(&genesis);
    let declares = json!({"$cairn": {"chain": genesis.chain(), "declares": "policy_vote"}});
    let vote = make(fifth, json!({"number": 1, "classes_only": true}), declares, &[to(fifth, 1)]);
    expect(
        &mut ledger,
        &[
            (&signed_for(vote.clone(), &[(fifth, NEW)]), "KEY_OF_VALIDATOR"),
            (&signed(vote, &[fifth]), "ok"),
            (&give_for((fifth, fifth), &asset, 0), "KEY_REPLACED"),
        ],
    );
}

#[test]
fn a_ledger_states_only_true_replacements() {
    let notice = |new| {
        let encoded = Notice::Replaced(Replacement::new(public(OLD), public(new))).encode();
        let data = json!({"notices": to_text(&encoded)});
        signed(make(9, data, terms(json!({"declares": "notices"})), &[to(9, 1)]), &[9])
    };
    expect_7(&[
        (&notice(NEW), "NOTICE_FALSE"),
        (&replace(OLD, NEW), "ok"),
        (&notice(OTHER), "NOTICE_FALSE"),
        (&notice(NEW), "ok"),
    ]);
    expect(&mut upgraded_to(Protocol::V6), &[(&notice(NEW), "FIELD_VALUE")]);
}

#[test]
fn earlier_protocols_know_no_successor_and_read_nothing_for_one() {
    let asset = coins(&[OLD]);
    let by_successor = give_for((OLD, NEW), &asset, 0);
    for protocol in 1..=6 {
        let unknown = if protocol < 3 { "KEY_NAME" } else { "FIELD_UNKNOWN" };
        let story =
            [(&asset, "ok"), (&replace(OLD, NEW), unknown), (&by_successor, "FULFILLMENT_FORMAT")];
        expect(&mut ledger(protocol), &story);
    }
    let mut ledger = upgraded_to(Protocol::V6);
    let block = candidates(&[by_successor.into()], |_| None);
    assert_eq!(reads_of(&block, &ledger.electorate), Default::default());

    let member = |address| make(address, json!(null), terms(json!({"until": 9})), &[to(9, 1)]);
    let [first, second] = group::bind(&[member(9), member(OLD)]).try_into().unwrap();
    let [first, second] = [signed(first, &[9]), signed_for(second, &[(OLD, NEW)])];
    expect(&mut ledger, &[(&first, "GROUP_INCOMPLETE"), (&second, "FULFILLMENT_FORMAT")]);
}

#[test]
fn an_ordinary_transfer_reads_one_more_row_for_each_signer() {
    let asset = coins(&[OLD, OLD]);
    let spends = [0, 1].map(|index| spend(OLD, &asset, index));
    let transfer = build::transfer(id(&asset), "null", &spends, &[to(9, 20)], &[&key(OLD)]);
    let transfer = parse(transfer.unwrap().into(), Strictness::Strict).unwrap();
    let [before, mut now] = [Protocol::V6, Protocol::V7].map(|protocol| {
        let mut reads = crate::rules::Reads::default();
        crate::rules::reads(&transfer, &upgraded_to(protocol).electorate, &mut reads);
        reads.outputs
    });
    now.retain(|key| !before.contains(key));
    assert_eq!(now, [successor_key(&public(OLD))]);
}
