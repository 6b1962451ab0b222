//! `?certified=true`: the routes that take it, and their results after a given block.
//!
//! The ordinary handlers compute these results. They take their default height from [`Api::latest_height`],
//! which is pinned meanwhile, so that validators with different tips get the same bytes.
//!
//! A *question* is the path and query of a read. Its *result* is the body of the answer, or the absence that a 404
//! reports.

use std::{cell::Cell, sync::Arc};

use axum::{
    Router,
    body::{Body, to_bytes},
    extract::{MatchedPath, Request},
    http::{Method, StatusCode, Uri, header},
    middleware::Next,
    response::Response,
};
use cairn_ledger::ids::Height;
use cairn_query::At;
use cairn_verifier::read::Question;
use serde_json::{Value, json};
use tower::Service as _;

use crate::{
    Api,
    error::ApiError,
    heights::wait_until_stored,
    readable::Readable,
    v2::{
        documented_routes,
        parameters::{parse_height, percent_decode},
    },
    with_height,
};

/// The routes whose results follow from the blocks up to a height alone.
const ROUTES: &[&str] = &[
    "/api/v2/accounts/{key}/balances",
    "/api/v2/accounts/{key}/escrows",
    "/api/v2/accounts/{key}/signer",
    "/api/v2/accounts/{key}/statement",
    "/api/v2/assets",
    "/api/v2/assets/count",
    "/api/v2/assets/{id}",
    "/api/v2/assets/{id}/ancestors",
    "/api/v2/assets/{id}/descendants",
    "/api/v2/assets/{id}/history",
    "/api/v2/assets/{id}/holders",
    "/api/v2/assets/{id}/standing",
    "/api/v2/assets/{id}/supply",
    "/api/v2/bodies/{hash}",
    "/api/v2/classes",
    "/api/v2/classes/{name}",
    "/api/v2/classes/{name}/admissions",
    "/api/v2/classes/{name}/freezes",
    "/api/v2/idempotency-keys/{payer}/{key}",
    "/api/v2/outputs",
    "/api/v2/records",
    "/api/v2/records/count",
    "/api/v2/records/{id}",
    "/api/v2/records/{id}/revisions",
    "/api/v2/revisions",
    "/api/v2/statements",
    "/api/v2/transactions",
    "/api/v2/transactions/count",
    "/api/v2/transactions/{id}",
    "/api/v2/transactions/{id}/group",
    "/api/v2/transactions/{id}/refunds",
    "/api/v2/unique-values",
    "/api/v2/validators",
];

const MEDIA_TYPE: &str = "application/vnd.cairn.certified+json";

/// Maximum length of a question, in bytes. It has room for the longest filter, whose 4 KiB can become 12 KiB when they
/// are percent-encoded.
pub const QUESTION_BYTES_MAX: usize = 16 * 1024;

/// Maximum size of a result, in bytes. The file of a certified read has the result as a JSON string, which takes at
/// most twice as many bytes. That leaves 2 MiB of the verifier's `READ_BYTES_MAX` for the rest of the file.
const RESULT_BYTES_MAX: usize = 7 << 20;

tokio::task_local! {
    static PINNED_HEIGHTS: PinnedHeights;
}

/// The heights of a result that is being computed.
struct PinnedHeights {
    /// The block after which the result is computed.
    latest: Height,
    /// The height that the question names, as with `as_of`, or else `latest`. It is kept here, because the body of a
    /// 404 does not have it.
    selected: Cell<Height>,
}

/// Marks a request that is routed only to find out whether its route has its method.
#[derive(Clone)]
struct Uncertifiable;

/// Collects the signatures of validators.
#[async_trait::async_trait]
pub trait Certify: std::fmt::Debug + Send + Sync {
    /// The file of a certified read, for a trust file with this checkpoint.
    async fn certify(
        &self,
        question: &Question,
        checkpoint: Height,
    ) -> Result<At<String>, Uncertified>;
}

/// Why a read is not certified.
#[derive(Debug)]
pub enum Uncertified {
    /// The route has answered with this error.
    Failed(Box<Response>),
    /// Too few validators have taken part, for this reason.
    Unavailable(String),
}

/// Computes the results of questions: those of clients, and those that other nodes ask this validator to sign. It has
/// no other routes than [`ROUTES`].
#[derive(Debug)]
pub struct ReadResults(Router);

