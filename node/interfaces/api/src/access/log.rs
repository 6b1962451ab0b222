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
use cairn_base::clock::{self, Stopwatch};
use cairn_ledger::ids::Height;
use cairn_telemetry::{metrics::Metrics, traces::TransactionTrace};

use super::{ClientIdentity, tokens::Bearer};
use crate::{
    body_observer::{BodyObserver, observe_body},
    guard::Credential,
};

/// The header with the request's id, in requests and responses.
const REQUEST_ID: HeaderName = HeaderName::from_static("x-request-id");

/// Maximum length of a client's request id in bytes.
const ID_BYTES_MAX: usize = 64;

/// Maximum length of a token's subject in the log, in bytes.
const SUBJECT_BYTES_MAX: usize = 64;

tokio::task_local! {
    static CURRENT_CONTEXT: Arc<RequestContext>;
}

/// A request that is being answered: its id, and the values that its handler adds to the log.
#[derive(Debug)]
pub(crate) struct RequestContext {
    id: Arc<str>,
    route: &'static str,
    since_arrival: Stopwatch,
    transactions: AtomicUsize,
    /// The highest block that decided one of its transactions; 0 if there is none.
    decided_height: AtomicU64,
    trace: OnceLock<Arc<TransactionTrace>>,
    credential: OnceLock<Credential>,
}

impl RequestContext {
    fn new(id: Arc<str>, route: &'static str) -> Arc<Self> {
        Arc::new(Self {
            id,
            route,
            since_arrival: Stopwatch::start(),
            transactions: AtomicUsize::new(0),
            decided_height: AtomicU64::new(0),
            trace: OnceLock::new(),
            credential: OnceLock::new(),
        })
    }

    pub(crate) fn id(&self) -> Arc<str> {
        Arc::clone(&self.id)
    }

    /// The label of the request's route.
    pub(crate) fn route(&self) -> &'static str {
        self.route
    }

    pub(crate) fn since_arrival(&self) -> Stopwatch {
        self.since_arrival
    }

    pub(crate) fn set_transaction_count(&self, transactions: usize) {
        self.transactions.store(transactions, Relaxed);
    }

    /// Records the height of a block that decided one of the request's transactions.
    pub(crate) fn record_decision(&self, height: Height) {
        self.decided_height.fetch_max(height.0, Relaxed);
    }

    /// Sets the trace of one of the request's transactions. Only the first call has an effect.
    pub(crate) fn set_trace(&self, trace: &Arc<TransactionTrace>) {
        let _ = self.trace.set(Arc::clone(trace));
    }
}

/// The context of the request that this task answers. Outside of a request, it is a new context.
pub(crate) fn current_context() -> Arc<RequestContext> {
    CURRENT_CONTEXT.try_with(Arc::clone).unwrap_or_else(|_| RequestContext::new(new_id(), ""))
}

/// The id of the request that this task answers. Outside of a request, it is a new id.
pub(crate) fn request_id() -> Arc<str> {
    CURRENT_CONTEXT.try_with(|context| context.id()).unwrap_or_else(|_| new_id())
}

/// The valid key or token of the request that this task answers.
pub fn signed_in() -> Option<Credential> {
    CURRENT_CONTEXT.try_with(|context| context.credential.get().cloned()).ok().flatten()
}

/// Runs a future with `context` as the current context.
pub(crate) async fn scope<T>(context: Arc<RequestContext>, work: impl Future<Output = T>) -> T {
    CURRENT_CONTEXT.scope(context, work).await
}

/// Runs a function with `context` as the current context.
pub(crate) fn sync_scope<T>(context: Arc<RequestContext>, work: impl FnOnce() -> T) -> T {
    CURRENT_CONTEXT.sync_scope(context, work)
}

/// Ids are unique in this process. They start at a random number, so they most likely differ between processes.
fn new_id() -> Arc<str> {
    static NEXT: LazyLock<AtomicU64> =
        LazyLock::new(|| AtomicU64::new(u64::from_be_bytes(clock::random())));
    format!("{:016x}", NEXT.fetch_add(1, Relaxed)).into()
}

/// The client's request id, if it is short and has only characters that are safe in logs.
fn client_request_id(request: &Request) -> Option<Arc<str>> {
    let id = request.headers().get(REQUEST_ID)?.to_str().ok()?;
    let is_safe = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    let is_valid = (1..=ID_BYTES_MAX).contains(&id.len()) && id.bytes().all(is_safe);
    is_valid.then(|| id.into())
}

