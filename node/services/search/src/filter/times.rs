//! Compares strings as times, which [`ExactMoment`] reads. A time without a zone counts as UTC. A day counts as its
//! first moment in a row, and as all of it in a filter.

use cairn_api_types::time::{ExactMoment, TimeError, Zone};

use super::{Comparison, Condition, Inequality, Limit, Path, Scalar, StringType};

/// The time in a string of a row, in nanoseconds since 1970.
pub(super) fn nanos_of(text: &str) -> Option<i128> {
    // Most strings fail this test, before the parser makes an error. Digits alone are a decimal, and no time.
    let [b'0'..=b'9', _, _, _, b'-', _, _, b'-', _, _, ..] = text.as_bytes() else {
        return None;
    };
    ExactMoment::parse(text, Zone::UTC).ok().map(|moment| moment.first_ns)
}

/// The literal of `=` or of a range, as a time. `None` unless it is a string or a number.
pub(super) fn literal_of(comparison: &Comparison) -> Option<Result<ExactMoment, TimeError>> {
    let text = match comparison {
        Comparison::Equals(Scalar::Text(text)) | Comparison::Range(_, Limit::Text(text)) => {
            text.clone()
        }
        Comparison::Equals(Scalar::Number(number))
        | Comparison::Range(_, Limit::Number(number)) => number.to_string(),
        _ => return None,
    };
    Some(ExactMoment::parse(&text, Zone::UTC))
}

/// Whether a path of times has one.
pub(super) fn is_time(path: &Path) -> Condition {
    let inequality = Some(Inequality::Greater);
    Condition::Compare(path.clone(), Comparison::Time { inequality, nanos: i128::MIN })
}

/// A comparison as one of times. `None` unless the literal is a time. For a field that no class declares as a time, the
/// literal must be the bound of a range, and have a date and a zone.
pub(super) fn compare(
    path: &Path,
    comparison: &Comparison,
    is_declared: bool,
) -> Option<Condition> {
    let inequality = match comparison {
        Comparison::Equals(_) if is_declared => None,
        Comparison::Range(inequality, _) if is_declared => Some(*inequality),
        Comparison::Range(inequality, Limit::Text(text)) if nanos_of(text).is_some() => {
            Some(*inequality)
        }
        _ => return None,
    };
    let moment =
        literal_of(comparison)?.ok().filter(|moment| is_declared || moment.zone.is_some())?;
    let against = |inequality, nanos| {
        let path = Path { strings: StringType::Time, ..path.clone() };
        Condition::Compare(path, Comparison::Time { inequality, nanos })
    };
    Some(match inequality {
        None if moment.is_day() => Condition::All(vec![
            against(Some(Inequality::GreaterOrEqual), moment.first_ns),
            against(Some(Inequality::LessOrEqual), moment.last_ns),
        ]),
        Some(Inequality::LessOrEqual | Inequality::Greater) => against(inequality, moment.last_ns),
        _ => against(inequality, moment.first_ns),
    })
}

/// Whether a text is the beginning of a time of ISO 8601, so that its characters place it rightly among dates. `~` sorts
/// after all that can follow a beginning, and `A` after all dates.
#[doc(hidden)]
pub fn sorts_as_date(text: &str) -> bool {
    let has_month_first = text.get(5..7).is_none_or(|month| month <= "12" || month.ends_with('~'));
    has_month_first && begins_like(&text.replace([' ', 't'], "T"), "0000-00-00T00:00")
}

/// Whether a text follows a pattern, in which `0` is any digit, as far as both go. `~` and `A` count as in
/// [`sorts_as_date`].
#[doc(hidden)]
pub fn begins_like(text: &str, pattern: &str) -> bool {
    let mut pairs = text.trim_end_matches('~').bytes().zip(pattern.bytes());
    text == "A"
        || pairs.all(|(byte, wanted)| byte == wanted || wanted == b'0' && byte.is_ascii_digit())
}
