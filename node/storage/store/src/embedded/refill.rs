//! Writes the lost blocks of a store without peers again, from its backup.
//!
//! The backup is not trusted. Each run of lost blocks must lead to an id that the store has: in the next block, in its
//! index, or in its tree of blocks. An id covers neither the certificate nor the marks of erasure, so those are verified
//! too. Nothing is written unless all of this holds for all blocks, so after a failure the lost files can still be put
//! back.
//!
//! From protocol 2 on, only the check in [`BackupBlocks`] verifies the signatures of a certificate. The node's check
//! passes a block whose validators it does not know, as when its copies of the changes of the federation are lost too.

use std::collections::BTreeSet;

use cairn_ledger::{
    block::{Block, Place},
    erasure::{ErasureSet, FalseMark},
    genesis::Genesis,
    ids::{BlockId, Height},
    recovery::is_recovery,
};

use super::segments::{Log, Survey, binary_form};
use crate::{
    BackupBlocks, BackupCursor, BlockTree, Findings, Problem, StoreError, certified,
    index::Progress, packed_block,
};

/// Why a refill has failed. If it failed after the checks, while it was writing, some blocks may be written already.
#[derive(Debug, thiserror::Error)]
pub(super) enum RefillError {
    #[error("the backup does not replace the lost blocks: {0}")]
    Backup(String),
    #[error(transparent)]
    Store(#[from] StoreError),
}

/// The input of a refill.
pub(super) struct Refill<'a> {
    pub(super) genesis: &'a Genesis,
    pub(super) backup: &'a BackupBlocks,
    /// The progress of the index on the disk.
    pub(super) saved: &'a Progress,
    pub(super) tree: &'a BlockTree,
    pub(super) findings: &'a Findings,
}

/// The blocks to write.
#[derive(Default)]
struct LostBlocks {
    /// In the order of the chain.
    ids: Vec<(Height, BlockId)>,
    /// The heights of the lost blocks with marks of erasure, in ascending order.
    marked: Vec<Height>,
    /// The blocks that these marks name.
    named: BTreeSet<Height>,
    /// The erasures from the first lost block on, which the backup may not have applied yet, and those of earlier
    /// named blocks.
    erasures: ErasureSet,
    /// The recoveries from the first lost block on.
    recoveries: Vec<Height>,
}

impl LostBlocks {
    fn add(&mut self, block: &Block) {
        let height = block.header.height;
        self.ids.push((height, block.header.id()));
        if block.marks().next().is_some() {
            self.marked.push(height);
            self.named.extend(block.marks().map(|(_, mark)| mark.height));
        }
    }

    /// Fails for a mark that no erasure proves, unless a recovery may have taken its erasure back. The eraser does
    /// not check a block again that it has passed, so a false mark would hide the data for good.
    fn check_marks(&self, block: &Block) -> Result<(), RefillError> {
        let height = block.header.height;
        for (index, mark) in block.marks() {
            // A restore to an earlier height keeps data erased, but drops the later blocks. So the erasure may be gone
            // from the chain if a recovery lies after this block, and not after the block that the mark names.
            let is_abandoned = self
                .recoveries
                .iter()
                .any(|recovery| height < *recovery && *recovery <= mark.height);
            if !is_abandoned && !self.erasures.proves(block, index, mark) {
                let false_mark = FalseMark { place: Place { height, index }, mark };
                return Err(RefillError::Backup(false_mark.to_string()));
            }
        }
        Ok(())
    }
}

