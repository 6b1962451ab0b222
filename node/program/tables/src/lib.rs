//! Reads a table as the data of assets, one JSON object for each row. The file may be CSV with any
//! separator, an Excel or OpenDocument workbook, or JSON.
//!
//! An asset is permanent, so only values that cannot be anything else are converted. [`Plan::read`]
//! returns all assets of a file, or all [`Doubts`] about it. Each doubt names the [`Options`] that decide
//! it, as the flags of `cairn asset import` spell them.
//!
//! `sheet` recognises the format, and `delimited` or `workbook` reads the cells. `header` finds the names of
//! the columns, `rows` selects the rows, `columns` decides the type of each column, and `plan` checks the
//! assets by the rules of the ledger. For payments, `payouts` makes sure that no column is overlooked. `lookalikes`
//! finds the rows that were imported in another form.

mod cells;
mod columns;
mod currencies;
mod days;
mod delimited;
mod exports;
mod header;
pub mod items;
pub mod json;
mod lookalikes;
mod names;
mod numbers;
mod options;
mod payouts;
mod plan;
pub mod references;
mod rests;
mod rows;
mod schema;
mod sheet;
mod signs;
#[cfg(test)]
mod tests;
mod totals;
mod values;
mod workbook;

pub use self::{
    columns::{Column, Purpose},
    days::DateOrder,
    delimited::{Quotes, Separator},
    exports::Apostrophes,
    lookalikes::{CellValues, Imported, Lookalikes},
    numbers::Decimal,
    options::{Hidden, Options, RowRange, StatedOrder, named_rows, quoted, row_list},
    payouts::{LeftOut, Payout, UnitColumn},
    plan::{Asset, Doubts, Plan},
};
