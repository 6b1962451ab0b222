//! Reads the ordered log ahead of the votes: when a proposal arrives, its batches are already
//! parsed and their signatures verified.

use std::{
    collections::VecDeque,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use cairn_ledger::{block::Tip, ids::Position, limits::BATCH_BYTES_MAX};
use tokio::{
    sync::watch,
    task::{JoinError, JoinHandle},
};

use super::{Event, Inbox};
use crate::executor::{Prepared, prepare};
use cairn_base::clock::Stopwatch;
use cairn_mempool::{Mempool, checks::WORTH_A_THREAD};
use cairn_order::{Order, Ordered, ReadError};
use cairn_telemetry::metrics::Metrics;

/// The maximum size of prepared transactions that are not decided yet. Further entries stay in the
/// log.
const AHEAD_BYTES_MAX: usize = 24 << 20;

/// The interval between attempts when the log cannot be read or the limit is reached. Usually a
/// notification comes earlier.
const LOOK_AGAIN: Duration = Duration::from_millis(50);

/// The size of the prepared transactions that are not decided yet. The chain's thread subtracts
/// those that it uses.
pub(super) type Ahead = Arc<AtomicUsize>;

/// The components of the reader.
pub(super) struct Reader {
    pub(super) order: Arc<dyn Order>,
    pub(super) mempool: Arc<Mempool>,
    pub(super) tip: watch::Receiver<Tip>,
    pub(super) inbox: Inbox,
    pub(super) ahead: Ahead,
    pub(super) metrics: Arc<Metrics>,
}

impl Reader {
    /// Runs until the chain's thread has ended.
    pub(super) async fn run(mut self) {
        let workers = std::thread::available_parallelism().map_or(1, usize::from);
        let mut end = self.order.end();
        let mut after = self.tip.borrow().order;
        let mut waiting = Waiting::default();
        let mut running: VecDeque<JoinHandle<Vec<Prepared>>> = VecDeque::new();
        while !self.inbox.is_closed() {
            // Blocks from peers may be ahead of the log.
            after = after.max(self.tip.borrow().order);
            let has_room = self.ahead.load(Ordering::Relaxed) < AHEAD_BYTES_MAX;
            // The end before the read, so that later entries cause another read.
            let known_end = *end.borrow_and_update();
            let wants_more = has_room && waiting.bytes < WORTH_A_THREAD;
            if waiting.is_worth_a_thread(running.len(), workers) {
                running.push_back(self.prepare(std::mem::take(&mut waiting)));
            } else if wants_more && known_end > after {
                match self.order.read(after, BATCH_BYTES_MAX).await {
                    Ok(entries) => {
                        // Entries that are not batches may leave nothing to read before the end.
                        after = entries.last().map_or(known_end, |last| last.position).max(after);
                        let bytes = entries.iter().map(size).sum();
                        self.ahead.fetch_add(bytes, Ordering::Relaxed);
                        waiting.add(entries, bytes, after);
                    }
                    Err(ReadError::Released(begin)) => self.wait_for_blocks(begin).await,
                    Err(ReadError::Unavailable(_)) => {
                        let slice = tokio::time::timeout(LOOK_AGAIN, first(&mut running)).await;
                        if let Ok(slice) = slice {
                            let Ok(slice) = slice else { return };
                            self.inbox.put(Event::Prepared(slice));
                        }
                    }
                }
            } else {
                let pause = if has_room { LOOK_AGAIN * 20 } else { LOOK_AGAIN };
                tokio::select! {
                    slice = first(&mut running) => {
                        let Ok(slice) = slice else { return };
                        self.inbox.put(Event::Prepared(slice));
                    }
                    _ = end.changed(), if wants_more => {}
                    // A decided block frees space.
                    _ = self.tip.changed(), if !has_room => {}
                    () = tokio::time::sleep(pause) => {}
                }
            }
        }
    }

    /// Checks a slice of the log on another thread. Its result always contains the end of the
    /// slice, even if the slice is empty.
    fn prepare(&self, slice: Waiting) -> JoinHandle<Vec<Prepared>> {
        let Waiting { entries, bytes: _, end } = slice;
        let end = end.expect("a slice was read");
        let mempool = self.mempool.clone();
        let metrics = self.metrics.clone();
        tokio::task::spawn_blocking(move || {
            let watch = Stopwatch::start();
            let mut prepared = prepare(&entries, |bytes| mempool.find_admitted(bytes));
            let count = entries.iter().map(|entry| entry.batch.transactions.len()).sum();
            metrics.checked("log", count, watch.seconds());
            if prepared.last().is_none_or(|last| last.position() < end) {
                prepared.push(Prepared::nothing(end));
            }
            prepared
        })
    }

    /// The log has deleted entries that this validator has not read. The blocks of its peers
    /// contain them.
    async fn wait_for_blocks(&mut self, begin: Position) {
        while !self.inbox.is_closed() && self.tip.borrow_and_update().order < begin {
            let _ = tokio::time::timeout(LOOK_AGAIN * 20, self.tip.changed()).await;
        }
    }
}

/// Waits for the oldest slice that is being checked; forever if there is none.
async fn first(
    running: &mut VecDeque<JoinHandle<Vec<Prepared>>>,
) -> Result<Vec<Prepared>, JoinError> {
    let Some(front) = running.front_mut() else { return std::future::pending().await };
    let slice = front.await;
    running.pop_front();
    slice
}

/// Entries that were read and are not being checked yet.
#[derive(Default)]
struct Waiting {
    entries: Vec<Ordered>,
    bytes: usize,
    /// The position up to which the log was read; `None` if nothing was read.
    end: Option<Position>,
}

impl Waiting {
    fn add(&mut self, entries: Vec<Ordered>, bytes: usize, end: Position) {
        self.entries.extend(entries);
        self.bytes += bytes;
        self.end = Some(end);
    }

    fn is_worth_a_thread(&self, running: usize, workers: usize) -> bool {
        self.end.is_some() && (running == 0 || running < workers && self.bytes >= WORTH_A_THREAD)
    }
}

fn size(ordered: &Ordered) -> usize {
    ordered.batch.transactions.iter().map(|bytes| bytes.len()).sum()
}

#[cfg(test)]
mod tests {
    use std::sync::{atomic::AtomicBool, mpsc::channel};

    use cairn_ledger::ids::ChainId;

    use super::*;
    use cairn_mempool::MempoolLimits;
    use cairn_order::{
        Batch,
        scripted::{Script, ScriptedLog},
    };

    #[test]
    fn a_batch_that_comes_while_the_log_is_read_is_not_passed_by() {
        let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build().unwrap();
        let (sender, events) = channel();
        let (_tip, tip) = watch::channel(Tip::genesis(ChainId([7; 32])));
        let batch = |text: &str| Batch { transactions: vec![Arc::from(text.as_bytes())] };
        let order: Arc<dyn Order> = ScriptedLog::new(Script {
            appended_during_read: Some(batch("late")),
            ..Script::default()
        });
        // The first read passes over this entry, as it does over one that is no batch.
        runtime.block_on(order.append(&batch("unread"))).unwrap();
        let inbox = Inbox { sender, closed: Arc::new(AtomicBool::new(false)) };
        let _entered = runtime.enter();
        let mempool = Mempool::start(Arc::clone(&order), MempoolLimits::default());
        let ahead = Ahead::default();
        runtime.spawn(Reader { order, mempool, tip, inbox, ahead, metrics: Arc::default() }.run());
        loop {
            let event = events.recv_timeout(Duration::from_secs(20)).expect("the batch is read");
            if let Event::Prepared(slice) = event
                && slice.iter().any(|prepared| prepared.bytes() == 4)
            {
                break;
            }
        }
    }
}
