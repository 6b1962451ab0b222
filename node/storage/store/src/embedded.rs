//! The store on the validator's own volume.
//!
//! | part | holds | files |
//! |---|---|---|
//! | [`BlockFiles`] | the block log, its cache and its [`damage`] | [`segments`], [`record`], [`scan`] |
//! | [`Indexer`] | the tip, the index, and the thread that writes it | [`crate::index`] |
//! | [`Scrub`] | the thread that finds damage in the store's files | [`scrub`] |
//!
//! One record and one fdatasync of the block log commit a block with outcomes, certificate and position
//! in the ordered log. Everything else is rebuilt from it. [`opening`] and [`replay`] are the start, and
//! [`conversion`] the first start after an earlier version. [`erasing`] and [`pruning`] remove data.
//!
//! The *place* of a block says where its record is in the log. A validator that joins begins with a *snapshot* of the
//! state instead of the first block. The blocks before that snapshot are *absent* until it has fetched them.
//!
//! A thread that holds several locks takes them in this order: [`Embedded::pruning`], [`BlockFiles::rewriting`],
//! those of the [`Indexer`], the others of [`BlockFiles`].

mod block_files;
mod conversion;
mod cores;
mod damage;
mod erasing;
mod heights;
mod opening;
mod pruning;
mod reading;
mod record;
mod refill;
mod replay;
mod scan;
mod scrub;
mod segments;
mod temporary_copy;
#[cfg(test)]
mod tests;

use std::{path::Path, sync::Arc, time::Duration};

use cairn_base::pace::Pace;
use cairn_ledger::{
    block::Block,
    genesis::Genesis,
    ids::{Hash, Height},
    state::{Changes, StateHash},
};
use cairn_metrics::Histogram;
use parking_lot::Mutex;

pub use self::temporary_copy::TemporaryCopy;
use self::{block_files::BlockFiles, opening::Opened, scrub::Scrub};
use crate::{
    BackupBlocks, DamageCounts, DamagedBlocks, Findings, IdRange, Maintenance, SnapshotPart,
    Snapshots, Store, StoreError, StoreStatus, StoreWriter,
    files::{Directory, damaged_path, exists},
    index::{Indexer, Limits, StoredBlocks},
    next_block::NextBlock,
    pool,
    threads::Workers,
};

/// The store's files and directories in the data directory. `index/directory.rs` explains those of the index. The
/// file `store.json` and the tree of blocks are not listed, because the store in TiKV shares them.
///
/// The order does not matter. Only an obsolete store is deleted: it is never opened again, and an interrupted deletion
/// is repeated.
const FILES: [&str; 9] = [
    "index-partial",
    "index-new",
    "index-removed",
    "index-unusable",
    opening::INDEX,
    "index.damaged",
    conversion::SNAPSHOT,
    scrub::POSITION,
    "blocks",
];

/// Limits that tests reduce.
#[derive(Clone, Copy, Debug)]
struct Options {
    segment_bytes: u64,
    index: Limits,
}

impl Default for Options {
    fn default() -> Self {
        Self { segment_bytes: segments::SEGMENT_BYTES, index: Limits::default() }
    }
}

/// Blocks and state in a directory.
#[derive(Debug)]
pub struct Embedded {
    blocks: Arc<BlockFiles>,
    index: Arc<Indexer>,
    scrub: Arc<Scrub>,
    /// It is locked while blocks are pruned, or a snapshot is installed.
    pruning: Mutex<()>,
    workers: Workers,
    /// Dropped last, so that the directory stays locked until then.
    directory: Arc<Directory>,
}

impl Embedded {
    /// Opens the store in a directory, which is created if necessary, and locked until the store is
    /// dropped.
    ///
    /// # Errors
    /// [`StoreError::InUse`], [`StoreError::FormatTooNew`]; [`StoreError::Foreign`] when the directory
    /// belongs to another chain; [`StoreError::Corrupt`] when a committed block is damaged and cannot
    /// be fetched. A damaged index is rebuilt from the blocks. If some of these are pruned and the store has no peers,
    /// it causes [`StoreError::Corrupt`] too.
    pub fn open(
        directory: &Path,
        genesis: Arc<Genesis>,
        on_damage: DamagedBlocks,
    ) -> Result<Self, StoreError> {
        Self::open_recording(directory, genesis, on_damage, None, &Findings::ignored())
    }

