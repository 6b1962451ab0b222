//! Reads back what Cairn has exported, as [`cairn_accounts::csv`] describes it.
//!
//! An export is recognised by its first columns. If it is as the explorer wrote it, `intact` reads each value with its
//! type. After a spreadsheet has saved it, the types are decided as in any other table.

mod intact;

use std::collections::BTreeMap;

use cairn_accounts::csv::{
    STATEMENT_HEAD,
    assets::{EXACT, HEAD, SEALED, is_nested, path_of_heading},
    printable, unguarded,
};
use cairn_ledger::ids::TransactionId;

pub(super) use self::intact::intact_table;
use crate::{
    cells::{Cell, Origin, Row},
    json::Json,
    options::{Options, named_rows, row_list},
    plan::{Asset, Plan},
    sheet::Table,
    values::nested,
};

/// The indexes of `_state` and `_first_issue`.
const STATE_COLUMN: usize = 1;
const AMOUNT_COLUMN: usize = 5;

/// The most columns of an export, with those that only [`EXACT`] names.
const COLUMNS_MAX: usize = 2000;

const GUARD_DOUBT: &str = "an apostrophe stands before =, +, - or @, where exports add one against formulas: \
    --apostrophes remove drops it, --apostrophes keep leaves it";

/// What becomes of an apostrophe before a text that looks like a formula.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Apostrophes {
    /// An export has added it.
    Remove,
    /// It belongs to the text.
    Keep,
}

/// The assets of any table. Those that it makes without this module count as the assets of earlier releases.
pub(super) fn plan(
    mut table: Table,
    options: &Options,
    doubts: &mut Vec<String>,
) -> Result<Plan, String> {
    let has_assets = begins_with(&table.names, &HEAD);
    // Not all statements have the last column, `refund_of`.
    let is_export =
        has_assets || begins_with(&table.names, &STATEMENT_HEAD[..STATEMENT_HEAD.len() - 1]);
    // A reference stays as it is written, or its row would be paid again.
    if options.is_payout() {
        return Plan::of_table(table, options, doubts);
    }
    let exported = exported_assets(&table, options);
    if !is_export && !has_guards(&table) {
        return Ok(Plan { exported, ..Plan::of_table(table, options, doubts)? });
    }
    let unchanged = (!table.is_intact).then(|| table.clone());
    let apostrophes = options.apostrophes.or(is_export.then_some(Apostrophes::Remove));
    let mut notes = Vec::new();
    if apostrophes != Some(Apostrophes::Keep) && !table.is_intact && has_guards(&table) {
        remove_guards(&mut table, apostrophes.is_some())?;
        notes.push("apostrophes before =, +, - and @ are removed");
    }
    for row in table.grid.rows.iter_mut().filter(|_| is_export) {
        let is_id = |(_, cell): (usize, &Cell)| cell.shown().parse::<TransactionId>().is_ok();
        let has_id = row.filled().any(is_id);
        row.is_exported = has_id;
    }
    if has_assets {
        doubts.extend(state_doubt(&table, options));
        restore_fields(&mut table)?;
        notes.push("the export's own columns are no fields");
        let has_amount = |row: &Row| !matches!(row.cell(AMOUNT_COLUMN).shown(), "" | "1");
        if options.amount.is_none() && table.grid.rows.iter().any(has_amount) {
            notes.push("its amounts are left out, unless you add --amount-column _first_issue");
        }
    }
    let mut plan = Plan { exported, ..Plan::of_table(table, options, doubts)? };
    if let Some(header) = &mut plan.header {
        header.extend(notes.into_iter().flat_map(|note| ["; ", note]));
    }
    if let Some(table) = unchanged.filter(|_| doubts.is_empty()) {
        add_earlier_assets(&mut plan.assets, table, options);
    }
    Ok(plan)
}

/// The asset that each row names in `_id`, also if the export's other columns were removed.
fn exported_assets(table: &Table, options: &Options) -> BTreeMap<u64, TransactionId> {
    let column = table.names.iter().position(|name| name == HEAD[0]);
    let rows = table.grid.rows.iter().filter(|row| !options.keeps(row.number));
    rows.filter_map(|row| Some((row.number, row.cell(column?).shown().parse().ok()?))).collect()
}

fn begins_with(names: &[String], head: &[&str]) -> bool {
    names.get(..head.len()).is_some_and(|first| first == head)
}

fn has_guard(text: &str) -> bool {
    text.contains('\'') && unguarded(text) != text
}

fn has_guards(table: &Table) -> bool {
    let mut cells = table.grid.rows.iter().flat_map(Row::filled);
    table.names.iter().any(|name| has_guard(name)) || cells.any(|(_, cell)| has_guard(cell.shown()))
}

/// Unless `is_decided`, each such cell becomes a doubt, which a column that is left out does not raise.
fn remove_guards(table: &mut Table, is_decided: bool) -> Result<(), String> {
    for name in table.names.iter_mut().filter(|name| has_guard(name)) {
        if !is_decided {
            return Err(format!("column {name:?}: {GUARD_DOUBT}"));
        }
        *name = unguarded(name);
    }
    for cell in table.grid.rows.iter_mut().flat_map(Row::cells_mut) {
        match cell {
            Cell::Text(text, origin) if is_decided && has_guard(text) => {
                *cell = Cell::of(&unguarded(text), *origin);
            }
            _ if !is_decided && has_guard(cell.shown()) => {
                *cell = Cell::Lost(GUARD_DOUBT.to_owned())
            }
            _ => {}
        }
    }
    Ok(())
}

