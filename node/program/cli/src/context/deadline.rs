//! Periods in flags, and the value of `--deadline` in commands that write: a period from now, or a date.

use cairn_api_types::time::{TimeError, period_in_words, period_ms};
use cairn_base::{clock, exit::Failure, text::bare};
use cairn_client::{Shards, move_deadline};
use cairn_ledger::limits::CLOCK_DRIFT_MS_MAX;

use super::{
    client::{Client, failure},
    dates,
    ledgers::Ledgers,
};

const FORMS: &str =
    "must be a duration such as 90s, 15m, 1h, 7d or 6mo, or a date such as 2026-12-31T18:00+01:00";

/// A deadline in milliseconds since 1970.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Deadline {
    Date(u64),
    /// The end of a period, by this machine's clock.
    Period(u64),
}

impl Deadline {
    /// The deadline on a ledger. A period counts from the ledger's time if that is ahead of the clock.
    pub(crate) fn on(self, client: &Client) -> Result<u64, Failure> {
        let end_ms = match self {
            Self::Date(ms) => return Ok(ms),
            Self::Period(end_ms) => end_ms,
        };
        let ledger_ms = client.library().ledger_time_ms().map_err(failure)?;
        let until = end_ms.saturating_add(ledger_ms.saturating_sub(clock::unix_ms()));
        if until - end_ms > CLOCK_DRIFT_MS_MAX {
            note!("the ledger's time is ahead, so the deadline is {}", dates::utc(until));
        }
        Ok(until)
    }

    /// The deadline on the shard that `pick` returns, or on the only ledger. A date needs no choice.
    pub(crate) fn on_chosen(
        self,
        ledgers: &Ledgers,
        pick: impl FnOnce(&Shards) -> cairn_client::Result<&cairn_client::Client>,
    ) -> Result<u64, Failure> {
        match self {
            Self::Date(ms) => Ok(ms),
            Self::Period(_) => self.on(&ledgers.choose(pick)?),
        }
    }

    /// The deadline of a move. A period counts from the destination's time if that is a shard, is up, and is ahead.
    pub(crate) fn of_move(self, source: &Client, to_ledger: &str) -> Result<u64, Failure> {
        let until = self.on(source)?;
        let source = source.library();
        let (Self::Period(_), Some(shards)) = (self, source.shards()) else { return Ok(until) };
        let target_ms = shards.shard(to_ledger).and_then(cairn_client::Client::ledger_time_ms);
        let source_ms = source.ledger_time_ms().map_err(failure)?;
        let period_ms = until.saturating_sub(source_ms);
        move_deadline(source_ms, target_ms.unwrap_or(0), period_ms).map_err(failure)
    }
}

/// Parses a deadline. A day counts until its end.
pub(crate) fn parse(text: &str) -> Result<Deadline, String> {
    after(clock::unix_ms(), bare(text))
}

fn after(now_ms: u64, text: &str) -> Result<Deadline, String> {
    if text.get(4..5) == Some("-") || text.len() >= 13 && text.parse::<u64>().is_ok() {
        let moment = dates::moment(text)?;
        moment.note_zone("--deadline");
        return Ok(Deadline::Date(moment.deadline_ms()));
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
    Ok(Deadline::Period(now_ms + ms))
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
            let kind = if text.contains('-') { Deadline::Date } else { Deadline::Period };
            assert_eq!(after(7, text), Ok(kind(ms)), "{text}");
        }
        for text in ["", "60", "0s", "-1h", "1h ago", "1M", "18:00:00", "31.12.2026"] {
            assert!(after(7, text).is_err(), "{text}");
        }
    }
}
