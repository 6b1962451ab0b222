//! Collects the first documents in an order, between a page token and a height.
//!
//! Each segment keeps its first documents in a heap. It compares them by their [`Rank`], which consists of integers, so
//! a string is read only for the documents that remain at the end.
//!
//! A *segment* is one of the parts of a tantivy index. tantivy runs a [`SegmentFirstCollector`] over the matches in
//! each, and [`FirstCollector`] merges their results, which tantivy calls *fruits*. A *packed place* is a
//! transaction's position in the chain as one number (see [`super::places`]).

use std::{
    collections::BinaryHeap,
    fmt::Debug,
    ops::{RangeBounds, RangeInclusive},
};

use tantivy::{
    DocId, Score, SegmentOrdinal, SegmentReader,
    collector::{Collector, SegmentCollector},
    columnar::{Column, StrColumn},
    query::Weight,
};

use super::{
    places::{pack_place, place_column, unpack_place},
    ranges::{NumberBounds, RangeCheck},
    schema::column_path,
};
use crate::order::{Position, SortKey};

/// The value of [`Rank::key_type`] for a document without a sort key, which comes last in both directions.
const NO_KEY: u8 = 2;

/// Selects and orders the documents that a query finds.
#[derive(Clone, Debug)]
pub(super) struct FirstCollector {
    /// Skips documents that fail one of these checks.
    pub(super) range_checks: Vec<RangeCheck>,
    /// The column of the sort key; `None` if all keys are equal.
    pub(super) sort_column: Option<&'static str>,
    /// The column with the times among those strings, which are sorted as numbers.
    pub(super) time_column: Option<&'static str>,
    /// Whether `descending` applies to the sort key. Otherwise it applies to the order of the chain.
    pub(super) sorts_by_field: bool,
    pub(super) descending: bool,
    /// Skips documents before this one, which is that of the page token. The document itself is included, because it
    /// may have further rows, such as outputs.
    pub(super) from: Option<Position>,
    /// Skips documents outside these packed places.
    pub(super) places: RangeInclusive<u64>,
    /// The number of documents to keep. Further ones are only counted.
    pub(super) most: usize,
}

/// The documents found in one segment, or in all.
#[derive(Debug, Default)]
pub(crate) struct FirstDocuments {
    /// The first documents, in order.
    pub(crate) documents: Vec<Position>,
    /// The number of all matching documents from that of the page token on.
    pub(crate) matched: u64,
}

/// The position of a document within its segment. A smaller rank comes first. For a descending order, the bits of `key`
/// are inverted, and those of `place` if the documents are sorted by the chain.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    /// Orders numbers, strings and missing keys.
    key_type: u8,
    /// From [`rank_number`] or [`rank_text`].
    key: u64,
    /// The packed place.
    place: u64,
}

/// The collector for one segment.
pub(super) struct SegmentFirstCollector {
    settings: FirstCollector,
    range_checks: Vec<SegmentRangeCheck>,
    places: Column<u64>,
    /// Whether the segment has documents outside the requested places.
    has_other_places: bool,
    /// The numbers and the strings in the column of the sort key.
    numbers: Option<Column<f64>>,
    texts: Option<StrColumn>,
    times: Option<Column<f64>>,
    from: Option<Rank>,
    /// The first documents so far, with the last of them on top.
    heap: BinaryHeap<Rank>,
    matched: u64,
    /// Kept between batches, to reuse its buffers.
    batch: Batch,
}

struct SegmentRangeCheck {
    /// `None` if the segment has no number there. No document passes then.
    column: Option<Column<f64>>,
    bounds: NumberBounds,
}

/// Documents, and buffers for their values. [`read_column`] fills a buffer with one entry for each document. The range
/// checks borrow `numbers`, before it is filled with the sort keys.
#[derive(Default)]
struct Batch {
    documents: Vec<DocId>,
    places: Vec<Option<u64>>,
    numbers: Vec<Option<f64>>,
    times: Vec<Option<f64>>,
    /// The indexes of strings in the sorted dictionary of the segment.
    ordinals: Vec<Option<u64>>,
}

