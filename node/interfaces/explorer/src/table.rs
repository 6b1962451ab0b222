//! The assets of a class as a table of their fields, with filters and an order.

use cairn_api::{
    pages::{ApiError, QueryParameters},
    reads::{
        Measured, assets::is_circulating, catalog::find_contradiction, records::present_asset,
    },
};
use cairn_api_types::{Asset, AssetKind, registers::AssetState};
use cairn_ledger::{
    class::RegisterRules,
    json::{self, Strictness, Value},
};
use cairn_search::{Filter, Label, PageToken, Path, Row, Rows, Selection, SortBy};
use maud::{Markup, html};

use crate::{
    classes, conditions, data, filters, layout, passport, reader::Reader, schema,
    sealed::is_envelope,
};

mod bounds;
mod decimals;
mod download;
mod form;
mod sample;

use decimals::DecimalColumns;
pub(super) use download::csv_text;
use form::{Asked, Failure};
pub(super) use sample::Sample;

/// The parameters of a table.
pub(super) const PARAMETERS: [&str; 9] =
    ["field", "is", "value", "filter", "decimals", "sort", "after", "as_of", "format"];

/// Rows of a page.
const ROWS: usize = 50;

/// Columns of fields on a page. The CSV file has the others too.
const COLUMNS_MAX: usize = 24;

/// Objects at this depth are one cell, unless the schema names their fields.
const DEPTH_MAX: usize = 3;

/// A longer cell is cut on a page.
const CELL_CHARS_MAX: usize = 48;

/// The keys that lead to a field.
type Column = Vec<String>;

