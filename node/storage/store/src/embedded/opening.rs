//! Opens the embedded store: reads the index, and replays the blocks of the log that the index lacks.
//!
//! The recovery from damage depends on two facts: whether the store [has peers](DamagedBlocks::has_peers), and whether
//! it has pruned blocks.
//! * Peers send damaged blocks, one at a time. If the index lacks the rows of one, the tip is the block before it, and
//!   the later blocks wait in the log. A store without peers [takes them from its backup](super::refill).
//! * A damaged index is rebuilt from the blocks. For the pruned ones, that needs the backup.
//! * A pruned store that cannot rebuild its index is *reset*: it sets the index aside, and opens at height 0, from
//!   where peers bring it up to date. Without peers it does not open.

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
/// The value of `pruned_before_reset` for a store that is not recovering from a reset.
pub(super) const NO_RESET: Height = Height(0);

/// Missing blocks are listed as damaged up to so far above the tip. A store that began with a snapshot and has lost its
/// index lacks millions, which the chain fetches anyway.
const LATER_LISTED_MAX: u64 = 4096;

/// The files of a store, and the state after its last block.
pub(super) struct Opened {
    pub(super) blocks: BlockFiles,
    pub(super) head: Head,
    pub(super) directory: Arc<Directory>,
}

impl Opened {
    /// Locks the directory for the chain of the genesis, and reads the store in it.
    pub(super) fn open(
        path: &Path,
        genesis: Arc<Genesis>,
        on_damage: DamagedBlocks,
        backup: Option<BackupBlocks>,
        options: Options,
        findings: &Findings,
    ) -> Result<Self, StoreError> {
        let chain = genesis.chain();
        let is_of_chain = |path: &Path| segments::are_of_chain(&path.join("blocks"), &chain);
        let open = || {
            let directory = Directory::claim(path, chain, findings, is_of_chain)?;
            let directory = Arc::new(directory.with_backup(backup));
            if on_damage.has_peers() {
                Self::read(directory, genesis, on_damage, options, findings)
            } else {
                Self::read_or_refill(directory, genesis, options, findings)
            }
        };
        match open() {
            // No peer can replace what is lost, so the error tells the operator which blocks are still intact.
            Err(StoreError::Corrupt { path: file, at, what }) if !on_damage.has_peers() => {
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

    /// Reads the store in a directory that is already locked.
    pub(super) fn read(
        directory: Arc<Directory>,
        genesis: Arc<Genesis>,
        on_damage: DamagedBlocks,
        options: Options,
        findings: &Findings,
    ) -> Result<Self, StoreError> {
        let index_directory = index_directory_in(&directory, &genesis);
        let blocks = directory.join("blocks");
        let opening =
            Opening { index_directory, blocks: &blocks, genesis, on_damage, options, findings };
        let (blocks, head) = opening.read_or_rebuild()?;
        Ok(Self { blocks, head, directory })
    }
}

fn index_directory_in(directory: &Directory, genesis: &Genesis) -> IndexDirectory {
    // This ends the message of `IndexDirectory::irreplaceable`, which first advises to put the index's files back or to
    // start with the backup.
    let remedy = "otherwise a node with peers joins again at its next start; `cairn backup restore` \
                  would lose the blocks after the backup";
    IndexDirectory {
        path: directory.join(INDEX),
        label: genesis.chain().0,
        backup: directory.backup.clone(),
        remedy,
        earlier_key: None,
        pager: None,
    }
}

/// Writes lost blocks again from the backup. Returns whether there were any.
fn refill(
    directory: &Directory,
    genesis: &Genesis,
    options: Options,
    findings: &Findings,
) -> Result<bool, RefillError> {
    // The segments of a temporary copy are links to the original, which a write would change.
    if directory.path().ends_with(temporary_copy::NAME) {
        return Ok(false);
    }
    let Some(backup) = &directory.backup else { return Ok(false) };
    let blocks = directory.join("blocks");
    let saved = &index_directory_in(directory, genesis).saved();
    let known = known_heights(saved, pruned::read(&blocks).max(saved.pruned_to), NO_RESET);
    let absent_to = known.absent_to;
    let survey = Survey::take(&blocks, &genesis.chain(), options.segment_bytes, known)?;
    Refill { genesis, backup, saved, tree: &directory.block_tree, findings }.run(survey, absent_to)
}

/// Derives from the index on the disk which blocks the log must have. It may lack three kinds without being damaged:
/// * Those up to `pruned_to` are pruned.
/// * Those up to `pruned_before_reset` were pruned before the store was reset, which has set `pruned_to` back to 0.
/// * Those that the index has not read ([`Progress::unread`]) may not have been fetched yet.
fn known_heights(saved: &Progress, pruned_to: Height, pruned_before_reset: Height) -> KnownHeights {
    let last_unread = saved.unread.last().map_or(0, |range| range.end.0 - 1);
    let absent_to = pruned_to.max(pruned_before_reset).max(Height(last_unread));
    KnownHeights { committed: saved.height, absent_to, pruned_to }
}

/// What is needed to read a locked directory.
pub(super) struct Opening<'a> {
    pub(super) index_directory: IndexDirectory,
    /// The directory of the block log.
    pub(super) blocks: &'a Path,
    pub(super) genesis: Arc<Genesis>,
    pub(super) on_damage: DamagedBlocks,
    pub(super) options: Options,
    pub(super) findings: &'a Findings,
}

impl Opening<'_> {
    fn has_peers(&self) -> bool {
        self.on_damage.has_peers()
    }

    /// Reads the store. If it is pruned and its index is unusable, the index is rebuilt from the backup. If that fails
    /// too, a store with peers is reset, and one without peers goes on with the damaged index if that still opens.
    fn read_or_rebuild(&self) -> Result<(BlockFiles, Head), StoreError> {
        let mut pruned_to = pruned::read(self.blocks);
        // The operator may have repaired an index that an earlier start has set aside.
        self.index_directory.take_back()?;
        self.undo_reset()?;
        // An earlier process may have left a note that the index is damaged, and no index with such a note is opened.
        // With a backup the note stays, so that the index is rebuilt. Without peers and backup there is no other way to
        // start, and the operator may have put intact files back. So the note is removed; a read finds any damage
        // again.
        let depends_on_index = !self.has_peers() && pruned_to > Height(0);
        if depends_on_index && self.index_directory.backup.is_none() {
            remove_if_there(&self.index_directory.damage_note())?;
        }
        // Only a pruned store needs the recovery below, because `read` rebuilds the index of any other. Without peers,
        // a new index does not help against damage in other files.
        let lost = match self.read(&mut pruned_to) {
            Err(error @ StoreError::Corrupt { .. })
                if pruned_to > Height(0)
                    && (self.has_peers() || self.index_directory.is_named_by(&error)) =>
            {
                error
            }
            result => return result,
        };
        match self.rebuild_index(&lost, pruned_to) {
            Ok(()) => self.read(&mut pruned_to),
            Err(error) if self.has_peers() => {
                self.reset(&error, pruned_to)?;
                // After a reset no block counts as pruned.
                pruned_to = Height(0);
                self.read(&mut pruned_to)
            }
            Err(error) if depends_on_index && self.index_directory.opens_despite_note() => {
                tracing::warn!(target: "cairn_node::store::embedded", %error, "the damaged query index stays in use");
                remove_if_there(&self.index_directory.damage_note())?;
                self.read(&mut pruned_to)
            }
            Err(error) => Err(error),
        }
    }

    /// Builds a new index from the backup and the kept blocks. `lost` says why the old one is unusable.
    fn rebuild_index(&self, lost: &StoreError, pruned_to: Height) -> Result<(), StoreError> {
        let Self { index_directory, genesis, findings, .. } = self;
        let limits = self.options.index;
        Rebuild { directory: index_directory, limits, genesis, pruned_to, findings }.run(
            lost,
            || {
                // The old index only says how far the log must reach. The new one needs every block, so `unread` is
                // empty: a block after `pruned_to` that was never fetched counts as lost.
                let saved =
                    Progress { height: index_directory.saved_height(), ..Progress::default() };
                let (log, _) = self.open_log(&saved, pruned_to, NO_RESET)?;
                Ok(KeptLog { genesis, log })
            },
        )
    }

    /// Rebuilds the index of a store that an earlier start has reset, if the backup answers now. If it does not, a
    /// store with peers goes on waiting for them.
    fn undo_reset(&self) -> Result<(), StoreError> {
        let pruned_to = pruned::before_reset(self.blocks, self.index_directory.saved_height())?;
        if pruned_to == Height(0) || self.index_directory.backup.is_none() {
            return Ok(());
        }
        let lost = self.index_directory.irreplaceable(&"it was lost");
        if let Err(error) = self.rebuild_index(&lost, pruned_to) {
            if !self.has_peers() {
                return Err(error);
            }
            tracing::warn!(target: "cairn_node::store::embedded", %error, "a pruned store has lost its state: it is fetched from peers");
        }
        Ok(())
    }

    /// Lets a pruned store begin at height 0 again. Its index is set aside, and its blocks stay.
    fn reset(&self, error: &StoreError, pruned_to: Height) -> Result<(), StoreError> {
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

    /// Opens the index and the log, and replays the blocks that the index lacks.
    ///
    /// `pruned_to` comes from the file `pruned`, and is raised if the index knows of more pruned blocks. It is a
    /// reference because the caller needs the raised height after an error too.
    fn read(&self, pruned_to: &mut Height) -> Result<(BlockFiles, Head), StoreError> {
        self.index_directory.resolve_drafts_at_any_height()?;
        conversion::convert(self, pruned_to)?;
        let index = Index::open(&self.index_directory, *pruned_to, self.findings)?;
        let saved = index.progress(Progress::clone);
        *pruned_to = saved.pruned_to.max(*pruned_to);
        let before_reset = pruned::before_reset(self.blocks, saved.height)?;
        // Only peers can bring a store that was reset up to date. Without them, the blocks that it had pruned count as
        // lost, so that it does not open with an empty state.
        let pruned_before_reset = if self.has_peers() { before_reset } else { NO_RESET };
        let (log, missing) = self.open_log(&saved, *pruned_to, pruned_before_reset)?;
        let Replayed { head, damaged } =
            self.replay(index, &log, *pruned_to, pruned_before_reset)?;
        // An index that was set aside is kept until the store has all its blocks again.
        if pruned_before_reset == NO_RESET && head.tip.height == log.height() {
            self.index_directory.remove_aside();
        }
        let mut dropped = Heights::default();
        dropped.insert_all(head.tip.height.next()..pruned_before_reset.next());
        let kept =
            pruned_to.next()..=log.height().min(Height(head.tip.height.0 + LATER_LISTED_MAX));
        let is_kept = |height: &Height| kept.contains(height) && !dropped.contains(*height);
        let lacking = Vec::from_iter(damaged.into_iter().chain(missing.iter()).filter(is_kept));
        // If the store began with a snapshot, a lacking block before that is absent: it was never fetched. The block of
        // the snapshot itself counts as damaged instead, because it may be the tip. A validator starts if its tip is
        // damaged, but not if it is absent.
        let is_absent = |height: Height| {
            head.index.progress(|progress| progress.is_unread(height) && height < progress.snapshot)
        };
        let genesis = Arc::clone(&self.genesis);
        let damage = Damage::new(lacking, is_absent, dropped);
        let blocks = BlockFiles::new(genesis, log, damage, self.has_peers(), self.findings.clone());
        blocks.set_pruned(*pruned_to)?;
        Ok((blocks, head))
    }

    /// Opens the block log, and returns it with the heights of the blocks that it lacks. [`known_heights`] explains the
    /// arguments.
    pub(super) fn open_log(
        &self,
        saved: &Progress,
        pruned_to: Height,
        pruned_before_reset: Height,
    ) -> Result<(Log, Heights), StoreError> {
        let known = known_heights(saved, pruned_to, pruned_before_reset);
        let chain = self.genesis.chain();
        let bytes = self.options.segment_bytes;
        Log::open(self.blocks, &chain, bytes, known, self.on_damage, self.findings)
    }

    /// Brings the index up to the last block of the log, or to the first damaged one. If the index does not match the blocks, or turns out to be
    /// damaged, the replay begins again with an empty one.
    fn replay(
        &self,
        index: Index,
        log: &Log,
        pruned_to: Height,
        pruned_before_reset: Height,
    ) -> Result<Replayed, StoreError> {
        let blocks = BlockReader { genesis: &self.genesis, directory: self.blocks, log };
        let limits = self.options.index;
        let on_damage = self.on_damage;
        let findings = self.findings;
        let replay = Replay { blocks, limits, on_damage, pruned_before_reset, findings };
        let height = index.height();
        if height == Height(0) {
            return replay.run(index);
        }
        let block = index.progress(|progress| progress.block);
        let has_state = index.progress(|progress| progress.state.is_some());
        let why = if has_state && blocks.has_id(height, block)? {
            // An error that names the blocks may still come from a wrong index. A store with peers and without pruned
            // blocks can lose nothing by a new index, so it tries one in any case.
            let starts_anew_after_any_damage = self.has_peers() && pruned_to == Height(0);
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
