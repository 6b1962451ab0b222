//! Computes a transaction's id and the messages that its owners sign.
//!
//! The id is the hash of the canonical JSON with `"id":null`. The signed message is the hash with
//! all fulfillments null too, and the reference to the spent output appended. Both hashes are
//! computed from one text, and their common prefix is hashed once.

use std::{borrow::Cow, io::Write, iter::once, ops::Range};

use super::sponge::{Sponge, absorb, digests};
use crate::{
    ids::{Hash, OutputReference, TransactionId},
    json::{Spelling, Value, write_canonical_text, write_spelled},
};

/// The canonical JSON of a transaction, with the positions of the values that are hashed as null.
pub(super) struct Canonical<'t> {
    text: Cow<'t, [u8]>,
    /// Empty when there is no id.
    id: Range<usize>,
    fulfillments: Vec<Range<usize>>,
}

/// The state of the hash that an input's owners sign, before the spent output is appended.
#[derive(Clone)]
pub(super) struct SigningHash(Sponge);

impl SigningHash {
    /// The hash of the text with id and fulfillments null.
    pub(super) fn body_hash(&self) -> Hash {
        Hash(digests(&mut [self.0.clone()]).next().expect("each sponge has a digest"))
    }
}

impl<'t> Canonical<'t> {
    /// A text that is canonical already.
    pub(super) fn in_place(
        text: &'t [u8],
        id: Range<usize>,
        fulfillments: Vec<Range<usize>>,
    ) -> Self {
        Self { text: text.into(), id, fulfillments }
    }

    /// Writes the canonical JSON of any value. Only objects have an id and fulfillments.
    pub(super) fn of(value: &Value<'_>) -> Self {
        Self::spelled(value, Spelling::Python)
    }

    /// The same with another spelling of numbers.
    pub(super) fn spelled(value: &Value<'_>, spelling: Spelling) -> Self {
        let text = Vec::with_capacity(2048);
        let mut writer = CanonicalWriter { text, spelling, id: 0..0, fulfillments: vec![] };
        match value.as_object() {
            Some(members) => writer.transaction(members),
            None => writer.value(value),
        }
        let CanonicalWriter { text, spelling: _, id, fulfillments } = writer;
        Self { text: text.into(), id, fulfillments }
    }

    /// The computed id, and the state of the signed hash.
    pub(super) fn hash(&self) -> (TransactionId, SigningHash) {
        hash(&[self]).next().expect("hash returns one result per text")
    }

    /// The offset of the first fulfillment. Keys are sorted, so the asset, which is most of a
    /// CREATE, and the id come before it.
    fn first(&self) -> usize {
        self.fulfillments.first().map_or(self.text.len(), |span| span.start)
    }

    /// The text that both hashes cover: up to the first fulfillment.
    fn shared(&self) -> impl Iterator<Item = &[u8]> {
        let id: &[u8] = if self.id.is_empty() { b"" } else { b"null" };
        [&self.text[..self.id.start], id, &self.text[self.id.end..self.first()]].into_iter()
    }

    /// The text from the first fulfillment on, with the values at `nulls` replaced by null.
    fn rest<'c>(&'c self, nulls: &'c [Range<usize>]) -> impl Iterator<Item = &'c [u8]> {
        let mut from = self.first();
        let last = nulls.last().map_or(from, |span| span.end);
        let until = move |span: &Range<usize>| {
            let text = &self.text[from..span.start];
            from = span.end;
            [text, b"null"]
        };
        nulls.iter().flat_map(until).chain(once(&self.text[last..]))
    }

    /// The text with this id and these fulfillments, one for each input.
    pub(super) fn filled(&self, id: Option<&str>, fulfillments: &[Option<String>]) -> Vec<u8> {
        let quoted =
            |text: Option<&str>| text.map_or("null".to_owned(), |text| format!("\"{text}\""));
        self.replaced(&quoted(id), fulfillments.iter().map(|one| quoted(one.as_deref())))
    }

