//! Reads everything that the store keeps, slowly and for ever, so that damage is found while it can
//! be repaired.
//!
//! * A damaged block is fetched from a peer ([`BlockFiles::repair`]).
//! * A snapshot with a damaged or missing file is replaced by one of the state in memory.
//! * A query index with one is replaced by a new one ([`super::renewal`]), unless blocks are pruned.
//! * Small files are written again.

use std::{path::Path, sync::Arc, thread, time::Duration};

use cairn_base::{
    clock::{self, Stopwatch},
    files::open_uncached,
    pace::{Pace, pause},
};
use cairn_ledger::ids::Height;
use parking_lot::RwLock;

use super::{
    Work, block_files::BlockFiles, index::Index, indexing::lower_priority, pruning::irreplaceable,
    query_index::QueryIndex, segments::segment_path, snapshot::Part, state::State,
    state_files::StateFiles,
};
use crate::{
    Findings, Problem, StoreError,
    files::{Directory, io_error, is_damage},
    threads::Monitor,
};

/// Checks the files of each part of a store. It has no state of its own.
#[derive(Debug)]
pub(super) struct Scrub {
    pub(super) blocks: Arc<BlockFiles>,
    pub(super) index: Arc<QueryIndex>,
    pub(super) state: Arc<RwLock<State>>,
    pub(super) state_files: Arc<StateFiles>,
    pub(super) work: Arc<Monitor<Work>>,
    pub(super) findings: Findings,
    pub(super) directory: Arc<Directory>,
}

impl Scrub {
    /// The main function of the thread.
    pub(super) fn run_periodically(&self, period: Duration) {
        lower_priority();
        let goes_on = || {
            let work = self.work.lock();
            !work.stopping && !work.abandoned
        };
        let wait = |time| pause(time, goes_on);
        loop {
            let (watch, before) = (Stopwatch::start(), self.blocks.damage().counts());
            self.run(&Pace::over(period, self.bytes(), &wait));
            let now = self.blocks.damage().counts();
            let (blocks, damaged) = (now.blocks - before.blocks, now.damaged - before.damaged);
            if !wait(Duration::ZERO) {
                return;
            }
            self.blocks.damage().read_ms = Some(clock::unix_ms());
            tracing::info!(target: "cairn_node::store::embedded::scrub", blocks, damaged, seconds = watch.seconds(), "all files of the store were read");
            if !wait(period.saturating_sub(watch.elapsed())) {
                return;
            }
        }
    }

    /// The size of everything that is read.
    fn bytes(&self) -> u64 {
        let size = |path: &Path| path.metadata().map_or(0, |file| file.len());
        let index = self.index.current().as_ref().and_then(|index| index.files().ok());
        let index: u64 = index.iter().flatten().map(|file| size(&file.path)).sum();
        let state: u64 =
            self.state_files.writer.lock().parts().iter().map(|part| size(&part.path)).sum();
        self.blocks.log().bytes() + index + state
    }

    /// Reads everything once. The repair of the query index continues after that.
    pub(super) fn run(&self, pace: &Pace<'_>) {
        self.scrub_small_files();
        self.scrub_blocks(pace);
        self.scrub_state(pace);
        self.scrub_index(pace);
    }

    /// Waits until the query index is whole and complete, or lacks a block that has to come from a
    /// peer.
    pub(super) fn wait_for_repairs(&self) {
        let waits = || {
            let renewal = {
                let work = self.work.lock();
                if work.index_error.is_some() {
                    return false;
                }
                work.renewal.filter(|_| work.renewal_error.is_none())
            };
            let is_behind = self.state.read().unindexed().is_some();
            let damage = self.blocks.damage();
            renewal.is_some_and(|next| !damage.lacks(next))
                || is_behind && damage.heights.is_empty() && damage.absent.is_empty()
        };
        while waits() {
            thread::sleep(Duration::from_millis(10));
        }
        if self.is_index_whole() && self.index.check_replaceable().is_ok() {
            let solved =
                [Problem::UnusableIndex, Problem::DamagedIndexFile, Problem::IndexWriteFailed];
            solved.into_iter().for_each(|problem| self.findings.mark_repaired(problem));
        }
    }

    /// Whether the query index has all blocks, and is not waiting to be replaced.
    fn is_index_whole(&self) -> bool {
        let work = self.work.lock();
        work.index_error.is_none() && work.renewal.is_none() && self.state.read().is_indexed()
    }

