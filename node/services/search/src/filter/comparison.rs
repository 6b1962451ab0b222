//! Compares one JSON value with the literal of a filter.
//!
//! The index holds numbers as doubles. Three kinds of literals need more precision, and have variants of their own:
//! *long* whole numbers, times, and *decimals*, which are strings in a field that a class declares as decimal.

use std::cmp::Ordering;

use cairn_ledger::{class::Number, json::Value};

use super::times;

/// An operator with its literal.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Comparison {
    Equals(Scalar),
    Range(Inequality, Limit),
    StartsWith(String),
    /// Compares with a whole number that a double may not hold.
    Long {
        /// `None` for `=`.
        inequality: Option<Inequality>,
        number: LongNumber,
    },
    /// Compares exactly, at a path with decimal strings.
    Decimal {
        /// `None` for `=`.
        inequality: Option<Inequality>,
        number: Number,
        /// The nearest double, which is all that the index has of a decimal.
        nearest: f64,
    },
    /// Compares strings that are times. It holds for no other value.
    Time {
        /// `None` for `=`.
        inequality: Option<Inequality>,
        /// Nanoseconds since 1970.
        nanos: i128,
    },
}

/// The operator of a range. The value is on its left, and the literal on its right.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Inequality {
    Less,
    LessOrEqual,
    Greater,
    GreaterOrEqual,
}

/// The literal of a range.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Limit {
    Number(f64),
    Text(String),
}

/// The literal of `=`. The parser also reads the literal of any other operator into this type first.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Scalar {
    Null,
    Bool(bool),
    /// Never NaN or negative zero.
    Number(f64),
    Text(String),
}

/// A whole number whose magnitude is at least 2^53.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct LongNumber {
    digits: String,
    /// The nearest double, which is all that the index has of such a number.
    pub(crate) nearest: f64,
}

impl Comparison {
    /// This comparison for decimal strings. `None` unless its literal is a number or a decimal string.
    /// A literal without quotes was already rounded to a double, unless it is a long whole number.
    pub(super) fn to_decimal(&self) -> Option<Self> {
        let (inequality, text) = match self {
            Self::Equals(Scalar::Text(text)) => (None, text.clone()),
            Self::Equals(Scalar::Number(number)) => (None, number.to_string()),
            Self::Range(inequality, Limit::Text(text)) => (Some(*inequality), text.clone()),
            Self::Range(inequality, Limit::Number(number)) => {
                (Some(*inequality), number.to_string())
            }
            Self::Long { inequality, number } => (*inequality, number.digits.clone()),
            Self::Equals(_) | Self::StartsWith(_) | Self::Decimal { .. } | Self::Time { .. } => {
                return None;
            }
        };
        let number = Number::parse(&text)?;
        let nearest = decimal_as_double(&text)?;
        Some(Self::Decimal { inequality, number, nearest })
    }

    /// Whether it holds for any value at any depth. The ledger's own terms, under the key `$cairn`, are left out.
    pub(super) fn holds_anywhere(&self, value: &Value<'_>) -> bool {
        match value {
            Value::Array(elements) => elements.iter().any(|element| self.holds_anywhere(element)),
            Value::Object(members) => {
                members.iter().any(|(name, member)| name != "$cairn" && self.holds_anywhere(member))
            }
            _ => self.holds(value),
        }
    }