impl ReadResults {
    /// The body of the answer after the stored block `latest`; `None` for a 404.
    ///
    /// # Errors
    /// The response for any other status.
    pub async fn compute(
        &self,
        question: &Question,
        latest: Height,
    ) -> Result<At<Option<String>>, Box<Response>> {
        let to_response = |error: ApiError| Box::new(error.to_v2_response());
        let mut request = Request::new(Body::empty());
        *request.uri_mut() = signable_uri(question).map_err(to_response)?;
        let mut router = self.0.clone();
        let pinned = PinnedHeights { latest, selected: Cell::new(latest) };
        let computing = PINNED_HEIGHTS.scope(pinned, async move {
            let Ok(response) = Readable::Everything.scope(router.call(request)).await;
            At { height: PINNED_HEIGHTS.with(|pinned| pinned.selected.get()), found: response }
        });
        let At { height, found: response } = computing.await;
        // A body above the limit becomes `None`, which is reported below. It is not signed as an absence.
        let body = match response.status() {
            StatusCode::OK => to_bytes(response.into_body(), RESULT_BYTES_MAX).await.ok(),
            StatusCode::NOT_FOUND => return Ok(At { height, found: None }),
            _ => return Err(Box::new(response)),
        };
        let Some(text) = body.and_then(|bytes| String::from_utf8(bytes.into()).ok()) else {
            let why = "a certified result has at most 7 MiB: ask for a list, with a lower `limit`";
            return Err(to_response(ApiError::TooMuch(why.to_owned())));
        };
        Ok(At { height, found: Some(text) })
    }
}

impl Api {
    /// Sets the service that collects signatures; it must be called only once. Returns the source of the results that
    /// this service needs.
    pub fn certify_with(self: &Arc<Self>, certifier: Arc<dyn Certify>) -> ReadResults {
        assert!(self.certifier.set(certifier).is_ok(), "the certifier is set once");
        let mut router = Router::new();
        for (path, handlers) in documented_routes() {
            if ROUTES.contains(&path) {
                router = router.route(path, handlers);
            }
        }
        // The default fallback is a 404, which would be signed as an absence.
        let router = router.fallback(async || route_not_certifiable().to_v2_response());
        ReadResults(router.with_state(Arc::clone(self)))
    }

    /// The height of a read that names none: the last block, or that of a certified read.
    pub(crate) fn latest_height(&self) -> Height {
        pinned_height().unwrap_or_else(|| self.query.height())
    }
}

/// The latest block of the certified read that this task computes.
pub(crate) fn pinned_height() -> Option<Height> {
    PINNED_HEIGHTS.try_with(|pinned| pinned.latest).ok()
}

/// Records the height that a question selects. A certified read fails for a height above its latest block. Outside of
/// a certified read, this does nothing.
pub(crate) fn select_height(wanted: Height) -> Result<(), ApiError> {
    let Some(latest) = pinned_height() else { return Ok(()) };
    PINNED_HEIGHTS.with(|pinned| pinned.selected.set(wanted));
    if wanted > latest {
        return Err(ApiError::HeightNotReached { wanted, reached: latest });
    }
    Ok(())
}

/// Answers a request with the parameter `certified`, so that no route ignores it. Passes on all other requests.
pub(crate) async fn intercept(
    api: &Arc<Api>,
    mut request: Request,
    next: Next,
) -> Result<Response, ApiError> {
    if !has_parameter_certified(request.uri()) {
        return Ok(next.run(request).await);
    }
    let question =
        request.uri().path_and_query().and_then(|target| Question::parse(target.as_str()));
    let question = question.ok_or_else(malformed_query)?;
    match question.parameter("certified").unwrap_or_default().to_ascii_lowercase().as_str() {
        // The future is boxed, so that the other requests do not allocate and copy its state.
        "true" if is_certifiable(&request) => Box::pin(certify_read(api, &question)).await,
        "true" => {
            // A wrong method is reported first, and only the router knows the methods of a route.
            request.extensions_mut().insert(Uncertifiable);
            let response = next.run(request).await;
            let lacks_method = response.status() == StatusCode::METHOD_NOT_ALLOWED;
            if lacks_method { Ok(response) } else { Err(route_not_certifiable()) }
        }
        "false" => {
            let plain_target = question.without(&["certified"]).to_string();
            *request.uri_mut() = plain_target.parse().map_err(|_| malformed_query())?;
            Ok(next.run(request).await)
        }
        _ => Err(invalid_certified("must be `true` or `false`")),
    }
}

/// Stops a request that is marked [`Uncertifiable`] before its handler. It runs only for methods that the route has.
/// [`intercept`] replaces the response, so any status but 405 will do.
pub(crate) async fn stop_uncertifiable(request: Request) -> Result<Request, StatusCode> {
    match request.extensions().get::<Uncertifiable>() {
        Some(_) => Err(StatusCode::BAD_REQUEST),
        None => Ok(request),
    }
}

