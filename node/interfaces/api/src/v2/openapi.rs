//! Generates the OpenAPI document from the handlers, and serves an interactive page for it.
//!
//! Each handler documents its own route. Common parts are added here: `min_height`, `Cairn-Height`,
//! and the list of codes.

use std::sync::{Arc, LazyLock};

use axum::{
    extract::State,
    http::{HeaderName, StatusCode, Uri, header},
    response::{IntoResponse, Response},
};
use cairn_api_types::{Problem, codes};
use serde_json::{Value, json};
use utoipa::{IntoResponses, OpenApi};

use super::{
    accounts, assets, batch, blocks, bulk, classes, digests, erasures, federation, feed, funds,
    idempotency, lineage, links, lookups, motions, moves, parameters::QueryParameters, policy,
    receipts, records, refunds, related, select, signers, standing, stream, transactions,
};
use crate::{ApiState, PathSegment, certified, error::ApiError, json_text};

/// It does not exist.
#[derive(IntoResponses)]
#[response(status = 404, content_type = "application/problem+json")]
#[expect(dead_code, reason = "only its schema is used")]
pub(super) struct NotFound(Problem);

/// Failures that every route may return.
#[derive(IntoResponses)]
#[expect(dead_code, reason = "only its schema is used")]
pub(super) enum CommonFailures {
    /// A parameter is unknown or invalid, or the cursor belongs to another query. The detail names
    /// the valid values.
    #[response(status = 400, content_type = "application/problem+json")]
    Wrong(Problem),
    /// The answer needs blocks that this node has pruned. The detail names who has them.
    #[response(status = 410, content_type = "application/problem+json")]
    Pruned(Problem),
    /// The rate limit is exceeded. Retry after the time in `Retry-After`.
    #[response(status = 429, content_type = "application/problem+json")]
    TooMany(Problem),
    /// This validator cannot read its store.
    #[response(status = 500, content_type = "application/problem+json")]
    Internal(Problem),
    /// The requested height is not stored here yet, or the validator stops. Retry after the time in
    /// `Retry-After`, or use another validator.
    #[response(status = 503, content_type = "application/problem+json")]
    NotNow(Problem),
}

/// The routes that read the search index.
const SEARCH_ROUTES: [&str; 13] = [
    "allowances",
    "assets",
    "assets/count",
    "assets/{id}/descendants",
    "classes",
    "outputs",
    "policy/proposals",
    "records",
    "records/count",
    "revisions",
    "statements",
    "transactions",
    "transactions/count",
];

#[derive(OpenApi)]
#[openapi(
    info(
        title = "Cairn API v2",
        description = include_str!("openapi.md"),
        license(name = "Apache-2.0", identifier = "Apache-2.0"),
    ),
    servers((url = "/", description = "This validator")),
    tags(
        (name = "transactions", description = "Submit transactions, and read their status and receipts"),
        (name = "assets", description = "Assets and their provenance"),
        (name = "classes", description = "Classes of assets, and the policy on who may create"),
        (name = "records", description = "Assets whose data changes by revisions"),
        (name = "outputs", description = "Outputs and their owners"),
        (name = "accounts", description = "Balances, account statements, holders and supply"),
        (name = "erasures", description = "The removal of data, and its confirmation by the validators"),
        (name = "links", description = "Links to other ledgers, and the moves of shares over them"),
        (name = "blocks", description = "Blocks, headers and certificates"),
        (name = "federation", description = "Validators, and the status of this one"),
        (name = "receipts", description = "Proofs that transactions were decided"),
        (name = "stream", description = "Events of decided transactions and blocks"),
    ),
    paths(
        federation::index,
        batch::post,
        transactions::one,
        transactions::receipt,
        idempotency::one,
        select::assets,
        assets::one,
        assets::history,
        lineage::descendants,
        lineage::ancestors,
        standing::of_asset,
        standing::admissions,
        standing::freezes,
        signers::signer,
        signers::allowances,
        signers::allowance,
        records::list,
        records::count,
        records::one,
        records::revisions,
        records::all_revisions,
        records::claims,
        select::outputs,
        select::count_assets,
        select::transactions,
        select::count_transactions,
        select::statements,
        related::group,
        refunds::of_payment,
        related::body,
        related::spender,
        classes::list,
        classes::one,
        classes::unique_value,
        classes::unique_values,
        lookups::many,
        bulk::many,
        funds::many,
        policy::in_force,
        policy::votes,
        policy::proposals,
        motions::votes,
        accounts::holders,
        accounts::supply,
        accounts::balances,
        accounts::statement,
        accounts::escrows,
        erasures::list,
        erasures::unproven,
        erasures::one,
        erasures::plan,
        links::list,
        links::one,
        links::votes,
        links::notices,
        links::deliver,
        moves::list,
        moves::one,
        blocks::list,
        blocks::one,
        blocks::header,
        federation::validators,
        federation::elections,
        federation::observers,
        federation::status,
        receipts::at_place,
        receipts::verify,
        receipts::trust,
        digests::certified,
        digests::inclusion,
        digests::consistency,
        feed::get,
        stream::get,
        openapi,
    ),
)]
struct Document;