    /// Like [`Embedded::open`], and adds to `findings` what is wrong, now and later. With `backup`, a pruned
    /// store rebuilds its index too, and a store without peers replaces lost blocks.
    ///
    /// # Errors
    /// Those of [`Embedded::open`].
    pub fn open_recording(
        directory: &Path,
        genesis: Arc<Genesis>,
        on_damage: DamagedBlocks,
        backup: Option<BackupBlocks>,
        findings: &Findings,
    ) -> Result<Self, StoreError> {
        let options = Options::default();
        let opened = Opened::open(directory, genesis, on_damage, backup, options, findings)?;
        Self::start(opened, options, findings)
    }

    /// Opens the store in the directory of an open store in TiKV, as the copy in a change of stores.
    ///
    /// # Errors
    /// Those of [`Embedded::open`] with [`DamagedBlocks::Refuse`].
    pub fn open_beside(
        directory: Arc<Directory>,
        genesis: Arc<Genesis>,
    ) -> Result<Self, StoreError> {
        let options = Options::default();
        let findings = &Findings::ignored();
        // No peer repairs a copy, so damage fails the opening. After the switch, peers repair this store like any
        // other, so `has_peers` is set below. The genesis gives only an estimate, because the validators may have
        // changed. The flag decides no repair: it affects only how damage is reported, and what `scrub` records.
        let has_peers = genesis.validators().len() > 1;
        let mut opened =
            Opened::read(directory, genesis, DamagedBlocks::Refuse, options, findings)?;
        opened.blocks.has_peers = has_peers;
        Self::start(opened, options, findings)
    }

    /// Its locked directory.
    pub fn directory(&self) -> Arc<Directory> {
        Arc::clone(&self.directory)
    }

