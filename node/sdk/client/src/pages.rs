//! Lists of API v2, page by page: each page contains the cursor of the next.

use std::{collections::HashSet, fmt, marker::PhantomData};

use cairn_api_types::{Asset, BlockSummary, Output, Step, Unseen};
use serde::de::DeserializeOwned;

use crate::{
    Client, Error, Fault, Height, Page, PublicKey, Result, TermsError, TransactionId, http,
};

/// Most empty pages in a row. A filter that matches few rows has some.
const EMPTY_PAGES_MAX: usize = 10_000;

/// A parameter for the client, which validators do not get.
const ALLOW_PARTIAL: &str = "allow_partial";

/// As in API v2.
const PAGE_ROWS_DEFAULT: usize = 100;

/// Selects the rows of a list. As text it is a query string.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[must_use]
pub struct Query(Vec<(&'static str, String)>);

impl Query {
    /// Selects all rows.
    pub fn new() -> Self {
        Self::default()
    }

    /// Only rows that match an expression, such as `asset.kind = "car" and metadata.km < 1000`.
    pub fn filter(self, expression: &str) -> Self {
        self.parameter("filter", expression)
    }

    /// Accepts a list or a count although the filter could not judge some rows, such as sealed ones.
    pub fn allow_partial(self) -> Self {
        self.parameter(ALLOW_PARTIAL, true)
    }

    /// Sorts by a field or by `height`; a `-` before it reverses the order.
    pub fn sort(self, field: &str) -> Self {
        self.parameter("sort", field)
    }

    /// The state at this height.
    pub fn as_of(self, height: Height) -> Self {
        self.parameter("as_of", height)
    }

    /// The most rows of one page: 1 to 1,000. The default is 100.
    pub fn page_size(self, rows: u64) -> Self {
        self.parameter("limit", rows)
    }

    /// Continues with the `next_cursor` of a page of the same query.
    pub fn cursor(self, cursor: &str) -> Self {
        self.parameter("cursor", cursor)
    }

    /// Only outputs that list this key among their owners.
    pub fn owner(self, key: &PublicKey) -> Self {
        self.parameter("public_key", key)
    }

    /// Only outputs of this asset.
    pub fn asset(self, id: &TransactionId) -> Self {
        self.parameter("asset_id", id)
    }

    /// Only spent outputs, or only unspent ones.
    pub fn spent(self, is_spent: bool) -> Self {
        self.parameter("spent", is_spent)
    }

    /// Sets any parameter of the route, and replaces an earlier value.
    pub fn parameter(mut self, name: &'static str, value: impl fmt::Display) -> Self {
        self.0.retain(|(known, _)| *known != name);
        self.0.push((name, value.to_string()));
        self
    }

    /// Fails if the answer may lack rows, and the query does not allow that.
    pub(crate) fn check_whole(&self, unseen: Unseen, client: &Client) -> Result<()> {
        let is_whole =
            !unseen.needs_consent(client.is_certified()) || self.value(ALLOW_PARTIAL).is_some();
        if is_whole { Ok(()) } else { Err(TermsError::Partial(unseen).into()) }
    }

    pub(crate) fn without(mut self, names: &[&str]) -> Self {
        self.0.retain(|(name, _)| !names.contains(name));
        self
    }

    pub(crate) fn asset_id(&self) -> Option<TransactionId> {
        self.value("asset_id").and_then(|id| id.parse().ok())
    }

    /// The most rows of a page.
    pub(crate) fn rows_max(&self) -> usize {
        self.value("limit")
            .and_then(|limit| limit.parse().ok())
            .unwrap_or(PAGE_ROWS_DEFAULT)
            .clamp(1, 1000)
    }

    pub(crate) fn value(&self, name: &str) -> Option<&str> {
        self.0.iter().find(|(known, _)| *known == name).map(|(_, value)| value.as_str())
    }
}

impl fmt::Display for Query {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&http::query(self.0.iter().filter(|(name, _)| *name != ALLOW_PARTIAL).cloned()))
    }
}