/// A new asset would be free of the withdrawal, the freeze or the erasure. An expiry is part of its data.
fn state_doubt(table: &Table, options: &Options) -> Option<String> {
    let is_open = |row: &&Row| !options.skips(row.number) && !options.keeps(row.number);
    let is_stopped = |row: &&Row| !matches!(row.cell(STATE_COLUMN).shown(), "" | "expired");
    let rows = table.grid.rows.iter().filter(|row| row.is_exported);
    let stopped = Vec::from_iter(rows.filter(is_open).filter(is_stopped));
    let example = stopped.first()?.cell(STATE_COLUMN).shown();
    let numbers = Vec::from_iter(stopped.iter().map(|row| row.number));
    let list = row_list(&numbers);
    Some(format!(
        "{}: the exported asset has a state such as {example:?}, which a new one would lack: --skip {list} leaves \
         out the rows, --keep {list} reads them",
        named_rows(&numbers)
    ))
}

/// Gives each column its field, and each cell the value that it stands for.
fn restore_fields(table: &mut Table) -> Result<(), String> {
    let has_exact = table.names.last().is_some_and(|name| name == EXACT);
    let exact_column = has_exact.then(|| table.names.len() - 1);
    let fields = HEAD.len()..exact_column.unwrap_or(table.names.len());
    if !table.is_intact {
        fields.clone().for_each(|at| restore_nested(&mut table.grid.rows, at));
    }
    if let Some(at) = exact_column {
        restore_exact_values(table, at)?;
    }
    for at in fields {
        let has_damaged_name = table.names[at].contains(char::REPLACEMENT_CHARACTER);
        for row in &mut table.grid.rows {
            let Cell::Text(text, origin) = row.cell(at) else { continue };
            let is_certain = matches!(origin, Origin::Exact | Origin::Json);
            let why = if text == SEALED && !is_certain {
                "the value is sealed, and the export does not have it"
            } else if has_damaged_name || text.contains(char::REPLACEMENT_CHARACTER) && !is_certain
            {
                "the export has replaced a control character by \u{fffd}"
            } else {
                continue;
            };
            row.set(at, Cell::Lost(why.to_owned()));
        }
    }
    let path = |(at, name): (usize, &String)| {
        if at < HEAD.len() || Some(at) == exact_column {
            return Some(Vec::new());
        }
        let needs_path = name.contains(['.', '"']) || name.is_empty() && table.is_intact;
        needs_path.then(|| path_of_heading(name))
    };
    table.paths = table.names.iter().enumerate().map(path).collect();
    Ok(())
}

/// Reads a column as JSON if all its cells are arrays or objects.
fn restore_nested(rows: &mut [Row], at: usize) {
    if !rows.iter().all(|row| *row.cell(at) == Cell::Empty || is_nested(row.cell(at).shown())) {
        return;
    }
    for row in rows {
        row.set(at, Cell::of(row.cell(at).shown(), Origin::Json));
    }
}

/// Moves the values of the column [`EXACT`] into their own columns. A cell that was edited since keeps its value.
fn restore_exact_values(table: &mut Table, exact_column: usize) -> Result<(), String> {
    for row in table.grid.rows.iter_mut().filter(|row| *row.cell(exact_column) != Cell::Empty) {
        let Some(Json::Object(values)) = nested(row.cell(exact_column).shown()) else {
            return Err(format!(
                "row {}: the cell in column {EXACT:?} is no JSON object: empty it",
                row.number
            ));
        };
        for (name, value) in values {
            let is_column = |at: &usize| *at != exact_column && table.names[*at] == name;
            let at = (HEAD.len()..table.names.len()).find(is_column).unwrap_or(table.names.len());
            if at == table.names.len() {
                table.names.push(name);
            }
            if table.names.len() > COLUMNS_MAX {
                return Err(format!(
                    "an export has at most {COLUMNS_MAX} fields, with those in column {EXACT:?}"
                ));
            }
            let cell = match value {
                Json::String(text) => Cell::Text(text, Origin::Exact),
                Json::Null => Cell::Typed(value),
                Json::Object(ref members) if members.is_empty() => Cell::Typed(value),
                _ => Cell::Text(value.to_string(), Origin::Json),
            };
            if row.cell(at).shown().trim() == printable(cell.shown()).trim() {
                row.set(at, cell);
            }
        }
    }
    let added = table.names.len() - 1 - exact_column;
    table.grid.rows.iter_mut().for_each(|row| row.length += added);
    Ok(())
}

fn add_earlier_assets(assets: &mut [Asset], table: Table, options: &Options) {
    let mut doubts = Vec::new();
    let Ok(earlier) = Plan::of_table(table, options, &mut doubts) else { return };
    if !doubts.is_empty() || earlier.assets.len() != assets.len() {
        return;
    }
    for (asset, earlier) in assets.iter_mut().zip(earlier.assets) {
        if earlier.data != asset.data {
            asset.earlier = Some(Box::new(Asset { earlier: None, ..earlier }));
        }
    }
}
