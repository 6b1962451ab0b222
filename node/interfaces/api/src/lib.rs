//! The HTTP API.
//!
//! Read in this order:
//!
//! * [`server`]: sockets, connections and their limits.
//! * [`access`]: authentication, authorization and rate limits.
//! * [`config`]: the section `[api]` of a configuration file.
//! * [`guard`]: the same access control, limits and log for the routes of another service.
//! * `body`: reads request bodies within limits.
//! * `admission`: checks transactions before they enter the mempool.
//! * `submit`: submits admitted transactions and waits for their decision.
//! * `submission_trace`: logs and traces requests with transactions.
//! * `v1`: the API of BigchainDB 2.x.
//! * `v2`: Cairn's own API.
//! * [`reads`]: reads of assets and transactions, for v2 and the pages.
//! * [`certified`]: reads with the signatures of validators.
//! * [`pages`]: the interface for the pages of the crate `cairn-explorer`.
//! * `websocket`: event streams over WebSockets.
//! * `stream_stop`: when the server ends its streams.
//! * `event_source`: keeps the event streams of browsers alive during an outage.
//! * `admin`: the admin port.
//! * `error`: maps failures to responses; [`codes`] lists the stable codes.
//!
//! # The HTTP server
//!
//! * **Connections** are bounded. When all places are taken, the connection that has been idle for
//!   longest is closed for a new one. Up to 4,096 connections wait to be accepted.
//! * **The last response** of a connection is often sent while the client still sends, as when a body is
//!   too large. Closing the socket then would reset the connection, and the client could lose the
//!   response. So the rest is read and discarded for up to five seconds.
//! * **Access** is checked in this order: rate of the
//!   address, key or token, rate of the key, right.
//! * **Admission** parses transactions and checks signatures. All requests share one queue: whatever
//!   arrives while a batch is checked is the next batch, because a signature in a batch of a hundred
//!   costs a third of one alone. Under load, single transactions also wait shortly (`docs/internals/consensus.md`) for others.
//! * **Errors** have one table that maps each cause to an answer in both API versions.

use std::{
    collections::HashMap,
    convert::Infallible,
    sync::{Arc, LazyLock, OnceLock},
    time::Duration,
};

use axum::{
    Router,
    extract::{FromRequestParts, MatchedPath, Path, Request, State},
    http::{HeaderName, HeaderValue, Method, StatusCode, header, request::Parts},
    middleware::{self, Next},
    response::{IntoResponse, Response},
    routing::{MethodRouter, get},
};
use cairn_ledger::ids::Height;
use parking_lot::RwLock;
use tokio::{sync::watch, time::timeout};

use cairn_accounts::{Accounts, AccountsAt, NotIndexed};
use cairn_mempool::Mempool;
use cairn_query::{
    At, Query, StoreError,
    streams::{StreamLimits, Streams},
};
use cairn_search::Search;
use cairn_telemetry::{metrics::Metrics, traces::Traces};

pub mod access;
mod admin;
mod admission;
mod blocks;
mod body;
mod body_observer;
pub mod certified;
pub mod config;
mod error;
mod event_source;
mod files;
pub mod guard;
pub mod pages;
mod path;
mod pruned;
pub mod reads;
mod recovery;
pub mod server;
mod stream_stop;
mod submission_trace;
mod submit;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
mod v1;
mod v2;
mod websocket;

#[cfg(test)]
mod tests;

pub use admin::{Admin, Identity};
pub use cairn_api_types::{
    ApprovalRequest, Link, MemberEntry, NodeStatus, OpenElection, Phase, RecoveryRequest, codes,
    status,
};
pub use files::rejected_files;
pub use recovery::Recovery;
pub use server::{ServerLimits, Serving, serve};

use access::{
    Access,
    log::{RequestLog, within},
    origins::preflight,
};
use admission::Admission;
use body::BodyBudget;
use error::ApiError;
use pages::Pages;

/// The height at which a response is valid.
const HEIGHT: HeaderName = HeaderName::from_static("cairn-height");

/// Settings of the API.
#[derive(Clone, Debug)]
pub struct ApiSettings {
    /// The URL of the stream of transactions that v1 returns. Without it, the URL is made from the
    /// host that the client requested.
    pub advertised_streams_url: Option<String>,
    /// The second port for streams.
    pub streams_port: u16,
    /// Whether both ports use TLS.
    pub tls: bool,
    /// How long a request waits for a height that is not stored yet.
    pub height_timeout: Duration,
    /// How long a transaction with an unknown input waits until this validator has reached the
    /// quorum's height.
    pub input_timeout: Duration,
    /// How long `mode=commit` and `wait=committed` wait for the decision.
    pub commit_timeout: Duration,
    /// After this time without a quorum they wait no longer.
    pub outage_timeout: Duration,
    /// Access control.
    pub access: Arc<Access>,
    /// Limits of event streams.
    pub streams: StreamLimits,
    /// The most unspent outputs in a list without pages.
    pub unspent_outputs_max: usize,
}

