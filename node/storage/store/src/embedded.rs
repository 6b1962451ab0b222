//! The store on the validator's own volume.
//!
//! | part | holds | files |
//! |---|---|---|
//! | [`BlockFiles`] | the block log, its cache and its [`damage`] | [`segments`], [`record`], [`scan`] |
//! | [`State`] | tip, unspent [`outputs`], and the rows that the index does not have yet | |
//! | [`StateFiles`] | the thread that saves the state | [`snapshot`] |
//! | [`QueryIndex`] | the index that reads use | [`index`] |
//! | [`Indexer`] | the thread that writes it; [`Renewal`] replaces a damaged or partial one | |
//! | [`Chunks`] | the state at a height, for a validator that joins | |
//! | [`Scrub`] | the thread that finds damage in all files | |
//!
//! One record and one fdatasync of the block log commit a block with outcomes, certificate and position
//! in the ordered log. Everything else is rebuilt from it. [`opening`] and [`replay`] are the start;
//! [`install`] begins with the state of a peer, and [`backfill`] is the history before it. [`erasing`]
//! and [`pruning`] remove data.
//!
//! A thread that holds several locks takes them in this order: [`Embedded::unswept`],
//! [`Renewal::new_index`], [`StateFiles::writer`], [`BlockFiles::rewriting`], [`Work`], [`State`],
//! [`QueryIndex::open`], the others of [`BlockFiles`].

pub(crate) mod backfill;
mod block_files;
mod chunks;
mod cores;
mod damage;
mod erasing;
mod index;
mod indexing;
mod install;
mod last_spent;
mod opening;
pub(crate) mod outputs;
mod pruning;
mod query_index;
mod reading;
mod record;
mod renewal;
mod replay;
mod scan;
mod scrub;
mod segments;
mod snapshot;
mod state;
mod state_files;
#[cfg(test)]
mod tests;

use std::{
    path::Path,
    sync::{Arc, OnceLock},
    time::Duration,
};

use cairn_base::{clock::Stopwatch, pace::Pace};
use cairn_ledger::{
    block::Block,
    genesis::Genesis,
    ids::{Hash, Height},
    limits::BLOCK_BYTES_MAX,
    protocol::Protocol,
    state::{Changes, StateHash},
};
use cairn_metrics::Histogram;
use parking_lot::{Mutex, RwLock};
use tokio::sync::watch;

use self::{
    block_files::BlockFiles, chunks::Chunks, index::Index, indexing::Indexer,
    last_spent::LastSpent, opening::Opened, query_index::QueryIndex, renewal::Renewal,
    scrub::Scrub, state::State, state_files::StateFiles,
};
use super::{
    DamageCounts, DamagedBlocks, Findings, Maintenance, SnapshotPart, Snapshots, Store, StoreError,
    StoreStatus, StoreWriter,
    files::Directory,
    pool,
    rows::Rows,
    threads::{Monitor, Workers},
};
pub use crate::IdRange;

/// Its files and directories in the data directory.
const FILES: [&str; 6] = [
    install::DIRECTORY,
    renewal::DIRECTORY,
    query_index::DIRECTORY,
    "index.damaged",
    snapshot::DIRECTORY,
    "blocks",
];

/// Limits that tests reduce.
#[derive(Clone, Copy, Debug)]
struct Options {
    segment_bytes: u64,
    /// A snapshot is written after this many bytes of changes, or more if the state is large.
    delta_bytes: u64,
    /// The rows of pending blocks are written to the index when they have this weight in total.
    /// Until then they are in memory, and are read again after a crash.
    index_weight: usize,
    /// Commits wait while the pending rows have a greater weight. A transaction usually has two or
    /// three rows, but may have a thousand.
    pending_weight_max: usize,
    /// The maximum size of a chunk of a snapshot.
    chunk_bytes: usize,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            segment_bytes: segments::SEGMENT_BYTES,
            delta_bytes: 16 * 1024 * 1024,
            index_weight: 128 * 1024,
            pending_weight_max: 256 * 1024,
            chunk_bytes: BLOCK_BYTES_MAX,
        }
    }
}

