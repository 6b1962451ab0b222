use std::sync::Arc;

use super::*;
use crate::{
    condition::Condition,
    election::Electorate,
    execution::{
        Outcome, candidates,
        tests::{Ledger, key},
    },
    genesis::tests::founders_of,
    json::Strictness,
    transaction::{
        self,
        build::{self, Share, Spend},
        claimed_id,
    },
};

fn ledger(protocol: u16) -> Ledger {
    Ledger::of(Electorate::of(&founders_of(protocol, &[1; 4]).0))
}

/// The codes and texts of the refusals in a block; empty for a committed transaction.
fn outcomes(ledger: &mut Ledger, body: &[&[u8]]) -> Vec<String> {
    let body: Vec<Arc<[u8]>> = body.iter().map(|bytes| Arc::from(*bytes)).collect();
    let text = |outcome: &Outcome| match outcome {
        Outcome::Committed => String::new(),
        Outcome::Refused(why) => format!("{} {}", why.code(), why.text),
    };
    ledger.block(&candidates(&body, |_| None)).outcomes.iter().map(text).collect()
}

fn keyed(payer: u8, text: &str) -> String {
    IdempotencyKey::of_text(key(payer).public(), text).add_to("null")
}

fn created(metadata: &str, issuer: u8) -> Vec<u8> {
    build::create("null", metadata, &[Share::to(key(issuer).public(), 1)], &key(issuer)).unwrap()
}

#[test]
fn one_transaction_is_committed_for_each_payer_and_key() {
    let owners = [1, 1, 1, 2];
    let shares = owners.map(|owner| Share::to(key(owner).public(), 5));
    let made = build::create("null", "null", &shares, &key(1)).unwrap();
    let asset = claimed_id(&made).unwrap();
    let pay = |index: u32, text| {
        let payer = owners[index as usize];
        let spend = Spend::of(key(payer).public(), OutputReference { transaction: asset, index });
        let to = [Share::to(key(3).public(), 5)];
        build::transfer(asset, &keyed(payer, text), &[spend], &to, &[&key(payer)]).unwrap()
    };
    let first = pay(0, "invoice 17");
    let mut ledger = ledger(3);
    let used = format!(
        "IDEMPOTENCY_KEY_USED ValidationError: the payer has used this idempotency key in \
         transaction `{}`",
        claimed_id(&first).unwrap()
    );
    let in_one_block = outcomes(&mut ledger, &[&made, &first, &pay(1, "invoice 17")]);
    assert_eq!(in_one_block, ["", "", &used]);
    #[rustfmt::skip]
    let table = [
        (pay(1, "invoice 17"),                used.as_str(),  "in a later block"),
        (created(&keyed(1, "invoice 17"), 1), &used,          "in another operation"),
        (first.clone(),                       "TX_DUPLICATE", "the same bytes"),
        (pay(0, "invoice 18"),                "DOUBLE_SPEND", "refused for another reason"),
        (pay(1, "invoice 18"),                "",             "a refusal does not use a key"),
        (pay(0, "invoice 18"),                "IDEMPOTENCY",  "the key comes before the inputs"),
        (pay(3, "invoice 17"),                "",             "another payer"),
    ];
    for (transaction, wanted, why) in table {
        let found = outcomes(&mut ledger, &[&transaction]).remove(0);
        assert!(
            found.starts_with(wanted) && found.is_empty() == wanted.is_empty(),
            "{why}: {found}"
        );
    }
}

#[test]
fn the_row_of_a_key_is_no_output() {
    let made = created(&keyed(1, "a"), 1);
    let mut ledger = ledger(3);
    let row = IdempotencyKey::of_text(key(1).public(), "a").row();
    let spend = Spend::of(key(1).public(), row);
    let to = Share::to(key(1).public(), 1);
    let theft = build::transfer(row.transaction, "null", &[spend], &[to], &[&key(1)]).unwrap();
    assert!(outcomes(&mut ledger, &[&made, &theft])[1].starts_with("INPUT_NOT_FOUND"));
}

