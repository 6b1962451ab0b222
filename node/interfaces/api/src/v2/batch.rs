//! `POST /api/v2/transactions`: submits one transaction or a list.
//!
//! The transactions of a list are checked and submitted together. Each has its own result, and
//! invalid ones do not affect the others, except the members of their group.

use std::{
    collections::{HashMap, HashSet},
    sync::Arc,
};

use axum::{
    Json,
    extract::{Request, State},
    http::{HeaderMap, StatusCode, header},
    response::Response,
};
use cairn_api_types::{Problem, Report, TransactionStatus, schema};
use cairn_ledger::{
    ids::{Height, TransactionId},
    refusal::Refusal,
    transaction::Admitted,
};
use utoipa::ToSchema;

use super::{
    super::{
        Api, ApiState,
        access::charge,
        admission::{AdmissionResult, RejectedTransaction},
        error::ApiError,
        submission_trace::SubmissionTrace,
        submit::{Wait, submit, validators},
        with_height,
    },
    certify::certify,
    parameters::QueryParameters,
    respond,
    slices::{self, Form, NotAList},
    transactions::{alone, read_status},
};
use cairn_mempool::{Conflict, SubmitOutcome, check_group_size};
use cairn_query::Decision;
use cairn_telemetry::traces::TraceStage;

/// Maximum number of transactions in a request.
const ITEMS_MAX: usize = 1000;

/// Maximum size of a body in bytes. It is enough for a full list of small transactions.
const BODY_BYTES_MAX: usize = 4 * 1024 * 1024;

/// One signed transaction, or a list of up to 1,000. Invalid ones of a list are reported in the list of results.
/// Give a generated client the signed bytes: a model that drops a null or adds an empty list changes the id.
#[derive(ToSchema)]
#[expect(dead_code, reason = "only its schema is used")]
#[schema(as = Sent)]
pub(super) struct SubmittedBody(serde_json::Value);

/// One report, or one for each transaction of a list.
#[derive(ToSchema)]
#[serde(untagged)]
#[expect(dead_code, reason = "only its schema is used")]
pub(super) enum Reports {
    /// The report on a single transaction.
    One(Report),
    /// One report for each transaction, in order.
    Many(Vec<Report>),
    /// With `certify=true`, the receipt.
    Receipt(schema::Receipt),
}

/// Maximum size of a single transaction's body. It is larger than the maximum size of a
/// transaction, so that a slightly larger one gets a specific error.
const SINGLE_BYTES_MAX: usize = 1024 * 1024;

