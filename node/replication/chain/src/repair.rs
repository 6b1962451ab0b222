//! Fetches the blocks that a store lacks: damaged ones, and those before its snapshot. Validators and observers run it.
//!
//! A node that has joined from a snapshot has the state after some block, but not the blocks before that one. These are
//! *absent*, and to fetch them is to *backfill*. Each block is verified with the validators of its own height.

use std::{sync::Arc, time::Duration};

use cairn_base::clock::Stopwatch;
use cairn_history::History;
use cairn_ledger::{block::Block, ids::Height};
use cairn_mesh::Peer;
use cairn_store::{Store, StoreError};
use tokio::{task::block_in_place, time::sleep};

use crate::fetch::{BlockSource, MANY_BLOCKS};

const LOG_TARGET: &str = "cairn_node::chain::shell::mend";

/// The interval at which the store is asked for damaged blocks.
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// The interval while blocks are missing and no peer is connected, because the chain may wait for these blocks.
const UNCONNECTED_POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The number of requests without a response after which the next peer is asked.
const UNANSWERED_MAX: usize = 3;
/// The next peer is asked at once if a single request has failed after this long. That keeps an observer, whose
/// requests time out after 10 seconds, from waiting [`UNANSWERED_MAX`] times for a silent peer. Requests over the mesh
/// time out after 5 seconds, so a validator does ask that often.
const SILENCE_MAX: Duration = Duration::from_secs(8);

/// Stores a peer's copy of a damaged block, or of consecutive absent ones. Their certificates are verified.
pub type StoreRepaired = Arc<dyn Fn(&[Block]) -> Result<(), StoreError> + Send + Sync>;

