//! Finds the documents of the revisions that later ones have replaced.
//!
//! A segment never changes, and a revision is replaced once. So the revisions of a segment are read when a search first
//! meets it, and each is marked with the place of its successor. That takes about 45 bytes of memory for a revision.
//!
//! A record is an asset whose data changes by revisions. Each revision keeps its document, so that a search at an old
//! height finds it. A *segment* is one of the parts of a tantivy index; [`super::places`] explains packed places.

use std::{
    collections::HashMap,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
};

use cairn_ledger::ids::Height;
use parking_lot::Mutex;
use tantivy::{
    DocId, DocSet, Score, SegmentReader, TERMINATED,
    index::SegmentId,
    query::{ConstScorer, EmptyScorer, EnableScoring, Explanation, Query, Scorer, Weight},
};

use super::{
    conditions::QueryBuilder,
    places::{pack_block_end, place_column},
    schema::{REPLACED_PLACE_BIT, SHORT_ID_FIELD},
    terms,
};

/// The successor of a revision that is not known to be replaced. It lies after every place.
const NO_SUCCESSOR: u64 = u64::MAX;

/// The revisions in the segments of the last search.
#[derive(Default)]
pub(super) struct RevisionCache {
    segments: Mutex<Segments>,
}

type Segments = HashMap<SegmentId, Arc<SegmentRevisions>>;

/// The revisions in one segment. All places are packed.
#[derive(Debug, Default)]
struct SegmentRevisions {
    /// Their documents, in ascending order.
    documents: Vec<DocId>,
    /// For each of those documents, the place of its successor; [`NO_SUCCESSOR`] while none is known. They are
    /// atomic, because a new segment can bring a successor while other searches read them. `Relaxed` suffices: a search
    /// needs only the successors that were set when it released the lock of the [`RevisionCache`].
    successors: Vec<AtomicU64>,
    /// Their places, in ascending order.
    by_place: Vec<RevisionPlace>,
    /// The revisions that they replace, in the order of the replaced places.
    replacements: Vec<Replacement>,
}

#[derive(Debug)]
struct RevisionPlace {
    place: u64,
    /// The index of the revision in `documents` and `successors`.
    index: usize,
}

#[derive(Debug)]
struct Replacement {
    replaced: u64,
    successor: u64,
}

impl RevisionCache {
    /// Matches the revisions that were replaced at or before a height.
    pub(super) fn replaced_query(
        &self,
        builder: &QueryBuilder<'_>,
        as_of: Height,
    ) -> tantivy::Result<Box<dyn Query>> {
        let readers = builder.searcher.segment_readers();
        let mut segments = self.segments.lock();
        segments.retain(|id, _| readers.iter().any(|reader| reader.segment_id() == *id));
        for reader in readers {
            if segments.contains_key(&reader.segment_id()) {
                continue;
            }
            let new = SegmentRevisions::read(builder, reader)?;
            new.mark_replaced_by(&new);
            for other in segments.values() {
                new.mark_replaced_by(other);
                other.mark_replaced_by(&new);
            }
            segments.insert(reader.segment_id(), Arc::new(new));
        }
        Ok(Box::new(ReplacedQuery {
            segments: segments.clone(),
            last_place: pack_block_end(as_of),
        }))
    }
}

impl SegmentRevisions {
    fn read(builder: &QueryBuilder<'_>, reader: &SegmentReader) -> tantivy::Result<Self> {
        let mut revisions = Self::default();
        let query = builder.fields.term_query(terms::REVISION);
        let weight = query.weight(EnableScoring::disabled_from_searcher(builder.searcher))?;
        weight.for_each_no_score(reader, &mut |documents| revisions.documents.extend(documents))?;
        if revisions.documents.is_empty() {
            return Ok(revisions);
        }
        let places = place_column(reader)?;
        let short_ids = reader.fast_fields().u64(SHORT_ID_FIELD)?;
        for (index, document) in revisions.documents.iter().enumerate() {
            revisions.successors.push(AtomicU64::new(NO_SUCCESSOR));
            let Some(place) = places.first(*document) else { continue };
            revisions.by_place.push(RevisionPlace { place, index });
            for value in short_ids.values_for_doc(*document) {
                // Besides its short id, a later revision has a second value in this column: the place of the revision
                // that it replaces, marked with a bit.
                if value & REPLACED_PLACE_BIT != 0 {
                    let replaced = value & !REPLACED_PLACE_BIT;
                    revisions.replacements.push(Replacement { replaced, successor: place });
                }
            }
        }
        revisions.by_place.sort_unstable_by_key(|revision| revision.place);
        revisions.replacements.sort_unstable_by_key(|replacement| replacement.replaced);
        Ok(revisions)
    }

