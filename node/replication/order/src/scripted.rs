//! The log for the tests of other crates: [`Memory`] with the faults that a test asks for.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use cairn_ledger::ids::Position;
use cairn_mesh::Peer;
use parking_lot::Mutex;
use tokio::sync::watch;

use crate::{AppendError, Batch, Lead, Order, Ordered, ReadError, memory::Memory};

/// How the log behaves. By default it has no fault.
#[derive(Default)]
pub struct Script {
    /// Appends never return.
    pub hangs: bool,
    /// Appends fail as they do without a leader.
    pub has_no_leader: bool,
    /// The errors of the next appends.
    pub errors: VecDeque<AppendError>,
    /// The duration of an append.
    pub latency: Option<Duration>,
    /// The durations of the next appends, in place of `latency`.
    pub delays: VecDeque<Duration>,
    /// The next read finds no batch, and this batch is appended before the read returns.
    pub appended_during_read: Option<Batch>,
    /// Commits each batch before its append returns, so a test needs no running chain. The append returns the position
    /// that this function returns.
    pub decide: Option<Arc<Decide>>,
}

/// Stands for the chain: it commits a batch as a block, and returns the position that the block names. That position
/// may differ from this log's, because a test also commits blocks without appending them.
pub type Decide = dyn Fn(&Batch) -> Position + Send + Sync;

/// A log that follows a [`Script`].
#[derive(Default)]
pub struct ScriptedLog {
    /// A test may change it at any time.
    pub script: Mutex<Script>,
    log: Memory,
}

impl ScriptedLog {
    /// An empty log that follows `script` from its first call.
    pub fn new(script: Script) -> Arc<Self> {
        Arc::new(Self { script: Mutex::new(script), log: Memory::new() })
    }

    /// The batches that were appended.
    pub fn batches(&self) -> Vec<Batch> {
        self.log.batches()
    }

    /// The transactions of all batches, in order.
    pub fn transactions(&self) -> Vec<Arc<[u8]>> {
        self.batches().into_iter().flat_map(|batch| batch.transactions).collect()
    }

    /// Waits until the log has `count` batches, and returns all batches.
    pub async fn reaches(&self, count: usize) -> Vec<Batch> {
        self.end().wait_for(|end| end.0 >= count as u64).await.expect("the log exists");
        self.batches()
    }
}

#[async_trait::async_trait]
impl Order for ScriptedLog {
    async fn append(&self, batch: &Batch) -> Result<Position, AppendError> {
        assert!(!batch.transactions.is_empty(), "an empty batch is appended");
        if self.script.lock().hangs {
            std::future::pending::<()>().await;
        }
        let (delay, decide) = {
            let script = &mut *self.script.lock();
            if script.has_no_leader {
                return Err(AppendError::Unavailable("there is no leader".to_owned()));
            }
            if let Some(error) = script.errors.pop_front() {
                return Err(error);
            }
            (script.delays.pop_front().or(script.latency), script.decide.clone())
        };
        if let Some(delay) = delay {
            tokio::time::sleep(delay).await;
        }
        let position = self.log.append(batch).await.expect("a batch is within the limits");
        Ok(decide.map_or(position, |decide| decide(batch)))
    }

    async fn read(&self, after: Position, max_bytes: usize) -> Result<Vec<Ordered>, ReadError> {
        let late = self.script.lock().appended_during_read.take();
        let Some(late) = late else { return self.log.read(after, max_bytes).await };
        self.log.append(&late).await.expect("a batch is within the limits");
        Ok(Vec::new())
    }

    fn end(&self) -> watch::Receiver<Position> {
        self.log.end()
    }

    /// Keeps all batches, so that [`ScriptedLog::batches`] shows a test everything that was appended.
    async fn release(&self, _up_to: Position) {}

    fn is_durable_here(&self) -> bool {
        self.log.is_durable_here()
    }

    fn lead(&self, reachable: &[Peer]) -> Lead {
        self.log.lead(reachable)
    }

    fn describe(&self) -> String {
        self.log.describe()
    }

    async fn stop(&self) {}
}
