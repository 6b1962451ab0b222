//! Finds the row of a table that names its columns. A wrong choice would commit wrong assets for ever, so
//! a doubtful case is an error.

use super::{
    cells::{Cell, Row, shape},
    names::is_usual_name,
    numbers::is_number,
    sheet::FIRST_ROWS,
};

/// The index of the header among rows that are not empty: the stated row, or else the first one that
/// is as long as most are.
pub(super) fn find(rows: &[Row], stated: Option<u64>) -> Result<usize, String> {
    if let Some(stated) = stated {
        let found = rows.iter().position(|row| row.number == stated);
        return found.ok_or_else(|| format!("--header {stated}: that row is empty"));
    }
    let first = &rows[..rows.len().min(FIRST_ROWS)];
    let alike = |one: &usize| first.iter().filter(|row| row.width() == *one).count();
    let usual = first.iter().map(Row::width).max_by_key(|width| (alike(width), *width));
    let usual = usual.ok_or("it has no rows")?;
    let head = first.iter().position(|row| row.width() >= usual).unwrap_or(0);
    match shorter_header(first, head).or_else(|| header_below_title(first, head)) {
        None if has_values(&first[head], &first[head + 1..]) => {
            let number = rows[head].number;
            Err(format!(
                "row {number} seems to have values where the columns should have their names: --no-header makes it an \
                 asset, --header {number} takes it for the names. For one column of decimals with a comma, use \
                 --separator none"
            ))
        }
        None => Ok(head),
        Some(other) => {
            let one = rows[head.min(other)].number;
            let other = rows[head.max(other)].number;
            Err(format!("row {one} or row {other} may name the columns: --header ROW says which"))
        }
    }
}

/// The beginning of a table that goes on in `head` with a further column, which has no name.
fn shorter_header(rows: &[Row], head: usize) -> Option<usize> {
    let columns = rows[head.checked_sub(1)?].width();
    let continues =
        |at: &usize| rows[*at].number + 1 == rows[at + 1].number && rows[*at].width() == columns;
    let first = (0..head).rev().take_while(continues).last()?;
    let is_like_next = rows.get(head + 1).is_some_and(|next| {
        let mut cells = rows[head].filled();
        cells.any(|(at, it)| it.has_digit() && shape(it.shown()) == shape(next.cell(at).shown()))
    });
    (columns > 1 && is_like_next).then_some(first)
}

/// The row below `head`, if that looks like a comment or a title, and this one like names.
fn header_below_title(rows: &[Row], head: usize) -> Option<usize> {
    let [title, names, values @ ..] = &rows[head..] else { return None };
    let has_digits = |row: &Row| row.filled().any(|(_, cell)| cell.has_digit());
    let is_complete = names.filled().count() == names.width() && names.width() >= title.width();
    let usual = |row: &Row| row.filled().filter(|(_, cell)| is_usual_name(cell.shown())).count();
    let has_names = usual(title) == 0 && usual(names) > 1 && 2 * usual(names) >= names.width();
    let is_title = has_digits(title) && is_complete && !has_digits(names);
    let is_comment = ["# ", "//"].iter().any(|mark| title.cell(0).shown().starts_with(mark));
    let is_doubtful = has_names
        || (is_title && values.iter().all(has_digits))
        || (is_comment && !has_digits(names));
    (is_doubtful && !values.is_empty()).then_some(head + 1)
}

/// Whether a row has only numbers, or a cell that is like the values below it.
fn has_values(head: &Row, below: &[Row]) -> bool {
    let is_year = |cell: &Cell| cell.shown().parse().is_ok_and(|it| (1900..2100).contains(&it));
    let letters = |cell: &Cell| cell.shown().replace(|c: char| c.is_ascii_digit(), "");
    // A header that a later page repeats has no values.
    let is_other =
        |row: &&Row| head.filled().any(|(at, cell)| cell.shown() != row.cell(at).shown());
    let is_value = |(at, cell): (usize, &Cell)| {
        let column = below.iter().filter(is_other).map(|row| row.cell(at));
        let mut column = column.filter(|other| **other != Cell::Empty).peekable();
        if column.peek().is_none() {
            return false;
        }
        let count = column.clone().count();
        let most = |is_alike: &dyn Fn(&Cell) -> bool| {
            2 * column.clone().filter(|other| is_alike(other)).count() > count
        };
        match cell.shown() {
            _ if is_year(cell) => most(&is_year),
            text if is_number(text) => most(&|other| is_number(other.shown())),
            text if text.contains('@') => most(&|other| other.shown().contains('@')),
            _ if cell.has_digit() => {
                most(&|other| other.has_digit() && letters(other) == letters(cell))
                    || most(&|other| are_alike(cell.shown(), other.shown()))
            }
            // A column `sold` may have the value `sold`.
            text => {
                text.starts_with(char::is_uppercase)
                    && column.clone().any(|other| other.shown() == text)
            }
        }
    };
    head.filled().all(|(_, cell)| is_number(cell.shown())) || head.filled().any(is_value)
}

/// Whether two texts are addresses such as `12 High Street`, or random identifiers of one length.
fn are_alike(one: &str, other: &str) -> bool {
    let is_address = |text: &str| shape(text).starts_with(&['9', ' ', 'a', ' ']);
    let is_random = |text: &str| {
        !text.contains([' ', '_']) && shape(text).iter().filter(|it| **it == '9').count() > 1
    };
    (is_address(one) && is_address(other))
        || (one.len() == other.len()
            && one.len() > 5
            && is_random(one)
            && is_random(other)
            && one.contains(char::is_alphabetic))
}
