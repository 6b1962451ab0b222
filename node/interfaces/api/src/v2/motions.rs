//! The route for the votes to close a class, to freeze a link, or to replace an authority.

use std::sync::Arc;

use axum::{Json, extract::State, http::Uri, response::Response};
use cairn_api_types::{MotionVotes, address::parse_key};
use cairn_base::text::bare;
use cairn_ledger::{class::is_name, limits::CONDITION_KEYS_MAX, motion::Motion};
use cairn_query::At;

use super::{
    federation::followed,
    openapi::{CommonFailures, NotFound},
    parameters::QueryParameters,
    respond,
};
use crate::{Api, ApiState, error::ApiError, with_height};

/// The votes for a motion
///
/// Which of the current members have voted to close a class, to freeze a link, or to replace the keys of an authority.
/// Give one of `close_class`, `freeze_link` and `replace_authority`.
/// For a link it is the motion that has made the current version, or else the next one.
#[utoipa::path(
    get,
    path = "/api/v2/motion-votes",
    operation_id = "get_motion_votes",
    tag = "classes",
    params(
        ("close_class" = Option<String>, Query, description = "The name of a class"),
        ("freeze_link" = Option<String>, Query, description = "The id of a linked chain"),
        ("replace_authority" = Option<String>, Query, description = "The name of a class"),
        ("keys" = Option<String>, Query, description = "With `replace_authority`: the new keys, with commas between them"),
        ("threshold" = Option<u32>, Query, description = "With `replace_authority`: how many of them sign; by default all"),
    ),
    responses((status = 200, description = "The votes", body = MotionVotes), NotFound, CommonFailures),
)]
pub(super) async fn votes(State(api): ApiState, uri: Uri) -> Response {
    respond(count_votes(&api, &uri).await)
}

async fn count_votes(api: &Arc<Api>, uri: &Uri) -> Result<Response, ApiError> {
    let names = ["close_class", "freeze_link", "replace_authority", "keys", "threshold"];
    let parameters = QueryParameters::parse_and_wait(api, uri, &names).await?;
    let name = |text: &str| Some(bare(text).to_ascii_lowercase()).filter(|it| is_name(it));
    let class = parameters.read("close_class", "the name of a class", name)?;
    let chain = parameters.read("freeze_link", "the id of a chain", |it| bare(it).parse().ok())?;
    let replaced = parameters.read("replace_authority", "the name of a class", name)?;
    let replacement = replaced.clone().map(|it| replacement(it, &parameters)).transpose()?;
    if [class.is_some(), chain.is_some(), replaced.is_some()].into_iter().filter(|it| *it).count()
        != 1
    {
        return Err(ApiError::Parameter {
            name: "close_class",
            text: "give either this or freeze_link or replace_authority",
        });
    }
    let stray = ["keys", "threshold"].into_iter().find(|name| parameters.text(name).is_some());
    if let Some(name) = stray.filter(|_| replaced.is_none()) {
        return Err(ApiError::Parameter { name, text: "belongs to replace_authority" });
    }
    let height = api.query.height();
    followed(api).await?;
    let read = api.read(move |query| {
        let motion = match (class.or(replaced), chain) {
            (Some(name), _) => {
                let found = query.class(&name, None, height)?;
                found.map(|_| replacement.unwrap_or(Motion::CloseClass { name }))
            }
            (None, Some(chain)) => query.freeze_motion(chain)?,
            (None, None) => None,
        };
        Ok(At { height, found: motion.map(|it| query.motion_votes(it, height)).transpose()? })
    });
    Ok(with_height(height, Json(read.await?.found.ok_or(ApiError::NotFound)?)))
}

fn replacement(class: String, parameters: &QueryParameters) -> Result<Motion, ApiError> {
    let keys = parameters.read("keys", "public keys with commas between them", |text| {
        let keys: Option<Vec<_>> = text.split(',').map(|it| parse_key(bare(it)).ok()).collect();
        keys.filter(|it| it.len() <= CONDITION_KEYS_MAX)
    })?;
    let missing =
        ApiError::Parameter { name: "keys", text: "must be given with replace_authority" };
    let keys = keys.ok_or(missing)?;
    let threshold =
        parameters.read("threshold", "a number from 1 to that of the keys", |text| {
            text.parse().ok().filter(|it| (1..=keys.len()).contains(it))
        })?;
    let threshold = threshold.unwrap_or(keys.len());
    Ok(Motion::replace_authority(class, keys, threshold))
}
