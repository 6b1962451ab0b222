//! Keeps a wrong clock from erasing and pruning, and reports it.
//!
//! [`cairn_base::clock::steady_ms`] leaves out a jump while the process runs. A start cannot tell a wrong clock from a long
//! stop, so the node also keeps its time in a file. After a *gap* between that time and the clock, blocks follow the clock
//! at once, but data expires by the earlier time for a while.

use std::{
    fs,
    io::Write,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use cairn_api_types::{ClockStatus, NodeStatus};
use cairn_base::clock::{self, Stopwatch};
use cairn_chain::deterministic::PeerReports;
use cairn_ledger::{block::Tip, ids::Height};
use cairn_telemetry::metrics::value_of;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::{sync::watch, task::block_in_place};

use crate::{LOG_TARGET, epoch::Node};

/// The file in the data directory.
const FILE: &str = "clock.json";

const CHECK_EVERY: Duration = Duration::from_secs(1);

/// It is well below [`GAP_MS_MIN`], so that a crash is no gap.
const SAVE_EVERY: Duration = Duration::from_secs(5 * 60);

/// A smaller difference is an ordinary restart.
const GAP_MS_MIN: u64 = 15 * 60 * 1000;

/// The running time after which a gap is accepted. A time service or a person can correct the clock until then.
const GAP_WAIT_MS: u64 = 60 * 60 * 1000;

/// A ledger that is further ahead is reported. Voters allow 10 s.
const LEDGER_AHEAD_MS_MAX: u64 = 60_000;

/// A jump was a correction if the clock is now this close to those of the peers.
const PEERS_AGREE_MS: u64 = 2000;

/// The time by which a node's data expires.
#[derive(Debug)]
pub(crate) struct ClockWatch {
    path: PathBuf,
    /// The record, and when it was advanced last. That clock counts no sleep, so a long sleep is a gap too.
    record: Mutex<(Record, Stopwatch)>,
    /// Those of the current epoch. An observer has none.
    reports: Mutex<Option<Arc<PeerReports>>>,
}

/// The content of the file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Record {
    /// The Unix time without the gaps that are not accepted yet.
    time_ms: u64,
    gap: Option<Gap>,
    /// The jump that the process has seen last, for `cairn doctor`.
    jump_ms: u64,
}

/// A difference between the clock and [`Record::time_ms`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Gap {
    /// Its first size, which is negative if the clock is behind. What is added later waits again.
    ms: i64,
    waited_ms: u64,
}

impl ClockWatch {
    /// Must be called before the node stores a block, because the last block's time stands in for a missing file.
    pub(crate) fn open(data: &Path, tip: &Tip) -> Self {
        let time_ms = if tip.height > Height(0) { tip.time_ms } else { clock::steady_ms() };
        let mut record = Record::read(data).unwrap_or(Record { time_ms, ..Record::default() });
        record.jump_ms = 0;
        let record = Mutex::new((record, Stopwatch::start()));
        let watch = Self { path: data.join(FILE), record, reports: Mutex::default() };
        watch.save();
        watch
    }

    /// From now on it compares the clock with those in these reports.
    pub(crate) fn compare_with(&self, reports: Arc<PeerReports>) {
        *self.reports.lock() = Some(reports);
    }

    /// The Unix time for erasure and pruning. It is never after the time of the next block, which would refuse an
    /// early erasure.
    pub(crate) fn expiry_ms(&self) -> u64 {
        self.advance().time_ms.min(self.block_time_ms()).min(clock::steady_ms())
    }

    fn block_time_ms(&self) -> u64 {
        self.reports.lock().as_ref().map_or_else(clock::steady_ms, |reports| reports.block_time())
    }

    fn advance(&self) -> Record {
        let (record, since) = &mut *self.record.lock();
        let elapsed_ms = u64::try_from(since.elapsed().as_millis()).unwrap_or(u64::MAX);
        *since = Stopwatch::start();
        record.advance(clock::steady_ms(), elapsed_ms);
        *record
    }

    fn save(&self) {
        let text = serde_json::to_vec(&self.advance()).expect("it has only numbers");
        // With an older file, the next start only waits without need.
        if let Err(error) = cairn_store::replace(&self.path, |file| file.write_all(&text)) {
            tracing::debug!(target: LOG_TARGET, %error, "the time was not written");
        }
    }

    /// Accepts a jump that has brought the clock to the time of the peers. They report their time without jumps, so
    /// clocks that jump together confirm nothing.
    fn accept_correction(&self) {
        let jump_ms = clock::jump_ms();
        let offset = self.reports.lock().as_ref().and_then(|reports| reports.clock_offset());
        let agrees = offset.is_some_and(|offset| {
            offset.ms.saturating_add_unsigned(jump_ms).unsigned_abs() <= PEERS_AGREE_MS
        });
        if jump_ms > 0 && agrees {
            clock::accept_jump(jump_ms);
        }
    }

    fn check(&self, tip: &Tip) -> ClockStatus {
        let jump_ms = clock::jump_ms();
        self.record.lock().0.jump_ms = jump_ms;
        // A clock that is behind those of the peers says nothing about the ledger.
        self.advance().status(tip, clock::unix_ms().max(self.block_time_ms()))
    }
}

