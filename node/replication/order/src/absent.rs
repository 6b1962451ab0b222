//! The place of the log in a validator that has none: `order = "direct"`.

use cairn_ledger::ids::Position;
use cairn_mesh::Peer;
use tokio::sync::watch;

use crate::{AppendError, Batch, Lead, Order, Ordered, ReadError};

const WHY: &str = "this validator has no log";

/// No log. It takes nothing and has nothing.
#[derive(Debug, Default)]
pub struct Absent(watch::Sender<Position>);

#[async_trait::async_trait]
impl Order for Absent {
    async fn append(&self, _batch: &Batch) -> Result<Position, AppendError> {
        Err(AppendError::Unavailable(WHY.to_owned()))
    }

    async fn read(&self, _after: Position, _most_bytes: usize) -> Result<Vec<Ordered>, ReadError> {
        Err(ReadError::Unavailable(WHY.to_owned()))
    }

    fn end(&self) -> watch::Receiver<Position> {
        self.0.subscribe()
    }

    async fn release(&self, _up_to: Position) {}

    fn is_durable_here(&self) -> bool {
        false
    }

    fn is_absent(&self) -> bool {
        true
    }

    fn lead(&self, _reachable: &[Peer]) -> Lead {
        Lead::Unknown(WHY.to_owned())
    }

    fn describe(&self) -> String {
        "direct, without a log".to_owned()
    }

    async fn stop(&self) {}
}
