//! Routes for classes and their unique values.

use std::sync::Arc;

use axum::{
    Json,
    extract::{Request, State},
    http::Uri,
    response::Response,
};
use cairn_api_types::{ClassVersion, Page, Problem, UNIQUE_VALUES_MAX, UniqueAssets, UniqueValues};
use cairn_ledger::ids::Height;
use cairn_query::{At, Query};
use cairn_search::{Label, Row, Rows, Selection};

use super::{
    filters::{AsOf, Paging, class_name, unknown_class},
    lists::{List, Shown, whole},
    openapi::{CommonFailures, NotFound},
    parameters::{QueryParameters, parse_number},
    respond,
};
use crate::{
    Api, ApiState, PathSegment,
    body::require_json,
    certified::malformed_path,
    error::ApiError,
    reads::{asset_ids::mistake, assets::resolve_height, catalog::class_at},
    with_height,
};

/// Maximum size of a body with unique values.
const VALUES_BYTES_MAX: usize = 1024 * 1024;

/// List classes
///
/// The current version of each class, in the order in which the classes were first declared.
#[utoipa::path(
    get,
    path = "/api/v2/classes",
    operation_id = "list_classes",
    tag = "classes",
    params(Paging, AsOf),
    responses((status = 200, description = "A page", body = Page<ClassVersion>), CommonFailures),
)]
pub(super) async fn list(State(api): ApiState, uri: Uri) -> Response {
    let all =
        Selection { labels: vec![Label::NewClass], ..Selection::all(Rows::Classes, Height(0)) };
    respond(List::new(all, &[]).page(&api, &uri, item).await)
}

fn item(query: &Query, row: &Row, as_of: Height) -> Shown<ClassVersion> {
    let class = class_at(query, row, as_of)?;
    let bytes = class.definition.get().len();
    Ok(whole(class, bytes))
}

/// A class
///
/// A version of a class with its definition. The keys that it lists have not agreed to that: the `issuers` of
/// `/api/v2/assets/{id}`, with the `id` of this response, are those who declared it. On a shard to which the
/// class was carried, `id` is a delivery: ask the first shard who declared it.
#[utoipa::path(
    get,
    path = "/api/v2/classes/{name}",
    operation_id = "get_class",
    tag = "classes",
    params(
        ("name" = String, Path, description = "The name of the class; or, without `version`, the id of an asset for its own version"),
        ("version" = Option<u64>, Query, description = "The version; by default the current one"),
        AsOf,
    ),
    responses((status = 200, description = "The class", body = ClassVersion), NotFound, CommonFailures),
)]
pub(super) async fn one(
    State(api): ApiState,
    PathSegment(name): PathSegment,
    uri: Uri,
) -> Response {
    respond(version_of(&api, &name, &uri).await)
}

async fn version_of(api: &Arc<Api>, name: &str, uri: &Uri) -> Result<Response, ApiError> {
    let parameters = QueryParameters::parse_and_wait(api, uri, &["version", "as_of"]).await?;
    let version =
        parameters.read("version", "a whole number", |it| parse_number(it)?.try_into().ok())?;
    let height = resolve_height(api, parameters.height("as_of")?).await?;
    // A name is shorter than an id.
    let class = if let (Ok(asset), None) = (name.parse(), version) {
        let read = move |query: &Query| {
            let absent = || {
                mistake(query, asset, height)
                    .unwrap_or_else(|| ApiError::missing("class of the asset", asset, height))
            };
            let found = query.class_of_asset(asset, height)?.ok_or_else(absent);
            Ok(At { height, found })
        };
        Some(api.read(read).await?.found?)
    } else {
        class_name(name).ok_or_else(malformed_path)?;
        read_class(api, name, version, height).await?
    };
    let name = version.map_or_else(|| name.to_owned(), |it| format!("{name} in version {it}"));
    Ok(with_height(height, Json(class.ok_or_else(|| ApiError::missing("class", name, height))?)))
}

pub(super) async fn read_class(
    api: &Arc<Api>,
    name: &str,
    version: Option<u32>,
    height: Height,
) -> Result<Option<ClassVersion>, ApiError> {
    let Some(name) = class_name(name) else { return Ok(None) };
    let read = move |query: &Query| Ok(At { height, found: query.class(&name, version, height)? });
    Ok(api.read(read).await?.found)
}

