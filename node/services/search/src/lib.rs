//! Finds assets, metadata and outputs by their content: by words, as BigchainDB's text search does,
//! and by conditions over fields.
//!
//! The search index is separate from the commit path. It follows the stored blocks, and is rebuilt
//! from them when it is lost or damaged. Every answer contains the height up to which it is
//! complete.

use std::{ops::RangeInclusive, path::Path as FilePath, sync::Arc, time::Duration};

use cairn_api_types::SearchOff;
use cairn_ledger::{
    block::Place,
    ids::{Height, PublicKey, TransactionId},
};

use tokio::sync::watch;

use cairn_query::At;
use cairn_store::{Findings, OutputPlace, StoreError, StoreReader, UnspentList};
use cairn_telemetry::metrics::Metrics;

mod document;
mod filter;
mod index;
mod label;
mod naive;
mod newest;
mod order;
mod records;
mod select;
mod skim;
mod text;
mod walk;
mod words;

pub use filter::{
    COMPARISONS_MAX, FILTER_BYTES_MAX, Filter, FilterError, NESTING_MAX, ORDER_BYTES_MAX, Path,
};
pub use index::remove_index;
pub use label::{IdPrefix, Label};

/// What a text search covers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Collection {
    /// The data of assets. A record is found by its last revision, unless that deletes it.
    Assets,
    /// `metadata` of all transactions.
    Metadata,
}

/// The kind of rows that a selection returns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rows {
    /// Assets: `asset.…` is the asset's data, `metadata.…` the metadata of the transaction that
    /// created it. The row of a record is its last revision, and a deleted one has none.
    Assets,
    /// Only the records among those.
    Records,
    /// All revisions of records, the deletions too.
    Revisions,
    /// Outputs: `asset.…` is the data of the asset of which they hold a share, `metadata.…` the
    /// metadata of the transaction that created the output.
    Outputs,
    /// Classes, with [`Label::NewClass`]. A delivery can have several, which [`Row::output`] numbers.
    Classes,
    /// Committed transactions: `asset.…` is the data of their asset, `metadata.…` their own metadata.
    Transactions,
}

/// The order of the rows.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum SortBy {
    /// The order of the chain.
    #[default]
    Chain,
    /// By a field: numbers first, then strings by their first 256 bytes. In both directions, rows
    /// without a number or a string there come last. Of several values at one path, the first
    /// counts.
    Field(Path),
}

/// A query for rows: conditions, order and start.
#[derive(Clone, Debug, PartialEq)]
pub struct Selection {
    /// The kind of rows.
    pub rows: Rows,
    /// Only rows that match this filter.
    pub filter: Option<Filter>,
    /// Only rows whose transaction has all of these labels.
    pub labels: Vec<Label>,
    /// Only rows whose transaction is in one of these blocks.
    pub heights: RangeInclusive<Height>,
    /// Only outputs that have this key among their owners.
    pub owner: Option<PublicKey>,
    /// Only outputs of this asset.
    pub asset: Option<TransactionId>,
    /// Only outputs that were spent (`true`) or unspent (`false`) at the height `as_of`.
    pub spent: Option<bool>,
    /// The order.
    pub sort: SortBy,
    /// Reverses the order. Rows with the same value in a field stay in the order of the chain.
    pub descending: bool,
    /// Starts after this row.
    pub after: Option<PageToken>,
    /// The state at this height. The index must have reached it, unless [`Search::can_select_at`] holds.
    pub as_of: Height,
    /// Maximum number of rows.
    pub most: usize,
}

impl Selection {
    /// The first 100 rows of a kind, in the order of the chain.
    pub fn all(rows: Rows, as_of: Height) -> Self {
        Self {
            rows,
            filter: None,
            labels: Vec::new(),
            heights: Height(0)..=Height(u64::MAX),
            owner: None,
            asset: None,
            spent: None,
            sort: SortBy::Chain,
            descending: false,
            after: None,
            as_of,
            most: 100,
        }
    }

    /// Whether the row of a record is its last revision. With a label of one transaction it is its CREATE.
    fn follows_records(&self) -> bool {
        let is_of_asset =
            |it: &Label| matches!(it, Label::Kind(_) | Label::Class(_) | Label::Issuer(_));
        self.rows == Rows::Records
            || self.rows == Rows::Assets && self.labels.iter().all(is_of_asset)
    }

