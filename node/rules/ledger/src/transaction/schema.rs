//! The common part of the transaction schema (`transaction_v2.0.yaml`). Faults are found in the
//! same order, and described in the same words, as by jsonschema 2.5, the library that BigchainDB
//! uses.

use super::operation::{self, Operation};
use crate::{
    ids::KEY_CHARACTERS_MIN,
    json::{Value, is_float, member, truncated, write_canonical},
    limits::CONDITION_DEPTH_MAX,
    refusal::{Refusal, SchemaFault},
};

/// Maximum number of bytes of the input that a message repeats.
const ECHO_BYTES_MAX: usize = 100;

pub(super) type CheckResult = Result<(), Refusal>;

/// Checks the shape of a transaction and returns its operation.
pub(super) fn check(transaction: &Value<'_>) -> Result<Operation, Refusal> {
    const FIELDS: [&str; 7] =
        ["id", "inputs", "outputs", "operation", "metadata", "asset", "version"];
    check_object(transaction, &FIELDS, &FIELDS)?;
    let field = |name| transaction.get(name).expect("required fields are there by now");
    let operation = check_operation(field("operation"))?;
    check_asset(field("asset"))?;
    array(field("inputs"))?.iter().try_for_each(check_input)?;
    array(field("outputs"))?.iter().try_for_each(check_output)?;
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

pub(super) fn missing_field(name: &str) -> Refusal {
    schema_refusal(SchemaFault::Missing, format!("'{name}' is a required property"))
}

pub(super) fn check_known_fields(value: &Value<'_>, known: &[&str]) -> CheckResult {
    let members = value.as_object().unwrap_or_default();
    let mut names = String::new();
    let mut count = 0;
    for (key, _) in members.iter().filter(|(key, _)| !known.contains(&key.as_ref())) {
        count += 1;
        if names.len() < ECHO_BYTES_MAX {
            names.push_str(if count > 1 { ", " } else { "" });
            python_quote(key, &mut names);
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

pub(super) fn array<'v, 'a>(value: &'v Value<'a>) -> Result<&'v [Value<'a>], Refusal> {
    value.as_array().ok_or_else(|| not_of_type(value, "array"))
}

pub(super) fn string<'v>(value: &'v Value<'_>) -> Result<&'v str, Refusal> {
    value.as_str().ok_or_else(|| not_of_type(value, "string"))
}

fn check_operation(value: &Value<'_>) -> Result<Operation, Refusal> {
    let text = string(value)?;
    Operation::ALL.into_iter().find(|known| known.name() == text).ok_or_else(|| {
        let known = Operation::ALL.map(|known| format!("'{}'", known.name())).join(", ");
        schema_refusal(
            SchemaFault::Value,
            format!("{} is not one of [{known}]", python_repr(value)),
        )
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
    let text = string(value)?;
    // BigchainDB's pattern is not anchored. Longer text would not be a transaction's id, so it is
    // refused here.
    if is_hash(text) {
        return Ok(());
    }
    Err(no_match(SchemaFault::Value, value, "[0-9a-f]{64}"))
}

pub(super) fn is_hash(text: &str) -> bool {
    text.len() == 64 && all_fit(text, |byte| byte.is_ascii_digit() | matches!(byte, b'a'..=b'f'))
}

/// Whether all bytes fit. Without branches, here and in `fits`, the loop compiles to vector instructions.
fn all_fit(text: &str, fits: impl Fn(u8) -> bool) -> bool {
    text.bytes().fold(true, |all, byte| all & fits(byte))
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
    if string(version)? == "2.0" {
        return Ok(());
    }
    Err(no_match(SchemaFault::Value, version, r"^2\\.0$"))
}

fn check_input(input: &Value<'_>) -> CheckResult {
    check_object(
        input,
        &["owners_before", "fulfillment", "fulfills"],
        &["owners_before", "fulfillment"],
    )?;
    let field = |name| input.get(name).expect("required fields are there by now");
    check_public_keys(field("owners_before"))?;
    let fulfillment = field("fulfillment");
    let fine = match fulfillment.as_str() {
        Some(text) => all_fit(text, is_base64url),
        None => details_fault(fulfillment, 0).is_none(),
    };
    if !fine {
        return Err(none_of_the_schemas(SchemaFault::Type, fulfillment));
    }
    match input.get("fulfills") {
        None | Some(Value::Null) => Ok(()),
        Some(fulfills) if is_output_reference(fulfills) => Ok(()),
        Some(other) => Err(none_of_the_schemas(SchemaFault::Type, other)),
    }
}

fn is_base64url(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() | (byte == b'-') | (byte == b'_')
}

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
    fault.map_or(Ok(()), |fault| Err(none_of_the_schemas(fault, value)))
}

/// BigchainDB's pattern requires 43 consecutive characters from a superset of base58. Decoding
/// happens later.
fn key_fault(value: &Value<'_>) -> Option<SchemaFault> {
    let Some(text) = value.as_str() else { return Some(SchemaFault::Type) };
    let fits = |byte: u8| matches!(byte, b'1'..=b'9') | byte.is_ascii_alphabetic() | (byte == b'^');
    let runs = text.as_bytes().split(|byte| !fits(*byte));
    let longest = if all_fit(text, fits) { Some(text.len()) } else { runs.map(<[u8]>::len).max() };
    (longest < Some(KEY_CHARACTERS_MIN)).then_some(SchemaFault::Key)
}

fn check_output(output: &Value<'_>) -> CheckResult {
    const FIELDS: [&str; 3] = ["amount", "condition", "public_keys"];
    const CONDITION_FIELDS: [&str; 2] = ["details", "uri"];
    check_object(output, &FIELDS, &FIELDS)?;
    let field = |name| output.get(name).expect("required fields are there by now");
    let amount = field("amount");
    let digits = string(amount)?;
    if !(1..=20).contains(&digits.len()) || !digits.bytes().all(|byte| byte.is_ascii_digit()) {
        return Err(no_match(SchemaFault::Amount, amount, "^[0-9]{1,20}$"));
    }
    let condition = field("condition");
    check_object(condition, &CONDITION_FIELDS, &CONDITION_FIELDS)?;
    let field_of_condition = |name| condition.get(name).expect("required fields are there by now");
    let details = field_of_condition("details");
    if let Some(fault) = details_fault(details, 0) {
        return Err(none_of_the_schemas(fault, details));
    }
    let uri = field_of_condition("uri");
    if !is_condition_uri(string(uri)?) {
        return Err(no_match(SchemaFault::Value, uri, URI_PATTERN));
    }
    check_public_keys(field("public_keys"))
}

/// The fault in `condition.details` at nesting depth `depth`.
fn details_fault(details: &Value<'_>, depth: usize) -> Option<SchemaFault> {
    const KEY_FIELDS: [&str; 2] = ["public_key", "type"];
    const THRESHOLD_FIELDS: [&str; 3] = ["subconditions", "threshold", "type"];
    let Some(members) = details.as_object() else { return Some(SchemaFault::Type) };
    let has =
        |fields: &[&str]| members.iter().map(|(key, _)| key.as_ref()).eq(fields.iter().copied());
    match details.get("type").and_then(Value::as_str) {
        Some("ed25519-sha-256") if has(&KEY_FIELDS) => key_fault(details.get("public_key")?),
        Some("threshold-sha-256") if has(&THRESHOLD_FIELDS) => {
            match details.get("threshold")? {
                Value::Number(text) if is_float(text) => return Some(SchemaFault::Type),
                Value::Number(text) if !text.parse().is_ok_and(|n: i64| (1..=100).contains(&n)) => {
                    return Some(SchemaFault::ConditionLimit);
                }
                Value::Number(_) => {}
                Value::Null
                | Value::Bool(_)
                | Value::String(_)
                | Value::Array(_)
                | Value::Object(_) => return Some(SchemaFault::Type),
            }
            // The check of the condition's limits would schema_refusal deeper nesting anyway.
            if depth > CONDITION_DEPTH_MAX {
                return Some(SchemaFault::ConditionLimit);
            }
            let Some(subs) = details.get("subconditions")?.as_array() else {
                return Some(SchemaFault::Type);
            };
            subs.iter().find_map(|sub| details_fault(sub, depth + 1))
        }
        _ => Some(SchemaFault::Type),
    }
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
        let words = ["fpt=ed25519-sha-256", "fpt=threshold-sha-256", "subtypes=ed25519-sha-256"];
        let Some(after) =
            words.iter().find_map(|word| rest.strip_prefix(word)).or_else(|| after_cost(rest))
        else {
            return false;
        };
        rest = after.strip_prefix('&').unwrap_or(after);
        parameters += 1;
    }
    hash.len() <= 86 && all_fit(hash, is_base64url) && (2..=3).contains(&parameters)
}

fn after_cost(text: &str) -> Option<&str> {
    let digits = text.strip_prefix("cost=")?;
    let after = digits.trim_start_matches(|character: char| character.is_ascii_digit());
    (after.len() < digits.len()).then_some(after)
}

/// Python's `str` of a value, cut to the length that a message may repeat.
pub(super) fn python_str(value: &Value<'_>) -> String {
    match value.as_str() {
        Some(text) => truncated(text, ECHO_BYTES_MAX).to_owned(),
        None => python_repr(value),
    }
}

/// Python's `repr` of a value, cut to the length that a message may repeat.
pub(super) fn python_repr(value: &Value<'_>) -> String {
    let mut out = String::new();
    write_repr(value, &mut out);
    truncated(&out, ECHO_BYTES_MAX).to_owned()
}

fn write_repr(value: &Value<'_>, out: &mut String) {
    // Further text would be cut off.
    if out.len() > ECHO_BYTES_MAX {
        return;
    }
    match value {
        Value::Null => out.push_str("None"),
        Value::Bool(true) => out.push_str("True"),
        Value::Bool(false) => out.push_str("False"),
        Value::Number(text) => {
            let mut number = Vec::new();
            write_canonical(&Value::Number(text), &mut number);
            out.push_str(truncated(&String::from_utf8_lossy(&number), ECHO_BYTES_MAX));
        }
        Value::String(text) => python_quote(text, out),
        Value::Array(elements) => {
            out.push('[');
            for (at, element) in elements.iter().take(ECHO_BYTES_MAX).enumerate() {
                out.push_str(if at > 0 { ", " } else { "" });
                write_repr(element, out);
            }
            out.push(']');
        }
        Value::Object(members) => {
            out.push('{');
            for (at, (key, value)) in members.iter().take(ECHO_BYTES_MAX).enumerate() {
                out.push_str(if at > 0 { ", " } else { "" });
                python_quote(key, out);
                out.push_str(": ");
                write_repr(value, out);
            }
            out.push('}');
        }
    }
}

fn python_quote(text: &str, out: &mut String) {
    let text = truncated(text, ECHO_BYTES_MAX);
    let quote = if text.contains('\'') && !text.contains('"') { '"' } else { '\'' };
    out.push(quote);
    for character in text.chars() {
        match character {
            '\\' => out.push_str("\\\\"),
            '\n' => out.push_str("\\n"),
            '\r' => out.push_str("\\r"),
            '\t' => out.push_str("\\t"),
            other if other == quote => out.extend(['\\', other]),
            other if other.is_control() => out.push_str(&format!("\\x{:02x}", u32::from(other))),
            other => out.push(other),
        }
    }
    out.push(quote);
}
