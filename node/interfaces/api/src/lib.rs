//! The HTTP API.
//!
//! Read in this order:
//!
//! * [`server`]: sockets, connections and their limits.
//! * `path`: normalizes the path of a request before it is routed.
//! * `dispatch`: the steps that every request passes, before and after its handler.
//! * `current`: decides whether this node's blocks are recent enough for a read.
//! * [`access`]: authentication, authorization and rate limits.
//! * `readable`: what a reader of single classes sees.
//! * [`config`]: the section `[api]` of a configuration file.
//! * [`guard`]: offers access control, limits and the access log to the routes of another service.
//! * `files`: watches the files of API keys, of an issuer's keys and of TLS.
//! * `body`: reads request bodies within limits. `body_observer` follows the body of a response.
//! * `admission`: checks transactions before they enter the mempool.
//! * `submit`: submits admitted transactions and waits for their decision.
//! * `submission_trace`: logs and traces requests with transactions.
//! * `v1`: the API of BigchainDB 2.x.
//! * `v2`: Cairn's own API.
//! * `heights`: waits until the store, the search index or the federation has reached a height.
//! * [`reads`]: reads of assets and transactions, for v2 and the pages.
//! * [`certified`]: reads with the signatures of validators.
//! * [`pages`]: the interface for the pages of the crate `cairn-explorer`.
//! * `websocket`: event streams over WebSockets.
//! * `stream_stop`: when the server ends its streams.
//! * `event_source`: keeps the event streams of browsers alive during an outage.
//! * `pruned`: rejects reads that need blocks or a search index that this node does not keep.
//! * `admin`: the admin port, with its routes `blocks` and `recovery`.
//! * `error`: maps failures to responses; [`codes`] lists the stable codes.
//!
//! # The HTTP server
//!
//! * **Connections** are bounded. When all slots are taken, the connection that has been idle for
//!   longest is closed for a new one. Up to 4,096 connections wait to be accepted.
//! * **The last response** of a connection is often sent while the client still sends, as when a body is
//!   too large. Closing the socket then would reset the connection, and the client could lose the
//!   response. So the rest is read and discarded for up to five seconds.
//! * **Access** is checked before the body is read; [`access`] lists the checks in their order.
//! * **Admission** parses transactions and checks signatures. All requests share one queue. The requests
//!   that arrive during one check are verified together in the next, because a signature among a hundred
//!   costs a third of one alone. Under load, single transactions also wait shortly for others
//!   (`docs/internals/consensus.md`).
//! * **Errors** have one table that maps each cause to an answer in both API versions.

use std::{
    convert::Infallible,
    sync::{Arc, OnceLock},
    time::Duration,
};

use axum::{
    Router,
    extract::{FromRequestParts, Path, Request, State},
    http::{HeaderName, HeaderValue, StatusCode, header, request::Parts},
    middleware,
    response::{IntoResponse, Response},
    routing::{MethodRouter, get},
};
use cairn_accounts::{Accounts, AccountsAt, NotIndexed};
use cairn_ledger::ids::Height;
use cairn_mempool::Mempool;
use cairn_query::{
    At, Query, StoreError,
    streams::{StreamLimits, Streams},
};
use cairn_search::Search;
use cairn_telemetry::{metrics::Metrics, traces::Traces};
use tokio::sync::watch;

use crate::{
    access::Access, admission::Admission, body::BodyBudget, error::ApiError, pages::Pages,
};

pub mod access;
mod admin;
mod admission;
mod blocks;
mod body;
mod body_observer;
pub mod certified;
pub mod config;
mod current;
mod dispatch;
mod error;
mod event_source;
mod files;
pub mod guard;
mod heights;
pub mod pages;
mod path;
mod pruned;
mod readable;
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
pub use body::ReceivedBody;
pub use cairn_api_types::{
    ApprovalRequest, MemberEntry, NodeStatus, OpenElection, PeerConnection, Phase, RecoveryRequest,
    codes, status,
};
pub use files::{FileWatcher, rejected_files};
pub use recovery::Recovery;
pub use server::{ServerLimits, Serving, serve};

/// The height at which a response is valid.
const HEIGHT: HeaderName = HeaderName::from_static("cairn-height");

/// The block of the chain's last recovery, as `HEIGHT:ID`. A chain without one has no such header.
const RECOVERY: HeaderName = HeaderName::from_static("cairn-recovery");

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
    /// How long `mode=commit` and `wait=committed` wait for the decision. API v1 also has a limit of its own.
    pub commit_timeout: Duration,
    /// How long such a request still waits for the decision while there is no quorum.
    pub outage_timeout: Duration,
    /// Authenticates clients, and checks their rights and rates.
    pub access: Arc<Access>,
    /// Limits of event streams.
    pub streams: StreamLimits,
    /// Maximum number of unspent outputs in a list without pages.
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
            // The ordered log elects a leader in less time, so a mere change of leader fails no request.
            outage_timeout: Duration::from_secs(5),
            access: Access::for_everyone(),
            streams: StreamLimits::default(),
            unspent_outputs_max: reads::unspent::OUTPUTS_MAX,
        }
    }
}

