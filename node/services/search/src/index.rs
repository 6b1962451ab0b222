//! The search index: a tantivy index that follows the stored blocks, separately from the commit
//! path. It has one document for each committed transaction. A *column* has the values of all documents at one path,
//! such as `asset.price`, for ranges and sorting.
//!
//! * The content: [`schema`] builds a document, with the hashes of [`terms`]. [`paths`] gathers its fields, and
//!   [`columns`] chooses the paths that have a column. [`places`] identifies documents.
//! * Writing: [`feed`] is the thread that indexes blocks, through [`writer`]. It shares its [`state`] with the
//!   searches, and has [`options`].
//! * Checks: [`opening`] compares the [`watermark`] with the store, and the [`files`] with their checksums. The
//!   [`directory`] checks the [`pieces`] of large files when they are first read. [`scrub`] verifies all checksums
//!   periodically, and [`merges`] does so before a merge.
//! * With TiKV: [`access`] says whether the files are mapped or [`paged`]. [`batched`] lets segments share their calls,
//!   and [`resuming`] lists the files for a new volume.
//! * Searching: [`text`] finds words, and [`candidates`] the documents of a selection. [`conditions`] translates
//!   filters to queries, with the [`ranges`] of their values. [`collector`] keeps the first documents in an order, and
//!   [`replaced`] finds the documents of earlier revisions.
//!
//! The index contains only copies. If it is missing, damaged, ahead of the store, or of another
//! layout or chain, it is removed and rebuilt from the blocks. There is no [`Snapshot`] until the
//! index is open and contains all blocks that were stored at the start.

mod access;
mod batched;
mod candidates;
mod collector;
mod columns;
mod conditions;
mod directory;
mod feed;
mod files;
mod merges;
mod opening;
mod options;
mod paged;
mod paths;
mod pieces;
mod places;
mod ranges;
mod replaced;
mod resuming;
mod schema;
mod scrub;
mod state;
mod terms;
#[cfg(test)]
mod tests;
mod text;
mod watermark;
mod writer;

use std::{
    io,
    panic::{AssertUnwindSafe, catch_unwind},
    path::Path,
    sync::{Arc, atomic::Ordering},
    thread::{self, JoinHandle},
    time::Duration,
};

use cairn_ledger::{block::Place, ids::Height};
use cairn_store::{Findings, StoreError, StoreReader, paged::ResumePoint};
use cairn_telemetry::metrics::Metrics;
use parking_lot::Mutex;
use tokio::sync::watch;

pub use self::files::remove_index;
use self::opening::Check;
use self::{
    access::{Access, outage},
    conditions::QueryBuilder,
    feed::Feed,
    places::{PlaceSet, pack_place},
    replaced::RevisionCache,
    scrub::Scrub,
    state::{Command, IndexState, Waiter},
};
pub(super) use self::{options::Options, state::Snapshot};
use crate::IndexProblem;

const LOG_TARGET: &str = "cairn_node::search::index";

/// The search index of a store, with its threads.
pub(super) struct Index {
    store: Arc<dyn StoreReader>,
    state: Arc<IndexState>,
    revisions: RevisionCache,
    threads: Mutex<Vec<JoinHandle<()>>>,
}

impl Index {
    /// Starts the indexing thread, which opens the directory.
    pub(super) fn open(
        directory: &Path,
        store: Arc<dyn StoreReader>,
        metrics: Arc<Metrics>,
        options: Options,
        findings: Findings<IndexProblem>,
    ) -> Result<Self, StoreError> {
        let index = Self {
            state: Arc::new(IndexState::new(directory, Access::new(store.pager()), findings)),
            store,
            revisions: RevisionCache::default(),
            threads: Mutex::default(),
        };
        let feed = Feed::new(Arc::clone(&index.state), Arc::clone(&index.store), metrics, options)
            .map_err(|source| index.spawn_error(source))?;
        index.spawn("search", move || feed.run())?;
        Ok(index)
    }

    /// Compares all files with their checksums, once in each period from now on.
    pub(super) fn scrub_every(&self, period: Duration) -> Result<(), StoreError> {
        let scrub =
            Scrub { state: Arc::clone(&self.state), store: Arc::clone(&self.store), period };
        self.spawn("search scrub", move || scrub.run())
    }

    pub(super) fn heights(&self) -> watch::Receiver<Height> {
        self.state.snapshot_height.subscribe()
    }

    /// The last block that was read; `None` while the files are checked at the start.
    pub(super) fn read_height(&self) -> Option<Height> {
        *self.state.read_height.read()
    }

    pub(super) fn stalled_because(&self) -> Option<String> {
        self.state.stalled_because.read().clone()
    }

