//! What the index remembers of unspent outputs, in bounded memory.

use hashbrown::HashTable;

use super::entry::mix;

/// The capacity of a table of 9 MB. The cache has two.
const OUTPUTS_MAX: usize = if cfg!(test) { 3 } else { 400_000 };

/// Maps the keys of the unspent outputs that were created last to their rows, which saves all reads of runs. When
/// the young table is full, it replaces the old one.
#[derive(Debug)]
pub(super) struct UnspentCache {
    salt: u64,
    young: HashTable<(u64, u64)>,
    old: HashTable<(u64, u64)>,
}

impl UnspentCache {
    pub(super) fn new(salt: u64) -> Self {
        Self { salt, young: HashTable::new(), old: HashTable::new() }
    }

    /// A row that has an unspent output with this key.
    pub(super) fn get(&self, key: u64) -> Option<u64> {
        let hash = mix(key, self.salt);
        let is_it = |it: &(u64, u64)| it.0 == key;
        self.young.find(hash, is_it).or_else(|| self.old.find(hash, is_it)).map(|it| it.1)
    }

    pub(super) fn insert(&mut self, key: u64, row: u64) {
        if self.young.len() >= OUTPUTS_MAX {
            std::mem::swap(&mut self.young, &mut self.old);
            self.young.clear();
        }
        let salt = self.salt;
        self.young.entry(mix(key, salt), |it| it.0 == key, |it| mix(it.0, salt)).insert((key, row));
    }

    /// Forgets every output with this key.
    pub(super) fn remove(&mut self, key: u64) {
        let hash = mix(key, self.salt);
        for table in [&mut self.young, &mut self.old] {
            if let Ok(found) = table.find_entry(hash, |it| it.0 == key) {
                found.remove();
            }
        }
    }
}
