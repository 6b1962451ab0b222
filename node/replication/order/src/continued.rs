//! A log that goes on where an earlier one ended.

use std::sync::Arc;

use cairn_ledger::ids::Position;
use tokio::{sync::watch, task::AbortHandle};

use crate::{AppendError, Batch, Lead, Order, Ordered, ReadError};
use cairn_mesh::Peer;

/// A log whose positions follow those of an earlier log.
pub struct Continued {
    log: Arc<dyn Order>,
    /// The last position of the earlier log.
    before: Position,
    end: watch::Receiver<Position>,
    following: AbortHandle,
}

impl Continued {
    /// The positions of `log` are counted from `before` on. Must be called within a tokio runtime.
    pub fn after(before: Position, log: Arc<dyn Order>) -> Self {
        let mut ends = log.end();
        let later = move |end: Position| Position(before.0 + end.0);
        let (sender, end) = watch::channel(later(*ends.borrow_and_update()));
        let follow = async move {
            while ends.changed().await.is_ok() {
                sender.send_replace(later(*ends.borrow_and_update()));
            }
        };
        let following = tokio::spawn(follow).abort_handle();
        Self { log, before, end, following }
    }

    fn own(&self, position: Position) -> Position {
        Position(position.0.saturating_sub(self.before.0))
    }

    fn later(&self, position: Position) -> Position {
        Position(position.0 + self.before.0)
    }
}

#[async_trait::async_trait]
impl Order for Continued {
    async fn append(&self, batch: &Batch) -> Result<Position, AppendError> {
        self.log.append(batch).await.map(|position| self.later(position))
    }

    async fn read(&self, after: Position, most_bytes: usize) -> Result<Vec<Ordered>, ReadError> {
        if after < self.before {
            return Err(ReadError::Released(self.before));
        }
        let read = self.log.read(self.own(after), most_bytes).await;
        let mut entries = read.map_err(|error| match error {
            ReadError::Released(position) => ReadError::Released(self.later(position)),
            other @ ReadError::Unavailable(_) => other,
        })?;
        for entry in &mut entries {
            entry.position = self.later(entry.position);
        }
        Ok(entries)
    }

    fn end(&self) -> watch::Receiver<Position> {
        self.end.clone()
    }

    async fn release(&self, up_to: Position) {
        self.log.release(self.own(up_to)).await;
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
