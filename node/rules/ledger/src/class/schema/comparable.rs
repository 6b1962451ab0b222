//! One text for all values that JSON Schema calls equal.

use super::{Number, steps};
use crate::json::{self, Text, Value};

/// What [`within`] has written.
pub(super) struct Written {
    /// `None` if it is certainly too long.
    pub(super) text: Option<String>,
    pub(super) steps: usize,
}

/// `1` and `1.0` are equal, although they take other steps.
impl PartialEq for Written {
    fn eq(&self, other: &Self) -> bool {
        self.text == other.text
    }
}

/// Stops at a text of more than `longest` bytes, so a large value is compared with small constants at once.
pub(super) fn within(value: &Value<'_>, longest: usize) -> Written {
    let mut writer = Writer { text: Vec::new(), longest, steps: steps::ALLOCATION };
    let is_whole = writer.value(value).is_some();
    let steps = writer.steps + writer.text.len() / 4;
    Written {
        text: is_whole.then(|| String::from_utf8(writer.text).expect("JSON is UTF-8")),
        steps,
    }
}

struct Writer {
    text: Vec<u8>,
    longest: usize,
    steps: usize,
}

impl Writer {
    fn has_room(&self, bytes: usize) -> Option<()> {
        (self.text.len() + bytes <= self.longest).then_some(())
    }

    fn raw(&mut self, text: &str) -> Option<()> {
        self.has_room(text.len())?;
        self.text.extend_from_slice(text.as_bytes());
        Some(())
    }

    fn string(&mut self, text: &Text<'_>) -> Option<()> {
        self.has_room(text.len())?;
        json::write_canonical_text(text, &mut self.text);
        Some(())
    }

    fn value(&mut self, value: &Value<'_>) -> Option<()> {
        self.steps += 2;
        match value {
            Value::Null => self.raw("null"),
            Value::Bool(true) => self.raw("true"),
            Value::Bool(false) => self.raw("false"),
            Value::Number("-0") => self.raw("0"),
            Value::Number(digits) if value.is_integer() => {
                self.steps += digits.len() / 8;
                self.raw(digits)
            }
            Value::Number(digits) => {
                self.steps += steps::of_number(digits) + 3 * steps::ALLOCATION;
                self.raw(&Number::of_json(digits).to_string())
            }
            Value::String(text) => self.string(text),
            Value::Array(elements) => {
                self.raw("[")?;
                for (at, element) in elements.iter().enumerate() {
                    self.text.extend((at > 0).then_some(b','));
                    self.value(element)?;
                }
                self.raw("]")
            }
            Value::Object(members) => {
                self.raw("{")?;
                for (at, (name, member)) in members.iter().enumerate() {
                    self.text.extend((at > 0).then_some(b','));
                    self.string(name)?;
                    self.text.push(b':');
                    self.value(member)?;
                }
                self.raw("}")
            }
        }
    }
}
