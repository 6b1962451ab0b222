//! Periods in flags, and the value of `--deadline` in commands that write: a period from now, or a date.

use cairn_api_types::time::{TimeError, period_in_words, period_ms};
use cairn_base::{clock, text::bare};

use super::dates;

const FORMS: &str =
    "must be a duration such as 90s, 15m, 1h, 7d or 6mo, or a date such as 2026-12-31T18:00+01:00";

/// Parses a deadline into milliseconds since 1970. A day counts until its end.
pub(crate) fn parse(text: &str) -> Result<u64, String> {
    after(clock::unix_ms(), bare(text))
}

fn after(now_ms: u64, text: &str) -> Result<u64, String> {
    if text.get(4..5) == Some("-") || text.len() >= 13 && text.parse::<u64>().is_ok() {
        let moment = dates::moment(text)?;
        moment.note_zone("--deadline");
        return Ok(moment.deadline_ms());
    }
    let ms = period_ms(text).map_err(|why| match why {
        TimeError::NoPeriod => FORMS.to_owned(),
        other => other.to_string(),
    })?;
    note!(
        "--deadline {text} is read as {} from now: {}",
        period_in_words(ms),
        dates::utc(now_ms + ms)
    );
    Ok(now_ms + ms)
}

/// Parses a period into milliseconds, and says on stderr how it was read.
pub(crate) fn duration(text: &str) -> Result<u64, TimeError> {
    let (text, ms) = (bare(text), period_ms(bare(text))?);
    // Plain seconds have one meaning, and the defaults of flags are written so.
    if text != format!("{}s", ms / 1000) {
        note!("{text} is read as {}", period_in_words(ms));
    }
    Ok(ms)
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
            ("1 month", 2_592_000_007), ("9999-12-31", 253_402_300_799_999),
        ];
        for (text, ms) in table {
            assert_eq!(after(7, text), Ok(ms), "{text}");
        }
        for text in ["", "60", "0s", "-1h", "1h ago", "1M", "18:00:00", "31.12.2026"] {
            assert!(after(7, text).is_err(), "{text}");
        }
    }
}
