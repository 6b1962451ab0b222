//! The thread that flushes and merges the index, and rebuilds it from the blocks.
//!
//! A damaged index is rebuilt beside the one in use, which meanwhile answers what it can, so that the chain goes on.
//! That is a *renewal*. Pruned blocks come from the backup. The first kept block proves them, because each block must
//! name the one before it.

use std::{sync::Arc, time::Duration};

use cairn_base::clock::Stopwatch;
use cairn_ledger::ids::Height;

use super::{Indexer, Work};
use crate::{
    BackupCursor, Problem, Rows, StoreError,
    files::corrupt,
    index::{EncodedRows, Index, run::Run, summaries::index_memory, writing::MergeBelow},
    progress_log::ProgressLog,
    rows::ParsedBlock,
    threads::lower_priority,
};

/// When more flushes than this fail in a row, commits fail too, unless a new index is being made without errors.
const FAILURES_MAX: usize = 3;
/// The number of blocks that are read before other tasks get their turn.
const STEP_BLOCKS: u64 = 32;
/// During long work, so many merges of smaller runs follow a flush. Fewer than one is needed on average.
const MERGES_PER_FLUSH: usize = 2;
/// How often the thread looks whether a task that has failed is due again.
const PAUSE: Duration = Duration::from_secs(1);

/// The tasks, the most urgent first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Task {
    Flush,
    /// Continue the index that replaces a damaged one.
    Renew,
    /// Read the blocks that the index in use lacks below the tip.
    CatchUp,
    /// Load or drop a part of a summary.
    Load,
    Merge,
    /// Make a summary that is missing or damaged.
    Summarize,
    /// Advance, save and merge the lists of unspent outputs.
    ListUnspent,
}

impl Task {
    pub(super) const ALL: [Self; 7] = [
        Self::Flush,
        Self::Renew,
        Self::CatchUp,
        Self::Load,
        Self::Merge,
        Self::Summarize,
        Self::ListUnspent,
    ];

    /// The pause after the task has failed.
    fn retry_after(self) -> Duration {
        match self {
            Self::Flush | Self::CatchUp | Self::Load => PAUSE,
            Self::Renew | Self::Merge | Self::Summarize | Self::ListUnspent => 60 * PAUSE,
        }
    }
}

/// The runs that may be merged during long work on other runs.
#[derive(Clone, Copy)]
struct Mergeable {
    index: MergeBelow,
    lists: MergeBelow,
}

impl Mergeable {
    const ALL: Self = Self { index: MergeBelow::ANY_SIZE, lists: MergeBelow::ANY_SIZE };
}

/// The index that replaces a damaged one.
struct Renewal {
    index: Index,
    /// The source of pruned blocks; `None` if there are none.
    backup: Option<BackupCursor>,
}

impl Work {
    /// Whether the thread takes no more tasks.
    fn has_ended(&self) -> bool {
        self.is_stopping || self.is_abandoned || self.error.is_some()
    }
}

impl Indexer {
    /// The main function of the thread. It returns when the store stops, or when the index cannot be written.
    pub(crate) fn run(&self) {
        lower_priority();
        let mut renewal = None;
        let mut flush_failures = 0;
        while let Some(task) = self.next_task() {
            let index = self.index();
            let result = match task {
                Task::Flush => self.flush_with_lists(&index),
                Task::Renew => self.renew(&mut renewal),
                Task::CatchUp => self.catch_up(STEP_BLOCKS),
                Task::Load => index.load_summaries(index_memory()).map(drop),
                Task::Merge => self.merge(&index, Mergeable::ALL),
                Task::Summarize => self.summarize(&index),
                Task::ListUnspent => self.maintain_lists(&index),
            };
            let had_failed = self.work.lock().failed[task as usize].is_some();
            let has_failed = match result {
                // The store fetches a damaged block, and the task is not due until then.
                Err(StoreError::Damaged { .. }) if self.is_in_use(&index) => false,
                Err(error) if self.is_in_use(&index) => {
                    self.report(task, &index, &error, had_failed, &mut flush_failures);
                    true
                }
                // An error of an index that was replaced meanwhile does not count.
                Ok(()) | Err(_) => {
                    if task == Task::Flush {
                        flush_failures = 0;
                    }
                    false
                }
            };
            self.work.update(|work| work.failed[task as usize] = has_failed.then(Stopwatch::start));
        }
        // An unfinished new index is removed. Ignore errors: the next start removes it too.
        if renewal.take().is_some() {
            let _ = self.directory.renewal().remove();
        }
        if !self.work.lock().is_abandoned
            && let Err(error) = self.flush_with_lists(&self.index())
        {
            tracing::warn!(target: "cairn_node::store::index", %error, "the query index was not written: the next start reads more blocks");
            self.findings.add(Problem::IndexWriteFailed, &self.directory.path, error);
        }
    }

