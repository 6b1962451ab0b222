//! Dates in flags, and the blocks that belong to them.

use std::{env, fs, path::PathBuf};

use cairn_base::{exit::Failure, text::bare};
use cairn_client::Query;
use cairn_ledger::block::Tip;
use jiff::{
    Timestamp, civil,
    fmt::temporal::{Pieces, PiecesOffset, TimeZoneAnnotationKind},
    tz::TimeZone,
};

use super::client::{Client, failure};

const FORMS: &str = "must be a date such as 2026-12-31, 2026-12-31T18:00+01:00 or \
                     2026-12-31T18:00[Europe/Paris]";

/// A day, or a moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Moment {
    ms: u64,
    end_ms: u64,
    has_zone: bool,
}

/// Parses `2026-12-31` or `2026-12-31T18:00`. An offset like `+01:00` may follow a time, and a zone like
/// `[Europe/Paris]` may follow both. Without either it is UTC.
pub(crate) fn moment(text: &str) -> Result<Moment, String> {
    parse(bare(text), system_zone)
}

/// A time in milliseconds since 1970, as in RFC 3339.
pub(crate) fn utc(ms: u64) -> String {
    let time = i64::try_from(ms).ok().and_then(|ms| Timestamp::from_millisecond(ms).ok());
    time.unwrap_or(Timestamp::MAX).to_string()
}

/// The height and the time of the last block.
pub(crate) fn block_time(tip: &Tip) -> String {
    match tip.height.0 {
        0 => "0, the genesis".to_owned(),
        height => format!("{height} of {}", utc(tip.time_ms)),
    }
}

impl Moment {
    /// Says on stderr which moment a flag means, if it has no zone. Only `--since` means the beginning of a day.
    pub(crate) fn note_zone(self, flag: &str) {
        if !self.has_zone {
            let ms = if flag == "--since" { self.ms } else { self.end_ms - 1 };
            note!("{flag} has no zone, and is read as UTC: {}", utc(ms));
        }
    }

    /// The last block before it.
    pub(crate) fn height_before(self, client: &Client) -> Result<u64, Failure> {
        last_before(client, self.ms)
    }

    /// The last block that is not after it; for a day, the last one of the day.
    pub(crate) fn height_until(self, client: &Client) -> Result<u64, Failure> {
        last_before(client, self.end_ms())
    }

    /// The moment itself, or the first millisecond after the day.
    pub(crate) fn deadline_ms(self) -> u64 {
        if self.end_ms == self.ms + 1 { self.ms } else { self.end_ms }
    }

    /// Its first millisecond.
    pub(crate) fn start_ms(self) -> u64 {
        self.ms
    }

    /// The first millisecond after it, or after the day.
    pub(crate) fn end_ms(self) -> u64 {
        self.end_ms
    }
}

/// `zones` finds a zone by its name.
fn parse(text: &str, zones: fn(&str) -> Option<TimeZone>) -> Result<Moment, String> {
    let pieces = Pieces::parse(text).map_err(|_| FORMS)?;
    let (date, offset) = (pieces.date(), pieces.to_numeric_offset());
    let named = match pieces.time_zone_annotation().map(|it| it.kind()) {
        None => None,
        Some(TimeZoneAnnotationKind::Offset(offset)) => Some(TimeZone::fixed(*offset)),
        Some(TimeZoneAnnotationKind::Named(name)) => match (name.as_str(), offset) {
            ("UTC" | "Etc/UTC", _) => Some(TimeZone::UTC),
            // The offset suffices where the zone is unknown.
            (name, Some(_)) => zones(name),
            (name, None) => Some(zones(name).ok_or_else(|| {
                format!("this system does not know the zone {name}: give an offset, as in 2026-12-31T18:00+01:00")
            })?),
        },
        Some(_) => return Err(FORMS.to_owned()),
    };
    let zone = offset.map(TimeZone::fixed).or_else(|| named.clone());
    let (has_zone, zone) = (zone.is_some(), zone.unwrap_or(TimeZone::UTC));
    let ms = |time: Timestamp| u64::try_from(time.as_millisecond()).map_err(|_| FORMS);
    let Some(time) = pieces.time() else {
        let start = |day: civil::Date| ms(zone.to_timestamp(day.into()).map_err(|_| FORMS)?);
        let end_ms = start(date.tomorrow().map_err(|_| FORMS)?)?;
        return Ok(Moment { ms: start(date)?, end_ms, has_zone });
    };
    let time = zone.to_ambiguous_timestamp(date.to_datetime(time));
    if time.is_ambiguous() {
        return Err(
            "the clocks of that zone skip or repeat this time: give an offset, such as +01:00"
                .to_owned(),
        );
    }
    let time = time.unambiguous().map_err(|_| FORMS)?;
    // By RFC 9557, Z gives the moment and says nothing about the zone.
    let written = offset.filter(|_| !matches!(pieces.offset(), Some(PiecesOffset::Zulu)));
    if let Some((written, actual)) = written.zip(named.map(|zone| zone.to_offset(time)))
        && written != actual
    {
        return Err(format!("that zone has the offset {actual} then, not {written}"));
    }
    Ok(Moment { ms: ms(time)?, end_ms: ms(time)? + 1, has_zone })
}

