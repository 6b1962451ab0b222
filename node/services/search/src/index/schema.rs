//! The fields of the index. There is one document for each committed transaction.
//!
//! * `place`: its position in the chain.
//! * `short_id`: the first four bytes of its id. A column costs less to write than a unique term. A later revision
//!   of a record has a second value there: the place of the revision that it replaces, marked with
//!   [`REPLACED_PLACE_BIT`].
//! * `terms`: hashes of its labels, of each path, and of each path with its value. A transfer also has
//!   the terms of its asset, so that conditions on outputs need no join.
//! * `columns`: numbers and strings at the paths that have a column, for ranges and sorting. Strings that are
//!   decimal numbers are also in a second column, as the nearest doubles.
//! * `asset_words`, `metadata_words`: the words for text search.
//!
//! The index's [`terms`] are hashes. [`Transaction::terms`] is something else: the members of `metadata.$cairn`.

use cairn_api_types::AssetOrigin;
use cairn_ledger::{block::Place, json::Value};
use tantivy::{
    Term,
    query::{Query, TermQuery},
    schema::{
        BytesOptions, FAST, Field, IndexRecordOption, JsonObjectOptions, Schema, TextFieldIndexing,
        TextOptions,
    },
};

use super::{
    columns::Columns,
    paths::PathCollector,
    places::pack_place,
    terms::{self, TermHash, label_term, word_terms},
    writer::{FieldValue, IndexDocument},
};
use crate::{Collection, filter::Root, label::short_id, transaction::Transaction};

// tantivy opens the column of a field by the field's name.
pub(super) const PLACE_FIELD: &str = "place";
pub(super) const SHORT_ID_FIELD: &str = "short_id";
const COLUMNS_FIELD: &str = "columns";

/// The column of short ids has two kinds of values. This bit is set in the packed place of a replaced revision, and
/// never in a short id, which has 32 bits. So a search for a short id never finds a place. A packed place would have
/// the bit by itself only from height 2^47 on.
///
/// The two kinds have nothing else in common: sharing the column only saves a field. A new field changes the schema,
/// and an index with another schema is rebuilt.
pub(super) const REPLACED_PLACE_BIT: u64 = 1 << 63;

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

/// The parts of a transaction's document that come from earlier transactions. One that creates its asset has none.
pub(super) struct Inherited<'a> {
    /// The data that its asset has at that point of the chain.
    pub(super) data: Option<Value<'a>>,
    /// The origin in the asset's CREATE.
    pub(super) origin: Option<AssetOrigin>,
    /// The revision that it replaces.
    pub(super) replaced: Option<Place>,
}

impl Fields {
    pub(super) fn new() -> Self {
        let mut schema = Schema::builder();
        // The text is already split into words, which are separated by spaces.
        let words = TextFieldIndexing::default()
            .set_tokenizer("whitespace")
            .set_index_option(IndexRecordOption::WithFreqs);
        let words = TextOptions::default().set_indexing_options(words);
        Self {
            place: schema.add_u64_field(PLACE_FIELD, FAST),
            short_id: schema.add_u64_field(SHORT_ID_FIELD, FAST),
            terms: schema.add_bytes_field("terms", BytesOptions::default().set_indexed()),
            // The tokenizer `raw` keeps each string whole.
            columns: schema
                .add_json_field(COLUMNS_FIELD, JsonObjectOptions::default().set_fast("raw")),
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

    /// Matches the documents with a term.
    pub(super) fn term_query(&self, term: TermHash) -> Box<dyn Query> {
        let term = Term::from_field_bytes(self.terms, &term);
        Box::new(TermQuery::new(term, IndexRecordOption::Basic))
    }

    /// Builds the document of a transaction. Its paths may get columns.
    pub(super) fn build_document(
        &self,
        place: Place,
        transaction: &Transaction<'_>,
        inherited: Inherited<'_>,
        paths: &mut PathCollector,
        columns: &mut Columns,
    ) -> IndexDocument {
        let mut document = IndexDocument::with_capacity(16);
        document.push(self.place, FieldValue::Integer(pack_place(place)));
        document.push(self.short_id, FieldValue::Integer(short_id(transaction.id())));

        let mut add_term = |term: TermHash| document.push(self.terms, FieldValue::Term(term));
        for term in transaction.labels(inherited.origin).iter().filter_map(label_term) {
            add_term(term);
        }
        if transaction.is_erased() {
            add_term(terms::ERASED);
        }
        if let Some(number) = transaction.revision() {
            if number > 1 {
                add_term(terms::LATER_REVISION);
            }
            // A revision deletes its record by retiring it.
            if transaction.terms().retire.is_some() {
                add_term(terms::DELETION);
            }
            add_term(terms::REVISION);
        }
        if let Some(data) = transaction.own_data().or(inherited.data.as_ref()) {
            paths.add(Root::Asset, data, &mut add_term);
        }
        if let Some(metadata) = transaction.metadata() {
            paths.add(Root::Metadata, metadata, &mut add_term);
        }
        let column_values = paths.finish(columns, &mut add_term);
        document.push(self.columns, column_values);

        for collection in [Collection::Assets, Collection::Metadata] {
            if let Some(value) = transaction.indexed_text(collection)
                && !value.is_null()
            {
                document.push(self.words(collection), FieldValue::Text(word_terms(value)));
            }
        }
        if let Some(replaced) = inherited.replaced {
            document.push(
                self.short_id,
                FieldValue::Integer(REPLACED_PLACE_BIT | pack_place(replaced)),
            );
        }
        document
    }
}

/// The name by which tantivy opens one of the columns.
pub(super) fn column_path(column: &str) -> String {
    format!("{COLUMNS_FIELD}.{column}")
}
