//! Amounts with a currency, such as `$12.50`. They stay text unless a flag says otherwise, because a number would lose
//! the currency.

use super::{
    cells::{Cell, Origin, Row},
    numbers::{Decimal, is_currency, rare_number},
    options::quoted,
    values::is_missing,
};

/// A number with a currency before or after it.
struct Money<'a> {
    currency: &'a str,
    number: String,
}

impl<'a> Money<'a> {
    fn of(cell: &'a Cell) -> Option<Self> {
        let Cell::Text(text, _) = cell else { return None };
        let is_digit = |c: char| c.is_ascii_digit();
        let (front, rest) = text.split_at(text.find(is_digit)?);
        let (digits, back) = rest.split_at(rest.rfind(is_digit)? + 1);
        let (front, back, minus_signs) = crate::signs::without_sign(front, back);
        let (currency, is_attached) = match (front.trim_matches(['-', '−', ' ']), back.trim()) {
            (currency, "") => (currency, !front.ends_with(char::is_whitespace)),
            ("", currency) => (currency, false),
            _ => return None,
        };
        // `R1` and `USD-7` are codes, and the point of `$.50` is no abbreviation.
        let is_code = currency.ends_with(char::is_alphabetic)
            && (front.ends_with('-') || !digits.contains(['.', ',']))
            && is_attached;
        let has_leading_point = front.ends_with('.');
        let number = format!("{}{digits}", "-".repeat(minus_signs));
        let is_number = Decimal::ALL.iter().any(|mark| rare_number(&number, *mark).is_some());
        (is_number && is_currency(currency) && !is_code && !has_leading_point)
            .then_some(Self { currency, number })
    }
}

/// The advice for a column with nothing but amounts, of which some have a currency.
pub(super) fn advice(cells: &[(u64, &Cell)], column: &str) -> Option<String> {
    let is_amount = |cell: &Cell| {
        Money::of(cell).is_some()
            || is_missing(cell.shown())
            || Decimal::ALL.iter().any(|mark| rare_number(cell.shown(), *mark).is_some())
    };
    let (_, example) = cells.iter().find(|(_, cell)| Money::of(cell).is_some())?;
    cells.iter().all(|(_, cell)| is_amount(cell)).then(|| {
        format!(
            "--number {} takes amounts such as {:?} as numbers, without their currency",
            quoted(column),
            example.shown()
        )
    })
}

/// Removes the currency from the amounts of a column, and says whether any had one. It fails if they have several.
pub(super) fn remove(rows: &mut [Row], at: usize) -> Result<bool, String> {
    let mut first: Option<String> = None;
    for row in rows {
        let Some(Money { currency, number }) = Money::of(row.cell(at)) else { continue };
        let common = first.get_or_insert_with(|| currency.to_owned());
        if common.to_lowercase() != currency.to_lowercase() {
            return Err(format!(
                "row {}: the currency is {currency:?}, and above it {common:?}: give the currency a column of its own",
                row.number
            ));
        }
        row.set(at, Cell::Text(number, Origin::Plain));
    }
    Ok(first.is_some())
}
