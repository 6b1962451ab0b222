//! The value of `--until` in commands that write: a duration from now, or a date.

use cairn_base::{clock, text::bare};
use jiff::{Span, SpanRelativeTo};

use super::dates;

const FORMS: &str =
    "must be a duration such as 90s, 15m, 1h or 7d, or a date such as 2026-12-31T18:00+01:00";

/// Parses a deadline into milliseconds since 1970. A day counts until its end.
pub(crate) fn parse(text: &str) -> Result<u64, String> {
    after(clock::unix_ms(), bare(text))
}

fn after(now_ms: u64, text: &str) -> Result<u64, String> {
    if text.get(4..5) == Some("-") {
        let moment = dates::moment(text)?;
        moment.note_zone("--until");
        return Ok(moment.deadline_ms());
    }
    duration(text).map(|ms| now_ms + ms).map_err(|_| FORMS.to_owned())
}

/// Parses a positive duration into milliseconds.
pub(crate) fn duration(text: &str) -> Result<u64, &'static str> {
    let wanted = "must be a duration such as 90s, 15m, 1h or 7d";
    // `18:00:00` may be a time of day, `1M` a month, and `1,000s` a thousand seconds.
    if text.contains([':', ',']) || text.ends_with('M') {
        return Err(wanted);
    }
    let span = text.to_ascii_lowercase().parse::<Span>();
    let duration = span.and_then(|it| it.to_duration(SpanRelativeTo::days_are_24_hours()));
    let ms = duration.ok().and_then(|it| u64::try_from(it.as_millis()).ok());
    ms.filter(|ms| *ms > 0).ok_or(wanted)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_deadline_has_one_meaning_or_is_refused() {
        #[rustfmt::skip]
        let table = [
            ("90s", 90_007), ("1H", 3_600_007), ("1h 30m", 5_400_007), ("2 days", 172_800_007),
            ("1970-01-01[UTC]", 86_400_000), ("1970-01-01T01:01+01:00", 60_000),
        ];
        for (text, ms) in table {
            assert_eq!(after(7, text), Ok(ms), "{text}");
        }
        for text in ["", "60", "0s", "-1h", "1h ago", "1M", "1 month", "18:00:00", "31.12.2026"] {
            assert!(after(7, text).is_err(), "{text}");
        }
    }
}
