//! Pages of API v2, whose items are printed as they were received.

use cairn_base::exit::Failure;
use cairn_client::{Page, Pages};
use serde_json::value::RawValue;

use super::{
    Context,
    client::failure,
    json::Json,
    print::{Printed, Row, Rows},
};

/// An item of a page.
pub(super) type Item = Box<RawValue>;

/// Prints a whole list, with a line of `cells` for each item.
pub(super) fn print_all(
    pages: Pages<Item>,
    head: &[&str],
    context: &Context,
    cells: impl Fn(&Json) -> Vec<String>,
) -> Result<Printed, Failure> {
    let mut rows = Rows::new(context.output, head);
    for page in pages {
        if !rows.print(rows_of(&page.map_err(failure)?, |item| vec![cells(item)]))? {
            break;
        }
    }
    Ok(Printed::nothing())
}

/// Converts the items to rows.
pub(super) fn rows_of(page: &Page<Item>, lines: impl Fn(&Json) -> Vec<Vec<String>>) -> Vec<Row> {
    page.items.iter().map(|item| Row::raw(item, &lines)).collect()
}
