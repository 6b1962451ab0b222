//! Groups: their size, and the members that are held until the others arrive.
//!
//! Anybody can sign a transaction that claims a position in a group, and only the hash of all members shows
//! that it is false. So each position keeps all its claimants, and no arrival removes another transaction.

use std::{collections::HashMap, sync::Arc, time::Duration};

use cairn_ledger::{
    ids::{Hash, TransactionId},
    limits::{BATCH_BYTES_MAX, BLOCK_BYTES_MAX, TRANSACTION_BYTES_MAX},
    terms::GroupMember,
    transaction::{Admitted, group},
};
use tokio::{sync::oneshot, time::Instant};

use crate::{
    Busy, ClientId, Mempool, SubmitOutcome,
    state::{Waiters, add_waiters, answer},
};

/// Maximum number of held members, and their size in bytes. They take no room from other transactions.
const HELD_MAX: usize = 4096;
const HELD_BYTES_MAX: usize = 16 << 20;

/// Maximum number of combinations of claimants that one arrival hashes.
const COMBINATIONS_MAX: usize = 1024;

/// The members of a whole group, in their order.
pub(crate) type Group = Arc<[Arc<Admitted>]>;

/// The claimants of each position in a group, the oldest first.
pub(crate) type Claimants = Vec<Vec<Arc<Admitted>>>;

/// Why a group, or a member that came alone, is not taken.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum GroupError {
    /// The group does not fit into a batch.
    #[error("the members of the group have {bytes} bytes together, and at most {most} fit")]
    TooLarge {
        /// Its size.
        bytes: usize,
        /// The limit.
        most: usize,
    },
    /// Too many members are held, in all or for this group.
    #[error(
        "too many members of incomplete groups wait at this validator: send the whole group in one \
         request to /api/v2/transactions, or try again later"
    )]
    Crowded,
    /// The mempool is full.
    #[error(transparent)]
    Busy(#[from] Busy),
}

/// Checks that a group fits into one batch, which has at most a validator's share of a block.
pub fn check_group_size(members: &[Arc<Admitted>], validators: usize) -> Result<(), GroupError> {
    let most = (BLOCK_BYTES_MAX / validators).clamp(TRANSACTION_BYTES_MAX, BATCH_BYTES_MAX / 2);
    let bytes = members.iter().map(|member| member.bytes().len()).sum();
    if bytes > most { Err(GroupError::TooLarge { bytes, most }) } else { Ok(()) }
}

/// The whole group with which these transactions begin.
pub(crate) fn leading(transactions: &[Arc<Admitted>]) -> Option<Group> {
    let size = group::leading(transactions.iter().map(|it| &***it))?.len();
    Some(transactions[..size].into())
}

impl Mempool {
    /// Holds a member of a group, and submits the group if it is whole now. Otherwise the outcome is
    /// [`SubmitOutcome::Unknown`] after the mempool's timeout. The call may take milliseconds.
    ///
    /// # Panics
    /// When the transaction is no member of a group.
    pub fn hold(
        &self,
        client: ClientId,
        member: &Arc<Admitted>,
        validators: usize,
    ) -> Result<oneshot::Receiver<SubmitOutcome>, GroupError> {
        let (waiter, outcome) = oneshot::channel();
        let claimants = self.state.lock().hold(member, waiter, Instant::now())?;
        if let Some(group) = whole(&claimants)? {
            check_group_size(&group, validators)?;
            self.submit_all(client, group.to_vec(), None)?;
        }
        Ok(outcome)
    }

    /// Whether the transaction waits for other members of its group.
    pub fn is_held(&self, id: &TransactionId) -> bool {
        self.state.lock().held.contains(id)
    }
}

/// The combination of claimants that has the hash of the group.
fn whole(claimants: &Claimants) -> Result<Option<Group>, GroupError> {
    let combinations = claimants.iter().map(Vec::len).fold(1, usize::saturating_mul);
    let found = (0..combinations.min(COMBINATIONS_MAX)).find_map(|mut number| {
        let choose = |position: &Vec<Arc<Admitted>>| {
            let chosen = Arc::clone(&position[number % position.len()]);
            number /= position.len();
            chosen
        };
        leading(&claimants.iter().map(choose).collect::<Vec<_>>())
    });
    match found {
        None if combinations > COMBINATIONS_MAX => Err(GroupError::Crowded),
        found => Ok(found),
    }
}

struct HeldMember {
    transaction: Arc<Admitted>,
    waiters: Waiters,
    since: Instant,
}

/// The members of incomplete groups. They reserve no output, and reach no block.
#[derive(Default)]
pub(crate) struct HeldMembers {
    members: HashMap<TransactionId, HeldMember>,
    /// By the hash and the size of the group, in order of arrival.
    groups: HashMap<(Hash, usize), Vec<TransactionId>>,
    bytes: usize,
}

fn position(member: &Admitted) -> GroupMember {
    member.group().expect("only members of groups are held")
}

impl HeldMembers {
    pub(crate) fn contains(&self, id: &TransactionId) -> bool {
        self.members.contains_key(id)
    }

    /// Returns the claimants of the other positions, with this member in its own.
    pub(crate) fn add(
        &mut self,
        member: &Arc<Admitted>,
        waiter: oneshot::Sender<SubmitOutcome>,
        now: Instant,
    ) -> Result<Claimants, GroupError> {
        let (id, bytes) = (member.id(), member.bytes().len());
        let GroupMember { hash, index, size } = position(member);
        if let Some(held) = self.members.get_mut(&id) {
            add_waiters(&mut held.waiters, [waiter]);
            held.since = now;
            // The id does not cover white space, with which a stranger could make the group too large.
            if let Some(saved) = held.transaction.bytes().len().checked_sub(bytes) {
                self.bytes -= saved;
                held.transaction = Arc::clone(member);
            }
        } else if self.members.len() == HELD_MAX || self.bytes + bytes > HELD_BYTES_MAX {
            return Err(GroupError::Crowded);
        } else {
            let transaction = Arc::clone(member);
            self.members.insert(id, HeldMember { transaction, waiters: vec![waiter], since: now });
            self.groups.entry((hash, size)).or_default().push(id);
            self.bytes += bytes;
        }
        let mut claimants = vec![Vec::new(); size];
        for held in self.groups[&(hash, size)].iter().map(|id| &self.members[id].transaction) {
            claimants[position(held).index].push(Arc::clone(held));
        }
        claimants[index].retain(|claimant| claimant.id() == id);
        Ok(claimants)
    }

    /// Removes a member if it is held, and returns the receivers of its outcome.
    pub(crate) fn remove(&mut self, id: &TransactionId) -> Waiters {
        // Every transaction of every block comes here, and `remove` hashes the id even in an empty map.
        if self.members.is_empty() {
            return Waiters::new();
        }
        let Some(held) = self.members.remove(id) else { return Waiters::new() };
        self.bytes -= held.transaction.bytes().len();
        let GroupMember { hash, size, .. } = position(&held.transaction);
        let ids = self.groups.get_mut(&(hash, size)).expect("each member is in its group");
        ids.retain(|other| other != id);
        if ids.is_empty() {
            self.groups.remove(&(hash, size));
        }
        held.waiters
    }

    /// Removes the members that were last sent at least so long ago.
    pub(crate) fn expire(&mut self, now: Instant, timeout: Duration) {
        let is_old = |held: &&HeldMember| now.saturating_duration_since(held.since) >= timeout;
        let old = self.members.values().filter(is_old).map(|held| held.transaction.id());
        for id in old.collect::<Vec<_>>() {
            answer(self.remove(&id), &SubmitOutcome::Unknown);
        }
    }
}
