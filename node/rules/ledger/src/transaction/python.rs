//! Writes values as Python's `str` and `repr` do, because the messages of BigchainDB contain them so.

use crate::json::{Value, truncated, write_canonical};

/// Maximum number of bytes of the input that a message repeats.
pub(super) const ECHO_BYTES_MAX: usize = 100;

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
        Value::String(text) => write_quoted(text, out),
        Value::Array(elements) => {
            out.push('[');
            // Each element takes at least a byte, so those after the first `ECHO_BYTES_MAX` would be cut off.
            for (index, element) in elements.iter().take(ECHO_BYTES_MAX).enumerate() {
                out.push_str(if index > 0 { ", " } else { "" });
                write_repr(element, out);
            }
            out.push(']');
        }
        Value::Object(members) => {
            out.push('{');
            for (index, (key, value)) in members.iter().take(ECHO_BYTES_MAX).enumerate() {
                out.push_str(if index > 0 { ", " } else { "" });
                write_quoted(key, out);
                out.push_str(": ");
                write_repr(value, out);
            }
            out.push('}');
        }
    }
}

/// Appends the `repr` of a string.
pub(super) fn write_quoted(text: &str, out: &mut String) {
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
