//! Routes for the key that signs for an address, and for allowances.

use std::sync::Arc;

use axum::{Json, extract::State, http::Uri, response::Response};
use cairn_api_types::{
    Page, schema,
    signers::{GivenAllowance, PresentSigner},
};
use cairn_base::clock;
use cairn_ledger::{
    ids::{Height, TransactionId},
    limits::SUCCESSORS_MAX,
    signers::replacement_key,
};
use cairn_query::{Query, StoreError};
use cairn_search::{Filter, Row, Selection};

use super::{
    filters::{AsOf, Paging},
    lists::{List, RowItem},
    openapi::{CommonFailures, NotFound},
    parameters::{QueryParameters, parse_id_in_path, parse_key_in_path},
    respond,
};
use crate::{
    Api, ApiState, PathSegment,
    error::ApiError,
    reads::{assets::resolve_height, catalog},
    with_height,
};

/// What a row counts towards the size of a page. It reads no block.
const ROW_BYTES: usize = 512;

/// The signer of an address
///
/// The key that signs for it on this ledger, and the replacements that have led to that key. It needs no block.
#[utoipa::path(
    get,
    path = "/api/v2/accounts/{key}/signer",
    operation_id = "get_signer",
    tag = "accounts",
    params(("key" = schema::KeyOrAddress, Path, description = "The address"), AsOf),
    responses((status = 200, description = "The signer", body = PresentSigner), NotFound, CommonFailures),
)]
pub(super) async fn signer(
    State(api): ApiState,
    PathSegment(key): PathSegment,
    uri: Uri,
) -> Response {
    respond(get_signer(&api, &key, &uri).await)
}

async fn get_signer(api: &Arc<Api>, key: &str, uri: &Uri) -> Result<Response, ApiError> {
    let parameters = QueryParameters::parse_and_wait(api, uri, &["as_of"]).await?;
    let height = resolve_height(api, parameters.height("as_of")?).await?;
    let address = parse_key_in_path(key)?;
    let reading = api.read_blocking(move |query| {
        let mut successors = Vec::new();
        let mut signer = address;
        while successors.len() <= SUCCESSORS_MAX
            && let Some(id) = query.entry(replacement_key(&signer), height)?
            && let Some(successor) = query.in_registry(|it, view| it.successor(view, &signer))?
        {
            signer = successor;
            successors.push((signer, id));
        }
        Ok(PresentSigner::new(address, successors, height))
    });
    Ok(with_height(height, Json(reading.await?)))
}

/// One allowance
///
/// Its limits, and what is left of it now. It needs no block.
#[utoipa::path(
    get,
    path = "/api/v2/allowances/{id}",
    operation_id = "get_allowance",
    tag = "accounts",
    params(("id" = schema::Id, Path, description = "The id of its statement")),
    responses((status = 200, description = "The allowance", body = GivenAllowance), NotFound, CommonFailures),
)]
pub(super) async fn allowance(
    State(api): ApiState,
    PathSegment(id): PathSegment,
    uri: Uri,
) -> Response {
    respond(get_allowance(&api, &id, &uri).await)
}

async fn get_allowance(api: &Arc<Api>, id: &str, uri: &Uri) -> Result<Response, ApiError> {
    QueryParameters::parse_and_wait(api, uri, &[]).await?;
    let id = parse_id_in_path(id)?;
    let reading = api.read_blocking(move |query| {
        let height = query.height();
        let found = read_allowance(query, id)?;
        Ok((height, found.ok_or_else(|| ApiError::missing("allowance", id, height))?))
    });
    let (height, allowance) = reading.await?;
    Ok(with_height(height, Json(allowance)))
}

/// Find allowances
///
/// The allowances that an address has given or holds, with what is left of each now. The list includes those that have
/// ended.
#[utoipa::path(
    get,
    path = "/api/v2/allowances",
    operation_id = "find_allowances",
    tag = "accounts",
    params(
        ("issuer" = Option<schema::KeyOrAddress>, Query, description = "Only those of this owner"),
        ("about" = Option<schema::KeyOrAddress>, Query, description = "Only those for this spender"),
        ("as_of" = Option<u64>, Query, description = "Only those that were given up to this height. What is left is that of now"),
        Paging,
    ),
    responses((status = 200, description = "A page", body = Page<GivenAllowance>), CommonFailures),
)]
pub(super) async fn allowances(State(api): ApiState, uri: Uri) -> Response {
    let narrow = |_: &Query, selection: &mut Selection| {
        selection.filter = Filter::parse(r#"exists metadata."$cairn".allow.amount"#).ok();
        Ok(())
    };
    let all_rows = catalog::statements(Vec::new(), Height(0));
    let list = List { all_rows, filters: &[&["issuer", "about"]], narrow };
    let read_item = |query: &Query, row: &Row, _: Height| -> Result<_, StoreError> {
        let item = read_allowance(query, row.transaction)?;
        Ok(RowItem { item, read_bytes: ROW_BYTES, text_bytes: ROW_BYTES })
    };
    respond(list.page(&api, &uri, read_item).await)
}

/// The next block has a time after that of the last one, and near the clock.
fn read_allowance(query: &Query, id: TransactionId) -> Result<Option<GivenAllowance>, StoreError> {
    let state = query.in_registry(|registry, view| registry.allowance(view, id))?;
    let now_ms = clock::unix_ms().max(query.tip().time_ms);
    Ok(state.map(|state| GivenAllowance::at(state, now_ms)))
}
