//! The links between the pages of a list.
//!
//! A list can be continued only forwards. So the parameter that names the start of a page also has the starts of the pages
//! before it, the nearest first and each after a point. The start of the first page is empty: the third page is `c.b.`.

use cairn_api::pages::{ApiError, QueryParameters, parse_number};
use cairn_ledger::ids::Height;
use cairn_search::PageToken;
use maud::{Markup, html};

use crate::filters;

/// Earlier starts are dropped, because servers limit the length of an address.
const BYTES_MAX: usize = 2000;

/// The start of a page, and of those before it.
pub(super) struct Trail {
    /// The parameter.
    name: &'static str,
    starts: String,
}

impl Trail {
    pub(super) fn of(parameters: &QueryParameters, name: &'static str) -> Self {
        Self { name, starts: parameters.text(name).unwrap_or_default().to_owned() }
    }

    /// The row after which a list of the search continues.
    pub(super) fn page_token(&self) -> Result<Option<PageToken>, ApiError> {
        let token = self.start().map(hex::decode).transpose();
        Ok(token.map_err(|_| ApiError::Cursor)?.map(PageToken))
    }

    /// The number at which a list of the accounts continues.
    pub(super) fn number(&self) -> Result<Option<u64>, ApiError> {
        self.start().map(|text| parse_number(text).ok_or(ApiError::Cursor)).transpose()
    }

    fn start(&self) -> Option<&str> {
        self.starts.split('.').next().filter(|start| !start.is_empty())
    }

    /// The links back and on, with their `words`. `address` begins each, and ends with `?` or `&`.
    pub(super) fn links(
        &self,
        address: &str,
        as_of: Height,
        next: Option<String>,
        [back, on]: [&str; 2],
    ) -> Markup {
        let link = |starts: &str| match starts {
            "" => format!("{address}as_of={as_of}"),
            _ => format!("{address}{}={}&as_of={as_of}", self.name, filters::escaped(starts)),
        };
        let previous = self.starts.split_once('.').map(|(_, earlier)| earlier);
        let next = next.map(|start| shortened(format!("{start}.{}", self.starts)));
        html! {
            @if self.start().is_some() || next.is_some() {
                p.pages {
                    @if self.start().is_some() && previous != Some("") { a href=(link("")) { "First page" } }
                    @if let Some(previous) = previous { a rel="prev" href=(link(previous)) { (back) } }
                    @if let Some(next) = next { a rel="next" href=(link(&next)) { (on) } }
                }
            }
        }
    }
}

fn shortened(mut starts: String) -> String {
    while starts.len() > BYTES_MAX
        && let Some(last) = starts.rfind('.')
    {
        starts.truncate(last);
    }
    starts
}
