//! Opens a store: from the snapshot, the query index and the blocks after both.
//!
//! Damage is repaired at the lowest possible cost. A damaged snapshot or index is rebuilt from the
//! blocks. Damaged blocks are fetched from peers ([`DamagedBlocks::Fetch`]): one at a time if the
//! state after them is known; otherwise the log ends before the first damaged one, and the chain
//! fetches the rest.

use std::{
    fs, mem, panic,
    path::{Path, PathBuf},
    sync::{Arc, OnceLock},
    thread,
};

use cairn_ledger::{
    genesis::Genesis,
    ids::{ChainId, Height},
};
use parking_lot::{Condvar, Mutex, RwLock};
use tokio::sync::watch;

use super::{
    Options, Shared, State, Work,
    index::{Index, IndexedBlock},
    indexing::lower_priority,
    install,
    record::Framing,
    renewal,
    repair::Damage,
    replay::{Blocks, Replay, Replayed},
    scan::Scan,
    segments::{self, Known, Log},
    snapshot::{self, Keeper, Kept},
};
use crate::{DamagedBlocks, StoreError, files::Directory, pending::Pending};

impl Shared {
    pub(super) fn open(
        path: &Path,
        genesis: Arc<Genesis>,
        damaged: DamagedBlocks,
        options: Options,
    ) -> Result<Self, StoreError> {
        let alone = (genesis.validators().len() == 1).then(|| genesis.chain());
        let opened = Self::try_open(path, genesis, damaged, options);
        let (Err(StoreError::Corrupt { path: file, at, what }), Some(chain)) = (&opened, alone)
        else {
            return opened;
        };
        // A single validator has no peers, so the error lists the intact blocks.
        let (directory, framing) = (path.join("blocks"), Framing::new(&chain));
        let segment_bytes = options.segment_bytes;
        let scan = Scan { directory: &directory, framing: &framing, segment_bytes };
        let what = format!("{what}; {}", scan.intact()?);
        Err(StoreError::Corrupt { path: file.clone(), at: *at, what })
    }

    fn try_open(
        path: &Path,
        genesis: Arc<Genesis>,
        damaged: DamagedBlocks,
        options: Options,
    ) -> Result<Self, StoreError> {
        let chain = genesis.chain();
        let directory = Directory::claim(path, chain, |path| {
            segments::are_of_chain(&path.join("blocks"), &chain)
        })?;
        // A replacement that was not complete. Where it cannot be removed, it takes space only.
        for name in [renewal::DIRECTORY, install::DIRECTORY] {
            let _ = fs::remove_dir_all(directory.join(name));
        }
        let (blocks, snapshots) = (directory.join("blocks"), directory.join("snapshot"));
        let index_path = directory.join("index");
        let (kept, (index, indexed_block)) = read_derived(&snapshots, &index_path, &chain)?;
        let index = Some(index);
        let mut opening = Opening {
            genesis,
            damaged,
            options,
            snapshots,
            index_path,
            kept,
            index,
            indexed_block,
        };
        let committed = indexed_block
            .map_or(Height(0), |indexed_block| indexed_block.height)
            .max(opening.kept.end.height);
        let absent_to = Height(opening.partial_to().map_or(0, |last| last.0 - 1));
        let known = Known { spans: mem::take(&mut opening.kept.spans), committed, absent_to };
        let (log, missing) = Log::open(&blocks, &chain, options.segment_bytes, known, damaged)?;
        let (replayed, keeper) = opening.replay(&blocks, &log)?;
        let Replayed { tip, header, state: hash, outputs, pending, damaged } = replayed;
        let missing = missing.into_iter().filter(|height| *height <= tip.height);
        let partial_to = opening.partial_to();
        let (absent, damaged) =
            damaged.into_iter().chain(missing).partition(|height| Some(*height) < partial_to);
        let Opening { genesis, index, .. } = opening;
        Ok(Self {
            genesis,
            options,
            blocks,
            log,
            index: RwLock::new(index),
            tips: watch::Sender::new(tip.height),
            renewal: Mutex::default(),
            spent_since: Mutex::default(),
            state: RwLock::new(State { tip, header, hash, outputs, pending }),
            keeper: Mutex::new(keeper),
            recent: Mutex::default(),
            damage: Mutex::new(Damage::of(damaged, absent)),
            work: Mutex::new(Work { renewal: partial_to.map(|_| Height(1)), ..Work::default() }),
            snapshot_seconds: OnceLock::new(),
            changed: Condvar::new(),
            directory,
        })
    }
}

