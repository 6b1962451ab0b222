//! Routes for the digest of the chain, and for the proofs that tie blocks and earlier digests to one.

use std::{ops::Range, sync::Arc};

use axum::{
    extract::State,
    http::{StatusCode, Uri},
    response::Response,
};
use cairn_ledger::{digest, ids::Height};
use cairn_query::At;
use serde_json::json;

use super::{
    federation::followed,
    openapi::{CommonFailures, NotFound},
    parameters::{QueryParameters, parse_number, stored},
    receipts::parse_checkpoint,
    respond,
};
use crate::{Api, ApiState, error::ApiError, json_text, with_height};

/// The certified digest
///
/// The root of the Merkle tree of RFC 9162 over the ids of all blocks, with the last header and its certificate. There
/// is none before the first block of protocol 4.
#[utoipa::path(
    get,
    path = "/api/v2/digest",
    operation_id = "get_digest",
    tag = "receipts",
    params(("checkpoint" = Option<u64>, Query, description = "The height of the checkpoint in the trust file that will verify it")),
    responses((status = 200, description = "The certified digest", body = Object), NotFound, CommonFailures),
)]
pub(super) async fn certified(State(api): ApiState, uri: Uri) -> Response {
    let answer = async {
        let checkpoint = parse_checkpoint(&api, &uri).await?.unwrap_or(Height(0));
        followed(&api).await?;
        let At { height, found } = api.read(move |query| query.digest(checkpoint)).await?;
        Ok(with_height(height, json_text(StatusCode::OK, found.ok_or(ApiError::NotFound)?)))
    };
    respond(answer.await)
}

/// The proof that a block lies under a digest
///
/// The inclusion proof of RFC 9162. A node that prunes gives it too.
#[utoipa::path(
    get,
    path = "/api/v2/digest/inclusion",
    operation_id = "get_inclusion_proof",
    tag = "receipts",
    params(
        ("height" = u64, Query, description = "The block's height, from 1 to `size`"),
        ("size" = u64, Query, description = "The number of blocks in the digest"),
    ),
    responses((status = 200, description = "The proof", body = Object), CommonFailures),
)]
pub(super) async fn inclusion(State(api): ApiState, uri: Uri) -> Response {
    let nodes = |height: u64, size| digest::inclusion(height - 1, size);
    respond(proof(&api, &uri, &["height", "size"], nodes).await)
}

/// The proof that a digest extends an earlier one
///
/// The consistency proof of RFC 9162. A node that prunes gives it too.
#[utoipa::path(
    get,
    path = "/api/v2/digest/consistency",
    operation_id = "get_consistency_proof",
    tag = "receipts",
    params(
        ("from" = u64, Query, description = "The number of blocks in the earlier digest, from 1 to `to`"),
        ("to" = u64, Query, description = "The number of blocks in the later digest"),
    ),
    responses((status = 200, description = "The proof", body = Object), CommonFailures),
)]
pub(super) async fn consistency(State(api): ApiState, uri: Uri) -> Response {
    respond(proof(&api, &uri, &["from", "to"], digest::consistency).await)
}

/// `names` are those of a height, and of the size of a tree that has it.
async fn proof(
    api: &Arc<Api>,
    uri: &Uri,
    names @ &[lower, upper]: &'static [&'static str; 2],
    nodes: fn(u64, u64) -> Vec<Range<u64>>,
) -> Result<Response, ApiError> {
    let parameters = QueryParameters::parse_and_wait(api, uri, names).await?;
    let required = |name, expected: &'static str, most| {
        let read = parameters
            .read(name, expected, |it| parse_number(it).filter(|it| (1..=most).contains(it)));
        read?.ok_or(ApiError::Value { name, wanted: format!("must be {expected}") })
    };
    let size = required(upper, "a number of blocks, at least 1", u64::MAX)?;
    let height = required(lower, "at least 1, and at most the size of the digest", size)?;
    stored(api, Height(size)).await?;
    let answer = api.read(move |query| {
        Ok(At { height: query.height(), found: query.tree_path(nodes(height, size))? })
    });
    let answer = answer.await?;
    let proof = json!({ "format": 1, lower: height, upper: size, "path": answer.found });
    Ok(with_height(answer.height, json_text(StatusCode::OK, format!("{proof:#}\n"))))
}