    /// Registers a caller that waits for new blocks.
    pub(super) fn register_waiter(&self) -> Waiter {
        Waiter::register(&self.state)
    }

    /// Asks the indexing thread to commit the new blocks as soon as it would for a caller that waits.
    pub(super) fn request_commit(&self) {
        self.state.needs_commit.store(true, Ordering::Relaxed);
    }

    /// The snapshot for a search.
    pub(super) fn snapshot(&self) -> Result<Arc<Snapshot>, StoreError> {
        if let Some(snapshot) = &*self.state.snapshot.read() {
            return Ok(Arc::clone(snapshot));
        }
        Err(StoreError::Unreachable(match self.read_height() {
            None => "its search index is being checked".to_owned(),
            Some(height) => {
                let tip = self.store.tip().height;
                format!("its search index is being built, and has {height} of {tip} blocks")
            }
        }))
    }

    /// Indexes erased transactions again, and returns whether that has ended in time: see [`crate::Search::purge`].
    pub(super) fn purge(&self, places: impl Iterator<Item = Place>, timeout: Duration) -> bool {
        self.state.purges.request_and_wait(&PlaceSet::new(places), timeout)
    }

    /// The number of purges that had to index a transaction again.
    pub(super) fn effective_purges(&self) -> u64 {
        self.state.purges.effective.load(Ordering::SeqCst)
    }

    /// Leaves out the places whose transactions are indexed in their erased form.
    pub(super) fn filter_unerased(&self, mut places: Vec<Place>) -> Result<Vec<Place>, StoreError> {
        let snapshot = self.snapshot()?;
        let set = PlaceSet::new(places.iter().copied());
        let erased = self.run_search(|| set.find_erased(&snapshot.searcher, &self.state.fields))?;
        places.retain(|place| !erased.contains(&pack_place(*place)));
        Ok(places)
    }

    pub(super) fn add_to_resume_point(&self, point: &mut ResumePoint) -> Result<(), StoreError> {
        let is_current = self.notice_store_change();
        let access = self.state.access();
        let Some(pager) = access.pager().filter(|_| is_current) else { return Ok(()) };
        resuming::add_index(&self.state.directory, pager, point).map_err(|source| {
            let path = self.state.directory.display().to_string();
            StoreError::Io { doing: "opening the files of", path, source }
        })
    }

    /// Wakes the indexing thread if the store has another pager than the index. Returns whether they have the same.
    fn notice_store_change(&self) -> bool {
        let is_same = self.state.follows(&*self.store);
        self.state.command.send_if_modified(|_| !is_same);
        is_same
    }

    pub(super) fn stop(&self) {
        self.state.command.send_replace(Command::Stop);
        for handle in self.threads.lock().drain(..) {
            // The scrub sleeps in `cairn_base::pace::pause`, which parks its thread and does not watch the command.
            handle.thread().unpark();
            // A panic of the thread was printed when it happened.
            let _ = handle.join();
        }
    }

    fn spawn(&self, name: &str, work: impl FnOnce() + Send + 'static) -> Result<(), StoreError> {
        let handle = thread::Builder::new().name(name.to_owned()).spawn(work);
        let handle = handle.map_err(|source| self.spawn_error(source))?;
        self.threads.lock().push(handle);
        Ok(())
    }

    fn spawn_error(&self, source: io::Error) -> StoreError {
        let path = self.state.directory.display().to_string();
        StoreError::Io { doing: "starting a thread for", path, source }
    }

    /// Runs a search. If it cannot read the index, the files are checked, and the index is rebuilt
    /// if needed.
    fn run_search<T>(&self, search: impl FnOnce() -> tantivy::Result<T>) -> Result<T, StoreError> {
        // tantivy may panic on damaged files.
        let error = match catch_unwind(AssertUnwindSafe(search)) {
            Ok(Ok(result)) => return Ok(result),
            Ok(Err(error)) => match outage(&error) {
                Some(why) => {
                    self.notice_store_change();
                    return Err(StoreError::Unreachable(why));
                }
                None => error.to_string(),
            },
            Err(_) => "it panicked".to_owned(),
        };
        if self.state.request_check() {
            let path = self.state.directory.display();
            tracing::warn!(
                target: LOG_TARGET, %path, error,
                "a search could not read its index, which is checked now"
            );
        }
        Err(StoreError::Unreachable("its search index cannot be read, and is checked".to_owned()))
    }

    fn query_builder<'s>(&'s self, snapshot: &'s Snapshot) -> QueryBuilder<'s> {
        QueryBuilder {
            fields: &self.state.fields,
            columns: &snapshot.columns,
            searcher: &snapshot.searcher,
            is_paged: snapshot.is_paged,
        }
    }
}

impl Drop for Index {
    fn drop(&mut self) {
        self.stop();
    }
}
