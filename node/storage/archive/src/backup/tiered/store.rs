//! The calls of a store. Those for dropped blocks go to the backup, and all others to the pruned store.

use std::sync::Arc;

use cairn_ledger::{
    block::{Block, Header, Place, Tip},
    ids::{Height, OutputReference, PublicKey, TransactionId},
    rules::{OutputRow, Reads, View},
    state::{Changes, StateHash},
};
use cairn_store::{
    AssetRange, BlockTree, Located, Maintenance, OwnedOutput, OwnerRange, Rows, Snapshots, Spent,
    Store, StoreError, StoreReader, StoreStatus, StoreWriter, TipAndState, UnspentList,
    UnspentPart, UnspentRange, forward,
    paged::{Pager, is_rehearsing},
};
use tokio::sync::watch;

use super::TieredStore;

/// Methods that its index answers. That lacks dropped blocks only until it is filled.
macro_rules! from_index {
    ($(fn $name:ident($($argument:ident: $type:ty),*) -> $found:ty;)*) => {
        $(fn $name(&self, $($argument: $type),*) -> Result<$found, StoreError> {
            self.store.$name($($argument),*).map_err(|error| match error {
                StoreError::Pruned { to } => {
                    StoreError::Unreachable(filling(self.first_unfilled().unwrap_or(to), to))
                }
                other => other,
            })
        })*
    };
}

fn filling(at: Height, to: Height) -> String {
    format!("it reads the old blocks from the backup, and is at block {at} of {to}")
}

impl StoreReader for TieredStore {
    fn block(&self, height: Height) -> Result<Option<Arc<Block>>, StoreError> {
        match self.store.block(height) {
            // A rehearsal is for TiKV, and would download twice.
            Err(StoreError::Pruned { .. }) if !is_rehearsing() => {
                self.dropped_block_or_copy(height).map(Some)
            }
            read => read,
        }
    }

    fn block_to_index(&self, height: Height) -> Result<Option<Arc<Block>>, StoreError> {
        match self.store.block_to_index(height) {
            Err(StoreError::Pruned { .. }) => self.dropped_block_or_copy(height).map(Some),
            read => read,
        }
    }

    /// A copy is not good enough for an index, because nothing has proven its marks.
    fn block_to_follow(&self, height: Height) -> Result<Arc<Block>, StoreError> {
        match self.store.block_to_follow(height) {
            Err(StoreError::Pruned { .. }) => self.dropped_block(height),
            read => read,
        }
    }

    fn header(&self, height: Height) -> Result<Option<Header>, StoreError> {
        match self.store.header(height) {
            Err(StoreError::Pruned { .. }) if !is_rehearsing() => {
                let copied = self.own_copy(height).map(|it| it.header.clone());
                copied.map_or_else(|| self.dropped_header(height), Ok).map(Some)
            }
            read => read,
        }
    }

    fn time_of(&self, height: Height) -> Result<Option<u64>, StoreError> {
        match self.store.time_of(height) {
            Err(StoreError::Pruned { .. }) => self.dropped_time(height),
            read => read,
        }
    }

    fn transaction(&self, place: Place) -> Result<Option<Arc<[u8]>>, StoreError> {
        match self.store.transaction(place) {
            Err(StoreError::Pruned { .. }) if !is_rehearsing() => self
                .dropped_transaction(place)
                .or_else(|error| self.open_election(place).map(Some).ok_or(error)),
            read => read,
        }
    }

    fn prefetch(&self, places: &[Place]) {
        self.read_dropped(places);
        self.store.prefetch(places);
    }

    fn dropped_to(&self) -> Height {
        self.store.pruned_to()
    }

    fn incomplete_because(&self) -> Option<String> {
        let unfilled = || Some(filling(self.first_unfilled()?, self.dropped_to()));
        self.store.incomplete_because().or_else(unfilled)
    }

    /// Until it is filled, it is like a store that fetches the blocks before its snapshot.
    fn snapshot_height(&self) -> Option<Height> {
        let unfilled = || self.first_unfilled().map(|_| self.dropped_to().next());
        self.store.snapshot_height().or_else(unfilled)
    }

    forward! {
        self => self.store;
        fn tip() -> Tip;
        fn tip_and_state() -> TipAndState;
        fn tips() -> watch::Receiver<Height>;
        fn block_tree() -> Arc<BlockTree>;
        fn view(reads: &Reads) -> Result<View, StoreError>;
        fn view_if_cached(reads: &Reads) -> Option<View>;
        fn unavailable_because() -> Option<String>;
        fn pager() -> Option<Arc<Pager>>;
    }

    from_index! {
        fn rows(height: Height) -> Rows;
        fn output_rows(outputs: &[OutputReference]) -> Vec<Option<OutputRow>>;
        fn locate(id: &TransactionId) -> Option<Located>;
        fn transactions_along(asset: &TransactionId, range: &AssetRange) -> Vec<Place>;
        fn last_transaction_of(asset: &TransactionId) -> Option<Place>;
        fn outputs_of(owner: &PublicKey, spent: Spent, most: usize) -> Vec<OutputReference>;
        fn unspent_outputs(range: &UnspentRange) -> UnspentPart;
        fn unspent_count(list: UnspentList, as_of: Height) -> Option<usize>;
        fn outputs_between(owner: &PublicKey, range: &OwnerRange) -> Vec<OwnedOutput>;
    }
}

impl StoreWriter for TieredStore {
    forward! {
        self => self.store;
        fn commit(block: &Arc<Block>, changes: &Changes) -> Result<(), StoreError>;
        fn set_past(state: StateHash) -> Result<(), StoreError>;
    }
}

/// It has the calls of the eraser. Scrub and pruning use the pruned store.
impl Maintenance for TieredStore {
    fn distrust(&self, height: Height) {
        if height > self.dropped_to() {
            self.store.distrust(height);
        }
    }

    /// Dropped blocks are not passed to `edit`: each read applies the erasures to them.
    fn erase(
        &self,
        heights: &[Height],
        edit: &mut dyn FnMut(&mut Block),
    ) -> Result<(), StoreError> {
        self.store.erase(heights, edit)
    }

    forward! {
        self => self.store;
        fn damaged() -> Vec<Height>;
        fn repair(block: &Block) -> Result<(), StoreError>;
        fn repair_all(blocks: &[Block]) -> Result<(), StoreError>;
    }
}

impl Store for TieredStore {
    forward! {
        self => self.store;
        fn snapshots() -> Option<&dyn Snapshots>;
        fn status() -> StoreStatus;
        fn interrupt();
        fn stop();
    }
}
