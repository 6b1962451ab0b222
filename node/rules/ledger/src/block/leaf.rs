//! The leaves of the Merkle tree over the transactions of a block. [`leaf_in`] computes one in any protocol.
//!
//! In protocol 1 a leaf hashes the whole transaction. From protocol 2 on it has one hash for each of two [`Parts`]: the
//! free-form *data*, which an erasure removes, and the *rest*. An erased transaction carries the hash of its data, so
//! its leaf, and with it each certificate and receipt, stays valid.
//!
//! From protocol 3 on an erasure keeps some values of the data, because the rules still need them. A third hash, the
//! *kept* hash, covers those, so that nobody can alter them afterwards. See `docs/reference/receipt.md`.

use std::ops::Range;

use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;
use sha2::{Digest, Sha256};

use super::{FederationLink, write_outcome};
use crate::{
    encoding::Writer,
    erasure::{ClaimedIds, claimed_ids, form::ErasedForm},
    execution::Outcome,
    ids::Hash,
    json::{self, Strictness},
    merkle,
    transaction::{RESERVED, is_only_salt, parse},
};

/// Domain tag of a leaf that hashes the whole transaction, in protocol 1.
const WHOLE_TAG: &[u8] = b"cairn/leaf/1";
/// Domain tag of a leaf with the hashes of the two parts, and no kept hash.
const PARTS_TAG: &[u8] = b"cairn/leaf/2";
/// Domain tag of a leaf with the hashes of the two parts, and a kept hash.
const PARTS_AND_KEPT_TAG: &[u8] = b"cairn/leaf/3";

/// The Merkle leaf of a transaction, whole or erased, in a block of any protocol. `link` is the
/// [`Header::federation`](super::Header::federation) of that block, which tells its protocol.
pub fn leaf_in(link: Option<&FederationLink>, index: u32, bytes: &[u8], outcome: &Outcome) -> Hash {
    match link {
        Some(link) => PartHashes::in_block(link, bytes, outcome).leaf(index, outcome),
        None => leaf(index, bytes, outcome),
    }
}

/// The Merkle leaf of a transaction in protocol 1 only; [`leaf_in`] is right for every protocol.
///
/// It is the hash over RFC 6962's leaf prefix, domain tag, index, length-prefixed bytes, and outcome (kind; for
/// refusals also number and length-prefixed text).
pub fn leaf(index: u32, bytes: &[u8], outcome: &Outcome) -> Hash {
    let mut front = Writer::tagged(&[merkle::LEAF_PREFIX]);
    front.raw(WHOLE_TAG).u32(index);
    front.u32(u32::try_from(bytes.len()).expect("a transaction is far below 4 GiB"));
    let mut back = Writer::default();
    write_outcome(&mut back, outcome);
    // Hashing in three pieces avoids a copy of the transaction.
    let hash = Sha256::new().chain_update(front.finish()).chain_update(bytes);
    Hash(hash.chain_update(back.finish()).finalize().into())
}

/// The Merkle leaf in protocol 2, and of a committed transaction in later ones. It commits to the [`Parts`] by a hash
/// each, so that a receipt is valid without the data. It needs no protocol: a kept hash comes only with terms, and no
/// transaction with terms is committed before protocol 3.
pub fn leaf_of_parts(index: u32, bytes: &[u8], outcome: &Outcome) -> Hash {
    PartHashes::of(bytes, outcome).leaf(index, outcome)
}

/// A transaction in two parts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Parts {
    /// The transaction with `null` in place of its free-form data. Empty if it was refused.
    pub rest: Vec<u8>,
    /// The free-form data: `asset.data` and `metadata` as they were written, each after its length. The
    /// whole transaction if it was refused.
    pub data: Vec<u8>,
}

impl Parts {
    /// Splits a transaction that has this outcome.
    pub fn of(transaction: &[u8], outcome: &Outcome) -> Self {
        if *outcome != Outcome::Committed {
            return Self { rest: Vec::new(), data: transaction.to_vec() };
        }
        let spans = data_spans(transaction);
        let mut rest = Vec::with_capacity(transaction.len());
        let mut data = Vec::new();
        write_rest(transaction, &spans, |piece| rest.extend_from_slice(piece));
        write_data(transaction, &spans, |piece| data.extend_from_slice(piece));
        Self { rest, data }
    }
}

/// The positions of the free-form data in a transaction. The span of a missing member is empty.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct DataSpans {
    pub(crate) asset_data: Range<usize>,
    pub(crate) metadata: Range<usize>,
}

/// The values from which the [`PartHashes`] of a committed transaction are computed.
pub(crate) struct LeafInput<'a> {
    pub(crate) transaction: &'a [u8],
    pub(crate) spans: DataSpans,
    /// The hash of what an erasure keeps of the data.
    pub(crate) kept: Option<Hash>,
}

/// The hashes in a leaf from protocol 2 on: the SHA-256 of each of the [`Parts`], and the kept hash, which is BLAKE3.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PartHashes {
    pub(crate) rest: [u8; 32],
    pub(crate) data: Hash,
    /// The hash of the values that outlast an erasure; `None` if there are none. Of a committed transaction these are
    /// its terms and the hashes that the rules need. Of a refused one they are the id and the asset that it claims.
    pub(crate) kept: Option<Hash>,
}

