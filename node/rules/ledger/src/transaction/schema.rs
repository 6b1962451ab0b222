//! The common part of the transaction schema (`transaction_v2.0.yaml`). Faults are found in the
//! same order, and described in the same words, as by jsonschema 2.5, the library that BigchainDB
//! uses.
//!
//! The part that differs between operations is in [`operation`]. The order and the words matter: blocks record the
//! first refusal, and clients of BigchainDB read the messages. Where the schema offers alternatives (`anyOf`),
//! jsonschema names none of them; see `none_of_the_schemas`. The patterns in messages are those of the schema, and the
//! code beside them matches them by hand.

use super::{
    operation::{self, Operation},
    python::{ECHO_BYTES_MAX, python_repr, write_quoted},
};
use crate::{
    ids::KEY_CHARACTERS_MIN,
    json::{Value, is_float, member, truncated},
    limits::CONDITION_DEPTH_MAX,
    refusal::{Refusal, SchemaFault},
};

pub(super) type CheckResult = Result<(), Refusal>;

/// Checks the shape of a transaction and returns its operation.
pub(super) fn check(transaction: &Value<'_>) -> Result<Operation, Refusal> {
    const FIELDS: [&str; 7] =
        ["id", "inputs", "outputs", "operation", "metadata", "asset", "version"];
    check_object(transaction, &FIELDS, &FIELDS)?;
    let field = |name| required_field(transaction, name);
    let operation = check_operation(field("operation"))?;
    check_asset(field("asset"))?;
    as_array(field("inputs"))?.iter().try_for_each(check_input)?;
    as_array(field("outputs"))?.iter().try_for_each(check_output)?;
    check_metadata(field("metadata"))?;
    check_version(field("version"))?;
    operation::check(operation, transaction)?;
    Ok(operation)
}

pub(super) fn not_an_object(value: &Value<'_>) -> Refusal {
    not_of_type(value, "object")
}

pub(super) fn schema_refusal(fault: SchemaFault, message: String) -> Refusal {
    Refusal::Schema { fault, message }
}

pub(super) fn not_of_type(value: &Value<'_>, wanted: &str) -> Refusal {
    schema_refusal(SchemaFault::Type, format!("{} is not of type '{wanted}'", python_repr(value)))
}

pub(super) fn no_match(fault: SchemaFault, value: &Value<'_>, pattern: &str) -> Refusal {
    schema_refusal(fault, format!("{} does not match '{pattern}'", python_repr(value)))
}

fn none_of_the_schemas(fault: SchemaFault, value: &Value<'_>) -> Refusal {
    let value = python_repr(value);
    schema_refusal(fault, format!("{value} is not valid under any of the given schemas"))
}

/// Checks that a value is an object with all `required` fields and none but the `known` ones.
pub(super) fn check_object(value: &Value<'_>, known: &[&str], required: &[&str]) -> CheckResult {
    let Some(members) = value.as_object() else { return Err(not_an_object(value)) };
    check_known_fields(value, known)?;
    match required.iter().find(|name| member(members, name).is_none()) {
        Some(name) => Err(missing_field(name)),
        None => Ok(()),
    }
}

/// A field that [`check_object`] has found in `object`.
pub(super) fn required_field<'v, 'a>(object: &'v Value<'a>, name: &str) -> &'v Value<'a> {
    object.get(name).expect("required fields are there by now")
}

pub(super) fn missing_field(name: &str) -> Refusal {
    schema_refusal(SchemaFault::Missing, format!("'{name}' is a required property"))
}

/// Checks that an object has no fields but the `known` ones. Any other value passes, as with `additionalProperties` in
/// JSON Schema: the caller checks the type.
pub(super) fn check_known_fields(value: &Value<'_>, known: &[&str]) -> CheckResult {
    let members = value.as_object().unwrap_or_default();
    let mut names = String::new();
    let mut count = 0;
    for (key, _) in members.iter().filter(|(key, _)| !known.contains(&key.as_ref())) {
        count += 1;
        if names.len() < ECHO_BYTES_MAX {
            names.push_str(if count > 1 { ", " } else { "" });
            write_quoted(key, &mut names);
        }
    }
    if count == 0 {
        return Ok(());
    }
    let verb = if count == 1 { "was" } else { "were" };
    let names = truncated(&names, ECHO_BYTES_MAX);
    Err(schema_refusal(
        SchemaFault::Unknown,
        format!("Additional properties are not allowed ({names} {verb} unexpected)"),
    ))
}

pub(super) fn as_array<'v, 'a>(value: &'v Value<'a>) -> Result<&'v [Value<'a>], Refusal> {
    value.as_array().ok_or_else(|| not_of_type(value, "array"))
}

pub(super) fn as_string<'v>(value: &'v Value<'_>) -> Result<&'v str, Refusal> {
    value.as_str().ok_or_else(|| not_of_type(value, "string"))
}

