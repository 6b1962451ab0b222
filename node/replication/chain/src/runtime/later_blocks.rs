//! Gives the chain the blocks that its store has behind a damaged or lost one. They need no peer, and may be the last copies.
//!
//! The [repair](crate::repair) replaces a damaged block, and peers or the backup supply those that TiKV has lost.
//! The chain verifies and executes each block like a peer's.

use std::{sync::Arc, time::Duration};

use cairn_ledger::{block::Block, ids::Height};
use cairn_mesh::Peer;
use cairn_store::Store;
use tokio::{
    sync::watch,
    task::spawn_blocking,
    time::{sleep, timeout},
};

use super::inbox::Inbox;
use crate::{
    deterministic::{ChainStatus, Event},
    requests::blocks::{answer, decode_blocks},
};

/// The interval at which a damaged or lost block is read again.
const REPAIRED_WITHIN: Duration = Duration::from_millis(250);
/// How long the chain may take for a block before the blocks are offered again.
const STORED_WITHIN: Duration = Duration::from_secs(2);

pub(super) struct LaterBlocks {
    pub(super) store: Arc<dyn Store>,
    /// The number of validators in the genesis.
    pub(super) founders: usize,
    pub(super) me: Peer,
    pub(super) inbox: Inbox,
    pub(super) status: watch::Receiver<ChainStatus>,
}

impl LaterBlocks {
    /// Ends when the tip has reached the last written block. Only a start leaves blocks above the tip.
    pub(super) async fn offer(mut self) {
        while self.store.tip().height < self.last_height() {
            let height = self.store.tip().height.next();
            let blocks = self.read(height).await;
            if blocks.is_empty() {
                sleep(REPAIRED_WITHIN).await;
                continue;
            }
            self.inbox.send(Event::Blocks { from: self.me, height, blocks });
            // The chain stores only so many blocks in one write. It gets the others again.
            let stored = self.status.wait_for(|status| status.tip.height >= height);
            if let Ok(Err(_chain_ended)) = timeout(STORED_WITHIN, stored).await {
                return;
            }
        }
    }

    /// The highest block that the store may have.
    fn last_height(&self) -> Height {
        let lost_to = self.store.status().tikv.map_or(Height(0), |tikv| tikv.lost_to);
        self.store.last_written().max(lost_to)
    }

    /// The blocks that a peer would get.
    async fn read(&self, from: Height) -> Vec<Block> {
        let store = Arc::clone(&self.store);
        let founders = self.founders;
        let read =
            move || decode_blocks(&answer(&*store, from, None, founders).ok()?, founders).ok();
        spawn_blocking(read).await.ok().flatten().unwrap_or_default()
    }
}