/// Submit transactions
///
/// The body is one transaction, or up to 1,000 as an array or with one on each line
/// (`application/x-ndjson`). Each transaction of a list has its own result, in order, and invalid
/// ones do not affect the others. It is safe to submit a transaction again: the response has its
/// current status.
///
/// A single transaction that is rejected results in a problem document; in a list, its report has a
/// `reason`.
///
/// The members of a group stand next to each other in a list, in their order. A member that is sent as
/// a single transaction is pending until this validator has the others.
#[utoipa::path(
    post,
    path = "/api/v2/transactions",
    operation_id = "send_transactions",
    tag = "transactions",
    params(
        ("wait" = Option<String>, Query, description = "When to respond. `accepted` (default): once the transaction is pending; `committed`: once it is decided", pattern = "^(accepted|committed)$"),
        ("certify" = Option<bool>, Query, description = "For one transaction that is expired or committed: lets a block refuse it, and responds with the receipt of that refusal"),
        ("checkpoint" = Option<u64>, Query, description = "With `certify`: the height of the checkpoint in the trust file that will verify the receipt"),
        ("Cairn-Group-Members" = Option<String>, Header, description = "For one member of a group: the hashes of all members in their order, separated by commas. The validator then holds no other transaction for this group"),
    ),
    request_body(
        description = "Signed transactions of the BigchainDB 2.0 specification, at most 4 MiB together, 64 KiB each",
        content((SubmittedBody = "application/json"), (String = "application/x-ndjson")),
    ),
    responses(
        (status = 200, description = "The transaction is decided; for a list, the reports in its order", body = Reports),
        (status = 202, description = "The transaction is pending", body = Report),
        (status = 400, description = "The transaction is invalid", body = Problem, content_type = "application/problem+json"),
        (status = 408, description = "The body was not received in time", body = Problem, content_type = "application/problem+json"),
        (status = 409, description = "An input is spent, a pending transaction spends it, the idempotency key is used, or the terms conflict with the ledger", body = Problem, content_type = "application/problem+json"),
        (status = 413, description = "Too large", body = Problem, content_type = "application/problem+json"),
        (status = 415, description = "`Content-Type` must be application/json or application/x-ndjson", body = Problem, content_type = "application/problem+json"),
        (status = 429, description = "Too many requests; retry after `Retry-After`", body = Problem, content_type = "application/problem+json"),
        (status = 500, description = "This validator cannot read or write its store", body = Problem, content_type = "application/problem+json"),
        (status = 503, description = "The mempool is full, or there is no decision yet. `outcome` is `unknown` then; read the status by id later", body = Problem, content_type = "application/problem+json"),
        (status = 507, description = "The disk is full", body = Problem, content_type = "application/problem+json"),
    ),
)]
pub async fn post(State(api): ApiState, request: Request) -> Response {
    let submission = SubmissionTrace::begin(&api, &request);
    respond(submission.finish(take(&api, request, &submission).await))
}

async fn take(
    api: &Arc<Api>,
    request: Request,
    submission: &SubmissionTrace,
) -> Result<Response, ApiError> {
    let parameters = QueryParameters::parse(request.uri(), &["wait", "certify", "checkpoint"])?;
    let wait = wait_of(&parameters, api)?;
    let certified_from = certified_from(&parameters)?;
    let lines = is_lines(request.headers())?;
    let (head, body) = request.into_parts();
    let received = api.bodies.read(&head, body, BODY_BYTES_MAX).await?;
    submission.reach(TraceStage::Received);
    if received.bytes.iter().all(u8::is_ascii_whitespace) {
        return Err(ApiError::BodyEmpty);
    }
    let items = match slices::form(&received.bytes, lines) {
        Form::Object => {
            charge(&head.extensions, 1)?;
            if received.bytes.len() > SINGLE_BYTES_MAX {
                return Err(ApiError::BodyTooLarge(SINGLE_BYTES_MAX));
            }
            let bytes = Arc::from(received.bytes.as_slice());
            return match certified_from {
                // Boxed, so that the other requests do not allocate and copy its state.
                Some(checkpoint) => Box::pin(certify(api, bytes, checkpoint, submission)).await,
                None => take_one(api, bytes, wait, submission).await,
            };
        }
        Form::Array | Form::Lines if certified_from.is_some() => {
            let text = "needs one transaction as application/json; of a group, any one member";
            return Err(ApiError::Parameter { name: "certify", text });
        }
        Form::Array => slices::array(&received.bytes, ITEMS_MAX)
            .map_err(|NotAList { what, at }| ApiError::BatchSyntax { what, at })?,
        Form::Lines => slices::lines(&received.bytes, ITEMS_MAX),
    };
    if items.len() > ITEMS_MAX {
        return Err(ApiError::BatchLimit(ITEMS_MAX));
    }
    charge(&head.extensions, items.len())?;
    let items = items.into_iter().map(|item| Arc::from(&received.bytes[item])).collect();
    let reports = take_many(api, items, wait, submission).await?;
    let height = reports.iter().map(|report| report.as_of).max();
    Ok(with_height(height.unwrap_or_else(|| api.query.height()), Json(reports)))
}

