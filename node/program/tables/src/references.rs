//! References of payments that a spreadsheet changes. A changed reference would be paid a second time.

use super::{cells::Cell, options::quoted};

/// The digits of a number that a spreadsheet keeps. It writes zeros for the others.
const KEPT_DIGITS: usize = 15;

/// The message if all long references end in zeros where a spreadsheet loses digits.
pub(super) fn rounding_doubt(cells: &[(u64, &Cell)], column: &str) -> Option<String> {
    let texts = cells.iter().map(|(_, cell)| cell.shown());
    let long: Vec<&str> = texts.filter(|text| !lost_digits(text).is_empty()).collect();
    let are_zeros = |text: &&str| lost_digits(text).bytes().all(|digit| digit == b'0');
    let example = long.first().filter(|_| long.iter().all(are_zeros))?;
    Some(format!(
        "a spreadsheet may have rounded references such as {example:?}, which would then be paid again: take the original file, or --text {} if they are right",
        quoted(column)
    ))
}

/// The warning if a spreadsheet would save a reference as another number.
pub(super) fn rounding_warning(cells: &[(u64, &Cell)]) -> Option<String> {
    let has_last_zero = |text: &str| {
        let parts = text.split_once(['.', ',']);
        parts.is_some_and(|(whole, fraction)| is_digits(whole) && is_digits(fraction))
            && text.ends_with('0')
    };
    let mut texts = cells.iter().map(|(_, cell)| cell.shown());
    let example = texts.find(|text| has_last_zero(text) || !lost_digits(text).is_empty())?;
    Some(format!(
        "a spreadsheet changes references such as {example:?}, and they would be paid again: repeat this only with the same file"
    ))
}

fn lost_digits(text: &str) -> &str {
    if !is_digits(text) {
        return "";
    }
    text.trim_start_matches('0').get(KEPT_DIGITS..).unwrap_or_default()
}

fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}
