//! Chooses the rows that become assets. Totals, repeated names, notes and filler must not become assets by
//! mistake, so each is a doubt until a flag decides it.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    cells::{Cell, Row, shape},
    numbers::is_number,
    options::{Hidden, Options, named_rows, row_list},
    sheet::Table,
    totals::{Totals, values},
    values::is_missing,
};

/// A payment has a recipient and an amount, and outside a batch a reference.
const PAYMENT_CELLS: usize = 2;

/// Why a row may be no asset.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Reason {
    Names,
    Units,
    Rule,
    Total,
    Filler,
    Note,
    MergedColumns,
    Short,
    Long,
}

/// What the rows of a table usually have.
struct Usual<'a> {
    names: &'a [String],
    /// Whether the rows with several values have a code such as `T-1` in each column.
    has_codes: Vec<bool>,
    /// Whether a row with one value is an exception.
    is_dense: bool,
    has_texts: bool,
    /// The first row, if it is complete and has no numbers, as in a list of members.
    entry: Option<&'a Row>,
    has_typed_rows: bool,
    /// Whether it is a text file, and two thirds of its rows have a separator for each column.
    is_rectangular: bool,
    /// Whether at most one row has a single value.
    is_full: bool,
}

/// Removes the rows that flags leave out and the doubtful ones. Returns the messages about the latter.
pub(super) fn select(table: &mut Table, options: &Options) -> Vec<String> {
    table.grid.rows.retain(|row| !options.skips(row.number));
    let faults = table.grid.faults.iter().filter(|(row, _)| !options.skips(*row));
    let (mut removed, mut doubts): (BTreeSet<u64>, Vec<String>) = faults.cloned().unzip();
    let is_left_out = |row: &Row| is_left_out(row, options);
    let mut by_reason = BTreeMap::<Reason, Vec<&Row>>::new();
    for (row, reason) in doubtful(table, options) {
        if !is_left_out(row) && removed.insert(row.number) {
            by_reason.entry(reason).or_default().push(row);
        }
    }
    let last = table.grid.rows.iter().map(|row| row.number).rfind(|it| !removed.contains(it));
    doubts.extend(by_reason.iter().map(|(reason, rows)| reason.message(rows, last)));
    table.grid.rows.retain(|row| !removed.contains(&row.number) && !is_left_out(row));
    let hidden = table.grid.rows.iter().filter(|row| row.is_hidden && !options.keeps(row.number));
    let hidden: Vec<u64> = hidden.map(|row| row.number).collect();
    if options.hidden.is_none() && !hidden.is_empty() {
        doubts.push(format!(
            "{}: hidden in the workbook: --hidden skip leaves out what is hidden, --hidden keep reads it",
            named_rows(&hidden)
        ));
    }
    doubts
}

/// Whether `--skip`, `--last` or `--hidden` leaves the row out.
pub(super) fn is_left_out(row: &Row, options: &Options) -> bool {
    let skips_hidden = options.hidden == Some(Hidden::Skip);
    options.skips(row.number) || (row.is_hidden && skips_hidden && !options.keeps(row.number))
}

fn doubtful<'a>(table: &'a Table, options: &Options) -> Vec<(&'a Row, Reason)> {
    let rows = &table.grid.rows;
    let usual = Usual::of(table);
    let merged = merged(table);
    let mut totals = Totals::new(table.names.len());
    let mut found = Vec::<(&Row, Reason)>::new();
    let shifted = shifted_payments(table, options);
    let payment_cells = PAYMENT_CELLS + usize::from(options.reference.is_some());
    for (at, row) in rows.iter().enumerate() {
        let before = at.checked_sub(1).map(|at| rows[at].number);
        let is_last = at + 1 == rows.len();
        let follows_total = found
            .last()
            .is_some_and(|(it, why)| Some(it.number) == before && *why == Reason::Total);
        let follows_gap = before.is_some_and(|it| it + 1 < row.number);
        let is_sentence = row.cell(0).shown().split(' ').count() > 2 && usual.is_full;
        let is_apart = follows_total || (is_last && (follows_gap || is_sentence));
        // Among assets, a row with a number and a zero is an asset too.
        let is_filler = usual.is_filler(row)
            && (*row.cell(0) == Cell::Empty
                || row.is_computed
                || rows
                    .get(at + 1)
                    .is_none_or(|next| usual.is_filler(next) || totals.is_total(next, true)));
        let mut around = rows[at.saturating_sub(1)..].iter().take(3);
        let is_extreme = around.any(|other| totals.are_extremes(row, other));
        let is_short = usual.is_rectangular && row.length < usual.names.len();
        let reason = match () {
            () if options.keeps(row.number) || options.last == Some(row.number) => None,
            () if usual.repeats_names(row) => Some(Reason::Names),
            () if is_rule(row) => Some(Reason::Rule),
            () if shifted.contains(&row.number) => Some(Reason::Long),
            // Totals and notes are refused later, because they lack a valid recipient.
            () if options.is_payout() && row.filled().count() >= payment_cells => {
                (is_short && shifted.is_empty()).then_some(Reason::Short)
            }
            () if totals.is_total(row, is_last) => Some(Reason::Total),
            () if is_extreme || totals.is_count(row) => Some(Reason::Total),
            () if at == 0 && begins_with_units(rows) => Some(Reason::Units),
            () if at == 0 && begins_with_total(table) => Some(Reason::Total),
            () if follows_total && totals.lacks_key(row) => Some(Reason::Total),
            () if is_filler => Some(Reason::Filler),
            () if usual.is_note(row, is_apart, follows_gap) => Some(Reason::Note),
            () if follows_gap && usual.begins_table(row) => Some(Reason::Names),
            () if is_short => Some(Reason::Short),
            () => merged.get(&row.number).copied(),
        };
        match reason {
            None => totals.add(row),
            Some(reason) => {
                found.push((row, reason));
                totals.end_section();
            }
        }
    }
    found
}