impl PartHashes {
    /// The hashes of a whole or an erased transaction. A refused one gets no kept hash here, because that depends on
    /// the protocol: see [`Self::in_block`].
    pub(crate) fn of(transaction: &[u8], outcome: &Outcome) -> Self {
        let form = ErasedForm::read(transaction, outcome);
        if *outcome != Outcome::Committed {
            let data = match form {
                Some(form) => form.erased.data_hash,
                None => Hash(Sha256::digest(transaction).into()),
            };
            return Self { rest: Sha256::digest([]).into(), data, kept: None };
        }
        if let Some(hashes) = form.and_then(Self::of_erased) {
            return hashes;
        }
        let spans = data_spans(transaction);
        let kept = kept_hash(transaction, &transaction[spans.metadata.clone()]);
        Self::of_committed(&LeafInput { transaction, spans, kept })
    }

    /// The hashes of a transaction in a block with this link. From protocol 3 on they cover the id and the asset that a
    /// refused transaction claims, so that nobody can pass it off as the target of an erasure.
    pub(crate) fn in_block(link: &FederationLink, transaction: &[u8], outcome: &Outcome) -> Self {
        let mut hashes = Self::of(transaction, outcome);
        if *outcome != Outcome::Committed && link.is_from_protocol_3() {
            hashes.kept = claimed_ids(transaction, outcome).map(|ClaimedIds { id, asset }| {
                let asset = asset.as_ref().map_or(&[][..], |asset| &asset.0);
                Hash(blake3::Hasher::new().update(&id.0).update(asset).finalize().into())
            });
        }
        hashes
    }

    /// The hashes of a committed transaction in its erased form.
    ///
    /// `None` if the form still has `asset.data`. The stated hash of the data would not cover that text, so anybody
    /// could have put it there. The caller then hashes the bytes as a whole transaction, which gives another leaf.
    fn of_erased(ErasedForm { text, erased }: ErasedForm) -> Option<Self> {
        let spans = data_spans(&text);
        if !matches!(&text[spans.asset_data.clone()], b"" | b"null") {
            return None;
        }
        let kept = erased.kept.hash_with(&text[spans.metadata.clone()]);
        let hashes = Self::of_committed(&LeafInput { transaction: &text, spans, kept });
        Some(Self { data: erased.data_hash, ..hashes })
    }

    pub(crate) fn of_committed(LeafInput { transaction, spans, kept }: &LeafInput<'_>) -> Self {
        let mut rest = Sha256::new();
        let mut data = Sha256::new();
        write_rest(transaction, spans, |piece| rest.update(piece));
        write_data(transaction, spans, |piece| data.update(piece));
        Self { rest: rest.finalize().into(), data: Hash(data.finalize().into()), kept: *kept }
    }

    /// Does [`Self::of_committed`] for several transactions. It is faster, because it hashes their parts together.
    pub(crate) fn of_all_committed(inputs: &[LeafInput<'_>]) -> Vec<Self> {
        // The parts of a transaction add two lengths and two `null`s to its bytes.
        let capacity = inputs.iter().map(|input| input.transaction.len() + 16).sum();
        let mut bytes = Vec::with_capacity(capacity);
        let mut boundaries = vec![0];
        for LeafInput { transaction, spans, .. } in inputs {
            write_rest(transaction, spans, |piece| bytes.extend_from_slice(piece));
            boundaries.push(bytes.len());
            write_data(transaction, spans, |piece| bytes.extend_from_slice(piece));
            boundaries.push(bytes.len());
        }
        let parts: Vec<_> = boundaries.windows(2).map(|pair| &bytes[pair[0]..pair[1]]).collect();
        let hashes = merkle::hash_all(&parts);
        let (hash_pairs, _) = hashes.as_chunks::<2>();
        hash_pairs
            .iter()
            .zip(inputs)
            .map(|([rest, data], input)| Self { rest: rest.0, data: *data, kept: input.kept })
            .collect()
    }

    pub(crate) fn leaf(&self, index: u32, outcome: &Outcome) -> Hash {
        let mut leaf = Writer::with_capacity(128);
        let tag = if self.kept.is_some() { PARTS_AND_KEPT_TAG } else { PARTS_TAG };
        leaf.u8(merkle::LEAF_PREFIX).raw(tag).u32(index).raw(&self.rest).raw(&self.data.0);
        if let Some(kept) = &self.kept {
            leaf.raw(&kept.0);
        }
        write_outcome(&mut leaf, outcome);
        Hash(Sha256::digest(leaf.finish()).into())
    }
}

/// The hash of what an erasure keeps of a whole transaction; `None` unless it has terms.
fn kept_hash(transaction: &[u8], metadata: &[u8]) -> Option<Hash> {
    // Most transactions have no terms, and need not be parsed. Terms are in the member `$cairn`, so metadata with terms
    // has a `$`, or a backslash that begins its escape.
    let may_have_terms = metadata.contains(&b'$') || metadata.contains(&b'\\');
    if !may_have_terms {
        return None;
    }
    // Only forged bytes fail to parse: see `data_spans`.
    let metadata = json::parse(metadata, Strictness::Lenient).ok()?;
    // Salt is no term: an erasure removes it with the data.
    if is_only_salt(metadata.get(RESERVED)?) {
        return None;
    }
    parse(transaction.into(), Strictness::Lenient).ok()?.kept_hash()
}

/// The bytes of a committed transaction with `null` for its `asset.data`, and with this `metadata` in place of its own.
pub(crate) fn with_metadata(transaction: &[u8], metadata: &[u8]) -> Vec<u8> {
    let rest = Parts::of(transaction, &Outcome::Committed).rest;
    let null_span = data_spans(&rest).metadata;
    [&rest[..null_span.start], metadata, &rest[null_span.end..]].concat()
}

/// Finds the free-form data in the bytes of a committed transaction.
pub(crate) fn data_spans(transaction: &[u8]) -> DataSpans {
    // A committed transaction always parses. But `Block::decode` hashes a block from a peer before it is verified, so
    // any bytes may claim to be committed. They get empty spans: the rest then has all of them, and the leaf matches
    // none that validators have signed.
    let FreeForm { asset, metadata } = serde_json::from_slice(transaction).unwrap_or_default();
    let span_of = |member: Member<'_>| {
        let Some(value) = member.0 else { return 0..0 };
        // The value is a slice of the transaction.
        let start = value.as_ptr().addr() - transaction.as_ptr().addr();
        start..start + value.len()
    };
    DataSpans { asset_data: span_of(asset.data), metadata: span_of(metadata) }
}

