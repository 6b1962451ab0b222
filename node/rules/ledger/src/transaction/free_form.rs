//! The restrictions on free-form data that BigchainDB inherits from MongoDB.
//!
//! *Free-form data* is `asset.data` and `metadata`. BigchainDB stores it in MongoDB, where a name may not begin with
//! `$` or contain `.` or NUL, and where a member `language` selects the language of the text index. Cairn keeps the
//! rule on names until protocol 5, and the rule on languages in protocol 1.

use super::{
    python::{ECHO_BYTES_MAX, python_str},
    reserved::RESERVED,
};
use crate::{
    json::{Text, Value, truncated},
    refusal::Refusal,
};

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

/// The `asset.data` of a transaction.
pub(super) fn asset_data<'v, 'a>(transaction: &'v Value<'a>) -> Option<&'v Value<'a>> {
    transaction.get("asset")?.get("data")
}

/// Checks the key names in `asset.data` and `metadata`.
pub(super) fn check_names(transaction: &Value<'_>) -> Result<(), Refusal> {
    if let Some(data) = asset_data(transaction) {
        check_each_member(data, &|key, _| check_name(key, "asset"))?;
    }
    if let Some(metadata) = transaction.get("metadata") {
        check_each_member(metadata, &|key, _| check_name(key, "metadata"))?;
    }
    Ok(())
}

/// Checks the key names as [`check_names`] does, except the reserved member of the metadata. With `has_schemas`,
/// `asset.data` declares a class, and only NUL is forbidden in its names, because JSON Schema has names such as `$ref`.
pub(super) fn check_unreserved_names(
    transaction: &Value<'_>,
    has_schemas: bool,
) -> Result<(), Refusal> {
    if let Some(data) = asset_data(transaction) {
        check_each_member(data, &|key, _| {
            if has_schemas && !key.contains('\0') { Ok(()) } else { check_name(key, "asset") }
        })?;
    }
    let metadata = transaction.get("metadata").and_then(Value::as_object).unwrap_or_default();
    for (name, value) in metadata.iter().filter(|(name, _)| name != RESERVED) {
        check_name(name, "metadata")?;
        check_each_member(value, &|key, _| check_name(key, "metadata"))?;
    }
    Ok(())
}

/// Checks that only the reserved member of the metadata has a name that begins with `$cairn`, in any case. So a term
/// that is misplaced or misspelled is refused, and not ignored.
pub(super) fn check_own_names(transaction: &Value<'_>) -> Result<(), Refusal> {
    let check = |key: &Text<'_>, object| match key.get(..RESERVED.len()) {
        Some(start) if start.eq_ignore_ascii_case(RESERVED) => Err(name_refusal(key, object)),
        Some(_) | None => Ok(()),
    };
    if let Some(data) = asset_data(transaction) {
        check_each_member(data, &|key, _| check(key, "asset"))?;
    }
    let metadata = transaction.get("metadata").and_then(Value::as_object).unwrap_or_default();
    for (name, value) in metadata.iter().filter(|(name, _)| name != RESERVED) {
        check(name, "metadata")?;
        check_each_member(value, &|key, _| check(key, "metadata"))?;
    }
    Ok(())
}

/// Checks that each `language` in `asset.data` and `metadata` is one of MongoDB's.
pub(super) fn check_languages(transaction: &Value<'_>) -> Result<(), Refusal> {
    for value in [asset_data(transaction), transaction.get("metadata")].into_iter().flatten() {
        check_each_member(value, &check_language)?;
    }
    Ok(())
}

/// Calls `check` with each member of each object in `value`, depth first.
fn check_each_member(
    value: &Value<'_>,
    check: &impl Fn(&Text<'_>, &Value<'_>) -> Result<(), Refusal>,
) -> Result<(), Refusal> {
    match value {
        Value::Object(members) => members.iter().try_for_each(|(key, value)| {
            check(key, value)?;
            check_each_member(value, check)
        }),
        Value::Array(elements) => {
            elements.iter().try_for_each(|element| check_each_member(element, check))
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => Ok(()),
    }
}

/// Checks one name by MongoDB's rule. `object` is `asset` or `metadata`, for the message of the refusal.
fn check_name(key: &Text<'_>, object: &'static str) -> Result<(), Refusal> {
    if key.starts_with('$') || key.bytes().any(|byte| matches!(byte, b'.' | 0)) {
        return Err(name_refusal(key, object));
    }
    Ok(())
}

fn name_refusal(key: &Text<'_>, object: &'static str) -> Refusal {
    Refusal::KeyName { key: truncated(key, ECHO_BYTES_MAX).to_owned(), object }
}

fn check_language(key: &Text<'_>, value: &Value<'_>) -> Result<(), Refusal> {
    if key != "language" || value.as_str().is_some_and(|name| LANGUAGES.contains(&name)) {
        return Ok(());
    }
    Err(Refusal::Language(python_str(value)))
}
