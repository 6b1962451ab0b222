//! Reads the usual transaction in one pass: a CREATE or TRANSFER in canonical form, outside a group, with one
//! key for each input and output. Its text is hashed where it lies, and only its free-form data becomes a tree.
//!
//! The scanner refuses nothing. It accepts a subset of what [`super::schema`] and [`super::body`] accept, with
//! the same result, and leaves every other text to them. A check that is added there must be added here.

#[cfg(test)]
mod tests;

use std::{ops::Range, str::FromStr};

use super::{
    Input, InputSignature, Operation, Output, body::TransactionBody, canonical::Canonical,
    parser::Document, reserved, schema,
};
use crate::{
    block::DataSpans,
    condition::{self, Condition, Fingerprint, Fulfillment},
    ids::{KEY_CHARACTERS_MIN, OutputReference, PublicKey, TransactionId},
    json::{self, Strictness, Value},
    limits::{AMOUNT_MAX, INPUTS_MAX, JSON_DEPTH_MAX, OUTPUTS_MAX, TRANSACTION_BYTES_MAX},
    signature,
};

/// The number of objects around `asset.data`, and around `metadata`.
const ASSET_DATA_DEPTH: usize = 2;
const METADATA_DEPTH: usize = 1;

/// The fields that the scanner has checked, and that the tree of its [`Document`] lacks.
pub(super) struct Scanned {
    pub(super) operation: Operation,
    pub(super) body: TransactionBody,
    pub(super) data_spans: DataSpans,
}

/// Reads a usual transaction. Its id, key names and terms are not checked. The caller checks those.
/// `scratch` is a buffer that the caller reuses to save allocations; its content does not matter.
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
        offset: START.len(),
        strictness,
        scratch,
        body: TransactionBody {
            asset: None,
            inputs: Vec::with_capacity(1),
            outputs: Vec::with_capacity(1),
            signatures: Vec::with_capacity(1),
        },
        fulfillments: Vec::new(),
    };
    scanner.read_transaction()
}

/// Each method that reads advances `offset`, and returns `None` if the text is not that of a usual transaction.
struct Scanner<'t, 's> {
    text: &'t str,
    offset: usize,
    strictness: Strictness,
    scratch: &'s mut Vec<u8>,
    body: TransactionBody,
    /// The position in `text` of the fulfillment of each input.
    fulfillments: Vec<Range<usize>>,
}

