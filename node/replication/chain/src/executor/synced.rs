//! Executes and stores blocks that others decided.
//!
//! A write to TiKV takes about as long as the federation needs for a small block. So a node that is behind executes a
//! *run* of blocks, each on the changes of those before it, and stores them in one write. No reader sees them before that.

use std::{
    collections::{HashMap, HashSet},
    sync::Arc,
};

use cairn_ledger::{
    block::{self, Block},
    execution::replayed,
    ids::{OutputReference, TransactionId},
    limits::{BLOCK_BYTES_MAX, BLOCK_TRANSACTIONS_MAX},
    recovery::is_recovery,
    rules::{OutputState, View},
    transaction::Admitted,
};
use cairn_store::TipAndState;

use super::{BlockOrigin, CommitError, DecidedBlock, Executor, RecoveryFault, StoredBlock};

/// The maximum number of blocks in a run. A run also has no more transactions and bytes than one block may have.
const RUN_BLOCKS_MAX: usize = 256;

/// The changes of the blocks of a run that are executed, and not stored yet.
#[derive(Default)]
pub(super) struct UnstoredChanges {
    /// The last of those blocks, and the hash of the state after it.
    pub(super) last: Option<TipAndState>,
    committed: HashSet<TransactionId>,
    outputs: HashMap<OutputReference, OutputState>,
}

impl UnstoredChanges {
    /// Applies the changes to rows that the store has returned, so that the next block of the run sees them.
    pub(super) fn apply(&self, mut view: View) -> View {
        if self.last.is_none() {
            return view;
        }
        for (id, is_committed) in &mut view.transactions {
            *is_committed |= self.committed.contains(id);
        }
        for (reference, output) in &mut view.outputs {
            if let Some(changed) = self.outputs.get(reference) {
                output.clone_from(changed);
            }
        }
        view
    }

    fn add(&mut self, decided: &DecidedBlock) {
        let changes = &decided.changes;
        self.committed.extend(changes.committed.iter().map(|(id, _)| *id));
        for (reference, row) in &changes.created {
            self.outputs.insert(*reference, OutputState::Unspent(row.clone()));
        }
        // The rules read an entry of the registry as a spent output, whose spender is the value.
        for (reference, spender) in changes.spent.iter().chain(&changes.entries) {
            self.outputs.insert(*reference, OutputState::Spent(*spender));
        }
        self.last =
            Some(TipAndState { tip: decided.stored.tip.clone(), state: changes.state.clone() });
    }
}

impl Executor {
    /// Stores a block that others decided. Its encoding and certificate were verified. Its
    /// transactions are nevertheless parsed, checked and executed here, because a certificate
    /// proves the decision and not the state of this validator.
    pub fn commit_synced(&mut self, synced: &Block) -> Result<StoredBlock, CommitError> {
        Ok(self.commit_run(synced, [], |_| None)?.remove(0))
    }

    /// Stores `first` as [`Executor::commit_synced`] does, and as many of the `following` blocks as fit in the same
    /// write. Only the last stored block can change the federation. `find_admitted` returns a transaction that was
    /// checked here before, by its exact bytes.
    ///
    /// # Errors
    /// Those of `first`, and of the write. A following block with a fault ends the run, and fails as the first of the
    /// next one.
    pub fn commit_run<'a>(
        &mut self,
        first: &Block,
        following: impl IntoIterator<Item = &'a Block>,
        find_admitted: impl Fn(&[u8]) -> Option<Arc<Admitted>>,
    ) -> Result<Vec<StoredBlock>, CommitError> {
        let result = self.execute_synced(first, &find_admitted);
        if matches!(result, Err(CommitError::Diverged { .. })) {
            // The rows of the store may be at fault. A store that other programs can change, as in TiKV, then checks
            // all rows at its next opening.
            self.store.report_divergence();
        }
        let mut run = vec![result?];
        let mut transactions = first.body.len();
        let mut bytes = body_bytes(first);
        for block in following.into_iter().take(RUN_BLOCKS_MAX - 1) {
            let previous = run.last().expect("a run has a block");
            transactions += block.body.len();
            bytes += body_bytes(block);
            let fits = transactions <= BLOCK_TRANSACTIONS_MAX && bytes <= BLOCK_BYTES_MAX;
            // A recovery is executed on the store's tip, and every block with the federation after that tip. So a
            // recovery, and the block after a change of the federation, must begin a new run.
            if !fits || is_recovery(&block.header) || self.is_changed(&previous.stored.federation) {
                break;
            }
            self.unstored.add(previous);
            // The error is not lost: the block fails again as the first of the next run.
            let Ok(decided) = self.execute_synced(block, &find_admitted) else { break };
            run.push(decided);
        }
        self.unstored = UnstoredChanges::default();
        self.store_run(run)
    }

    fn execute_synced(
        &self,
        synced: &Block,
        find_admitted: impl Fn(&[u8]) -> Option<Arc<Admitted>>,
    ) -> Result<DecidedBlock, CommitError> {
        let header = &synced.header;
        // The voters have accepted the block's time, so no clock is asked.
        if let Err(fault) = block::follows(&self.tip(), header, header.time_ms) {
            let difference = fault.to_string();
            return Err(CommitError::Diverged { height: header.height, difference });
        }
        // Unlike a proposal, a certified block has no limit on its steps: its erased transactions would give another
        // count than its voters had.
        let executed = if is_recovery(header) {
            match self.execute_recovery(&synced.body) {
                Ok(executed) => executed,
                Err(RecoveryFault::Store(error)) => return Err(error.into()),
                Err(fault) => return Err(blame_difference(synced, fault.to_string())),
            }
        } else {
            self.execute(replayed(synced, find_admitted).into(), BlockOrigin::Received(header))?
        };
        if let Err(fault) = executed.check_against(header) {
            return Err(blame_difference(synced, fault.to_string()));
        }
        let valid = executed.into_valid(self.tip_and_state().state);
        Ok(valid.into_decided(header.clone(), synced.certificate.clone()))
    }
}

/// The error for a block whose execution differs from its header. The certificate does not prove the marks of
/// erasures, so the sender of a block with marks may have caused the difference. If the state of this
/// node is at fault instead, every copy with marks fails alike, and the node does not get past that block.
fn blame_difference(synced: &Block, difference: String) -> CommitError {
    let height = synced.header.height;
    if synced.marks().next().is_some() {
        CommitError::FalseErasure { height, difference }
    } else {
        CommitError::Diverged { height, difference }
    }
}

fn body_bytes(block: &Block) -> usize {
    block.body.iter().map(|transaction| transaction.len()).sum()
}
