//! Reads of the store, each with the height at which it is valid.
//!
//! Answers are returned as [`At`]. All calls may read from disk: call them where blocking is
//! allowed. [`mod@as_of`] has the reads at a height that the caller chooses.
//!
//! [`streams`] turns stored blocks into events for the clients of the API.

use std::{
    cell::LazyCell,
    collections::VecDeque,
    sync::{Arc, OnceLock, atomic::Ordering::SeqCst},
    time::Duration,
};

use cairn_ledger::{
    block::{Block, Place, Tip},
    election::Electorate,
    execution::Outcome,
    genesis::Genesis,
    idempotency::IdempotencyKey,
    ids::{Height, OutputReference, PublicKey, TransactionId},
    refusal::RecordedRefusal,
    rules::{OutputState, Reads},
    transaction::{Operation, operation_of, parse_stored},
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
pub mod origin;
mod proofs;
pub mod pruned;
mod receipts;
pub mod registers;
mod registry;
pub mod streams;
mod visible;

pub use checks::Checks;
pub use visible::KnownErasures;

use cairn_history::History;
use cairn_store::{Located, StoreReader};
// Types of the store that callers of this module need.
pub use cairn_store::{
    AssetRange, OutputPlace, Spent, StoreError, UnspentList, UnspentOutput, UnspentPart,
    UnspentRange,
};

/// Maximum number of results of a search. API v2 returns longer lists in pages.
pub const ROWS_MAX: usize = 10_000;

/// Maximum number of outputs or transactions in a list without pages. So many outputs have 25 MB as
/// JSON.
pub const LIST_MAX: usize = 250_000;

/// An answer with transactions ends after the one with which it reaches this many bytes.
pub const ROWS_BYTES_MAX: usize = 64 * 1024 * 1024;

/// Number of recently read blocks in the cache: clients often read several transactions of one
/// block.
const BLOCKS_KEPT: usize = 4;

/// How often a read is repeated because a block was stored meanwhile.
const READS_MAX: usize = 3;

/// An answer and the height at which it is valid.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct At<T> {
    /// The height. If blocks were stored during every attempt, the answer may include rows of a
    /// later block.
    pub height: Height,
    /// The answer.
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

/// Reads the store.
pub struct Query {
    /// It serves no erased data.
    store: Arc<dyn StoreReader>,
    visible: Arc<visible::VisibleStore>,
    genesis: Arc<Genesis>,
    /// Who votes, as of the last change of the validators.
    history: RwLock<Arc<History>>,
    recent: Mutex<VecDeque<Arc<Block>>>,
    /// The last time of a block that was read. The rows of a page are often of one block.
    last_time: Mutex<Option<(Height, u64)>>,
    /// The last result of [`Query::activity`].
    activity: Mutex<Vec<activity::BlockActivity>>,
    proofs: Mutex<proofs::ProofCache>,
    erased: erased::ErasedReads,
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
        let visible = Arc::new(visible::VisibleStore { store, erasures: OnceLock::new() });
        Self {
            store: Arc::clone(&visible) as _,
            visible,
            genesis,
            history,
            recent: Mutex::default(),
            last_time: Mutex::default(),
            activity: Mutex::default(),
            proofs: Mutex::default(),
            erased: erased::ErasedReads::default(),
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

    /// Who votes, and who voted before.
    pub fn history(&self) -> Arc<History> {
        Arc::clone(&self.history.read())
    }

    /// The voters in elections, and the protocol.
    pub fn electorate(&self) -> Arc<Electorate> {
        Arc::new(self.history().tip().electorate())
    }

    /// The genesis record.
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
        matches!(error, StoreError::Damaged { .. })
            || matches!(error, StoreError::Unreachable(_)) && self.incomplete_because().is_some()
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
        self.at(|| match self.store.locate(id)? {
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
        self.at(|| self.entry(key.row(), self.height()))
    }

    /// A committed transaction, byte for byte as its client sent it.
    pub fn transaction(&self, id: &TransactionId) -> Result<At<Option<Arc<[u8]>>>, StoreError> {
        self.at(|| match self.store.locate(id)? {
            Some(Located::Committed(place)) => {
                self.body_of(place).or_else(|error| self.open_election(id, place, error)).map(Some)
            }
            Some(Located::Refused(_)) | None => Ok(None),
        })
    }

    /// Committed transactions of an asset in chain order; optionally only those of one operation, or
    /// only the newest. As in BigchainDB, the id of a transaction that created no asset returns that
    /// transaction. A VOTE on an asset that is no election counts as a TRANSFER. The list is complete
    /// unless it exceeds [`LIST_MAX`] or reaches [`ROWS_BYTES_MAX`].
    pub fn transactions_of(
        &self,
        asset: &TransactionId,
        operation: Option<Operation>,
        last: bool,
    ) -> Result<At<Vec<Arc<[u8]>>>, StoreError> {
        self.at(|| {
            let Some(operation) = operation else {
                // The transaction with this id belongs to the answer even if it created no asset.
                let mut places = self.places_of_asset(asset, last)?;
                if places.is_empty()
                    && let Some(Located::Committed(place)) = self.store.locate(asset)?
                {
                    places.push(place);
                }
                return self.bodies_of(places);
            };
            let is_election = LazyCell::new(|| self.is_election(asset));
            let is_wanted = |bytes: &Arc<[u8]>| match operation_of(bytes) {
                Some(Operation::Vote) if operation == Operation::Transfer => !*is_election,
                found => found == Some(operation),
            };
            if last && let Some(place) = self.store.last_transaction_of(asset)? {
                let newest = self.body_of(place)?;
                if is_wanted(&newest) {
                    return Ok(vec![newest]);
                }
            }
            // Arrivals and refunds are CREATEs too.
            if self.is_reissuable(*asset)? || self.is_linked()? {
                return self.issues_or_transfers(asset, is_wanted, last);
            }
            let mut places = self.places_by_operation(asset, operation)?;
            if last {
                places.reverse();
            }
            let bodies = places.into_iter().map(|place| self.body_of(place));
            let mut wanted = bodies.filter(|body| body.as_ref().map_or(true, is_wanted));
            if last {
                return Ok(wanted.next().transpose()?.into_iter().collect());
            }
            up_to(ROWS_BYTES_MAX, wanted)
        })
    }

    /// False if the asset's first transaction cannot be read, so that no change of an owner is missed.
    fn is_election(&self, asset: &TransactionId) -> bool {
        let first = self.transaction(asset).ok().and_then(|it| it.found);
        matches!(
            first.and_then(|bytes| operation_of(&bytes)),
            Some(Operation::ValidatorElection | Operation::ChainMigrationElection)
        )
    }

    /// The wanted transactions of an asset whose CREATEs may be anywhere among its transfers. If the asset has
    /// too many to search them, the list is not filtered, so that it exceeds a limit and shows that it is cut.
    fn issues_or_transfers(
        &self,
        asset: &TransactionId,
        is_wanted: impl Fn(&Arc<[u8]>) -> bool,
        last: bool,
    ) -> Result<Transactions, StoreError> {
        let all = AssetRange {
            to: self.height(),
            newest_first: last,
            after: None,
            most: self.list_max + 1,
        };
        let places = self.store.transactions_along(asset, &all)?;
        let bodies = places.iter().map(|place| self.body_of(*place));
        let mut wanted = bodies.filter(|body| body.as_ref().map_or(true, &is_wanted));
        if last && let Some(newest) = wanted.next() {
            return Ok(vec![newest?]);
        }
        if places.len() > self.list_max {
            self.bodies_of(places.iter().copied())
        } else {
            up_to(ROWS_BYTES_MAX, wanted)
        }
    }

    /// Places of an asset's transactions with the given operation.
    fn places_by_operation(
        &self,
        asset: &TransactionId,
        operation: Operation,
    ) -> Result<Vec<Place>, StoreError> {
        if !operation.makes_asset() {
            // One of them is the CREATE.
            return self.store.transactions_of(asset, self.list_max + 2);
        }
        // The transaction that creates an asset has the asset's id.
        Ok(match self.store.locate(asset)? {
            Some(Located::Committed(place)) => vec![place],
            Some(Located::Refused(_)) | None => Vec::new(),
        })
    }

    fn bodies_of(
        &self,
        places: impl IntoIterator<Item = Place>,
    ) -> Result<Transactions, StoreError> {
        up_to(ROWS_BYTES_MAX, places.into_iter().map(|place| self.body_of(place)))
    }

    /// Places of an asset's transactions, the CREATE first; only the newest if `last`.
    fn places_of_asset(&self, asset: &TransactionId, last: bool) -> Result<Vec<Place>, StoreError> {
        if last {
            return Ok(self.store.last_transaction_of(asset)?.into_iter().collect());
        }
        self.store.transactions_of(asset, self.list_max + 1)
    }

    /// Outputs with `owner` among their public keys, in chain order: all, or one more than
    /// [`LIST_MAX`]. A locked output is left out, because its keys are those of the receiver on another ledger.
    pub fn outputs_of(
        &self,
        owner: &PublicKey,
        spent: Spent,
    ) -> Result<At<Vec<OutputReference>>, StoreError> {
        self.at(|| {
            let outputs = self.store.outputs_of(owner, spent, self.list_max + 1)?;
            // A list that is cut must stay too long.
            if matches!(spent, Spent::No) || outputs.len() > self.list_max || !self.is_linked()? {
                return Ok(outputs);
            }
            self.without_locked(outputs)
        })
    }

    fn without_locked(
        &self,
        outputs: Vec<OutputReference>,
    ) -> Result<Vec<OutputReference>, StoreError> {
        let reads = Reads { transactions: Vec::new(), outputs };
        let view = self.store.view(&reads)?;
        let mut kept = Vec::new();
        for output in reads.outputs {
            // Only locks and retirements spend their own outputs, so few transactions are read.
            let is_withdrawn =
                view.outputs.get(&output) == Some(&OutputState::Spent(output.transaction));
            if is_withdrawn
                && let Some(Located::Committed(place)) = self.store.locate(&output.transaction)?
            {
                let parsed =
                    parse_stored(self.body_of(place)?).map_err(|why| unreadable(place, why))?;
                if parsed.locked() == Some(output) {
                    continue;
                }
            }
            kept.push(output);
        }
        Ok(kept)
    }

    /// Blocks from a height on with their certificates, as records of an exported stream. They have at least
    /// `bytes`, unless the chain ends before.
    pub fn export_blocks(
        &self,
        from: Height,
        validators: usize,
        bytes: usize,
    ) -> Result<At<Vec<u8>>, StoreError> {
        let height = self.height();
        let mut records = Vec::new();
        let mut next = from;
        while next <= height && records.len() < bytes {
            let Some(block) = self.store.block_to_index(next)? else { break };
            let (chain, certificate) = block.encode_apart(validators);
            for record in [chain, certificate] {
                let length = u32::try_from(record.len()).expect("a block is one frame");
                records.extend_from_slice(&length.to_be_bytes());
                records.extend_from_slice(&record);
            }
            next = next.next();
        }
        Ok(At { height, found: records })
    }

    /// The committed transactions of a block, in order.
    pub fn block(&self, height: Height) -> Result<At<Option<Transactions>>, StoreError> {
        self.at(|| {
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
        self.at(|| match self.store.locate(id)? {
            Some(Located::Committed(place)) => Ok(Some(place.height)),
            Some(Located::Refused(_)) | None => Ok(None),
        })
    }

    /// Repeats a read if a block was stored during it, up to [`READS_MAX`] times.
    fn at<T>(&self, read: impl Fn() -> Result<T, StoreError>) -> Result<At<T>, StoreError> {
        let mut height = self.height();
        for look in 1.. {
            let found = read()?;
            let after = self.height();
            if after == height || look == READS_MAX {
                return Ok(At { height, found });
            }
            height = after;
        }
        unreachable!("the last look returns")
    }

    /// The transaction at a place that an index returned: as its client sent it, or in its erased form.
    ///
    /// # Errors
    /// When the store cannot be read, or has no transaction at that place: the index is damaged
    /// then.
    pub fn body_of(&self, place: Place) -> Result<Arc<[u8]>, StoreError> {
        self.store.transaction(place)?.ok_or_else(|| missing_at(place))
    }

    /// Height, id and time of the last stored block.
    pub fn tip(&self) -> Tip {
        self.store.tip()
    }

    /// The block at a height that an index returned.
    pub fn stored_block(&self, height: Height) -> Result<Arc<Block>, StoreError> {
        self.read_block(height)?.ok_or_else(|| missing_at(Place { height, index: 0 }))
    }

    fn read_block(&self, height: Height) -> Result<Option<Arc<Block>>, StoreError> {
        let kept = self.recent.lock().iter().find(|b| b.header.height == height).cloned();
        if kept.is_some() && height > self.pruned_to() {
            return Ok(kept);
        }
        let generation = self.erased.generation.load(SeqCst);
        let (read, mut recent) = (self.store.block(height)?, self.recent.lock());
        if let Some(block) =
            read.as_ref().filter(|_| self.erased.generation.load(SeqCst) == generation)
        {
            recent.truncate(BLOCKS_KEPT - 1);
            recent.push_front(Arc::clone(block));
        }
        Ok(read)
    }
}

/// The first transactions, up to the one that reaches the limit in bytes.
fn up_to(
    most: usize,
    bodies: impl Iterator<Item = Result<Arc<[u8]>, StoreError>>,
) -> Result<Transactions, StoreError> {
    let mut taken = Vec::new();
    let mut bytes = 0;
    for body in bodies {
        let body = body?;
        bytes += body.len();
        taken.push(body);
        if bytes >= most {
            break;
        }
    }
    Ok(taken)
}

/// The error for stored data that cannot be parsed.
pub fn unreadable(place: Place, what: impl std::fmt::Display) -> StoreError {
    StoreError::Corrupt {
        path: "the blocks".to_owned(),
        at: place.height.0,
        what: format!("transaction {} of block {}: {what}", place.index, place.height),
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn answers_are_limited_in_bytes() {
        let four = |_| Ok(Arc::from(&b"four"[..]));
        for (most, taken) in [(0, 1), (3, 1), (4, 1), (5, 2), (8, 2), (9, 3), (100, 3)] {
            assert_eq!(up_to(most, (0..3).map(four)).unwrap().len(), taken, "{most}");
        }
    }
}
