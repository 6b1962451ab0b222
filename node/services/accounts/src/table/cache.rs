//! What the tree has under the keys that the writer looks up for most transactions.

use fjall::Slice;
use foldhash::HashMap;

use super::memtable::Memtable;

/// A cache with more rows is emptied. A key with one asset needs three.
const ROWS_MAX: usize = 400_000;

#[derive(Default)]
pub(super) struct Cache {
    /// `None` if the tree has no such row.
    rows: HashMap<Slice, Option<Slice>>,
    flushes: u64,
}

/// A key that the cache lacks.
pub(super) struct Miss {
    flushes: u64,
}

impl Cache {
    pub(super) fn get(&self, key: &[u8]) -> Result<Option<Slice>, Miss> {
        self.rows.get(key).cloned().ok_or(Miss { flushes: self.flushes })
    }

    /// Adds what the tree has returned after a miss, unless a flush may have replaced it since.
    pub(super) fn fill(&mut self, miss: &Miss, key: &[u8], value: Option<Slice>) {
        if miss.flushes == self.flushes {
            self.insert(key.into(), value);
        }
    }

    /// Takes the rows that a flush has added to the tree.
    pub(super) fn update(&mut self, flushed: &Memtable) {
        self.flushes += 1;
        for (key, value) in flushed.cached_rows() {
            self.insert(key.clone(), Some(value.clone()));
        }
    }

    fn insert(&mut self, key: Slice, value: Option<Slice>) {
        if self.rows.len() >= ROWS_MAX {
            self.rows.clear();
        }
        self.rows.insert(key, value);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::names::COUNT;

    #[test]
    fn a_value_that_was_read_before_a_flush_is_not_kept() {
        let mut cache = Cache::default();
        let miss = cache.get(COUNT).unwrap_err();
        let mut flushed = Memtable::default();
        flushed.insert(COUNT, Slice::from([2]));
        cache.update(&flushed);
        cache.fill(&miss, COUNT, Some(Slice::from([1])));
        assert_eq!(cache.get(COUNT).ok(), Some(Some(Slice::from([2]))));
    }
}
