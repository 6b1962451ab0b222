//! A log that goes on where an earlier log ended. Each set of validators has a Raft log of its own, and up to
//! protocol 2 the blocks name its positions.
//!
//! The new log counts its own (*inner*) positions from the start. [`Continued`] adds the last position of the earlier
//! log to them, so that the (*outer*) positions which the chain sees keep growing.

use std::sync::Arc;

use cairn_ledger::ids::Position;
use cairn_mesh::Peer;
use tokio::{sync::watch, task::AbortHandle};

use crate::{AppendError, Batch, Lead, Order, Ordered, ReadError};

/// A log whose positions follow those of an earlier log.
pub struct Continued {
    log: Arc<dyn Order>,
    /// The last position of the earlier log.
    offset: Position,
    end: watch::Receiver<Position>,
    /// The task that copies the end of `log` to `end`.
    following: AbortHandle,
}

impl Continued {
    /// The positions of `log` are counted from `offset` on. `log` must not be [absent](Order::is_absent). Must be
    /// called within a tokio runtime.
    pub fn after(offset: Position, log: Arc<dyn Order>) -> Self {
        let mut ends = log.end();
        let to_outer = move |end: Position| Position(offset.0 + end.0);
        let (sender, end) = watch::channel(to_outer(*ends.borrow_and_update()));
        let follow = async move {
            while ends.changed().await.is_ok() {
                sender.send_replace(to_outer(*ends.borrow_and_update()));
            }
        };
        let following = tokio::spawn(follow).abort_handle();
        Self { log, offset, end, following }
    }

    /// Converts a position of the chain to a position of `log`.
    fn to_inner(&self, position: Position) -> Position {
        Position(position.0.saturating_sub(self.offset.0))
    }

    /// Converts a position of `log` to a position of the chain.
    fn to_outer(&self, position: Position) -> Position {
        Position(position.0 + self.offset.0)
    }
}

#[async_trait::async_trait]
impl Order for Continued {
    async fn append(&self, batch: &Batch) -> Result<Position, AppendError> {
        self.log.append(batch).await.map(|position| self.to_outer(position))
    }

    async fn read(&self, after: Position, max_bytes: usize) -> Result<Vec<Ordered>, ReadError> {
        if after < self.offset {
            return Err(ReadError::Released(self.offset));
        }
        let read = self.log.read(self.to_inner(after), max_bytes).await;
        let mut entries = read.map_err(|error| match error {
            ReadError::Released(position) => ReadError::Released(self.to_outer(position)),
            other @ ReadError::Unavailable(_) => other,
        })?;
        for entry in &mut entries {
            entry.position = self.to_outer(entry.position);
        }
        Ok(entries)
    }

    fn end(&self) -> watch::Receiver<Position> {
        self.end.clone()
    }

    async fn release(&self, up_to: Position) {
        self.log.release(self.to_inner(up_to)).await;
    }

    fn is_durable_here(&self) -> bool {
        self.log.is_durable_here()
    }

    fn deposed(&self) -> Vec<Peer> {
        self.log.deposed()
    }

    fn other_writers(&self) -> Vec<Peer> {
        self.log.other_writers()
    }

    fn lead(&self, reachable: &[Peer]) -> Lead {
        self.log.lead(reachable)
    }

    fn term(&self) -> u64 {
        self.log.term()
    }

    fn describe(&self) -> String {
        self.log.describe()
    }

    async fn stop(&self) {
        self.following.abort();
        self.log.stop().await;
    }
}
