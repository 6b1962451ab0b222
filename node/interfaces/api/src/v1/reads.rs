//! Routes for outputs, blocks and validators.

use std::sync::Arc;

use axum::{
    Json,
    extract::State,
    http::{StatusCode, Uri},
    response::Response,
};
use base64::prelude::{BASE64_STANDARD, Engine as _};
use cairn_ledger::ids::{Height, TransactionId};
use cairn_query::{At, Spent};
use serde::Serialize;
use serde_json::{Value, json};

use super::{
    parameters::{Parameters, exact_id},
    respond,
    transactions::json_array,
};
use crate::{Api, ApiState, PathSegment, error::ApiError, json_text, with_height};

/// `GET /api/v1/outputs?public_key&spent`.
pub(super) async fn outputs(State(api): ApiState, uri: Uri) -> Response {
    respond(outputs_of(&api, &uri).await)
}

async fn outputs_of(api: &Arc<Api>, uri: &Uri) -> Result<Response, ApiError> {
    let parameters = Parameters::of(uri);
    let owner = Parameters::required("public_key", parameters.key("public_key")?)?;
    let spent = match parameters.boolean("spent")? {
        None => Spent::Either,
        Some(true) => Spent::Yes,
        Some(false) => Spent::No,
    };
    parameters.only(&["public_key", "spent"])?;
    let answer = match owner {
        Some(owner) => api.read(move |query| query.outputs_of(&owner, spent)).await?,
        None => At { height: api.query.height(), found: Vec::new() },
    };
    // A part of the list would be taken for the balance of the key.
    let most = api.query.list_max();
    if answer.found.len() > most {
        return Err(ApiError::TooMuch(format!(
            "the key has more than {most} such outputs: ask with spent=false, or read /api/v2/outputs by pages"
        )));
    }
    let rows = answer.found.iter().map(|output| OutputFields {
        output_index: output.index,
        transaction_id: output.transaction,
    });
    Ok(with_height(answer.height, Json(rows.collect::<Vec<_>>())))
}

#[derive(Serialize)]
struct OutputFields {
    output_index: u32,
    transaction_id: TransactionId,
}

/// `GET /api/v1/blocks/{height}`.
pub(super) async fn block(State(api): ApiState, PathSegment(height): PathSegment) -> Response {
    respond(block_at(&api, &height).await)
}

async fn block_at(api: &Arc<Api>, height: &str) -> Result<Response, ApiError> {
    // BigchainDB's router matches digits only.
    let digits = height.bytes().all(|byte| byte.is_ascii_digit());
    let height = height.parse().ok().filter(|_| digits).map(Height).ok_or(ApiError::NotFound)?;
    let answer = api.read(move |query| query.block(height)).await?;
    // BigchainDB stores no blocks without transactions, and returns this for every height up to the
    // last, including that of the genesis.
    let transactions = match answer.found {
        None if height == Height(0) => Vec::new(),
        found => found.ok_or(ApiError::NotFound)?,
    };
    let mut text = format!("{{\"height\":{height},\"transactions\":").into_bytes();
    text.extend_from_slice(&json_array(&transactions));
    text.push(b'}');
    Ok(with_height(answer.height, json_text(StatusCode::OK, text)))
}

/// `GET /api/v1/blocks?transaction_id`.
pub(super) async fn blocks(State(api): ApiState, uri: Uri) -> Response {
    respond(blocks_with(&api, &uri).await)
}

async fn blocks_with(api: &Arc<Api>, uri: &Uri) -> Result<Response, ApiError> {
    let parameters = Parameters::of(uri);
    let id = Parameters::required("transaction_id", parameters.text("transaction_id")?)?;
    parameters.only(&["transaction_id"])?;
    // BigchainDB compares texts, so an invalid hash is in no block.
    let answer = match exact_id(&id) {
        Some(id) => api.read(move |query| query.block_of(&id)).await?,
        None => At { height: api.query.height(), found: None },
    };
    Ok(with_height(answer.height, Json(Vec::from_iter(answer.found))))
}

/// `GET /api/v1/validators`.
pub(super) async fn validators(State(api): ApiState) -> Json<Value> {
    let validators = api.query.validators_at(api.query.height().next());
    let validators = validators.validators().iter().map(|validator| {
        json!({
            "public_key": {"type": "ed25519-base64", "value": BASE64_STANDARD.encode(validator.consensus_key.0)},
            "voting_power": validator.power,
        })
    });
    Json(validators.collect())
}
