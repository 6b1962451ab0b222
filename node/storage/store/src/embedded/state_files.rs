//! The thread that saves the state behind the commits, in the files of [`super::snapshot`].

use std::{
    path::PathBuf,
    sync::{Arc, OnceLock},
};

use cairn_base::clock::Stopwatch;
use cairn_ledger::{ids::Height, state::StateHash};
use cairn_metrics::Histogram;
use parking_lot::{Mutex, RwLock, RwLockReadGuard, RwLockWriteGuard};

use super::{
    Work,
    block_files::BlockFiles,
    snapshot::{Copy, SnapshotWriter},
    state::State,
};
use crate::{Findings, Problem, StoreError, threads::Monitor};

/// The saved state. Changes are taken out of the state only under the lock of `writer`, so that the
/// files get each change once and in order.
#[derive(Debug)]
pub(super) struct StateFiles {
    /// Code that needs both locks locks this one before `state`.
    pub(super) writer: Mutex<SnapshotWriter>,
    pub(super) directory: PathBuf,
    /// A snapshot is written after this many bytes of changes, or more if the state is large.
    pub(super) delta_bytes: u64,
    /// The durations of snapshots.
    pub(super) seconds: OnceLock<Histogram>,
    pub(super) state: Arc<RwLock<State>>,
    pub(super) blocks: Arc<BlockFiles>,
    pub(super) work: Arc<Monitor<Work>>,
    pub(super) findings: Findings,
}

impl StateFiles {
    /// The main function of the thread that writes the state to the disk: changes, and sometimes a
    /// snapshot. It calls `after_blocks` after each write.
    pub(super) fn run(&self, after_blocks: impl Fn()) {
        while self.wait_for_block_after(self.saved_height()) {
            let mut writer = self.writer.lock();
            let (state, steps) = self.changes();
            let (end, outputs) = (state.end(), state.outputs.len());
            drop(state);
            writer.follow(self.blocks.log(), &end, &steps);
            if writer.is_snapshot_due(outputs, self.delta_bytes) {
                self.write_snapshot(&mut writer);
            }
            after_blocks();
        }
        if !self.work.lock().abandoned
            && let Err(error) = self.writer.lock().sync()
        {
            tracing::warn!(target: "cairn_node::store::embedded", %error, "the state is made again from the blocks it lacks");
            self.findings.add(Problem::DeltaNotSynced, &self.directory, error);
        }
    }

    /// Waits for a block after that height. Returns false if there will be none.
    fn wait_for_block_after(&self, height: Height) -> bool {
        let mut work = self.work.lock();
        loop {
            let is_there = self.state.read().tip.height > height;
            if work.abandoned || work.stopping || is_there {
                return is_there && !work.abandoned;
            }
            self.work.wait(&mut work);
        }
    }

    /// The state, and its changes since the last call.
    fn changes(&self) -> (RwLockReadGuard<'_, State>, Vec<u8>) {
        let mut state = self.state.write();
        let steps = state.outputs.take_steps();
        (RwLockWriteGuard::downgrade(state), steps)
    }

    /// Returns whether it was written.
    pub(super) fn write_snapshot(&self, writer: &mut SnapshotWriter) -> bool {
        let watch = Stopwatch::start();
        let written = writer.write_snapshot(self.blocks.log(), |number| {
            let (state, steps) = self.changes();
            Copy { end: state.end(), steps, rows: state.outputs.encode_partition(number) }
        });
        match &written {
            Ok(()) => {
                if let Some(seconds) = self.seconds.get() {
                    seconds.observe(watch.seconds());
                }
            }
            Err(error) => {
                tracing::warn!(target: "cairn_node::store::embedded", %error, "a snapshot could not be written: the next start replays more");
                self.findings.add(Problem::SnapshotNotWritten, &self.directory, error);
            }
        }
        written.is_ok()
    }

    /// Makes sure that a synced snapshot has the state after a later block than this one.
    pub(super) fn save_above(&self, height: Height) -> Result<(), StoreError> {
        let mut writer = self.writer.lock();
        match writer.has_snapshot_above(height) || self.write_snapshot(&mut writer) {
            true => Ok(()),
            false => Err(StoreError::Unreachable("a snapshot cannot be written".to_owned())),
        }
    }

    /// Sets the hash of the state once a snapshot has it: a store that prunes could not compute it during a replay.
    pub(super) fn set_past(&self, hash: StateHash) -> Result<(), StoreError> {
        let mut writer = self.writer.lock();
        if self.state.read().hash.blocks().is_some() {
            return Ok(());
        }
        let swap = |hash: StateHash| {
            let state = &mut *self.state.write();
            state.tip.state_root = hash.root();
            (state.tip.height, std::mem::replace(&mut state.hash, hash))
        };
        let (height, before) = swap(hash);
        if height > Height(0) && !self.write_snapshot(&mut writer) {
            swap(before);
            return Err(StoreError::Unreachable("a snapshot cannot be written".to_owned()));
        }
        Ok(())
    }

    /// The height up to which the state is on the disk.
    fn saved_height(&self) -> Height {
        self.writer.lock().height()
    }

    /// Writes a snapshot, which has the places of all blocks, so that the log need not list those
    /// that were fetched late.
    pub(super) fn record_places(&self) {
        let (mut writer, moved) = (self.writer.lock(), self.blocks.log().moved());
        if self.write_snapshot(&mut writer) {
            self.blocks.log().forget_moved(&moved);
        }
    }
}
