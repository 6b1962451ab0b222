//! The route that answers many reads of single objects, each by the handler of its own route.

use std::{sync::Arc, time::Duration};

use axum::{
    Json,
    body::{Body, to_bytes},
    extract::{Path, Request, State},
    http::{HeaderValue, Uri, header},
    response::Response,
};
use cairn_api_types::{
    Problem,
    bulk::{BULK_READS_MAX, BulkAnswer, BulkAnswers, BulkRead, BulkReads},
};
use futures_util::{StreamExt as _, stream};

use super::{
    accounts, assets,
    classes::{self, parse_object, read_values_body},
    federation, idempotency, lineage,
    openapi::CommonFailures,
    parameters::QueryParameters,
    records, refunds, respond, select, signers, standing,
};
use crate::{
    Api, ApiState, HEIGHT, PathSegment, access::charge_further_request, error::ApiError, v1,
    with_height,
};

/// An answer takes no further read once it has so many bytes, or has taken so long.
const ANSWER_BYTES_MAX: usize = 4 << 20;
const ANSWER_WITHIN: Duration = Duration::from_secs(2);

/// So many reads count as one request of a rate. They cost about as much as an ordinary page.
const READS_PER_TOKEN: usize = 10;

/// So many reads run at once, because each may wait for TiKV.
const CONCURRENT_MAX: usize = 8;

/// Many reads at once
///
/// The answers of other routes, each at its own height, which is `min_height` or later. docs/reference/api-v2.md lists
/// these routes. It changes nothing, and needs the right to read.
#[utoipa::path(
    post,
    path = "/api/v2/reads",
    operation_id = "read_in_bulk",
    tag = "transactions",
    request_body = BulkReads,
    responses(
        (status = 200, description = "The answers, until these make 4 MiB or have taken 2 s", body = BulkAnswers),
        (status = 413, description = "The body is larger than 1 MiB (`BODY_TOO_LARGE`)", body = Problem, content_type = "application/problem+json"),
        (status = 415, description = "The body is not `application/json` (`MEDIA_TYPE`)", body = Problem, content_type = "application/problem+json"),
        CommonFailures
    ),
)]
pub(super) async fn many(State(api): ApiState, request: Request) -> Response {
    respond(read_in_bulk(api, request).await)
}

async fn read_in_bulk(api: Arc<Api>, request: Request) -> Result<Response, ApiError> {
    QueryParameters::parse_and_wait(&api, request.uri(), &[]).await?;
    let extensions = Arc::new(request.extensions().clone());
    let body = read_values_body(&api, request).await?;
    let BulkReads { reads } = parse_object(&body, "`reads`")?;
    if reads.len() > BULK_READS_MAX {
        let wanted = format!("must have at most {BULK_READS_MAX} `reads`");
        return Err(ApiError::Value { name: "body", wanted });
    }
    let height = api.latest_height();
    let deadline = tokio::time::sleep(ANSWER_WITHIN);
    let admitted = stream::iter(reads.into_iter().enumerate()).then(move |(number, read)| {
        let extensions = Arc::clone(&extensions);
        async move {
            if number > 0 && number.is_multiple_of(READS_PER_TOKEN) {
                charge_further_request(&extensions).await;
            }
            read
        }
    });
    let reading = admitted.map(move |read| answer(Arc::clone(&api), read));
    let mut reading = reading.buffered(CONCURRENT_MAX).boxed();
    // The first read has no deadline, so that every request makes progress.
    let mut next = reading.next().await;
    let mut further = reading.take_until(deadline).boxed();
    let mut answers = Vec::new();
    let mut bytes = 0;
    while let Some(answer) = next {
        bytes += answer.body.as_ref().map_or(0, |body| body.get().len());
        answers.push(answer);
        if bytes >= ANSWER_BYTES_MAX {
            break;
        }
        next = further.next().await;
    }
    Ok(with_height(height, Json(BulkAnswers { answers })))
}

async fn answer(api: Arc<Api>, read: BulkRead) -> BulkAnswer {
    let latest = api.latest_height();
    let (head, body) = respond(run_handler(api, read).await).into_parts();
    let height = head.headers.get(HEIGHT).and_then(|value| value.to_str().ok()?.parse().ok());
    let body = to_bytes(body, ANSWER_BYTES_MAX).await.ok();
    BulkAnswer {
        status: head.status.as_u16(),
        height: height.unwrap_or(latest.0),
        body: body.and_then(|bytes| serde_json::from_slice(&bytes).ok()),
    }
}

/// Another target is no 404, which a client would take for the absence of an object.
async fn run_handler(api: Arc<Api>, read: BulkRead) -> Result<Response, ApiError> {
    let unserved = || ApiError::Parameter { name: "target", text: "cannot be read in bulk" };
    let uri: Uri = read.target.parse().map_err(|_| unserved())?;
    let path = read.target.split('?').next().and_then(|path| path.strip_prefix("/api/"));
    let segments = Vec::from_iter(path.unwrap_or_default().split('/'));
    let segment = |text: &str| PathSegment(text.to_owned());
    let api = State(api);
    if let Some(body) = &read.body {
        let mut request = Request::new(Body::from(body.get().to_owned()));
        *request.uri_mut() = uri;
        let json = HeaderValue::from_static("application/json");
        request.headers_mut().insert(header::CONTENT_TYPE, json);
        return match segments[..] {
            ["v2", "claims"] => Ok(records::claims(api, request).await),
            ["v2", "unique-values"] => Ok(classes::unique_values(api, request).await),
            _ => Err(unserved()),
        };
    }
    Ok(match segments[..] {
        ["v1", "transactions", id] => v1::transaction(api, segment(id)).await,
        ["v2", "status"] => federation::status(api, uri, None).await,
        // A wait for an index that is being built would end the answer after its first read.
        ["v2", "accounts", key, "balances"] => {
            accounts::get_balances(&api, key, &uri, Duration::ZERO).await?
        }
        ["v2", "accounts", key, "statement"] => accounts::statement(api, segment(key), uri).await,
        ["v2", "accounts", key, "signer"] => signers::signer(api, segment(key), uri).await,
        ["v2", "assets", id] if id != "count" => assets::one(api, segment(id), uri).await,
        ["v2", "assets", id, "standing"] => standing::of_asset(api, segment(id), uri).await,
        ["v2", "assets", id, "descendants"] => lineage::descendants(api, segment(id), uri).await,
        ["v2", "classes", name] => classes::one(api, segment(name), uri).await,
        ["v2", "classes", name, "freezes"] => standing::freezes(api, segment(name), uri).await,
        ["v2", "records", id] if id != "count" => records::one(api, segment(id), uri).await,
        ["v2", "idempotency-keys", payer, key] => {
            idempotency::one(api, Ok(Path((payer.to_owned(), key.to_owned()))), uri).await
        }
        ["v2", "transactions", id, "refunds"] => refunds::of_payment(api, segment(id), uri).await,
        ["v2", "outputs"] if needs_no_search(&uri) => select::outputs(api, uri).await,
        _ => return Err(unserved()),
    })
}

/// Whether a query selects only the unspent outputs of an asset, or those of one key.
fn needs_no_search(uri: &Uri) -> bool {
    QueryParameters::parse(uri, &["asset_id", "public_key", "spent", "limit", "sort"]).is_ok_and(
        |query| {
            query.has("asset_id")
                && query.text("sort").is_none_or(|sort| sort == "-height")
                && (query.has("public_key") || query.text("spent") == Some("false"))
        },
    )
}
