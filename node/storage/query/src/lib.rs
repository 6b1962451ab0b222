//! Reads of the store, each with the height at which it is valid.
//!
//! Answers are returned as [`At`]. All calls may read from disk: call them where blocking is
//! allowed.
//!
//! This file reads single transactions and blocks, and each module adds reads to [`Query`]. `as_of` has those at a
//! height that the caller chooses, and `lists` the lists without pages. All read through `visible`, which hides erased
//! data.
//!
//! [`streams`] turns stored blocks into events for the clients of the API.

use std::{
    collections::VecDeque,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::SeqCst},
    },
    time::Duration,
};

use cairn_ledger::{
    block::{Block, Place, Tip},
    election::Electorate,
    execution::Outcome,
    genesis::Genesis,
    idempotency::IdempotencyKey,
    ids::{Height, TransactionId},
    refusal::RecordedRefusal,
};
use parking_lot::{Mutex, RwLock};
use tokio::sync::watch;

pub mod activity;
mod as_of;
pub mod carried;
mod checks;
mod digests;
mod erased;
mod feed;
mod lists;
mod lots;
pub mod origin;
mod outline;
mod proofs;
pub mod pruned;
mod receipts;
mod refunds;
pub mod registers;
mod registry;
pub mod streams;
mod visible;

pub use checks::Checks;
pub use lots::{Ending, Retirement};
pub use outline::Outline;
pub use visible::KnownErasures;

use cairn_history::History;
use cairn_store::{Located, StoreReader, paged};
// Types of the store that callers of this module need.
pub use cairn_store::{
    AssetRange, OutputPlace, Spent, StoreError, UnspentList, UnspentOutput, UnspentPart,
    UnspentRange,
    paged::{REHEARSED_MAX, ReadScope},
};

/// Maximum number of results of a search. API v2 returns longer lists in pages.
pub const ROWS_MAX: usize = 10_000;

/// Maximum number of outputs or transactions in a list without pages. That many outputs take 25 MB as
/// JSON.
pub const LIST_MAX: usize = 250_000;

/// An answer ends after the transaction with which it reaches this many bytes.
pub const ROWS_BYTES_MAX: usize = 64 * 1024 * 1024;

/// Number of recently read blocks in the cache: clients often read several transactions of one
/// block.
const CACHED_BLOCKS_MAX: usize = 4;

/// Maximum number of attempts at a read, if a block is stored during each.
const READ_ATTEMPTS_MAX: usize = 3;

/// An answer and the height at which it is valid.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct At<T> {
    /// The last block that the answer reflects. If blocks were stored during every attempt, the answer may include
    /// rows of a later block.
    pub height: Height,
    /// The result of the read.
    pub found: T,
}

/// The decision on a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Decision {
    /// It is committed at this place.
    Committed(Place),
    /// It was refused at this place, with the reason.
    Refused(Place, RecordedRefusal),
}

/// The result of [`Query::last_change`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LastChange {
    /// The height of the last stored block.
    pub height: Height,
    /// The height of the last block that changed the federation. It is 0 while the last stored block is repaired.
    pub changed: Height,
}

/// Transactions, byte for byte as their clients sent them.
pub type Transactions = Vec<Arc<[u8]>>;

/// Answers the reads of clients from the store, with caches for recent blocks.
pub struct Query {
    /// `visible` as a trait object. It serves no erased data.
    store: Arc<dyn StoreReader>,
    visible: Arc<visible::VisibleStore>,
    genesis: Arc<Genesis>,
    /// The validators of each height, up to their last change.
    history: RwLock<Arc<History>>,
    /// The blocks that were read last, the latest read first.
    recent_blocks: Mutex<VecDeque<Arc<Block>>>,
    /// The last time of a block that was read. The rows of a page are often of one block.
    last_time: Mutex<Option<as_of::BlockTime>>,
    /// The last result of [`Query::activity`].
    activity: Mutex<Vec<activity::BlockActivity>>,
    proofs: Mutex<proofs::ProofCache>,
    outlines: Mutex<outline::OutlineCache>,
    retirements: Mutex<lots::RetirementCache>,
    authorities: Mutex<erased::AuthorityCache>,
    /// Counts the changes of stored blocks, so that a block that was read before a change is not cached after it.
    generation: AtomicU64,
    list_max: usize,
}

impl std::fmt::Debug for Query {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Query(chain {})", self.genesis.chain())
    }
}

impl Query {
    /// Creates a reader of `store`, which holds the chain of `genesis`.
    pub fn new(store: Arc<dyn StoreReader>, genesis: Arc<Genesis>) -> Self {
        let history = RwLock::new(Arc::new(History::founded(&genesis)));
        let visible = Arc::new(visible::VisibleStore::new(store));
        Self {
            store: Arc::clone(&visible) as _,
            visible,
            genesis,
            history,
            recent_blocks: Mutex::default(),
            last_time: Mutex::default(),
            activity: Mutex::default(),
            proofs: Mutex::default(),
            outlines: Mutex::default(),
            retirements: Mutex::default(),
            authorities: Mutex::default(),
            generation: AtomicU64::new(0),
            list_max: LIST_MAX,
        }
    }

