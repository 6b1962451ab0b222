//! Replaces a query index that has damaged files, or is partial because it came with a snapshot. A
//! new one is made beside it from the blocks. Meanwhile the old one answers what it can, so that the
//! chain goes on.

use std::{fs, path::Path, sync::Arc, time::Duration};

use cairn_base::{
    clock::Stopwatch,
    files::{RESERVE_BYTES, check_room},
};
use cairn_ledger::ids::Height;

use super::{
    Shared,
    index::Index,
    replay::{Blocks, CHUNK_BLOCKS},
};
use crate::{
    StoreError,
    files::{io_error, sync_directory},
    pending::Pending,
};

/// The name of the new index's directory.
pub(super) const DIRECTORY: &str = "index-new";

/// The pause after an attempt that failed.
pub(super) const RETRY_AFTER: Duration = Duration::from_secs(60);

/// An index that is being made.
#[derive(Debug)]
pub(super) struct Renewal {
    index: Index,
    /// The last blocks, which it does not have yet.
    pending: Pending,
}

impl Shared {
    /// Adds some blocks to the new index. When it has as many as the old one, it takes its place.
    pub(super) fn renew_index(&self, renewal: &mut Option<Renewal>) {
        let added = self.add_blocks(renewal);
        if !matches!(added, Ok(Some(_))) {
            self.discard_renewal(renewal);
        }
        let (next, error) = match added {
            Ok(next) => (next, None),
            Err(error) => {
                tracing::warn!(target: "cairn_node::store::embedded", %error, "the query index could not be replaced");
                (Some(Height(1)), Some((error.to_string(), Stopwatch::start())))
            }
        };
        let mut work = self.work.lock();
        (work.renewal, work.renewal_error) = (next, error);
    }

    /// Closes and removes the index that is being made.
    pub(super) fn discard_renewal(&self, renewal: &mut Option<Renewal>) {
        *renewal = None;
        let _ = fs::remove_dir_all(self.directory.join(DIRECTORY));
    }

    /// Closes the index, and moves a closed one into its place. The caller opens that.
    pub(super) fn replace_index(&self, new: &Path) -> Result<(), StoreError> {
        *self.index.write() = None;
        let old = self.directory.join("index");
        Index::remove(&old)?;
        fs::rename(new, &old).map_err(io_error("renaming", new))?;
        sync_directory(&self.directory.join(""))
    }

    /// Returns the next block that the new index needs; `None` once it is in place.
    fn add_blocks(&self, renewal: &mut Option<Renewal>) -> Result<Option<Height>, StoreError> {
        let (path, chain) = (self.directory.join(DIRECTORY), self.genesis.chain());
        // The rest of the disk is for blocks.
        check_room(&self.blocks, 4 * RESERVE_BYTES).map_err(io_error("making", &path))?;
        let Renewal { index, pending } = match renewal {
            Some(renewal) => renewal,
            None => {
                let index = Index::reset(&path, &chain)?;
                renewal.insert(Renewal { index, pending: Pending::new(Height(0)) })
            }
        };
        let goal = self.state.read().pending.indexed();
        let blocks = Blocks { genesis: &self.genesis, directory: &self.blocks, log: &self.log };
        for _ in 0..CHUNK_BLOCKS {
            let next = pending.end().next();
            if next > goal {
                break;
            }
            if self.damage.lock().lacks(next) {
                return Ok(Some(next));
            }
            // One at a time, because other threads need the cores.
            match blocks.parse(next, next).remove(0) {
                Ok((header, rows)) => pending.push(header.id(), Arc::new(rows)),
                Err(error @ StoreError::Corrupt { .. }) => {
                    self.found_damaged(next, &error);
                    return Ok(Some(next));
                }
                Err(error) => return Err(error),
            }
        }
        let is_complete = pending.end() >= goal;
        if is_complete || pending.weight() >= self.options.index_weight {
            let rows: Vec<_> = pending.blocks().cloned().collect();
            index.write(&chain, &rows)?;
            rows.iter().for_each(|_| pending.forget_first());
        }
        if !is_complete {
            return Ok(Some(pending.end().next()));
        }
        let was_partial = self.partial_to().is_some();
        if was_partial {
            self.record_places();
        }
        *renewal = None;
        self.replace_index(&path)?;
        self.reopen_index()?;
        if was_partial {
            tracing::info!(target: "cairn_node::store::embedded", height = goal.0, "the history before the snapshot is complete");
        } else {
            self.damage.lock().repaired += 1;
            tracing::info!(target: "cairn_node::store::embedded", height = goal.0, "the damaged query index was replaced");
        }
        Ok(None)
    }
}
