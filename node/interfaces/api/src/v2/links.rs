//! Routes for the links to other ledgers, and for the proofs that pass over them.

use std::{sync::Arc, time::Duration};

use axum::{
    Json,
    extract::{Request, State},
    http::{Uri, header},
    response::Response,
};
use cairn_api_types::{
    Problem,
    links::{Carried, LedgerLink, LedgerLinks, LinkVotes, NoticePage, NoticeRequest},
    schema,
};
use cairn_base::text::bare;
use cairn_ledger::{ids::TransactionId, link::Link};
use cairn_links::{CarryError, Linker};
use cairn_query::{At, StoreError};
use utoipa::IntoResponses;

use super::{
    openapi::{CommonFailures, NotFound},
    parameters::QueryParameters,
    respond,
};
use crate::{
    Api, ApiState, PathSegment, ReceivedBody, body::require_json, error::ApiError,
    heights::wait_for_federation, reads::asset_ids::check_filters, server::ServerShutdown,
    submit::check_accepts_transactions, with_height,
};

/// Maximum size of a JSON body in bytes.
const JSON_BYTES_MAX: usize = 4 << 20;

/// The longest wait that a long poll may request.
pub(super) const WAIT_MS_MAX: u64 = 30_000;

/// Failures because of a body.
#[derive(IntoResponses)]
#[expect(dead_code, reason = "only its schema is used")]
enum BodyFailures {
    /// The body is too large (`BODY_TOO_LARGE`).
    #[response(status = 413, content_type = "application/problem+json")]
    TooLarge(Problem),
    /// The body has another media type (`MEDIA_TYPE`).
    #[response(status = 415, content_type = "application/problem+json")]
    MediaType(Problem),
}

impl Api {
    /// Enables the routes for links and moves. Until then they answer 404. Only the first call has an effect.
    pub fn link_with(&self, linker: Arc<Linker>) {
        let _ = self.linker.set(linker);
    }

    pub(super) fn linker(&self) -> Result<Arc<Linker>, ApiError> {
        self.linker.get().cloned().ok_or(ApiError::NotFound)
    }

    /// Reads links or moves on a thread that may block.
    pub async fn read_links<T: Send + 'static>(
        self: &Arc<Self>,
        read: impl FnOnce(&Linker) -> Result<T, StoreError> + Send + 'static,
    ) -> Result<At<T>, ApiError> {
        let linker = self.linker()?;
        self.read(move |query| Ok(At { found: read(&linker)?, height: query.height() })).await
    }

    /// Shortens the wait of a long poll, so that it ends before its request times out.
    pub(super) fn long_poll_timeout(&self, wait_ms: u64) -> Duration {
        Duration::from_millis(wait_ms).min(self.settings.access.settings().request_timeout / 2)
    }
}

/// Links to other ledgers
///
/// Each link in force, and how it works as this node sees it.
#[utoipa::path(
    get,
    path = "/api/v2/links",
    operation_id = "list_links",
    tag = "links",
    responses((status = 200, description = "The links", body = LedgerLinks), CommonFailures),
)]
pub(super) async fn list(State(api): ApiState, uri: Uri) -> Response {
    respond(list_links(&api, &uri).await)
}

async fn list_links(api: &Arc<Api>, uri: &Uri) -> Result<Response, ApiError> {
    QueryParameters::parse_and_wait(api, uri, &[]).await?;
    // The list also names the validators of this ledger. The response for one link does not, and needs no such wait.
    let as_of = wait_for_federation(api).await?;
    let links = api.read_links(move |linker| linker.links(as_of)).await?.found;
    Ok(with_height(as_of, Json(links)))
}

/// A link
///
/// With `asset_id`, the response has that asset's tallies: the totals of its shares that have passed over the link.
/// If the link has a cap, a client needs them to build a lock, which must state the next tally.
#[utoipa::path(
    get,
    path = "/api/v2/links/{name}",
    operation_id = "get_link",
    tag = "links",
    params(
        ("name" = String, Path, description = "The name of the link, or the id of the other chain"),
        ("asset_id" = Option<schema::Id>, Query, description = "An asset or a voucher, by its id on this ledger"),
    ),
    responses((status = 200, description = "The link", body = LedgerLink), NotFound, CommonFailures),
)]
pub(super) async fn one(
    State(api): ApiState,
    PathSegment(name): PathSegment,
    uri: Uri,
) -> Response {
    respond(get_link(&api, &name, &uri).await)
}