    /// Whether a directory has files of such a store.
    ///
    /// # Errors
    /// When the system cannot tell.
    pub fn is_in(directory: &Path) -> Result<bool, StoreError> {
        for name in FILES {
            if exists(&directory.join(name))? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Whether an error of the store in a directory is about its index.
    pub fn is_about_index(directory: &Path, error: &StoreError) -> bool {
        damaged_path(error, directory).starts_with(directory.join(opening::INDEX))
    }

    /// Deletes a store that is not open.
    ///
    /// # Errors
    /// When a file cannot be removed. The call may be repeated.
    pub fn delete(directory: &Directory) -> Result<(), StoreError> {
        directory.remove(&FILES)
    }

    /// Connects the parts, and starts the thread of the index.
    fn start(opened: Opened, options: Options, findings: &Findings) -> Result<Self, StoreError> {
        pool::start();
        let blocks = Arc::new(opened.blocks);
        let directory = opened.directory;
        let index = Arc::new(Indexer::new(opened.head, blocks.clone(), options.index, findings));
        let scrub = Arc::new(Scrub {
            blocks: Arc::clone(&blocks),
            index: Arc::clone(&index),
            directory: Arc::clone(&directory),
            findings: findings.clone(),
        });
        let store = Self {
            blocks,
            index: Arc::clone(&index),
            scrub,
            pruning: Mutex::default(),
            workers: Workers::default(),
            directory,
        };
        store.index_stored_blocks()?;
        store.workers.spawn("index", store.blocks.directory(), move || index.run())?;
        Ok(store)
    }

    /// Adds to the index each unread block that the log has. A block is *unread* if the index began with a state that
    /// includes it, and so lacks its rows.
    fn index_stored_blocks(&self) -> Result<(), StoreError> {
        let unread = self.index.index().progress(|progress| progress.unread.clone());
        let first_kept = self.blocks.pruned_to().next();
        let heights =
            unread.into_iter().flat_map(|range| range.start.max(first_kept).0..range.end.0);
        for height in heights.map(Height).filter(|height| !self.blocks.lacks(*height)) {
            match self.index.add_stored_block(height) {
                // A damaged block is now listed for a repair, which adds it to the index.
                Ok(()) | Err(StoreError::Damaged { .. }) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Records the duration of each flush of the index in this histogram.
    pub fn count_flushes(&self, seconds: Histogram) {
        // A second histogram is ignored.
        let _ = self.index.flush_seconds.set(seconds);
    }
}

impl Drop for Embedded {
    fn drop(&mut self) {
        self.index.abandon();
        self.workers.join();
    }
}

impl Store for Embedded {
    fn snapshots(&self) -> Option<&dyn Snapshots> {
        Some(self)
    }

    fn status(&self) -> StoreStatus {
        StoreStatus { name: Some("embedded"), ..StoreStatus::default() }
    }

    fn interrupt(&self) {
        self.index.interrupt();
    }

    fn stop(&self) {
        self.index.stop();
        self.workers.join();
    }
}

impl StoreWriter for Embedded {
    fn set_past(&self, state: StateHash) -> Result<(), StoreError> {
        self.index.set_past(state)
    }

    fn commit(&self, block: &Arc<Block>, changes: &Changes) -> Result<(), StoreError> {
        let next = NextBlock { block, changes };
        self.index.assert_next(&[next]);
        self.index.wait_for_capacity()?;
        // The sync in `store_next` commits the block. Another thread encodes its rows meanwhile.
        let (rows, appended) =
            pool::join(block.body.len(), || next.encode_rows(), || self.blocks.store_next(block));
        appended?;
        self.blocks.cache_committed(block);
        self.index.commit(&block.header, rows, &changes.state);
        Ok(())
    }
}

impl Maintenance for Embedded {
    fn unloaded_filter_bytes(&self) -> u64 {
        self.index.index().unloaded_filter_bytes()
    }

    fn damage_counts(&self) -> DamageCounts {
        self.scrub.counts()
    }

    fn scrub(&self) -> Result<(), StoreError> {
        self.scrub.run(&Pace::at_once());
        self.index.wait_for_repairs()?;
        // The next opening reads no old block. So the damaged blocks lose their places, and that opening lists them as
        // missing. Without peers they keep their places, because a store that lacks a block would not open.
        if self.blocks.has_peers {
            let _rewriting = self.blocks.rewriting();
            for height in self.damaged() {
                self.blocks.log().give_up(height)?;
            }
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
        self.index.flush_if_full()?;
        let is_stored = self.blocks.repair(block, || self.index.tip())?;
        if is_stored { self.index.add_earlier(block) } else { Ok(()) }
    }

    fn find_forgotten(&self, to: Height) -> Result<(), StoreError> {
        self.blocks.take_forgotten(to, self.index.header_at(self.index.height()).as_ref())
    }

    fn first_unindexed(&self) -> Option<Height> {
        self.index.first_unindexed()
    }

    fn index_pruned(&self, block: &Block) -> Result<(), StoreError> {
        self.index.flush_if_full()?;
        self.index.add_earlier(block)
    }

    fn distrust(&self, height: Height) {
        self.blocks.distrust(height);
    }

    fn erase(
        &self,
        heights: &[Height],
        edit: &mut dyn FnMut(&mut Block),
    ) -> Result<(), StoreError> {
        self.scrub.erase_blocks(heights, edit)
    }

    fn prune(&self, to: Height) -> Result<Height, StoreError> {
        self.prune_blocks(to)
    }

    fn prune_height_for(&self, bytes: u64) -> Height {
        // Nothing more is prunable while the places cannot be read.
        self.blocks.log().height_for(bytes).unwrap_or_else(|_| self.blocks.pruned_to())
    }

    fn block_bytes(&self) -> u64 {
        // The trait has no error for this, so the size is 0 while the places cannot be read.
        self.blocks.log().kept_bytes().unwrap_or_default()
    }
}

impl Snapshots for Embedded {
    fn output_count(&self) -> u64 {
        self.index.output_count()
    }

    fn chunk(&self, height: Height, range: IdRange) -> Result<Option<Vec<u8>>, StoreError> {
        self.index.chunk(height, range)
    }

    fn wait_for_chunk(&self, height: Height, range: IdRange) {
        self.index.wait_for_chunk(height, range);
    }

    fn unfinished(&self) -> Option<crate::UnfinishedSnapshot> {
        self.index.unfinished()
    }

    fn discard_unfinished(&self) {
        self.index.discard_unfinished();
    }

    /// Builds the new index beside the old one, as a *draft*, writes the block `last` to the log, and then puts the
    /// draft in place. After a crash before the draft is finished, the store opens with the old index. The log may have
    /// `last` then, but the replay ends at the first block that the log lacks.
    fn install(
        &self,
        last: &Block,
        state_root: Hash,
        parts: &mut dyn Iterator<Item = SnapshotPart>,
    ) -> Result<(), StoreError> {
        let (draft, state) =
            self.index.build_draft(last, state_root, &self.directory.block_tree, parts)?;
        let _pruning = self.pruning.lock();
        self.blocks.store_after_gap(self.index.height(), last, &self.directory.block_tree)?;
        draft.finish()?;
        // The store begins anew, so the blocks that it had pruned become absent like all others before the snapshot.
        self.blocks.set_pruned(Height(0))?;
        self.index.take_draft(&last.header, state)?;
        self.index_stored_blocks()?;
        self.index.announce_tip();
        Ok(())
    }

    fn first_absent(&self) -> Option<Height> {
        self.blocks.damage().absent.first()
    }

    fn absent_count(&self) -> usize {
        self.blocks.damage().absent.count() as usize
    }
}
