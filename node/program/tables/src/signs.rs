//! The signs of amounts as accounting programs write them: `(30.00)`, `30.00-`, `30.00 CR`.

const MINUS_SIGNS: [char; 3] = ['-', '−', '–'];

/// The words for credit and debit in English and German.
const SIDES: [&str; 4] = ["cr", "dr", "s", "h"];

/// The text before the first digit, the text from there to the last digit, and the rest.
pub(super) fn around_digits(text: &str) -> Option<(&str, &str, &str)> {
    let is_digit = |c: char| c.is_ascii_digit();
    let (front, rest) = text.split_at(text.find(is_digit)?);
    let (digits, back) = rest.split_at(rest.rfind(is_digit)? + 1);
    Some((front, digits, back))
}

/// What stands before and after the digits of an amount, and how many signs make it negative. Parentheses, a dash and a
/// minus sign after the digits are removed. A minus sign before them stays, because `USD-7` is a code.
pub(super) fn without_sign<'a>(front: &'a str, back: &'a str) -> (&'a str, &'a str, usize) {
    let leading = front.matches(MINUS_SIGNS).count();
    let front = front.strip_prefix('–').unwrap_or(front);
    if let (Some(front), Some(back)) = (without_mark(front, &['(']), without_mark(back, &[')'])) {
        return (front, back, leading + 1);
    }
    // The dash of `30,-`, `30/-` and `¥30-` ends a positive amount.
    let is_positive = back.starts_with([',', '.', '/']) || front.contains(['¥', '￥']);
    match without_mark(back, &MINUS_SIGNS) {
        Some(back) if !is_positive => (front, back, leading + 1),
        _ => (front, back, leading),
    }
}

/// A negative amount without a currency, with an ordinary minus sign before its digits.
pub(super) fn with_leading_minus(text: &str) -> Option<String> {
    let (front, digits, back) = around_digits(text)?;
    let (front, back, minus_signs) = without_sign(front, back);
    let mark = front.trim_start_matches(MINUS_SIGNS).trim_start();
    let is_bare = matches!(mark, "" | "." | ",") && back.trim().is_empty();
    (minus_signs == 1 && is_bare).then(|| format!("-{mark}{digits}"))
}

/// The amount of a text such as `30.00 CR` or `DR 30.00`, without that word.
pub(super) fn without_side(text: &str) -> Option<&str> {
    let is_side = |word: &str| SIDES.iter().any(|side| side.eq_ignore_ascii_case(word));
    let before_word = text.trim_end_matches('.').trim_end_matches(char::is_alphabetic);
    if is_side(text[before_word.len()..].trim_end_matches('.')) {
        return Some(before_word.trim_end());
    }
    // One letter before digits makes a code.
    text.split_once(' ').filter(|(word, _)| word.len() > 1 && is_side(word)).map(|(_, rest)| rest)
}

/// The text without a mark at one of its ends; `None` if it has none.
fn without_mark<'a>(text: &'a str, marks: &[char]) -> Option<&'a str> {
    let text = text.trim();
    text.strip_prefix(marks).or_else(|| text.strip_suffix(marks))
}
