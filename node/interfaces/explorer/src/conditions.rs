//! Writes a comparison that a person has typed without quotes as a filter.

use cairn_ledger::json::{self, Strictness, Value};

use crate::{
    data,
    typed::{self, Span, Unreadable},
};

/// The operators of a filter with their words. Of two that begin alike, the longer one is first.
pub(super) const OPERATORS: [(&str, &str); 7] = [
    ("=", "is"),
    ("!=", "is not"),
    ("^=", "begins with"),
    ("<=", "is at most"),
    ("<", "is less than"),
    (">=", "is at least"),
    (">", "is more than"),
];

/// The comparisons of a form that need no value, with their words.
pub(super) const EMPTY: (&str, &str) = ("empty", "is empty");
pub(super) const FILLED: (&str, &str) = ("filled", "is not empty");

/// The words for an operator.
pub(super) fn words(operator: &str) -> Option<&'static str> {
    OPERATORS.into_iter().find(|(sign, _)| *sign == operator).map(|(_, words)| words)
}

/// The filter for the cells that are absent, `null` or an empty text, or for all others.
pub(super) fn emptiness(path: &str, is_empty: bool) -> String {
    if is_empty {
        format!(r#"(not exists {path} or {path} = "")"#)
    } else {
        format!(r#"exists {path} and {path} != """#)
    }
}

/// The filter that compares days or times of day, which have no zone, with all that begin with `start`.
///
/// `~` sorts after whatever continues a time. The bounds `0` and `A` leave out empty cells, and texts such as `n/a`.
pub(super) fn span(path: &str, operator: &str, start: &str) -> String {
    match operator {
        "<" => format!(r#"{path} >= "0" and {path} < "{start}""#),
        "<=" => format!(r#"{path} >= "0" and {path} < "{start}~""#),
        ">=" => format!(r#"{path} >= "{start}" and {path} < "A""#),
        ">" => format!(r#"{path} > "{start}~" and {path} < "A""#),
        "!=" => format!(r#"not {path} ^= "{start}""#),
        _ => format!(r#"{path} ^= "{start}""#),
    }
}

/// The filter that compares times with a span. Its bounds name their zone, so they are times in a field of any class.
pub(super) fn during(path: &str, operator: &str, span: &Span) -> String {
    let [first, last] = span.ends.each_ref().map(|end| data::quoted(end));
    match operator {
        "<" | ">=" => format!("{path} {operator} {first}"),
        "<=" | ">" => format!("{path} {operator} {last}"),
        "!=" => format!("not ({path} >= {first} and {path} <= {last})"),
        _ => format!("{path} >= {first} and {path} <= {last}"),
    }
}

/// The text of a value that is typed as a JSON string.
pub(super) fn in_quotes(typed: &str) -> Option<String> {
    serde_json::from_str(typed).ok()
}

/// A typed number as the literal of a filter, which may have an exponent.
pub(super) fn number(typed: &str) -> Result<String, Unreadable> {
    match json::parse(typed.as_bytes(), Strictness::Strict) {
        Ok(Value::Number(digits)) => Ok(digits.to_owned()),
        _ => typed::number(typed),
    }
}

/// The filter for a field of an unknown type. What looks like a number or a day is compared as one.
pub(super) fn untyped(path: &str, operator: &str, typed: &str) -> Result<String, Unreadable> {
    let plain = comparison(path, operator, typed);
    // Digits alone can be a code such as `007`, and a phone has a plus sign.
    let is_code = typed.bytes().all(|byte| byte.is_ascii_digit() || matches!(byte, b'+' | b' '));
    let number = number(typed).ok().filter(|number| !is_code && number != typed);
    match operator {
        "<" | "<=" | ">" | ">=" => match typed.split_once([' ', 'T', '[']) {
            _ if !typed::days(typed).is_empty() => {
                Ok(span(path, operator, &typed::span(typed)?.start))
            }
            Some((day, _)) if !typed::days(day).is_empty() => {
                Ok(during(path, operator, &typed::span(typed)?))
            }
            _ => match typed::two_meanings(typed, ',') {
                Some(doubt) => Err(doubt),
                None => Ok(number.map_or(plain, |number| format!("{path} {operator} {number}"))),
            },
        },
        "=" | "!=" => {
            let other = match (&typed::days(typed)[..], number) {
                ([day], _) => {
                    format!(r#"{path} = "{day}" or {path} ^= "{day}T" or {path} ^= "{day} ""#)
                }
                (_, Some(number)) => format!("{path} = {number}"),
                _ => return Ok(plain),
            };
            let not = if operator == "=" { "" } else { "not " };
            Ok(format!("{not}({path} = {} or {other})", data::quoted(typed)))
        }
        _ => Ok(plain),
    }
}

/// The filter that compares a path with a typed value. `17` and `true` can also be texts, so they match both.
pub(super) fn comparison(path: &str, operator: &str, typed: &str) -> String {
    let text = data::quoted(typed);
    let parsed = json::parse(typed.as_bytes(), Strictness::Strict);
    match (parsed, operator) {
        (Ok(Value::String(_)), _) => format!("{path} {operator} {typed}"),
        (Ok(Value::Number(_) | Value::Bool(_)), "=") => {
            format!("({path} = {typed} or {path} = {text})")
        }
        (Ok(Value::Number(_) | Value::Bool(_)), "!=") => {
            format!("{path} != {typed} and {path} != {text}")
        }
        (Ok(Value::Number(_)), "<" | "<=" | ">" | ">=") => format!("{path} {operator} {typed}"),
        _ => format!("{path} {operator} {text}"),
    }
}

/// The name, the operator and the value in a text such as `order = 1003`.
pub(super) fn split(text: &str) -> Option<(&str, &'static str, &str)> {
    let (name, rest) = text.split_at(text.find(['=', '!', '^', '<', '>'])?);
    let (operator, _) = OPERATORS.into_iter().find(|(it, _)| rest.starts_with(it))?;
    let name = name.trim();
    let value = rest[operator.len()..].trim_start_matches('=').trim();
    let is_name = |it: char| it.is_alphanumeric() || matches!(it, '_' | '-' | '.');
    let has_more =
        [" and ", " or "].iter().any(|it| value.contains(it)) && value.contains(['=', '<', '>']);
    let is_whole = !name.is_empty() && name.chars().all(is_name) && !value.is_empty() && !has_more;
    is_whole.then_some((name, operator, value))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_typed_value_is_never_read_as_a_filter() {
        #[rustfmt::skip]
        let table = [
            ("a = stolen",     Some(r#"a = "stolen""#)),
            ("a.b==17",        Some(r#"(a.b = 17 or a.b = "17")"#)),
            ("a = 007",        Some(r#"a = "007""#)),
            ("a >= 1.50",      Some("a >= 1.50")),
            ("a ^= 17",        Some(r#"a ^= "17""#)),
            (r#"a != "x""#,    Some(r#"a != "x""#)),
            (r#"a = x" or "y"#, Some(r#"a = "x\" or \"y""#)),
            ("a = 1 and b = 2", None),
            ("red car",        None),
            ("c2VjcmV0==",     None),
        ];
        for (text, filter) in table {
            let made = split(text).map(|(name, operator, value)| comparison(name, operator, value));
            assert_eq!(made.as_deref(), filter, "{text}");
        }
    }
}
