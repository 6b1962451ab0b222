//! One pending transaction.
//!
//! An [`Entry`] holds the transaction, the submitters that wait for its outcome, and its history in the queue. *Steps*
//! measure the work of checking a transaction; batches and blocks limit them as they limit bytes.
//!
//! To [*certify*](crate::Mempool::certify) an expired or duplicate transaction is to send it to a block that will
//! refuse it, so that its submitter, the *certifier*, gets a receipt of the refusal.

use std::sync::Arc;

use cairn_ledger::{
    block::Block,
    ids::TransactionId,
    limits::{BATCH_STEPS_MAX, BLOCK_BYTES_MAX, BLOCK_STEPS_MAX},
    transaction::Admitted,
    work::StepCount,
};
use cairn_telemetry::traces::TransactionTrace;
use tokio::time::Instant;

use crate::{
    ClientId, Turn,
    groups::{Group, is_same_copy, total_bytes},
    waiters::Waiter,
};

/// This many steps take as much of a block as one byte.
const STEPS_PER_BYTE: usize = BLOCK_STEPS_MAX.div_ceil(BLOCK_BYTES_MAX);

/// After this many oversized batches, an entry gets a batch of its own.
const OVERSIZED_BATCHES_MAX: u8 = 4;

/// A transaction as it arrives. It becomes an [`Entry`], or joins the entry with its id.
pub(crate) struct Submission {
    pub(crate) transaction: Arc<Admitted>,
    /// A hash of the transaction's exact bytes.
    pub(crate) fingerprint: u64,
    /// Its whole group, if the other members arrive with it.
    pub(crate) group: Option<Group>,
    pub(crate) waiter: Option<Waiter>,
    /// A waiter that gets the outcome as the block records it, even the refusal of a duplicate. A submission never has
    /// both a `waiter` and a `certifier`.
    pub(crate) certifier: Option<Waiter>,
    pub(crate) trace: Option<Arc<TransactionTrace>>,
}

/// Identifies an entry. A transaction that leaves the mempool and is submitted again gets another serial.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct EntryId {
    pub(super) transaction: TransactionId,
    /// Numbers the entries in order of arrival.
    pub(super) serial: u64,
}

pub(super) struct Entry {
    pub(super) transaction: Arc<Admitted>,
    pub(super) serial: u64,
    pub(super) fingerprint: u64,
    /// Its whole group; `None` also for a member that was submitted without the others.
    pub(super) group: Option<Group>,
    pub(super) waiters: Vec<Waiter>,
    /// The submitters that get the outcome as the block records it: see [`Submission::certifier`].
    pub(super) certifiers: Vec<Waiter>,
    /// False if the transaction was submitted only to be certified. No rule has checked it then, so no other
    /// transaction may depend on it.
    pub(super) is_checked: bool,
    /// The client that submitted it first, and to whose share of the mempool it counts.
    pub(super) client: ClientId,
    /// The bytes that it takes of the mempool's limit and of its client's share. They are 0 if it has arrived in its
    /// group: [`PendingEntries`](super::pending::PendingEntries) counts a group's bytes once, for all members.
    pub(super) bytes: usize,
    /// Whether it was queued behind another member of its group. The [`Entry::cost`] of the whole group counts for the
    /// member that was queued first.
    pub(super) follows_member: bool,
    /// Its latest place in the queue.
    pub(super) turn: Turn,
    /// The number of batches that have taken it from the queue.
    pub(super) appends: u8,
    /// How many of these batches took too many steps.
    pub(super) oversized_batches: u8,
    pub(super) arrived: Instant,
    pub(super) trace: Option<Arc<TransactionTrace>>,
}

impl Entry {
    pub(super) fn id(&self) -> EntryId {
        EntryId { transaction: self.transaction.id(), serial: self.serial }
    }

    /// The transactions that are sent for this entry: its own, or its whole group.
    pub(super) fn members(&self) -> &[Arc<Admitted>] {
        match &self.group {
            Some(group) => group,
            None => std::slice::from_ref(&self.transaction),
        }
    }

    /// The transactions that this entry adds to a batch. It adds none if the previous entry has added its group.
    pub(super) fn members_after(&self, previous_group: Option<&Group>) -> &[Arc<Admitted>] {
        if is_same_copy(self.group.as_ref(), previous_group) { &[] } else { self.members() }
    }

    /// The work that this entry counts for in the [`FairQueue`](crate::FairQueue): the bytes of its members, or their
    /// steps converted to bytes if that is more.
    pub(super) fn cost(&self) -> usize {
        if self.follows_member {
            return 0;
        }
        let steps: usize = self.members().iter().map(|member| member.steps().total()).sum();
        total_bytes(self.members()).max(steps / STEPS_PER_BYTE)
    }

    /// The steps that a batch reserves for this entry, beyond those that admission has counted.
    ///
    /// A change of the state can raise the steps of a transaction, and proposers drop a batch with too many. After the
    /// first such batch each of its entries reserves 1/64 of a batch. Each further one quadruples that reserve, so the
    /// expensive entry ends up alone.
    pub(super) fn reserved_steps(&self) -> StepCount {
        if self.oversized_batches == 0 {
            return StepCount::of(0);
        }
        let remaining = OVERSIZED_BATCHES_MAX - self.oversized_batches.min(OVERSIZED_BATCHES_MAX);
        StepCount::of(BATCH_STEPS_MAX / 4_usize.pow(remaining.into()))
    }

    /// Whether a block has exactly this transaction's bytes at `index`, amid those of its group. Any validator can put
    /// other bytes with this id into a block, or a member without the rest of its group.
    pub(super) fn is_in_block_at(&self, block: &Block, index: usize) -> bool {
        // A member that is pending without its group is compared alone.
        let members_before = match self.transaction.group() {
            Some(position) if self.group.is_some() => position.index,
            _ => 0,
        };
        let Some(first) = index.checked_sub(members_before) else { return false };
        let members = self.members();
        let in_block = block.body[first..].iter().take(members.len());
        in_block.eq(members.iter().map(|member| member.bytes()))
    }
}
