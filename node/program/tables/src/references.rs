//! References of payments, and what a spreadsheet makes of them. A changed reference would be paid a second time.
//!
//! The ledger has only the hash of a paid reference. So a due reference is compared by looking up the keys of all
//! its other spellings.

mod dates;
mod encodings;
mod numbers;

use std::collections::BTreeSet;

use cairn_ledger::class::{Comparison, UniqueField};
use unicode_normalization::UnicodeNormalization;

pub use self::encodings::{has_lost_characters, recoded_keys};
use self::numbers::lost_digits;
use super::{cells::Cell, names::lists, numbers::is_digits, options::quoted};

/// What word processors write for a hyphen.
const DASHES: [&str; 6] = ["–", "—", "‐", "‑", "‒", "−"];

/// What spreadsheets of several languages save for each boolean.
const BOOLEANS: [&str; 2] =
    ["TRUE WAHR VRAI VERDADERO VERO WAAR", "FALSE FALSCH FAUX FALSO ONWAAR"];

/// The idempotency key of a reference. It must stay as it is, because every release has to find the payments of the
/// others.
pub fn key(reference: &str) -> String {
    let words: Vec<&str> = reference.split_whitespace().collect();
    let text = words.join(" ").to_uppercase();
    if is_digits(&text) { format!("{:0>1}", text.trim_start_matches('0')) } else { text }
}

/// The key of its plainest spelling. References have the same if `looks2` takes them for one value, or if they are
/// numbers that differ in leading zeros.
pub fn folded_key(reference: &str) -> String {
    let folded = UniqueField::new("reference", Some(Comparison::Looks2)).form_of_text(reference);
    key(folded.as_deref().unwrap_or(reference))
}

/// The other keys with which a reference may be paid: in its plainest spelling, or literally by another program.
pub fn other_keys(reference: &str) -> BTreeSet<String> {
    let mut keys = BTreeSet::from([folded_key(reference), reference.to_owned()]);
    keys.remove(&key(reference));
    keys
}

/// The keys of the usual spellings with other dashes, apostrophes and accents.
pub fn typographic_keys(key: &str) -> BTreeSet<String> {
    let mut keys = BTreeSet::from(DASHES.map(|dash| key.replace('-', dash)));
    for (at, _) in key.match_indices('-').take(DASHES.len()) {
        keys.extend(DASHES.map(|dash| format!("{}{dash}{}", &key[..at], &key[at + 1..])));
    }
    keys.insert(key.nfd().collect());
    keys.extend([key.replace(" - ", " – "), key.replace('\'', "’"), key.replace("''", "\"")]);
    keys.remove(key);
    keys
}

/// The keys of what a spreadsheet makes of a reference, and of what it may have made this reference of. `year` is
/// the present one, which a spreadsheet gives to a date without a year.
pub fn rewritten_keys(key: &str, year: i16) -> BTreeSet<String> {
    // An apostrophe or `="007"` marks a text, until the file is saved again.
    let marked = key.strip_prefix("=''").and_then(|rest| rest.strip_suffix("''"));
    let bare = marked.or_else(|| key.strip_prefix('\'')).unwrap_or(key);
    let mut texts = vec![bare.to_owned()];
    texts.extend(numbers::spellings(bare));
    texts.extend(percentages(bare));
    texts.extend(dates::spellings(bare, year));
    texts.extend(booleans(bare).into_iter().flat_map(|words| words.split(' ')).map(str::to_owned));
    let mut keys: BTreeSet<String> = texts.iter().map(|text| self::key(text)).collect();
    keys.remove(key);
    keys
}

/// The key that the other order of day and month gives to a date: `2026-03-04` for `2026-04-03`.
pub fn transposed_key(key: &str) -> Option<String> {
    const FORM: &str = "0000-00-00";
    let (date, time) = key.split_at_checked(FORM.len())?;
    let (year, rest) = date.split_once('-').filter(|_| are_of_one_series(date, FORM))?;
    let (month, day) = rest.split_once('-')?;
    (day != month && day <= "12").then(|| format!("{year}-{day}-{month}{time}"))
}

/// Whether two keys differ only in their digits, as two references of one series do.
pub fn are_of_one_series(one: &str, other: &str) -> bool {
    let is_alike =
        |(one, other): (u8, u8)| one == other || (one.is_ascii_digit() && other.is_ascii_digit());
    one.len() == other.len() && one.bytes().zip(other.bytes()).all(is_alike)
}

/// Whether a spreadsheet may have made this key of more numbers than [`rewritten_keys`] has, as with `1.23457E+11`.
pub fn has_lost_digits(key: &str) -> bool {
    let lost = lost_digits(key);
    (key.contains("E+") && crate::numbers::is_shortened(key))
        || (lost.len() > numbers::TRIED_DIGITS && lost.bytes().all(|digit| digit == b'0'))
}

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

