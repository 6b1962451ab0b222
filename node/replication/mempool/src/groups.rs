//! Groups: their size, and the members that are held until the others arrive.
//!
//! Anybody can sign a transaction that claims a position in a group, and only the hash of all members shows
//! that it is false. A request may list the hashes of all members, and then only those members are held. Otherwise
//! `held` keeps all claimants of each position, and `search` looks for the true ones.
//!
//! A *group* is a list of transactions, its *members*, that a block commits together or not at all. Each member names
//! the group's hash and size, and its own position.

use std::sync::Arc;

use cairn_ledger::{
    ids::{Hash, TransactionId},
    limits::{BATCH_BYTES_MAX, BATCH_STEPS_MAX, BLOCK_BYTES_MAX, TRANSACTION_BYTES_MAX},
    terms::GroupMember,
    transaction::{Admitted, group},
};
use tokio::{sync::oneshot, time::Instant};

use crate::{Busy, ClientId, Mempool, SubmitOutcome, state::total_steps};

mod held;
mod search;

pub(crate) use held::HeldMembers;

/// The members of a whole group, in their order.
pub(crate) type Group = Arc<[Arc<Admitted>]>;

/// Whether both are the same copy of a group. Each submission of a group makes another copy.
pub(crate) fn is_same_copy(group: Option<&Group>, other: Option<&Group>) -> bool {
    group.zip(other).is_some_and(|(group, other)| Arc::ptr_eq(group, other))
}

pub(crate) fn total_bytes(members: &[Arc<Admitted>]) -> usize {
    members.iter().map(|member| member.bytes().len()).sum()
}

/// A transaction that claims a position in a group, as one client has sent it.
#[derive(Clone)]
pub(crate) struct Claim {
    pub(crate) client: ClientId,
    pub(crate) transaction: Arc<Admitted>,
}

impl Claim {
    fn position(&self) -> GroupMember {
        self.transaction.group().expect("only members of groups are held")
    }

    fn member_hash(&self) -> Hash {
        self.transaction.member_hash().expect("each member of a group has a hash")
    }

    fn bytes(&self) -> usize {
        self.transaction.bytes().len()
    }

    /// Whether the hashes of a group's members have this transaction at the position that it claims.
    fn is_listed(&self, hashes: &[Hash]) -> bool {
        hashes.get(self.position().index) == Some(&self.member_hash())
    }
}

/// Why a group, or a member that came alone, is not taken.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum GroupError {
    /// The group does not fit into a batch.
    #[error("the members of the group have {bytes} bytes together, and at most {max_bytes} fit")]
    TooLarge {
        /// The size of all members together.
        bytes: usize,
        /// A validator's quota of a block, which shrinks when validators join.
        max_bytes: usize,
    },
    /// The members together take this number of steps to check, which is more than a batch may take.
    #[error("the members of the group take {0} steps to check, and at most {BATCH_STEPS_MAX} fit")]
    TooManySteps(usize),
    /// Too many members are held, or too many claim the positions of this group to find the true ones.
    #[error(
        "too many members of incomplete groups wait at this validator: send the whole group in one \
         request to /api/v2/transactions, or try again later"
    )]
    Crowded,
    /// The hashes that the request lists are not those of the group.
    #[error("the listed hashes of the members do not give the hash of the group")]
    WrongHashes,
    /// The hashes of all members are known, and the transaction has another one.
    #[error("the transaction is not the member that its group has at this index")]
    FalseMember,
    /// The mempool is full.
    #[error(transparent)]
    Busy(#[from] Busy),
}

/// Checks that a group fits into one batch, which has at most a validator's quota of a block.
pub fn check_group_size(members: &[Arc<Admitted>], validators: usize) -> Result<(), GroupError> {
    // The group must fit into the batches of both callers of `Mempool::next_batch`. The direct path takes the quota,
    // and at least the largest transaction (`Limits::for_set` in cairn-consensus). An observer takes half of
    // `BATCH_BYTES_MAX` (its module `forwarding`).
    let max_bytes =
        (BLOCK_BYTES_MAX / validators).clamp(TRANSACTION_BYTES_MAX, BATCH_BYTES_MAX / 2);
    let bytes = total_bytes(members);
    if bytes > max_bytes {
        return Err(GroupError::TooLarge { bytes, max_bytes });
    }
    let steps = total_steps(members);
    if steps > BATCH_STEPS_MAX {
        return Err(GroupError::TooManySteps(steps));
    }
    Ok(())
}

/// For each transaction its whole group, if all members stand together in this list, in their order.
pub(crate) fn find_groups(transactions: &[Arc<Admitted>]) -> Vec<Option<Group>> {
    let mut groups = Vec::with_capacity(transactions.len());
    while groups.len() < transactions.len() {
        let rest = &transactions[groups.len()..];
        match group::leading(rest.iter().map(|transaction| &***transaction)) {
            Some(members) => {
                let group = Group::from(&rest[..members.len()]);
                groups.extend(std::iter::repeat_n(Some(group), members.len()));
            }
            None => groups.push(None),
        }
    }
    groups
}

impl Mempool {
    /// Holds a member of a group, and submits the group if it is whole now. Otherwise the outcome is
    /// [`SubmitOutcome::Unknown`] after the mempool's timeout. The search for the group may take milliseconds.
    ///
    /// `hashes` are those of all members, in their order. They stay known while a member of the group is held.
    /// `validators` is the number of current validators, which limits the size of a group.
    ///
    /// If the search for the group or its submission fails, the member stays held, and sending it again repeats both.
    ///
    /// # Panics
    /// When the transaction is no member of a group.
    pub fn hold(
        &self,
        client: ClientId,
        member: &Arc<Admitted>,
        hashes: Option<Vec<Hash>>,
        validators: usize,
    ) -> Result<oneshot::Receiver<SubmitOutcome>, GroupError> {
        let claim = Claim { client, transaction: Arc::clone(member) };
        let GroupMember { hash, size, .. } = claim.position();
        if let Some(hashes) = &hashes
            && (hashes.len() != size || group::combined(hashes.iter().copied()) != hash)
        {
            return Err(GroupError::WrongHashes);
        }
        let (waiter, outcome) = oneshot::channel();
        let claims = self.state.lock().hold(&claim, hashes, waiter, Instant::now())?;
        // Nothing was held if the member is pending with its group, or the mempool has stopped. Then `claims` is empty,
        // and the search finds no group.
        if let Some(group) = search::find_group(&claim, &claims)? {
            check_group_size(&group, validators)?;
            self.submit_all(client, group, None)?;
        }
        Ok(outcome)
    }

    /// Whether the transaction waits for other members of its group.
    pub fn is_held(&self, id: &TransactionId) -> bool {
        self.state.lock().is_held(id)
    }
}
