//! One text for all values that JSON Schema calls equal.

use super::{Number, steps};
use crate::json::{self, Text, Value};

/// The comparable text of a value, and the steps that writing it took.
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

/// Writes the comparable text of a value. It gives up once the text is certainly longer than `longest` bytes, so
/// comparing a large value with small constants takes few steps.
pub(super) fn write(value: &Value<'_>, longest: usize) -> Written {
    let mut writer = BoundedWriter { text: Vec::new(), longest, steps: steps::ALLOCATION };
    let is_whole = writer.write_value(value).is_some();
    let steps = writer.steps + writer.text.len() / 4;
    Written {
        text: is_whole.then(|| String::from_utf8(writer.text).expect("JSON is UTF-8")),
        steps,
    }
}

/// Each method returns `None` once the text is certainly longer than `longest`. The test leaves out the quotes and
/// escapes of a string, so a longer text may pass. That is harmless: it equals no constant either.
struct BoundedWriter {
    text: Vec<u8>,
    longest: usize,
    steps: usize,
}

impl BoundedWriter {
    fn require_room(&self, bytes: usize) -> Option<()> {
        (self.text.len() + bytes <= self.longest).then_some(())
    }

    fn write_raw(&mut self, text: &str) -> Option<()> {
        self.require_room(text.len())?;
        self.text.extend_from_slice(text.as_bytes());
        Some(())
    }

    fn write_string(&mut self, text: &Text<'_>) -> Option<()> {
        self.require_room(text.len())?;
        json::write_canonical_text(text, &mut self.text);
        Some(())
    }

    fn write_value(&mut self, value: &Value<'_>) -> Option<()> {
        self.steps += 2;
        match value {
            Value::Null => self.write_raw("null"),
            Value::Bool(true) => self.write_raw("true"),
            Value::Bool(false) => self.write_raw("false"),
            Value::Number("-0") => self.write_raw("0"),
            Value::Number(digits) if value.is_integer() => {
                self.steps += digits.len() / 8;
                self.write_raw(digits)
            }
            Value::Number(digits) => {
                self.steps += steps::of_number(digits) + 3 * steps::ALLOCATION;
                self.write_raw(&Number::of_json(digits).to_string())
            }
            Value::String(text) => self.write_string(text),
            Value::Array(elements) => {
                self.write_raw("[")?;
                for (index, element) in elements.iter().enumerate() {
                    if index > 0 {
                        self.text.push(b',');
                    }
                    self.write_value(element)?;
                }
                self.write_raw("]")
            }
            Value::Object(members) => {
                self.write_raw("{")?;
                // A `Value` keeps its members sorted by name, so their order in the JSON does not matter.
                for (index, (name, member)) in members.iter().enumerate() {
                    if index > 0 {
                        self.text.push(b',');
                    }
                    self.write_string(name)?;
                    self.text.push(b':');
                    self.write_value(member)?;
                }
                self.write_raw("}")
            }
        }
    }
}
