//! The pending transactions, with their indexes and the usage of each client.
//!
//! Only this file changes the indexes and the counts. It asserts in constant time that they agree with the entries.
//!
//! An entry is *checked* if admission has applied the rules to it, which it has not to a transaction that is only to be
//! certified. To *charge* a client is to count an entry, or a group, against its share of the limits.

use std::{collections::HashMap, sync::Arc};

use cairn_ledger::{
    ids::{OutputReference, TransactionId},
    transaction::Admitted,
};

use super::{
    entry::{Entry, EntryId},
    index::FirstComeIndex,
};
use crate::{
    ClientId, Conflict, Prerequisite,
    groups::{Group, total_bytes},
    usage::Usage,
};

#[derive(Default)]
pub(super) struct PendingEntries {
    entries: HashMap<TransactionId, Entry>,
    /// If two transactions have the same fingerprint (probability 2^-64), only the later one is
    /// found here. The other is verified again: `Mempool::find_admitted` compares the bytes, so none is confused.
    by_fingerprint: HashMap<u64, TransactionId>,
    /// The checked entries that spend each output. Its size is bounded by the bytes of the pending transactions.
    spenders: FirstComeIndex,
    /// The checked entries that declare each version of a class.
    declarations: FirstComeIndex,
    /// The copies of groups that entries have, by [`address_of`].
    groups: HashMap<usize, CountedGroup>,
    usage: Usage,
    /// Has only the clients for which an entry or a group counts.
    usage_by_client: HashMap<ClientId, Usage>,
}

/// A copy of a group. It stays in memory, and counts, until the last of its entries leaves.
struct CountedGroup {
    /// The client that submitted the group.
    client: ClientId,
    usage: Usage,
    /// The number of entries that have this copy.
    entries: usize,
}

impl PendingEntries {
    pub(super) fn usage(&self) -> Usage {
        self.usage
    }

    pub(super) fn client_usage(&self, client: ClientId) -> Usage {
        self.usage_by_client.get(&client).copied().unwrap_or_default()
    }

    pub(super) fn ids(&self) -> impl Iterator<Item = TransactionId> {
        self.entries.keys().copied()
    }

    pub(super) fn contains(&self, id: &TransactionId) -> bool {
        self.entries.contains_key(id)
    }

    pub(super) fn get(&self, id: &TransactionId) -> Option<&Entry> {
        self.entries.get(id)
    }

    pub(super) fn get_mut(&mut self, id: &TransactionId) -> Option<&mut Entry> {
        self.entries.get_mut(id)
    }

    /// `None` if the entry has left, even if its transaction was submitted again.
    pub(super) fn entry(&self, id: &EntryId) -> Option<&Entry> {
        self.entries.get(&id.transaction).filter(|entry| entry.serial == id.serial)
    }

    pub(super) fn entry_mut(&mut self, id: &EntryId) -> Option<&mut Entry> {
        self.entries.get_mut(&id.transaction).filter(|entry| entry.serial == id.serial)
    }

    pub(super) fn has_entry(&self, id: &EntryId) -> bool {
        self.entry(id).is_some()
    }

    pub(super) fn by_fingerprint(&self, fingerprint: u64) -> Option<&Entry> {
        let id = self.by_fingerprint.get(&fingerprint)?;
        Some(self.indexed_entry(id))
    }

    /// The entry that meets a prerequisite.
    pub(super) fn by_prerequisite(&self, prerequisite: Prerequisite) -> Option<&Entry> {
        match prerequisite {
            Prerequisite::Transaction(id) => self.get(&id).filter(|entry| entry.is_checked),
            Prerequisite::Class(key) => {
                let id = self.declarations.first(&key)?;
                Some(self.indexed_entry(&id))
            }
        }
    }

    /// The entries on which an entry, or another member of its group, depends. They are outside that group, because
    /// no member can name the id of another, or declare a class.
    pub(super) fn prerequisites<'a>(&'a self, entry: &'a Entry) -> impl Iterator<Item = &'a Entry> {
        let required = entry.members().iter().flat_map(|member| Prerequisite::required_by(member));
        required.filter_map(|prerequisite| self.by_prerequisite(prerequisite))
    }

    pub(super) fn find_conflict(&self, transaction: &Admitted) -> Option<Conflict> {
        for output in spent_outputs(transaction) {
            if let Some(spender) = self.spenders.first(&output)
                && spender != transaction.id()
            {
                return Some(Conflict { output, spender });
            }
        }
        None
    }

    /// # Panics
    /// When the transaction is pending already.
    pub(super) fn insert(&mut self, entry: Entry) {
        let id = entry.transaction.id();
        self.charge(entry.client, Usage::single(entry.bytes));
        if let Some(group) = &entry.group {
            self.charge_group(group, entry.client);
        }
        self.by_fingerprint.insert(entry.fingerprint, id);
        if entry.is_checked {
            self.index_checked(&entry.transaction, entry.id());
        }
        let replaced = self.entries.insert(id, entry);
        assert!(replaced.is_none(), "a transaction has one entry");
        self.assert_consistent();
    }

    /// Records that admission has checked a pending transaction, which may so far have been only certified.
    pub(super) fn mark_checked(&mut self, id: &TransactionId) {
        let entry = self.entries.get_mut(id).expect("only a pending transaction is marked");
        if !entry.is_checked {
            entry.is_checked = true;
            let entry_id = entry.id();
            let transaction = Arc::clone(&entry.transaction);
            self.index_checked(&transaction, entry_id);
        }
    }

    /// Gives a pending member the group that `client` has submitted, unless the member has its group already.
    pub(super) fn join_group(&mut self, id: &TransactionId, group: Group, client: ClientId) {
        let entry = self.entries.get_mut(id).expect("only a pending transaction joins a group");
        if entry.group.is_none() {
            entry.group = Some(Arc::clone(&group));
            self.charge_group(&group, client);
            self.assert_consistent();
        }
    }

