//! Routes for the moves of shares between ledgers.

use std::sync::Arc;

use axum::{Json, extract::State, http::Uri, response::Response};
use cairn_api_types::{
    Page,
    links::{MoveReport, MoveStage},
    schema,
};
use cairn_base::{clock::Stopwatch, text::bare};
use cairn_ledger::ids::Hash;
use cairn_query::At;

use super::{
    cursor::{Cursor, CursorScope},
    links::{WAIT_MS_MAX, named},
    openapi::{CommonFailures, NotFound},
    parameters::{QueryParameters, parse_number},
    respond,
};
use crate::{
    Api, ApiState, PathSegment,
    error::ApiError,
    reads::units::{InUnit, in_units},
    server::ServerShutdown,
    with_height,
};

/// Open moves
///
/// The moves that are locked here, by their ids. Unlike in other lists, each page shows the last block: a move that
/// is open from the first page to the last is listed once.
#[utoipa::path(
    get,
    path = "/api/v2/moves",
    operation_id = "list_moves",
    tag = "links",
    params(
        ("link" = Option<String>, Query, description = "Only those over the link with this name or chain"),
        ("limit" = Option<u64>, Query, description = "Maximum number of moves in a page", minimum = 1, maximum = 1000),
        ("cursor" = Option<schema::Cursor>, Query, description = "`next_cursor` of the previous page, with the same query"),
    ),
    responses((status = 200, description = "A page", body = Page<MoveReport>), NotFound, CommonFailures),
)]
pub(super) async fn list(State(api): ApiState, uri: Uri) -> Response {
    respond(open_moves(&api, &uri).await)
}

async fn open_moves(api: &Arc<Api>, uri: &Uri) -> Result<Response, ApiError> {
    let parameters =
        QueryParameters::parse_and_wait(api, uri, &["link", "limit", "cursor"]).await?;
    let scope = CursorScope::to(api.query.genesis().chain(), "moves", &parameters);
    let limit = parameters.limit()?;
    let after = Cursor::of(&parameters, &scope, None)?.map(|it| it.mark.try_into().map(Hash));
    let after = after.transpose().map_err(|_| ApiError::Cursor)?;
    let to = match parameters.text("link") {
        Some(name) => Some(named(api, name, None).await?.link.chain),
        None => None,
    };
    let as_of = api.query.height();
    let mut items = api.linker()?.open_moves(to, after, limit + 1).await?;
    let last = (items.len() > limit).then(|| items[limit - 1].id);
    items.truncate(limit);
    let next_cursor = last.map(|id| Cursor { as_of, mark: id.0.to_vec() }.text(&scope));
    let items = with_decimals(api, items).await?;
    Ok(with_height(as_of, Json(Page { as_of, items, next_cursor, explain: None })))
}

/// A move
///
/// How far it is on this ledger. The destination knows a move only from its arrival on.
#[utoipa::path(
    get,
    path = "/api/v2/moves/{id}",
    operation_id = "get_move",
    tag = "links",
    params(
        ("id" = schema::Hash, Path, description = "The id of the move, or of its lock, arrival or refund on this ledger"),
        ("wait_ms" = Option<u64>, Query, description = "How long to wait while it is unknown or locked; 0 by default", maximum = 30000),
    ),
    responses((status = 200, description = "The move", body = MoveReport), NotFound, CommonFailures),
)]
pub(super) async fn one(
    State(api): ApiState,
    PathSegment(id): PathSegment,
    shutdown: ServerShutdown,
    uri: Uri,
) -> Response {
    tokio::select! {
        answer = report(&api, &id, &uri) => respond(answer),
        () = shutdown.started() => ApiError::Stopping.to_v2_response(),
    }
}

async fn report(api: &Arc<Api>, id: &str, uri: &Uri) -> Result<Response, ApiError> {
    let parameters = QueryParameters::parse_and_wait(api, uri, &["wait_ms"]).await?;
    let wanted = format!("a whole number from 0 to {WAIT_MS_MAX}");
    let wait_ms = parameters
        .read("wait_ms", &wanted, |it| parse_number(it).filter(|it| *it <= WAIT_MS_MAX))?;
    let wait = api.poll_time(wait_ms.unwrap_or(0));
    let since = Stopwatch::start();
    let mut id: Hash = bare(id).to_ascii_lowercase().parse().map_err(|_| ApiError::NotFound)?;
    loop {
        let next = api.query.height().next();
        let found = api.read_links(move |it| it.report(id)).await?.found;
        id = found.as_ref().map_or(id, |it| it.id);
        let has_ended = found.as_ref().is_some_and(|it| it.state != MoveStage::Locked);
        let left = wait.saturating_sub(since.elapsed());
        if has_ended || left.is_zero() {
            let found = with_decimals(api, Vec::from_iter(found)).await?.pop();
            return found.map(|it| with_height(it.item.as_of, Json(it))).ok_or(ApiError::NotFound);
        }
        api.query.reaches(next, left).await;
    }
}

/// The moves with the decimal places that their assets have on this ledger.
async fn with_decimals(
    api: &Arc<Api>,
    moves: Vec<MoveReport>,
) -> Result<Vec<InUnit<MoveReport>>, ApiError> {
    let read = api.read(move |query| {
        let chain = query.genesis().chain();
        let found = in_units(query, moves, |it| Some(it.record.as_ref()?.asset_on(chain)))?;
        Ok(At { height: query.height(), found })
    });
    Ok(read.await?.found)
}
