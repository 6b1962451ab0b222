//! The rows that the tree does not have yet.

use std::{collections::BTreeMap, ops::RangeInclusive};

use fjall::Slice;
use foldhash::HashMap;

use crate::rows::Family;

/// The memory of a row besides its key and value.
const ROW_OVERHEAD_BYTES: usize = 100;

#[derive(Default)]
pub(super) struct Memtable {
    /// The rows of the families that are [scanned](Family::is_scanned).
    scanned: BTreeMap<SortedKey, Slice>,
    others: HashMap<Slice, Slice>,
    bytes: usize,
}

/// A key that sorts like its bytes. Most comparisons need only the two integers.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct SortedKey {
    head: [u64; 2],
    bytes: Slice,
}

impl Memtable {
    /// An empty table with space for as many rows.
    pub(super) fn with_same_capacity(&self) -> Self {
        let mut empty = Self::default();
        empty.others.reserve(self.others.len());
        empty
    }

    /// An estimate of its memory; 0 without rows.
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn get(&self, key: &[u8]) -> Option<&Slice> {
        if Family::is_scanned(key) {
            self.scanned.get(&SortedKey::new(key))
        } else {
            self.others.get(key)
        }
    }

    pub(super) fn range(
        &self,
        keys: &RangeInclusive<Vec<u8>>,
    ) -> impl DoubleEndedIterator<Item = (Slice, Slice)> {
        assert!(Family::is_scanned(keys.start()), "only these rows are sorted in memory");
        let rows = self.scanned.range(SortedKey::new(keys.start())..=SortedKey::new(keys.end()));
        rows.map(|(key, value)| (key.bytes.clone(), value.clone()))
    }

    /// The keys of the rows that are not scanned, in any order.
    pub(super) fn unsorted_keys(&self) -> impl Iterator<Item = &Slice> {
        self.others.keys()
    }

    pub(super) fn insert(&mut self, key: &[u8], value: Slice) {
        let bytes = key.len() + value.len() + ROW_OVERHEAD_BYTES;
        let replaced = if Family::is_scanned(key) {
            self.scanned.insert(SortedKey::new(key), value)
        } else {
            self.others.insert(key.into(), value)
        };
        if replaced.is_none() {
            self.bytes += bytes;
        }
    }

    /// The rows of the families that are [cached](Family::is_cached).
    pub(super) fn cached_rows(&self) -> impl Iterator<Item = (&Slice, &Slice)> {
        self.others.iter().filter(|(key, _)| Family::is_cached(key))
    }

    pub(super) fn sorted_rows(&self) -> Vec<(Slice, Slice)> {
        let mut rows = Vec::with_capacity(self.others.len() + self.scanned.len());
        rows.extend(self.others.iter().map(|(key, value)| (head_of(key), key, value)));
        rows.sort_unstable();
        rows.extend(self.scanned.iter().map(|(key, value)| (key.head, &key.bytes, value)));
        // The stable sort merges the two sorted parts in one pass.
        rows.sort();
        rows.into_iter().map(|(_, key, value)| (key.clone(), value.clone())).collect()
    }
}

impl SortedKey {
    fn new(key: &[u8]) -> Self {
        Self { head: head_of(key), bytes: key.into() }
    }
}

/// The first 16 bytes of a key, padded with zeros.
fn head_of(key: &[u8]) -> [u64; 2] {
    let mut head = [[0; 8]; 2];
    let length = key.len().min(16);
    head.as_flattened_mut()[..length].copy_from_slice(&key[..length]);
    head.map(u64::from_be_bytes)
}
