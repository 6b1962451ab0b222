//! Amounts that a comma has cut. Without quotation marks, `1,250.00` is the amount 1 and a further cell. The row need
//! not be longer than others, because rows may lack their last cells.

use super::{
    cells::{Cell, Origin, Row},
    columns::{name_for_flags, position},
    names::{Meaning, lists, meaning, words},
    numbers::is_number,
    options::{Options, named_rows, quoted, row_list},
    references::is_date,
    sheet::Table,
};

/// Columns with such names have no numbers of three digits or fewer. Nor have most columns of dates.
const LONG_NAMES: &str =
    "iban account konto address phone mobile tel telefon fax zip plz postcode isbn ean gtin";
const PERIOD_NAMES: &str =
    "period month week quarter year zeitraum periode monat jahr période mois periodo período mes";
/// These may name a count, although they also name dates.
const DURATION_NAMES: &str = "day days overtime week month";
/// The values of such columns are often codes.
const CODE_NAMES: &str =
    "project projekt department dept centre center kostenstelle order invoice contract po";

/// How much a cell looks like the rest of the amount before it.
#[derive(Clone, Copy, PartialEq, PartialOrd)]
enum Rest {
    /// `50` after `1`.
    Decimals,
    /// `250` after `1`.
    Thousands,
    /// `250.00` or `000` after `1`.
    Evident,
}

/// The messages about rows in which the cell after an amount may be its rest. An import also has amounts in the
/// columns that are named like them.
pub(super) fn doubts(table: &Table, options: &Options) -> Vec<String> {
    let find = |name: &String| position(table, name).ok();
    let amount = options.amount.as_ref().and_then(find);
    let is_amount = |at: &usize| {
        Some(*at) == amount
            || (!options.is_payout() && meaning(&table.names[*at]) == Meaning::Quantity)
    };
    let is_stated = |at: usize| options.number.iter().any(|name| find(name) == Some(at));
    let columns = (0..table.names.len().saturating_sub(1)).filter(is_amount);
    let doubt = |at: usize| {
        let cut = cut_rows(table, options, at, Some(at) == amount);
        let first = cut.first()?;
        let rows: Vec<u64> = cut.iter().map(|row| row.number).collect();
        let (front, rest) = (first.cell(at).shown(), first.cell(at + 1).shown());
        Some(format!(
            "{}: {rest:?} may be the rest of the amount {front:?}, which then needs quotation marks, as in \"{front},{rest}\": \
             --keep {} takes the cells as they are, --number {} says that the next column has numbers of its own",
            named_rows(&rows),
            row_list(&rows),
            quoted(&name_for_flags(table, at + 1)),
        ))
    };
    columns.filter(|at| !is_stated(at + 1)).filter_map(doubt).collect()
}