/// A zone from the database of the operating system.
fn system_zone(name: &str) -> Option<TimeZone> {
    let directory = env::var_os("TZDIR").map_or("/usr/share/zoneinfo".into(), PathBuf::from);
    TimeZone::tzif(name, &fs::read(directory.join(name)).ok()?).ok()
}

/// The last block with an earlier time. Times grow from block to block.
fn last_before(client: &Client, ms: u64) -> Result<u64, Failure> {
    // Headers cannot be certified. The last block with a committed transaction has the same state.
    if client.library().is_certified() {
        let query = Query::new().until_ms(ms.saturating_sub(1)).sort("-height").page_size(1);
        let last = client.library().transactions(query).items().next().transpose();
        return Ok(last.map_err(failure)?.map_or(0, |step| step.decided.height.0));
    }
    let status = client.get("/api/v2/status")?.json()?;
    let (mut low, mut high) = (0, status["height"].as_u64().unwrap_or(0) + 1);
    while high - low > 1 {
        let middle = low + (high - low) / 2;
        let header = client.get(&format!("/api/v2/headers/{middle}"))?.json()?;
        let time = header["time_ms"].as_u64().or_else(|| header["header"]["time_ms"].as_u64());
        let time = time.ok_or_else(|| Failure::general("a header without a time"))?;
        if time < ms { low = middle } else { high = middle }
    }
    Ok(low)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_zone_is_honoured_or_refused() {
        let zones = |name: &str| {
            TimeZone::posix("CET-1CEST,M3.5.0,M10.5.0/3").ok().filter(|_| name == "Europe/Paris")
        };
        // The text; its first moment, its length in hours and whether it has a zone, or a part of the error.
        #[rustfmt::skip]
        let table = [
            ("2026-12-26",                            Ok(("2026-12-26T00:00:00Z", 24, false))),
            ("2026-12-26T11:08",                      Ok(("2026-12-26T11:08:00Z", 0, false))),
            ("2026-12-26 11:08:36.5",                 Ok(("2026-12-26T11:08:36.5Z", 0, false))),
            ("2026-12-26T11:08Z",                     Ok(("2026-12-26T11:08:00Z", 0, true))),
            ("2026-12-26T11:08+01:00",                Ok(("2026-12-26T10:08:00Z", 0, true))),
            ("2026-12-26T11:08[+01:00]",              Ok(("2026-12-26T10:08:00Z", 0, true))),
            ("2026-12-26T11:08[UTC]",                 Ok(("2026-12-26T11:08:00Z", 0, true))),
            ("2026-12-26T11:08[Europe/Paris]",        Ok(("2026-12-26T10:08:00Z", 0, true))),
            ("2026-07-01T11:08[Europe/Paris]",        Ok(("2026-07-01T09:08:00Z", 0, true))),
            ("2026-12-26T11:08Z[Europe/Paris]",       Ok(("2026-12-26T11:08:00Z", 0, true))),
            ("2026-10-25T02:30+02:00[Europe/Paris]",  Ok(("2026-10-25T00:30:00Z", 0, true))),
            ("2026-12-26T11:08+01:00[Mars/Olympus]",  Ok(("2026-12-26T10:08:00Z", 0, true))),
            ("2026-12-26[Europe/Paris]",              Ok(("2026-12-25T23:00:00Z", 24, true))),
            ("2026-10-25[Europe/Paris]",              Ok(("2026-10-24T22:00:00Z", 25, true))),
            ("2026-10-25T02:30[Europe/Paris]",        Err("skip or repeat")),
            ("2026-03-29T02:30[Europe/Paris]",        Err("skip or repeat")),
            ("2026-12-26T11:08+05:00[Europe/Paris]",  Err("has the offset +01")),
            ("2026-12-26T11:08[Mars/Olympus]",        Err("does not know the zone")),
            ("2026-12-26[Mars/Olympus]",              Err("does not know the zone")),
            ("2026-12-26T11:08 CET",                  Err(FORMS)),
            ("2026-12-26+01:00",                      Err(FORMS)),
            ("",                                      Err(FORMS)),
            ("yesterday",                             Err(FORMS)),
            ("2026-13-01",                            Err(FORMS)),
            ("01/02/2024",                            Err(FORMS)),
            ("1960-01-01",                            Err(FORMS)),
        ];
        for (text, expected) in table {
            match (parse(text, zones), expected) {
                (Ok(Moment { ms, end_ms, has_zone }), Ok(expected)) => {
                    assert_eq!(
                        (&*utc(ms), (end_ms - ms) / 3_600_000, has_zone),
                        expected,
                        "{text}"
                    );
                }
                (Err(why), Err(part)) => assert!(why.contains(part), "{text}: {why}"),
                (read, _) => panic!("{text}: {read:?}"),
            }
        }
        assert_eq!(moment(" 1970-01-02 ").map(|it| it.ms), Ok(86_400_000));
    }
}