impl FirstCollector {
    /// The [`Rank::key_type`] of a number. Numbers come before strings, or after them in descending order.
    fn number_type(&self) -> u8 {
        u8::from(self.descending)
    }

    fn text_type(&self) -> u8 {
        u8::from(!self.descending)
    }

    /// Applies the direction to a key. Applying it again restores the key.
    fn direct_key(&self, key: u64) -> u64 {
        if self.descending { !key } else { key }
    }

    /// Applies the direction to a packed place. Applying it again restores the place.
    fn direct_place(&self, place: u64) -> u64 {
        if self.descending && !self.sorts_by_field { !place } else { place }
    }

    /// The rank of a position in the segment with these strings.
    fn rank_position(
        &self,
        position: &Position,
        texts: Option<&StrColumn>,
    ) -> tantivy::Result<Rank> {
        let place = self.direct_place(pack_place(position.place));
        Ok(match &position.key {
            SortKey::None => Rank { key_type: NO_KEY, key: 0, place },
            SortKey::Number(number) => Rank {
                key_type: self.number_type(),
                key: self.direct_key(rank_number(*number)),
                place,
            },
            SortKey::Text(text) => {
                let key = match texts {
                    Some(texts) => rank_text(texts, text)?,
                    // The segment has no strings with which this key could be compared.
                    None => 0,
                };
                Rank { key_type: self.text_type(), key: self.direct_key(key), place }
            }
        })
    }
}

impl Collector for FirstCollector {
    type Fruit = FirstDocuments;
    type Child = SegmentFirstCollector;

    fn for_segment(
        &self,
        _segment: SegmentOrdinal,
        reader: &SegmentReader,
    ) -> tantivy::Result<SegmentFirstCollector> {
        let fast_fields = reader.fast_fields();
        let mut numbers = None;
        let mut texts = None;
        if let Some(column) = self.sort_column {
            let column = column_path(column);
            numbers = fast_fields.column_opt::<f64>(&column)?;
            texts = fast_fields.str(&column)?;
        }
        let times = match self.time_column {
            Some(column) => fast_fields.column_opt::<f64>(&column_path(column))?,
            None => None,
        };
        let places = place_column(reader)?;
        let has_other_places = !self.places.contains(&places.min_value())
            || !self.places.contains(&places.max_value());
        let from = match &self.from {
            Some(position) => Some(self.rank_position(position, texts.as_ref())?),
            None => None,
        };
        let mut range_checks = Vec::new();
        for check in &self.range_checks {
            let column = fast_fields.column_opt::<f64>(&column_path(check.column))?;
            range_checks.push(SegmentRangeCheck { column, bounds: check.bounds });
        }
        Ok(SegmentFirstCollector {
            settings: self.clone(),
            range_checks,
            places,
            has_other_places,
            numbers,
            texts,
            times,
            from,
            heap: BinaryHeap::new(),
            matched: 0,
            batch: Batch::default(),
        })
    }

    /// Opens the columns only of a segment with matches, because opening checks a whole column.
    fn collect_segment(
        &self,
        weight: &dyn Weight,
        segment: SegmentOrdinal,
        reader: &SegmentReader,
    ) -> tantivy::Result<tantivy::Result<FirstDocuments>> {
        let mut opened = None;
        weight.for_each_no_score(reader, &mut |documents| {
            if !documents.is_empty()
                && let Ok(collector) =
                    opened.get_or_insert_with(|| self.for_segment(segment, reader))
            {
                if reader.has_deletes() {
                    let mut alive = documents.to_vec();
                    alive.retain(|document| !reader.is_deleted(*document));
                    collector.collect_block(&alive);
                } else {
                    collector.collect_block(documents);
                }
            }
        })?;
        Ok(opened.map_or_else(|| Ok(FirstDocuments::default()), |collector| collector?.harvest()))
    }

    fn requires_scoring(&self) -> bool {
        false
    }

