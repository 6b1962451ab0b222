//! Answers a request for a list of the search index: with a page, or with the number of its rows.
//!
//! A [`Selection`] says which *rows* the index is to find. A row is only a position in the chain: the route reads the
//! *item* that the response has for it. The index is built in the background, so it may lack the newest blocks;
//! [`wait_for_height`] chooses a height that it can answer for.

use std::sync::Arc;

use axum::{
    Json,
    http::{StatusCode, Uri},
    response::Response,
};
use cairn_api_types::{Count, Explain, Page};
use cairn_ledger::ids::Height;
use cairn_query::{At, Query, StoreError};
use cairn_search::{Explanation, PageToken, Row, Selection};
use serde::Serialize;

use super::{
    criteria::Criteria,
    cursor::{Cursor, CursorScope},
    filters::PAGING,
    parameters::QueryParameters,
    to_json,
};
use crate::{
    Api, certified,
    error::ApiError,
    heights::{
        last_height_until, newest_searchable_height, wait_until_searchable, wait_until_stored,
    },
    json_text,
    readable::Readable,
    reads::PAGE_BYTES_MAX,
    with_height,
};

/// The rows of a route.
pub(super) struct List {
    /// Selects all rows of the route. Its height is a placeholder, which the search replaces.
    pub(super) all_rows: Selection,
    /// The names of the query parameters that may narrow the selection, in the sets of [`super::filters`].
    pub(super) filters: &'static [&'static [&'static str]],
    /// Narrows the selection further, by the state at its height.
    pub(super) narrow: fn(&Query, &mut Selection) -> Result<(), StoreError>,
}

/// The item for a row, and what it counts towards [`PAGE_BYTES_MAX`].
pub(super) struct RowItem<T> {
    /// `None` if the row is left out.
    pub(super) item: Option<T>,
    /// The bytes that were read from the store. This size counts if the row is the first of its transaction.
    pub(super) read_bytes: usize,
    /// The size of the item's JSON texts, such as an output's metadata and condition. This size counts instead if the
    /// previous row belongs to the same transaction.
    pub(super) text_bytes: usize,
}

impl<T> RowItem<T> {
    /// An item that counts with the same size, whether or not it is the first of its transaction.
    pub(super) fn new(item: T, bytes: usize) -> Self {
        Self { item: Some(item), read_bytes: bytes, text_bytes: bytes }
    }
}

/// The blocks that a search can read.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Coverage {
    /// Only the blocks that the index has. A count reads no others.
    Indexed,
    /// Also a few later blocks, which are read from the store.
    IndexedAndNewest,
}

impl List {
    pub(super) fn new(all_rows: Selection, filters: &'static [&'static [&'static str]]) -> Self {
        Self { all_rows, filters, narrow: |_, _| Ok(()) }
    }

    /// Responds with a page. `read_item` reads the item for a row, as it was at a height.
    pub(super) async fn page<T: Serialize + 'static>(
        self,
        api: &Arc<Api>,
        uri: &Uri,
        read_item: impl FnMut(&Query, &Row, Height) -> Result<RowItem<T>, StoreError>
        + Clone
        + Send
        + 'static,
    ) -> Result<Response, ApiError> {
        self.page_with_completion(api, uri, read_item, |_: &Query, _: &mut [T]| Ok(())).await
    }

