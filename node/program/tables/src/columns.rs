//! Decides the field and the kind of each column, and makes the data of an asset from a row.

use std::collections::BTreeMap;

use cairn_accounts::csv::assets::path_of_heading;
use cairn_base::text::is_disruptive;

use super::{
    cells::{Cell, Origin, Reading, Row},
    currencies,
    days::{DateOrder, DateStyle, Years},
    names::{Meaning, meaning},
    numbers::{Decimal, with_places},
    options::{Hidden, Options, named_rows, quoted, row_list},
    references::rounding_doubt,
    schema::{self, FieldType, Spellings},
    sheet::Table,
    values::{
        Doubt, Hints, Kind, is_missing, kind_of, kind_of_dates, kind_of_type, may_be_codes,
        orders_of, unread_date,
    },
};
use crate::json::Json;

/// A column that becomes a field, the owner or the amount.
pub struct Column {
    at: usize,
    /// How flags name it.
    pub name: String,
    /// The names of the field and of the levels above it; empty if it is no field.
    pub path: Vec<String>,
    kind: Kind,
    /// Its kind, as the dry run shows it.
    pub kind_name: &'static str,
    /// What it says about the output of the asset.
    pub purpose: Option<Purpose>,
    /// What a person should know before its values become permanent.
    pub warning: Option<String>,
    is_string: bool,
    /// Whether an empty cell becomes null, because the schema needs the field.
    needs_null: bool,
    spellings: Option<Spellings>,
}

/// The most decimal places that are tried for a decimal string.
const PLACES_MAX: usize = 18;

impl Column {
    /// The value of a cell, in a spelling that the schema takes if there is one.
    fn value(&self, cell: &Cell) -> Option<Json> {
        let Some(value) = self.kind.json(cell) else {
            return self.needs_null.then_some(Json::Null);
        };
        let (Some(spellings), Some(own)) = (&self.spellings, value.as_str()) else {
            return Some(value);
        };
        let others = match self.kind {
            _ if spellings.allow(own) => Vec::new(),
            Kind::DecimalText(_) => {
                (0..=PLACES_MAX).filter_map(|it| with_places(own, it)).collect()
            }
            Kind::Date(_) => vec![format!("{own}T00:00:00"), cell.shown().to_owned()],
            _ => Vec::new(),
        };
        Some(others.into_iter().find(|it| spellings.allow(it)).map_or(value, Json::String))
    }

    pub(super) fn has_dates(&self) -> bool {
        self.kind_name == "date"
    }
}

/// What a column can say about the output of an asset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// Who gets it.
    Owner,
    /// How many shares it has.
    Amount,
    /// Which payment makes it.
    Reference,
}

impl Purpose {
    /// The flag that names its column.
    fn flag(self, options: &Options) -> &'static str {
        match self {
            Self::Owner if options.is_payout() => "--recipient-column",
            Self::Owner => "--owner-column",
            Self::Amount => "--amount-column",
            Self::Reference => "--reference-column",
        }
    }
}

/// The field of the column with [`Purpose::Reference`].
pub(super) const REFERENCE_FIELD: &str = "reference";

/// What flags say about a column.
#[derive(Clone, Default)]
struct Stated {
    path: Option<Vec<String>>,
    choice: Option<Choice>,
    style: Option<DateStyle>,
    has_missing: bool,
    purpose: Option<Purpose>,
    /// The type that its purpose or the schema asks for.
    wanted: Option<FieldType>,
}

#[derive(Clone, Copy, PartialEq)]
enum Choice {
    Text,
    Number,
    Link,
}