    fn is_in_use(&self, index: &Arc<Index>) -> bool {
        Arc::ptr_eq(index, &self.index())
    }

    /// Waits until a task is due. `None` if the thread is to end.
    fn next_task(&self) -> Option<Task> {
        let mut work = self.work.lock();
        loop {
            if work.has_ended() {
                return None;
            }
            if let Some(task) = Task::ALL.into_iter().find(|task| self.is_due(*task, &work)) {
                return Some(task);
            }
            if work.failed.iter().any(Option::is_some) {
                self.work.wait_for(&mut work, PAUSE);
            } else {
                self.work.wait(&mut work);
            }
        }
    }

    fn is_due(&self, task: Task, work: &Work) -> bool {
        if work.failed[task as usize].is_some_and(|since| since.elapsed() < task.retry_after()) {
            return false;
        }
        let head = self.head.read();
        let next = head.index.height().next();
        match task {
            Task::Flush => head.index.weight() >= self.limits.flush_weight,
            Task::Renew => work.renewal.is_some_and(|needed| !self.blocks.lacks(needed)),
            // The other tasks would work on an index that is about to be replaced. It is still flushed, because commits
            // wait for that.
            _ if work.renewal.is_some() => false,
            Task::CatchUp => next <= head.tip.height && !self.blocks.lacks(next),
            Task::Load => head.index.next_load(index_memory()).is_some(),
            Task::Merge => !head.index.runs_to_merge(MergeBelow::ANY_SIZE).is_empty(),
            Task::Summarize => head.index.run_without_summary().is_some(),
            // The lists wait until the index has reached the tip.
            Task::ListUnspent => next > head.tip.height && head.index.unspent.has_work(),
        }
    }

    /// Whether the thread is rebuilding the index, and can go on now.
    pub(super) fn is_repairing(&self, work: &Work) -> bool {
        let has_damaged_summary =
            || self.index().tables.read().runs.iter().any(|run| run.has_damaged_summary());
        !work.has_ended()
            && (self.is_due(Task::Renew, work)
                || self.is_due(Task::CatchUp, work)
                || (self.is_due(Task::Summarize, work) && has_damaged_summary()))
    }

    /// Merges the smallest runs that are due, if there are any.
    fn merge(&self, index: &Index, mergeable: Mergeable) -> Result<(), StoreError> {
        let runs = index.runs_to_merge(mergeable.index);
        if runs.is_empty() {
            return Ok(());
        }
        let below = mergeable.index.during(runs.iter().map(Arc::as_ref));
        index.merge(&runs, &|| self.do_urgent_work(Mergeable { index: below, ..mergeable }))
    }

    fn summarize(&self, index: &Index) -> Result<(), StoreError> {
        let Some(run) = index.run_without_summary() else { return Ok(()) };
        let below = MergeBelow::ANY_SIZE.during([&run]);
        let mergeable = Mergeable { index: below, ..Mergeable::ALL };
        index.add_summary(&run, &|| self.do_urgent_work(mergeable))?;
        if run.has_damaged_summary() {
            self.report_new_summary(&run);
        } else if index.run_without_summary().is_none() {
            tracing::info!(target: "cairn_node::store::index", "the summaries of the index are complete");
        }
        Ok(())
    }

    fn report_new_summary(&self, run: &Run) {
        let path = run.summary_path();
        let why = "a part of it cannot be read";
        tracing::warn!(target: "cairn_node::store::index", path = %path.display(), why, "a file is damaged or missing: it is made again");
        self.findings.add(Problem::DamagedIndexFile, &path, why);
        let counts = &mut self.work.lock().counts;
        counts.damaged += 1;
        counts.repaired += 1;
    }

    /// Does the short tasks during a long merge, so that commits and reads do not wait for its end. Returns whether the
    /// merge may continue: it gives way to a failed flush, to a renewal, and to the end of the process.
    fn do_urgent_work(&self, mergeable: Mergeable) -> bool {
        let is_due = |task| self.is_due(task, &self.work.lock());
        let needs_flush = is_due(Task::Flush);
        let needs_renewal = is_due(Task::Renew);
        let needs_lists = is_due(Task::ListUnspent);
        let index = self.index();
        // A task that fails here is repeated after the merge, and its error is reported then.
        if needs_lists {
            let _ = index.advance_lists();
        }
        if needs_flush && self.flush_with_lists(&index).is_err() {
            return false;
        }
        if is_due(Task::Load) {
            let _ = index.load_summaries(index_memory());
        }
        // Only a flush makes a further merge due. So one that fails is not repeated at each step.
        if needs_flush {
            let while_lists = |lists| self.do_urgent_work(Mergeable { lists, ..mergeable });
            for _ in 0..MERGES_PER_FLUSH {
                let _ = self.merge(&index, mergeable);
                let _ = index.merge_lists(mergeable.lists, &while_lists);
            }
        }
        !needs_renewal && self.check_running().is_ok()
    }

