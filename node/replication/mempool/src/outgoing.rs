//! Batches for the direct path, which takes them from the mempool while that has no log.

use std::sync::Arc;

use cairn_ledger::transaction::Admitted;

use crate::{
    AdmissionMode, Mempool,
    state::{TakenBatch, steps_of},
};

/// How often a batch lets other tasks run first, while they submit transactions.
const YIELDS_MAX: usize = 4;

/// Transactions on their way to a block. Drop it when no further block will have them: those that are still
/// pending are queued again.
pub struct Outgoing {
    mempool: Arc<Mempool>,
    taken: TakenBatch,
    transactions: Vec<Arc<Admitted>>,
}

impl Outgoing {
    /// The transactions. Those of one client are in the order of their arrival.
    pub fn transactions(&self) -> &[Arc<Admitted>] {
        &self.transactions
    }

    /// The steps that they take together, as admission has counted them.
    pub fn steps(&self) -> usize {
        steps_of(&self.transactions)
    }

    /// Records that they took too many steps together, so that they leave in smaller batches next time.
    pub fn note_oversized(&self) {
        self.mempool.state.lock().note_oversized(&self.taken);
    }

    /// Records in their traces that they have left.
    pub fn note_sent(&self) {
        self.mempool.state.lock().sent(&self.taken);
    }
}

impl Drop for Outgoing {
    fn drop(&mut self) {
        let again = self.mempool.state.lock().returned(&self.taken);
        self.mempool.queued_again(again);
    }
}

impl Mempool {
    /// Waits for queued transactions, and takes up to so many, with up to so many bytes and the steps of
    /// a batch. `bytes` must suffice for the largest transaction. Nothing is lost if the call is cancelled.
    pub async fn next_batch(self: &Arc<Self>, transactions: usize, bytes: usize) -> Outgoing {
        let mut mode = self.mode.subscribe();
        loop {
            if *mode.borrow_and_update() != AdmissionMode::Held {
                let mut state = self.state.lock();
                let taken = state.take_within(transactions, bytes, 0);
                let transactions = state.transactions_of(&taken);
                if !transactions.is_empty() {
                    return Outgoing { mempool: Arc::clone(self), taken, transactions };
                }
            }
            tokio::select! {
                () = self.queued.notified() => {}
                _ = mode.changed() => {}
            }
            self.yield_to_submitters().await;
        }
    }

    /// Requests that were checked together are submitted one by one. The first would otherwise leave alone.
    async fn yield_to_submitters(&self) {
        for _ in 0..YIELDS_MAX {
            let before = self.pending_count();
            tokio::task::yield_now().await;
            if self.pending_count() <= before {
                return;
            }
        }
    }
}