/// The columns without doubts. The messages about the others are added to `doubts`.
pub(super) fn decide(
    table: &mut Table,
    options: &Options,
    doubts: &mut Vec<String>,
) -> Result<Vec<Column>, String> {
    let stated = stated(table, options)?;
    let mut columns = Vec::new();
    let common = options.date.iter().rfind(|it| it.column.is_none()).map(|it| it.style);
    let (date_columns, has_codes) = survey_dates(table, &stated);
    let names_column = date_columns > 1 || common.is_some() || table.grid.sheet.is_some();
    for (at, flags @ Stated { path, choice, style, purpose, .. }) in stated.iter().enumerate() {
        let is_hidden =
            table.grid.hidden_columns.contains(&at) && path.is_none() && purpose.is_none();
        let listed = path.clone().or_else(|| schema::path(&options.schema, &table.names[at]));
        let needs_null = listed.as_ref().is_some_and(|it| schema::needs_null(&options.schema, it));
        let is_empty =
            !needs_null && table.grid.rows.iter().all(|row| *row.cell(at) == Cell::Empty);
        let has_no_field = path.as_ref().map_or(options.is_payout(), Vec::is_empty);
        let is_left_out = has_no_field && purpose.is_none();
        if is_empty || is_left_out || (is_hidden && options.hidden == Some(Hidden::Skip)) {
            continue;
        }
        let name = name_for_flags(table, at);
        let mut whys = Vec::new();
        if is_hidden && options.hidden.is_none() {
            whys.push("hidden in the workbook: --hidden skip leaves out what is hidden, --hidden keep reads it".to_owned());
        }
        let path = listed.map_or_else(|| unlisted_path(table, at, &stated), Ok);
        let path = path.map_err(|why| whys.push(why));
        let field = path.as_ref().ok().filter(|it| !it.is_empty());
        let field = field.map_or(&Json::Null, |it| schema::field(&options.schema, it));
        let hints = Hints {
            decimal: options.decimal,
            date: common,
            keeps_timestamps: !has_codes,
            meaning: schema::meaning_of(field, &table.names[at]),
            is_number: *choice == Some(Choice::Number),
        };
        let reading = (hints.meaning, options.hidden);
        whys.extend(settle(&mut table.grid.rows, at, flags, reading, &name));
        let flags = &without_currency(&mut table.grid.rows, at, flags, &mut whys);
        let cells = table.grid.rows.iter().map(|row| (row.number, row.cell(at)));
        let cells: Vec<_> = cells.filter(|(_, cell)| **cell != Cell::Empty).collect();
        let is_reference = *purpose == Some(Purpose::Reference);
        whys.extend(
            (is_reference && choice.is_none()).then(|| rounding_doubt(&cells, &name)).flatten(),
        );
        let may_be_money = choice.is_none() && flags.wanted != Some(FieldType::String);
        let of_money = may_be_money.then(|| currencies::advice(&cells, &name)).flatten();
        let kind = kind_with_flags(&cells, flags, hints).map_err(|doubt| {
            let why = with_flags(&doubt, &name, names_column, flags.wanted);
            whys.push(Vec::from_iter([why].into_iter().chain(of_money.clone())).join("; "));
        });
        let label = if name == table.place(at) { name.clone() } else { format!("column {name:?}") };
        doubts.extend(whys.iter().map(|why| format!("{label}, {why}")));
        if let (Ok(path), Ok(kind)) = (path, kind) {
            let warning = warning(kind, &cells, hints.meaning, &name).filter(|_| choice.is_none());
            let warning = of_money.map(|it| format!("the values stay text: {it}")).or(warning);
            // A reference stays as every release has read it, or its row would be paid again.
            let warning = warning.filter(|_| !options.is_payout() || purpose.is_none());
            columns.push(Column {
                at,
                name,
                path,
                kind,
                kind_name: kind_name(kind, &cells),
                purpose: *purpose,
                warning: warning.map(|it| format!("{label}: {it}")),
                is_string: flags.wanted == Some(FieldType::String),
                needs_null,
                spellings: Spellings::of(field).filter(|_| style.is_none()),
            });
        }
    }
    Ok(columns)
}

/// The field of a column that neither a flag nor the schema places.
fn unlisted_path(table: &Table, at: usize, stated: &[Stated]) -> Result<Vec<String>, String> {
    match stated[at].purpose {
        Some(Purpose::Reference) => Ok(vec![REFERENCE_FIELD.to_owned()]),
        Some(_) => Ok(Vec::new()),
        None => own_field(table, at, stated).map(|field| vec![field]),
    }
}

