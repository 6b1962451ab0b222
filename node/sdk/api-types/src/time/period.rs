//! Reads and prints lengths of time.

use jiff::{Span, SpanRelativeTo};

use super::{DAY_MS, TimeError};

/// No period is longer than the calendar.
const PERIOD_MS_MAX: u64 = 10_000 * 365 * DAY_MS;

/// Reads a period such as `90s`, `1h 30m`, `6mo` or `P1Y` into milliseconds. A day has 24 hours, a year or
/// twelve months have 365 days, and each further month has 30.
pub fn period_ms(text: &str) -> Result<u64, TimeError> {
    // `18:00:00` may be a time of day, and `1,000s` a thousand seconds.
    let span = text.to_ascii_lowercase().parse::<Span>().ok();
    let span = span.filter(|it| it.is_positive() && !text.contains([':', ',']));
    let span = span.ok_or(TimeError::NoPeriod)?;
    let is_iso = text.starts_with(['P', 'p']);
    if !is_iso && (text.ends_with('M') || text.ends_with('m') && span.get_years() > 0) {
        return Err(TimeError::MonthsOrMinutes);
    }
    let months = i128::from(span.get_years()) * 12 + i128::from(span.get_months());
    let days = months / 12 * 365 + months % 12 * 30;
    let rest = span.years(0).months(0).to_duration(SpanRelativeTo::days_are_24_hours());
    let ms = days * i128::from(DAY_MS) + rest.map_err(|_| TimeError::NoPeriod)?.as_millis();
    u64::try_from(ms).ok().filter(|ms| (1..=PERIOD_MS_MAX).contains(ms)).ok_or(TimeError::NoPeriod)
}

/// A period in units of a fixed length, such as `180 days` or `1 hour 30 minutes`.
pub fn period_in_words(mut ms: u64) -> String {
    let units = [
        (DAY_MS, "day"),
        (3_600_000, "hour"),
        (60_000, "minute"),
        (1000, "second"),
        (1, "millisecond"),
    ];
    let mut parts = Vec::new();
    for (length, unit) in units {
        match ms / length {
            0 => {}
            1 => parts.push(format!("1 {unit}")),
            count => parts.push(format!("{count} {unit}s")),
        }
        ms %= length;
    }
    if parts.is_empty() { "0 seconds".to_owned() } else { parts.join(" ") }
}
