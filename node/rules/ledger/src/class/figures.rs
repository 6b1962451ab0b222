//! The values of an asset's data that the rules need after its CREATE. The registry keeps them, so they outlast
//! erasure and pruning.

use super::{RegisterRules, schema::Number, value_at};
use crate::{
    ids::Hash,
    json::Value,
    protocol::Protocol,
    refusal::{Refusal, Rule},
};

/// The decimal places of a conserved value.
const PLACES: u8 = 18;

/// The end of the range of a conserved value, in units of 10^-18. A value is below 10^19, so the sum over the at most
/// 16 members of a group fits 128 bits.
const QUANTITY_END: u128 = 10_u128.pow(19 + PLACES as u32);

const DAY_MS: i64 = 86_400_000;

/// The values of the fields that `expires_field` and `conserved_field` name.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Figures {
    /// The first moment at which the asset is expired, in milliseconds since 1970.
    pub expires_ms: Option<u64>,
    /// The conserved value, times 10^18.
    pub quantity: Option<u128>,
}

impl Figures {
    /// Reads the figures from the data of an asset. `None` if its class names no such field.
    pub(crate) fn read(
        rules: &RegisterRules,
        data: &Value<'_>,
        protocol: Protocol,
    ) -> Result<Option<Self>, Refusal> {
        let refusal =
            |path: &str, why| Rule::ClassSchema.at(format_args!("asset.data.{path}"), why);
        let mut figures = Self::default();
        if let Some(path) = &rules.expires_field {
            let text = value_at(data, path).and_then(Value::as_str);
            let Some(expires_ms) = text.and_then(|text| parse_expiry(text, protocol)) else {
                let why = "must be a day such as 2027-12-31, or a time with a zone such as 2027-12-31T18:00:00+01:00, because the asset expires then";
                return Err(refusal(path, why));
            };
            figures.expires_ms = Some(expires_ms);
        }
        if let Some(path) = &rules.conserved_field {
            let Some(quantity) = value_at(data, path).and_then(read_quantity) else {
                let why = "must be a number or a decimal string, from 0 to below 10^19 and with at most 18 decimal places, because it is conserved";
                return Err(refusal(path, why));
            };
            figures.quantity = Some(quantity);
        }
        Ok((figures != Self::default()).then_some(figures))
    }

    /// The value of its entry: for each figure a byte that says whether it is there, and the figure in big-endian.
    pub(crate) fn encode(self) -> Hash {
        let mut bytes = [0; 32];
        bytes[0] = self.expires_ms.is_some().into();
        bytes[1..9].copy_from_slice(&self.expires_ms.unwrap_or(0).to_be_bytes());
        bytes[9] = self.quantity.is_some().into();
        bytes[10..26].copy_from_slice(&self.quantity.unwrap_or(0).to_be_bytes());
        Hash(bytes)
    }

    pub(crate) fn decode(Hash(bytes): Hash) -> Self {
        let mut figures = Self::default();
        if bytes[0] == 1 {
            figures.expires_ms = bytes[1..].first_chunk().copied().map(u64::from_be_bytes);
        }
        if bytes[9] == 1 {
            figures.quantity = bytes[10..].first_chunk().copied().map(u128::from_be_bytes);
        }
        figures
    }
}

fn read_quantity(value: &Value<'_>) -> Option<u128> {
    let number = match value {
        Value::Number(digits) => Number::of_json(digits),
        Value::String(text) => Number::parse(text)?,
        Value::Null | Value::Bool(_) | Value::Array(_) | Value::Object(_) => return None,
    };
    number.in_units(PLACES).filter(|units| *units < QUANTITY_END)
}

/// Reads a day, which stands for its end in UTC, or a time of RFC 3339. Returns milliseconds since 1970. From protocol
/// 5 on, a time can have the shorter forms of ISO 8601.
fn parse_expiry(text: &str, protocol: Protocol) -> Option<u64> {
    let (day, time) = text.split_at_checked("2027-12-31".len())?;
    let midnight_ms = parse_day(day)? * DAY_MS;
    let time_ms = if time.is_empty() {
        DAY_MS
    } else {
        parse_time(time.strip_prefix(['T', 't', ' '])?, protocol)?
    };
    (midnight_ms + time_ms).try_into().ok()
}

/// The days from the beginning of 1970 to a day such as `2027-12-31`.
fn parse_day(text: &str) -> Option<i64> {
    let [year, month, day] = parse_numbers(text, '-', [4, 2, 2])?;
    let is_leap = year % 4 == 0 && (year % 100 != 0 || year % 400 == 0);
    let month_lengths = [31, 28 + i64::from(is_leap), 31, 30, 31, 30, 31, 31, 30, 31, 30, 31];
    let month_index = usize::try_from(month - 1).ok()?;
    if year < 1970 || !(1..=*month_lengths.get(month_index)?).contains(&day) {
        return None;
    }
    let leap_days_through = |year: i64| year / 4 - year / 100 + year / 400;
    let days_before_year =
        365 * (year - 1970) + leap_days_through(year - 1) - leap_days_through(1969);
    let days_before_month: i64 = month_lengths[..month_index].iter().sum();
    Some(days_before_year + days_before_month + day - 1)
}

