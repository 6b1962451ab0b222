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
    parameters::{V1Parameters, parse_exact_id},
    respond,
    transactions::json_array,
};
use crate::{
    Api, ApiState, PathSegment, error::ApiError, json_text, v2::parameters::parse_number,
    with_height,
};

/// `GET /api/v1/outputs?public_key&spent`.
pub(super) async fn outputs(State(api): ApiState, uri: Uri) -> Response {
    respond(list_outputs(&api, &uri).await)
}

async fn list_outputs(api: &Arc<Api>, uri: &Uri) -> Result<Response, ApiError> {
    let parameters = V1Parameters::parse(uri);
    let owner = V1Parameters::required("public_key", parameters.public_key("public_key")?)?;
    let spent = match parameters.boolean("spent")? {
        None => Spent::Either,
        Some(true) => Spent::Yes,
        Some(false) => Spent::No,
    };
    parameters.reject_unknown(&["public_key", "spent"])?;
    let At { height, found: outputs } = match owner {
        Some(owner) => api.read(move |query| query.outputs_of(&owner, spent)).await?,
        None => At { height: api.query.height(), found: Vec::new() },
    };
    // The read stops one output beyond `list_max`. A partial list is an error, because a client would take its sum for
    // the balance of the key.
    let list_max = api.query.list_max();
    if outputs.len() > list_max {
        return Err(ApiError::TooMuch(format!(
            "the key has more than {list_max} such outputs: ask with spent=false, or read /api/v2/outputs by pages"
        )));
    }
    let rows = outputs.iter().map(|output| OutputFields {
        output_index: output.index,
        transaction_id: output.transaction,
    });
    Ok(with_height(height, Json(rows.collect::<Vec<_>>())))
}

#[derive(Serialize)]
struct OutputFields {
    output_index: u32,
    transaction_id: TransactionId,
}

/// `GET /api/v1/blocks/{height}`.
pub(super) async fn block(State(api): ApiState, PathSegment(height): PathSegment) -> Response {
    respond(get_block(&api, &height).await)
}

async fn get_block(api: &Arc<Api>, height: &str) -> Result<Response, ApiError> {
    // BigchainDB's router matches digits only.
    let height = parse_number(height).map(Height).ok_or(ApiError::NotFound)?;
    let At { height: as_of, found: block } = api.read(move |query| query.block(height)).await?;
    let transactions = match block {
        Some(transactions) => transactions,
        // BigchainDB returns a block for every height up to the last, also an empty one for 0. Here 0 is the height of
        // the genesis, which is no block.
        None if height == Height(0) => Vec::new(),
        None => return Err(ApiError::NotFound),
    };
    let mut text = format!("{{\"height\":{height},\"transactions\":").into_bytes();
    text.extend_from_slice(&json_array(&transactions));
    text.push(b'}');
    Ok(with_height(as_of, json_text(StatusCode::OK, text)))
}

/// `GET /api/v1/blocks?transaction_id`.
pub(super) async fn blocks(State(api): ApiState, uri: Uri) -> Response {
    respond(find_blocks(&api, &uri).await)
}

async fn find_blocks(api: &Arc<Api>, uri: &Uri) -> Result<Response, ApiError> {
    let parameters = V1Parameters::parse(uri);
    let id = V1Parameters::required("transaction_id", parameters.text("transaction_id")?)?;
    parameters.reject_unknown(&["transaction_id"])?;
    // BigchainDB compares texts, so an invalid hash is in no block.
    let At { height, found: block_height } = match parse_exact_id(&id) {
        Some(id) => api.read(move |query| query.block_of(&id)).await?,
        None => At { height: api.query.height(), found: None },
    };
    Ok(with_height(height, Json(Vec::from_iter(block_height))))
}

/// `GET /api/v1/validators`.
pub(super) async fn validators(State(api): ApiState) -> Json<Value> {
    // The current validators are those that vote on the next block. Unlike API v2, this route does not wait for the
    // history of the federation, so it still lists the former validators until a new epoch has begun.
    let validators = api.query.validators_at(api.query.height().next());
    let validators = validators.validators().iter().map(|validator| {
        json!({
            "public_key": {"type": "ed25519-base64", "value": BASE64_STANDARD.encode(validator.consensus_key.0)},
            "voting_power": validator.power,
        })
    });
    Json(validators.collect())
}
