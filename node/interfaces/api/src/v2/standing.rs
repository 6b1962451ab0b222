//! Routes for what the rules of a register say about an asset or a key.

use std::sync::Arc;

use axum::{Json, extract::State, http::Uri, response::Response};
use cairn_api_types::{
    registers::{Admissions, Freezes, Standing},
    schema,
};
use cairn_ledger::{limits::ADMISSIONS_READ_MAX, register::Series, terms::Subject};

use super::{
    criteria::parse_class_name,
    filters::AsOf,
    openapi::{CommonFailures, NotFound},
    parameters::{QueryParameters, parse_id_in_path},
    respond,
};
use crate::{
    Api, ApiState, PathSegment,
    certified::malformed_path,
    error::ApiError,
    reads::{asset_ids::later_transaction_error, assets::resolve_height, state::StateReader},
    with_height,
};

/// The standing of an asset
///
/// Whether it is frozen, when it expires, which powers an authority has over it, its custodian, its last revision and its
/// decimal places. It needs no block, so a node that prunes answers too.
#[utoipa::path(
    get,
    path = "/api/v2/assets/{id}/standing",
    operation_id = "get_standing",
    tag = "assets",
    params(("id" = schema::Id, Path, description = "The asset's id"), AsOf),
    responses((status = 200, description = "The standing", body = Standing), NotFound, CommonFailures),
)]
pub(super) async fn of_asset(
    State(api): ApiState,
    PathSegment(id): PathSegment,
    uri: Uri,
) -> Response {
    respond(get_standing(&api, &id, &uri).await)
}

async fn get_standing(api: &Arc<Api>, id: &str, uri: &Uri) -> Result<Response, ApiError> {
    let parameters = QueryParameters::parse_and_wait(api, uri, &["as_of"]).await?;
    let height = resolve_height(api, parameters.height("as_of")?).await?;
    let id = parse_id_in_path(id)?;
    let reading = api.read_blocking(move |query| {
        if !query.is_known(id, height)? {
            return Err(ApiError::missing("asset", id, height));
        }
        let standing = query.standing(id, height)?;
        // The id of a transfer is known too. It has no class, and would get the standing of an asset without any
        // restriction.
        if standing.class.is_none()
            && let Some(error) = later_transaction_error(query, id, height)
        {
            return Err(error);
        }
        Ok(standing)
    });
    let standing = reading.await?;
    Ok(with_height(height, Json(standing)))
}

/// The freezes of a key or an asset
///
/// Whether the authority of a class has frozen it on this ledger. Give one of `public_key` and `asset_id`.
#[utoipa::path(
    get,
    path = "/api/v2/classes/{name}/freezes",
    operation_id = "get_freezes",
    tag = "classes",
    params(
        ("name" = String, Path, description = "The name of the class"),
        ("public_key" = Option<schema::KeyOrAddress>, Query, description = "A key"),
        ("asset_id" = Option<schema::Id>, Query, description = "An asset, or a voucher that may not have arrived yet"),
        AsOf,
    ),
    responses((status = 200, description = "The freezes", body = Freezes), NotFound, CommonFailures),
)]
pub(super) async fn freezes(
    State(api): ApiState,
    PathSegment(name): PathSegment,
    uri: Uri,
) -> Response {
    respond(get_freezes(&api, &name, &uri).await)
}

async fn get_freezes(api: &Arc<Api>, name: &str, uri: &Uri) -> Result<Response, ApiError> {
    let parameters =
        QueryParameters::parse_and_wait(api, uri, &["public_key", "asset_id", "as_of"]).await?;
    let subject =
        match (parameters.public_key("public_key")?, parameters.transaction_id("asset_id")?) {
            (Some(key), None) => Subject::Key(key),
            (None, Some(asset)) => Subject::Asset(asset),
            _ => {
                let text = "must be given, or else `asset_id`, and not both";
                return Err(ApiError::Parameter { name: "public_key", text });
            }
        };
    let height = resolve_height(api, parameters.height("as_of")?).await?;
    let name = parse_class_name(name).ok_or_else(malformed_path)?;
    let reading = api.read_blocking(move |query| {
        if query.class(&name, None, height)?.is_none() {
            return Err(ApiError::missing("class", name, height));
        }
        Ok(query.freezes(&name, subject, height)?)
    });
    let freezes = reading.await?;
    Ok(with_height(height, Json(freezes)))
}

/// The admission of a key
///
/// Whether the key has an attestation in force of a class with `admits`, and so may receive the assets of classes that
/// name this one in `receivers`.
#[utoipa::path(
    get,
    path = "/api/v2/classes/{name}/admissions",
    operation_id = "get_admissions",
    tag = "classes",
    params(
        ("name" = String, Path, description = "The name of the class"),
        ("public_key" = schema::KeyOrAddress, Query, description = "The key"),
        AsOf,
    ),
    responses((status = 200, description = "The admissions", body = Admissions), NotFound, CommonFailures),
)]
pub(super) async fn admissions(
    State(api): ApiState,
    PathSegment(name): PathSegment,
    uri: Uri,
) -> Response {
    respond(get_admissions(&api, &name, &uri).await)
}

async fn get_admissions(api: &Arc<Api>, name: &str, uri: &Uri) -> Result<Response, ApiError> {
    let parameters = QueryParameters::parse_and_wait(api, uri, &["public_key", "as_of"]).await?;
    let key = parameters.public_key("public_key")?;
    let key = key.ok_or(ApiError::Parameter { name: "public_key", text: "must be given" })?;
    let height = resolve_height(api, parameters.height("as_of")?).await?;
    let name = parse_class_name(name).ok_or_else(malformed_path)?;
    let states = StateReader::for_request(api);
    let reading = api.read_blocking(move |query| {
        if query.class(&name, None, height)?.is_none() {
            return Err(ApiError::missing("class", name, height));
        }
        let series = Series::Admissions(&name, key);
        let mut admissions = Admissions::default();
        admissions.as_of = height;
        admissions.number = query.last_series_entry(series, height)?.map_or(0, |last| last.number);
        for number in (1..=admissions.number).rev().take(ADMISSIONS_READ_MAX) {
            let Some(entry) = query.series_entry(series, number, height)? else { continue };
            if states.is_in_force(query, entry.id, height)? {
                admissions.admitted_by = Some(entry.id);
                break;
            }
        }
        Ok(admissions)
    });
    let admissions = reading.await?;
    Ok(with_height(height, Json(admissions)))
}
