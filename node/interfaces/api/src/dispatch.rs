//! The steps that every request passes, before and after its handler.
//!
//! [`handle_request`] starts the request's log, checks access, and checks that this node's ledger is current.
//! It then runs the handler within a time limit, and adds the common headers to the response.

use std::{
    collections::HashMap,
    sync::{Arc, LazyLock},
};

use axum::{
    extract::{MatchedPath, Request, State},
    http::{HeaderValue, Method, header, request::Parts},
    middleware::Next,
    response::Response,
};
use cairn_ledger::ids::Height;
use parking_lot::RwLock;
use tokio::time::timeout;

use crate::{
    Api, ApiState, HEIGHT, RECOVERY,
    access::{
        ReadGrant, is_write,
        log::{self, RequestLog},
        origins::answer_preflight,
    },
    current::{self, AcceptsOldData},
    error::ApiError,
    event_source, pruned, v1,
};

/// The labels of the routes that skip [`check_ledger_is_current`], and so answer also while this node is behind. Most
/// do not depend on the height of the ledger. The validators and the status are those that this node knows.
const ROUTES_WITHOUT_HEIGHT: &[&str] = &[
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

/// The routes that a validator also serves without a quorum. Those of other nodes and of sinks serve proofs, whose
/// readers compare several sources. The others show the condition of this node.
const ROUTES_WITHOUT_QUORUM: &[&str] =
    &["explorer/federation", "v2/erasures/unproven", "v2/feed", "v2/notices", "v2/trust"];

/// The middleware around all routes.
pub(crate) async fn handle_request(State(api): ApiState, request: Request, next: Next) -> Response {
    let settings = api.settings.access.settings();
    let mut request_log = RequestLog::begin(&request, route_label(&request), settings.log);
    let origin = request.headers().get(header::ORIGIN).cloned();
    let is_event_source = event_source::is_event_source(&request);
    let is_in_session = api.pages.credential(&request).is_some();
    let interface = Interface::from_path(&api, request.uri().path());
    let page_uri = match interface {
        Interface::Page => Some(request.uri().clone()),
        Interface::V1 | Interface::V2 => None,
    };

    // Failures read the request's id and the holders of pruned history from these two scopes.
    let context = request_log.context();
    let responding = log::scope(context, respond(&api, interface, &mut request_log, request, next));
    let mut response = pruned::CURRENT_API.scope(Arc::clone(&api), responding).await;

    if is_event_source {
        response = event_source::turn_failure_into_retry(response).await;
    }
    if let Some(page_uri) = page_uri {
        response = api.pages.finish(page_uri.path(), response).await;
    }
    let headers = response.headers_mut();
    if is_in_session {
        // Otherwise a browser would show the response again after its user has signed out.
        headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
    }
    settings.origins.add_headers(origin.as_ref(), headers);
    // A public node often stands behind a cache, which must not give one client's answer to another.
    if !settings.public_classes.is_empty() {
        headers.entry(header::CACHE_CONTROL).or_insert(HeaderValue::from_static("no-store"));
    }
    headers.entry(HEIGHT).or_insert_with(|| HeaderValue::from(api.query.height().0));
    if let Some(recovery) = last_recovery(&api) {
        headers.insert(RECOVERY, recovery);
    }
    if interface == Interface::V1 {
        v1::set_reason_phrase(&mut response);
    }
    request_log.end(response, &api.metrics)
}

/// Answers a request whose path matches no route.
pub(crate) async fn not_found(State(api): ApiState, request: Request) -> Response {
    Interface::from_path(&api, request.uri().path()).failure_response(&api, &ApiError::NotFound)
}

/// Answers a request whose route does not have its method.
pub(crate) async fn method_not_allowed(State(api): ApiState, request: Request) -> Response {
    let path = request.uri().path();
    // Such a client probably tries to create or change something, so the failure says where transactions go.
    let is_write = request.method() == Method::POST && path.starts_with("/api/v2/");
    let failure = if is_write { ApiError::NotWritable } else { ApiError::MethodNotAllowed };
    Interface::from_path(&api, path).failure_response(&api, &failure)
}

async fn respond(
    api: &Arc<Api>,
    interface: Interface,
    request_log: &mut RequestLog,
    request: Request,
    next: Next,
) -> Response {
    if let Err(failure) = api.settings.access.check_host_and_origin(&request) {
        return interface.failure_response(api, &failure);
    }
    // A preflight skips access control, because browsers send no credential with it.
    if request.method() == Method::OPTIONS {
        return answer_preflight(&request);
    }
    match check_and_run_handler(api, request_log, request, next).await {
        Ok(response) => response,
        Err(failure) => interface.failure_response(api, &failure),
    }
}

async fn check_and_run_handler(
    api: &Arc<Api>,
    request_log: &mut RequestLog,
    mut request: Request,
    next: Next,
) -> Result<Response, ApiError> {
    let access = &api.settings.access;
    let _permit = access.admit(&mut request, request_log, Some(api.pages)).await?;

    current::take_stale_parameter(&mut request)?;
    let route = request_log.context().route();
    let reads_ledger = !ROUTES_WITHOUT_HEIGHT.contains(&route)
        && !api.pages.is_public(request.uri().path().trim_end_matches('/'));
    let (mut head, body) = request.into_parts();
    let least_height =
        if reads_ledger { check_ledger_is_current(api, route, &head).await? } else { Height(0) };
    let grant = head.extensions.remove().unwrap_or(ReadGrant::Nothing);
    let request = Request::from_parts(head, body);

    let request_timeout = access.settings().request_timeout;
    let handling =
        current::LEAST_HEIGHT.scope(least_height, api.handle_within(grant, request, next));
    match timeout(request_timeout, handling).await {
        Ok(result) => result,
        Err(_) => Err(ApiError::RequestTimeout(request_timeout.as_secs())),
    }
}

/// Fails unless this node's blocks are recent enough. Returns the lowest height at which the request may be answered.
async fn check_ledger_is_current(
    api: &Arc<Api>,
    route: &str,
    head: &Parts,
) -> Result<Height, ApiError> {
    if let Some(reason) = api.quorum_height.lacks_blocks_because(api.query.height()) {
        return Err(ApiError::NotCurrent(reason));
    }
    let accepts_old_data = head.extensions.get::<AcceptsOldData>().is_some();
    // An observer that is behind still serves its feed, whose readers verify the blocks and compare several sources.
    if route != "v2/feed"
        && let Some(reason) = api.quorum_height.stale_because(accepts_old_data).await
    {
        return Err(ApiError::ObserverBehind(reason));
    }
    // A block decides a write, and admission asks a quorum before it calls anything unknown.
    if accepts_old_data
        || is_write(&head.method, head.uri.path())
        || ROUTES_WITHOUT_QUORUM.contains(&route)
    {
        Ok(Height(0))
    } else if api.quorum_height.is_observer() {
        Ok(api.query.height())
    } else {
        current::confirm_read(api, route, head).await
    }
}

/// Clients forget what they have read when this value changes. The number of recoveries would not do, because a
/// restore can undo a recovery. A node that is cut off names none: its last one may be outdated, and clients would
/// take its height for that of the chain.
fn last_recovery(api: &Api) -> Option<HeaderValue> {
    let history = api.query.history();
    if history.recoveries().is_empty() {
        return None;
    }
    let takes_part = {
        let status = api.status.borrow();
        status.ready && status.quorum
    };
    if !takes_part && !api.confirmations.is_confirmed() {
        return None;
    }
    let block = history.tip().recoveries().last()?.to_string();
    HeaderValue::try_from(block).ok()
}

/// The interface that a path belongs to. Each has its own format of failures.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Interface {
    V1,
    V2,
    /// The web pages of the explorer.
    Page,
}

impl Interface {
    fn from_path(api: &Api, path: &str) -> Self {
        if path.starts_with("/api/v2") {
            Self::V2
        } else if api.pages.is_page(path) {
            Self::Page
        } else {
            Self::V1
        }
    }

    fn failure_response(self, api: &Api, failure: &ApiError) -> Response {
        match self {
            Self::Page if api.settings.access.settings().explorer => {
                api.pages.failure(api, failure)
            }
            Self::V1 | Self::Page => failure.to_v1_response(),
            Self::V2 => failure.to_v2_response(),
        }
    }
}

/// The label of a route in metrics, logs and traces: its pattern without `/api/` and braces.
/// Requests without a matching route have the label `other`, so that clients cannot create labels.
fn route_label(request: &Request) -> &'static str {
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
        // The leak is bounded, because `LABELS` keeps one label for each route.
        other => other.replace(['{', '}'], "").leak(),
    };
    LABELS.write().insert(pattern.to_owned(), label);
    label
}
