//! A table as CSV. It is whole, unless its reader has accepted a warning.

use cairn_accounts::csv::assets::AssetSheet;
use cairn_api::pages::ApiError;
use cairn_api_types::time::Zone;

use super::{FIELDS_MAX, Line, Table, add_columns, cell};
use crate::reader::Reader;

/// Most rows of a file.
const ROWS_MAX: usize = if cfg!(test) { 3 } else { 10_000 };

/// Most bytes of transactions that are read for a file, and of the file.
const BYTES_MAX: usize = 32 << 20;

/// Without it, Excel reads the file in the code page of its system.
const BYTE_ORDER_MARK: &str = "\u{feff}";

/// All rows of a table with all their fields, and whether its page has a warning about them.
pub(crate) fn csv_text(reader: &Reader, table: &Table) -> Result<(String, bool), ApiError> {
    assert!(!table.is_refused(), "a refused table is shown as a page");
    let too_much = || {
        ApiError::TooMuch(format!(
            "a download has at most {ROWS_MAX} rows, {FIELDS_MAX} fields and {} MiB: add a filter, or run \
             `cairn query assets --class {} --all`",
            BYTES_MAX >> 20,
            table.class
        ))
    };
    let (mut columns, _) = table.declared(reader)?;
    let selection = table.selection(reader, ROWS_MAX)?;
    let found = reader.api.search.select(&selection)?;
    if found.height < reader.height {
        return Err(ApiError::StoreUnavailable("its search index is behind".to_owned()));
    } else if found.found.next.is_some() {
        return Err(too_much());
    }
    let mut lines = Vec::new();
    let mut bytes = 0;
    for rows in found.found.rows.chunks(cairn_query::REHEARSED_MAX) {
        let _scope = Line::rehearse(reader, rows);
        for row in rows {
            let line = Line::of(reader, row)?;
            add_columns(&line.data(), &[], &mut columns, FIELDS_MAX + 1);
            bytes += line.bytes;
            if bytes > BYTES_MAX || columns.len() > FIELDS_MAX {
                return Err(too_much());
            }
            lines.push(line);
        }
    }
    let sheet = AssetSheet::new(&columns, lines.iter().map(Line::data));
    let mut text = format!("{BYTE_ORDER_MARK}{}", sheet.head());
    for line in &lines {
        let own = [
            line.asset.id.to_string(),
            line.words.join(", "),
            line.state.revision.map(|it| it.to_string()).unwrap_or_default(),
            format!("{:.3}", Zone::UTC.at(line.time_ms)),
            line.writers().join(", "),
            line.amount(),
        ];
        let data = line.data();
        let fields = columns.iter().map(|it| cell(&data, it).unwrap_or_default());
        text.push_str(&sheet.line(&own, fields, &data));
        if text.len() > BYTES_MAX {
            return Err(too_much());
        }
    }
    Ok((text, table.warnings(reader, &selection, &found.found)?.is_some()))
}
