//! Routes for what the rules of a register say about an asset or a key.

use std::sync::Arc;

use axum::{Json, extract::State, http::Uri, response::Response};
use cairn_api_types::{
    registers::{Freezes, Standing},
    schema,
};
use cairn_base::text::bare;
use cairn_ledger::{ids::TransactionId, terms::Subject};
use cairn_query::At;

use super::{
    filters::{AsOf, class_name},
    openapi::{CommonFailures, NotFound},
    parameters::QueryParameters,
    respond,
};
use crate::{
    Api, ApiState, PathSegment,
    certified::malformed_path,
    error::ApiError,
    reads::{asset_ids::mistake, assets::resolve_height},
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
    respond(standing(&api, &id, &uri).await)
}

async fn standing(api: &Arc<Api>, id: &str, uri: &Uri) -> Result<Response, ApiError> {
    let parameters = QueryParameters::parse_and_wait(api, uri, &["as_of"]).await?;
    let height = resolve_height(api, parameters.height("as_of")?).await?;
    let id: TransactionId = bare(id).parse().map_err(|_| malformed_path())?;
    let read = api.read(move |query| {
        let found = if query.is_known(id, height)? {
            Ok(query.standing(id, height)?)
        } else {
            Err(ApiError::missing("asset", id, height))
        };
        // The id of a transfer would look like an asset that nothing stops.
        let checked = |it: Standing| {
            it.class.is_none().then(|| mistake(query, id, height)).flatten().map_or(Ok(it), Err)
        };
        Ok(At { height, found: found.and_then(checked) })
    });
    Ok(with_height(height, Json(read.await?.found?)))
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
    respond(freezes_of(&api, &name, &uri).await)
}

async fn freezes_of(api: &Arc<Api>, name: &str, uri: &Uri) -> Result<Response, ApiError> {
    let parameters =
        QueryParameters::parse_and_wait(api, uri, &["public_key", "asset_id", "as_of"]).await?;
    let subject = match (parameters.key("public_key")?, parameters.transaction("asset_id")?) {
        (Some(key), None) => Subject::Key(key),
        (None, Some(asset)) => Subject::Asset(asset),
        _ => {
            return Err(ApiError::Parameter {
                name: "public_key",
                text: "must be given, or else `asset_id`, and not both",
            });
        }
    };
    let height = resolve_height(api, parameters.height("as_of")?).await?;
    let name = class_name(name).ok_or_else(malformed_path)?;
    let read = api.read(move |query| {
        let found =
            query.class(&name, None, height)?.map(|_| query.freezes(&name, subject, height));
        Ok(At {
            height,
            found: found.transpose()?.ok_or_else(|| ApiError::missing("class", name, height)),
        })
    });
    Ok(with_height(height, Json(read.await?.found?)))
}
