//! Routes that submit and read transactions.

use std::{collections::HashSet, sync::Arc, time::Duration};

use axum::{
    extract::{Request, State},
    http::{StatusCode, Uri},
    response::Response,
};
use cairn_ledger::{ids::TransactionId, json::Strictness, refusal::Refusal, transaction};
use parking_lot::Mutex;

use super::{
    super::{
        Api, ApiState, PathSegment,
        access::charge,
        admission::RejectedTransaction,
        error::ApiError,
        json_text,
        submission_trace::SubmissionTrace,
        submit::{Wait, submit},
        with_height,
    },
    parameters::{Mode, Parameters, exact_id},
    respond,
};
use cairn_mempool::SubmitOutcome;
use cairn_query::ROWS_BYTES_MAX;
use cairn_telemetry::traces::TraceStage;

/// Larger than the maximum size of a transaction, so that a slightly larger one gets a specific
/// message.
const BODY_BYTES_MAX: usize = 1024 * 1024;

/// How long `mode=commit` waits, as in BigchainDB. Its drivers wait for 20 s.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(10);

/// `POST /api/v1/transactions`: the response is 202 with the request's body.
pub(super) async fn post(State(api): ApiState, request: Request) -> Response {
    let submission = SubmissionTrace::begin(&api, &request);
    respond(submission.finish(take(&api, request, &submission).await))
}

async fn take(
    api: &Arc<Api>,
    request: Request,
    submission: &SubmissionTrace,
) -> Result<Response, ApiError> {
    let mode = Parameters::of(request.uri()).mode()?;
    let (head, body) = request.into_parts();
    charge(&head.extensions, 1)?;
    let received = api.bodies.read(&head, body, BODY_BYTES_MAX).await?;
    let bytes: Arc<[u8]> = Arc::from(received.bytes.as_slice());
    submission.reach(TraceStage::Received);
    let timeout = api.settings.commit_timeout.min(COMMIT_TIMEOUT);
    let (wait, _awaited) = match mode {
        Mode::Async | Mode::Sync => (Wait::Accepted, None),
        Mode::Commit => {
            let awaited =
                api.awaited.enter(&bytes).map_err(|by| sent_again(by, Arc::clone(&bytes)))?;
            (Wait::Committed(timeout), awaited)
        }
    };
    let answer = api.admission.one(submission.client, Arc::clone(&bytes), wait).await?;
    submission.reach(TraceStage::Checked);
    let admitted = answer.map_err(|rejected| failure(rejected, bytes))?;
    let id = admitted.id();
    let height = match submit(api, vec![admitted], wait, submission).await?.pop() {
        None => api.query.height(),
        Some(SubmitOutcome::Committed(place)) => place.height,
        Some(SubmitOutcome::Refused(_, why)) => return Err(ApiError::Decided(id, why)),
        Some(SubmitOutcome::Unknown) => return Err(ApiError::undecided(api, id, timeout)),
    };
    Ok(with_height(height, json_text(StatusCode::ACCEPTED, received.bytes)))
}

fn failure(rejected: RejectedTransaction, bytes: Arc<[u8]>) -> ApiError {
    match rejected.refusal {
        Refusal::Duplicate(by) => {
            spent_by_itself(by, bytes).map_or_else(|| rejected.into(), ApiError::Refused)
        }
        _ => rejected.into(),
    }
}

fn sent_again(id: TransactionId, bytes: Arc<[u8]>) -> ApiError {
    ApiError::Refused(spent_by_itself(id, bytes).unwrap_or(Refusal::Duplicate(id)))
}

/// BigchainDB looks at inputs first: those of a TRANSFER that is sent again are spent, by itself.
fn spent_by_itself(by: TransactionId, bytes: Arc<[u8]>) -> Option<Refusal> {
    let parsed = transaction::parse(bytes, Strictness::Strict).ok()?;
    let spent = parsed.inputs().iter().find_map(|input| input.spends)?;
    Some(Refusal::DoubleSpend { spent: spent.transaction, by })
}

/// Transactions for whose decision a client waits. Of two clients that send the same one at the same
/// time with `mode=commit`, one fails, as in BigchainDB.
#[derive(Debug, Default)]
pub(in super::super) struct Awaited(Mutex<HashSet<TransactionId>>);

/// Ends the wait for a transaction.
struct AwaitedEntry<'a>(&'a Awaited, TransactionId);

impl Awaited {
    /// The error is the id of a transaction that is awaited already.
    fn enter(&self, bytes: &[u8]) -> Result<Option<AwaitedEntry<'_>>, TransactionId> {
        let Some(id) = transaction::claimed_id(bytes) else { return Ok(None) };
        if !self.0.lock().insert(id) {
            // Other parties have a member of a group too, and must not make its sender fail.
            let parsed = transaction::parse(bytes.into(), Strictness::Strict);
            return if parsed.is_ok_and(|it| it.group().is_some()) { Ok(None) } else { Err(id) };
        }
        Ok(Some(AwaitedEntry(self, id)))
    }
}

impl Drop for AwaitedEntry<'_> {
    fn drop(&mut self) {
        self.0.0.lock().remove(&self.1);
    }
}

/// `GET /api/v1/transactions/{id}`.
pub(super) async fn one(State(api): ApiState, PathSegment(id): PathSegment) -> Response {
    respond(find(&api, &id).await)
}

async fn find(api: &Arc<Api>, id: &str) -> Result<Response, ApiError> {
    // An invalid hash is the id of no transaction.
    let id = exact_id(id).ok_or(ApiError::NotFound)?;
    let answer = api.read(move |query| query.transaction(&id)).await?;
    let bytes = answer.found.ok_or(ApiError::NotFound)?;
    Ok(with_height(answer.height, json_text(StatusCode::OK, bytes.to_vec())))
}

/// `GET /api/v1/transactions?asset_id&operation&last_tx`.
pub(super) async fn list(State(api): ApiState, uri: Uri) -> Response {
    respond(of_asset(&api, &uri).await)
}

async fn of_asset(api: &Arc<Api>, uri: &Uri) -> Result<Response, ApiError> {
    let parameters = Parameters::of(uri);
    let operation = parameters.operation()?;
    let asset = Parameters::required("asset_id", parameters.hash("asset_id")?)?;
    let last = parameters.boolean("last_tx")?.unwrap_or(false);
    let answer = api.read(move |query| query.transactions_of(&asset, operation, last)).await?;
    // The last one of a part of the list would be taken for the present owner.
    let bytes: usize = answer.found.iter().map(|transaction| transaction.len()).sum();
    if answer.found.len() > api.query.list_max() || bytes >= ROWS_BYTES_MAX {
        return Err(ApiError::TooMuch(format!(
            "the asset has too many transactions for one answer: ask with last_tx=true, or read /api/v2/assets/{asset}/history by pages, as cairn asset history does"
        )));
    }
    Ok(with_height(answer.height, json_text(StatusCode::OK, array(&answer.found))))
}

/// A JSON array of the transactions, byte for byte as they were submitted.
pub(super) fn array(transactions: &[Arc<[u8]>]) -> Vec<u8> {
    let mut text = vec![b'['];
    for (at, transaction) in transactions.iter().enumerate() {
        if at > 0 {
            text.push(b',');
        }
        text.extend_from_slice(transaction);
    }
    text.push(b']');
    text
}
