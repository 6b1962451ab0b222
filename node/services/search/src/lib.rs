//! Finds assets, metadata and outputs by their content: by words, as BigchainDB's text search does,
//! and by conditions over fields.
//!
//! The search index is separate from the commit path. It follows the stored blocks, and is rebuilt
//! from them when it is lost or damaged. Every answer contains the height up to which it is
//! complete.
//!
//! Read in this order:
//!
//! * `selection`: a query for rows. `filter` and `label` are its conditions, and `order` has its page tokens.
//! * `transaction`: the searchable parts of a transaction; `records`: the revisions of records.
//! * `text`: the rules of text search; `words`: splitting and stemming; `ranking`: the order of its results.
//! * `naive`: answers by reading all blocks, and so defines the results.
//! * `select`: gives the same pages faster. It checks the candidates that `index` proposes, and those in the `newest`
//!   blocks.

use std::{path::Path as FilePath, sync::Arc, time::Duration};

use cairn_api_types::{SearchOff, Unseen};
use cairn_ledger::{block::Place, ids::Height};
use cairn_query::At;
use cairn_store::{Findings, StoreError, StoreReader, paged::ResumePoint};
use cairn_telemetry::metrics::Metrics;
use tokio::sync::watch;

mod filter;
mod index;
mod label;
mod naive;
mod newest;
mod order;
mod ranking;
mod records;
mod select;
mod selection;
mod skim;
mod text;
mod transaction;
mod words;

pub use filter::{
    COMPARISONS_MAX, ClassSchemas, Contradiction, FILTER_BYTES_MAX, Filter, FilterError,
    NESTING_MAX, ORDER_BYTES_MAX, Path, begins_like, sorts_as_date,
};
use filter::{Condition, UnseenFilters};
pub use index::remove_index;
use index::{Index, Options};
pub use label::{IdPrefix, Label};
use newest::NewestBlocks;
pub use selection::{Explanation, Page, PageToken, Row, Rows, Selection, SortBy};
pub use text::Words;

/// What a text search covers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Collection {
    /// The data of assets. A record is found by its last revision, unless that deletes it.
    Assets,
    /// `metadata` of all transactions.
    Metadata,
}

/// The transactions that a text search found, the best first.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Matches {
    /// Their positions in the chain.
    pub places: Vec<Place>,
    /// Whether there are certainly no others.
    pub is_complete: bool,
}

impl Matches {
    /// The first `most` of `places`. `is_complete` says whether `places` has all transactions that match.
    fn first(most: usize, mut places: Vec<Place>, is_complete: bool) -> Self {
        let is_complete = is_complete && places.len() <= most;
        places.truncate(most);
        Self { places, is_complete }
    }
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
    index: Option<Index>,
    /// Set if searches are off: see [`Search::switched_off`]. There is no index then.
    off: Option<SearchOff>,
}

impl std::fmt::Debug for Search {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Search").finish_non_exhaustive()
    }
}

impl Search {
    /// Searches without an index, by reading all blocks. This is correct and slow, and serves tests.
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
    /// the index is open and complete, searches fail with [`StoreError::Unreachable`].
    ///
    /// # Errors
    /// When the thread cannot be started.
    pub fn open(
        directory: &FilePath,
        store: Arc<dyn StoreReader>,
        metrics: Arc<Metrics>,
    ) -> Result<Self, StoreError> {
        Self::open_with(directory, store, metrics, Options::default(), Findings::ignored())
    }

    /// Like [`Search::open`], but checks all files first, and adds to `findings` what is wrong with them.
    ///
    /// # Errors
    /// When the thread cannot be started.
    pub fn open_recording(
        directory: &FilePath,
        store: Arc<dyn StoreReader>,
        metrics: Arc<Metrics>,
        findings: &Findings<IndexProblem>,
    ) -> Result<Self, StoreError> {
        Self::open_with(directory, store, metrics, Options::examining(), findings.clone())
    }

    fn open_with(
        directory: &FilePath,
        store: Arc<dyn StoreReader>,
        metrics: Arc<Metrics>,
        options: Options,
        findings: Findings<IndexProblem>,
    ) -> Result<Self, StoreError> {
        let index = Index::open(directory, Arc::clone(&store), metrics, options, findings)?;
        Ok(Self { store, index: Some(index), off: None })
    }

