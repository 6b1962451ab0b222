//! The thread that writes the frozen rows of a table, while the next blocks are added.

use std::{
    sync::mpsc::{Receiver, Sender, channel},
    thread::Scope,
};

use cairn_base::priority::set_thread_nice;
use cairn_store::StoreError;

use super::{BACKGROUND_NICE, panicked, spawn};
use crate::table::{IndexError, Result, Table};

/// The thread ends when this value is dropped. Call its functions only between blocks.
pub(super) struct Flusher<'t> {
    table: &'t Table,
    requests: Sender<()>,
    results: Receiver<Result<()>>,
    is_writing: bool,
}

impl<'t> Flusher<'t> {
    pub(super) fn start<'s>(scope: &'s Scope<'s, '_>, table: &'t Table) -> Result<Self>
    where
        't: 's,
    {
        let (requests, requested) = channel();
        let (done, results) = channel();
        spawn(scope, "accounts flush", move || {
            // The first flush creates the tree, whose thread for compactions inherits this priority.
            set_thread_nice(BACKGROUND_NICE);
            while requested.recv().is_ok() && done.send(table.write_frozen()).is_ok() {}
        })?;
        Ok(Self { table, requests, results, is_writing: false })
    }

    /// Begins to write the new rows, once the previous ones are written.
    pub(super) fn begin(&mut self) -> Result<()> {
        self.wait()?;
        // A failed write has left its rows.
        if self.table.has_frozen_rows() {
            self.request()?;
            self.wait()?;
        }
        self.table.freeze();
        self.request()
    }

    /// Writes all rows. A full disk is no error, because the rows in memory still answer.
    pub(super) fn finish(&mut self) -> Result<()> {
        match self.begin().and_then(|()| self.wait()) {
            Err(IndexError::Transient(StoreError::Full { .. })) => Ok(()),
            flushed => flushed,
        }
    }

    fn request(&mut self) -> Result<()> {
        self.is_writing = true;
        self.requests.send(()).map_err(|_| panicked())
    }

    fn wait(&mut self) -> Result<()> {
        if !std::mem::take(&mut self.is_writing) {
            return Ok(());
        }
        self.results.recv().map_err(|_| panicked())?
    }
}
