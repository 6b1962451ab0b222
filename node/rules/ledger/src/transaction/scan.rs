//! Reads the usual transaction in one pass: a CREATE or TRANSFER in canonical form, outside a group, with one
//! key for each input and output. Its text is hashed where it lies, and only its free-form data becomes a tree.
//!
//! The scanner refuses nothing. It accepts a subset of what [`super::schema`] and [`super::body`] accept, with
//! the same result, and leaves every other text to them. A check that is added there must be added here.

#[cfg(test)]
mod tests;

use std::{ops::Range, str::FromStr};

use super::{
    Document, Input, Operation, Output, OwnedClaim, body::TransactionBody, canonical::Canonical,
    reserved, schema,
};
use crate::{
    block::DataSpans,
    condition::{self, Condition, Fingerprint, Fulfillment},
    ids::{KEY_CHARACTERS_MIN, OutputReference, PublicKey, TransactionId},
    json::{self, Strictness, Value},
    limits::{AMOUNT_MAX, INPUTS_MAX, JSON_DEPTH_MAX, OUTPUTS_MAX, TRANSACTION_BYTES_MAX},
    signature,
};

/// The checked fields of a transaction.
pub(super) struct Scanned {
    pub(super) operation: Operation,
    pub(super) body: TransactionBody,
    pub(super) data_spans: DataSpans,
}

/// Reads a usual transaction. Its id, key names and terms are not checked. `scratch` is any buffer.
pub(super) fn scan<'t>(
    bytes: &'t [u8],
    strictness: Strictness,
    scratch: &mut Vec<u8>,
) -> Option<Document<'t>> {
    const START: &[u8] = br#"{"asset":{""#;
    if bytes.len() > TRANSACTION_BYTES_MAX || !bytes.starts_with(START) {
        return None;
    }
    let scanner = Scanner {
        text: std::str::from_utf8(bytes).ok()?,
        at: START.len(),
        strictness,
        scratch,
        body: TransactionBody {
            asset: None,
            inputs: Vec::with_capacity(1),
            outputs: Vec::with_capacity(1),
            claims: Vec::with_capacity(1),
        },
        fulfillments: Vec::new(),
    };
    scanner.transaction()
}

struct Scanner<'t, 's> {
    text: &'t str,
    at: usize,
    strictness: Strictness,
    scratch: &'s mut Vec<u8>,
    body: TransactionBody,
    fulfillments: Vec<Range<usize>>,
}