    fn merge_fruits(
        &self,
        segments: Vec<tantivy::Result<FirstDocuments>>,
    ) -> tantivy::Result<FirstDocuments> {
        let mut all = FirstDocuments::default();
        for segment in segments {
            let FirstDocuments { documents, matched } = segment?;
            all.documents.extend(documents);
            all.matched += matched;
        }
        if self.sorts_by_field {
            all.documents.sort_by(|a, b| a.compare_by_key(b, self.descending));
        } else {
            all.documents.sort_by(|a, b| a.compare_in_chain(b, self.descending));
        }
        all.documents.truncate(self.most);
        Ok(all)
    }
}

impl SegmentCollector for SegmentFirstCollector {
    type Fruit = tantivy::Result<FirstDocuments>;

    fn collect(&mut self, document: DocId, _score: Score) {
        self.collect_block(&[document]);
    }

    /// Columns are read for many documents at a time, because a range may match most of a ledger.
    fn collect_block(&mut self, documents: &[DocId]) {
        let mut batch = std::mem::take(&mut self.batch);
        batch.documents.clear();
        batch.documents.extend(documents);
        for check in &self.range_checks {
            check.retain_passing(&mut batch);
        }
        self.add_batch(&mut batch);
        self.batch = batch;
    }

    fn harvest(mut self) -> tantivy::Result<FirstDocuments> {
        let ranks = std::mem::take(&mut self.heap).into_sorted_vec();
        let documents = ranks.into_iter().map(|rank| self.position_at(rank));
        Ok(FirstDocuments {
            documents: documents.collect::<Result<_, _>>()?,
            matched: self.matched,
        })
    }
}

impl SegmentFirstCollector {
    /// Adds the documents of a batch. Places are read only for documents that may be among the
    /// first; in a large ledger, most are not.
    fn add_batch(&mut self, batch: &mut Batch) {
        batch.numbers.clear();
        batch.times.clear();
        batch.ordinals.clear();
        batch.places.clear();
        if let Some(numbers) = &self.numbers {
            read_column(numbers, &batch.documents, &mut batch.numbers);
        }
        if let Some(times) = &self.times {
            read_column(times, &batch.documents, &mut batch.times);
        }
        if let Some(texts) = &self.texts {
            read_column(texts.ords(), &batch.documents, &mut batch.ordinals);
        }
        // Without a sort column, the place alone orders the documents. If the segment has places outside the requested
        // ones, the place decides whether a document matches at all.
        let needs_all_places = self.settings.sort_column.is_none() || self.has_other_places;
        if needs_all_places {
            read_column(&self.places, &batch.documents, &mut batch.places);
        }
        for (index, document) in batch.documents.iter().enumerate() {
            let time = batch.times.get(index).copied().flatten();
            let number = batch.numbers.get(index).copied().flatten().or(time);
            let ordinal = batch.ordinals.get(index).copied().flatten();
            let place = if needs_all_places {
                batch.places[index]
            } else if self.is_after_heap(number, ordinal) {
                // No document in the heap comes before `from`, so this later one does not either, and counts.
                self.matched += 1;
                continue;
            } else {
                self.places.first(*document)
            };
            if let Some(place) = place
                && self.settings.places.contains(&place)
            {
                self.add(self.rank_document(number, ordinal, place));
            }
        }
    }

    /// Whether the heap is full, and a document with this key comes after all of it, whatever its place.
    fn is_after_heap(&self, number: Option<f64>, ordinal: Option<u64>) -> bool {
        // Only the keys are compared, so any place will do.
        let rank = self.rank_document(number, ordinal, 0);
        self.heap.len() >= self.settings.most
            && self
                .heap
                .peek()
                .is_some_and(|last| (rank.key_type, rank.key) > (last.key_type, last.key))
    }

    fn rank_document(&self, number: Option<f64>, ordinal: Option<u64>, place: u64) -> Rank {
        // Only a time is both a number and a string here. Other documents with both are irregular, and are left out.
        let settings = &self.settings;
        let place = settings.direct_place(place);
        if let Some(number) = number {
            Rank {
                key_type: settings.number_type(),
                key: settings.direct_key(rank_number(number)),
                place,
            }
        } else if let Some(ordinal) = ordinal {
            Rank {
                key_type: settings.text_type(),
                key: settings.direct_key(rank_ordinal(ordinal)),
                place,
            }
        } else {
            Rank { key_type: NO_KEY, key: 0, place }
        }
    }

