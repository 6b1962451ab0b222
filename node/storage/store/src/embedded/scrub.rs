//! Reads everything that the store keeps, slowly and for ever, so that damage is found while it can
//! be repaired.
//!
//! * A damaged block is fetched from a peer ([`BlockFiles::repair`]).
//! * An index with a damaged or missing file is replaced by a new one. Pruned blocks come from the backup.
//! * Small files are written again.
//!
//! A pass continues after a restart.

use std::{
    cell::{Cell, RefCell},
    path::Path,
    sync::Arc,
    time::Duration,
};

use cairn_base::{
    clock::{self, Stopwatch},
    files::open_uncached,
    pace::{Pace, pause},
};
use cairn_ledger::ids::Height;

use super::{block_files::BlockFiles, segments::segment_path};
use crate::{
    DamageCounts, Findings, Problem, StoreError,
    files::Directory,
    index::{CheckedTo, Indexer},
    scrub_position::{PositionFile, ScrubPosition},
    threads::lower_priority,
};

/// The name of the file with the position of an unfinished pass.
pub(super) const POSITION: &str = "scrub-position";

/// How far a pass has come.
#[derive(Default)]
struct Position {
    /// The last block that was read.
    height: Cell<Height>,
    index: Cell<CheckedTo>,
}

impl Position {
    fn of(saved: &ScrubPosition) -> Self {
        Self { height: saved.height.into(), index: CheckedTo::decode(&saved.detail).into() }
    }

    fn to_saved(&self) -> ScrubPosition {
        ScrubPosition { height: self.height.get(), detail: self.index.get().encode() }
    }
}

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
            let watch = Stopwatch::start();
            let before = self.counts();
            let is_resumed = self.position_file().read() != ScrubPosition::default();
            let has_ended = self.continue_pass(period, &wait);
            let now = self.counts();
            let blocks = now.blocks - before.blocks;
            let damaged = now.damaged - before.damaged;
            if !has_ended || !wait(Duration::ZERO) {
                return;
            }
            self.blocks.damage().read_ms = Some(clock::unix_ms());
            tracing::info!(target: "cairn_node::store::embedded::scrub", blocks, damaged, seconds = watch.seconds(), "all files of the store were read");
            if !is_resumed && !wait(period.saturating_sub(watch.elapsed())) {
                return;
            }
        }
    }

    fn position_file(&self) -> PositionFile {
        PositionFile::new(self.directory.join(POSITION))
    }

    /// Reads from the saved position on, until `wait` returns false. Returns whether the pass has ended.
    pub(super) fn continue_pass(&self, period: Duration, wait: &dyn Fn(Duration) -> bool) -> bool {
        let file = RefCell::new(self.position_file());
        let position = Position::of(&file.borrow().read());
        let goes_on = Cell::new(true);
        let save_and_wait = |time| {
            file.borrow_mut().save_if_due(|| position.to_saved());
            goes_on.set(goes_on.get() && wait(time));
            goes_on.get()
        };
        if position.height.get() == Height(0) {
            // They have no position, so they are read as fast as a scrub may.
            self.scrub_small_files(&Pace::over(Duration::ZERO, 0, &save_and_wait));
        }
        let bytes = self.blocks.log().bytes() + self.index.index().bytes();
        self.run_from(&position, &Pace::over(period, bytes, &save_and_wait), &goes_on);
        if goes_on.get() {
            file.borrow().clear();
        } else {
            file.borrow_mut().save(&position.to_saved());
        }
        goes_on.get()
    }

    pub(super) fn counts(&self) -> DamageCounts {
        let blocks = self.blocks.damage().counts();
        self.index.add_damage_counts(blocks)
    }

    /// Reads everything once. The repair of the index continues after that.
    pub(super) fn run(&self, pace: &Pace<'_>) {
        self.scrub_small_files(pace);
        self.run_from(&Position::default(), pace, &Cell::new(true));
    }

    fn run_from(&self, position: &Position, pace: &Pace<'_>, goes_on: &Cell<bool>) {
        self.scrub_blocks(&position.height, pace);
        if goes_on.get() {
            self.index.scrub_from(&position.index, pace);
        }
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

    fn scrub_small_files(&self, pace: &Pace<'_>) {
        let label = self.directory.restore_label(self.blocks.chain());
        let log = self.blocks.log();
        for restored in [
            log.leave_lost_segment(),
            log.restore_places(pace),
            self.blocks.restore_pruned(),
            label,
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

    fn scrub_blocks(&self, read_to: &Cell<Height>, pace: &Pace<'_>) {
        let mut segment = None;
        for height in (self.blocks.log().pruned_to().max(read_to.get()).next().0..).map(Height) {
            let span = match self.blocks.log().span(height) {
                Ok(Some(span)) => span,
                Ok(None) => return,
                Err(error) => return self.not_repaired(&error),
            };
            if segment.replace(span.segment) != Some(span.segment) {
                // So that its blocks are read from the disk. A missing file is found below.
                let _ = open_uncached(&segment_path(self.blocks.directory(), span.segment));
            }
            if self.blocks.damage().absent.contains(height) {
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
            read_to.set(height);
            if !pace.has_read(bytes as u64) {
                return;
            }
        }
    }
}
