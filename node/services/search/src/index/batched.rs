//! Searches several segments at the same time, so that they share their calls to TiKV.

use cairn_store::paged::read_in_batches;
use tantivy::{
    Searcher, SegmentReader, Term,
    collector::Collector,
    query::{EnableScoring, Query},
};

use super::{Snapshot, paged::opening};

/// The segments of one batch. The columns that they read are in memory together.
const BATCH_SEGMENTS_MAX: usize = 32;

impl Snapshot {
    /// Like [`Searcher::search`].
    pub(super) fn search<C: Collector>(
        &self,
        query: &dyn Query,
        collector: &C,
    ) -> tantivy::Result<C::Fruit> {
        let searcher = &self.searcher;
        if !self.is_paged {
            return searcher.search(query, collector);
        }
        // tantivy looks up one term after the other. It then finds their pages in the cache.
        let mut terms = Vec::new();
        query.query_terms(&mut |term, _| terms.push(term));
        count_in_batches(searcher, &terms)?;
        let weight = query.weight(if collector.requires_scoring() {
            EnableScoring::enabled_from_searcher(searcher)
        } else {
            EnableScoring::disabled_from_searcher(searcher)
        })?;
        let segments = Vec::from_iter((0..).zip(searcher.segment_readers()));
        let collect = |&(number, segment): &_| collector.collect_segment(&*weight, number, segment);
        let batches = segments.chunks(BATCH_SEGMENTS_MAX);
        let fruits = batches.flat_map(|segments| read_in_batches(segments, collect));
        collector.merge_fruits(fruits.collect::<Result<_, _>>()?)
    }
}

/// The sum of the numbers of documents with each term.
pub(super) fn count_in_batches(searcher: &Searcher, terms: &[&Term]) -> tantivy::Result<u64> {
    let with_terms = |segment| terms.iter().map(move |term| (segment, *term));
    let lookups = Vec::from_iter(searcher.segment_readers().iter().flat_map(with_terms));
    let count = |&(segment, term): &(&SegmentReader, &Term)| {
        let dictionary = opening(|| segment.inverted_index(term.field()))?;
        Ok(u64::from(dictionary.doc_freq(term)?))
    };
    read_in_batches(&lookups, count).into_iter().sum()
}
