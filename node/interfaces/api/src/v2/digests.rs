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
    openapi::{CommonFailures, NotFound},
    parameters::{QueryParameters, parse_number},
    receipts::parse_checkpoint,
    respond,
};
use crate::{
    Api, ApiState,
    error::ApiError,
    heights::{wait_for_federation, wait_until_stored},
    json_text, with_height,
};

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
    respond(get_digest(&api, &uri).await)
}

async fn get_digest(api: &Arc<Api>, uri: &Uri) -> Result<Response, ApiError> {
    let checkpoint = parse_checkpoint(api, uri).await?.unwrap_or(Height(0));
    wait_for_federation(api).await?;
    let At { height, found: file } = api.read(move |query| query.digest(checkpoint)).await?;
    Ok(with_height(height, json_text(StatusCode::OK, file.ok_or(ApiError::NotFound)?)))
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
    let kind = ProofKind {
        height_name: "height",
        size_name: "size",
        // The first block is the leaf 0.
        subtrees: |height, size| digest::inclusion(height - 1, size),
    };
    respond(get_proof(&api, &uri, kind).await)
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
    let kind = ProofKind { height_name: "from", size_name: "to", subtrees: digest::consistency };
    respond(get_proof(&api, &uri, kind).await)
}

/// A proof relates a height to the size of a tree that has it. The two kinds name these numbers differently, in the
/// query and in the response.
struct ProofKind {
    height_name: &'static str,
    size_name: &'static str,
    /// For a height and a size, the leaves of each subtree whose hash is in the proof.
    subtrees: fn(u64, u64) -> Vec<Range<u64>>,
}

async fn get_proof(api: &Arc<Api>, uri: &Uri, kind: ProofKind) -> Result<Response, ApiError> {
    let ProofKind { height_name, size_name, subtrees } = kind;
    let parameters = QueryParameters::parse_and_wait(api, uri, &[height_name, size_name]).await?;
    let size = required_number(&parameters, size_name, u64::MAX, "a number of blocks, at least 1")?;
    let height = required_number(
        &parameters,
        height_name,
        size,
        "at least 1, and at most the size of the digest",
    )?;
    wait_until_stored(api, Height(size)).await?;
    let reading = api.read(move |query| {
        Ok(At { height: query.height(), found: query.tree_path(subtrees(height, size))? })
    });
    let At { height: as_of, found: path } = reading.await?;
    // The answer is a file for `cairn_verifier`, which checks the version of its layout in `format`.
    let proof = json!({ "format": 1, height_name: height, size_name: size, "path": path });
    Ok(with_height(as_of, json_text(StatusCode::OK, format!("{proof:#}\n"))))
}

/// A parameter that must be a number from 1 to `max`. An error says that it must be `expected`.
fn required_number(
    parameters: &QueryParameters,
    name: &'static str,
    max: u64,
    expected: &str,
) -> Result<u64, ApiError> {
    match parameters.text(name).and_then(parse_number) {
        Some(number) if (1..=max).contains(&number) => Ok(number),
        _ => Err(ApiError::Value { name, wanted: format!("must be {expected}") }),
    }
}