/// Writes [`Parts::rest`] of a committed transaction.
fn write_rest(transaction: &[u8], spans: &DataSpans, mut write: impl FnMut(&[u8])) {
    let mut spans = [&spans.asset_data, &spans.metadata];
    let mut from = 0;
    spans.sort_unstable_by_key(|span| span.start);
    for span in spans.into_iter().filter(|span| span.start < span.end) {
        write(&transaction[from..span.start]);
        write(b"null");
        from = span.end;
    }
    write(&transaction[from..]);
}

/// Writes [`Parts::data`] of a committed transaction.
fn write_data(transaction: &[u8], spans: &DataSpans, mut write: impl FnMut(&[u8])) {
    for span in [&spans.asset_data, &spans.metadata] {
        write(&u32::try_from(span.len()).expect("a transaction is far below 4 GiB").to_be_bytes());
        write(&transaction[span.clone()]);
    }
}

/// The members of a transaction that have free-form data, as they were written.
#[derive(Default, Deserialize)]
struct FreeForm<'a> {
    #[serde(borrow, default)]
    asset: Asset<'a>,
    #[serde(borrow, default)]
    metadata: Member<'a>,
}

#[derive(Default, Deserialize)]
struct Asset<'a> {
    #[serde(borrow, default)]
    data: Member<'a>,
}

/// A value as it was written; `None` if the member is missing. A plain `Option` would also read `null` as
/// `None`.
#[derive(Default)]
struct Member<'a>(Option<&'a str>);

impl<'de: 'a, 'a> Deserialize<'de> for Member<'a> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        <&RawValue>::deserialize(deserializer).map(|value| Self(Some(value.get())))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_free_form_data_is_apart_from_the_rest() {
        let apart = |asset: &str, metadata: &str| {
            let mut data = Writer::default();
            data.bytes(asset.as_bytes()).bytes(metadata.as_bytes());
            data.finish()
        };
        #[rustfmt::skip]
        let table = [
            (r#"{"asset":{"data":{"a":[1,"}"]}},"id":"x","metadata":{"b":1e3}}"#, r#"{"asset":{"data":null},"id":"x","metadata":null}"#, apart(r#"{"a":[1,"}"]}"#, r#"{"b":1e3}"#), "as drivers write it"),
            (r#"{ "metadata" : "é" , "asset" : { "data" : 7 } }"#,  r#"{ "metadata" : null , "asset" : { "data" : null } }"#,      apart("7", "\"é\""), "another order, and spaces"),
            (r#"{"asset":{"id":"x"},"metadata":null}"#,             r#"{"asset":{"id":"x"},"metadata":null}"#,                     apart("", "null"),   "a transfer"),
            (r#"{"asset":{"data":null}}"#,                          r#"{"asset":{"data":null}}"#,                                  apart("null", ""),   "no metadata"),
            (r#"{"\u0061sset":{"d\u0061ta":1}}"#,                   r#"{"\u0061sset":{"d\u0061ta":null}}"#,                        apart("1", ""),      "escaped names"),
        ];
        for (transaction, rest, data, why) in table {
            let parts = Parts::of(transaction.as_bytes(), &Outcome::Committed);
            assert_eq!(String::from_utf8(parts.rest).unwrap(), rest, "{why}");
            assert_eq!(parts.data, data, "{why}");
        }
    }
}
