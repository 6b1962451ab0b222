//! The access log, with one line for each request, and request ids.
//!
//! A line has the label of the route, not the path or query, which can contain private data. It has
//! the name of an API key or the subject of a token, and no bodies. For requests with transactions
//! it has their number, and the height that decided them if the client waited for it.

use std::{
    net::IpAddr,
    sync::{
        Arc, LazyLock, OnceLock,
        atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed},
    },
};

use axum::{
    body::Body,
    extract::Request,
    http::{HeaderName, HeaderValue, Method},
    response::Response,
};
use cairn_ledger::ids::Height;

use super::{
    super::body_observer::{BodyObserver, observed},
    ClientIdentity,
};
use cairn_base::clock::{self, Stopwatch};
use cairn_telemetry::{metrics::Metrics, traces::TransactionTrace};

/// The header with the request's id, in requests and responses.
const REQUEST_ID: HeaderName = HeaderName::from_static("x-request-id");

/// Maximum length of a client's request id in bytes.
const ID_BYTES_MAX: usize = 64;

/// Maximum length of a token's subject in the log, in bytes.
const SUBJECT_BYTES_MAX: usize = 64;

tokio::task_local! {
    static CURRENT: Arc<Current>;
}

/// A request that is being answered: its id, and what its handler adds to the log.
#[derive(Debug)]
pub(in super::super) struct Current {
    id: Arc<str>,
    route: &'static str,
    since: Stopwatch,
    transactions: AtomicUsize,
    /// 0 if there is none.
    height: AtomicU64,
    trace: OnceLock<Arc<TransactionTrace>>,
}

impl Current {
    fn of(id: Arc<str>, route: &'static str) -> Arc<Self> {
        Arc::new(Self {
            id,
            route,
            since: Stopwatch::start(),
            transactions: AtomicUsize::new(0),
            height: AtomicU64::new(0),
            trace: OnceLock::new(),
        })
    }

    /// The request's id.
    pub(in super::super) fn id(&self) -> Arc<str> {
        Arc::clone(&self.id)
    }

    /// The label of its route.
    pub(in super::super) fn route(&self) -> &'static str {
        self.route
    }

    /// When the request arrived.
    pub(in super::super) fn since(&self) -> Stopwatch {
        self.since
    }

    /// Sets the number of its transactions.
    pub(in super::super) fn brings(&self, transactions: usize) {
        self.transactions.store(transactions, Relaxed);
    }

    /// Sets the height of the block that decided one of its transactions.
    pub(in super::super) fn decided(&self, height: Height) {
        self.height.fetch_max(height.0, Relaxed);
    }

    /// Sets the trace of one of its transactions.
    pub(in super::super) fn is_followed(&self, trace: &Arc<TransactionTrace>) {
        let _ = self.trace.set(Arc::clone(trace));
    }
}

/// The request that is being answered; outside of one, a new value.
pub(in super::super) fn current() -> Arc<Current> {
    CURRENT.try_with(Arc::clone).unwrap_or_else(|_| Current::of(new_id(), ""))
}

/// The id of the request that is being answered.
pub(in super::super) fn request_id() -> Arc<str> {
    CURRENT.try_with(|current| current.id()).unwrap_or_else(|_| new_id())
}

/// Runs `work` as part of that request.
pub(in super::super) async fn within<T>(current: Arc<Current>, work: impl Future<Output = T>) -> T {
    CURRENT.scope(current, work).await
}

/// The same for work that does not wait.
pub(in super::super) fn within_now<T>(current: Arc<Current>, work: impl FnOnce() -> T) -> T {
    CURRENT.sync_scope(current, work)
}

/// Unique in this process, and most likely everywhere.
fn new_id() -> Arc<str> {
    static NEXT: LazyLock<AtomicU64> =
        LazyLock::new(|| AtomicU64::new(u64::from_be_bytes(clock::random())));
    format!("{:016x}", NEXT.fetch_add(1, Relaxed)).into()
}