    fn add(&mut self, rank: Rank) {
        if self.from.is_some_and(|from| rank < from) {
            return;
        }
        self.matched += 1;
        if self.heap.len() < self.settings.most {
            self.heap.push(rank);
        } else if let Some(mut last) = self.heap.peek_mut()
            && rank < *last
        {
            *last = rank;
        }
    }

    /// The inverse of [`Self::rank_document`].
    fn position_at(&self, rank: Rank) -> tantivy::Result<Position> {
        let settings = &self.settings;
        let key = if rank.key_type == NO_KEY {
            SortKey::None
        } else if rank.key_type == settings.number_type() {
            SortKey::Number(number_at(settings.direct_key(rank.key)))
        } else {
            let mut text = String::new();
            if let Some(texts) = &self.texts {
                // This is the inverse of `rank_ordinal`.
                let ordinal = settings.direct_key(rank.key) / 2;
                texts.ord_to_str(ordinal, &mut text)?;
            }
            SortKey::Text(text)
        };
        // A document stands for a whole transaction, and so names no output.
        Ok(Position { key, place: unpack_place(settings.direct_place(rank.place)), output: 0 })
    }
}

impl SegmentRangeCheck {
    /// Removes the documents whose number is not within the bounds.
    fn retain_passing(&self, batch: &mut Batch) {
        let Some(column) = &self.column else {
            batch.documents.clear();
            return;
        };
        read_column(column, &batch.documents, &mut batch.numbers);
        // `retain` visits the documents in order, so the numbers stay in step with them.
        let mut numbers = batch.numbers.iter();
        batch.documents.retain(|_| {
            numbers.next().copied().flatten().is_some_and(|number| self.bounds.contains(&number))
        });
    }
}

/// Reads the first value of each document, if it has one.
fn read_column<T: PartialOrd + Copy + Debug + Send + Sync + 'static>(
    column: &Column<T>,
    documents: &[DocId],
    values: &mut Vec<Option<T>>,
) {
    values.clear();
    values.resize(documents.len(), None);
    column.first_vals(documents, values);
}

/// Maps doubles to integers of the same order. Setting the sign bit puts positive numbers above negative ones, and
/// inverting all bits of a negative number puts the greater magnitude first.
fn rank_number(number: f64) -> u64 {
    let bits = number.to_bits();
    if bits >> 63 == 0 { bits ^ (1 << 63) } else { !bits }
}

/// The inverse of [`rank_number`].
fn number_at(rank: u64) -> f64 {
    f64::from_bits(if rank >> 63 == 1 { rank ^ (1 << 63) } else { !rank })
}

/// The strings of a segment have the odd ranks. That leaves the even ranks for strings that lie between them.
fn rank_ordinal(ordinal: u64) -> u64 {
    2 * ordinal + 1
}

/// The rank of any string among those of a segment.
fn rank_text(texts: &StrColumn, text: &str) -> tantivy::Result<u64> {
    let dictionary = texts.dictionary();
    if let Some(ordinal) = dictionary.term_ord(text)? {
        return Ok(rank_ordinal(ordinal));
    }
    // A binary search finds the number of smaller strings.
    let mut low = 0;
    let mut high = dictionary.num_terms() as u64;
    let mut term = String::new();
    while low < high {
        let middle = low + (high - low) / 2;
        term.clear();
        texts.ord_to_str(middle, &mut term)?;
        if term.as_str() < text { low = middle + 1 } else { high = middle }
    }
    Ok(2 * low)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn doubles_keep_their_order_and_come_back() {
        let numbers = [f64::NEG_INFINITY, -1e300, -1.0, -1e-300, 0.0, 5e-324, 1.0, f64::INFINITY];
        assert!(numbers.is_sorted_by_key(|number| rank_number(*number)));
        assert!(numbers.iter().all(|number| number_at(rank_number(*number)) == *number));
    }
}
