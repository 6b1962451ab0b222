//! Routes for one asset: its current state and its provenance.

use std::sync::Arc;

use axum::{
    extract::State,
    http::{StatusCode, Uri},
    response::Response,
};
use cairn_api_types::{
    AssetNow, Holder, LastTransaction, Page, Reference, Step, registers::AssetState, schema,
};
use cairn_base::text::bare;
use cairn_ledger::{
    block::Place,
    ids::{Height, TransactionId},
};
use cairn_query::{AssetRange, At, Query, StoreError};
use serde::Serialize;

use super::{
    cursor::{Cursor, CursorScope},
    json,
    openapi::{CommonFailures, NotFound},
    parameters::{QueryParameters, parse_number},
    respond,
};
use crate::{
    Api, ApiState, PathSegment,
    certified::malformed_path,
    error::ApiError,
    json_text,
    reads::{
        asset_ids::missing_asset_error,
        assets::{creation_place, read_history, resolve_height},
        records::present_asset,
        state::StateReader,
        stored::{StoredTransaction, decision_time},
        units::in_units,
        unspent::{self, Unspent},
    },
    with_height,
};

/// The answer for one asset.
#[derive(Serialize)]
struct AssetAnswer {
    #[serde(flatten)]
    now: AssetNow,
    #[serde(skip_serializing_if = "Option::is_none")]
    state: Option<AssetState>,
}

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
        ("holders" = Option<u32>, Query, description = "Maximum number of `holders`, by default 20,000. With 0 the \
            response costs the same for any number of them", maximum = 20000),
        ("as_of" = Option<u64>, Query, description = "The height of the response; by default the latest"),
    ),
    responses((status = 200, description = "The asset", body = AssetNow), NotFound, CommonFailures),
)]
pub(super) async fn one(State(api): ApiState, PathSegment(id): PathSegment, uri: Uri) -> Response {
    respond(asset(&api, &id, &uri).await)
}

async fn asset(api: &Arc<Api>, id: &str, uri: &Uri) -> Result<Response, ApiError> {
    let parameters = QueryParameters::parse_and_wait(api, uri, &["holders", "as_of"]).await?;
    let most = api.settings.unspent_outputs_max;
    let wanted = parameters.read("holders", "a whole number from 0 to 20000", |text| {
        usize::try_from(parse_number(text)?).ok().filter(|it| *it <= unspent::OUTPUTS_MAX)
    })?;
    let holders = wanted.map_or(most, |it| most.min(it));
    let as_of = resolve_height(api, parameters.height("as_of")?).await?;
    let id: TransactionId = bare(id).parse().map_err(|_| malformed_path())?;
    let answer = api.read(move |query| {
        let found =
            now(query, &id, as_of, holders)?.ok_or_else(|| missing_asset_error(query, id, as_of));
        Ok(At { height: as_of, found })
    });
    let asset = answer.await?.found?;
    Ok(with_height(as_of, axum::Json(asset)))
}

/// An asset at a height, with up to `holders` unspent outputs. `None` if there is no such asset.
fn now(
    query: &Query,
    id: &TransactionId,
    as_of: Height,
    holders: usize,
) -> Result<Option<AssetAnswer>, StoreError> {
    let Some(create) = creation_place(query, id, as_of)? else { return Ok(None) };
    let (asset, _) = present_asset(query, create, None, as_of)?;
    let newest = AssetRange { to: as_of, newest_first: true, after: None, most: 1 };
    let place = query.transactions_along(id, &newest)?.first().copied().unwrap_or(create);
    let (last, _) = StoredTransaction::at(query, place, None)?;
    let last_transaction = LastTransaction {
        id: last.id,
        operation: last.operation.into(),
        metadata: last.metadata,
        erased: last.erased,
        decided: decision_time(query, place)?,
    };
    let (outputs, holders_complete) = unspent::list_by_asset(query, *id, as_of, holders)?;
    let holder = |Unspent { reference, public_keys, amount, escrow, .. }| Holder {
        output: Reference { transaction_id: reference.transaction, output_index: reference.index },
        public_keys,
        amount: amount.to_string(),
        escrow,
    };
    let holders = outputs.into_iter().map(holder).collect();
    let state = StateReader::default().state(query, &asset, as_of)?;
    let now = AssetNow { asset, last_transaction, holders, holders_complete, as_of };
    Ok(Some(AssetAnswer { now, state }))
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
    respond(steps(&api, &id, &uri).await)
}

async fn steps(api: &Arc<Api>, id: &str, uri: &Uri) -> Result<Response, ApiError> {
    let parameters =
        QueryParameters::parse_and_wait(api, uri, &["order", "limit", "cursor", "as_of"]).await?;
    let newest_first =
        parameters.word("order", &[("asc", false), ("desc", true)])?.unwrap_or(false);
    let most = parameters.limit()?;
    let wanted = parameters.height("as_of")?;
    let id: TransactionId = bare(id).parse().map_err(|_| malformed_path())?;
    let path = format!("/assets/{id}/history");
    let scope = CursorScope::to(api.query.genesis().chain(), &path, &parameters);
    let cursor = Cursor::of(&parameters, &scope, wanted)?;
    let to = resolve_height(api, cursor.as_ref().map(|cursor| cursor.as_of).or(wanted)).await?;
    let after = cursor.map(|cursor| place_of(&cursor.mark)).transpose()?;
    // One row more than requested shows whether there is another page.
    let range = AssetRange { to, newest_first, after, most: most + 1 };
    let answer = api.read(move |query| {
        let found = page_of_steps(query, &id, &range, &scope)?
            .ok_or_else(|| missing_asset_error(query, id, to));
        Ok(At { height: to, found })
    });
    let text = answer.await?.found?;
    Ok(with_height(to, json_text(StatusCode::OK, text)))
}

fn page_of_steps(
    query: &Query,
    id: &TransactionId,
    range: &AssetRange,
    scope: &CursorScope,
) -> Result<Option<String>, StoreError> {
    let as_of = range.to;
    let Some((items, next)) = read_history(query, id, range)? else { return Ok(None) };
    let next_cursor = next.map(|last| Cursor { as_of, mark: mark_of(last) }.text(scope));
    let items =
        in_units(query, items.into_iter().map(Step::from).collect(), |it: &Step| it.asset_id)?;
    Ok(Some(json(&Page { as_of, items, next_cursor, explain: None })))
}

fn mark_of(place: Place) -> Vec<u8> {
    [&place.height.0.to_be_bytes()[..], &place.index.to_be_bytes()].concat()
}

fn place_of(mark: &[u8]) -> Result<Place, ApiError> {
    let (height, index) = mark.split_first_chunk().ok_or(ApiError::Cursor)?;
    let index = index.try_into().map_err(|_| ApiError::Cursor)?;
    let height = u64::from_be_bytes(*height);
    let index = u32::from_be_bytes(index);
    Ok(Place { height: Height(height), index })
}
