//! The verifier accepts the same genesis files as the validators, and computes the same chain id.

#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

mod common;

use cairn_ledger::ids::base58;
use common::Chain;
use serde_json::{Value, json};

/// Whether the ledger crate and the verifier accept a genesis file. When both do, their results
/// must agree.
fn taken(text: &str) -> (bool, bool) {
    let validators = cairn_ledger::genesis::Genesis::from_json(text);
    let verifiers = cairn_verifier::Genesis::read(text.as_bytes());
    if let (Ok(theirs), Ok(ours)) = (&validators, &verifiers) {
        assert_eq!(theirs.chain().0, ours.chain_id());
        assert_eq!(theirs.name(), ours.name());
    }
    (validators.is_ok(), verifiers.is_ok())
}

type Change = fn(&mut Value);

#[test]
fn verifier_and_validators_accept_the_same_files() {
    #[rustfmt::skip]
    let table: &[(&str, bool, Change)] = &[
        ("as it is",             true,  |_| {}),
        ("without the hash",     true,  |g| without_hash(g)),
        ("another order",        true,  |g| g["validators"].as_array_mut().unwrap().reverse()),
        ("the longest name",     true,  |g| { without_hash(g); g["name"] = "n".repeat(63).into(); }),
        ("any letters",          true,  |g| { without_hash(g); g["name"] = "Fahrräder 🚲".into(); }),
        ("a short label",        true,  |g| { without_hash(g); g["validators"][0]["name"] = "0".into(); }),
        ("much power",           true,  |g| { without_hash(g); g["validators"][0]["power"] = (u64::MAX / 4 - 4).into(); }),
        ("one validator",        true,  |g| { without_hash(g); g["validators"].as_array_mut().unwrap().truncate(1); }),
        ("no validator",         false, |g| { without_hash(g); g["validators"] = json!([]); }),
        ("another format",       false, |g| g["format"] = 2.into()),
        ("another hash",         false, |g| g["chain_id"] = "00".repeat(32).into()),
        ("a changed name",       false, |g| g["name"] = "bicycle".into()),
        ("no name",              false, |g| { without_hash(g); g["name"] = "".into(); }),
        ("a long name",          false, |g| { without_hash(g); g["name"] = "n".repeat(64).into(); }),
        ("a control character",  false, |g| { without_hash(g); g["name"] = "a\u{7f}".into(); }),
        ("a short salt",         false, |g| { without_hash(g); g["salt"] = "00".repeat(15).into(); }),
        ("an unknown field",     false, |g| { without_hash(g); g["note"] = "".into(); }),
        ("a capital",            false, |g| { without_hash(g); g["validators"][0]["name"] = "A".into(); }),
        ("a dash at the end",    false, |g| { without_hash(g); g["validators"][0]["name"] = "a-".into(); }),
        ("a dash at the front",  false, |g| { without_hash(g); g["validators"][0]["name"] = "-a".into(); }),
        ("a long label",         false, |g| { without_hash(g); g["validators"][0]["name"] = "a".repeat(64).into(); }),
        ("two of one name",      false, |g| { without_hash(g); g["validators"][0]["name"] = g["validators"][1]["name"].clone(); }),
        ("one key twice",        false, |g| { without_hash(g); g["validators"][0]["member_key"] = g["validators"][0]["consensus_key"].clone(); }),
        ("another's key",        false, |g| { without_hash(g); g["validators"][0]["consensus_key"] = g["validators"][1]["member_key"].clone(); }),
        ("a weak key",           false, |g| { without_hash(g); g["validators"][0]["consensus_key"] = "1".repeat(32).into(); }),
        ("a key off the curve",  false, |g| { without_hash(g); g["validators"][0]["member_key"] = base58(&[2; 32]).into(); }),
        ("a key beyond p",       false, |g| { without_hash(g); g["validators"][0]["member_key"] = beyond_p().into(); }),
        ("31 bytes",             false, |g| { without_hash(g); g["validators"][0]["member_key"] = base58(&[9; 32])[..42].into(); }),
        ("no power",             false, |g| { without_hash(g); g["validators"][0]["power"] = 0.into(); }),
        ("too much power",       false, |g| { without_hash(g); g["validators"][0]["power"] = (u64::MAX / 4).into(); }),
        ("power that overflows", false, |g| { without_hash(g); for at in 0..2 { g["validators"][at]["power"] = u64::MAX.into(); } }),
        ("half a power",         false, |g| { without_hash(g); g["validators"][0]["power"] = 0.5.into(); }),
        ("a validator's note",   false, |g| { without_hash(g); g["validators"][0]["url"] = "".into(); }),
    ];
    let genesis: Value =
        serde_json::from_str(&Chain::new("bicycles", &[1, 1, 1, 1]).genesis.to_json()).unwrap();
    for (why, fine, change) in table {
        let mut changed = genesis.clone();
        change(&mut changed);
        assert_eq!(taken(&changed.to_string()), (*fine, *fine), "{why}");
    }
    assert_eq!(taken("{}"), (false, false));
}

#[test]
fn a_chain_can_begin_with_protocols_1_to_4() {
    let mut genesis: Value =
        serde_json::from_str(&Chain::new("bicycles", &[1]).genesis.to_json()).unwrap();
    without_hash(&mut genesis);
    for format in 0..=5_u16 {
        genesis["format"] = format.into();
        let read = cairn_verifier::Genesis::read(genesis.to_string().as_bytes());
        assert_eq!(read.is_ok(), (1..=4).contains(&format), "format {format}");
    }
}

/// Without the hash, so that the intended fault is reported and not a wrong hash.
fn without_hash(genesis: &mut Value) {
    genesis.as_object_mut().unwrap().remove("chain_id");
}

/// A non-canonical encoding of a point: y = p + 3, which is 3.
fn beyond_p() -> String {
    let mut key = [0xff; 32];
    (key[0], key[31]) = (0xf0, 0x7f);
    base58(&key)
}

#[test]
fn the_maximum_number_of_validators_is_accepted_and_one_more_is_not() {
    let most = Chain::new("many", &[1; 128]).genesis.to_json();
    assert_eq!(taken(&most), (true, true));
    let mut more: Value = serde_json::from_str(&most).unwrap();
    without_hash(&mut more);
    let mut last = more["validators"][127].clone();
    let other: Value = serde_json::from_str(&Chain::new("few", &[1]).genesis.to_json()).unwrap();
    last["name"] = "one-more".into();
    // Keys that no other validator has, so that only their number is wrong.
    last["consensus_key"] = common::client(250).public().to_string().into();
    last["member_key"] = common::client(251).public().to_string().into();
    more["validators"].as_array_mut().unwrap().push(last);
    assert_eq!(taken(&more.to_string()), (false, false));
    assert_eq!(taken(&other.to_string()), (true, true));
}

/// The verifier is stricter about digits: every value has one spelling.
#[test]
fn capital_hexadecimal_digits_are_rejected() {
    let text = Chain::new("bicycles", &[1]).genesis.to_json();
    let genesis: Value = serde_json::from_str(&text).unwrap();
    let id = genesis["chain_id"].as_str().unwrap();
    assert_eq!(taken(&text.replace(id, &id.to_uppercase())), (true, false));
}