    /// Flushes the index, and saves its lists of unspent outputs if that is due.
    fn flush_with_lists(&self, index: &Index) -> Result<(), StoreError> {
        // The lists are copied before the flush, so that the index is durable up to the height of the copy.
        let unsaved = index.unsaved_lists();
        self.flush(index)?;
        if let Some(unsaved) = unsaved {
            // Ignore errors, which must not stop the commits: `maintain_lists` reports them once memory runs short.
            let _ = index.save_lists(&unsaved);
        }
        Ok(())
    }

    fn maintain_lists(&self, index: &Index) -> Result<(), StoreError> {
        index.advance_lists()?;
        if index.lists_need_saving() {
            let unsaved = index.copy_lists();
            self.flush(index)?;
            index.save_lists(&unsaved)?;
        }
        let while_lists = |lists| self.do_urgent_work(Mergeable { lists, ..Mergeable::ALL });
        index.merge_lists(MergeBelow::ANY_SIZE, &while_lists)?;
        index.summarize_lists(&while_lists)
    }

    /// Logs the error of a task, and begins a repair if it needs one. `had_failed` says whether its previous attempt
    /// has failed too.
    fn report(
        &self,
        task: Task,
        index: &Arc<Index>,
        error: &StoreError,
        had_failed: bool,
        flush_failures: &mut usize,
    ) {
        let path = &self.directory.path;
        match (task, error) {
            // The task was cut short on purpose, or the store cannot supply a block now, as when TiKV is unreachable.
            // That is no fault of the index.
            (_, StoreError::Unreachable(_)) => {}
            (Task::Renew, _) => {
                tracing::warn!(target: "cairn_node::store::index", %error, "the query index could not be replaced");
                self.findings.add(Problem::IndexNotReplaced, self.directory.renewal().path, error);
            }
            // Only the first of several failures in a row is logged.
            (_, StoreError::Full { .. }) if had_failed => {}
            (_, StoreError::Full { .. }) => {
                tracing::warn!(target: "cairn_node::store::index", %error, "the query index waits for room on the disk");
                self.findings.add(Problem::IndexWithoutSpace, path, error);
            }
            (_, StoreError::Corrupt { .. }) => self.report_damage(index, error),
            (Task::CatchUp | Task::Load | Task::Merge | Task::Summarize | Task::ListUnspent, _) => {
                tracing::warn!(target: "cairn_node::store::index", %error, "the query index could not be written: tries again");
                self.findings.add(Problem::IndexWriteFailed, path, error);
            }
            (Task::Flush, _) => {
                *flush_failures += 1;
                self.report_flush(error, *flush_failures);
            }
        }
    }

    /// Handles consecutive errors of a flush. The first is logged. From the second on a new index is made, because the
    /// directory may be gone. If that is not possible either, commits fail.
    fn report_flush(&self, error: &StoreError, failures: usize) {
        let mut work = self.work.lock();
        let is_irreplaceable = self.is_irreplaceable();
        if failures == 1 {
            tracing::warn!(target: "cairn_node::store::index", %error, "the query index could not be written: tries again");
            self.findings.add(Problem::IndexWriteFailed, &self.directory.path, error);
        } else if !is_irreplaceable && work.renewal.is_none() {
            work.counts.damaged += 1;
            work.renewal = Some(Height(1));
        }
        if failures > FAILURES_MAX
            && (is_irreplaceable || work.failed[Task::Renew as usize].is_some())
        {
            tracing::error!(target: "cairn_node::store::index", %error, "the index takes no more blocks");
            self.findings.add(Problem::IndexStopped, &self.directory.path, error);
            work.error = Some(error.to_string());
        }
    }

    /// Adds the next block to an index.
    fn read_next(&self, index: &Index) -> Result<(), StoreError> {
        Self::add_next(index, self.blocks.read_rows(index.height().next())?)
    }

    /// Adds the next block to a new index. A pruned one comes from the backup.
    fn renew_next(&self, Renewal { index, backup }: &mut Renewal) -> Result<(), StoreError> {
        let height = index.height().next();
        let backup = match backup {
            Some(backup) if height <= self.blocks.pruned_to() => backup,
            _ => return self.read_next(index),
        };
        let block = backup.block(height).map_err(|why| self.backup_error(&why))?;
        let rows = Rows::from_block(&block).map_err(|why| self.backup_error(why))?;
        Self::add_next(index, ParsedBlock { header: block.header, rows })
    }