impl<'t> Scanner<'t, '_> {
    fn transaction(mut self) -> Option<Document<'t>> {
        let (operation, asset, data_span) = if self.skip(r#"data":"#).is_some() {
            let (data, span) = self.free_form(2)?;
            (Operation::Create, vec![("data".into(), data)], span)
        } else {
            self.skip(r#"id":"#)?;
            self.body.asset = Some(self.hash()?);
            (Operation::Transfer, Vec::new(), 0..0)
        };
        self.skip(r#"},"id":"#)?;
        let (id, id_span) = self.spanned(Self::string)?;
        self.skip(r#","inputs":["#)?;
        self.elements(if operation.makes_asset() { 1 } else { INPUTS_MAX }, Self::input)?;
        self.skip(r#","metadata":"#)?;
        let (metadata, metadata_span) = self.free_form(1)?;
        require(metadata.as_object().is_none_or(|members| !members.is_empty()))?;
        self.skip(r#","operation":"#)?;
        require(self.string()? == operation.name())?;
        self.skip(r#","outputs":["#)?;
        self.elements(OUTPUTS_MAX, Self::output)?;
        self.skip(r#","version":"2.0"}"#)?;
        let total: u128 = self.body.outputs.iter().map(|output| u128::from(output.amount)).sum();
        require(self.at == self.text.len() && total <= u128::from(AMOUNT_MAX))?;

        let value = Value::Object(vec![
            ("asset".into(), Value::Object(asset)),
            ("id".into(), Value::String(id.into())),
            ("metadata".into(), metadata),
        ]);
        // The hash of a group's member needs the whole tree.
        require(reserved::member(&value).is_none_or(|terms| terms.get("group").is_none()))?;
        let data_spans = DataSpans { asset_data: data_span, metadata: metadata_span };
        Some(Document {
            value,
            canonical: Canonical::in_place(self.text.as_bytes(), id_span, self.fulfillments),
            scanned: Some(Scanned { operation, body: self.body, data_spans }),
        })
    }

    fn input(&mut self) -> Option<()> {
        self.skip(r#"{"fulfillment":"#)?;
        let (text, span) = self.spanned(Self::string)?;
        let Ok(Fulfillment::Ed25519 { key, signature }) = Fulfillment::parse(text, self.strictness)
        else {
            return None;
        };
        let spends = if self.body.asset.is_some() {
            Some(self.reference()?)
        } else {
            self.skip(r#","fulfills":null"#)?;
            self.require_sound(&key)?;
            None
        };
        self.skip(r#","owners_before":["#)?;
        require(public_key(self.string()?)? == key)?;
        let fulfils = Fingerprint::of_key(&key);
        self.fulfillments.push(span);
        self.body.claims.push(OwnedClaim { input: self.body.inputs.len(), key, signature });
        self.body.inputs.push(Input { owners_before: vec![key], spends, fulfils });
        self.skip("]}")
    }

    fn reference(&mut self) -> Option<OutputReference> {
        self.skip(r#","fulfills":{"output_index":"#)?;
        let index = self.integer()?;
        self.skip(r#","transaction_id":"#)?;
        let transaction = self.hash()?;
        self.skip("}")?;
        Some(OutputReference { transaction, index })
    }

    fn output(&mut self) -> Option<()> {
        self.skip(r#"{"amount":""#)?;
        let amount = self.integer().filter(|amount| *amount > 0)?;
        self.skip(r#"","condition":{"details":{"public_key":"#)?;
        let owner = self.string()?;
        let key = public_key(owner)?;
        self.skip(r#","type":"ed25519-sha-256"},"uri":"#)?;
        require(condition::is_uri_of_key(self.string()?, &key))?;
        self.skip(r#"},"public_keys":[""#)?;
        self.skip(owner)?;
        self.require_sound(&key)?;
        let condition = Condition::Ed25519(key);
        self.body.outputs.push(Output { amount, condition, public_keys: vec![key] });
        self.skip(r#""]}"#)
    }

    fn require_sound(&self, key: &PublicKey) -> Option<()> {
        require(self.strictness == Strictness::Lenient || signature::is_sound(key))
    }

    /// Reads null or an object in canonical form, which `depth` objects enclose.
    fn free_form(&mut self, depth: usize) -> Option<(Value<'t>, Range<usize>)> {
        let rest = &self.text[self.at..];
        let (value, length) = json::parse_prefix(rest, JSON_DEPTH_MAX - depth)?;
        require(matches!(value, Value::Null | Value::Object(_)))?;
        self.scratch.clear();
        self.scratch.reserve(length);
        json::write_canonical(&value, self.scratch);
        require(self.scratch[..] == rest.as_bytes()[..length])?;
        self.at += length;
        Some((value, self.at - length..self.at))
    }

    /// Reads 1 to `most` elements, and the end of their array.
    fn elements(&mut self, most: usize, element: impl Fn(&mut Self) -> Option<()>) -> Option<()> {
        for _ in 0..most {
            element(self)?;
            if self.skip(",").is_none() {
                return self.skip("]");
            }
        }
        None
    }

    fn hash(&mut self) -> Option<TransactionId> {
        self.string().filter(|digits| schema::is_hash(digits))?.parse().ok()
    }

    /// Reads digits without a leading zero.
    fn integer<T: FromStr>(&mut self) -> Option<T> {
        let rest = &self.text[self.at..];
        let digits = &rest[..rest.bytes().take_while(u8::is_ascii_digit).count()];
        require(digits == "0" || !digits.starts_with('0'))?;
        self.at += digits.len();
        digits.parse().ok()
    }

    /// Reads a string without escapes.
    fn string(&mut self) -> Option<&'t str> {
        self.skip("\"")?;
        let rest = &self.text[self.at..];
        let string = &rest[..json::plain_bytes(rest.as_bytes())];
        self.at += string.len();
        self.skip("\"")?;
        Some(string)
    }

    fn spanned<T>(&mut self, read: impl Fn(&mut Self) -> Option<T>) -> Option<(T, Range<usize>)> {
        let start = self.at;
        Some((read(self)?, start..self.at))
    }

    #[inline]
    fn skip(&mut self, expected: &str) -> Option<()> {
        require(self.text.as_bytes()[self.at..].starts_with(expected.as_bytes()))?;
        self.at += expected.len();
        Some(())
    }
}

fn public_key(text: &str) -> Option<PublicKey> {
    require(text.len() >= KEY_CHARACTERS_MIN)?;
    text.parse().ok()
}

fn require(holds: bool) -> Option<()> {
    holds.then_some(())
}
