//! Replaces the damaged and absent blocks of an observer with those of validators.

use std::sync::Arc;

use cairn_chain::repair::{Repair, RepairOutcome, StoreRepaired};
use cairn_ledger::ids::Height;

use crate::{LOG_TARGET, LocalLedger, Upstream};

/// Repairs blocks until the future is dropped. `write` stores the verified copies.
pub async fn repair(upstream: Arc<Upstream>, write: StoreRepaired) {
    let LocalLedger { store, query, .. } = upstream.ledger.clone();
    let history = Box::new(move || query.history());
    Repair { source: upstream, store, write, history, log }.run().await;
}

fn log(peer: &str, Height(height): Height, outcome: RepairOutcome<'_>) {
    match outcome {
        RepairOutcome::Replaced(blocks) => {
            tracing::info!(target: LOG_TARGET, height, blocks, peer, "damaged blocks were replaced with a peer's");
        }
        RepairOutcome::NotReplaced(error) | RepairOutcome::NotBackfilled(error) => {
            tracing::warn!(target: LOG_TARGET, %error, height, peer, "a damaged block could not be replaced");
        }
    }
}
