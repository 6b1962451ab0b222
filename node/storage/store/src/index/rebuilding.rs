//! Rebuilds the index of a pruned store from the backup and the kept blocks together.
//!
//! The backup is not trusted. Each block must have the Merkle root of its header, and name the block and the state before
//! it. The last block is the store's own, so its id proves all others. The old index stays until then.

use std::{fmt, fs, sync::Arc};

use cairn_ledger::{
    block::Block,
    digest::Frontier,
    genesis::Genesis,
    ids::Height,
    state::{RowSum, StateHash},
};

use super::{BlockOrigin, Home, Index, Limits};
use crate::{
    Findings, Problem, Rows, StoreError,
    files::{corrupt, io_error, sync_directory},
    progress_log::ProgressLog,
};

/// The binary form of each block of a chain, from the first one on. An error is a sentence for a person.
pub type EncodedBlocks = Box<dyn Iterator<Item = Result<Vec<u8>, String>>>;

/// The backup that has the blocks which a store has pruned.
#[derive(Clone)]
pub struct BackupBlocks(Arc<dyn Fn() -> Result<EncodedBlocks, String> + Send + Sync>);

impl BackupBlocks {
    /// `open` is called only if a file is lost that follows from those blocks.
    pub fn new(open: impl Fn() -> Result<EncodedBlocks, String> + Send + Sync + 'static) -> Self {
        Self(Arc::new(open))
    }

    /// Begins to read the blocks. The caller has to verify them.
    pub fn open(&self) -> Result<EncodedBlocks, String> {
        self.0()
    }
}

impl fmt::Debug for BackupBlocks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("BackupBlocks")
    }
}

/// The blocks that a store has itself.
pub(crate) trait KeptBlocks {
    /// The height of the last one.
    fn last(&self) -> Height;

    /// Reads one that is not pruned. A damaged or missing one gives [`StoreError::Corrupt`].
    fn read(&self, height: Height) -> Result<Block, StoreError>;
}

/// The input of a rebuild.
pub(crate) struct Rebuild<'a> {
    pub(crate) home: &'a Home,
    pub(crate) limits: Limits,
    pub(crate) genesis: &'a Genesis,
    pub(crate) pruned_to: Height,
    pub(crate) backup: Option<&'a BackupBlocks>,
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
        let Some(backup) = self.backup else {
            return Err(self.fail(why));
        };
        tracing::warn!(target: "cairn_node::store::index", error = %lost, "rebuilds the query index from the backup and the kept blocks");
        let draft = self.home.renewal();
        let built = backup
            .open()
            .map_err(|cause| self.fail(cause))
            .and_then(|backup| self.build(&draft, backup, &open_kept()?));
        if let Err(error) = built {
            // Ignore errors: the next start removes it too.
            let _ = draft.remove();
            let StoreError::Corrupt { what, .. } = error else { return Err(error) };
            return Err(self.fail(format!("{why}; the rebuild from the backup has failed: {what}")));
        }
        // Under this name it is taken after a crash too.
        let complete = self.home.draft();
        complete.remove()?;
        fs::rename(&draft.path, &complete.path).map_err(io_error("renaming", &draft.path))?;
        sync_directory(&self.home.path.with_file_name(""))?;
        self.home.take(&complete)?;
        self.findings.add(Problem::IndexRebuiltFromBackup, &self.home.path, "");
        self.findings.mark_repaired(Problem::IndexRebuiltFromBackup);
        self.findings.mark_repaired(Problem::IrreplaceableFile);
        Ok(())
    }

    fn build(
        &self,
        draft: &Home,
        backup: EncodedBlocks,
        kept: &impl KeptBlocks,
    ) -> Result<(), StoreError> {
        let last = kept.last();
        if last <= self.pruned_to {
            return Err(self.fail("the store has no block after the pruned ones"));
        }
        let index = Index::create(draft)?;
        let mut backup = (1..).map(Height).zip(backup);
        let mut progress = ProgressLog::start("reading blocks", last.0);
        let origin = BlockOrigin { chain: self.genesis.chain(), path: &self.home.path };
        let mut state = StateHash::default();
        // The past, until protocol 4 makes it a part of the state.
        let (mut sum, mut frontier) = (RowSum::default(), Frontier::default());
        for height in (1..=last.0).map(Height) {
            progress.reached(height.0);
            let block = match (height > self.pruned_to).then(|| kept.read(height)) {
                None => self.read_backup(&mut backup, height)?,
                Some(Err(StoreError::Corrupt { .. })) if height < last => {
                    self.read_backup(&mut backup, height)?
                }
                Some(own) => own?,
            };
            let rows = Rows::replayed(&block)
                .map_err(|what| self.fail(format!("block {height} {what}")))?;
            let with_past =
                |it: &StateHash| Some(it.clone().with_past(sum.clone(), frontier.clone()));
            index.replay(origin, &block.header, &rows, &mut state, with_past)?;
            if state.blocks().is_none() {
                sum.merge(&rows.sum());
                frontier.push(block.header.id());
            }
            index.flush_above(self.limits.flush_weight)?;
        }
        index.update(|it| it.pruned_to = self.pruned_to);
        index.flush().map(drop)
    }

    /// Skips the blocks before a height.
    fn read_backup(
        &self,
        backup: &mut impl Iterator<Item = (Height, Result<Vec<u8>, String>)>,
        height: Height,
    ) -> Result<Block, StoreError> {
        let found = backup.find(|(at, read)| *at == height || read.is_err());
        let (_, read) = found.ok_or_else(|| self.fail(format!("it ends before block {height}")))?;
        let bytes = read.map_err(|cause| self.fail(cause))?;
        let block = Block::decode(&bytes, self.genesis.validators().len())
            .map_err(|error| self.fail(format!("block {height}: {error}")))?;
        if block.header.height != height {
            return Err(self.fail(format!("it has another block in place of block {height}")));
        }
        Ok(block)
    }

    fn fail(&self, what: impl Into<String>) -> StoreError {
        corrupt(&self.home.path, 0, what)
    }
}
