//! The tip of a store and its index, which change together. [`reading`] answers from them, and [`thread`] works behind
//! the commits.
//!
//! A thread that holds several locks takes them in this order: [`Work`], [`Head`], those of the [`Index`].

mod reading;
mod thread;

use std::{
    cell::Cell,
    sync::{Arc, OnceLock},
};

use cairn_base::{clock::Stopwatch, pace::Pace};
use cairn_ledger::{
    block::{Block, Header, Tip},
    ids::{BlockId, Hash, Height},
    limits::BLOCK_BYTES_MAX,
    state::StateHash,
};
use cairn_metrics::Histogram;
use parking_lot::RwLock;
use tokio::sync::watch;

pub(crate) use self::reading::read_from_index;
use super::{CheckedTo, DraftIndex, EncodedRows, Index, IndexDirectory, chunks::Sorter};
use crate::{
    BlockTree, DamageCounts, Findings, Problem, Rows, SnapshotPart, StoreError,
    chunk::refused,
    files::{damaged_path, exists, io_error},
    next_block::{NextBlock, assert_follows},
    rows::ParsedBlock,
    threads::Monitor,
};

/// The blocks of a store, from which its index is rebuilt.
pub(crate) trait StoredBlocks: Send + Sync {
    /// Reads a block. One that is damaged is recorded as such, and gives [`StoreError::Damaged`].
    fn read_rows(&self, height: Height) -> Result<ParsedBlock, StoreError>;

    /// Whether a block has to come from a peer.
    fn lacks(&self, height: Height) -> bool;

    /// The last pruned block; 0 if there is none.
    fn pruned_to(&self) -> Height;

    /// The indexer calls it when the index is durable up to a block.
    fn on_index_saved(&self, _height: Height, _block: BlockId) {}
}

/// If this environment variable is set, a program that is built for tests flushes its index every few blocks.
pub const SMALL_INDEX: &str = "CAIRN_SMALL_INDEX";

pub(super) fn is_small_index() -> bool {
    cfg!(feature = "testing") && std::env::var_os(SMALL_INDEX).is_some()
}

/// Limits that tests reduce.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Limits {
    /// The memtable is flushed at this weight. A transfer weighs about six.
    pub(crate) flush_weight: usize,
    /// Commits wait while the memtables weigh more. It is above `flush_weight`, so that commits go on during a flush.
    pub(crate) weight_max: usize,
    /// The maximum size of a chunk of a snapshot.
    pub(crate) chunk_bytes: usize,
}

impl Default for Limits {
    fn default() -> Self {
        let flush_weight = if is_small_index() { 200 } else { 256 * 1024 };
        Self { flush_weight, weight_max: flush_weight * 5 / 2, chunk_bytes: BLOCK_BYTES_MAX }
    }
}

impl Limits {
    /// The weight at which a replay at the start flushes. It is above what commits let the memtables reach, so a start
    /// after a crash replays the lost blocks without writing, and works on a full disk.
    pub(crate) fn replay_weight(self) -> usize {
        self.weight_max + self.flush_weight
    }
}

/// The last block, and the state after it.
#[derive(Debug)]
pub(crate) struct Head {
    pub(crate) tip: Tip,
    /// `None` if the store has not read it.
    pub(crate) header: Option<Header>,
    pub(crate) state: StateHash,
    /// It is below the tip only if it was behind at the start and has not caught up yet, as when it waits for a
    /// damaged block.
    pub(crate) index: Arc<Index>,
}

/// Requests to the thread, and its state.
#[derive(Debug, Default)]
struct Work {
    /// Flush, then end.
    is_stopping: bool,
    /// End immediately.
    is_abandoned: bool,
    /// Commits do not wait for the index.
    is_interrupted: bool,
    /// Why the index cannot be written any more.
    error: Option<String>,
    /// While a damaged index is being replaced, the next block that the new index needs.
    renewal: Option<Height>,
    /// For each [`thread::Task`] whose last attempt has failed, the time since then.
    failed: [Option<Stopwatch>; thread::Task::ALL.len()],
    /// How often the index was found damaged, and how often it was replaced.
    counts: DamageCounts,
}

/// The tip and the index of an open store, and the requests to the thread that writes the index.
pub(crate) struct Indexer {
    pub(crate) directory: IndexDirectory,
    pub(crate) limits: Limits,
    head: RwLock<Head>,
    blocks: Arc<dyn StoredBlocks>,
    work: Monitor<Work>,
    tips: watch::Sender<Height>,
    /// The durations of flushes.
    pub(crate) flush_seconds: OnceLock<Histogram>,
    findings: Findings,
    sorter: Sorter,
}

