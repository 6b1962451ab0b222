//! The thread that sends finished traces to a collector.
//!
//! It sends one request at a time, with a timeout. Traces that finish meanwhile are sent in the
//! next request. A request that fails with a transient error is retried once after a pause; then
//! its spans are dropped and counted. A collector may ask for a longer pause, also before the next
//! request.

use std::{
    io,
    sync::{
        Arc,
        mpsc::{Receiver, RecvTimeoutError, sync_channel},
    },
    time::{Duration, UNIX_EPOCH},
};

use axum::http::{HeaderName, HeaderValue};
use cairn_base::{
    clock::{self, Stopwatch},
    http::{self, Authorities},
};
use parking_lot::{Condvar, Mutex};

use super::{
    FinishedTrace, TraceQueues, TraceSettings, otlp,
    spans::{self, Attribute, Span},
};

const LOG_TARGET: &str = "cairn_node::traces::collector";

/// Maximum number of traces in a request.
const TRACES_PER_REQUEST: usize = 64;

/// Timeout of a request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// Pause before the retry of a request, unless the collector asks for another one.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// The longest pause that a collector may ask for.
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(60);

/// Interval at which traces that wait for searches are checked.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Maximum duration of the shutdown.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(2);

/// Maximum size of a response in bytes.
const RESPONSE_BYTES_MAX: u64 = 64 * 1024;

/// Handle of the thread.
#[derive(Debug)]
pub(super) struct Collector {
    shutdown: Arc<Shutdown>,
    /// Closed when the thread has ended.
    ended: Mutex<Receiver<()>>,
}

/// The start of the shutdown, if it has begun.
#[derive(Debug, Default)]
struct Shutdown {
    since: Mutex<Option<Stopwatch>>,
    changed: Condvar,
}

/// Why spans were not delivered.
enum DeliveryError {
    /// A transient error: a retry may succeed, after the pause that the collector asks for.
    Unreachable { why: String, pause: Option<Duration> },
    /// The collector rejected the request: a retry is useless.
    Refused(String),
}

impl Collector {
    pub(super) fn start(
        settings: TraceSettings,
        authorities: Option<Authorities>,
        resource: Vec<Attribute>,
        finished: Receiver<FinishedTrace>,
        shared: Arc<TraceQueues>,
    ) -> io::Result<Self> {
        let shutdown = Arc::new(Shutdown::default());
        let (end, ended) = sync_channel(0);
        let sender = SpanSender {
            url: format!("{}/v1/traces", settings.endpoint.trim_end_matches('/')),
            headers: settings.headers,
            agent: http::settings(http::tls(authorities.as_ref())).build().into(),
            resource,
            shared,
            shutdown: Arc::clone(&shutdown),
            reachable: true,
            paused: None,
        };
        let thread = std::thread::Builder::new().name("traces".to_owned());
        thread.spawn(move || {
            let _end = end;
            sender.run(&finished);
        })?;
        Ok(Self { shutdown, ended: Mutex::new(ended) })
    }

    /// Waits until the thread has sent all finished traces, for at most [`SHUTDOWN_TIMEOUT`]. The queue
    /// must be closed already.
    pub(super) fn wait(&self) {
        *self.shutdown.since.lock() = Some(Stopwatch::start());
        self.shutdown.changed.notify_all();
        // The channel never carries a value: this returns when it is closed or the time is over.
        let _ = self.ended.lock().recv_timeout(SHUTDOWN_TIMEOUT);
    }
}

struct SpanSender {
    url: String,
    headers: Vec<(HeaderName, HeaderValue)>,
    agent: ureq::Agent,
    resource: Vec<Attribute>,
    shared: Arc<TraceQueues>,
    shutdown: Arc<Shutdown>,
    /// Whether the last request was answered. Only changes are logged.
    reachable: bool,
    /// Until when the collector wants no request: since that time, for this duration.
    paused: Option<(Stopwatch, Duration)>,
}

impl SpanSender {
    /// Sends traces until the queue is closed and empty, or the time for the shutdown is over.
    fn run(mut self, finished: &Receiver<FinishedTrace>) {
        let mut last_check = Stopwatch::start();
        loop {
            if last_check.elapsed() >= CHECK_INTERVAL {
                self.shared.expire_unsearchable();
                last_check = Stopwatch::start();
            }
            let first = match finished.recv_timeout(CHECK_INTERVAL) {
                Ok(first) => first,
                Err(RecvTimeoutError::Timeout) => continue,
                Err(RecvTimeoutError::Disconnected) => return,
            };
            let spans: Vec<Span> = std::iter::once(first)
                .chain(finished.try_iter().take(TRACES_PER_REQUEST - 1))
                .flat_map(|finished| spans::spans(&finished))
                .collect();
            self.send(&spans);
        }
    }

