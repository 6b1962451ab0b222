//! The route from which sinks read certified blocks.

use std::sync::Arc;

use axum::{
    extract::State,
    http::{Uri, header},
    response::Response,
};
use cairn_api_types::feed::{FeedPage, PAGE_BLOCKS_MAX};
use cairn_ledger::ids::Height;
use cairn_query::{At, Query, StoreError};

use super::{
    openapi::CommonFailures,
    parameters::{HEIGHT_MAX, QueryParameters},
    respond,
};
use crate::{Api, ApiState, error::ApiError, server::ServerShutdown, with_height};

/// The longest wait for a block that a client may request.
const WAIT_MS_MAX: u64 = 30_000;

/// The parameter `blocks`: which blocks a page has.
#[derive(Clone, Copy)]
enum BlockSelection {
    All,
    /// Only the blocks that changed the federation.
    FederationChanges,
    None,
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
    respond(get_feed(&api, &shutdown, &uri).await)
}

async fn get_feed(
    api: &Arc<Api>,
    shutdown: &ServerShutdown,
    uri: &Uri,
) -> Result<Response, ApiError> {
    let known = ["from", "to", "wait_ms", "blocks"];
    let parameters = QueryParameters::parse_and_wait(api, uri, &known).await?;
    let from = Height(parameters.number_in("from", 1..=HEIGHT_MAX)?.unwrap_or(1));
    let wait_ms = parameters.number_in("wait_ms", 0..=WAIT_MS_MAX)?.unwrap_or(0);
    let to = parameters.height("to")?;
    let keywords = [
        ("all", BlockSelection::All),
        ("changes", BlockSelection::FederationChanges),
        ("none", BlockSelection::None),
    ];
    let selection = parameters.keyword("blocks", &keywords)?.unwrap_or(BlockSelection::All);
    // However the wait ends, the client gets a page. It has no blocks if `from` is not stored yet.
    tokio::select! {
        _ = api.query.reaches(from, api.long_poll_timeout(wait_ms)) => {}
        () = shutdown.started() => {}
    }
    let At { height, found: page } =
        api.read(move |query| read_page(query, from, to, selection)).await?;
    Ok(with_height(height, ([(header::CONTENT_TYPE, "application/octet-stream")], page)))
}

/// Encodes a page as if the chain ended at `to`. The returned height becomes the header `Cairn-Height`. It is that of
/// the tip, also if `to` is lower: a client reads the end of the page's chain from the block header in the page.
fn read_page(
    query: &Query,
    from: Height,
    to: Option<Height>,
    selection: BlockSelection,
) -> Result<At<Vec<u8>>, StoreError> {
    let tip = query.height();
    let last = to.map_or(tip, |to| to.min(tip));
    let heights = match selection {
        BlockSelection::None => Vec::new(),
        BlockSelection::FederationChanges => query.federation_changes(from, last)?,
        BlockSelection::All => (from.0..=last.0).take(PAGE_BLOCKS_MAX).map(Height).collect(),
    };
    let last_block = if last > Height(0) { Some(query.block_to_copy(last)?) } else { None };
    let blocks = heights.into_iter().map(|height| query.block_to_copy(height));
    // Only blocks of protocol 1 need the number of validators in the genesis, as the width of their bitmap of signers.
    let page = FeedPage::encode(last_block.as_deref(), blocks, query.genesis().validators().len())?;
    Ok(At { height: tip, found: page })
}
