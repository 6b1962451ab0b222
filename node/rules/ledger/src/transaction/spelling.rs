//! Explains two refusals to the client, with details that blocks do not record: which number has caused a wrong id, and
//! which output index was too large.
//!
//! JSON writers spell some numbers differently, such as `0.00005` and `5e-05`. An id is the hash of a text with
//! Python's spelling, so a signer whose writer has another one computes another id. Protocol 1 refuses that id. Later
//! protocols accept it if the number arrives in the signer's spelling.

use super::{canonical::Canonical, free_form::asset_data, python::ECHO_BYTES_MAX};
use crate::{
    ids::{OutputReference, TransactionId},
    json::{self, Spelling, Strictness, Value, truncated},
    limits::TRANSACTION_BYTES_MAX,
};

/// A number that the signer spelled in another way than ids require.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RespelledNumber {
    /// Where it is, for example `asset.data.price`.
    pub path: String,
    /// The number as the signer spelled it.
    pub signed: String,
    /// The number as ids require it.
    pub canonical: String,
}

/// The first number because of which the id of a transaction does not match. `None` if the id would
/// not match with another spelling of its numbers either.
pub fn respelled_number(bytes: &[u8]) -> Option<RespelledNumber> {
    if bytes.len() > TRANSACTION_BYTES_MAX {
        return None;
    }
    let transaction = json::parse(bytes, Strictness::Strict).ok()?;
    let claimed: TransactionId = transaction.get("id")?.as_str()?.parse().ok()?;
    let gives_claimed_id = |spelling: &Spelling| {
        Canonical::with_spelling(&transaction, *spelling).hash().id == claimed
    };
    let spelling = [Spelling::Written, Spelling::JavaScript].into_iter().find(gives_claimed_id)?;
    let free_form =
        [("asset.data", asset_data(&transaction)), ("metadata", transaction.get("metadata"))];
    free_form
        .into_iter()
        .find_map(|(name, value)| find_respelled(value?, spelling, &mut name.to_owned()))
}

/// Finds the first number in `value` that `spelling` changes. `path` begins as the path of `value`, and is the buffer
/// for the paths within it.
fn find_respelled(
    value: &Value<'_>,
    spelling: Spelling,
    path: &mut String,
) -> Option<RespelledNumber> {
    let length = path.len();
    match value {
        Value::Number(text) => {
            let signed = spelling.of(text);
            let canonical = Spelling::Python.of(text);
            (signed != canonical).then(|| RespelledNumber {
                path: truncate_for_message(path),
                signed: truncate_for_message(&signed),
                canonical: truncate_for_message(&canonical),
            })
        }
        Value::Array(elements) => elements.iter().enumerate().find_map(|(index, element)| {
            path.truncate(length);
            path.push_str(&format!("[{index}]"));
            find_respelled(element, spelling, path)
        }),
        Value::Object(members) => members.iter().find_map(|(key, member)| {
            path.truncate(length);
            path.push('.');
            path.push_str(key);
            find_respelled(member, spelling, path)
        }),
        Value::Null | Value::Bool(_) | Value::String(_) => None,
    }
}

fn truncate_for_message(text: &str) -> String {
    truncated(text, ECHO_BYTES_MAX).to_owned()
}

