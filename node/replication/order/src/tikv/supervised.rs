//! What [`crate::supervision`] needs of the log in TiKV.

use bytes::Bytes;
use cairn_ledger::ids::Position;
use cairn_mesh::Peer;
use tokio::sync::watch;

use super::Inner;
use crate::{AppendError, Batch, supervision::Supervised};

#[async_trait::async_trait]
impl Supervised for Inner {
    /// The holder of a lease that is being renewed. No writer is blamed while TiKV is away.
    fn leader(&self) -> Option<Peer> {
        let known = *self.known.lock();
        let is_renewed = self.renewal.lock().is_some_and(|at| at.elapsed() < self.tuning.lease / 2);
        known.holder.filter(|_| is_renewed && self.problem().is_none())
    }

    async fn append(&self, batch: &Batch) -> Result<Position, AppendError> {
        let here = |batch, within| self.append_here(batch, within);
        self.forwarder.append(batch, Some(here)).await
    }

    fn end(&self) -> watch::Receiver<Position> {
        self.view.end().subscribe()
    }

    async fn batch_at(&self, Position(position): Position) -> Option<Bytes> {
        let slot = self.view.find(position)?;
        slot.batches.get(usize::try_from(position - slot.first).ok()?).cloned()
    }
}
