//! The fields of the index. There is one document for each committed transaction.
//!
//! * `place`: its position in the chain.
//! * `short_id`: the first four bytes of its id. A column costs less to write than a unique term. A later revision
//!   of a record has a second value there: the place of the revision that it replaces, with the bit [`REPLACED`].
//! * `terms`: hashes of its labels, of each path, and of each path with its value. A transfer also has
//!   the terms of its asset, so that conditions on outputs need no join.
//! * `columns`: numbers and strings at the paths that have a column, for ranges and sorting. Strings that are
//!   decimal numbers are also in a second column, as the nearest doubles.
//! * `asset_words`, `metadata_words`: the words for text search.
//!
//! Terms are hashes of 8 bytes, and words longer than 9 bytes are hashed. Most documents have
//! unique terms (ids, numbers, random text), and each byte that differs from the neighbouring terms
//! takes space in the index. Text without blanks between words has the terms of its characters and of
//! each two neighbouring ones.

use std::borrow::Cow;

use cairn_api_types::{AssetKind, AssetOrigin};
use cairn_ledger::{
    block::Place, ids::Height, json::Value, limits::BLOCK_TRANSACTIONS_MAX, terms::Subject,
};
use tantivy::schema::{
    BytesOptions, FAST, Field, IndexRecordOption, JsonObjectOptions, Schema, TextFieldIndexing,
    TextOptions,
};

use super::{
    columns::Columns,
    paths::Paths,
    writer::{FieldValue, FieldValues},
};
use crate::{
    Collection, Label,
    document::{Root, Transaction},
    filter::{Path, Scalar},
    label::short_id,
    text,
    words::{Language, borrowed_words, is_run, pairs},
};

/// Longer words are replaced by a hash. Scores are computed from the original text.
const WORD_BYTES_MAX: usize = 9;

/// Only this many bytes of a word are hashed, together with its length. Different longer words may
/// have the same hash; reading the transactions distinguishes them.
pub(super) const WORD_BYTES_HASHED: usize = 48;

/// The hash of a path.
pub(super) type Name = [u8; 16];

/// The hash of a path and its value. With a billion of them, a search finds a wrong document once
/// in ten billion times. Found transactions are always read and checked.
pub(super) type Fact = [u8; 8];

/// The fields of a document.
#[derive(Clone, Debug)]
pub(super) struct Fields {
    pub(super) schema: Schema,
    pub(super) place: Field,
    pub(super) short_id: Field,
    pub(super) terms: Field,
    pub(super) columns: Field,
    pub(super) asset_words: Field,
    pub(super) metadata_words: Field,
}

/// The term of all transactions that create assets.
pub(super) const MAKES: Fact = [0; 8];

/// The term of all erased transactions.
pub(super) const ERASED: Fact = [1; 8];

/// The term of all revisions of records.
pub(super) const REVISION: Fact = [2; 8];

/// The term of the revisions after the first.
pub(super) const REPLACES: Fact = [3; 8];

/// The term of the revisions that delete their record.
pub(super) const DELETES: Fact = [4; 8];

/// Marks a packed place among the short ids, which have 32 bits.
pub(super) const REPLACED: u64 = 1 << 63;

impl Fields {
    pub(super) fn new() -> Self {
        let mut schema = Schema::builder();
        // The text is already split into words, which are separated by spaces.
        let words = TextFieldIndexing::default()
            .set_tokenizer("whitespace")
            .set_index_option(IndexRecordOption::WithFreqs);
        let words = TextOptions::default().set_indexing_options(words);
        Self {
            place: schema.add_u64_field("place", FAST),
            short_id: schema.add_u64_field("short_id", FAST),
            terms: schema.add_bytes_field("terms", BytesOptions::default().set_indexed()),
            columns: schema.add_json_field("columns", JsonObjectOptions::default().set_fast("raw")),
            asset_words: schema.add_text_field("asset_words", words.clone()),
            metadata_words: schema.add_text_field("metadata_words", words),
            schema: schema.build(),
        }
    }

    pub(super) fn words(&self, collection: Collection) -> Field {
        match collection {
            Collection::Assets => self.asset_words,
            Collection::Metadata => self.metadata_words,
        }
    }

