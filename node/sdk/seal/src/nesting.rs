//! Nests the names with dots that spell the path of a sealed field.
//!
//! `{"user.email": 1}` has the field `user.email`, as in a filter. Validators and readers follow a path only through
//! nested objects, so that member becomes `{"user": {"email": 1}}` before it is sealed. Other names stay as they are.

use std::borrow::Cow;

use cairn_ledger::json::{Spelling, Value};

use crate::tree::{self, RESERVED};

/// A transaction in clear as [`crate::protect`] nests it for the fields at these paths.
pub fn nested<'p>(transaction: &[u8], paths: impl IntoIterator<Item = &'p String>) -> Vec<u8> {
    let mut root = tree::parse(transaction);
    let mut has_changed = false;
    for path in paths {
        has_changed |= nest(&mut root, path);
    }
    let text = has_changed.then(|| tree::text(&root, Spelling::Written).into_bytes());
    // A text with too many levels has no fields, and would pass each check for fields in clear.
    text.filter(|text| !tree::parse(text).is_null()).unwrap_or_else(|| transaction.to_vec())
}

/// Nests the names that spell a path, and returns whether there were any. A name stays if its place is taken.
pub(crate) fn nest(transaction: &mut Value<'_>, path: &str) -> bool {
    let names = Vec::from_iter(path.split('.'));
    let start: &[&str] = match names[..] {
        ["metadata", RESERVED, ..] => return false,
        ["metadata", _, ..] => &["metadata"],
        ["data", _, ..] => &["asset", "data"],
        _ => return false,
    };
    tree::at(transaction, start).is_some_and(|part| nest_within(part, &names[1..]))
}

fn nest_within(object: &mut Value<'_>, path: &[&str]) -> bool {
    let [first, rest @ ..] = path else { return false };
    let is_spelling = |(name, value): &&(Cow<'_, str>, Value<'_>)| {
        name.contains('.') && has_field_at(name, value, path)
    };
    let members = object.as_object().unwrap_or_default().iter();
    let dotted = Vec::from_iter(members.filter(is_spelling).map(|(name, _)| name.to_string()));
    let mut has_changed = false;
    for name in &dotted {
        let inner = &name[first.len() + 1..];
        let is_free = |outer: &Value<'_>| outer.as_object().is_some() && outer.get(inner).is_none();
        if object.get(first).is_none_or(is_free)
            && let Some(value) = object.get(name).cloned()
        {
            tree::remove(object, &[], &[name.as_str()]);
            tree::add(object, &[*first, inner], value);
            has_changed = true;
        }
    }
    tree::at(object, &[*first]).is_some_and(|inner| nest_within(inner, rest)) || has_changed
}

/// Whether a member is the field at a path, lies within it, or has it. A name with an empty part, such as `No.`, is one
/// name.
fn has_field_at(name: &str, value: &Value<'_>, path: &[&str]) -> bool {
    let parts = Vec::from_iter(name.split('.'));
    if parts.contains(&"") || parts.iter().zip(path).any(|(own, wanted)| own != wanted) {
        return false;
    }
    let rest = path.get(parts.len()..).unwrap_or_default();
    let mut members = value.as_object().unwrap_or_default().iter();
    rest.is_empty() || members.any(|(name, value)| has_field_at(name, value, rest))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{free_form, has_field};

    #[test]
    fn only_the_names_that_spell_a_path_are_nested() {
        #[rustfmt::skip]
        let table = [
            ("data.a.b",   r#"{"a.b":1,"a.c":2}"#,        r#"{"a":{"b":1},"a.c":2}"#,     true),
            ("data.a.b",   r#"{"a":{"c":2},"a.b":null}"#, r#"{"a":{"b":null,"c":2}}"#,    true),
            ("data.a",     r#"{"a.b.c":1,"a.d":2}"#,      r#"{"a":{"b.c":1,"d":2}}"#,     true),
            ("data.x.a.b", r#"{"x":{"a.b":1}}"#,          r#"{"x":{"a":{"b":1}}}"#,       true),
            ("data.x.a.b", r#"{"x.a":{"b":1}}"#,          r#"{"x":{"a":{"b":1}}}"#,       true),
            ("data.x.a.b", r#"{"x.a":{"c":1}}"#,          r#"{"x.a":{"c":1}}"#,           false),
            ("data.a.b",   r#"{"a":{"b":1},"a.b":2}"#,    r#"{"a":{"b":1},"a.b":2}"#,     true),
            ("data.a.b",   r#"{"a":1,"a.b":2}"#,          r#"{"a":1,"a.b":2}"#,           false),
            ("data.No",    r#"{"No.":1}"#,                r#"{"No.":1}"#,                 false),
        ];
        for (path, data, expected, is_found) in table {
            let content = free_form(data, "null");
            assert_eq!(nested(&content, [&path.to_owned()]), free_form(expected, "null"), "{data}");
            assert_eq!(has_field(&content, path), is_found, "{data}");
        }
    }
}
