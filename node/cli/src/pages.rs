//! Pages of API v2, whose items are printed as they were received.

use cairn_client::Page;
use serde_json::value::RawValue;

use super::{json::Json, print::Row};

/// An item of a page.
pub(super) type Item = Box<RawValue>;

/// Converts the items to rows.
pub(super) fn rows_of(page: &Page<Item>, lines: impl Fn(&Json) -> Vec<Vec<String>>) -> Vec<Row> {
    page.items.iter().map(|item| Row::raw(item, &lines)).collect()
}
