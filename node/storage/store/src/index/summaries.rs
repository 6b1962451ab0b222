//! Decides which [summaries](super::run) of an index are in memory, and makes those that are missing.
//!
//! A lookup asks every run, and each summary that is not in memory costs it one read, whatever the size of the run. So
//! the smallest runs get the memory first.

use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering::Relaxed},
};

use cairn_base::files::{RESERVE_BYTES, check_room};

use super::{
    Index,
    run::{GROUP_BYTES, Run},
    writing::replaced_error,
};
use crate::{StoreError, files::io_error, paged::remove_paged_file};

/// The default of [`set_index_memory`], in MiB.
pub const INDEX_MEMORY_MIB: u64 = 128;

/// One step loads at most so many groups, so that flushes get their turn.
const STEP_GROUPS: usize = 16;

static MEMORY_BYTES: AtomicU64 = AtomicU64::new(INDEX_MEMORY_MIB << 20);

/// Sets the memory for the filters and fences of each index of this process. Call it before a store is opened.
pub fn set_index_memory(bytes: u64) {
    MEMORY_BYTES.store(bytes, Relaxed);
}

pub(super) fn index_memory() -> u64 {
    MEMORY_BYTES.load(Relaxed)
}

impl Index {
    /// See [`crate::Maintenance::unloaded_filter_bytes`].
    pub(crate) fn unloaded_filter_bytes(&self) -> u64 {
        let tables = self.tables.read();
        let sizes = tables.runs.iter().map(|run| run.guide_size());
        sizes.map(|size| (size.groups - size.loaded_groups) as u64 * GROUP_BYTES).sum()
    }

    /// The run whose share of the memory changes next, and the number of groups that it then has loaded. Memory is
    /// freed before it is given to another run.
    pub(super) fn next_load(&self, memory_bytes: u64) -> Option<(Arc<Run>, usize)> {
        let mut runs = self.tables.read().runs.clone();
        runs.sort_by_key(|run| (run.info.pages, run.info.number));
        let fixed_bytes: u64 = runs.iter().map(|run| run.guide_size().fixed_bytes).sum();
        let mut groups_left = (memory_bytes.saturating_sub(fixed_bytes) / GROUP_BYTES) as usize;
        let mut growing = None;
        for run in runs {
            let size = run.guide_size();
            let share = size.groups.min(groups_left);
            groups_left -= share;
            if size.loaded_groups > share {
                return Some((run, share));
            }
            if size.loaded_groups < share && !run.needs_summary() {
                growing = growing.or(Some((run, share.min(size.loaded_groups + STEP_GROUPS))));
            }
        }
        growing
    }

    /// Takes one step towards the best use of so much memory. Returns false if none was due.
    pub(crate) fn load_summaries(&self, memory_bytes: u64) -> Result<bool, StoreError> {
        let Some((run, groups)) = self.next_load(memory_bytes) else { return Ok(false) };
        let copy = run.with_loaded(groups);
        // On a new volume, the summary may still be in TiKV.
        let is_cut_short = copy.guide_size().loaded_groups < groups && !copy.needs_summary();
        self.use_copy(copy)?;
        if is_cut_short {
            return Err(StoreError::Unreachable("a summary is not fetched yet".to_owned()));
        }
        Ok(true)
    }

    /// The smallest run that is large and has no intact summary.
    pub(super) fn run_without_summary(&self) -> Option<Run> {
        smallest_without_summary(&self.tables.read().runs)
    }

    /// Makes the summary of a run of the index. `should_continue` is as in [`Self::merge`].
    pub(super) fn add_summary(
        &self,
        run: &Run,
        should_continue: &dyn Fn() -> bool,
    ) -> Result<(), StoreError> {
        self.use_copy(self.summarize(run, should_continue)?)
    }

    /// Writes the summary of a run of the index or of its lists, and returns a copy of the run that uses it.
    pub(super) fn summarize(
        &self,
        run: &Run,
        should_continue: &dyn Fn() -> bool,
    ) -> Result<Run, StoreError> {
        check_room(&self.directory.path, RESERVE_BYTES + run.summary_bytes_max())
            .map_err(io_error("writing", &self.directory.path))?;
        let summary = {
            let saved = self.saved.lock();
            saved.as_ref().ok_or_else(replaced_error)?;
            run.begin_summary(self.directory.pager.as_ref())?
        };
        summary.write(should_continue).inspect_err(|_| {
            // After a replacement, the path may be that of another index's summary.
            if let Some(_manifest) = &*self.saved.lock() {
                // Ignore errors: the next attempt removes it too.
                let _ = remove_paged_file(&run.summary_path());
            }
        })
    }

    /// Lets reads use this copy of a run, unless the run was merged meanwhile.
    fn use_copy(&self, copy: Run) -> Result<(), StoreError> {
        // A flush or a merge holds this lock while it changes the runs.
        let saved = self.saved.lock();
        saved.as_ref().ok_or_else(replaced_error)?;
        let replaced = replace_run(&mut self.tables.write().runs, copy);
        // Much memory may be freed here, for which commits must not wait.
        drop(replaced);
        Ok(())
    }
}

pub(super) fn smallest_without_summary(runs: &[Arc<Run>]) -> Option<Run> {
    let lacking = runs.iter().filter(|run| run.needs_summary());
    lacking.min_by_key(|run| run.info.pages).map(|run| run.without_loaded())
}

/// Puts a copy of a run in its place, and returns what was there.
pub(super) fn replace_run(runs: &mut [Arc<Run>], copy: Run) -> Option<Arc<Run>> {
    let run = runs.iter_mut().find(|run| run.info == copy.info)?;
    Some(std::mem::replace(run, Arc::new(copy)))
}
