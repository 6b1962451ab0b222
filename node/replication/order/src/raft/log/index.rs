//! The locations of the entries in the segments, and a bounded cache of the newest payloads.

use std::{collections::VecDeque, ops::Range, sync::Arc};

use bytes::Bytes;

use crate::raft::{
    segments::{RECORD_HEADER_BYTES, Segment, SegmentRecord},
    types::{LogId, RecordKind},
};

#[derive(Clone, Debug)]
pub(super) struct EntryLocation {
    pub(super) id: LogId,
    pub(super) kind: RecordKind,
    pub(super) segment: Arc<Segment>,
    /// The offset of the record in the segment.
    pub(super) offset: usize,
    pub(super) payload_bytes: usize,
    pub(super) cached_payload: Option<Bytes>,
    /// The total size of the records of earlier entries. Only differences of it are meaningful.
    bytes_before: u64,
}

impl EntryLocation {
    fn bytes_after(&self) -> u64 {
        self.bytes_before + (self.payload_bytes + RECORD_HEADER_BYTES) as u64
    }

    fn cached_bytes(&self) -> usize {
        self.cached_payload.as_ref().map_or(0, Bytes::len)
    }
}

/// The locations of all entries, in order and without gaps.
#[derive(Debug)]
pub(super) struct EntryIndex {
    purged: Option<LogId>,
    locations: VecDeque<EntryLocation>,
    /// The payloads of `locations[first_cached..]` are cached.
    first_cached: usize,
    cached_bytes: usize,
    cached_bytes_max: usize,
}

impl EntryIndex {
    pub(super) fn new(cached_bytes_max: usize) -> Self {
        Self {
            purged: None,
            locations: VecDeque::new(),
            first_cached: 0,
            cached_bytes: 0,
            cached_bytes_max,
        }
    }

    /// The last purged entry.
    pub(super) fn purged(&self) -> Option<LogId> {
        self.purged
    }

    pub(super) fn first(&self) -> Option<&EntryLocation> {
        self.locations.front()
    }

    /// The last entry. If all entries are purged, the last purged entry.
    pub(super) fn last_id(&self) -> Option<LogId> {
        self.locations.back().map(|location| location.id).or(self.purged)
    }

    /// The last entry that a member wrote while it led.
    pub(super) fn last_written_by(&self, node: u64) -> Option<LogId> {
        let mut ids = self.locations.iter().rev().map(|location| location.id);
        ids.find(|id| id.leader_id.node_id == node)
    }

    /// The entries in a range of indices, with at most `max_bytes` of payload. The first entry is
    /// returned whatever its size.
    pub(super) fn select(&self, indices: Range<u64>, max_bytes: usize) -> Vec<EntryLocation> {
        let mut bytes = 0_usize;
        let mut selected = Vec::new();
        for location in self.locations.iter().skip(self.count_before(indices.start)) {
            bytes = bytes.saturating_add(location.payload_bytes);
            let is_full = bytes > max_bytes && !selected.is_empty();
            if is_full || location.id.index >= indices.end {
                break;
            }
            selected.push(location.clone());
        }
        selected
    }

    /// The total size of the records before an index. Only differences of it are meaningful.
    pub(super) fn bytes_before(&self, index: u64) -> u64 {
        match self.locations.get(self.count_before(index)) {
            Some(location) => location.bytes_before,
            None => self.total_bytes(),
        }
    }

    /// Whether a record leaves no gap. An index without entries and without a purge takes any entry.
    pub(super) fn is_continued_by(&self, record: &SegmentRecord) -> bool {
        let is_entry = !matches!(record.kind, RecordKind::Truncate | RecordKind::Purge);
        !is_entry || self.last_id().is_none_or(|last| last.index + 1 == record.id.index)
    }

    /// Whether an entry would be the first of the index, and is not purged.
    pub(super) fn could_begin_with(&self, entry: LogId) -> bool {
        self.locations.is_empty() && self.purged.is_none_or(|purged| purged.index < entry.index)
    }

    /// Applies a record of a segment. The caller has checked that it leaves no gap between entries.
    pub(super) fn apply(&mut self, segment: &Arc<Segment>, record: &SegmentRecord) {
        match record.kind {
            RecordKind::Truncate => self.truncate(record.id.index),
            RecordKind::Purge => self.purge(record.id),
            RecordKind::Blank | RecordKind::Batch | RecordKind::Membership => {
                self.push(EntryLocation {
                    id: record.id,
                    kind: record.kind,
                    segment: Arc::clone(segment),
                    offset: record.offset,
                    payload_bytes: record.payload.len(),
                    cached_payload: Some(record.payload.clone()),
                    bytes_before: self.total_bytes(),
                });
            }
        }
        self.assert_cache_accounts();
    }

    /// The distance of an index from the first entry: its place in `locations`, if it is there.
    fn count_before(&self, index: u64) -> usize {
        let first = self.first().map_or(index, |first| first.id.index);
        usize::try_from(index.saturating_sub(first)).unwrap_or(usize::MAX)
    }

    fn total_bytes(&self) -> u64 {
        self.locations.back().map_or(0, EntryLocation::bytes_after)
    }

    fn push(&mut self, location: EntryLocation) {
        self.cached_bytes += location.cached_bytes();
        self.locations.push_back(location);
        while self.cached_bytes > self.cached_bytes_max
            && let Some(oldest) = self.locations.get_mut(self.first_cached)
        {
            self.cached_bytes -= oldest.cached_bytes();
            oldest.cached_payload = None;
            self.first_cached += 1;
        }
    }

    fn truncate(&mut self, from: u64) {
        while let Some(last) = self.locations.back()
            && last.id.index >= from
        {
            self.cached_bytes -= last.cached_bytes();
            self.locations.pop_back();
        }
        self.first_cached = self.first_cached.min(self.locations.len());
    }

    fn purge(&mut self, up_to: LogId) {
        while let Some(first) = self.locations.front()
            && first.id.index <= up_to.index
        {
            self.cached_bytes -= first.cached_bytes();
            self.locations.pop_front();
            self.first_cached = self.first_cached.saturating_sub(1);
        }
        self.purged = self.purged.max(Some(up_to));
    }

    /// These hold for any sequence of records, so neither a disk nor a peer can violate them.
    fn assert_cache_accounts(&self) {
        assert!(self.cached_bytes <= self.cached_bytes_max, "the cache is within its limit");
        assert!(self.first_cached <= self.locations.len(), "the cache is a suffix of the entries");
        let is_cache_empty = self.first_cached == self.locations.len();
        assert!(!is_cache_empty || self.cached_bytes == 0, "an empty cache counts no bytes");
    }
}
