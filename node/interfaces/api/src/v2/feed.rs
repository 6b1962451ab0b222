//! The route from which sinks read certified blocks.

use std::{sync::Arc, time::Duration};

use axum::{
    extract::State,
    http::{Uri, header},
    response::Response,
};
use cairn_api_types::feed::{FeedPage, PAGE_BLOCKS_MAX};
use cairn_ledger::ids::Height;
use cairn_query::At;

use super::{
    super::{Api, ApiState, error::ApiError, server::ServerShutdown, with_height},
    openapi::CommonFailures,
    parameters::{QueryParameters, parse_number},
    respond,
};

const WAIT_MS_MAX: u64 = 30_000;

/// The blocks of a page.
#[derive(Clone, Copy)]
enum Wanted {
    All,
    Changes,
    Nothing,
}

/// Certified blocks in bulk
///
/// About 2 MiB of blocks in their binary form, after the header and certificate of the last block that
/// this node has. docs/reference/sinks.md has the layout.
#[utoipa::path(
    get,
    path = "/api/v2/feed",
    operation_id = "get_feed",
    tag = "blocks",
    params(
        ("from" = Option<u64>, Query, description = "The first height; 1 by default", minimum = 1),
        ("to" = Option<u64>, Query, description = "Answers as if the chain ended at this height"),
        ("wait_ms" = Option<u64>, Query, description = "How long to wait for the block `from`; 0 by default", maximum = 30000),
        ("blocks" = Option<String>, Query, description = "`all` (default); `changes`: those that changed the federation; `none`", pattern = "^(all|changes|none)$"),
    ),
    responses((status = 200, description = "A page", content_type = "application/octet-stream"), CommonFailures),
)]
pub(super) async fn get(State(api): ApiState, shutdown: ServerShutdown, uri: Uri) -> Response {
    respond(page(&api, &shutdown, &uri).await)
}

async fn page(api: &Arc<Api>, shutdown: &ServerShutdown, uri: &Uri) -> Result<Response, ApiError> {
    let known = ["from", "to", "wait_ms", "blocks"];
    let parameters = QueryParameters::parse_and_wait(api, uri, &known).await?;
    let within = |name, least: u64, most: u64| {
        let wanted = format!("a whole number from {least} to {most}");
        parameters
            .read(name, &wanted, |text| parse_number(text).filter(|it| (least..=most).contains(it)))
    };
    let from = Height(within("from", 1, i64::MAX.cast_unsigned())?.unwrap_or(1));
    let wait = Duration::from_millis(within("wait_ms", 0, WAIT_MS_MAX)?.unwrap_or(0));
    let words = [("all", Wanted::All), ("changes", Wanted::Changes), ("none", Wanted::Nothing)];
    let to = parameters.height("to")?;
    let wanted = parameters.word("blocks", &words)?;
    tokio::select! {
        _ = api.query.reaches(from, wait.min(api.settings.access.settings().request_timeout / 2)) => {}
        () = shutdown.started() => {}
    }
    let answer = api.read(move |query| {
        let height = query.height();
        let last = to.map_or(height, |to| to.min(height));
        let heights = match wanted.unwrap_or(Wanted::All) {
            Wanted::Nothing => Vec::new(),
            Wanted::Changes => query.federation_changes(from, last)?,
            Wanted::All => (from.0..=last.0).take(PAGE_BLOCKS_MAX).map(Height).collect(),
        };
        let head = (last > Height(0)).then(|| query.block_to_copy(last)).transpose()?;
        let blocks = heights.into_iter().map(|height| query.block_to_copy(height));
        let found = FeedPage::encode(head.as_deref(), blocks, query.genesis().validators().len())?;
        Ok(At { height, found })
    });
    let At { height, found } = answer.await?;
    Ok(with_height(height, ([(header::CONTENT_TYPE, "application/octet-stream")], found)))
}
