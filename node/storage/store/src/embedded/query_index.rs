//! The query index that is in use. Reads get it together with the state; it can be closed, replaced and
//! opened again meanwhile.

use std::{
    fs,
    panic::{AssertUnwindSafe, catch_unwind},
    path::{Path, PathBuf},
    sync::Arc,
};

use cairn_ledger::ids::Height;
use parking_lot::{RwLock, RwLockReadGuard};

use super::{
    Work, backfill::Backfill, block_files::BlockFiles, index::Index, pruning::irreplaceable,
    state::State,
};
use crate::{
    Findings, StoreError,
    files::{io_error, sync_directory},
    pending::Pending,
    threads::Monitor,
};

/// The name of its directory.
pub(super) const DIRECTORY: &str = "index";

/// The index and the pending rows of the state continue each other: an index that is opened at
/// another height resets the pending rows.
#[derive(Debug)]
pub(super) struct QueryIndex {
    /// `None` while the index is opened again. Code that needs both locks locks `state` first.
    pub(super) open: RwLock<Option<Index>>,
    pub(super) path: PathBuf,
    pub(super) state: Arc<RwLock<State>>,
    pub(super) blocks: Arc<BlockFiles>,
    pub(super) work: Arc<Monitor<Work>>,
    pub(super) findings: Findings,
}

impl QueryIndex {
    /// The index, whatever its height; `None` while it is opened again.
    pub(super) fn current(&self) -> RwLockReadGuard<'_, Option<Index>> {
        self.open.read()
    }

    /// Reads from the index. If it turns out to be damaged, it is rebuilt.
    ///
    /// # Errors
    /// [`StoreError::Unreachable`] while the index does not have all blocks.
    pub(super) fn read<T>(
        &self,
        read: impl FnOnce(&State, &Index) -> Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        {
            let state = self.state.read();
            let index = self.current();
            if let Some(unindexed) = state.unindexed() {
                return Err(unindexed);
            }
            if let Some(index) = &*index {
                // The tree is a library, which may panic on damaged files.
                let found = catch_unwind(AssertUnwindSafe(|| read(&state, index)));
                match found {
                    Ok(found) if !index.is_damaged() => return found,
                    Ok(_) => {}
                    Err(_) => index.note_damage(),
                }
            }
        }
        self.work.notify();
        self.check_replaceable()?;
        Err(StoreError::Unreachable("the query index is being rebuilt".to_owned()))
    }

    /// Marks the files as damaged for the next opening. Until then they answer what they can.
    pub(super) fn write_damage_note(&self) {
        // Without the note, the damage is found again.
        let _ = fs::write(Index::damage_note(&self.path), b"");
    }

    pub(super) fn has_damage_note(&self) -> bool {
        Index::damage_note(&self.path).exists()
    }

    /// Fails if the index is damaged, and cannot be rebuilt.
    pub(super) fn check_replaceable(&self) -> Result<(), StoreError> {
        match self.blocks.log().pruned_to() > Height(0) && self.has_damage_note() {
            true => Err(irreplaceable(&self.path, &"a part of it cannot be read")),
            false => Ok(()),
        }
    }

    /// Reads rows that a partial index lacks.
    pub(super) fn read_whole<T>(
        &self,
        read: impl FnOnce(&State, &Index) -> Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        let found = self.read(|state, index| {
            index.partial_to().is_none().then(|| read(state, index)).transpose()
        })?;
        found.ok_or_else(|| {
            let why = self.backfill().map(|backfill| backfill.to_string());
            StoreError::Unreachable(why.unwrap_or_else(|| "it joined from a snapshot".to_owned()))
        })
    }

    /// The height of the snapshot, as long as the index is the one that came with it.
    pub(super) fn partial_to(&self) -> Option<Height> {
        self.current().as_ref()?.partial_to()
    }

    /// What is missing of the history before the snapshot; `None` if nothing is.
    pub(super) fn backfill(&self) -> Option<Backfill> {
        let absent = self.blocks.damage().absent.len();
        let partial_to = self.partial_to();
        let work = self.work.lock();
        if absent > 0 {
            return Some(Backfill::Fetching(absent));
        }
        let snapshot = partial_to?;
        match &work.renewal_error {
            Some((error, _)) => Some(Backfill::Failed(error.clone())),
            None => Some(Backfill::Indexing { next: work.renewal?, snapshot }),
        }
    }

    /// Opens the index again. If it is damaged, it is replaced by an empty one.
    pub(super) fn reopen(&self) -> Result<(), StoreError> {
        // All readers have finished, and the tree is closed, before it is opened again.
        *self.open.write() = None;
        let (chain, pruned_to) = (self.blocks.chain(), self.blocks.log().pruned_to());
        let opened = Index::open(&self.path, &chain, pruned_to, &self.findings);
        if matches!(opened, Err(StoreError::Corrupt { .. })) {
            self.write_damage_note();
        }
        let (index, indexed_block) = opened?;
        let indexed = indexed_block.map_or(Height(0), |indexed_block| indexed_block.height);
        let mut state = self.state.write();
        if state.pending.indexed() != indexed {
            state.pending = Pending::new(indexed);
        }
        *self.open.write() = Some(index);
        Ok(())
    }

    /// Closes the index, and moves a closed one into its place. The caller opens that.
    pub(super) fn replace(&self, new: &Path) -> Result<(), StoreError> {
        *self.open.write() = None;
        Index::remove(&self.path)?;
        fs::rename(new, &self.path).map_err(io_error("renaming", new))?;
        sync_directory(&self.path.with_file_name(""))
    }
}