async fn get_link(api: &Arc<Api>, name: &str, uri: &Uri) -> Result<Response, ApiError> {
    let parameters = QueryParameters::parse_and_wait(api, uri, &["asset_id"]).await?;
    let asset = parameters.transaction_id("asset_id")?;
    check_filters(api, "asset_id", Vec::from_iter(asset)).await?;
    let height = api.query.height();
    let link = find_link(api, name, asset).await?;
    Ok(with_height(height, Json(link)))
}

/// Finds a link by its name or by the id of the other chain. With an `asset`, the link has that asset's tallies.
pub(super) async fn find_link(
    api: &Arc<Api>,
    name: &str,
    asset: Option<TransactionId>,
) -> Result<LedgerLink, ApiError> {
    let name = bare(name).to_ascii_lowercase();
    let link = api.read_links(move |linker| linker.link(&name, asset)).await?.found;
    link.ok_or(ApiError::NotFound)
}

/// The votes for a link
///
/// Which of the current members have voted for exactly this version. It changes nothing, and needs the right to read.
#[utoipa::path(
    post,
    path = "/api/v2/link-votes",
    operation_id = "get_link_votes",
    tag = "links",
    request_body(content = Object, content_type = "application/json", description = "The `asset.data` of a vote"),
    responses((status = 200, description = "The votes", body = LinkVotes), BodyFailures, CommonFailures),
)]
pub(super) async fn votes(State(api): ApiState, request: Request) -> Response {
    respond(get_link_votes(&api, request).await)
}

async fn get_link_votes(api: &Arc<Api>, request: Request) -> Result<Response, ApiError> {
    let body = read_json_body(api, request).await?;
    let link = Link::parse(&body.bytes).map_err(|error| invalid_body("a link", &error))?;
    wait_for_federation(api).await?;
    let votes = api.read_links(move |linker| linker.votes(&link)).await?.found;
    Ok(with_height(votes.as_of, Json(votes)))
}

/// Proofs for another ledger
///
/// Changes of the validators and notices with their certificates, in the form that the other ledger takes as a
/// delivery. It needs the right to read. A block proves nothing once it is pruned, its validators have changed, or it
/// precedes the link's checkpoint. The node then announces the requested fact again in a new block, so a later request
/// gets the proof. docs/reference/links.md has the layout.
#[utoipa::path(
    post,
    path = "/api/v2/notices",
    operation_id = "get_notices",
    tag = "links",
    request_body = NoticeRequest,
    responses((status = 200, description = "A page", content_type = "application/octet-stream"), BodyFailures, CommonFailures),
)]
pub(super) async fn notices(
    State(api): ApiState,
    shutdown: ServerShutdown,
    request: Request,
) -> Response {
    tokio::select! {
        result = get_notices(&api, request) => respond(result),
        () = shutdown.started() => ApiError::Stopping.to_v2_response(),
    }
}

async fn get_notices(api: &Arc<Api>, request: Request) -> Result<Response, ApiError> {
    // The body is dropped at once, so that it does not count against the limit of all bodies during the long poll. The
    // parsed request does not count either. Its lists of moves are limited to `MOVES_MAX` items, but only the size of
    // the body limits `classes`.
    let notice_request = parse_notice_request(&read_json_body(api, request).await?.bytes)
        .map_err(|reason| invalid_body("a request for notices", &reason))?;
    wait_for_federation(api).await?;
    let wait = api.long_poll_timeout(notice_request.wait_ms.min(WAIT_MS_MAX));
    let page = api.linker()?.notices(notice_request, wait).await?.encode();
    Ok(with_height(
        api.query.height(),
        ([(header::CONTENT_TYPE, "application/octet-stream")], page),
    ))
}