    /// The text with this id and these fulfillments, both as JSON.
    pub(super) fn replaced(
        &self,
        id: &str,
        fulfillments: impl IntoIterator<Item = String>,
    ) -> Vec<u8> {
        let mut out = Vec::with_capacity(self.text.len() + 256 * self.fulfillments.len());
        out.extend_from_slice(&self.text[..self.id.start]);
        out.extend_from_slice(id.as_bytes());
        let mut from = self.id.end;
        for (span, fulfillment) in self.fulfillments.iter().zip(fulfillments) {
            out.extend_from_slice(&self.text[from..span.start]);
            out.extend_from_slice(fulfillment.as_bytes());
            from = span.end;
        }
        out.extend_from_slice(&self.text[from..]);
        out
    }
}

/// Computes the result of [`Canonical::hash`] for several transactions at once.
pub(super) fn hash(
    all: &[&Canonical<'_>],
) -> impl Iterator<Item = (TransactionId, SigningHash)> + use<> {
    let mut ids = vec![Sponge::default(); all.len()];
    absorb(ids.iter_mut().zip(all).map(|(id, one)| (id, one.shared())));
    let mut signing = ids.clone();
    let signed = signing.iter_mut().zip(all).map(|(it, one)| (it, one.rest(&one.fulfillments)));
    absorb(ids.iter_mut().zip(all).map(|(id, one)| (id, one.rest(&[]))).chain(signed));
    let ids: Vec<_> = digests(&mut ids).map(TransactionId).collect();
    ids.into_iter().zip(signing.into_iter().map(SigningHash))
}

/// Computes the message that the owners of each input sign, in order.
pub(super) fn messages(
    inputs: impl Iterator<Item = (SigningHash, Option<OutputReference>)>,
) -> Vec<[u8; 32]> {
    // An id has 64 digits, and an index up to 10.
    let mut text = Vec::with_capacity(74 * inputs.size_hint().0);
    let mut append = |spends| {
        let start = text.len();
        if let Some(OutputReference { transaction, index }) = spends {
            write!(text, "{transaction}{index}").expect("a vector takes all bytes");
        }
        start..text.len()
    };
    let (mut sponges, spent): (Vec<_>, Vec<_>) =
        inputs.map(|(signing, spends)| (signing.0, append(spends))).unzip();
    let spending = sponges.iter_mut().zip(spent).filter(|(_, span)| !span.is_empty());
    absorb(spending.map(|(it, span)| (it, once(&text[span]))));
    digests(&mut sponges).collect()
}

struct CanonicalWriter {
    text: Vec<u8>,
    spelling: Spelling,
    id: Range<usize>,
    fulfillments: Vec<Range<usize>>,
}

impl CanonicalWriter {
    fn value(&mut self, value: &Value<'_>) {
        write_spelled(value, self.spelling, &mut self.text);
    }

    fn transaction(&mut self, members: &[(crate::json::Text<'_>, Value<'_>)]) {
        self.text.push(b'{');
        for (at, (key, value)) in members.iter().enumerate() {
            self.key(at, key);
            match (key.as_ref(), value) {
                ("id", value) => {
                    let start = self.text.len();
                    self.value(value);
                    self.id = start..self.text.len();
                }
                ("inputs", Value::Array(inputs)) => self.inputs(inputs),
                (_, value) => self.value(value),
            }
        }
        self.text.push(b'}');
    }

    fn inputs(&mut self, inputs: &[Value<'_>]) {
        self.text.push(b'[');
        for (at, input) in inputs.iter().enumerate() {
            if at > 0 {
                self.text.push(b',');
            }
            match input.as_object() {
                Some(members) => self.input(members),
                None => self.value(input),
            }
        }
        self.text.push(b']');
    }

    fn input(&mut self, members: &[(crate::json::Text<'_>, Value<'_>)]) {
        self.text.push(b'{');
        for (at, (key, value)) in members.iter().enumerate() {
            self.key(at, key);
            let start = self.text.len();
            self.value(value);
            if key == "fulfillment" {
                self.fulfillments.push(start..self.text.len());
            }
        }
        self.text.push(b'}');
    }

    fn key(&mut self, at: usize, key: &crate::json::Text<'_>) {
        if at > 0 {
            self.text.push(b',');
        }
        write_canonical_text(key, &mut self.text);
        self.text.push(b':');
    }
}
