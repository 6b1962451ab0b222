//! Adds up what the kept blocks use of the segments. The sums of whole pages of [`places`](super::places) are cached.
//!
//! Pruning and erasing choose the segments to compact by these sums.

use std::{collections::BTreeMap, ops::RangeInclusive};

use cairn_ledger::ids::Height;

use super::{Log, Span, places::pages, segment_lengths};
use crate::StoreError;

/// The part of a segment's file that blocks use.
#[derive(Clone, Copy, Debug, Default)]
pub(in crate::embedded) struct Usage {
    /// The length of the file. Only [`Log::usage`] sets it: it is 0 in the usage of a record or a page.
    pub(in crate::embedded) length: u64,
    /// The size of the records in use.
    pub(in crate::embedded) bytes: u64,
    /// The offset after the last of them.
    pub(super) end: u64,
}

impl Usage {
    pub(super) fn of_record(span: Span) -> Self {
        Self { length: 0, bytes: span.bytes(), end: span.offset() + span.bytes() }
    }

    pub(super) fn add(&mut self, other: Self) {
        self.bytes += other.bytes;
        self.end = self.end.max(other.end);
    }
}

impl Log {
    /// The usage of each segment that has a file. Files after the end of the log count only while their numbers are
    /// consecutive. A stray file after a gap is left out so that no caller compacts it: a compaction moves the end of
    /// the log past its segment, which would create all the segments in the gap.
    pub(in crate::embedded) fn usage(&self) -> Result<BTreeMap<u32, Usage>, StoreError> {
        let lengths = segment_lengths(&self.directory)?;
        let mut last = self.last_segment();
        while lengths.contains_key(&(last + 1)) {
            last += 1;
        }
        let mut by_segment: BTreeMap<_, _> = lengths
            .range(..=last)
            .map(|(&segment, &length)| (segment, Usage { length, ..Usage::default() }))
            .collect();
        for page in pages(self.kept()) {
            for (segment, usage) in self.page_usage(&page)? {
                by_segment.entry(segment).and_modify(|total| total.add(usage));
            }
        }
        Ok(by_segment)
    }

    /// The size of the records of the kept blocks.
    pub(in crate::embedded) fn kept_bytes(&self) -> Result<u64, StoreError> {
        pages(self.kept()).map(|page| self.page_bytes(&page)).sum()
    }

    /// The least height up to which blocks must be pruned so that at most `bytes` stay.
    pub(in crate::embedded) fn height_for(&self, bytes: u64) -> Result<Height, StoreError> {
        let mut kept_bytes = 0;
        for page in pages(self.kept()).rev() {
            let page_bytes = self.page_bytes(&page)?;
            if kept_bytes + page_bytes <= bytes {
                kept_bytes += page_bytes;
                continue;
            }
            for (height, span) in self.spans(page)?.into_iter().rev() {
                kept_bytes += span.bytes();
                if kept_bytes > bytes {
                    return Ok(height);
                }
            }
        }
        Ok(self.pruned_to())
    }

    /// The records in use in a segment, in the order of the file.
    pub(in crate::embedded) fn records_in(
        &self,
        segment: u32,
    ) -> Result<Vec<(Height, Span)>, StoreError> {
        let mut records = Vec::new();
        for page in pages(self.kept()) {
            if self.page_usage(&page)?.iter().any(|(used, _)| *used == segment) {
                let spans = self.spans(page)?.into_iter();
                records
                    .extend(spans.filter(|(_, span)| span.segment == segment && span.has_record()));
            }
        }
        records.sort_by_key(|(_, span)| span.sector);
        Ok(records)
    }

    fn page_bytes(&self, page: &RangeInclusive<Height>) -> Result<u64, StoreError> {
        Ok(self.page_usage(page)?.iter().map(|(_, usage)| usage.bytes).sum())
    }

    fn page_usage(&self, page: &RangeInclusive<Height>) -> Result<Vec<(u32, Usage)>, StoreError> {
        self.read_places(|places| places.usage(page.clone()))
    }
}
