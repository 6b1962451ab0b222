//! The pending transactions, with their indexes and the usage of each client.
//!
//! Only this file changes the indexes and the counts. It asserts in constant time that they agree with the entries.

use std::{collections::HashMap, sync::Arc};

use cairn_ledger::{
    ids::{OutputReference, TransactionId},
    transaction::Admitted,
};

use super::entry::{Entry, EntryId};
use crate::{
    ClientId, Conflict, Prerequisite,
    groups::{Group, total_bytes},
    usage::Usage,
};

#[derive(Default)]
pub(super) struct PendingEntries {
    entries: HashMap<TransactionId, Entry>,
    /// If two transactions have the same fingerprint (probability 2^-64), only the later one is
    /// found here. The other is verified again.
    by_fingerprint: HashMap<u64, TransactionId>,
    /// The first pending transaction that spends each output. Its size is bounded by the bytes of
    /// the pending transactions.
    spenders: HashMap<OutputReference, TransactionId>,
    /// The first pending transaction that declares each version of a class.
    declarations: HashMap<Prerequisite, TransactionId>,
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
            Prerequisite::Class(_) => {
                let id = self.declarations.get(&prerequisite)?;
                Some(self.indexed_entry(id))
            }
        }
    }

    /// The entries on which an entry, or another member of its group, depends.
    pub(super) fn prerequisites<'a>(&'a self, entry: &'a Entry) -> impl Iterator<Item = &'a Entry> {
        let required = entry.members().iter().flat_map(|member| Prerequisite::required_by(member));
        required.filter_map(|prerequisite| self.by_prerequisite(prerequisite))
    }

    pub(super) fn find_conflict(&self, transaction: &Admitted) -> Option<Conflict> {
        for output in spent_outputs(transaction) {
            if let Some(&spender) = self.spenders.get(&output)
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
            for output in spent_outputs(&entry.transaction) {
                self.spenders.entry(output).or_insert(id);
            }
            if let Some(class) = Prerequisite::declared_by(&entry.transaction) {
                self.declarations.entry(class).or_insert(id);
            }
        }
        let replaced = self.entries.insert(id, entry);
        assert!(replaced.is_none(), "a transaction has one entry");
        self.assert_consistent();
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
        // Each index may name another transaction with the same key.
        if self.by_fingerprint.get(&entry.fingerprint) == Some(id) {
            self.by_fingerprint.remove(&entry.fingerprint);
        }
        for output in spent_outputs(&entry.transaction) {
            if self.spenders.get(&output) == Some(id) {
                self.spenders.remove(&output);
            }
        }
        if let Some(class) = Prerequisite::declared_by(&entry.transaction)
            && self.declarations.get(&class) == Some(id)
        {
            self.declarations.remove(&class);
        }
        self.assert_consistent();
        Some(entry)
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
        assert!(self.declarations.len() <= entries, "a declaration remains without an entry");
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
        for (output, id) in &self.spenders {
            let entry = self.indexed_entry(id);
            assert!(entry.is_checked);
            assert!(spent_outputs(&entry.transaction).any(|spent| spent == *output));
        }
        for (class, id) in &self.declarations {
            let entry = self.indexed_entry(id);
            assert_eq!(Prerequisite::declared_by(&entry.transaction), Some(*class));
        }
    }
}
