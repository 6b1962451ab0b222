//! Conditions over fields, such as `asset.kind = "car" and metadata.km < 1000`.
//!
//! ```text
//! filter     = all { "or" all }
//! all        = each { "and" each }
//! each       = "not" each | "(" filter ")" | "exists" path | path operator literal
//! path       = ( "asset" | "metadata" ) { "." key }
//! key        = letters, digits, "_" and "-", not a digit first; or a JSON string
//! operator   = "=" | "!=" | "<" | "<=" | ">" | ">=" | "^="
//! literal    = JSON string | JSON number | "true" | "false" | "null"
//! ```
//!
//! Words may be in any case. `==`, `<>`, `&&`, `||`, `≤`, `≥`, `≠`, and strings in other quotes are
//! accepted too, because each has one meaning.
//!
//! Semantics:
//!
//! * A path selects zero or more values. Arrays are searched, both along the path and at its end,
//!   and a comparison holds if it holds for any of the values.
//! * `!=` is `not =`, so it also holds if there is no value.
//! * Two whole numbers are compared digit by digit, all other numbers as IEEE 754 doubles.
//!   Strings are compared by code points. Values of different types are never equal, and none is
//!   less than the other.
//! * Where the schema of the selected class has `"format": "decimal"`, strings and literals are compared as exact
//!   numbers.
//! * `^=` compares the beginning of a string. `<`, `<=`, `>`, `>=` and `^=` accept strings of at
//!   most [`ORDER_BYTES_MAX`] bytes.
//! * `exists` holds for any value except `null`. An object counts as a value, an empty array does
//!   not.
//!
//! A text has at most [`FILTER_BYTES_MAX`] bytes, [`COMPARISONS_MAX`] conditions and
//! [`NESTING_MAX`] levels of `not` and `(`.

use std::cmp::Ordering;

use cairn_ledger::{
    class::{Class, Number},
    json::Value,
};

use super::{
    Collection,
    document::{Document, Root},
};

mod parser;
#[cfg(test)]
mod tests;

/// Maximum length of a filter, in bytes.
pub const FILTER_BYTES_MAX: usize = 4096;
/// Maximum number of comparisons. Each may require a scan of an index column.
pub const COMPARISONS_MAX: usize = 32;
/// Maximum nesting of `not` and `(`.
pub const NESTING_MAX: usize = 16;
/// Maximum length of strings for `<`, `<=`, `>`, `>=` and `^=`, in bytes.
pub const ORDER_BYTES_MAX: usize = 200;

// The index shortens long strings. The part that is cut off must not decide a comparison.
const _: () = assert!(ORDER_BYTES_MAX + 4 <= super::order::KEY_BYTES_MAX);

/// The path of a field: `asset` or `metadata`, then keys.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Path {
    pub(super) root: Root,
    pub(super) keys: Vec<String>,
    /// Whether its strings are decimal numbers.
    pub(super) is_decimal: bool,
}

/// A parsed filter.
#[derive(Clone, Debug, PartialEq)]
pub struct Filter(pub(super) Condition);

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Condition {
    /// At least one holds.
    Any(Vec<Condition>),
    /// All hold.
    All(Vec<Condition>),
    Not(Box<Condition>),
    Exists(Path),
    Compare(Path, Test),
    /// Any field within the root, outside the terms, has this number. No text has this condition.
    HasNumber(Root, Test, f64),
}

/// A comparison of a value.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Test {
    Equals(Scalar),
    Range(Side, Edge),
    Begins(String),
    /// `=`, or a range, with a whole number that a double may not hold.
    Long(Option<Side>, LongNumber),
    /// `=`, or a range, at a path with decimal strings. The double is the one nearest to the number.
    Decimal(Option<Side>, Number, f64),
}

/// A whole number from 2^53 on.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct LongNumber {
    digits: String,
    /// The nearest double, which is all that the index knows of such a number.
    pub(super) nearest: f64,
}

impl LongNumber {
    /// `None` for other numbers.
    fn of(digits: &str, nearest: f64) -> Option<Self> {
        let is_long = is_whole(digits) && nearest.abs() >= (1_u64 << f64::MANTISSA_DIGITS) as f64;
        is_long.then(|| Self { digits: digits.to_owned(), nearest })
    }

    /// How a value compares with this number, if it is a number.
    fn order_of(&self, value: &Value<'_>) -> Option<Ordering> {
        let Value::Number(digits) = value else { return None };
        let order = number(value)?.total_cmp(&self.nearest);
        if order.is_ne() || !is_whole(digits) {
            return Some(order);
        }
        // Both have the same sign.
        let size = (digits.len(), &digits[..]).cmp(&(self.digits.len(), &self.digits[..]));
        Some(if self.nearest < 0.0 { size.reverse() } else { size })
    }
}

