use std::collections::HashSet;

use super::*;
use crate::{limits::VOTING_POWER_TOTAL_MAX, signature::SigningKey};

/// The member key of a founder.
pub(crate) fn member(at: u8) -> SigningKey {
    SigningKey::from_seed([at + 129; 32])
}

/// A chain of `count` validators `v0`, `v1`, … of power 1, and their consensus keys by index.
pub(crate) fn founders(count: u8) -> (Genesis, Vec<SigningKey>) {
    let powers: Vec<u64> = vec![1; usize::from(count)];
    founders_with(&powers)
}

/// A chain of validators with these powers, and their consensus keys. At most ten, so that names
/// sort like numbers.
pub(crate) fn founders_with(powers: &[u64]) -> (Genesis, Vec<SigningKey>) {
    founders_of(1, powers)
}

/// The same for a chain of any protocol.
pub(crate) fn founders_of(protocol: u16, powers: &[u64]) -> (Genesis, Vec<SigningKey>) {
    assert!(powers.len() <= 10);
    let keys: Vec<SigningKey> =
        (0..powers.len()).map(|i| SigningKey::from_seed([i as u8 + 1; 32])).collect();
    let validators = keys.iter().zip(powers).enumerate().map(|(i, (key, power))| Validator {
        name: format!("v{i}"),
        consensus_key: key.public(),
        member_key: member(i as u8).public(),
        power: *power,
    });
    let genesis = Genesis::of_protocol(protocol, "test".to_owned(), [7; 16], validators.collect());
    (genesis.unwrap(), keys)
}

fn validators(count: u8) -> Vec<Validator> {
    founders(count).0.validators().to_vec()
}

#[test]
fn a_genesis_file_reads_back_as_written() {
    let (genesis, _) = founders(4);
    let text = genesis.to_json();
    assert!(text.ends_with("}\n"));
    assert_eq!(Genesis::from_json(&text).unwrap(), genesis);

    let without: String =
        text.lines().filter(|line| !line.contains("chain_id")).collect::<Vec<_>>().join("\n");
    assert_eq!(Genesis::from_json(&without).unwrap(), genesis, "chain_id is optional");
}

#[test]
fn the_order_of_validators_in_the_input_does_not_matter() {
    let mut backward = validators(4);
    backward.reverse();
    let (genesis, keys) = founders(4);
    let again = Genesis::new("test".to_owned(), [7; 16], backward).unwrap();
    assert_eq!(again, genesis);
    for (index, key) in (0..).zip(&keys) {
        assert_eq!(again.index_of(&key.public()), Some(index));
    }
    assert_eq!(again.index_of(&again.validators()[0].member_key), None);
    assert_eq!(again.total_power(), 4);
}

#[test]
fn every_field_changes_the_chain_id() {
    type GenesisMutation = fn(&mut String, &mut [u8; 16], &mut Vec<Validator>);
    let mutations: [GenesisMutation; 8] = [
        |_, _, _| {},
        |name, _, _| name.push('s'),
        |_, salt, _| salt[15] ^= 1,
        |_, _, validators| validators[0].name = "v00".to_owned(),
        |_, _, validators| validators[0].power = 2,
        |_, _, validators| {
            validators[0].consensus_key = SigningKey::from_seed([99; 32]).public();
        },
        |_, _, validators| validators[0].member_key = SigningKey::from_seed([99; 32]).public(),
        |_, _, validators| drop(validators.pop()),
    ];
    let mut seen = HashSet::new();
    for (number, mutate) in mutations.iter().enumerate() {
        let mut name = "test".to_owned();
        let mut salt = [7; 16];
        let mut validators = validators(4);
        mutate(&mut name, &mut salt, &mut validators);
        let genesis = Genesis::new(name, salt, validators).unwrap();
        assert!(seen.insert(genesis.chain()), "mutation {number} does not change the chain id");
    }
}