impl std::fmt::Debug for Indexer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Indexer").field("path", &self.directory.path).finish_non_exhaustive()
    }
}

impl Indexer {
    pub(crate) fn new(
        head: Head,
        blocks: Arc<dyn StoredBlocks>,
        limits: Limits,
        findings: &Findings,
    ) -> Self {
        Self {
            directory: head.index.directory.clone(),
            sorter: Sorter::new(&head.index.directory, limits.into()),
            limits,
            tips: watch::Sender::new(head.tip.height),
            head: RwLock::new(head),
            blocks,
            work: Monitor::default(),
            flush_seconds: OnceLock::new(),
            findings: findings.clone(),
        }
    }

    /// The index, whatever its height.
    pub(crate) fn index(&self) -> Arc<Index> {
        Arc::clone(&self.head.read().index)
    }

    pub(crate) fn height(&self) -> Height {
        self.head.read().tip.height
    }

    /// The header of the last block, if it has this height.
    pub(crate) fn header_at(&self, height: Height) -> Option<Header> {
        self.head.read().header.as_ref().filter(|header| header.height == height).cloned()
    }

    /// Waits until the index is not too far behind the commits.
    pub(crate) fn wait_for_capacity(&self) -> Result<(), StoreError> {
        let mut work = self.work.lock();
        loop {
            if let Some(why) = &work.error {
                let source = std::io::Error::other(why.clone());
                return Err(io_error("writing", &self.directory.path)(source));
            }
            // A thread that is stopping flushes only once more, so a wait for it might never end.
            if self.complete_index()?.weight() <= self.limits.weight_max || work.is_stopping {
                return Ok(());
            }
            if work.is_interrupted {
                let why = "the query index is behind, and the process is about to end".to_owned();
                return Err(StoreError::Unreachable(why));
            }
            self.work.wait(&mut work);
        }
    }

