//! The vectors that the libraries for Python and TypeScript also run: all three make the same bytes.

#[path = "client_vectors/signing_page.rs"]
mod signing_page;

use cairn_ledger::{
    idempotency::IdempotencyKey,
    ids::Hash,
    json::{self, Strictness},
    signature::SigningKey,
    transaction::{admit, group, parse, prepared::Prepared},
};
use serde_json::Value;

fn vectors(name: &str) -> Vec<Value> {
    let all: Value =
        serde_json::from_str(include_str!("../../../../clients/vectors.json")).expect("it is JSON");
    all[name].as_array().filter(|it| !it.is_empty()).expect("the file has such vectors").clone()
}

fn text(value: &Value) -> &str {
    value.as_str().expect("it is a string")
}

fn keys() -> Vec<SigningKey> {
    let seed = |key: &Value| text(&key["seed"]).parse::<Hash>().expect("a seed has 32 bytes").0;
    vectors("keys").iter().map(|key| SigningKey::from_seed(seed(key))).collect()
}

#[test]
fn texts_have_the_same_canonical_form_and_idempotency_key() {
    for vector in vectors("canonical") {
        let value = json::parse(text(&vector["json"]).as_bytes(), Strictness::Strict);
        let mut written = Vec::new();
        json::write_canonical(&value.unwrap(), &mut written);
        assert_eq!(String::from_utf8(written).unwrap(), vector["canonical"]);
    }
    for vector in vectors("idempotency_keys") {
        let key = IdempotencyKey::of_text(keys()[0].public(), text(&vector["text"]));
        assert_eq!(key.hash.to_string(), vector["key"]);
    }
}

#[test]
fn transactions_are_signed_to_the_same_bytes() {
    let keys = keys();
    for vector in vectors("transactions") {
        let mut prepared = Prepared::read(text(&vector["prepared"]).as_bytes()).unwrap();
        assert_eq!(prepared.body_hash().to_string(), vector["body_hash"]);
        for signer in vector["signers"].as_array().unwrap() {
            prepared.sign(&[keys.iter().find(|key| key.public().to_string() == *signer).unwrap()]);
        }
        let signed = prepared.signed().unwrap();
        assert_eq!(str::from_utf8(&signed).unwrap(), vector["signed"]);
        let admitted = admit(vec![parse(signed.into(), Strictness::Strict).unwrap()]).remove(0);
        assert_eq!(admitted.unwrap().id().to_string(), vector["id"]);
    }
}

#[test]
fn groups_have_the_same_hash() {
    for vector in vectors("groups") {
        let read = |member| parse(text(member).as_bytes().into(), Strictness::Strict).unwrap();
        let members: Vec<_> = vector["signed"].as_array().unwrap().iter().map(read).collect();
        let whole = group::leading(&members).unwrap();
        assert_eq!(whole[0].group().unwrap().hash.to_string(), vector["hash"]);
    }
}
