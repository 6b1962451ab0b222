//! Fills one store from another, a few blocks at a time. The copy computes its state from them, and each header
//! confirms it. If the source has pruned blocks, the copy begins with a snapshot at the source's tip, and then gets
//! the blocks below it that are not pruned.
//!
//! The *source* is the active store of a [`crate::change`], and the *copy* is the store that will replace it.
//!
//! Unlike the services that follow the store, the copier never waits for a block: it ends when it has reached the tip.

use std::sync::Arc;

use cairn_ledger::{
    block::{Block, Tip},
    ids::Height,
};

use crate::{Snapshots, Store, StoreError, TipAndState, add_past, derive_changes, snapshot_parts};

/// The maximum number of blocks in a step. Commits wait for one step at the switch.
const STEP_BLOCKS: usize = if cfg!(test) { 2 } else { 64 };
/// A step takes no further block after so many bytes.
const STEP_BYTES: usize = 4 * 1024 * 1024;

/// Why a step has failed. The variant says what is done before the next one.
pub(crate) enum StepError {
    /// The step is repeated.
    Wait(String),
    /// The copy is opened again.
    Reopen(String),
    /// The copy is deleted.
    Restart(String),
}

/// Classifies an error of the copy. Errors of the source go through [`source_error`].
impl From<StoreError> for StepError {
    fn from(error: StoreError) -> Self {
        match error {
            StoreError::Corrupt { .. } | StoreError::Damaged { .. } | StoreError::Foreign(_) => {
                Self::Restart(error.to_string())
            }
            _ => Self::Reopen(error.to_string()),
        }
    }
}

/// An error of the source leaves the copy as it is.
fn source_error(error: StoreError) -> StepError {
    StepError::Wait(error.to_string())
}

/// Copies from one store to another. The caller keeps pruning and erasing out during [`Copier::advance`].
pub(crate) struct Copier<'a> {
    pub(crate) source: &'a dyn Store,
    pub(crate) copy: &'a dyn Store,
}

impl Copier<'_> {
    pub(crate) fn progress(&self) -> String {
        format!("copies block {} of {}", next_needed(self.copy), self.source.tip().height)
    }

    /// Copies the next blocks. Returns whether the copy has all that the source had before this call.
    pub(crate) fn advance(&self) -> Result<bool, StepError> {
        let TipAndState { tip, state } = self.source.tip_and_state();
        let pruned_to = self.source.pruned_to();
        let copied_to = self.copy.tip().height;
        if pruned_to > Height(0) && copied_to == Height(0) {
            self.install_snapshot()?;
            return Ok(false);
        }
        if self.copy.pruned_to() != pruned_to && self.copy.prune(pruned_to)? != pruned_to {
            return Err(StepError::Restart("the two stores have pruned other blocks".to_owned()));
        }
        // After a snapshot, the copy lacks the unpruned blocks below it. It takes them as it takes repaired blocks,
        // from the first one on, so those that are still absent are consecutive.
        if let Some(first) = snapshots(self.copy).first_absent() {
            let last = Height(first.0 + snapshots(self.copy).absent_count() as u64 - 1);
            let blocks = self.read_blocks(first, last)?.into_iter().map(Arc::unwrap_or_clone);
            self.copy.repair_all(&blocks.collect::<Vec<_>>())?;
            return Ok(false);
        }
        if copied_to < tip.height {
            let blocks = self.read_blocks(copied_to.next(), tip.height)?;
            self.copy.commit_all(&derive_changes(self.copy, blocks)?)?;
        }
        // When protocol 4 begins, a store extends the hash of its state by the *past* (see `crate::past`). The copy
        // does so with the first block of that protocol. If the source has no such block yet, it does so here.
        let source_has_past = state.blocks().is_some();
        if self.copy.tip().height == tip.height && source_has_past {
            add_past(self.copy)?;
        }
        let copy_tip = self.copy.tip();
        if copy_tip.height >= tip.height && copy_tip != tip {
            return Err(StepError::Restart("it has another last block or state".to_owned()));
        }
        Ok(copy_tip == tip)
    }

    /// Reads the whole copy, because the source is deleted after the switch.
    pub(crate) fn check(&self) -> Result<(), StepError> {
        self.copy.scrub()?;
        if let Some(&height) = self.copy.damaged().first() {
            return Err(StoreError::Damaged { height }.into());
        }
        match self.copy.incomplete_because().or_else(|| self.copy.unavailable_because()) {
            Some(why) => Err(StepError::Wait(why)),
            None => Ok(()),
        }
    }

    fn install_snapshot(&self) -> Result<(), StepError> {
        let Tip { height, state_root, .. } = self.source.tip();
        // From protocol 4 on, `install` needs the last block in the tree over all blocks, which both stores share.
        self.source.block_tree().catch_up(self.source).map_err(source_error)?;
        let last = self.read_block(height)?;
        // An error of the source ends the parts early. The copy then refuses them, but the cause is the source's error.
        let mut read_error = None;
        let installed = {
            let mut parts =
                snapshot_parts(snapshots(self.source), height).map_while(|part| match part {
                    Ok(part) => Some(part),
                    Err(error) => {
                        read_error = Some(error);
                        None
                    }
                });
            snapshots(self.copy).install(&last, state_root, &mut parts)
        };
        if let Some(error) = read_error {
            return Err(StepError::Wait(format!(
                "its pruned store gives no snapshot yet: {error}"
            )));
        }
        Ok(installed?)
    }

    /// The first blocks of a range, for one step.
    fn read_blocks(&self, first: Height, last: Height) -> Result<Vec<Arc<Block>>, StepError> {
        let mut blocks = Vec::new();
        let mut bytes = 0;
        for height in (first.0..=last.0).take(STEP_BLOCKS) {
            let block = self.read_block(Height(height))?;
            bytes += block.body.iter().map(|transaction| transaction.len()).sum::<usize>();
            blocks.push(block);
            if bytes >= STEP_BYTES {
                break;
            }
        }
        Ok(blocks)
    }

    fn read_block(&self, height: Height) -> Result<Arc<Block>, StepError> {
        // Unlike `block`, this lets the source keep the old blocks out of its cache, and rely on their checksums.
        let block = self.source.block_to_index(height).map_err(source_error)?;
        block.ok_or_else(|| StepError::Restart(format!("the active store has no block {height}")))
    }
}

/// The first block that a copy lacks.
pub(crate) fn next_needed(copy: &dyn Store) -> Height {
    snapshots(copy).first_absent().unwrap_or_else(|| copy.tip().height.next())
}

pub(crate) fn snapshots(store: &dyn Store) -> &dyn Snapshots {
    store.snapshots().expect("both kinds of stores have snapshots")
}
