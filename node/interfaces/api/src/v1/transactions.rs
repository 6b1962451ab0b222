//! Routes that submit and read transactions.
//!
//! API v1 is that of BigchainDB, and answers as BigchainDB does. Its modes `async` and `sync` are the same here: both
//! respond once the transaction is checked and in the mempool.

use std::{sync::Arc, time::Duration};

use axum::{
    extract::{Request, State},
    http::{StatusCode, Uri},
    response::Response,
};
use cairn_ledger::{ids::TransactionId, json::Strictness, refusal::Refusal, transaction};
use cairn_mempool::SubmitOutcome;
use cairn_query::{At, ROWS_BYTES_MAX};
use cairn_telemetry::traces::TraceStage;

use super::{
    awaited::AlreadyAwaited,
    parameters::{Mode, V1Parameters, parse_exact_id},
    respond,
};
use crate::{
    Api, ApiState, PathSegment,
    access::charge_transactions,
    admission::RejectedTransaction,
    error::ApiError,
    json_text,
    submission_trace::SubmissionTrace,
    submit::{Wait, submit},
    with_height,
};

/// Maximum size of a body. It is larger than the maximum size of a transaction, so that a slightly larger
/// transaction gets a specific message.
const BODY_BYTES_MAX: usize = 1024 * 1024;

/// The longest wait of `mode=commit`, as in BigchainDB. It must end before BigchainDB's drivers give up, after 20 s.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(10);

/// `POST /api/v1/transactions`: the response is 202 with the request's body.
pub(super) async fn post(State(api): ApiState, request: Request) -> Response {
    let submission = SubmissionTrace::begin(&api, &request);
    let result = submit_body(&api, request, &submission).await;
    respond(result.inspect_err(|failure| submission.record_failure(failure)))
}

async fn submit_body(
    api: &Arc<Api>,
    request: Request,
    submission: &SubmissionTrace,
) -> Result<Response, ApiError> {
    let mode = V1Parameters::parse(request.uri()).mode()?;
    let (head, body) = request.into_parts();
    charge_transactions(&head.extensions, 1)?;
    let body = api.bodies.read(&head, body, BODY_BYTES_MAX).await?;
    let bytes: Arc<[u8]> = Arc::from(body.bytes.as_slice());
    submission.reach(TraceStage::Received);

    let timeout = api.settings.commit_timeout.min(COMMIT_TIMEOUT);
    let wait = match mode {
        Mode::Async | Mode::Sync => Wait::Accepted,
        Mode::Commit => Wait::Committed(timeout),
    };
    // While a registration lives, a second request that waits for the same transaction fails, as in BigchainDB. The
    // bytes are registered now, and the id only once admission has checked it: see `awaited`.
    let _bytes_registration = if mode == Mode::Commit {
        api.awaited.register_bytes(&bytes).map_err(|awaited| duplicate_error(awaited, &bytes))?
    } else {
        None
    };

    let result = api.admission.check_single(submission.client, Arc::clone(&bytes), wait).await?;
    submission.reach(TraceStage::Checked);
    let admitted = result.map_err(|rejected| rejection_error(rejected, Arc::clone(&bytes)))?;
    let id = admitted.id();
    let _id_registration = if mode == Mode::Commit {
        api.awaited.register_id(id, &bytes).map_err(|awaited| duplicate_error(awaited, &bytes))?
    } else {
        None
    };
    // Unlike API v2, this route also submits a transaction whose input a pending one spends. A block commits at most
    // one of the two.
    let outcome = submit(api, vec![admitted], wait, submission).await?.pop();
    let height = match outcome {
        // The client does not wait for the decision.
        None => api.query.height(),
        Some(SubmitOutcome::Committed(place)) => place.height,
        Some(SubmitOutcome::Refused(_, refusal)) => {
            return Err(ApiError::RefusedInBlock(id, refusal));
        }
        Some(SubmitOutcome::Unknown) => return Err(ApiError::undecided(api, id, timeout)),
    };
    Ok(with_height(height, json_text(StatusCode::ACCEPTED, body.bytes)))
}

fn duplicate_error(AlreadyAwaited(id): AlreadyAwaited, bytes: &Arc<[u8]>) -> ApiError {
    let double_spend = double_spend_by_itself(id, Arc::clone(bytes));
    ApiError::Refused(double_spend.unwrap_or(Refusal::Duplicate(id)))
}

fn rejection_error(rejected: RejectedTransaction, bytes: Arc<[u8]>) -> ApiError {
    if let Refusal::Duplicate(id) = rejected.refusal
        && let Some(double_spend) = double_spend_by_itself(id, bytes)
    {
        return ApiError::Refused(double_spend);
    }
    rejected.into()
}

/// BigchainDB checks inputs before ids, so it refuses a TRANSFER that is sent again as a double spend. `None` for a
/// transaction that spends nothing.
fn double_spend_by_itself(id: TransactionId, bytes: Arc<[u8]>) -> Option<Refusal> {
    let parsed = transaction::parse(bytes, Strictness::Strict).ok()?;
    let spent = parsed.inputs().iter().find_map(|input| input.spends)?;
    Some(Refusal::DoubleSpend { spent: spent.transaction, by: id })
}

/// `GET /api/v1/transactions/{id}`.
pub(crate) async fn one(State(api): ApiState, PathSegment(id): PathSegment) -> Response {
    respond(get_transaction(&api, &id).await)
}

async fn get_transaction(api: &Arc<Api>, id: &str) -> Result<Response, ApiError> {
    // An invalid hash is the id of no transaction.
    let id = parse_exact_id(id).ok_or(ApiError::NotFound)?;
    let At { height, found: bytes } = api.read(move |query| query.transaction(&id)).await?;
    let bytes = bytes.ok_or(ApiError::NotFound)?;
    Ok(with_height(height, json_text(StatusCode::OK, bytes.to_vec())))
}

/// `GET /api/v1/transactions?asset_id&operation&last_tx`.
pub(super) async fn list(State(api): ApiState, uri: Uri) -> Response {
    respond(list_transactions(&api, &uri).await)
}

async fn list_transactions(api: &Arc<Api>, uri: &Uri) -> Result<Response, ApiError> {
    let parameters = V1Parameters::parse(uri);
    let operation = parameters.operation()?;
    let asset = V1Parameters::required("asset_id", parameters.hash("asset_id")?)?;
    let only_last = parameters.boolean("last_tx")?.unwrap_or(false);
    let At { height, found: transactions } =
        api.read(move |query| query.transactions_of(&asset, operation, only_last)).await?;
    // The read stops at these limits. A partial list is an error, because a client would read the present owner from
    // its last transaction.
    let bytes: usize = transactions.iter().map(|transaction| transaction.len()).sum();
    if transactions.len() > api.query.list_max() || bytes >= ROWS_BYTES_MAX {
        return Err(ApiError::TooMuch(format!(
            "the asset has too many transactions for one answer: ask with last_tx=true, or read /api/v2/assets/{asset}/history by pages, as cairn asset history does"
        )));
    }
    Ok(with_height(height, json_text(StatusCode::OK, json_array(&transactions))))
}

/// A JSON array of the transactions, byte for byte as they were submitted.
pub(super) fn json_array(transactions: &[Arc<[u8]>]) -> Vec<u8> {
    let mut text = vec![b'['];
    for (index, transaction) in transactions.iter().enumerate() {
        if index > 0 {
            text.push(b',');
        }
        text.extend_from_slice(transaction);
    }
    text.push(b']');
    text
}