#[test]
fn earlier_protocols_refuse_the_reserved_name_before_anything_in_it() {
    let good = keyed(1, "a");
    let hash = IdempotencyKey::of_text(key(1).public(), "a").hash.to_string();
    let asked = |request: &str| good.replace("}}}", &format!(r#","request":{request}}}}}}}"#));
    let beside = |members| IdempotencyKey::of_text(key(1).public(), "a").add_to(members);
    #[rustfmt::skip]
    let table = [
        (good.clone(),                              "",              "$cairn"),
        (beside(r#"{"language":"ja"}"#),            "",              "$cairn"),
        (asked(&format!("{hash:?}")),               "",              "$cairn"),
        (asked(r#""all""#),                         "FIELD_VALUE",   "$cairn"),
        (keyed(2, "a"),                             "FIELD_VALUE",   "$cairn"),
        (good.replace(&hash, &hash.to_uppercase()), "FIELD_VALUE",   "$cairn"),
        (good.replace(&hash, "invoice 17"),         "FIELD_VALUE",   "$cairn"),
        (good.replace("payer", "owner"),            "FIELD_UNKNOWN", "$cairn"),
        (good.replace("idempotency", "after"),      "FIELD_UNKNOWN", "$cairn"),
        (r#"{"$cairn":{}}"#.to_owned(),             "FIELD_MISSING", "$cairn"),
        (r#"{"$cairn":7}"#.to_owned(),              "FIELD_TYPE",    "$cairn"),
        (beside(r#"{"a.b":1}"#),                    "KEY_NAME",      "$cairn"),
        (beside(r#"{"$a":1}"#),                     "KEY_NAME",      "$a"),
        (format!(r#"{{"a":{good}}}"#),              "KEY_NAME",      "$cairn"),
    ];
    for (metadata, in_3, name) in table {
        let found =
            [1, 2, 3].map(|it| outcomes(&mut ledger(it), &[&created(&metadata, 1)]).remove(0));
        let earlier = format!("KEY_NAME ValidationError: Invalid key name \"{name}\" in metadata");
        assert!(found[..2].iter().all(|it| it.starts_with(&earlier)), "{metadata}: {found:?}");
        assert_eq!(found[2].split(' ').next(), Some(in_3), "{metadata}");
    }
}

#[test]
fn the_signature_of_the_payer_is_needed_and_kept() {
    let owners = [1, 2, 3].map(|seed| key(seed).public());
    let subconditions = owners.map(Condition::Ed25519).to_vec();
    let condition = Condition::Threshold { threshold: 2, subconditions };
    let output = OutputReference { transaction: TransactionId([1; 32]), index: 0 };
    let spend = [Spend { output, condition, owners: owners.to_vec() }];
    for payer in 1..=3 {
        let to = [Share::to(owners[0], 1)];
        let mut prepared =
            build::prepare(output.transaction, &keyed(payer, "a"), &spend, &to).unwrap();
        for other in (1..=3).filter(|other| *other != payer) {
            prepared.sign(&[&key(other)]);
        }
        assert_eq!(
            (prepared.missing(), prepared.signed()),
            (Some((1, vec![key(payer).public()])), None)
        );
        prepared.sign(&[&key(payer)]);
        transaction::parse(prepared.signed().unwrap().into(), Strictness::Strict).unwrap();
    }
}

/// A recovery's block is made before its registrations are executed, so none may depend on the state.
#[test]
fn a_registration_has_no_key() {
    let data = format!(r#"{{"consensus_key":"{}","validator":"a"}}"#, key(2).public());
    let is_registration = |metadata: &str| {
        let made = build::create(&data, metadata, &[Share::to(key(1).public(), 1)], &key(1));
        let parsed = transaction::parse(made.unwrap().into(), Strictness::Strict).unwrap();
        parsed.registration().is_some()
    };
    assert_eq!([is_registration("null"), is_registration(&keyed(1, "a"))], [true, false]);
}
