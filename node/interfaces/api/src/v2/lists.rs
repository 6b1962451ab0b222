//! Answers a request for a list of the search index: with a page, or with the number of its rows.
//!
//! A [`Selection`] says which *rows* the index is to find. A row is only a position in the chain: the route's `show`
//! reads the *item* that the response has for it. The index is built in the background, so it may lack the newest
//! blocks; `List::search` chooses a height that it can answer for.

use std::{sync::Arc, time::Duration};

use axum::{
    Json,
    http::{StatusCode, Uri},
    response::Response,
};
use cairn_api_types::{Count, Explain, Page};
use cairn_ledger::ids::Height;
use cairn_query::{Query, StoreError};
use cairn_search::{Explanation, PageToken, Row, Selection};
use serde::Serialize;

use super::{
    accounts::last_height_until,
    cursor::{Cursor, CursorScope},
    filters::{Criteria, PAGING},
    json,
    parameters::{QueryParameters, searchable, stored},
};
use crate::{Api, certified, error::ApiError, json_text, reads::PAGE_BYTES_MAX, with_height};

/// The rows of a route.
pub(super) struct List {
    /// Selects all rows of the route. Its height is a placeholder, which the search replaces.
    pub(super) all: Selection,
    /// The names of the query parameters that may narrow the selection, in the sets of [`super::filters`].
    pub(super) filters: &'static [&'static [&'static str]],
    /// Narrows the selection further, by what the state has at the selection's height.
    pub(super) narrow: fn(&Query, &mut Selection) -> Result<(), StoreError>,
}

/// The bytes that an item counts towards the limit of a page. The first item of a transaction counts `read`, and each
/// further item of it `shown`.
pub(super) struct Size {
    /// The size of the item's whole transaction.
    pub(super) read: usize,
    /// The size of the item's texts in the response.
    pub(super) shown: usize,
}

/// The result of reading a row: its item, or `None` if the row is left out, and its size.
pub(super) type Shown<T> = Result<(Option<T>, Size), StoreError>;

/// The [`Shown`] of an item that is the only one of its transaction, and so counts all its `bytes`.
pub(super) fn whole<T>(item: T, bytes: usize) -> (Option<T>, Size) {
    (Some(item), Size { read: bytes, shown: bytes })
}

impl List {
    pub(super) fn new(all: Selection, filters: &'static [&'static [&'static str]]) -> Self {
        Self { all, filters, narrow: |_, _| Ok(()) }
    }

    /// Responds with a page. `show` reads the item for a row of the index, as it was at a height.
    pub(super) async fn page<T: Serialize + 'static>(
        self,
        api: &Arc<Api>,
        uri: &Uri,
        show: impl FnMut(&Query, &Row, Height) -> Shown<T> + Send + 'static,
    ) -> Result<Response, ApiError> {
        self.finished_page(api, uri, show, |_: &Query, items: Vec<T>| Ok(items)).await
    }

    /// Like [`Self::page`], but `finish` then adds to the items what is cheaper to read for all of them together.
    pub(super) async fn finished_page<T: 'static, U: Serialize + 'static>(
        self,
        api: &Arc<Api>,
        uri: &Uri,
        show: impl FnMut(&Query, &Row, Height) -> Shown<T> + Send + 'static,
        finish: impl FnOnce(&Query, Vec<T>) -> Result<Vec<U>, StoreError> + Send + 'static,
    ) -> Result<Response, ApiError> {
        let parameters = self.parameters(uri, PAGING)?;
        let requested_height = parameters.height("as_of")?;
        let path = uri.path().trim_end_matches('/');
        let scope = CursorScope::to(api.query.genesis().chain(), path, &parameters);
        let cursor = Cursor::of(&parameters, &scope, requested_height)?;
        let explain = parameters.boolean("explain")?.unwrap_or(false);
        let (as_of, after) = cursor.map(|cursor| (cursor.as_of, PageToken(cursor.mark))).unzip();
        let read = move |api: &Api, selection: Selection| {
            PageReader { api, scope, explain }.page(Selection { after, ..selection }, show, finish)
        };
        let (as_of, text) = self
            .search(api, &parameters, as_of.or(requested_height), Reach::NewestBlocks, read)
            .await?;
        Ok(with_height(as_of, json_text(StatusCode::OK, text)))
    }

    pub(super) async fn count(self, api: &Arc<Api>, uri: &Uri) -> Result<Response, ApiError> {
        let parameters = self.parameters(uri, &[])?;
        let read = |api: &Api, selection: Selection| Ok(api.search.count(&selection)?);
        let (as_of, count) =
            self.search(api, &parameters, parameters.height("as_of")?, Reach::Index, read).await?;
        Ok(with_height(as_of, Json(Count { count, as_of })))
    }

    /// The parameters of a request, which may have `others` beside the filters.
    pub(super) fn parameters(
        &self,
        uri: &Uri,
        others: &[&str],
    ) -> Result<QueryParameters, ApiError> {
        QueryParameters::parse(uri, &[&self.filters.concat(), others, &["as_of"]].concat())
    }

