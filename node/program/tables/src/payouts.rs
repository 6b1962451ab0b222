//! What a table of payments needs beyond an import. Any column may change the meaning of a row, so each must be used
//! or named as ignored.

mod units;

use std::collections::{BTreeMap, BTreeSet};

pub use self::units::UnitColumn;
use super::{
    cells::{Cell, Origin, Row},
    columns::{name_for_flags, position},
    currencies,
    json::Json,
    numbers::{Decimal, rare_number},
    options::{Hidden, Options, named_rows, quoted},
    sheet::{Grid, Table},
    values::nested,
};

/// The most values of a column, and rows of a value, that a message lists.
const LISTED_MAX: usize = 5;

/// What the caller has to compare with the ledger.
#[derive(Default)]
pub struct Payout {
    /// The columns with currencies or assets.
    pub units: Vec<UnitColumn>,
    /// The columns that may have been the references, each with its name and its filled cells.
    pub identifiers: Vec<(String, Vec<(u64, String)>)>,
    /// For each row, the numbers in its other columns, which may have been the amount. They have a point for decimals.
    pub numbers: BTreeMap<u64, Vec<String>>,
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

/// Removes the rows that `--only` leaves out. Other flags have removed the `skipped` rows. The message about columns
/// that no flag names is added to `doubts`.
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
    let mut identifiers = Vec::new();
    let mut numbers = BTreeMap::<u64, Vec<String>>::new();
    let mut unused = Vec::new();
    for at in (0..table.names.len()).filter(|at| !used.contains(at) || asset == Some(*at)) {
        let name = name_for_flags(table, at);
        let cells = table.grid.rows.iter().map(|row| (row.number, row.cell(at).shown().to_owned()));
        let values = Vec::from_iter(cells);
        let filled = Vec::from_iter(values.iter().filter(|(_, value)| !value.is_empty()).cloned());
        let is_ignored = fields.get(&at) == Some(&"")
            || (options.hidden == Some(Hidden::Skip) && table.grid.hidden_columns.contains(&at));
        let is_chosen = chosen.contains(&at);
        let is_named = is_chosen || fields.contains_key(&at);
        let has_currencies =
            !filled.is_empty() && filled.iter().all(|(_, value)| units::is_currency(value));
        let names_assets = asset == Some(at);
        if names_assets || (!is_ignored && (of_amounts == Some(at) || is_named && has_currencies)) {
            units.push(UnitColumn { name, names_assets, is_chosen, values });
            continue;
        }
        let exists = !table.names[at].is_empty() || !filled.is_empty();
        if exists && !is_ignored && !is_named {
            let cells = values.iter().map(|(row, value)| (*row, value.as_str()));
            unused.push((name.clone(), listed(cells)));
        }
        for row in &table.grid.rows {
            let text = without_currency(row.cell(at));
            for number in Decimal::ALL.into_iter().filter_map(|mark| rare_number(&text, mark)) {
                numbers.entry(row.number).or_default().push(number);
            }
        }
        let distinct = BTreeSet::from_iter(filled.iter().map(|(_, value)| value)).len();
        if 2 * distinct > filled.len() {
            identifiers.push((name, filled));
        }
    }
    doubts.extend(unused_doubts(&unused));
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
    Ok(Payout { units, identifiers, numbers, ..payout })
}

/// One message for each column that no flag names, with its values. The last ends with the flags that ignore them all.
fn unused_doubts(unused: &[(String, String)]) -> Vec<String> {
    let describe = |(name, values): &(String, String)| {
        format!("column {name:?} is not used, and may change what a row means: it has {values}")
    };
    let ignore = |(name, _): &(String, String)| format!("--field {}", quoted(&format!("{name}=")));
    let mut doubts = Vec::from_iter(unused.iter().map(describe));
    if let Some(last) = doubts.last_mut() {
        last.push_str(&format!(
            ". For each such column, --only COLUMN=VALUE pays the rows with that value, --asset-column COLUMN pays \
             each row in its own asset, and --field COLUMN=PATH publishes it in the metadata. To pay every row \
             regardless, add {}",
            Vec::from_iter(unused.iter().map(ignore)).join(" ")
        ));
    }
    doubts
}

fn without_currency(cell: &Cell) -> String {
    currencies::split(cell).map_or_else(|| cell.shown().to_owned(), |(_, text)| text)
}

/// One text for `100 €` and `100.00 EUR`.
fn money(row: &Row, amount: usize, units: &[usize], decimal: Option<Decimal>) -> String {
    let text = without_currency(row.cell(amount));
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
    let one = |(value, rows): &(&str, Vec<u64>)| {
        let more = if rows.len() > LISTED_MAX { " and others" } else { "" };
        format!("{value:?} in {}{more}", named_rows(&rows[..rows.len().min(LISTED_MAX)]))
    };
    let list = Vec::from_iter(values.iter().take(LISTED_MAX).map(one)).join(", ");
    if values.len() > LISTED_MAX { format!("{list}, and more") } else { list }
}

/// The advice to leave a column out.
fn ignoring(column: &str) -> String {
    format!("--field {} ignores the column", quoted(&format!("{column}=")))
}
