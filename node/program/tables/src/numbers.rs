//! Numbers in text files, which are written as a country does. Their spelling in JSON is part of an asset's
//! id, and must never change.

use super::{names::lists, signs::with_leading_minus};

/// The most digits before the decimals that other programs keep. Longer numbers are identifiers.
const WHOLE_DIGITS_MAX: usize = 15;

/// What stands before or after an amount.
const CURRENCIES: &str = "$ € £ ¥ ₹ ₽ ₩ ₺ ₴ ₪ ₫ ₦ ₱ ฿ ￥ 円 元 원 r$ us$ a$ c$ hk$ s$ r rm rp rs fr sfr kr zł kč ft lei \
    руб грн euro aed ars aud bdt bgn brl cad chf clp cny cop czk dkk egp eur gbp hkd huf idr ils inr jpy kes krw \
    mxn myr ngn nok nzd php pkr pln rmb ron rub sar sek sgd thb tl try twd uah usd vnd zar";

/// What separates the decimals of numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Decimal {
    /// 1234.5
    Point,
    /// 1234,5
    Comma,
}

impl Decimal {
    pub(super) const ALL: [Self; 2] = [Self::Point, Self::Comma];

    pub(super) fn char(self) -> char {
        match self {
            Self::Point => '.',
            Self::Comma => ',',
        }
    }
}

pub(super) fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

pub(super) fn is_rare_number(value: &str) -> bool {
    Decimal::ALL.iter().any(|decimal| rare_number(value, *decimal).is_some())
}

pub(super) fn is_number(value: &str) -> bool {
    Decimal::ALL.iter().any(|decimal| number(value, *decimal).is_some())
}

/// The number as JSON writes it. `None` for what is none, for codes like `007`, and for more digits than
/// other programs keep.
pub(super) fn number(value: &str, decimal: Decimal) -> Option<String> {
    let plain = without_exponent(value, decimal);
    let (sign, whole, fraction) = parts(plain.as_deref().unwrap_or(value), decimal)?;
    let is_code = whole.len() > 1 && whole.starts_with('0');
    (!is_code && whole.len() <= WHOLE_DIGITS_MAX).then(|| written(sign, &whole, fraction))
}

/// The same, also for the rarer spellings `.5`, `+2.50` and India's `1,25,000`.
pub(super) fn rare_number(value: &str, decimal: Decimal) -> Option<String> {
    number(value, decimal).or_else(|| {
        let mark = decimal.char();
        let (sign, digits) = value.strip_prefix('-').map_or(("", value), |rest| ("-", rest));
        // Phones have a plus sign too.
        let has_decimals =
            |it: &&str| it.rsplit_once(['.', ',']).is_some_and(|(_, end)| end.len() <= 4);
        let digits = value.strip_prefix('+').filter(has_decimals).unwrap_or(digits);
        let (whole, fraction) = digits.split_at(digits.find(mark).unwrap_or(digits.len()));
        let lengths: Vec<usize> = whole.split(',').map(str::len).collect();
        let whole = match &lengths[..] {
            [0] if !fraction.is_empty() => "0".to_owned(),
            [1 | 2, middle @ .., 3] if middle.iter().all(|it| *it == 2) => whole.replace(',', ""),
            _ => whole.to_owned(),
        };
        number(&format!("{sign}{whole}{fraction}"), decimal)
    })
}

pub(super) fn is_currency(text: &str) -> bool {
    lists(CURRENCIES, &text.trim().trim_end_matches('.').to_lowercase())
}

/// The number of a value that a flag says is one: it may have any digits, an exponent, a plus sign, and the minus signs
/// of accounting.
pub(super) fn stated_number(value: &str, decimal: Decimal) -> Option<String> {
    let negative = with_leading_minus(value);
    let value = negative.as_deref().unwrap_or(value);
    rare_number(value, decimal).or_else(|| {
        let value = value.strip_prefix('+').unwrap_or(value);
        let (front, exponent) = match value.split_once(['E', 'e']) {
            Some((front, exponent)) => (front, format!("e{}", exponent.parse::<i16>().ok()?)),
            None => (value, String::new()),
        };
        let (sign, whole, fraction) = parts(front, decimal)?;
        let zeros = whole.len() - whole.trim_start_matches('0').len().max(1);
        Some(written(sign, &whole[zeros..], fraction) + &exponent)
    })
}

/// The same as a decimal string: without an exponent, and with the zeros at its end.
pub(super) fn decimal_text(value: &str, decimal: Decimal) -> Option<String> {
    let negative = with_leading_minus(value);
    let value = negative.as_deref().unwrap_or(value);
    let number = in_digits(&stated_number(value, decimal)?);
    let zeros = value.rsplit_once(decimal.char()).map(|it| it.1);
    Some(match zeros.filter(|it| it.bytes().all(|digit| digit == b'0')) {
        Some(zeros) => format!("{number}.{zeros}"),
        None => number,
    })
}

/// A number of JSON with the same value, and without an exponent unless that has more than three digits.
pub(super) fn in_digits(number: &str) -> String {
    let Some((front, exponent)) = number.split_once(['e', 'E']) else { return number.to_owned() };
    let Some(exponent) = exponent.parse::<i16>().ok().filter(|it| (-999..=999).contains(it)) else {
        return number.to_owned();
    };
    let (sign, front) = front.strip_prefix('-').map_or(("", front), |rest| ("-", rest));
    let (whole, fraction) = front.split_once('.').unwrap_or((front, ""));
    let places = usize::from(exponent.unsigned_abs());
    let (digits, point) = if exponent < 0 {
        (format!("{}{whole}{fraction}", "0".repeat(places)), whole.len())
    } else {
        (format!("{whole}{fraction:0<places$}"), whole.len() + places)
    };
    let (whole, fraction) = digits.split_at(point);
    let mark = if fraction.is_empty() { "" } else { "." };
    format!("{sign}{:0>1}{mark}{fraction}", whole.trim_start_matches('0'))
}

