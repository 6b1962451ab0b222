//! The thread that writes the index behind the commits, in chain order. It also advances the watermark
//! from time to time: the next start replays the blocks after it.

use std::{io, sync::Arc, time::Duration};

use cairn_ledger::ids::BlockId;
use parking_lot::RwLock;

use super::{
    Options, State,
    authenticated::AuthenticatedKeys,
    families::{WATERMARK, Watermark, rows_of},
    index::Index,
    signals::Signals,
};
use crate::{Findings, Problem, StoreError, rows::Rows};

/// The interval between attempts while TiKV is unreachable.
const PAUSE: Duration = Duration::from_millis(250);
/// How long a commit waits for the index before it fails as unreachable.
const ROOM_WITHIN: Duration = Duration::from_secs(10);

type Batch = Vec<(BlockId, Arc<Rows>)>;

/// Moves rows from the overlay to the index. A row leaves the overlay only when it is durable in the
/// index, and the watermark moves after that.
pub(super) struct RowWriter {
    pub(super) options: Options,
    pub(super) state: Arc<RwLock<State>>,
    pub(super) index: Arc<Index>,
    pub(super) tikv: Arc<AuthenticatedKeys>,
    pub(super) signals: Arc<Signals>,
    pub(super) findings: Findings,
}

impl RowWriter {
    /// The main function of the thread.
    pub(super) fn run(&self) {
        while let Some((watermark, batch)) = self.next_batch() {
            let rows: Vec<_> = batch.iter().flat_map(|(_, rows)| rows_of(rows)).collect();
            if !self.retry_until_done("writing rows", || self.index.write(&rows, watermark.height))
            {
                return;
            }
            for _ in batch {
                self.state.write().overlay.forget_first();
            }
            self.signals.work.notify();
            if !self.retry_until_done("moving the mark", || self.move_watermark(watermark)) {
                return;
            }
        }
    }

    /// Waits for the next blocks: until there are enough of them, or a thread waits for their rows.
    /// Also returns their last block. `None` if the store stops.
    fn next_batch(&self) -> Option<(Watermark, Batch)> {
        let mut work = self.signals.work.lock();
        loop {
            if work.abandoned {
                return None;
            }
            let batch: Batch = {
                let overlay = &self.state.read().overlay;
                let is_awaited = work.stopping || overlay.settled() < work.awaited;
                let is_due = is_awaited || overlay.bytes() >= self.options.batch_bytes;
                if is_due { overlay.blocks().cloned().collect() } else { Vec::new() }
            };
            if let Some((block, rows)) = batch.last() {
                let watermark = Watermark { height: rows.height, block: *block };
                return Some((watermark, batch));
            }
            if work.stopping {
                return None;
            }
            self.signals.work.wait(&mut work);
        }
    }

    /// Waits until the rows of all current blocks are written, or the store stops.
    pub(super) fn settle(&self) {
        let tip = self.state.read().tip.height;
        let mut work = self.signals.work.lock();
        work.awaited = tip;
        self.signals.work.wake();
        while !work.ends() && work.error.is_none() && self.state.read().overlay.settled() < tip {
            self.signals.work.wait(&mut work);
        }
    }

    /// Repeats a write while TiKV is unreachable. Returns whether it succeeded.
    fn retry_until_done(
        &self,
        doing: &'static str,
        write: impl Fn() -> Result<(), StoreError>,
    ) -> bool {
        let mut logged = false;
        loop {
            let error = match write() {
                Ok(()) => return true,
                Err(error) => error,
            };
            let mut work = self.signals.work.lock();
            // The next process writes the remaining rows from the blocks.
            if work.ends() {
                return false;
            }
            if !matches!(error, StoreError::Unreachable(_)) {
                tracing::error!(target: "cairn_node::store::tikv::writer", %error, doing, "no more rows are written");
                self.findings.add(Problem::RowsStopped(doing), self.tikv.name(), &error);
                work.error = Some(error.to_string());
                drop(work);
                self.signals.work.wake();
                return false;
            }
            if !std::mem::replace(&mut logged, true) {
                tracing::warn!(target: "cairn_node::store::tikv::writer", %error, doing, "rows cannot be written: tries again");
                self.findings.add(Problem::RowsWriteFailed(doing), self.tikv.name(), &error);
            }
            self.signals.pause(&mut work, PAUSE);
        }
    }

    /// Records that all rows up to this block are written. The watermark never moves backwards
    /// here.
    pub(super) fn move_watermark(&self, watermark: Watermark) -> Result<(), StoreError> {
        self.tikv.update(WATERMARK, move |value| {
            let there = value.and_then(|value| Watermark::decode(value).ok());
            let ahead = there.is_some_and(|there| there.height >= watermark.height);
            Ok((!ahead).then(|| watermark.encode()))
        })
    }

    /// Waits until the index is not too far behind.
    pub(super) fn wait_for_rows(&self) -> Result<(), StoreError> {
        let mut work = self.signals.work.lock();
        loop {
            if let Some(why) = &work.error {
                let source = io::Error::other(why.clone());
                let path = self.tikv.name().to_owned();
                return Err(StoreError::Io { doing: "writing rows", path, source });
            }
            let waiting = self.state.read().overlay.bytes();
            if waiting <= self.options.pending_bytes_max || work.stopping {
                return Ok(());
            }
            let away = |what: &str| Err(StoreError::Unreachable(what.to_owned()));
            if work.closing {
                return away("this process is ending");
            }
            if !self.signals.work.wait_for(&mut work, ROOM_WITHIN) {
                return away("the rows of earlier blocks are not written yet");
            }
        }
    }
}