    /// The height up to which answers are complete.
    ///
    /// # Errors
    /// [`StoreError::Unreachable`] while the index is not complete, and if searches are off.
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
            Some(index) => index.read_height(),
            None => self.height().ok(),
        }
    }

    /// Whether [`Search::select`] answers at a stored height now. The index need not have reached that height, because
    /// `select` reads the missing blocks itself if they are few. Blocks the thread.
    pub fn can_select_at(&self, height: Height) -> bool {
        // A stalled index waits for an unreachable store or backup, which a search of its next blocks may need too.
        if self.stalled_because().is_some() {
            return false;
        }
        let Ok(indexed) = self.height() else { return false };
        matches!(NewestBlocks::read(&*self.store, indexed, height), Ok(Some(_)))
    }

    /// Why the index takes no blocks, if the store or its backup is unreachable; otherwise `None`. The index needs the
    /// CREATE of each asset that a block transfers, and a store that has dropped old blocks reads that from a backup.
    pub fn stalled_because(&self) -> Option<String> {
        self.index.as_ref()?.stalled_because()
    }

    /// Notifies of changes of [`Search::height`]. The value is 0 while the index is not complete. If searches are off,
    /// it is the store's tip, at which the outputs of an owner or an asset are found.
    pub fn heights(&self) -> watch::Receiver<Height> {
        match &self.index {
            Some(index) => index.heights(),
            None => self.store.tips(),
        }
    }

    /// While the returned value exists, the index makes new blocks searchable sooner. `None` without an index.
    pub fn register_waiter(&self) -> Option<impl Send + use<>> {
        self.index.as_ref().map(Index::register_waiter)
    }

    /// Waits until answers are complete up to a height. Returns false if that takes longer than
    /// `timeout`.
    pub async fn reaches(&self, height: Height, timeout: Duration) -> bool {
        let mut heights = self.heights();
        if *heights.borrow() >= height {
            return true;
        }
        let _waiter = self.register_waiter();
        let reached = heights.wait_for(|complete| *complete >= height);
        matches!(tokio::time::timeout(timeout, reached).await, Ok(Ok(_)))
    }

    /// Up to `most` transactions whose asset or metadata contains the words, found and scored like
    /// MongoDB's `$text`, the best first. Blocks the thread.
    ///
    /// The order is exact if at most 1,000 transactions contain one of the words (10,000 if the
    /// search has phrases). Of more transactions, only those that the index ranks highest are
    /// scored.
    pub fn text<'t>(
        &self,
        collection: Collection,
        words: impl Into<Words<'t>>,
        most: usize,
    ) -> Result<At<Matches>, StoreError> {
        let words = words.into();
        if let Some(index) = self.index()? {
            return index.search_text(collection, words, most);
        }
        let height = self.store.tip().height;
        let places =
            naive::search_text(&*self.store, height, collection, words, most.saturating_add(1))?;
        // All blocks were read, and one further match shows whether `most` cuts the list.
        let is_complete = true;
        Ok(At { height, found: Matches::first(most, places, is_complete) })
    }

    /// Finds a page of rows. Blocks the thread.
    pub fn select(&self, selection: &Selection) -> Result<At<Page>, SearchError> {
        let reads_all_blocks = self.index.is_none() && self.off.is_none();
        if !reads_all_blocks {
            let index = if selection.needs_index() { self.index()? } else { None };
            return select::find_page(&*self.store, index, selection);
        }
        let height = self.store.tip().height;
        let page = naive::find_page(&*self.store, height, selection)?;
        Ok(At { height, found: page })
    }

    /// Whether the filter of a selection cannot judge some rows, because a field that it needs is erased, sealed or malformed.
    /// `page` is the result of [`Search::select`], or `None` after [`Search::count`]. For the outputs of an owner or an
    /// asset, it covers only that page. Blocks the thread.
    pub fn unseen(
        &self,
        selection: &Selection,
        page: Option<&Page>,
    ) -> Result<Unseen, SearchError> {
        let read = page.map(|page| page.unseen).unwrap_or_default();
        let filters = selection.filter.as_ref().and_then(UnseenFilters::of);
        let Some(filters) = filters.filter(|_| selection.needs_index()) else { return Ok(read) };
        if let Some(index) = self.index()?
            && !index.has_any(&*index.snapshot()?, &filters.markers)?
        {
            return Ok(read);
        }
        let finds_any = |filter: Filter| match self.find_first_row(filter, selection) {
            Ok(page) => Ok(!page.rows.is_empty()),
            // So many rows have hidden values that one of them is taken to be unseen.
            Err(SearchError::TooMuch(_)) => Ok(true),
            Err(error) => Err(error),
        };
        Ok(Unseen::new(
            read.erased || finds_any(filters.erased)?,
            read.sealed || finds_any(filters.sealed)?,
            read.malformed || finds_any(filters.malformed)?,
        )
        .with_stand_ins(read.stand_ins || filters.stand_ins.map_or(Ok(false), finds_any)?))
    }

    /// Whether a row of the selected class has what its schemas seem to exclude. They do not check `{"a.b": 1}` by what
    /// they say about `{"a": {"b": 1}}`, and a filter finds both. Blocks the thread.
    pub fn refutes(
        &self,
        contradiction: &Contradiction,
        selection: &Selection,
    ) -> Result<bool, SearchError> {
        let Some(condition) = contradiction.refutation.as_deref().cloned() else {
            return Ok(false);
        };
        let is_class = |label: &&Label| matches!(label, Label::Class(_) | Label::AnyClass(_));
        let labels = selection.labels.iter().filter(is_class);
        let whole_class = Selection {
            labels: labels.cloned().collect(),
            owner: selection.owner,
            asset: selection.asset,
            ..Selection::all(selection.rows, selection.as_of)
        };
        match self.find_first_row(Filter { condition }, &whole_class) {
            Ok(page) => Ok(!page.rows.is_empty()),
            Err(SearchError::TooMuch(_)) => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// Advice for a selection with a path such as `asset.data.colour`, if only `asset.colour` exists. Users copy the
    /// longer form from refusals. Data may have a member `data`, so only a search can show the mistake. Blocks the
    /// thread.
    pub fn advise_on_paths(&self, selection: &Selection) -> Result<Option<String>, SearchError> {
        let mut paths = selection.filter.as_ref().map(Filter::paths).unwrap_or_default();
        if let SortBy::Field(path) = &selection.sort {
            paths.push(path);
        }
        // Only the first path with `data` is examined, because each costs two searches.
        for path in paths {
            let Some(shorter) = path.without_data() else { continue };
            let page = self.find_first_row_with(path, selection)?;
            // An empty page with a token has ended early, so a later row may still have the path.
            let is_absent = page.rows.is_empty() && page.next.is_none();
            if !is_absent || self.find_first_row_with(&shorter, selection)?.rows.is_empty() {
                return Ok(None);
            }
            return Ok(Some(format!(
                "nothing has {path}: a path names a field without `data`, so write {shorter}"
            )));
        }
        Ok(None)
    }

    /// The number of assets or transactions in all pages of a selection. Unlike [`Search::select`], it reads no
    /// block that the index lacks, so the index must have reached [`Selection::as_of`]. Blocks the thread.
    ///
    /// It reads only the transactions that the index cannot decide. So the number is exact unless two of the index's
    /// 64-bit hashes collide.
    ///
    /// # Panics
    /// For outputs: the index does not know how many a transaction has.
    pub fn count(&self, selection: &Selection) -> Result<u64, SearchError> {
        assert_ne!(selection.rows, Rows::Outputs, "outputs cannot be counted");
        let all =
            Selection { sort: SortBy::Chain, after: None, most: usize::MAX, ..selection.clone() };
        match &self.index {
            Some(index) => select::count_rows(&*self.store, index, &all),
            None => Ok(self.select(&all)?.found.rows.len() as u64),
        }
    }

    /// From now on, reads all files of the index once in each period. If one is damaged, the index
    /// is rebuilt.
    ///
    /// # Errors
    /// When the thread cannot be started.
    pub fn scrub_every(&self, period: Duration) -> Result<(), StoreError> {
        match &self.index {
            Some(index) => index.scrub_every(period),
            None => Ok(()),
        }
    }

    /// Indexes these transactions again if the store has erased them, or has got their data back. Returns true when
    /// no file of the index has their former words. Blocks the thread. After `timeout` the work goes on, and a call
    /// with the same places waits for it. There is only one purge at a time: a call with other places replaces it.
    pub fn purge(&self, places: impl IntoIterator<Item = Place>, timeout: Duration) -> bool {
        self.index.as_ref().is_none_or(|index| index.purge(places.into_iter(), timeout))
    }

    /// The number of purges since the start that had to index a transaction again.
    pub fn effective_purges(&self) -> u64 {
        self.index.as_ref().map_or(0, |index| index.effective_purges())
    }

    /// Leaves out the places whose transactions are indexed in their erased form. The other places are kept, including
    /// those that the index has not reached. It reads no block.
    ///
    /// # Errors
    /// While the index cannot be searched.
    pub fn filter_unerased(&self, places: Vec<Place>) -> Result<Vec<Place>, StoreError> {
        match &self.index {
            Some(index) => index.filter_unerased(places),
            // Without an index, no file has words that would have to be purged.
            None => Ok(Vec::new()),
        }
    }

    /// Adds the last commit of the index to a resume point, or nothing if there is no index in TiKV.
    ///
    /// # Errors
    /// When its files cannot be opened.
    pub fn add_to_resume_point(&self, point: &mut ResumePoint) -> Result<(), StoreError> {
        self.index.as_ref().map_or(Ok(()), |index| index.add_to_resume_point(point))
    }

    /// Ends background work.
    pub fn stop(&self) {
        if let Some(index) = &self.index {
            index.stop();
        }
    }

    fn find_first_row_with(&self, path: &Path, selection: &Selection) -> Result<Page, SearchError> {
        self.find_first_row(Filter { condition: Condition::Exists(path.clone()) }, selection)
    }

    /// A page of at most one row that matches `filter`. It ignores the filter, order and start of `selection`.
    fn find_first_row(&self, filter: Filter, selection: &Selection) -> Result<Page, SearchError> {
        let first_row = Selection {
            filter: Some(filter),
            sort: SortBy::Chain,
            after: None,
            most: 1,
            ..selection.clone()
        };
        Ok(self.select(&first_row)?.found)
    }

    /// The index, if there is one. Fails if searches are off.
    fn index(&self) -> Result<Option<&Index>, StoreError> {
        match &self.off {
            Some(off) => Err(StoreError::Unreachable(off.to_string())),
            None => Ok(self.index.as_ref()),
        }
    }
}
