//! What [`crate::supervision`] needs of the log in TiKV.

use bytes::Bytes;
use cairn_ledger::ids::Position;
use cairn_mesh::Peer;
use tokio::sync::watch;

use super::state::SharedState;
use crate::{AppendError, Batch, supervision::Supervised};

#[async_trait::async_trait]
impl Supervised for SharedState {
    /// The writer that may be blamed for unserved appends: the holder of a lease that is being renewed. A lease without
    /// renewals expires by itself. `None` while TiKV is unreachable or the log is damaged, because no writer could
    /// serve then.
    fn leader(&self) -> Option<Peer> {
        let holder = self.writer().holder?;
        // Half a lease is two intervals of renewal.
        let is_renewed = self.has_lease_changed_within(self.tuning.lease / 2);
        (is_renewed && self.problem().is_none()).then_some(holder)
    }

    async fn append(&self, batch: &Batch) -> Result<Position, AppendError> {
        let append_here = |batch, within| self.append_here(batch, within);
        self.forwarder.append(batch, Some(append_here)).await
    }

    fn end(&self) -> watch::Receiver<Position> {
        self.view.watch_end()
    }

    async fn batch_at(&self, Position(position): Position) -> Option<Bytes> {
        let slot = self.view.find(position)?;
        let index = usize::try_from(position - slot.first).ok()?;
        // An empty slot yields empty bytes, which differ from every encoded batch.
        Some(slot.batches.get(index).cloned().unwrap_or_default())
    }
}
