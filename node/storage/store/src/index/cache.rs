//! A cache from unspent outputs to their rows, in bounded memory.

use hashbrown::HashTable;

use super::entry::mix;

/// The most outputs in one table, which then takes 9 MB. Removals leave tombstones, for which the table may double
/// once, to 18 MB. The cache has two tables.
const OUTPUTS_MAX: usize = if cfg!(test) { 3 } else { 400_000 };

/// An unspent output, and where its row is.
#[derive(Clone, Copy, Debug)]
pub(super) struct CachedOutput {
    /// Its [`output_key`](super::entry::output_key).
    pub(super) key: u64,
    /// The offset of the row of its transaction.
    pub(super) row: u64,
}

/// Maps the keys of the unspent outputs that were created last to their rows, which saves all reads of runs. When
/// the young table is full, it replaces the old one.
#[derive(Debug)]
pub(super) struct UnspentCache {
    salt: u64,
    young: HashTable<CachedOutput>,
    old: HashTable<CachedOutput>,
}

impl UnspentCache {
    pub(super) fn new(salt: u64) -> Self {
        Self { salt, young: HashTable::new(), old: HashTable::new() }
    }

    /// A row that has an unspent output with this key.
    pub(super) fn get(&self, key: u64) -> Option<u64> {
        let hash = mix(key, self.salt);
        let has_key = |output: &CachedOutput| output.key == key;
        let output = self.young.find(hash, has_key).or_else(|| self.old.find(hash, has_key))?;
        Some(output.row)
    }

    pub(super) fn insert(&mut self, output: CachedOutput) {
        if self.young.len() >= OUTPUTS_MAX {
            std::mem::swap(&mut self.young, &mut self.old);
            self.young.clear();
        }
        let salt = self.salt;
        let hash_of = |cached: &CachedOutput| mix(cached.key, salt);
        self.young
            .entry(hash_of(&output), |cached| cached.key == output.key, hash_of)
            .insert(output);
        assert!(self.young.len() <= OUTPUTS_MAX, "a table never outgrows its capacity");
    }

    /// Forgets every output with this key.
    pub(super) fn remove(&mut self, key: u64) {
        let hash = mix(key, self.salt);
        for table in [&mut self.young, &mut self.old] {
            if let Ok(entry) = table.find_entry(hash, |output| output.key == key) {
                entry.remove();
            }
        }
    }
}
