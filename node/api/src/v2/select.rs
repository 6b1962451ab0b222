//! Finds assets and outputs by their content, with filters, sorting and pages.

use std::{sync::Arc, time::Duration};

use axum::{
    extract::State,
    http::{StatusCode, Uri},
    response::Response,
};
use cairn_api_types::{Asset, Explain, Output, Page, Reference, schema};
use cairn_ledger::ids::Height;
use serde::Serialize;

use super::{
    super::{Api, ApiState, at, error::ApiError, json_text},
    cursor::{Cursor, CursorScope},
    json,
    openapi::CommonFailures,
    parameters::{QueryParameters, searchable, stored},
    respond,
};
use crate::reads::{
    PAGE_BYTES_MAX,
    assets::created_at,
    stored::{StoredTransaction, decision_time},
};
use cairn_query::{Query, StoreError};
use cairn_search as search;
use cairn_search::{Explained, Filter, Mark, Path, Row, Rows, SearchError, Selection, SortBy};

/// Find assets
///
/// Assets by their data and by the metadata of the transactions that created them, for example
/// `filter=asset.kind = "car" and metadata.km < 1000`. All pages are valid at the height of the
/// first.
#[utoipa::path(
    get,
    path = "/api/v2/assets",
    operation_id = "find_assets",
    tag = "assets",
    params(
        ("filter" = Option<String>, Query, description = "A condition. Paths begin with `asset` or `metadata`; `= != < <= > >=`, `^=` for how a string begins, `exists`; `and or not ( )`; JSON strings and numbers, true, false, null. Arrays are searched", max_length = 4096, example = "asset.kind = \"car\" and metadata.km < 1000"),
        ("sort" = Option<String>, Query, description = "`height` (default), or a path, for example `asset.price`; a leading `-` reverses the order", example = "-height"),
        ("limit" = Option<u32>, Query, description = "Maximum number of rows in a page; a page with large rows may have fewer", minimum = 1, maximum = 1000),
        ("cursor" = Option<schema::Cursor>, Query, description = "`next_cursor` of the previous page, with the same query"),
        ("as_of" = Option<u64>, Query, description = "The height of the response; by default the latest"),
        ("explain" = Option<bool>, Query, description = "Whether to report how the query was executed"),
    ),
    responses((status = 200, description = "A page", body = Page<Asset>), CommonFailures),
)]
pub(super) async fn assets(State(api): ApiState, uri: Uri) -> Response {
    const KNOWN: &[&str] = &["filter", "sort", "limit", "cursor", "as_of", "explain"];
    respond(page(&api, &uri, Rows::Assets, KNOWN, asset_at).await)
}

fn asset_at(query: &Query, row: &Row) -> Result<(Asset, Size), StoreError> {
    let (asset, read) = created_at(query, row.place, row.body.as_ref())?;
    Ok((asset, Size { read, shown: read }))
}

/// Find outputs
///
/// Outputs by owner, asset, whether they are spent, and by fields: `asset.…` is the data of the
/// asset whose shares they hold, `metadata.…` is the metadata of the transaction that created them.
/// All pages are valid at the height of the first.
#[utoipa::path(
    get,
    path = "/api/v2/outputs",
    operation_id = "find_outputs",
    tag = "outputs",
    params(
        ("public_key" = Option<schema::PublicKey>, Query, description = "Only outputs with this key among their owners"),
        ("asset_id" = Option<schema::Id>, Query, description = "Only outputs of this asset"),
        ("spent" = Option<bool>, Query, description = "Only spent outputs, or only unspent ones"),
        ("filter" = Option<String>, Query, description = "A condition, as for assets", example = "asset.kind = \"car\""),
        ("sort" = Option<String>, Query, description = "`height` (default), or a path, for example `asset.price`; a leading `-` reverses the order", example = "-height"),
        ("limit" = Option<u32>, Query, description = "Maximum number of rows in a page; a page with large rows may have fewer", minimum = 1, maximum = 1000),
        ("cursor" = Option<schema::Cursor>, Query, description = "`next_cursor` of the previous page, with the same query"),
        ("as_of" = Option<u64>, Query, description = "The height of the response; by default the latest"),
        ("explain" = Option<bool>, Query, description = "Whether to report how the query was executed"),
    ),
    responses((status = 200, description = "A page", body = Page<Output>), CommonFailures),
)]
pub async fn outputs(State(api): ApiState, uri: Uri) -> Response {
    const KNOWN: &[&str] = &[
        "public_key",
        "asset_id",
        "spent",
        "filter",
        "sort",
        "limit",
        "cursor",
        "as_of",
        "explain",
    ];
    respond(page(&api, &uri, Rows::Outputs, KNOWN, output_at).await)
}

fn output_at(query: &Query, row: &Row) -> Result<(Output, Size), StoreError> {
    let (stored, bytes) = StoredTransaction::at(query, row.place, row.body.as_ref())?;
    let created = decision_time(query, row.place)?;
    let output_index = row.output.unwrap_or_default();
    let (asset_id, metadata) = (stored.asset(), stored.metadata);
    let output = stored.outputs.into_iter().nth(output_index as usize);
    let output = output.ok_or_else(|| {
        cairn_query::unreadable(row.place, format!("it has no output {output_index}"))
    })?;
    let shown = Output {
        output: Reference { transaction_id: row.transaction, output_index },
        asset_id,
        amount: output.amount,
        public_keys: output.public_keys,
        condition: output.condition,
        metadata,
        created,
        spent_by: row.spent_by,
    };
    let texts =
        shown.metadata.as_ref().map_or(0, |it| it.get().len()) + shown.condition.get().len();
    Ok((shown, Size { read: bytes.len(), shown: texts }))
}

