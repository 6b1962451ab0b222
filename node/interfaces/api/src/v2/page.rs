//! Pages of a list. All pages of a list are valid at the same height.

use cairn_ledger::ids::Height;

use super::{
    super::error::ApiError,
    cursor::{Cursor, CursorScope},
    parameters::QueryParameters,
};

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
