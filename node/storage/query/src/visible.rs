//! A store's blocks and transactions without the data that an erasure covers.
//!
//! The files lose that data only some time after the erasure is committed, and someone may put an older file back. So
//! [`VisibleStore`] wraps the store, and applies the known erasures to everything that it returns.

use std::sync::{Arc, OnceLock, Weak};

use cairn_ledger::{
    block::{Block, Header, Place, Tip},
    erasure::mark_of,
    execution::Outcome,
    ids::{Height, OutputReference, PublicKey, TransactionId},
    rules::{OutputRow, Reads, View},
};
use cairn_store::{
    AssetRange, BlockTree, Located, OwnedOutput, OwnerRange, Rows, Spent, StoreError, StoreReader,
    TipAndState, UnspentList, UnspentPart, UnspentRange, forward, paged::Pager,
};
use tokio::sync::watch;

/// The erasures that a node knows. This is a trait because the eraser, which implements it, is in a crate above this
/// one.
pub trait KnownErasures: Send + Sync {
    /// Whether an erasure may cover the transaction at a place. It reads no block.
    fn may_cover(&self, place: Place) -> Result<bool, StoreError>;

    /// A stored block without the data that the erasures cover.
    fn visible(&self, block: Arc<Block>) -> Result<Arc<Block>, StoreError>;
}

pub(crate) struct VisibleStore {
    store: Arc<dyn StoreReader>,
    /// Set later, and weak, because the eraser itself reads through this store.
    erasures: OnceLock<Weak<dyn KnownErasures>>,
}

impl VisibleStore {
    pub(crate) fn new(store: Arc<dyn StoreReader>) -> Self {
        Self { store, erasures: OnceLock::new() }
    }

    pub(crate) fn set_erasures(&self, erasures: Weak<dyn KnownErasures>) {
        assert!(self.erasures.set(erasures).is_ok(), "a query has one eraser");
    }

    /// The store itself, which may return erased data.
    pub(crate) fn unfiltered(&self) -> &dyn StoreReader {
        &*self.store
    }

    fn erasures(&self) -> Option<Arc<dyn KnownErasures>> {
        self.erasures.get()?.upgrade()
    }

    pub(crate) fn hide_erased(&self, block: Arc<Block>) -> Result<Arc<Block>, StoreError> {
        match self.erasures() {
            Some(erasures) => erasures.visible(block),
            None => Ok(block),
        }
    }
}

// Every method must be implemented here: the default of a forgotten one would run in place of the store's own method.
#[deny(clippy::missing_trait_methods)]
impl StoreReader for VisibleStore {
    fn block(&self, height: Height) -> Result<Option<Arc<Block>>, StoreError> {
        self.store.block(height)?.map(|block| self.hide_erased(block)).transpose()
    }

    fn written_block(&self, height: Height) -> Result<Option<Arc<Block>>, StoreError> {
        self.store.written_block(height)?.map(|block| self.hide_erased(block)).transpose()
    }

    fn block_to_index(&self, height: Height) -> Result<Option<Arc<Block>>, StoreError> {
        self.store.block_to_index(height)?.map(|block| self.hide_erased(block)).transpose()
    }

    fn block_to_follow(&self, height: Height) -> Result<Arc<Block>, StoreError> {
        self.hide_erased(self.store.block_to_follow(height)?)
    }

    fn transaction(&self, place: Place) -> Result<Option<Arc<[u8]>>, StoreError> {
        let Some(bytes) = self.store.transaction(place)? else { return Ok(None) };
        let may_be_covered = match self.erasures() {
            // A store applies the erasures to the blocks of its backup itself.
            Some(erasures) if place.height > self.store.dropped_to() => {
                erasures.may_cover(place)? && mark_of(&bytes, &Outcome::Committed).is_none()
            }
            _ => false,
        };
        if !may_be_covered {
            return Ok(Some(bytes));
        }
        let block = self.block(place.height)?;
        Ok(block.and_then(|block| block.body.get(place.index as usize).cloned()))
    }

    // These methods return no free-form data.
    forward! {
        self => self.store;
        fn tip() -> Tip;
        fn tip_and_state() -> TipAndState;
        fn tips() -> watch::Receiver<Height>;
        fn last_written() -> Height;
        fn block_tree() -> Arc<BlockTree>;
        fn view(reads: &Reads) -> Result<View, StoreError>;
        fn view_if_cached(reads: &Reads) -> Option<View>;
        fn header(height: Height) -> Result<Option<Header>, StoreError>;
        fn time_of(height: Height) -> Result<Option<u64>, StoreError>;
        fn prefetch(places: &[Place]);
        fn locate(id: &TransactionId) -> Result<Option<Located>, StoreError>;
        fn rows(height: Height) -> Result<Rows, StoreError>;
        fn output_rows(outputs: &[OutputReference]) -> Result<Vec<Option<OutputRow>>, StoreError>;
        fn transactions_of(asset: &TransactionId, most: usize) -> Result<Vec<Place>, StoreError>;
        fn transactions_along(asset: &TransactionId, range: &AssetRange) -> Result<Vec<Place>, StoreError>;
        fn last_transaction_of(asset: &TransactionId) -> Result<Option<Place>, StoreError>;
        fn outputs_of(owner: &PublicKey, spent: Spent, most: usize) -> Result<Vec<OutputReference>, StoreError>;
        fn outputs_between(owner: &PublicKey, range: &OwnerRange) -> Result<Vec<OwnedOutput>, StoreError>;
        fn unspent_outputs(range: &UnspentRange) -> Result<UnspentPart, StoreError>;
        fn unspent_count(list: UnspentList, as_of: Height) -> Result<Option<usize>, StoreError>;
        fn pruned_to() -> Height;
        fn dropped_to() -> Height;
        fn unavailable_because() -> Option<String>;
        fn pager() -> Option<Arc<Pager>>;
        fn incomplete_because() -> Option<String>;
        fn snapshot_height() -> Option<Height>;
    }
}