impl Refill<'_> {
    /// Writes the lost blocks after a height. Returns whether there were any.
    pub(super) fn run(&self, survey: Survey<'_>, after: Height) -> Result<bool, RefillError> {
        let lost = self.find_lost(&survey, after)?;
        let Some(&(first, _)) = lost.ids.first() else { return Ok(false) };
        let mut cursor = self.backup.open_at(first).map_err(RefillError::Backup)?;
        let (log, _) = Log::from_survey(survey, self.findings)?;
        let blocks = lost.ids.len() as u64;
        tracing::warn!(target: "cairn_node::store::embedded", path = %log.directory().display(), blocks, "lost blocks are written again from the backup");
        let problem = Problem::BlocksRefilled { blocks };
        self.findings.add(problem, log.directory(), "");
        // `find_lost` has kept only the ids. The backup may answer differently now, so each block is checked again.
        for &(height, id) in &lost.ids {
            let mut block = self.read_certified(&mut cursor, height)?;
            check_id(height, block.header.id(), Some(id))?;
            lost.check_marks(&block)?;
            lost.erasures.apply(&mut block);
            let payload = packed_block::pack(&block, self.genesis.validators().len());
            if height > log.height() {
                log.append(height, &[&payload])?;
            } else {
                log.write_again(height, &payload)?;
            }
        }
        self.findings.mark_repaired(problem);
        Ok(true)
    }

    /// Reads the lost blocks from the backup, and proves them.
    fn find_lost(&self, survey: &Survey<'_>, after: Height) -> Result<LostBlocks, RefillError> {
        // The tree of blocks also shows the loss of whole segments at the end of the log.
        let last = survey.last().max(Height(self.tree.size()?));
        let mut lost = LostBlocks::default();
        let mut cursor = None;
        for height in (after.next().0..=last.0).map(Height) {
            let payload = survey.read(height)?;
            // Blocks before the first lost one prove nothing, so they are not decoded.
            if payload.is_some() && lost.ids.is_empty() {
                continue;
            }
            let own = payload.and_then(|payload| self.decode(payload));
            let is_lost = own.is_none();
            let block = match own {
                Some(block) => block,
                None => self.read_backup(&mut cursor, height)?,
            };
            // The id of its parent proves a lost block just before this one.
            if let Some(&(last_lost, id)) = lost.ids.last()
                && last_lost.next() == height
            {
                check_id(last_lost, id, Some(block.header.parent))?;
            }
            if is_lost {
                lost.add(&block);
            }
            lost.erasures.add(block.erasures());
            if is_recovery(&block.header) {
                lost.recoveries.push(height);
            }
        }
        // No block follows the last one, so the index or the tree has to prove it.
        if let Some(&(last_lost, id)) = lost.ids.last()
            && last_lost == last
        {
            let indexed = (self.saved.height == last).then_some(self.saved.block);
            check_id(last, id, indexed.or(self.tree.id(last)?))?;
        }
        self.prove_marks(&mut lost)?;
        Ok(lost)
    }

    /// Reads the lost blocks with marks again, now that their erasures are known.
    fn prove_marks(&self, lost: &mut LostBlocks) -> Result<(), RefillError> {
        let Some(&(first, _)) = lost.ids.first() else { return Ok(()) };
        let mut cursor = None;
        // A transaction can come after the erasure that covers it. So a mark may name a block before the first lost
        // one, whose erasures `find_lost` has not collected.
        for &height in lost.named.range(Height(1)..first) {
            let block = self.read_backup(&mut cursor, height)?;
            // If the tree lacks the block, only its certificate proves it, which `read_backup` has verified.
            if let Some(own) = self.tree.id(height)? {
                check_id(height, block.header.id(), Some(own))?;
            }
            lost.erasures.add(block.erasures());
        }
        for &height in &lost.marked {
            lost.check_marks(&self.read_backup(&mut cursor, height)?)?;
        }
        Ok(())
    }

    fn decode(&self, payload: Vec<u8>) -> Option<Block> {
        Block::decode_own(&binary_form(payload)?, self.genesis.validators().len()).ok()
    }

    fn read_backup(
        &self,
        cursor: &mut Option<BackupCursor>,
        height: Height,
    ) -> Result<Block, RefillError> {
        let cursor = match cursor {
            Some(cursor) => cursor,
            None => cursor.insert(self.backup.open_at(height).map_err(RefillError::Backup)?),
        };
        self.read_certified(cursor, height)
    }

    fn read_certified(
        &self,
        cursor: &mut BackupCursor,
        height: Height,
    ) -> Result<Block, RefillError> {
        let block = cursor.block(height).map_err(RefillError::Backup)?;
        certified::check(&block, self.genesis)
            .map_err(|error| RefillError::Backup(error.to_string()))?;
        self.backup
            .verify_certificate(&block)
            .map_err(|why| RefillError::Backup(format!("block {height}: {why}")))?;
        Ok(block)
    }
}

/// Compares a block of the backup with the id that the store has for it.
fn check_id(height: Height, of_backup: BlockId, own: Option<BlockId>) -> Result<(), RefillError> {
    let why = match own {
        Some(own) if own == of_backup => return Ok(()),
        Some(_) => format!("it has another block {height}"),
        None => format!("no file of the store has the id of block {height}"),
    };
    Err(RefillError::Backup(why))
}
