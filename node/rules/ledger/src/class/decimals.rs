//! Amounts as people read them. On the wire and in the state an amount is always a whole number of shares.

use serde::{Deserialize, Serialize};

use super::schema::Number;

/// The scale of a class: with 2, one share is written `0.01`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Decimals(pub u8);

/// Why a text is no amount.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum AmountError {
    /// It is not digits with an optional point.
    #[error("an amount is digits, with a point before its decimal places")]
    Syntax,
    /// It would have to be rounded.
    #[error("the asset has {0} decimal places, and an amount is never rounded")]
    TooFine(u8),
    /// It is more than any number of shares.
    #[error("the amount is too large")]
    TooLarge,
}

impl Decimals {
    /// The greatest scale.
    pub const MAX: Self = Self(18);

    /// Whether amounts are whole numbers.
    pub fn is_zero(&self) -> bool {
        self.0 == 0
    }

    /// The number of shares that a text such as `12.5` means.
    ///
    /// # Errors
    /// When it is no amount, or would have to be rounded.
    pub fn shares(self, text: &str) -> Result<u64, AmountError> {
        if text.starts_with(['-', '+']) {
            return Err(AmountError::Syntax);
        }
        let number = Number::parse(text).ok_or(AmountError::Syntax)?;
        if number.is_finer_than(self.0) {
            return Err(AmountError::TooFine(self.0));
        }
        let shares = number.in_units(self.0).ok_or(AmountError::TooLarge)?;
        shares.try_into().map_err(|_| AmountError::TooLarge)
    }

    /// A number of shares with all decimal places, such as `12.500`. It may have a sign. A text that is no integer is
    /// returned unchanged.
    pub fn text(self, shares: impl ToString) -> String {
        let shares = shares.to_string();
        let places = usize::from(self.0);
        let (sign, digits) = shares.split_at(usize::from(shares.starts_with(['-', '+'])));
        if places == 0 || digits.is_empty() || !digits.bytes().all(|byte| byte.is_ascii_digit()) {
            return shares;
        }
        let padded = format!("{digits:0>width$}", width = places + 1);
        let (whole, fraction) = padded.split_at(padded.len() - places);
        format!("{sign}{whole}.{fraction}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_amount_is_read_and_written_without_rounding() {
        let scale = Decimals(3);
        for (text, shares) in [("12.5", 12_500), ("12", 12_000), ("0.001", 1), ("1.2500", 1_250)] {
            assert_eq!(scale.shares(text), Ok(shares));
        }
        assert_eq!(scale.shares("0.0005"), Err(AmountError::TooFine(3)));
        assert_eq!(Decimals::MAX.shares("19"), Err(AmountError::TooLarge));
        for text in ["", ".", "-1", "1e3", "1,5", "1.2.3"] {
            assert_eq!(scale.shares(text), Err(AmountError::Syntax), "{text}");
        }
        assert_eq!(
            [12_500, 1, 0, -70].map(|it| scale.text(it)),
            ["12.500", "0.001", "0.000", "-0.070"]
        );
        assert_eq!(Decimals(0).text(7), "7");
    }
}
