//! The refusals of earlier protocols. [`super::parse`] has the rules of the newest protocol, and accepts more.
//!
//! Blocks record the first refusal, so each function makes its checks in the order of the protocol that it stands for.
//!
//! The two functions for protocols 1 and 2 return `None` as soon as a check fails that all protocols share: the parser
//! has then reported the same fault.

use super::{
    free_form,
    parser::{Document, check_id, hash_as_written, parse_without_scanner},
    schema,
};
use crate::{json::Strictness, protocol::Protocol, refusal::Refusal};

/// The refusal that a chain of protocol 1 has for these bytes in place of the result of
/// [`super::parse`]. `None` if that result applies.
///
/// Like BigchainDB, protocol 1 refuses an id over numbers that are not spelled as in Python, and a `language` that
/// MongoDB does not know.
pub(crate) fn refusal_in_protocol_1(bytes: &[u8]) -> Option<Refusal> {
    let Document { value, canonical, .. } = Document::read(bytes, Strictness::Strict).ok()?;
    if let Err(refusal) = check_id(&value, canonical.hash().id) {
        return Some(refusal);
    }
    schema::check(&value).ok()?;
    // This also fails for the name `$cairn`, whose refusal the caller gets from `refusal_without_reserved_name`.
    free_form::check_names(&value).ok()?;
    free_form::check_languages(&value).err()
}

/// The refusal that protocols 1 and 2, which apply MongoDB's rule to all names, have for these bytes in place of the
/// result of [`super::parse`]. `None` if that result applies, as it does to all bytes whose names obey that rule.
pub(crate) fn refusal_without_reserved_name(bytes: &[u8]) -> Option<Refusal> {
    let Document { value, canonical, .. } = Document::read(bytes, Strictness::Strict).ok()?;
    if check_id(&value, canonical.hash().id).is_err() {
        // From protocol 2 on, the id may also be the hash of the numbers as they were sent.
        hash_as_written(&value)?;
    }
    schema::check(&value).ok()?;
    // These protocols treat `$cairn` as any other name that begins with `$`.
    free_form::check_names(&value).err()
}