/// Follows a request from its head to the last byte of its response. Dropping it writes the line.
pub(crate) struct RequestLog {
    context: Arc<RequestContext>,
    method: Method,
    address: Option<IpAddr>,
    /// The name of the API key, or the subject of the token.
    credential_name: String,
    /// 0 if the client disconnected before there was a response.
    status: u16,
    sent_bytes: u64,
    /// Whether the response was passed to the connection completely.
    is_complete: bool,
    /// Whether the line is written. Metrics and traces do not depend on it.
    is_enabled: bool,
}

impl RequestLog {
    /// Begins a request with the label of its route.
    pub(crate) fn begin(request: &Request, route: &'static str, is_enabled: bool) -> Self {
        let id = client_request_id(request).unwrap_or_else(new_id);
        Self {
            context: RequestContext::new(id, route),
            method: request.method().clone(),
            address: None,
            credential_name: String::new(),
            status: 0,
            sent_bytes: 0,
            is_complete: false,
            is_enabled,
        }
    }

    pub(super) fn set_address(&mut self, address: Option<IpAddr>) {
        self.address = address;
    }

    pub(super) fn set_client(&mut self, identity: &ClientIdentity) {
        if let Some(credential) = identity.credential() {
            let _ = self.context.credential.set(credential);
        }
        self.credential_name = match identity {
            ClientIdentity::Anonymous => String::new(),
            ClientIdentity::Key(entry) => entry.name.clone(),
            ClientIdentity::Token(Bearer { subject, .. }) => {
                let printable = subject.chars().filter(char::is_ascii_graphic);
                printable.take(SUBJECT_BYTES_MAX).collect()
            }
        };
    }

    pub(crate) fn context(&self) -> Arc<RequestContext> {
        Arc::clone(&self.context)
    }

    /// Counts the response and adds the request's id. The line is logged when the body of the response is dropped.
    pub(crate) fn end(mut self, mut response: Response, metrics: &Metrics) -> Response {
        let status = response.status();
        let RequestContext { id, route, since_arrival, trace, .. } = &*self.context;
        metrics.http_requests.with_label_values(&[*route, status.as_str()]).inc();
        metrics.http_request.with_label_values(&[*route]).observe(since_arrival.seconds());
        // All characters of an id are valid in a header.
        if let Ok(id) = HeaderValue::from_str(id) {
            response.headers_mut().insert(REQUEST_ID, id);
        }
        // Only the line and the trace need to observe the body.
        if !self.is_enabled && trace.get().is_none() {
            return response;
        }
        self.status = status.as_u16();
        // The response to a HEAD request has no body, so it is complete.
        self.is_complete = self.method == Method::HEAD;
        response.map(|body: Body| observe_body(body, self))
    }
}

impl BodyObserver for RequestLog {
    fn on_chunk(&mut self, bytes: usize) {
        self.sent_bytes += bytes as u64;
    }

    fn on_complete(&mut self) {
        self.is_complete = true;
    }
}

impl Drop for RequestLog {
    fn drop(&mut self) {
        let RequestContext {
            id, route, since_arrival, transactions, decided_height, trace, ..
        } = &*self.context;
        if let Some(trace) = trace.get() {
            trace.answered(self.status);
        }
        if !self.is_enabled {
            return;
        }
        let client = self.address.map_or_else(String::new, |address| address.to_string());
        let transactions = transactions.load(Relaxed);
        let height = decided_height.load(Relaxed);
        // Users' log filters name this target (docs/reference/logs.md), so it does not begin with `cairn_node`.
        tracing::info!(
            target: "cairn::access",
            method = self.method.as_str(),
            route,
            status = self.status,
            bytes = self.sent_bytes,
            whole = self.is_complete,
            ms = u64::try_from(since_arrival.elapsed().as_millis()).unwrap_or(u64::MAX),
            client,
            key = self.credential_name,
            request_id = &**id,
            // Fields without a value are omitted.
            transactions = (transactions > 0).then_some(transactions),
            height = (height > 0).then_some(height),
            trace_id = trace.get().map(|trace| trace.trace_id()),
            "request"
        );
    }
}
