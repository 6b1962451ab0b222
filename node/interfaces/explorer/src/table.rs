//! The assets of a class as a table of their fields, with filters and an order.

use cairn_api::{
    pages::ApiError,
    reads::{Measured, assets::is_circulating, records::present_asset},
};
use cairn_api_types::{Asset, AssetKind, registers::AssetState};
use cairn_ledger::json::{self, Strictness, Value};
use cairn_search::{Path, Row, Selection};
use maud::{Markup, html};

use crate::{
    conditions, data, endorsement, layout, passport, past, reader::Reader, sealed::is_envelope,
};

mod bounds;
mod download;
mod form;
mod request;
mod sample;

pub(super) use download::csv_text;
pub(super) use request::{PARAMETERS, Table};
pub(super) use sample::Sample;

/// The `format` that accepts a file about whose rows the page warns.
pub(super) const PARTIAL_CSV: &str = "partial-csv";

/// Rows of a page.
const ROWS: usize = 50;

/// Columns of fields on a page. The CSV file has the others too.
const COLUMNS_MAX: usize = 24;

/// Fields that the form offers, and of a CSV file.
const FIELDS_MAX: usize = 500;

/// Objects at this depth are one cell, unless the schema names their fields.
const DEPTH_MAX: usize = 3;

/// A longer cell is cut on a page.
const CELL_CHARS_MAX: usize = 48;

/// The keys that lead to a field.
type Column = Vec<String>;

/// An asset with its present data.
struct Line {
    asset: Asset,
    state: AssetState,
    /// What has ended or stops it.
    words: Vec<&'static str>,
    /// The time of its creation, or of a record's last revision.
    time_ms: u64,
    /// The size of the transactions that were read for it.
    bytes: usize,
}

impl Table {
    /// The form, a page of rows, and the links to more.
    pub(super) fn shown(&self, reader: &Reader) -> Result<Markup, ApiError> {
        let (mut columns, rules) = self.declared(reader)?;
        let mut fields = columns.clone();
        let sample = Sample::many(reader, &self.class)?;
        sample.data().iter().for_each(|data| add_columns(data, &[], &mut fields, FIELDS_MAX));
        let unfiltered =
            html! { a href={ "/explorer/classes/" (self.class) } { "Remove the filters" } };
        if let Some(refusal) = &self.refusal {
            return Ok(html! {
                (self.form(&fields))
                p.warning #refusal role="alert" { "Not filtered: " bdi { (refusal.words) } }
                (self.active_filters())
                p.pages { (unfiltered) }
            });
        }
        let selection =
            Selection { after: self.trail.page_token()?, ..self.selection(reader, ROWS)? };
        let Some(page) = reader.select(selection.clone())? else {
            return Ok(reader.not_searched("Its assets"));
        };
        let _scope = Line::rehearse(reader, &page.rows);
        let lines = page.rows.iter().map(|row| Line::of(reader, row));
        let lines = lines.collect::<Result<Vec<_>, _>>()?;
        for data in lines.iter().map(Line::data) {
            add_columns(&data, &[], &mut columns, COLUMNS_MAX + 1);
            add_columns(&data, &[], &mut fields, FIELDS_MAX);
        }
        let (one, many) = if rules.records { ("record", "records") } else { ("asset", "assets") };
        let is_filtered = selection.filter.is_some();
        let address = self.address(self.sort.as_deref(), None);
        let next = page.next.as_ref().map(|token| hex::encode(&token.0));
        let warnings = self.warnings(reader, &selection, &page)?;
        Ok(html! {
            (past::notice(reader, self.as_of, &address)?)
            (self.form(&fields))
            (self.active_filters())
            @if self.is_download { p.warning role="alert" { b { "Nothing was downloaded," } " because the file may lack rows." } }
            @if let Some(warnings) = &warnings { (warnings) }
            p.pages.tools {
                @if let Some(count) = reader.count(selection) { b { (layout::count(count, one, many)) } }
                @if is_filtered { (unfiltered) }
                @if self.is_download || warnings.is_some() {
                    button form="filters" name="format" value=(PARTIAL_CSV) { "Download as CSV anyway" }
                } @else {
                    button form="filters" name="format" value="csv" { "Download as CSV" }
                }
                @if reader.api.settings.access.settings().explorer_try { a href={ "/explorer/try?class=" (self.class) } { "Create one" } }
                a href="#rules" { "Rules of the class" }
            }
            @if !lines.is_empty() { (self.grid(reader, &columns[..columns.len().min(COLUMNS_MAX)], &lines)?) }
            @if columns.len() > COLUMNS_MAX { p.muted { "The CSV file has more fields." } }
            (self.trail.links(&address, reader.height, next, ["Previous rows", "More rows"]))
        })
    }

