//! Pages of a list. All pages of a list are valid at the same height.

use cairn_ledger::ids::Height;
use serde::Serialize;
use utoipa::ToSchema;

use super::{
    super::error::ApiError,
    cursor::{Cursor, CursorScope},
    parameters::QueryParameters,
    schema,
};
use cairn_search::Explained;

/// Approximate number of bytes that are read for a page. A page with large rows has fewer rows.
pub(super) const PAGE_BYTES_MAX: usize = 4 * 1024 * 1024;

/// A page of a list.
#[derive(Debug, Serialize, ToSchema)]
pub(super) struct Page<T> {
    /// The height at which all pages are valid.
    #[schema(value_type = u64)]
    pub(super) as_of: Height,
    /// The rows.
    pub(super) items: Vec<T>,
    /// The cursor for the next page; null on the last.
    #[schema(value_type = Option<schema::Cursor>)]
    pub(super) next_cursor: Option<String>,
    /// How the query was executed, if requested with `explain`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Explain>, nullable = false)]
    pub(super) explain: Option<Explained>,
}

impl<T: Serialize> Page<T> {
    /// The page as JSON.
    pub(super) fn text(&self) -> String {
        serde_json::to_string(self).expect("text keys and plain fields always serialise")
    }
}

/// How a query was executed.
#[derive(ToSchema)]
#[expect(dead_code, reason = "describes `Explained` of the search module")]
pub(super) struct Explain {
    /// The index that was used: `fields`, `owners`, `assets` (the transactions of one asset), or
    /// `chain`.
    index: String,
    /// One line for each part of the query, with its cost.
    steps: Vec<String>,
    /// Number of rows that were read for the page.
    examined: u64,
}

impl Cursor {
    /// The cursor of a query, if it has one. Its height must match the query's `as_of`, if there is
    /// one.
    pub(super) fn of(
        parameters: &QueryParameters,
        scope: &CursorScope,
        as_of: Option<Height>,
    ) -> Result<Option<Self>, ApiError> {
        let Some(text) = parameters.text("cursor") else { return Ok(None) };
        let cursor = Self::read(text, scope)?;
        if as_of.is_some_and(|wanted| wanted != cursor.as_of) {
            return Err(ApiError::Cursor);
        }
        Ok(Some(cursor))
    }
}
