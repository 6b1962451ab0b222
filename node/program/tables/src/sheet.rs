//! Recognises what a file is by its content, and separates the names of its columns from its rows.

use std::{
    collections::BTreeMap,
    fs,
    ops::{Range, RangeInclusive},
    path::Path,
};

use cairn_base::text::{self, is_blank};
use cairn_ledger::{
    json::{self, JsonError, Strictness},
    limits::JSON_DEPTH_MAX,
};

use super::{cells::Row, delimited, exports, header, options::Options, workbook};
use crate::{items::Items, json::Json};

/// Larger files are divided by their owners: all rows are held in memory.
const FILE_BYTES_MAX: u64 = 256 << 20;

/// How many rows are read to find the separator, and the names of the columns.
pub(super) const FIRST_ROWS: usize = 50;

/// The first bytes of files that are no tables of this command, whatever their names say.
const FOREIGN: [(&[u8], &str); 7] = [
    (b"%PDF-", "a PDF document"),
    (b"{\\rtf", "an RTF document"),
    (b"MIME-Version:", "a web archive"),
    (b"ID;PWXL", "a SYLK file"),
    (b"\x1f\x8b", "compressed by gzip"),
    (b"PAR1\x15", "a Parquet file"),
    (b"SQLite format 3\0", "a database of SQLite"),
];

/// The content of a file.
pub(super) enum Sheet {
    Table(Box<Table>),
    /// JSON objects, with the numbers of their rows.
    Objects(Vec<(u64, String)>),
}

/// All rows of a text file or a sheet.
#[derive(Clone, Default)]
pub(super) struct Grid {
    pub(super) sheet: Option<String>,
    pub(super) rows: Vec<Row>,
    pub(super) merged: Vec<Merge>,
    pub(super) hidden_columns: Vec<usize>,
    /// The number in the file of each column, if the empty ones are left out.
    pub(super) column_numbers: Vec<usize>,
    /// The rows that may have been read wrongly, each with a message.
    pub(super) faults: Vec<(u64, String)>,
    /// Whether commas separate cells that have no quotation marks.
    pub(super) has_bare_commas: bool,
    /// The currency that the format of a number shows, by the number of its row and the index of its column.
    pub(super) currencies: BTreeMap<(u64, usize), String>,
}

/// Merged cells, of which the first has the value.
#[derive(Clone)]
pub(super) struct Merge {
    pub(super) rows: RangeInclusive<u64>,
    pub(super) columns: Range<usize>,
}

#[derive(Clone, Default)]
pub(super) struct Table {
    /// The row that names the columns.
    pub(super) head: Option<u64>,
    /// The text above that row.
    pub(super) title: String,
    /// The name of each column, which may be empty.
    pub(super) names: Vec<String>,
    /// The columns whose names are formulas without results.
    pub(super) lost_names: Vec<usize>,
    /// The field of each column of an export, if its name does not say it. An empty path leaves the column out.
    pub(super) paths: Vec<Option<Vec<String>>>,
    /// Whether it is an export whose cells still have their types.
    pub(super) is_intact: bool,
    /// The rows below the names that are not empty.
    pub(super) grid: Grid,
}

pub(super) fn content(path: &Path) -> Result<Vec<u8>, String> {
    let size = fs::metadata(path).map_err(|error| format!("cannot be read: {error}"))?.len();
    if size > FILE_BYTES_MAX {
        return Err(format!(
            "{size} bytes are too many: divide the file into parts of at most {FILE_BYTES_MAX}"
        ));
    }
    fs::read(path).map_err(|error| format!("cannot be read: {error}"))
}

