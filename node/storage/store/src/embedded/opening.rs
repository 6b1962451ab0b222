//! Opens a store: from the snapshot, the query index and the blocks after both.
//!
//! Damage is repaired at the lowest possible cost. A damaged snapshot or index is rebuilt from the
//! blocks. Damaged blocks are fetched from peers ([`DamagedBlocks::Fetch`]): one at a time if the
//! state after them is known; otherwise the log ends before the first damaged one, and the chain
//! fetches the rest.
//!
//! A pruned store cannot rebuild its snapshot or its index. Without one of them it opens like a store
//! that has lost its first blocks, at height 0, or not at all if it has no peers.

use std::{
    fs, io, mem, panic,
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
    install,
    pruning::irreplaceable,
    query_index,
    record::Framing,
    renewal,
    replay::{Blocks, Replay, Replayed},
    scan::Scan,
    segments::{self, Known, Log, pruned},
    snapshot::{self, SavedState, SnapshotWriter},
    state::State,
};
use crate::{
    DamagedBlocks, Findings, Problem, StoreError,
    files::{Directory, damaged_path, io_error, is_damage, remove_if_there},
    pending::Pending,
};

/// The files of a store, and the state after its last block.
pub(super) struct Opened {
    pub(super) blocks: BlockFiles,
    pub(super) index: Option<Index>,
    pub(super) state: State,
    pub(super) writer: SnapshotWriter,
    pub(super) directory: Arc<Directory>,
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
        Self::read(Arc::new(directory), genesis, damaged, options, findings)
    }

    pub(super) fn read(
        directory: Arc<Directory>,
        genesis: Arc<Genesis>,
        damaged: DamagedBlocks,
        options: Options,
        findings: &Findings,
    ) -> Result<Self, StoreError> {
        // A replacement that was not complete. Where it cannot be removed, it takes space only.
        for name in [renewal::DIRECTORY, install::DIRECTORY] {
            let _ = fs::remove_dir_all(directory.join(name));
        }
        let read = |pruned_to: &mut Height| {
            Parts::read(&directory, Arc::clone(&genesis), (damaged, options), pruned_to, findings)
        };
        let mut pruned_to = pruned::read(&directory.join("blocks"));
        let parts = match read(&mut pruned_to) {
            Err(error @ StoreError::Corrupt { .. })
                if pruned_to > Height(0) && damaged == DamagedBlocks::Fetch =>
            {
                forget_state(&directory, &error, findings)?;
                read(&mut Height(0))
            }
            parts => parts,
        };
        let Parts { blocks, index, state, writer } = parts?;
        Ok(Self { blocks, index, state, writer, directory })
    }
}

/// Removes the snapshot and the index of a pruned store. Its blocks stay.
fn forget_state(
    directory: &Directory,
    error: &StoreError,
    findings: &Findings,
) -> Result<(), StoreError> {
    tracing::warn!(target: "cairn_node::store::embedded", %error, "a pruned store has lost its state: it is fetched from peers");
    findings.add(Problem::IrreplaceableFile, damaged_path(error, directory.path()), error);
    Index::remove(&directory.join(query_index::DIRECTORY))?;
    let snapshots = directory.join(snapshot::DIRECTORY);
    if snapshots.exists() {
        fs::remove_dir_all(&snapshots).map_err(io_error("removing", &snapshots))?;
    }
    pruned::write(&directory.join("blocks"), Height(0)).map(drop)
}

/// What is read from a locked directory.
struct Parts {
    blocks: BlockFiles,
    index: Option<Index>,
    state: State,
    writer: SnapshotWriter,
}

