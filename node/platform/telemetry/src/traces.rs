//! Traces of single transactions, from the request to the searchable block, sent to an
//! OpenTelemetry collector.
//!
//! Each module that handles a transaction records the time in its [`TransactionTrace`], if it has
//! one. Most transactions have none and cost a check of an `Option`. When the last reference to a
//! trace is dropped, a separate thread converts it to spans and sends them.
//!
//! Read in this order: `context` parses the caller's `traceparent` header (W3C Trace Context);
//! `transaction_trace` records the stages of one transaction; `spans` converts them to spans;
//! `otlp` encodes the spans; `collector` sends them.

use std::{
    collections::VecDeque,
    fmt,
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicU64, AtomicUsize, Ordering},
        mpsc::{SyncSender, TrySendError, sync_channel},
    },
    time::Duration,
};

use axum::http::{HeaderMap, HeaderName, HeaderValue};
use cairn_ledger::ids::{ChainId, Height};
use parking_lot::Mutex;

use crate::metrics::Metrics;
use cairn_base::clock::{self, Stopwatch};

mod collector;
mod context;
mod otlp;
mod spans;
mod transaction_trace;

#[cfg(test)]
mod tests;

pub use cairn_base::http::Authorities;
pub use transaction_trace::{DecisionTimes, TraceStage, TransactionTrace};

use collector::Collector;
use context::ParentContext;
use transaction_trace::{TraceOrigin, TraceRecord};

/// Maximum number of traces that are open at a time. It bounds memory when the collector is slow or
/// callers request a trace for every transaction.
const TRACES_MAX: usize = 1000;

/// Maximum number of finished traces that wait to be sent.
const QUEUE_MAX: usize = 1000;

/// How long the trace of a stored transaction stays open until searches find the transaction.
const SEARCHABLE_WITHIN: Duration = Duration::from_secs(10);

/// Which transactions are traced, and where traces are sent.
#[derive(Clone, Debug, PartialEq)]
pub struct TraceSettings {
    /// Base URL of the collector, for example `http://collector:4318`.
    pub endpoint: String,
    /// Share of the requests without a `traceparent` header that are traced: 0 to 1.
    pub sample: f64,
    /// Whether the sampling decision in a caller's `traceparent` header is followed.
    pub callers: bool,
    /// Headers of each request to the collector. Their values are secrets and never logged.
    pub headers: Vec<(HeaderName, HeaderValue)>,
    /// PEM file of the certificate authorities that may sign the collector's certificate, instead
    /// of the public ones.
    pub ca_file: Option<PathBuf>,
}

/// Starts and exports traces; does nothing when tracing is off.
#[derive(Debug)]
pub struct Traces(Option<ActiveTraces>);

#[derive(Debug)]
struct ActiveTraces {
    shared: Arc<TraceQueues>,
    callers: bool,
    sampler: Sampler,
    collector: Collector,
}

/// State that open traces use when they finish.
struct TraceQueues {
    live: AtomicUsize,
    /// `None` after [`Traces::stop`].
    finished: Mutex<Option<SyncSender<FinishedTrace>>>,
    stored: Mutex<UnsearchableTraces>,
    metrics: Arc<Metrics>,
}

/// A finished trace.
struct FinishedTrace {
    origin: TraceOrigin,
    record: TraceRecord,
}

/// Traces of stored transactions that searches do not find yet.
#[derive(Default)]
struct UnsearchableTraces {
    searchable: Height,
    traces: VecDeque<(Height, Stopwatch, Arc<TransactionTrace>)>,
}

impl fmt::Debug for TraceQueues {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Shared({} traces)", self.live.load(Ordering::Relaxed))
    }
}

impl Traces {
    /// Traces nothing.
    pub fn off() -> Arc<Self> {
        Arc::new(Self(None))
    }

    /// Starts tracing as validator `validator` of chain `chain`.
    ///
    /// # Errors
    /// When the operating system cannot start a thread.
    pub fn open(
        settings: TraceSettings,
        authorities: Option<Authorities>,
        validator: &str,
        chain: &ChainId,
        metrics: Arc<Metrics>,
    ) -> Result<Arc<Self>, std::io::Error> {
        let (sender, receiver) = sync_channel(QUEUE_MAX);
        let shared = Arc::new(TraceQueues {
            live: AtomicUsize::new(0),
            finished: Mutex::new(Some(sender)),
            stored: Mutex::default(),
            metrics,
        });
        let callers = settings.callers;
        let sampler = Sampler::of(settings.sample);
        let resource = spans::resource(validator, chain);
        let collector =
            Collector::start(settings, authorities, resource, receiver, Arc::clone(&shared))?;
        Ok(Arc::new(Self(Some(ActiveTraces { shared, callers, sampler, collector }))))
    }

    /// Whether tracing is on.
    pub fn are_on(&self) -> bool {
        self.0.is_some()
    }