/// The milliseconds from midnight in UTC to a time such as `18:00:00.5+01:00`.
fn parse_time(text: &str, protocol: Protocol) -> Option<i64> {
    let (clock, zone) = text.split_at(text.find(['Z', 'z', '+', '-'])?);
    let mut clock = clock.to_owned();
    let mut zone = zone.to_owned();
    // The shorter forms are completed to those of RFC 3339. Outside ASCII, `insert` could split a character.
    if protocol.has_living_registers() && text.is_ascii() {
        if clock.len() == "18:00".len() {
            clock.push_str(":00");
        }
        if zone.len() == "+01".len() {
            zone.push_str(":00");
        } else if zone.len() == "+0100".len() {
            zone.insert(3, ':');
        }
    }
    let offset_minutes = parse_zone(&zone)?;
    let (clock, fraction) = clock.split_once('.').unwrap_or((&clock, "0"));
    // RFC 3339 allows 60 seconds, for a leap second.
    let [hours @ ..24, minutes @ ..60, seconds @ ..=60] = parse_numbers(clock, ':', [2, 2, 2])?
    else {
        return None;
    };
    if fraction.is_empty() || !fraction.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    let ms: i64 = format!("{fraction:0<3}")[..3].parse().ok()?;
    Some(((hours * 60 + minutes - offset_minutes) * 60 + seconds) * 1000 + ms)
}

/// The minutes by which a zone such as `Z` or `+01:00` is ahead of UTC.
fn parse_zone(text: &str) -> Option<i64> {
    let (sign, offset) = match text.split_at(1) {
        ("Z" | "z", "") => return Some(0),
        ("+", offset) => (1, offset),
        ("-", offset) => (-1, offset),
        _ => return None,
    };
    let [hours @ ..24, minutes @ ..60] = parse_numbers(offset, ':', [2, 2])? else { return None };
    Some(sign * (hours * 60 + minutes))
}

/// Reads numbers with exactly these counts of digits.
fn parse_numbers<const N: usize>(
    text: &str,
    separator: char,
    lengths: [usize; N],
) -> Option<[i64; N]> {
    let mut parts = text.split(separator);
    let mut numbers = [0; N];
    for (number, length) in numbers.iter_mut().zip(lengths) {
        let digits = parts.next()?;
        if digits.len() != length || !digits.bytes().all(|byte| byte.is_ascii_digit()) {
            return None;
        }
        *number = digits.parse().ok()?;
    }
    parts.next().is_none().then_some(numbers)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_day_lasts_to_its_end_and_a_time_needs_a_zone() {
        for (text, ms) in [
            ("1970-01-01", 86_400_000),
            ("2028-02-29", 1_835_481_600_000),
            ("2027-12-31T18:00:00+01:00", 1_830_272_400_000),
            ("2027-12-31 11:29:59.9999-05:30", 1_830_272_399_999),
            ("9999-12-31T23:59:59Z", 253_402_300_799_000),
        ] {
            assert_eq!(parse_expiry(text, Protocol::V4), Some(ms), "{text}");
            assert_eq!(parse_expiry(text, Protocol::V5), Some(ms), "{text}");
        }
        #[rustfmt::skip]
        let invalid = [
            "2027-02-29", "2100-02-29", "31.12.2027", "2027-13-01", "2027-00-10", "1969-12-31", "2027-12-31T18:00:00",
            "2027-12-31T24:00:00Z", "2027-12-31T18Z", "2027-12-31T18:00", "2027-12-31T18:00+1:00", "2027-12-31T18:00:00.Z", "2027-12-31Z", "2027-12-3é",
        ];
        for protocol in [Protocol::V4, Protocol::V5] {
            assert_eq!(invalid.map(|it| parse_expiry(it, protocol)), invalid.map(|_| None));
        }
    }

    #[test]
    fn protocol_5_takes_a_time_without_seconds_and_a_short_zone() {
        for text in [
            "2027-12-31T18:00+01:00",
            "2027-12-31 17:00Z",
            "2027-12-31T18:00:00+0100",
            "2027-12-31 18:00:00+01",
        ] {
            assert_eq!(parse_expiry(text, Protocol::V5), Some(1_830_272_400_000), "{text}");
            assert_eq!(parse_expiry(text, Protocol::V4), None, "{text}");
        }
    }
}