/// Publishes the state of the clock in the metrics, from which the status takes it, until `stop` changes.
pub(crate) async fn keep_watching(
    node: Arc<Node>,
    status: watch::Receiver<NodeStatus>,
    mut stop: watch::Receiver<bool>,
) {
    let mut before = ClockStatus::default();
    let mut last_save = Stopwatch::start();
    loop {
        if status.borrow().quorum {
            node.clock.accept_correction();
        }
        let now = node.clock.check(&node.query.tip());
        node.metrics.clock_jump.set(value_of(now.clock_jump_seconds));
        node.metrics.ledger_ahead.set(value_of(now.ledger_ahead_seconds));
        node.metrics.expiry_wait.set(value_of(now.expiry_wait_seconds));
        log_changes(&before, &now);
        let has_jump_changed = before.clock_jump_seconds.abs_diff(now.clock_jump_seconds) > 1;
        if has_jump_changed || last_save.elapsed() >= SAVE_EVERY {
            block_in_place(|| node.clock.save());
            last_save = Stopwatch::start();
        }
        before = now;
        if tokio::time::timeout(CHECK_EVERY, stop.changed()).await.is_ok() {
            return block_in_place(|| node.clock.save());
        }
    }
}

/// The state of the clock for a stopped node. A jump counts while the clock is still that far ahead.
pub(crate) fn examine(data: &Path, tip: &Tip) -> ClockStatus {
    let now_ms = clock::unix_ms();
    let is_ahead = |record: &Record| now_ms.saturating_sub(record.time_ms) + 1000 >= record.jump_ms;
    Record::read(data).filter(is_ahead).unwrap_or_default().status(tip, now_ms)
}

impl Record {
    fn read(data: &Path) -> Option<Self> {
        serde_json::from_slice(&fs::read(data.join(FILE)).ok()?).ok()
    }

    /// The node has run for `elapsed_ms`, and its clock shows `now_ms`.
    fn advance(&mut self, now_ms: u64, elapsed_ms: u64) {
        self.time_ms = self.time_ms.saturating_add(elapsed_ms);
        let gap_ms = now_ms.checked_signed_diff(self.time_ms).unwrap_or(i64::MIN);
        if gap_ms.unsigned_abs() < GAP_MS_MIN {
            self.time_ms = now_ms;
            self.gap = None;
            return;
        }
        let gap = match self.gap.filter(|gap| gap.ms.signum() == gap_ms.signum()) {
            Some(gap) => Gap { waited_ms: gap.waited_ms.saturating_add(elapsed_ms), ..gap },
            None => Gap { ms: gap_ms, waited_ms: 0 },
        };
        self.gap = Some(gap).filter(|gap| gap.waited_ms < GAP_WAIT_MS);
        if self.gap.is_none() {
            self.time_ms = self.time_ms.saturating_add_signed(gap.ms.min(gap_ms));
        }
    }

    fn status(&self, tip: &Tip, now_ms: u64) -> ClockStatus {
        let ahead_ms = tip.time_ms.saturating_sub(now_ms);
        let waited_ms = self.gap.filter(|gap| gap.ms > 0).map_or(GAP_WAIT_MS, |gap| gap.waited_ms);
        ClockStatus {
            clock_jump_seconds: self.jump_ms.saturating_add(500) / 1000,
            ledger_ahead_seconds: if ahead_ms > LEDGER_AHEAD_MS_MAX { ahead_ms / 1000 } else { 0 },
            expiry_wait_seconds: GAP_WAIT_MS.saturating_sub(waited_ms).div_ceil(1000),
        }
    }
}

fn log_changes(before: &ClockStatus, now: &ClockStatus) {
    if before.clock_jump_seconds == 0 && now.clock_jump_seconds > 0 {
        let ahead_ms = now.clock_jump_seconds * 1000;
        tracing::warn!(target: LOG_TARGET, ahead_ms, "this machine's clock has jumped ahead: keeps the earlier time");
    } else if before.clock_jump_seconds > 0 && now.clock_jump_seconds == 0 {
        tracing::info!(target: LOG_TARGET, "follows this machine's clock again");
    }
    if before.ledger_ahead_seconds == 0 && now.ledger_ahead_seconds > 0 {
        let ahead_ms = now.ledger_ahead_seconds * 1000;
        tracing::warn!(target: LOG_TARGET, ahead_ms, "the time of the last block is ahead of the clock");
    }
    if before.expiry_wait_seconds == 0 && now.expiry_wait_seconds > 0 {
        tracing::info!(target: LOG_TARGET, "the clock is far ahead of the last run: erasure and pruning by time wait");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const START: u64 = 100 * YEAR;
    const YEAR: u64 = 365 * 24 * 60;

    #[test]
    fn a_gap_counts_only_after_an_hour_of_running() {
        #[rustfmt::skip]
        let table = [
            // Minutes: the clock and the running time since the step before; the time of the record after the last.
            (vec![(START + 10, 0)],                                        START + 10,        "a restart"),
            (vec![(START + YEAR, 0)],                                      START,             "a gap"),
            (vec![(START + YEAR, 0), (START + YEAR + 59, 59)],             START + 59,        "it waits"),
            (vec![(START + YEAR, 0), (START + YEAR + 60, 60)],             START + YEAR + 60, "it has waited"),
            (vec![(START + YEAR, 0), (START + 5, 1)],                      START + 5,         "corrected"),
            (vec![(START + YEAR, 0), (START + 99, 59), (START + 100, 1)],  START + 100,       "corrected after a stop"),
            (vec![(START + 99, 0), (START + YEAR, 59), (START + YEAR, 1)], START + 159,       "a further gap waits again"),
            (vec![(START - YEAR, 0), (START + 1, 1)],                      START + 1,         "behind for a minute"),
            (vec![(START - YEAR, 0), (START - YEAR + 60, 60)],             START - YEAR + 60, "behind for good"),
            (vec![(START - YEAR, 0), (START + YEAR, 60)],                  START + 60,        "behind, then ahead"),
        ];
        for (steps, expected, which) in table {
            let mut record = Record { time_ms: START * 60_000, ..Record::default() };
            for (now, elapsed) in steps {
                record.advance(now * 60_000, elapsed * 60_000);
            }
            assert_eq!(record.time_ms / 60_000, expected, "{which}");
        }
    }
}