    /// Replaces [`LIST_MAX`], so that a test reaches it with few rows.
    #[must_use]
    pub fn with_list_max(self, list_max: usize) -> Self {
        Self { list_max, ..self }
    }

    /// The maximum length of a list without pages.
    pub fn list_max(&self) -> usize {
        self.list_max
    }

    /// Replaces the history of the validators, after it has changed.
    pub fn set_history(&self, history: Arc<History>) {
        *self.history.write() = history;
    }

    /// The current validators, and those of earlier heights.
    pub fn history(&self) -> Arc<History> {
        Arc::clone(&self.history.read())
    }

    /// The voters in elections, and the protocol.
    pub fn electorate(&self) -> Arc<Electorate> {
        Arc::new(self.history().tip().electorate())
    }

    /// The record with which the chain was founded.
    pub fn genesis(&self) -> &Genesis {
        &self.genesis
    }

    /// Height of the last stored block.
    pub fn height(&self) -> Height {
        self.store.tip().height
    }

    /// The last change of the federation, as the last stored block names it.
    pub fn last_change(&self) -> LastChange {
        let height = self.height();
        let header = self.store.header(height).ok().flatten();
        let changed = header.and_then(|header| header.last_change());
        LastChange { height, changed: changed.unwrap_or(Height(0)) }
    }

    /// What the store still lacks of the history before its snapshot, if anything.
    pub fn incomplete_because(&self) -> Option<String> {
        self.store.incomplete_because()
    }

    /// Whether a block could not be read because it has yet to come from a peer.
    pub fn is_being_fetched(&self, error: &StoreError) -> bool {
        match error {
            StoreError::Damaged { .. } => true,
            StoreError::Unreachable(_) => self.incomplete_because().is_some(),
            _ => false,
        }
    }

    /// Height of the last stored block, as a channel that changes with each block.
    pub fn heights(&self) -> watch::Receiver<Height> {
        self.store.tips()
    }

    /// Waits for at most `timeout` until the block at `height` is stored. Returns whether it is.
    pub async fn reaches(&self, height: Height, timeout: Duration) -> bool {
        let mut heights = self.heights();
        let reached = heights.wait_for(|stored| *stored >= height);
        matches!(tokio::time::timeout(timeout, reached).await, Ok(Ok(_)))
    }

    /// The decision on a transaction, if there is one.
    pub fn decision(&self, id: &TransactionId) -> Result<At<Option<Decision>>, StoreError> {
        self.read_at_tip(|| match self.store.locate(id)? {
            None => Ok(None),
            Some(Located::Committed(place)) => Ok(Some(Decision::Committed(place))),
            Some(Located::Refused(place)) => {
                let block = self.stored_block(place.height)?;
                match block.outcomes.get(place.index as usize) {
                    Some(Outcome::Refused(why)) => Ok(Some(Decision::Refused(place, why.clone()))),
                    Some(Outcome::Committed) | None => Err(missing_at(place)),
                }
            }
        })
    }

    /// The committed transaction that has an idempotency key.
    pub fn transaction_with_key(
        &self,
        key: &IdempotencyKey,
    ) -> Result<At<Option<TransactionId>>, StoreError> {
        self.read_at_tip(|| self.entry(key.row(), self.height()))
    }

    /// A committed transaction, byte for byte as its client sent it.
    pub fn transaction(&self, id: &TransactionId) -> Result<At<Option<Arc<[u8]>>>, StoreError> {
        self.read_at_tip(|| match self.store.locate(id)? {
            Some(Located::Committed(place)) => match self.body_of(place) {
                Ok(body) => Ok(Some(body)),
                Err(error) => self.open_election_or(error, id, place).map(Some),
            },
            Some(Located::Refused(_)) | None => Ok(None),
        })
    }

    /// The committed transactions of a block, in order.
    pub fn block(&self, height: Height) -> Result<At<Option<Transactions>>, StoreError> {
        self.read_at_tip(|| {
            let Some(block) = self.read_block(height)? else { return Ok(None) };
            let entries = block.body.iter().zip(&block.outcomes);
            let committed = entries.filter(|(_, outcome)| matches!(outcome, Outcome::Committed));
            Ok(Some(committed.map(|(bytes, _)| Arc::clone(bytes)).collect()))
        })
    }

    /// A block as it was decided, with refused transactions and certificate. It is not cached.
    pub fn uncached_block(&self, height: Height) -> Result<Option<Arc<Block>>, StoreError> {
        self.store.block(height)
    }