    /// Why the rows may not be those that were asked for; `None` if they are.
    fn warnings(
        &self,
        reader: &Reader,
        selection: &Selection,
        page: &cairn_search::Page,
    ) -> Result<Option<Markup>, ApiError> {
        let warnings = html! {
            (reader.unseen(selection, page)?)
            @for doubt in &self.doubts { p.warning role="alert" { "These rows may be wrong: " bdi { (doubt) } } }
        };
        Ok(Some(warnings).filter(|warnings| !warnings.0.is_empty()))
    }

    /// A refused comparison stays in the form, to be corrected.
    fn form(&self, fields: &[Column]) -> Markup {
        let refused = self.refusal.as_ref().and_then(|refusal| refusal.asked.as_ref());
        let is_condition_refused = self.refusal.is_some() && refused.is_none();
        let mut fields = Vec::from_iter(fields.iter().map(|it| (path_of(it), name_of(it))));
        if let Some(asked) =
            refused.filter(|asked| fields.iter().all(|(path, _)| *path != asked.path))
        {
            fields.push((asked.path.clone(), data::visible(&asked.path)));
        }
        let operators =
            conditions::OPERATORS.into_iter().chain([conditions::EMPTY, conditions::FILLED]);
        html! {
            form #filters .filters.rows {
                @if !fields.is_empty() {
                    label { "Field" select name="field" { @for (path, name) in &fields {
                        option value=(path) selected[refused.is_some_and(|asked| asked.path == *path)] { (name) }
                    } } }
                    label { "Comparison" select name="is" { @for (sign, words) in operators {
                        option value=(sign) selected[refused.is_some_and(|asked| asked.operator == sign)] { (words) }
                    } } }
                    label {
                        "Value"
                        input name="value" value=[refused.map(|asked| &asked.typed)] spellcheck="false" autocomplete="off"
                            aria-invalid=[refused.map(|_| "true")] aria-describedby=[refused.map(|_| "refusal")] autofocus[refused.is_some()];
                    }
                }
                label.wide.extra[self.condition.is_none() && !fields.is_empty()] {
                    "Condition" input name="filter" value=[&self.condition] placeholder="asset.price < 300" spellcheck="false"
                        aria-invalid=[is_condition_refused.then_some("true")] aria-describedby=[is_condition_refused.then_some("refusal")];
                }
                @if let Some(list) = self.comparisons_without(None) { input type="hidden" name="where" value=(list); }
                @if let Some(sort) = &self.sort { input type="hidden" name="sort" value=(sort); }
                @if let Some(height) = self.as_of { input type="hidden" name="as_of" value=(height); }
                button { "Filter" }
            }
        }
    }

    /// The comparisons in words, each with a link that removes it.
    fn active_filters(&self) -> Markup {
        html! {
            @if !self.comparisons.is_empty() {
                div #reading .active role="status" {
                    "Read as:"
                    @for (at, (_, reading)) in self.comparisons.iter().enumerate() {
                        span.filter {
                            bdi { (reading.words) }
                            a href=(self.link(self.sort.as_deref(), Some(at))) aria-label={ "Remove: " (reading.words) } title="Remove" { "×" }
                        }
                    }
                }
            }
        }
    }

    fn grid(
        &self,
        reader: &Reader,
        columns: &[Column],
        lines: &[Line],
    ) -> Result<Markup, ApiError> {
        let unvouched = lines.iter().map(|it| endorsement::is_lacking(reader, &it.asset));
        let are_all_unvouched = unvouched.collect::<Result<Vec<_>, _>>()?.iter().all(|it| *it);
        let has_amounts = lines.iter().any(|it| it.amount() != "1");
        let has_revisions = lines.iter().any(|it| it.state.revision.is_some());
        Ok(html! {
            @if are_all_unvouched {
                p.doubt { span.tag.none.unvouched { "not vouched for" } " No member of the federation vouches for these rows. Anybody can declare a class." }
            }
            div.sheet role="region" aria-label="Table" tabindex="0" {
                table {
                    thead { tr {
                        @if columns.is_empty() { th { "Asset" } }
                        @for column in columns { (self.heading(column)) }
                        @if has_amounts { th.figure { "First issue" } }
                        th { @if has_revisions { "Changed" } @else { "Created" } }
                        th { @if has_revisions { "Written by" } @else { "Issuer" } }
                    } }
                    tbody { @for line in lines {
                        @let data = line.data();
                        tr {
                            th scope="row" {
                                a href={ "/explorer/assets/" (line.asset.id) } {
                                    @match columns.first().and_then(|it| short_cell(&data, it)) {
                                        Some(text) => bdi { (text) },
                                        None => span.id { (layout::short_id(&line.asset.id)) },
                                    }
                                }
                                @for word in &line.words { " " (passport::tag(word)) }
                                @if !are_all_unvouched { (endorsement::tag(reader, &[&line.asset])?) }
                            }
                            @for column in columns.iter().skip(1) {
                                td { @match value_at(&data, column) {
                                    Some(it) if is_envelope(it) => span.tag { "sealed" },
                                    _ => bdi { (short_cell(&data, column).unwrap_or_default()) },
                                } }
                            }
                            @if has_amounts { td.figure { (layout::grouped(&line.amount())) } }
                            td { (layout::time(line.time_ms)) }
                            td { (reader.keys(line.writers())) }
                        }
                    } }
                }
            }
        })
    }

    /// A heading that sorts by its column, and reverses that order.
    fn heading(&self, column: &Column) -> Markup {
        let path = path_of(column);
        let reversed = format!("-{path}");
        let (order, arrow, next) = match &self.sort {
            Some(it) if *it == path => (Some("ascending"), "\u{a0}↑", &reversed),
            Some(it) if *it == reversed => (Some("descending"), "\u{a0}↓", &path),
            _ => (None, "", &path),
        };
        let address = self.link(Some(next), None);
        html! { th aria-sort=[order] { a href=(address) { bdi { (name_of(column)) } (arrow) } } }
    }
}