/// A number in digits with so many decimal places. `None` if that would round it.
pub(super) fn with_places(number: &str, places: usize) -> Option<String> {
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let fraction = fraction.trim_end_matches('0');
    let mark = if places == 0 { "" } else { "." };
    (fraction.len() <= places).then(|| format!("{whole}{mark}{fraction:0<places$}"))
}

/// Whether a value is like `4.00638E+12`: spreadsheets save long numbers so, and the digits are lost.
/// Codes such as `12E45` have neither a sign nor a decimal mark.
pub(super) fn is_shortened(value: &str) -> bool {
    value.split_once(['E', 'e']).is_some_and(|(front, exponent)| {
        is_number(front)
            && exponent.parse::<i32>().is_ok()
            && (exponent.starts_with('+') || front.contains(['.', ',']))
            && !is_number(value)
    })
}

/// The sign, and the digits before and after the decimal mark.
fn parts(value: &str, decimal: Decimal) -> Option<(&str, String, Option<&str>)> {
    let (sign, digits) = value.strip_prefix(['-', '−']).map_or(("", value), |rest| ("-", rest));
    let (whole, fraction) = match digits.split_once(decimal.char()) {
        Some((whole, fraction)) => (whole, Some(fraction)),
        None => (digits, None),
    };
    let whole = without_groups(whole, decimal)?;
    (is_digits(&whole) && fraction.is_none_or(is_digits)).then_some((sign, whole, fraction))
}

fn written(sign: &str, whole: &str, fraction: Option<&str>) -> String {
    // A spreadsheet saves 2.00 as 2, and 2.0 would be another asset than 2.
    match fraction.filter(|digits| digits.bytes().any(|digit| digit != b'0')) {
        Some(fraction) => format!("{sign}{whole}.{fraction}"),
        None => format!("{sign}{whole}"),
    }
}

/// A number such as `2.4999E+02` without its exponent. `None` if digits before the decimals are
/// missing.
fn without_exponent(value: &str, decimal: Decimal) -> Option<String> {
    let (front, exponent) =
        value.split_once(['E', 'e']).filter(|it| it.1.starts_with(['+', '-']) && it.1.len() > 2)?;
    let exponent = exponent.parse::<i8>().ok()?;
    let mark = decimal.char();
    let (sign, front) = front.strip_prefix('-').map_or(("", front), |rest| ("-", rest));
    let (whole, fraction) = front.split_once(mark).unwrap_or((front, ""));
    if whole.len() != 1 || !whole.bytes().chain(fraction.bytes()).all(|it| it.is_ascii_digit()) {
        return None;
    }
    let places = usize::from(exponent.unsigned_abs());
    let plain = if exponent < 0 {
        format!("{sign}0{mark}{}{whole}{fraction}", "0".repeat(places - 1))
    } else {
        let (moved, rest) = fraction.split_at_checked(places)?;
        format!("{sign}{whole}{moved}{mark}{rest}")
    };
    // The format fills the decimals with zeros.
    Some(plain.trim_end_matches('0').trim_end_matches(mark).to_owned())
}

/// Removes separators of thousands.
fn without_groups(whole: &str, decimal: Decimal) -> Option<String> {
    let other = if decimal == Decimal::Point { ',' } else { '.' };
    let Some(separator) = whole.chars().find(|c| !c.is_ascii_digit()) else {
        return Some(whole.to_owned());
    };
    if ![other, ' ', '\u{a0}', '\u{202f}', '\'', '’'].contains(&separator) {
        return None;
    }
    let mut groups = whole.split(separator);
    let first = groups.next().filter(|group| (1..=3).contains(&group.len()))?;
    let rest: Vec<&str> = groups.collect();
    rest.iter().all(|group| group.len() == 3).then(|| format!("{first}{}", rest.concat()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_number_has_one_spelling_in_json() {
        use Decimal::{Comma, Point};
        #[rustfmt::skip]
        let table = [
            ("1,234",              Comma, Some("1.234"),              None),
            ("2.499900E+02",       Point, Some("249.99"),             None),
            ("-1E-05",             Point, Some("-0.00001"),           None),
            ("1.00E+02",           Point, Some("100"),                None),
            ("0.00E+00",           Point, Some("0"),                  None),
            ("2.00",               Point, Some("2"),                  None),
            ("2.50",               Point, Some("2.50"),               None),
            ("−1.234.567,5",       Comma, Some("-1234567.5"),         None),
            ("43.930599212646484", Point, Some("43.930599212646484"), None),
            ("1234567890123456",   Point, None,                       Some("1234567890123456")),
            ("007",                Point, None,                       Some("7")),
            ("00,5",               Comma, None,                       Some("0.5")),
            ("+1.5E+30",           Point, None,                       Some("1.5e30")),
            ("1-2",                Point, None,                       None),
        ];
        for (value, decimal, plain, stated) in table {
            assert_eq!(number(value, decimal).as_deref(), plain, "{value}");
            assert_eq!(stated_number(value, decimal).as_deref(), plain.or(stated), "{value}");
        }
    }

    #[test]
    fn an_exponent_becomes_digits_without_rounding() {
        #[rustfmt::skip]
        let table = [
            ("1.25E7", "12500000"), ("-1.250e+1", "-12.50"), ("12e-4", "0.0012"), ("0.5e1", "5"), ("0e0", "0"),
            ("1.23456789012345678901e18", "1234567890123456789.01"), ("1e9999", "1e9999"),
        ];
        table.into_iter().for_each(|(number, digits)| assert_eq!(in_digits(number), digits));
    }
}
