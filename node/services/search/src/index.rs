//! The search index: a tantivy index that follows the stored blocks, separately from the commit
//! path.
//!
//! * [`schema`]: the document for a transaction; [`columns`]: which paths have a column; [`paths`]:
//!   the terms of its fields; [`writer`]: writes it.
//! * [`feed`]: the thread that indexes blocks; [`watermark`]: the position and the checksums of the
//!   index on disk; [`scrub`]: the thread that compares them; [`merges`]: compares them before a merge.
//! * [`conditions`]: translates filters to queries; [`first`]: finds the first documents in an
//!   order; [`places`]: finds the documents that an erasure replaces; [`replaced`]: those of earlier
//!   revisions.
//!
//! The index contains only copies. If it is missing, damaged, ahead of the store, or of another
//! layout or chain, it is removed and rebuilt from the blocks. There is no [`Snapshot`] until the
//! files of the index are checked and it contains all blocks that were stored at the start.

mod columns;
mod conditions;
mod feed;
mod first;
mod merges;
mod paths;
mod places;
mod replaced;
mod schema;
mod scrub;
#[cfg(test)]
mod tests;
mod watermark;
mod writer;

use std::{
    ops::RangeInclusive,
    panic::{AssertUnwindSafe, catch_unwind},
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    thread::{self, JoinHandle},
    time::Duration,
};

use cairn_ledger::{
    block::Place,
    ids::{Height, TransactionId},
};
use parking_lot::{Mutex, RwLock};
use tantivy::{
    DocAddress, Searcher, Term,
    collector::TopDocs,
    query::{AllQuery, BooleanQuery, EmptyQuery, Occur, Query, TermQuery},
    schema::{Field, IndexRecordOption},
};
use tokio::sync::watch;

pub(super) use self::feed::Options;
pub use self::watermark::remove_index;
use self::{
    columns::Known,
    conditions::{Clauses, Lookup, Within, all_of},
    feed::{Feed, PurgeRequests},
    first::{First, Firsts},
    replaced::Revisions,
    schema::{Fields, MAKES, WORD_BYTES_HASHED, pack, search_terms, unpack},
    scrub::Scrub,
};
use super::{
    Collection, IndexProblem, Label, Matches, Rows, Selection, SortBy,
    document::Transaction,
    order::{Order, Position},
    records,
    text::Wanted,
};
use cairn_query::At;
use cairn_store::{Findings, Located, StoreError, StoreReader};
use cairn_telemetry::metrics::Metrics;

const LOG_TARGET: &str = "cairn_node::search::index";

/// Maximum number of transactions that are read and scored for a text search. If more match, those
/// that the index ranks highest are read.
const SCORED_MAX: usize = 1000;
/// The same for searches with phrases, which the index does not contain.
const READ_MAX: usize = 10_000;
/// Maximum number of transaction ids in a search text that are looked up.
const IDS_MAX: usize = 64;

/// The index of a store.
pub(super) struct Index {
    store: Arc<dyn StoreReader>,
    state: Arc<IndexState>,
    revisions: Revisions,
    workers: Mutex<Vec<JoinHandle<()>>>,
}

/// The state that the indexing thread shares with the searches.
struct IndexState {
    path: PathBuf,
    fields: Fields,
    /// `None` while the index is checked or built.
    snapshot: RwLock<Option<Arc<Snapshot>>>,
    /// The height of the snapshot; 0 without one.
    heights: watch::Sender<Height>,
    /// The last block that was read; `None` while the files are checked at the start. Blocks become
    /// searchable soon after a caller waits for them.
    read: RwLock<Option<Height>>,
    /// Why the store does not give what the next block needs.
    stalled_because: RwLock<Option<String>>,
    /// The number of callers that wait.
    waiting: watch::Sender<usize>,
    /// Whether searches read so many new blocks themselves that these should soon be searchable.
    needs_commit: AtomicBool,
    asked: watch::Sender<Asked>,
    purges: PurgeRequests,
    findings: Findings<IndexProblem>,
}

/// A request to the indexing thread.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Asked {
    Follow,
    /// Check the files, because a search could not read them.
    Check,
    Stop,
}

impl IndexState {
    fn is_shown(&self) -> bool {
        self.snapshot.read().is_some()
    }

    /// Has the files checked. Returns false if that was requested before.
    fn ask_to_check(&self) -> bool {
        self.asked.send_if_modified(|asked| {
            let follows = *asked == Asked::Follow;
            if follows {
                *asked = Asked::Check;
            }
            follows
        })
    }