/// Blocks and state in a directory.
#[derive(Debug)]
pub struct Embedded {
    blocks: Arc<BlockFiles>,
    state: Arc<RwLock<State>>,
    state_files: Arc<StateFiles>,
    index: Arc<QueryIndex>,
    indexer: Arc<Indexer>,
    chunks: Arc<Chunks>,
    scrub: Arc<Scrub>,
    /// It is locked while blocks are pruned, or a snapshot is installed.
    unswept: Mutex<pruning::Unswept>,
    tips: watch::Sender<Height>,
    work: Arc<Monitor<Work>>,
    workers: Workers,
    /// Dropped last, so that the directory stays locked until then.
    directory: Arc<Directory>,
}

/// Requests to the background threads.
#[derive(Debug, Default)]
struct Work {
    /// Index all blocks, then end.
    stopping: bool,
    /// End immediately.
    abandoned: bool,
    /// Commits do not wait for the index.
    interrupted: bool,
    /// Why the index cannot be written any more.
    index_error: Option<String>,
    /// The next block for the index that replaces a damaged or partial one, while there is one.
    renewal: Option<Height>,
    /// Why the last attempt at that failed, and when.
    renewal_error: Option<(String, Stopwatch)>,
}

impl Embedded {
    /// Opens the store in a directory, which is created if necessary, and locked until the store is
    /// dropped.
    ///
    /// # Errors
    /// [`StoreError::InUse`], [`StoreError::FormatTooNew`]; [`StoreError::Foreign`] when the directory
    /// belongs to another chain; [`StoreError::Corrupt`] when a committed block is damaged and cannot
    /// be fetched. Damaged snapshots and indexes cause no error: they are rebuilt.
    pub fn open(
        directory: &Path,
        genesis: Arc<Genesis>,
        damaged: DamagedBlocks,
    ) -> Result<Self, StoreError> {
        Self::open_recording(directory, genesis, damaged, &Findings::ignored())
    }

    /// Like [`Embedded::open`], with half as many pending rows. A restore commits without a pause, and
    /// needs the memory for the blocks that it checks ahead.
    ///
    /// # Errors
    /// Those of [`Embedded::open`].
    pub fn open_to_fill(directory: &Path, genesis: Arc<Genesis>) -> Result<Self, StoreError> {
        let (mut options, findings) = (Options::default(), &Findings::ignored());
        options.index_weight /= 2;
        options.pending_weight_max /= 2;
        let opened = Opened::open(directory, genesis, DamagedBlocks::Refuse, options, findings)?;
        Self::start(opened, options, findings)
    }

    /// Like [`Embedded::open`], and adds to `findings` what is wrong, now and later.
    ///
    /// # Errors
    /// Those of [`Embedded::open`].
    pub fn open_recording(
        directory: &Path,
        genesis: Arc<Genesis>,
        damaged: DamagedBlocks,
        findings: &Findings,
    ) -> Result<Self, StoreError> {
        let options = Options::default();
        Self::start(
            Opened::open(directory, genesis, damaged, options, findings)?,
            options,
            findings,
        )
    }

    /// Opens the store in the directory of an open store in TiKV.
    ///
    /// # Errors
    /// Those of [`Embedded::open`] with [`DamagedBlocks::Refuse`].
    pub fn open_beside(
        directory: Arc<Directory>,
        genesis: Arc<Genesis>,
    ) -> Result<Self, StoreError> {
        let (options, findings) = (Options::default(), &Findings::ignored());
        let opened = Opened::read(directory, genesis, DamagedBlocks::Refuse, options, findings)?;
        Self::start(opened, options, findings)
    }

    /// Its locked directory.
    pub fn directory(&self) -> Arc<Directory> {
        Arc::clone(&self.directory)
    }

    /// Whether a directory has files of such a store.
    pub fn is_in(directory: &Path) -> bool {
        FILES.iter().any(|name| directory.join(name).exists())
    }

    /// Deletes a store that is not open.
    ///
    /// # Errors
    /// When a file cannot be removed. The call may be repeated.
    pub fn delete(directory: &Directory) -> Result<(), StoreError> {
        directory.remove(&FILES)
    }

    /// Starts the threads.
    fn start(opened: Opened, options: Options, findings: &Findings) -> Result<Self, StoreError> {
        pool::start();
        let store = Self::connect(opened, options, findings);
        let (indexer, directory) = (Arc::clone(&store.indexer), store.blocks.directory());
        store.workers.spawn("index", directory, move || indexer.run())?;
        let (files, chunks) = (Arc::clone(&store.state_files), Arc::clone(&store.chunks));
        store.workers.spawn("snapshot", directory, move || files.run(|| chunks.forget_unused()))?;
        Ok(store)
    }

