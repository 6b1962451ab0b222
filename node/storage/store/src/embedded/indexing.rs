//! The thread that keeps the query index up to date.
//!
//! Normally it writes the rows of new blocks, many at a time. When the index lacks earlier blocks,
//! because it was damaged or a block could not be read at the start, it reads those first. Until it
//! has them, reads that need the index fail with [`StoreError::Unreachable`], and the chain waits.

use std::{sync::Arc, time::Duration};

use cairn_ledger::ids::Height;
use parking_lot::RwLock;

use super::{
    Options, Work,
    block_files::BlockFiles,
    index::Index,
    query_index::QueryIndex,
    renewal::{NewIndex, RETRY_AFTER, Renewal},
    replay::CHUNK_BLOCKS,
    state::State,
};
use crate::{Findings, Problem, StoreError, pending::Stored, threads::Monitor};

/// The interval between attempts to write to a full disk.
const PAUSE: Duration = Duration::from_secs(1);
/// After as many consecutive errors, the thread stops.
const FAILURES_MAX: usize = 3;

/// The next task of the thread.
enum Task {
    /// Open the index again. If it is damaged, it is replaced by an empty one.
    Reopen,
    /// Write the rows of the pending blocks.
    Write(Vec<Stored>),
    /// Continue the index that replaces a damaged or partial one.
    Renew,
    /// Read the rows of earlier blocks, starting at a height.
    Read(Height),
}

/// Lowers the priority of this thread and its child threads. Sorting the rows of fifty thousand
/// transactions uses much CPU, on all validators at the same time. The thread of the search index
/// has an even lower priority, because no commit waits for it.
pub(super) fn lower_priority() {
    // Without permission, the priority stays as it is.
    let _ = rustix::process::setpriority_process(None, 5);
}

/// Writes the rows of blocks to the query index, and holds commits back while it is too far behind.
#[derive(Debug)]
pub(super) struct Indexer {
    pub(super) options: Options,
    pub(super) index: Arc<QueryIndex>,
    pub(super) renewal: Renewal,
    pub(super) state: Arc<RwLock<State>>,
    pub(super) blocks: Arc<BlockFiles>,
    pub(super) work: Arc<Monitor<Work>>,
    pub(super) findings: Findings,
}

impl Indexer {
    /// The main function of the thread. It returns when the store stops, or when the index cannot
    /// be written.
    pub(super) fn run(&self) {
        lower_priority();
        let (mut failures, mut reopen, mut full) = (0, false, false);
        while self.wait_for_task(reopen) {
            let mut renewal = self.renewal.new_index.lock();
            // A snapshot may have been installed since.
            let task = self.due_task(reopen, &self.work.lock());
            let Some(task) = task else { continue };
            let is_reopened = matches!(task, Task::Reopen);
            let performed = self.perform(task, &mut renewal);
            drop(renewal);
            match performed {
                Ok(is_sound) => {
                    failures = if is_reopened { failures } else { 0 };
                    reopen = !is_sound;
                    if std::mem::take(&mut full) {
                        tracing::info!(target: "cairn_node::store::embedded", "the query index is written again");
                    }
                }
                Err(error @ StoreError::Full { .. }) => {
                    if !std::mem::replace(&mut full, true) {
                        tracing::warn!(target: "cairn_node::store::embedded", %error, "the query index waits for room on the disk");
                        self.findings.add(Problem::IndexWithoutSpace, &self.index.path, error);
                    }
                    let mut work = self.work.lock();
                    if work.stopping {
                        return;
                    }
                    self.work.wait_for(&mut work, PAUSE);
                }
                Err(error) if failures < FAILURES_MAX => {
                    tracing::warn!(target: "cairn_node::store::embedded", %error, "the query index is opened again");
                    self.findings.add(Problem::IndexWriteFailed, &self.index.path, error);
                    (failures, reopen) = (failures + 1, true);
                }
                Err(error) => {
                    tracing::error!(target: "cairn_node::store::embedded", %error, "the index takes no more blocks");
                    self.findings.add(Problem::IndexStopped, &self.index.path, &error);
                    self.work.update(|work| work.index_error = Some(error.to_string()));
                    return;
                }
            }
        }
    }

