//! Appends batches to the ordered log, in protocols 1 and 2. Later protocols give the mempool no log, and take their
//! batches through `outgoing`.

use std::{sync::Arc, time::Duration};

use cairn_base::{backoff::Backoff, clock::Stopwatch};
use cairn_ledger::ids::Position;
use cairn_order::{AppendError, Order};
use cairn_telemetry::metrics::Metrics;
use tokio::{
    sync::OwnedSemaphorePermit,
    time::{sleep, timeout},
};

use crate::{
    AdmissionMode, Mempool,
    state::{BatchLimits, TakenBatch},
};

const LOG_TARGET: &str = "cairn_node::mempool";

/// Maximum number of concurrent appends.
pub(crate) const APPENDS_IN_FLIGHT: usize = 4;

/// While an append is in progress, new transactions are collected until it ends or for this long.
/// Every append costs all validators a message and a sync, and signatures are cheaper to check in
/// large batches.
pub(crate) const APPEND_DELAY_MAX: Duration = Duration::from_millis(50);

/// The pauses after failed appends.
const BACKOFF: Backoff = Backoff::from_millis(50, 1000);

impl Mempool {
    /// Replaces the log; nothing is appended while there is none. Pending transactions that the
    /// previous log has are queued again, because no further block takes them from there.
    pub fn set_order(&self, order: Option<Arc<dyn Order>>) {
        self.order.send_replace(order);
        self.requeue_log();
    }

    fn requeue_log(&self) {
        let requeued = self.state.lock().requeue_log();
        self.metrics.appended_again.inc_by(requeued);
        self.queued.notify_one();
    }

    /// Appends queued transactions until the mempool stops. After it has begun an append, it lets further transactions
    /// collect: see [`APPEND_DELAY_MAX`].
    pub(crate) async fn run_appender(self: Arc<Self>) {
        let mut mode = self.mode.subscribe();
        let mut stopping = self.stopping.subscribe();
        let mut order = self.order.subscribe();
        loop {
            let permit = Arc::clone(&self.append_permits).acquire_owned().await;
            let permit = permit.expect("the semaphore is never closed");
            let taken = loop {
                if *stopping.borrow() {
                    return;
                }
                let has_log = order.borrow_and_update().is_some();
                if !has_log {
                    // Without a log, `Mempool::next_batch` takes the batches, and waits for the same notification. This
                    // task may have consumed one that was meant for it, and so passes it on.
                    self.queued.notify_one();
                }
                let is_held = *mode.borrow_and_update() == AdmissionMode::Held;
                if has_log && !is_held {
                    let taken = self.state.lock().take_batch(BatchLimits::LOG);
                    if !taken.batch.transactions.is_empty() {
                        break taken;
                    }
                }
                tokio::select! {
                    () = self.queued.notified(), if has_log => {}
                    _ = order.changed() => {}
                    _ = mode.changed() => {}
                    _ = stopping.changed() => {}
                }
            };
            let append = tokio::spawn(Arc::clone(&self).append(taken, permit));
            // The timeout only ends the wait. The append goes on in its task, beside the next one.
            let _ = timeout(APPEND_DELAY_MAX, append).await;
        }
    }

    /// Appends one batch; retries until the log accepts it or none of its transactions is pending.
    async fn append(self: Arc<Self>, mut taken: TakenBatch, permit: OwnedSemaphorePermit) {
        let mut order = self.order.subscribe();
        let mut stopping = self.stopping.subscribe();
        let mut backoff = BACKOFF;
        while !taken.batch.transactions.is_empty() && !*stopping.borrow() {
            let log = order.borrow_and_update().clone();
            let Some(log) = log else {
                let requeued = self.state.lock().requeue_batch(&taken);
                self.notify_requeued(requeued);
                break;
            };
            let watch = Stopwatch::start();
            let appended = tokio::select! {
                appended = log.append(&taken.batch) => appended,
                _ = order.changed() => Err(AppendError::Unknown("the log was replaced".to_owned())),
                _ = stopping.changed() => break,
            };
            count_append(&self.metrics, &appended, watch.seconds());
            match appended {
                Ok(position) => {
                    let sizes = taken.batch.transactions.iter().map(|bytes| bytes.len() as u64);
                    self.metrics.appended_bytes.inc_by(sizes.sum());
                    let requeued = self.state.lock().note_appended(&taken, position);
                    self.notify_requeued(requeued);
                    // If `set_order` ran between the end of the append and `note_appended`, it has not queued this
                    // batch again, and the batch is in the previous log.
                    if order.has_changed().unwrap_or(true) {
                        self.requeue_log();
                    }
                    break;
                }
                // A retry may append a second copy, which the ledger refuses as a duplicate.
                Err(AppendError::Unavailable(why) | AppendError::Unknown(why)) => {
                    tracing::debug!(
                        target: LOG_TARGET, %why, "the log did not take a batch; trying again"
                    );
                }
                Err(error @ AppendError::TooLarge { .. }) => {
                    unreachable!("batches are cut to the log's limits: {error}")
                }
            }
            tokio::select! {
                () = sleep(backoff.next_pause()) => {}
                _ = stopping.changed() => break,
            }
            self.state.lock().retain_pending(&mut taken);
        }
        drop(permit);
    }
}

/// Counts an append to the log, and its duration.
pub fn count_append(metrics: &Metrics, appended: &Result<Position, AppendError>, seconds: f64) {
    metrics.append.observe(seconds);
    let outcome = match appended {
        Ok(_) => "done",
        Err(AppendError::Unavailable(_)) => "unavailable",
        Err(AppendError::Unknown(_)) => "unknown",
        Err(AppendError::TooLarge { .. }) => "too_large",
    };
    metrics.appends.with_label_values(&[outcome]).inc();
}
