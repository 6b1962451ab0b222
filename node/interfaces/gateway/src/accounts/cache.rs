//! A map of limited size, which forgets the entries that were not used for the longest time.

use std::{borrow::Borrow, collections::HashMap, hash::Hash, mem};

use parking_lot::Mutex;

pub(crate) struct Cache<K, V> {
    entries_max: usize,
    generations: Mutex<Generations<K, V>>,
}

/// Each has at most half of the entries. An entry that is used moves to `new`.
struct Generations<K, V> {
    new: HashMap<K, V>,
    old: HashMap<K, V>,
}

impl<K: Eq + Hash, V: Clone> Cache<K, V> {
    pub(crate) fn new(entries_max: usize) -> Self {
        let generations = Generations { new: HashMap::new(), old: HashMap::new() };
        Self { entries_max, generations: Mutex::new(generations) }
    }

    pub(crate) fn get<Q: Eq + Hash + ?Sized>(&self, key: &Q) -> Option<V>
    where
        K: Borrow<Q>,
    {
        let mut generations = self.generations.lock();
        if let Some(value) = generations.new.get(key) {
            return Some(value.clone());
        }
        let (key, value) = generations.old.remove_entry(key)?;
        generations.insert(key, value.clone(), self.entries_max);
        Some(value)
    }

    pub(crate) fn insert(&self, key: K, value: V) {
        self.generations.lock().insert(key, value, self.entries_max);
    }
}

impl<K: Eq + Hash, V> Generations<K, V> {
    fn insert(&mut self, key: K, value: V, entries_max: usize) {
        if self.new.len() >= entries_max / 2 {
            self.old = mem::take(&mut self.new);
        }
        self.new.insert(key, value);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_entry_in_use_outlasts_any_number_of_others() {
        let cache = Cache::new(10);
        for number in 0..100 {
            cache.insert(number, ());
            assert_eq!(cache.get(&0), Some(()));
        }
        let generations = cache.generations.lock();
        assert!(generations.new.len() + generations.old.len() <= 10);
    }
}
