//! Finds the first pending transaction with a key that several may have, such as an output that they spend.

use std::collections::{BTreeMap, HashMap, hash_map};

use cairn_ledger::ids::{OutputReference, TransactionId};

use super::entry::EntryId;

/// Its keys are outputs, or keys of the registry, which have the same form.
#[derive(Default)]
pub(super) struct FirstComeIndex {
    first: HashMap<OutputReference, TransactionId>,
    /// The other transactions with each key. Conflicts are rare, so this is nearly always empty.
    rivals: BTreeMap<Rival, TransactionId>,
}

/// Orders the rivals by key, and then by arrival.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Rival {
    key: OutputReference,
    serial: u64,
}

impl FirstComeIndex {
    pub(super) fn first(&self, key: &OutputReference) -> Option<TransactionId> {
        self.first.get(key).copied()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.first.is_empty() && self.rivals.is_empty()
    }

    pub(super) fn insert(&mut self, key: OutputReference, id: EntryId) {
        if let hash_map::Entry::Vacant(first) = self.first.entry(key) {
            first.insert(id.transaction);
        } else {
            self.rivals.insert(Rival { key, serial: id.serial }, id.transaction);
        }
    }

    /// If the entry was the first with this key, its oldest rival takes its place.
    pub(super) fn remove(&mut self, key: OutputReference, id: EntryId) {
        self.rivals.remove(&Rival { key, serial: id.serial });
        if self.first(&key) != Some(id.transaction) {
            return;
        }
        match self.rivals.range(Rival { key, serial: 0 }..).next() {
            Some((&rival, &transaction)) if rival.key == key => {
                self.rivals.remove(&rival);
                self.first.insert(key, transaction);
            }
            _ => {
                self.first.remove(&key);
            }
        }
    }

    /// Each key with each of its transactions.
    #[cfg(test)]
    pub(super) fn pairs(&self) -> std::collections::HashSet<(OutputReference, TransactionId)> {
        assert!(self.rivals.keys().all(|rival| self.first.contains_key(&rival.key)));
        let first = self.first.iter().map(|(key, id)| (*key, *id));
        first.chain(self.rivals.iter().map(|(rival, id)| (rival.key, *id))).collect()
    }
}
