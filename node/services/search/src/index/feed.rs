//! The indexing thread. It opens the index, adds the stored blocks, and rebuilds the index when it
//! is damaged. Commits of blocks never wait for it.

mod assets;
mod purge;

use std::{
    collections::HashSet,
    io,
    panic::{AssertUnwindSafe, catch_unwind},
    path::Path,
    sync::{Arc, atomic::Ordering::Relaxed},
    time::Duration,
};

use cairn_base::{backoff::Backoff, clock::Stopwatch, files::is_full};
use cairn_ledger::{
    block::{Block, Place},
    execution::Outcome,
    ids::Height,
    json::{self, Strictness},
};
use cairn_store::{StoreError, StoreReader};
use cairn_telemetry::metrics::Metrics;
use tantivy::{TantivyError, directory::error::OpenWriteError};
use tokio::runtime::Runtime;

pub(super) use self::purge::PurgeRequests;
use self::{assets::KeptAssets, purge::PURGE_POLL};
use super::{
    Asked, IndexState, Snapshot,
    columns::Columns,
    paths::Paths,
    schema::{REPLACED, pack},
    watermark::{Opened, Unopened},
    writer::{FieldValue, FieldValues, Writer},
};
use crate::{IndexProblem, document::Transaction, records};

const LOG_TARGET: &str = "cairn_node::search::index::feed";

/// The pause after a commit, as a multiple of the commit's duration. On a busy machine commits are
/// slow, and a few large ones cost less than many small ones, whose files are merged repeatedly.
const PAUSE_PER_COMMIT: u32 = 8;
/// The pause before a failed read of a block is repeated.
const STORE_PAUSE: Duration = Duration::from_millis(250);
/// While the index is rebuilt, this much disk space stays free for blocks, or a tenth of a small
/// disk.
const FREE_BYTES_MIN: u64 = 256 * 1024 * 1024;

/// The greatest nice value of merges. An erasure waits for them; other merges only follow the indexing.
const MERGE_NICE: i32 = 3;

/// Settings that tests change.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Options {
    /// Maximum number of documents in one commit.
    pub(super) batch_documents: usize,
    /// Maximum number of bytes of transactions in one commit.
    pub(super) batch_bytes: usize,
    /// The interval of commits while callers wait.
    pub(super) pause: Duration,
    /// The longest interval while callers wait, if commits are slow.
    pub(super) pause_max: Duration,
    /// The interval of commits while no caller waits. It is longer, because a commit costs as much
    /// as indexing many transactions.
    pub(super) unasked: Duration,
    /// The pause after the first failure since a commit. Each further failure doubles it, up to six
    /// times.
    pub(super) retry: Duration,
    /// Whether stopping waits until files are merged. That is needed only if the same process opens
    /// the directory again.
    pub(super) finish_merges: bool,
    /// The nice value of indexing. With 10 it gets a tenth of the time of others on a busy
    /// machine. With 19, clients on a busy machine waited seconds for what they had just written.
    pub(super) nice: i32,
}

impl Default for Options {
    fn default() -> Self {
        let pause = Duration::from_millis(200);
        let pause_max = Duration::from_secs(2);
        let unasked = Duration::from_secs(5);
        let batch_documents = 50_000;
        let batch_bytes = 64 * 1024 * 1024;
        let retry = Duration::from_secs(1);
        let finish_merges = false;
        let nice = 10;
        Self { batch_documents, batch_bytes, pause, pause_max, unasked, retry, finish_merges, nice }
    }
}

/// Why indexing failed.
#[derive(Debug, thiserror::Error)]
enum FeedError {
    #[error(transparent)]
    Index(#[from] TantivyError),
    #[error("it panicked")]
    Panic,
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error("block {0} is not there")]
    Gap(Height),
    #[error("the disk is nearly full, and the rest is kept for blocks")]
    NoRoom,
}

impl FeedError {
    /// Whether it ends without a new index: the store gets the block, or disk space is freed.
    fn is_transient(&self) -> bool {
        matches!(self, Self::NoRoom) || matches!(self, Self::Store(error) if error.is_transient())
    }

    /// Whether the disk was full. The free space of the disk does not show a user's quota.
    fn is_full(&self) -> bool {
        match self {
            Self::Index(
                TantivyError::IoError(error)
                | TantivyError::OpenWriteError(OpenWriteError::IoError { io_error: error, .. }),
            ) => is_full(error),
            _ => false,
        }
    }
}

