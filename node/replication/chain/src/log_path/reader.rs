//! Reads the ordered log ahead of the votes: when a proposal arrives, its transactions are already
//! parsed and their signatures verified.

use std::{
    collections::VecDeque,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    time::Duration,
};

use cairn_base::clock::Stopwatch;
use cairn_ledger::{block::Tip, ids::Position, limits::BATCH_BYTES_MAX};
use cairn_mempool::{Mempool, checks::WORTH_A_THREAD};
use cairn_order::{Order, Ordered, ReadError};
use cairn_telemetry::metrics::Metrics;
use tokio::{
    sync::watch,
    task::{JoinError, JoinHandle},
    time::{sleep, timeout},
};

use super::{CheckedEntry, check_entries, entry_bytes};

/// The maximum size of the transactions that were read and are not decided yet. Further entries stay in the log.
const UNDECIDED_BYTES_MAX: usize = 24 << 20;

/// The interval between attempts while the log cannot be read, or the limit is reached.
const RETRY_AFTER: Duration = Duration::from_millis(50);

/// The longest wait for a new entry or block. Usually a notification ends it earlier.
const IDLE_WAIT: Duration = Duration::from_secs(1);

/// The check of an [`UncheckedSlice`] on another thread.
type RunningCheck = JoinHandle<Vec<CheckedEntry>>;

/// The task that reads the log.
pub(crate) struct LogReader {
    pub(crate) order: Arc<dyn Order>,
    pub(crate) mempool: Arc<Mempool>,
    pub(crate) tip: watch::Receiver<Tip>,
    /// Passes checked entries to the chain.
    pub(crate) deliver: Box<dyn Fn(Vec<CheckedEntry>) + Send + Sync>,
    pub(crate) has_chain_ended: Arc<AtomicBool>,
    /// The reader adds the size of what it reads. After each block, the chain's thread overwrites the sum with the size
    /// of the entries that it still has. That leaves out the entries on their way to it, so the limit is not exact.
    pub(crate) undecided_bytes: Arc<AtomicUsize>,
    pub(crate) metrics: Arc<Metrics>,
}

impl LogReader {
    /// Runs until the chain's thread has ended, or a check has panicked.
    pub(crate) async fn run(mut self) {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        let mut log_end = self.order.end();
        let mut read_up_to = self.tip.borrow().order;
        let mut unchecked = UncheckedSlice::default();
        let mut checks: VecDeque<RunningCheck> = VecDeque::new();
        while !self.has_chain_ended.load(Ordering::Relaxed) {
            // Blocks from peers may be ahead of the log.
            read_up_to = read_up_to.max(self.tip.borrow().order);
            let has_room = self.undecided_bytes.load(Ordering::Relaxed) < UNDECIDED_BYTES_MAX;
            // The end is taken before the read, so that later entries cause another read.
            let end = *log_end.borrow_and_update();
            // A slice that is worth a thread waits for a free core, and does not grow meanwhile.
            let wants_more = has_room && unchecked.bytes < WORTH_A_THREAD;
            if unchecked.is_worth_a_thread(checks.len(), cores) {
                checks.push_back(self.start_check(std::mem::take(&mut unchecked)));
            } else if wants_more && end > read_up_to {
                match self.order.read(read_up_to, BATCH_BYTES_MAX).await {
                    Ok(entries) => {
                        // The log skips entries that are not batches. So an empty read means no batch up to `end`.
                        let last = entries.last().map_or(end, |entry| entry.position);
                        read_up_to = read_up_to.max(last);
                        let bytes = entries.iter().map(entry_bytes).sum();
                        self.undecided_bytes.fetch_add(bytes, Ordering::Relaxed);
                        unchecked.add(entries, bytes, read_up_to);
                    }
                    Err(ReadError::Released(begin)) => self.wait_for_blocks(begin).await,
                    Err(ReadError::Unavailable(_)) => {
                        // This is the pause before the next read. A check that ends meanwhile is delivered.
                        if let Ok(result) = timeout(RETRY_AFTER, finish_oldest(&mut checks)).await {
                            let Ok(entries) = result else { return };
                            (self.deliver)(entries);
                        }
                    }
                }
            } else {
                let pause = if has_room { IDLE_WAIT } else { RETRY_AFTER };
                tokio::select! {
                    result = finish_oldest(&mut checks) => {
                        let Ok(entries) = result else { return };
                        (self.deliver)(entries);
                    }
                    _ = log_end.changed(), if wants_more => {}
                    // A decided block makes room.
                    _ = self.tip.changed(), if !has_room => {}
                    () = sleep(pause) => {}
                }
            }
        }
    }

