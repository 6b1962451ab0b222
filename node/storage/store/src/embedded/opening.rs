//! Opens a store: from the index and the blocks after it.
//!
//! A damaged index is rebuilt from the blocks. Damaged blocks are fetched from peers ([`DamagedBlocks::Fetch`]): one at
//! a time if the index has them; otherwise the log ends before the first damaged one, and the chain fetches the rest.
//! A store without peers [takes them from its backup](super::refill).
//!
//! A pruned store needs its backup for a new index. Without one, it sets its index aside and opens like a store that has lost its
//! first blocks, at height 0. If it has no peers either, it does not open.

use std::{path::Path, sync::Arc};

use cairn_ledger::{genesis::Genesis, ids::Height};

use super::{
    Options,
    block_files::BlockFiles,
    conversion,
    damage::Damage,
    heights::Heights,
    record::Framing,
    refill::{Refill, RefillError},
    replay::{BlockReader, KeptLog, Replay, Replayed},
    scan::Scan,
    segments::{self, KnownHeights, Log, Survey, pruned},
    temporary_copy,
};
use crate::{
    BackupBlocks, DamagedBlocks, Findings, Problem, StoreError,
    files::{Directory, damaged_path, remove_if_there},
    index::{Head, Index, IndexDirectory, Progress, Rebuild},
};

/// The name of the index's directory.
pub(super) const INDEX: &str = "index";

/// The files of a store, and the state after its last block.
pub(super) struct Opened {
    pub(super) blocks: BlockFiles,
    pub(super) head: Head,
    pub(super) directory: Arc<Directory>,
}

impl Opened {
    pub(super) fn open(
        path: &Path,
        genesis: Arc<Genesis>,
        damaged: DamagedBlocks,
        backup: Option<BackupBlocks>,
        options: Options,
        findings: &Findings,
    ) -> Result<Self, StoreError> {
        let chain = genesis.chain();
        let is_alone = damaged == DamagedBlocks::Refuse;
        let is_of_chain = |path: &Path| segments::are_of_chain(&path.join("blocks"), &chain);
        let open = || {
            let directory = Directory::claim(path, chain, findings, is_of_chain)?;
            let directory = Arc::new(directory.with_backup(backup));
            if is_alone {
                Self::read_or_refill(directory, genesis, options, findings)
            } else {
                Self::read(directory, genesis, damaged, options, findings)
            }
        };
        match open() {
            // A single validator has no peers, so the error lists the intact blocks.
            Err(StoreError::Corrupt { path: file, at, what }) if is_alone => {
                let scan = Scan {
                    directory: &path.join("blocks"),
                    framing: &Framing::new(&chain),
                    segment_bytes: options.segment_bytes,
                };
                let what = format!("{what}; {}", scan.describe_intact_blocks()?);
                Err(StoreError::Corrupt { path: file, at, what })
            }
            opened => opened,
        }
    }

    /// Reads a store without peers. If damage prevents that, it takes the lost blocks from the backup.
    fn read_or_refill(
        directory: Arc<Directory>,
        genesis: Arc<Genesis>,
        options: Options,
        findings: &Findings,
    ) -> Result<Self, StoreError> {
        let read = || {
            let genesis = Arc::clone(&genesis);
            Self::read(Arc::clone(&directory), genesis, DamagedBlocks::Refuse, options, findings)
        };
        let (path, at, what) = match read() {
            Err(StoreError::Corrupt { path, at, what }) => (path, at, what),
            opened => return opened,
        };
        let what = match refill(&directory, &genesis, options, findings) {
            Ok(true) => return read(),
            Ok(false) => what,
            Err(RefillError::Store(error)) => return Err(error),
            Err(error @ RefillError::Backup(_)) => format!("{what}; {error}"),
        };
        Err(StoreError::Corrupt { path, at, what })
    }

    pub(super) fn read(
        directory: Arc<Directory>,
        genesis: Arc<Genesis>,
        damaged: DamagedBlocks,
        options: Options,
        findings: &Findings,
    ) -> Result<Self, StoreError> {
        let index_directory = index_directory_in(&directory, &genesis);
        let blocks = directory.join("blocks");
        let opening =
            Opening { index_directory, blocks: &blocks, genesis, damaged, options, findings };
        let (blocks, head) = opening.read_or_rebuild()?;
        Ok(Self { blocks, head, directory })
    }
}