    /// Waits until a task is due. Returns false if the store stops.
    fn wait_for_task(&self, reopen: bool) -> bool {
        let mut work = self.work.lock();
        loop {
            if work.abandoned {
                return false;
            }
            match self.due_task(reopen, &work) {
                Some(_) => return true,
                None if work.stopping => return false,
                None if work.renewal_error.is_some() => {
                    self.work.wait_for(&mut work, RETRY_AFTER);
                }
                None => self.work.wait(&mut work),
            }
        }
    }

    fn due_task(&self, reopen: bool, work: &Work) -> Option<Task> {
        let stopping = work.stopping;
        let state = self.state.read();
        if reopen || self.index.current().as_ref().is_none_or(Index::is_damaged) {
            return (!stopping).then_some(Task::Reopen);
        }
        let next = state.pending.end().next();
        // Rows after a damaged block wait until it is repaired.
        let is_readable = |height: &Height| !self.blocks.lacks(*height);
        let can_read = !state.is_indexed() && is_readable(&next);
        let is_due = state.pending.weight() >= self.options.index_weight;
        if is_due || stopping && state.pending.weight() > 0 {
            return Some(Task::Write(state.pending.blocks().cloned().collect()));
        }
        let pauses = work.renewal_error.as_ref().is_some_and(|(_, at)| at.elapsed() < RETRY_AFTER);
        if work.renewal.as_ref().is_some_and(is_readable) && !stopping && !pauses {
            return Some(Task::Renew);
        }
        (can_read && !stopping).then_some(Task::Read(next))
    }

    /// Returns whether the index can still be written to.
    fn perform(&self, task: Task, renewal: &mut Option<NewIndex>) -> Result<bool, StoreError> {
        match task {
            Task::Reopen => self.index.reopen().map(|()| true),
            Task::Write(blocks) => self.write_rows(&blocks),
            Task::Renew => {
                self.renewal.advance(renewal);
                Ok(true)
            }
            Task::Read(from) => self.read_rows(from),
        }
    }

    /// Writes the rows of the first pending blocks. The caller holds [`Renewal::new_index`].
    pub(super) fn write_rows(&self, blocks: &[Stored]) -> Result<bool, StoreError> {
        let is_sound = {
            let index = self.index.current();
            let index = index.as_ref().expect("it is closed only under that lock");
            index.write(&self.blocks.chain(), blocks)?;
            index.is_sound()
        };
        // One block at a time, because commits need the lock in between.
        for _ in blocks {
            self.state.write().pending.forget_first();
        }
        self.work.notify();
        Ok(is_sound)
    }

    fn read_rows(&self, from: Height) -> Result<bool, StoreError> {
        let tip = self.state.read().tip.height;
        // A block that arrives while it is read would be reported as damaged afterwards.
        let heights = (from.0..from.0 + CHUNK_BLOCKS).map(Height);
        let readable = heights.take_while(|it| *it <= tip && !self.blocks.lacks(*it));
        let Some(to) = readable.last() else { return Ok(true) };
        let blocks = self.blocks.reader();
        for (height, parsed) in (from.0..).map(Height).zip(blocks.parse(from, to)) {
            let (header, rows) = match parsed {
                Ok(parsed) => parsed,
                Err(error @ StoreError::Corrupt { .. }) => {
                    self.blocks.found_damaged(height, &error);
                    return Ok(true);
                }
                Err(error) => return Err(error),
            };
            let mut state = self.state.write();
            state.pending.push(header.id(), Arc::new(rows));
            if state.is_indexed() {
                tracing::info!(target: "cairn_node::store::embedded", height = height.0, "the query index has all blocks");
            }
        }
        Ok(true)
    }

    /// Waits until the index is not too far behind.
    pub(super) fn wait_for_index(&self) -> Result<(), StoreError> {
        let mut work = self.work.lock();
        loop {
            if let Some(why) = &work.index_error {
                let source = std::io::Error::other(why.clone());
                return Err(crate::files::io_error("indexing for", self.blocks.directory())(
                    source,
                ));
            }
            {
                let state = self.state.read();
                if let Some(unindexed) = state.unindexed() {
                    return Err(unindexed);
                }
                if state.pending.weight() <= self.options.pending_weight_max || work.stopping {
                    return Ok(());
                }
            }
            if work.interrupted {
                let why = "the query index is behind, and the process is about to end".to_owned();
                return Err(StoreError::Unreachable(why));
            }
            self.work.wait(&mut work);
        }
    }
}
