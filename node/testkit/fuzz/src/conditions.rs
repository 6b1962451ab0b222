//! Fulfillments in DER and base64url, and the fingerprints and URIs of their conditions.

use cairn_ledger::{
    condition::{Condition, Fulfillment},
    ids::PublicKey,
    json::Strictness,
    limits::{CONDITION_DEPTH_MAX, CONDITION_KEYS_MAX},
};

use crate::{Target, bounded};

/// The input is read three times: as the text of a fulfillment, as its DER, and as the shape of a
/// condition.
pub const TARGET: Target = Target { name: "conditions", check, seeds };

const ALPHABET: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";

/// In a shape, a byte from this one on begins a threshold, and a lower one is a key.
const THRESHOLD: u8 = 0xC0;

fn check(input: &[u8]) {
    if let Ok(text) = std::str::from_utf8(input) {
        check_text(text);
    }
    check_text(&to_base64url(input));
    if let Some((condition, fulfillment)) = fulfilled(input) {
        let read = Fulfillment::parse(&fulfillment.to_text(), Strictness::Strict);
        let read = read.expect("a valid condition has a valid fulfillment");
        assert_eq!(read.fingerprint(), condition.fingerprint());
        assert!(read.signatures().len() >= condition.signatures_needed());
    }
}

fn seeds() -> Vec<Vec<u8>> {
    let of = |threshold: u8, count: u8| THRESHOLD | (threshold - 1) << 3 | (count - 1);
    let shapes: [&[u8]; 4] = [
        &[2],
        &[of(2, 3), 2, 3, 4],
        &[of(2, 3), 6, of(1, 2), 1, 2, of(2, 2), 3, 5],
        &[of(1, 2), of(1, 1), of(1, 1), of(2, 2), 2, 4, 7],
    ];
    let forms = |shape: &[u8]| {
        let text = fulfilled(shape).expect("the seed is valid").1.to_text();
        [shape.to_vec(), from_base64url(&text), text.into_bytes()]
    };
    shapes.into_iter().flat_map(forms).collect()
}

fn check_text(text: &str) {
    let parse = |strictness| bounded(text.as_bytes(), || Fulfillment::parse(text, strictness));
    let strict = parse(Strictness::Strict);
    let lenient = parse(Strictness::Lenient);
    if let Ok(fulfillment) = &strict {
        assert_eq!(fulfillment.to_text(), text, "the strict rules accept one spelling");
        assert_eq!(strict, lenient);
    }
    let Ok(fulfillment) = lenient else { return };
    let signed = fulfillment.signatures().len();
    let unsigned = fulfillment.unsigned().len();
    assert!(signed >= 1 && signed + unsigned <= CONDITION_KEYS_MAX, "{signed} and {unsigned} keys");

    let fingerprint = fulfillment.fingerprint();
    let respelled = Fulfillment::parse(&fulfillment.to_text(), Strictness::Strict);
    assert_eq!(respelled.map(|it| it.fingerprint()), Ok(fingerprint));

    let hash = to_base64url(&fingerprint.sha256);
    let cost = fingerprint.cost;
    let query = match fulfillment {
        Fulfillment::Ed25519 { .. } | Fulfillment::Proxy { .. } => {
            format!("fpt=ed25519-sha-256&cost={cost}")
        }
        Fulfillment::Threshold { .. } => {
            format!("fpt=threshold-sha-256&cost={cost}&subtypes=ed25519-sha-256")
        }
    };
    assert_eq!(fingerprint.uri(), format!("ni:///sha-256;{hash}?{query}"));
}

/// The condition of a shape, if it is valid and its even keys can fulfil it. Parsing verifies no
/// signature, so any bytes serve as one.
fn fulfilled(mut shape: &[u8]) -> Option<(Condition, Fulfillment)> {
    let condition = take_condition(&mut shape, 0)?;
    condition.check().ok()?;
    let mut sign = |key: &PublicKey| key.0[0].is_multiple_of(2).then_some([key.0[0]; 64]);
    let fulfillment = Fulfillment::with(&condition, &mut sign)?;
    Some((condition, fulfillment))
}

/// The byte of a threshold has three bits for the threshold and three for the number of subconditions.
fn take_condition(shape: &mut &[u8], depth: usize) -> Option<Condition> {
    let byte = *shape.split_off_first()?;
    if byte < THRESHOLD || depth > CONDITION_DEPTH_MAX {
        return Some(Condition::Ed25519(PublicKey([byte; 32])));
    }
    let subconditions = (0..=byte & 7).map(|_| take_condition(shape, depth + 1));
    let threshold = u32::from(byte >> 3 & 7) + 1;
    Some(Condition::Threshold { threshold, subconditions: subconditions.collect::<Option<_>>()? })
}

/// Base64url without the ledger's code, so that the two are compared.
fn to_base64url(bytes: &[u8]) -> String {
    regroup(bytes.iter().copied(), 8, 6)
        .map(|digit| char::from(ALPHABET[usize::from(digit)]))
        .collect()
}

fn from_base64url(text: &str) -> Vec<u8> {
    let value = |digit| ALPHABET.iter().take_while(|known| **known != digit).count() as u8;
    regroup(text.bytes().map(value), 6, 8).take(text.len() * 6 / 8).collect()
}

/// Regroups values of `from` bits into values of `to` bits. Zeros fill the last one.
fn regroup(values: impl Iterator<Item = u8>, from: u32, to: u32) -> impl Iterator<Item = u8> {
    let mut groups = Vec::new();
    let mut bits = 0_u32;
    let mut count = 0;
    let mask = (1 << to) - 1;
    for value in values {
        (bits, count) = (bits << from | u32::from(value), count + from);
        while count >= to {
            count -= to;
            groups.push((bits >> count & mask) as u8);
        }
    }
    if count > 0 {
        groups.push((bits << (to - count) & mask) as u8);
    }
    groups.into_iter()
}
