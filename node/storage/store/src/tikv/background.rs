//! The threads that write to TiKV behind the commits: one moves the tail, and one evicts pages.

use std::{path::Path, sync::Arc};

use super::mover::Mover;
use crate::{StoreError, paged::Pager, threads::Workers};

/// It ends the threads when it is dropped, as by an opening that fails.
pub(super) struct Background {
    mover: Arc<Mover>,
    pager: Arc<Pager>,
    workers: Workers,
}

impl Background {
    pub(super) fn new(mover: &Arc<Mover>, pager: &Arc<Pager>) -> Self {
        Self { mover: Arc::clone(mover), pager: Arc::clone(pager), workers: Workers::default() }
    }

    pub(super) fn start(&self, directory: &Path) -> Result<(), StoreError> {
        let mover = Arc::clone(&self.mover);
        self.workers.spawn("mover", directory, move || mover.run())?;
        let pager = Arc::clone(&self.pager);
        self.workers.spawn("pager", directory, move || pager.run())
    }

    pub(super) fn stop(&self) {
        self.mover.stop();
        self.pager.stop();
        self.workers.join();
    }
}

impl Drop for Background {
    fn drop(&mut self) {
        self.stop();
    }
}
