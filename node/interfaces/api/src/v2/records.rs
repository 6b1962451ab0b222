//! Routes for records: their present state, their revisions, and the claims of their unique values.

use std::sync::Arc;

use axum::{
    Json,
    extract::{Request, State},
    http::Uri,
    response::Response,
};
use cairn_api_types::{
    Count, Page, Problem,
    registers::{Claims, Record, WantedValues},
    schema,
};
use cairn_base::text::bare;
use cairn_ledger::{
    class::UniqueField,
    ids::{Height, TransactionId},
    json::{self, Strictness},
    register::Series,
};
use cairn_query::{At, Query, StoreError};
use cairn_search::{Row, Rows, Selection};

use super::{
    classes::{json_body, read_class},
    cursor::{Cursor, CursorScope},
    filters::{AsOf, BY_CONTENT, BY_PERIOD, ByContent, ByPeriod, Paging, dates, unknown_class},
    lists::{List, Shown, whole},
    openapi::{CommonFailures, NotFound},
    parameters::{QueryParameters, parse_number},
    respond,
};
use crate::{
    Api, ApiState, PathSegment,
    certified::malformed_path,
    error::ApiError,
    reads::{
        PAGE_BYTES_MAX, asset_ids::mistake, assets::resolve_height, records::revision_at,
        state::freeze_of,
    },
    with_height,
};

/// Find records
///
/// The last revision of each record that is not deleted. In `filter` and `sort`, `asset.…` is the data of that
/// revision. `until` gives the records as they were at that time, and `since` those that changed from then on.
#[utoipa::path(
    get,
    path = "/api/v2/records",
    operation_id = "find_records",
    tag = "records",
    params(ByContent, ByPeriod, Paging, AsOf),
    responses((status = 200, description = "A page", body = Page<Record>), CommonFailures),
)]
pub(super) async fn list(State(api): ApiState, uri: Uri) -> Response {
    respond(list_of(Rows::Records).page(&api, &uri, present_item).await)
}

/// Count records
///
/// The exact number of records that `/api/v2/records` lists for the same query.
#[utoipa::path(
    get,
    path = "/api/v2/records/count",
    operation_id = "count_records",
    tag = "records",
    params(ByContent, ByPeriod, AsOf),
    responses((status = 200, description = "The number", body = Count), CommonFailures),
)]
pub(super) async fn count(State(api): ApiState, uri: Uri) -> Response {
    respond(list_of(Rows::Records).count(&api, &uri).await)
}

/// Find revisions
///
/// The revisions of all records, with the deletions. In `filter` and `sort`, `asset.…` is the data of the revision.
#[utoipa::path(
    get,
    path = "/api/v2/revisions",
    operation_id = "find_revisions",
    tag = "records",
    params(ByContent, ByPeriod, Paging, AsOf),
    responses((status = 200, description = "A page", body = Page<Record>), CommonFailures),
)]
pub(super) async fn all_revisions(State(api): ApiState, uri: Uri) -> Response {
    respond(list_of(Rows::Revisions).page(&api, &uri, item).await)
}

fn list_of(rows: Rows) -> List {
    List::new(Selection::all(rows, Height(0)), &[BY_CONTENT, BY_PERIOD])
}

fn item(query: &Query, row: &Row, _: Height) -> Shown<Record> {
    let (record, bytes) = revision_at(query, row.place, row.body.as_ref())?;
    Ok(whole(record, bytes))
}

fn present_item(query: &Query, row: &Row, as_of: Height) -> Shown<Record> {
    let (mut record, bytes) = revision_at(query, row.place, row.body.as_ref())?;
    record.frozen_by = freeze_of(query, record.id, record.class.as_ref(), as_of)?;
    Ok(whole(record, bytes))
}

/// A record
///
/// Its last revision, or the one that `revision` names. That of a deleted record has `deleted` and no data.
#[utoipa::path(
    get,
    path = "/api/v2/records/{id}",
    operation_id = "get_record",
    tag = "records",
    params(
        ("id" = schema::Id, Path, description = "The record's id"),
        ("revision" = Option<u32>, Query, description = "The number of a revision; by default the last one", minimum = 1),
        AsOf,
    ),
    responses((status = 200, description = "The revision", body = Record), NotFound, CommonFailures),
)]
pub(super) async fn one(State(api): ApiState, PathSegment(id): PathSegment, uri: Uri) -> Response {
    respond(record(&api, &id, &uri).await)
}

