//! Schemas and their patterns. The input is an object with a `schema` or a `pattern`, and `values` to check.

use cairn_ledger::{
    class::Schema,
    json::{self, Spelling, Strictness, Value},
};
use serde_json::json;

use super::spelled;
use crate::bounded;

pub(super) fn check(input: &[u8], whole: &Value<'_>) {
    let values = whole.get("values").and_then(Value::as_array).unwrap_or_default();
    if let Some(schema) = whole.get("schema") {
        check_schema(input, &spelled(schema, Spelling::Written), values);
    }
    if let Some(pattern) = whole.get("pattern").and_then(Value::as_str) {
        check_pattern(input, pattern, values);
    }
}

/// A schema with each keyword of protocol 4.
pub(super) fn full() -> serde_json::Value {
    json!({
        "$defs": {"a/b": {"anyOf": [{"type": "null"}, {"$ref": "#"}]}},
        "properties": {
            "next": {"$ref": "#/$defs/a~1b"},
            "n": {"multipleOf": 0.01, "maximum": 1e30, "exclusiveMaximum": true},
            "price": {"format": "decimal", "pattern": "^\\d{1,3}\\.\\d+$"},
            "tags": {"prefixItems": [{"const": [1]}], "contains": true, "maxContains": 3, "uniqueItems": true},
        },
        "patternProperties": {"^x-": {"oneOf": [{"minLength": 1}, {"not": {"enum": [{}, 2]}}]}},
        "propertyNames": {"maxLength": 5}, "dependencies": {"n": ["price"], "tags": {"minProperties": 2}},
        "allOf": [{"if": {"required": ["n"]}, "then": true, "else": {"maxProperties": 2}}],
    })
}

pub(super) fn seeds() -> Vec<Vec<u8>> {
    let seeds = [
        json!({"schema": full(), "values": [
            {"n": 19.99, "price": "9.50", "next": {"next": null}}, {"tags": [[1.0], 1, 1e0], "x-a": 2}, {"n": 1},
        ]}),
        json!({"schema": {"allOf": [{"$ref": "#"}, {"$ref": "#"}]}, "values": [1]}),
        json!({"schema": {"items": {"enum": [0, 0.1, 1e22], "minimum": -0.0}}, "values": [[0.0, 0.1], [1e22], [7]]}),
        json!({"pattern": r"^(?:[A-Z]{2}|\u{1F600})-\d{2,4}(?<n>x|y*?)$", "values": ["AB-123", "😀-12yy", "AB-1"]}),
        json!({"pattern": r"(?<![^\s\x41])\b(?=.*é)(?!0)\w+(a*)*\B", "values": ["a bcé", "0é", "xAaaé", ""]}),
    ];
    seeds.iter().map(|it| it.to_string().into_bytes()).collect()
}

/// Whether a value fits. `None` if the check has used all its steps.
fn verdict(schema: &Schema, value: &Value<'_>) -> Option<bool> {
    match schema.check_value(value, "value") {
        Ok(()) => Some(true),
        Err(refusal) => (!refusal.to_string().contains("too many steps")).then_some(false),
    }
}

/// Two verdicts contradict each other only if both were reached.
fn assert_agree(one: Option<bool>, other: Option<bool>, why: &str) {
    assert!(one.zip(other).is_none_or(|(one, other)| one == other), "{why}");
}

fn check_schema(input: &[u8], text: &[u8], values: &[Value<'_>]) {
    let Ok(schema) = bounded(input, || Schema::parse(text)) else { return };
    // The check of an alternative makes no texts, and so takes other paths. Pointers would name other parts there.
    let negated = Schema::parse(&[br#"{"not":"#, text, b"}"].concat()).ok();
    let negated = negated.filter(|_| !String::from_utf8_lossy(text).contains('$'));
    for value in values {
        let fits = verdict(&schema, value);
        let canonical = spelled(value, Spelling::Python);
        let signed =
            json::parse(&canonical, Strictness::Strict).expect("the canonical form is JSON");
        assert_agree(fits, verdict(&schema, &signed), "only what a signature covers decides");
        let opposite = negated.as_ref().and_then(|it| verdict(it, value));
        assert_agree(fits, opposite.map(|it| !it), "`not` gives the opposite verdict");
    }
}

/// A look-ahead has an automaton that reads backwards, and must find what the pattern itself finds.
fn check_pattern(input: &[u8], pattern: &str, values: &[Value<'_>]) {
    let read = |pattern: &str| Schema::parse(json!({"pattern": pattern}).to_string().as_bytes());
    let Ok(plain) = bounded(input, || read(pattern)) else { return };
    for around in ["?=", "?<="].iter().filter_map(|it| read(&format!("({it}{pattern})")).ok()) {
        for value in values {
            let fits = verdict(&plain, value);
            assert_agree(fits, verdict(&around, value), "a look-around finds the same matches");
        }
    }
}