    /// Logs and counts a file that is replaced without a peer.
    fn replaces(&self, problem: Problem, path: &Path, why: &dyn std::fmt::Display) {
        self.blocks.damage().found += 1;
        tracing::warn!(target: "cairn_node::store::embedded::scrub", path = %path.display(), %why, "a file is damaged or missing: it is made again");
        self.findings.add(problem, path, why);
    }

    /// The next scrub tries again.
    fn not_repaired(&self, error: &StoreError) {
        tracing::warn!(target: "cairn_node::store::embedded::scrub", %error, "a file could not be checked or repaired");
        self.findings.add(Problem::UncheckedFile, self.directory.path(), error);
    }

    fn has_repaired(&self, problem: Problem) {
        self.blocks.damage().repaired += 1;
        self.findings.mark_repaired(problem);
    }

    fn scrub_small_files(&self) {
        let label = self.directory.restore_label(self.blocks.chain());
        let header = self.state_files.writer.lock().restore_header();
        let header = header.map_err(io_error("writing", &self.state_files.directory));
        for restored in [
            self.blocks.log().leave_lost_segment(),
            self.blocks.log().restore_moved(),
            self.blocks.restore_pruned(),
            label,
            header,
        ] {
            match restored {
                Ok(None) => {}
                Ok(Some(path)) => {
                    self.replaces(Problem::DamagedSmallFile, &path, &"it is not as it was written");
                    self.has_repaired(Problem::DamagedSmallFile);
                }
                Err(error) => self.not_repaired(&error),
            }
        }
    }

    fn scrub_blocks(&self, pace: &Pace<'_>) {
        let mut segment = None;
        for height in (self.blocks.log().pruned_to().next().0..).map(Height) {
            let Some(span) = self.blocks.log().span(height) else { return };
            if segment.replace(span.segment) != Some(span.segment) {
                // So that its blocks are read from the disk. A missing file is found below.
                let _ = open_uncached(&segment_path(self.blocks.directory(), span.segment));
            }
            if self.blocks.damage().absent.contains(&height) {
                continue;
            }
            let bytes = match self.blocks.log().read(height) {
                Ok(block) => block.map_or(0, |bytes| bytes.len()),
                Err(error @ StoreError::Corrupt { .. }) => {
                    self.blocks.found_damaged(height, &error);
                    0
                }
                Err(StoreError::Pruned { .. }) => continue,
                Err(error) => return self.not_repaired(&error),
            };
            self.blocks.damage().scrubbed += 1;
            if !pace.has_read(bytes as u64) {
                return;
            }
        }
    }

    fn scrub_state(&self, pace: &Pace<'_>) {
        let (chain, parts) = (self.blocks.chain(), self.state_files.writer.lock().parts());
        for Part { path, .. } in parts.iter().filter(|part| part.check(&chain, pace).is_err()) {
            let mut writer = self.state_files.writer.lock();
            // A newer snapshot may have replaced the file. With the lock, nothing is written to it.
            let now = writer.parts().into_iter().find(|now| now.path == *path);
            let checked = now.map_or(Ok(()), |now| now.check(&chain, &Pace::at_once()));
            if let Err(why) = checked
                && is_damage(&why)
            {
                self.replaces(Problem::DamagedSnapshotFile, path, &why);
                if self.state_files.write_snapshot(&mut writer) {
                    self.has_repaired(Problem::DamagedSnapshotFile);
                }
                return;
            }
        }
    }

    fn scrub_index(&self, pace: &Pace<'_>) {
        // `None` while it is opened again.
        let files = || self.index.current().as_ref().map(Index::files);
        let damaged = match files() {
            None => return,
            Some(Err(why)) => Some((self.index.path.clone(), why)),
            Some(Ok(all)) => all.into_iter().find_map(|file| {
                let why = file.check(pace).err()?;
                // Files that were merged into others are removed.
                let is_used = files()?.map_or(true, |now| now.contains(&file));
                is_used.then_some((file.path, why))
            }),
        };
        let Some((path, why)) = damaged.filter(|(_, why)| is_damage(why)) else { return };
        if self.blocks.log().pruned_to() > Height(0) {
            let error = irreplaceable(&path, &why);
            tracing::error!(target: "cairn_node::store::embedded::scrub", %error, "the query index of a pruned store is damaged");
            self.findings.add(Problem::IrreplaceableFile, path, why);
            self.blocks.damage().found += u64::from(!self.index.has_damage_note());
            self.index.write_damage_note();
        } else if self.work.lock().renewal.is_none() {
            self.replaces(Problem::DamagedIndexFile, &path, &why);
            self.work.lock().renewal = Some(Height(1));
            self.work.notify();
        }
    }
}
