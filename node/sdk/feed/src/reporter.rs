//! Turns the progress and the errors of a sink into its status, metrics and log lines.

use std::{convert::Infallible, fmt::Display, sync::Arc, time::Duration};

use cairn_api_types::{SinkState, SinkStatus};
use cairn_base::{
    clock::{Stopwatch, unix_ms},
    terminal::harmless,
};
use cairn_ledger::ids::Height;
use cairn_telemetry::metrics::{Metrics, value_of};
use parking_lot::Mutex;
use tokio::time::sleep;

use crate::{LOG_TARGET, Ledger, Position};

const MEASURE_INTERVAL: Duration = Duration::from_millis(500);

/// An error that lasts is logged again after this time.
const LOG_INTERVAL: Duration = Duration::from_secs(60);

/// What waits for a decision of the ledger.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pending {
    /// Rows of the outbox.
    Outbox,
    /// Prepared transactions.
    Prepared,
}

/// The reporter of one sink. No text that it gets may contain a secret.
#[derive(Clone, Debug)]
pub struct Reporter {
    name: Arc<str>,
    metrics: Arc<Metrics>,
    state: Arc<Mutex<State>>,
}

#[derive(Debug, Default)]
struct State {
    /// Whether the sink has reported a success.
    has_worked: bool,
    height: Option<Height>,
    /// The certified height of the chain when it was first known, and now.
    chain: Option<(Height, Height)>,
    /// Height and time of the oldest block that the target lacked when this was last measured.
    oldest: Option<(Height, u64)>,
    phase: String,
    target_error: Option<String>,
    source_error: Option<String>,
    stopped: Option<String>,
    logged: Option<(String, Stopwatch)>,
}

impl State {
    /// The first block that the target lacks, and the number of such blocks.
    fn lacking(&self) -> Option<(Height, u64)> {
        let (first, tip) = self.chain?;
        let height = self.height.unwrap_or(first);
        (tip > height).then(|| (height.next(), tip.0 - height.0))
    }

    fn error(&self) -> Option<&String> {
        self.stopped.as_ref().or(self.target_error.as_ref()).or(self.source_error.as_ref())
    }

    fn state(&self) -> SinkState {
        match self.error() {
            Some(_) if self.stopped.is_some() => SinkState::Stopped,
            Some(_) => SinkState::Failing,
            None if !self.has_worked && self.height.is_none() => SinkState::Starting,
            None => SinkState::Running,
        }
    }

    fn behind_blocks(&self) -> u64 {
        self.lacking().map_or(0, |(_, blocks)| blocks)
    }

    fn behind_seconds(&self) -> u64 {
        self.lacking()
            .and(self.oldest)
            .map_or(0, |(_, time_ms)| unix_ms().saturating_sub(time_ms) / 1000)
    }
}

impl Reporter {
    /// The reporter of a sink that is starting.
    pub fn new(name: &str, metrics: Arc<Metrics>) -> Self {
        let reporter = Self { name: name.into(), metrics, state: Arc::default() };
        // A counter that begins with its first increase has no rate.
        reporter.metrics.sink_errors.with_label_values(&[name]);
        reporter.delivered(0);
        reporter.update(|_| ());
        reporter
    }

    /// The name of the sink.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The target has all blocks up to a position, durably.
    pub fn reached(&self, position: &Position) {
        self.state.lock().height = Some(position.height);
        self.working();
    }

    /// The sink has done its work without an error.
    pub fn working(&self) {
        self.update(|state| (state.has_worked, state.target_error) = (true, None));
    }

    /// Counts transactions, events or rows.
    pub fn delivered(&self, count: u64) {
        self.metrics.sink_delivered.with_label_values(&[self.name()]).inc_by(count);
    }

    /// Something has failed, and is retried.
    pub fn trouble(&self, why: impl Display) {
        let why = self.count_error(why);
        self.update(|state| state.target_error = Some(why));
    }

    /// The sink has stopped for good.
    pub fn stopped(&self, why: impl Display) {
        let why = self.count_error(why);
        tracing::error!(target: LOG_TARGET, sink = self.name(), why, "a sink has stopped");
        self.update(|state| state.stopped = Some(why));
    }

    /// Names a long step, such as `building indexes`. An empty text ends it.
    pub fn phase(&self, what: &str) {
        what.clone_into(&mut self.state.lock().phase);
    }

