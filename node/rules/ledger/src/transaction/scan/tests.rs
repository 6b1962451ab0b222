use std::sync::{Arc, LazyLock};

use proptest::{collection::vec, prelude::*, sample::Index};

use super::*;
use crate::{
    block::leaf_of_parts,
    execution::Outcome,
    signature::SigningKey,
    transaction::{
        admit, assert_scanner_agrees,
        build::{self, Share, Spend},
        parse, parse_all,
    },
};

static KEY: LazyLock<SigningKey> = LazyLock::new(|| SigningKey::from_seed([1; 32]));
static USUAL: LazyLock<[String; 3]> = LazyLock::new(|| {
    let until = r#"{"$cairn":{"until":9}}"#;
    [
        create(r#"{"a":[0.5,-1,"é\n"],"language":"en"}"#, "null"),
        transfer(2, &[1, 20]),
        create("null", until),
    ]
});
const ASSET: TransactionId = TransactionId([0xA1; 32]);

fn create(data: &str, metadata: &str) -> String {
    let shares = [Share::to(KEY.public(), 1)];
    String::from_utf8(build::create(data, metadata, &shares, &KEY).unwrap()).unwrap()
}

fn transfer(inputs: u32, amounts: &[u64]) -> String {
    let spend = |index| Spend::of(KEY.public(), OutputReference { transaction: ASSET, index });
    let spends: Vec<_> = (0..inputs).map(spend).collect();
    let shares: Vec<_> = amounts.iter().map(|amount| Share::to(KEY.public(), *amount)).collect();
    String::from_utf8(build::transfer(ASSET, r#"{"a":1}"#, &spends, &shares, &[&*KEY]).unwrap())
        .unwrap()
}

/// Returns whether the strict scanner reads the text. The readers must agree on it with its own id, and with
/// the id that fits.
fn compare(text: &[u8]) -> bool {
    let scanned = |strictness| scan(text, strictness, &mut Vec::new());
    let is_scanned = scanned(Strictness::Strict).is_some();
    let Some(Document { value, canonical, .. }) = scanned(Strictness::Lenient) else {
        assert!(!is_scanned);
        return false;
    };
    let member = |id: &str| format!(r#""id":"{id}","inputs""#);
    let claimed = member(value.get("id").unwrap().as_str().unwrap());
    let fitting = member(&canonical.hash().id.to_string());
    assert_scanner_agrees(text);
    assert_scanner_agrees(str::from_utf8(text).unwrap().replace(&claimed, &fitting).as_bytes());
    is_scanned
}

#[test]
fn the_scanner_reads_usual_transactions_up_to_each_limit() {
    let plain = create("null", "null");
    let with = |name: &str, value: &str| {
        plain.replace(&format!(r#""{name}":null"#), &format!(r#""{name}":{value}"#))
    };
    let nested = |depth| r#"{"a":"#.repeat(depth) + "1" + &"}".repeat(depth);
    let sized =
        |size: usize| with("data", &format!(r#"{{"a":"{}"}}"#, "x".repeat(size - plain.len() - 4)));
    let index = |index: &str| USUAL[1].replace("index\":0", &format!("index\":{index}"));
    let paid_to = |key| {
        String::from_utf8(build::create("null", "null", &[Share::to(key, 1)], &KEY).unwrap())
            .unwrap()
    };
    let input = &plain[plain.find(r#"{"fulfillment""#).unwrap()..plain.find(r#"],"meta"#).unwrap()];
    let issued_by = |key| {
        let proof = Fulfillment::Ed25519 { key, signature: [0; 64] }.to_text();
        plain.replace(
            input,
            &format!(r#"{{"fulfillment":"{proof}","fulfills":null,"owners_before":["{key}"]}}"#),
        )
    };
    let unsound = PublicKey([0xFF; 32]);
    let short = PublicKey([0; 32]);
    let group = format!(
        r#"{{"$cairn":{{"chain":"{ASSET}","group":{{"hash":"{ASSET}","index":0,"size":2}},"until":9}}}}"#
    );
    #[rustfmt::skip]
    let table = [
        // scanned                           left to the tree
        (with("data", &nested(62)),          with("data", &nested(63))),
        (with("metadata", &nested(63)),      with("metadata", &nested(64))),
        (sized(TRANSACTION_BYTES_MAX),       sized(TRANSACTION_BYTES_MAX + 1)),
        (with("data", "{}"),                 with("metadata", "{}")),
        (with("data", r#"{"$a":1}"#),        with("data", "[]")),
        (with("data", r#"{"a":1.5}"#),       with("data", r#"{"a":1.50}"#)),
        (with("data", r#"{"a":1,"b":1}"#),   with("data", r#"{"b":1,"a":1}"#)),
        (with("data", r#"{"a":"\u001F"}"#),  with("data", r#"{"a":"\u001f"}"#)),
        (transfer(1, &[AMOUNT_MAX]),         transfer(1, &[AMOUNT_MAX, 1])),
        (transfer(9, &[1; 9]),               transfer(1, &[])),
        (index("4294967295"),                index("4294967296")),
        (paid_to(KEY.public()),              paid_to(unsound)),
        (issued_by(KEY.public()),            issued_by(unsound)),
        (plain.clone(),                      plain.replace(input, &[input; 2].join(","))),
        (USUAL[0].clone(),                   paid_to(short)),
        (USUAL[1].clone(),                   USUAL[1].replace("TRANSFER", "VOTE")),
        (USUAL[2].clone(),                   with("metadata", &group)),
    ];
    for (scanned, other) in table {
        assert!(compare(scanned.as_bytes()), "{scanned:.900}");
        assert!(!compare(other.as_bytes()), "{other:.900}");
    }
}

/// `serde_json` finds the data of a leaf that was not scanned, so it must read all that the scanner reads.
#[test]
fn the_readers_agree_on_extreme_data() {
    let plain = create(r#"{"a":0}"#, r#"{"a":0}"#);
    let with = |value: &str| plain.replace(r#"{"a":0}"#, &format!(r#"{{"a":{value}}}"#));
    let huge = "9".repeat(400);
    #[rustfmt::skip]
    let table = [
        // scanned                           left to the tree
        (huge.as_str(),                      "1e+400"),
        ("1.7976931348623157e+308",          "1.7976931348623158e+308"),
        ("5e-324",                           "1e-400"),
        ("-0.0",                             "-0"),
        (r#""\u0000\"\\""#,                  r#""\/""#),
        ("\"\u{7F}\u{2028}\u{10FFFF}\"",     r#""\uD800""#),
        (r#"{"":1,"\n":1}"#,                 r#"{"a":1,"a":1}"#),
        (r#"{"\n":1,"A":1}"#,                r#"{"A":1,"\n":1}"#),
        ("{\"\u{FFFF}\":1,\"\u{10000}\":1}", "{\"\u{10000}\":1,\"\u{FFFF}\":1}"),
        (r#"{"id":1,"metadata":1}"#,         r#"1},"metadata":{"a":1"#),
    ];
    for (scanned, other) in table {
        assert!(compare(with(scanned).as_bytes()), "{scanned}");
        assert!(!compare(with(other).as_bytes()), "{other}");
    }
}

/// The scanner decodes keys whose characters no schema has checked.
#[test]
fn malformed_keys_are_left_to_the_tree() {
    let key = KEY.public().to_string();
    for character in ["1", "z", "0", " ", "\u{7F}", "é", "\u{10FFFF}"] {
        for length in [44, 45, 1000] {
            let text = USUAL[0].replace(&key, &character.repeat(length / character.len()));
            assert!(!compare(text.as_bytes()), "{text}");
        }
    }
}

#[test]
fn the_readers_agree_after_an_edit_at_any_byte() {
    let edits: [&[u8]; 7] = [b"", b"0", b"A", b" ", b"\\", b"-", "é".as_bytes()];
    for text in USUAL.iter().map(String::as_bytes) {
        for at in 0..text.len() {
            for edit in edits {
                compare(&[&text[..at], edit, &text[at + 1..]].concat());
                compare(&[&text[..=at], edit, &text[at + 1..]].concat());
            }
        }
    }
}

proptest! {
    #[test]
    fn the_readers_agree_after_random_edits(
        text: Index,
        edits in vec((any::<Index>(), any::<Index>(), 0..3_usize, 0..3_usize), 1..3),
    ) {
        let mut text = text.get(&*USUAL).clone().into_bytes();
        for (from, to, copied, removed) in edits {
            let piece = text[from.index(text.len() - copied)..][..copied].to_vec();
            let to = to.index(text.len() - removed);
            text.splice(to..to + removed, piece);
        }
        compare(&text);
    }
}

#[test]
fn a_mixed_batch_has_the_results_and_leaves_of_its_transactions() {
    let forms = |text: &String| {
        [text.clone(), format!(" {text}"), format!("{text}!"), text.replace(r#""1""#, r#""2""#)]
    };
    let batch: Vec<Arc<[u8]>> =
        USUAL.iter().flat_map(forms).map(|it| it.as_bytes().into()).collect();
    let parsed = parse_all(&batch, Strictness::Strict);
    let alone: Vec<_> = batch.into_iter().map(|bytes| parse(bytes, Strictness::Strict)).collect();
    assert_eq!(parsed, alone);
    let admitted = admit(parsed.into_iter().flatten().collect());
    assert_eq!(admitted.len(), 6);
    for admitted in admitted.into_iter().map(Result::unwrap) {
        assert_eq!(admitted.leaf(7), leaf_of_parts(7, admitted.bytes(), &Outcome::Committed));
    }
}