fn index_directory_in(directory: &Directory, genesis: &Genesis) -> IndexDirectory {
    let remedy = "otherwise a node with peers joins again at its next start; `cairn backup restore` \
                  would lose the blocks after the backup";
    IndexDirectory {
        path: directory.join(INDEX),
        label: genesis.chain().0,
        backup: directory.backup.clone(),
        remedy,
        earlier_key: None,
    }
}

/// Writes lost blocks again from the backup. Returns whether there were any.
fn refill(
    directory: &Directory,
    genesis: &Genesis,
    options: Options,
    findings: &Findings,
) -> Result<bool, RefillError> {
    // The segments of a temporary copy are links to the original.
    if directory.path().ends_with(temporary_copy::NAME) {
        return Ok(false);
    }
    let Some(backup) = &directory.backup else { return Ok(false) };
    let blocks = directory.join("blocks");
    let saved = &index_directory_in(directory, genesis).saved();
    let known = known_heights(saved, pruned::read(&blocks).max(saved.pruned_to), Height(0));
    let absent_to = known.absent_to;
    let survey = Survey::take(&blocks, &genesis.chain(), options.segment_bytes, known)?;
    Refill { genesis, backup, saved, tree: &directory.block_tree, findings }.run(survey, absent_to)
}

/// The blocks up to `dropped_to` were pruned before a reset.
fn known_heights(saved: &Progress, pruned_to: Height, dropped_to: Height) -> KnownHeights {
    let unread_to = saved.unread.last().map_or(0, |range| range.end.0 - 1);
    let absent_to = pruned_to.max(dropped_to).max(Height(unread_to));
    KnownHeights { committed: saved.height, absent_to, pruned_to }
}

/// What is needed to read a locked directory.
pub(super) struct Opening<'a> {
    pub(super) index_directory: IndexDirectory,
    /// The directory of the block log.
    pub(super) blocks: &'a Path,
    pub(super) genesis: Arc<Genesis>,
    pub(super) damaged: DamagedBlocks,
    pub(super) options: Options,
    pub(super) findings: &'a Findings,
}