fn check_operation(value: &Value<'_>) -> Result<Operation, Refusal> {
    Operation::from_name(as_string(value)?).ok_or_else(|| {
        let names = Operation::ALL.map(|operation| format!("'{}'", operation.name())).join(", ");
        let message = format!("{} is not one of [{names}]", python_repr(value));
        schema_refusal(SchemaFault::Value, message)
    })
}

fn check_asset(asset: &Value<'_>) -> CheckResult {
    check_object(asset, &["id", "data"], &[])?;
    if let Some(id) = asset.get("id") {
        check_hash(id)?;
    }
    match asset.get("data") {
        None | Some(Value::Null | Value::Object(_)) => Ok(()),
        Some(data) => Err(none_of_the_schemas(SchemaFault::Type, data)),
    }
}

fn check_hash(value: &Value<'_>) -> CheckResult {
    let text = as_string(value)?;
    // BigchainDB's pattern is not anchored. Longer text would not be a transaction's id, so it is
    // refused here.
    if is_hash(text) {
        return Ok(());
    }
    Err(no_match(SchemaFault::Value, value, "[0-9a-f]{64}"))
}

pub(super) fn is_hash(text: &str) -> bool {
    text.len() == 64 && all_bytes(text, |byte| byte.is_ascii_digit() | matches!(byte, b'a'..=b'f'))
}

/// Whether all bytes pass a test. Without branches, here and in `is_allowed`, the loop compiles to vector instructions.
fn all_bytes(text: &str, is_allowed: impl Fn(u8) -> bool) -> bool {
    text.bytes().fold(true, |all, byte| all & is_allowed(byte))
}

fn check_metadata(metadata: &Value<'_>) -> CheckResult {
    match metadata {
        Value::Null => Ok(()),
        Value::Object(members) if !members.is_empty() => Ok(()),
        Value::Bool(_)
        | Value::Number(_)
        | Value::String(_)
        | Value::Array(_)
        | Value::Object(_) => Err(none_of_the_schemas(SchemaFault::Type, metadata)),
    }
}

fn check_version(version: &Value<'_>) -> CheckResult {
    if as_string(version)? == "2.0" {
        return Ok(());
    }
    // The message has Python's `repr` of the pattern, which doubles the backslash.
    Err(no_match(SchemaFault::Value, version, r"^2\\.0$"))
}

fn check_input(input: &Value<'_>) -> CheckResult {
    check_object(
        input,
        &["owners_before", "fulfillment", "fulfills"],
        &["owners_before", "fulfillment"],
    )?;
    check_public_keys(required_field(input, "owners_before"))?;
    let fulfillment = required_field(input, "fulfillment");
    // The schema also allows the details of a condition here, as an unsigned transaction has them. `body` refuses
    // those.
    let is_valid = match fulfillment.as_str() {
        Some(text) => all_bytes(text, is_base64url),
        None => details_fault(fulfillment, 0).is_none(),
    };
    if !is_valid {
        return Err(none_of_the_schemas(SchemaFault::Type, fulfillment));
    }
    // The common schema does not require `fulfills`. That of each operation does, and is checked later.
    match input.get("fulfills") {
        None | Some(Value::Null) => Ok(()),
        Some(fulfills) if is_output_reference(fulfills) => Ok(()),
        Some(other) => Err(none_of_the_schemas(SchemaFault::Type, other)),
    }
}

fn is_base64url(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() | (byte == b'-') | (byte == b'_')
}

/// Whether a value is a valid `fulfills`. Python reads the index `-0` as the integer 0, so it is not negative.
fn is_output_reference(value: &Value<'_>) -> bool {
    const FIELDS: [&str; 2] = ["output_index", "transaction_id"];
    check_object(value, &FIELDS, &FIELDS).is_ok()
        && value.get("transaction_id").is_some_and(|id| check_hash(id).is_ok())
        && matches!(value.get("output_index"), Some(Value::Number(index))
            if !is_float(index) && (!index.starts_with('-') || *index == "-0"))
}

fn check_public_keys(value: &Value<'_>) -> CheckResult {
    let fault = match value {
        Value::Null => None,
        Value::Array(keys) => keys.iter().find_map(key_fault),
        Value::Bool(_) | Value::Number(_) | Value::String(_) | Value::Object(_) => {
            Some(SchemaFault::Type)
        }
    };
    match fault {
        Some(fault) => Err(none_of_the_schemas(fault, value)),
        None => Ok(()),
    }
}

/// The fault in the text of a public key. BigchainDB's pattern is not anchored, and requires only 43 consecutive
/// characters from a superset of base58 that includes `^`. `body` decodes the key, and refuses what is not one.
fn key_fault(value: &Value<'_>) -> Option<SchemaFault> {
    let Some(text) = value.as_str() else { return Some(SchemaFault::Type) };
    let is_in_pattern =
        |byte: u8| matches!(byte, b'1'..=b'9') | byte.is_ascii_alphabetic() | (byte == b'^');
    // Both branches give the same result. The first is a shortcut for the usual key.
    let longest_run = if all_bytes(text, is_in_pattern) {
        text.len()
    } else {
        text.as_bytes().split(|byte| !is_in_pattern(*byte)).map(<[u8]>::len).max().unwrap_or(0)
    };
    (longest_run < KEY_CHARACTERS_MIN).then_some(SchemaFault::Key)
}

