//! The route for the votes to close a class or to freeze a link.

use std::sync::Arc;

use axum::{Json, extract::State, http::Uri, response::Response};
use cairn_api_types::MotionVotes;
use cairn_base::text::bare;
use cairn_ledger::{class::is_name, motion::Motion};
use cairn_query::At;

use super::{
    federation::followed,
    openapi::{CommonFailures, NotFound},
    parameters::QueryParameters,
    respond,
};
use crate::{Api, ApiState, at, error::ApiError};

/// The votes for a motion
///
/// Which of the current members have voted to close a class, or to freeze a link. Give one of the two parameters.
/// For a link it is the motion that has made the current version, or else the next one.
#[utoipa::path(
    get,
    path = "/api/v2/motion-votes",
    operation_id = "get_motion_votes",
    tag = "classes",
    params(
        ("close_class" = Option<String>, Query, description = "The name of a class"),
        ("freeze_link" = Option<String>, Query, description = "The id of a linked chain"),
    ),
    responses((status = 200, description = "The votes", body = MotionVotes), NotFound, CommonFailures),
)]
pub(super) async fn votes(State(api): ApiState, uri: Uri) -> Response {
    respond(count_votes(&api, &uri).await)
}

async fn count_votes(api: &Arc<Api>, uri: &Uri) -> Result<Response, ApiError> {
    let parameters = QueryParameters::ask(api, uri, &["close_class", "freeze_link"]).await?;
    let name = |text: &str| Some(bare(text).to_ascii_lowercase()).filter(|it| is_name(it));
    let class = parameters.read("close_class", "the name of a class", name)?;
    let chain = parameters.read("freeze_link", "the id of a chain", |it| bare(it).parse().ok())?;
    if class.is_some() == chain.is_some() {
        return Err(ApiError::Parameter {
            name: "close_class",
            text: "give either this or freeze_link",
        });
    }
    let height = api.query.height();
    followed(api).await?;
    let read = api.read(move |query| {
        let motion = match (class, chain) {
            (Some(name), _) => {
                query.class(&name, None, height)?.map(|_| Motion::CloseClass { name })
            }
            (None, Some(chain)) => query.freezing(chain)?,
            (None, None) => None,
        };
        Ok(At { height, found: motion.map(|it| query.motion_votes(it, height)).transpose()? })
    });
    Ok(at(height, Json(read.await?.found.ok_or(ApiError::NotFound)?)))
}
