//! Takes a request from the HTTP server to a task, and its result back.

mod memory;

use std::{
    pin::pin,
    sync::{Arc, LazyLock},
    time::Duration,
};

use axum::{
    extract::{Request, State},
    http::{HeaderValue, Method, header},
    response::Response,
};
use cairn_api::{
    guard::{AdmittedRequest, BodyPool, Exchange, Guard},
    pages::ApiError,
};
use cairn_client::{ErrorCode, writes::RequestEnd};
use cairn_telemetry::metrics::Metrics;
use parking_lot::RwLock;
use tokio::{sync::watch, time::sleep};

use self::memory::Reservation;
use crate::{
    Accounts,
    assets::KnownAssets,
    browsers, call,
    directory::Directory,
    feed::Feed,
    grants::Grant,
    keys::IDEMPOTENCY_KEY,
    ledger::Ledger,
    recipients::KnownKeys,
    rejection::Rejection,
    reply::Reply,
    routes::{self, Route},
    shippers::{self, Warnings},
    threads::Threads,
};

const OPENAPI_PATH: &str = "/v1/openapi.json";

/// A group has 16 transactions of 64 KiB.
const BODY_BYTES_MAX: usize = 1024 * 1024;

/// It gives 4 KiB to each of the most writes.
const LIST_BYTES_MAX: usize = 4 * 1024 * 1024;

/// Vector's batches have up to 10 MB, and Fluentd's in memory 8 MiB.
pub(crate) const EVENTS_BYTES_MAX: usize = 16 * 1024 * 1024;

/// After SIGTERM, a request has so long for its result. A validator waits as long for a decision.
pub(crate) const STOP_TIMEOUT: Duration = Duration::from_secs(30);

/// What all requests share.
#[derive(Debug)]
pub(crate) struct Service {
    pub(crate) ledger: Ledger,
    pub(crate) accounts: Accounts,
    /// `None` without credentials: every request is permitted.
    pub(crate) grants: Option<RwLock<Arc<[Grant]>>>,
    pub(crate) known_assets: KnownAssets,
    pub(crate) known_keys: KnownKeys,
    /// Whether the log has the names of accounts in place of their addresses.
    pub(crate) logs_names: bool,
    pub(crate) directory: Directory,
    pub(crate) feed: Feed,
    pub(crate) guard: Guard,
    pub(crate) warnings: Warnings,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) threads: Threads,
    /// Each call has a receiver, also after its caller has left.
    pub(crate) calls: watch::Sender<()>,
    pub(crate) request_timeout: Duration,
    pub(crate) stop: watch::Receiver<bool>,
}

/// Ends a request when its future is dropped: with its answer, at its deadline, or because its caller has left.
struct EndOnDrop(RequestEnd);

impl Drop for EndOnDrop {
    fn drop(&mut self) {
        self.0.end();
    }
}

pub(crate) async fn respond(State(service): State<Arc<Service>>, request: Request) -> Response {
    let route = routes::find(request.method(), request.uri().path());
    let mut exchange = service.guard.begin(&request, route.as_ref().map_or("other", |it| it.label));
    let mut response = answer(&service, &mut exchange, route, request).await;
    // Answers can have opened fields.
    response.headers_mut().insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
    exchange.end(response)
}

async fn answer(
    service: &Arc<Service>,
    exchange: &mut Exchange<'_>,
    route: Result<&'static Route, Vec<&'static str>>,
    request: Request,
) -> Response {
    let id = exchange.request_id();
    if let Ok(route) = route
        && route.takes_events()
    {
        return answer_shipper(service, exchange, route, request).await;
    }
    let needs_json = matches!(*request.method(), Method::POST | Method::PUT);
    if let Err(rejection) = browsers::check(exchange, &request, needs_json) {
        return rejection.into_response(&id, true);
    }
    let route = match route {
        Ok(route) => route,
        Err(_) if request.method() == Method::GET && request.uri().path() == OPENAPI_PATH => {
            static DOCUMENT: LazyLock<String> = LazyLock::new(crate::openapi);
            return Reply::default().into_response(|_| DOCUMENT.as_str().into());
        }
        Err(methods) if methods.is_empty() => {
            let why = format!("there is no such route: GET {OPENAPI_PATH} lists them");
            return Rejection::new(ErrorCode::NotFound, why).into_response(&id, true);
        }
        Err(methods) => {
            let mut response = exchange.problem(&ApiError::MethodNotAllowed);
            let allowed = methods.join(", ").parse().expect("methods are words");
            response.headers_mut().insert(header::ALLOW, allowed);
            return response;
        }
    };
    let bytes_max = if route.is_list() { LIST_BYTES_MAX } else { BODY_BYTES_MAX };
    let admitted = exchange.admit(request, BodyPool::Ordinary, bytes_max).await;
    let request = match admitted.and_then(|it| charged(route, it)) {
        Ok(request) => request,
        Err(failure) => return exchange.problem(&failure),
    };
    let can_repeat = request.head.headers.contains_key(IDEMPOTENCY_KEY);
    let response = run(service, route, request, Arc::clone(&id)).await;
    response.unwrap_or_else(|rejection| rejection.into_response(&id, can_repeat))
}

