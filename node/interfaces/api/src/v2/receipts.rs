//! Routes for the receipt of a place in a block, for the trust file of this chain, and to verify a
//! receipt with it.
//!
//! The last is for clients that cannot run the verifier themselves (`cairn verify receipt`, or the
//! WebAssembly module). Those that run it need not trust this validator.

use std::sync::Arc;

use axum::{
    Json,
    extract::{Path, Request, State, rejection::PathRejection},
    http::{HeaderMap, StatusCode, Uri, header},
    response::Response,
};
use cairn_api_types::{
    Fault, Problem, Proof, Recovery, Refusal, TransactionStatus, Verdict, schema,
};
use cairn_ledger::{
    block::Place,
    ids::{BlockId, ChainId, Height, TransactionId},
};
use cairn_verifier::{FILE_BYTES_MAX, Outcome, Proven, Trust, VerifyError};

use super::{
    super::{Api, ApiState, error::ApiError, json_text, with_height},
    federation::followed,
    openapi::{CommonFailures, NotFound},
    parameters::{QueryParameters, parse_number, stored},
    respond,
};
use cairn_query::{At, Query};

fn proof(proven: Proven) -> Proof {
    let Proven { chain, chain_id, transaction_id, outcome, height, index, .. } = proven;
    let Proven { block_id, time_ms, signers, signed_power, total_power, .. } = proven;
    let recoveries = proven.recoveries.iter();
    let recoveries =
        recoveries.map(|it| Recovery { height: it.height, block_id: BlockId(it.block_id) });
    let (outcome, refusal) = match outcome {
        Outcome::Committed => (TransactionStatus::Committed, None),
        Outcome::Refused { number, text } => {
            (TransactionStatus::Refused, Some(Refusal { number, text }))
        }
    };
    Proof {
        valid: true,
        chain,
        chain_id: ChainId(chain_id),
        transaction_id: transaction_id.map(TransactionId),
        outcome,
        refusal,
        height,
        index,
        block_id: BlockId(block_id),
        time_ms,
        signers,
        signed_power,
        total_power,
        recoveries: recoveries.collect(),
    }
}

/// The receipt of a place in a block
///
/// As the receipt of a transaction. An id leads only to the first decision; this also proves the
/// refusal of a duplicate, or of bytes without an id.
#[utoipa::path(
    get,
    path = "/api/v2/blocks/{height}/receipts/{index}",
    operation_id = "get_receipt_at",
    tag = "receipts",
    params(
        ("height" = u64, Path, description = "The block's height"),
        ("index" = u32, Path, description = "The index in the block, from 0"),
        ("checkpoint" = Option<u64>, Query, description = "The height of the checkpoint in the trust file that will verify it"),
    ),
    responses((status = 200, description = "The receipt", body = schema::Receipt), NotFound, CommonFailures),
)]
pub(super) async fn at_place(
    State(api): ApiState,
    path: Result<Path<(String, String)>, PathRejection>,
    uri: Uri,
) -> Response {
    let place = path.ok().and_then(|Path((height, index))| {
        Some(Place {
            height: Height(parse_number(&height)?),
            index: parse_number(&index)?.try_into().ok()?,
        })
    });
    respond(receipt_at(&api, place, &uri).await)
}

async fn receipt_at(api: &Arc<Api>, place: Option<Place>, uri: &Uri) -> Result<Response, ApiError> {
    let checkpoint = checkpoint(api, uri).await?.unwrap_or(Height(0));
    let place = place.ok_or(ApiError::NotFound)?;
    let answer = api.read(move |query| {
        let found = query.receipt_at(checkpoint, place)?;
        Ok(At { height: query.height(), found })
    });
    let At { height, found } = answer.await?;
    Ok(with_height(height, json_text(StatusCode::OK, found.ok_or(ApiError::NotFound)?)))
}

/// The parameter `checkpoint` of a route that has no other.
pub(super) async fn checkpoint(api: &Arc<Api>, uri: &Uri) -> Result<Option<Height>, ApiError> {
    QueryParameters::parse_and_wait(api, uri, &["checkpoint"]).await?.height("checkpoint")
}

/// The trust file
///
/// The genesis and the recoveries of this validator's chain. It is the word of one validator: compare
/// it with those of other members, as `cairn trust check` does.
#[utoipa::path(
    get,
    path = "/api/v2/trust",
    operation_id = "get_trust",
    tag = "receipts",
    params(("checkpoint" = Option<u64>, Query, description = "Adds the block at this height as checkpoint")),
    responses((status = 200, description = "The trust file", body = Object), NotFound, CommonFailures),
)]
pub(super) async fn trust(State(api): ApiState, uri: Uri) -> Response {
    respond(trust_file(&api, &uri).await)
}

