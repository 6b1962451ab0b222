//! Computes a transaction's id and the messages that its owners sign.
//!
//! The id is the hash of the canonical JSON with `"id":null`. The signed message is the hash with
//! all fulfillments null too, and the reference to the spent output appended. Both hashes are
//! computed from one text, and their common prefix is hashed once.
//!
//! *Canonical* JSON has sorted keys, no white space, and numbers as Python spells them. The hash is SHA3-256. A
//! [`Sponge`] is the state of an unfinished hash; several of them absorb their texts in parallel.

use std::{borrow::Cow, io::Write, iter::once, ops::Range};

use crate::{
    ids::{Hash, OutputReference, TransactionId},
    json::{Spelling, Text, Value, write_canonical_text, write_spelled},
    sponge::{Sponge, absorb, digests},
};

/// The canonical JSON of a transaction, with the positions of the values that are hashed as null.
pub(super) struct Canonical<'t> {
    text: Cow<'t, [u8]>,
    /// Empty when there is no id.
    id: Range<usize>,
    fulfillments: Vec<Range<usize>>,
}

/// The two hashes over a transaction.
pub(super) struct Hashes {
    pub(super) id: TransactionId,
    pub(super) signing: SigningHash,
}

/// The state of the hash that an input's owners sign, before the spent output is appended.
pub(super) struct SigningHash(Sponge);

/// The parts of the message that the owners of one input sign.
pub(super) struct SignedInput {
    signing: Sponge,
    spends: Option<OutputReference>,
}

impl SigningHash {
    /// The hash of the text with id and fulfillments null.
    pub(super) fn body_hash(&self) -> Hash {
        Hash(digests(&mut [self.0.clone()]).next().expect("each sponge has a digest"))
    }

    pub(super) fn for_input(&self, spends: Option<OutputReference>) -> SignedInput {
        SignedInput { signing: self.0.clone(), spends }
    }
}

impl<'t> Canonical<'t> {
    /// Writes the canonical JSON of any value. Only objects have an id and fulfillments.
    pub(super) fn new(value: &Value<'_>) -> Self {
        Self::with_spelling(value, Spelling::Python)
    }

    /// Like [`Self::new`], with any spelling of numbers.
    pub(super) fn with_spelling(value: &Value<'_>, spelling: Spelling) -> Self {
        let text = Vec::with_capacity(2048);
        let mut writer = CanonicalWriter { text, spelling, id: 0..0, fulfillments: vec![] };
        match value.as_object() {
            Some(members) => writer.write_transaction(members),
            None => writer.write_value(value),
        }
        let CanonicalWriter { text, spelling: _, id, fulfillments } = writer;
        Self { text: text.into(), id, fulfillments }
    }

    /// Borrows a text that is canonical already.
    pub(super) fn in_place(
        text: &'t [u8],
        id: Range<usize>,
        fulfillments: Vec<Range<usize>>,
    ) -> Self {
        Self { text: text.into(), id, fulfillments }
    }

    pub(super) fn hash(&self) -> Hashes {
        hash_all(&[self]).next().expect("hash returns one result per text")
    }

    /// Returns the text with this id and these fulfillments, one for each input. `None` is written as null.
    pub(super) fn fill(&self, id: Option<&str>, fulfillments: &[Option<String>]) -> Vec<u8> {
        let to_json = |text: Option<&str>| match text {
            Some(text) => format!("\"{text}\""),
            None => "null".to_owned(),
        };
        self.fill_with_json(&to_json(id), fulfillments.iter().map(|text| to_json(text.as_deref())))
    }

