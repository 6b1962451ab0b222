//! A map of limited size, which forgets the entries that were not used for the longest time. It forgets none
//! while there are at most `entries_max`, and never has more than half as many again.

use std::{borrow::Borrow, collections::HashMap, hash::Hash};

use parking_lot::Mutex;

pub(crate) struct Cache<K, V> {
    entries_max: usize,
    generations: Mutex<Generations<K, V>>,
}

/// `new` has at most half of `entries_max`. An entry that is used moves there.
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
            if self.old.len() + self.new.len() > entries_max {
                self.old.clear();
            }
            self.old.extend(self.new.drain());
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
        assert!(generations.new.len() + generations.old.len() <= 15);
    }

    #[test]
    fn as_many_entries_as_its_size_are_all_kept_when_they_are_used_in_turn() {
        let cache = Cache::new(10);
        (0..10).for_each(|number| cache.insert(number, ()));
        assert!((0..100).all(|turn| cache.get(&(turn % 10)).is_some()));
    }
}