/// Removes the currency from a column that `--number` names. The type that the schema asks for then decides its kind.
fn without_currency(
    rows: &mut [Row],
    at: usize,
    stated: &Stated,
    whys: &mut Vec<String>,
) -> Stated {
    let had_currency = stated.choice == Some(Choice::Number)
        && currencies::remove(rows, at).map_err(|why| whys.push(why)).unwrap_or(false);
    if had_currency && stated.wanted == Some(FieldType::Decimal) {
        Stated { choice: None, ..stated.clone() }
    } else {
        stated.clone()
    }
}

fn kind_with_flags(cells: &[(u64, &Cell)], stated: &Stated, hints: Hints) -> Result<Kind, Doubt> {
    match (stated.choice, stated.style, stated.wanted) {
        (Some(Choice::Text | Choice::Link), ..) => Ok(Kind::Text),
        (None, Some(style), _) => kind_of_dates(cells, style),
        (None, None, Some(wanted)) => kind_of_type(wanted, cells, hints),
        _ => kind_of(cells, hints),
    }
}

fn warning(kind: Kind, cells: &[(u64, &Cell)], meaning: Meaning, name: &str) -> Option<String> {
    match kind {
        Kind::Text => {
            let text = unread_date(cells, meaning)?;
            let flag = quoted(&format!("{name}=ORDER"));
            Some(format!(
                "values such as {text:?} stay text: --date {flag} makes dates or says why not"
            ))
        }
        Kind::Date(style @ DateStyle { years: Years::Usual, order }) => {
            let later = DateStyle { years: Years::From(3000), ..style };
            let has_short_year = |text: &str| style.read(text) != later.read(text);
            cells.iter().any(|(_, cell)| has_short_year(cell.shown())).then(|| {
                format!(
                    "years of two digits are read as 1969 to 2029; {},1920 in --date would mean 1920 to 2019",
                    order.name()
                )
            })
        }
        _ => None,
    }
}

/// How many columns have dates as texts, and whether one of them may have codes instead.
fn survey_dates(table: &Table, stated: &[Stated]) -> (usize, bool) {
    let mut count = 0;
    let mut has_codes = false;
    for (at, name) in table.names.iter().enumerate() {
        let texts = table.grid.rows.iter().filter_map(|row| match row.cell(at) {
            Cell::Text(text, _) => Some((row.number, text.as_str())),
            _ => None,
        });
        let texts: Vec<_> = texts.collect();
        count += usize::from(!orders_of(&texts[..texts.len().min(1)]).is_empty());
        let is_open = stated[at].choice.is_none() && stated[at].style.is_none();
        has_codes |= is_open && may_be_codes(&texts, meaning(name));
    }
    (count, has_codes)
}

/// The data of the row's asset.
pub(super) fn data(columns: &[Column], row: &Row) -> Result<Json, String> {
    data_by(columns, |it| it.value(row.cell(it.at)))
}

/// The same with each cell as the text that the file shows.
pub(super) fn written_data(columns: &[Column], row: &Row) -> Result<Json, String> {
    data_by(columns, |column| Kind::Text.json(row.cell(column.at)))
}

/// The texts of the row `as_read` that no field of `row` has.
pub(super) fn left_out(columns: &[Column], row: &Row, as_read: &Row) -> Vec<String> {
    let is_field =
        |at: usize| columns.iter().any(|column| column.at == at && !column.path.is_empty());
    let texts = as_read.filled().map(|(at, cell)| (at, cell.shown()));
    let lost = texts.filter(|(at, text)| !is_field(*at) || row.cell(*at).shown() != *text);
    lost.map(|(_, text)| text.to_owned()).collect()
}

/// The data that earlier releases made of the row: they left more dates as text, and dropped the zeros of `12.00`.
pub(super) fn earlier_data(columns: &[Column], row: &Row) -> Result<Json, String> {
    data_by(columns, |it| it.kind.earlier_json(row.cell(it.at), it.is_string))
}

fn data_by(columns: &[Column], value: impl Fn(&Column) -> Option<Json>) -> Result<Json, String> {
    let mut data = Json::Object(Vec::new());
    for column in columns {
        if let Some(value) = value(column) {
            put(&mut data, &column.path, value)?;
        }
    }
    Ok(data)
}