fn check_output(output: &Value<'_>) -> CheckResult {
    const FIELDS: [&str; 3] = ["amount", "condition", "public_keys"];
    const CONDITION_FIELDS: [&str; 2] = ["details", "uri"];
    check_object(output, &FIELDS, &FIELDS)?;
    let field = |name| required_field(output, name);
    let amount = field("amount");
    let digits = as_string(amount)?;
    if !(1..=20).contains(&digits.len()) || !digits.bytes().all(|byte| byte.is_ascii_digit()) {
        return Err(no_match(SchemaFault::Amount, amount, "^[0-9]{1,20}$"));
    }
    let condition = field("condition");
    check_object(condition, &CONDITION_FIELDS, &CONDITION_FIELDS)?;
    let details = required_field(condition, "details");
    if let Some(fault) = details_fault(details, 0) {
        return Err(none_of_the_schemas(fault, details));
    }
    let uri = required_field(condition, "uri");
    if !is_condition_uri(as_string(uri)?) {
        return Err(no_match(SchemaFault::Value, uri, URI_PATTERN));
    }
    check_public_keys(field("public_keys"))
}

/// The fault in `condition.details` at nesting depth `depth`.
fn details_fault(details: &Value<'_>, depth: usize) -> Option<SchemaFault> {
    const KEY_FIELDS: [&str; 2] = ["public_key", "type"];
    const THRESHOLD_FIELDS: [&str; 3] = ["subconditions", "threshold", "type"];
    let Some(members) = details.as_object() else { return Some(SchemaFault::Type) };
    // The members of a parsed object are sorted by key, as both lists above are.
    let has_exactly =
        |fields: &[&str]| members.iter().map(|(key, _)| key.as_ref()).eq(fields.iter().copied());
    match details.get("type").and_then(Value::as_str) {
        Some("ed25519-sha-256") if has_exactly(&KEY_FIELDS) => {
            key_fault(required_field(details, "public_key"))
        }
        Some("threshold-sha-256") if has_exactly(&THRESHOLD_FIELDS) => {
            threshold_fault(details, depth)
        }
        _ => Some(SchemaFault::Type),
    }
}

fn threshold_fault(details: &Value<'_>, depth: usize) -> Option<SchemaFault> {
    let Value::Number(digits) = required_field(details, "threshold") else {
        return Some(SchemaFault::Type);
    };
    if is_float(digits) {
        return Some(SchemaFault::Type);
    }
    // This is the range in BigchainDB's schema. `Condition::check` later applies Cairn's smaller maximum of keys.
    if !digits.parse().is_ok_and(|threshold: i64| (1..=100).contains(&threshold)) {
        return Some(SchemaFault::ConditionLimit);
    }
    // BigchainDB's schema has no limit on the depth. `Condition::check` would refuse such a condition later anyway.
    if depth > CONDITION_DEPTH_MAX {
        return Some(SchemaFault::ConditionLimit);
    }
    let Some(subconditions) = required_field(details, "subconditions").as_array() else {
        return Some(SchemaFault::Type);
    };
    subconditions.iter().find_map(|subcondition| details_fault(subcondition, depth + 1))
}

const URI_PATTERN: &str = "^ni:///sha-256;([a-zA-Z0-9_-]{0,86})[?](fpt=(ed25519|threshold)-sha-256(&)?|cost=[0-9]+(&)?|subtypes=ed25519-sha-256(&)?){2,3}$";

/// Whether a text matches [`URI_PATTERN`].
fn is_condition_uri(uri: &str) -> bool {
    let Some((hash, mut rest)) =
        uri.strip_prefix("ni:///sha-256;").and_then(|rest| rest.split_once('?'))
    else {
        return false;
    };
    let mut parameters = 0;
    while !rest.is_empty() {
        let Some(after) = strip_uri_parameter(rest) else { return false };
        rest = after.strip_prefix('&').unwrap_or(after);
        parameters += 1;
    }
    hash.len() <= 86 && all_bytes(hash, is_base64url) && (2..=3).contains(&parameters)
}

/// The rest of a text that begins with a parameter of a condition's URI.
fn strip_uri_parameter(text: &str) -> Option<&str> {
    for fixed in ["fpt=ed25519-sha-256", "fpt=threshold-sha-256", "subtypes=ed25519-sha-256"] {
        if let Some(after) = text.strip_prefix(fixed) {
            return Some(after);
        }
    }
    let digits = text.strip_prefix("cost=")?;
    let after = digits.trim_start_matches(|character: char| character.is_ascii_digit());
    (after.len() < digits.len()).then_some(after)
}
