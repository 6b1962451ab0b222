//! The flags that say what a table does not show.

use std::{ops::RangeInclusive, str::FromStr};

use clap::{Args, ValueEnum};

use super::{
    days::DateOrder,
    delimited::{Quotes, Separator},
    numbers::Decimal,
};
use crate::number;

#[derive(Debug, Default, Args)]
pub(super) struct Options {
    /// Put a column into this field, with dots between levels; without PATH, leave the column out
    #[arg(long, value_name = "COLUMN=PATH", allow_hyphen_values = true)]
    pub(super) field: Vec<String>,
    /// Keep the values of this column as text, also if they look like numbers
    #[arg(long, value_name = "COLUMN", allow_hyphen_values = true)]
    pub(super) text: Vec<String>,
    /// Take the values of this column as numbers, also if they look like identifiers
    #[arg(long, value_name = "COLUMN", allow_hyphen_values = true)]
    pub(super) number: Vec<String>,
    /// Take the targets of the links in this column, in place of their texts
    #[arg(long, value_name = "COLUMN", allow_hyphen_values = true)]
    pub(super) link: Vec<String>,
    /// Take NULL, \N, n/a and the like in this column for empty cells
    #[arg(long, value_name = "COLUMN", allow_hyphen_values = true)]
    pub(super) empty: Vec<String>,
    /// What separates the decimals of numbers, if the file does not show it
    #[arg(long, value_enum)]
    pub(super) decimal: Option<Decimal>,
    /// The order of dates, if the file does not show it: year-month-day, day-month-year or month-day-year
    #[arg(long, value_name = "[COLUMN=]ORDER", allow_hyphen_values = true)]
    pub(super) date: Vec<StatedOrder>,
    /// The row with the names of the columns, if the file does not show it
    #[arg(long, value_name = "ROW", value_parser = number::within(1, u64::MAX))]
    pub(super) header: Option<u64>,
    /// No row has names: the columns are called "column 1", "column 2" and so on
    #[arg(long, conflicts_with = "header")]
    pub(super) no_header: bool,
    /// The last row with an asset, if others follow, such as totals
    #[arg(long, value_name = "ROW", value_parser = number::within(1, u64::MAX))]
    pub(super) last: Option<u64>,
    /// Leave out these rows, such as 5,9-12
    #[arg(long, value_name = "ROWS", value_delimiter = ',')]
    pub(super) skip: Vec<RowRange>,
    /// Make assets of these rows, also if they look like totals or notes
    #[arg(long, value_name = "ROWS", value_delimiter = ',')]
    pub(super) keep: Vec<RowRange>,
    /// What becomes of the hidden rows and columns of a workbook
    #[arg(long, value_enum)]
    pub(super) hidden: Option<Hidden>,
    /// The sheet of a workbook, if it has several
    #[arg(long, value_name = "NAME")]
    pub(super) sheet: Option<String>,
    /// What separates the columns of a text file: a character, tab, or none
    #[arg(long, value_name = "CHARACTER")]
    pub(super) separator: Option<Separator>,
    /// What the quotation marks of a text file mean, if the file does not show it
    #[arg(long, value_enum)]
    pub(super) quotes: Option<Quotes>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Hidden {
    /// Leave them out
    Skip,
    /// Import them
    Keep,
}

#[derive(Clone, Debug)]
pub(super) struct RowRange(RangeInclusive<u64>);

/// The order of the dates in one column, or in all.
#[derive(Clone, Debug)]
pub(super) struct StatedOrder {
    pub(super) column: Option<String>,
    pub(super) order: DateOrder,
}

impl FromStr for StatedOrder {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (column, order) = text.rsplit_once('=').map_or((None, text), |it| (Some(it.0), it.1));
        let order = <DateOrder as ValueEnum>::from_str(order, false)
            .map_err(|_| "year-month-day, day-month-year or month-day-year is expected")?;
        Ok(Self { column: column.map(str::to_owned), order })
    }
}

impl Options {
    /// Whether `--skip` or `--last` leaves the row out.
    pub(super) fn skips(&self, row: u64) -> bool {
        self.last.is_some_and(|last| row > last) || self.skip.iter().any(|it| it.0.contains(&row))
    }

    /// Whether `--keep` names the row.
    pub(super) fn keeps(&self, row: u64) -> bool {
        self.keep.iter().any(|it| it.0.contains(&row))
    }
}

impl FromStr for RowRange {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (first, last) = text.split_once('-').unwrap_or((text, text));
        match (first.trim().parse(), last.trim().parse()) {
            (Ok(first), Ok(last)) if first <= last => Ok(Self(first..=last)),
            _ => Err("a row such as 5 is expected, or a range such as 9-12"),
        }
    }
}

/// Ascending rows as `--skip` takes them: `5,9-12`.
pub(super) fn row_list(rows: &[u64]) -> String {
    let run = |run: &[u64]| match run {
        [first, .., last] => format!("{first}-{last}"),
        _ => run[0].to_string(),
    };
    rows.chunk_by(|row, next| row + 1 == *next).map(run).collect::<Vec<_>>().join(",")
}

/// `row 5` or `rows 5,9-12`.
pub(super) fn named_rows(rows: &[u64]) -> String {
    format!("row{} {}", if rows.len() == 1 { "" } else { "s" }, row_list(rows))
}

/// The value of a flag, quoted for a shell.
pub(super) fn quoted(value: &str) -> String {
    format!("'{}'", value.replace('\'', r"'\''"))
}