/// The value of a row in the column with a purpose.
pub(super) fn value_for(purpose: Purpose, columns: &[Column], row: &Row) -> Option<Json> {
    let column = columns.iter().find(|column| column.purpose == Some(purpose))?;
    column.kind.with_numbers().json(row.cell(column.at))
}

/// The index of the column that a flag names.
pub(super) fn position(table: &Table, name: &str) -> Result<usize, String> {
    let all = 0..table.names.len();
    let by_name = table.names.iter().position(|other| other == name);
    let alike = || schema::position(table.names.iter().map(String::as_str), name);
    by_name.or_else(|| all.clone().find(|at| table.place(*at) == name)).or_else(alike).ok_or_else(
        || {
            let names: Vec<String> = all.clone().map(|at| name_for_flags(table, at)).collect();
            format!("there is no column {name:?}, only {}", names.join(", "))
        },
    )
}

fn stated(table: &Table, options: &Options) -> Result<Vec<Stated>, String> {
    let find = |name: &str| position(table, name);
    let unstated = |at| Stated { path: table.path(at), ..Stated::default() };
    let mut stated = Vec::from_iter((0..table.names.len()).map(unstated));
    for mapping in &options.field {
        let (column, path) = mapping
            .rsplit_once('=')
            .ok_or_else(|| format!("--field {mapping:?} must be COLUMN=PATH"))?;
        let path = path_of_heading(path).into_iter().filter(|name| !name.is_empty());
        stated[find(column)?].path = Some(path.collect());
    }
    for name in &options.empty {
        stated[find(name)?].has_missing = true;
    }
    for date in &options.date {
        if let Some(name) = &date.column {
            stated[find(name)?].style = Some(date.style);
        }
    }
    let choices = [
        (&options.text, Choice::Text),
        (&options.number, Choice::Number),
        (&options.link, Choice::Link),
    ];
    for (names, choice) in choices {
        for name in names {
            if stated[find(name)?].choice.replace(choice).is_some_and(|other| other != choice) {
                return Err(format!(
                    "column {name:?} can have only one of --text, --number and --link"
                ));
            }
        }
    }
    let purposes = [
        (&options.owner, Purpose::Owner),
        (&options.amount, Purpose::Amount),
        (&options.reference, Purpose::Reference),
    ];
    for (name, purpose) in purposes {
        let Some(name) = name else { continue };
        if table.names.iter().filter(|other| *other == name).count() > 1 {
            return Err(format!(
                "two columns are named {name:?}: name one by its place, as 'column 3'"
            ));
        }
        let flag = purpose.flag(options);
        let or_batch = match purpose {
            Purpose::Reference => ", --batch NAME pays a file without references",
            Purpose::Owner | Purpose::Amount => "",
        };
        let at = find(name).map_err(|why| format!("{why}: {flag} names another{or_batch}"))?;
        if let Some(other) = stated[at].purpose.replace(purpose) {
            let other = other.flag(options);
            return Err(format!("column {name:?} cannot have both {other} and {flag}"));
        }
    }
    for (column, name) in stated.iter_mut().zip(&table.names) {
        column.wanted = wanted_type(column, name, &options.schema);
    }
    Ok(stated)
}

fn wanted_type(column: &Stated, name: &str, schema: &Json) -> Option<FieldType> {
    match (column.purpose, &column.path) {
        (Some(Purpose::Owner | Purpose::Reference), _) => Some(FieldType::String),
        (Some(Purpose::Amount), path) => Some(schema::amount_type(schema, name, path.as_deref())),
        (None, stated) => {
            let path = stated.clone().or_else(|| schema::path(schema, name));
            schema::field_type(schema::field(
                schema,
                &path.unwrap_or_else(|| vec![name.to_owned()]),
            ))
        }
    }
}

/// The name of a column, or its place if it has no name of its own that a message can show.
pub(super) fn name_for_flags(table: &Table, at: usize) -> String {
    let name = &table.names[at];
    if name.is_empty() || name.contains(is_disruptive) || table.names[..at].contains(name) {
        table.place(at)
    } else {
        name.clone()
    }
}