/// The pages of one list, each fetched when it is needed. All are true at the height of the first,
/// whichever validators serve them. The iterator ends after an error.
#[derive(Debug)]
#[must_use = "no page is fetched before it is needed"]
pub struct Pages<T> {
    client: Client,
    path: String,
    /// The query for the next page; `None` after the last.
    query: Option<Query>,
    /// The query for the first page, until a page has rows.
    first: Option<Query>,
    /// How often the list has begun again at another validator.
    restarts: usize,
    cursors: HashSet<String>,
    /// The number of empty pages since the last row.
    empty_pages: usize,
    /// The asset whose absence the status 404 means.
    asset: Option<TransactionId>,
    min_height: Height,
    unseen: Unseen,
    /// Whether the next page first needs the check that this ledger is not one of several shards.
    has_sums: bool,
    rows: PhantomData<fn() -> T>,
}

impl Client {
    /// The assets that match a query.
    pub fn assets(&self, query: Query) -> Pages<Asset> {
        self.pages("/api/v2/assets", query)
    }

    /// The outputs that match a query.
    pub fn outputs(&self, query: Query) -> Pages<Output> {
        self.pages("/api/v2/outputs", query)
    }

    /// All transactions of an asset, oldest first.
    pub fn history(&self, asset: &TransactionId) -> Pages<Step> {
        self.pages_of_asset(asset, "history", Query::new())
    }

    pub(crate) fn pages_of_asset<T>(
        &self,
        asset: &TransactionId,
        list: &str,
        query: Query,
    ) -> Pages<T> {
        let pages = self.pages(&format!("/api/v2/assets/{asset}/{list}"), query);
        Pages { asset: Some(*asset), ..pages }
    }

    /// The blocks, newest first.
    pub fn blocks(&self) -> Pages<BlockSummary> {
        self.pages("/api/v2/blocks", Query::new())
    }

    /// The list at any path, with rows of any type.
    pub fn pages<T>(&self, path: &str, query: Query) -> Pages<T> {
        Pages {
            client: self.clone(),
            path: path.to_owned(),
            cursors: query.value("cursor").map(str::to_owned).into_iter().collect(),
            first: Some(query.clone()),
            query: Some(query),
            restarts: 0,
            empty_pages: 0,
            asset: None,
            min_height: Height(0),
            unseen: Unseen::default(),
            has_sums: false,
            rows: PhantomData,
        }
    }
}

impl<T: DeserializeOwned> Pages<T> {
    /// The rows of all pages. If the filter could not see a sealed field, it ends with [`TermsError::Partial`], unless the
    /// query has [`Query::allow_partial`].
    pub fn items(mut self) -> impl Iterator<Item = Result<T>> {
        let mut whole = self.query.clone();
        let rows = move || match self.next() {
            Some(Ok(page)) => Some(page.items.into_iter().map(Ok).collect()),
            Some(Err(error)) => Some(vec![Err(error)]),
            None => Some(vec![Err(whole.take()?.check_whole(self.unseen, &self.client).err()?)]),
        };
        std::iter::from_fn(rows).flatten()
    }

    /// Why the filter could not judge some rows, by the pages so far. The list may then be incomplete.
    pub fn unseen(&self) -> Unseen {
        self.unseen
    }

    /// Changes the size of the following pages.
    pub fn set_page_size(&mut self, rows: u64) {
        self.query = self.query.take().map(|query| query.page_size(rows));
    }

    pub(crate) fn at_least(self, min_height: Height) -> Self {
        Self { min_height, ..self }
    }

    /// For rows that would be wrong if they covered only one of several shards.
    pub(crate) fn of_sums(self) -> Self {
        Self { has_sums: true, ..self }
    }

    fn fetch(&mut self, query: Query) -> Result<Page<T>> {
        if std::mem::take(&mut self.has_sums) {
            self.client.check_no_other_shards()?;
        }
        let answer = self.client.read(&self.path, query.clone(), self.min_height)?;
        if let (404, Some(asset)) = (answer.status, &self.asset) {
            return Err(self.client.missing_asset(asset));
        }
        let answer = answer.success()?;
        let page = serde_json::from_slice(&answer.body).map_err(Fault::Page);
        page.and_then(|page| self.pass(page, query)).map_err(|fault| {
            self.client.fail_over(answer.at);
            answer.invalid(fault)
        })
    }

