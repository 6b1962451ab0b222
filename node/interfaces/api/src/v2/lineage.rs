//! Routes for what was made from an asset, and for what it was made from.

use std::sync::Arc;

use axum::{
    extract::State,
    http::{StatusCode, Uri},
    response::Response,
};
use cairn_api_types::{Page, registers::Relative, schema};
use utoipa::IntoParams;

use super::{
    assets::{decode_place, encode_place},
    cursor::{Cursor, CursorScope},
    lists::{Coverage, wait_for_height},
    openapi::{CommonFailures, NotFound},
    parameters::{QueryParameters, parse_id_in_path},
    respond, to_json,
};
use crate::{
    Api, ApiState, PathSegment,
    error::ApiError,
    json_text,
    readable::Readable,
    reads::{
        PAGE_BYTES_MAX,
        asset_ids::missing_asset_error,
        lineage::{Lineage, read_relative},
        state::StateReader,
    },
    with_height,
};

#[derive(IntoParams)]
#[into_params(parameter_in = Query)]
#[expect(dead_code, reason = "only its schema is used")]
struct Parameters {
    /// Maximum number of rows in a page; a page with large rows may have fewer
    #[param(minimum = 1, maximum = 1000)]
    limit: Option<u32>,
    /// `next_cursor` of the previous page
    cursor: Option<schema::Cursor>,
    /// The height of the response; by default the latest
    as_of: Option<u64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Direction {
    Descendants,
    Ancestors,
}

/// What was made from an asset
///
/// Its parts, their parts and so on, with their status and present holders. Each stands once, after one of its parents.
#[utoipa::path(
    get,
    path = "/api/v2/assets/{id}/descendants",
    operation_id = "get_descendants",
    tag = "assets",
    params(("id" = schema::Id, Path, description = "The asset's id"), Parameters),
    responses((status = 200, description = "A page", body = Page<Relative>), NotFound, CommonFailures),
)]
pub(super) async fn descendants(
    State(api): ApiState,
    PathSegment(id): PathSegment,
    uri: Uri,
) -> Response {
    respond(get_page(&api, &id, &uri, Direction::Descendants).await)
}

/// What an asset was made from
///
/// Its parents, their parents and so on, the newest first, with their status and present holders.
#[utoipa::path(
    get,
    path = "/api/v2/assets/{id}/ancestors",
    operation_id = "get_ancestors",
    tag = "assets",
    params(("id" = schema::Id, Path, description = "The asset's id"), Parameters),
    responses((status = 200, description = "A page", body = Page<Relative>), NotFound, CommonFailures),
)]
pub(super) async fn ancestors(
    State(api): ApiState,
    PathSegment(id): PathSegment,
    uri: Uri,
) -> Response {
    respond(get_page(&api, &id, &uri, Direction::Ancestors).await)
}

async fn get_page(
    api: &Arc<Api>,
    id: &str,
    uri: &Uri,
    direction: Direction,
) -> Result<Response, ApiError> {
    let parameters = QueryParameters::parse(uri, &["limit", "cursor", "as_of"])?;
    let limit = parameters.limit()?;
    let requested_height = parameters.height("as_of")?;
    let id = parse_id_in_path(id)?;
    let list = format!("{direction:?} of {id}");
    let scope = CursorScope::new(api.query.genesis().chain(), &list, &parameters);
    let cursor = Cursor::from_parameters(&parameters, &scope, requested_height)?;
    // A recall must find the newest parts too, so this reads at the last block.
    let latest = api.latest_height().max(parameters.min_height()?.unwrap_or_default());
    let height = cursor.as_ref().map(|cursor| cursor.as_of).or(requested_height).unwrap_or(latest);
    let needs_index = direction == Direction::Descendants;
    if needs_index {
        // Each step of the walk reads the blocks that the index lacks. That is slow, but on a busy machine the index,
        // with its low priority, can be slower than a client waits.
        api.search.reaches(height.min(api.query.height()), api.settings.height_timeout).await;
    }
    let coverage = Coverage::IndexedAndNewest;
    let as_of = wait_for_height(api, &parameters, Some(height), needs_index, coverage).await?;
    let after = cursor.map(|cursor| decode_place(&cursor.token)).transpose()?;
    let mut states = StateReader::for_request(api);
    let shared = Arc::clone(api);
    let readable = Readable::current();
    let reading = api.read_blocking(move |query| {
        let lineage = Lineage::of(query, readable, id, as_of)?;
        let mut lineage = lineage.ok_or_else(|| missing_asset_error(query, id, as_of))?;
        // One row more than requested shows whether there is another page.
        let members = match direction {
            Direction::Descendants => lineage.descendants(&shared.search, after, limit + 1)?,
            Direction::Ancestors => lineage.ancestors(after, limit + 1)?,
        };
        let mut items = Vec::new();
        let mut bytes = 0;
        for member in members.iter().take(limit) {
            let (relative, size) = read_relative(query, &mut states, member, as_of)?;
            items.push(relative);
            bytes += size;
            if bytes > PAGE_BYTES_MAX {
                break;
            }
        }
        let last = (items.len() < members.len()).then(|| members[items.len() - 1].place);
        let next_cursor =
            last.map(|place| Cursor { as_of, token: encode_place(place) }.encode(&scope));
        Ok(to_json(&Page::new(as_of, items, next_cursor)))
    });
    Ok(with_height(as_of, json_text(StatusCode::OK, reading.await?)))
}
