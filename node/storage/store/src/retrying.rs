//! A store that waits for a backend which does not answer, and for space on a full disk. The chain
//! uses it. Reads and commits that fail because of that are repeated until they succeed or the
//! validator stops. To the chain, an outage is a call that takes long. The status learns of it from
//! [`StoreReader::unavailable_because`].

use std::{
    collections::HashMap,
    sync::Arc,
    thread::{self, ThreadId},
    time::Duration,
};

use cairn_ledger::{
    block::{Block, Header, Place, Tip},
    ids::{Height, OutputReference, PublicKey, TransactionId},
    rules::{OutputRow, Reads, View},
    state::{Changes, StateHash},
};
use parking_lot::{Condvar, Mutex};
use tokio::sync::watch;

use super::{
    AssetRange, BlockTree, BlockWithChanges, DamageCounts, Located, Maintenance, OwnedOutput,
    OwnerRange, Rows, Snapshots, Spent, Store, StoreError, StoreReader, StoreStatus, StoreWriter,
    TipAndState, UnspentList, UnspentPart, UnspentRange,
};
use crate::{
    forward,
    paged::{Pager, ResumePoint, Ticket},
};

/// The interval between attempts.
const PAUSE: Duration = Duration::from_millis(100);

/// Retries calls that fail with [`StoreError::Unreachable`], or that had no space and wrote nothing.
pub struct RetryingStore {
    store: Arc<dyn Store>,
    interrupted: Mutex<bool>,
    changed: Condvar,
    /// The last error of each thread that waits for the backend.
    waiting: Mutex<HashMap<ThreadId, String>>,
}

impl RetryingStore {
    /// Wraps a store.
    pub fn new(store: Arc<dyn Store>) -> Self {
        Self {
            store,
            interrupted: Mutex::default(),
            changed: Condvar::new(),
            waiting: Mutex::default(),
        }
    }

    /// Lets calls fail from now on while the store is unreachable. Unlike [`Store::interrupt`] it leaves the wrapped
    /// store running, because the chain of the next epoch uses it.
    pub fn stop_retrying(&self) {
        *self.interrupted.lock() = true;
        self.changed.notify_all();
    }

    /// Repeats a call while the store is unreachable, or has no space and wrote nothing, until [`Self::stop_retrying`].
    /// [`StoreError::Damaged`] is returned at once, although it is transient too: the block needs a peer's copy, and
    /// there may be no peer. `doing` is for the log.
    pub fn retry<T>(
        &self,
        doing: &str,
        mut call: impl FnMut() -> Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        let mut has_waited = false;
        let result = self.repeat(doing, || {
            let result = call();
            if let Err(StoreError::Unreachable(why)) = &result
                && !crate::paged::is_in_batch()
            {
                has_waited = true;
                self.waiting.lock().insert(thread::current().id(), why.clone());
            }
            result
        });
        if has_waited {
            self.waiting.lock().remove(&thread::current().id());
        }
        result
    }

    fn repeat<T>(
        &self,
        doing: &str,
        mut call: impl FnMut() -> Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        let mut logged = false;
        loop {
            let why = match call() {
                // A batch repeats the read itself.
                result if crate::paged::is_in_batch() => return result,
                Err(StoreError::Unreachable(why)) => why,
                Err(full @ StoreError::Full { may_retry: true, .. }) => full.to_string(),
                result => {
                    if logged {
                        tracing::info!(target: "cairn_node::store::patient", "the store answers again");
                    }
                    return result;
                }
            };
            if !logged {
                tracing::warn!(target: "cairn_node::store::patient", error = %why, doing, "the store does not answer: the chain waits for it");
                logged = true;
            }
            let mut interrupted = self.interrupted.lock();
            if !*interrupted {
                self.changed.wait_for(&mut interrupted, PAUSE);
            }
            if *interrupted {
                return Err(StoreError::Unreachable(why));
            }
        }
    }
}

impl StoreReader for RetryingStore {
    forward! {
        self => self.store;
        fn tip() -> Tip;
        fn tip_and_state() -> TipAndState;
        fn tips() -> watch::Receiver<Height>;
        fn block_tree() -> Arc<BlockTree>;
        fn prefetch(places: &[Place]);
        fn last_written() -> Height;
        fn pruned_to() -> Height;
        fn dropped_to() -> Height;
        fn pager() -> Option<Arc<Pager>>;
        fn incomplete_because() -> Option<String>;
        fn snapshot_height() -> Option<Height>;
    }

    /// A store in TiKV cannot foresee which calls need TiKV, so a call that waits for it counts too.
    fn unavailable_because(&self) -> Option<String> {
        let waiting = self.waiting.lock().values().next().cloned();
        match waiting {
            Some(why) if self.store.status().tikv.is_some() => {
                Some(format!("the chain waits for its data in TiKV: {why}"))
            }
            Some(_) | None => self.store.unavailable_because(),
        }
    }

    fn view(&self, reads: &Reads) -> Result<View, StoreError> {
        self.retry("reading the state", || self.store.view(reads))
    }

    fn view_if_cached(&self, reads: &Reads) -> Option<View> {
        self.store.view_if_cached(reads)
    }

    fn block(&self, height: Height) -> Result<Option<Arc<Block>>, StoreError> {
        self.retry("reading a block", || self.store.block(height))
    }

    fn written_block(&self, height: Height) -> Result<Option<Arc<Block>>, StoreError> {
        self.retry("reading a block", || self.store.written_block(height))
    }

