//! Reads everything that the store keeps, slowly and for ever, so that damage is found while it can
//! be repaired.
//!
//! * A damaged block is fetched from a peer ([`BlockFiles::repair`]).
//! * An index with a damaged or missing file is replaced by a new one, unless blocks are pruned.
//! * Small files are written again.

use std::{path::Path, sync::Arc, time::Duration};

use cairn_base::{
    clock::{self, Stopwatch},
    files::open_uncached,
    pace::{Pace, pause},
};
use cairn_ledger::ids::Height;

use super::{block_files::BlockFiles, segments::segment_path};
use crate::{
    DamageCounts, Findings, Problem, StoreError, files::Directory, index::Indexer,
    threads::lower_priority,
};

/// Checks and rewrites the files of a store. It has no state of its own.
#[derive(Debug)]
pub(super) struct Scrub {
    pub(super) blocks: Arc<BlockFiles>,
    pub(super) index: Arc<Indexer>,
    pub(super) findings: Findings,
    pub(super) directory: Arc<Directory>,
}

impl Scrub {
    /// The main function of the thread.
    pub(super) fn run_periodically(&self, period: Duration) {
        lower_priority();
        self.pack_plain_blocks();
        let wait = |time| pause(time, || self.index.check_running().is_ok());
        loop {
            let (watch, before) = (Stopwatch::start(), self.counts());
            let bytes = self.blocks.log().bytes() + self.index.index().bytes();
            self.run(&Pace::over(period, bytes, &wait));
            let now = self.counts();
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

    pub(super) fn counts(&self) -> DamageCounts {
        let blocks = self.blocks.damage().counts();
        self.index.with_counts(blocks)
    }

    /// Reads everything once. The repair of the index continues after that.
    pub(super) fn run(&self, pace: &Pace<'_>) {
        self.scrub_small_files();
        self.scrub_blocks(pace);
        self.index.scrub(pace);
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
        let log = self.blocks.log();
        for restored in
            [log.leave_lost_segment(), log.restore_places(), self.blocks.restore_pruned(), label]
        {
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
}