async fn trust_file(api: &Arc<Api>, uri: &Uri) -> Result<Response, ApiError> {
    let checkpoint = checkpoint(api, uri).await?;
    stored(api, checkpoint.unwrap_or(Height(0))).await?;
    let height = followed(api).await?;
    let answer = api.read(move |query| {
        let found = checkpoint
            .map_or_else(|| Ok(Some(query.trust())), |it| query.trust_with_checkpoint(it))?;
        Ok(At { height, found })
    });
    let trust = answer.await?.found.ok_or(ApiError::NotFound)?;
    Ok(with_height(height, json_text(StatusCode::OK, trust.to_json())))
}

/// The route that verifies.
#[utoipa::path(
    post,
    path = "/api/v2/receipts/verify",
    operation_id = "verify_receipt",
    tag = "receipts",
    summary = "Check a receipt",
    description = "Checks a receipt against the chain of this validator, with its recoveries: the transaction, its \
        Merkle path, the header, and the signatures of more than two thirds of the voting power. \
        For an invalid receipt, the response has `valid: false`, the invalid field and the reason. \
        The same check runs offline with `cairn verify receipt` and in WebAssembly, where it does \
        not depend on this validator. At most 1 MiB.",
    request_body(
        content = Object,
        content_type = "application/json",
        description = "A receipt, as returned by `GET /api/v2/transactions/{id}/receipt`"
    ),
    responses(
        (status = 200, description = "The verdict", body = Verdict),
        (status = 413, description = "The body is larger than 1 MiB (`BODY_TOO_LARGE`)", body = Problem, content_type = "application/problem+json"),
        (status = 415, description = "The body is not `application/json` (`MEDIA_TYPE`)", body = Problem, content_type = "application/problem+json"),
        CommonFailures
    )
)]
pub(super) async fn verify(State(api): ApiState, request: Request) -> Response {
    respond(judge(&api, request).await)
}

async fn judge(api: &Arc<Api>, request: Request) -> Result<Response, ApiError> {
    QueryParameters::parse_and_wait(api, request.uri(), &[]).await?;
    if !is_json(request.headers()) {
        return Err(ApiError::MediaTypeJson);
    }
    let (head, body) = request.into_parts();
    let received = api.bodies.read(&head, body, FILE_BYTES_MAX).await?;
    if received.bytes.iter().all(u8::is_ascii_whitespace) {
        return Err(ApiError::BodyEmpty);
    }
    if received.bytes.trim_ascii_start().first() != Some(&b'{') {
        return Err(ApiError::ReceiptSyntax("a receipt is a JSON object".to_owned()));
    }
    followed(api).await?;
    // The trust file is parsed for each request, so that this is the same call as an auditor's.
    let answer = api.read(move |query| {
        let trust = Trust::read(query.trust().to_json().as_bytes());
        let found = trust.map(|trust| trust.verify(&received.bytes).and_then(|it| own(query, it)));
        Ok(At { height: query.height(), found })
    });
    let At { height, found } = answer.await?;
    let verdict = match found.map_err(|error| ApiError::Internal(error.to_string()))? {
        Ok(proven) => Verdict::Valid(proof(proven)),
        Err(VerifyError::Syntax { why, .. }) => return Err(ApiError::ReceiptSyntax(why)),
        Err(VerifyError::Field { field, wanted }) => {
            Verdict::Invalid(Fault { valid: false, field, reason: wanted })
        }
    };
    Ok(with_height(height, Json(verdict)))
}

/// Keys of earlier validators can sign a receipt for another block than this validator has.
fn own(query: &Query, proven: Proven) -> Result<Proven, VerifyError> {
    let stored = query.header(Height(proven.height)).ok().flatten().map(|header| header.id());
    match stored.filter(|id| id.0 != proven.block_id) {
        None => Ok(proven),
        Some(id) => Err(VerifyError::Field {
            field: "receipt.header".to_owned(),
            wanted: format!("this validator has another block at height {}: {id}", proven.height),
        }),
    }
}

pub(super) fn is_json(headers: &HeaderMap) -> bool {
    let kind = headers.get(header::CONTENT_TYPE).and_then(|value| value.to_str().ok());
    let kind = kind.and_then(|kind| kind.split(';').next()).map(str::trim);
    kind.is_some_and(|kind| kind.eq_ignore_ascii_case("application/json"))
}