#[test]
fn an_invalid_record_is_rejected_with_a_reason() {
    type RecordMutation = fn(&mut String, &mut Vec<Validator>);
    let long = "x".repeat(63);
    let cases: &[(RecordMutation, &str)] = &[
        (|name, _| name.clear(), "name \"\""),
        (|name, _| *name = "x".repeat(64), "1 to 63 bytes"),
        (|name, _| *name = "a\nb".to_owned(), "control characters"),
        (|_, validators| validators.clear(), "0 validators: a chain has 1 to 128"),
        (|_, validators| *validators = vec![validators[0].clone(); 129], "129 validators"),
        (|_, validators| validators[1].name = "v0".to_owned(), "two validators are named v0"),
        (|_, validators| validators[1].name = String::new(), "validator name \"\""),
        (|_, validators| validators[1].name = "V1".to_owned(), "validator name \"V1\""),
        (|_, validators| validators[1].name = "-v".to_owned(), "begins and ends"),
        (|_, validators| validators[1].name = "v-".to_owned(), "begins and ends"),
        (|_, validators| validators[1].name = "a.b".to_owned(), "validator name"),
        (|_, validators| validators[1].name = "x".repeat(64), "validator name"),
        (
            |_, validators| validators[1].consensus_key = PublicKey([0; 32]),
            "consensus_key of v1 is no sound",
        ),
        (
            |_, validators| validators[1].member_key = PublicKey([0xff; 32]),
            "member_key of v1 is no sound",
        ),
        (
            |_, validators| validators[1].consensus_key = validators[0].consensus_key,
            "consensus_key of v1 is in the record already",
        ),
        (
            |_, validators| validators[1].member_key = validators[1].consensus_key,
            "member_key of v1 is in the record already",
        ),
        (|_, validators| validators[1].power = 0, "power of v1 is 0"),
        (|_, validators| validators[1].power = VOTING_POWER_TOTAL_MAX - 2, "power of"),
        (|_, validators| validators[1].power = u64::MAX, "power of v1"),
    ];
    for (mutate, expected) in cases {
        let mut name = long.clone();
        let mut validators = validators(4);
        mutate(&mut name, &mut validators);
        let error = Genesis::new(name, [0; 16], validators).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}\nshould say: {expected}");
    }
    let mut most = validators(4);
    most[1].power = VOTING_POWER_TOTAL_MAX - 3;
    assert_eq!(Genesis::new(long, [0; 16], most).unwrap().total_power(), VOTING_POWER_TOTAL_MAX);
}

#[test]
fn an_invalid_file_is_rejected_with_a_reason() {
    let good = founders(2).0.to_json();
    let cases: [(&str, &str, &str); 9] = [
        ("\"format\": 1", "\"format\": 5", "format is 5: this version reads 1 to 4"),
        ("\"format\": 1,", "", "missing field `format`"),
        ("\"format\": 1", "\"format\": 1, \"extra\": 0", "unknown field `extra`"),
        ("\"format\": 1", "\"format\": 1, \"format\": 1", "duplicate field `format`"),
        ("\"power\": 1", "\"power\": -1", "invalid value"),
        ("\"power\": 1", "\"power\": 1, \"address\": \"a:1\"", "unknown field `address`"),
        ("\"salt\": \"07", "\"salt\": \"", "32 hexadecimal digits"),
        ("\"name\": \"test\"", "\"name\": \"tests\"", "take the file as the founders made it"),
        ("\"consensus_key\": \"", "\"consensus_key\": \"0", "not a public key"),
    ];
    for (from, to, expected) in cases {
        assert!(good.contains(from), "{from}");
        let error = Genesis::from_json(&good.replacen(from, to, 1)).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}\nshould say: {expected}");
    }
    for text in ["", "{", "[]", "null", &good[..good.len() - 3]] {
        assert!(Genesis::from_json(text).is_err(), "{text}");
    }
}

#[test]
fn the_protocol_is_part_of_the_record() {
    let first = founders_of(1, &[1; 4]).0;
    let second = founders_of(2, &[1; 4]).0;
    assert_ne!(first.chain(), second.chain());
    assert_eq!(Genesis::from_json(&second.to_json()).unwrap(), second);
    assert_eq!((first.protocol(), second.protocol()), (1, 2));
}

#[test]
fn a_later_protocol_is_in_the_salt_of_a_record_that_released_verifiers_read() {
    let genesis = founders_of(5, &[1; 4]).0;
    let text = genesis.to_json();
    let file: serde_json::Value = serde_json::from_str(&text).unwrap();
    assert_eq!(file["format"], 3);
    assert_eq!(file["salt"], "636169726eff00050707070707070707");
    assert!(file.get("protocol").is_none());
    assert_eq!((genesis.protocol(), Genesis::from_json(&text).unwrap()), (5, genesis.clone()));
    assert_ne!(genesis.chain(), founders_of(3, &[1; 4]).0.chain());

    let protocol_of = |format: u16, beginning: &str| {
        let mut file = file.clone();
        file.as_object_mut().unwrap().remove("chain_id");
        file["format"] = format.into();
        file["salt"] = format!("{beginning}0707070707070707").into();
        Genesis::from_json(&file.to_string()).map(|it| it.protocol()).map_err(|it| it.to_string())
    };
    assert_eq!(protocol_of(2, "636169726eff0005"), Ok(2));
    assert_eq!(protocol_of(4, "636169726eff0005"), Ok(4));
    assert_eq!(protocol_of(3, "636169726eff0001"), Ok(3));
    assert_eq!(protocol_of(3, "636169726e2f0005"), Ok(3));
    assert!(protocol_of(3, "636169726eff0100").unwrap_err().contains("begins with protocol 256"));
}

#[test]
fn a_file_can_say_that_earlier_validators_began_the_chain() {
    let genesis = founders_of(5, &[1; 4]).0;
    let earlier = genesis.without_later_protocol().unwrap();
    assert_eq!((earlier.protocol(), earlier.chain()), (3, genesis.chain()));
    assert_eq!(earlier.without_later_protocol(), None);
    let text = earlier.to_json();
    assert_eq!(Genesis::from_json(&text).unwrap(), earlier);
    assert!(Genesis::from_json(&text.replace("\"protocol\": 3", "\"protocol\": 4")).is_err());
}
