//! JSON as tables and validators have it. Unlike `serde_json::Value`, a [`Json`] keeps numbers digit by digit:
//! `1000000000000000000004` and `1.50` are printed as they are in the ledger.

use std::{fmt, ops::Index};

use cairn_ledger::{
    json::{self, Strictness, Value},
    limits::JSON_DEPTH_MAX,
};
use serde::{Serialize, Serializer};
use serde_json::value::RawValue;

/// Maximum nesting depth of a response. It may contain a transaction of the maximum depth.
const DEPTH_MAX: usize = JSON_DEPTH_MAX + 16;

/// A JSON value.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Json {
    /// `null`.
    #[default]
    Null,
    /// `true` or `false`.
    Bool(bool),
    /// The number as it was written.
    Number(String),
    /// The text, without escapes.
    String(String),
    /// The elements.
    Array(Vec<Json>),
    /// The members, sorted by their keys.
    Object(Vec<(String, Json)>),
}

/// What an index returns for a member that is not there.
static NULL: Json = Json::Null;

impl Json {
    /// Parses a text. The error describes what was expected, and where.
    pub fn parse(text: &[u8]) -> Result<Self, String> {
        let parsed = json::parse_nested(text, Strictness::Lenient, DEPTH_MAX);
        parsed.map(Self::of).map_err(|error| error.to_string())
    }

    pub(crate) fn of(value: Value<'_>) -> Self {
        match value {
            Value::Null => Self::Null,
            Value::Bool(value) => Self::Bool(value),
            Value::Number(text) => Self::Number(text.to_owned()),
            Value::String(text) => Self::String(text.into_owned()),
            Value::Array(elements) => Self::Array(elements.into_iter().map(Self::of).collect()),
            Value::Object(members) => {
                let member = |(key, value)| (std::borrow::Cow::into_owned(key), Self::of(value));
                Self::Object(members.into_iter().map(member).collect())
            }
        }
    }

    /// Whether this is `null`.
    pub fn is_null(&self) -> bool {
        *self == Self::Null
    }

    /// The text of a string.
    pub fn as_str(&self) -> Option<&str> {
        if let Self::String(text) = self { Some(text) } else { None }
    }

    /// The number, if it is written as an integer that fits.
    pub fn as_u64(&self) -> Option<u64> {
        if let Self::Number(text) = self { text.parse().ok() } else { None }
    }

    /// The same for integers with a sign.
    pub fn as_i64(&self) -> Option<i64> {
        if let Self::Number(text) = self { text.parse().ok() } else { None }
    }

    /// The elements; none if this is no array.
    pub fn elements(&self) -> &[Self] {
        if let Self::Array(elements) = self { elements } else { &[] }
    }

    /// Adds or replaces a member of an object.
    pub fn set(&mut self, key: &str, value: impl Into<Self>) {
        let Self::Object(members) = self else { return };
        match members.binary_search_by(|(known, _)| known.as_str().cmp(key)) {
            Ok(at) => members[at].1 = value.into(),
            Err(at) => members.insert(at, (key.to_owned(), value.into())),
        }
    }
}

impl Serialize for Json {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Null => serializer.serialize_unit(),
            Self::Bool(value) => serializer.serialize_bool(*value),
            Self::Number(text) => match serde_json::from_str::<&RawValue>(text) {
                Ok(digits) => digits.serialize(serializer),
                // A cell of a workbook can be infinite, which no number of JSON is.
                Err(_) => serializer.serialize_str(text),
            },
            Self::String(text) => serializer.serialize_str(text),
            Self::Array(elements) => serializer.collect_seq(elements),
            Self::Object(members) => {
                serializer.collect_map(members.iter().map(|(key, value)| (key, value)))
            }
        }
    }
}

/// Compact, or with `{:#}` over several lines.
impl fmt::Display for Json {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = if f.alternate() {
            serde_json::to_string_pretty(self)
        } else {
            serde_json::to_string(self)
        };
        f.write_str(&text.map_err(|_| fmt::Error)?)
    }
}

impl Index<&str> for Json {
    type Output = Self;
    /// The member; null if there is none.
    fn index(&self, key: &str) -> &Self {
        let Self::Object(members) = self else { return &NULL };
        members.iter().find(|(known, _)| known == key).map_or(&NULL, |(_, value)| value)
    }
}

impl PartialEq<bool> for Json {
    fn eq(&self, other: &bool) -> bool {
        *self == Self::Bool(*other)
    }
}

impl PartialEq<str> for Json {
    fn eq(&self, other: &str) -> bool {
        self.as_str() == Some(other)
    }
}

impl PartialEq<&str> for Json {
    fn eq(&self, other: &&str) -> bool {
        self.as_str() == Some(*other)
    }
}

impl From<&str> for Json {
    fn from(text: &str) -> Self {
        Self::String(text.to_owned())
    }
}

/// For values that this program made, whose numbers are integers and measurements.
impl From<serde_json::Value> for Json {
    fn from(value: serde_json::Value) -> Self {
        use serde_json::Value;
        match value {
            Value::Null => Self::Null,
            Value::Bool(value) => Self::Bool(value),
            Value::Number(number) => Self::Number(number.to_string()),
            Value::String(text) => Self::String(text),
            Value::Array(elements) => Self::Array(elements.into_iter().map(Into::into).collect()),
            Value::Object(members) => {
                let mut members: Vec<(String, Self)> =
                    members.into_iter().map(|(key, value)| (key, value.into())).collect();
                members.sort_by(|(left, _), (right, _)| left.cmp(right));
                Self::Object(members)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn numbers_keep_their_digits() {
        let text = r#"{"a":[1000000000000000000004,0.00001,1.50,1e3,-0],"b":{"c":"\u001bü"}}"#;
        let json = Json::parse(text.as_bytes()).unwrap();
        assert_eq!(json.to_string(), text);
        assert_eq!(json["a"].elements()[2], Json::Number("1.50".to_owned()));
        assert_eq!((json["b"]["c"].as_str(), &json["b"]["d"]["e"]), (Some("\u{1b}ü"), &Json::Null));
    }

    #[test]
    fn text_is_laid_out_as_by_serde_json() {
        let value = json!({ "b": [], "a": [1, { "x": {}, "y": [true, null] }], "c": "\"\n" });
        let json = Json::from(value.clone());
        assert_eq!(
            (json.to_string(), format!("{json:#}")),
            (value.to_string(), format!("{value:#}"))
        );
        assert_eq!(Json::parse(format!("{value:#}").as_bytes()), Ok(json));
    }

    #[test]
    fn a_member_is_added_or_replaced() {
        let mut json = Json::from(json!({ "b": 1 }));
        json.set("a", "first");
        json.set("b", json!(2));
        assert_eq!(json.to_string(), r#"{"a":"first","b":2}"#);
    }

    #[test]
    fn a_response_may_contain_the_deepest_transaction() {
        let nested = |depth| format!("{}{}", "[".repeat(depth), "]".repeat(depth));
        let text = format!(r#"{{"transaction":{}}}"#, nested(JSON_DEPTH_MAX));
        assert!(Json::parse(text.as_bytes()).is_ok());
        assert!(Json::parse(nested(100_000).as_bytes()).is_err());
    }
}
