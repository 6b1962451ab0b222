//! Fetches the blocks that a store lacks: damaged ones, and those before its snapshot. Validators and observers run it.

use std::{sync::Arc, time::Duration};

use cairn_base::clock::Stopwatch;
use cairn_history::History;
use cairn_ledger::{block::Block, ids::Height};
use cairn_mesh::Peer;
use cairn_store::{Store, StoreError};
use tokio::{task::block_in_place, time::sleep};

use crate::{
    fetch::{BlockSource, MANY_BLOCKS},
    shell::StoreRepaired,
};

const LOG_TARGET: &str = "cairn_node::chain::shell::mend";

/// The interval at which the store is asked for damaged blocks.
const LOOK_EVERY: Duration = Duration::from_secs(2);
/// The interval while blocks are missing and no peer is connected, because the chain may wait for these blocks.
const AGAIN_AFTER: Duration = Duration::from_millis(250);
/// The number of requests without a response after which the next peer is asked.
const UNANSWERED_MAX: usize = 3;
/// The next peer is asked at once if a single request has failed after this long.
const SILENCE_MAX: Duration = Duration::from_secs(8);

/// The task that repairs a store.
pub struct Repair {
    /// The validators that have the blocks.
    pub source: Arc<dyn BlockSource>,
    /// The store that lacks them.
    pub store: Arc<dyn Store>,
    /// Stores verified blocks.
    pub write: StoreRepaired,
    /// Returns the current history, whose validators verify the blocks.
    pub history: Box<dyn Fn() -> Arc<History> + Send + Sync>,
    /// Writes an outcome to the log, with the peer's name. Validators and observers have different log targets.
    pub log: fn(&str, Height, RepairOutcome<'_>),
}

/// The result of storing the blocks of one response. Of several errors in a row, only the first is reported.
#[derive(Clone, Copy, Debug)]
pub enum RepairOutcome<'a> {
    /// So many damaged blocks were replaced.
    Replaced(usize),
    /// A damaged block was not replaced.
    NotReplaced(&'a StoreError),
    /// A block before the snapshot was not stored.
    NotBackfilled(&'a StoreError),
}

impl Repair {
    /// Runs until the future is dropped.
    pub async fn run(self) {
        let mut has_failed = false;
        loop {
            for peer in self.source.reachable() {
                self.replace_damaged(peer, &mut has_failed).await;
            }
            let mut goes_on = false;
            for peer in self.source.reachable() {
                goes_on |= self.backfill(peer, &mut has_failed).await;
            }
            if goes_on {
                continue;
            }
            let lacks = !self.store.damaged().is_empty() || first_absent(&*self.store).is_some();
            let alone = self.source.reachable().is_empty() && lacks;
            sleep(if alone { AGAIN_AFTER } else { LOOK_EVERY }).await;
        }
    }

    /// Requests all damaged blocks from one peer.
    async fn replace_damaged(&self, peer: Peer, has_failed: &mut bool) {
        let mut next = Height(0);
        let mut unanswered = 0;
        while unanswered < UNANSWERED_MAX {
            let damaged = self.store.damaged().into_iter().find(|height| *height >= next);
            let Some(height) = damaged else { return };
            next = height.next();
            // The response contains the following blocks as well, which are often damaged, too.
            let asked = Stopwatch::start();
            let blocks = self.fetch(peer, height).await;
            if blocks.is_empty() && asked.elapsed() > SILENCE_MAX {
                return;
            } else if blocks.is_empty() {
                unanswered += 1;
                continue;
            }
            let mut damaged = self.store.damaged();
            damaged.retain(|it| (height.0..height.0 + blocks.len() as u64).contains(&it.0));
            let wanted = blocks.chunks(1).filter(|it| damaged.contains(&it[0].header.height));
            let (count, error) = self.store_blocks(wanted);
            let log = |outcome| (self.log)(&self.source.name_of(peer), height, outcome);
            if count > 0 {
                log(RepairOutcome::Replaced(count));
            }
            if let Some(error) = error.as_ref().filter(|_| !*has_failed) {
                log(RepairOutcome::NotReplaced(error));
            }
            *has_failed = error.is_some();
        }
    }

    /// Requests blocks before the snapshot from one peer, for [`LOOK_EVERY`] at most. Returns whether the peer has
    /// provided any.
    async fn backfill(&self, peer: Peer, has_failed: &mut bool) -> bool {
        let watch = Stopwatch::start();
        let first = first_absent(&*self.store);
        let mut next = first;
        while let Some(height) = next.filter(|_| watch.elapsed() < LOOK_EVERY) {
            let blocks = self.fetch(peer, height).await;
            let absent =
                (height.0..).take(self.store.snapshots().map_or(0, |it| it.absent_count()));
            let wanted = blocks.iter().zip(absent).take_while(|(it, at)| it.header.height.0 == *at);
            let wanted = &blocks[..wanted.count()];
            let (count, error) = self.store_blocks(wanted.chunks(MANY_BLOCKS.into()));
            next = first_absent(&*self.store);
            if let Some(error) = error.as_ref().filter(|_| !*has_failed) {
                (self.log)(&self.source.name_of(peer), height, RepairOutcome::NotBackfilled(error));
            }
            *has_failed = error.is_some() || *has_failed && count == 0;
            if count == 0 {
                break;
            }
        }
        next != first
    }

    async fn fetch(&self, peer: Peer, from: Height) -> Vec<Block> {
        self.source.blocks(peer, from, MANY_BLOCKS, &(self.history)().epoch().set).await
    }

    /// Verifies blocks, and stores each group in one write. Returns how many were stored, and the error that stopped
    /// the rest. It runs within the task, so a caller that aborts and awaits the task knows that no block is being written.
    fn store_blocks<'a>(
        &self,
        mut groups: impl Iterator<Item = &'a [Block]>,
    ) -> (usize, Option<StoreError>) {
        let history = (self.history)();
        let mut count = 0;
        let store = |group: &[Block]| {
            let mut verified = 0;
            let verdict = group.iter().try_for_each(|block| {
                let foreign =
                    |error| StoreError::Foreign(format!("block {}: {error}", block.header.height));
                history.verify(block).map_err(foreign).map(|_| verified += 1)
            });
            if verified > 0 {
                (self.write)(&group[..verified])?;
            }
            count += verified;
            verdict
        };
        let error = block_in_place(|| groups.try_for_each(store)).err();
        (count, error)
    }
}

fn first_absent(store: &dyn Store) -> Option<Height> {
    store.snapshots()?.first_absent()
}

/// The log lines of a validator.
pub fn log(peer: &str, Height(height): Height, outcome: RepairOutcome<'_>) {
    match outcome {
        RepairOutcome::Replaced(blocks) => {
            tracing::info!(target: LOG_TARGET, height, blocks, peer, "damaged blocks were replaced with a peer's");
        }
        RepairOutcome::NotReplaced(error) => {
            tracing::warn!(target: LOG_TARGET, %error, height, "a damaged block could not be replaced");
        }
        RepairOutcome::NotBackfilled(error) => {
            tracing::warn!(target: LOG_TARGET, %error, height, "a block before the snapshot could not be stored");
        }
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use cairn_ledger::encoding::Writer;
    use cairn_mesh::AskError;
    use cairn_store::{memory::MemoryStore, testing::Federation};
    use parking_lot::Mutex;

    use super::*;
    use crate::fetch::Fetch;

    /// A validator that has only these blocks.
    struct Holder(Vec<Block>);

    #[async_trait::async_trait]
    impl BlockSource for Holder {
        fn reachable(&self) -> Vec<Peer> {
            vec![1]
        }

        async fn fetch(&self, peer: Peer, request: Fetch) -> Result<Bytes, AskError> {
            let block =
                self.0.iter().find(|it| request == Fetch::Blocks(it.header.height, MANY_BLOCKS));
            let mut writer = Writer::default();
            writer.bytes(&block.ok_or(AskError::Silent(peer))?.encode(4));
            Ok(writer.finish().into())
        }
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_missing_or_forged_block_is_not_stored_and_holds_up_no_other() {
        let federation = Federation::new(4);
        let store = Arc::new(MemoryStore::new(&federation.genesis));
        let [_missing, mut forged, sound] =
            [(); 3].map(|()| Arc::unwrap_or_clone(federation.commit(&*store, &[])));
        forged.certificate.signatures.truncate(2);
        store.faults.write().damaged = [1, 2, 3].map(Height).into();
        let written = Arc::new(Mutex::new(Vec::new()));
        let heights = Arc::clone(&written);
        let history = Arc::new(History::founded(&federation.genesis));
        let repair = Repair {
            source: Arc::new(Holder(vec![forged, sound])),
            store,
            write: Arc::new(move |blocks| {
                heights.lock().extend(blocks.iter().map(|it| it.header.height));
                Ok(())
            }),
            history: Box::new(move || Arc::clone(&history)),
            log,
        };
        repair.replace_damaged(1, &mut false).await;
        assert_eq!(*written.lock(), [Height(3)]);
    }
}
