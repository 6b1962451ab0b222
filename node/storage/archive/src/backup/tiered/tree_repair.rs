//! Takes the ids of pruned blocks that the [`BlockTree`] lacks from the backup.
//!
//! The backup is not trusted. The oldest kept block names the id of its parent, whose header names the next, and so
//! on. The repair therefore goes from the last pruned block to the first, one file at a time, and writes only proven
//! ids. After a restart it passes over those that the tree has.

use std::sync::Arc;

use cairn_base::clock::Stopwatch;
use cairn_ledger::ids::{BlockId, ChainId, Height};
use cairn_store::{BlockTree, Store, StoreError};

use super::{
    BackupAccess, ROUND,
    files::{Fault, Files},
    unreachable,
};

/// Completes the tree of one store.
pub struct TreeRepair {
    store: Arc<dyn Store>,
    files: Arc<Files>,
    /// The tree has the ids from this block to the last pruned one. `None` while no repair is under way.
    known_from: Option<Height>,
    /// The ids that were read of the blocks up to that one. They are not proven yet.
    unproven: Option<Run>,
}

/// The ids of consecutive blocks, each of which the header of the next one names.
struct Run {
    first: Height,
    ids: Vec<BlockId>,
}

impl TreeRepair {
    /// Reads nothing.
    pub fn new(store: Arc<dyn Store>, chain: ChainId, backup: BackupAccess) -> Self {
        // It reads each block once.
        let files = Arc::new(Files::new(BackupAccess { cache_bytes: 0, ..backup }, chain));
        Self { store, files, known_from: None, unproven: None }
    }

    /// Works for a short time. Returns whether ids are still missing.
    ///
    /// # Errors
    /// When a block cannot be read or is not the chain's, or the tree cannot be written. The call may be repeated.
    pub fn step(&mut self) -> Result<bool, StoreError> {
        let tree = self.store.block_tree();
        let watch = Stopwatch::start();
        while watch.elapsed() < ROUND {
            let pruned_to = self.store.pruned_to();
            let size = tree.size()?;
            if size >= pruned_to.0 {
                self.unproven = None;
                return self.known_from.take().map_or(Ok(()), |_| tree.sync()).map(|()| false);
            }
            match self.known_from.filter(|it| it.0 > size + 1) {
                Some(known_from) => self.extend(&tree, known_from)?,
                None if !tree.follow(&*self.store)? || tree.size()? >= pruned_to.0 => {}
                None => self.begin(&tree, pruned_to)?,
            }
        }
        Ok(true)
    }

    fn begin(&mut self, tree: &BlockTree, pruned_to: Height) -> Result<(), StoreError> {
        let height = pruned_to.next();
        let oldest = self.store.header(height)?.ok_or(StoreError::Damaged { height })?;
        tree.insert(pruned_to, &[oldest.parent])?;
        self.known_from = Some(pruned_to);
        self.unproven = None;
        Ok(())
    }

    /// Passes one id that the tree has, reads one header, or writes the ids of one file.
    fn extend(&mut self, tree: &BlockTree, known_from: Height) -> Result<(), StoreError> {
        let before = Height(known_from.0 - 1);
        let next = match &self.unproven {
            Some(run) => Height(run.first.0 + run.ids.len() as u64),
            None if tree.id(before)?.is_some() => {
                self.known_from = Some(before);
                return Ok(());
            }
            None => {
                let file = self.files.with_block(known_from);
                let file = file.map_err(|fault| unreachable(known_from, &fault))?;
                file.first_of_file().max(Height(tree.size()? + 2)).min(known_from)
            }
        };
        let expected = if next == known_from { tree.id(known_from)? } else { None };
        if next == known_from && expected.is_none() {
            // The tree was damaged again.
            self.known_from = None;
            return Ok(());
        }
        self.read(next, expected).map_err(|fault| unreachable(next, &fault))?;
        if let Some(run) = self.unproven.take_if(|_| next == known_from) {
            tree.insert(run.first, &run.ids)?;
            self.known_from = Some(run.first);
        }
        Ok(())
    }

    /// Adds a block to the unproven ones. All are forgotten unless it follows them, and has the `expected` id.
    fn read(&mut self, height: Height, expected: Option<BlockId>) -> Result<(), Fault> {
        let file = self.files.with_block(height)?;
        let header = self.files.header(&file, height)?;
        let id = header.id();
        let begun = || Run { first: Height(height.0 - 1), ids: vec![header.parent] };
        let mut run = self.unproven.take().unwrap_or_else(begun);
        if run.ids.last() != Some(&header.parent) || expected.is_some_and(|it| it != id) {
            let why = format!("block {height}: it or an earlier one is not that of this chain");
            return Err(self.files.reject(&file, &why));
        }
        run.ids.push(id);
        self.unproven = Some(run);
        Ok(())
    }
}
