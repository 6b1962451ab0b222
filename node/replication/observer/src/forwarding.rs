//! Passes the transactions of the observer's mempool to a validator that takes them. They stay pending
//! until the observer stores a block with them, so no outcome rests on that validator's word.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use cairn_base::clock;
use cairn_ledger::limits::{BATCH_BYTES_MAX, BATCH_TRANSACTIONS_MAX};
use cairn_mempool::Outgoing;
use cairn_mesh::{Decline, SourceError};
use tokio::time::{sleep, timeout};

use crate::{LOG_TARGET, Upstream, wire::Request};

/// Transactions go to the next validator if the chain has not decided them so long after they were sent.
const DECIDED_WITHIN: Duration = Duration::from_secs(3);

const ANSWER_WITHIN: Duration = Duration::from_secs(3);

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

/// Runs until the future is dropped.
pub async fn forward(upstream: Arc<Upstream>) {
    let mempool = &upstream.ledger.mempool;
    // All batches go to one validator until it fails, so that a transaction follows its inputs.
    let mut choice = usize::from(clock::random::<1>()[0]);
    let mut sent: VecDeque<(Duration, Outgoing)> = VecDeque::new();
    loop {
        let next = mempool.next_batch(BATCH_TRANSACTIONS_MAX, BATCH_BYTES_MAX / 2);
        if let Ok(batch) = timeout(RETRY_AFTER, next).await {
            if let Err(error) = send(&upstream, &batch, choice).await {
                tracing::debug!(target: LOG_TARGET, why = error.to_string(), "transactions were not forwarded; trying again");
                choice += 1;
                sleep(RETRY_AFTER).await;
            } else {
                batch.note_sent();
                sent.push_back((upstream.now(), batch));
            }
        }
        let is_decided =
            |batch: &Outgoing| !batch.transactions().iter().any(|it| mempool.is_pending(&it.id()));
        while sent.pop_front_if(|(_, batch)| is_decided(batch)).is_some() {}
        let current_at = upstream.sources.lock().current_at();
        if sent.front().is_some_and(|(at, _)| current_at > Some(*at + DECIDED_WITHIN)) {
            // Dropped batches are queued again.
            sent.clear();
            choice += 1;
        }
    }
}

async fn send(upstream: &Upstream, batch: &Outgoing, choice: usize) -> Result<(), ForwardError> {
    let takers = upstream.validators(|report| report.takes_writes);
    let (_, address) =
        &takers[choice.checked_rem(takers.len()).ok_or(ForwardError::NoValidator)?];
    let body = batch.transactions().iter().map(|it| Arc::clone(it.bytes())).collect();
    match upstream.ask(address, &Request::Forward(body), ANSWER_WITHIN).await {
        Ok(_) => Ok(()),
        Err(SourceError::Silent) => Err(ForwardError::Silent),
        Err(SourceError::Declined(reason)) => Err(ForwardError::Declined(reason)),
    }
}
