//! The route for the refunds of a payment.

use std::sync::Arc;

use axum::{Json, extract::State, http::Uri, response::Response};
use cairn_api_types::{registers::Refunds, schema};

use super::{
    filters::AsOf,
    openapi::{CommonFailures, NotFound},
    parameters::{QueryParameters, parse_id_in_path},
    respond,
};
use crate::{
    Api, ApiState, PathSegment, error::ApiError, reads::assets::resolve_height, with_height,
};

/// The refunds of a payment
///
/// What one receiver has got in a payment, and how much of it has gone back with the term `repays`. The next refund
/// continues `number` and `total`.
#[utoipa::path(
    get,
    path = "/api/v2/transactions/{id}/refunds",
    operation_id = "get_refunds",
    tag = "transactions",
    params(
        ("id" = schema::Id, Path, description = "The transfer, or the claim of an escrow"),
        ("public_key" = schema::KeyOrAddress, Query, description = "Its receiver"),
        AsOf,
    ),
    responses((status = 200, description = "The refunds", body = Refunds), NotFound, CommonFailures),
)]
pub(super) async fn of_payment(
    State(api): ApiState,
    PathSegment(id): PathSegment,
    uri: Uri,
) -> Response {
    respond(get_refunds(&api, &id, &uri).await)
}

async fn get_refunds(api: &Arc<Api>, id: &str, uri: &Uri) -> Result<Response, ApiError> {
    let parameters = QueryParameters::parse_and_wait(api, uri, &["public_key", "as_of"]).await?;
    let receiver = parameters.public_key("public_key")?;
    let receiver =
        receiver.ok_or(ApiError::Parameter { name: "public_key", text: "must be given" })?;
    let height = resolve_height(api, parameters.height("as_of")?).await?;
    let id = parse_id_in_path(id)?;
    let reading = api.read_blocking(move |query| {
        let refunds = query.refunds(id, receiver, height)?;
        refunds.ok_or_else(|| ApiError::missing("payment to this key", id, height))
    });
    let refunds = reading.await?;
    Ok(with_height(height, Json(refunds)))
}