fn is_whole(digits: &str) -> bool {
    digits.bytes().all(|byte| byte.is_ascii_digit() || byte == b'-')
}

/// The operator of a range.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Side {
    Below,
    BelowOrAt,
    Above,
    AboveOrAt,
}

/// The bound of a range.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Edge {
    Number(f64),
    Text(String),
}

/// A value for `=`.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Scalar {
    Null,
    Bool(bool),
    /// Never NaN or negative zero.
    Number(f64),
    Text(String),
}

/// Why a filter is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("at character {at}: {wanted}")]
pub struct FilterError {
    /// The position of the error in characters, from 1.
    pub at: usize,
    /// What is expected there.
    pub wanted: String,
}

impl Path {
    /// Parses `asset.a.b` or `metadata.a`.
    ///
    /// # Errors
    /// When the text is not a path.
    pub fn parse(text: &str) -> Result<Self, FilterError> {
        parser::path(text)
    }

    /// The path of a field in the data of an asset.
    pub fn in_data(keys: Vec<String>) -> Self {
        Self { keys, ..Self::asset() }
    }

    /// The path of an asset's whole data.
    pub(super) fn asset() -> Self {
        Self { root: Root::Asset, keys: Vec::new(), is_decimal: false }
    }

    /// `asset.a` for `asset.data.a`, and `None` for other paths.
    pub(super) fn without_data(&self) -> Option<Self> {
        let (first, rest) = self.keys.split_first()?;
        let applies = self.root == Root::Asset && first == "data" && !rest.is_empty();
        applies.then(|| Self::in_data(rest.to_vec()))
    }

    pub(super) fn mark_if_decimal(&mut self, class: &Class) {
        let schema =
            if self.root == Root::Asset { &class.data_schema } else { &class.metadata_schema };
        self.is_decimal = schema.as_ref().is_some_and(|it| it.declares_decimal(&self.keys));
    }

    /// The values at this path of a document, in order.
    pub(super) fn values<'v, 'a>(&self, document: &'v Document<'a>) -> Vec<&'v Value<'a>> {
        let mut found = Vec::new();
        if let Some(value) = document.root(self.root) {
            walk(value, &self.keys, &mut found);
        }
        found
    }
}

impl std::fmt::Display for Path {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.root.name())?;
        for key in &self.keys {
            if parser::is_plain(key) {
                write!(f, ".{key}")?;
            } else {
                write!(f, ".{}", serde_json::Value::from(key.as_str()))?;
            }
        }
        Ok(())
    }
}

impl Filter {
    /// Parses a filter.
    ///
    /// # Errors
    /// When the text is invalid, or exceeds a limit.
    pub fn parse(text: &str) -> Result<Self, FilterError> {
        parser::filter(text).map(Self)
    }

    /// Finds a number in any field of the data of an asset, or of metadata. `None` if the text is no JSON number.
    pub fn number_in(collection: Collection, text: &str) -> Option<Self> {
        let Condition::Compare(_, test) = parser::filter(&format!("asset = {text}")).ok()? else {
            return None;
        };
        let nearest = match &test {
            Test::Equals(Scalar::Number(nearest)) => *nearest,
            Test::Long(_, long) => long.nearest,
            _ => return None,
        };
        let root = if collection == Collection::Assets { Root::Asset } else { Root::Metadata };
        Some(Self(Condition::HasNumber(root, test, nearest)))
    }

    /// Whether it has a path into metadata.
    pub fn reads_metadata(&self) -> bool {
        let mut paths = Vec::new();
        self.0.add_paths(&mut paths);
        paths.iter().any(|it| it.root == Root::Metadata)
    }

    /// Whether a document matches.
    pub(super) fn holds(&self, document: &Document<'_>) -> bool {
        self.0.holds(document)
    }
}

impl Condition {
    pub(super) fn add_paths<'c>(&'c self, paths: &mut Vec<&'c Path>) {
        match self {
            Self::Any(inner) | Self::All(inner) => inner.iter().for_each(|it| it.add_paths(paths)),
            Self::Not(inner) => inner.add_paths(paths),
            Self::Exists(path) | Self::Compare(path, _) => paths.push(path),
            Self::HasNumber(..) => {}
        }
    }

    pub(super) fn compare_decimals(&mut self, class: &Class) {
        match self {
            Self::Any(inner) | Self::All(inner) => {
                inner.iter_mut().for_each(|it| it.compare_decimals(class))
            }
            Self::Not(inner) => inner.compare_decimals(class),
            Self::Exists(_) | Self::HasNumber(..) => {}
            Self::Compare(path, test) => {
                let mut marked = path.clone();
                marked.mark_if_decimal(class);
                if let Some(decimal) = test.as_decimal().filter(|_| marked.is_decimal) {
                    (*path, *test) = (marked, decimal);
                }
            }
        }
    }

    fn holds(&self, document: &Document<'_>) -> bool {
        match self {
            Self::Any(some) => some.iter().any(|condition| condition.holds(document)),
            Self::All(all) => all.iter().all(|condition| condition.holds(document)),
            Self::Not(condition) => !condition.holds(document),
            Self::Exists(path) => path.values(document).iter().any(|value| !value.is_null()),
            Self::Compare(path, test) => {
                path.values(document).into_iter().any(|value| test.holds(value))
            }
            Self::HasNumber(root, test, _) => {
                document.root(*root).is_some_and(|it| test.holds_anywhere(it))
            }
        }
    }
}