async fn answer_shipper(
    service: &Arc<Service>,
    exchange: &mut Exchange<'_>,
    route: &'static Route,
    request: Request,
) -> Response {
    let id = exchange.request_id();
    let refusal = |rejection| shippers::refusal(&service.warnings, rejection, &id);
    if let Err(rejection) = browsers::check(exchange, &request, false) {
        return refusal(rejection);
    }
    let admitted = exchange.admit(request, BodyPool::Bulk, EVENTS_BYTES_MAX).await;
    match admitted.and_then(|it| charged(route, it)) {
        Ok(request) => run(service, route, request, Arc::clone(&id)).await.unwrap_or_else(refusal),
        Err(failure) => {
            let of_guard = exchange.problem(&failure);
            let mut response = refusal(failure.into());
            for name in [header::RETRY_AFTER, header::WWW_AUTHENTICATE, header::ACCEPT_ENCODING] {
                if let Some(value) = of_guard.headers().get(&name) {
                    response.headers_mut().insert(name, value.clone());
                }
            }
            response
        }
    }
}

/// Only here does a rate refuse a write. Its further transactions are a debt, so no repetition fails at the same place.
fn charged(route: &Route, request: AdmittedRequest) -> Result<AdmittedRequest, ApiError> {
    if route.is_write() {
        request.charge(1)?;
    }
    Ok(request)
}

async fn run(
    service: &Arc<Service>,
    route: &'static Route,
    request: AdmittedRequest,
    id: Arc<str>,
) -> Result<Response, Rejection> {
    let mut deadline = pin!(deadline(service));
    let admission = async {
        let memory = Reservation::of(route, &request).await;
        // While no thread is free, a request waits here, where it is known to have no effect.
        service.threads.run_briefly(|| memory).await
    };
    let memory = tokio::select! {
        biased;
        memory = admission => memory?,
        _ = &mut deadline => {
            return Err(Rejection::new(ErrorCode::RateLimited, "the gateway has too many requests in progress; nothing was sent"));
        }
    };
    let shared = Arc::clone(service);
    let in_progress = service.calls.subscribe();
    let end = RequestEnd::default();
    let _ends = EndOnDrop(end.clone());
    // The task outlasts this future, so that a write whose caller has left is logged, and keeps its memory.
    let task = tokio::spawn(async move {
        let _in_progress = in_progress;
        let reply = call::run(&shared, route, &request, &id, &end).await;
        reply.map(|reply| reply.into_response(|body| memory.for_answer(body)))
    });
    let (code, why) = tokio::select! {
        biased;
        ended = task => match ended {
            Ok(result) => return result,
            Err(_) => (ErrorCode::InternalError, "the gateway has failed; its log has the reason"),
        },
        cause = deadline => cause,
    };
    Err(if route.is_write() {
        Rejection::unknown(code, None, &why)
    } else {
        Rejection::new(code, why)
    })
}

/// Returns when a request has no more time, with the cause.
async fn deadline(service: &Service) -> (ErrorCode, &'static str) {
    let mut stop = service.stop.clone();
    let stopped = async {
        let _ = stop.wait_for(|it| *it).await;
        sleep(STOP_TIMEOUT).await;
    };
    tokio::select! {
        () = sleep(service.request_timeout) => (ErrorCode::RequestTimeout, "the ledger has not answered in time"),
        () = stopped => (ErrorCode::Stopping, "the gateway is stopping"),
    }
}