/// The client's request id, if it is short and has only characters that are safe in logs.
fn given_id(request: &Request) -> Option<Arc<str>> {
    let given = request.headers().get(REQUEST_ID)?.to_str().ok()?;
    let clean = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    let fine = (1..=ID_BYTES_MAX).contains(&given.len()) && given.bytes().all(clean);
    fine.then(|| given.into())
}

/// A request from its head to the last byte of its response.
pub(in super::super) struct RequestLog {
    current: Arc<Current>,
    method: Method,
    address: Option<IpAddr>,
    key: String,
    /// 0 if the client disconnected before there was a response.
    status: u16,
    bytes: u64,
    /// Whether the response was passed to the connection completely.
    whole: bool,
    log: bool,
}

impl RequestLog {
    /// Begins a request with the label of its route. It is logged if `log`.
    pub(in super::super) fn begin(request: &Request, route: &'static str, log: bool) -> Self {
        Self {
            current: Current::of(given_id(request).unwrap_or_else(new_id), route),
            method: request.method().clone(),
            address: None,
            key: String::new(),
            status: 0,
            bytes: 0,
            whole: false,
            log,
        }
    }

    pub(super) fn from(&mut self, address: Option<IpAddr>) {
        self.address = address;
    }

    pub(super) fn is(&mut self, client: &ClientIdentity) {
        self.key = match client {
            ClientIdentity::Anonymous => String::new(),
            ClientIdentity::Key(owner) => owner.name.clone(),
            ClientIdentity::Token { subject, .. } => {
                let shown = subject.chars().filter(|c| c.is_ascii_graphic());
                shown.take(SUBJECT_BYTES_MAX).collect()
            }
        };
    }

    /// The request, for its handler.
    pub(in super::super) fn current(&self) -> Arc<Current> {
        Arc::clone(&self.current)
    }

    /// Counts the response and adds the request's id. The line is logged once the response was
    /// sent.
    pub(in super::super) fn end(mut self, mut response: Response, metrics: &Metrics) -> Response {
        let status = response.status();
        let Current { id, route, since, trace, .. } = &*self.current;
        metrics.http_requests.with_label_values(&[*route, status.as_str()]).inc();
        metrics.http_request.with_label_values(&[*route]).observe(since.seconds());
        // All characters of an id are valid in a header.
        if let Ok(id) = HeaderValue::from_str(id) {
            response.headers_mut().insert(REQUEST_ID, id);
        }
        if !self.log && trace.get().is_none() {
            return response;
        }
        self.status = status.as_u16();
        // The response to a HEAD request has no body, so it is complete.
        self.whole = self.method == Method::HEAD;
        response.map(|body: Body| observed(body, self))
    }
}

impl BodyObserver for RequestLog {
    fn sent(&mut self, bytes: usize) {
        self.bytes += bytes as u64;
    }
    fn whole(&mut self) {
        self.whole = true;
    }
}

impl Drop for RequestLog {
    fn drop(&mut self) {
        let Current { id, route, since, transactions, height, trace } = &*self.current;
        if let Some(trace) = trace.get() {
            trace.answered(self.status);
        }
        if !self.log {
            return;
        }
        let client = self.address.map_or_else(String::new, |address| address.to_string());
        let transactions = transactions.load(Relaxed);
        let height = height.load(Relaxed);
        tracing::info!(
            target: "cairn::access",
            method = self.method.as_str(),
            route,
            status = self.status,
            bytes = self.bytes,
            whole = self.whole,
            ms = u64::try_from(since.elapsed().as_millis()).unwrap_or(u64::MAX),
            client,
            key = self.key,
            request_id = &**id,
            // Fields without a value are omitted.
            transactions = (transactions > 0).then_some(transactions),
            height = (height > 0).then_some(height),
            trace_id = trace.get().map(|trace| trace.trace_id()),
            "request"
        );
    }
}