    /// Creates the document of a transaction. It takes the data and the origin of its asset, unless it
    /// creates that.
    pub(super) fn document(
        &self,
        place: Place,
        transaction: &Transaction<'_>,
        (data, origin): (Option<Value<'_>>, Option<AssetOrigin>),
        (paths, columns): (&mut Paths, &mut Columns),
    ) -> FieldValues {
        let mut values = Vec::with_capacity(16);
        values.push((self.place, FieldValue::Integer(pack(place))));
        values.push((self.short_id, FieldValue::Integer(short_id(transaction.id()))));
        let data = transaction.own_data().or(data.as_ref());
        let mut add_term = |term| values.push((self.terms, FieldValue::Term(term)));
        transaction.labels(origin).iter().filter_map(label_term).for_each(&mut add_term);
        if transaction.is_erased() {
            add_term(ERASED);
        }
        if let Some(number) = transaction.revision() {
            let others =
                [(number > 1).then_some(REPLACES), transaction.terms().retire.map(|_| DELETES)];
            others.into_iter().flatten().chain([REVISION]).for_each(&mut add_term);
        }
        for (root, value) in [(Root::Asset, data), (Root::Metadata, transaction.metadata())] {
            if let Some(value) = value {
                paths.add(root, value, &mut add_term);
            }
        }
        let in_columns = paths.finish(columns, &mut add_term);
        values.push((self.columns, in_columns));
        for collection in [Collection::Assets, Collection::Metadata] {
            if let Some(value) = transaction.text(collection).filter(|value| !value.is_null()) {
                values.push((self.words(collection), FieldValue::Text(word_terms(value))));
            }
        }
        FieldValues(values)
    }
}

const PLACE_BITS: u32 = 16;
const _: () = assert!(BLOCK_TRANSACTIONS_MAX <= 1 << PLACE_BITS);

/// Encodes a place as one number, in the order of the chain. Heights of 48 bits last for millions
/// of years.
pub(super) fn pack(place: Place) -> u64 {
    let height = place.height.0.min(u64::MAX >> PLACE_BITS);
    (height << PLACE_BITS) | u64::from(place.index).min((1 << PLACE_BITS) - 1)
}

pub(super) fn unpack(place: u64) -> Place {
    let index = u32::try_from(place & ((1 << PLACE_BITS) - 1)).expect("16 bits fit 32");
    Place { height: Height(place >> PLACE_BITS), index }
}

fn hash<const BYTES: usize>(tag: u8, parts: &[&[u8]]) -> [u8; BYTES] {
    // Processors without instructions for SHA-256 spent a tenth of their time on it.
    let mut hasher = blake3::Hasher::new();
    hasher.update(&[tag]);
    for part in parts {
        hasher.update(part);
    }
    let hash = hasher.finalize();
    std::array::from_fn(|at| hash.as_bytes()[at])
}

pub(super) fn root_name(root: Root) -> Name {
    hash(b'r', &[root.name().as_bytes()])
}

pub(super) fn child_name(parent: &Name, key: &str) -> Name {
    hash(b'k', &[parent, key.as_bytes()])
}

/// The hash of a path.
pub(super) fn path_name(path: &Path) -> Name {
    path.keys.iter().fold(root_name(path.root), |parent, key| child_name(&parent, key))
}

/// The term of documents with a label. Ids have a column, and the usual kind is the absence of the others.
pub(super) fn label_term(label: &Label) -> Option<Fact> {
    Some(match label {
        Label::Kind(AssetKind::Asset) | Label::Id(_) => return None,
        Label::Creation => MAKES,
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

/// The term of documents that have a value at a path.
pub(super) fn exists_term(path: &Name) -> Fact {
    hash(b'x', &[path])
}

/// The term of documents with values at a path that are not in its column.
pub(super) fn odd_term(path: &Name) -> Fact {
    hash(b'o', &[path])
}

/// The term of documents whose values at a path are all decimal strings, and are in its column of decimals.
pub(super) fn decimal_term(path: &Name) -> Fact {
    hash(b'd', &[path])
}

/// The term of documents that have this value at a path.
pub(super) fn equals_term(path: &Name, scalar: &Scalar) -> Fact {
    match scalar {
        Scalar::Null => hash(b'0', &[path]),
        Scalar::Bool(value) => hash(b'b', &[path, &[u8::from(*value)]]),
        Scalar::Number(value) => hash(b'n', &[path, &value.to_bits().to_be_bytes()]),
        Scalar::Text(value) => equals_text_term(path, value),
    }
}

/// The term of documents that have this number at any path without a column.
pub(super) fn number_term(number: f64) -> Fact {
    hash(b'u', &[&number.to_bits().to_be_bytes()])
}

pub(super) fn equals_text_term(path: &Name, text: &str) -> Fact {
    hash(b's', &[path, text.as_bytes()])
}

/// The terms of all words of a document, separated by spaces.
fn word_terms(value: &Value<'_>) -> String {
    let mut strings = Vec::new();
    text::collect(value, Language::English, &mut strings);
    let mut terms = String::with_capacity(64);
    let mut add = |term: &str| {
        terms.push_str(term);
        terms.push(' ');
    };
    for word in strings.into_iter().flat_map(|(text, language)| borrowed_words(text, language)) {
        if is_run(&word) {
            word.chars().for_each(|c| add(c.encode_utf8(&mut [0; 4])));
            pairs(&word).for_each(&mut add);
        } else {
            add(&word_term(&word));
        }
    }
    terms
}

/// The terms that all documents with a word of a search have.
pub(super) fn search_terms(word: &str) -> Vec<String> {
    let pairs: Vec<String> =
        if is_run(word) { pairs(word).map(str::to_owned).collect() } else { Vec::new() };
    if pairs.is_empty() { vec![word_term(word).into_owned()] } else { pairs }
}

/// The term of a word: the word itself, or 54 bits of its hash as nine characters. Neither contains
/// a space.
fn word_term(word: &str) -> Cow<'_, str> {
    if word.len() <= WORD_BYTES_MAX {
        return word.into();
    }
    let head = &word.as_bytes()[..word.len().min(WORD_BYTES_HASHED)];
    let bits = u64::from_be_bytes(hash(b'w', &[&word.len().to_be_bytes(), head]));
    (0..WORD_BYTES_MAX).map(|at| char::from(b'@' + ((bits >> (6 * at)) as u8 & 0x3F))).collect()
}