/// The rows that a request selects, and their order.
pub(super) struct Table {
    class: String,
    /// The text of its filter.
    condition: Option<String>,
    decimals: DecimalColumns,
    /// The comparison that the form has sent.
    asked: Option<Asked>,
    /// How that comparison was read.
    reading: Option<String>,
    /// Why it or the condition is refused. Then the table has no rows.
    pub(super) refusal: Option<String>,
    /// Why the condition may select other rows than it is meant to.
    doubts: Vec<String>,
    /// A path, with a minus before it for the descending order. By default the newest row is first.
    sort: Option<String>,
    after: Option<PageToken>,
}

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
    pub(super) fn of(class: String, parameters: &QueryParameters) -> Result<Self, ApiError> {
        let given = |name| parameters.text(name).map(str::trim).filter(|it| !it.is_empty());
        let operator = given("is").unwrap_or("=");
        let needs_value = ![conditions::EMPTY.0, conditions::FILLED.0].contains(&operator);
        let typed = if needs_value { given("value") } else { Some("") };
        let asked = given("field").zip(typed).map(|(path, typed)| Asked {
            path: path.to_owned(),
            operator: operator.to_owned(),
            typed: typed.to_owned(),
        });
        Ok(Self {
            class,
            condition: given("filter").map(str::to_owned),
            decimals: DecimalColumns::parse(given("decimals"))?,
            asked,
            reading: None,
            refusal: None,
            doubts: Vec::new(),
            sort: given("sort").map(str::to_owned),
            after: filters::mark(parameters)?,
        })
    }

    /// Completes the condition, and checks it against the types of its fields.
    pub(super) fn checked(self, reader: &Reader) -> Result<Self, ApiError> {
        let given = self.condition.clone();
        let mut table = self.with_comparison(reader)?;
        if table.refusal.is_some() || table.condition.is_none() {
            return Ok(table);
        }
        let selection = table.selection(reader, ROWS)?;
        let Some(filter) = &selection.filter else { return Ok(table) };
        for mismatch in bounds::mismatches(reader, &table.class, filter)? {
            if mismatch.is_certain {
                return Ok(Self { condition: given, refusal: Some(mismatch.words), ..table });
            }
            table.doubts.push(mismatch.words);
        }
        let (version, class) = classes::version(reader, &table.class, None)?;
        let (search, class) = (&reader.api.search, Some((&version, class)));
        Ok(match find_contradiction(reader.query(), search, &selection, class, reader.height)? {
            Some(contradiction) => {
                let refusal = Some(data::visible(&format!("{}.", contradiction.why)));
                Self { condition: given, refusal, ..table }
            }
            None => table,
        })
    }

    /// Adds the comparison of the form to the condition that the form was shown with.
    fn with_comparison(mut self, reader: &Reader) -> Result<Self, ApiError> {
        let Some(asked) = &self.asked else { return Ok(self) };
        let reading = match asked.read(reader, &self.class, self.declared(reader)?.0) {
            Ok(reading) => reading,
            Err(Failure::Refused(refusal)) => return Ok(Self { refusal: Some(refusal), ..self }),
            Err(Failure::Api(error)) => return Err(error),
        };
        let added = reading.filter;
        self.condition = Some(match self.condition {
            Some(former) if former.to_lowercase().contains("or") || former.contains("||") => {
                format!("({former}) and {added}")
            }
            Some(former) => format!("{former} and {added}"),
            None => added,
        });
        self.decimals.add(reading.decimal);
        Ok(Self { reading: Some(reading.words), ..self })
    }

    /// The form, a page of rows, and the links to more.
    pub(super) fn shown(&self, reader: &Reader) -> Result<Markup, ApiError> {
        let (mut columns, rules) = self.declared(reader)?;
        let selection = Selection { after: self.after.clone(), ..self.selection(reader, ROWS)? };
        let Some(page) = reader.select(selection.clone())? else {
            return Ok(reader.not_searched("Its assets"));
        };
        if page.rows.is_empty() {
            filters::check_paths(reader, &selection)?;
        }
        let _scope = Line::rehearse(reader, &page.rows);
        let lines = page.rows.iter().map(|row| Line::of(reader, row));
        let lines = lines.collect::<Result<Vec<_>, _>>()?;
        lines.iter().for_each(|it| add_columns(&it.data(), &[], &mut columns, COLUMNS_MAX + 1));
        let (one, many) = if rules.records { ("record", "records") } else { ("asset", "assets") };
        let address = self.address(self.sort.as_deref());
        if let Some(refusal) = &self.refusal {
            return Ok(html! {
                (self.form(&columns))
                p.warning #refusal role="alert" { "Not filtered: " bdi { (refusal) } }
            });
        }
        Ok(html! {
            (self.form(&columns))
            @if let Some(reading) = &self.reading { p #reading role="status" { "Read as: " bdi { (reading) } } }
            (reader.unseen(&selection, &page)?)
            @for doubt in &self.doubts { p.warning role="alert" { "These rows may be wrong: " bdi { (doubt) } } }
            p.pages.tools {
                @if let Some(count) = reader.count(selection) { b { (layout::count(count, one, many)) } }
                @if self.condition.is_some() { a href={ "/explorer/classes/" (self.class) } { "Remove the filters" } }
                a href={ (address) "format=csv&as_of=" (reader.height) } { "Download as CSV" }
                @if reader.api.settings.access.settings().explorer_try { a href={ "/explorer/try?class=" (self.class) } { "Create one" } }
                a href="#rules" { "Rules of the class" }
            }
            @if !lines.is_empty() { (self.grid(reader, &columns[..columns.len().min(COLUMNS_MAX)], &lines)) }
            @if columns.len() > COLUMNS_MAX { p.muted { "The CSV file has more fields." } }
            @if let Some(PageToken(mark)) = page.next {
                p.pages { a href={ (address) "after=" (hex::encode(mark)) "&as_of=" (reader.height) } rel="next" { "More rows" } }
            }
        })
    }

    /// The columns that the current version of the class names, and its rules.
    fn declared(&self, reader: &Reader) -> Result<(Vec<Column>, RegisterRules), ApiError> {
        let (current, _) = classes::version(reader, &self.class, None)?;
        let rules = reader.query().rules_of_class(&self.class, current.version)?;
        Ok((schema::paths(&current, &rules), rules))
    }

    fn selection(&self, reader: &Reader, most: usize) -> Result<Selection, ApiError> {
        let filter = self.condition.as_deref().map(Filter::parse).transpose();
        let path =
            self.sort.as_deref().map(|it| Path::parse(it.trim_start_matches('-'))).transpose();
        let path = path.map_err(|it| ApiError::Value { name: "sort", wanted: it.to_string() })?;
        let mut selection = Selection {
            filter: filter.map_err(|it| ApiError::Filter { at: it.at, wanted: it.wanted })?,
            labels: vec![Label::Class(self.class.clone())],
            sort: path.map_or(SortBy::Chain, SortBy::Field),
            descending: self.sort.as_ref().is_none_or(|it| it.starts_with('-')),
            most,
            ..Selection::all(Rows::Assets, reader.height)
        };
        let (_, class) = classes::version(reader, &self.class, None)?;
        self.decimals.apply(class, &mut selection)?;
        Ok(selection)
    }

    /// The beginning of a query for its rows in an order.
    fn address(&self, sort: Option<&str>) -> String {
        let pair =
            |name, value: Option<&str>| value.map(|it| format!("{name}={}&", filters::escaped(it)));
        let decimals = self.decimals.parameter();
        let pairs = [
            pair("filter", self.condition.as_deref()),
            pair("decimals", decimals.as_deref()),
            pair("sort", sort),
        ];
        format!("?{}", pairs.map(Option::unwrap_or_default).concat())
    }

    fn form(&self, columns: &[Column]) -> Markup {
        // A refused comparison stays in the form, to be corrected.
        let refused = self.asked.as_ref().filter(|_| self.refusal.is_some());
        let is_condition_refused = self.refusal.is_some() && refused.is_none();
        let operators =
            conditions::OPERATORS.into_iter().chain([conditions::EMPTY, conditions::FILLED]);
        html! {
            form.filters.rows {
                @if !columns.is_empty() {
                    label { "Field" select name="field" { @for column in columns {
                        @let path = path_of(column);
                        option value=(path) selected[refused.is_some_and(|asked| asked.path == path)] { (name_of(column)) }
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
                label.wide.extra[self.condition.is_none() && !columns.is_empty()] {
                    "Condition" input name="filter" value=[&self.condition] placeholder="asset.price < 300" spellcheck="false"
                        aria-invalid=[is_condition_refused.then_some("true")] aria-describedby=[is_condition_refused.then_some("refusal")];
                }
                @if let Some(decimals) = self.decimals.parameter() { input type="hidden" name="decimals" value=(decimals); }
                @if let Some(sort) = &self.sort { input type="hidden" name="sort" value=(sort); }
                button { "Filter" }
            }
        }
    }

    fn grid(&self, reader: &Reader, columns: &[Column], lines: &[Line]) -> Markup {
        let has_amounts = lines.iter().any(|it| it.amount() != "1");
        let has_revisions = lines.iter().any(|it| it.state.revision.is_some());
        html! {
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
        }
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
        let address = self.address(Some(next));
        html! { th aria-sort=[order] { a href=(address.trim_end_matches('&')) { bdi { (name_of(column)) } (arrow) } } }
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
