//! Text search with the index. The index ranks the documents that have the words; the best are read and scored.

use cairn_ledger::{
    block::Place,
    ids::{Height, TransactionId},
};
use cairn_query::At;
use cairn_store::{Located, StoreError, paged::rehearse};
use tantivy::{
    Term,
    collector::TopDocs,
    query::{BooleanQuery, Occur, Query, TermQuery},
    schema::{Field, IndexRecordOption},
};

use super::{
    Index, Snapshot,
    conditions::{Clauses, all_of},
    places::{pack_place, packed_places, unpack_place},
    terms::{self, has_exact_term, search_terms},
};
use crate::{Collection, Matches, Words, ranking::Ranking, records, text::TextQuery};

/// Maximum number of transactions that are read and scored, unless the caller asks for more results. If more match,
/// those that the index ranks highest are read.
const SCORED_MAX: usize = 1000;
/// Maximum number of transactions that are read in any case. A search with phrases reads so many, because the index
/// has no phrases.
const READ_MAX: usize = 10_000;
/// So many transactions share their calls to TiKV. A rehearsal has room for them even if they are large.
const READ_TOGETHER: usize = 256;
/// Maximum number of transaction ids in a search text that are looked up.
const IDS_MAX: usize = 64;

impl Index {
    /// Finds transactions that contain the words, the best first.
    pub(crate) fn search_text(
        &self,
        collection: Collection,
        words: Words<'_>,
        most: usize,
    ) -> Result<At<Matches>, StoreError> {
        let query = TextQuery::parse(words);
        let snapshot = self.snapshot()?;
        let height = snapshot.height;
        let Matches { mut places, is_complete } =
            self.run_search(|| self.find_by_words(&snapshot, collection, &query, most))?;
        places.extend(self.find_by_ids(words.text, height)?);
        // `Ranking` takes each transaction once, and in the order of the chain.
        places.sort_unstable_by_key(|place| pack_place(*place));
        places.dedup();
        let new_ranking = || Ranking::new(&*self.store, collection, &query, height);
        let score = |ranking: &mut Ranking<'_>, place: Place| match self.store.transaction(place)? {
            Some(bytes) => ranking.add(place, &bytes),
            None => Ok(()),
        };
        let mut ranking = new_ranking();
        for chunk in places.chunks(READ_TOGETHER) {
            let _scope = rehearse(&*self.store, chunk, |place| score(&mut new_ranking(), **place));
            chunk.iter().try_for_each(|place| score(&mut ranking, *place))?;
        }
        Ok(At { height, found: Matches::first(most, ranking.into_best_first(), is_complete) })
    }

    /// The transactions whose ids the text contains, and for the id of a record also its last revision. Ids are
    /// searchable text, but are not in the index. They are taken from the original text, because the words of a query
    /// are stemmed.
    fn find_by_ids(&self, text: &str, as_of: Height) -> Result<Vec<Place>, StoreError> {
        let words = text.split(|c: char| !c.is_ascii_alphanumeric());
        let mut places = Vec::new();
        for id in words.filter_map(|word| word.parse::<TransactionId>().ok()).take(IDS_MAX) {
            if let Some(Located::Committed(place)) = self.store.locate(&id)?
                && place.height <= as_of
            {
                places.push(place);
                places.extend(records::last_revision_place(&*self.store, id, as_of)?);
            }
        }
        Ok(places)
    }

    /// The transactions that contain one of the words. Of too many, only those that the index ranks highest.
    fn find_by_words(
        &self,
        snapshot: &Snapshot,
        collection: Collection,
        text_query: &TextQuery,
        most: usize,
    ) -> tantivy::Result<Matches> {
        let query = self.build_word_query(snapshot, collection, text_query)?;
        let limit =
            if text_query.has_phrases() { READ_MAX } else { most.clamp(SCORED_MAX, READ_MAX) };
        // One further document shows whether the limit has cut the result.
        let best = snapshot.search(&*query, &TopDocs::with_limit(limit + 1).order_by_score())?;
        let is_complete = best.len() <= limit;
        let addresses = best.into_iter().take(limit).map(|(_, address)| address);
        let packed = packed_places(&snapshot.searcher, addresses)?;
        Ok(Matches { places: packed.into_iter().map(unpack_place).collect(), is_complete })
    }

    fn build_word_query(
        &self,
        snapshot: &Snapshot,
        collection: Collection,
        text_query: &TextQuery,
    ) -> tantivy::Result<Box<dyn Query>> {
        let fields = &self.state.fields;
        let field = fields.words(collection);
        let mut query = wanted_words_query(field, text_query);
        let mut clauses = Clauses::new();
        // A document can have the terms of a word without having the word, and must not be excluded then. That concerns
        // long words, and runs of a script without blanks, such as Chinese (see `has_exact_term`). Such words are
        // checked only when the transactions are scored.
        for word in text_query.excluded_words.iter().filter(|word| has_exact_term(word)) {
            clauses.push((Occur::MustNot, word_query(field, word, IndexRecordOption::Basic)));
        }
        let builder = self.query_builder(snapshot);
        if let Some(label) = &text_query.label {
            builder.add_label_clauses(label, &mut clauses);
        }
        if collection == Collection::Assets && builder.count(terms::LATER_REVISION)? > 0 {
            // The data of a later revision is in its metadata. Without such revisions the query stays a plain union,
            // which is faster (see below).
            let in_metadata = wanted_words_query(fields.metadata_words, text_query);
            let in_revisions = BooleanQuery::intersection(vec![
                in_metadata,
                fields.term_query(terms::LATER_REVISION),
            ]);
            query = Box::new(BooleanQuery::union(vec![query, Box::new(in_revisions)]));
            clauses
                .push((Occur::MustNot, self.revisions.replaced_query(&builder, snapshot.height)?));
        }
        // tantivy skips blocks of documents with lower scores only in a union that is not nested.
        if clauses.is_empty() {
            return Ok(query);
        }
        clauses.push((Occur::Must, query));
        Ok(all_of(clauses))
    }
}

fn wanted_words_query(field: Field, text_query: &TextQuery) -> Box<dyn Query> {
    let queries =
        text_query.words.iter().map(|word| word_query(field, word, IndexRecordOption::WithFreqs));
    if text_query.needs_all_words() {
        return Box::new(BooleanQuery::intersection(queries.collect()));
    }
    Box::new(BooleanQuery::union(queries.collect()))
}

/// Matches the documents that have all terms of a word.
fn word_query(field: Field, word: &str, option: IndexRecordOption) -> Box<dyn Query> {
    let mut queries: Vec<Box<dyn Query>> = Vec::new();
    for term in search_terms(word) {
        queries.push(Box::new(TermQuery::new(Term::from_field_text(field, &term), option)));
    }
    if queries.len() == 1 {
        return queries.remove(0);
    }
    Box::new(BooleanQuery::intersection(queries))
}