    /// Starts a trace for a request if its caller asks for one or it is sampled. `came` is the time
    /// at which the request arrived.
    pub fn begin(
        &self,
        headers: &HeaderMap,
        came: Stopwatch,
        route: &'static str,
        request_id: &Arc<str>,
    ) -> Option<Arc<TransactionTrace>> {
        let ActiveTraces { shared, callers, sampler, .. } = self.0.as_ref()?;
        let said = if *callers { ParentContext::of(headers) } else { ParentContext::Absent };
        let (trace, parent) = match said {
            ParentContext::Sampled { trace, parent } => (trace, Some(parent)),
            ParentContext::NotSampled => return None,
            ParentContext::Absent if sampler.samples() => (clock::random(), None),
            ParentContext::Absent => return None,
        };
        if shared.live.fetch_add(1, Ordering::Relaxed) >= TRACES_MAX {
            shared.live.fetch_sub(1, Ordering::Relaxed);
            shared.dropped("busy", 1);
            return None;
        }
        let request_id = Arc::clone(request_id);
        let origin = TraceOrigin { trace, parent, came, route, request_id };
        Some(TransactionTrace::begin(origin, Arc::clone(shared)))
    }

    /// Finishes the traces of transactions up to `height`, which searches now find.
    pub fn searchable(&self, height: Height) {
        if let Some(ActiveTraces { shared, .. }) = &self.0 {
            shared.searchable(height);
        }
    }

    /// Sends the finished traces, for at most two seconds, and stops. Blocks.
    pub fn stop(&self) {
        let Some(ActiveTraces { shared, collector, .. }) = &self.0 else { return };
        let left = std::mem::take(&mut shared.stored.lock().traces);
        // Dropping a trace converts it to spans, which must happen without the lock.
        drop(left);
        drop(shared.finished.lock().take());
        collector.wait();
    }
}

impl TraceQueues {
    /// Queues a finished trace, or counts its spans as dropped.
    fn take(&self, finished: FinishedTrace) {
        self.live.fetch_sub(1, Ordering::Relaxed);
        let finished = match &*self.finished.lock() {
            Some(sender) => match sender.try_send(finished) {
                Ok(()) => return,
                Err(TrySendError::Full(finished) | TrySendError::Disconnected(finished)) => {
                    finished
                }
            },
            None => finished,
        };
        self.dropped("queue_full", finished.record.spans());
    }

    fn dropped(&self, reason: &str, spans: usize) {
        self.metrics.spans_dropped.with_label_values(&[reason]).inc_by(spans as u64);
    }

    /// Keeps a trace open until searches find its transaction.
    fn await_searchable(&self, height: Height, trace: &Arc<TransactionTrace>) {
        let mut stored = self.stored.lock();
        if stored.searchable >= height {
            trace.reach(TraceStage::Searchable);
        } else {
            stored.traces.push_back((height, Stopwatch::start(), Arc::clone(trace)));
        }
    }

    fn searchable(&self, height: Height) {
        let mut stored = self.stored.lock();
        stored.searchable = stored.searchable.max(height);
        // Blocks are stored in order.
        let count = stored.traces.iter().take_while(|(stored, ..)| *stored <= height).count();
        let found: Vec<_> = stored.traces.drain(..count).collect();
        drop(stored);
        for (_, _, trace) in found {
            trace.reach(TraceStage::Searchable);
        }
    }

    /// Finishes traces after [`SEARCHABLE_WITHIN`], so that a slow index does not keep them in
    /// memory.
    fn expire_unsearchable(&self) {
        let mut stored = self.stored.lock();
        let late = |(_, since, _): &&(Height, Stopwatch, _)| since.elapsed() >= SEARCHABLE_WITHIN;
        let count = stored.traces.iter().take_while(late).count();
        let late: Vec<_> = stored.traces.drain(..count).collect();
        drop(stored);
        drop(late);
    }
}

/// Samples requests at a fixed rate, without a system call for each.
#[derive(Debug)]
struct Sampler {
    share: f64,
    next: AtomicU64,
}

impl Sampler {
    fn of(share: f64) -> Self {
        Self { share, next: AtomicU64::new(u64::from_be_bytes(clock::random())) }
    }

    fn samples(&self) -> bool {
        // SplitMix64: the output of a counter, mixed. Its upper 53 bits are a number from 0 to 1.
        let mut lot = self.next.fetch_add(0x9E37_79B9_7F4A_7C15, Ordering::Relaxed);
        lot = (lot ^ (lot >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        lot = (lot ^ (lot >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        lot ^= lot >> 31;
        #[expect(clippy::cast_precision_loss, reason = "53 bits are exact in an f64")]
        let lot = (lot >> 11) as f64 / (1u64 << 53) as f64;
        lot < self.share
    }
}
