//! The route for the votes to close a class, to freeze a link, or to replace an authority.

use std::sync::Arc;

use axum::{Json, extract::State, http::Uri, response::Response};
use cairn_api_types::{MotionVotes, address::parse_key};
use cairn_base::text::bare;
use cairn_ledger::{
    ids::{ChainId, PublicKey},
    limits::CONDITION_KEYS_MAX,
    motion::Motion,
};

use super::{
    criteria::parse_class_name,
    openapi::{CommonFailures, NotFound},
    parameters::QueryParameters,
    respond,
};
use crate::{Api, ApiState, error::ApiError, heights::wait_for_federation, with_height};

/// The votes for a motion
///
/// Which of the current members have voted to close a class, to freeze a link, or to replace the keys of an authority.
/// Give one of `close_class`, `freeze_link` and `replace_authority`.
/// If a freeze has made the current version of the link, `freeze_link` gives the votes for that freeze. Otherwise it
/// gives the votes for the next freeze.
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
    respond(get_motion_votes(&api, &uri).await)
}

async fn get_motion_votes(api: &Arc<Api>, uri: &Uri) -> Result<Response, ApiError> {
    let known = ["close_class", "freeze_link", "replace_authority", "keys", "threshold"];
    let parameters = QueryParameters::parse_and_wait(api, uri, &known).await?;
    let requested = parse_motion(&parameters)?;
    // The count needs the members at `height`. The wait follows the read of `height`, so that the history of the
    // federation has that block.
    let height = api.query.height();
    wait_for_federation(api).await?;
    let counting = api.read_blocking(move |query| {
        let motion = match requested {
            RequestedMotion::OnClass { class, motion } => {
                query.class(&class, None, height)?.ok_or(ApiError::NotFound)?;
                motion
            }
            RequestedMotion::FreezeLink(chain) => {
                query.freeze_motion(chain)?.ok_or(ApiError::NotFound)?
            }
        };
        Ok(query.motion_votes(motion, height)?)
    });
    let votes = counting.await?;
    Ok(with_height(height, Json(votes)))
}

/// The motion that a query describes.
enum RequestedMotion {
    /// A motion about a class, which must exist.
    OnClass { class: String, motion: Motion },
    /// The motion to freeze the link to this chain. It depends on the link's version.
    FreezeLink(ChainId),
}

fn parse_motion(parameters: &QueryParameters) -> Result<RequestedMotion, ApiError> {
    let closed_class =
        parameters.parse_value("close_class", "the name of a class", parse_class_name)?;
    let frozen_link = parameters.parse_value("freeze_link", "the id of a chain", |text| {
        bare(text).parse::<ChainId>().ok()
    })?;
    let replacement = match parameters.parse_value(
        "replace_authority",
        "the name of a class",
        parse_class_name,
    )? {
        Some(class) => Some(parse_replacement(class, parameters)?),
        None => None,
    };
    let requested = match (closed_class, frozen_link, replacement) {
        (Some(class), None, None) => {
            let motion = Motion::CloseClass { name: class.clone() };
            RequestedMotion::OnClass { class, motion }
        }
        (None, Some(chain), None) => RequestedMotion::FreezeLink(chain),
        (None, None, Some(replacement)) => return Ok(replacement),
        _ => {
            let text = "give either this or freeze_link or replace_authority";
            return Err(ApiError::Parameter { name: "close_class", text });
        }
    };
    for name in ["keys", "threshold"] {
        if parameters.has(name) {
            return Err(ApiError::Parameter { name, text: "belongs to replace_authority" });
        }
    }
    Ok(requested)
}

/// Parses the motion to replace the authority of a class.
fn parse_replacement(
    class: String,
    parameters: &QueryParameters,
) -> Result<RequestedMotion, ApiError> {
    let Some(keys) =
        parameters.parse_value("keys", "public keys with commas between them", parse_keys)?
    else {
        return Err(ApiError::Parameter {
            name: "keys",
            text: "must be given with replace_authority",
        });
    };
    let threshold =
        parameters.parse_value("threshold", "a number from 1 to that of the keys", |text| {
            text.parse::<usize>().ok().filter(|threshold| (1..=keys.len()).contains(threshold))
        })?;
    let threshold = threshold.unwrap_or(keys.len());
    let motion = Motion::replace_authority(class.clone(), keys, threshold);
    Ok(RequestedMotion::OnClass { class, motion })
}

fn parse_keys(text: &str) -> Option<Vec<PublicKey>> {
    let keys: Option<Vec<_>> = text.split(',').map(|key| parse_key(bare(key)).ok()).collect();
    keys.filter(|keys| keys.len() <= CONDITION_KEYS_MAX)
}