    /// Makes filter and order compare the strings of a field as numbers, if the data has `"format": "decimal"` there.
    pub fn compare_decimals(&mut self, class: &cairn_ledger::class::Class) {
        self.filter.iter_mut().for_each(|it| it.0.compare_decimals(class));
        if let SortBy::Field(path) = &mut self.sort {
            path.mark_if_decimal(class);
        }
    }

    /// The list of the store that has all rows, if they are the unspent outputs of an owner or an asset.
    pub fn unspent_list(&self) -> Option<UnspentList> {
        let is_unspent = self.rows == Rows::Outputs && self.spent == Some(false);
        UnspentList::new(self.owner, self.asset).filter(|_| is_unspent)
    }

    /// Whether the rows are found with the search index, and not by their owner or asset.
    pub fn needs_index(&self) -> bool {
        self.rows != Rows::Outputs || (self.owner.is_none() && self.asset.is_none())
    }
}

/// The end of a page, as opaque bytes. They have the same meaning on every validator of the chain.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PageToken(pub Vec<u8>);

impl PageToken {
    /// The end of a page of outputs in the order of the chain.
    pub fn after_output(place: OutputPlace) -> Self {
        order::Position::of_output(place).page_token()
    }

    /// The output with which such a page has ended.
    ///
    /// # Errors
    /// When it is the token of another order.
    pub fn output_place(&self) -> Result<OutputPlace, SearchError> {
        let order = order::Order { sort: &SortBy::Chain, descending: false };
        Ok(order::Position::read(self, &order)?.output_place())
    }
}

/// One row.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Row {
    /// The position of the transaction that created the asset or the output.
    pub place: Place,
    /// The id of that transaction.
    pub transaction: TransactionId,
    /// The index of the output; `None` for an asset or a transaction.
    pub output: Option<u32>,
    /// The transaction that had spent the output at the height `as_of`.
    pub spent_by: Option<TransactionId>,
    /// The bytes of the transaction, if the search has read them and kept them, so that they need
    /// not be read again.
    pub body: Option<Arc<[u8]>>,
}

/// A page of rows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Page {
    /// The rows.
    pub rows: Vec<Row>,
    /// The start of the next page, if there may be one.
    pub next: Option<PageToken>,
    /// How the page was found.
    pub explanation: Explanation,
}

/// The transactions that a text search found, the best first.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Matches {
    /// Their positions.
    pub places: Vec<Place>,
    /// Whether there are certainly no others.
    pub is_complete: bool,
}

impl Matches {
    /// The first `most` of `places`. `is_complete` says whether those are all that match.
    fn first(most: usize, mut places: Vec<Place>, is_complete: bool) -> Self {
        let is_complete = is_complete && places.len() <= most;
        places.truncate(most);
        Self { places, is_complete }
    }
}

/// How a page was found.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Serialize)]
pub struct Explanation {
    /// The index that was used: `fields`, `owners`, `assets` (the transactions of one asset), or
    /// `chain`.
    pub index: &'static str,
    /// One line for each part of the selection, with its cost.
    pub steps: Vec<String>,
    /// Number of transactions that were read.
    pub examined: u64,
}

/// Why a search failed.
#[derive(Debug, thiserror::Error)]
pub enum SearchError {
    /// The store or the index failed.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The page token does not belong to this selection.
    #[error("the cursor belongs to another query or is damaged")]
    PageToken,
    /// The selection would take too much work. The text describes a cheaper one.
    #[error("{0}")]
    TooMuch(String),
}

/// What was wrong with the search index.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IndexProblem {
    /// It could not be opened, and is built again.
    Unusable,
    /// A file of the open index does not match its checksum.
    DamagedFile,
    /// A block could not be added, which is tried again.
    IndexingFailed,
}

/// Searches for assets, metadata and outputs.
pub struct Search {
    store: Arc<dyn StoreReader>,
    /// Without an index, a search reads all blocks, unless searches are off.
    index: Option<index::Index>,
    off: Option<SearchOff>,
}

impl std::fmt::Debug for Search {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Search").finish_non_exhaustive()
    }
}

impl Search {
    /// Searches without an index, by reading all blocks. This is correct and slow.
    pub fn without_index(store: Arc<dyn StoreReader>) -> Self {
        Self { store, index: None, off: None }
    }