    fn block_to_index(&self, height: Height) -> Result<Option<Arc<Block>>, StoreError> {
        self.retry("reading a block", || self.store.block_to_index(height))
    }

    fn block_to_follow(&self, height: Height) -> Result<Arc<Block>, StoreError> {
        self.retry("reading a block", || self.store.block_to_follow(height))
    }

    fn header(&self, height: Height) -> Result<Option<Header>, StoreError> {
        self.retry("reading a header", || self.store.header(height))
    }

    fn time_of(&self, height: Height) -> Result<Option<u64>, StoreError> {
        self.retry("reading a header", || self.store.time_of(height))
    }

    fn transaction(&self, place: Place) -> Result<Option<Arc<[u8]>>, StoreError> {
        self.retry("reading a transaction", || self.store.transaction(place))
    }

    fn locate(&self, id: &TransactionId) -> Result<Option<Located>, StoreError> {
        self.retry("reading an index", || self.store.locate(id))
    }

    fn rows(&self, height: Height) -> Result<Rows, StoreError> {
        self.retry("reading an index", || self.store.rows(height))
    }

    fn output_rows(
        &self,
        outputs: &[OutputReference],
    ) -> Result<Vec<Option<OutputRow>>, StoreError> {
        self.retry("reading an index", || self.store.output_rows(outputs))
    }

    fn transactions_along(
        &self,
        asset: &TransactionId,
        range: &AssetRange,
    ) -> Result<Vec<Place>, StoreError> {
        self.retry("reading an index", || self.store.transactions_along(asset, range))
    }

    fn last_transaction_of(&self, asset: &TransactionId) -> Result<Option<Place>, StoreError> {
        self.retry("reading an index", || self.store.last_transaction_of(asset))
    }

    fn outputs_of(
        &self,
        owner: &PublicKey,
        spent: Spent,
        most: usize,
    ) -> Result<Vec<OutputReference>, StoreError> {
        self.retry("reading an index", || self.store.outputs_of(owner, spent, most))
    }

    fn outputs_between(
        &self,
        owner: &PublicKey,
        range: &OwnerRange,
    ) -> Result<Vec<OwnedOutput>, StoreError> {
        self.retry("reading an index", || self.store.outputs_between(owner, range))
    }

    fn unspent_outputs(&self, range: &UnspentRange) -> Result<UnspentPart, StoreError> {
        self.retry("reading an index", || self.store.unspent_outputs(range))
    }

    fn unspent_count(&self, list: UnspentList, as_of: Height) -> Result<Option<usize>, StoreError> {
        self.retry("reading an index", || self.store.unspent_count(list, as_of))
    }
}

impl StoreWriter for RetryingStore {
    fn set_past(&self, state: StateHash) -> Result<(), StoreError> {
        self.retry("storing the hash of the state", || self.store.set_past(state.clone()))
    }

    fn commit(&self, block: &Arc<Block>, changes: &Changes) -> Result<(), StoreError> {
        self.retry("storing a block", || self.store.commit(block, changes))
    }

    fn commit_all(&self, blocks: &[BlockWithChanges]) -> Result<(), StoreError> {
        let mut rest = blocks;
        self.retry("storing a block", || {
            let result = self.store.commit_all(rest);
            if result.is_err() {
                // The store may have the first blocks now, and takes none twice.
                let tip = self.store.tip().height;
                rest = &rest[rest.partition_point(|next| next.block.header.height <= tip)..];
            }
            result
        })
    }
}

/// None of these calls is retried: their callers repeat them.
impl Maintenance for RetryingStore {
    forward! {
        self => self.store;
        fn damage_counts() -> DamageCounts;
        fn unloaded_filter_bytes() -> u64;
        fn scrub() -> Result<(), StoreError>;
        fn scrub_every(period: Duration) -> Result<(), StoreError>;
        fn report_divergence();
        fn damaged() -> Vec<Height>;
        fn repair(block: &Block) -> Result<(), StoreError>;
        fn repair_all(blocks: &[Block]) -> Result<(), StoreError>;
        fn distrust(height: Height);
        fn erase(heights: &[Height], edit: &mut dyn FnMut(&mut Block)) -> Result<(), StoreError>;
        fn prune(to: Height) -> Result<Height, StoreError>;
        fn first_unindexed() -> Option<Height>;
        fn index_pruned(block: &Block) -> Result<(), StoreError>;
        fn prune_height_for(bytes: u64) -> Height;
        fn block_bytes() -> u64;
        fn write_resume_point(resume_point: ResumePoint) -> Result<Ticket, StoreError>;
        fn publish_resume_point(ticket: &Ticket, tickets: Vec<u8>) -> Result<(), StoreError>;
        fn withdraw_resume_points() -> Result<(), StoreError>;
        fn abandon_lost_blocks() -> Result<(), StoreError>;
    }
}

impl Store for RetryingStore {
    forward! {
        self => self.store;
        fn snapshots() -> Option<&dyn Snapshots>;
        fn status() -> StoreStatus;
    }

    fn state_with_past(&self) -> Result<StateHash, StoreError> {
        self.retry("reading all rows for protocol 4", || self.store.state_with_past())
    }

    fn interrupt(&self) {
        self.stop_retrying();
        self.store.interrupt();
    }

    fn stop(&self) {
        self.store.stop();
    }
}
