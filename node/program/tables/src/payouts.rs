//! What a table of payments needs beyond an import. A payment takes three columns and leaves out the others, which
//! is safe only if they do not change the meaning of a row.

mod conditions;
mod units;

use std::collections::{BTreeMap, BTreeSet};

use self::units::Content;
pub use self::units::{Unit, UnitColumn};
use super::{
    cells::{Cell, Origin, Row},
    columns::{REFERENCE_FIELD, name_for_flags, position},
    currencies,
    json::Json,
    names::{lists, words},
    numbers::{Decimal, rare_number},
    options::{Hidden, Options, named_rows, quoted},
    sheet::{Grid, Table},
    values::nested,
};

/// The most values of a column that a message lists.
const LISTED_MAX: usize = 5;

/// A heading of these words, beside [`NUMBER_NAMES`], is that of references.
const REFERENCE_NAMES: &str = "reference ref referenz référence referencia invoice inv rechnung rechnungsnummer \
    rechnungsnr beleg belegnummer belegnr facture factura fattura fatura factuur factuurnummer";
const NUMBER_NAMES: &str = "no nr num number nummer numéro número numero n id de payment";

/// What the caller has to compare with the ledger.
#[derive(Default)]
pub struct Payout {
    /// The columns with currencies or assets.
    pub units: Vec<UnitColumn>,
    /// The columns of a batch that may have been its references, each with its name and its filled cells.
    pub identifiers: Vec<(String, Vec<(u64, String)>)>,
    /// How many rows `--only` leaves out.
    pub unchosen: usize,
    /// The rows of a batch that any flag leaves out.
    pub left_out: Vec<LeftOut>,
    /// If there are any, the amount and the currency of each other row, in the form of [`LeftOut::money`].
    pub money: BTreeMap<u64, String>,
}

/// A row that is not paid now, but may have been paid with other flags.
pub struct LeftOut {
    /// As the file has it.
    pub recipient: String,
    /// Its amount and its currency. Their spellings make no difference.
    pub money: String,
}

/// Removes the rows that `--only` leaves out. Other flags have removed the `skipped` rows. The messages about columns
/// that may change a row's meaning, other than by its currency, are added to `doubts`.
pub(super) fn survey(
    table: &mut Table,
    skipped: Vec<Row>,
    options: &Options,
    doubts: &mut Vec<String>,
) -> Result<Payout, String> {
    let count = table.grid.rows.len();
    table.grid.rows.extend(skipped);
    let of_amounts = units::add_column_for_amounts(table, options);
    let mut left_out = table.grid.rows.split_off(count);
    let (chosen, unchosen) = choose_rows(table, options)?;
    left_out.extend(unchosen);
    let table = &*table;
    let find = |name: &str| position(table, name).ok();
    let asset = options.asset.as_ref().map(|name| position(table, name));
    let asset = asset.transpose().map_err(|why| format!("{why}: --asset-column names another"))?;
    let used = [&options.owner, &options.amount, &options.reference].into_iter().flatten();
    let used: Vec<usize> = used.filter_map(|name| find(name)).collect();
    let fields = options.field.iter().filter_map(|mapping| mapping.rsplit_once('='));
    let fields: BTreeMap<usize, &str> =
        fields.filter_map(|(name, path)| Some((find(name)?, path))).collect();
    let mut units = Vec::new();
    let mut remarks = Vec::new();
    let mut identifiers = Vec::new();
    for at in 0..table.names.len() {
        let is_skipped =
            options.hidden == Some(Hidden::Skip) && table.grid.hidden_columns.contains(&at);
        let is_ignored = used.contains(&at) || is_skipped || fields.get(&at) == Some(&"");
        if is_ignored && asset != Some(at) {
            continue;
        }
        let name = name_for_flags(table, at);
        let heading = &table.names[at];
        let values: Vec<&str> = table.grid.rows.iter().map(|row| row.cell(at).shown()).collect();
        let numbers = table.grid.rows.iter().map(|row| row.number);
        let is_chosen = chosen.contains(&at);
        let is_unused_reference = options.batch.is_some()
            && match find(REFERENCE_FIELD) == Some(at) {
                true => !fields.contains_key(&at) && values.iter().any(|value| !value.is_empty()),
                false => has_references(heading, &values),
            };
        if is_unused_reference {
            doubts.push(format!(
                "column {name:?}: --batch does not see what was paid under these references: omit --batch and give \
                 --reference-column {}, or {}",
                quoted(&name),
                ignoring(&name)
            ));
        } else if [asset, of_amounts].contains(&Some(at)) || units::has_units(heading, &values) {
            let values = numbers.zip(values.into_iter().map(str::to_owned)).collect();
            let names_assets = asset == Some(at);
            let content =
                if of_amounts == Some(at) { Content::Units } else { units::content(heading) };
            units.push(UnitColumn { name, names_assets, content, is_chosen, values });
        } else if !is_chosen {
            let cells = Vec::from_iter(numbers.zip(values));
            doubts.extend(conditions::doubt(&name, heading, &cells));
            let unit =
                |(row, text): &(u64, &str)| (*row, units::unit_in_remark(text).unwrap_or_default());
            let values = Vec::from_iter(cells.iter().map(unit));
            if values.iter().any(|(_, unit)| !unit.is_empty()) {
                let (name, content) = (name.clone(), Content::Remarks);
                remarks.push(UnitColumn { name, names_assets: false, content, is_chosen, values });
            }
            let filled = cells.iter().filter(|(_, value)| !value.is_empty());
            let distinct = BTreeSet::from_iter(filled.clone().map(|(_, value)| value));
            if options.batch.is_some() && 2 * distinct.len() > filled.clone().count() {
                identifiers
                    .push((name, filled.map(|(row, value)| (*row, (*value).to_owned())).collect()));
            }
        }
    }
    let mut payout = Payout { unchosen: count - table.grid.rows.len(), ..Payout::default() };
    let column = |name: &Option<String>| find(name.as_ref()?);
    if let (Some(owner), Some(amount)) = (column(&options.owner), column(&options.amount))
        && options.batch.is_some()
        && !left_out.is_empty()
    {
        let of_units = Vec::from_iter(units.iter().filter_map(|column| find(&column.name)));
        let money = |row: &Row| money(row, amount, &of_units, options.decimal);
        let describe = |row: &Row| LeftOut {
            recipient: row.cell(owner).shown().to_owned(),
            money: money(row),
        };
        payout.left_out = left_out.iter().map(describe).collect();
        payout.money = table.grid.rows.iter().map(|row| (row.number, money(row))).collect();
    }
    units.extend(remarks);
    Ok(Payout { units, identifiers, ..payout })
}