impl Sheet {
    pub(super) fn read(bytes: Vec<u8>, options: &Options) -> Result<Self, String> {
        let foreign =
            |what| format!("it is {what}: save the table as CSV or as a workbook (.xlsx)");
        if workbook::is_workbook(&bytes) {
            let grid = workbook::read(bytes, options.sheet.as_deref())?;
            return Table::of(grid, options).map(Self::of_table);
        }
        if let Some((_, what)) = FOREIGN.iter().find(|(begin, _)| bytes.starts_with(begin)) {
            return Err(foreign(*what));
        }
        let bytes = text::without_mark(bytes);
        if let Some(what) = markup(&bytes) {
            return Err(foreign(what));
        }
        if let Some(sheet) = &options.sheet {
            return Err(format!("it is no workbook, and has no sheet {sheet:?}"));
        }
        if bytes.contains(&0) {
            return Err("it has zero bytes, as UTF-16 and binary files do: save it as UTF-8 text"
                .to_owned());
        }
        let text = without_fence(text::decode(bytes).map_err(|error| error.to_string())?);
        // Programs for DOS end a file with Ctrl-Z.
        let text = text.trim_end_matches('\u{1a}');
        if text.chars().all(is_blank) {
            return Err("it is empty".to_owned());
        }
        if let Some(table) = exports::intact_table(text, options) {
            Ok(Self::of_table(table))
        } else if options.separator.is_none() && is_json(text)? {
            objects(text, options).map(Self::Objects)
        } else {
            Table::of(delimited::read(text, options)?, options).map(Self::of_table)
        }
    }

    fn of_table(table: Table) -> Self {
        Self::Table(Box::new(table))
    }
}

impl Table {
    fn of(mut grid: Grid, options: &Options) -> Result<Self, String> {
        grid.rows.retain(|row| row.width() > 0);
        let head = (!options.no_header).then(|| header::find(&grid.rows, options.header));
        // A stray quotation mark may be why the names are not found.
        let head =
            head.transpose().map_err(|why| grid.faults.first().map_or(why, |it| it.1.clone()))?;
        grid.fill_merged();
        let rows = grid.rows.split_off(head.map_or(0, |head| head + 1));
        let mut above = std::mem::replace(&mut grid.rows, rows);
        let head = above.pop();
        let title = above.iter().flat_map(Row::filled).map(|(_, cell)| cell.shown());
        let title = Vec::from_iter(title).join(" ");
        let mut names = Vec::new();
        let mut lost_names = Vec::new();
        for (at, cell) in head.iter().flat_map(Row::filled) {
            names.resize(at + 1, String::new());
            if cell.lacks_value() {
                lost_names.push(at)
            } else {
                cell.shown().clone_into(&mut names[at])
            }
        }
        let head = head.map(|row| row.number);
        let Some(width) = grid.rows.iter().map(Row::width).max() else {
            let below =
                |head| format!("below row {head}, which names the columns, there are no rows");
            let fault = grid.faults.pop().map(|(_, why)| why);
            return Err(fault.or(head.map(below)).unwrap_or_else(|| "it has no rows".to_owned()));
        };
        names.resize(width.max(names.len()), String::new());
        Ok(Self { head, title, names, lost_names, grid, ..Self::default() })
    }

    /// The field that an export gives a column.
    pub(super) fn path(&self, at: usize) -> Option<Vec<String>> {
        self.paths.get(at).cloned().flatten()
    }

    /// How flags name a column without a name of its own.
    pub(super) fn place(&self, at: usize) -> String {
        format!("column {}", self.grid.column_numbers.get(at).copied().unwrap_or(at + 1))
    }
}

impl Grid {
    /// Gives the value of merged cells to each of their rows.
    fn fill_merged(&mut self) {
        for Merge { rows, columns } in &self.merged {
            let Ok(first) = self.rows.binary_search_by_key(rows.start(), |row| row.number) else {
                continue;
            };
            let value = self.rows[first].cell(columns.start).clone();
            for row in self.rows[first..].iter_mut().take_while(|row| rows.contains(&row.number)) {
                // A file may keep the values that the merged cell covers.
                row.clear(columns);
                row.set(columns.start, value.clone());
            }
        }
    }
}

/// Web applications export HTML and XML under the name of a workbook.
fn markup(bytes: &[u8]) -> Option<&'static str> {
    let bytes = bytes.trim_ascii_start();
    let has = |text: &str| memchr::memmem::find(bytes, text.as_bytes()).is_some();
    let is_markup = bytes.starts_with(b"<") && (has("</") || has("/>"));
    is_markup.then(|| if bytes.starts_with(b"<?xml") { "XML" } else { "HTML" })
}

