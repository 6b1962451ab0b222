//! Writes canonical JSON as python-rapidjson 0.9.1 does with `sort_keys=True, ensure_ascii=False`. The bytes are the
//! same but for one case of rounding, which `write_float` describes.

use std::borrow::Cow;

use super::{Text, Value, is_float};

/// How the numbers of a text are spelled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Spelling {
    /// As Python spells them: the canonical form.
    Python,
    /// As JavaScript spells them.
    JavaScript,
    /// As they were written.
    Written,
}

impl Spelling {
    /// The text of a number.
    pub fn of(self, number: &str) -> String {
        let mut text = Vec::new();
        match self {
            Self::Python => write_number(number, &mut text),
            Self::JavaScript => write_as_in_javascript(number, &mut text),
            Self::Written => text.extend_from_slice(number.as_bytes()),
        }
        String::from_utf8(text).expect("numbers are ASCII")
    }
}

/// Appends the canonical form of `value`.
pub fn write_canonical(value: &Value<'_>, out: &mut Vec<u8>) {
    write_with(value, out, write_number);
}

/// Appends the canonical form of `value`, but for the spelling of its numbers.
pub fn write_spelled(value: &Value<'_>, spelling: Spelling, out: &mut Vec<u8>) {
    match spelling {
        Spelling::Python => write_canonical(value, out),
        Spelling::JavaScript => write_with(value, out, write_as_in_javascript),
        Spelling::Written => {
            write_with(value, out, |text, out| out.extend_from_slice(text.as_bytes()));
        }
    }
}

/// Appends `value`, and leaves each of its numbers to the function `number`.
fn write_with(value: &Value<'_>, out: &mut Vec<u8>, number: impl Fn(&str, &mut Vec<u8>) + Copy) {
    match value {
        Value::Null => out.extend_from_slice(b"null"),
        Value::Bool(true) => out.extend_from_slice(b"true"),
        Value::Bool(false) => out.extend_from_slice(b"false"),
        Value::Number(text) => number(text, out),
        Value::String(text) => write_canonical_text(text, out),
        Value::Array(elements) => {
            out.push(b'[');
            for (index, element) in elements.iter().enumerate() {
                if index > 0 {
                    out.push(b',');
                }
                write_with(element, out, number);
            }
            out.push(b']');
        }
        Value::Object(members) => {
            out.push(b'{');
            for (index, (key, value)) in members.iter().enumerate() {
                if index > 0 {
                    out.push(b',');
                }
                write_canonical_text(key, out);
                out.push(b':');
                write_with(value, out, number);
            }
            out.push(b'}');
        }
    }
}

/// Appends a string in double quotes, with escapes where they are needed.
pub fn write_canonical_text(text: &Text<'_>, out: &mut Vec<u8>) {
    out.push(b'"');
    match text {
        // Borrowed text had no escapes in the source, so it needs none here.
        Cow::Borrowed(plain) => out.extend_from_slice(plain.as_bytes()),
        Cow::Owned(text) => write_escaped(text, out),
    }
    out.push(b'"');
}

fn write_escaped(text: &str, out: &mut Vec<u8>) {
    const UPPER: &[u8; 16] = b"0123456789ABCDEF";
    for byte in text.bytes() {
        match byte {
            b'"' => out.extend_from_slice(b"\\\""),
            b'\\' => out.extend_from_slice(b"\\\\"),
            0x08 => out.extend_from_slice(b"\\b"),
            0x0C => out.extend_from_slice(b"\\f"),
            b'\n' => out.extend_from_slice(b"\\n"),
            b'\r' => out.extend_from_slice(b"\\r"),
            b'\t' => out.extend_from_slice(b"\\t"),
            0x00..=0x1F => {
                out.extend_from_slice(b"\\u00");
                out.push(UPPER[usize::from(byte >> 4)]);
                out.push(UPPER[usize::from(byte & 15)]);
            }
            _ => out.push(byte),
        }
    }
}

fn write_number(text: &str, out: &mut Vec<u8>) {
    if is_float(text) {
        let value = text.parse().expect("the parser accepts only numbers that fit a double");
        write_float(value, out);
    } else if text == "-0" {
        // Python's integers have no negative zero.
        out.push(b'0');
    } else {
        out.extend_from_slice(text.as_bytes());
    }
}

/// Appends a finite float as Python's `repr` writes it: the shortest digits that parse to the same
/// value, with an exponent from 1e16 up and below 1e-4.
fn write_float(value: f64, out: &mut Vec<u8>) {
    // Rust produces the same shortest digits in another layout, except for a value exactly between two of the shortest
    // texts: Rust then takes the larger magnitude, and Python the even digit. Rust's choice is the ledger's rule:
    // `docs/reference/api-v2.md` tells clients so.
    let scientific = format!("{value:e}");
    let (mantissa, exponent) =
        scientific.split_once('e').expect("the `e` format always has an exponent");
    let exponent: i32 = exponent.parse().expect("the exponent of a double is a small integer");
    let (sign, mantissa) = mantissa.strip_prefix('-').map_or(("", mantissa), |rest| ("-", rest));
    out.extend_from_slice(sign.as_bytes());
    if !(-4..16).contains(&exponent) {
        out.extend_from_slice(mantissa.as_bytes());
        let sign = if exponent < 0 { '-' } else { '+' };
        out.extend_from_slice(format!("e{sign}{:02}", exponent.unsigned_abs()).as_bytes());
        return;
    }
    let digits: Vec<u8> = mantissa.bytes().filter(|byte| *byte != b'.').collect();
    if exponent < 0 {
        out.extend_from_slice(b"0.");
        out.extend(std::iter::repeat_n(b'0', exponent.unsigned_abs() as usize - 1));
        out.extend_from_slice(&digits);
        return;
    }
    let whole = exponent.unsigned_abs() as usize + 1;
    if digits.len() <= whole {
        out.extend_from_slice(&digits);
        out.extend(std::iter::repeat_n(b'0', whole - digits.len()));
        out.extend_from_slice(b".0");
    } else {
        out.extend_from_slice(&digits[..whole]);
        out.push(b'.');
        out.extend_from_slice(&digits[whole..]);
    }
}

/// Appends a number as JavaScript's `JSON.stringify` writes it after reading it as a double: with an
/// exponent from 1e21 up and below 1e-6.
fn write_as_in_javascript(text: &str, out: &mut Vec<u8>) {
    let value: f64 = text.parse().unwrap_or(f64::NAN);
    if !value.is_finite() {
        out.extend_from_slice(b"null");
    } else if value == 0.0 {
        out.push(b'0');
    } else if (1e-6..1e21).contains(&value.abs()) {
        out.extend_from_slice(value.to_string().as_bytes());
    } else if value.abs() < 1.0 {
        out.extend_from_slice(format!("{value:e}").as_bytes());
    } else {
        // JavaScript writes the sign of a positive exponent.
        out.extend_from_slice(format!("{value:e}").replace('e', "e+").as_bytes());
    }
}