/// Whether a column is named like references, and has another value in each row.
fn has_references(heading: &str, values: &[&str]) -> bool {
    let words = words(heading);
    words.iter().any(|word| lists(REFERENCE_NAMES, word))
        && words.iter().all(|word| lists(REFERENCE_NAMES, word) || lists(NUMBER_NAMES, word))
        && values.first().is_some_and(|value| !value.is_empty())
        && BTreeSet::from_iter(values.iter().filter(|value| !value.is_empty())).len()
            == values.len()
}

/// One text for `100 €` and `100.00 EUR`.
fn money(row: &Row, amount: usize, units: &[usize], decimal: Option<Decimal>) -> String {
    let cell = row.cell(amount);
    let text = currencies::split(cell).map_or_else(|| cell.shown().to_owned(), |(_, text)| text);
    let mut marks = decimal.into_iter().chain(Decimal::ALL);
    let number = marks.find_map(|mark| rare_number(&text, mark)?.parse::<f64>().ok());
    let units = units.iter().map(|at| UnitColumn::asset_name(row.cell(*at).shown()).to_lowercase());
    let amount = number.map_or(text, |number| number.to_string());
    Vec::from_iter([amount].into_iter().chain(units)).join(" ")
}

/// JSON objects as a table with a column for each name of a member.
pub(super) fn table_of(objects: &[(u64, String)]) -> Table {
    let mut columns = BTreeMap::<String, usize>::new();
    let mut names = Vec::new();
    let mut rows = Vec::with_capacity(objects.len());
    for (number, object) in objects {
        let mut row = Row::new(*number, []);
        let Some(Json::Object(members)) = nested(object) else { continue };
        for (name, value) in members {
            let at = *columns.entry(name).or_insert_with_key(|name| {
                names.push(name.clone());
                names.len() - 1
            });
            match value {
                Json::Null => {}
                Json::String(text) => row.set(at, Cell::of(&text, Origin::Stored)),
                other => row.set(at, Cell::of(&other.to_string(), Origin::Plain)),
            }
        }
        rows.push(row);
    }
    Table { names, grid: Grid { rows, ..Grid::default() }, ..Table::default() }
}

/// Keeps the rows that have one of the values of `--only` in each of its columns. Returns those columns, and the other
/// rows.
fn choose_rows(
    table: &mut Table,
    options: &Options,
) -> Result<(BTreeSet<usize>, Vec<Row>), String> {
    let mut wanted = BTreeMap::<usize, Vec<String>>::new();
    for choice in &options.only {
        let (name, value) = choice
            .split_once('=')
            .ok_or_else(|| format!("--only {choice:?} must be COLUMN=VALUE"))?;
        wanted.entry(position(table, name)?).or_default().push(value.trim().to_lowercase());
    }
    let mut left_out = Vec::new();
    for (at, values) in &wanted {
        let is_wanted = |row: &Row| values.contains(&row.cell(*at).shown().to_lowercase());
        let rows = &table.grid.rows;
        if !rows.is_empty() && !rows.iter().any(is_wanted) {
            return Err(format!(
                "--only leaves no row: column {:?} has {}",
                name_for_flags(table, *at),
                listed(rows.iter().map(|row| (row.number, row.cell(*at).shown())))
            ));
        }
        left_out.extend(table.grid.rows.extract_if(.., |row| !is_wanted(row)));
    }
    Ok((wanted.into_keys().collect(), left_out))
}

/// The first values with their rows, as in `"EUR" in rows 2,4, "JPY" in row 3`.
fn listed<'v>(cells: impl Iterator<Item = (u64, &'v str)>) -> String {
    let mut rows = BTreeMap::<&str, Vec<u64>>::new();
    cells.for_each(|(row, value)| rows.entry(value).or_default().push(row));
    let mut values = Vec::from_iter(rows);
    values.sort_by_key(|(_, rows)| rows[0]);
    let one = |(value, rows): &(&str, Vec<u64>)| format!("{value:?} in {}", named_rows(rows));
    let list = Vec::from_iter(values.iter().take(LISTED_MAX).map(one)).join(", ");
    if values.len() > LISTED_MAX { format!("{list}, and more") } else { list }
}

/// The advice to choose the rows with a value.
fn choosing(column: &str, value: &str) -> String {
    format!("--only {} pays the rows with that value", quoted(&format!("{column}={value}")))
}

/// The advice to leave a column out.
fn ignoring(column: &str) -> String {
    format!("--field {} ignores the column", quoted(&format!("{column}=")))
}
