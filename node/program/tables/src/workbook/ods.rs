//! Workbooks of OpenDocument. The library for those of Excel reads neither their merged and hidden cells nor
//! their formats, and needs memory for empty cells.

use std::{collections::BTreeMap, mem};

use calamine::{
    CellErrorType, Data, Dimensions, ExcelDateTime, ExcelDateTimeType, Sheet, SheetType,
    SheetVisible,
};

use super::{
    PASSWORD, StoredCell, StoredSheet, Workbook,
    archive::{Archive, Attributes, Node},
    formats, is_blank, link_of_formula, times, unreadable,
};

const MEDIA_TYPE: &[u8] = b"application/vnd.oasis.opendocument.spreadsheet";

/// The most filled cells of a workbook that only repeat others. A few bytes can repeat a cell a million times in
/// both directions.
const COPIES_MAX: usize = 2_000_000;

/// The most columns of a sheet, and the most blanks in one run.
const REPEATS_MAX: u32 = 16_384;

pub(super) struct Ods(Vec<(Sheet, StoredSheet)>);

impl Ods {
    pub(super) fn open(archive: &Archive) -> Result<Self, String> {
        if !archive.content("mimetype").is_ok_and(|it| it.starts_with(MEDIA_TYPE)) {
            return Err("it is a ZIP archive, but no workbook of Excel or OpenDocument".to_owned());
        }
        let mut is_encrypted = false;
        archive.walk("META-INF/manifest.xml", |node| {
            is_encrypted |= matches!(node, Node::Open("encryption-data", _));
        })?;
        if is_encrypted {
            return Err(PASSWORD.to_owned());
        }
        let mut parser = Parser::default();
        for file in ["styles.xml", "content.xml"] {
            if file == "content.xml" || archive.has(file) {
                archive.walk(file, |node| parser.take(node))?;
            }
        }
        if parser.copies > COPIES_MAX {
            return Err(format!(
                "more than {COPIES_MAX} of its cells repeat their neighbours: divide it, or save it as CSV"
            ));
        }
        parser.error.map_or(Ok(Self(parser.sheets)), |why| Err(unreadable(why)))
    }
}

impl Workbook for Ods {
    fn sheets(&self) -> Vec<Sheet> {
        self.0.iter().map(|(sheet, _)| sheet.clone()).collect()
    }

    fn read(&mut self, name: &str) -> Result<StoredSheet, String> {
        let found = self.0.iter_mut().find(|(sheet, _)| sheet.name == name);
        Ok(found.map(|(_, stored)| mem::take(stored)).unwrap_or_default())
    }
}

/// A style of cells, of numbers or of sheets.
#[derive(Default)]
struct Style {
    number_style: Option<String>,
    is_text: bool,
    is_hidden: bool,
}

/// The cell that is being read.
#[derive(Default)]
struct OpenCell {
    stored: StoredCell,
    is_error: bool,
    repeats: u32,
    paragraphs: Vec<String>,
    in_paragraph: bool,
    /// The depth within a comment or a drawing, whose text is not that of the cell.
    foreign_depth: usize,
}

#[derive(Default)]
struct Parser {
    styles: BTreeMap<String, Style>,
    open_style: String,
    sheets: Vec<(Sheet, StoredSheet)>,
    sheet: StoredSheet,
    /// The end of each run of columns, and whether their format is text.
    columns: Vec<(u32, bool)>,
    row: u32,
    row_repeats: u32,
    is_row_hidden: bool,
    column: u32,
    cell: Option<OpenCell>,
    copies: usize,
    error: Option<&'static str>,
}

impl Parser {
    fn take(&mut self, node: Node<'_>) {
        match (&mut self.cell, node) {
            (Some(cell), Node::Close("table-cell" | "covered-table-cell"))
                if cell.foreign_depth == 0 =>
            {
                self.close_cell();
            }
            (Some(cell), node) => cell.take(node),
            (None, Node::Open(name, it)) => self.open(name, it),
            (None, Node::Close("table-row")) => {
                self.row = self.row.saturating_add(self.row_repeats)
            }
            (None, Node::Close("table")) => {
                if let Some((_, stored)) = self.sheets.last_mut() {
                    *stored = mem::take(&mut self.sheet);
                }
            }
            _ => {}
        }
    }

    fn open(&mut self, name: &str, it: Attributes<'_>) {
        let is_hidden = || it.get("visibility").is_some_and(|it| it != "visible");
        match name {
            "style" | "text-style" | "number-style" => {
                self.open_style = it.get("name").unwrap_or_default();
                let number_style = it.get("data-style-name");
                let is_text = name == "text-style";
                let style = Style { number_style, is_text, is_hidden: false };
                self.styles.insert(self.open_style.clone(), style);
            }
            // A format of numbers that also has a section for texts.
            "map" => self.styles.entry(self.open_style.clone()).or_default().is_text = false,
            "table-properties" => {
                let style = self.styles.entry(self.open_style.clone()).or_default();
                style.is_hidden = it.parsed("display") == Some(false);
            }
            "table" => {
                let style = it.get("style-name").and_then(|name| self.styles.get(&name));
                let visible = if style.is_some_and(|style| style.is_hidden) {
                    SheetVisible::Hidden
                } else {
                    SheetVisible::Visible
                };
                let name = it.get("name").unwrap_or_default();
                let typ = SheetType::WorkSheet;
                self.sheets.push((Sheet { name, typ, visible }, StoredSheet::default()));
                (self.row, self.columns) = (0, Vec::new());
            }
            "table-column" => {
                let first = self.columns.last().map_or(0, |(end, _)| *end);
                let end = first.saturating_add(count(it, "number-columns-repeated"));
                self.columns.push((end, self.is_text(it.get("default-cell-style-name"))));
                self.sheet.hidden_columns.extend(is_hidden().then_some(first..=end - 1));
            }
            "table-row" => {
                (self.row_repeats, self.column) = (count(it, "number-rows-repeated"), 0);
                self.is_row_hidden = is_hidden();
            }
            "table-cell" | "covered-table-cell" => self.open_cell(it),
            _ => {}
        }
    }