/// Whether a text is a day, a month or a time, and no bare number.
pub(super) fn is_date(text: &str) -> bool {
    !is_digits(text) && dates::is_date(&text.to_uppercase())
}

/// The other spellings of a number that a cell can show as a percentage: `5%`, `5.00%` and `0.05`.
fn percentages(text: &str) -> Vec<String> {
    let text = text.replace(',', ".");
    let percent = match text.strip_suffix('%') {
        Some(percent) => percent.trim_end().parse::<f64>(),
        None if text.starts_with("0.") => format!("{text}e2").parse(),
        None => return Vec::new(),
    };
    let Ok(percent) = percent else { return Vec::new() };
    let share = format!("{percent}e-2").parse().unwrap_or(0.0_f64);
    let texts = [share.to_string(), format!("{percent}%"), format!("{percent:.2}%")];
    texts.into_iter().flat_map(|text| [text.replace('.', ","), text]).collect()
}

/// All words for the boolean that a text is.
fn booleans(text: &str) -> Option<&'static str> {
    BOOLEANS.into_iter().find(|words| lists(words, text))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spellings_of_one_reference_have_one_folded_key() {
        #[rustfmt::skip]
        let table = [
            ("007", "7"), ("00", "0"), ("inv\u{a0} 7", "INV 7"), ("INV–77", "INV-77"), ("07-1", "07-1"),
            ("ＩＮＶ\u{200b}‑７", "INV-7"), ("Mu\u{308}ller’s", "MÜLLER'S"),
        ];
        table.into_iter().for_each(|(reference, wanted)| assert_eq!(folded_key(reference), wanted));
        assert_eq!(key("inv–77"), "INV–77");
        assert!(other_keys("inv–77").contains("INV-77"));
        assert!(typographic_keys("MÜLLER").contains(&key("Mu\u{308}ller")));
        assert!(typographic_keys("INV-77-A").contains("INV–77-A"));
    }

    #[test]
    fn a_rewritten_reference_is_found_in_both_directions() {
        let finds =
            |one: &str, other: &str| rewritten_keys(&folded_key(one), 2027).contains(&key(other));
        #[rustfmt::skip]
        let rewritten = [
            ("2027-01",          "Jan-27|Jan 27|janv.-27|ene-27|1/1/2027|01.01.2027|2027-01-01|46388|2027年1月|27-Jan"),
            ("03/2027",          "Mar-27|Mrz 27|mars-27|2027-03-01|March 2027"),
            ("2027-01-15",       "1/15/2027|15/01/2027|15.01.27|15-Jan-27|2027/1/15|46402|January 15, 2027|2027. 1. 15."),
            ("2027-01-15",       "2027-01-15 00:00:00|1/15/2027 0:00"),
            ("1-2",              "2-Jan|01. Feb|01-févr|2027-01-02|02/01/2027|1月2日"),
            ("SEPT2",            "2-Sep"),
            ("1-2-3",            "1/2/2003|01.02.2003"),
            ("2027-01-15T14:30:07", "1/15/2027 14:30|15.01.2027 14:30|1/15/2027 2:30:07 PM"),
            ("9:30",             "09:30:00|9:30:00 AM"),
            ("2027.10",          "2027.1|2027,1|2027.100|Okt 27"),
            ("7.00",             "7|7,0"),
            ("01.50",            "1.5"),
            ("1234567",          "1,234,567|1.234.567|+1234567|'1234567"),
            ("12E3",             "12000"),
            ("1234567890123456", "1234567890123450|1234567890123460"),
            ("5%",               "0.05|0,05|5.00%"),
            ("true",             "WAHR"),
        ];
        for (one, others) in rewritten {
            for other in others.split('|') {
                assert!(finds(one, other) && finds(other, one), "{one} and {other}");
            }
        }
        assert!(finds("123456789012", "1.23457E+11") && has_lost_digits("1,23457E+11"));
        #[rustfmt::skip]
        let new = [
            ("2027-01", "2027-02"), ("2027-01", "Feb-27"), ("Jan-27", "Jan-28"), ("2027-01", "2028-01"), ("1-2", "2-1"),
            ("2027-01-02", "2027-02-01"), ("01.02.2027", "02.01.2027"), ("2027-01-15", "2028-01-15"), ("1.1", "1.2"),
            ("2027-01", "2027-01-15"), ("27-01-26", "26-01-27"), ("INV-1", "INV-01"), ("10", "100"),
        ];
        for (one, other) in new {
            assert!(!finds(one, other) && !finds(other, one), "{one} and {other}");
        }
        assert!(rewritten_keys("INV-1001", 2027).is_empty());
    }
}
