//! The background threads of a store, and the lock on which they wait.

use std::{
    path::Path,
    thread::{self, JoinHandle},
    time::Duration,
};

use parking_lot::{Condvar, Mutex, MutexGuard};

use crate::{StoreError, files::io_error};

/// Lowers the priority of the calling thread, which is the indexer or a scrub, so that its work does not delay votes.
/// That matters most for the indexer: its sorting and merging use much CPU, on all validators at the same time. The
/// thread that feeds the search index has an even lower priority, because no commit waits for it.
pub(super) fn lower_priority() {
    cairn_base::priority::set_thread_nice(5);
}

/// The threads that a store has started.
#[derive(Debug, Default)]
pub(super) struct Workers(Mutex<Vec<JoinHandle<()>>>);

impl Workers {
    /// Starts a thread. An error names the directory.
    pub(super) fn spawn(
        &self,
        name: &str,
        directory: &Path,
        work: impl FnOnce() + Send + 'static,
    ) -> Result<(), StoreError> {
        let worker = thread::Builder::new().name(name.to_owned()).spawn(work);
        let worker = worker.map_err(io_error("starting a thread for", directory))?;
        self.0.lock().push(worker);
        Ok(())
    }

    /// Waits for all threads, which the caller has asked to end.
    pub(super) fn join(&self) {
        for worker in self.0.lock().drain(..) {
            // The scrub of the embedded store waits in `cairn_base::pace::pause`, which no `Monitor` wakes.
            worker.thread().unpark();
            // A panic of the thread was already printed.
            let _ = worker.join();
        }
    }
}

/// The requests to the threads, and a signal for each change of these requests. The signal also announces changes of
/// *state* under other locks, such as the index. A thread reads that state while it holds the monitor's lock, so the
/// monitor's lock is always taken first.
#[derive(Debug, Default)]
pub(super) struct Monitor<W> {
    work: Mutex<W>,
    changed: Condvar,
}

impl<W> Monitor<W> {
    pub(super) fn lock(&self) -> MutexGuard<'_, W> {
        self.work.lock()
    }

    /// Changes the requests, and wakes the waiting threads.
    pub(super) fn update(&self, change: impl FnOnce(&mut W)) {
        change(&mut self.work.lock());
        self.wake();
    }

    /// Wakes the waiting threads after a change of the state.
    pub(super) fn notify(&self) {
        // With the lock, no thread is between its check and its wait, where it would miss the
        // signal.
        self.update(|_| ());
    }

    /// Wakes the waiting threads after a change that was made under the lock.
    pub(super) fn wake(&self) {
        self.changed.notify_all();
    }

    /// Waits for a signal.
    pub(super) fn wait(&self, work: &mut MutexGuard<'_, W>) {
        self.changed.wait(work);
    }

    /// Waits for a signal. Returns false if none came in time.
    pub(super) fn wait_for(&self, work: &mut MutexGuard<'_, W>, time: Duration) -> bool {
        !self.changed.wait_for(work, time).timed_out()
    }
}
