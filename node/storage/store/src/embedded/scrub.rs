//! Reads the blocks, the index and the small files of the store, slowly and for ever, so that damage is found while it
//! can be repaired.
//!
//! * A damaged block is fetched from a peer ([`BlockFiles::repair`]).
//! * An index with a damaged or missing file is replaced by a new one. Pruned blocks come from the backup.
//! * Small files are written again.
//!
//! A pass continues after a restart. A block is compared with the checksums of its sectors, and is not decoded. The
//! tree of blocks has a scrub of its own, and the lists of unspent outputs are checked only when read or merged.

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
    /// How far the files of the index were read, which follow the blocks.
    index: Cell<CheckedTo>,
}

impl Position {
    fn from_saved(saved: &ScrubPosition) -> Self {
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
            // A wait of no time only asks whether the store is still running.
            if !has_ended || !wait(Duration::ZERO) {
                return;
            }
            self.blocks.damage().read_ms = Some(clock::unix_ms());
            tracing::info!(target: "cairn_node::store::embedded::scrub", blocks, damaged, seconds = watch.seconds(), "all files of the store were read");
            // A pass that continued after a restart began at an unknown time, so the next one begins at once.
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
        let position = Position::from_saved(&file.borrow().read());
        let is_running = Cell::new(true);
        let save_and_wait = |time| {
            file.borrow_mut().save_if_due(|| position.to_saved());
            is_running.set(is_running.get() && wait(time));
            is_running.get()
        };
        if position.height.get() == Height(0) {
            // A pass begins with the small files. They have no saved position, so they are not spread over the period.
            // A pace over no time is limited only by the highest rate of a scrub.
            let highest_pace = Pace::over(Duration::ZERO, 0, &save_and_wait);
            self.scrub_small_files(&highest_pace);
        }
        let bytes = self.blocks.log().bytes() + self.index.index().bytes();
        self.run_from(&position, &Pace::over(period, bytes, &save_and_wait), &is_running);
        if is_running.get() {
            file.borrow().clear();
        } else {
            file.borrow_mut().save(&position.to_saved());
        }
        is_running.get()
    }

    pub(super) fn counts(&self) -> DamageCounts {
        let blocks = self.blocks.damage().counts();
        self.index.add_damage_counts(blocks)
    }

    /// Reads everything once. It does not wait for the repair of a damaged index, which the indexer's thread does.
    pub(super) fn run(&self, pace: &Pace<'_>) {
        self.scrub_small_files(pace);
        self.run_from(&Position::default(), pace, &Cell::new(true));
    }

    /// Reads the blocks and then the index, from a position on. `is_running` becomes false when a wait of `pace` ends
    /// the pass early; the index is then left out.
    fn run_from(&self, position: &Position, pace: &Pace<'_>, is_running: &Cell<bool>) {
        self.scrub_blocks(&position.height, pace);
        if is_running.get() {
            self.index.scrub_from(&position.index, pace);
        }
    }

    /// Logs and counts a small file that was damaged, and is written again.
    fn report_restored(&self, path: &Path) {
        let why = "it is not as it was written";
        self.blocks.damage().found += 1;
        tracing::warn!(target: "cairn_node::store::embedded::scrub", path = %path.display(), %why, "a file is damaged or missing: it is made again");
        self.findings.add(Problem::DamagedSmallFile, path, why);
        self.blocks.damage().repaired += 1;
        self.findings.mark_repaired(Problem::DamagedSmallFile);
    }

    /// Logs a file that the next scrub has to try again.
    fn report_unchecked(&self, error: &StoreError) {
        tracing::warn!(target: "cairn_node::store::embedded::scrub", %error, "a file could not be checked or repaired");
        self.findings.add(Problem::UncheckedFile, self.directory.path(), error);
    }

    /// Restores the files `store.json` (the *label*), `places` and `pruned`. It also moves the end of the log to a new
    /// segment if the file of the open one is lost.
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
                Ok(Some(path)) => self.report_restored(&path),
                Err(error) => self.report_unchecked(&error),
            }
        }
    }

    /// Reads the blocks after `read_to`, and advances it. An error that is no damage is logged, and leaves the later
    /// blocks to the next pass.
    fn scrub_blocks(&self, read_to: &Cell<Height>, pace: &Pace<'_>) {
        let first = self.blocks.log().pruned_to().max(read_to.get()).next();
        let mut segment = None;
        for height in (first.0..).map(Height) {
            let span = match self.blocks.log().span(height) {
                Ok(Some(span)) => span,
                Ok(None) => return,
                Err(error) => return self.report_unchecked(&error),
            };
            if segment != Some(span.segment) {
                segment = Some(span.segment);
                // This drops the file from the page cache, so that its blocks are read from the disk. A missing file is
                // found below.
                let _ = open_uncached(&segment_path(self.blocks.directory(), span.segment));
            }
            let is_awaited = !span.has_record() && height > self.index.height();
            if is_awaited || self.blocks.damage().absent.contains(height) {
                continue;
            }
            let bytes = match self.blocks.log().read(height) {
                Ok(payload) => payload.map_or(0, |payload| payload.len()),
                Err(error @ StoreError::Corrupt { .. }) => {
                    self.blocks.report_damage(height, &error);
                    0
                }
                // The block was pruned during this pass.
                Err(StoreError::Pruned { .. }) => continue,
                Err(error) => return self.report_unchecked(&error),
            };
            self.blocks.damage().scrubbed += 1;
            read_to.set(height);
            if !pace.has_read(bytes as u64) {
                return;
            }
        }
    }
}
