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

use super::{CommitError, Decided, Executor, RecoveryFault, Stored, Subject};

/// The maximum number of blocks in a run. Together they are also no larger than one block may be.
const RUN_BLOCKS_MAX: usize = 256;

/// The changes of the blocks of a run that are executed, and not stored yet.
#[derive(Default)]
pub(super) struct Unstored {
    /// The last of them, and the hash of the state after it.
    pub(super) last: Option<TipAndState>,
    committed: HashSet<TransactionId>,
    outputs: HashMap<OutputReference, OutputState>,
}

impl Unstored {
    /// Applies the changes to rows that the store has returned.
    pub(super) fn apply(&self, mut view: View) -> View {
        if self.last.is_none() {
            return view;
        }
        for (id, is_committed) in &mut view.transactions {
            *is_committed |= self.committed.contains(id);
        }
        for (at, output) in &mut view.outputs {
            if let Some(changed) = self.outputs.get(at) {
                output.clone_from(changed);
            }
        }
        view
    }

    fn add(&mut self, decided: &Decided) {
        let changes = &decided.changes;
        self.committed.extend(changes.committed.iter().map(|(id, _)| *id));
        for (at, row) in &changes.created {
            self.outputs.insert(*at, OutputState::Unspent(row.clone()));
        }
        for (at, by) in changes.spent.iter().chain(&changes.entries) {
            self.outputs.insert(*at, OutputState::Spent(*by));
        }
        self.last =
            Some(TipAndState { tip: decided.stored.tip.clone(), state: changes.state.clone() });
    }
}

impl Executor {
    /// Stores a block that others decided. Its encoding and certificate were verified. Its
    /// transactions are nevertheless parsed, checked and executed here, because a certificate
    /// proves the decision and not the state of this validator.
    pub fn commit_synced(&mut self, synced: &Block) -> Result<Stored, CommitError> {
        Ok(self.commit_run(synced, [], |_| None)?.remove(0))
    }

    /// Does the same for `first`, and in the same write for as many of the `following` blocks as possible. Only the
    /// last stored block can change the federation. `known` returns a transaction that was checked here before, by its
    /// exact bytes.
    ///
    /// # Errors
    /// Those of `first`, and of the write. A following block with a fault ends the run, and fails as the first of the
    /// next one.
    pub fn commit_run<'a>(
        &mut self,
        first: &Block,
        following: impl IntoIterator<Item = &'a Block>,
        known: impl Fn(&[u8]) -> Option<Arc<Admitted>>,
    ) -> Result<Vec<Stored>, CommitError> {
        let mut last = self.execute_synced(first, &known).inspect_err(|error| {
            if matches!(error, CommitError::Diverged { .. }) {
                self.store.report_divergence();
            }
        })?;
        let mut run = Vec::new();
        let mut transactions = first.body.len();
        let mut bytes = body_bytes(first);
        for block in following.into_iter().take(RUN_BLOCKS_MAX - 1) {
            transactions += block.body.len();
            bytes += body_bytes(block);
            let fits = transactions <= BLOCK_TRANSACTIONS_MAX && bytes <= BLOCK_BYTES_MAX;
            if !fits || is_recovery(&block.header) || self.is_changed(&last.stored.federation) {
                break;
            }
            self.unstored.add(&last);
            let Ok(next) = self.execute_synced(block, &known) else { break };
            run.push(std::mem::replace(&mut last, next));
        }
        self.unstored = Unstored::default();
        run.push(last);
        self.store_all(run)
    }

    fn execute_synced(
        &self,
        synced: &Block,
        known: impl Fn(&[u8]) -> Option<Arc<Admitted>>,
    ) -> Result<Decided, CommitError> {
        let header = &synced.header;
        let diverged = |what: String| CommitError::Diverged { height: header.height, what };
        // The voters have accepted its time.
        block::follows(&self.tip(), header, header.time_ms)
            .map_err(|fault| diverged(fault.to_string()))?;
        // The certificate proves no mark, so with one a difference may be the sender's doing.
        let differs = |what: String| match synced.marks().next() {
            Some(_) => CommitError::FalseErasure { height: header.height, what },
            None => diverged(what),
        };
        let executed = if is_recovery(header) {
            self.execute_recovery(&synced.body).map_err(|fault| match fault {
                RecoveryFault::Store(error) => error.into(),
                fault => differs(fault.to_string()),
            })?
        } else {
            self.execute(replayed(synced, known), Subject::Given(header))?
        };
        executed.matches(header).map_err(|fault| differs(fault.to_string()))?;
        Ok(self.accept(executed).decide(header.clone(), synced.certificate.clone()))
    }
}

fn body_bytes(block: &Block) -> usize {
    block.body.iter().map(|transaction| transaction.len()).sum()
}
