//! What [`crate::supervision`] needs of a member.

use std::sync::Arc;

use bytes::Bytes;
use cairn_ledger::ids::Position;
use cairn_mesh::Peer;
use tokio::sync::watch;

use super::{Member, peer_of, types::RecordKind};
use crate::{AppendError, Batch, forward::Forwarder, supervision::Supervised};

/// A member, and the forwarder that takes its batches to the leader.
pub(super) struct SupervisedMember {
    pub(super) member: Arc<Member>,
    pub(super) forwarder: Forwarder,
}

#[async_trait::async_trait]
impl Supervised for SupervisedMember {
    /// The leader that may be blamed for unserved appends. `None` if it is disconnected, because an election replaces
    /// it then, or if no majority is connected, because no leader could serve then.
    fn leader(&self) -> Option<Peer> {
        let leader = peer_of(self.member.raft.server_metrics().borrow().current_leader?)?;
        let mut present = self.forwarder.reachable();
        present.push(self.forwarder.me);
        let is_majority = present.len() > usize::from(self.forwarder.validators / 2);
        (is_majority && present.contains(&leader)).then_some(leader)
    }

    async fn append(&self, batch: &Batch) -> Result<Position, AppendError> {
        let append_here = |batch, within| self.member.append(batch, within);
        self.forwarder.append(batch, Some(append_here)).await
    }

    fn end(&self) -> watch::Receiver<Position> {
        self.member.machine.watch_end()
    }

    async fn batch_at(&self, Position(index): Position) -> Option<Bytes> {
        let entry = self.member.log.read(index..index + 1, usize::MAX).await.ok()?.pop()?;
        // Another kind of entry yields empty bytes, which differ from every encoded batch.
        Some(if entry.kind == RecordKind::Batch { entry.payload } else { Bytes::new() })
    }
}