    /// Keeps no index, and finds only the outputs of an owner or an asset. Other searches fail with
    /// [`StoreError::Unreachable`].
    pub fn switched_off(store: Arc<dyn StoreReader>, off: SearchOff) -> Self {
        Self { store, index: None, off: Some(off) }
    }

    /// The nodes to ask instead, if searches are off.
    pub fn off(&self) -> Option<&SearchOff> {
        self.off.as_ref()
    }

    /// Opens the index in a directory, which belongs to it alone. The index continues after the
    /// last block that it has; an index that cannot be used is rebuilt. Returns immediately. Until
    /// the index is checked and complete, searches fail with [`StoreError::Unreachable`].
    ///
    /// # Errors
    /// When the thread cannot be started.
    pub fn open(
        directory: &FilePath,
        store: Arc<dyn StoreReader>,
        metrics: Arc<Metrics>,
    ) -> Result<Self, StoreError> {
        Self::open_recording(directory, store, metrics, &Findings::ignored())
    }

    /// Like [`Search::open`], and adds to `findings` what is wrong with the index.
    ///
    /// # Errors
    /// When the thread cannot be started.
    pub fn open_recording(
        directory: &FilePath,
        store: Arc<dyn StoreReader>,
        metrics: Arc<Metrics>,
        findings: &Findings<IndexProblem>,
    ) -> Result<Self, StoreError> {
        let options = index::Options::default();
        let index =
            index::Index::open(directory, Arc::clone(&store), metrics, options, findings.clone())?;
        Ok(Self { store, index: Some(index), off: None })
    }

    /// The height up to which answers are complete.
    ///
    /// # Errors
    /// [`StoreError::Unreachable`] while the index is not complete.
    pub fn height(&self) -> Result<Height, StoreError> {
        match self.index()? {
            Some(index) => Ok(index.snapshot()?.height),
            None => Ok(self.store.tip().height),
        }
    }

    /// The height that [`Search::reaches`] can soon reach: the last block that the index has read.
    /// `None` while the index is checked at the start, and if searches are off.
    pub fn read_height(&self) -> Option<Height> {
        match &self.index {
            Some(index) => index.has_read(),
            None => self.height().ok(),
        }
    }

    /// Whether [`Search::select`] answers at a stored height now. It reads a few blocks itself that the index lacks.
    /// Blocks the thread.
    pub fn can_select_at(&self, height: Height) -> bool {
        let is_near = |indexed| {
            matches!(newest::NewestBlocks::read(&*self.store, indexed, height), Ok(Some(_)))
        };
        self.stalled_because().is_none() && self.height().is_ok_and(is_near)
    }

    /// Why the index takes no blocks, while the store or the backup that has an old asset is unreachable.
    pub fn stalled_because(&self) -> Option<String> {
        self.index.as_ref()?.stalled_because()
    }

    /// Notifies of changes of [`Search::height`]. The value is 0 while the index is not complete.
    pub fn heights(&self) -> watch::Receiver<Height> {
        match &self.index {
            Some(index) => index.heights(),
            None => self.store.tips(),
        }
    }

    /// While the returned value exists, the index makes new blocks searchable sooner.
    pub fn register_waiter(&self) -> Option<impl Send + use<>> {
        self.index.as_ref().map(index::Index::wait)
    }

    /// Waits until answers are complete up to a height. Returns false if that takes longer than
    /// `timeout`.
    pub async fn reaches(&self, height: Height, timeout: Duration) -> bool {
        let mut heights = self.heights();
        if *heights.borrow() >= height {
            return true;
        }
        let _waiting = self.register_waiter();
        let reached = heights.wait_for(|complete| *complete >= height);
        matches!(tokio::time::timeout(timeout, reached).await, Ok(Ok(_)))
    }

    /// Up to `most` transactions whose asset or metadata contains the words, found and scored like
    /// MongoDB's `$text`, the best first. Blocks the thread.
    ///
    /// The order is exact if at most 1,000 transactions contain one of the words (10,000 if the
    /// search has phrases). Of more transactions, only those that the index ranks highest are
    /// scored.
    pub fn text(
        &self,
        collection: Collection,
        words: &str,
        most: usize,
    ) -> Result<At<Matches>, StoreError> {
        if let Some(index) = self.index()? {
            return index.text(collection, words, most);
        }
        let height = self.store.tip().height;
        let found = naive::text(&*self.store, height, collection, words, most.saturating_add(1))?;
        Ok(At { height, found: Matches::first(most, found, true) })
    }