    /// Has the files checked, and logs the first report of a damaged one.
    fn report_damage(&self, path: &Path, why: &str) {
        if self.ask_to_check() {
            tracing::warn!(
                target: LOG_TARGET, path = %path.display(), why, "the search index is damaged"
            );
            self.findings.add(IndexProblem::DamagedFile, path, why);
        }
    }

    fn hide(&self) {
        *self.snapshot.write() = None;
        self.heights.send_replace(Height(0));
    }
}

/// The searchable state of the index at a height.
pub(super) struct Snapshot {
    searcher: Searcher,
    columns: Known,
    pub(super) height: Height,
}

/// Registers a waiting caller until it is dropped.
pub(crate) struct Waiting(watch::Sender<usize>);

impl Drop for Waiting {
    fn drop(&mut self) {
        self.0.send_modify(|waiting| *waiting -= 1);
    }
}

/// Documents that may match, in the requested order.
pub(super) struct Found {
    pub(super) documents: Vec<Position>,
    pub(super) matched: u64,
}

impl Index {
    pub(super) fn open(
        directory: &Path,
        store: Arc<dyn StoreReader>,
        metrics: Arc<Metrics>,
        options: Options,
        findings: Findings<IndexProblem>,
    ) -> Result<Self, StoreError> {
        let state = Arc::new(IndexState {
            path: directory.to_owned(),
            fields: Fields::new(),
            snapshot: RwLock::new(None),
            heights: watch::Sender::new(Height(0)),
            read: RwLock::new(None),
            stalled_because: RwLock::new(None),
            waiting: watch::Sender::new(0),
            needs_commit: AtomicBool::new(false),
            asked: watch::Sender::new(Asked::Follow),
            purges: PurgeRequests::default(),
            findings,
        });
        let index =
            Self { store, state, revisions: Revisions::default(), workers: Mutex::default() };
        let state = Arc::clone(&index.state);
        let store = Arc::clone(&index.store);
        let feed = Feed::new(state, store, metrics, options);
        index.run("search", feed.map_err(|source| index.not_started(source))?, Feed::run)?;
        Ok(index)
    }