/// Finds out whether this node is behind: asks the other validators for the height of the chain, and reports why this
/// node's own blocks must not be served.
#[async_trait::async_trait]
pub trait QuorumHeight: std::fmt::Debug + Send + Sync {
    /// A height at or above every block that was reported to a client before this call; `None`
    /// if no quorum responds in time.
    async fn highest(&self) -> Option<Height>;

    /// Why a validator whose store ends at `tip` must not answer. It is not ready for the same reason.
    fn lacks_blocks_because(&self, _tip: Height) -> Option<String> {
        None
    }

    /// Whether this node is the only validator, and has its key and journal. It then has every decided block, also
    /// while it cannot decide another.
    fn decides_alone(&self) -> bool {
        false
    }

    /// Whether this node is an observer, whose reads [`Self::stale_because`] checks.
    fn is_observer(&self) -> bool {
        false
    }

    /// Why an observer must not answer from its blocks now.
    async fn stale_because(&self, _accepts_old_data: bool) -> Option<String> {
        None
    }
}

/// The parts of a validator that the API uses.
#[derive(Debug)]
pub struct ApiParts {
    /// Reads the store.
    pub query: Arc<Query>,
    /// Answers filters and text searches.
    pub search: Arc<Search>,
    /// The index of balances and movements.
    pub accounts: Arc<Accounts>,
    /// Takes admitted transactions, and reports their outcomes.
    pub mempool: Arc<Mempool>,
    /// The validator's metrics, in which the API counts requests and refusals.
    pub metrics: Arc<Metrics>,
    /// Traces of single transactions.
    pub traces: Arc<Traces>,
    /// The status that the validator has published last.
    pub status: watch::Receiver<NodeStatus>,
    /// Reads the height of a quorum.
    pub quorum_height: Arc<dyn QuorumHeight>,
    /// The web pages that are served on the API's port.
    pub pages: &'static dyn Pages,
    /// Timeouts, limits and access control.
    pub settings: ApiSettings,
}

/// The state that all routes share.
#[derive(Debug)]
pub struct Api {
    /// Reads the store. Its reads may block, so handlers call them through [`Api::read`].
    pub query: Arc<Query>,
    /// Answers filters and text searches.
    pub search: Arc<Search>,
    /// Takes admitted transactions, and reports their outcomes.
    pub mempool: Arc<Mempool>,
    /// The status that the validator has published last.
    pub status: watch::Receiver<NodeStatus>,
    /// Timeouts, limits and access control.
    pub settings: ApiSettings,
    accounts: Arc<Accounts>,
    metrics: Arc<Metrics>,
    traces: Arc<Traces>,
    pages: &'static dyn Pages,
    admission: Admission,
    quorum_height: Arc<dyn QuorumHeight>,
    confirmations: Arc<current::Confirmations>,
    bodies: BodyBudget,
    streams: Arc<Streams>,
    awaited: v1::AwaitedTransactions,
    certify_limit: v2::certify::CertifyLimit,
    class_readers: readable::ClassReaders,
    // The crate `cairn-server` sets the next three services after it has opened the API.
    certifier: OnceLock<Arc<dyn certified::Certify>>,
    erasures: OnceLock<v2::erasures::ErasureServices>,
    linker: OnceLock<Arc<cairn_links::Linker>>,
}

/// The state as routes receive it.
pub type ApiState = State<Arc<Api>>;

/// A path segment. One that is not valid UTF-8 is read as empty. So the handler rejects it in the format of its version
/// of the API, where axum would answer with plain text.
pub struct PathSegment(pub String);

impl<S: Send + Sync> FromRequestParts<S> for PathSegment {
    type Rejection = Infallible;
    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, Infallible> {
        match Path::<String>::from_request_parts(parts, state).await {
            Ok(Path(segment)) => Ok(Self(segment)),
            Err(_) => Ok(Self(String::new())),
        }
    }
}

