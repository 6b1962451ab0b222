//! The number formats of Excel, such as `00000` or `[h]:mm`, as far as they change what a value means.

use std::{collections::BTreeMap, rc::Rc};

use crate::numbers::is_currency;

/// What the format of a date or a time shows.
#[derive(Clone, Copy, Debug)]
pub(super) struct TimeParts {
    pub(super) day: bool,
    pub(super) clock: bool,
    /// Days without a month, as in `d "days" h:mm`.
    pub(super) counts_days: bool,
    /// Fractions of a second.
    pub(super) fraction: bool,
}

/// A character of a format.
#[derive(Clone, Copy, PartialEq)]
enum Token {
    Symbol(char),
    Literal(char),
}

pub(super) fn is_text(format: &str) -> bool {
    format == "@"
}

pub(super) fn time_parts(format: &str) -> TimeParts {
    let symbol = |token| match token {
        Token::Symbol(symbol) => Some(symbol.to_ascii_lowercase()),
        Token::Literal(_) => None,
    };
    let symbols: String = tokens(format).into_iter().filter_map(symbol).collect();
    let clock = symbols.contains(['h', 's']);
    let date = symbols.split('h').next().unwrap_or_default();
    TimeParts {
        counts_days: date.contains('d') && !date.contains(['m', 'y']) && !date.contains("ddd"),
        day: symbols.contains(['d', 'y']) || !clock,
        clock,
        fraction: symbols.contains(".0"),
    }
}

/// Whether the format shows nothing of a number, or of a text.
pub(super) fn hides(format: &str, is_text: bool) -> bool {
    let sections: Vec<&str> = format.split(';').collect();
    let section = if is_text { sections.get(3) } else { sections.first() };
    !format.is_empty() && section.is_some_and(|it| matches!(it.trim(), "" | "\"\""))
}

/// The number with the zeros that a format such as `0.00` adds to its decimals.
pub(super) fn padded(digits: &str, format: &str) -> Option<String> {
    let places = format.strip_prefix("0.").filter(|it| it.bytes().all(|byte| byte == b'0'))?.len();
    let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
    (fraction.len() < places).then(|| format!("{whole}.{fraction:0<places$}"))
}

/// Whether these texts around a number make a code of it, as `INV-` does. Currencies and units do not.
fn is_affix(front: &str, back: &str) -> bool {
    let is_prefix =
        front.contains(|c: char| c.is_alphanumeric() || c == '#') && !is_currency(front);
    is_prefix
        || (back.starts_with(['-', '/'])
            && back[1..].starts_with(|c: char| c.is_ascii_digit() || c.is_uppercase()))
}

/// What the format shows of a whole number, if that is a code such as `01067` or `555-0100`.
pub(super) fn code(digits: &str, format: &str) -> Option<String> {
    let number: u64 = digits.parse().ok()?;
    // Formats of postal codes and phones have a section for short numbers, and one for the others.
    let limit: Option<u64> =
        format.strip_prefix("[<=").and_then(|rest| rest.split_once(']')?.0.parse().ok());
    let format = match (limit, format.split_once(';')) {
        (Some(limit), Some((_, second))) if number > limit => second,
        _ => format,
    };
    let tokens = tokens(&format.replace("General", "0"));
    let is_place = |token: &Token| matches!(token, Token::Symbol('0' | '#'));
    let first = tokens.iter().position(is_place)?;
    let last = tokens.iter().rposition(is_place)?;
    let is_quantity =
        |token: &Token| matches!(token, Token::Symbol('.' | ',' | '%' | '?' | 'E' | 'e'));
    let zeros = tokens.iter().filter(|token| **token == Token::Symbol('0')).count();
    let is_hyphen = |token: &Token| matches!(token, Token::Symbol('-') | Token::Literal('-'));
    let text = |tokens: &[Token]| -> String {
        tokens.iter().map(|(Token::Symbol(it) | Token::Literal(it))| *it).collect()
    };
    let is_code = zeros > 1
        || tokens[first..last].iter().any(is_hyphen)
        || is_affix(&text(&tokens[..first]), &text(&tokens[last + 1..]));
    if tokens.iter().any(is_quantity) || !is_code {
        return None;
    }
    let mut rest = digits.chars().rev();
    let mut reversed = String::new();
    for (at, token) in tokens.iter().enumerate().rev() {
        match token {
            Token::Symbol('0') => reversed.push(rest.next().unwrap_or('0')),
            Token::Symbol('#') => reversed.extend(rest.next()),
            Token::Symbol(other) | Token::Literal(other) => reversed.push(*other),
        }
        if at == first {
            reversed.extend(&mut rest);
        }
    }
    Some(reversed.chars().rev().collect::<String>().trim().to_owned()).filter(|it| it != digits)
}

