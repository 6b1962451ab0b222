//! Routes for one asset: its current state and its provenance.

use std::sync::Arc;

use axum::{
    Json,
    extract::State,
    http::{StatusCode, Uri},
    response::Response,
};
use cairn_api_types::{AssetNow, LastTransaction, Page, Step, schema};
use cairn_ledger::{
    block::Place,
    ids::{Height, TransactionId},
};
use cairn_query::{AssetRange, Query};

use super::{
    cursor::{Cursor, CursorScope},
    openapi::{CommonFailures, NotFound},
    parameters::{QueryParameters, parse_id_in_path},
    respond, to_json,
};
use crate::{
    Api, ApiState, PathSegment,
    certified::pinned_height,
    error::ApiError,
    json_text,
    reads::{
        asset_ids::missing_asset_error,
        assets::{creation_place, read_history, resolve_height},
        lineage::to_holder,
        records::present_asset,
        state::StateReader,
        stored::{StoredTransaction, decision_time},
        units::add_decimals_to_steps,
        unspent::{self, AssetOutputs},
    },
    with_height,
};

/// An asset
///
/// Its data, class, issuers and shares, and who holds them at the height `as_of`, by default the latest.
#[utoipa::path(
    get,
    path = "/api/v2/assets/{id}",
    operation_id = "get_asset",
    tag = "assets",
    params(
        ("id" = schema::Id, Path, description = "The asset's id, which is the id of the transaction that created it"),
        ("holders" = Option<u32>, Query, description = "Maximum number of `holders`, by default 100, and 20,000 in a \
            certified read. `holders_complete` says whether they are all", maximum = 20000),
        ("as_of" = Option<u64>, Query, description = "The height of the response; by default the latest"),
    ),
    responses((status = 200, description = "The asset", body = AssetNow), NotFound, CommonFailures),
)]
pub(super) async fn one(State(api): ApiState, PathSegment(id): PathSegment, uri: Uri) -> Response {
    respond(get_asset(&api, &id, &uri).await)
}

async fn get_asset(api: &Arc<Api>, id: &str, uri: &Uri) -> Result<Response, ApiError> {
    let parameters = QueryParameters::parse_and_wait(api, uri, &["holders", "as_of"]).await?;
    let wanted = match parameters.number_in("holders", 0..=unspent::OUTPUTS_MAX as u64)? {
        Some(requested) => requested as usize,
        // Validators of all releases must sign the same bytes.
        None if pinned_height().is_some() => unspent::OUTPUTS_MAX,
        None => unspent::HOLDERS_DEFAULT,
    };
    let holders_max = wanted.min(api.settings.unspent_outputs_max);
    let as_of = resolve_height(api, parameters.height("as_of")?).await?;
    let id = parse_id_in_path(id)?;
    let states = StateReader::for_request(api);
    let asset =
        api.read_blocking(move |query| read_asset(query, states, id, as_of, holders_max)).await?;
    Ok(with_height(as_of, Json(asset)))
}

/// Reads an asset at a height, with up to `holders_max` unspent outputs.
fn read_asset(
    query: &Query,
    mut states: StateReader,
    id: TransactionId,
    as_of: Height,
    holders_max: usize,
) -> Result<AssetNow, ApiError> {
    let Some(first_place) = creation_place(query, &id, as_of)? else {
        return Err(missing_asset_error(query, id, as_of));
    };
    let mut asset = present_asset(query, first_place, None, as_of)?.value;

    let newest = AssetRange { to: as_of, newest_first: true, after: None, most: 1 };
    // The creation is a transaction of the asset, so the list is never empty.
    let last_place =
        query.transactions_along(&id, &newest)?.first().copied().unwrap_or(first_place);
    let last = StoredTransaction::read(query, last_place, None)?;
    let last_transaction = LastTransaction {
        id: last.id,
        operation: last.operation.into(),
        metadata: last.metadata,
        erased: last.erased,
        decided: decision_time(query, last_place)?,
    };

    let AssetOutputs { outputs, is_complete } =
        unspent::list_by_asset(query, id, as_of, holders_max)?;
    let holders = outputs.into_iter().map(to_holder).collect();
    states.add_status(query, &mut asset, as_of)?;
    Ok(AssetNow { asset, last_transaction, holders, holders_complete: is_complete, as_of })
}