    pub(super) fn remove(&mut self, id: &TransactionId) -> Option<Entry> {
        let entry = self.entries.remove(id)?;
        self.release(entry.client, Usage::single(entry.bytes));
        if let Some(group) = &entry.group {
            self.release_group(group);
        }
        // The index may name another transaction with the same fingerprint.
        if self.by_fingerprint.get(&entry.fingerprint) == Some(id) {
            self.by_fingerprint.remove(&entry.fingerprint);
        }
        for output in spent_outputs(&entry.transaction) {
            self.spenders.remove(output, entry.id());
        }
        if let Some(key) = declared_key(&entry.transaction) {
            self.declarations.remove(key, entry.id());
        }
        self.assert_consistent();
        Some(entry)
    }

    fn index_checked(&mut self, transaction: &Admitted, id: EntryId) {
        for output in spent_outputs(transaction) {
            self.spenders.insert(output, id);
        }
        if let Some(key) = declared_key(transaction) {
            self.declarations.insert(key, id);
        }
    }

    fn charge(&mut self, client: ClientId, usage: Usage) {
        self.usage += usage;
        *self.usage_by_client.entry(client).or_default() += usage;
    }

    fn release(&mut self, client: ClientId, usage: Usage) {
        self.usage -= usage;
        let client_usage = self.usage_by_client.get_mut(&client).expect("the client was charged");
        *client_usage -= usage;
        assert!(client_usage.is_within(self.usage), "a client uses more than all clients");
        if *client_usage == Usage::default() {
            self.usage_by_client.remove(&client);
        }
    }

    /// Notes a further entry with this copy of a group. The first one charges the group's bytes to `client`.
    fn charge_group(&mut self, group: &Group, client: ClientId) {
        if let Some(counted) = self.groups.get_mut(&address_of(group)) {
            counted.entries += 1;
            return;
        }
        let usage = Usage { transactions: 0, bytes: total_bytes(group) };
        self.groups.insert(address_of(group), CountedGroup { client, usage, entries: 1 });
        self.charge(client, usage);
    }

    /// Notes that an entry with this copy of a group has left. The last one releases the group's bytes.
    fn release_group(&mut self, group: &Group) {
        let counted = self.groups.get_mut(&address_of(group)).expect("the group was charged");
        counted.entries -= 1;
        if counted.entries == 0 {
            let CountedGroup { client, usage, .. } = *counted;
            self.groups.remove(&address_of(group));
            self.release(client, usage);
        }
    }

    fn indexed_entry(&self, id: &TransactionId) -> &Entry {
        self.entries.get(id).expect("an index names only pending transactions")
    }

    fn assert_consistent(&self) {
        let entries = self.entries.len();
        assert_eq!(self.usage.transactions, entries, "each entry counts once");
        assert!(entries > 0 || self.usage.bytes == 0, "bytes remain without an entry");
        assert!(self.groups.len() <= entries, "a group remains without an entry");
        let charges = entries + self.groups.len();
        assert!(self.usage_by_client.len() <= charges, "a client remains without a charge");
        assert!(self.by_fingerprint.len() <= entries, "a fingerprint remains without an entry");
        assert!(
            entries > 0 || self.declarations.is_empty(),
            "a declaration remains without an entry"
        );
        assert!(entries > 0 || self.spenders.is_empty(), "a spender remains without an entry");
    }
}

/// Identifies a copy of a group while an entry keeps it in memory.
fn address_of(group: &Group) -> usize {
    group.as_ptr().addr()
}

fn spent_outputs(transaction: &Admitted) -> impl Iterator<Item = OutputReference> {
    transaction.inputs().iter().filter_map(|input| input.spends)
}

/// The key of the version of a class that a transaction declares.
fn declared_key(transaction: &Admitted) -> Option<OutputReference> {
    match Prerequisite::declared_by(transaction)? {
        Prerequisite::Class(key) => Some(key),
        Prerequisite::Transaction(_) => None,
    }
}

#[cfg(test)]
impl PendingEntries {
    /// Compares all counts and indexes with the entries.
    pub(super) fn recount(&self) {
        let mut usage = Usage::default();
        let mut usage_by_client = HashMap::<ClientId, Usage>::new();
        let mut entries_by_group = HashMap::<usize, usize>::new();
        for entry in self.entries.values() {
            usage += Usage::single(entry.bytes);
            *usage_by_client.entry(entry.client).or_default() += Usage::single(entry.bytes);
            if let Some(group) = &entry.group {
                *entries_by_group.entry(address_of(group)).or_default() += 1;
                assert_eq!(self.groups[&address_of(group)].usage.bytes, total_bytes(group));
            }
        }
        for (address, counted) in &self.groups {
            assert_eq!(counted.entries, entries_by_group[address]);
            usage += counted.usage;
            *usage_by_client.entry(counted.client).or_default() += counted.usage;
        }
        assert_eq!(self.usage, usage);
        assert_eq!(self.usage_by_client, usage_by_client);
        for (fingerprint, id) in &self.by_fingerprint {
            assert_eq!(self.indexed_entry(id).fingerprint, *fingerprint);
        }
        let mut spenders = std::collections::HashSet::new();
        let mut declarations = std::collections::HashSet::new();
        for (id, entry) in self.entries.iter().filter(|(_, entry)| entry.is_checked) {
            spenders.extend(spent_outputs(&entry.transaction).map(|output| (output, *id)));
            declarations.extend(declared_key(&entry.transaction).map(|key| (key, *id)));
        }
        assert_eq!(self.spenders.pairs(), spenders);
        assert_eq!(self.declarations.pairs(), declarations);
    }
}
