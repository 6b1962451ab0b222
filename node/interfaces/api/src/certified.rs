//! `?certified=true`: the routes that take it, and their results after a given block.
//!
//! The ordinary handlers compute these results. They take their default height from [`Api::latest`],
//! which is pinned meanwhile, so that validators with different tips get the same bytes.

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
    v2::{
        described,
        parameters::{self, decode, stored},
    },
    with_height,
};

/// The routes whose results follow from the blocks up to a height alone.
const ROUTES: &[&str] = &[
    "/api/v2/accounts/{key}/balances",
    "/api/v2/accounts/{key}/escrows",
    "/api/v2/accounts/{key}/statement",
    "/api/v2/assets",
    "/api/v2/assets/count",
    "/api/v2/assets/{id}",
    "/api/v2/assets/{id}/history",
    "/api/v2/assets/{id}/holders",
    "/api/v2/assets/{id}/standing",
    "/api/v2/assets/{id}/supply",
    "/api/v2/bodies/{hash}",
    "/api/v2/classes",
    "/api/v2/classes/{name}",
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
    "/api/v2/unique-values",
    "/api/v2/validators",
];

const MEDIA_TYPE: &str = "application/vnd.cairn.certified+json";

/// Maximum length of a question, in bytes. The longest filter has 12 KiB when it is encoded.
pub const QUESTION_BYTES_MAX: usize = 16 * 1024;

/// Maximum size of a result, in bytes. As a JSON string it has at most twice as many, so its file is within
/// the verifier's limit.
const RESULT_BYTES_MAX: usize = 7 << 20;

tokio::task_local! {
    static PINNED: Pinned;
}

/// The heights of a result that is being computed.
struct Pinned {
    latest: Height,
    /// The height that the question has selected. A 404 has no other place for it.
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

/// Computes the results of questions, also those of peers. It has no other routes than [`ROUTES`].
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
        let failed = |error: ApiError| Box::new(error.to_v2_response());
        let mut request = Request::new(Body::empty());
        *request.uri_mut() = uri_of(question).map_err(failed)?;
        let mut router = self.0.clone();
        let pinned = Pinned { latest, selected: Cell::new(latest) };
        let answer = PINNED.scope(pinned, async move {
            let Ok(response) = router.call(request).await;
            (response, PINNED.with(|it| it.selected.get()))
        });
        let (response, height) = answer.await;
        let body = match response.status() {
            StatusCode::OK => to_bytes(response.into_body(), RESULT_BYTES_MAX).await.ok(),
            StatusCode::NOT_FOUND => return Ok(At { height, found: None }),
            _ => return Err(Box::new(response)),
        };
        let Some(text) = body.and_then(|bytes| String::from_utf8(bytes.into()).ok()) else {
            let why = "a certified result has at most 7 MiB: ask for a list, with a lower `limit`";
            return Err(failed(ApiError::TooMuch(why.to_owned())));
        };
        Ok(At { height, found: Some(text) })
    }
}

impl Api {
    /// Sets who collects signatures, once. Returns the source of the results that it needs.
    pub fn certify_with(self: &Arc<Self>, certifier: Arc<dyn Certify>) -> ReadResults {
        assert!(self.certifier.set(certifier).is_ok(), "the certifier is set once");
        let routes = described().into_iter().filter(|(path, _)| ROUTES.contains(path));
        let router = routes.fold(Router::new(), |router, (path, it)| router.route(path, it));
        // The default of 404 would be signed as an absence.
        ReadResults(
            router.fallback(async || other_route().to_v2_response()).with_state(Arc::clone(self)),
        )
    }

    /// The height of a read that names none: the last block, or that of a certified read.
    pub(crate) fn latest(&self) -> Height {
        pinned().unwrap_or_else(|| self.query.height())
    }
}

/// The latest block of the certified read that this task computes.
pub(crate) fn pinned() -> Option<Height> {
    PINNED.try_with(|it| it.latest).ok()
}

/// Notes the height that a question selects. A certified read fails for one above its latest block.
pub(crate) fn select(wanted: Height) -> Result<(), ApiError> {
    let checked = PINNED.try_with(|Pinned { latest, selected }| {
        selected.set(wanted);
        let error = ApiError::HeightNotReached { wanted, reached: *latest };
        if wanted <= *latest { Ok(()) } else { Err(error) }
    });
    checked.unwrap_or(Ok(()))
}