impl Opening<'_> {
    /// Reads the store. If it is pruned and has lost its index, it tries in this order: to rebuild the index from the
    /// backup, to begin at height 0 and wait for peers, and to go on with the damaged index.
    fn read_or_rebuild(&self) -> Result<(BlockFiles, Head), StoreError> {
        let mut pruned_to = pruned::read(self.blocks);
        let fetches = self.damaged == DamagedBlocks::Fetch;
        self.index_directory.take_back()?;
        self.undo_reset()?;
        // A pruned store without peers depends on its index, and someone may have put the damaged files back.
        let tries_noted_index = !fetches && pruned_to > Height(0);
        if tries_noted_index && self.index_directory.backup.is_none() {
            remove_if_there(&self.index_directory.damage_note())?;
        }
        let lost = match self.read(&mut pruned_to) {
            Err(error @ StoreError::Corrupt { .. })
                if pruned_to > Height(0)
                    && (fetches || self.index_directory.is_named_by(&error)) =>
            {
                error
            }
            parts => return parts,
        };
        match self.rebuild_index(&lost, pruned_to) {
            Ok(()) => self.read(&mut pruned_to),
            Err(error) if fetches => {
                self.forget_state(&error, pruned_to)?;
                self.read(&mut Height(0))
            }
            Err(error) if tries_noted_index && self.index_directory.opens_despite_note() => {
                tracing::warn!(target: "cairn_node::store::embedded", %error, "the damaged query index stays in use");
                remove_if_there(&self.index_directory.damage_note())?;
                self.read(&mut pruned_to)
            }
            Err(error) => Err(error),
        }
    }

    fn rebuild_index(&self, lost: &StoreError, pruned_to: Height) -> Result<(), StoreError> {
        let Self { index_directory, genesis, findings, .. } = self;
        let limits = self.options.index;
        Rebuild { directory: index_directory, limits, genesis, pruned_to, findings }.run(
            lost,
            || {
                let saved =
                    Progress { height: index_directory.saved_height(), ..Progress::default() };
                let (log, _) = self.open_log(&saved, pruned_to, Height(0))?;
                Ok(KeptLog { genesis, log })
            },
        )
    }

    /// Gives a store that waits for peers at height 0 its state back, if the backup answers now.
    fn undo_reset(&self) -> Result<(), StoreError> {
        let pruned_to = pruned::before_reset(self.blocks, self.index_directory.saved_height())?;
        if pruned_to == Height(0) || self.index_directory.backup.is_none() {
            return Ok(());
        }
        let lost = self.index_directory.irreplaceable(&"it was lost");
        if let Err(error) = self.rebuild_index(&lost, pruned_to) {
            if self.damaged == DamagedBlocks::Refuse {
                return Err(error);
            }
            tracing::warn!(target: "cairn_node::store::embedded", %error, "a pruned store has lost its state: it is fetched from peers");
        }
        Ok(())
    }

    /// Sets the index of a pruned store aside. Its blocks stay.
    fn forget_state(&self, error: &StoreError, pruned_to: Height) -> Result<(), StoreError> {
        tracing::warn!(target: "cairn_node::store::embedded", %error, "a pruned store has lost its state: it is fetched from peers");
        self.findings.add(
            Problem::IrreplaceableFile,
            damaged_path(error, &self.index_directory.path),
            error,
        );
        self.index_directory.set_aside()?;
        conversion::remove_earlier_files(self)?;
        pruned::reset(self.blocks, pruned_to)
    }

    /// Raises `pruned_to` if the index knows of more pruned blocks.
    fn read(&self, pruned_to: &mut Height) -> Result<(BlockFiles, Head), StoreError> {
        self.index_directory.resolve_drafts(Height(u64::MAX))?;
        conversion::convert(self, pruned_to)?;
        let index = Index::open(&self.index_directory, *pruned_to, self.findings)?;
        let saved = index.progress(Progress::clone);
        *pruned_to = saved.pruned_to.max(*pruned_to);
        let before_reset = pruned::before_reset(self.blocks, saved.height)?;
        let dropped_to = match self.damaged {
            DamagedBlocks::Fetch => before_reset,
            DamagedBlocks::Refuse => Height(0),
        };
        let (log, missing) = self.open_log(&saved, *pruned_to, dropped_to)?;
        let Replayed { head, damaged } = self.replay(index, &log, *pruned_to, dropped_to)?;
        if dropped_to == Height(0) && !log.has_forgotten_blocks() {
            self.index_directory.remove_aside();
        }
        let kept = pruned_to.next()..=head.tip.height;
        let lacking =
            damaged.into_iter().chain(missing.iter()).filter(|height| kept.contains(height));
        // A validator starts with a damaged last block, but not with an absent one.
        let is_absent = |height: Height| {
            head.index.progress(|progress| progress.is_unread(height) && height < progress.snapshot)
        };
        let genesis = Arc::clone(&self.genesis);
        let damage = Damage::new(lacking, is_absent);
        let has_peers = self.damaged == DamagedBlocks::Fetch;
        let blocks = BlockFiles::new(genesis, log, damage, has_peers, self.findings.clone());
        blocks.set_pruned(*pruned_to)?;
        Ok((blocks, head))
    }

    /// Also returns the blocks that the log lacks. Those up to `dropped_to` were pruned before a reset.
    pub(super) fn open_log(
        &self,
        saved: &Progress,
        pruned_to: Height,
        dropped_to: Height,
    ) -> Result<(Log, Heights), StoreError> {
        let known = known_heights(saved, pruned_to, dropped_to);
        let chain = self.genesis.chain();
        let bytes = self.options.segment_bytes;
        Log::open(self.blocks, &chain, bytes, known, self.damaged, self.findings)
    }

    /// Computes the state at the last block; with an empty index if the stored one does not match the blocks.
    fn replay(
        &self,
        index: Index,
        log: &Log,
        pruned_to: Height,
        dropped_to: Height,
    ) -> Result<Replayed, StoreError> {
        let blocks = BlockReader { genesis: &self.genesis, directory: self.blocks, log };
        let limits = self.options.index;
        let damaged = self.damaged;
        let findings = self.findings;
        let replay = Replay { blocks, limits, damaged, dropped_to, findings };
        let height = index.height();
        if height == Height(0) {
            return replay.run(index);
        }
        let block = index.progress(|progress| progress.block);
        let has_state = index.progress(|progress| progress.state.is_some());
        let why = if has_state && blocks.has_id(height, block)? {
            let starts_anew_after_any_damage =
                damaged == DamagedBlocks::Fetch && pruned_to == Height(0);
            let is_of_index = |path: &str| Path::new(path).starts_with(&self.index_directory.path);
            match replay.run(index) {
                Err(StoreError::Corrupt { path, what, .. })
                    if is_of_index(&path) || starts_anew_after_any_damage =>
                {
                    what
                }
                replayed => return replayed,
            }
        } else {
            "it does not match the stored blocks".to_owned()
        };
        replay.run(Index::replace_unusable(&self.index_directory, &why, pruned_to, findings)?)
    }
}
