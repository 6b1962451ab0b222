//! Opens a store: from the snapshot, the query index and the blocks after both.
//!
//! Damage is repaired at the lowest possible cost. A damaged snapshot or index is rebuilt from the
//! blocks. Damaged blocks are fetched from peers ([`DamagedBlocks::Fetch`]): one at a time if the
//! state after them is known; otherwise the log ends before the first damaged one, and the chain
//! fetches the rest.

use std::{
    fs, mem, panic,
    path::{Path, PathBuf},
    sync::Arc,
    thread,
};

use cairn_ledger::{
    genesis::Genesis,
    ids::{ChainId, Height},
};

use super::{
    Options,
    block_files::BlockFiles,
    damage::Damage,
    index::{Index, IndexedBlock},
    indexing::lower_priority,
    install, query_index,
    record::Framing,
    renewal,
    replay::{Blocks, Replay, Replayed},
    scan::Scan,
    segments::{self, Known, Log},
    snapshot::{self, SavedState, SnapshotWriter},
    state::State,
};
use crate::{DamagedBlocks, Findings, Problem, StoreError, files::Directory, pending::Pending};

/// The files of a store, and the state after its last block.
pub(super) struct Opened {
    pub(super) blocks: BlockFiles,
    pub(super) index: Option<Index>,
    pub(super) state: State,
    pub(super) writer: SnapshotWriter,
    pub(super) directory: Directory,
}

impl Opened {
    pub(super) fn open(
        path: &Path,
        genesis: Arc<Genesis>,
        damaged: DamagedBlocks,
        options: Options,
        findings: &Findings,
    ) -> Result<Self, StoreError> {
        let alone = (genesis.validators().len() == 1).then(|| genesis.chain());
        let opened = Self::try_open(path, genesis, damaged, options, findings);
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
        findings: &Findings,
    ) -> Result<Self, StoreError> {
        let chain = genesis.chain();
        let directory = Directory::claim(path, chain, findings, |path| {
            segments::are_of_chain(&path.join("blocks"), &chain)
        })?;
        // A replacement that was not complete. Where it cannot be removed, it takes space only.
        for name in [renewal::DIRECTORY, install::DIRECTORY] {
            let _ = fs::remove_dir_all(directory.join(name));
        }
        let (blocks, snapshots) = (directory.join("blocks"), directory.join(snapshot::DIRECTORY));
        let index_path = directory.join(query_index::DIRECTORY);
        let (saved, (index, indexed_block)) =
            read_derived(&snapshots, &index_path, &chain, findings)?;
        let index = Some(index);
        let mut opening = Opening {
            genesis,
            damaged,
            options,
            snapshots,
            index_path,
            saved,
            index,
            indexed_block,
            findings: findings.clone(),
        };
        let committed = indexed_block
            .map_or(Height(0), |indexed_block| indexed_block.height)
            .max(opening.saved.end.height);
        let absent_to = Height(opening.partial_to().map_or(0, |last| last.0 - 1));
        let known = Known { spans: mem::take(&mut opening.saved.spans), committed, absent_to };
        let (log, missing) =
            Log::open(&blocks, &chain, options.segment_bytes, known, damaged, findings)?;
        let (replayed, writer) = opening.replay(&blocks, &log)?;
        findings.mark_repaired(Problem::UnusableSnapshot);
        let Replayed { tip, header, state: hash, outputs, pending, damaged } = replayed;
        let missing = missing.into_iter().filter(|height| *height <= tip.height);
        let partial_to = opening.partial_to();
        let (absent, damaged) =
            damaged.into_iter().chain(missing).partition(|height| Some(*height) < partial_to);
        let Opening { genesis, index, .. } = opening;
        let blocks = BlockFiles::new(genesis, log, Damage::of(damaged, absent), findings.clone());
        let state = State { tip, header, hash, outputs, pending };
        Ok(Self { blocks, index, state, writer, directory })
    }
}

/// Reads the snapshot and opens the index in parallel, because both may take long.
fn read_derived(
    snapshots: &Path,
    index: &Path,
    chain: &ChainId,
    findings: &Findings,
) -> Result<(SavedState, (Index, Option<IndexedBlock>)), StoreError> {
    let (saved, opened) = thread::scope(|scope| {
        let index = scope.spawn(|| {
            lower_priority();
            Index::open(index, chain, findings)
        });
        (snapshot::read(snapshots, chain, seed(), findings), index.join())
    });
    Ok((saved, opened.unwrap_or_else(|panic| panic::resume_unwind(panic))?))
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
    saved: SavedState,
    index: Option<Index>,
    indexed_block: Option<IndexedBlock>,
    findings: Findings,
}

impl Opening {
    fn partial_to(&self) -> Option<Height> {
        self.index.as_ref().and_then(Index::partial_to)
    }

    /// Computes the state at the last block; without the snapshot if it does not match the blocks.
    fn replay(
        &mut self,
        directory: &Path,
        log: &Log,
    ) -> Result<(Replayed, SnapshotWriter), StoreError> {
        let genesis = Arc::clone(&self.genesis);
        let blocks = Blocks { genesis: &genesis, directory, log };
        let chain = genesis.chain();
        // Snapshot and index must belong to the history of these blocks.
        if let Some(indexed_block) = self.indexed_block
            && !blocks.has(indexed_block.height, indexed_block.block)?
        {
            self.reset_index()?;
        }
        let end = &self.saved.end;
        if end.height > Height(0) && !blocks.has(end.height, end.block)? {
            self.saved = SavedState::nothing(&chain, seed());
        }
        let has_snapshot = self.saved.end.height > Height(0);
        let saved = mem::replace(&mut self.saved, SavedState::nothing(&chain, seed()));
        match self.replay_from(saved, blocks) {
            Err(StoreError::Corrupt { what, .. })
                if has_snapshot && self.damaged == DamagedBlocks::Fetch =>
            {
                snapshot::discard(&self.snapshots, &what, &self.findings);
                self.replay_from(SavedState::nothing(&chain, seed()), blocks)
            }
            replayed => replayed,
        }
    }

    fn replay_from(
        &mut self,
        saved: SavedState,
        blocks: Blocks<'_>,
    ) -> Result<(Replayed, SnapshotWriter), StoreError> {
        let mut writer = SnapshotWriter::behind(
            &saved,
            &self.snapshots,
            &self.genesis.chain(),
            self.findings.clone(),
        );
        let replay = Replay {
            blocks,
            index: self.index.as_ref().expect("it is open"),
            indexed_block: self.indexed_block,
            index_weight: self.options.index_weight,
            damaged: self.damaged,
            findings: &self.findings,
        };
        let mut replayed = replay.run(saved, &mut writer)?;
        if replayed.pending.indexed() > replayed.tip.height {
            // The index has rows of blocks that are fetched again.
            self.reset_index()?;
            replayed.pending = Pending::new(Height(0));
        }
        Ok((replayed, writer))
    }

    /// Replaces the index by an empty one.
    fn reset_index(&mut self) -> Result<(), StoreError> {
        // The index is closed before its files are removed.
        (self.indexed_block, self.index) = (None, None);
        self.index = Some(Index::reset(&self.index_path, &self.genesis.chain())?);
        Ok(())
    }
}
