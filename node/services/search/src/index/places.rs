//! The place of a transaction identifies its document. The index has it *packed* into one number, in a column.

use std::{collections::BTreeSet, sync::Arc};

use cairn_ledger::{block::Place, ids::Height, limits::BLOCK_TRANSACTIONS_MAX};
use tantivy::{
    DocAddress, DocId, DocSet, Score, Searcher, SegmentReader, TERMINATED,
    collector::DocSetCollector,
    columnar::Column,
    query::{ConstScorer, EnableScoring, Explanation, Occur, Query, Scorer, Weight},
};

use super::{
    conditions::all_of,
    schema::{Fields, PLACE_FIELD},
    terms,
};

/// The low bits of a packed place are the index within the block. The other 48 bits are the height, and last for
/// millions of years at one block a second.
const INDEX_BITS: u32 = 16;
const INDEX_MAX: u64 = (1 << INDEX_BITS) - 1;
const _: () = assert!(BLOCK_TRANSACTIONS_MAX <= 1 << INDEX_BITS);

/// Encodes a place as one number, in the order of the chain. A height or an index that is too large saturates. That
/// happens only to the bounds of a search, as in [`pack_block_end`], and never to the place of a transaction.
pub(super) fn pack_place(place: Place) -> u64 {
    let height = place.height.0.min(u64::MAX >> INDEX_BITS);
    let index = u64::from(place.index).min(INDEX_MAX);
    (height << INDEX_BITS) | index
}

/// The greatest packed place in a block.
pub(super) fn pack_block_end(height: Height) -> u64 {
    pack_place(Place { height, index: u32::MAX })
}

pub(super) fn unpack_place(packed: u64) -> Place {
    let index = u32::try_from(packed & INDEX_MAX).expect("16 bits fit 32");
    Place { height: Height(packed >> INDEX_BITS), index }
}

/// The packed places of the documents in a segment.
pub(super) fn place_column(segment: &SegmentReader) -> tantivy::Result<Column<u64>> {
    segment.fast_fields().u64(PLACE_FIELD)
}

/// The packed places of the documents that match.
pub(super) fn find_places(
    searcher: &Searcher,
    query: &dyn Query,
) -> tantivy::Result<BTreeSet<u64>> {
    let addresses = searcher.search(query, &DocSetCollector)?;
    Ok(packed_places(searcher, addresses)?.into_iter().collect())
}

/// The packed places of documents. It opens only the columns of their segments, because opening checks a whole column.
pub(super) fn packed_places(
    searcher: &Searcher,
    addresses: impl IntoIterator<Item = DocAddress>,
) -> tantivy::Result<Vec<u64>> {
    let mut columns = vec![None; searcher.segment_readers().len()];
    let mut places = Vec::new();
    for DocAddress { segment_ord, doc_id } in addresses {
        let column = match &mut columns[segment_ord as usize] {
            Some(column) => column,
            closed => closed.insert(place_column(searcher.segment_reader(segment_ord))?),
        };
        places.extend(column.first(doc_id));
    }
    Ok(places)
}

/// Places, and the query for their documents. A place has no term, so the query reads the column.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct PlaceSet {
    pub(super) packed: Arc<BTreeSet<u64>>,
}

impl PlaceSet {
    pub(super) fn new(places: impl Iterator<Item = Place>) -> Self {
        Self { packed: Arc::new(places.map(pack_place).collect()) }
    }

    /// The packed places in the set whose documents are of erased transactions.
    pub(super) fn find_erased(
        &self,
        searcher: &Searcher,
        fields: &Fields,
    ) -> tantivy::Result<BTreeSet<u64>> {
        let query = all_of(vec![
            (Occur::Must, Box::new(self.clone())),
            (Occur::Must, fields.term_query(terms::ERASED)),
        ]);
        find_places(searcher, &*query)
    }
}

impl Query for PlaceSet {
    fn weight(&self, _: EnableScoring<'_>) -> tantivy::Result<Box<dyn Weight>> {
        Ok(Box::new(self.clone()))
    }
}

impl Weight for PlaceSet {
    fn scorer(&self, segment: &SegmentReader, boost: Score) -> tantivy::Result<Box<dyn Scorer>> {
        let column = place_column(segment)?;
        let wanted: Vec<u64> =
            self.packed.range(column.min_value()..=column.max_value()).copied().collect();
        let mut documents = Vec::new();
        // The column is scanned only if the segment can have one of the places.
        if !wanted.is_empty() {
            for document in (0..segment.max_doc()).rev() {
                if column.first(document).is_some_and(|place| wanted.binary_search(&place).is_ok())
                {
                    documents.push(document);
                }
            }
        }
        Ok(Box::new(ConstScorer::new(DocumentStack(documents), boost)))
    }

    fn explain(&self, _: &SegmentReader, _: DocId) -> tantivy::Result<Explanation> {
        Ok(Explanation::new("at a place", 1.0))
    }
}

/// Documents in descending order. The last is the current one.
struct DocumentStack(Vec<DocId>);

impl DocSet for DocumentStack {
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
