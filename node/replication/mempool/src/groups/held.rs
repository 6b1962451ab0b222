//! The members of incomplete groups. They reserve no output, and reach no block.
//!
//! Each client that sends a member has its own copy. So a stranger who sends a true member too can neither
//! enlarge it with white space, nor have it dropped when the stranger's copies give way.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet, HashMap},
    sync::Arc,
    time::Duration,
};

use cairn_ledger::ids::{Hash, TransactionId};
use tokio::{sync::oneshot, time::Instant};

use super::{Claim, GroupError};
use crate::{
    ClientId, SubmitOutcome,
    state::{Waiters, add_waiters, answer},
};

/// Maximum number of held copies, and their size in bytes. They take no room from other transactions.
const HELD_MAX: usize = 4096;
const HELD_BYTES_MAX: usize = 16 << 20;

/// Numbers the held copies in order of arrival.
type Serial = u64;

struct HeldCopy {
    claim: Claim,
    waiters: Waiters,
    since: Instant,
}

#[derive(Default)]
struct HeldGroup {
    serials: BTreeSet<Serial>,
    /// The hashes of the true members, once a request has listed them.
    hashes: Option<Vec<Hash>>,
}

/// The copies of one client.
#[derive(Default)]
struct Holdings {
    serials: BTreeSet<Serial>,
    bytes: usize,
}

/// The held copies, with an index by transaction, by group and by client.
#[derive(Default)]
pub(crate) struct HeldMembers {
    copies: BTreeMap<Serial, HeldCopy>,
    members: HashMap<TransactionId, HashMap<ClientId, Serial>>,
    groups: HashMap<(Hash, usize), HeldGroup>,
    clients: HashMap<ClientId, Holdings>,
    bytes: usize,
    serial: Serial,
}

impl HeldMembers {
    pub(crate) fn contains(&self, id: &TransactionId) -> bool {
        self.members.contains_key(id)
    }

    /// Returns all claims in the member's group, the oldest first. The caller has checked that `hashes` give
    /// the hash of the group.
    pub(crate) fn add(
        &mut self,
        claim: &Claim,
        hashes: Option<Vec<Hash>>,
        waiter: oneshot::Sender<SubmitOutcome>,
        now: Instant,
    ) -> Result<Vec<Claim>, GroupError> {
        let key = group_key(claim);
        let hashes = hashes.or_else(|| self.groups.get(&key)?.hashes.clone());
        if let Some(hashes) = &hashes {
            if !claim.is_listed(hashes) {
                return Err(GroupError::FalseMember);
            }
            let serials = self.groups.get(&key).into_iter().flat_map(|group| &group.serials);
            let unlisted = serials.copied().filter(|it| !self.copies[it].claim.is_listed(hashes));
            for serial in unlisted.collect::<Vec<_>>() {
                self.give_up(serial);
            }
        }
        let senders = self.members.get(&claim.transaction.id());
        match senders.and_then(|senders| senders.get(&claim.client)).copied() {
            Some(serial) => self.renew(serial, claim, waiter, now),
            None => {
                self.make_room(claim)?;
                self.insert(HeldCopy { claim: claim.clone(), waiters: vec![waiter], since: now });
            }
        }
        let group = self.groups.get_mut(&key).expect("it has this member");
        group.hashes = hashes;
        Ok(group.serials.iter().map(|serial| self.copies[serial].claim.clone()).collect())
    }

    /// Removes a member if it is held, and returns the receivers of its outcome.
    pub(crate) fn remove(&mut self, id: &TransactionId) -> Waiters {
        let Some(senders) = self.members.get(id) else { return Waiters::new() };
        let serials: Vec<Serial> = senders.values().copied().collect();
        serials.into_iter().flat_map(|serial| self.remove_copy(serial)).collect()
    }

    /// Removes the copies that were last sent at least so long ago.
    pub(crate) fn expire(&mut self, now: Instant, timeout: Duration) {
        let is_old = |copy: &HeldCopy| now.saturating_duration_since(copy.since) >= timeout;
        let old = self.copies.iter().filter(|(_, copy)| is_old(copy)).map(|(serial, _)| *serial);
        for serial in old.collect::<Vec<_>>() {
            self.give_up(serial);
        }
    }

    /// Drops the oldest copies of the clients that hold most. Fails if the sender would hold more than any of them.
    fn make_room(&mut self, claim: &Claim) -> Result<(), GroupError> {
        loop {
            let lacks_place = self.copies.len() >= HELD_MAX;
            if !lacks_place && self.bytes + claim.bytes() <= HELD_BYTES_MAX {
                return Ok(());
            }
            let held = |it: &Holdings| if lacks_place { it.serials.len() } else { it.bytes };
            let wanted = if lacks_place { 1 } else { claim.bytes() };
            let own = self.clients.get(&claim.client).map_or(0, held) + wanted;
            let ranks = self.clients.values();
            match ranks.filter_map(|it| Some((held(it), Reverse(*it.serials.first()?)))).max() {
                Some((most, Reverse(oldest))) if most >= own => self.give_up(oldest),
                _ => return Err(GroupError::Crowded),
            }
        }
    }

    fn insert(&mut self, copy: HeldCopy) {
        self.serial += 1;
        let serial = self.serial;
        let claim = &copy.claim;
        self.members.entry(claim.transaction.id()).or_default().insert(claim.client, serial);
        self.groups.entry(group_key(claim)).or_default().serials.insert(serial);
        let holdings = self.clients.entry(claim.client).or_default();
        holdings.serials.insert(serial);
        holdings.bytes += claim.bytes();
        self.bytes += claim.bytes();
        self.copies.insert(serial, copy);
    }

    /// The client has sent the member again. The shorter text is kept, because a stranger may share its address.
    fn renew(
        &mut self,
        serial: Serial,
        claim: &Claim,
        waiter: oneshot::Sender<SubmitOutcome>,
        now: Instant,
    ) {
        let copy = self.copies.get_mut(&serial).expect("each index has only held copies");
        add_waiters(&mut copy.waiters, [waiter]);
        copy.since = now;
        if let Some(saved) = copy.claim.bytes().checked_sub(claim.bytes()) {
            copy.claim.transaction = Arc::clone(&claim.transaction);
            self.clients.get_mut(&claim.client).expect("it has this copy").bytes -= saved;
            self.bytes -= saved;
        }
    }

    fn give_up(&mut self, serial: Serial) {
        answer(self.remove_copy(serial), &SubmitOutcome::Unknown);
    }

    fn remove_copy(&mut self, serial: Serial) -> Waiters {
        let copy = self.copies.remove(&serial).expect("each index has only held copies");
        let claim = &copy.claim;
        let id = claim.transaction.id();
        let key = group_key(claim);
        self.bytes -= claim.bytes();
        let senders = self.members.get_mut(&id).expect("it has this copy");
        senders.remove(&claim.client);
        if senders.is_empty() {
            self.members.remove(&id);
        }
        let group = self.groups.get_mut(&key).expect("it has this copy");
        group.serials.remove(&serial);
        if group.serials.is_empty() {
            self.groups.remove(&key);
        }
        let holdings = self.clients.get_mut(&claim.client).expect("it has this copy");
        holdings.serials.remove(&serial);
        holdings.bytes -= claim.bytes();
        if holdings.serials.is_empty() {
            self.clients.remove(&claim.client);
        }
        copy.waiters
    }
}

/// The hash and the size of the group.
fn group_key(claim: &Claim) -> (Hash, usize) {
    let position = claim.position();
    (position.hash, position.size)
}