impl Parts {
    /// Raises `pruned_to` if the index knows of more pruned blocks.
    fn read(
        directory: &Directory,
        genesis: Arc<Genesis>,
        (damaged, options): (DamagedBlocks, Options),
        pruned_to: &mut Height,
        findings: &Findings,
    ) -> Result<Self, StoreError> {
        let chain = genesis.chain();
        let (blocks, snapshots) = (directory.join("blocks"), directory.join(snapshot::DIRECTORY));
        let index_path = directory.join(query_index::DIRECTORY);
        if *pruned_to > Height(0) && damaged == DamagedBlocks::Refuse {
            // The index is the only one that there is, and its files may have been put back.
            remove_if_there(&Index::damage_note(&index_path))?;
        }
        let (saved, opened) = read_derived(&snapshots, &chain, || {
            Index::open(&index_path, &chain, *pruned_to, findings)
        });
        let (index, indexed_block) = opened?;
        *pruned_to = index.pruned_to().max(*pruned_to);
        let pruned_to = *pruned_to;
        let saved = match saved {
            Ok(saved) if pruned_to == Height(0) || saved.end.height > pruned_to => saved,
            Ok(_) => return Err(irreplaceable(&snapshots, &"it is missing or too old")),
            Err(error) if pruned_to == Height(0) => {
                snapshot::discard(&snapshots, &error.to_string(), findings);
                SavedState::nothing(&chain, seed())
            }
            Err(error) if is_damage(&error) => return Err(irreplaceable(&snapshots, &error)),
            Err(error) => return Err(io_error("reading", &snapshots)(error)),
        };
        let deltas = saved.cut_off_damaged(findings);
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
            is_pruned: pruned_to > Height(0),
            findings: findings.clone(),
        };
        let committed = indexed_block
            .map_or(Height(0), |indexed_block| indexed_block.height)
            .max(opening.saved.end.height);
        let absent_to = Height(opening.partial_to().map_or(0, |last| last.0 - 1)).max(pruned_to);
        let known = Known { spans: mem::take(&mut opening.saved.spans), committed, absent_to };
        let (log, missing) =
            Log::open(&blocks, &chain, options.segment_bytes, known, damaged, findings)?;
        let (replayed, writer) = opening.replay(&blocks, &log)?;
        findings.mark_repaired(Problem::UnusableSnapshot);
        findings.mark_repaired(Problem::DamagedSnapshotFile);
        let Replayed { tip, header, state: hash, outputs, pending, damaged } = replayed;
        let missing = missing.into_iter().filter(|it| (pruned_to.next()..=tip.height).contains(it));
        let partial_to = opening.partial_to();
        let (absent, damaged) =
            damaged.into_iter().chain(missing).partition(|height| Some(*height) < partial_to);
        let Opening { genesis, index, .. } = opening;
        let blocks =
            BlockFiles::new(genesis, log, Damage::of(damaged, absent, deltas), findings.clone());
        blocks.set_pruned(pruned_to)?;
        let state = State { tip, header, hash, outputs, pending };
        Ok(Self { blocks, index, state, writer })
    }
}

/// Reads the snapshot and opens the index in parallel, because both may take long.
fn read_derived<I: Send>(
    snapshots: &Path,
    chain: &ChainId,
    open_index: impl FnOnce() -> I + Send,
) -> (io::Result<SavedState>, I) {
    let (saved, opened) = thread::scope(|scope| {
        let index = scope.spawn(|| {
            lower_priority();
            open_index()
        });
        (snapshot::read(snapshots, chain, seed()), index.join())
    });
    (saved, opened.unwrap_or_else(|panic| panic::resume_unwind(panic)))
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
    is_pruned: bool,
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
            self.check_replaceable(&self.snapshots)?;
            self.saved = SavedState::nothing(&chain, seed());
        }
        let has_snapshot = self.saved.end.height > Height(0);
        let saved = mem::replace(&mut self.saved, SavedState::nothing(&chain, seed()));
        match self.replay_from(saved, blocks) {
            Err(StoreError::Corrupt { what, .. })
                if has_snapshot && !self.is_pruned && self.damaged == DamagedBlocks::Fetch =>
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

    fn check_replaceable(&self, path: &Path) -> Result<(), StoreError> {
        match self.is_pruned {
            true => Err(irreplaceable(path, &"it does not match the stored blocks")),
            false => Ok(()),
        }
    }

    /// Replaces the index by an empty one.
    fn reset_index(&mut self) -> Result<(), StoreError> {
        self.check_replaceable(&self.index_path)?;
        // The index is closed before its files are removed.
        (self.indexed_block, self.index) = (None, None);
        self.index = Some(Index::reset(&self.index_path, &self.genesis.chain())?);
        Ok(())
    }
}
