//! The terms by which the index finds documents. *Term* is tantivy's word for a key of its inverted index, and has
//! nothing to do with the terms in a transaction's `metadata.$cairn`.
//!
//! The term of a label, a path or a value is a hash of 8 bytes. The term of a word is the word itself, or a hash if the
//! word is longer than 9 bytes. Terms are short because most documents have unique ones (ids, numbers, random text),
//! and each byte that differs from the neighbouring terms takes space in the index. A *run*, which is text without
//! blanks between words, has the terms of its characters and of each two neighbouring ones.

use std::borrow::Cow;

use cairn_api_types::AssetKind;
use cairn_ledger::{json::Value, terms::Subject};

use crate::{
    Label,
    filter::{Path, Root, Scalar, StringType},
    text::strings_in,
    words::{borrowed_words, character_pairs, is_run},
};

/// Longer words are replaced by a hash. Scores are computed from the original text.
const WORD_BYTES_MAX: usize = 9;

/// Only this many bytes of a word are hashed, together with its length. Different longer words may
/// have the same hash; reading the transactions distinguishes them.
const WORD_BYTES_HASHED: usize = 48;

/// Identifies a path. It is computed key by key, so a path shares the work of its parent.
pub(super) type PathHash = [u8; 16];

/// The hash of a label, or of a path and its value. With a billion of them, a search finds a wrong document once in ten
/// billion times. The transactions of a page are read and checked, but [`crate::Search::count`] trusts the terms.
pub(super) type TermHash = [u8; 8];

/// The term of all transactions that create assets.
pub(super) const CREATION: TermHash = [0; 8];

/// The term of all erased transactions.
pub(super) const ERASED: TermHash = [1; 8];

/// The term of all revisions of records.
pub(super) const REVISION: TermHash = [2; 8];

/// The term of the revisions after the first.
pub(super) const LATER_REVISION: TermHash = [3; 8];

/// The term of the revisions that delete their record.
pub(super) const DELETION: TermHash = [4; 8];

/// `tag` differs for each kind of hash, so that equal parts give different hashes.
fn hash<const BYTES: usize>(tag: u8, parts: &[&[u8]]) -> [u8; BYTES] {
    // SHA-256 would take a tenth of the time of indexing, on processors without instructions for it.
    let mut hasher = blake3::Hasher::new();
    hasher.update(&[tag]);
    for part in parts {
        hasher.update(part);
    }
    let hash = hasher.finalize();
    std::array::from_fn(|index| hash.as_bytes()[index])
}

pub(super) fn hash_root(root: Root) -> PathHash {
    hash(b'r', &[root.name().as_bytes()])
}

pub(super) fn hash_child(parent: &PathHash, key: &str) -> PathHash {
    hash(b'k', &[parent, key.as_bytes()])
}

pub(super) fn hash_path(path: &Path) -> PathHash {
    path.parts().into_iter().fold(hash_root(path.root), |parent, key| hash_child(&parent, key))
}

/// The term of documents with a label. `None` for an id, which is found in a column, for several classes, which have
/// a term each, and for the kind of ordinary assets, which are found by excluding the other kinds.
pub(super) fn label_term(label: &Label) -> Option<TermHash> {
    Some(match label {
        Label::Kind(AssetKind::Asset) | Label::AnyClass(_) | Label::Id(_) => return None,
        Label::Creation => CREATION,
        Label::Kind(kind) => hash(b'K', &[kind.to_string().as_bytes()]),
        Label::Class(name) => hash(b'C', &[name.as_bytes()]),
        Label::Issuer(key) => hash(b'I', &[&key.0]),
        Label::About(Subject::Asset(asset)) => hash(b'A', &[&asset.0]),
        Label::About(Subject::Key(key)) => hash(b'H', &[&key.0]),
        Label::Parent(asset) => hash(b'P', &[&asset.0]),
        Label::File(sha256) => hash(b'F', &[&sha256.0]),
        Label::Group(group) => hash(b'G', &[&group.0]),
        Label::Move(chain) => hash(b'M', &[&chain.0]),
        Label::NewClass => hash(b'N', &[]),
        Label::Vote(number) => hash(b'V', &[&number.to_be_bytes()]),
    })
}

