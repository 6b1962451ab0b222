//! Routes for classes and their unique values.

use std::{collections::BTreeSet, sync::Arc};

use axum::{
    Json,
    extract::{Request, State},
    http::Uri,
    response::Response,
};
use cairn_api_types::{ClassVersion, Page, Problem, UNIQUE_VALUES_MAX, UniqueAssets, UniqueValues};
use cairn_ledger::ids::{Height, TransactionId};
use cairn_query::{Query, StoreError};
use cairn_search::{Label, Row, Rows, Selection};
use serde::de::DeserializeOwned;

use super::{
    criteria::{parse_class_name, unknown_class},
    cursor::{Cursor, CursorScope},
    filters::{AsOf, Paging},
    lists::{List, RowItem},
    openapi::{CommonFailures, NotFound},
    parameters::{QueryParameters, parse_u32},
    respond,
};
use crate::{
    Api, ApiState, PathSegment, ReceivedBody,
    body::require_json,
    certified::malformed_path,
    error::ApiError,
    readable::Readable,
    reads::{asset_ids::later_transaction_error, assets::resolve_height, catalog::class_at},
    with_height,
};

/// Maximum size of a body with unique values.
const VALUES_BYTES_MAX: usize = 1024 * 1024;

/// List classes
///
/// The current version of each class, in the order in which the classes were first declared. A reader of classes gets
/// only those, by name.
#[utoipa::path(
    get,
    path = "/api/v2/classes",
    operation_id = "list_classes",
    tag = "classes",
    params(Paging, AsOf),
    responses((status = 200, description = "A page", body = Page<ClassVersion>), CommonFailures),
)]
pub(super) async fn list(State(api): ApiState, uri: Uri) -> Response {
    if let Readable::Classes(names) = Readable::current() {
        return respond(list_granted(&api, names, &uri).await);
    }
    let all_rows =
        Selection { labels: vec![Label::NewClass], ..Selection::all(Rows::Classes, Height(0)) };
    respond(List::new(all_rows, &[]).page(&api, &uri, read_listed_class).await)
}

async fn list_granted(
    api: &Arc<Api>,
    names: Arc<BTreeSet<String>>,
    uri: &Uri,
) -> Result<Response, ApiError> {
    let parameters =
        QueryParameters::parse_and_wait(api, uri, &["limit", "cursor", "as_of"]).await?;
    let limit = parameters.limit()?;
    let requested_height = parameters.height("as_of")?;
    let scope = CursorScope::new(api.query.genesis().chain(), "granted classes", &parameters);
    let cursor = Cursor::from_parameters(&parameters, &scope, requested_height)?;
    let cursor_height = cursor.as_ref().map(|cursor| cursor.as_of);
    let as_of = resolve_height(api, cursor_height.or(requested_height)).await?;
    let first = cursor.map(|cursor| cursor.token).unwrap_or_default();
    let reading = api.read_blocking(move |query| {
        let mut remaining = names.iter().filter(|name| name.as_bytes() >= first.as_slice());
        let mut items = Vec::new();
        for name in remaining.by_ref().take(limit) {
            items.extend(query.class(name, None, as_of)?);
        }
        let next = remaining.next().map(|name| Cursor { as_of, token: name.as_bytes().to_vec() });
        Ok(Page::new(as_of, items, next.map(|cursor| cursor.encode(&scope))))
    });
    Ok(with_height(as_of, Json(reading.await?)))
}

fn read_listed_class(
    query: &Query,
    row: &Row,
    as_of: Height,
) -> Result<RowItem<ClassVersion>, StoreError> {
    let class = class_at(query, row, as_of)?;
    let bytes = class.definition.get().len();
    Ok(RowItem::new(class, bytes))
}

/// A class
///
/// A version of a class with its definition. A definition can list any keys as administrators and issuers, without
/// their signatures. To learn who declared the version, read `issuers` from `/api/v2/assets/{id}`, with the `id` of
/// this response. On a shard to which the class was carried, `id` is a delivery, so ask the first shard instead.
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
    respond(get_class(&api, &name, &uri).await)
}

async fn get_class(api: &Arc<Api>, name: &str, uri: &Uri) -> Result<Response, ApiError> {
    let parameters = QueryParameters::parse_and_wait(api, uri, &["version", "as_of"]).await?;
    let version = parameters.parse_value("version", "a whole number", parse_u32)?;
    let height = resolve_height(api, parameters.height("as_of")?).await?;
    // No name of a class parses as an id, because names are shorter.
    if version.is_none()
        && let Ok(asset) = name.parse::<TransactionId>()
    {
        let class =
            api.read_blocking(move |query| read_class_of_asset(query, asset, height)).await?;
        return Ok(with_height(height, Json(class)));
    }
    if parse_class_name(name).is_none() {
        return Err(malformed_path());
    }
    match (read_class(api, name, version, height).await?, version) {
        (Some(class), _) => Ok(with_height(height, Json(class))),
        (None, None) => Err(ApiError::missing("class", name, height)),
        (None, Some(version)) => {
            Err(ApiError::missing("class", format!("{name} in version {version}"), height))
        }
    }
}