/// The checkpoint of the receipt, if the request asks for one.
fn certified_from(parameters: &QueryParameters) -> Result<Option<Height>, ApiError> {
    match (parameters.boolean("certify")?, parameters.height("checkpoint")?) {
        (Some(true), checkpoint) => Ok(Some(checkpoint.unwrap_or(Height(0)))),
        (_, None) => Ok(None),
        (_, Some(_)) => Err(ApiError::Parameter { name: "checkpoint", text: "needs certify=true" }),
    }
}

fn wait_of(parameters: &QueryParameters, api: &Api) -> Result<Wait, ApiError> {
    let words =
        [("accepted", Wait::Accepted), ("committed", Wait::Committed(api.settings.commit_timeout))];
    Ok(parameters.word("wait", &words)?.unwrap_or(Wait::Accepted))
}

/// Whether the body has one transaction on each line.
fn is_lines(headers: &HeaderMap) -> Result<bool, ApiError> {
    let kind = headers.get(header::CONTENT_TYPE).and_then(|value| value.to_str().ok());
    let kind = kind.and_then(|kind| kind.split(';').next()).map(str::trim);
    match kind.map(str::to_ascii_lowercase).as_deref() {
        Some("application/json") => Ok(false),
        Some("application/x-ndjson" | "application/ndjson") => Ok(true),
        _ => Err(ApiError::MediaType),
    }
}

async fn take_one(
    api: &Arc<Api>,
    bytes: Arc<[u8]>,
    wait: Wait,
    submission: &SubmissionTrace,
) -> Result<Response, ApiError> {
    let answer = api.admission.one(submission.client, bytes, wait).await?;
    submission.reach(TraceStage::Checked);
    let admitted = match answer {
        Ok(admitted) => admitted,
        // The transaction is committed already, which is reported as a success.
        Err(RejectedTransaction { id: Some(id), refusal: Refusal::Duplicate(_), .. }) => {
            submission.joined();
            return Ok(alone(StatusCode::OK, already(api, id).await?));
        }
        Err(rejected) => return Err(rejected.into()),
    };
    let id = admitted.id();
    may_spend(api, &admitted)?;
    let resubmitted = api.mempool.is_pending(&id);
    let height = api.query.height();
    match submit(api, vec![admitted], wait, submission).await?.pop() {
        None => {
            let report = Report::new(Some(id), TransactionStatus::Pending, height);
            Ok(alone(StatusCode::ACCEPTED, report.resubmitted(resubmitted)))
        }
        Some(SubmitOutcome::Committed(place)) => {
            let report = Report::committed(id, place, height);
            Ok(alone(StatusCode::OK, report.resubmitted(resubmitted)))
        }
        Some(SubmitOutcome::Refused(_, why)) => Err(ApiError::Decided(id, why)),
        Some(SubmitOutcome::Unknown) => {
            Err(ApiError::undecided(api, id, api.settings.commit_timeout))
        }
    }
}

/// The result of admission for one transaction of a list.
enum Item {
    Rejected(RejectedTransaction),
    /// A pending transaction spends an input of it or of its group, or the group is too large.
    NotTaken(TransactionId, ApiError),
    Admitted(Arc<Admitted>),
}

impl Item {
    fn admitted(&self) -> Option<Arc<Admitted>> {
        if let Self::Admitted(admitted) = self { Some(Arc::clone(admitted)) } else { None }
    }
}

