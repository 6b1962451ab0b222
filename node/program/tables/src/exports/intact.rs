//! Reads an export of assets that no spreadsheet has saved since. [`crate::delimited`] reads what people mean, and drops
//! what matters here: blanks, carriage returns, and which cells have quotation marks.

use cairn_accounts::csv::{
    assets::{HEAD, SEALED, TIME_COLUMN, is_json, is_nested},
    unguarded,
};

use super::Apostrophes;
use crate::{
    cells::{Cell, Origin, Row},
    options::Options,
    sheet::{Grid, Table},
};

struct Field {
    text: String,
    is_quoted: bool,
}

/// `None` for any other text.
pub(crate) fn intact_table(text: &str, options: &Options) -> Option<Table> {
    let is_read_otherwise = options.no_header
        || options.header.is_some_and(|row| row != 1)
        || options.is_payout()
        || options.apostrophes == Some(Apostrophes::Keep);
    if is_read_otherwise || !text.starts_with(&HEAD.join(",")) {
        return None;
    }
    let mut rest = text;
    let names = Vec::from_iter(record(&mut rest)?.into_iter().map(|field| field.text));
    let mut rows = Vec::new();
    let mut line = 1;
    let mut previous = text;
    while !rest.trim_start().is_empty() {
        line += previous[..previous.len() - rest.len()].matches('\n').count() as u64;
        previous = rest;
        let fields = record(&mut rest).filter(|fields| fields.len() == names.len())?;
        if rows.is_empty() && !fields[TIME_COLUMN].is_quoted {
            return None;
        }
        rows.push(Row::new(line, fields.into_iter().map(Field::into_cell)));
    }
    rows.retain(|row| row.width() > 0);
    let is_intact = !rows.is_empty() && names[..HEAD.len()] == HEAD;
    let grid = Grid { rows, ..Grid::default() };
    is_intact.then(|| Table { head: Some(1), names, is_intact, grid, ..Table::default() })
}

/// Takes a record of RFC 4180, with its line end.
fn record(rest: &mut &str) -> Option<Vec<Field>> {
    let mut fields = Vec::new();
    loop {
        fields.push(Field::take(rest)?);
        let Some(next) = rest.strip_prefix(',') else { break };
        *rest = next;
    }
    if !rest.is_empty() {
        *rest = rest.strip_prefix("\r\n").or_else(|| rest.strip_prefix('\n'))?;
    }
    Some(fields)
}

impl Field {
    fn take(rest: &mut &str) -> Option<Self> {
        let Some(inner) = rest.strip_prefix('"') else {
            let (text, after) =
                rest.split_at(rest.find([',', '\r', '\n', '"']).unwrap_or(rest.len()));
            *rest = after;
            return Some(Self { text: unguarded(text), is_quoted: false });
        };
        let mut end = inner.find('"')?;
        while let Some(later) = inner[end..].strip_prefix("\"\"") {
            end += 2 + later.find('"')?;
        }
        *rest = &inner[end + 1..];
        Some(Self { text: unguarded(&inner[..end].replace("\"\"", "\"")), is_quoted: true })
    }

    fn into_cell(self) -> Cell {
        let Self { text, is_quoted } = self;
        match text.as_str() {
            "" | SEALED if !is_quoted => Cell::of(&text, Origin::Plain),
            _ if is_nested(&text) || !is_quoted && is_json(&text) => Cell::Text(text, Origin::Json),
            _ => Cell::Text(text, Origin::Exact),
        }
    }
}