    fn backup_error(&self, why: &str) -> StoreError {
        corrupt(&self.directory.path, 0, format!("the rebuild from the backup has failed: {why}"))
    }

    fn add_next(
        index: &Index,
        ParsedBlock { header, rows }: ParsedBlock,
    ) -> Result<(), StoreError> {
        // An empty index has no block that the header could name.
        let follows = index
            .progress(|progress| progress.height == Height(0) || progress.block == header.parent);
        if !follows {
            return Err(corrupt(&index.directory.path, 0, "it does not match the stored blocks"));
        }
        // The hash of the state is not computed again. The index takes that of the head when it reaches the tip.
        index.push(&header, EncodedRows::encode(&rows), None);
        Ok(())
    }

    /// Adds up to so many blocks to the index in use, if it is below the tip.
    pub(crate) fn catch_up(&self, blocks: u64) -> Result<(), StoreError> {
        let index = self.index();
        let tip = self.height();
        let mut progress = ProgressLog::start("reading blocks", tip.0);
        for height in (index.height().0..tip.0).take(blocks as usize) {
            progress.report(height);
            self.read_next(&index)?;
            index.flush_above(self.limits.replay_weight())?;
        }
        let head = self.head.read();
        if head.index.height() == head.tip.height {
            head.index.update(|progress| progress.state = Some(head.state.clone()));
            drop(head);
            self.directory.remove_aside();
        }
        Ok(())
    }

    /// Adds some blocks to the new index. When it has all, it takes the place of the old one.
    fn renew(&self, renewal: &mut Option<Renewal>) -> Result<(), StoreError> {
        // `Ok(true)` ends the renewal. If blocks were pruned since it was requested, and no backup has them, it ends
        // without a new index.
        let added = if self.is_irreplaceable() { Ok(true) } else { self.add_blocks(renewal) };
        let next = match &added {
            // The new index is kept. At a damaged block it continues once a peer has supplied that block, and after an
            // outage once TiKV answers.
            Ok(false) | Err(StoreError::Damaged { .. } | StoreError::Unreachable(_)) => {
                Some(renewal.as_ref().map_or(Height(1), |renewal| renewal.index.height().next()))
            }
            Ok(true) | Err(_) => {
                *renewal = None;
                // Ignore errors: the next renewal or start removes it too.
                let _ = self.directory.renewal().remove();
                // After an error the renewal begins again at the first block.
                if added.is_err() { Some(Height(1)) } else { None }
            }
        };
        let mut work = self.work.lock();
        // A snapshot that was installed meanwhile has replaced the damaged index, and set `work.renewal` to `None`,
        // which must stay. An unfinished new index then remains in `renewal`, until the next renewal continues it or
        // the thread ends.
        work.renewal = work.renewal.and(next);
        added.map(drop)
    }

    /// Adds the next blocks to the new index, which it creates if necessary. Once that has reached the tip, it replaces
    /// the index in use. Returns whether it has.
    fn add_blocks(&self, renewal: &mut Option<Renewal>) -> Result<bool, StoreError> {
        let directory = self.directory.renewal();
        directory.check_room_to_build()?;
        let renewal = match renewal {
            Some(renewal) => renewal,
            None => {
                let backup = match &self.directory.backup {
                    Some(backup) if self.is_pruned() => {
                        Some(backup.open().map_err(|why| self.backup_error(&why))?)
                    }
                    _ => None,
                };
                renewal.insert(Renewal { index: Index::create(&directory)?, backup })
            }
        };
        for _ in 0..STEP_BLOCKS {
            if renewal.index.height() < self.height() {
                self.renew_next(renewal)?;
                renewal.index.flush_above(self.limits.flush_weight)?;
            }
        }
        let new = &renewal.index;
        if new.height() < self.height() {
            return Ok(false);
        }
        new.flush()?;
        {
            // Commits and reads wait for the blocks that came during that flush.
            let head = &mut *self.head.write();
            while new.height() < head.tip.height {
                self.read_next(new)?;
            }
            new.update(|progress| {
                progress.state = Some(head.state.clone());
                progress.pruned_to = self.blocks.pruned_to();
            });
            new.flush()?;
            // Unlike in `Rebuild::run`, the new index does not become a draft first, so a crash here may lose both
            // indexes. The next start then builds one from the same blocks and backup as this renewal.
            self.replace(head, &directory)?;
        }
        self.work.lock().counts.repaired += 1;
        tracing::info!(target: "cairn_node::store::index", height = new.height().0, "the damaged query index was replaced");
        Ok(true)
    }
}