    /// Notes the cursor of a page. Fails if the list does not advance.
    fn pass(&mut self, page: Page<T>, query: Query) -> Result<Page<T>, Fault> {
        self.unseen = self.unseen.or(page.unseen);
        let Some(cursor) = &page.next_cursor else { return Ok(page) };
        if !self.cursors.insert(cursor.clone()) {
            return Err(Fault::RepeatedPage);
        }
        if page.items.is_empty() {
            self.empty_pages += 1;
        } else {
            (self.empty_pages, self.first) = (0, None);
        }
        if self.empty_pages > EMPTY_PAGES_MAX {
            return Err(Fault::EmptyPages(self.empty_pages));
        }
        self.query = Some(query.cursor(cursor));
        Ok(page)
    }
}

impl<T: DeserializeOwned> Iterator for Pages<T> {
    type Item = Result<Page<T>>;

    fn next(&mut self) -> Option<Self::Item> {
        let query = self.query.take()?;
        let mut page = self.fetch(query);
        // Before its first row, a list can begin again at the next validator.
        while let (Err(Error::InvalidAnswer(_)), Some(first)) = (&page, self.first.clone())
            && self.restarts + 1 < self.client.urls().len()
        {
            (self.restarts, self.empty_pages) = (self.restarts + 1, 0);
            self.cursors.clear();
            page = self.fetch(first);
        }
        Some(page)
    }
}

#[cfg(test)]
mod tests {
    use cairn_testing::stub::Stub;

    use super::*;
    use crate::client_of;

    #[test]
    fn pages_are_read_until_there_is_no_cursor() {
        let stub = Stub::start(vec![
            (200, r#"{"as_of":1,"items":[1,2],"next_cursor":"a+b"}"#),
            (200, r#"{"as_of":1,"items":[3],"next_cursor":null}"#),
        ]);
        let pages = client_of(&[&stub]).pages("/x", Query::new().page_size(2));
        assert_eq!(pages.items().collect::<Result<Vec<u8>>>().unwrap(), [1, 2, 3]);
        assert_eq!(stub.asked(), ["GET /x?limit=2", "GET /x?limit=2&cursor=a%2Bb"]);
    }

    #[test]
    fn a_repeated_cursor_is_an_error() {
        let page = (200, r#"{"as_of":1,"items":[1],"next_cursor":"a"}"#);
        let stub = Stub::start(vec![page, page]);
        let mut pages = client_of(&[&stub]).pages::<u8>("/x", Query::new());
        pages.next().unwrap().unwrap();
        assert!(pages.next().unwrap().unwrap_err().to_string().contains("same page twice"));
        assert!(pages.next().is_none());
    }

    #[test]
    fn a_list_that_does_not_advance_begins_again_at_the_next_validator() {
        let [a, b] =
            ["a", "b"].map(|it| format!(r#"{{"as_of":1,"items":[],"next_cursor":"{it}"}}"#));
        let liar = Stub::start(vec![(200, &a), (200, &b), (200, &a)]);
        let honest = Stub::start(vec![(200, r#"{"as_of":1,"items":[3],"next_cursor":null}"#)]);
        let pages = client_of(&[&liar, &honest]).pages("/x", Query::new());
        assert_eq!(pages.items().collect::<Result<Vec<u8>>>().unwrap(), [3]);
        assert_eq!(honest.asked(), ["GET /x?min_height=1"]);
    }

    #[test]
    fn empty_pages_are_limited() {
        let stub = Stub::start(vec![(200, r#"{"as_of":1,"items":[],"next_cursor":"a"}"#)]);
        let pages = client_of(&[&stub]).pages::<u8>("/x", Query::new());
        let error = Pages { empty_pages: EMPTY_PAGES_MAX, ..pages }.next().unwrap().unwrap_err();
        assert!(error.to_string().contains("empty pages in a row"), "{error}");
    }
}