    /// Responds with a page, to whose items `complete` adds the fields that are cheaper to read for all together.
    pub(super) async fn page_with_completion<T: Serialize + 'static>(
        self,
        api: &Arc<Api>,
        uri: &Uri,
        read_item: impl FnMut(&Query, &Row, Height) -> Result<RowItem<T>, StoreError>
        + Clone
        + Send
        + 'static,
        complete: impl FnOnce(&Query, &mut [T]) -> Result<(), StoreError> + Send + 'static,
    ) -> Result<Response, ApiError> {
        let parameters = self.parse_parameters(uri, PAGING)?;
        let mut requested_height = parameters.height("as_of")?;
        let path = uri.path().trim_end_matches('/');
        let scope = CursorScope::new(api.query.genesis().chain(), path, &parameters);
        let mut after = None;
        if let Some(cursor) = Cursor::from_parameters(&parameters, &scope, requested_height)? {
            requested_height = Some(cursor.as_of);
            after = Some(PageToken(cursor.token));
        }
        let explain = parameters.boolean("explain")?.unwrap_or(false);
        let read_page = move |api: &Api, selection: Selection| {
            let reader = PageReader { api, scope, explain };
            reader.read(Selection { after, ..selection }, read_item, complete)
        };
        let At { height, found: text } = self
            .search(api, &parameters, requested_height, Coverage::IndexedAndNewest, read_page)
            .await?;
        Ok(with_height(height, json_text(StatusCode::OK, text)))
    }

    /// Responds with the number of rows.
    pub(super) async fn count(self, api: &Arc<Api>, uri: &Uri) -> Result<Response, ApiError> {
        let parameters = self.parse_parameters(uri, &[])?;
        let requested_height = parameters.height("as_of")?;
        let count_rows = |api: &Api, selection: Selection| {
            Ok((api.search.count(&selection)?, api.search.unseen(&selection, None)?))
        };
        let At { height, found: (count, unseen) } =
            self.search(api, &parameters, requested_height, Coverage::Indexed, count_rows).await?;
        Ok(with_height(height, Json(Count::new(count, height, unseen))))
    }

    /// Parses a query that may have the list's filters, `as_of` and `others`.
    pub(super) fn parse_parameters(
        &self,
        uri: &Uri,
        others: &[&str],
    ) -> Result<QueryParameters, ApiError> {
        QueryParameters::parse(uri, &[&self.filters.concat(), others, &["as_of"]].concat())
    }

    /// Waits for the height of the response, then calls `read` with the selection on a thread that may block.
    async fn search<T: Send + 'static>(
        self,
        api: &Arc<Api>,
        parameters: &QueryParameters,
        requested_height: Option<Height>,
        coverage: Coverage,
        read: impl FnOnce(&Api, Selection) -> Result<T, ApiError> + Send + 'static,
    ) -> Result<At<T>, ApiError> {
        let criteria = Criteria::parse(parameters, self.all_rows)?;
        let needs_index = criteria.selection.needs_index();
        let mut height =
            wait_for_height(api, parameters, requested_height, needs_index, coverage).await?;
        // Without a requested height, the parameter `until` also chooses the height: rows have the state of that time.
        if requested_height.is_none()
            && let Some(until_ms) = criteria.period.until_ms
        {
            height = last_height_until(api, until_ms, height).await?;
            certified::select_height(height)?;
        }

        let shared = Arc::clone(api);
        let narrow = self.narrow;
        let readable = Readable::current();
        let searching = api.read_blocking(move |query| {
            let mut selection = criteria.resolve(query, &shared.search, &readable, height)?;
            narrow(query, &mut selection)?;
            // A path such as `asset.data.colour` for `asset.colour` is an error with advice, so that the mistake does
            // not look like an empty list.
            if let Some(advice) = shared.search.advise_on_paths(&selection)? {
                return Err(ApiError::Value { name: "query", wanted: advice });
            }
            read(&shared, selection)
        });
        Ok(At { height, found: searching.await? })
    }
}