    /// Makes the parts. Each refers only to those before it.
    fn connect(opened: Opened, options: Options, findings: &Findings) -> Self {
        let Opened { blocks, index, state, writer, directory } = opened;
        let renewal = index.as_ref().and_then(Index::partial_to).map(|_| Height(1));
        let work = Arc::new(Monitor::new(Work { renewal, ..Work::default() }));
        let tips = watch::Sender::new(state.tip.height);
        let (blocks, state) = (Arc::new(blocks), Arc::new(RwLock::new(state)));
        let state_files = Arc::new(StateFiles {
            writer: Mutex::new(writer),
            directory: directory.join(snapshot::DIRECTORY),
            delta_bytes: options.delta_bytes,
            seconds: OnceLock::new(),
            state: Arc::clone(&state),
            blocks: Arc::clone(&blocks),
            work: Arc::clone(&work),
            findings: findings.clone(),
        });
        let index = Arc::new(QueryIndex {
            open: RwLock::new(index),
            path: directory.join(query_index::DIRECTORY),
            state: Arc::clone(&state),
            blocks: Arc::clone(&blocks),
            work: Arc::clone(&work),
            findings: findings.clone(),
        });
        let renewal = Renewal {
            new_index: Mutex::default(),
            path: directory.join(renewal::DIRECTORY),
            index_weight: options.index_weight,
            current: Arc::clone(&index),
            state_files: Arc::clone(&state_files),
            state: Arc::clone(&state),
            blocks: Arc::clone(&blocks),
            work: Arc::clone(&work),
            findings: findings.clone(),
        };
        let indexer = Arc::new(Indexer {
            options,
            index: Arc::clone(&index),
            renewal,
            state: Arc::clone(&state),
            blocks: Arc::clone(&blocks),
            work: Arc::clone(&work),
            findings: findings.clone(),
        });
        let scrub = Arc::new(Scrub {
            index: Arc::clone(&index),
            state_files: Arc::clone(&state_files),
            directory: Arc::clone(&directory),
            state: Arc::clone(&state),
            blocks: Arc::clone(&blocks),
            work: Arc::clone(&work),
            findings: findings.clone(),
        });
        let is_pruned = blocks.log().pruned_to() > Height(0);
        let last_spent = LastSpent::open(state_files.directory.join("spent"), is_pruned);
        let chunks = Arc::new(Chunks::new(Arc::clone(&index), last_spent, options.chunk_bytes));
        let workers = Workers::default();
        Self {
            blocks,
            state,
            state_files,
            index,
            indexer,
            chunks,
            scrub,
            unswept: Mutex::default(),
            tips,
            work,
            workers,
            directory,
        }
    }

    /// Ends long work when the process is about to end.
    fn check_running(&self) -> Result<(), StoreError> {
        let work = self.work.lock();
        match work.stopping || work.interrupted {
            true => Err(StoreError::Unreachable("the process is about to end".to_owned())),
            false => Ok(()),
        }
    }

    /// Records the duration of each snapshot in this histogram.
    pub fn count_snapshots(&self, seconds: Histogram) {
        // A second histogram is ignored.
        let _ = self.state_files.seconds.set(seconds);
    }

    /// See [`Snapshots::output_count`].
    pub fn output_count(&self) -> u64 {
        self.chunks.output_count()
    }

    /// See [`Snapshots::chunk`].
    ///
    /// # Errors
    /// Those of that method.
    pub fn chunk(&self, height: Height, range: IdRange) -> Result<Option<Vec<u8>>, StoreError> {
        self.chunks.chunk(self, height, range)
    }

    /// See [`Snapshots::first_absent`].
    pub fn first_absent(&self) -> Option<Height> {
        self.blocks.damage().first_absent()
    }

    /// See [`Snapshots::absent_count`].
    pub fn absent_count(&self) -> usize {
        self.blocks.damage().absent.len()
    }

    /// See [`crate::StoreReader::snapshot_height`].
    pub fn snapshot_height(&self) -> Option<Height> {
        self.index.partial_to()
    }
}

impl Drop for Embedded {
    fn drop(&mut self) {
        self.work.update(|work| work.abandoned = true);
        self.workers.join();
    }
}

