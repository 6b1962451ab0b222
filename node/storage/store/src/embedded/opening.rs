//! Opens a store: from the index and the blocks after it.
//!
//! A damaged index is rebuilt from the blocks. Damaged blocks are fetched from peers ([`DamagedBlocks::Fetch`]): one at
//! a time if the index has them; otherwise the log ends before the first damaged one, and the chain fetches the rest.
//!
//! A pruned store cannot rebuild its index. Without it, it opens like a store that has lost its first blocks, at
//! height 0, or not at all if it has no peers.

use std::{path::Path, sync::Arc};

use cairn_ledger::{genesis::Genesis, ids::Height};

use super::{
    Options,
    block_files::BlockFiles,
    conversion,
    damage::Damage,
    record::Framing,
    replay::{Blocks, Replay, Replayed},
    scan::Scan,
    segments::{self, Known, Log, pruned},
};
use crate::{
    DamagedBlocks, Findings, Problem, StoreError,
    files::{Directory, damaged_path, remove_if_there},
    index::{Head, Home, Index, Progress},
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
        options: Options,
        findings: &Findings,
    ) -> Result<Self, StoreError> {
        let (chain, is_alone) = (genesis.chain(), genesis.validators().len() == 1);
        let is_of_chain = |path: &Path| segments::are_of_chain(&path.join("blocks"), &chain);
        let opened = Directory::claim(path, chain, findings, is_of_chain)
            .and_then(|it| Self::read(Arc::new(it), genesis, damaged, options, findings));
        let (Err(StoreError::Corrupt { path: file, at, what }), true) = (&opened, is_alone) else {
            return opened;
        };
        // A single validator has no peers, so the error lists the intact blocks.
        let (directory, framing) = (path.join("blocks"), Framing::new(&chain));
        let segment_bytes = options.segment_bytes;
        let scan = Scan { directory: &directory, framing: &framing, segment_bytes };
        let what = format!("{what}; {}", scan.intact()?);
        Err(StoreError::Corrupt { path: file.clone(), at: *at, what })
    }

    pub(super) fn read(
        directory: Arc<Directory>,
        genesis: Arc<Genesis>,
        damaged: DamagedBlocks,
        options: Options,
        findings: &Findings,
    ) -> Result<Self, StoreError> {
        let remedy = "a node with peers joins again at its next start, and a single validator needs \
                      `cairn backup restore`";
        let home = Home {
            path: directory.join(INDEX),
            label: genesis.chain().0,
            remedy,
            earlier_key: None,
        };
        let blocks = directory.join("blocks");
        let opening = Opening { home, blocks: &blocks, genesis, damaged, options, findings };
        let mut pruned_to = pruned::read(&blocks);
        let (blocks, head) = match opening.read(&mut pruned_to) {
            Err(error @ StoreError::Corrupt { .. })
                if pruned_to > Height(0) && damaged == DamagedBlocks::Fetch =>
            {
                opening.forget_state(&error, pruned_to)?;
                opening.read(&mut Height(0))
            }
            parts => parts,
        }?;
        Ok(Self { blocks, head, directory })
    }
}

/// What is needed to read a locked directory.
pub(super) struct Opening<'a> {
    pub(super) home: Home,
    /// The directory of the block log.
    pub(super) blocks: &'a Path,
    pub(super) genesis: Arc<Genesis>,
    pub(super) damaged: DamagedBlocks,
    pub(super) options: Options,
    pub(super) findings: &'a Findings,
}

impl Opening<'_> {
    /// Removes the index of a pruned store. Its blocks stay.
    fn forget_state(&self, error: &StoreError, pruned_to: Height) -> Result<(), StoreError> {
        tracing::warn!(target: "cairn_node::store::embedded", %error, "a pruned store has lost its state: it is fetched from peers");
        self.findings.add(Problem::IrreplaceableFile, damaged_path(error, &self.home.path), error);
        conversion::remove_earlier_files(self)?;
        self.home.remove()?;
        pruned::reset(self.blocks, pruned_to)
    }

    /// Raises `pruned_to` if the index knows of more pruned blocks.
    fn read(&self, pruned_to: &mut Height) -> Result<(BlockFiles, Head), StoreError> {
        if *pruned_to > Height(0) && self.damaged == DamagedBlocks::Refuse {
            // The index is the only one that there is, and its files may have been put back.
            remove_if_there(&self.home.damage_note())?;
        }
        self.home.resolve_drafts(Height(u64::MAX))?;
        conversion::convert(self, pruned_to)?;
        let index = Index::open(&self.home, *pruned_to, self.findings)?;
        let saved = index.progress(Progress::clone);
        *pruned_to = saved.pruned_to.max(*pruned_to);
        let dropped_to = match self.damaged {
            DamagedBlocks::Fetch => pruned::before_reset(self.blocks, saved.height)?,
            DamagedBlocks::Refuse => Height(0),
        };
        let (log, missing) = self.open_log(&saved, dropped_to.max(*pruned_to))?;
        let Replayed { head, damaged } = self.replay(index, &log, (*pruned_to, dropped_to))?;
        let kept = pruned_to.next()..=head.tip.height;
        let lacking = damaged.into_iter().chain(missing).filter(|it| kept.contains(it));
        // A validator starts with a damaged last block, but not with an absent one.
        let is_absent = |it: &Height| head.index.progress(|p| p.is_unread(*it) && *it < p.snapshot);
        let (absent, damaged) = lacking.partition(is_absent);
        let (genesis, damage) = (Arc::clone(&self.genesis), Damage::of(damaged, absent));
        let blocks = BlockFiles::new(genesis, log, damage, self.findings.clone());
        blocks.set_pruned(*pruned_to)?;
        Ok((blocks, head))
    }

    /// Also returns the blocks that the log lacks.
    pub(super) fn open_log(
        &self,
        saved: &Progress,
        pruned_to: Height,
    ) -> Result<(Log, Vec<Height>), StoreError> {
        let unread_to = saved.unread.last().map_or(0, |it| it.end.0 - 1);
        let known = Known { committed: saved.height, absent_to: pruned_to.max(Height(unread_to)) };
        let (chain, bytes) = (self.genesis.chain(), self.options.segment_bytes);
        Log::open(self.blocks, &chain, bytes, known, self.damaged, self.findings)
    }

    /// Computes the state at the last block; with an empty index if the stored one does not match the blocks.
    fn replay(
        &self,
        index: Index,
        log: &Log,
        (pruned_to, dropped_to): (Height, Height),
    ) -> Result<Replayed, StoreError> {
        let blocks = Blocks { genesis: &self.genesis, directory: self.blocks, log };
        let (limits, damaged, findings) = (self.options.index, self.damaged, self.findings);
        let replay = Replay { blocks, limits, damaged, dropped_to, findings };
        let (height, block, has_state) =
            index.progress(|it| (it.height, it.block, it.state.is_some()));
        let why = if height == Height(0) {
            return replay.run(index);
        } else if !has_state || !blocks.has(height, block)? {
            "it does not match the stored blocks".to_owned()
        } else {
            match replay.run(index) {
                Err(StoreError::Corrupt { path, what, .. })
                    if Path::new(&path).starts_with(&self.home.path)
                        || damaged == DamagedBlocks::Fetch && pruned_to == Height(0) =>
                {
                    what
                }
                replayed => return replayed,
            }
        };
        replay.run(Index::replace_unusable(&self.home, &why, pruned_to, findings)?)
    }
}