async fn record(api: &Arc<Api>, id: &str, uri: &Uri) -> Result<Response, ApiError> {
    let parameters = QueryParameters::parse_and_wait(api, uri, &["revision", "as_of"]).await?;
    let from_one = |text: &str| parse_number(text)?.try_into().ok().filter(|it| *it > 0);
    let wanted: Option<u32> = parameters.read("revision", "a whole number from 1", from_one)?;
    let height = resolve_height(api, parameters.height("as_of")?).await?;
    let id: TransactionId = bare(id).parse().map_err(|_| malformed_path())?;
    let read = api.read(move |query| {
        let series = Series::Revisions(id);
        let entry = wanted.map_or_else(
            || query.last_series_entry(series, height),
            |it| query.series_entry(series, it, height),
        )?;
        let Some(entry) = entry else {
            return Ok(At { height, found: Err(no_record(query, id, wanted, height)) });
        };
        let (mut record, _) = revision_at(query, entry.place, None)?;
        if wanted.is_none() {
            record.frozen_by = freeze_of(query, id, record.class.as_ref(), height)?;
        }
        Ok(At { height, found: Ok(record) })
    });
    Ok(with_height(height, Json(read.await?.found?)))
}

fn no_record(query: &Query, id: TransactionId, revision: Option<u32>, as_of: Height) -> ApiError {
    let name = revision.map_or_else(|| id.to_string(), |it| format!("{id} in revision {it}"));
    mistake(query, id, as_of).unwrap_or_else(|| ApiError::missing("record", name, as_of))
}

/// The revisions of a record
///
/// All of them, or those of a period. All pages are valid at the height of the first.
#[utoipa::path(
    get,
    path = "/api/v2/records/{id}/revisions",
    operation_id = "get_record_revisions",
    tag = "records",
    params(
        ("id" = schema::Id, Path, description = "The record's id"),
        ByPeriod,
        ("order" = Option<String>, Query, description = "`asc` (default): the oldest first; `desc`: the newest first", pattern = "^(asc|desc)$"),
        ("limit" = Option<u32>, Query, description = "Maximum number of rows in a page; a page with large rows may have fewer", minimum = 1, maximum = 1000),
        ("cursor" = Option<schema::Cursor>, Query, description = "`next_cursor` of the previous page"),
        AsOf,
    ),
    responses((status = 200, description = "A page", body = Page<Record>), NotFound, CommonFailures),
)]
pub(super) async fn revisions(
    State(api): ApiState,
    PathSegment(id): PathSegment,
    uri: Uri,
) -> Response {
    respond(history(&api, &id, &uri).await)
}

async fn history(api: &Arc<Api>, id: &str, uri: &Uri) -> Result<Response, ApiError> {
    let parameters = QueryParameters::parse_and_wait(
        api,
        uri,
        &["since", "until", "order", "limit", "cursor", "as_of"],
    )
    .await?;
    let newest_first =
        parameters.word("order", &[("asc", false), ("desc", true)])?.unwrap_or(false);
    let most = parameters.limit()?;
    let (since_ms, until_ms) = dates(&parameters)?;
    let wanted = parameters.height("as_of")?;
    let id: TransactionId = bare(id).parse().map_err(|_| malformed_path())?;
    let scope = CursorScope::to(
        api.query.genesis().chain(),
        &format!("/records/{id}/revisions"),
        &parameters,
    );
    let cursor = Cursor::of(&parameters, &scope, wanted)?;
    let height = resolve_height(api, cursor.as_ref().map(|it| it.as_of).or(wanted)).await?;
    let next = cursor
        .map(|it| it.mark.try_into().map(u32::from_be_bytes).map_err(|_| ApiError::Cursor))
        .transpose()?;
    let read = api.read(move |query| {
        let count_at = |height| {
            Ok::<_, StoreError>(
                query.last_series_entry(Series::Revisions(id), height)?.map_or(0, |it| it.number),
            )
        };
        let count = count_at(height)?;
        if count == 0 {
            return Ok(At { height, found: Err(no_record(query, id, None, height)) });
        }
        let heights = query.heights_between(since_ms, until_ms, height)?;
        let first = match heights.start().0 - 1 {
            0 => 1,
            before => count_at(Height(before))? + 1,
        };
        let last = if *heights.end() == height { count } else { count_at(*heights.end())? };
        let mut numbers = match next {
            Some(next) if newest_first => first..=last.min(next),
            Some(next) => first.max(next)..=last,
            None => first..=last,
        };
        let numbers =
            std::iter::from_fn(|| if newest_first { numbers.next_back() } else { numbers.next() });
        let (items, next) = page_of(query, (id, height), numbers, most)?;
        let next_cursor =
            next.map(|it| Cursor { as_of: height, mark: it.to_be_bytes().into() }.text(&scope));
        Ok(At { height, found: Ok(Page { as_of: height, items, next_cursor, explain: None }) })
    });
    Ok(with_height(height, Json(read.await?.found?)))
}