    /// The number of events that have failed for good.
    pub fn dead_letters(&self, count: u64) {
        self.metrics.sink_dead_letters.with_label_values(&[self.name()]).set(value_of(count));
    }

    /// The number of undecided transactions, and the age of the oldest.
    pub fn pending(&self, kind: Pending, count: u64, oldest: Duration) {
        let labels = [self.name(), if kind == Pending::Outbox { "outbox" } else { "prepared" }];
        self.metrics.sink_pending.with_label_values(&labels).set(value_of(count));
        self.metrics.sink_pending_oldest.with_label_values(&labels).set(value_of(oldest.as_secs()));
    }

    /// The status.
    pub fn status(&self) -> SinkStatus {
        let state = self.state.lock();
        SinkStatus {
            name: self.name().to_owned(),
            state: state.state(),
            height: state.height.map(|height| height.0),
            behind_blocks: state.behind_blocks(),
            behind_seconds: state.behind_seconds(),
            errors: self.metrics.sink_errors.with_label_values(&[self.name()]).get(),
            error: state.error().cloned(),
        }
    }

    /// The sum of [`Self::delivered`].
    pub fn total_delivered(&self) -> u64 {
        self.metrics.sink_delivered.with_label_values(&[self.name()]).get()
    }

    /// The last [`Self::phase`].
    pub fn current_phase(&self) -> String {
        self.state.lock().phase.clone()
    }

    /// Measures how far the sink is behind. This needs neither the sink nor its target.
    pub async fn measure_lag(&self, ledger: &Ledger) -> Infallible {
        loop {
            let tip = ledger.known_tip().map(|tip| tip.height);
            let mut undated = None;
            self.update(|state| {
                if let Some(tip) = tip {
                    state.chain = Some((state.chain.map_or(tip, |(first, _)| first), tip));
                }
                let oldest = state.lacking().map(|(height, _)| height);
                state.oldest = oldest.and(state.oldest);
                undated = oldest.filter(|_| oldest != state.oldest.map(|(height, _)| height));
            });
            if let Some(height) = undated
                && let Ok(oldest) = ledger.position_at(height).await
            {
                self.update(|state| state.oldest = Some((height, oldest.time_ms)));
            }
            sleep(MEASURE_INTERVAL).await;
        }
    }

    /// The sink has read its position. While blocks wait, only a write shows that an error is over.
    pub(crate) fn resumed(&self, position: &Position) {
        self.update(|state| {
            state.height = Some(position.height);
            if state.lacking().is_none() {
                state.target_error = None;
            }
        });
    }

    /// Why no source serves blocks; `None` when one does.
    pub(crate) fn sources(&self, error: Option<String>) {
        let error = error.map(|why| self.count_error(why));
        self.update(|state| state.source_error = error);
    }

    pub(crate) fn source_fault(&self, fault: &str) {
        self.metrics.sink_source_faults.with_label_values(&[self.name(), fault]).inc();
    }

    fn count_error(&self, why: impl Display) -> String {
        self.metrics.sink_errors.with_label_values(&[self.name()]).inc();
        harmless(&why.to_string().replace('\n', " "))
    }

    fn update(&self, change: impl FnOnce(&mut State)) {
        let (mut state, sink, metrics) = (self.state.lock(), self.name(), &self.metrics);
        change(&mut state);
        for (gauge, value) in [
            (&metrics.sink_height, state.height.map(|height| height.0)),
            (&metrics.sink_behind_blocks, Some(state.behind_blocks())),
            (&metrics.sink_behind_seconds, Some(state.behind_seconds())),
            (&metrics.sink_failing, Some((state.state() == SinkState::Failing).into())),
            (&metrics.sink_stopped, Some(state.stopped.is_some().into())),
        ] {
            if let Some(value) = value {
                gauge.with_label_values(&[sink]).set(value_of(value));
            }
        }
        match (state.error().cloned(), &state.logged) {
            (None, None) => {}
            (Some(_), _) if state.stopped.is_some() => {}
            (Some(why), Some((last, since))) if why == *last && since.elapsed() < LOG_INTERVAL => {}
            (Some(why), _) => {
                tracing::warn!(target: LOG_TARGET, sink, why, "a sink fails, and retries");
                state.logged = Some((why, Stopwatch::start()));
            }
            (None, Some(_)) => {
                tracing::info!(target: LOG_TARGET, sink, "a sink works again");
                state.logged = None;
            }
        }
    }
}
