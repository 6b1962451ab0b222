//! Pages of API v2, whose items are printed as they were received.

use cairn_base::exit::Failure;
use cairn_client::{Page, Pages};
use cairn_tables::json::Json;
use serde_json::value::RawValue;

use super::client::failure;
use crate::console::print::{Row, Rows};

/// An item of a page.
pub(crate) type Item = Box<RawValue>;

/// Prints a whole list, with a line of `cells` for each item.
pub(crate) fn print_all(
    pages: Pages<Item>,
    rows: &mut Rows,
    cells: impl Fn(&Json) -> Vec<String>,
) -> Result<(), Failure> {
    for page in pages {
        if !rows.print(rows_of(&page.map_err(failure)?, |item| vec![cells(item)]))? {
            break;
        }
    }
    Ok(())
}

/// Converts the items to rows.
pub(crate) fn rows_of(page: &Page<Item>, lines: impl Fn(&Json) -> Vec<Vec<String>>) -> Vec<Row> {
    page.items.iter().map(|item| Row::raw(item, &lines)).collect()
}