    /// Finds a page of rows. Blocks the thread.
    pub fn select(&self, selection: &Selection) -> Result<At<Page>, SearchError> {
        let reads_all_blocks = self.index.is_none() && self.off.is_none();
        if !reads_all_blocks {
            let index = if selection.needs_index() { self.index()? } else { None };
            return select::page(&*self.store, index, selection);
        }
        let height = self.store.tip().height;
        let found = naive::select(&*self.store, height, selection)?;
        Ok(At { height, found })
    }

    /// Advice for a selection with a path such as `asset.data.colour`, as refusals name a field, if only
    /// `asset.colour` exists. Data may have a member `data`, so the text alone does not tell. Blocks the thread.
    pub fn advise_on_paths(&self, selection: &Selection) -> Result<Option<String>, SearchError> {
        let mut paths = Vec::new();
        selection.filter.iter().for_each(|it| it.0.add_paths(&mut paths));
        if let SortBy::Field(path) = &selection.sort {
            paths.push(path);
        }
        let first_with = |path: &Path| {
            let filter = Some(Filter(filter::Condition::Exists(path.clone())));
            let first = Selection {
                filter,
                sort: SortBy::Chain,
                after: None,
                most: 1,
                ..selection.clone()
            };
            self.select(&first).map(|it| it.found)
        };
        let Some((path, meant)) = paths.into_iter().find_map(|it| Some((it, it.without_data()?)))
        else {
            return Ok(None);
        };
        let found = first_with(path)?;
        let is_absent = found.rows.is_empty() && found.next.is_none();
        let is_misspelled = is_absent && !first_with(&meant)?.rows.is_empty();
        Ok(is_misspelled.then(|| {
            format!("nothing has {path}: a path names a field without `data`, so write {meant}")
        }))
    }

    /// The exact number of assets or transactions in all pages of a selection. Blocks the thread.
    ///
    /// # Panics
    /// For outputs: the index does not know how many a transaction has.
    pub fn count(&self, selection: &Selection) -> Result<u64, SearchError> {
        assert_ne!(selection.rows, Rows::Outputs, "outputs cannot be counted");
        let all =
            Selection { sort: SortBy::Chain, after: None, most: usize::MAX, ..selection.clone() };
        match &self.index {
            Some(index) => select::count(&*self.store, index, &all),
            None => Ok(self.select(&all)?.found.rows.len() as u64),
        }
    }

    /// From now on, reads all files of the index once in each period. If one is damaged, the index
    /// is rebuilt.
    ///
    /// # Errors
    /// When the thread cannot be started.
    pub fn scrub_every(&self, period: Duration) -> Result<(), StoreError> {
        self.index.as_ref().map_or(Ok(()), |index| index.scrub_every(period))
    }

    /// Indexes these transactions again if the store has erased them, or has got their data back. Returns true when
    /// no file of the index has their former words. Blocks the thread. After `timeout` the work goes on, and a call
    /// with the same places waits for it.
    pub fn purge(&self, places: impl IntoIterator<Item = Place>, timeout: Duration) -> bool {
        self.index.as_ref().is_none_or(|index| index.purge(places.into_iter(), timeout))
    }

    /// The number of purges since the start that had to index a transaction again.
    pub fn effective_purges(&self) -> u64 {
        self.index.as_ref().map_or(0, |index| index.effective_purges())
    }

    /// Those of these transactions that the index does not have as erased. It reads no block.
    ///
    /// # Errors
    /// While the index cannot be searched.
    pub fn filter_unerased(&self, places: Vec<Place>) -> Result<Vec<Place>, StoreError> {
        self.index.as_ref().map_or(Ok(Vec::new()), |index| index.unerased(places))
    }

    /// Ends background work.
    pub fn stop(&self) {
        if let Some(index) = &self.index {
            index.stop();
        }
    }

    fn index(&self) -> Result<Option<&index::Index>, StoreError> {
        match &self.off {
            Some(off) => Err(StoreError::Unreachable(off.to_string())),
            None => Ok(self.index.as_ref()),
        }
    }
}