/// The OpenAPI document.
fn document() -> Value {
    let mut document = serde_json::to_value(Document::openapi()).expect("it has text keys only");
    for path in document["paths"].as_object_mut().into_iter().flat_map(|paths| paths.values_mut()) {
        for (method, operation) in path.as_object_mut().into_iter().flatten() {
            add_common_parts(method, operation);
        }
    }
    for route in SEARCH_ROUTES {
        let responses = &mut document["paths"][format!("/api/v2/{route}")]["get"]["responses"];
        responses["501"] = responses["500"].clone();
        responses["501"]["description"] = "This node keeps no search index".into();
    }
    certified::add_to_openapi(&mut document);
    document["components"]["securitySchemes"]["bearer"] = json!({
        "type": "http",
        "scheme": "bearer",
        "description": "An API key or an OpenID Connect token, where the validator asks for one",
    });
    document["components"]["schemas"]["Problem"]["properties"]["code"]["enum"] =
        codes::all().iter().map(|code| code.name).collect();
    adapt_to_generators(&mut document);
    document
}

/// Adds the failures and the headers that every operation has, and `min_height` and `stale` to each `GET`.
fn add_common_parts(method: &str, operation: &mut Value) {
    // Access control is configured for each validator, so every route may return these.
    let access_failures = [
        ("401", "A valid key or token is required"),
        ("403", "The key or token does not have the required right"),
        ("408", "The request timed out"),
    ];
    for (status, description) in access_failures {
        let responses = &mut operation["responses"];
        if responses[status].is_null() {
            responses[status] = problem_response(description);
        }
    }
    operation["responses"]["431"] =
        problem_response("The head of the request is too large (`HEAD_TOO_LARGE`)");
    // The empty alternative makes the token optional.
    operation["security"] = json!([{}, {"bearer": []}]);

    let parameters = &mut operation["parameters"];
    if parameters.is_null() {
        *parameters = json!([]);
    }
    if method == "get" {
        let min_height = json!({
            "name": "min_height",
            "in": "query",
            "required": false,
            "description": "Wait shortly until this height is stored here, otherwise respond with 503. \
                            Use the height of your last write to read it.",
            "schema": {"type": "integer", "format": "int64", "minimum": 0},
        });
        let stale = json!({
            "name": "stale",
            "in": "query",
            "required": false,
            "description": "Accept old data from a node that no quorum confirms, in place of 503 `NOT_CURRENT`",
            "schema": {"type": "boolean"},
        });
        parameters.as_array_mut().expect("it is a list").extend([min_height, stale]);
    }

    for (status, response) in operation["responses"].as_object_mut().into_iter().flatten() {
        response["headers"]["Cairn-Height"] = json!({
            "description": "The height at which the response is valid",
            "schema": {"type": "integer", "format": "int64", "minimum": 0},
        });
        if status == "429" || status == "503" {
            response["headers"]["Retry-After"] = json!({
                "description": "Seconds to wait before a retry; only if a retry can succeed",
                "schema": {"type": "integer", "minimum": 1},
            });
        }
    }
}

/// Rewrites some schemas into equivalent forms, from which openapi-generator makes clients that work.
fn adapt_to_generators(document: &mut Value) {
    let schemas = &mut document["components"]["schemas"];
    // `Sent` is the body of a submission: an array, or else a transaction. Generators ignore `if`, so their clients
    // take the signed bytes as they are. For `oneOf` they would demand a model, which can change the bytes and the id.
    schemas["Sent"]["if"] = json!({"type": "array"});
    schemas["Sent"]["else"] = json!({"$ref": "#/components/schemas/Transaction"});
    // A generated Go client validates the alternatives of a `oneOf`, and fails on a nullable field with a pattern.
    let reports = schemas["Reports"].as_object_mut().expect("a schema is an object");
    let alternatives = reports.remove("oneOf").expect("an untagged enum has alternatives");
    reports.insert("anyOf".to_owned(), alternatives);
    // In Go, the constants of all enums share one namespace, so each constant gets its schema's name as a prefix.
    for (name, schema) in schemas.as_object_mut().into_iter().flatten() {
        if let Some(values) = schema["enum"].as_array() {
            let values = values.iter().filter_map(Value::as_str);
            let constants = values.map(|value| constant_name(name, value)).collect();
            schema["x-enum-varnames"] = constants;
        }
    }
    // The route gives this body only a media type. The schema marks it as raw bytes.
    let delivery = &mut document["paths"]["/api/v2/links/{name}/deliveries"]["post"];
    delivery["requestBody"]["content"]["application/octet-stream"]["schema"] =
        json!({"type": "string", "format": "binary"});
}

