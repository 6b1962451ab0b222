//! Searches several segments at the same time, so that they share their calls to TiKV.

use cairn_store::paged::read_in_batches;
use tantivy::{
    Searcher, SegmentReader, Term,
    collector::Collector,
    query::{EnableScoring, Query},
};

use super::{
    Snapshot,
    paged::{opening, with_small_reads},
};

/// The items of one batch. What they read is in memory together.
const BATCH_ITEMS_MAX: usize = 64;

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
        collector.merge_fruits(read_all(&segments, collect)?)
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
    Ok(read_all(&lookups, count)?.into_iter().sum())
}

/// Does [`read_in_batches`] in limited memory: an item that reads much, such as a large column, is a batch of its own.
fn read_all<T: Sync, R: Send>(
    items: &[T],
    read: impl Fn(&T) -> tantivy::Result<R> + Sync,
) -> tantivy::Result<Vec<R>> {
    let mut results = Vec::with_capacity(items.len());
    for batch in items.chunks(BATCH_ITEMS_MAX) {
        let attempts = read_in_batches(batch, |item| with_small_reads(|| read(item)));
        for (item, attempt) in batch.iter().zip(attempts) {
            let alone = || read_in_batches(std::slice::from_ref(item), &read).remove(0);
            results.push(attempt.unwrap_or_else(alone)?);
        }
    }
    Ok(results)
}