    /// Like [`Self::fill`], but the id and the fulfillments are any JSON.
    pub(super) fn fill_with_json(
        &self,
        id: &str,
        fulfillments: impl IntoIterator<Item = String>,
    ) -> Vec<u8> {
        // The capacity is an estimate that covers the fulfillment of one key.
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

    /// The offset of the first fulfillment. Keys are sorted, so the asset, which is most of a
    /// CREATE, and the id come before it.
    fn prefix_end(&self) -> usize {
        self.fulfillments.first().map_or(self.text.len(), |span| span.start)
    }

    /// The pieces of the text that both hashes cover: up to the first fulfillment, with the id null.
    fn prefix(&self) -> impl Iterator<Item = &[u8]> {
        let id: &[u8] = if self.id.is_empty() { b"" } else { b"null" };
        [&self.text[..self.id.start], id, &self.text[self.id.end..self.prefix_end()]].into_iter()
    }

    /// The pieces of the text after the prefix, with the values at `nulls` replaced by null.
    fn suffix<'c>(&'c self, nulls: &'c [Range<usize>]) -> impl Iterator<Item = &'c [u8]> {
        let mut from = self.prefix_end();
        let tail_start = nulls.last().map_or(from, |span| span.end);
        let pieces_up_to = move |span: &Range<usize>| {
            let text = &self.text[from..span.start];
            from = span.end;
            [text, b"null"]
        };
        nulls.iter().flat_map(pieces_up_to).chain(once(&self.text[tail_start..]))
    }
}

/// Computes the result of [`Canonical::hash`] for several transactions at once.
pub(super) fn hash_all(texts: &[&Canonical<'_>]) -> impl Iterator<Item = Hashes> + use<> {
    let mut id_sponges = vec![Sponge::default(); texts.len()];
    absorb(id_sponges.iter_mut().zip(texts).map(|(sponge, text)| (sponge, text.prefix())));

    let mut signing_sponges = id_sponges.clone();
    let with_fulfillments =
        id_sponges.iter_mut().zip(texts).map(|(sponge, text)| (sponge, text.suffix(&[])));
    let without_fulfillments = signing_sponges
        .iter_mut()
        .zip(texts)
        .map(|(sponge, text)| (sponge, text.suffix(&text.fulfillments)));
    absorb(with_fulfillments.chain(without_fulfillments));

    let ids: Vec<_> = digests(&mut id_sponges).map(TransactionId).collect();
    ids.into_iter()
        .zip(signing_sponges)
        .map(|(id, sponge)| Hashes { id, signing: SigningHash(sponge) })
}

/// Computes the message that the owners of each input sign, in order.
pub(super) fn signed_messages(inputs: impl Iterator<Item = SignedInput>) -> Vec<[u8; 32]> {
    let (count, _) = inputs.size_hint();
    // The texts of all spent outputs, one after the other. An id has 64 digits, and an index up to 10.
    let mut references = Vec::with_capacity(74 * count);
    let mut spans = Vec::with_capacity(count);
    let mut sponges = Vec::with_capacity(count);
    for SignedInput { signing, spends } in inputs {
        let start = references.len();
        if let Some(OutputReference { transaction, index }) = spends {
            write!(references, "{transaction}{index}").expect("a vector takes all bytes");
        }
        spans.push(start..references.len());
        sponges.push(signing);
    }
    let spending = sponges.iter_mut().zip(spans).filter(|(_, span)| !span.is_empty());
    absorb(spending.map(|(sponge, span)| (sponge, once(&references[span]))));
    digests(&mut sponges).collect()
}

/// Writes canonical JSON, and records where the id and the fulfillments are.
struct CanonicalWriter {
    text: Vec<u8>,
    spelling: Spelling,
    id: Range<usize>,
    fulfillments: Vec<Range<usize>>,
}

impl CanonicalWriter {
    fn write_value(&mut self, value: &Value<'_>) {
        write_spelled(value, self.spelling, &mut self.text);
    }

    fn write_transaction(&mut self, members: &[(Text<'_>, Value<'_>)]) {
        self.text.push(b'{');
        for (index, (key, value)) in members.iter().enumerate() {
            self.write_key(index, key);
            match (key.as_ref(), value) {
                ("id", value) => {
                    let start = self.text.len();
                    self.write_value(value);
                    self.id = start..self.text.len();
                }
                ("inputs", Value::Array(inputs)) => self.write_inputs(inputs),
                (_, value) => self.write_value(value),
            }
        }
        self.text.push(b'}');
    }

    /// The id is checked before the schema, so this and the other methods write values of any shape.
    fn write_inputs(&mut self, inputs: &[Value<'_>]) {
        self.text.push(b'[');
        for (index, input) in inputs.iter().enumerate() {
            if index > 0 {
                self.text.push(b',');
            }
            match input.as_object() {
                Some(members) => self.write_input(members),
                None => self.write_value(input),
            }
        }
        self.text.push(b']');
    }

    fn write_input(&mut self, members: &[(Text<'_>, Value<'_>)]) {
        self.text.push(b'{');
        for (index, (key, value)) in members.iter().enumerate() {
            self.write_key(index, key);
            let start = self.text.len();
            self.write_value(value);
            if key == "fulfillment" {
                self.fulfillments.push(start..self.text.len());
            }
        }
        self.text.push(b'}');
    }

    fn write_key(&mut self, index: usize, key: &Text<'_>) {
        if index > 0 {
            self.text.push(b',');
        }
        write_canonical_text(key, &mut self.text);
        self.text.push(b':');
    }
}