/// The refusal of these bytes by a parser that knows only the terms and the fulfillments of `protocol`. `None` if that
/// parser accepts them. Before protocol 3, ask [`refusal_without_reserved_name`] first.
pub(crate) fn refusal_of_terms(bytes: &[u8], protocol: Protocol) -> Option<Refusal> {
    parse_without_scanner(bytes, Strictness::Strict, protocol).err()
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use sha3::{Digest, Sha3_256};

    use crate::{
        condition::{Condition, Fulfillment},
        election::Electorate,
        execution::{
            Outcome, candidates,
            tests::{Ledger, key},
        },
        genesis::tests::founders_of,
        ids::OutputReference,
        transaction::{
            build::{self, Share, Spend},
            claimed_id,
        },
    };

    /// A CREATE whose id and signature are over `data` as it is written. Before it is signed, the first text of
    /// `change` is replaced by the second. Key 1 is the owner, so the signature is valid only if `signer` is 1.
    fn created(data: &str, change: (&str, &str), signer: u8) -> String {
        let owner = key(1).public();
        let condition = Condition::Ed25519(owner);
        let uri = Condition::Ed25519(owner).fingerprint().uri();
        let text = |id: &str, fulfillment: &str| {
            let text = format!(
                r#"{{"asset":{{"data":{data}}},"id":{id},"inputs":[{{"fulfillment":{fulfillment},"fulfills":null,"owners_before":["{owner}"]}}],"metadata":null,"operation":"CREATE","outputs":[{{"amount":"1","condition":{{"details":{{"public_key":"{owner}","type":"ed25519-sha-256"}},"uri":"{uri}"}},"public_keys":["{owner}"]}}],"version":"2.0"}}"#
            );
            text.replace(change.0, change.1)
        };
        let signature = key(signer).sign(&Sha3_256::digest(text("null", "null")));
        let fulfillment = Fulfillment::with(&condition, &mut |_| Some(signature)).unwrap();
        let fulfillment = format!("{:?}", fulfillment.to_text());
        let id = hex::encode(Sha3_256::digest(text("null", &fulfillment)));
        text(&format!("{id:?}"), &fulfillment)
    }

    /// The outcome of the last transaction of a block in protocols 1 and 2: the code of its refusal, or an empty text
    /// if it is committed.
    fn outcomes(body: &[Arc<[u8]>]) -> [&'static str; 2] {
        [1, 2].map(|protocol| {
            let mut ledger = Ledger::of(Electorate::of(&founders_of(protocol, &[1; 4]).0));
            match ledger.block(&candidates(body, |_| None)).outcomes.last().unwrap() {
                Outcome::Committed => "",
                Outcome::Refused(why) => why.code(),
            }
        })
    }

    #[test]
    fn only_protocol_2_accepts_any_language_and_any_spelling_of_numbers() {
        let good = |data| created(data, ("", ""), 1);
        let language = r#"{"language":"ja"}"#;
        let number = r#"{"btc":0.00005}"#;
        let zero = (r#""amount":"1""#, r#""amount":"0""#);
        let version = ("2.0", "2.1");
        let large = good(r#"{"btc":0.00005,"ean":1000000000000000000004}"#);
        #[rustfmt::skip]
        let table = [
            (good(r#"{"btc":5e-05,"language":"en"}"#),  ["", ""],                             "as in BigchainDB"),
            (good(language),                            ["LANGUAGE", ""],                     "another language"),
            (good(r#"{"a":[{"language":["en",7]}]}"#),  ["LANGUAGE", ""],                     "no language at all"),
            (created(language, zero, 1),                ["LANGUAGE", "AMOUNT_RANGE"],         "before a later fault"),
            (created(language, ("", ""), 2),            ["LANGUAGE", "SIG_INVALID"],          "before the signature"),
            (created(language, version, 1),             ["FIELD_VALUE", "FIELD_VALUE"],       "after the schema"),
            (good(r#"{"language":"ja","x.y":1}"#),      ["KEY_NAME", "KEY_NAME"],             "after key names"),
            (good(number),                              ["TX_ID_MISMATCH", ""],               "signed in JavaScript"),
            (good(r#"{"n":1.0E10}"#),                   ["TX_ID_MISMATCH", ""],               "signed in Java"),
            (good(r#"{"btc":0.00005,"language":"ja"}"#), ["TX_ID_MISMATCH", ""],              "both"),
            (created(number, version, 1),               ["TX_ID_MISMATCH", "FIELD_VALUE"],    "before the schema"),
            (created(number, ("", ""), 2),              ["TX_ID_MISMATCH", "SIG_INVALID"],    "by another key"),
            (good(number).replace("0.00005", "5e-05"),  ["TX_ID_MISMATCH", "TX_ID_MISMATCH"], "respelled by others"),
            (large.replace("00004}", "00005}"),         ["TX_ID_MISMATCH", "TX_ID_MISMATCH"], "another last digit"),
        ];
        for (text, wanted, why) in table {
            assert_eq!(outcomes(&[text.as_bytes().into()]), wanted, "{why}");
        }
    }

    #[test]
    fn only_protocol_2_accepts_the_owners_in_any_order() {
        let [a, b, c] = [1, 2, 3].map(key);
        let condition = Condition::all_of(&[a.public(), b.public()]);
        let shared = Share { amount: 1, condition: condition.clone() };
        let made = build::create("null", "null", &[shared], &a).unwrap();
        let asset = claimed_id(&made).unwrap();
        for (owners, wanted) in [
            (vec![&a, &b], ["", ""]),
            (vec![&b, &a], ["OWNER_MISMATCH", ""]),
            (vec![&a, &a], ["OWNER_MISMATCH"; 2]),
            (vec![&b, &a, &a], ["OWNER_MISMATCH"; 2]),
            (vec![&b, &c], ["OWNER_MISMATCH"; 2]),
        ] {
            let output = OutputReference { transaction: asset, index: 0 };
            let owners = owners.iter().map(|owner| owner.public()).collect();
            let spend = Spend { output, condition: condition.clone(), owners };
            let share = Share::to(c.public(), 1);
            let moved = build::transfer(asset, "null", &[spend], &[share], &[&a, &b]).unwrap();
            assert_eq!(outcomes(&[made.as_slice().into(), moved.into()]), wanted);
        }
    }
}