/// The rows of a text with more cells than names, or than other rows. Payments leave further columns out, so `1,250.00`
/// would pass as 1.
fn shifted_payments(table: &Table, options: &Options) -> BTreeSet<u64> {
    if !options.is_payout() || table.head.is_none() || table.grid.sheet.is_some() {
        return BTreeSet::new();
    }
    let rows = table.grid.rows.iter();
    let named = table.names.iter().rposition(|name| !name.is_empty()).map_or(0, |last| last + 1);
    let lengths = rows.clone().map(|row| row.length);
    let usual_length = lengths.filter(|length| *length >= named).min().unwrap_or(named);
    let shifted = rows.filter(|row| row.width() > named || row.length > usual_length);
    shifted.map(|row| row.number).collect()
}

/// Whether the first row has the totals of the others.
fn begins_with_total(table: &Table) -> bool {
    let [first, others @ ..] = &table.grid.rows[..] else { return false };
    let mut totals = Totals::new(table.names.len());
    others.iter().for_each(|row| totals.add(row));
    others.len() > 1 && totals.is_total(first, true)
}

/// Whether the first row has words such as `cm` and `kg` above columns of numbers.
fn begins_with_units(rows: &[Row]) -> bool {
    let [first, others @ ..] = rows else { return false };
    let is_unit = |(at, cell): &(usize, &Cell)| {
        !is_missing(cell.shown()) && others.iter().all(|row| is_number(row.cell(*at).shown()))
    };
    let least = if *first.cell(0) == Cell::Empty { 1 } else { 2 };
    others.len() > 1
        && first.filled().all(|(_, cell)| !cell.has_digit())
        && first.filled().filter(is_unit).count() >= least
}

/// The rows that share a cell with the names, or have one cell for several named columns.
fn merged(table: &Table) -> BTreeMap<u64, Reason> {
    let mut found = BTreeMap::new();
    for merge in &table.grid.merged {
        let names = table.names.iter().take(merge.columns.end).skip(merge.columns.start);
        let reason = match table.head.is_some_and(|head| merge.rows.contains(&head)) {
            true => Reason::Names,
            false if names.filter(|name| !name.is_empty()).count() > 1 => Reason::MergedColumns,
            false => continue,
        };
        let first = table.grid.rows.partition_point(|row| row.number < *merge.rows.start());
        let rows = table.grid.rows[first..].iter().take_while(|it| merge.rows.contains(&it.number));
        let rows = rows.filter(|row| *row.cell(merge.columns.start) != Cell::Empty);
        found.extend(rows.map(|row| (row.number, reason)));
    }
    found
}

/// Whether a row is a line such as `---|---`.
fn is_rule(row: &Row) -> bool {
    let is_line = |text: &str| !text.is_empty() && text.chars().all(|c| "-=+:_*|─┼ ".contains(c));
    row.filled().all(|(_, cell)| is_line(cell.shown()))
}

fn is_code(cell: &Cell) -> bool {
    cell.has_digit() && !cell.shown().contains(' ')
}

