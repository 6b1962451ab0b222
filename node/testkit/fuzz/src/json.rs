//! The ledger's JSON parser and its canonical form, compared with `serde_json`; schemas; and whole
//! transactions.

mod schemas;
mod transactions;

use cairn_ledger::json::{self, JsonError, Spelling, Strictness, Value};

use crate::{Target, bounded};

/// The input is a JSON text.
pub const TARGET: Target = Target { name: "json", check, seeds };

/// The nesting depth at which `serde_json` stops.
const SERDE_DEPTH_MAX: usize = 127;

fn check(input: &[u8]) {
    let strict = bounded(input, || json::parse(input, Strictness::Strict));
    let lenient = bounded(input, || json::parse(input, Strictness::Lenient));
    if !matches!(strict, Err(JsonError::DuplicateKey { .. })) {
        assert_eq!(strict, lenient, "only a repeated key makes the rules differ");
    }
    compare_with_serde(input);
    if let Ok(value) = &lenient {
        check_canonical(value);
        schemas::check(input, value);
    }
    transactions::check(input, lenient.ok());
}

fn seeds() -> Vec<Vec<u8>> {
    let texts = [
        r#"{"b":[1,-0,0.5,1E22,null],"a":{"":true,"c":false}}"#.to_owned(),
        r#" [ "\"\\\/\b\f\n\r\t\u001f\u00e9\ud83d\ude00", "a longer text, é and 😀" ] "#.to_owned(),
        "[1e16,9999999999999998.0,1e-4,0.00001,-0.0,5e-324,1.7e308,18446744073709551616]"
            .to_owned(),
        r#"{"a":1,"\u0061":2,"k":{"a":0,"b":1,"c":2,"d":3,"e":4,"f":5,"g":6,"h":7,"i":8}}"#
            .to_owned(),
        "[".repeat(64) + &"]".repeat(64),
    ];
    texts
        .map(String::into_bytes)
        .into_iter()
        .chain(schemas::seeds())
        .chain(transactions::seeds())
        .collect()
}

/// Both parsers accept the same texts, and read the same values from them.
fn compare_with_serde(input: &[u8]) {
    let text = String::from_utf8_lossy(input);
    // `serde_json` gives keys with this prefix a meaning of its own.
    if text.contains("$serde_json") {
        return;
    }
    let ours = json::parse_nested(input, Strictness::Lenient, SERDE_DEPTH_MAX);
    match (ours, serde_json::from_slice(input)) {
        (Ok(ours), Ok(theirs)) => assert!(is_same(&ours, &theirs), "{ours:?} is not {theirs:?}"),
        (Err(_), Err(_)) => {}
        // The ledger accepts integers of any length, and the parsers round the largest doubles
        // differently.
        (ours, theirs) => assert!(has_huge_number(&text), "{ours:?}, but serde: {theirs:?}"),
    }
}

fn has_huge_number(text: &str) -> bool {
    let mut tokens = text.split(|c: char| !c.is_ascii_digit() && !"+-.eE".contains(c));
    tokens.any(|token| token.parse().is_ok_and(|number: f64| number.abs() > 1e308))
}

fn is_same(ours: &Value<'_>, theirs: &serde_json::Value) -> bool {
    match ours {
        Value::Null => theirs.is_null(),
        Value::Bool(ours) => theirs.as_bool() == Some(*ours),
        Value::String(ours) => theirs.as_str() == Some(ours),
        // `serde_json` does not round the last digits correctly.
        Value::Number(digits) => theirs.as_f64().is_some_and(|theirs| {
            (double(digits) - theirs).abs() <= theirs.abs() * 1e-14 + f64::MIN_POSITIVE
                || theirs.abs() > 1e308
        }),
        Value::Array(elements) => theirs.as_array().is_some_and(|theirs| {
            elements.len() == theirs.len()
                && elements.iter().zip(theirs).all(|(a, b)| is_same(a, b))
        }),
        Value::Object(members) => theirs.as_object().is_some_and(|theirs| {
            let has = |(key, b): (&String, _)| ours.get(key).is_some_and(|a| is_same(a, b));
            members.len() == theirs.len() && theirs.iter().all(has)
        }),
    }
}

/// The canonical form is a fixed point, and keeps every value.
fn check_canonical(value: &Value<'_>) {
    let as_written = spelled(value, Spelling::Written);
    assert_eq!(json::parse(&as_written, Strictness::Strict).as_ref(), Ok(value));

    let canonical = spelled(value, Spelling::Python);
    let read = json::parse(&canonical, Strictness::Strict).expect("the canonical form is JSON");
    assert_eq!(spelled(&read, Spelling::Python), canonical, "the canonical form is a fixed point");
    assert_eq!(numbers(&read), numbers(value), "the canonical form keeps every number");
    compare_with_serde(&canonical);

    let javascript = spelled(value, Spelling::JavaScript);
    json::parse(&javascript, Strictness::Strict).expect("JavaScript's spelling is JSON");
}

/// Each number as a double, and whether it is written as an integer.
fn numbers(value: &Value<'_>) -> Vec<(f64, bool)> {
    match value {
        Value::Number(digits) => vec![(double(digits), value.is_integer())],
        Value::Array(elements) => elements.iter().flat_map(numbers).collect(),
        Value::Object(members) => members.iter().flat_map(|(_, value)| numbers(value)).collect(),
        Value::Null | Value::Bool(_) | Value::String(_) => Vec::new(),
    }
}

fn double(digits: &str) -> f64 {
    digits.parse().expect("Rust reads every JSON number")
}

fn spelled(value: &Value<'_>, spelling: Spelling) -> Vec<u8> {
    let mut text = Vec::new();
    json::write_spelled(value, spelling, &mut text);
    text
}