/// The term of documents that have a value other than `null` at a path.
pub(super) fn exists_term(path: &PathHash) -> TermHash {
    hash(b'x', &[path])
}

/// The term of documents that have numbers or strings at a path, and that the path's column does not describe: the path
/// had no column when the document was added, the document has both numbers and strings there, or its first value there
/// is neither a number nor a string.
pub(super) fn irregular_term(path: &PathHash) -> TermHash {
    hash(b'o', &[path])
}

/// The term of documents whose values at a path are all decimal strings, or all times, and are in its column for them.
pub(super) fn typed_term(path: &PathHash, strings: StringType) -> TermHash {
    hash(b'd', &[path, &[strings as u8]])
}

/// The term of documents that have any decimal string at a path.
pub(super) fn decimal_term(path: &PathHash) -> TermHash {
    hash(b'D', &[path])
}

/// The term of documents that have this value at a path.
pub(super) fn equals_term(path: &PathHash, scalar: &Scalar) -> TermHash {
    match scalar {
        Scalar::Null => hash(b'0', &[path]),
        Scalar::Bool(value) => hash(b'b', &[path, &[u8::from(*value)]]),
        Scalar::Number(value) => hash(b'n', &[path, &value.to_bits().to_be_bytes()]),
        Scalar::Text(value) => equals_text_term(path, value),
    }
}

/// The term of documents that have this number at any path without a column.
pub(super) fn number_term(number: f64) -> TermHash {
    hash(b'u', &[&number.to_bits().to_be_bytes()])
}

/// Like [`equals_term`], for a borrowed string.
pub(super) fn equals_text_term(path: &PathHash, text: &str) -> TermHash {
    hash(b's', &[path, text.as_bytes()])
}

/// The terms of all words of a document, separated by spaces.
pub(super) fn word_terms(value: &Value<'_>) -> String {
    let mut terms = String::with_capacity(64);
    let mut add_term = |term: &str| {
        terms.push_str(term);
        terms.push(' ');
    };
    for string in strings_in(value) {
        for word in borrowed_words(string.text, string.language) {
            if !is_run(&word) {
                add_term(&word_term(&word));
                continue;
            }
            for character in word.chars() {
                add_term(character.encode_utf8(&mut [0; 4]));
            }
            for pair in character_pairs(&word) {
                add_term(pair);
            }
        }
    }
    terms
}

/// The terms that all documents with a word of a search have.
pub(super) fn search_terms(word: &str) -> Vec<String> {
    if is_run(word) && word.chars().count() > 1 {
        return character_pairs(word).map(str::to_owned).collect();
    }
    vec![word_term(word).into_owned()]
}

/// Whether only the documents with a word have its terms. Words that are longer than the hashed bytes can share a
/// term, and the pairs of a run can occur apart.
pub(super) fn has_exact_term(word: &str) -> bool {
    word.len() <= WORD_BYTES_HASHED && search_terms(word).len() == 1
}

/// The term of a word: the word itself, or 54 bits of its hash as nine characters. Neither contains
/// a space.
fn word_term(word: &str) -> Cow<'_, str> {
    if word.len() <= WORD_BYTES_MAX {
        return word.into();
    }
    let head = &word.as_bytes()[..word.len().min(WORD_BYTES_HASHED)];
    let bits = u64::from_be_bytes(hash(b'w', &[&word.len().to_be_bytes(), head]));
    let six_bits = |index: usize| (bits >> (6 * index)) as u8 & 0x3F;
    (0..WORD_BYTES_MAX).map(|index| char::from(b'@' + six_bits(index))).collect()
}