/// The task that repairs a store.
pub struct Repair {
    /// The validators that have the blocks.
    pub source: Arc<dyn BlockSource>,
    /// Reports which blocks are damaged or absent.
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
    /// This number of damaged blocks was replaced.
    Replaced(usize),
    /// A damaged block was not replaced.
    NotReplaced(&'a StoreError),
    /// A block before the snapshot was not stored.
    NotBackfilled(&'a StoreError),
}

/// How far the blocks of one response were stored.
struct Progress {
    stored: usize,
    /// The error that stopped the remaining blocks.
    error: Option<StoreError>,
}

impl Repair {
    /// Runs until the future is dropped.
    pub async fn run(self) {
        // Whether the last attempt failed, so that a repeated error is logged once.
        let mut has_failed = false;
        loop {
            for peer in self.source.reachable() {
                self.replace_damaged(peer, &mut has_failed).await;
            }
            let mut has_backfilled = false;
            for peer in self.source.reachable() {
                has_backfilled |= self.backfill(peer, &mut has_failed).await;
            }
            // `backfill` returns after a while so that damaged blocks get their turn. More blocks may be absent, so the
            // next pass begins without a pause.
            if has_backfilled {
                continue;
            }
            let lacks_blocks =
                !self.store.damaged().is_empty() || first_absent(&*self.store).is_some();
            let waits_for_peers = self.source.reachable().is_empty() && lacks_blocks;
            sleep(if waits_for_peers { UNCONNECTED_POLL_INTERVAL } else { POLL_INTERVAL }).await;
        }
    }

    /// Requests all damaged blocks from one peer.
    async fn replace_damaged(&self, peer: Peer, has_failed: &mut bool) {
        let mut next = Height(0);
        let mut unanswered = 0;
        while unanswered < UNANSWERED_MAX {
            let first_damaged = repairable(&*self.store).into_iter().find(|height| *height >= next);
            let Some(height) = first_damaged else { return };
            next = height.next();
            let watch = Stopwatch::start();
            let blocks = self.fetch(peer, height).await;
            if blocks.is_empty() {
                if watch.elapsed() > SILENCE_MAX {
                    return;
                }
                unanswered += 1;
                continue;
            }
            // The response contains the following blocks as well, which are often damaged, too.
            let received_heights = height.0..height.0 + blocks.len() as u64;
            let mut damaged = repairable(&*self.store);
            damaged.retain(|height| received_heights.contains(&height.0));
            let wanted = blocks.iter().filter(|block| damaged.contains(&block.header.height));
            // `write` takes one damaged block at a time.
            let Progress { stored, error } = self.store_groups(wanted.map(std::slice::from_ref));
            if stored > 0 {
                self.report(peer, height, RepairOutcome::Replaced(stored));
            }
            if let Some(error) = &error
                && !*has_failed
            {
                self.report(peer, height, RepairOutcome::NotReplaced(error));
            }
            *has_failed = error.is_some();
        }
    }

    /// Requests blocks before the snapshot from one peer, and begins no request after [`POLL_INTERVAL`]. Returns
    /// whether any block was stored.
    async fn backfill(&self, peer: Peer, has_failed: &mut bool) -> bool {
        let watch = Stopwatch::start();
        let first = first_absent(&*self.store);
        let mut next = first;
        while let Some(height) = next
            && watch.elapsed() < POLL_INTERVAL
        {
            let blocks = self.fetch(peer, height).await;
            // The response may go on past the absent blocks, or have other heights than the requested ones.
            let absent_count = self.store.snapshots().map_or(0, |store| store.absent_count());
            let absent_heights = (height.0..).map(Height).take(absent_count);
            let usable_count = blocks
                .iter()
                .zip(absent_heights)
                .take_while(|(block, absent)| block.header.height == *absent)
                .count();
            let groups = blocks[..usable_count].chunks(MANY_BLOCKS.into());
            let Progress { stored, error } = self.store_groups(groups);
            next = first_absent(&*self.store);
            if let Some(error) = &error {
                if !*has_failed {
                    self.report(peer, height, RepairOutcome::NotBackfilled(error));
                }
                *has_failed = true;
            } else if stored > 0 {
                *has_failed = false;
            }
            // The same request would follow, so the next peer gets its turn.
            if stored == 0 {
                break;
            }
        }
        next != first
    }

    /// Returns unverified blocks, or none if the request fails. Decoding needs only the number of validators in the
    /// genesis, which every set knows. So the current set serves for blocks of any height.
    async fn fetch(&self, peer: Peer, from: Height) -> Vec<Block> {
        self.source.blocks(peer, from, MANY_BLOCKS, &(self.history)().epoch().set).await
    }

    fn report(&self, peer: Peer, height: Height, outcome: RepairOutcome<'_>) {
        (self.log)(&self.source.name_of(peer), height, outcome);
    }

    /// Verifies blocks, and stores each group in one write. It runs within the task, so a caller that aborts and
    /// awaits the task knows that no block is being written.
    fn store_groups<'a>(&self, groups: impl Iterator<Item = &'a [Block]>) -> Progress {
        let history = (self.history)();
        block_in_place(|| {
            let mut stored = 0;
            for group in groups {
                let progress = self.store_group(group, &history);
                stored += progress.stored;
                if progress.error.is_some() {
                    return Progress { stored, error: progress.error };
                }
            }
            Progress { stored, error: None }
        })
    }

    /// Stores the blocks before the first one that cannot be verified.
    fn store_group(&self, group: &[Block], history: &History) -> Progress {
        let mut verified = 0;
        let mut error = None;
        for block in group {
            if let Err(fault) = history.verify(block) {
                let height = block.header.height;
                error = Some(StoreError::Foreign(format!("block {height}: {fault}")));
                break;
            }
            verified += 1;
        }
        if verified > 0
            && let Err(write_error) = (self.write)(&group[..verified])
        {
            return Progress { stored: 0, error: Some(write_error) };
        }
        Progress { stored: verified, error }
    }
}

/// The damaged blocks whose validators are known: those up to the one after the tip.
pub fn repairable(store: &dyn Store) -> Vec<Height> {
    let next = store.tip().height.next();
    let mut damaged = store.damaged();
    damaged.truncate(damaged.partition_point(|height| *height <= next));
    damaged
}

fn first_absent(store: &dyn Store) -> Option<Height> {
    store.snapshots()?.first_absent()
}

/// Writes an outcome to a validator's log.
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
            let Fetch::Blocks { from, .. } = request else { return Err(AskError::Silent(peer)) };
            let block = self.0.iter().find(|block| block.header.height == from);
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