/// The `output_index` as it is written in the input that `spends` was read from. An index that does
/// not fit into 32 bits is read as the largest one, which no transaction has.
pub fn written_output_index(bytes: &[u8], spends: OutputReference) -> Option<String> {
    let transaction = json::parse(bytes, Strictness::Strict).ok()?;
    transaction.get("inputs")?.as_array()?.iter().find_map(|input| {
        let fulfills = input.get("fulfills")?;
        let Some(Value::Number(digits)) = fulfills.get("output_index") else { return None };
        let id: TransactionId = fulfills.get("transaction_id")?.as_str()?.parse().ok()?;
        let index: u32 = digits.parse().unwrap_or(u32::MAX);
        (id == spends.transaction && index == spends.index).then(|| truncate_for_message(digits))
    })
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::{
        refusal::Refusal,
        signature::SigningKey,
        transaction::{
            build::{Share, Spend, create, transfer},
            parse, refusal_in_protocol_1,
        },
    };

    /// A transaction whose id covers its numbers in the spelling `hashed`, and whose text has the spelling `sent`.
    fn signed(data: &str, hashed: Spelling, sent: Spelling) -> Vec<u8> {
        let key = SigningKey::from_seed([1; 32]);
        let made = create(data, "null", &[Share::to(key.public(), 1)], &key).unwrap();
        let value = json::parse(&made, Strictness::Strict).unwrap();
        let id = Canonical::with_spelling(&value, hashed).hash().id.to_string();
        let fulfillment = value.get("inputs").unwrap().as_array().unwrap()[0].get("fulfillment");
        let fulfillment = fulfillment.unwrap().as_str().unwrap().to_owned();
        Canonical::with_spelling(&value, sent).fill(Some(&id), &[Some(fulfillment)])
    }

    #[test]
    fn an_id_over_another_spelling_names_the_number() {
        use Spelling::{JavaScript, Python, Written};
        #[rustfmt::skip]
        let table = [
            (r#"{"btc":0.00005}"#,           JavaScript, JavaScript, Some(("asset.data.btc", "0.00005", "5e-05"))),
            (r#"{"btc":0.00005}"#,           JavaScript, Python,     Some(("asset.data.btc", "0.00005", "5e-05"))),
            (r#"{"a":[1,{"b":1.0E10}]}"#,    Written,    Written,    Some(("asset.data.a[1].b", "1.0E10", "10000000000.0"))),
            (r#"{"a":[0.5,{"b":0.0000001}]}"#, JavaScript, JavaScript, Some(("asset.data.a[1].b", "1e-7", "1e-07"))),
            (r#"{"btc":0.00005}"#,           Python,     JavaScript, None),
            (r#"{"btc":249.99}"#,            JavaScript, JavaScript, None),
        ];
        for (data, signer, sender, wanted) in table {
            let bytes = signed(data, signer, sender);
            let found = respelled_number(&bytes);
            let parts = found.as_ref().map(|RespelledNumber { path, signed, canonical }| {
                (path.as_str(), signed.as_str(), canonical.as_str())
            });
            let refusal = refusal_in_protocol_1(&bytes);
            if wanted.is_some() {
                assert!(matches!(refusal, Some(Refusal::IdMismatch { .. })), "{data}: {refusal:?}");
                assert_eq!(parts, wanted, "{data}, {signer:?}, {sender:?}");
            } else {
                assert_eq!(refusal, None, "{data}");
            }
        }
        let other = signed(r#"{"btc":0.00005}"#, Python, Python);
        let other = String::from_utf8(other).unwrap().replace("5e-05", "6e-05");
        assert_eq!(respelled_number(other.as_bytes()), None, "another number is another content");
    }

    #[test]
    fn built_transactions_have_the_digits_that_were_given() {
        let key = SigningKey::from_seed([1; 32]);
        for number in ["0.1234567890123456789", "1e3", "1.50", "1000000000000000000004", "0.00001"]
        {
            let data = format!(r#"{{"n":{number}}}"#);
            let made = create(&data, &data, &[Share::to(key.public(), 1)], &key).unwrap();
            let text = String::from_utf8(made.clone()).unwrap();
            assert_eq!(text.matches(&data).count(), 2, "{text}");
            let parsed = parse(Arc::from(made), Strictness::Strict).unwrap();
            assert!(crate::transaction::admit(vec![parsed]).pop().unwrap().is_ok(), "{number}");
        }
    }

    #[test]
    fn an_index_beyond_32_bits_is_found_as_it_was_written() {
        let key = SigningKey::from_seed([1; 32]);
        let spent = OutputReference { transaction: TransactionId([2; 32]), index: u32::MAX };
        let spends = [Spend::of(key.public(), spent)];
        let shares = [Share::to(key.public(), 1)];
        let made = transfer(spent.transaction, "null", &spends, &shares, &[&key]).unwrap();
        let text = String::from_utf8(made).unwrap().replace("4294967295", "4294967296");
        assert_eq!(written_output_index(text.as_bytes(), spent).as_deref(), Some("4294967296"));
        let other = OutputReference { index: 0, ..spent };
        assert_eq!(written_output_index(text.as_bytes(), other), None);
    }
}