impl Store for Embedded {
    fn snapshots(&self) -> Option<&dyn Snapshots> {
        Some(self)
    }

    fn status(&self) -> StoreStatus {
        StoreStatus { name: Some("embedded"), change: None }
    }

    fn interrupt(&self) {
        self.work.update(|work| work.interrupted = true);
    }

    fn stop(&self) {
        self.work.update(|work| work.stopping = true);
        self.workers.join();
        self.chunks.last_spent.save();
    }
}

impl StoreWriter for Embedded {
    fn set_past(&self, state: StateHash) -> Result<(), StoreError> {
        self.state_files.set_past(state)
    }

    fn commit(&self, block: &Arc<Block>, changes: &Changes) -> Result<(), StoreError> {
        {
            // Detects errors of the caller before anything is written.
            let state = self.state.read();
            super::assert_next(&state.tip, block);
            let after = state.outputs.len() + changes.created.len() as u64;
            assert_eq!(
                after - changes.spent.len() as u64,
                changes.state.rows(),
                "changes and their state hash count the same outputs"
            );
        }
        self.indexer.wait_for_index()?;
        self.directory.prepare_for(&block.header, self.blocks.genesis())?;
        let (rows, appended) =
            pool::join(block.body.len(), || Rows::of(block, changes), || self.blocks.append(block));
        appended?;
        self.blocks.cache(block, None);
        self.chunks.last_spent.add(&self.state.read().outputs, changes);
        self.state.write().apply(block, rows, changes);
        self.work.notify();
        self.tips.send_replace(block.header.height);
        Ok(())
    }

    fn require(&self, protocol: Protocol) -> Result<(), StoreError> {
        self.directory.require(protocol, self.blocks.genesis())
    }
}

impl Maintenance for Embedded {
    fn damage_counts(&self) -> DamageCounts {
        self.blocks.damage().counts()
    }

    fn scrub(&self) -> Result<(), StoreError> {
        self.scrub.run(&Pace::at_once());
        self.scrub.wait_for_repairs();
        self.index.check_replaceable()?;
        if self.blocks.genesis().validators().len() > 1 {
            let _rewriting = self.blocks.rewriting();
            self.damaged().into_iter().try_for_each(|height| self.blocks.log().give_up(height))?;
        }
        Ok(())
    }

    fn scrub_every(&self, period: Duration) -> Result<(), StoreError> {
        let scrub = Arc::clone(&self.scrub);
        self.workers.spawn("scrub", self.blocks.directory(), move || scrub.run_periodically(period))
    }

    fn damaged(&self) -> Vec<Height> {
        self.blocks.damage().heights.iter().copied().collect()
    }

    fn repair(&self, block: &Block) -> Result<(), StoreError> {
        let may_be_erased = self.directory.requires(Protocol::V3, self.blocks.genesis());
        if self.blocks.repair(block, may_be_erased, || self.state.read().tip.clone())? {
            // The index may wait for this block.
            self.work.notify();
        }
        Ok(())
    }

    fn distrust(&self, height: Height) {
        self.blocks.distrust(height);
    }

    fn erase(
        &self,
        heights: &[Height],
        edit: &mut dyn FnMut(&mut Block),
    ) -> Result<(), StoreError> {
        self.erase_blocks(heights, edit)
    }

    fn prune(&self, to: Height) -> Result<Height, StoreError> {
        self.prune_blocks(to)
    }

    fn prunable_for(&self, bytes: u64) -> Height {
        self.height_for(bytes)
    }

    fn block_bytes(&self) -> u64 {
        let (log, mut bytes) = (self.blocks.log(), 0);
        log.visit(log.kept(), |_, span| bytes += span.bytes());
        bytes
    }
}

impl Snapshots for Embedded {
    fn output_count(&self) -> u64 {
        Self::output_count(self)
    }

    fn chunk(&self, height: Height, range: IdRange) -> Result<Option<Vec<u8>>, StoreError> {
        Self::chunk(self, height, range)
    }

    fn install(
        &self,
        last: &Block,
        state_root: Hash,
        parts: &mut dyn Iterator<Item = SnapshotPart>,
    ) -> Result<(), StoreError> {
        self.install_parts(last, state_root, parts)
    }

    fn first_absent(&self) -> Option<Height> {
        Self::first_absent(self)
    }

    fn absent_count(&self) -> usize {
        Self::absent_count(self)
    }
}