fn read_class_of_asset(
    query: &Query,
    asset: TransactionId,
    as_of: Height,
) -> Result<ClassVersion, ApiError> {
    if let Some(class) = query.class_of_asset(asset, as_of)? {
        return Ok(class);
    }
    let error = later_transaction_error(query, asset, as_of);
    Err(error.unwrap_or_else(|| ApiError::missing("class of the asset", asset, as_of)))
}

/// Reads a version of a class, by default the current one. `None` if none is readable, also for an invalid name.
pub(super) async fn read_class(
    api: &Api,
    name: &str,
    version: Option<u32>,
    height: Height,
) -> Result<Option<ClassVersion>, ApiError> {
    let name = parse_class_name(name).filter(|name| Readable::current().shows_class(name));
    let Some(name) = name else { return Ok(None) };
    api.read_blocking(move |query| Ok(query.class(&name, version, height)?)).await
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
    respond(get_unique_value(&api, &uri).await)
}

async fn get_unique_value(api: &Arc<Api>, uri: &Uri) -> Result<Response, ApiError> {
    let parameters =
        QueryParameters::parse_and_wait(api, uri, &["class", "field", "value"]).await?;
    let required = |name: &'static str| match parameters.text(name) {
        Some(text) => Ok(text.to_owned()),
        None => Err(ApiError::Value { name, wanted: "must be given".to_owned() }),
    };
    let lookup = UniqueValues {
        class: required("class")?,
        field: required("field")?,
        values: vec![required("value")?],
    };
    look_up_values(api, lookup, None).await
}

/// The assets with many unique values
///
/// For each of up to 1,000 values of a unique field, the asset that has the value, or null. All are read at one height.
/// The request changes nothing, and needs the right to read.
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
    respond(find_unique_values(&api, request).await)
}

async fn find_unique_values(api: &Arc<Api>, request: Request) -> Result<Response, ApiError> {
    let parameters = QueryParameters::parse_and_wait(api, request.uri(), &["former"]).await?;
    let former = parameters.parse_value("former", "a whole number from 1", |text| {
        text.parse::<u32>().ok().filter(|former| *former > 0)
    })?;
    let body = read_values_body(api, request).await?;
    let lookup: UniqueValues = parse_object(&body, "`class`, `field` and strings in `values`")?;
    if lookup.values.len() > UNIQUE_VALUES_MAX {
        let wanted = format!("must be at most {UNIQUE_VALUES_MAX}: send several requests");
        return Err(ApiError::Value { name: "values", wanted });
    }
    look_up_values(api, lookup, former).await
}

/// Reads a JSON body with unique values.
pub(super) async fn read_values_body(
    api: &Arc<Api>,
    request: Request,
) -> Result<ReceivedBody, ApiError> {
    require_json(request.headers())?;
    api.body(request, VALUES_BYTES_MAX).await
}

/// Parses a JSON body. `members` describes the expected object, for the error.
pub(super) fn parse_object<T: DeserializeOwned>(
    body: &ReceivedBody,
    members: &str,
) -> Result<T, ApiError> {
    serde_json::from_slice(&body.bytes).map_err(|error| {
        let wanted = format!("must be an object with {members}: {:.200}", error.to_string());
        ApiError::Value { name: "body", wanted }
    })
}

/// Responds with the asset that has each value. With `former`, it responds with an earlier holder of each value: 1 is
/// the record that took the value last. A wrong class or field is an error, so that it does not look like a value that
/// is free.
async fn look_up_values(
    api: &Arc<Api>,
    lookup: UniqueValues,
    former: Option<u32>,
) -> Result<Response, ApiError> {
    let UniqueValues { class: class_name, mut field, values } = lookup;
    let height = api.latest_height();
    let class = read_class(api, &class_name, None, height)
        .await?
        .ok_or_else(|| unknown_class(&class_name))?;
    let unique_fields =
        class.parse().map_err(|error| ApiError::Internal(error.to_string()))?.unique;
    // The class marks an optional field with a question mark, which the request may leave out.
    if !unique_fields.contains(&field) {
        field.push('?');
    }
    if !unique_fields.contains(&field) {
        let wanted =
            format!("must be a unique field of `{}`: [{}]", class.name, unique_fields.join(", "));
        return Err(ApiError::Value { name: "field", wanted });
    }
    let reading = api.read_blocking(move |query| {
        let assets = match former {
            Some(former) => query.former_records(&class.name, &field, &values, former, height)?,
            None => query.unique_assets(&class.name, &field, &values, height)?,
        };
        Ok(assets)
    });
    let assets = reading.await?;
    Ok(with_height(height, Json(UniqueAssets { assets, as_of: height })))
}