impl Api {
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
            pages,
            settings,
        } = parts;
        let confirmations =
            current::Confirmations::new(Arc::clone(&query), Arc::clone(&quorum_height));
        let admission = Admission::open(
            Arc::clone(&query),
            Arc::clone(&mempool),
            Arc::clone(&metrics),
            Arc::clone(&confirmations),
            status.clone(),
            settings.input_timeout,
        );
        let bodies = BodyBudget::new(settings.access.settings().body_bytes);
        let streams = Streams::new(Arc::clone(&query), Arc::clone(&metrics), settings.streams);
        Arc::new(Self {
            query,
            search,
            accounts,
            mempool,
            metrics,
            traces,
            status,
            pages,
            settings,
            admission,
            quorum_height,
            confirmations,
            bodies,
            streams,
            awaited: v1::AwaitedTransactions::default(),
            certify_limit: v2::certify::CertifyLimit::default(),
            class_readers: readable::ClassReaders::new(),
            certifier: OnceLock::new(),
            erasures: OnceLock::new(),
            linker: OnceLock::new(),
        })
    }

    /// The event streams of all clients.
    pub fn streams(&self) -> Arc<Streams> {
        Arc::clone(&self.streams)
    }

    /// The routes of the API's port.
    pub fn router(self: &Arc<Self>) -> Router {
        let router = v1::routes(Router::new());
        let router = v2::routes(router);
        let access = self.settings.access.settings();
        let router = if access.explorer {
            self.pages.routes(router, access)
        } else {
            router.route("/", get(v1::root))
        };
        self.add_dispatch(router)
    }

    /// The routes of the second port: BigchainDB's stream, and `/`.
    pub fn events_router(self: &Arc<Self>) -> Router {
        self.add_dispatch(v1::event_routes(Router::new()))
    }

    /// Adds access control, logs and metrics to all routes, and answers requests that match none.
    fn add_dispatch(self: &Arc<Self>, router: Router<Arc<Self>>) -> Router {
        router
            .fallback(dispatch::not_found)
            .method_not_allowed_fallback(dispatch::method_not_allowed)
            .layer(middleware::from_fn_with_state(Arc::clone(self), dispatch::handle_request))
            .with_state(Arc::clone(self))
    }

    /// Reads a body of at most `bytes_max` bytes, within the limits of all bodies. Keep the result as long as a value
    /// parsed from it may be large, so that this memory counts too.
    pub async fn body(&self, request: Request, bytes_max: usize) -> Result<ReceivedBody, ApiError> {
        let (head, body) = request.into_parts();
        self.bodies.read(&head, body, bytes_max).await
    }

    /// Reads the accounts after a stored block, on a thread that may block. Waits shortly for their index.
    pub async fn read_accounts<T: Send + 'static>(
        self: &Arc<Self>,
        height: Height,
        read: impl FnOnce(&AccountsAt) -> Result<T, StoreError> + Send + 'static,
    ) -> Result<T, ApiError> {
        self.read_accounts_within(height, self.settings.height_timeout, read).await
    }

    async fn read_accounts_within<T: Send + 'static>(
        &self,
        height: Height,
        timeout: Duration,
        read: impl FnOnce(&AccountsAt) -> Result<T, StoreError> + Send + 'static,
    ) -> Result<T, ApiError> {
        self.require_history()?;
        let accounts = match self.accounts.at(height, timeout).await {
            Ok(accounts) => accounts,
            Err(NotIndexed::Behind(reached)) => {
                return Err(ApiError::IndexBehind { wanted: height, reached });
            }
            Err(NotIndexed::Pruned) => return Err(ApiError::NoAccounts),
            Err(NotIndexed::Blocked(reason)) => return Err(ApiError::StoreUnavailable(reason)),
        };
        self.read_blocking(move |_| Ok(read(&accounts)?)).await
    }

    /// Runs a read of the store on a thread that may block. The read reports the height of its result.
    pub async fn read<T: Send + 'static>(
        self: &Arc<Self>,
        read: impl FnOnce(&Query) -> Result<At<T>, StoreError> + Send + 'static,
    ) -> Result<At<T>, ApiError> {
        self.read_blocking(move |query| Ok(read(query)?)).await
    }

    /// Runs a read with any result on a thread that may block.
    pub async fn read_blocking<T: Send + 'static>(
        &self,
        read: impl FnOnce(&Query) -> Result<T, ApiError> + Send + 'static,
    ) -> Result<T, ApiError> {
        let query = Arc::clone(&self.query);
        let turn = readable::public_turn()?;
        match tokio::task::spawn_blocking(move || {
            let _turn = turn;
            let _scope = cairn_query::ReadScope::enter();
            read(&query)
        })
        .await
        {
            Ok(result) => result,
            // The read has panicked, or the runtime is stopping.
            Err(_) => Err(ApiError::Internal("a read was given up".to_owned())),
        }
    }
}

/// The OpenAPI document of API v2, as stored in `docs/openapi.json`.
pub fn openapi() -> String {
    v2::openapi::document_text()
}

/// Adds a route with and without a trailing slash, as BigchainDB does. A request with `certified=true` that cannot be
/// certified is stopped before the handler.
pub fn add_route(
    router: Router<Arc<Api>>,
    path: &str,
    routes: MethodRouter<Arc<Api>>,
) -> Router<Arc<Api>> {
    let routes = routes.route_layer(middleware::map_request(certified::stop_uncertifiable));
    router.route(&format!("{path}/"), routes.clone()).route(path, routes)
}

/// Adds the header `Cairn-Height`: the height at which the response is valid.
pub fn with_height(height: Height, response: impl IntoResponse) -> Response {
    let mut response = response.into_response();
    response.headers_mut().insert(HEIGHT, HeaderValue::from(height.0));
    response
}

/// A response whose body is JSON already.
fn json_text(status: StatusCode, text: impl Into<axum::body::Body>) -> Response {
    let headers = [(header::CONTENT_TYPE, HeaderValue::from_static("application/json"))];
    (status, headers, text.into()).into_response()
}