/// The field of a column that `--field` does not name.
fn own_field(table: &Table, at: usize, stated: &[Stated]) -> Result<String, String> {
    let name = &table.names[at];
    let flag = name_for_flags(table, at);
    let flags = |field: &str| {
        let rename = quoted(&format!("{flag}={field}"));
        let omit = quoted(&format!("{flag}="));
        format!("--field {rename} names its field, --field {omit} leaves it out")
    };
    let allowed = name.replace(['.', '\0'], " ").trim_start_matches('$').replace('=', " ");
    let allowed = allowed.split_whitespace().collect::<Vec<_>>().join(" ");
    let allowed = if allowed.is_empty() { table.place(at) } else { allowed };
    if table.head.is_none() {
        Ok(flag.clone())
    } else if name.is_empty() {
        let filled = table.grid.rows.iter().filter(|row| *row.cell(at) != Cell::Empty);
        let rows: Vec<u64> = filled.map(|row| row.number).collect();
        let is_beyond =
            table.names[at..].iter().all(String::is_empty) && table.grid.sheet.is_none();
        let cause = if table.lost_names.contains(&at) {
            " (its name is a formula without a result: recalculate the file, and save it again)"
        } else if is_beyond {
            " (a separator within a value needs quotation marks around the value)"
        } else {
            ""
        };
        Err(format!("{}: it has values and no name{cause}: {}", named_rows(&rows), flags("NAME")))
    } else if (0..at).any(|other| table.names[other] == *name && stated[other].path.is_none()) {
        Err(format!("two columns are named {name:?}: {}", flags(&format!("{allowed} {}", at + 1))))
    } else if name.starts_with('$') || name.contains('\0') {
        Err(format!("the name of a field has no $ at its start: {}", flags(&allowed)))
    } else {
        Ok(name.clone())
    }
}

/// Gives each twofold cell of a column the reading that flags choose, and empties the undecided and the
/// lost cells. Returns the messages about those.
fn settle(
    rows: &mut [Row],
    at: usize,
    stated: &Stated,
    (meaning, hidden): (Meaning, Option<Hidden>),
    name: &str,
) -> Vec<String> {
    let flag = quoted(name);
    let omit = quoted(&format!("{name}="));
    let mut lost = BTreeMap::<String, Vec<u64>>::new();
    let mut undecided = None;
    for row in rows {
        let number = row.number;
        let mut cell = match row.cell(at) {
            Cell::Text(text, _) if stated.has_missing && is_missing(text) => Cell::Empty,
            cell @ (Cell::Twofold(_) | Cell::Lost(_)) => cell.clone(),
            _ => continue,
        };
        while let Cell::Twofold(twofold) = cell {
            let (value, reading) = *twofold;
            let implied = match (&reading, stated.wanted) {
                (Reading::Code(_) | Reading::Padded(_), Some(FieldType::String)) => {
                    Some(Choice::Text)
                }
                (Reading::Code(_) | Reading::Padded(_), Some(_)) => Some(Choice::Number),
                _ => None,
            };
            cell = match (reading, stated.choice.or(implied)) {
                (
                    Reading::Code(text) | Reading::Padded(text),
                    Some(Choice::Text | Choice::Link),
                )
                | (Reading::Link(text), Some(Choice::Link)) => Cell::of(&text, Origin::Formatted),
                (Reading::Hidden, _) if hidden == Some(Hidden::Skip) => Cell::Empty,
                (Reading::Hidden, _) if hidden.is_some() => value,
                (Reading::Padded(_), None) if meaning != Meaning::Identifier => value,
                (reading, Some(_)) if reading != Reading::Hidden => value,
                (reading, _) => {
                    let why =
                        || format!("row {number}: {}", reading_doubt(&value, &reading, &flag));
                    undecided.get_or_insert_with(why);
                    Cell::Empty
                }
            };
        }
        if let Cell::Lost(why) = cell {
            lost.entry(why).or_default().push(number);
            cell = Cell::Empty;
        }
        row.set(at, cell);
    }
    let message = |(why, rows): (String, Vec<u64>)| {
        let named = named_rows(&rows);
        let list = row_list(&rows);
        format!("{named}: {why}; --field {omit} leaves the column out, --skip {list} the rows")
    };
    lost.into_iter().map(message).chain(undecided).collect()
}

