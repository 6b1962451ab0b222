//! Routes for erasures: their list, the confirmations of one, and the plan of a new one.

use std::{sync::Arc, time::Duration};

use axum::{
    Json,
    extract::{Request, State},
    http::Uri,
    response::Response,
};
use cairn_api_types::{
    Page, Problem,
    erasures::{
        ConfirmationRequest, ErasureEntry, ErasurePlan, ErasureStatus, ErasureTarget, PlanRequest,
    },
    schema,
};
use cairn_base::text::bare;
use cairn_erasure::{Confirmers, Eraser, PlanError, Selection};
use cairn_ledger::ids::{Hash, Height, TransactionId};
use cairn_query::At;

use super::{
    cursor::{Cursor, CursorScope},
    openapi::{CommonFailures, NotFound},
    parameters::QueryParameters,
    respond,
};
use crate::{
    Api, ApiState, PathSegment, body::require_json, error::ApiError,
    reads::asset_ids::check_filters, with_height,
};

const PLAN_BYTES_MAX: usize = 1 << 20;

/// The list of unproven marks waits only for the scan of the newest blocks, because `cairn status` asks for it.
const UNPROVEN_WITHIN: Duration = Duration::from_millis(250);

pub(crate) type Erasing = (Arc<Eraser>, Arc<dyn Confirmers>);

impl Api {
    /// Serves the routes for erasures.
    pub fn erase_with(&self, eraser: Arc<Eraser>, confirmers: Arc<dyn Confirmers>) {
        let _ = self.erasing.set((eraser, confirmers));
    }

    /// The eraser, once it knows all erasures up to a height.
    pub(super) async fn erasing(&self, height: Height) -> Result<Erasing, ApiError> {
        let erasing = self.erasing.get().cloned().ok_or(ApiError::NotFound)?;
        let caught_up = erasing.0.reaches(height, self.settings.height_timeout).await;
        caught_up.map(|()| erasing).map_err(ApiError::StoreUnavailable)
    }
}

/// Erasures
///
/// The committed erasures, each with the transactions that it names and the blocks that it changes.
#[utoipa::path(
    get,
    path = "/api/v2/erasures",
    operation_id = "list_erasures",
    tag = "erasures",
    params(
        ("from" = Option<u64>, Query, description = "Only erasures in this block and later ones"),
        ("order" = Option<String>, Query, description = "`asc` (default): the oldest first; `desc`: the newest first", pattern = "^(asc|desc)$"),
        ("limit" = Option<u64>, Query, description = "Maximum number of rows in a page; a page with large rows may have fewer", minimum = 1, maximum = 1000),
        ("cursor" = Option<schema::Cursor>, Query, description = "`next_cursor` of the previous page, with the same query"),
    ),
    responses((status = 200, description = "A page", body = Page<ErasureEntry>), CommonFailures),
)]
pub(super) async fn list(State(api): ApiState, uri: Uri) -> Response {
    respond(page(&api, &uri).await)
}

async fn page(api: &Arc<Api>, uri: &Uri) -> Result<Response, ApiError> {
    let parameters =
        QueryParameters::parse_and_wait(api, uri, &["from", "order", "limit", "cursor"]).await?;
    let scope = CursorScope::to(api.query.genesis().chain(), "erasures", &parameters);
    let cursor = Cursor::of(&parameters, &scope, None)?;
    let as_of = cursor.as_ref().map_or(api.query.height(), |it| it.as_of);
    let after = cursor.map(|it| it.mark.try_into().map(TransactionId)).transpose();
    let selection = Selection {
        heights: parameters.height("from")?.unwrap_or_default()..=as_of,
        newest_first: parameters.word("order", &[("asc", false), ("desc", true)])?.unwrap_or(false),
        after: after.map_err(|_| ApiError::Cursor)?,
        most: parameters.limit()?,
    };
    let (eraser, _) = api.erasing(as_of).await?;
    let known = eraser.check_known_from(*selection.heights.start());
    let newest_first = selection.newest_first;
    let page = api.read(move |_| Ok(At { height: as_of, found: eraser.entries(&selection)? }));
    let (items, has_more) = page.await?.found.ok_or(ApiError::Cursor)?;
    let has_more = has_more || known.is_err();
    // A list from the newest on is served as far as it is known.
    if !newest_first || items.is_empty() {
        known?;
    }
    let last = items.last().filter(|_| has_more);
    let next_cursor = last.map(|it| Cursor { as_of, mark: it.id.0.to_vec() }.text(&scope));
    Ok(with_height(as_of, Json(Page { as_of, items, next_cursor, explain: None })))
}

/// Transactions with an unproven mark
///
/// The transactions that lack their data on this node, although no committed erasure covers them. A restore to an
/// earlier block leaves them, and a new erasure proves them. The list is in the order of the ids. The answer is 503
/// while the node has blocks to search or marks to decide.
#[utoipa::path(
    get,
    path = "/api/v2/erasures/unproven",
    operation_id = "list_unproven_marks",
    tag = "erasures",
    params(
        ("limit" = Option<u64>, Query, description = "Maximum number of rows in a page", minimum = 1, maximum = 1000),
        ("cursor" = Option<schema::Cursor>, Query, description = "`next_cursor` of the previous page, with the same query"),
    ),
    responses((status = 200, description = "A page", body = Page<ErasureTarget>), CommonFailures),
)]
pub(super) async fn unproven(State(api): ApiState, uri: Uri) -> Response {
    respond(unproven_page(&api, &uri).await)
}

