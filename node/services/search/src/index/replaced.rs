//! Finds the documents of the revisions that later ones have replaced.
//!
//! A segment never changes, and a revision is replaced once. So the revisions of a segment are read when a search first
//! meets it, and each is marked with the place of its successor. That takes about 45 bytes of memory for a revision.

use std::{
    collections::HashMap,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
};

use parking_lot::Mutex;
use tantivy::{
    DocId, DocSet, Score, SegmentReader, TERMINATED,
    index::SegmentId,
    query::{ConstScorer, EmptyScorer, EnableScoring, Explanation, Query, Scorer, Weight},
};

use super::{
    conditions::Lookup,
    schema::{REPLACED, REVISION},
};

/// The revisions in the segments of the last search.
#[derive(Default)]
pub(super) struct Revisions(Mutex<Segments>);

type Segments = HashMap<SegmentId, Arc<SegmentRevisions>>;

/// All places are packed.
#[derive(Debug, Default)]
struct SegmentRevisions {
    /// In ascending order.
    documents: Vec<DocId>,
    /// For each of them, the place of its successor; `u64::MAX` while none is known.
    successors: Vec<AtomicU64>,
    /// The numbers of the documents in these lists, in the order of their places.
    by_place: Vec<Located>,
    /// The revisions that they replace, in the order of those places.
    replacements: Vec<Replacement>,
}

#[derive(Debug)]
struct Located {
    place: u64,
    number: usize,
}

#[derive(Debug)]
struct Replacement {
    replaced: u64,
    by: u64,
}

impl Revisions {
    /// Matches the revisions that were replaced up to the packed place `last`.
    pub(super) fn replaced(&self, lookup: &Lookup<'_>, last: u64) -> tantivy::Result<Replaced> {
        let readers = lookup.searcher.segment_readers();
        let mut segments = self.0.lock();
        segments.retain(|id, _| readers.iter().any(|it| it.segment_id() == *id));
        for reader in readers {
            if segments.contains_key(&reader.segment_id()) {
                continue;
            }
            let new = SegmentRevisions::read(lookup, reader)?;
            new.mark(&new);
            for other in segments.values() {
                new.mark(other);
                other.mark(&new);
            }
            segments.insert(reader.segment_id(), Arc::new(new));
        }
        Ok(Replaced { segments: segments.clone(), last })
    }
}

impl SegmentRevisions {
    fn read(lookup: &Lookup<'_>, reader: &SegmentReader) -> tantivy::Result<Self> {
        let mut read = Self::default();
        let all = lookup.term(REVISION);
        let all = all.weight(EnableScoring::disabled_from_searcher(lookup.searcher))?;
        all.for_each_no_score(reader, &mut |documents| read.documents.extend(documents))?;
        let places = reader.fast_fields().u64("place")?;
        let ids = reader.fast_fields().u64("short_id")?;
        for (number, document) in read.documents.iter().enumerate() {
            read.successors.push(AtomicU64::new(u64::MAX));
            let Some(place) = places.first(*document) else { continue };
            read.by_place.push(Located { place, number });
            let replaced = ids.values_for_doc(*document).filter_map(|it| it.checked_sub(REPLACED));
            read.replacements.extend(replaced.map(|replaced| Replacement { replaced, by: place }));
        }
        read.by_place.sort_unstable_by_key(|it| it.place);
        read.replacements.sort_unstable_by_key(|it| it.replaced);
        Ok(read)
    }

    /// Marks the revisions that those of a segment replace. An erased revision may have two documents.
    fn mark(&self, later: &Self) {
        let (Some(first), Some(last)) = (self.by_place.first(), self.by_place.last()) else {
            return;
        };
        let start = later.replacements.partition_point(|it| it.replaced < first.place);
        let within = later.replacements[start..].iter().take_while(|it| it.replaced <= last.place);
        for Replacement { replaced, by } in within {
            let start = self.by_place.partition_point(|it| it.place < *replaced);
            for found in self.by_place[start..].iter().take_while(|it| it.place == *replaced) {
                self.successors[found.number].store(*by, Relaxed);
            }
        }
    }
}

/// The query of [`Revisions::replaced`].
#[derive(Clone, Debug)]
pub(super) struct Replaced {
    segments: Segments,
    last: u64,
}

impl Query for Replaced {
    fn weight(&self, _: EnableScoring<'_>) -> tantivy::Result<Box<dyn Weight>> {
        Ok(Box::new(self.clone()))
    }
}

impl Weight for Replaced {
    fn scorer(&self, reader: &SegmentReader, boost: Score) -> tantivy::Result<Box<dyn Scorer>> {
        let Some(revisions) = self.segments.get(&reader.segment_id()) else {
            return Ok(Box::new(EmptyScorer));
        };
        let mut documents =
            ReplacedDocuments { revisions: Arc::clone(revisions), last: self.last, number: 0 };
        documents.continue_at(0);
        Ok(Box::new(ConstScorer::new(documents, boost)))
    }

    fn explain(&self, _: &SegmentReader, _: DocId) -> tantivy::Result<Explanation> {
        Ok(Explanation::new("replaced", 1.0))
    }
}

struct ReplacedDocuments {
    revisions: Arc<SegmentRevisions>,
    last: u64,
    /// The number of the current document among the revisions.
    number: usize,
}

impl ReplacedDocuments {
    /// Moves to the first replaced revision from a number on.
    fn continue_at(&mut self, number: usize) -> DocId {
        let rest = self.revisions.successors.get(number..).unwrap_or_default();
        self.number = number + rest.iter().take_while(|it| it.load(Relaxed) > self.last).count();
        self.doc()
    }
}

impl DocSet for ReplacedDocuments {
    fn advance(&mut self) -> DocId {
        self.continue_at(self.number + 1)
    }

    fn seek(&mut self, target: DocId) -> DocId {
        if self.doc() >= target {
            return self.doc();
        }
        self.continue_at(self.revisions.documents.partition_point(|it| *it < target))
    }

    fn doc(&self) -> DocId {
        self.revisions.documents.get(self.number).copied().unwrap_or(TERMINATED)
    }

    fn size_hint(&self) -> u32 {
        u32::try_from(self.revisions.documents.len()).unwrap_or(u32::MAX)
    }
}