/// Answers a request with the parameter `certified`, so that no route ignores it. Passes on all others.
pub(crate) async fn intercept(
    api: &Arc<Api>,
    mut request: Request,
    next: Next,
) -> Result<Response, ApiError> {
    let pairs = request.uri().query().unwrap_or_default().split('&');
    let mut names = pairs.filter_map(|pair| decode(pair.split('=').next()?).ok());
    if !names.any(|name| name == "certified") {
        return Ok(next.run(request).await);
    }
    let question = request.uri().path_and_query().and_then(|it| Question::parse(it.as_str()));
    let question = question.ok_or_else(malformed)?;
    match question.parameter("certified").unwrap_or_default().to_ascii_lowercase().as_str() {
        // Boxed, so that the other requests do not allocate and copy its state.
        "true" if is_certifiable(&request) => Box::pin(answer(api, &question)).await,
        "true" => {
            request.extensions_mut().insert(Uncertifiable);
            let response = next.run(request).await;
            let lacks_method = response.status() == StatusCode::METHOD_NOT_ALLOWED;
            if lacks_method { Ok(response) } else { Err(other_route()) }
        }
        "false" => {
            let plain = question.without(&["certified"]).to_string();
            *request.uri_mut() = plain.parse().map_err(|_| malformed())?;
            Ok(next.run(request).await)
        }
        _ => Err(invalid("must be `true` or `false`")),
    }
}

/// Keeps a request that [`intercept`] refuses from its handler. It runs only for methods that the route has.
pub(crate) async fn stop_uncertifiable(request: Request) -> Result<Request, StatusCode> {
    match request.extensions().get::<Uncertifiable>() {
        Some(_) => Err(StatusCode::BAD_REQUEST),
        None => Ok(request),
    }
}

/// The error for a malformed id, key or name in a path. A proof of its absence would pass for one about the
/// value that was meant.
pub(crate) fn malformed_path() -> ApiError {
    match pinned() {
        Some(_) => ApiError::Parameter { name: "path", text: "has a malformed id, key or name" },
        None => ApiError::NotFound,
    }
}

/// Adds the parameters and the answer to the OpenAPI document.
pub(crate) fn describe(document: &mut Value) {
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

fn is_certifiable(request: &Request) -> bool {
    let route = request.extensions().get::<MatchedPath>();
    request.method() == Method::GET
        && route.is_some_and(|it| ROUTES.contains(&it.as_str().trim_end_matches('/')))
}

async fn answer(api: &Arc<Api>, asked: &Question) -> Result<Response, ApiError> {
    if !api.query.history().rules().certifies_reads() {
        return Err(invalid("needs protocol 3: upgrade the chain"));
    }
    let height = |name| {
        let height = asked.parameter(name).map_or(Some(Height(0)), parameters::height);
        height.ok_or(ApiError::Parameter { name, text: "must be a height (a whole number)" })
    };
    let question = asked.signed();
    let checkpoint = height("checkpoint")?;
    uri_of(&question)?;
    stored(api, height("min_height")?.max(checkpoint)).await?;
    let certifier = api.certifier.get().ok_or_else(|| invalid("is not served here"))?;
    match certifier.certify(&question, checkpoint).await {
        Ok(At { height, found }) => {
            Ok(with_height(height, ([(header::CONTENT_TYPE, MEDIA_TYPE)], found)))
        }
        Err(Uncertified::Failed(response)) => Ok(*response),
        Err(Uncertified::Unavailable(why)) => Err(ApiError::NotCertified(why)),
    }
}

/// Fails for a question that no validator signs.
fn uri_of(question: &Question) -> Result<Uri, ApiError> {
    if question.parameter("explain").is_some_and(|it| !it.eq_ignore_ascii_case("false")) {
        return Err(invalid("excludes `explain`, which differs between validators"));
    }
    let text = question.to_string();
    if text.len() > QUESTION_BYTES_MAX {
        return Err(invalid("needs a path and query of at most 16 KiB"));
    }
    text.parse().ok().filter(|_| *question == question.signed()).ok_or_else(malformed)
}

fn other_route() -> ApiError {
    invalid(
        "this route cannot be certified, only a GET of assets, outputs, accounts, transactions, \
         statements, classes or unique values in API v2",
    )
}

fn malformed() -> ApiError {
    ApiError::Parameter { name: "query", text: "must be percent-encoded, with each parameter once" }
}

fn invalid(text: &'static str) -> ApiError {
    ApiError::Parameter { name: "certified", text }
}
