//! The rules on terms, through the execution of blocks.

mod allowances;
mod classes;
mod editors;
mod erased_blocks;
mod erasures;
mod exchange;
mod exempt;
mod lots;
mod motions;
mod protocol_6;
mod records;
mod refunds;
mod registers;
mod replacements;
mod signers;
mod work;

use std::sync::Arc;

use serde_json::{Value, json};

use crate::{
    condition::Condition,
    election::Electorate,
    execution::{
        Outcome, candidates,
        tests::{Ledger, key},
    },
    genesis::tests::founders_of,
    ids::{ChainId, OutputReference, PublicKey, TransactionId},
    transaction::{
        build::{self, Share, Spend},
        claimed_id, group,
        prepared::Prepared,
    },
};

fn ledger(protocol: u16) -> Ledger {
    Ledger::of(Electorate::of(&founders_of(protocol, &[1; 4]).0))
}

fn chain() -> ChainId {
    founders_of(3, &[1; 4]).0.chain()
}

fn public(number: u8) -> PublicKey {
    key(number).public()
}

fn to(owner: u8, amount: u64) -> Share {
    Share::to(public(owner), amount)
}

fn id(transaction: &[u8]) -> TransactionId {
    claimed_id(transaction).unwrap()
}

fn spend(owner: u8, maker: &[u8], index: u32) -> Spend {
    Spend::of(public(owner), OutputReference { transaction: id(maker), index })
}

fn metadata(mut terms: Value) -> String {
    if terms.get("class").is_some() {
        terms["chain"] = json!(chain());
    }
    if terms.is_null() { terms } else { json!({"$cairn": terms}) }.to_string()
}

fn signed(mut prepared: Prepared, signers: &[u8]) -> Vec<u8> {
    for signer in signers {
        prepared.sign(&[&key(*signer)]);
    }
    prepared.signed().unwrap()
}

/// A CREATE of one share for its signers.
fn create(signers: &[u8], data: Value, terms: Value) -> Vec<u8> {
    let keys: Vec<_> = signers.iter().copied().map(public).collect();
    let own = [Share { amount: 1, condition: Condition::all_of(&keys) }];
    signed(
        build::prepare_create(&data.to_string(), &metadata(terms), &own, &keys).unwrap(),
        signers,
    )
}

/// A TRANSFER of the share of such a CREATE to key 9.
fn give(owner: u8, asset: &[u8], metadata: &str) -> Vec<u8> {
    build::transfer(id(asset), metadata, &[spend(owner, asset, 0)], &[to(9, 1)], &[&key(owner)])
        .unwrap()
}

fn declare(signers: &[u8], class: Value) -> Vec<u8> {
    create(signers, class, json!({"chain": chain(), "declares": "class"}))
}

/// Executes a block, and compares the code of each outcome.
#[track_caller]
fn expect(ledger: &mut Ledger, block: &[(&Vec<u8>, &str)]) {
    let body: Vec<Arc<[u8]>> = block.iter().map(|(bytes, _)| bytes.as_slice().into()).collect();
    let outcomes = ledger.block(&candidates(&body, |_| None)).outcomes;
    for (at, (outcome, (_, expected))) in outcomes.iter().zip(block).enumerate() {
        let code = if let Outcome::Refused(why) = outcome { why.code() } else { "ok" };
        assert_eq!(code, *expected, "transaction {at}: {outcome:?}");
    }
}

/// The same on new chains: in one block, where entries come from the view, and in a block each, where they
/// come from the state.
#[track_caller]
fn expect_story(story: &[(&Vec<u8>, &str)]) {
    expect(&mut ledger(3), story);
    let mut ledger = ledger(3);
    for step in story.chunks(1) {
        expect(&mut ledger, step);
    }
}

#[test]
fn malformed_terms_are_refused_and_earlier_protocols_refuse_all() {
    let hash = chain();
    let class = json!({"name": "a", "version": 1});
    let file = |name| json!({"files": [{"name": name, "size": 3, "sha256": hash}]});
    let table = [
        (file("deed.pdf"), "ok"),
        (file("../deed.pdf"), "FIELD_VALUE"),
        (json!({"until": "tomorrow"}), "FIELD_VALUE"),
        (json!({"chain": "ab".repeat(32)}), "CHAIN_MISMATCH"),
        (json!({"retire": 0}), "FIELD_UNKNOWN"),
        (json!({"parents": [hash]}), "FIELD_MISSING"),
        (json!({"issue": hash}), "FIELD_MISSING"),
        (json!({"issue": hash, "class": class}), "FIELD_VALUE"),
        (json!({"class": {"name": "Diamond", "version": 1}}), "FIELD_VALUE"),
        (json!({"group": {"hash": hash, "index": 0, "size": 2}}), "FIELD_MISSING"),
        (json!({"group": {"hash": hash, "index": 0, "size": 17}}), "FIELD_VALUE"),
        (json!({"escrow": [{"output": 0, "receiver": public(1), "until": 5}]}), "FIELD_VALUE"),
        (json!({"about": {"asset": hash, "key": public(1)}}), "FIELD_VALUE"),
        (json!({"declares": "class", "chain": hash, "class": class}), "FIELD_VALUE"),
    ];
    for (terms, code) in table {
        let transaction = create(&[1], json!({"a": 1}), terms);
        for (protocol, code) in [(1, "KEY_NAME"), (2, "KEY_NAME"), (3, code)] {
            expect(&mut ledger(protocol), &[(&transaction, code)]);
        }
    }
}

#[test]
fn a_statement_is_revoked_by_its_signer_and_never_transferred() {
    let stone = create(&[1], json!(null), json!(null));
    let about = json!({"about": {"asset": id(&stone)}});
    let statement = create(&[2], json!({"grade": "D"}), about.clone());
    let given_away = build::create("null", &metadata(about), &[to(3, 1)], &key(2)).unwrap();
    let retire = metadata(json!({"retire": 0}));
    expect_story(&[
        (&statement, "SUBJECT_UNKNOWN"),
        (&stone, "ok"),
        (&given_away, "FIELD_VALUE"),
        (&statement, "ok"),
        (&give(2, &statement, "null"), "NOT_TRANSFERABLE"),
        (&give(1, &statement, &retire), "SIG_INVALID"),
        (&give(2, &statement, &retire), "ok"),
    ]);
}