impl<'a> Usual<'a> {
    fn of(table: &'a Table) -> Self {
        let rows = &table.grid.rows;
        let full: Vec<&Row> = rows.iter().filter(|row| row.filled().count() > 1).collect();
        let share = |at: usize, is_it: fn(&Cell) -> bool| {
            // Totals are among these rows.
            let count = full.iter().filter(|row| is_it(row.cell(at))).count();
            5 * count >= 3 * full.len() && count > 0
        };
        let columns = 0..table.names.len();
        let complete = rows.iter().filter(|row| row.length >= columns.len()).count();
        let usual_columns = columns.clone().filter(|at| share(*at, |cell| *cell != Cell::Empty));
        let is_text = |(_, cell): (usize, &Cell)| values(cell).is_none();
        Self {
            names: &table.names,
            has_codes: columns.map(|at| share(at, is_code)).collect(),
            is_dense: usual_columns.count() > 2 && 2 * full.len() >= rows.len(),
            has_texts: rows.first().is_some_and(|row| row.filled().any(is_text)),
            entry: rows
                .first()
                .filter(|row| row.filled().filter(|it| is_text(*it)).count() == table.names.len()),
            has_typed_rows: rows.iter().any(|row| !row.is_computed),
            is_rectangular: table.grid.sheet.is_none() && 3 * complete >= 2 * rows.len(),
            is_full: !full.is_empty() && full.len() + 1 >= rows.len(),
        }
    }

    fn repeats_names(&self, row: &Row) -> bool {
        let is_name = |(_, cell): &(usize, &Cell)| {
            self.names
                .iter()
                .any(|name| !name.is_empty() && name.eq_ignore_ascii_case(cell.shown()))
        };
        let named = self.names.iter().filter(|name| !name.is_empty()).count();
        row.filled().take(2).any(|cell| is_name(&cell))
            && 2 * row.filled().filter(is_name).count() > named
    }

    /// Whether a row has only words, also where others have codes or numbers.
    fn begins_table(&self, row: &Row) -> bool {
        row.filled().all(|(_, cell)| !cell.has_digit())
            && row.filled().any(|(at, _)| self.has_codes[at])
    }

    /// Whether a row has only the results that formulas give for empty inputs.
    fn is_filler(&self, row: &Row) -> bool {
        let is_nothing = |(_, cell): (usize, &Cell)| {
            let text = cell.shown();
            values(cell) == Some([0.0; 2])
                || matches!(text, "" | "-" | "#N/A" | "#DIV/0!" | "FALSE")
        };
        // The first cell may number the rows.
        let numbered = usize::from(row.cell(0).shown().parse::<u32>().is_ok_and(|it| it > 0));
        let mut cells = row.filled().skip(numbered).peekable();
        let has_gap = row.filled().count() < self.names.len();
        (row.is_computed && self.has_typed_rows)
            || (self.has_texts && has_gap && cells.peek().is_some() && cells.all(is_nothing))
    }

    /// Whether a row is a heading, a comment or a footer. `is_apart` says that the table seems to have ended.
    fn is_note(&self, row: &Row, is_apart: bool, follows_gap: bool) -> bool {
        let mut filled = row.filled();
        let Some((at, cell)) = filled.next() else { return false };
        let text = cell.shown();
        if at == 0 && (text.starts_with("# ") || text.starts_with("// ")) {
            return true;
        }
        // `Printed:` and its value.
        let is_caption = text.ends_with(':')
            || (follows_gap && is_apart && self.has_codes[at] && !is_code(cell));
        if is_caption && row.filled().count() < self.names.len() {
            return true;
        }
        let is_entry = !follows_gap
            && text.contains(char::is_lowercase)
            && self.entry.is_some_and(|entry| shape(entry.cell(at).shown()) == shape(text));
        // The footers of psql, MySQL and SQL Server.
        let mut words = text.trim_matches(['(', ')']).split(' ');
        let is_count = words.next().is_some_and(|it| it.parse::<u64>().is_ok())
            && words.next().is_some_and(|it| matches!(it, "row" | "rows" | "row(s)"));
        let is_unusual = if self.has_codes[at] {
            !is_code(cell)
        } else {
            (self.is_dense && !is_entry) || (is_apart && self.names.len() > 1)
        };
        filled.next().is_none() && (is_count || is_unusual)
    }
}

impl Reason {
    /// `last` is the last row without a doubt.
    fn message(self, rows: &[&Row], last: Option<u64>) -> String {
        let what = match self {
            Self::Names => "names of columns",
            Self::Units => "units or further names of columns",
            Self::Rule => "a line",
            Self::Total => "totals",
            Self::Filler => "filler of formulas or zeros",
            Self::Note => "a heading or a note",
            Self::MergedColumns => "a note merged over several columns",
            Self::Long => "shifted by a separator within a value, which needs quotation marks",
            Self::Short => "cut short or shifted, with fewer cells than the others",
        };
        let numbers: Vec<u64> = rows.iter().map(|row| row.number).collect();
        let example = rows[0].filled().next().map_or("", |(_, cell)| cell.shown());
        let list = row_list(&numbers);
        let them = if rows.len() == 1 { "it" } else { "them" };
        let or_last =
            last.filter(|last| *last < numbers[0]).map(|last| format!(" or --last {last}"));
        format!(
            "{} ({example:?}) may be {what}: --skip {list}{} leaves {them} out, --keep {list} reads {them}",
            named_rows(&numbers),
            or_last.unwrap_or_default()
        )
    }
}