fn parse_notice_request(body: &[u8]) -> Result<NoticeRequest, String> {
    let request: NoticeRequest = serde_json::from_slice(body).map_err(|error| error.to_string())?;
    if request.about.len().max(request.moves.len()) > NoticeRequest::MOVES_MAX {
        return Err(format!("`about` and `moves` have at most {} items", NoticeRequest::MOVES_MAX));
    }
    if !fits_signed_integers(&request) {
        return Err("heights and times are below 2^63, and versions below 2^31".to_owned());
    }
    Ok(request)
}

/// Whether all numbers fit into the types that the OpenAPI document gives them. OpenAPI has only signed integers.
fn fits_signed_integers(request: &NoticeRequest) -> bool {
    let heights_and_times = [
        request.height.0,
        request.open_from.0,
        request.from.unwrap_or_default().0,
        request.open_for_ms.unwrap_or_default(),
        request.wait_ms,
    ];
    let mut versions = request
        .classes
        .iter()
        .flat_map(|classes| classes.versions.values().chain([&classes.policy]));
    heights_and_times.iter().all(|number| i64::try_from(*number).is_ok())
        && versions.all(|version| i32::try_from(*version).is_ok())
}

/// Deliver proofs of another ledger
///
/// Verifies a page of notices, and answers when all that follows from it is decided: changes of the link, arrivals,
/// expiries, settlements and refunds. A page can be sent any number of times.
#[utoipa::path(
    post,
    path = "/api/v2/links/{name}/deliveries",
    operation_id = "deliver_notices",
    tag = "links",
    params(("name" = String, Path, description = "The name of the link, or the id of the other chain")),
    request_body(content_type = "application/octet-stream", description = "The other ledger's answer to `POST /api/v2/notices`"),
    responses((status = 200, description = "The effect", body = Carried), NotFound, BodyFailures, CommonFailures),
)]
pub(super) async fn deliver(
    State(api): ApiState,
    PathSegment(name): PathSegment,
    request: Request,
) -> Response {
    respond(deliver_notices(&api, &name, request).await)
}

async fn deliver_notices(
    api: &Arc<Api>,
    name: &str,
    request: Request,
) -> Result<Response, ApiError> {
    QueryParameters::parse_and_wait(api, request.uri(), &[]).await?;
    // `body` lives until the answer, so its size counts against the limit of all bodies even after its bytes are taken.
    let (head, body) = request.into_parts();
    let mut body = api.bodies.read(&head, body, NoticePage::BYTES_MAX).await?;
    let chain = find_link(api, name, None).await?.link.chain;
    check_accepts_transactions(api)?;
    // `carry` waits for the decisions of blocks, and without a quorum there will be none.
    if let Some(reason) = api.status.borrow().no_quorum_because.clone() {
        return Err(ApiError::NotCurrent(reason));
    }
    match api.linker()?.carry(chain, std::mem::take(&mut body.bytes)).await {
        Ok(carried) => Ok(with_height(api.query.height(), Json(carried))),
        Err(CarryError::Page(reason)) => {
            Err(invalid_body("a page of notices of the linked ledger", &reason))
        }
        // A transaction that this node has built has failed, so the client may try again or ask another node.
        Err(error @ CarryError::Invalid(_)) => Err(ApiError::NotCurrent(error.to_string())),
        Err(CarryError::Busy(busy)) => Err(ApiError::Busy(busy)),
        Err(CarryError::Store(error)) => Err(error.into()),
    }
}

/// Reads the JSON body of a request whose route has no parameters.
async fn read_json_body(api: &Arc<Api>, request: Request) -> Result<ReceivedBody, ApiError> {
    QueryParameters::parse_and_wait(api, request.uri(), &[]).await?;
    require_json(request.headers())?;
    api.body(request, JSON_BYTES_MAX).await
}

fn invalid_body(expected: &str, reason: &impl ToString) -> ApiError {
    let wanted = format!("must be {expected}: {:.300}", reason.to_string());
    ApiError::Value { name: "body", wanted }
}