    /// Starts a thread.
    fn run<T: Send + 'static>(&self, name: &str, with: T, work: fn(T)) -> Result<(), StoreError> {
        let worker = thread::Builder::new().name(name.to_owned()).spawn(move || work(with));
        self.workers.lock().push(worker.map_err(|source| self.not_started(source))?);
        Ok(())
    }

    fn not_started(&self, source: std::io::Error) -> StoreError {
        let path = self.state.path.display().to_string();
        StoreError::Io { doing: "starting a thread for", path, source }
    }

    /// Compares all files with their checksums, once in each period from now on.
    pub(super) fn scrub_every(&self, period: Duration) -> Result<(), StoreError> {
        let state = Arc::clone(&self.state);
        let store = Arc::clone(&self.store);
        self.run("search scrub", Scrub { state, store, period }, Scrub::run)
    }

    pub(super) fn heights(&self) -> watch::Receiver<Height> {
        self.state.heights.subscribe()
    }

    /// The last block that was read, if that is known.
    pub(super) fn has_read(&self) -> Option<Height> {
        *self.state.read.read()
    }

    pub(super) fn stalled_because(&self) -> Option<String> {
        self.state.stalled_because.read().clone()
    }

    /// Registers a caller that waits for new blocks.
    pub(super) fn wait(&self) -> Waiting {
        self.state.waiting.send_modify(|waiting| *waiting += 1);
        Waiting(self.state.waiting.clone())
    }

    /// Has new blocks made searchable as soon as for a caller that waits.
    pub(super) fn request_commit(&self) {
        self.state.needs_commit.store(true, Ordering::Relaxed);
    }

    /// The snapshot for a search.
    pub(super) fn snapshot(&self) -> Result<Arc<Snapshot>, StoreError> {
        self.state.snapshot.read().clone().ok_or_else(|| {
            StoreError::Unreachable(match self.has_read() {
                None => "its search index is being checked".to_owned(),
                Some(height) => {
                    let tip = self.store.tip().height;
                    format!("its search index is being built, and has {height} of {tip} blocks")
                }
            })
        })
    }

    pub(super) fn purge(&self, places: impl Iterator<Item = Place>, timeout: Duration) -> bool {
        self.state.purges.run(&places::AtPlaces(Arc::new(places.map(pack).collect())), timeout)
    }

    pub(super) fn effective_purges(&self) -> u64 {
        self.state.purges.with_stale.load(Ordering::SeqCst)
    }

    pub(super) fn unerased(&self, mut places: Vec<Place>) -> Result<Vec<Place>, StoreError> {
        let snapshot = self.snapshot()?;
        let asked = places::AtPlaces(Arc::new(places.iter().copied().map(pack).collect()));
        let erased = self.ask(|| asked.erased(&snapshot.searcher, &self.state.fields))?;
        places.retain(|it| !erased.contains(&pack(*it)));
        Ok(places)
    }

    pub(super) fn stop(&self) {
        self.state.asked.send_replace(Asked::Stop);
        for worker in self.workers.lock().drain(..) {
            worker.thread().unpark();
            // A panic of the thread was printed when it happened.
            let _ = worker.join();
        }
    }

    /// Runs a search. If it cannot read the index, the files are checked, and the index is rebuilt
    /// if needed.
    fn ask<T>(&self, search: impl FnOnce() -> tantivy::Result<T>) -> Result<T, StoreError> {
        // tantivy may panic on damaged files.
        let answer = catch_unwind(AssertUnwindSafe(search));
        let error = match answer {
            Ok(Ok(found)) => return Ok(found),
            Ok(Err(error)) => error.to_string(),
            Err(_) => "it panicked".to_owned(),
        };
        if self.state.ask_to_check() {
            let path = self.state.path.display();
            tracing::warn!(
                target: LOG_TARGET, %path, error,
                "a search could not read its index, which is checked now"
            );
        }
        Err(StoreError::Unreachable("its search index cannot be read, and is checked".to_owned()))
    }

    /// Finds transactions that contain the words, the best first.
    pub(super) fn text(
        &self,
        collection: Collection,
        text: &str,
        most: usize,
    ) -> Result<At<Matches>, StoreError> {
        let wanted = Wanted::read(text);
        let snapshot = self.snapshot()?;
        let height = snapshot.height;
        let (mut places, are_all) =
            self.ask(|| self.candidates(&snapshot, collection, &wanted, most))?;
        // Ids are searchable text too, but are not in the index: they are looked up in the store.
        // They are taken from the original text, because words are stemmed.
        let words = text.split(|c: char| !c.is_ascii_alphanumeric());
        for id in words.filter_map(|word| word.parse::<TransactionId>().ok()).take(IDS_MAX) {
            if let Some(Located::Committed(place)) = self.store.locate(&id)?
                && place.height <= height
            {
                places.push(place);
                places.extend(records::last_place(&*self.store, id, height)?);
            }
        }
        places.sort_unstable_by_key(|place| pack(*place));
        places.dedup();
        let mut found = Vec::new();
        for place in places {
            let Some(bytes) = self.store.transaction(place)? else { continue };
            let Some(transaction) = Transaction::read(&bytes) else { continue };
            if let Some(score) = transaction.score(collection, &wanted)
                && !records::is_outdated(&*self.store, &transaction, collection, height)?
            {
                found.push((score, place));
            }
        }
        // The sort is stable: transactions with the same score stay in the order of the chain.
        found.sort_by(|(a, _), (b, _)| b.total_cmp(a));
        let found = found.into_iter().map(|(_, place)| place).collect();
        Ok(At { height, found: Matches::first(most, found, are_all) })
    }

    /// Transactions that contain one of the words, and whether these are all or only the highest ranked.
    fn candidates(
        &self,
        snapshot: &Snapshot,
        collection: Collection,
        wanted: &Wanted,
        most: usize,
    ) -> tantivy::Result<(Vec<Place>, bool)> {
        let field = self.state.fields.words(collection);
        let mut query = with_any_word(field, wanted);
        // Terms of longer words are ambiguous, so they cannot exclude documents here, and neither can several
        // terms. Reading the transactions excludes them.
        let is_exact =
            |word: &&String| word.len() <= WORD_BYTES_HASHED && search_terms(word).len() == 1;
        let none = wanted.not_words.iter().filter(is_exact);
        let none =
            none.map(|word| (Occur::MustNot, with_word(field, word, IndexRecordOption::Basic)));
        let mut clauses: Clauses = none.collect();
        let lookup = self.lookup(snapshot);
        if collection == Collection::Assets && lookup.count(schema::REPLACES)? > 0 {
            // The data of a later revision is in its metadata.
            let in_metadata = with_any_word(self.state.fields.metadata_words, wanted);
            let revised =
                BooleanQuery::intersection(vec![in_metadata, lookup.term(schema::REPLACES)]);
            query = Box::new(BooleanQuery::union(vec![query, Box::new(revised)]));
            let last = pack(Place { height: snapshot.height, index: u32::MAX });
            clauses.push((Occur::MustNot, Box::new(self.revisions.replaced(&lookup, last)?)));
        }
        // tantivy skips blocks of documents with lower scores only in a union that is not nested.
        if !clauses.is_empty() {
            clauses.push((Occur::Must, query));
            query = all_of(clauses);
        }
        let by_phrase = !wanted.phrases.is_empty() || !wanted.not_phrases.is_empty();
        let read = if by_phrase { READ_MAX } else { most.clamp(SCORED_MAX, READ_MAX) };
        let best =
            snapshot.searcher.search(&*query, &TopDocs::with_limit(read + 1).order_by_score())?;
        let are_all = best.len() <= read;
        let segments = snapshot.searcher.segment_readers().iter();
        let places = segments.map(|segment| segment.fast_fields().u64("place"));
        let places = places.collect::<tantivy::Result<Vec<_>>>()?;
        let place = |(_, at): (f32, DocAddress)| places[at.segment_ord as usize].first(at.doc_id);
        Ok((best.into_iter().take(read).filter_map(place).map(unpack).collect(), are_all))
    }

    /// The first documents that may match the selection, beginning with a position.
    pub(super) fn documents(
        &self,
        snapshot: &Snapshot,
        selection: &Selection,
        from: Option<&Position>,
        most: usize,
    ) -> Result<Found, StoreError> {
        self.ask(|| {
            let lookup = self.lookup(snapshot);
            let (mut clauses, within) = self.clauses(snapshot, selection)?;
            let mut column = None;
            if let SortBy::Field(path) = &selection.sort {
                column = snapshot.columns.column(path);
                if let Some(odd) = lookup.odd(path)? {
                    clauses.push((Occur::MustNot, odd));
                }
            }
            let by_field = selection.sort != SortBy::Chain;
            let first = First {
                within,
                column,
                by_field,
                descending: selection.descending,
                from: from.cloned(),
                places: self.places(snapshot, selection),
                most,
            };
            self.collect(snapshot, clauses, &first)
        })
    }

    /// Up to `most` documents whose sort key is not in a column, so that they must be read.
    pub(super) fn odd_documents(
        &self,
        snapshot: &Snapshot,
        selection: &Selection,
        most: usize,
    ) -> Result<Found, StoreError> {
        let none = Found { documents: Vec::new(), matched: 0 };
        let SortBy::Field(path) = &selection.sort else { return Ok(none) };
        self.ask(|| {
            let lookup = self.lookup(snapshot);
            let Some(odd) = lookup.odd(path)? else { return Ok(none) };
            self.narrowed(snapshot, selection, (Occur::Must, odd), most)
        })
    }

    /// The number of documents that certainly match, and up to `most` others that may.
    pub(super) fn count(
        &self,
        snapshot: &Snapshot,
        selection: &Selection,
        most: usize,
    ) -> Result<(u64, Vec<Position>), StoreError> {
        self.ask(|| {
            let certain: Box<dyn Query> = match &selection.filter {
                // The index has only a part of each id.
                _ if selection.labels.iter().any(|it| matches!(it, Label::Id(_))) => {
                    Box::new(EmptyQuery)
                }
                Some(filter) => self.lookup(snapshot).query(&filter.0, false)?,
                None => Box::new(AllQuery),
            };
            let counted =
                self.narrowed(snapshot, selection, (Occur::Must, certain.box_clone()), 0)?;
            let doubtful = self.narrowed(snapshot, selection, (Occur::MustNot, certain), most)?;
            Ok((counted.matched, doubtful.documents))
        })
    }

    /// The first documents of the chain that may match the selection and a further clause.
    fn narrowed(
        &self,
        snapshot: &Snapshot,
        selection: &Selection,
        clause: (Occur, Box<dyn Query>),
        most: usize,
    ) -> tantivy::Result<Found> {
        let (mut clauses, within) = self.clauses(snapshot, selection)?;
        clauses.push(clause);
        let places = self.places(snapshot, selection);
        let first = First {
            within,
            column: None,
            by_field: true,
            descending: false,
            from: None,
            places,
            most,
        };
        self.collect(snapshot, clauses, &first)
    }

    /// Describes how the parts of a selection are looked up.
    pub(super) fn explain(
        &self,
        snapshot: &Snapshot,
        selection: &Selection,
    ) -> Result<Vec<String>, StoreError> {
        self.ask(|| {
            let lookup = self.lookup(snapshot);
            let mut lines = match &selection.filter {
                Some(filter) => lookup.explain(&filter.0)?,
                None => Vec::new(),
            };
            if let SortBy::Field(path) = &selection.sort {
                let column = snapshot.columns.column(path);
                let how = if column.is_some() { "by its column" } else { "by reading" };
                lines.push(format!("sorted by {path}: {how}"));
            }
            Ok(lines)
        })
    }

    fn lookup<'s>(&'s self, snapshot: &'s Snapshot) -> Lookup<'s> {
        let Snapshot { searcher, columns, height: _ } = snapshot;
        Lookup { fields: &self.state.fields, columns, searcher }
    }

    fn places(&self, snapshot: &Snapshot, selection: &Selection) -> RangeInclusive<u64> {
        let (first, last) = selection.heights.clone().into_inner();
        let last = last.min(selection.as_of).min(snapshot.height);
        pack(Place { height: first, index: 0 })..=pack(Place { height: last, index: u32::MAX })
    }

    fn clauses(
        &self,
        snapshot: &Snapshot,
        selection: &Selection,
    ) -> tantivy::Result<(Clauses, Vec<Within>)> {
        let lookup = self.lookup(snapshot);
        let mut clauses = Vec::new();
        let mut looked_at = Vec::new();
        let follows_records = selection.follows_records() && lookup.count(schema::REPLACES)? > 0;
        match selection.rows {
            Rows::Assets if follows_records => {
                let both = vec![lookup.term(MAKES), lookup.term(schema::REPLACES)];
                clauses.push((Occur::Must, Box::new(BooleanQuery::union(both)) as Box<dyn Query>));
            }
            Rows::Assets => clauses.push((Occur::Must, lookup.term(MAKES))),
            Rows::Records | Rows::Revisions => {
                clauses.push((Occur::Must, lookup.term(schema::REVISION)))
            }
            Rows::Outputs | Rows::Classes | Rows::Transactions => {}
        }
        if follows_records {
            let height = selection.as_of.min(snapshot.height);
            let last = pack(Place { height, index: u32::MAX });
            clauses.push((Occur::MustNot, Box::new(self.revisions.replaced(&lookup, last)?)));
            clauses.push((Occur::MustNot, lookup.term(schema::DELETES)));
        }
        clauses.extend(selection.labels.iter().flat_map(|label| lookup.labelled(label)));
        if let Some(filter) = &selection.filter {
            let (query, within) = lookup.may(&filter.0)?;
            clauses.push((Occur::Must, query));
            looked_at = within;
        }
        Ok((clauses, looked_at))
    }

    fn collect(
        &self,
        snapshot: &Snapshot,
        clauses: Clauses,
        first: &First,
    ) -> tantivy::Result<Found> {
        let Firsts { mut found, matched } = snapshot.searcher.search(&*all_of(clauses), first)?;
        let by_field = SortBy::Field(super::Path::asset());
        let sort = if first.by_field { &by_field } else { &SortBy::Chain };
        let order = Order { sort, descending: first.descending };
        found.sort_by(|a, b| order.compare(a, b));
        found.truncate(first.most);
        Ok(Found { documents: found, matched })
    }
}

fn with_any_word(field: Field, wanted: &Wanted) -> Box<dyn Query> {
    let each = wanted.words.iter().map(|word| with_word(field, word, IndexRecordOption::WithFreqs));
    Box::new(BooleanQuery::union(each.collect()))
}

fn with_word(field: Field, word: &str, option: IndexRecordOption) -> Box<dyn Query> {
    let term = |term: String| -> Box<dyn Query> {
        Box::new(TermQuery::new(Term::from_field_text(field, &term), option))
    };
    let terms: Vec<_> = search_terms(word).into_iter().map(term).collect();
    match <[_; 1]>::try_from(terms) {
        Ok([only]) => only,
        Err(terms) => Box::new(BooleanQuery::intersection(terms)),
    }
}

impl Drop for Index {
    fn drop(&mut self) {
        self.stop();
    }
}
