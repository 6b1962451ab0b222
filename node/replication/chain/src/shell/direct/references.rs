//! The ordered log on the direct path: its entries name batches. A reference that is lost or repeated costs
//! at most a short wait, so nothing is tried again, and the log keeps nothing that was read.

use std::{sync::Arc, time::Duration};

use cairn_base::clock::Stopwatch;
use cairn_consensus::direct::BatchId;
use cairn_ledger::{ids::Position, limits::BATCH_TRANSACTIONS_MAX};
use cairn_order::{Batch, Order, ReadError};
use cairn_telemetry::metrics::Metrics;
use tokio::sync::{Semaphore, mpsc::Receiver};

use super::DirectEvent;
use crate::shell::Inbox;

/// The size of one read, and the number of reads that may wait for the chain's thread.
const READ_BYTES: usize = 64 << 10;
const READS_MAX: usize = 64;

/// The pause after the log could not be read.
const PAUSE: Duration = Duration::from_millis(50);

/// Appends the references of this validator's batches. Those that come during an append share the next.
pub(super) async fn append(
    order: Arc<dyn Order>,
    mut own: Receiver<BatchId>,
    metrics: Arc<Metrics>,
) {
    let mut batches = Vec::new();
    while own.recv_many(&mut batches, BATCH_TRANSACTIONS_MAX).await > 0 {
        let transactions = batches.drain(..).map(|id| id.reference().into()).collect();
        let watch = Stopwatch::start();
        let answer = order.append(&Batch { transactions }).await;
        cairn_mempool::count_append(&metrics, &answer, watch.seconds());
    }
}

/// Passes the references of the log to the chain.
pub(super) async fn read(order: Arc<dyn Order>, inbox: Inbox) {
    let mut ends = order.end();
    let mut after = Position(0);
    let room = Arc::new(Semaphore::new(READS_MAX));
    loop {
        // The end before the read, so that later entries cause another read.
        let end = *ends.borrow_and_update();
        if end <= after {
            if ends.changed().await.is_err() {
                return;
            }
            continue;
        }
        let place = Arc::clone(&room).acquire_owned().await.expect("it is never closed");
        match order.read(after, READ_BYTES).await {
            Ok(entries) => {
                after = entries.last().map_or(end, |last| last.position).max(after);
                let all = entries.iter().flat_map(|entry| &entry.batch.transactions);
                let batches = all.filter_map(|bytes| BatchId::from_reference(bytes)).collect();
                inbox.put_direct(DirectEvent::Ordered(batches), place);
                order.release(after).await;
            }
            Err(ReadError::Released(begin)) if begin > after => after = begin,
            Err(ReadError::Released(_) | ReadError::Unavailable(_)) => {
                tokio::time::sleep(PAUSE).await;
            }
        }
    }
}