/// The first revisions with these numbers, and the number with which the next page begins.
fn page_of(
    query: &Query,
    (record, as_of): (TransactionId, Height),
    numbers: impl Iterator<Item = u32>,
    most: usize,
) -> Result<(Vec<Record>, Option<u32>), StoreError> {
    let mut items = Vec::new();
    let mut bytes = 0;
    for number in numbers {
        if items.len() == most || bytes > PAGE_BYTES_MAX {
            return Ok((items, Some(number)));
        }
        let Some(entry) = query.series_entry(Series::Revisions(record), number, as_of)? else {
            break;
        };
        let (item, size) = revision_at(query, entry.place, None)?;
        items.push(item);
        bytes += size;
    }
    Ok((items, None))
}

/// The claims for a record's unique values
///
/// The term `claims` for a new record, or for the next revision of one. It changes nothing, and needs the right to read.
#[utoipa::path(
    post,
    path = "/api/v2/claims",
    operation_id = "find_claims",
    tag = "records",
    request_body = WantedValues,
    responses(
        (status = 200, description = "The claims", body = Claims),
        (status = 413, description = "The body is larger than 1 MiB (`BODY_TOO_LARGE`)", body = Problem, content_type = "application/problem+json"),
        (status = 415, description = "The body is not `application/json` (`MEDIA_TYPE`)", body = Problem, content_type = "application/problem+json"),
        CommonFailures
    ),
)]
pub(super) async fn claims(State(api): ApiState, request: Request) -> Response {
    respond(next_claims(&api, request).await)
}

async fn next_claims(api: &Arc<Api>, request: Request) -> Result<Response, ApiError> {
    QueryParameters::parse_and_wait(api, request.uri(), &[]).await?;
    let WantedValues { class, record, data } =
        json_body(api, request, "`class`, `data` and perhaps `record`").await?;
    let height = api.latest();
    let found =
        read_class(api, &class, None, height).await?.ok_or_else(|| unknown_class(&class))?;
    let (class, rules) = found
        .parse()
        .and_then(|it| Ok((it, found.register_rules()?)))
        .map_err(|why| ApiError::Internal(why.to_string()))?;
    let invalid = |why: String| ApiError::Value { name: "data", wanted: why };
    let data = json::parse(data.get().as_bytes(), Strictness::Strict)
        .map_err(|it| invalid(it.to_string()))?;
    let key = |name: &String| {
        let field = UniqueField::new(name, rules.compare);
        Ok(field.form(&data).map_err(ApiError::Refused)?.map(|form| field.key(&class.name, &form)))
    };
    let keys = class.unique.iter().map(key).collect::<Result<Vec<_>, ApiError>>()?;
    let read = api.read(move |query| {
        let mut found = Claims::default();
        let number =
            |key: Option<_>| key.map_or(Ok(0), |key| query.next_claim(key, record, height));
        (found.claims, found.as_of) =
            (keys.into_iter().map(number).collect::<Result<_, _>>()?, height);
        Ok(At { height, found })
    });
    Ok(with_height(height, Json(read.await?.found)))
}
