//! The members of incomplete groups. They reserve no output, and reach no block.
//!
//! Each client that sends a member has its own *copy* of it. A stranger may send a true member too, but enlarged with
//! white space, or among so many others that the stranger's copies are evicted. Neither affects the copy of the honest
//! client.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet, HashMap},
    sync::Arc,
    time::Duration,
};

use cairn_ledger::ids::{Hash, TransactionId};
use tokio::time::Instant;

use super::{Claim, GroupError};
use crate::{
    ClientId, SubmitOutcome,
    waiters::{Waiter, add_waiters, send_outcome},
};

/// Maximum number of held copies. They take no room from pending transactions.
const HELD_MAX: usize = 4096;

/// Maximum size of all held copies.
const HELD_BYTES_MAX: usize = 16 << 20;

/// Numbers the held copies in order of arrival.
type Serial = u64;

/// Identifies a group. A false member may name the true hash with another size.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct GroupKey {
    hash: Hash,
    size: usize,
}

impl GroupKey {
    fn new(claim: &Claim) -> Self {
        let position = claim.position();
        Self { hash: position.hash, size: position.size }
    }
}

struct HeldCopy {
    claim: Claim,
    waiters: Vec<Waiter>,
    last_sent: Instant,
}

#[derive(Default)]
struct HeldGroup {
    serials: BTreeSet<Serial>,
    /// The hashes of the true members, once a request has listed them.
    hashes: Option<Vec<Hash>>,
}

#[derive(Default)]
struct ClientCopies {
    serials: BTreeSet<Serial>,
    bytes: usize,
}

/// The held copies, with an index by transaction, by group and by client. Each copy is in all three indexes, and no
/// index has a key without a copy.
#[derive(Default)]
pub(crate) struct HeldMembers {
    copies: BTreeMap<Serial, HeldCopy>,
    by_transaction: HashMap<TransactionId, HashMap<ClientId, Serial>>,
    by_group: HashMap<GroupKey, HeldGroup>,
    by_client: HashMap<ClientId, ClientCopies>,
    bytes: usize,
    last_serial: Serial,
}

impl HeldMembers {
    pub(crate) fn contains(&self, id: &TransactionId) -> bool {
        self.by_transaction.contains_key(id)
    }

    /// Holds a member, and returns all claims in its group, the oldest first. The caller has checked that `hashes`
    /// give the hash of the group.
    pub(crate) fn add(
        &mut self,
        claim: &Claim,
        mut hashes: Option<Vec<Hash>>,
        waiter: Waiter,
        now: Instant,
    ) -> Result<Vec<Claim>, GroupError> {
        let key = GroupKey::new(claim);
        // The known hashes are copied, because an eviction below may remove the whole group from `by_group`.
        if hashes.is_none()
            && let Some(group) = self.by_group.get(&key)
        {
            hashes.clone_from(&group.hashes);
        }
        if let Some(hashes) = &hashes {
            if !claim.is_listed(hashes) {
                return Err(GroupError::FalseMember);
            }
            self.evict_false_members(key, hashes);
        }
        let senders = self.by_transaction.get(&claim.transaction.id());
        match senders.and_then(|senders| senders.get(&claim.client)).copied() {
            Some(serial) => self.renew(serial, claim, waiter, now),
            None => {
                self.make_room(claim)?;
                self.insert(HeldCopy {
                    claim: claim.clone(),
                    waiters: vec![waiter],
                    last_sent: now,
                });
            }
        }
        let group = self.by_group.get_mut(&key).expect("each copy is indexed by its group");
        group.hashes = hashes;
        Ok(group.serials.iter().map(|serial| self.copies[serial].claim.clone()).collect())
    }

    /// Removes all copies of a member, and returns their waiters.
    pub(crate) fn remove(&mut self, id: &TransactionId) -> Vec<Waiter> {
        let Some(senders) = self.by_transaction.get(id) else { return Vec::new() };
        let serials: Vec<Serial> = senders.values().copied().collect();
        let mut waiters = Vec::new();
        for serial in serials {
            waiters.extend(self.remove_copy(serial));
        }
        waiters
    }

    /// Evicts the copies that were last sent at least `timeout` ago.
    pub(crate) fn expire(&mut self, now: Instant, timeout: Duration) {
        let mut expired = Vec::new();
        for (serial, copy) in &self.copies {
            if now.saturating_duration_since(copy.last_sent) >= timeout {
                expired.push(*serial);
            }
        }
        for serial in expired {
            self.evict(serial);
        }
    }

    fn evict_false_members(&mut self, key: GroupKey, hashes: &[Hash]) {
        let Some(group) = self.by_group.get(&key) else { return };
        let is_false = |serial: &Serial| !self.copies[serial].claim.is_listed(hashes);
        let false_members: Vec<Serial> = group.serials.iter().copied().filter(is_false).collect();
        for serial in false_members {
            self.evict(serial);
        }
    }

    /// Evicts the oldest copies of the clients that hold most. Fails if the sender, with this claim, would hold more
    /// than the client that holds most. So a client never evicts its own copies, or those of a smaller holder.
    fn make_room(&mut self, claim: &Claim) -> Result<(), GroupError> {
        loop {
            let oldest = if self.copies.len() >= HELD_MAX {
                self.choose_eviction(claim.client, 1, |copies| copies.serials.len())
            } else if self.bytes + claim.bytes() > HELD_BYTES_MAX {
                self.choose_eviction(claim.client, claim.bytes(), |copies| copies.bytes)
            } else {
                return Ok(());
            };
            self.evict(oldest.ok_or(GroupError::Crowded)?);
        }
    }