async fn unproven_page(api: &Arc<Api>, uri: &Uri) -> Result<Response, ApiError> {
    let parameters = QueryParameters::parse_and_wait(api, uri, &["limit", "cursor"]).await?;
    let scope = CursorScope::to(api.query.genesis().chain(), "unproven", &parameters);
    let cursor = Cursor::of(&parameters, &scope, None)?;
    let as_of = cursor.as_ref().map_or(api.query.height(), |it| it.as_of);
    let after = cursor.map(|it| it.mark.try_into().map(TransactionId)).transpose();
    let after = after.map_err(|_| ApiError::Cursor)?;
    let most = parameters.limit()?;
    let (eraser, _) = api.erasing.get().ok_or(ApiError::NotFound)?;
    eraser.reaches(as_of, UNPROVEN_WITHIN).await.map_err(ApiError::StoreUnavailable)?;
    eraser.check_marks_decided().map_err(ApiError::StoreUnavailable)?;
    let mut items = eraser.unproven_targets();
    items.retain(|it| after.is_none_or(|after| it.transaction_id > after));
    let has_more = items.len() > most;
    items.truncate(most);
    let last = items.last().filter(|_| has_more);
    let next_cursor =
        last.map(|it| Cursor { as_of, mark: it.transaction_id.0.to_vec() }.text(&scope));
    Ok(with_height(as_of, Json(Page { as_of, items, next_cursor, explain: None })))
}

/// The confirmations of an erasure
///
/// Asks each validator to confirm by its signature that it has carried out this erasure and all earlier ones.
#[utoipa::path(
    get,
    path = "/api/v2/erasures/{id}",
    operation_id = "get_erasure",
    tag = "erasures",
    params(
        ("id" = schema::Id, Path, description = "The erasure's id"),
        ("challenge" = Option<String>, Query, description = "32 random bytes that each signature covers; by default zeros", pattern = "^[0-9a-fA-F]{64}$"),
    ),
    responses((status = 200, description = "The status", body = ErasureStatus), NotFound, CommonFailures),
)]
pub(super) async fn one(State(api): ApiState, PathSegment(id): PathSegment, uri: Uri) -> Response {
    respond(status(&api, &id, &uri).await)
}

async fn status(api: &Arc<Api>, id: &str, uri: &Uri) -> Result<Response, ApiError> {
    let parameters = QueryParameters::parse_and_wait(api, uri, &["challenge"]).await?;
    let challenge = parameters.read("challenge", "64 hexadecimal digits", |it| it.parse().ok())?;
    let challenge = challenge.unwrap_or(Hash([0; 32]));
    let id = bare(id).parse().map_err(|_| ApiError::NotFound)?;
    let chain = api.query.genesis().chain();
    let as_of = api.query.height();
    let (eraser, confirmers) = api.erasing(as_of).await?;
    let erasure = api.read(move |_| Ok(At { height: as_of, found: eraser.entry(&id)? })).await?;
    let erasure = erasure.found.ok_or(ApiError::NotFound)?;
    let validators =
        confirmers.ask_all(ConfirmationRequest { chain, erasure: id, challenge }).await;
    let complete = validators.iter().all(|it| it.confirmation.is_some());
    let status = ErasureStatus { erasure, chain_id: chain, challenge, complete, validators, as_of };
    Ok(with_height(as_of, Json(status)))
}

/// Plan an erasure
///
/// What goes and what stays of up to 10,000 transactions, on which ground the signers may erase each, and
/// the declarations to sign. It changes nothing, and needs the right to read.
#[utoipa::path(
    post,
    path = "/api/v2/erasure-plans",
    operation_id = "plan_erasure",
    tag = "erasures",
    request_body = PlanRequest,
    responses(
        (status = 200, description = "The plan", body = ErasurePlan),
        (status = 413, description = "The body is larger than 1 MiB (`BODY_TOO_LARGE`)", body = Problem, content_type = "application/problem+json"),
        (status = 415, description = "The body is not `application/json` (`MEDIA_TYPE`)", body = Problem, content_type = "application/problem+json"),
        CommonFailures
    ),
)]
pub(super) async fn plan(State(api): ApiState, request: Request) -> Response {
    respond(planned(&api, request).await)
}

async fn planned(api: &Arc<Api>, request: Request) -> Result<Response, ApiError> {
    QueryParameters::parse_and_wait(api, request.uri(), &[]).await?;
    require_json(request.headers())?;
    let invalid = |wanted| ApiError::Value { name: "body", wanted };
    let asked: PlanRequest = serde_json::from_slice(&api.body(request, PLAN_BYTES_MAX).await?)
        .map_err(|it| {
            invalid(format!("must be the request for a plan: {:.200}", it.to_string()))
        })?;
    let height = api.query.height();
    let (eraser, _) = api.erasing(height).await?;
    let assets = asked.assets.clone();
    match api.read(move |_| Ok(At { height, found: eraser.plan(&asked, height) })).await?.found {
        Ok(plan) => Ok(with_height(height, Json(plan))),
        Err(PlanError::Store(error)) => Err(error.into()),
        Err(PlanError::Request(wanted)) => {
            check_filters(api, "assets", assets).await?;
            Err(invalid(wanted))
        }
    }
}