impl Test {
    /// The same test for decimal strings, if its literal is a number or such a string.
    fn as_decimal(&self) -> Option<Self> {
        let (side, text) = match self {
            Self::Equals(Scalar::Text(it)) => (None, it.clone()),
            Self::Equals(Scalar::Number(it)) => (None, it.to_string()),
            Self::Range(side, Edge::Text(it)) => (Some(*side), it.clone()),
            Self::Range(side, Edge::Number(it)) => (Some(*side), it.to_string()),
            Self::Long(side, long) => (*side, long.digits.clone()),
            Self::Equals(_) | Self::Begins(_) | Self::Decimal(..) => return None,
        };
        Some(Self::Decimal(side, Number::parse(&text)?, decimal(&text)?))
    }

    fn holds_anywhere(&self, value: &Value<'_>) -> bool {
        match value {
            Value::Array(elements) => elements.iter().any(|it| self.holds_anywhere(it)),
            Value::Object(members) => {
                members.iter().any(|(name, it)| name != "$cairn" && self.holds_anywhere(it))
            }
            _ => self.holds(value),
        }
    }

    fn holds(&self, value: &Value<'_>) -> bool {
        match self {
            Self::Decimal(side, edge, _) => {
                let own = match value {
                    Value::Number(digits) => Some(Number::of_json(digits)),
                    other => other.as_str().and_then(Number::parse),
                };
                own.is_some_and(|own| side.map_or(own == *edge, |side| side.holds(&own, edge)))
            }
            Self::Equals(scalar) => scalar.equals(value),
            Self::Long(side, long) => long.order_of(value).is_some_and(|order| match side {
                Some(side) => side.holds(&order, &Ordering::Equal),
                None => order.is_eq(),
            }),
            Self::Begins(start) => value.as_str().is_some_and(|text| text.starts_with(&**start)),
            Self::Range(side, Edge::Number(edge)) => {
                number(value).is_some_and(|number| side.holds(&number, edge))
            }
            Self::Range(side, Edge::Text(edge)) => {
                value.as_str().is_some_and(|text| side.holds(text, &**edge))
            }
        }
    }
}

impl Side {
    fn holds<T: PartialOrd + ?Sized>(self, value: &T, edge: &T) -> bool {
        match self {
            Self::Below => value < edge,
            Self::BelowOrAt => value <= edge,
            Self::Above => value > edge,
            Self::AboveOrAt => value >= edge,
        }
    }
}

impl Scalar {
    fn equals(&self, value: &Value<'_>) -> bool {
        match (self, value) {
            (Self::Null, Value::Null) => true,
            (Self::Bool(wanted), Value::Bool(found)) => wanted == found,
            (Self::Number(wanted), Value::Number(_)) => number(value) == Some(*wanted),
            (Self::Text(wanted), Value::String(found)) => wanted == found,
            _ => false,
        }
    }
}

/// A JSON number as a double, with negative zero as zero. Some ledgers contain spellings of NaN,
/// which cannot be compared.
pub(super) fn number(value: &Value<'_>) -> Option<f64> {
    let Value::Number(digits) = value else { return None };
    let number: f64 = digits.parse().ok()?;
    (!number.is_nan()).then_some(if number == 0.0 { 0.0 } else { number })
}

/// The double that is nearest to a decimal string. Rounding keeps the order, but may make two numbers equal.
pub(super) fn decimal(text: &str) -> Option<f64> {
    // Most strings fail here, before anything is allocated.
    let may_be = text.bytes().all(|it| it.is_ascii_digit() || matches!(it, b'.' | b'-' | b'+'));
    (may_be && Number::parse(text).is_some()).then(|| number(&Value::Number(text)))?
}

/// Collects the values at a path, and searches arrays along it.
fn walk<'v, 'a>(value: &'v Value<'a>, keys: &[String], found: &mut Vec<&'v Value<'a>>) {
    if let Value::Array(elements) = value {
        for element in elements {
            walk(element, keys, found);
        }
        return;
    }
    match keys {
        [] => found.push(value),
        [key, rest @ ..] => {
            if let Some(member) = value.get(key) {
                walk(member, rest, found);
            }
        }
    }
}