impl Default for ApiSettings {
    fn default() -> Self {
        Self {
            advertised_streams_url: None,
            streams_port: 9985,
            tls: false,
            height_timeout: Duration::from_secs(2),
            input_timeout: Duration::from_secs(1),
            commit_timeout: Duration::from_secs(30),
            // The log elects a leader in less time.
            outage_timeout: Duration::from_secs(5),
            access: Access::for_everyone(),
            streams: StreamLimits::default(),
            unspent_outputs_max: reads::unspent::OUTPUTS_MAX,
        }
    }
}

/// Asks the other validators for the height of the chain.
#[async_trait::async_trait]
pub trait QuorumHeight: std::fmt::Debug + Send + Sync {
    /// A height at or above every block that was reported to a client before this call; `None`
    /// if no quorum responds in time.
    async fn highest(&self) -> Option<Height>;

    /// Why a validator that has lost its blocks must not answer yet.
    fn lacks_blocks_because(&self) -> Option<String> {
        None
    }

    /// Why an observer must not answer from its blocks now.
    async fn stale_because(&self) -> Option<String> {
        None
    }
}

/// The parts of a validator that the API uses.
#[derive(Debug)]
pub struct ApiParts {
    /// Reads of the store.
    pub query: Arc<Query>,
    /// The search index.
    pub search: Arc<Search>,
    /// The index of accounts.
    pub accounts: Arc<Accounts>,
    /// The mempool.
    pub mempool: Arc<Mempool>,
    /// The validator's metrics.
    pub metrics: Arc<Metrics>,
    /// Traces of single transactions.
    pub traces: Arc<Traces>,
    /// The validator's status.
    pub status: watch::Receiver<NodeStatus>,
    /// Reads the height of a quorum.
    pub quorum_height: Arc<dyn QuorumHeight>,
    /// The greatest height that was ever stored here. While the store has fewer blocks, reads fail:
    /// a client must not get an older answer than before.
    pub highest_stored_height: Height,
    /// The pages for people.
    pub pages: &'static dyn Pages,
    /// Settings.
    pub settings: ApiSettings,
}

/// The state that all routes share.
#[derive(Debug)]
pub struct Api {
    /// Reads of the store.
    pub query: Arc<Query>,
    /// The search index.
    pub search: Arc<Search>,
    /// The mempool.
    pub mempool: Arc<Mempool>,
    /// The validator's status.
    pub status: watch::Receiver<NodeStatus>,
    /// Settings.
    pub settings: ApiSettings,
    accounts: Arc<Accounts>,
    metrics: Arc<Metrics>,
    traces: Arc<Traces>,
    highest_stored_height: Height,
    pages: &'static dyn Pages,
    admission: Admission,
    quorum_height: Arc<dyn QuorumHeight>,
    bodies: BodyBudget,
    streams: Arc<Streams>,
    /// Transactions for whose decision a client of API v1 waits.
    awaited: v1::Awaited,
    certify_limit: v2::certify::CertifyLimit,
    certifier: OnceLock<Arc<dyn certified::Certify>>,
    erasing: OnceLock<v2::erasures::Erasing>,
    linker: OnceLock<Arc<cairn_links::Linker>>,
}

/// The state as routes receive it.
pub type ApiState = State<Arc<Api>>;

/// A path segment. One that is not valid UTF-8 is read as empty, so that each version of the API
/// responds with its own format of errors.
pub struct PathSegment(pub String);

impl<S: Send + Sync> FromRequestParts<S> for PathSegment {
    type Rejection = Infallible;
    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, Infallible> {
        let read = Path::<String>::from_request_parts(parts, state).await;
        Ok(Self(read.map(|Path(text)| text).unwrap_or_default()))
    }
}

impl Api {
    /// The streams of events.
    pub fn streams(&self) -> Arc<Streams> {
        Arc::clone(&self.streams)
    }

    /// Creates the API. Must be called within a tokio runtime.
    pub fn open(parts: ApiParts) -> Arc<Self> {
        let ApiParts {
            query,
            search,
            accounts,
            mempool,
            metrics,
            traces,
            status,
            quorum_height,
            highest_stored_height,
            pages,
            settings,
        } = parts;
        let admission = Admission::open(
            Arc::clone(&query),
            Arc::clone(&mempool),
            Arc::clone(&metrics),
            Arc::clone(&quorum_height),
            status.clone(),
            settings.input_timeout,
        );
        let bodies = BodyBudget::of(settings.access.settings().body_bytes);
        let streams = Streams::new(Arc::clone(&query), Arc::clone(&metrics), settings.streams);
        Arc::new(Self {
            query,
            search,
            accounts,
            mempool,
            metrics,
            traces,
            status,
            highest_stored_height,
            pages,
            settings,
            admission,
            quorum_height,
            bodies,
            streams,
            awaited: v1::Awaited::default(),
            certify_limit: v2::certify::CertifyLimit::default(),
            certifier: OnceLock::new(),
            erasing: OnceLock::new(),
            linker: OnceLock::new(),
        })
    }