/// The size of an item: of its transaction, and of what the response has of it.
struct Size {
    read: usize,
    shown: usize,
}

/// Reads the item for a row of the index.
type Show<T> = fn(&Query, &Row) -> Result<(T, Size), StoreError>;

async fn page<T: Serialize + 'static>(
    api: &Arc<Api>,
    uri: &Uri,
    rows: Rows,
    known: &[&str],
    show: Show<T>,
) -> Result<Response, ApiError> {
    let parameters = QueryParameters::of(uri, known)?;
    let wanted = parameters.height("as_of")?;
    let path = uri.path().trim_end_matches('/');
    let scope = CursorScope::to(api.query.genesis().chain(), path, &parameters);
    let cursor = Cursor::of(&parameters, &scope, wanted)?;
    let mut selection = selection(&parameters, rows)?;
    let as_of = cursor.as_ref().map(|cursor| cursor.as_of).or(wanted);
    let needs_index = selection.needs_index();
    if let Some(least) = as_of.max(parameters.min_height()?) {
        if needs_index { searchable(api, least).await? } else { stored(api, least).await? }
    }
    selection.as_of = match as_of {
        Some(height) => height,
        None if needs_index => newest(api).await?,
        None => api.query.height(),
    };
    selection.after = cursor.map(|cursor| Mark(cursor.mark));
    let explain = parameters.boolean("explain")?.unwrap_or(false);
    let as_of = selection.as_of;
    let shared = Arc::clone(api);
    let read = move || PageReader { api: &shared, scope, explain, show }.page(selection);
    let text = tokio::task::spawn_blocking(read).await;
    let text = text.map_err(|_| ApiError::Internal("a search was given up".to_owned()))??;
    Ok(at(as_of, json_text(StatusCode::OK, text)))
}

/// A query waits for the index only if it is at most this many blocks behind, and for at most this
/// long.
const CATCH_UP_BLOCKS_MAX: u64 = 64;
const NEARLY: Duration = Duration::from_secs(2);

/// The height for queries without `as_of`: the ledger's, so that clients find what they just
/// committed, unless the index is far behind.
pub async fn newest(api: &Arc<Api>) -> Result<Height, ApiError> {
    let tip = api.query.height();
    let is_near = |read: Height| tip.0.saturating_sub(read.0) <= CATCH_UP_BLOCKS_MAX;
    if api.search.nearly().is_none_or(is_near) {
        api.search.reaches(tip, NEARLY).await;
    }
    Ok(api.search.height()?)
}

/// The selection of a query, from the first row on.
fn selection(parameters: &QueryParameters, rows: Rows) -> Result<Selection, ApiError> {
    let filter = parameters
        .text("filter")
        .map(Filter::parse)
        .transpose()
        .map_err(|error| ApiError::Filter { at: error.at, wanted: error.wanted })?;
    let (sort, descending) = sort(parameters.text("sort").unwrap_or("height"))?;
    Ok(Selection {
        rows,
        filter,
        owner: parameters.key("public_key")?,
        asset: parameters.transaction("asset_id")?,
        spent: parameters.boolean("spent")?,
        sort,
        descending,
        after: None,
        as_of: Height(0),
        most: parameters.limit()?,
    })
}

fn sort(text: &str) -> Result<(SortBy, bool), ApiError> {
    let (text, descending) = text.strip_prefix('-').map_or((text, false), |path| (path, true));
    if text == "height" {
        return Ok((SortBy::Chain, descending));
    }
    let path = Path::parse(text).map_err(|search::FilterError { at, wanted }| {
        let wanted =
            format!("at character {}: {wanted}; or `height`", at + usize::from(descending));
        ApiError::Value { name: "sort", wanted }
    })?;
    Ok((SortBy::Field(path), descending))
}

impl From<SearchError> for ApiError {
    fn from(error: SearchError) -> Self {
        match error {
            SearchError::Store(error) => error.into(),
            SearchError::Mark => Self::Cursor,
            SearchError::TooMuch(advice) => Self::TooMuch(advice),
        }
    }
}

/// Reads the items of a page.
struct PageReader<'a, T> {
    api: &'a Api,
    scope: CursorScope,
    explain: bool,
    show: Show<T>,
}

impl<T: Serialize> PageReader<'_, T> {
    fn page(&self, mut selection: Selection) -> Result<String, ApiError> {
        let mut page = self.api.search.select(&selection)?.found;
        let (mut items, mut bytes) = (Vec::with_capacity(page.rows.len()), 0);
        let mut last = None;
        for row in &page.rows {
            if bytes > PAGE_BYTES_MAX {
                break;
            }
            let (item, size) = (self.show)(&self.api.query, row)?;
            // The outputs of one transaction are beside each other.
            let is_known = last.replace(row.place) == Some(row.place);
            bytes += if is_known { size.shown } else { size.read };
            items.push(item);
        }
        if items.len() < page.rows.len() {
            // The index must return the cursor for the shorter page.
            selection.most = items.len();
            page = self.api.search.select(&selection)?.found;
        }
        let as_of = selection.as_of;
        let next = page.next.map(|Mark(mark)| Cursor { as_of, mark }.text(&self.scope));
        let Explained { index, steps, examined } = page.explained;
        let explain = self.explain.then(|| Explain { index: index.to_owned(), steps, examined });
        Ok(json(&Page { as_of, items, next_cursor: next, explain }))
    }
}
