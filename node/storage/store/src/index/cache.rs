//! What the index remembers of unspent outputs, in bounded memory.

use std::collections::VecDeque;

use cairn_ledger::ids::{Height, OutputReference, PublicKey};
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
        let (hash, is_it) = (mix(key, self.salt), |it: &(u64, u64)| it.0 == key);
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

/// A list is remembered once a read has passed so many spent outputs.
const SPENT_MIN: usize = if cfg!(test) { 2 } else { 500 };
/// The limits of all remembered lists together, about 7 MB.
const LISTS_MAX: usize = 1024;
const LISTED_MAX: usize = 200_000;

/// The unspent outputs of the owners with a long history, each as of a height. A read continues from there, and so
/// does not pass the spent outputs again.
#[derive(Debug, Default)]
pub(super) struct LongLists(VecDeque<(PublicKey, Height, Vec<OutputReference>)>);

impl LongLists {
    pub(super) fn get(&self, owner: &PublicKey) -> Option<(Height, Vec<OutputReference>)> {
        self.0.iter().find(|it| it.0 == *owner).map(|it| (it.1, it.2.clone()))
    }

    /// Takes the result of a read that has passed so many spent outputs.
    pub(super) fn put(
        &mut self,
        owner: &PublicKey,
        spent: usize,
        (height, unspent): (Height, &[OutputReference]),
    ) {
        let earlier = self.0.iter().position(|it| it.0 == *owner).and_then(|at| self.0.remove(at));
        if earlier.is_some() || spent >= SPENT_MIN {
            self.0.push_front((*owner, height, unspent.to_vec()));
            let mut listed = 0;
            self.0.truncate(LISTS_MAX);
            self.0.retain(|it| {
                listed += it.2.len();
                listed <= LISTED_MAX
            });
        }
    }
}