    /// Checks a slice on another thread. The result always reaches the end of the slice, even if the slice is empty.
    fn start_check(&self, slice: UncheckedSlice) -> RunningCheck {
        let UncheckedSlice { entries, bytes: _, end } = slice;
        let end = end.expect("a slice was read");
        let mempool = self.mempool.clone();
        let metrics = self.metrics.clone();
        tokio::task::spawn_blocking(move || {
            let watch = Stopwatch::start();
            let mut checked = check_entries(&entries, |bytes| mempool.find_admitted(bytes));
            let count = entries.iter().map(|entry| entry.batch.transactions.len()).sum();
            metrics.checked("log", count, watch.seconds());
            if checked.last().is_none_or(|last| last.position < end) {
                checked.push(CheckedEntry::empty(end));
            }
            checked
        })
    }

    /// Waits until the blocks reach `begin`. The log has deleted the entries up to there, but the blocks of the peers
    /// contain them.
    async fn wait_for_blocks(&mut self, begin: Position) {
        while !self.has_chain_ended.load(Ordering::Relaxed)
            && self.tip.borrow_and_update().order < begin
        {
            // Whether a block or the timeout ends the wait, the loop looks again.
            let _ = timeout(IDLE_WAIT, self.tip.changed()).await;
        }
    }
}

/// Waits for the oldest check and removes it. Never returns if there is none.
async fn finish_oldest(
    checks: &mut VecDeque<RunningCheck>,
) -> Result<Vec<CheckedEntry>, JoinError> {
    let Some(oldest) = checks.front_mut() else { return std::future::pending().await };
    let result = oldest.await;
    checks.pop_front();
    result
}

/// Consecutive entries that were read and are not being checked yet. Their bounds need not be those of a block's slice.
#[derive(Default)]
struct UncheckedSlice {
    entries: Vec<Ordered>,
    bytes: usize,
    /// The position up to which the log was read; `None` if nothing was read.
    end: Option<Position>,
}

impl UncheckedSlice {
    fn add(&mut self, entries: Vec<Ordered>, bytes: usize, end: Position) {
        self.entries.extend(entries);
        self.bytes += bytes;
        self.end = Some(end);
    }

    /// The first check starts at once. A further one needs a free core and enough work.
    fn is_worth_a_thread(&self, running_checks: usize, cores: usize) -> bool {
        if self.end.is_none() {
            return false;
        }
        running_checks == 0 || (running_checks < cores && self.bytes >= WORTH_A_THREAD)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::channel;

    use cairn_ledger::ids::ChainId;
    use cairn_mempool::MempoolLimits;
    use cairn_order::{
        Batch,
        scripted::{Script, ScriptedLog},
    };

    use super::*;

    #[test]
    fn a_batch_that_comes_while_the_log_is_read_is_not_passed_by() {
        let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build().unwrap();
        let (sender, slices) = channel::<Vec<CheckedEntry>>();
        let (_tip, tip) = watch::channel(Tip::genesis(ChainId([7; 32])));
        let batch = |text: &str| Batch { transactions: vec![Arc::from(text.as_bytes())] };
        let order: Arc<dyn Order> = ScriptedLog::new(Script {
            appended_during_read: Some(batch("late")),
            ..Script::default()
        });
        // The first read passes over this entry, as it does over one that is no batch.
        runtime.block_on(order.append(&batch("unread"))).unwrap();
        let _entered = runtime.enter();
        let mempool = Mempool::start(Arc::clone(&order), MempoolLimits::default());
        let reader = LogReader {
            order,
            mempool,
            tip,
            deliver: Box::new(move |entries| drop(sender.send(entries))),
            has_chain_ended: Arc::default(),
            undecided_bytes: Arc::default(),
            metrics: Arc::default(),
        };
        runtime.spawn(reader.run());
        loop {
            let slice = slices.recv_timeout(Duration::from_secs(20)).expect("the batch is read");
            if slice.iter().any(|entry| entry.bytes == "late".len()) {
                break;
            }
        }
    }
}
