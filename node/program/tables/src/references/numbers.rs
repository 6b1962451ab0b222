//! References that a spreadsheet takes for numbers. All texts are in capitals.

use crate::numbers::{Decimal, in_digits, is_digits, stated_number};

/// The digits of a number that a spreadsheet keeps. It writes zeros for the others.
const KEPT_DIGITS: usize = 15;

/// Up to so many lost digits, every number that they may have been is tried.
pub(super) const TRIED_DIGITS: usize = 3;

/// From so many digits on, a spreadsheet shows an exponent.
const EXPONENT_DIGITS: usize = 12;

/// A `u128` holds so many digits, with room for rounding.
const DIGITS_MAX: usize = 37;

/// The most zeros that are tried before and after a number with decimals.
const PADDING_MAX: usize = 3;

/// The texts that have the value of this one, with either decimal mark.
pub(super) fn spellings(text: &str) -> Vec<String> {
    let values = Decimal::ALL.iter().filter_map(|mark| stated_number(text, *mark));
    let mut values: Vec<String> = values.map(|value| in_digits(&value)).collect();
    values.dedup();
    let mut texts = Vec::new();
    for value in values.iter().filter(|value| value.len() <= DIGITS_MAX) {
        let (whole, fraction) = value.split_once('.').unwrap_or((value, ""));
        let fraction = fraction.trim_end_matches('0');
        let fronts = if fraction.is_empty() { 0 } else { PADDING_MAX };
        for front in (0..=fronts).map(|count| "0".repeat(count)) {
            let backs = usize::from(fraction.is_empty())..=PADDING_MAX;
            for back in backs.map(|count| "0".repeat(count)) {
                texts
                    .extend(['.', ','].map(|mark| format!("{front}{whole}{mark}{fraction}{back}")));
            }
        }
        if fraction.is_empty() {
            texts.extend(of_whole(whole));
        }
    }
    texts
}

/// The digits that a spreadsheet replaces by zeros.
pub(super) fn lost_digits(text: &str) -> &str {
    if !is_digits(text) {
        return "";
    }
    text.trim_start_matches('0').get(KEPT_DIGITS..).unwrap_or_default()
}

fn of_whole(digits: &str) -> Vec<String> {
    let mut texts = vec![digits.to_owned(), format!("+{digits}"), format!("'{digits}")];
    let Ok(number) = digits.parse::<u128>() else { return texts };
    texts.extend([',', '.', ' '].map(|mark| grouped(digits, mark)));
    // Codes such as `12E3`.
    for zeros in 1..=digits.len() - digits.trim_end_matches('0').len() {
        let front = &digits[..digits.len() - zeros];
        texts.extend([format!("{front}E{zeros}"), format!("{front}E{zeros:02}")]);
    }
    if digits.len() >= EXPONENT_DIGITS {
        texts.extend(with_exponent(number));
    }
    let lost = lost_digits(digits).len();
    if lost > 0 {
        // Excel cuts the digits off, and others round.
        let step = 10_u128.pow(lost as u32);
        let kept = [number, number + step / 2].map(|number| number / step * step);
        texts.extend(kept.map(|number| number.to_string()));
        if kept[0] == number && lost <= TRIED_DIGITS {
            texts.extend((number - step / 2..number + step).map(|number| number.to_string()));
        }
    }
    texts
}

fn grouped(digits: &str, mark: char) -> String {
    let mut text = digits.to_owned();
    (1..digits.len()).rev().skip(2).step_by(3).for_each(|at| text.insert(at, mark));
    text
}

/// The number as Excel and LibreOffice shorten it.
fn with_exponent(number: u128) -> Vec<String> {
    let mut texts = Vec::new();
    for places in [2, 5, KEPT_DIGITS - 1] {
        let text = format!("{:.places$E}", number as f64);
        let Some((front, exponent)) = text.split_once('E') else { continue };
        let front = if places == 2 { front } else { front.trim_end_matches('0') };
        let front = front.trim_end_matches('.');
        for front in [front.to_owned(), front.replace('.', ",")] {
            texts.extend([format!("{front}E+{exponent}"), format!("{front}E+0{exponent}")]);
        }
    }
    texts
}
