//! Replaces a query index that has damaged files, or is partial because it came with a snapshot. A
//! new one is made beside it from the blocks. Meanwhile the old one answers what it can, so that the
//! chain goes on.

use std::{fs, path::PathBuf, sync::Arc, time::Duration};

use cairn_base::{
    clock::Stopwatch,
    files::{RESERVE_BYTES, check_room},
};
use cairn_ledger::ids::Height;
use parking_lot::{Mutex, RwLock};

use super::{
    Work, block_files::BlockFiles, index::Index, query_index::QueryIndex, replay::CHUNK_BLOCKS,
    state::State, state_files::StateFiles,
};
use crate::{Findings, Problem, StoreError, files::io_error, pending::Pending, threads::Monitor};

/// The name of the new index's directory.
pub(super) const DIRECTORY: &str = "index-new";

/// The pause after an attempt that failed.
pub(super) const RETRY_AFTER: Duration = Duration::from_secs(60);

/// An index that is being made.
#[derive(Debug)]
pub(super) struct NewIndex {
    index: Index,
    /// The last blocks, which it does not have yet.
    pending: Pending,
}

/// Makes the new index, and puts it in place. [`Work::renewal`] requests that, and shows the progress.
#[derive(Debug)]
pub(super) struct Renewal {
    /// It is locked, before all other locks, while any index is written or replaced.
    pub(super) new_index: Mutex<Option<NewIndex>>,
    pub(super) path: PathBuf,
    /// The rows of blocks are written when they have this weight in total.
    pub(super) index_weight: usize,
    pub(super) current: Arc<QueryIndex>,
    pub(super) state: Arc<RwLock<State>>,
    pub(super) state_files: Arc<StateFiles>,
    pub(super) blocks: Arc<BlockFiles>,
    pub(super) work: Arc<Monitor<Work>>,
    pub(super) findings: Findings,
}

impl Renewal {
    /// Adds some blocks to the new index. When it has as many as the old one, it takes its place.
    pub(super) fn advance(&self, renewal: &mut Option<NewIndex>) {
        // The scrub may have asked for it while the first blocks were being pruned.
        let is_pruned = self.blocks.log().pruned_to() > Height(0);
        if is_pruned {
            self.current.write_damage_note();
        }
        let added = if is_pruned { Ok(None) } else { self.add_blocks(renewal) };
        if !matches!(added, Ok(Some(_))) {
            self.discard(renewal);
        }
        let (next, error) = match added {
            Ok(next) => (next, None),
            Err(error) => {
                tracing::warn!(target: "cairn_node::store::embedded", %error, "the query index could not be replaced");
                self.findings.add(Problem::IndexNotReplaced, &self.path, &error);
                (Some(Height(1)), Some((error.to_string(), Stopwatch::start())))
            }
        };
        let mut work = self.work.lock();
        (work.renewal, work.renewal_error) = (next, error);
    }

    /// Closes and removes the index that is being made.
    pub(super) fn discard(&self, renewal: &mut Option<NewIndex>) {
        *renewal = None;
        let _ = fs::remove_dir_all(&self.path);
    }

    /// Returns the next block that the new index needs; `None` once it is in place.
    fn add_blocks(&self, renewal: &mut Option<NewIndex>) -> Result<Option<Height>, StoreError> {
        let (path, chain) = (&self.path, self.blocks.chain());
        // The rest of the disk is for blocks.
        check_room(self.blocks.directory(), 4 * RESERVE_BYTES).map_err(io_error("making", path))?;
        let NewIndex { index, pending } = match renewal {
            Some(renewal) => renewal,
            None => {
                let index = Index::reset(path, &chain)?;
                renewal.insert(NewIndex { index, pending: Pending::new(Height(0)) })
            }
        };
        let goal = self.state.read().pending.indexed();
        let blocks = self.blocks.reader();
        for _ in 0..CHUNK_BLOCKS {
            let next = pending.end().next();
            if next > goal {
                break;
            }
            if self.blocks.lacks(next) {
                return Ok(Some(next));
            }
            // One at a time, because other threads need the cores.
            match blocks.parse(next, next).remove(0) {
                Ok((header, rows)) => pending.push(header.id(), Arc::new(rows)),
                Err(error @ StoreError::Corrupt { .. }) => {
                    self.blocks.found_damaged(next, &error);
                    return Ok(Some(next));
                }
                Err(error) => return Err(error),
            }
        }
        let is_complete = pending.end() >= goal;
        if is_complete || pending.weight() >= self.index_weight {
            let rows: Vec<_> = pending.blocks().cloned().collect();
            index.write(&chain, &rows)?;
            rows.iter().for_each(|_| pending.forget_first());
        }
        if !is_complete {
            return Ok(Some(pending.end().next()));
        }
        let was_partial = self.current.partial_to().is_some();
        if was_partial {
            self.state_files.record_places();
        }
        *renewal = None;
        self.current.replace(path)?;
        self.current.reopen()?;
        if was_partial {
            tracing::info!(target: "cairn_node::store::embedded", height = goal.0, "the history before the snapshot is complete");
        } else {
            self.blocks.damage().repaired += 1;
            tracing::info!(target: "cairn_node::store::embedded", height = goal.0, "the damaged query index was replaced");
        }
        Ok(None)
    }
}