/// Empties the lines "```csv" and "```" around a table that was copied from a chat or a document. Rows keep
/// their numbers.
fn without_fence(text: String) -> String {
    const FENCE: &str = "```";
    if !text.trim_start().starts_with(FENCE) {
        return text;
    }
    let line = |line| if str::starts_with(line, FENCE) { "" } else { line };
    text.lines().map(line).collect::<Vec<_>>().join("\n")
}

/// The lines of JSON, of which the comments are emptied.
fn json_lines(text: &str) -> impl Iterator<Item = &str> {
    let lines = text.lines().map(|line| line.trim_matches(is_blank));
    lines.map(|line| if line.starts_with("//") || line.starts_with('#') { "" } else { line })
}

/// The error is for JSON below other text.
fn is_json(text: &str) -> Result<bool, String> {
    let mut lines = json_lines(text).filter(|line| !line.is_empty());
    let first = lines.next().unwrap_or_default();
    // `[tag],[item]` names columns.
    let is_array = first
        .strip_prefix('[')
        .is_some_and(|rest| rest.is_empty() || rest.trim_start().starts_with(['{', '[', ']', '"']));
    if is_array
        || first.starts_with('{')
        || Json::parse(first.as_bytes()).is_ok_and(|it| !it.elements().is_empty())
    {
        return Ok(true);
    }
    let is_object = |line: &str| {
        let value = Json::parse(line.trim_end_matches(',').as_bytes());
        matches!(line, "{" | "[") || matches!(value, Ok(Json::Object(_) | Json::Array(_)))
    };
    let next: Vec<&str> = lines.take(FIRST_ROWS).collect();
    if next.first().is_some_and(|line| is_object(line))
        || 2 * next.iter().filter(|it| is_object(it)).count() > next.len()
    {
        Err(format!(
            "it seems to be JSON below the line {first:?}: remove that line, or --separator none reads a column of texts"
        ))
    } else {
        Ok(false)
    }
}

/// The objects that flags do not leave out; of a batch also the others. Their rows are their lines, or their places
/// in an array or in a file that has several on a line.
fn objects(text: &str, options: &Options) -> Result<Vec<(u64, String)>, String> {
    let text = json_lines(text).collect::<Vec<_>>().join("\n");
    let mut items = Items::new(text.as_bytes());
    let mut found = Vec::new();
    let mut line = 1;
    let mut end = 0;
    let lines = |bytes: &[u8]| memchr::memchr_iter(b'\n', bytes).count() as u64;
    while let Some(item) = items
        .next_item()
        .map_err(|error| format!("value {} of its JSON: {error}", found.len() + 1))?
    {
        let source = &text.as_bytes()[end..items.bytes as usize];
        (line, end) = (line + lines(source), end + source.len());
        found.push((line - lines(source.trim_ascii_start()), item));
    }
    if text.trim_start().starts_with('[') || !found.is_sorted_by(|one, next| one.0 < next.0) {
        (1..).zip(&mut found).for_each(|(place, (row, _))| *row = place);
    }
    let object = |(row, item): (u64, Vec<u8>)| {
        let strict = json::parse_nested(&item, Strictness::Strict, JSON_DEPTH_MAX).map(drop);
        match (Json::parse(&item), strict) {
            (_, Err(twice @ JsonError::DuplicateKey { .. })) => {
                Err(format!("row {row}: {twice}; --skip {row} leaves out the row"))
            }
            (Ok(object @ Json::Object(_)), _) => Ok((row, object.to_string())),
            (Ok(other), _) => Err(format!("row {row} is no JSON object: {other}")),
            (Err(why), _) => Err(format!("row {row}: {why}")),
        }
    };
    let wanted = |(row, item): (u64, Vec<u8>)| match options.skips(row) {
        false => Some(object((row, item))),
        true => options.batch.as_ref().and_then(|_| object((row, item)).ok()).map(Ok),
    };
    found.into_iter().filter_map(wanted).collect()
}