    fn send(&mut self, spans: &[Span]) {
        let body = otlp::encode(&self.resource, spans);
        if let Some((since, pause)) = self.paused.take() {
            self.pause(pause.saturating_sub(since.elapsed()));
        }
        let mut sent = self.post(&body);
        if let Err(DeliveryError::Unreachable { why, pause }) = &sent {
            self.log_unreachable(why);
            if self.pause(pause.unwrap_or(RETRY_PAUSE)) {
                sent = self.post(&body);
            }
        }
        match sent {
            Ok(0) => self.log_reachable(),
            Ok(rejected) => {
                self.log_reachable();
                self.shared.dropped("refused", rejected.min(spans.len()));
            }
            Err(DeliveryError::Unreachable { pause, .. }) => {
                self.paused = pause.map(|pause| (Stopwatch::start(), pause));
                self.shared.dropped("unreachable", spans.len());
            }
            Err(DeliveryError::Refused(why)) => {
                self.log_unreachable(&why);
                self.shared.dropped("refused", spans.len());
            }
        }
    }

    /// Sends a request. Returns the number of spans that the collector rejected.
    fn post(&self, body: &[u8]) -> Result<usize, DeliveryError> {
        let timeout = self.shutdown.timeout();
        if timeout.is_zero() {
            let why = "there is no time left".to_owned();
            return Err(DeliveryError::Unreachable { why, pause: None });
        }
        let mut request = self.agent.post(&self.url).content_type("application/x-protobuf");
        for (name, value) in &self.headers {
            request = request.header(name, value);
        }
        let request = request.config().timeout_global(Some(timeout)).build();
        let away =
            |error: ureq::Error| DeliveryError::Unreachable { why: error.to_string(), pause: None };
        let mut answer = request.send(body).map_err(away)?;
        let status = answer.status().as_u16();
        // The response is read completely, so that the connection can be used again.
        let said = answer.body_mut().with_config().limit(RESPONSE_BYTES_MAX).read_to_vec();
        let why = || format!("its answer was {status}");
        match status {
            200..300 => Ok(otlp::rejected_spans(&said.unwrap_or_default())),
            // The status codes that the protocol declares retryable.
            429 | 502 | 503 | 504 => {
                let pause = answer.headers().get("retry-after").and_then(retry_pause);
                Err(DeliveryError::Unreachable { why: why(), pause })
            }
            _ => Err(DeliveryError::Refused(why())),
        }
    }

    fn log_unreachable(&mut self, why: &str) {
        if std::mem::replace(&mut self.reachable, false) {
            tracing::warn!(target: LOG_TARGET, url = self.url, why, "traces are not taken");
        }
    }

    fn log_reachable(&mut self) {
        if !std::mem::replace(&mut self.reachable, true) {
            tracing::info!(target: LOG_TARGET, url = self.url, "traces are taken again");
        }
    }

    /// Waits before a request. Returns whether time is left for it.
    fn pause(&self, pause: Duration) -> bool {
        let mut since = self.shutdown.since.lock();
        if since.is_none() {
            self.shutdown.changed.wait_for(&mut since, pause);
        }
        since.is_none()
    }
}

/// The pause that `Retry-After` asks for, in seconds or until a date.
fn retry_pause(value: &HeaderValue) -> Option<Duration> {
    let text = value.to_str().ok()?.trim();
    let pause = match text.parse() {
        Ok(seconds) => Duration::from_secs(seconds),
        Err(_) => {
            let until = httpdate::parse_http_date(text).ok()?.duration_since(UNIX_EPOCH).ok()?;
            until.saturating_sub(Duration::from_millis(clock::unix_ms()))
        }
    };
    Some(pause.min(RETRY_PAUSE_MAX))
}

impl Shutdown {
    /// Timeout of a request that begins now.
    fn timeout(&self) -> Duration {
        match &*self.since.lock() {
            None => REQUEST_TIMEOUT,
            Some(since) => SHUTDOWN_TIMEOUT.saturating_sub(since.elapsed()),
        }
    }
}
