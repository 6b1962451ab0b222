//! Decimal numbers of any size, which are compared exactly.

use std::{cmp::Ordering, fmt};

use crate::json::Spelling;

/// A decimal number: its digits times a power of ten.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Number {
    is_negative: bool,
    /// Without zeros at either end, so zero has none.
    digits: String,
    exponent: i64,
}

impl Number {
    /// Reads a decimal string, such as `-12.50`: digits, with an optional sign and an optional point.
    pub fn parse(text: &str) -> Option<Self> {
        let unsigned = text.strip_prefix(['-', '+']).unwrap_or(text);
        let (whole, fraction) = unsigned.split_once('.').unwrap_or((unsigned, ""));
        let digits = [whole, fraction].concat();
        if digits.is_empty() || !digits.bytes().all(|byte| byte.is_ascii_digit()) {
            return None;
        }
        let trimmed = digits.trim_end_matches('0');
        let exponent = (digits.len() - trimmed.len()) as i64 - fraction.len() as i64;
        Some(match trimmed.trim_start_matches('0') {
            "" => Self::default(),
            digits => Self { is_negative: text.starts_with('-'), digits: digits.into(), exponent },
        })
    }

    /// A number of JSON, as far as a signature covers it: all digits of an integer, and of a fraction the shortest
    /// ones that give the same double.
    pub fn of_json(text: &str) -> Self {
        let canonical = Spelling::Python.of(text);
        let (digits, exponent) = canonical.split_once('e').unwrap_or((&canonical, "0"));
        // Neither default is used for a parsed value, because the JSON parser refuses a fraction that fits no double.
        let mut number = Self::parse(digits).unwrap_or_default();
        if !number.digits.is_empty() {
            number.exponent += exponent.parse::<i64>().unwrap_or_default();
        }
        number
    }

    pub(super) fn of_count(count: usize) -> Self {
        Self::of_json(&count.to_string())
    }

    /// The number of its digits from the first to the last one that is not zero.
    pub(super) fn precision(&self) -> usize {
        self.digits.len()
    }

    pub(super) fn is_integer(&self) -> bool {
        self.exponent >= 0
    }

    pub(super) fn is_positive(&self) -> bool {
        !self.is_negative && !self.digits.is_empty()
    }

    /// Whether dividing it by a positive number of at most 18 digits gives an integer.
    pub(super) fn is_multiple_of(&self, divisor: &Self) -> bool {
        let Ok(zeros) = usize::try_from(self.exponent - divisor.exponent) else {
            // Its last digit is at a finer place than that of the divisor, so it is a multiple only if it is zero.
            return self.digits.is_empty();
        };
        let modulus: u128 = divisor.digits.parse().expect("the reader has checked the divisor");
        // The divisor has each of the factors 2 and 5 fewer than 64 times, so further zeros change nothing.
        let digits = self.digits.bytes().chain(std::iter::repeat_n(b'0', zeros.min(64)));
        digits.fold(0, |rest, digit| (rest * 10 + u128::from(digit - b'0')) % modulus) == 0
    }

    /// The number of digits that [`Self::is_multiple_of`] divides.
    pub(super) fn digits_to_divide(&self, divisor: &Self) -> usize {
        self.digits.len() + (self.exponent - divisor.exponent).clamp(0, 64) as usize
    }

    /// The number as a count of units with that many decimal places. `None` if it is negative, finer or too large.
    pub fn in_units(&self, places: u8) -> Option<u128> {
        if self.digits.is_empty() {
            return Some(0);
        }
        let zeros = u32::try_from(self.exponent + i64::from(places)).ok()?;
        let units = self.digits.parse::<u128>().ok()?.checked_mul(10_u128.checked_pow(zeros)?)?;
        (!self.is_negative).then_some(units)
    }

    /// Whether it has more decimal places than these, not counting zeros at the end.
    pub fn is_finer_than(&self, places: u8) -> bool {
        self.exponent + i64::from(places) < 0
    }
}

impl Ord for Number {
    fn cmp(&self, other: &Self) -> Ordering {
        // Zero is the smallest. Other numbers compare by the place of their first digit, and then by their digits.
        let magnitude = |number: &Self| {
            (!number.digits.is_empty(), number.digits.len() as i64 + number.exponent)
        };
        let by_size =
            magnitude(self).cmp(&magnitude(other)).then_with(|| self.digits.cmp(&other.digits));
        match (self.is_negative, other.is_negative) {
            (false, false) => by_size,
            (true, true) => by_size.reverse(),
            (true, false) => Ordering::Less,
            (false, true) => Ordering::Greater,
        }
    }
}

impl PartialOrd for Number {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

/// Writes all digits, without an exponent.
impl fmt::Display for Number {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let sign = if self.is_negative { "-" } else { "" };
        let digits = &self.digits;
        let places = self.exponent.unsigned_abs() as usize;
        if digits.is_empty() {
            f.write_str("0")
        } else if self.is_integer() {
            write!(f, "{sign}{digits}{}", "0".repeat(places))
        } else if digits.len() > places {
            let (whole, fraction) = digits.split_at(digits.len() - places);
            write!(f, "{sign}{whole}.{fraction}")
        } else {
            write!(f, "{sign}0.{}{digits}", "0".repeat(places - digits.len()))
        }
    }
}
