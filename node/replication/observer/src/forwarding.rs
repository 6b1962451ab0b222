//! Passes the transactions of the observer's mempool to a validator that takes them. They stay pending
//! until the observer stores a block with them, so no outcome rests on that validator's word.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use cairn_base::clock;
use cairn_ledger::limits::{BATCH_BYTES_MAX, BATCH_TRANSACTIONS_MAX};
use cairn_mempool::{Mempool, Outgoing};
use cairn_mesh::{Decline, SourceError};
use tokio::time::{sleep, timeout};

use crate::{LOG_TARGET, Upstream, wire::Request};

/// Transactions go to the next validator if the chain has not decided them so long after they were sent.
const DECIDED_WITHIN: Duration = Duration::from_secs(3);

const ANSWER_WITHIN: Duration = Duration::from_secs(3);

/// The pause after a failure, and the interval at which forwarded batches are checked while no new one comes.
const RETRY_AFTER: Duration = Duration::from_millis(200);

/// Why no validator has taken a batch.
#[derive(Debug, thiserror::Error)]
enum ForwardError {
    #[error("no validator takes them")]
    NoValidator,
    #[error("the validator has not answered")]
    Silent,
    #[error("{0}")]
    Declined(Decline),
}

/// A batch that a validator has taken. Dropping it queues its pending transactions again.
struct ForwardedBatch {
    batch: Outgoing,
    sent_at: Duration,
}

impl ForwardedBatch {
    fn is_decided(&self, mempool: &Mempool) -> bool {
        self.batch.transactions().iter().all(|transaction| !mempool.is_pending(&transaction.id()))
    }
}

/// Forwards transactions until the future is dropped.
pub async fn forward(upstream: Arc<Upstream>) {
    let mempool = &upstream.ledger.mempool;
    // All batches go to one validator until it fails, so that a transaction follows its inputs.
    let [first_choice] = clock::random::<1>();
    let mut choice = usize::from(first_choice);
    let mut forwarded: VecDeque<ForwardedBatch> = VecDeque::new();
    loop {
        let next = mempool.next_batch(BATCH_TRANSACTIONS_MAX, BATCH_BYTES_MAX / 2);
        if let Ok(batch) = timeout(RETRY_AFTER, next).await {
            if let Err(error) = send(&upstream, &batch, choice).await {
                tracing::debug!(target: LOG_TARGET, why = error.to_string(), "transactions were not forwarded; trying again");
                choice += 1;
                sleep(RETRY_AFTER).await;
            } else {
                batch.note_sent();
                forwarded.push_back(ForwardedBatch { batch, sent_at: upstream.now() });
            }
        }
        while forwarded.front().is_some_and(|oldest| oldest.is_decided(mempool)) {
            forwarded.pop_front();
        }
        // An observer that is behind may miss a decision, so only the time up to `current_at` counts.
        let current_at = upstream.sources.lock().current_at();
        let is_overdue =
            |oldest: &ForwardedBatch| current_at > Some(oldest.sent_at + DECIDED_WITHIN);
        if forwarded.front().is_some_and(is_overdue) {
            forwarded.clear();
            choice += 1;
        }
    }
}

/// Sends a batch to one of the validators that take this observer's transactions. `choice` selects it.
async fn send(upstream: &Upstream, batch: &Outgoing, choice: usize) -> Result<(), ForwardError> {
    let validators = upstream.answering_validators(|report| report.takes_writes);
    if validators.is_empty() {
        return Err(ForwardError::NoValidator);
    }
    let address = &validators[choice % validators.len()].address;
    let body =
        batch.transactions().iter().map(|transaction| Arc::clone(transaction.bytes())).collect();
    match upstream.ask(address, &Request::Forward(body), ANSWER_WITHIN).await {
        Ok(_) => Ok(()),
        Err(SourceError::Silent) => Err(ForwardError::Silent),
        Err(SourceError::Declined(reason)) => Err(ForwardError::Declined(reason)),
    }
}