impl<'t> Scanner<'t, '_> {
    fn read_transaction(mut self) -> Option<Document<'t>> {
        let (operation, asset, data_span) = if self.skip(r#"data":"#).is_some() {
            let (data, span) = self.read_free_form(ASSET_DATA_DEPTH)?;
            (Operation::Create, vec![("data".into(), data)], span)
        } else {
            self.skip(r#"id":"#)?;
            self.body.asset = Some(self.read_hash()?);
            // A TRANSFER has no `asset.data`, so the span of that data is empty.
            (Operation::Transfer, Vec::new(), 0..0)
        };
        self.skip(r#"},"id":"#)?;
        let (id, id_span) = self.read_spanned(Self::read_string)?;
        self.skip(r#","inputs":["#)?;
        self.read_elements(if operation.makes_asset() { 1 } else { INPUTS_MAX }, Self::read_input)?;
        self.skip(r#","metadata":"#)?;
        let (metadata, metadata_span) = self.read_free_form(METADATA_DEPTH)?;
        // The schema allows null as metadata, but not an empty object.
        require(metadata.as_object().is_none_or(|members| !members.is_empty()))?;
        self.skip(r#","operation":"#)?;
        require(self.read_string()? == operation.name())?;
        self.skip(r#","outputs":["#)?;
        self.read_elements(OUTPUTS_MAX, Self::read_output)?;
        self.skip(r#","version":"2.0"}"#)?;
        let total: u128 = self.body.outputs.iter().map(|output| u128::from(output.amount)).sum();
        require(self.offset == self.text.len() && total <= u128::from(AMOUNT_MAX))?;

        let value = Value::Object(vec![
            ("asset".into(), Value::Object(asset)),
            ("id".into(), Value::String(id.into())),
            ("metadata".into(), metadata),
        ]);
        // A member of a group is left to the full parser: its member hash is computed from the whole tree.
        require(reserved::member(&value).is_none_or(|terms| terms.get("group").is_none()))?;
        let data_spans = DataSpans { asset_data: data_span, metadata: metadata_span };
        Some(Document {
            value,
            canonical: Canonical::in_place(self.text.as_bytes(), id_span, self.fulfillments),
            scanned: Some(Scanned { operation, body: self.body, data_spans }),
        })
    }

    fn read_input(&mut self) -> Option<()> {
        self.skip(r#"{"fulfillment":"#)?;
        let (text, span) = self.read_spanned(Self::read_string)?;
        let Ok(Fulfillment::Ed25519 { key, signature }) = Fulfillment::parse(text, self.strictness)
        else {
            return None;
        };
        let spends = if self.body.asset.is_some() {
            Some(self.read_reference()?)
        } else {
            self.skip(r#","fulfills":null"#)?;
            // Only the key of an issuer is checked here. The key that spends an output was checked with that output.
            self.require_sound(&key)?;
            None
        };
        self.skip(r#","owners_before":["#)?;
        require(parse_key(self.read_string()?)? == key)?;
        let fulfils = Fingerprint::of_key(&key);
        self.fulfillments.push(span);
        self.body.signatures.push(InputSignature {
            input: self.body.inputs.len(),
            key,
            proxy: None,
            signature,
        });
        self.body.inputs.push(Input { owners_before: vec![key], spends, fulfils });
        self.skip("]}")
    }

    fn read_reference(&mut self) -> Option<OutputReference> {
        self.skip(r#","fulfills":{"output_index":"#)?;
        let index = self.read_integer()?;
        self.skip(r#","transaction_id":"#)?;
        let transaction = self.read_hash()?;
        self.skip("}")?;
        Some(OutputReference { transaction, index })
    }

    fn read_output(&mut self) -> Option<()> {
        self.skip(r#"{"amount":""#)?;
        let amount = self.read_integer().filter(|amount| *amount > 0)?;
        self.skip(r#"","condition":{"details":{"public_key":"#)?;
        let owner = self.read_string()?;
        let key = parse_key(owner)?;
        self.skip(r#","type":"ed25519-sha-256"},"uri":"#)?;
        require(condition::is_uri_of_key(self.read_string()?, &key))?;
        self.skip(r#"},"public_keys":[""#)?;
        // `public_keys` must repeat the key of the condition.
        self.skip(owner)?;
        self.require_sound(&key)?;
        let condition = Condition::Ed25519(key);
        self.body.outputs.push(Output { amount, condition, public_keys: vec![key] });
        self.skip(r#""]}"#)
    }

    /// The strict rules refuse keys that no key generator makes: see [`signature::is_sound`].
    fn require_sound(&self, key: &PublicKey) -> Option<()> {
        require(self.strictness == Strictness::Lenient || signature::is_sound(key))
    }

    /// Reads null or an object in canonical form, which `depth` objects enclose.
    fn read_free_form(&mut self, depth: usize) -> Option<(Value<'t>, Range<usize>)> {
        let rest = &self.text[self.offset..];
        let (value, length) = json::parse_prefix(rest, JSON_DEPTH_MAX - depth)?;
        require(matches!(value, Value::Null | Value::Object(_)))?;
        self.scratch.clear();
        self.scratch.reserve(length);
        json::write_canonical(&value, self.scratch);
        require(self.scratch[..] == rest.as_bytes()[..length])?;
        self.offset += length;
        Some((value, self.offset - length..self.offset))
    }

    /// Reads 1 to `count_max` elements, and the end of their array.
    fn read_elements(
        &mut self,
        count_max: usize,
        element: impl Fn(&mut Self) -> Option<()>,
    ) -> Option<()> {
        for _ in 0..count_max {
            element(self)?;
            if self.skip(",").is_none() {
                return self.skip("]");
            }
        }
        None
    }

    fn read_hash(&mut self) -> Option<TransactionId> {
        self.read_string().filter(|digits| schema::is_hash(digits))?.parse().ok()
    }

    /// Reads digits without a leading zero.
    fn read_integer<T: FromStr>(&mut self) -> Option<T> {
        let rest = &self.text[self.offset..];
        let digits = &rest[..rest.bytes().take_while(u8::is_ascii_digit).count()];
        require(digits == "0" || !digits.starts_with('0'))?;
        self.offset += digits.len();
        digits.parse().ok()
    }

    /// Reads a string without escapes.
    fn read_string(&mut self) -> Option<&'t str> {
        self.skip("\"")?;
        let rest = &self.text[self.offset..];
        let string = &rest[..json::plain_bytes(rest.as_bytes())];
        self.offset += string.len();
        self.skip("\"")?;
        Some(string)
    }

    /// Calls `read`, and returns its result with the range of the text that it has read.
    fn read_spanned<T>(
        &mut self,
        read: impl Fn(&mut Self) -> Option<T>,
    ) -> Option<(T, Range<usize>)> {
        let start = self.offset;
        Some((read(self)?, start..self.offset))
    }

    /// Advances over `expected`, if the text continues with it.
    #[inline]
    fn skip(&mut self, expected: &str) -> Option<()> {
        require(self.text.as_bytes()[self.offset..].starts_with(expected.as_bytes()))?;
        self.offset += expected.len();
        Some(())
    }
}

fn parse_key(text: &str) -> Option<PublicKey> {
    // The schema refuses a shorter text, even if it decodes to a key.
    require(text.len() >= KEY_CHARACTERS_MIN)?;
    text.parse().ok()
}

fn require(holds: bool) -> Option<()> {
    holds.then_some(())
}