    fn is_text(&self, cell_style: Option<String>) -> bool {
        let number_style =
            cell_style.and_then(|name| self.styles.get(&name)?.number_style.as_ref());
        number_style.and_then(|name| self.styles.get(name)).is_some_and(|style| style.is_text)
    }

    fn open_cell(&mut self, it: Attributes<'_>) {
        let rows = count(it, "number-rows-spanned");
        let columns = count(it, "number-columns-spanned");
        if rows > 1 || columns > 1 {
            let end = (self.row.saturating_add(rows - 1), self.column.saturating_add(columns - 1));
            self.sheet.merged.push(Dimensions { start: (self.row, self.column), end });
        }
        let is_text = match it.get("style-name") {
            None => self.columns.iter().find(|(end, _)| self.column < *end).is_some_and(|it| it.1),
            style => self.is_text(style),
        };
        let data = data(it).unwrap_or_else(|| {
            self.error = Some("a cell has an invalid number or time");
            Data::Empty
        });
        let formula = it.get("formula");
        let is_formula = formula.is_some();
        let link = formula.and_then(|it| link_of_formula(&it));
        let types = ["office:value-type", "calcext:value-type"].map(|name| it.get(name));
        self.cell = Some(OpenCell {
            stored: StoredCell { data, format: is_text.then(|| "@".into()), is_formula, link },
            is_error: types.iter().flatten().any(|it| it == "error"),
            repeats: count(it, "number-columns-repeated").min(REPEATS_MAX),
            ..OpenCell::default()
        });
    }

    fn close_cell(&mut self) {
        let Some(cell) = self.cell.take() else { return };
        let columns = self.column..self.column.saturating_add(cell.repeats);
        self.column = columns.end;
        let stored = cell.finish();
        if !stored.is_formula && is_blank(&stored.data) {
            return;
        }
        self.copies += (columns.len() * self.row_repeats as usize).saturating_sub(1);
        if self.copies > COPIES_MAX {
            return;
        }
        for row in self.row..self.row.saturating_add(self.row_repeats) {
            self.sheet.hidden_rows.extend(self.is_row_hidden.then_some(row));
            columns.clone().for_each(|column| self.sheet.insert((row, column), stored.clone()));
        }
    }
}

impl OpenCell {
    fn take(&mut self, node: Node<'_>) {
        match node {
            Node::Open(..) if self.foreign_depth > 0 => self.foreign_depth += 1,
            Node::Close(_) if self.foreign_depth > 0 => self.foreign_depth -= 1,
            _ if self.foreign_depth > 0 => {}
            Node::Open("p" | "h", _) => {
                self.paragraphs.push(String::new());
                self.in_paragraph = true;
            }
            Node::Open(name, _) if !self.in_paragraph || name == "annotation" => {
                self.foreign_depth = 1;
            }
            Node::Close("p" | "h") => self.in_paragraph = false,
            Node::Open("s", it) => self.push(&" ".repeat(count(it, "c").min(REPEATS_MAX) as usize)),
            Node::Open("tab", _) => self.push("\t"),
            Node::Open("line-break", _) => self.push("\n"),
            Node::Open("a", it) => {
                self.stored.link = it.get("href").filter(|it| !it.starts_with('#')).map(Into::into);
            }
            Node::Text(text) if self.in_paragraph => self.push(text),
            _ => {}
        }
    }

    fn push(&mut self, text: &str) {
        if let Some(paragraph) = self.paragraphs.last_mut() {
            paragraph.push_str(text);
        }
    }

    fn finish(self) -> StoredCell {
        let mut stored = self.stored;
        let shown = self.paragraphs.join("\n");
        match stored.data {
            _ if self.is_error => stored.data = Data::Error(CellErrorType::Other(shown)),
            Data::Empty if !self.paragraphs.is_empty() => stored.data = Data::String(shown),
            Data::Float(_) => {
                stored.format = stored
                    .format
                    .or_else(|| formats::of_number(&shown))
                    .or_else(|| crate::currencies::format_of(&shown))
            }
            Data::DateTime(_) | Data::DateTimeIso(_) => stored.format = formats::of_time(&shown),
            _ => {}
        }
        stored
    }
}

/// The value in the attributes of a cell; `None` if it is invalid.
fn data(it: Attributes<'_>) -> Option<Data> {
    Some(if let Some(number) = it.get("office:value") {
        Data::Float(number.parse().ok()?)
    } else if let Some(time) = it.get("time-value") {
        let days = times::days_of_duration(&time)?;
        Data::DateTime(ExcelDateTime::new(days, ExcelDateTimeType::TimeDelta, false))
    } else if let Some(date) = it.get("date-value") {
        Data::DateTimeIso(date)
    } else if it.get("boolean-value").is_some() {
        Data::Bool(it.is_true("boolean-value"))
    } else {
        it.get("string-value").map_or(Data::Empty, Data::String)
    })
}

fn count(it: Attributes<'_>, name: &str) -> u32 {
    it.parsed(name).unwrap_or(1).max(1)
}