    /// Chooses the height of the response, and waits until it can be read. Then calls `read` on a thread that may
    /// block. The height is `as_of` if there is one, and otherwise the newest that can be searched.
    async fn search<T: Send + 'static>(
        self,
        api: &Arc<Api>,
        parameters: &QueryParameters,
        as_of: Option<Height>,
        reach: Reach,
        read: impl FnOnce(&Api, Selection) -> Result<T, ApiError> + Send + 'static,
    ) -> Result<(Height, T), ApiError> {
        let criteria = Criteria::of(parameters, self.all)?;
        let needs_index = criteria.selection.needs_index();
        // Without `as_of`, the parameter `until` also chooses the height: rows have the state of that time.
        let state_ms = criteria.until_ms.filter(|_| as_of.is_none());
        // A certified read is answered at one height on all validators, and must not select a later one.
        let as_of = as_of.or_else(certified::pinned);
        as_of.map_or(Ok(()), certified::select)?;
        let min_height = as_of.max(parameters.min_height()?);
        if needs_index {
            api.require_search()?;
        }
        if let Some(min_height) = min_height {
            stored(api, min_height).await?;
        }
        let mut height = as_of.unwrap_or_else(|| api.query.height());
        // If the search cannot read `height` yet, it waits for the index. Without `as_of` it then takes the height that
        // the index has reached.
        if needs_index && !(reach == Reach::NewestBlocks && can_select_at(api, height).await) {
            if let Some(min_height) = min_height {
                searchable(api, min_height).await?;
            }
            if as_of.is_none() {
                height = newest_searchable_height(api).await?;
            }
        }
        if let Some(until_ms) = state_ms {
            height = last_height_until(api, until_ms, height).await?;
            certified::select(height)?;
        }
        let as_of = height;
        let api = Arc::clone(api);
        let narrow = self.narrow;
        let found = tokio::task::spawn_blocking(move || {
            let mut selection = criteria.at(&api.query, as_of)?;
            narrow(&api.query, &mut selection)?;
            // A path such as `asset.data.colour` for `asset.colour` is an error with advice, so that the mistake does
            // not look like an empty list.
            if let Some(advice) = api.search.advise_on_paths(&selection)? {
                return Err(ApiError::Value { name: "query", wanted: advice });
            }
            read(&api, selection)
        });
        Ok((
            as_of,
            found.await.map_err(|_| ApiError::Internal("a search was given up".to_owned()))??,
        ))
    }
}

/// The blocks that a search can read.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Reach {
    /// Only those that the index has.
    Index,
    /// Also a few later ones.
    NewestBlocks,
}

/// Whether a page at `height` can be read without waiting for the index. If the task that finds this out fails, the
/// answer is no, and the caller waits.
async fn can_select_at(api: &Arc<Api>, height: Height) -> bool {
    if api.search.height().is_ok_and(|indexed| indexed >= height) {
        return true;
    }
    let api = Arc::clone(api);
    tokio::task::spawn_blocking(move || api.search.can_select_at(height)).await.unwrap_or(false)
}

/// A query waits for the index only if it is at most this many blocks behind, and for at most this
/// long.
const CATCH_UP_BLOCKS_MAX: u64 = 64;
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(2);

/// The height for queries without `as_of`: the ledger's, so that clients find what they just
/// committed, unless the index is far behind.
pub async fn newest_searchable_height(api: &Arc<Api>) -> Result<Height, ApiError> {
    api.require_search()?;
    let tip = api.query.height();
    let is_near = |read: Height| tip.0.saturating_sub(read.0) <= CATCH_UP_BLOCKS_MAX;
    if api.search.read_height().is_none_or(is_near) {
        api.search.reaches(tip, CATCH_UP_TIMEOUT).await;
    }
    Ok(api.search.height()?)
}

/// Reads the items of a page.
struct PageReader<'a> {
    api: &'a Api,
    scope: CursorScope,
    explain: bool,
}

impl PageReader<'_> {
    fn page<T, U: Serialize>(
        &self,
        mut selection: Selection,
        mut show: impl FnMut(&Query, &Row, Height) -> Shown<T>,
        finish: impl FnOnce(&Query, Vec<T>) -> Result<Vec<U>, StoreError>,
    ) -> Result<String, ApiError> {
        let mut page = self.api.search.select(&selection)?.found;
        let mut items = Vec::with_capacity(page.rows.len());
        let mut bytes = 0;
        let mut last = None;
        let mut rows = 0;
        for row in &page.rows {
            if bytes > PAGE_BYTES_MAX {
                break;
            }
            let (item, size) = show(&self.api.query, row, selection.as_of)?;
            // The outputs of one transaction follow each other, and the transaction is read only for the first.
            let is_same_transaction = last.replace(row.place) == Some(row.place);
            bytes += if is_same_transaction { size.shown } else { size.read };
            items.extend(item);
            rows += 1;
        }
        if rows < page.rows.len() {
            // The page has reached its size before its last row. Only the index can make the token for the next page,
            // so the search is repeated with the number of rows that fit.
            selection.most = rows;
            page = self.api.search.select(&selection)?.found;
        }
        let as_of = selection.as_of;
        let next = page.next.map(|PageToken(mark)| Cursor { as_of, mark }.text(&self.scope));
        let Explanation { index, steps, examined } = page.explanation;
        let explain = self.explain.then(|| Explain { index: index.to_owned(), steps, examined });
        let items = finish(&self.api.query, items)?;
        Ok(json(&Page { as_of, items, next_cursor: next, explain }))
    }
}