/// `ASSET_KIND_POLICY_VOTE` for the value `policy_vote` of the schema `AssetKind`.
fn constant_name(schema: &str, value: &str) -> String {
    let mut name = String::new();
    for letter in schema.chars() {
        if letter.is_ascii_uppercase() && !name.is_empty() {
            name.push('_');
        }
        name.push(letter);
    }
    format!("{name}_{value}").to_ascii_uppercase()
}

fn problem_response(description: &str) -> Value {
    let schema = json!({"schema": {"$ref": "#/components/schemas/Problem"}});
    json!({"description": description, "content": {"application/problem+json": schema}})
}

/// The document as text, as stored in `docs/openapi.json`.
pub(crate) fn document_text() -> String {
    format!("{:#}\n", document())
}

/// OpenAPI document
///
/// The OpenAPI document of this API.
#[utoipa::path(
    get,
    path = "/api/v2/openapi.json",
    operation_id = "get_openapi",
    tag = "federation",
    responses((status = 200, description = "OpenAPI 3.1", body = Object), CommonFailures),
)]
pub(super) async fn openapi(State(api): ApiState, uri: Uri) -> Response {
    static TEXT: LazyLock<String> = LazyLock::new(document_text);
    match QueryParameters::parse_and_wait(&api, &uri, &[]).await {
        Ok(_) => json_text(StatusCode::OK, TEXT.as_str()),
        Err(failure) => failure.to_v2_response(),
    }
}

/// The page loads only files from this server.
const CONTENT_SECURITY_POLICY: &str = "default-src 'self'; img-src 'self' data:; style-src 'self' 'unsafe-inline'; \
                      object-src 'none'; base-uri 'none'; frame-ancestors 'none'";

/// Redirects to the path with a trailing slash, because the page's files have relative URLs.
pub(super) async fn redirect_to_page() -> Response {
    (StatusCode::PERMANENT_REDIRECT, [(header::LOCATION, "docs/")]).into_response()
}

/// The interactive page.
pub(super) async fn page() -> Response {
    serve_file("index.html")
}

/// The scripts and styles of the page, and its copy of the document.
pub(super) async fn page_file(PathSegment(path): PathSegment) -> Response {
    // The page's copy of the document names the server relative to itself, which also holds below a path prefix.
    static DOCUMENT: LazyLock<String> = LazyLock::new(|| {
        let mut document = document();
        document["servers"][0]["url"] = json!("../../..");
        document.to_string()
    });
    match path.as_str() {
        // `PathSegment` is empty for a path that is not UTF-8, and `serve_file` would answer that with `index.html`.
        "" => ApiError::NotFound.to_v2_response(),
        "openapi.json" => json_text(StatusCode::OK, DOCUMENT.as_str()),
        path => serve_file(path),
    }
}

fn serve_file(path: &str) -> Response {
    static CONFIG: LazyLock<Arc<utoipa_swagger_ui::Config<'static>>> = LazyLock::new(|| {
        let config = utoipa_swagger_ui::Config::new(["./openapi.json"]);
        // By default the page would send the document's URL to an online validator.
        Arc::new(config.validator_url("none").display_request_duration(true))
    });
    let file = match utoipa_swagger_ui::serve(path, Arc::clone(&CONFIG)) {
        Ok(Some(file)) => file,
        Ok(None) => return ApiError::NotFound.to_v2_response(),
        Err(error) => return ApiError::Internal(error.to_string()).to_v2_response(),
    };
    let headers = [
        (header::CONTENT_TYPE, file.content_type.as_str()),
        (header::CONTENT_SECURITY_POLICY, CONTENT_SECURITY_POLICY),
        (HeaderName::from_static("x-content-type-options"), "nosniff"),
        (header::CACHE_CONTROL, "max-age=3600"),
    ];
    (headers, file.bytes.into_owned()).into_response()
}
