//! Finds documents by their places. A place has no term, so this reads the column.

use std::{collections::BTreeSet, sync::Arc};

use tantivy::{
    DocId, DocSet, Score, Searcher, SegmentReader, TERMINATED, Term,
    collector::DocSetCollector,
    query::{ConstScorer, EnableScoring, Explanation, Occur, Query, Scorer, TermQuery, Weight},
    schema::IndexRecordOption,
};

use super::{
    conditions::all_of,
    schema::{ERASED, Fields},
};

/// Matches the documents at these packed places.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct AtPlaces(pub(super) Arc<BTreeSet<u64>>);

impl AtPlaces {
    /// The packed places among these whose documents are of erased transactions.
    pub(super) fn erased(
        &self,
        searcher: &Searcher,
        fields: &Fields,
    ) -> tantivy::Result<BTreeSet<u64>> {
        let term = Term::from_field_bytes(fields.terms, &ERASED);
        let erased = all_of(vec![
            (Occur::Must, Box::new(self.clone())),
            (Occur::Must, Box::new(TermQuery::new(term, IndexRecordOption::Basic))),
        ]);
        places_of(searcher, &*erased)
    }
}

/// The packed places of the documents that match.
pub(super) fn places_of(searcher: &Searcher, query: &dyn Query) -> tantivy::Result<BTreeSet<u64>> {
    let columns = searcher.segment_readers().iter().map(|it| it.fast_fields().u64("place"));
    let columns = columns.collect::<tantivy::Result<Vec<_>>>()?;
    let found = searcher.search(query, &DocSetCollector)?.into_iter();
    Ok(found.filter_map(|at| columns[at.segment_ord as usize].first(at.doc_id)).collect())
}

impl Query for AtPlaces {
    fn weight(&self, _: EnableScoring<'_>) -> tantivy::Result<Box<dyn Weight>> {
        Ok(Box::new(self.clone()))
    }
}

impl Weight for AtPlaces {
    fn scorer(&self, segment: &SegmentReader, boost: Score) -> tantivy::Result<Box<dyn Scorer>> {
        let column = segment.fast_fields().u64("place")?;
        let wanted: Vec<_> =
            self.0.range(column.min_value()..=column.max_value()).copied().collect();
        let end = if wanted.is_empty() { 0 } else { segment.max_doc() };
        let is_wanted = |place| wanted.binary_search(&place).is_ok();
        let found = (0..end).rev().filter(|it| column.first(*it).is_some_and(is_wanted));
        Ok(Box::new(ConstScorer::new(Remaining(found.collect()), boost)))
    }

    fn explain(&self, _: &SegmentReader, _: DocId) -> tantivy::Result<Explanation> {
        Ok(Explanation::new("at a place", 1.0))
    }
}

/// Documents in descending order. The last is the current one.
struct Remaining(Vec<DocId>);

impl DocSet for Remaining {
    fn advance(&mut self) -> DocId {
        self.0.pop();
        self.doc()
    }

    fn doc(&self) -> DocId {
        self.0.last().copied().unwrap_or(TERMINATED)
    }

    fn size_hint(&self) -> u32 {
        u32::try_from(self.0.len()).unwrap_or(u32::MAX)
    }
}