    /// Height of the block that commits a transaction.
    pub fn block_of(&self, id: &TransactionId) -> Result<At<Option<Height>>, StoreError> {
        self.read_at_tip(|| match self.store.locate(id)? {
            Some(Located::Committed(place)) => Ok(Some(place.height)),
            Some(Located::Refused(_)) | None => Ok(None),
        })
    }

    /// The transaction at a place that an index returned: as its client sent it, or in its erased form.
    ///
    /// # Errors
    /// When the store cannot be read, or has no transaction at that place: the index is damaged
    /// then.
    pub fn body_of(&self, place: Place) -> Result<Arc<[u8]>, StoreError> {
        self.store.transaction(place)?.ok_or_else(|| missing_at(place))
    }

    /// Lets the reads for the rows of a page share their calls to TiKV: see [`paged::rehearse`]. `read` must have no
    /// effect. The caller keeps the scope until it has read the rows.
    pub fn rehearse<T, R>(
        &self,
        items: impl IntoIterator<Item = T>,
        read: impl FnMut(&T) -> R,
    ) -> ReadScope {
        paged::rehearse(&*self.store, items, read)
    }

    /// Like [`Self::rehearse`], for a page that ends at `bytes_max`. `read` returns the bytes of a row.
    pub fn rehearse_up_to<T>(
        &self,
        bytes_max: usize,
        items: impl IntoIterator<Item = T>,
        mut read: impl FnMut(&T) -> Result<usize, StoreError>,
    ) -> ReadScope {
        let mut bytes = 0;
        self.rehearse(items, |item| {
            if bytes <= bytes_max {
                bytes += read(item).unwrap_or(0);
            }
        })
    }

    /// [`Self::body_of`] for each place. The transactions that follow come from TiKV together.
    pub fn bodies_of(
        &self,
        places: &[Place],
    ) -> impl Iterator<Item = Result<Arc<[u8]>, StoreError>> {
        places.chunks(REHEARSED_MAX).flat_map(move |places| {
            let scope = self.rehearse(places, |place| self.body_of(**place));
            places.iter().map(move |place| {
                let _scope = &scope;
                self.body_of(*place)
            })
        })
    }

    /// Height, id and time of the last stored block.
    pub fn tip(&self) -> Tip {
        self.store.tip()
    }

    /// The block at a height that an index returned.
    pub fn stored_block(&self, height: Height) -> Result<Arc<Block>, StoreError> {
        self.read_block(height)?.ok_or_else(|| missing_at(Place { height, index: 0 }))
    }

    /// Empties the caches after stored blocks have changed.
    pub fn forget_blocks(&self) {
        let mut recent_blocks = self.recent_blocks.lock();
        self.generation.fetch_add(1, SeqCst);
        recent_blocks.clear();
        *self.proofs.lock() = proofs::ProofCache::default();
        self.outlines.lock().clear();
        self.retirements.lock().clear();
    }

    /// Reads a block through the cache.
    fn read_block(&self, height: Height) -> Result<Option<Arc<Block>>, StoreError> {
        let cached =
            self.recent_blocks.lock().iter().find(|block| block.header.height == height).cloned();
        // A pruned block may still be in the cache.
        if cached.is_some() && height > self.pruned_to() {
            return Ok(cached);
        }
        let generation = self.generation.load(SeqCst);
        let Some(block) = self.store.block(height)? else { return Ok(None) };
        let mut recent_blocks = self.recent_blocks.lock();
        if self.generation.load(SeqCst) == generation {
            recent_blocks.truncate(CACHED_BLOCKS_MAX - 1);
            recent_blocks.push_front(Arc::clone(&block));
        }
        Ok(Some(block))
    }

    /// Runs a read and returns its height. Repeats it if a block was stored meanwhile, for at most
    /// [`READ_ATTEMPTS_MAX`] attempts.
    fn read_at_tip<T>(
        &self,
        read: impl Fn() -> Result<T, StoreError>,
    ) -> Result<At<T>, StoreError> {
        let mut height = self.height();
        let mut attempts = 1;
        loop {
            let found = read()?;
            let height_after = self.height();
            if height_after == height || attempts == READ_ATTEMPTS_MAX {
                return Ok(At { height, found });
            }
            height = height_after;
            attempts += 1;
        }
    }
}

/// The error for stored data that cannot be parsed.
pub fn unreadable(place: Place, why: impl std::fmt::Display) -> StoreError {
    StoreError::Corrupt {
        path: "the blocks".to_owned(),
        at: place.height.0,
        what: format!("transaction {} of block {}: {why}", place.index, place.height),
    }
}

/// The error for an index entry whose place does not exist: the store is damaged.
fn missing_at(place: Place) -> StoreError {
    StoreError::Corrupt {
        path: "the index of transactions".to_owned(),
        at: place.height.0,
        what: format!("it names transaction {} of block {}", place.index, place.height),
    }
}
