//! Rebuilds the index of a pruned store from the backup and the kept blocks together.
//!
//! The backup is not trusted. Each block must have the Merkle root of its header, and name the block and the state before
//! it. The last block is the store's own, so its id proves all others. The old index stays until that block is checked.

use std::fs;

use cairn_ledger::{
    block::Block,
    digest::Frontier,
    genesis::Genesis,
    ids::Height,
    state::{RowSum, StateHash},
};

use super::{BlockOrigin, Index, IndexDirectory, Limits};
use crate::{
    BackupCursor, Findings, Problem, Rows, StoreError,
    files::{corrupt, io_error},
    progress_log::ProgressLog,
};

/// The blocks that a store has itself.
pub(crate) trait KeptBlocks {
    /// The height of the last one.
    fn last(&self) -> Height;

    /// Reads one that is not pruned. A damaged or missing one gives [`StoreError::Corrupt`].
    fn read(&self, height: Height) -> Result<Block, StoreError>;
}

/// The input of a rebuild.
pub(crate) struct Rebuild<'a> {
    pub(crate) directory: &'a IndexDirectory,
    pub(crate) limits: Limits,
    pub(crate) genesis: &'a Genesis,
    pub(crate) pruned_to: Height,
    pub(crate) findings: &'a Findings,
}

impl Rebuild<'_> {
    /// Replaces the index. `lost` says why it is unusable. The kept blocks are opened only if the backup answers.
    ///
    /// # Errors
    /// [`StoreError::Corrupt`] without a backup, or if the blocks do not suffice. The index is unchanged then.
    pub(crate) fn run<K: KeptBlocks>(
        &self,
        lost: &StoreError,
        open_kept: impl FnOnce() -> Result<K, StoreError>,
    ) -> Result<(), StoreError> {
        let why = match lost {
            StoreError::Corrupt { what, .. } => what.clone(),
            other => other.to_string(),
        };
        let Some(backup) = &self.directory.backup else {
            return Err(self.error(why));
        };
        tracing::warn!(target: "cairn_node::store::index", error = %lost, "rebuilds the query index from the backup and the kept blocks");
        self.directory.check_room_for_copy()?;
        let renewal = self.directory.renewal();
        let built = backup
            .open()
            .map_err(|cause| self.error(cause))
            .and_then(|backup| self.build(&renewal, backup, &open_kept()?));
        if let Err(error) = built {
            // Ignore errors: the next start removes it too.
            let _ = renewal.remove();
            let StoreError::Corrupt { what, .. } = error else { return Err(error) };
            return Err(
                self.error(format!("{why}; the rebuild from the backup has failed: {what}"))
            );
        }
        // A start removes the directory `renewal`, but takes a complete draft. So the new index becomes the draft
        // before the old one is removed, and a crash cannot lose both.
        let draft = self.directory.draft();
        draft.remove()?;
        fs::rename(&renewal.path, &draft.path).map_err(io_error("renaming", &renewal.path))?;
        self.directory.sync_parent()?;
        self.directory.take(&draft)?;
        // The rebuild is over, so its finding is repaired at once. So is the damage that has caused it.
        self.findings.add(Problem::IndexRebuiltFromBackup, &self.directory.path, "");
        self.findings.mark_repaired(Problem::IndexRebuiltFromBackup);
        self.findings.mark_repaired(Problem::IrreplaceableFile);
        Ok(())
    }

    fn build(
        &self,
        renewal: &IndexDirectory,
        mut backup: BackupCursor,
        kept: &impl KeptBlocks,
    ) -> Result<(), StoreError> {
        let last = kept.last();
        if last <= self.pruned_to {
            return Err(self.error("the store has no block after the pruned ones"));
        }
        let index = Index::create(renewal)?;
        let mut read_backup = |height| backup.block(height).map_err(|cause| self.error(cause));
        let mut progress = ProgressLog::start("reading blocks", last.0);
        let origin = BlockOrigin { chain: self.genesis.chain(), path: &self.directory.path };
        let mut state = StateHash::default();
        // The two parts of the state's *past*: the sum of the unchanging rows, and the tree over all blocks. They are
        // added up here until protocol 4 begins, and from then on in `state`.
        let mut sum = RowSum::default();
        let mut frontier = Frontier::default();
        for height in (1..=last.0).map(Height) {
            progress.report(height.0);
            let block = if height <= self.pruned_to {
                read_backup(height)?
            } else {
                match kept.read(height) {
                    // The last block proves the others, so it must be the store's own.
                    Err(StoreError::Corrupt { .. }) if height < last => read_backup(height)?,
                    own => own?,
                }
            };
            let rows = Rows::from_block(&block)
                .map_err(|what| self.error(format!("block {height} {what}")))?;
            let with_past =
                |state: &StateHash| Some(state.clone().with_past(sum.clone(), frontier.clone()));
            index.replay(origin, &block.header, &rows, &mut state, with_past)?;
            if state.blocks().is_none() {
                sum.merge(&rows.sum());
                frontier.push(block.header.id());
            }
            index.flush_above(self.limits.flush_weight)?;
        }
        index.update(|progress| progress.pruned_to = self.pruned_to);
        index.flush().map(drop)
    }

    fn error(&self, what: impl Into<String>) -> StoreError {
        corrupt(&self.directory.path, 0, what)
    }
}