    /// Detects errors of the caller before these blocks are written. Returns the tip after them.
    ///
    /// # Panics
    /// Unless they follow the last block.
    pub(crate) fn assert_next(&self, blocks: &[NextBlock<'_>]) -> Tip {
        let head = self.head.read();
        let mut tip = head.tip.clone();
        let mut outputs = head.state.rows();
        for NextBlock { block, changes } in blocks {
            assert_follows(&tip, block);
            assert_eq!(
                (outputs + changes.created.len() as u64).checked_sub(changes.spent.len() as u64),
                Some(changes.state.rows()),
                "changes and their state hash count the same outputs"
            );
            tip = Tip::after(&block.header, changes.state.root());
            outputs = changes.state.rows();
        }
        tip
    }

    /// Shows the next block to readers. The caller has made the block durable.
    pub(crate) fn commit(&self, header: &Header, rows: EncodedRows, state: &StateHash) {
        let tip = Tip::after(header, state.root());
        let index = {
            let head = &mut *self.head.write();
            assert_eq!(header.height, head.tip.height.next(), "the tip advances by one block");
            head.index.push(header, rows, Some(state));
            head.tip = tip;
            head.header = Some(header.clone());
            head.state = state.clone();
            Arc::clone(&head.index)
        };
        if index.weight() >= self.limits.flush_weight || index.unspent.has_work() {
            self.wake();
        }
        self.tips.send_replace(header.height);
    }

    /// Adds a block below the tip, if the index has not read it. The caller has checked it.
    pub(crate) fn add_earlier(&self, block: &Block) -> Result<(), StoreError> {
        let index = self.index();
        let height = block.header.height;
        if index.progress(|progress| progress.is_unread(height)) {
            let foreign = |why| StoreError::Foreign(format!("block {height} {why}"));
            self.add_earlier_rows(&index, &Rows::from_block(block).map_err(foreign)?);
        }
        // The thread may be waiting for the repair of this block, to continue a rebuild of the index.
        self.wake();
        Ok(())
    }

    fn add_earlier_rows(&self, index: &Index, rows: &Rows) {
        let was_incomplete = self.snapshot_height().is_some();
        index.add_earlier(rows.height, EncodedRows::encode(rows));
        if was_incomplete && self.snapshot_height().is_none() {
            tracing::info!(target: "cairn_node::store::index", "the history before the snapshot is complete");
        }
    }

    /// Flushes if the memtables weigh more than [`Limits::weight_max`]. A store calls it before it adds blocks below
    /// the tip, because [`Self::wait_for_capacity`] bounds the memory only for commits.
    pub(crate) fn flush_if_full(&self) -> Result<(), StoreError> {
        let index = self.index();
        if index.weight() > self.limits.weight_max { self.flush(&index) } else { Ok(()) }
    }

    /// Adds a stored block that the index has not read, at a start or after the installation of a snapshot.
    pub(crate) fn add_stored_block(&self, height: Height) -> Result<(), StoreError> {
        let index = self.index();
        let rows = self.blocks.read_rows(height)?.rows;
        index.flush_above(self.limits.replay_weight())?;
        self.add_earlier_rows(&index, &rows);
        Ok(())
    }

    /// See [`crate::StoreWriter::set_past`]. The index saves the state at once: the embedded store starts from the
    /// state in its index, and could not compute the past during a replay if blocks are pruned. The store in TiKV
    /// starts from the state in its stored tip instead, which this does not change.
    pub(crate) fn set_past(&self, state: StateHash) -> Result<(), StoreError> {
        let head = &mut *self.head.write();
        // Only a hash with a past has the tree over the blocks.
        if head.state.blocks().is_some() {
            return Ok(());
        }
        // An index below the tip gets the state of the head when it has caught up.
        if head.index.height() == head.tip.height {
            head.index.update(|progress| progress.state = Some(state.clone()));
            // A flush may be repeated, and `RetryingStore` repeats a call that fails with `Unreachable`.
            head.index.flush().map_err(|error| StoreError::Unreachable(error.to_string()))?;
        }
        head.tip.state_root = state.root();
        head.state = state;
        Ok(())
    }

    /// Makes the index durable, so that the blocks up to a height can be pruned. From then on only a backup can rebuild it.
    pub(crate) fn prepare_pruning(&self, to: Height) -> Result<(), StoreError> {
        let index = self.complete_index()?;
        if self.work.lock().renewal.is_some() || exists(&self.directory.damage_note())? {
            return Err(StoreError::Unreachable("the query index is damaged".to_owned()));
        }
        index.update(|progress| progress.pruned_to = progress.pruned_to.max(to));
        self.flush(&index)
    }

    /// Makes all that an index has durable.
    pub(crate) fn flush(&self, index: &Index) -> Result<(), StoreError> {
        let watch = Stopwatch::start();
        let saved = index.flush()?;
        if let Some(histogram) = self.flush_seconds.get() {
            histogram.observe(watch.seconds());
        }
        // Commits may be waiting in `wait_for_capacity`, and the new run may make a merge due.
        self.wake();
        self.blocks.on_index_saved(saved.height, saved.block);
        Ok(())
    }

    /// Builds the index for [`crate::Snapshots::install`], and returns it with the hash of its state.
    pub(crate) fn build_draft(
        &self,
        last: &Block,
        state_root: Hash,
        tree: &BlockTree,
        parts: &mut dyn Iterator<Item = SnapshotPart>,
    ) -> Result<(DraftIndex, StateHash), StoreError> {
        if last.header.height <= self.height() {
            return Err(refused(format!("block {} is here already", last.header.height)));
        }
        let is_running = || self.check_running().is_ok();
        DraftIndex::from_snapshot(
            &self.directory,
            self.limits,
            last,
            state_root,
            tree,
            parts,
            &is_running,
        )
    }

    /// See [`crate::Snapshots::unfinished`].
    pub(crate) fn unfinished(&self) -> Option<crate::UnfinishedSnapshot> {
        DraftIndex::unfinished(&self.directory).filter(|snapshot| snapshot.height > self.height())
    }

    /// See [`crate::Snapshots::discard_unfinished`].
    pub(crate) fn discard_unfinished(&self) {
        DraftIndex::discard(&self.directory);
    }

    /// Continues with the finished draft. It does not notify the receivers of tips: the store first adds the earlier
    /// blocks that it has, and then calls [`Indexer::announce_tip`].
    pub(crate) fn take_draft(&self, last: &Header, state: StateHash) -> Result<(), StoreError> {
        let mut work = self.work.lock();
        let head = &mut *self.head.write();
        self.replace(head, &self.directory.draft())?;
        head.tip = Tip::after(last, state.root());
        head.header = Some(last.clone());
        head.state = state;
        // If the old index was damaged, it needs no replacement any more.
        work.renewal = None;
        Ok(())
    }

    pub(crate) fn announce_tip(&self) {
        self.tips.send_replace(self.height());
    }

    /// Puts a complete index from another directory in the place of the one in use.
    fn replace(&self, head: &mut Head, new: &IndexDirectory) -> Result<(), StoreError> {
        // Threads that still hold the old index must write nothing into the directory of the new one.
        *head.index.saved.lock() = None;
        self.directory.take(new)?;
        head.index = Arc::new(Index::read(&self.directory)?);
        Ok(())
    }

    /// Records that an index is damaged, and requests its rebuild unless it [is irreplaceable](Self::is_irreplaceable).
    pub(crate) fn report_damage(&self, index: &Arc<Index>, error: &StoreError) {
        // Locked first, so that another thread with the same damage returns only after the repair is requested.
        let mut work = self.work.lock();
        // An index that was replaced needs no repair, and the damage of one index is reported only once.
        if !Arc::ptr_eq(index, &self.index()) || !index.note_damage() {
            return;
        }
        let path = damaged_path(error, &self.directory.path);
        let is_irreplaceable = self.is_irreplaceable();
        if is_irreplaceable {
            let error = self.directory.irreplaceable(error);
            tracing::error!(target: "cairn_node::store::index", %error, "the query index of a pruned store is damaged");
            self.findings.add(Problem::IrreplaceableFile, path, error);
        } else {
            tracing::warn!(target: "cairn_node::store::index", path = %path.display(), why = %error, "a file is damaged or missing: it is made again");
            self.findings.add(Problem::DamagedIndexFile, path, error);
        }
        work.counts.damaged += 1;
        if !is_irreplaceable && work.renewal.is_none() {
            work.renewal = Some(Height(1));
        }
        self.work.wake();
    }

    /// Whether blocks are pruned, and no backup is known that has them.
    fn is_irreplaceable(&self) -> bool {
        self.is_pruned() && self.directory.backup.is_none()
    }

    fn is_pruned(&self) -> bool {
        self.blocks.pruned_to() > Height(0)
    }

    /// Reads the files of the index, and begins to replace it if they are damaged.
    pub(crate) fn scrub(&self, pace: &Pace<'_>) {
        self.scrub_from(&Cell::default(), pace);
    }

    /// Continues a scrub from a position, which it advances.
    pub(crate) fn scrub_from(&self, position: &Cell<CheckedTo>, pace: &Pace<'_>) {
        let index = self.index();
        // Other errors do not mean that the files are damaged, and the next pass reads them again.
        if let Err(error @ StoreError::Corrupt { .. }) = index.check_files(position, pace) {
            self.report_damage(&index, &error);
        }
        // The check may have found a damaged summary.
        self.wake();
    }

    /// Waits until the index is whole, or its rebuild has failed, or needs a block that has to come from a peer.
    ///
    /// # Errors
    /// When the index of a pruned store is still damaged then.
    pub(crate) fn wait_for_repairs(&self) -> Result<(), StoreError> {
        let mut work = self.work.lock();
        while self.is_repairing(&work) {
            self.work.wait(&mut work);
        }
        // A successful rebuild removes the damage note.
        if self.is_pruned() && exists(&self.directory.damage_note())? {
            return Err(self.directory.irreplaceable(&"a part of it cannot be read"));
        }
        if work.error.is_none() && work.renewal.is_none() && self.complete_index().is_ok() {
            for problem in
                [Problem::UnusableIndex, Problem::DamagedIndexFile, Problem::IndexWriteFailed]
            {
                self.findings.mark_repaired(problem);
            }
        }
        Ok(())
    }

    /// Adds the damage of the index to that of the blocks.
    pub(crate) fn add_damage_counts(&self, blocks: DamageCounts) -> DamageCounts {
        let own = self.work.lock().counts;
        let damaged = blocks.damaged + own.damaged;
        let repaired = blocks.repaired + own.repaired;
        DamageCounts { damaged, repaired, ..blocks }
    }

    fn wake(&self) {
        self.work.notify();
    }

    /// Fails when the process is about to end. Long work calls it between its steps.
    pub(crate) fn check_running(&self) -> Result<(), StoreError> {
        let work = self.work.lock();
        if work.is_stopping || work.is_abandoned || work.is_interrupted {
            Err(StoreError::Unreachable("the process is about to end".to_owned()))
        } else {
            Ok(())
        }
    }

    /// Lets commits fail instead of waiting for the index.
    pub(crate) fn interrupt(&self) {
        self.work.update(|work| work.is_interrupted = true);
        self.sorter.cancel();
    }

    /// Lets the thread flush and end.
    pub(crate) fn stop(&self) {
        self.work.update(|work| work.is_stopping = true);
        self.sorter.cancel();
    }

    /// Lets the thread end at once.
    pub(crate) fn abandon(&self) {
        self.work.update(|work| work.is_abandoned = true);
        self.sorter.cancel();
    }
}