/// The error for a malformed id, key or name in a path. A certified read must not answer 404 for it, because
/// the proof of that absence could be taken for a proof about the value that was meant.
pub(crate) fn malformed_path() -> ApiError {
    match pinned_height() {
        Some(_) => ApiError::Parameter { name: "path", text: "has a malformed id, key or name" },
        None => ApiError::NotFound,
    }
}

/// Adds the parameters and the answer to the OpenAPI document.
pub(crate) fn add_to_openapi(document: &mut Value) {
    let parameters = [
        json!({
            "name": "certified", "in": "query", "required": false, "schema": {"type": "boolean"},
            "description": "Respond with a proof of the result or of its absence, which `cairn verify read` checks offline",
        }),
        json!({
            "name": "checkpoint", "in": "query", "required": false,
            "schema": {"type": "integer", "format": "int64", "minimum": 0},
            "description": "With `certified=true`: the height of the checkpoint in the trust file that will verify it",
        }),
    ];
    for path in ROUTES {
        let operation = &mut document["paths"][path]["get"];
        operation["parameters"].as_array_mut().expect("it is a route").extend(parameters.clone());
        operation["responses"]["200"]["content"][MEDIA_TYPE] =
            json!({"schema": {"type": "object"}});
    }
}

fn has_parameter_certified(uri: &Uri) -> bool {
    uri.query().unwrap_or_default().split('&').any(|pair| {
        let name = pair.split('=').next().unwrap_or_default();
        percent_decode(name).is_ok_and(|name| name == "certified")
    })
}

fn is_certifiable(request: &Request) -> bool {
    let Some(route) = request.extensions().get::<MatchedPath>() else { return false };
    request.method() == Method::GET && ROUTES.contains(&route.as_str().trim_end_matches('/'))
}

/// `requested` has all parameters of the request. Validators sign it without `certified`, `checkpoint` and
/// `min_height`.
async fn certify_read(api: &Arc<Api>, requested: &Question) -> Result<Response, ApiError> {
    if !api.query.history().rules().certifies_reads() {
        return Err(invalid_certified("needs protocol 3: upgrade the chain"));
    }
    let question = requested.signed();
    let checkpoint = height_parameter(requested, "checkpoint")?;
    // A question that no validator would sign fails here, before the wait.
    signable_uri(&question)?;
    let min_height = height_parameter(requested, "min_height")?;
    wait_until_stored(api, min_height.max(checkpoint)).await?;
    let certifier = api.certifier.get().ok_or_else(|| invalid_certified("is not served here"))?;
    match certifier.certify(&question, checkpoint).await {
        Ok(At { height, found: file }) => {
            Ok(with_height(height, ([(header::CONTENT_TYPE, MEDIA_TYPE)], file)))
        }
        Err(Uncertified::Failed(response)) => Ok(*response),
        Err(Uncertified::Unavailable(reason)) => Err(ApiError::NotCertified(reason)),
    }
}

/// A parameter that is a height; 0 if the question does not have it.
fn height_parameter(question: &Question, name: &'static str) -> Result<Height, ApiError> {
    let Some(text) = question.parameter(name) else { return Ok(Height(0)) };
    parse_height(text)
        .ok_or(ApiError::Parameter { name, text: "must be a height (a whole number)" })
}

/// The target of the request that computes the result. Fails for a question that no validator signs.
fn signable_uri(question: &Question) -> Result<Uri, ApiError> {
    if question.parameter("explain").is_some_and(|value| !value.eq_ignore_ascii_case("false")) {
        return Err(invalid_certified("excludes `explain`, which differs between validators"));
    }
    let text = question.to_string();
    if text.len() > QUESTION_BYTES_MAX {
        return Err(invalid_certified("needs a path and query of at most 16 KiB"));
    }
    // `certify_read` removes the parameters that are never signed, but another node could send a question with them.
    if *question != question.signed() {
        return Err(malformed_query());
    }
    text.parse().map_err(|_| malformed_query())
}

fn route_not_certifiable() -> ApiError {
    invalid_certified(
        "this route cannot be certified, only a GET of assets, records, revisions, outputs, accounts, \
         transactions, statements, classes, unique values or validators in API v2",
    )
}

fn malformed_query() -> ApiError {
    ApiError::Parameter { name: "query", text: "must be percent-encoded, with each parameter once" }
}

fn invalid_certified(text: &'static str) -> ApiError {
    ApiError::Parameter { name: "certified", text }
}