/// An asset's provenance
///
/// All transactions of the asset in chain order, with owners, amounts, metadata and block. All
/// pages are valid at the height of the first.
#[utoipa::path(
    get,
    path = "/api/v2/assets/{id}/history",
    operation_id = "get_asset_history",
    tag = "assets",
    params(
        ("id" = schema::Id, Path, description = "The asset's id"),
        ("order" = Option<String>, Query, description = "`asc` (default): the oldest first; `desc`: the newest first", pattern = "^(asc|desc)$"),
        ("limit" = Option<u32>, Query, description = "Maximum number of rows in a page; a page with large rows may have fewer", minimum = 1, maximum = 1000),
        ("cursor" = Option<schema::Cursor>, Query, description = "`next_cursor` of the previous page"),
        ("as_of" = Option<u64>, Query, description = "The height of the response; by default the latest"),
    ),
    responses((status = 200, description = "A page", body = Page<Step>), NotFound, CommonFailures),
)]
pub(super) async fn history(
    State(api): ApiState,
    PathSegment(id): PathSegment,
    uri: Uri,
) -> Response {
    respond(get_asset_history(&api, &id, &uri).await)
}

async fn get_asset_history(api: &Arc<Api>, id: &str, uri: &Uri) -> Result<Response, ApiError> {
    let parameters =
        QueryParameters::parse_and_wait(api, uri, &["order", "limit", "cursor", "as_of"]).await?;
    let newest_first = parameters.is_order_descending()?.unwrap_or(false);
    let limit = parameters.limit()?;
    let requested_height = parameters.height("as_of")?;
    let id = parse_id_in_path(id)?;
    let path = format!("/assets/{id}/history");
    let scope = CursorScope::new(api.query.genesis().chain(), &path, &parameters);
    let cursor = Cursor::from_parameters(&parameters, &scope, requested_height)?;
    let cursor_height = cursor.as_ref().map(|cursor| cursor.as_of);
    let as_of = resolve_height(api, cursor_height.or(requested_height)).await?;
    let after = cursor.map(|cursor| decode_place(&cursor.token)).transpose()?;
    // One row more than requested shows whether there is another page.
    let range = AssetRange { to: as_of, newest_first, after, most: limit + 1 };
    let text = api.read_blocking(move |query| read_history_page(query, id, &range, &scope)).await?;
    Ok(with_height(as_of, json_text(StatusCode::OK, text)))
}

/// Returns the page as JSON.
fn read_history_page(
    query: &Query,
    id: TransactionId,
    range: &AssetRange,
    scope: &CursorScope,
) -> Result<String, ApiError> {
    let as_of = range.to;
    let Some(history) = read_history(query, &id, range)? else {
        return Err(missing_asset_error(query, id, as_of));
    };
    let next_cursor = history
        .continue_after
        .map(|place| Cursor { as_of, token: encode_place(place) }.encode(scope));
    let mut items: Vec<Step> = history.transactions.into_iter().map(Step::from).collect();
    add_decimals_to_steps(query, &mut items)?;
    Ok(to_json(&Page::new(as_of, items, next_cursor)))
}

pub(super) fn encode_place(place: Place) -> Vec<u8> {
    [&place.height.0.to_be_bytes()[..], &place.index.to_be_bytes()].concat()
}

pub(super) fn decode_place(token: &[u8]) -> Result<Place, ApiError> {
    let (height, index) = token.split_first_chunk().ok_or(ApiError::Cursor)?;
    let index = index.try_into().map_err(|_| ApiError::Cursor)?;
    let height = u64::from_be_bytes(*height);
    let index = u32::from_be_bytes(index);
    Ok(Place { height: Height(height), index })
}
