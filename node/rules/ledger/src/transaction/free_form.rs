//! The restrictions on free-form data that BigchainDB inherits from MongoDB.

use crate::{
    json::{Text, Value, truncated},
    refusal::Refusal,
};

use super::{reserved::RESERVED, schema::python_str};

/// The languages of MongoDB's text search (BigchainDB 2.2.2, `backend/schema.py`).
const LANGUAGES: [&str; 31] = [
    "danish",
    "dutch",
    "english",
    "finnish",
    "french",
    "german",
    "hungarian",
    "italian",
    "norwegian",
    "portuguese",
    "romanian",
    "russian",
    "spanish",
    "swedish",
    "turkish",
    "none",
    "da",
    "nl",
    "en",
    "fi",
    "fr",
    "de",
    "hu",
    "it",
    "nb",
    "pt",
    "ro",
    "ru",
    "es",
    "sv",
    "tr",
];

/// Checks the key names in `asset.data` and `metadata`.
pub(super) fn check_names(transaction: &Value<'_>) -> Result<(), Refusal> {
    parts(transaction)
        .try_for_each(|(object, value)| visit(value, &|key, _| check_name(key, object)))
}

/// Checks the key names as [`check_names`] does, except the reserved member of the metadata. With `has_schemas`, the
/// names in `asset.data` may be those of JSON Schema, such as `$ref`.
pub(super) fn check_other_names(transaction: &Value<'_>, has_schemas: bool) -> Result<(), Refusal> {
    parts(transaction).try_for_each(|(object, value)| {
        let check = |key: &Text<'_>, _: &Value<'_>| {
            if has_schemas && object == "asset" && !key.contains('\0') {
                Ok(())
            } else {
                check_name(key, object)
            }
        };
        let members = value.as_object().into_iter().flatten();
        members
            .filter(|(key, _)| object != "metadata" || key != RESERVED)
            .try_for_each(|(key, value)| check(key, value).and_then(|()| visit(value, &check)))
    })
}

/// Checks that each `language` in `asset.data` and `metadata` is one of MongoDB's.
pub(super) fn check_languages(transaction: &Value<'_>) -> Result<(), Refusal> {
    parts(transaction).try_for_each(|(_, value)| visit(value, &check_language))
}

/// The free-form data in BigchainDB's order, with the names that its messages use.
fn parts<'v, 'a>(
    transaction: &'v Value<'a>,
) -> impl Iterator<Item = (&'static str, &'v Value<'a>)> {
    let data = transaction.get("asset").and_then(|asset| asset.get("data"));
    let parts = [("asset", data), ("metadata", transaction.get("metadata"))];
    parts.into_iter().filter_map(|(object, value)| Some((object, value?)))
}

fn visit(
    value: &Value<'_>,
    check: &impl Fn(&Text<'_>, &Value<'_>) -> Result<(), Refusal>,
) -> Result<(), Refusal> {
    match value {
        Value::Object(members) => members.iter().try_for_each(|(key, value)| {
            check(key, value)?;
            visit(value, check)
        }),
        Value::Array(elements) => elements.iter().try_for_each(|element| visit(element, check)),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => Ok(()),
    }
}

fn check_name(key: &Text<'_>, object: &'static str) -> Result<(), Refusal> {
    if key.starts_with('$') || key.bytes().any(|byte| matches!(byte, b'.' | 0)) {
        return Err(Refusal::KeyName { key: truncated(key, 100).to_owned(), object });
    }
    Ok(())
}

fn check_language(key: &Text<'_>, value: &Value<'_>) -> Result<(), Refusal> {
    if key != "language" || value.as_str().is_some_and(|name| LANGUAGES.contains(&name)) {
        return Ok(());
    }
    Err(Refusal::Language(python_str(value)))
}