/// `is_output` says that the column has the amounts of outputs, and not a field.
fn cut_rows<'t>(table: &'t Table, options: &Options, at: usize, is_output: bool) -> Vec<&'t Row> {
    let rows = &table.grid.rows;
    let next = at + 1;
    let has_bare_commas = table.grid.has_bare_commas;
    let is_next =
        |name: &Option<String>| name.as_ref().is_some_and(|name| position(table, name) == Ok(next));
    let is_needed = is_next(&options.reference) || is_next(&options.owner);
    let heading = &table.names[next];
    let wants_long_values = !is_needed
        && match meaning(heading) {
            Meaning::Date => !is_named(heading, DURATION_NAMES),
            Meaning::Identifier => {
                words(heading).first().is_some_and(|word| lists(LONG_NAMES, word))
            }
            Meaning::Quantity | Meaning::Unknown => false,
        };
    let is_named_for_numbers = meaning(heading) != Meaning::Unknown && !wants_long_values;

    // The rows whose amounts cannot be cut show what the next columns usually have.
    let whole: Vec<&Row> = rows.iter().filter(|row| rest(row, at).is_none()).collect();
    let is_numeric = |cell: &&Cell| is_number(cell.shown()) || cell.shown().parse::<u64>().is_ok();
    let usual = whole.iter().map(|row| row.cell(next)).filter(|cell| **cell != Cell::Empty);
    let (numbers, texts): (Vec<&Cell>, Vec<&Cell>) = usual.partition(is_numeric);
    let has_numbers = !numbers.is_empty() && (is_needed || texts.is_empty());
    let are_amounts_decimal = whole.iter().all(|row| row.cell(at).shown().contains('.'));
    let is_code = |cell: &Cell| cell.has_digit() && !cell.shown().contains([' ', '@']);
    let are_codes_usual = whole.iter().any(|row| is_code(row.cell(next + 1)));
    let is_misplaced =
        wants_long_values && numbers.iter().all(|cell| cell.shown().len() > "250".len());

    let is_cut = |row: &Row, rest: Rest| {
        let is_evident = rest == Rest::Evident;
        // A cut pushes the next column's value into the column after it.
        let pushed = row.cell(next + 1);
        let is_at_home = table.names.get(next + 1).is_some_and(|name| fits(name, pushed.shown()));
        let has_pushed_code = is_code(pushed) && !are_codes_usual && !is_at_home;
        match () {
            // An import keeps the next column, and has a doubt of its own if that has no name.
            () if !options.is_payout() => {
                let is_plain = has_bare_commas && !has_numbers && !is_named_for_numbers;
                let is_odd = is_evident || (is_output && (is_misplaced || !whole.is_empty()));
                is_plain && is_odd && !table.names[next].is_empty()
            }
            () if is_misplaced && (has_bare_commas || rest > Rest::Decimals) => true,
            // A spreadsheet may have read the cut amount, and saved it in another form.
            () if !has_bare_commas => {
                let is_odd = is_evident || (rest == Rest::Thousands && !whole.is_empty());
                is_odd && !has_numbers && !is_named_for_numbers
            }
            () if has_pushed_code && (is_needed || !whole.is_empty()) => true,
            () if has_numbers => is_evident && (are_amounts_decimal || !is_named_for_numbers),
            () if is_needed => is_evident || (!whole.is_empty() && *pushed != Cell::Empty),
            () => is_evident || !whole.is_empty() || !is_named_for_numbers,
        }
    };
    let is_doubtful = |row: &&Row| {
        !options.keeps(row.number) && rest(row, at).is_some_and(|rest| is_cut(row, rest))
    };
    rows.iter().filter(is_doubtful).collect()
}

/// Whether a code such as `2027-01` or `P-7` is what a heading promises.
fn fits(heading: &str, code: &str) -> bool {
    let is_period = is_date(code)
        || code
            .trim_start_matches(['Q', 'H', 'P', 'K', 'W', 'F', 'Y'])
            .starts_with(char::is_numeric);
    match meaning(heading) {
        Meaning::Identifier | Meaning::Quantity => true,
        Meaning::Date => is_period,
        Meaning::Unknown => {
            is_named(heading, CODE_NAMES) || (is_period && is_named(heading, PERIOD_NAMES))
        }
    }
}

fn is_named(heading: &str, list: &str) -> bool {
    words(heading).iter().any(|word| lists(list, word))
}

/// `None` unless the cell at this index and the next one are one number with a comma between them.
fn rest(row: &Row, at: usize) -> Option<Rest> {
    let (front, back) = (row.cell(at), row.cell(at + 1));
    if [front, back].iter().any(|cell| matches!(cell, Cell::Text(_, Origin::Quoted))) {
        return None;
    }
    let is_digit = |character: char| character.is_ascii_digit();
    // A currency may stand before the amount, or after it.
    let front = front.shown().trim_start_matches(|character| !is_digit(character));
    let back = back.shown();
    let digits = back.trim_end_matches(|character| !is_digit(character));
    let unit = &back[digits.len()..];
    if !unit.is_empty() && !super::numbers::is_currency(unit) {
        return None;
    }
    let (group, decimals) = digits.split_once('.').unwrap_or((digits, ""));
    if group.is_empty() || !is_number(&format!("{front},{digits}")) {
        return None;
    }
    Some(match group.len() {
        3 if group == "000" || !decimals.is_empty() => Rest::Evident,
        3 => Rest::Thousands,
        ..3 => Rest::Decimals,
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use crate::{Options, Plan};

    #[test]
    fn a_cut_amount_stops_an_import_unless_the_next_column_is_one_of_numbers() {
        #[rustfmt::skip]
        let table = [
            ("item,price,note\nDesk,1,250.00\nLamp,2,300.00", true),
            ("item,qty,price\nDesk,1,250.00\nLamp,2,300.00",  false),
            ("item,price,room\nDesk,25,101\nLamp,20,102",     false),
            ("item;price;note\nDesk;1;250.00",                false),
        ];
        for (file, is_cut) in table {
            let said = Plan::of(file.into(), &Options::default()).err().map(|why| why.to_string());
            assert_eq!(said.is_some_and(|why| why.contains("the rest of")), is_cut, "{file}");
        }
    }
}