impl Line {
    /// Fetches together what [`Self::of`] reads for most rows.
    fn rehearse(reader: &Reader, rows: &[Row]) -> cairn_query::ReadScope {
        let query = reader.query();
        query.rehearse(rows, |row| {
            let asset = present_asset(query, row.place, row.body.as_ref(), reader.height)?.value;
            is_circulating(query, &asset.id, reader.height)
        })
    }

    fn of(reader: &Reader, row: &Row) -> Result<Self, ApiError> {
        let query = reader.query();
        let height = reader.height;
        let Measured { value: asset, bytes } =
            present_asset(query, row.place, row.body.as_ref(), height)?;
        let state = reader.state(&asset)?;
        let mut words = passport::words(reader, asset.id, &state, reader.now_ms)?;
        let may_be_gone = state.revision.is_none() && state.withdrawn_by.is_none();
        if may_be_gone && is_circulating(query, &asset.id, height)? == Some(false) {
            words.push(if asset.kind == AssetKind::Statement {
                "revoked"
            } else {
                "not in circulation"
            });
        }
        words.extend(asset.erased.is_some().then_some("erased"));
        Ok(Self { asset, state, words, time_ms: query.time_of(row.place.height)?, bytes })
    }

    fn data(&self) -> Value<'_> {
        let parsed = self
            .asset
            .data
            .as_ref()
            .map(|it| json::parse(it.get().as_bytes(), Strictness::Lenient));
        parsed.and_then(Result::ok).unwrap_or(Value::Null)
    }

    /// The shares of its creation, in their decimals.
    fn amount(&self) -> String {
        self.state.decimals.text(&self.asset.amount)
    }

    /// The keys that have signed its data.
    fn writers(&self) -> &[String] {
        if self.state.revision.is_some() { &self.state.written_by } else { &self.asset.issuers }
    }
}

/// Adds a column for each field of a value that has none, while there are fewer than `most`.
fn add_columns(value: &Value<'_>, path: &[String], columns: &mut Vec<Column>, most: usize) {
    if value.is_null() || columns.len() >= most || columns.iter().any(|it| it[..] == *path) {
        return;
    }
    let is_cell = is_envelope(value)
        || path.len() >= DEPTH_MAX && !columns.iter().any(|it| it.starts_with(path));
    match value.as_object().filter(|_| !is_cell) {
        Some(members) => {
            for (name, member) in members {
                add_columns(member, &[path, &[name.to_string()]].concat(), columns, most);
            }
        }
        None if !path.is_empty() => columns.push(path.to_vec()),
        None => {}
    }
}

/// The value in a column, or the envelope that hides it.
fn value_at<'v, 'a>(data: &'v Value<'a>, column: &Column) -> Option<&'v Value<'a>> {
    let found = column
        .iter()
        .try_fold(data, |it, name| if is_envelope(it) { Some(it) } else { it.get(name) });
    found.filter(|it| !it.is_null())
}

/// The text of a cell. A number has its digits as they were written.
fn cell(data: &Value<'_>, column: &Column) -> Option<String> {
    value_at(data, column)
        .map(|it| if is_envelope(it) { "(sealed)".to_owned() } else { data::plain(it) })
}

fn short_cell(data: &Value<'_>, column: &Column) -> Option<String> {
    data::one_line(&cell(data, column)?, CELL_CHARS_MAX)
}

fn path_of(column: &Column) -> String {
    Path::in_data(column.clone()).to_string()
}

fn name_of(column: &Column) -> String {
    data::one_line(&column.join("."), CELL_CHARS_MAX).unwrap_or_else(|| path_of(column))
}
