//! Writes a comparison that a person has typed without quotes as a filter.

use cairn_ledger::json::{self, Strictness, Value};

use crate::data;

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
