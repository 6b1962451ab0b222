//! Fills one store from another, a few blocks at a time. The copy computes its state from them, and each header
//! confirms it. In place of pruned blocks it takes a snapshot.
//!
//! Unlike the services that follow the store, it never waits for a block: it ends when it has reached the tip.

use std::sync::Arc;

use cairn_ledger::{block::Block, ids::Height};

use crate::{Snapshots, Store, StoreError, TipAndState, add_past, derive_changes, snapshot_parts};

/// The maximum number of blocks in a step. Commits wait for one step at the switch.
const STEP_BLOCKS: usize = if cfg!(test) { 2 } else { 64 };
/// A step takes no further block after so many bytes.
const STEP_BYTES: usize = 4 * 1024 * 1024;

/// What follows from a failed step, with the reason.
pub(crate) enum Setback {
    /// The step is repeated.
    Wait(String),
    /// The copy is opened again.
    Reopen(String),
    /// The copy is deleted.
    Restart(String),
}

/// For the errors of the copy.
impl From<StoreError> for Setback {
    fn from(error: StoreError) -> Self {
        match error {
            StoreError::Corrupt { .. } | StoreError::Damaged { .. } | StoreError::Foreign(_) => {
                Self::Restart(error.to_string())
            }
            _ => Self::Reopen(error.to_string()),
        }
    }
}

/// For the errors of the source.
fn wait(error: StoreError) -> Setback {
    Setback::Wait(error.to_string())
}

/// Two stores, of which neither is pruned or erased during a step.
pub(crate) struct Copier<'a> {
    pub(crate) source: &'a dyn Store,
    pub(crate) copy: &'a dyn Store,
}

impl Copier<'_> {
    pub(crate) fn progress(&self) -> String {
        format!("copies block {} of {}", next_needed(self.copy), self.source.tip().height)
    }

    /// Copies the next blocks. Returns whether the copy has all that the source had before this call.
    pub(crate) fn advance(&self) -> Result<bool, Setback> {
        let TipAndState { tip, state } = self.source.tip_and_state();
        let pruned_to = self.source.pruned_to();
        let copied = self.copy.tip().height;
        if pruned_to > Height(0) && copied == Height(0) {
            return self.install_snapshot().map(|()| false);
        }
        if self.copy.pruned_to() != pruned_to && self.copy.prune(pruned_to)? != pruned_to {
            return Err(Setback::Restart("the two stores have pruned other blocks".to_owned()));
        }
        if let Some(first) = snapshots(self.copy).first_absent() {
            let last = Height(first.0 + snapshots(self.copy).absent_count() as u64 - 1);
            let blocks = self.blocks(first, last)?.into_iter().map(Arc::unwrap_or_clone);
            self.copy.repair_all(&blocks.collect::<Vec<_>>())?;
            return Ok(false);
        }
        if copied < tip.height {
            self.copy
                .commit_all(&derive_changes(self.copy, self.blocks(copied.next(), tip.height)?)?)?;
        }
        if self.copy.tip().height == tip.height && state.blocks().is_some() {
            add_past(self.copy)?;
        }
        let copied = self.copy.tip();
        if copied.height >= tip.height && copied != tip {
            return Err(Setback::Restart("it has another last block or state".to_owned()));
        }
        Ok(copied == tip)
    }

    /// Reads the whole copy, because the source is deleted after the switch.
    pub(crate) fn check(&self) -> Result<(), Setback> {
        self.copy.scrub()?;
        if let Some(&height) = self.copy.damaged().first() {
            return Err(StoreError::Damaged { height }.into());
        }
        self.copy
            .incomplete_because()
            .or_else(|| self.copy.unavailable_because())
            .map_or(Ok(()), |why| Err(Setback::Wait(why)))
    }

    fn install_snapshot(&self) -> Result<(), Setback> {
        let tip = self.source.tip();
        let height = tip.height;
        let state_root = tip.state_root;
        self.source.block_tree().catch_up(self.source).map_err(wait)?;
        let last = self.block(height)?;
        let mut failure = None;
        let installed = {
            let parts = snapshot_parts(snapshots(self.source), height);
            let mut parts = parts.map_while(|it| it.map_err(|error| failure = Some(error)).ok());
            snapshots(self.copy).install(&last, state_root, &mut parts)
        };
        if let Some(error) = failure {
            return Err(Setback::Wait(format!("its pruned store gives no snapshot yet: {error}")));
        }
        Ok(installed?)
    }

    /// The first blocks of a range, for one step.
    fn blocks(&self, first: Height, last: Height) -> Result<Vec<Arc<Block>>, Setback> {
        let mut blocks = Vec::new();
        let mut bytes = 0;
        for height in (first.0..=last.0).take(STEP_BLOCKS) {
            let block = self.block(Height(height))?;
            bytes += block.body.iter().map(|it| it.len()).sum::<usize>();
            blocks.push(block);
            if bytes >= STEP_BYTES {
                break;
            }
        }
        Ok(blocks)
    }

    fn block(&self, height: Height) -> Result<Arc<Block>, Setback> {
        let block = self.source.block_to_index(height).map_err(wait)?;
        block.ok_or_else(|| Setback::Restart(format!("the active store has no block {height}")))
    }
}

/// The first block that a copy lacks.
pub(crate) fn next_needed(copy: &dyn Store) -> Height {
    snapshots(copy).first_absent().unwrap_or_else(|| copy.tip().height.next())
}

pub(crate) fn snapshots(store: &dyn Store) -> &dyn Snapshots {
    store.snapshots().expect("both kinds of stores have snapshots")
}