/// Reads the snapshot and opens the index in parallel, because both may take long.
fn read_derived(
    snapshots: &Path,
    index: &Path,
    chain: &ChainId,
) -> Result<(Kept, (Index, Option<IndexedBlock>)), StoreError> {
    let (kept, opened) = thread::scope(|scope| {
        let index = scope.spawn(|| {
            lower_priority();
            Index::open(index, chain)
        });
        (snapshot::read(snapshots, chain, seed()), index.join())
    });
    Ok((kept, opened.unwrap_or_else(|panic| panic::resume_unwind(panic))?))
}

/// The hash seed for the table of unspent outputs.
pub(super) fn seed() -> [u64; 2] {
    [cairn_base::clock::random(), cairn_base::clock::random()].map(u64::from_le_bytes)
}

/// The data that is read before the blocks.
struct Opening {
    genesis: Arc<Genesis>,
    damaged: DamagedBlocks,
    options: Options,
    snapshots: PathBuf,
    index_path: PathBuf,
    kept: Kept,
    index: Option<Index>,
    indexed_block: Option<IndexedBlock>,
}

impl Opening {
    fn partial_to(&self) -> Option<Height> {
        self.index.as_ref().and_then(Index::partial_to)
    }

    /// Computes the state at the last block; without the snapshot if it does not match the blocks.
    fn replay(&mut self, directory: &Path, log: &Log) -> Result<(Replayed, Keeper), StoreError> {
        let genesis = Arc::clone(&self.genesis);
        let blocks = Blocks { genesis: &genesis, directory, log };
        let chain = genesis.chain();
        // Snapshot and index must belong to the history of these blocks.
        if let Some(indexed_block) = self.indexed_block
            && !blocks.has(indexed_block.height, indexed_block.block)?
        {
            self.reset_index()?;
        }
        let end = &self.kept.end;
        if end.height > Height(0) && !blocks.has(end.height, end.block)? {
            self.kept = Kept::nothing(&chain, seed());
        }
        let has_snapshot = self.kept.end.height > Height(0);
        let kept = mem::replace(&mut self.kept, Kept::nothing(&chain, seed()));
        match self.replay_from(kept, blocks) {
            Err(StoreError::Corrupt { what, .. })
                if has_snapshot && self.damaged == DamagedBlocks::Fetch =>
            {
                snapshot::discard(&self.snapshots, &what);
                self.replay_from(Kept::nothing(&chain, seed()), blocks)
            }
            replayed => replayed,
        }
    }

    fn replay_from(
        &mut self,
        kept: Kept,
        blocks: Blocks<'_>,
    ) -> Result<(Replayed, Keeper), StoreError> {
        let mut keeper = Keeper::behind(&kept, &self.snapshots, &self.genesis.chain());
        let replay = Replay {
            blocks,
            index: self.index.as_ref().expect("it is open"),
            indexed_block: self.indexed_block,
            index_weight: self.options.index_weight,
            damaged: self.damaged,
        };
        let mut replayed = replay.run(kept, &mut keeper)?;
        if replayed.pending.indexed() > replayed.tip.height {
            // The index has rows of blocks that are fetched again.
            self.reset_index()?;
            replayed.pending = Pending::new(Height(0));
        }
        Ok((replayed, keeper))
    }

    /// Replaces the index by an empty one.
    fn reset_index(&mut self) -> Result<(), StoreError> {
        // The index is closed before its files are removed.
        (self.indexed_block, self.index) = (None, None);
        self.index = Some(Index::reset(&self.index_path, &self.genesis.chain())?);
        Ok(())
    }
}
