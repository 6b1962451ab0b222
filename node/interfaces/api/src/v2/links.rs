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
    federation::followed,
    openapi::{CommonFailures, NotFound},
    parameters::QueryParameters,
    respond,
};
use crate::{
    Api, ApiState, PathSegment, body::require_json, error::ApiError, server::ServerShutdown,
    submit::check_accepts_transactions, with_height,
};

const JSON_BYTES_MAX: usize = 4 << 20;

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
    /// Serves the routes for links and moves.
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

    /// A long poll must end before its request does.
    pub(super) fn poll_time(&self, wait_ms: u64) -> Duration {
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
    let answer = async {
        QueryParameters::parse_and_wait(&api, &uri, &[]).await?;
        let as_of = followed(&api).await?;
        Ok(with_height(as_of, Json(api.read_links(move |it| it.links(as_of)).await?.found)))
    };
    respond(answer.await)
}

/// A link
///
/// With `asset_id` it has the tallies of that asset, which a lock over a link with a cap must continue.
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
    let answer = async {
        let asset = QueryParameters::parse_and_wait(&api, &uri, &["asset_id"])
            .await?
            .transaction("asset_id")?;
        crate::reads::asset_ids::check_filters(&api, "asset_id", Vec::from_iter(asset)).await?;
        Ok(with_height(api.query.height(), Json(named(&api, &name, asset).await?)))
    };
    respond(answer.await)
}

pub(super) async fn named(
    api: &Arc<Api>,
    name: &str,
    asset: Option<TransactionId>,
) -> Result<LedgerLink, ApiError> {
    let name = bare(name).to_ascii_lowercase();
    api.read_links(move |it| it.link(&name, asset)).await?.found.ok_or(ApiError::NotFound)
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
    let answer = async {
        let link =
            Link::parse(&json_body(&api, request).await?).map_err(|it| must_be("a link", &it))?;
        followed(&api).await?;
        let votes = api.read_links(move |it| it.votes(&link)).await?.found;
        Ok(with_height(votes.as_of, Json(votes)))
    };
    respond(answer.await)
}

/// Proofs for another ledger
///
/// Changes of the validators and notices with their certificates, in the form that the other ledger takes as a
/// delivery. It needs the right to read. A fact that no block proves any more is announced again, so a later request
/// gets it. docs/reference/links.md has the layout.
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
        answer = page(&api, request) => respond(answer),
        () = shutdown.started() => ApiError::Stopping.to_v2_response(),
    }
}

async fn page(api: &Arc<Api>, request: Request) -> Result<Response, ApiError> {
    let invalid = |why: &dyn ToString| must_be("a request for notices", &why.to_string());
    let asked: NoticeRequest =
        serde_json::from_slice(&json_body(api, request).await?).map_err(|it| invalid(&it))?;
    if asked.about.len().max(asked.moves.len()) > NoticeRequest::MOVES_MAX {
        return Err(invalid(&format!(
            "`about` and `moves` have at most {} items",
            NoticeRequest::MOVES_MAX
        )));
    }
    if !has_valid_numbers(&asked) {
        return Err(invalid(&"heights and times are below 2^63, and versions below 2^31"));
    }
    followed(api).await?;
    let wait = api.poll_time(asked.wait_ms.min(WAIT_MS_MAX));
    let page = api.linker()?.notices(asked, wait).await?.encode();
    Ok(with_height(
        api.query.height(),
        ([(header::CONTENT_TYPE, "application/octet-stream")], page),
    ))
}

/// The integers of OpenAPI have a sign.
fn has_valid_numbers(asked: &NoticeRequest) -> bool {
    let from = asked.from.unwrap_or_default();
    let age_ms = asked.open_for_ms.unwrap_or_default();
    let long = [asked.height.0, asked.open_from.0, from.0, age_ms, asked.wait_ms];
    let mut short = asked.classes.iter().flat_map(|it| it.versions.values().chain([&it.policy]));
    long.iter().all(|it| i64::try_from(*it).is_ok()) && short.all(|it| i32::try_from(*it).is_ok())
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
    respond(carried(&api, &name, request).await)
}

async fn carried(api: &Arc<Api>, name: &str, request: Request) -> Result<Response, ApiError> {
    QueryParameters::parse_and_wait(api, request.uri(), &[]).await?;
    // The body counts against the limit of all bodies until the answer.
    let (head, body) = request.into_parts();
    let mut received = api.bodies.read(&head, body, NoticePage::BYTES_MAX).await?;
    let chain = named(api, name, None).await?.link.chain;
    check_accepts_transactions(api)?;
    if let Some(why) = api.status.borrow().no_quorum_because.clone() {
        return Err(ApiError::NotCurrent(why));
    }
    match api.linker()?.carry(chain, std::mem::take(&mut received.bytes)).await {
        Ok(carried) => Ok(with_height(api.query.height(), Json(carried))),
        Err(CarryError::Page(why)) => Err(must_be("a page of notices of the linked ledger", &why)),
        Err(error @ CarryError::Invalid(_)) => Err(ApiError::NotCurrent(error.to_string())),
        Err(CarryError::Busy(busy)) => Err(ApiError::Busy(busy)),
        Err(CarryError::Store(error)) => Err(error.into()),
    }
}

async fn json_body(api: &Arc<Api>, request: Request) -> Result<Vec<u8>, ApiError> {
    QueryParameters::parse_and_wait(api, request.uri(), &[]).await?;
    require_json(request.headers())?;
    api.body(request, JSON_BYTES_MAX).await
}

fn must_be(what: &str, why: &impl ToString) -> ApiError {
    ApiError::Value { name: "body", wanted: format!("must be {what}: {:.300}", why.to_string()) }
}