    pub(super) fn holds(&self, value: &Value<'_>) -> bool {
        match self {
            Self::Equals(scalar) => scalar.equals(value),
            Self::Range(inequality, Limit::Number(limit)) => {
                number_as_double(value).is_some_and(|number| inequality.holds(&number, limit))
            }
            Self::Range(inequality, Limit::Text(limit)) => {
                value.as_str().is_some_and(|text| inequality.holds(text, limit.as_str()))
            }
            Self::StartsWith(prefix) => {
                value.as_str().is_some_and(|text| text.starts_with(prefix.as_str()))
            }
            Self::Long { inequality, number } => {
                let Some(order) = number.order_of(value) else { return false };
                match inequality {
                    // `Less < Equal < Greater`, so `order` compares with `Equal` as the value does with the number.
                    Some(inequality) => inequality.holds(&order, &Ordering::Equal),
                    None => order.is_eq(),
                }
            }
            Self::Decimal { inequality, number, .. } => {
                let Some(exact) = exact_number(value) else { return false };
                match inequality {
                    Some(inequality) => inequality.holds(&exact, number),
                    None => exact == *number,
                }
            }
            Self::Time { inequality, nanos } => {
                match (value.as_str().and_then(times::nanos_of), inequality) {
                    (Some(time), Some(inequality)) => inequality.holds(&time, nanos),
                    (Some(time), None) => time == *nanos,
                    (None, _) => false,
                }
            }
        }
    }
}

impl Inequality {
    fn holds<T: PartialOrd + ?Sized>(self, value: &T, limit: &T) -> bool {
        match self {
            Self::Less => value < limit,
            Self::LessOrEqual => value <= limit,
            Self::Greater => value > limit,
            Self::GreaterOrEqual => value >= limit,
        }
    }
}

impl Scalar {
    fn equals(&self, value: &Value<'_>) -> bool {
        match (self, value) {
            (Self::Null, Value::Null) => true,
            (Self::Bool(literal), Value::Bool(value)) => literal == value,
            (Self::Number(literal), Value::Number(_)) => number_as_double(value) == Some(*literal),
            (Self::Text(literal), Value::String(value)) => literal == value,
            _ => false,
        }
    }
}

impl LongNumber {
    /// `None` for a smaller number, and for one with a fraction or an exponent.
    pub(super) fn new(digits: &str, nearest: f64) -> Option<Self> {
        let is_long = is_whole(digits) && nearest.abs() >= (1_u64 << f64::MANTISSA_DIGITS) as f64;
        is_long.then(|| Self { digits: digits.to_owned(), nearest })
    }

    /// Whether a value is less than, equal to or greater than this number. `None` if it is no number.
    fn order_of(&self, value: &Value<'_>) -> Option<Ordering> {
        let Value::Number(digits) = value else { return None };
        let order = number_as_double(value)?.total_cmp(&self.nearest);
        if order.is_ne() || !is_whole(digits) {
            return Some(order);
        }
        // The doubles are equal, so both numbers have the same sign. JSON has no leading zeros, so the longer text has
        // the greater magnitude.
        let by_length = digits.len().cmp(&self.digits.len());
        let magnitude = by_length.then_with(|| digits.as_bytes().cmp(self.digits.as_bytes()));
        Some(if self.nearest < 0.0 { magnitude.reverse() } else { magnitude })
    }
}

/// A JSON number as a double, with negative zero as zero. `None` for other values. The result is never NaN, which
/// could not be ordered, and which the JSON parser refuses anyway.
pub(crate) fn number_as_double(value: &Value<'_>) -> Option<f64> {
    let Value::Number(digits) = value else { return None };
    let number: f64 = digits.parse().ok()?;
    if number.is_nan() {
        return None;
    }
    Some(if number == 0.0 { 0.0 } else { number })
}

/// The double that is nearest to a decimal string. Rounding keeps the order, but may make two numbers equal.
pub(crate) fn decimal_as_double(text: &str) -> Option<f64> {
    // Most strings fail this test, before anything is allocated.
    let is_numeric =
        text.bytes().all(|byte| byte.is_ascii_digit() || matches!(byte, b'.' | b'-' | b'+'));
    if !is_numeric || Number::parse(text).is_none() {
        return None;
    }
    number_as_double(&Value::Number(text))
}

/// A JSON number or a decimal string, without rounding.
fn exact_number(value: &Value<'_>) -> Option<Number> {
    match value {
        Value::Number(digits) => Some(Number::of_json(digits)),
        other => other.as_str().and_then(Number::parse),
    }
}

fn is_whole(digits: &str) -> bool {
    digits.bytes().all(|byte| byte.is_ascii_digit() || byte == b'-')
}