async fn take_many(
    api: &Arc<Api>,
    items: Vec<Arc<[u8]>>,
    wait: Wait,
    submission: &SubmissionTrace,
) -> Result<Vec<Report>, ApiError> {
    let height = api.query.height();
    let answers = for_mempool(api, api.admission.many(submission.client, items).await?);
    submission.reach(TraceStage::Checked);
    let admitted: Vec<Arc<Admitted>> = answers.iter().filter_map(Item::admitted).collect();
    let ids = admitted.iter().map(|admitted| admitted.id());
    let mut sent: HashSet<TransactionId> = ids.filter(|id| api.mempool.is_pending(id)).collect();
    let mut outcomes = submit(api, admitted, wait, submission).await?.into_iter();
    let mut reports = Vec::with_capacity(answers.len());
    for answer in answers {
        reports.push(match answer {
            Item::Rejected(RejectedTransaction {
                id: Some(id),
                refusal: Refusal::Duplicate(_),
                ..
            }) => already(api, id).await?,
            Item::Rejected(rejected) => {
                let report = Report::new(rejected.id, TransactionStatus::Refused, height);
                let failure = ApiError::from(rejected);
                report.because(failure.reason())
            }
            Item::NotTaken(id, failure) => {
                let report = Report::new(Some(id), TransactionStatus::Refused, height);
                report.because(failure.reason())
            }
            Item::Admitted(admitted) => {
                let id = admitted.id();
                let report = match outcomes.next() {
                    None => Report::new(Some(id), TransactionStatus::Pending, height),
                    Some(outcome) => report(id, outcome, height, api),
                };
                report.resubmitted(!sent.insert(id))
            }
        });
    }
    Ok(reports)
}

/// Finds the admitted transactions that the mempool takes: of a group, all members or none. One that spends an output of
/// a transaction that is not taken gets the same answer, because a block could only refuse it.
fn for_mempool(api: &Api, checked: Vec<AdmissionResult>) -> Vec<Item> {
    let mut items = Vec::with_capacity(checked.len());
    let mut unit = Vec::new();
    let mut not_taken = HashMap::<TransactionId, ApiError>::new();
    for answer in checked {
        match answer {
            Err(rejected) => items.push(Item::Rejected(rejected)),
            Ok(admitted) => unit.push(admitted),
        }
        let size = match unit.first().and_then(|first| first.group()) {
            Some(group) if unit.len() < group.size => continue,
            Some(_) => check_group_size(&unit, validators(api)).map_err(ApiError::Group),
            None => Ok(()),
        };
        let mut spent = unit.iter().flat_map(|it| it.inputs()).filter_map(|it| it.spends);
        let of_maker = spent.find_map(|it| not_taken.get(&it.transaction)).cloned();
        let taken = size
            .and(of_maker.map_or(Ok(()), Err))
            .and_then(|()| unit.iter().try_for_each(|it| may_spend(api, it)));
        if let Err(failure) = &taken {
            not_taken.extend(unit.iter().map(|it| (it.id(), failure.clone())));
        }
        items.extend(unit.drain(..).map(|admitted| match &taken {
            Ok(()) => Item::Admitted(admitted),
            Err(failure) => Item::NotTaken(admitted.id(), failure.clone()),
        }));
    }
    items
}

fn report(id: TransactionId, outcome: SubmitOutcome, as_of: Height, api: &Api) -> Report {
    match outcome {
        SubmitOutcome::Committed(place) => Report::committed(id, place, as_of),
        SubmitOutcome::Refused(place, why) => Report::refused(id, place, &why, as_of),
        SubmitOutcome::Unknown => {
            let failure = ApiError::undecided(api, id, api.settings.commit_timeout);
            Report::new(Some(id), TransactionStatus::Unknown, as_of).because(failure.reason())
        }
    }
}

/// Rejects a transaction whose input a pending transaction spends. Concurrent requests may both
/// pass this check; then the block refuses one of them.
fn may_spend(api: &Api, transaction: &Admitted) -> Result<(), ApiError> {
    match api.mempool.find_conflict(transaction) {
        Some(Conflict { output, spender }) => Err(ApiError::InputPending { output, by: spender }),
        None => Ok(()),
    }
}

/// The report on a transaction that admission found to be committed already.
async fn already(api: &Arc<Api>, id: TransactionId) -> Result<Report, ApiError> {
    let (_, answer) = read_status(api, id).await?;
    match answer.found {
        Some(Decision::Committed(place)) => {
            Ok(Report::committed(id, place, answer.height).resubmitted(true))
        }
        // The state has the transaction, but the index does not have it yet.
        Some(Decision::Refused(..)) | None => {
            Ok(Report::new(Some(id), TransactionStatus::Committed, answer.height).resubmitted(true))
        }
    }
}