    /// The oldest copy of the client with the greatest `usage`, unless `sender` would exceed that usage by
    /// adding `wanted`.
    fn choose_eviction(
        &self,
        sender: ClientId,
        wanted: usize,
        usage: fn(&ClientCopies) -> usize,
    ) -> Option<Serial> {
        // Of two clients with equal usage, the one with the older copy gives way.
        let greatest = self
            .by_client
            .values()
            .max_by_key(|copies| (usage(copies), Reverse(copies.serials.first())))?;
        let sender_usage = self.by_client.get(&sender).map_or(0, usage) + wanted;
        if usage(greatest) < sender_usage {
            return None;
        }
        greatest.serials.first().copied()
    }

    fn insert(&mut self, copy: HeldCopy) {
        self.last_serial += 1;
        let serial = self.last_serial;
        let claim = &copy.claim;
        let senders = self.by_transaction.entry(claim.transaction.id()).or_default();
        let replaced = senders.insert(claim.client, serial);
        assert!(replaced.is_none(), "a client has one copy of a member");
        self.by_group.entry(GroupKey::new(claim)).or_default().serials.insert(serial);
        let client_copies = self.by_client.entry(claim.client).or_default();
        client_copies.serials.insert(serial);
        client_copies.bytes += claim.bytes();
        self.bytes += claim.bytes();
        self.copies.insert(serial, copy);
        self.assert_consistent();
    }

    /// Updates a copy that its client has sent again. The shorter text is kept: a stranger may share the client's
    /// address, and could otherwise enlarge the member until its group is too large.
    fn renew(&mut self, serial: Serial, claim: &Claim, waiter: Waiter, now: Instant) {
        let copy = self.copies.get_mut(&serial).expect("an index names only held copies");
        add_waiters(&mut copy.waiters, [waiter]);
        copy.last_sent = now;
        if claim.bytes() <= copy.claim.bytes() {
            let saved = copy.claim.bytes() - claim.bytes();
            copy.claim.transaction = Arc::clone(&claim.transaction);
            let client_copies =
                self.by_client.get_mut(&claim.client).expect("each copy is indexed by its client");
            release(&mut client_copies.bytes, saved);
            release(&mut self.bytes, saved);
        }
    }

    fn evict(&mut self, serial: Serial) {
        send_outcome(self.remove_copy(serial), &SubmitOutcome::Unknown);
    }

    fn remove_copy(&mut self, serial: Serial) -> Vec<Waiter> {
        let HeldCopy { claim, waiters, .. } =
            self.copies.remove(&serial).expect("an index names only held copies");
        release(&mut self.bytes, claim.bytes());

        let id = claim.transaction.id();
        let senders = self.by_transaction.get_mut(&id).expect("each copy is indexed by its id");
        let indexed_serial = senders.remove(&claim.client);
        assert_eq!(indexed_serial, Some(serial), "each copy is indexed by its id");
        if senders.is_empty() {
            self.by_transaction.remove(&id);
        }

        let key = GroupKey::new(&claim);
        let group = self.by_group.get_mut(&key).expect("each copy is indexed by its group");
        let was_indexed = group.serials.remove(&serial);
        assert!(was_indexed, "each copy is indexed by its group");
        if group.serials.is_empty() {
            self.by_group.remove(&key);
        }

        let client_copies =
            self.by_client.get_mut(&claim.client).expect("each copy is indexed by its client");
        let was_indexed = client_copies.serials.remove(&serial);
        assert!(was_indexed, "each copy is indexed by its client");
        release(&mut client_copies.bytes, claim.bytes());
        if client_copies.serials.is_empty() {
            assert_eq!(client_copies.bytes, 0, "a client's bytes remain without a copy");
            self.by_client.remove(&claim.client);
        }

        self.assert_consistent();
        waiters
    }

    fn assert_consistent(&self) {
        let copies = self.copies.len();
        assert!(copies <= HELD_MAX && self.bytes <= HELD_BYTES_MAX, "too much is held");
        assert!(copies > 0 || self.bytes == 0, "bytes remain without a copy");
        assert!(self.by_transaction.len() <= copies, "a transaction remains without a copy");
        assert!(self.by_group.len() <= copies, "a group remains without a copy");
        assert!(self.by_client.len() <= copies, "a client remains without a copy");
    }
}

/// Subtracts from a count of bytes. Panics instead of wrapping, also in a release build.
fn release(counted: &mut usize, bytes: usize) {
    *counted = counted.checked_sub(bytes).expect("only counted bytes are released");
}

#[cfg(test)]
impl HeldMembers {
    /// Compares all counts and indexes with the copies.
    pub(crate) fn recount(&self) {
        for (serial, HeldCopy { claim, .. }) in &self.copies {
            assert_eq!(self.by_transaction[&claim.transaction.id()][&claim.client], *serial);
            assert!(self.by_group[&GroupKey::new(claim)].serials.contains(serial));
            assert!(self.by_client[&claim.client].serials.contains(serial));
        }
        let indexed: [usize; 3] = [
            self.by_transaction.values().map(HashMap::len).sum(),
            self.by_group.values().map(|group| group.serials.len()).sum(),
            self.by_client.values().map(|copies| copies.serials.len()).sum(),
        ];
        assert_eq!(indexed, [self.copies.len(); 3]);
        let mut total_bytes = 0;
        for copies in self.by_client.values() {
            let sizes = copies.serials.iter().map(|serial| self.copies[serial].claim.bytes());
            assert_eq!(copies.bytes, sizes.sum::<usize>());
            total_bytes += copies.bytes;
        }
        assert_eq!(self.bytes, total_bytes);
    }
}