/// Chooses the height of a search, and waits until the store has it. If the search `needs_index`, it also waits for
/// the index.
pub(super) async fn wait_for_height(
    api: &Arc<Api>,
    parameters: &QueryParameters,
    requested_height: Option<Height>,
    needs_index: bool,
    coverage: Coverage,
) -> Result<Height, ApiError> {
    // A certified read is answered at one height on all validators, and must not select a later one.
    let fixed_height = requested_height.or_else(certified::pinned_height);
    if let Some(fixed_height) = fixed_height {
        certified::select_height(fixed_height)?;
    }
    let min_height = fixed_height.max(parameters.min_height()?);
    if needs_index {
        api.require_search()?;
    }
    if let Some(min_height) = min_height {
        wait_until_stored(api, min_height).await?;
    }
    let height = fixed_height.unwrap_or_else(|| api.query.height());
    if !needs_index {
        return Ok(height);
    }
    if coverage == Coverage::IndexedAndNewest && can_select_at(api, height).await {
        return Ok(height);
    }

    // The search cannot read `height` yet, so it waits for the index. Without a fixed height it then takes the height
    // that the index has reached.
    if let Some(min_height) = min_height {
        wait_until_searchable(api, min_height).await?;
    }
    match fixed_height {
        Some(fixed_height) => Ok(fixed_height),
        None => {
            api.search.reaches(crate::current::least_height(), api.settings.height_timeout).await;
            let height = newest_searchable_height(api).await?;
            crate::current::check_index(height).map(|()| height)
        }
    }
}

/// Whether the index has this height, or lacks only so few blocks that a search can read them from the store. If the
/// task that finds this out fails, the answer is no, and the caller waits.
async fn can_select_at(api: &Arc<Api>, height: Height) -> bool {
    if api.search.height().is_ok_and(|indexed| indexed >= height) {
        return true;
    }
    let search = Arc::clone(&api.search);
    api.read_blocking(move |_| Ok(search.can_select_at(height))).await.unwrap_or(false)
}

/// Reads the items of a page.
struct PageReader<'a> {
    api: &'a Api,
    scope: CursorScope,
    explain: bool,
}

impl PageReader<'_> {
    /// Returns the page as JSON. It ends early when its items exceed [`PAGE_BYTES_MAX`].
    fn read<T: Serialize>(
        &self,
        mut selection: Selection,
        mut read_item: impl FnMut(&Query, &Row, Height) -> Result<RowItem<T>, StoreError> + Clone,
        complete: impl FnOnce(&Query, &mut [T]) -> Result<(), StoreError>,
    ) -> Result<String, ApiError> {
        let as_of = selection.as_of;
        let mut page = self.api.search.select(&selection)?.found;
        // A copy rehearses, because what a reader has read before counts towards the size of the page.
        let mut copy = read_item.clone();
        let query = &*self.api.query;
        let _scope = query.rehearse_up_to(PAGE_BYTES_MAX, &page.rows, |row| {
            Ok(copy(query, row, as_of)?.text_bytes)
        });
        let mut items = Vec::with_capacity(page.rows.len());
        let mut bytes = 0;
        let mut rows_read = 0;
        let mut previous_place = None;
        for row in &page.rows {
            if bytes > PAGE_BYTES_MAX {
                break;
            }
            let RowItem { item, read_bytes, text_bytes } = read_item(query, row, as_of)?;
            // The rows for the outputs of one transaction follow each other. Only the first row reads the transaction.
            let is_same_transaction = previous_place == Some(row.place);
            bytes += if is_same_transaction { text_bytes } else { read_bytes };
            previous_place = Some(row.place);
            items.extend(item);
            rows_read += 1;
        }
        if rows_read < page.rows.len() {
            // The page has reached its size before its last row. Only the index can make the token for the next page,
            // so the search is repeated with the number of rows that fit.
            selection.most = rows_read;
            page = self.api.search.select(&selection)?.found;
        }

        let unseen = self.api.search.unseen(&selection, Some(&page))?;
        let next_cursor =
            page.next.map(|PageToken(token)| Cursor { as_of, token }.encode(&self.scope));
        let Explanation { index, steps, examined } = page.explanation;
        complete(query, &mut items)?;
        let mut answer = Page::new(as_of, items, next_cursor);
        answer.explain = self.explain.then(|| Explain { index: index.to_owned(), steps, examined });
        answer.unseen = unseen;
        Ok(to_json(&answer))
    }
}
