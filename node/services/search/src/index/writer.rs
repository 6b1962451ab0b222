//! Writes documents into segments, on the calling thread.
//!
//! tantivy's `IndexWriter::add_document` passes each document to another thread, whose hash table is
//! as large from the start as the largest segment needs. So this file builds the segments, and uses the `IndexWriter`
//! only to list and merge the finished ones, and to delete documents.

use std::{iter, slice, sync::Arc};

use tantivy::{
    Document, Index, IndexWriter, Segment,
    indexer::{AddOperation, IndexWriterOptions, SegmentWriter},
    query::Query,
    schema::{
        Field, Value,
        document::{ReferenceValue, ReferenceValueLeaf},
    },
};

use super::{IndexState, merges::CheckedMergePolicy, terms::TermHash};

/// Memory for documents that are not written yet. Creating and merging files has a cost, so this is
/// enough for what a busy ledger produces between two commits.
const BUFFER_BYTES: usize = 40_000_000;
/// A third of this is the first size of a segment's hash table, which grows with its terms.
const INITIAL_BUDGET_BYTES: usize = 1 << 20;

/// A document. Unlike `TantivyDocument`, it is neither encoded nor decoded on its way into a segment.
pub(super) struct IndexDocument {
    /// A field may occur several times.
    values: Vec<(Field, FieldValue)>,
}

#[derive(Debug)]
pub(super) enum FieldValue {
    Integer(u64),
    Number(f64),
    Term(TermHash),
    Text(String),
    /// Values by the name of their column, which may occur several times.
    Columns(Vec<(&'static str, FieldValue)>),
}

impl IndexDocument {
    pub(super) fn with_capacity(values: usize) -> Self {
        Self { values: Vec::with_capacity(values) }
    }

    pub(super) fn push(&mut self, field: Field, value: FieldValue) {
        self.values.push((field, value));
    }
}

pub(super) struct Writer {
    index: Index,
    /// Lists, merges and commits the finished segments. It gets no single documents.
    segments: IndexWriter<IndexDocument>,
    /// The segment that takes documents. An idle index has none, and so no buffers.
    open: Option<OpenSegment>,
}

struct OpenSegment {
    segment: Segment,
    writer: SegmentWriter,
}

impl Writer {
    pub(super) fn new(index: &Index, state: Arc<IndexState>) -> tantivy::Result<Self> {
        let options = IndexWriterOptions::builder().num_worker_threads(1).num_merge_threads(1);
        let segments = index.writer_with_options(options.build())?;
        segments.set_merge_policy(Box::new(CheckedMergePolicy { state }));
        let mut index = index.clone();
        // No field is stored, so a thread would have nothing to compress.
        index.settings_mut().docstore_compress_dedicated_thread = false;
        Ok(Self { index, segments, open: None })
    }

    pub(super) fn add(&mut self, document: IndexDocument) -> tantivy::Result<()> {
        let OpenSegment { writer, .. } = match &mut self.open {
            Some(open) => open,
            None => {
                let segment = self.index.new_segment();
                let writer = SegmentWriter::for_segment(INITIAL_BUDGET_BYTES, segment.clone())?;
                self.open.insert(OpenSegment { segment, writer })
            }
        };
        // The stamp would order the document among deletions, but is ignored in a segment that is added as a whole.
        writer.add_document(AddOperation { opstamp: 0, document })?;
        if writer.mem_usage() >= BUFFER_BYTES {
            self.finish_segment()?;
        }
        Ok(())
    }

    /// The next commit deletes the documents that match.
    pub(super) fn delete(&self, query: Box<dyn Query>) -> tantivy::Result<()> {
        self.segments.delete_query(query).map(drop)
    }

    pub(super) fn remove_unused_files(&self) -> tantivy::Result<()> {
        self.segments.garbage_collect_files().wait().map(drop)
    }

    /// Makes all added documents durable, together with `payload`.
    pub(super) fn commit(&mut self, payload: &str) -> tantivy::Result<()> {
        self.finish_segment()?;
        let mut prepared = self.segments.prepare_commit()?;
        prepared.set_payload(payload);
        prepared.commit().map(drop)
    }

    pub(super) fn wait_for_merges(self) -> tantivy::Result<()> {
        self.segments.wait_merging_threads()
    }

    fn finish_segment(&mut self) -> tantivy::Result<()> {
        let Some(OpenSegment { segment, writer }) = self.open.take() else { return Ok(()) };
        let documents = writer.max_doc();
        writer.finalize()?;
        let finished = segment.with_max_doc(documents).meta().clone();
        // As in tantivy's own writer, this lets the garbage collection remove the segment's temporary file.
        finished.untrack_temp_docstore();
        self.segments.add_segment(finished)
    }
}

/// Iterates over stored pairs, and yields each key as `Yielded`. tantivy's traits need a name for this iterator.
type Pairs<'a, Stored, Yielded> = iter::Map<
    slice::Iter<'a, (Stored, FieldValue)>,
    fn(&'a (Stored, FieldValue)) -> (Yielded, &'a FieldValue),
>;

impl Document for IndexDocument {
    type Value<'a> = &'a FieldValue;
    type FieldsValuesIter<'a> = Pairs<'a, Field, Field>;

    fn iter_fields_and_values(&self) -> Self::FieldsValuesIter<'_> {
        self.values.iter().map(|(field, value)| (*field, value))
    }
}

impl<'a> Value<'a> for &'a FieldValue {
    type ArrayIter = iter::Empty<Self>;
    type ObjectIter = Pairs<'a, &'static str, &'a str>;

    fn as_value(&self) -> ReferenceValue<'a, Self> {
        ReferenceValue::Leaf(match *self {
            FieldValue::Integer(integer) => ReferenceValueLeaf::U64(*integer),
            FieldValue::Number(number) => ReferenceValueLeaf::F64(*number),
            FieldValue::Term(term) => ReferenceValueLeaf::Bytes(term),
            FieldValue::Text(text) => ReferenceValueLeaf::Str(text),
            FieldValue::Columns(values) => {
                let values: Self::ObjectIter = values.iter().map(|(name, value)| (*name, value));
                return ReferenceValue::Object(values);
            }
        })
    }
}
