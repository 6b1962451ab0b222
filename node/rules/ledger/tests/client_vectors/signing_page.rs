//! The vectors of docs/reference/signing.md are what the ledger computes and accepts.

use cairn_ledger::{
    condition::{Condition, Fulfillment},
    idempotency::IdempotencyKey,
    ids::Hash,
    json::{self, Strictness},
    signature::SigningKey,
    transaction::{admit, parse},
};

const PAGE: &str = include_str!("../../../../../docs/reference/signing.md");

fn vector(name: &str) -> &'static str {
    let mut lines = PAGE.lines().filter_map(|line| line.strip_prefix(name)?.strip_prefix("  "));
    lines.next().unwrap_or_else(|| panic!("the page lacks {name}")).trim_start()
}

fn bytes(name: &str) -> [u8; 32] {
    vector(name).parse::<Hash>().expect("it has 32 bytes").0
}

fn key(owner: &str) -> SigningKey {
    SigningKey::from_seed(bytes(&format!("{owner}.seed")))
}

fn canonical(text: &str) -> String {
    let value = json::parse(text.as_bytes(), Strictness::Strict).expect("it is JSON");
    let mut written = Vec::new();
    json::write_canonical(&value, &mut written);
    String::from_utf8(written).expect("JSON is UTF-8")
}

#[test]
fn keys_conditions_and_texts_are_encoded_as_the_page_shows() {
    for owner in ["alice", "bob"] {
        let public = key(owner).public();
        assert_eq!(public.to_string(), vector(&format!("{owner}.key")));
        assert_eq!(Condition::Ed25519(public).fingerprint().uri(), vector(&format!("{owner}.uri")));
    }
    assert_eq!(canonical(vector("json.given")), vector("json.canonical"));
    let idempotency = IdempotencyKey::of_text(key("alice").public(), vector("idempotency.text"));
    assert_eq!(idempotency.hash.to_string(), vector("idempotency.key"));
}

#[test]
fn the_transactions_of_the_page_are_admitted() {
    let alice = key("alice");
    for name in ["create", "transfer"] {
        let part = |part: &str| vector(&format!("{name}.{part}"));
        assert_eq!(canonical(part("body")), part("body"));
        let signed = part("body")
            .replace(
                r#""fulfillment":null"#,
                &format!(r#""fulfillment":"{}""#, part("fulfillment")),
            )
            .replace(r#""id":null"#, &format!(r#""id":"{}""#, part("id")));
        let parsed = parse(signed.as_bytes().into(), Strictness::Strict).unwrap();
        let admitted = admit(vec![parsed]).remove(0).unwrap();
        assert_eq!(admitted.asset().to_string(), vector("create.id"));

        let (_, signature) = admitted.signatures_of(0).next().unwrap();
        assert_eq!(hex::encode(signature), part("signature"));
        assert_eq!(alice.sign(&bytes(&format!("{name}.message"))), *signature);
    }
}

#[test]
fn several_owners_are_encoded_as_the_page_shows() {
    let subconditions = ["alice", "bob"].map(|it| Condition::Ed25519(key(it).public())).into();
    let either = Condition::Threshold { threshold: 1, subconditions };
    assert_eq!(either.fingerprint().uri(), vector("either.uri"));
    let fulfillment = Fulfillment::sign(&either, &bytes("transfer.message"), &[&key("alice")]);
    assert_eq!(fulfillment.unwrap().to_text(), vector("either.fulfillment"));
}