pub(super) struct Feed {
    state: Arc<IndexState>,
    store: Arc<dyn StoreReader>,
    metrics: Arc<Metrics>,
    options: Options,
    runtime: Runtime,
    /// Searches are possible once the index has this block.
    goal: Height,
    /// Number of failures since the last commit.
    failures: u32,
    /// Why the index must be rebuilt although the checksums of its files match.
    useless: Option<String>,
    /// The errors that were logged since the last recovery. Each is logged once.
    logged: HashSet<String>,
    assets: KeptAssets,
    /// The last block of the last commit; documents and bytes that were added since.
    committed: Height,
    documents: usize,
    bytes: usize,
    since_commit: Stopwatch,
    since_purge_step: Stopwatch,
    /// The current interval of commits while callers wait.
    pause: Duration,
}

impl Feed {
    pub(super) fn new(
        state: Arc<IndexState>,
        store: Arc<dyn StoreReader>,
        metrics: Arc<Metrics>,
        options: Options,
    ) -> io::Result<Self> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build()?;
        Ok(Self {
            goal: store.tip().height,
            state,
            store,
            metrics,
            options,
            runtime,
            failures: 0,
            useless: None,
            logged: HashSet::new(),
            assets: KeptAssets::default(),
            committed: Height(0),
            documents: 0,
            bytes: 0,
            since_commit: Stopwatch::start(),
            since_purge_step: Stopwatch::start(),
            pause: options.pause,
        })
    }

    /// Follows the store until [`Asked::Stop`]. Retries after a failure; meanwhile searches use the
    /// last snapshot.
    pub(super) fn run(mut self) {
        // Applies to this thread and to those that the index starts from it.
        cairn_base::priority::set_thread_nice(self.options.nice.min(MERGE_NICE));
        while !self.is_asked_to(Asked::Stop) {
            // tantivy may panic on damaged files.
            let ended = catch_unwind(AssertUnwindSafe(|| self.open_and_follow()));
            if let Err(error) = ended.unwrap_or(Err(FeedError::Panic)) {
                self.recover(&error);
            }
        }
    }

    fn is_asked_to(&self, what: Asked) -> bool {
        *self.state.asked.borrow() == what
    }

    /// Waits after a failure, with exponential backoff.
    fn recover(&mut self, error: &FeedError) {
        self.log(error);
        // An unreachable store is retried without backoff.
        let is_away = matches!(error, FeedError::Store(StoreError::Unreachable(_)));
        self.failures += u32::from(!is_away);
        // Opening the index again compares its files with their checksums. If it fails even so, and
        // the disk is not full, the index is rebuilt.
        let is_index = matches!(error, FeedError::Index(_) | FeedError::Panic);
        if is_index && !error.is_full() && self.failures > 1 && has_room(&self.state.path) {
            self.useless = Some(error.to_string());
        }
        let pause =
            Backoff::new(self.options.retry, 64 * self.options.retry).after_failures(self.failures);
        let mut asked = self.state.asked.subscribe();
        self.runtime.block_on(async {
            let stopped = asked.wait_for(|asked| *asked == Asked::Stop);
            let _ = tokio::time::timeout(pause, stopped).await;
        });
    }

    fn log(&mut self, error: &FeedError) {
        let error = error.to_string();
        let path = self.state.path.display();
        if !self.logged.contains(&error) {
            tracing::error!(
                target: LOG_TARGET, error, %path,
                "the search index takes no blocks, and tries again"
            );
            self.state.findings.add(IndexProblem::IndexingFailed, &self.state.path, &error);
            self.logged.insert(error);
        }
    }

    /// Opens or creates the index, and adds blocks until another request arrives.
    fn open_and_follow(&mut self) -> Result<(), FeedError> {
        self.state.asked.send_if_modified(|asked| {
            let checks = *asked == Asked::Check;
            if checks {
                *asked = Asked::Follow;
            }
            checks
        });
        let Some(mut opened) = self.open()? else { return Ok(()) };
        (self.committed, self.documents, self.bytes) = (opened.watermark.height, 0, 0);
        self.tell_height(opened.watermark.height);
        self.show(&opened);
        opened.remove_unlisted(&self.state.path)?;
        let mut writer = Writer::new(&opened.index, Arc::clone(&self.state))?;
        self.follow_at_low_priority(&mut opened, &mut writer)?;
        // Merging threads write to the directory, which may be opened again immediately.
        if self.options.finish_merges || !self.is_asked_to(Asked::Stop) {
            writer.wait_for_merges()?;
        }
        Ok(())
    }

    /// Opens the index, or creates an empty one if there is none that can be used. `None` if the
    /// thread was asked to stop.
    fn open(&mut self) -> Result<Option<Opened>, FeedError> {
        let state = Arc::clone(&self.state);
        let (file, why) = if let Some(why) = self.useless.take() {
            (state.path.clone(), why)
        } else {
            let goes_on = || !self.is_asked_to(Asked::Stop);
            match Opened::open(&state.path, &state.fields, &*self.store, &goes_on) {
                Ok(opened) => return Ok(Some(opened)),
                Err(Unopened::Interrupted) => return Ok(None),
                Err(Unopened::Store(error)) => return Err(error.into()),
                Err(Unopened::Unusable { path, why }) => (path, why),
            }
        };
        let tip = self.store.tip();
        // A new chain has no index yet, which is not worth a warning.
        if tip.height > Height(0) && !self.logged.contains(&why) {
            let path = file.display();
            tracing::warn!(
                target: LOG_TARGET, %path, why, "the search index is built again from the blocks"
            );
            state.findings.add(IndexProblem::Unusable, &file, &why);
            self.logged.insert(why);
        }
        // At the start, a new or restored ledger has no list of files, and another layout concerns
        // the directory. Neither is damage.
        if self.committed > Height(0) || (file != state.path && !file.ends_with("meta.json")) {
            self.metrics.search_repairs.inc();
        }
        state.hide();
        self.tell_height(Height(0));
        self.goal = tip.height;
        Ok(Some(Opened::make(&state.path, &state.fields, tip.chain)?))
    }

    /// Without the blocks before the store's snapshot, an answer would lack most of the ledger.
    fn hide_until_backfilled(&mut self, indexed: Height) {
        let snapshot = self.store.snapshot_height();
        if let Some(snapshot) = snapshot.filter(|it| *it > self.goal.max(indexed)) {
            self.goal = snapshot;
            self.state.hide();
        }
    }

    /// A thread cannot raise its priority again, so this takes another.
    fn follow_at_low_priority(
        &mut self,
        opened: &mut Opened,
        writer: &mut Writer,
    ) -> Result<(), FeedError> {
        std::thread::scope(|scope| {
            let thread = std::thread::Builder::new().name("search".to_owned());
            let following = thread.spawn_scoped(scope, || {
                cairn_base::priority::set_thread_nice(self.options.nice);
                self.follow(opened, writer)
            });
            following.map_err(TantivyError::from)?.join().unwrap_or(Err(FeedError::Panic))
        })
    }

    /// Adds each new block. The index has its own loop, because it also wakes for purges and for its delayed commits.
    fn follow(&mut self, opened: &mut Opened, writer: &mut Writer) -> Result<(), FeedError> {
        let mut tips = self.store.tips();
        let mut asked = self.state.asked.subscribe();
        let mut waiting = self.state.waiting.subscribe();
        let mut paths = Paths::new();
        while *asked.borrow_and_update() == Asked::Follow {
            let tip = *tips.borrow_and_update();
            self.hide_until_backfilled(opened.watermark.height);
            self.purge(opened, writer)?;
            while opened.watermark.height < tip && self.is_asked_to(Asked::Follow) {
                self.purge(opened, writer)?;
                let taken = self.take_next(opened, &mut paths);
                *self.state.stalled_because.write() = match &taken {
                    Err(FeedError::Store(StoreError::Unreachable(why))) => Some(why.clone()),
                    _ => None,
                };
                let documents = match taken {
                    // The earlier blocks become searchable meanwhile.
                    Err(error) if error.is_transient() => {
                        if opened.watermark.height > self.committed {
                            self.commit(opened, writer)?;
                        }
                        if matches!(error, FeedError::NoRoom) {
                            self.log(&error);
                        }
                        std::thread::sleep(STORE_PAUSE);
                        continue;
                    }
                    taken => taken?,
                };
                documents.into_iter().try_for_each(|document| writer.add(document))?;
                if self.is_full() {
                    self.commit(opened, writer)?;
                }
            }
            let new = opened.watermark.height > self.committed;
            let is_awaited =
                *waiting.borrow_and_update() > 0 || self.state.needs_commit.load(Relaxed);
            let pause = match self.state.is_shown() {
                false => Duration::ZERO,
                true if is_awaited => self.pause,
                true => self.options.unasked,
            };
            let pause = pause.saturating_sub(self.since_commit.elapsed());
            if new && pause.is_zero() {
                self.commit(opened, writer)?;
            } else if new {
                // Blocks are read soon, while the store still has them in its cache.
                let pause = pause.min(self.options.pause);
                self.runtime.block_on(async {
                    tokio::select! {
                        () = tokio::time::sleep(pause) => {}
                        _ = waiting.changed() => {}
                        _ = asked.changed() => {}
                    }
                });
                continue;
            }
            self.runtime.block_on(async {
                tokio::select! {
                    _ = tips.changed() => {}
                    () = self.state.purges.requested.notified() => {}
                    () = tokio::time::sleep(PURGE_POLL), if self.state.purges.is_pending() => {}
                    _ = asked.changed() => {}
                }
            });
        }
        if opened.watermark.height > self.committed {
            self.commit(opened, writer)?;
        }
        Ok(())
    }

    fn is_full(&self) -> bool {
        self.documents >= self.options.batch_documents || self.bytes >= self.options.batch_bytes
    }

    /// Reads the next block, and creates its documents.
    fn take_next(
        &mut self,
        opened: &mut Opened,
        paths: &mut Paths,
    ) -> Result<Vec<FieldValues>, FeedError> {
        if self.documents == 0 && !self.state.is_shown() && !has_room(&self.state.path) {
            return Err(FeedError::NoRoom);
        }
        let height = opened.watermark.height.next();
        let block = self.store.block_to_follow(height)?;
        let Block { header, body, outcomes, certificate: _ } = &*block;
        if body.len() > 1 {
            self.assets.prefetch(height, &*self.store);
        }
        let mut documents = Vec::with_capacity(body.len());
        for (index, (bytes, outcome)) in (0..).zip(body.iter().zip(outcomes)) {
            if *outcome != Outcome::Committed {
                continue;
            }
            let known = (&mut *paths, &mut opened.columns);
            documents.extend(self.document(Place { height, index }, bytes, known)?);
            self.bytes += bytes.len();
        }
        self.documents += documents.len();
        opened.watermark =
            opened.watermark.after(height, header.id(), &opened.columns, documents.len());
        self.tell_height(height);
        Ok(documents)
    }

    /// The document of a committed transaction.
    fn document(
        &mut self,
        place: Place,
        bytes: &[u8],
        known: (&mut Paths, &mut Columns),
    ) -> Result<Option<FieldValues>, StoreError> {
        let Some(transaction) = Transaction::read_to_index(bytes) else { return Ok(None) };
        let kept =
            if transaction.makes() { None } else { self.assets.of(&transaction, &*self.store)? };
        let (mut data, origin, is_record) =
            kept.map_or((None, None, false), |it| (it.data, Some(it.origin), it.is_record));
        let mut replaced = None;
        match (transaction.asset().filter(|_| is_record), transaction.revision()) {
            (Some(record), Some(number)) => {
                replaced = records::place_of(&*self.store, record, number - 1)?
            }
            (Some(record), None) => {
                let revision = records::revision_at(&*self.store, record, place)?;
                data = revision.and_then(|bytes| Transaction::read_to_index(&bytes)?.data_text());
            }
            (None, _) => {}
        }
        let data = data.as_ref().and_then(|text| json::parse(text, Strictness::Lenient).ok());
        let fields = &self.state.fields;
        let mut document = fields.document(place, &transaction, (data, origin), known);
        document
            .0
            .extend(replaced.map(|it| (fields.short_id, FieldValue::Integer(REPLACED | pack(it)))));
        Ok(Some(document))
    }

    /// Commits the added documents together with the watermark, and makes them searchable.
    fn commit(&mut self, opened: &Opened, writer: &mut Writer) -> Result<(), FeedError> {
        let committing = Stopwatch::start();
        writer.commit(&opened.watermark.encode())?;
        opened.reader.reload()?;
        (self.committed, self.documents, self.bytes) = (opened.watermark.height, 0, 0);
        self.failures = 0;
        self.show(opened);
        self.state.needs_commit.store(false, Relaxed);
        if self.state.is_shown() && !self.logged.is_empty() {
            tracing::info!(
                target: LOG_TARGET, height = self.committed.0, "the search index is in order again"
            );
            self.logged.clear();
        }
        self.since_commit = Stopwatch::start();
        let Options { pause, pause_max, .. } = self.options;
        self.pause = (committing.elapsed() * PAUSE_PER_COMMIT).min(pause_max).max(pause);
        Ok(())
    }

    /// Publishes a snapshot, unless blocks are missing that were stored at the start.
    fn show(&mut self, opened: &Opened) {
        let height = opened.watermark.height;
        if height < self.goal {
            return;
        }
        let searcher = opened.reader.searcher();
        let columns = opened.columns.known();
        self.state.findings.mark_repaired(IndexProblem::Unusable);
        *self.state.snapshot.write() = Some(Arc::new(Snapshot { searcher, columns, height }));
        self.state.heights.send_replace(height);
    }

    /// Publishes the height of the last block that was read.
    fn tell_height(&self, height: Height) {
        *self.state.read.write() = Some(height);
        self.metrics.search_height.set(i64::try_from(height.0).unwrap_or(i64::MAX));
    }
}

/// Whether the disk has more free space than must be left for blocks.
fn has_room(path: &Path) -> bool {
    rustix::fs::statvfs(path).map_or(true, |disk| {
        let bytes = |blocks: u64| blocks.saturating_mul(disk.f_frsize);
        bytes(disk.f_bavail) >= FREE_BYTES_MIN.min(bytes(disk.f_blocks) / 10)
    })
}