    /// Sets the successor of each revision that a revision in `other` replaces.
    fn mark_replaced_by(&self, other: &Self) {
        let Some(first) = self.by_place.first() else { return };
        let last = &self.by_place[self.by_place.len() - 1];
        let start =
            other.replacements.partition_point(|replacement| replacement.replaced < first.place);
        for replacement in &other.replacements[start..] {
            if replacement.replaced > last.place {
                break;
            }
            for revision in self.revisions_at(replacement.replaced) {
                self.successors[revision.index].store(replacement.successor, Relaxed);
            }
        }
    }

    /// The revisions at a place. There may be two, because a purge adds a new document for an erased revision, and the
    /// old one stays in its segment until that is merged.
    fn revisions_at(&self, place: u64) -> impl Iterator<Item = &RevisionPlace> {
        let start = self.by_place.partition_point(|revision| revision.place < place);
        self.by_place[start..].iter().take_while(move |revision| revision.place == place)
    }
}

/// Matches the revisions whose successor is at or before `last_place`. A search of a newer snapshot may set further
/// successors meanwhile. That is harmless, because the comparison leaves out those after the height of this search.
#[derive(Clone, Debug)]
struct ReplacedQuery {
    segments: Segments,
    last_place: u64,
}

impl Query for ReplacedQuery {
    fn weight(&self, _: EnableScoring<'_>) -> tantivy::Result<Box<dyn Weight>> {
        Ok(Box::new(self.clone()))
    }
}

impl Weight for ReplacedQuery {
    fn scorer(&self, reader: &SegmentReader, boost: Score) -> tantivy::Result<Box<dyn Scorer>> {
        let Some(revisions) = self.segments.get(&reader.segment_id()) else {
            return Ok(Box::new(EmptyScorer));
        };
        let mut documents = ReplacedDocuments {
            revisions: Arc::clone(revisions),
            last_place: self.last_place,
            index: 0,
        };
        documents.continue_at(0);
        Ok(Box::new(ConstScorer::new(documents, boost)))
    }

    fn explain(&self, _: &SegmentReader, _: DocId) -> tantivy::Result<Explanation> {
        Ok(Explanation::new("replaced", 1.0))
    }
}

/// The documents of [`ReplacedQuery`] in one segment.
struct ReplacedDocuments {
    revisions: Arc<SegmentRevisions>,
    last_place: u64,
    /// The index of the current document among the revisions.
    index: usize,
}

impl ReplacedDocuments {
    /// Moves to the first replaced revision from an index on.
    fn continue_at(&mut self, index: usize) -> DocId {
        self.index = index;
        while let Some(successor) = self.revisions.successors.get(self.index)
            && successor.load(Relaxed) > self.last_place
        {
            self.index += 1;
        }
        self.doc()
    }
}

impl DocSet for ReplacedDocuments {
    fn advance(&mut self) -> DocId {
        self.continue_at(self.index + 1)
    }

    fn seek(&mut self, target: DocId) -> DocId {
        if self.doc() >= target {
            return self.doc();
        }
        self.continue_at(self.revisions.documents.partition_point(|document| *document < target))
    }

    fn doc(&self) -> DocId {
        self.revisions.documents.get(self.index).copied().unwrap_or(TERMINATED)
    }

    fn size_hint(&self) -> u32 {
        u32::try_from(self.revisions.documents.len()).unwrap_or(u32::MAX)
    }
}