/// The format of each style of a binary workbook, from the ids of the styles' formats and the file's codes.
pub(super) fn of_styles(ids: &[u32], codes: &BTreeMap<u32, Rc<str>>) -> Vec<Option<Rc<str>>> {
    let built_in = |id: u32| match id {
        2 => Some("0.00"),
        11 => Some("0.00E+00"),
        18..=21 | 45 => Some("h:mm:ss"),
        22 => Some("m/d/yy h:mm"),
        47 => Some("mm:ss.0"),
        49 => Some("@"),
        _ => None,
    };
    ids.iter().map(|id| codes.get(id).cloned().or_else(|| built_in(*id).map(Rc::from))).collect()
}

/// The format of a number that is shown as this text, if the text is a code or a plain decimal.
pub(super) fn of_number(shown: &str) -> Option<Rc<str>> {
    let is_digit = |c: char| c.is_ascii_digit();
    let digits = shown.trim_matches(|c| !is_digit(c));
    if let Some((whole, fraction)) = shown.split_once('.')
        && whole.chars().chain(fraction.chars()).all(is_digit)
    {
        return Some(format!("0.{}", "0".repeat(fraction.len())).into());
    }
    let (front, back) = shown.split_once(digits).filter(|_| !digits.is_empty())?;
    let is_code = is_affix(front, back)
        || (digits.len() > 1 && (digits.starts_with('0') || digits.contains('-')));
    let place = |c| if is_digit(c) { "0".to_owned() } else { format!("\\{c}") };
    (is_code && !shown.contains(['.', ',', '%']))
        .then(|| shown.chars().map(place).collect::<String>().into())
}

/// The format of a time that is shown as this text, if the text has fractions of a second.
pub(super) fn of_time(shown: &str) -> Option<Rc<str>> {
    let (_, seconds) = shown.rsplit_once(':')?;
    matches!(seconds.as_bytes(), [_, _, b'.' | b',', b'0'..=b'9', ..]).then(|| "ss.0".into())
}

/// The first section of a format, without colours, conditions and padding.
fn tokens(format: &str) -> Vec<Token> {
    let mut tokens = Vec::new();
    let mut characters = format.chars();
    while let Some(character) = characters.next() {
        match character {
            ';' => break,
            '"' => tokens.extend(characters.by_ref().take_while(|c| *c != '"').map(Token::Literal)),
            '\\' => tokens.extend(characters.next().map(Token::Literal)),
            '[' => drop(characters.find(|c| *c == ']')),
            '_' | '*' => drop(characters.next()),
            _ => tokens.push(Token::Symbol(character)),
        }
    }
    tokens
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_format_shows_a_code_or_a_quantity() {
        let phone = r"[<=9999999]###\-####;\(###\)\ ###\-####";
        #[rustfmt::skip]
        let table = [
            ("1067",       "00000",             Some("01067")),
            ("10115",      "00000",             None),
            ("17",         r#""INV-"0000"#,     Some("INV-0017")),
            ("1234567",    r"00\-000",          Some("1234-567")),
            ("5550100",    phone,               Some("555-0100")),
            ("2025550100", phone,               Some("(202) 555-0100")),
            ("1017",       r#""INV-"0"#,        Some("INV-1017")),
            ("1017",       r#""CRN-"General"#,  Some("CRN-1017")),
            ("17",         r#"0"/2026""#,       Some("17/2026")),
            ("5",          r#""CHF "0"#,        None),
            ("5",          "0.00",              None),
            ("5",          r#"#,##0\ "kg""#,    None),
            ("5",          r#"[$€-407]\ 0"#,    None),
            ("1",          "00%",               None),
            ("1.5",        "000",               None),
            ("5",          "General",           None),
        ];
        for (digits, format, expected) in table {
            assert_eq!(code(digits, format).as_deref(), expected, "{digits} as {format}");
        }
    }
}