    /// The routes of the API's port.
    pub fn router(self: &Arc<Self>) -> Router {
        let router = v2::routes(v1::routes(Router::new()));
        let access = self.settings.access.settings();
        self.finish(if access.explorer {
            self.pages.routes(router, access)
        } else {
            router.route("/", get(v1::root))
        })
    }

    /// The routes of the second port: BigchainDB's stream, and `/`.
    pub fn events_router(self: &Arc<Self>) -> Router {
        self.finish(v1::event_routes(Router::new()))
    }

    /// Adds access control, logs and metrics to all routes.
    fn finish(self: &Arc<Self>, router: Router<Arc<Self>>) -> Router {
        router
            .fallback(not_found)
            .method_not_allowed_fallback(method_not_allowed)
            .layer(middleware::from_fn_with_state(Arc::clone(self), observe))
            .with_state(Arc::clone(self))
    }

    /// Reads a body of at most `bytes_max` bytes, within the limits of all bodies.
    pub async fn body(&self, request: Request, bytes_max: usize) -> Result<Vec<u8>, ApiError> {
        let (head, body) = request.into_parts();
        Ok(self.bodies.read(&head, body, bytes_max).await?.bytes)
    }

    /// Reads the accounts after a stored block, on a thread that may block. Waits shortly for their index.
    pub async fn read_accounts<T: Send + 'static>(
        self: &Arc<Self>,
        height: Height,
        read: impl FnOnce(&AccountsAt) -> Result<T, StoreError> + Send + 'static,
    ) -> Result<T, ApiError> {
        self.require_history()?;
        let accounts = self.accounts.at(height, self.settings.height_timeout).await;
        let accounts = accounts.map_err(|why| match why {
            NotIndexed::Behind(stands) => ApiError::IndexBehind { wanted: height, stands },
            NotIndexed::Pruned => ApiError::NoAccounts,
            NotIndexed::Blocked(why) => ApiError::StoreUnavailable(why),
        })?;
        Ok(self.read(move |_| Ok(At { height, found: read(&accounts)? })).await?.found)
    }

    /// Runs a read of the store on a thread that may block.
    pub async fn read<T: Send + 'static>(
        self: &Arc<Self>,
        read: impl FnOnce(&Query) -> Result<At<T>, StoreError> + Send + 'static,
    ) -> Result<At<T>, ApiError> {
        let query = Arc::clone(&self.query);
        let answer = tokio::task::spawn_blocking(move || read(&query)).await;
        Ok(answer.map_err(|_| ApiError::Internal("a read was given up".to_owned()))??)
    }
}

/// The OpenAPI document of API v2, as stored in `docs/openapi.json`.
pub fn openapi() -> String {
    v2::openapi::text()
}

/// Adds a route with and without a trailing slash, as BigchainDB does.
pub fn add_route(
    router: Router<Arc<Api>>,
    path: &str,
    routes: MethodRouter<Arc<Api>>,
) -> Router<Arc<Api>> {
    let routes = routes.route_layer(middleware::map_request(certified::guard));
    router.route(&format!("{path}/"), routes.clone()).route(path, routes)
}

/// Adds the height at which a response is valid.
pub fn with_height(height: Height, answer: impl IntoResponse) -> Response {
    let mut response = answer.into_response();
    response.headers_mut().insert(HEIGHT, HeaderValue::from(height.0));
    response
}

/// A response whose body is JSON already.
fn json_text(status: StatusCode, text: impl Into<axum::body::Body>) -> Response {
    let kind = [(header::CONTENT_TYPE, HeaderValue::from_static("application/json"))];
    (status, kind, text.into()).into_response()
}

async fn not_found(State(api): ApiState, request: Request) -> Response {
    Dialect::of(&api, request.uri().path()).respond(&api, &ApiError::NotFound)
}

async fn method_not_allowed(State(api): ApiState, request: Request) -> Response {
    let path = request.uri().path();
    let is_write = request.method() == Method::POST && path.starts_with("/api/v2/");
    let error = if is_write { ApiError::NotWritable } else { ApiError::MethodNotAllowed };
    Dialect::of(&api, path).respond(&api, &error)
}

