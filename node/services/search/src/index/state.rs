//! The state that the indexing thread shares with the searches.
//!
//! The thread publishes a [`Snapshot`] after each commit, and searches see the index only through that. The search
//! for a page of rows also reads the newest blocks, which the snapshot lacks, from the store. In the other direction,
//! the thread gets a [`Command`], requests for purges, and the number of callers that wait for new blocks.

use std::{
    path::{Path, PathBuf},
    sync::{Arc, atomic::AtomicBool},
};

use cairn_ledger::ids::Height;
use cairn_store::{Findings, StoreReader};
use parking_lot::RwLock;
use tantivy::Searcher;
use tokio::sync::watch;

use super::{
    LOG_TARGET, access::Access, columns::ColumnMap, feed::PurgeRequests, files::Defect,
    schema::Fields,
};
use crate::IndexProblem;

pub(super) struct IndexState {
    pub(super) directory: PathBuf,
    pub(super) fields: Fields,
    /// Only the indexing thread changes it, while it has no open index.
    pub(super) access: RwLock<Access>,
    /// `None` during the check at the start, and while the index is built. A later check leaves the snapshot in use,
    /// unless it finds damage.
    pub(super) snapshot: RwLock<Option<Arc<Snapshot>>>,
    /// The height of the snapshot; 0 without one.
    pub(super) snapshot_height: watch::Sender<Height>,
    /// The last block that the thread has read; `None` while the files are checked at the start. It may be above the
    /// snapshot, which gets the blocks only with the next commit.
    pub(super) read_height: RwLock<Option<Height>>,
    /// The error with which an unreachable store has refused a read for the next block.
    pub(super) stalled_because: RwLock<Option<String>>,
    /// The number of callers that wait for new blocks. While there are any, the thread commits sooner.
    pub(super) waiters: watch::Sender<usize>,
    /// Whether a search had to read many transactions above the snapshot from the store. The thread then commits sooner.
    pub(super) needs_commit: AtomicBool,
    pub(super) command: watch::Sender<Command>,
    pub(super) purges: PurgeRequests,
    pub(super) findings: Findings<IndexProblem>,
}

/// The task of the indexing thread.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Command {
    /// Add the new blocks.
    Follow,
    /// Open the index again, which checks its files.
    Check,
    /// End the thread. No other command replaces this one.
    Stop,
}

/// The searchable state of the index at a height.
pub(crate) struct Snapshot {
    pub(super) searcher: Searcher,
    pub(super) columns: ColumnMap,
    pub(super) is_paged: bool,
    pub(crate) height: Height,
}

/// Counts as a waiting caller until it is dropped.
pub(crate) struct Waiter {
    waiters: watch::Sender<usize>,
}

impl IndexState {
    pub(super) fn new(directory: &Path, access: Access, findings: Findings<IndexProblem>) -> Self {
        Self {
            directory: directory.to_owned(),
            fields: Fields::new(),
            access: RwLock::new(access),
            snapshot: RwLock::new(None),
            snapshot_height: watch::Sender::new(Height(0)),
            read_height: RwLock::new(None),
            stalled_because: RwLock::new(None),
            waiters: watch::Sender::new(0),
            needs_commit: AtomicBool::new(false),
            command: watch::Sender::new(Command::Follow),
            purges: PurgeRequests::default(),
            findings,
        }
    }

    pub(super) fn access(&self) -> Access {
        self.access.read().clone()
    }

    /// Whether the files are read through the pager that the store has now.
    pub(super) fn follows(&self, store: &dyn StoreReader) -> bool {
        let pager = store.pager();
        self.access.read().is_for(pager.as_ref())
    }

    pub(super) fn is_searchable(&self) -> bool {
        self.snapshot.read().is_some()
    }

    pub(super) fn is_stopping(&self) -> bool {
        *self.command.borrow() == Command::Stop
    }

    pub(super) fn publish_snapshot(&self, snapshot: Snapshot) {
        let height = snapshot.height;
        *self.snapshot.write() = Some(Arc::new(snapshot));
        self.snapshot_height.send_replace(height);
    }

    /// Makes searches fail until the next snapshot is published.
    pub(super) fn withdraw_snapshot(&self) {
        *self.snapshot.write() = None;
        self.snapshot_height.send_replace(Height(0));
    }

    /// Asks the indexing thread to check the files. Returns false if it is already to check them, or to stop.
    pub(super) fn request_check(&self) -> bool {
        self.replace_command(Command::Follow, Command::Check)
    }

    /// Sets the command to `new` if it is `expected`, and returns whether it was.
    pub(super) fn replace_command(&self, expected: Command, new: Command) -> bool {
        self.command.send_if_modified(|command| {
            let is_expected = *command == expected;
            if is_expected {
                *command = new;
            }
            is_expected
        })
    }

    /// Requests a check of the files, and logs the first report of a damaged file.
    pub(super) fn report_damage(&self, defect: &Defect) {
        if self.request_check() {
            let why = defect.why.as_str();
            tracing::warn!(
                target: LOG_TARGET, path = %defect.path.display(), why, "the search index is damaged"
            );
            self.findings.add(IndexProblem::DamagedFile, &defect.path, why);
        }
    }
}

impl Waiter {
    pub(super) fn register(state: &IndexState) -> Self {
        state.waiters.send_modify(|count| *count += 1);
        Self { waiters: state.waiters.clone() }
    }
}

impl Drop for Waiter {
    fn drop(&mut self) {
        self.waiters.send_modify(|count| *count -= 1);
    }
}
