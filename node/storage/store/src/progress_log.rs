//! Logs how far a long conversion or rebuild of the index is.

use std::time::Duration;

use cairn_base::clock::Stopwatch;

/// The least time before the first line, and between two lines.
const PAUSE: Duration = Duration::from_secs(10);

/// Work with a known number of steps. Short work logs nothing.
pub(crate) struct ProgressLog {
    doing: &'static str,
    steps: u64,
    since_line: Stopwatch,
}

impl ProgressLog {
    pub(crate) fn start(doing: &'static str, steps: u64) -> Self {
        Self { doing, steps, since_line: Stopwatch::start() }
    }

    /// Logs the percentage of this step, if a line is due.
    pub(crate) fn report(&mut self, step: u64) {
        if self.since_line.elapsed() >= PAUSE {
            self.since_line = Stopwatch::start();
            let percent = step * 100 / self.steps.max(1);
            tracing::info!(target: "cairn_node::store::index", doing = self.doing, percent, "the index is not complete yet");
        }
    }
}