/// The asset with a unique value
///
/// Values are compared by the rule of the class. Those of fields that are unique together are joined by `+`, or are a
/// JSON array. `assets` has one element, which is null if no asset has the value.
#[utoipa::path(
    get,
    path = "/api/v2/unique-values",
    operation_id = "get_unique_value",
    tag = "classes",
    params(
        ("class" = String, Query, description = "The name of the class"),
        ("field" = String, Query, description = "One of its unique fields"),
        ("value" = String, Query, description = "The value"),
    ),
    responses((status = 200, description = "The asset", body = UniqueAssets), CommonFailures),
)]
pub(super) async fn unique_value(State(api): ApiState, uri: Uri) -> Response {
    respond(value_in_query(&api, &uri).await)
}

async fn value_in_query(api: &Arc<Api>, uri: &Uri) -> Result<Response, ApiError> {
    let parameters =
        QueryParameters::parse_and_wait(api, uri, &["class", "field", "value"]).await?;
    let [class, field, value] = ["class", "field", "value"].map(|name| {
        let missing = || ApiError::Value { name, wanted: "must be given".to_owned() };
        parameters.text(name).map(str::to_owned).ok_or_else(missing)
    });
    look_up(api, UniqueValues { class: class?, field: field?, values: vec![value?] }, None).await
}

/// The assets with many unique values
///
/// The same for up to 1,000 values, all at one height. It changes nothing, and needs the right to read.
#[utoipa::path(
    post,
    path = "/api/v2/unique-values",
    operation_id = "find_unique_values",
    tag = "classes",
    params(
        ("former" = Option<u32>, Query, description = "With 1, the record that took each value last, also if it is deleted or has another value now; with 2, the one before it, and so on", minimum = 1),
    ),
    request_body = UniqueValues,
    responses(
        (status = 200, description = "The assets", body = UniqueAssets),
        (status = 413, description = "The body is larger than 1 MiB (`BODY_TOO_LARGE`)", body = Problem, content_type = "application/problem+json"),
        (status = 415, description = "The body is not `application/json` (`MEDIA_TYPE`)", body = Problem, content_type = "application/problem+json"),
        CommonFailures
    ),
)]
pub(super) async fn unique_values(State(api): ApiState, request: Request) -> Response {
    respond(values_in_body(&api, request).await)
}

async fn values_in_body(api: &Arc<Api>, request: Request) -> Result<Response, ApiError> {
    let parameters = QueryParameters::parse_and_wait(api, request.uri(), &["former"]).await?;
    let former = parameters.text("former").map(|text| {
        let wanted = "must be a whole number from 1".to_owned();
        let back = text.parse::<u32>().ok().filter(|it| *it > 0);
        back.ok_or(ApiError::Value { name: "former", wanted })
    });
    let former = former.transpose()?;
    let asked: UniqueValues =
        json_body(api, request, "`class`, `field` and strings in `values`").await?;
    if asked.values.len() > UNIQUE_VALUES_MAX {
        let wanted = format!("must be at most {UNIQUE_VALUES_MAX}: send several requests");
        return Err(ApiError::Value { name: "values", wanted });
    }
    look_up(api, asked, former).await
}

/// Reads a body with unique values, which is an object with these `members`.
pub(super) async fn json_body<T: serde::de::DeserializeOwned>(
    api: &Arc<Api>,
    request: Request,
    members: &str,
) -> Result<T, ApiError> {
    require_json(request.headers())?;
    serde_json::from_slice(&api.body(request, VALUES_BYTES_MAX).await?).map_err(|error| {
        let wanted = format!("must be an object with {members}: {:.200}", error.to_string());
        ApiError::Value { name: "body", wanted }
    })
}

/// A wrong class or field is an error, so that it does not look like a value that is free.
async fn look_up(
    api: &Arc<Api>,
    asked: UniqueValues,
    former: Option<u32>,
) -> Result<Response, ApiError> {
    let UniqueValues { class, field, values } = asked;
    let height = api.latest();
    let class =
        read_class(api, &class, None, height).await?.ok_or_else(|| unknown_class(&class))?;
    let unique = class.parse().map_err(|why| ApiError::Internal(why.to_string()))?.unique;
    let Some(field) = [format!("{field}?"), field].into_iter().rfind(|it| unique.contains(it))
    else {
        let wanted = format!("must be a unique field of `{}`: [{}]", class.name, unique.join(", "));
        return Err(ApiError::Value { name: "field", wanted });
    };
    let read = api.read(move |query| {
        let found = match former {
            Some(back) => query.former_records(&class.name, &field, &values, back, height)?,
            None => query.unique_assets(&class.name, &field, &values, height)?,
        };
        Ok(At { height, found })
    });
    Ok(with_height(height, Json(UniqueAssets { assets: read.await?.found, as_of: height })))
}