/// The format of failures.
#[derive(Clone, Copy)]
enum Dialect {
    V1,
    V2,
    /// A page for people.
    Page,
}

impl Dialect {
    /// The format that a path belongs to.
    fn of(api: &Api, path: &str) -> Self {
        match path {
            _ if path.starts_with("/api/v2") => Self::V2,
            _ if api.pages.is_page(path) => Self::Page,
            _ => Self::V1,
        }
    }

    fn respond(self, api: &Api, failure: &ApiError) -> Response {
        match self {
            Self::Page if api.settings.access.settings().explorer => {
                api.pages.failure(api, failure)
            }
            Self::V1 | Self::Page => failure.v1(),
            Self::V2 => failure.v2(),
        }
    }
}

/// Handles every request: checks access, answers CORS preflights, counts and logs responses, and
/// adds the common headers.
async fn observe(State(api): ApiState, request: Request, next: Next) -> Response {
    let settings = api.settings.access.settings();
    let route = route_of(&request);
    let mut request_log = RequestLog::begin(&request, route, settings.log);
    let origin = request.headers().get(header::ORIGIN).cloned();
    let is_event_source = event_source::is_one(&request);
    let dialect = Dialect::of(&api, request.uri().path());
    let page = matches!(dialect, Dialect::Page).then(|| request.uri().clone());
    let answered = within(request_log.current(), answer(&api, &mut request_log, request, next));
    let mut response = pruned::ANSWERING.scope(Arc::clone(&api), answered).await;
    if is_event_source {
        response = event_source::keep(response).await;
    }
    if let Some(page) = page {
        response = api.pages.finish(page.path(), response).await;
    }
    let headers = response.headers_mut();
    settings.origins.say(origin.as_ref(), headers);
    headers.entry(HEIGHT).or_insert_with(|| HeaderValue::from(api.query.height().0));
    if let Dialect::V1 = dialect {
        v1::set_reason_phrase(&mut response);
    }
    request_log.end(response, &api.metrics)
}

async fn answer(
    api: &Arc<Api>,
    request_log: &mut RequestLog,
    mut request: Request,
    next: Next,
) -> Response {
    if request.method() == Method::OPTIONS {
        return preflight(&request);
    }
    let dialect = Dialect::of(api, request.uri().path());
    let access = &api.settings.access;
    let answered = async {
        access.settings().origins.check(&request)?;
        let _place = access.admit(&mut request, request_log, Some(api.pages)).await?;
        let stands = api.query.height();
        let route = request_log.current().route();
        if depends_on_height(route)
            && !api.pages.is_public(request.uri().path().trim_end_matches('/'))
        {
            if stands < api.highest_stored_height {
                return Err(ApiError::rolled_back(stands, api.highest_stored_height));
            }
            if let Some(why) = api.quorum_height.lacks_blocks_because() {
                return Err(ApiError::NotCurrent(why));
            }
            // Readers of the feed verify its blocks, and compare several sources.
            if route != "v2/feed"
                && let Some(why) = api.quorum_height.stale_because().await
            {
                return Err(ApiError::ObserverBehind(why));
            }
        }
        let request_timeout = access.settings().request_timeout;
        let answer = timeout(request_timeout, certified::intercept(api, request, next)).await;
        answer.map_err(|_| ApiError::TookTooLong(request_timeout.as_secs()))?
    };
    answered.await.unwrap_or_else(|failure: ApiError| dialect.respond(api, &failure))
}

/// Whether the responses of a route depend on the height of the ledger.
fn depends_on_height(route: &str) -> bool {
    let fixed = [
        "root",
        "other",
        "v1",
        "v1/validators",
        "v2",
        "v2/docs",
        "v2/openapi.json",
        "v2/receipts/verify",
        "v2/status",
        "v2/validators",
    ];
    !fixed.contains(&route)
}

/// The label of a route in metrics, logs and traces: its pattern without `/api/` and braces.
/// Requests without a matching route have the label `other`, so that clients cannot create labels.
fn route_of(request: &Request) -> &'static str {
    static LABELS: LazyLock<RwLock<HashMap<String, &'static str>>> = LazyLock::new(RwLock::default);
    let Some(matched) = request.extensions().get::<MatchedPath>() else { return "other" };
    let pattern = matched.as_str();
    if let Some(label) = LABELS.read().get(pattern) {
        return label;
    }
    let label = match pattern.trim_matches('/').trim_start_matches("api/") {
        "" => "root",
        "v1/streams/valid_transactions" => "v1/streams",
        "v2/docs/{*file}" => "v2/docs",
        // Leaked once for each route.
        other => other.replace(['{', '}'], "").leak(),
    };
    LABELS.write().insert(pattern.to_owned(), label);
    label
}