fn reading_doubt(value: &Cell, reading: &Reading, flag: &str) -> String {
    let value = value.shown();
    match reading {
        Reading::Hidden => {
            "its format hides the value: --hidden skip leaves out what is hidden, --hidden keep reads it".to_owned()
        }
        Reading::Code(shown) | Reading::Padded(shown) => format!(
            "the number {value} is shown as {shown:?}: --text {flag} takes what is shown, --number {flag} the number"
        ),
        Reading::Link(target) => format!(
            "{value:?} is a link to {target}: --link {flag} takes the targets, --text {flag} the texts"
        ),
        Reading::Uncomputed => format!(
            "no formula has a result other than 0 or nothing, as if none was computed: recalculate the file in a \
             spreadsheet program, and save it again; --number {flag} takes the results as they are"
        ),
    }
}

/// `names_column` says that `--date` needs the column, because it would also affect others.
fn with_flags(doubt: &Doubt, name: &str, names_column: bool, wanted: Option<FieldType>) -> String {
    let flag = quoted(name);
    let mut message = doubt.why.clone();
    let date = |order: &DateOrder| {
        if names_column || doubt.needs_column {
            format!("--date {}", quoted(&format!("{name}={}", order.name())))
        } else {
            format!("--date {}", order.name())
        }
    };
    if !doubt.orders.is_empty() {
        let flags: Vec<String> = doubt.orders.iter().map(date).collect();
        message.push_str(&format!(": {} makes dates", flags.join(" or ")));
    }
    if doubt.may_be_empty {
        message.push_str(&format!(": --empty {flag} leaves such cells out"));
    }
    let allows = |one| wanted.is_none_or(|wanted| wanted == one);
    if allows(FieldType::String) {
        message.push_str(&format!("; --text {flag} keeps the values as text"));
    }
    if doubt.may_be_number && allows(FieldType::Number) {
        let mark = if wanted.is_some() { ';' } else { ',' };
        message.push_str(&format!("{mark} --number {flag} makes numbers"));
    }
    message
}

fn kind_name(kind: Kind, cells: &[(u64, &Cell)]) -> &'static str {
    match (kind, cells.first()) {
        (Kind::Number(Decimal::Comma), _) => "number with decimal comma",
        (Kind::Number(_), _) | (Kind::Own, Some((_, Cell::Typed(Json::Number(_))))) => "number",
        (Kind::DecimalText(Decimal::Comma), _) => "decimal string from a decimal comma",
        (Kind::DecimalText(_), _) => "decimal string",
        (Kind::Nested, _) => "JSON",
        (Kind::Boolean | Kind::YesOrNo, _) | (Kind::Own, Some((_, Cell::Typed(Json::Bool(_))))) => {
            "boolean"
        }
        (Kind::Own, Some((_, cell))) if cell.shown().get(4..5) != Some("-") => "time",
        (Kind::Date(_), _) | (Kind::Own, Some(_)) => "date",
        (Kind::Text | Kind::Own, _) => "text",
    }
}

/// Adds a value below a path of names.
fn put(data: &mut Json, path: &[String], value: Json) -> Result<(), String> {
    let [name, rest @ ..] = path else { return Ok(()) };
    if rest.is_empty() {
        if !data[name.as_str()].is_null() {
            return Err(format!("two columns become the field {name:?}: change --field"));
        }
        data.set(name, value);
        return Ok(());
    }
    let mut inner = match &data[name.as_str()] {
        Json::Null => Json::Object(Vec::new()),
        inner @ Json::Object(_) => inner.clone(),
        _ => return Err(format!("{name:?} is a field and a level of others: change --field")),
    };
    put(&mut inner, rest, value)?;
    data.set(name, inner);
    Ok(())
}
