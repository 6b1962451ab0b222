//! Reads days and instants.

use std::borrow::Cow;

use jiff::{
    Timestamp,
    civil::{Date, DateTime},
    fmt::temporal::{Pieces, PiecesOffset, TimeZoneAnnotationKind},
    tz::TimeZone,
};

use super::{CYCLE_MS, CYCLE_YEARS, TimeError, Zone};

/// The last millisecond of 9999 in UTC. Few programs can show a later time.
const LAST_MS: u64 = 253_402_300_799_999;

const MILLISECOND_NS: i128 = 1_000_000;

/// A day or an instant, in Unix milliseconds. What is before 1970 counts as 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Moment {
    /// The instant, or the first millisecond of the day.
    pub first_ms: u64,
    /// The instant, or the last millisecond of the day.
    pub last_ms: u64,
    /// Whether the text has no time of day.
    pub is_day: bool,
    /// The zone or the offset that the text names.
    pub zone: Option<Zone>,
}

/// A [`Moment`] in nanoseconds since 1970, which are negative before it. Filters compare these.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ExactMoment {
    /// The instant, or the first nanosecond of the day.
    pub first_ns: i128,
    /// The instant, or the last nanosecond of the day.
    pub last_ns: i128,
    /// The zone or the offset that the text names.
    pub zone: Option<Zone>,
}

impl ExactMoment {
    /// Reads a day or an instant. If the text names no zone, it is in `default`.
    pub fn parse(text: &str, default: Zone) -> Result<Self, TimeError> {
        if text.bytes().all(|byte| byte.is_ascii_digit()) {
            // Other numbers are years, days without hyphens, seconds or microseconds.
            let ms = text.parse::<i128>().ok().filter(|_| (13..=15).contains(&text.len()));
            let ns = ms.ok_or(TimeError::NoTime)? * MILLISECOND_NS;
            return Ok(Self { first_ns: ns, last_ns: ns, zone: Some(Zone::UTC) });
        }
        let text = with_attached_offset(text);
        let pieces = Pieces::parse(&*text).map_err(|_| TimeError::NoTime)?;
        let zone = zone_of(&pieces)?;
        let written = pieces.date();
        let rules = zone.unwrap_or(default).rules();
        let (years, shift) = if written.year() > 9000 { (CYCLE_YEARS, CYCLE_MS) } else { (0, 0) };
        let day = valid(Date::new(written.year() - years, written.month(), written.day()))?;
        let ns = |time: Timestamp| i128::from(shift) * MILLISECOND_NS + time.as_nanosecond();
        if let Some(time) = pieces.time() {
            let ns = ns(instant(day.to_datetime(time), &pieces, &rules)?);
            return Ok(Self { first_ns: ns, last_ns: ns, zone });
        }
        let start = |day: Date| valid(rules.to_timestamp(day.into())).map(ns);
        Ok(Self { first_ns: start(day)?, last_ns: start(valid(day.tomorrow())?)? - 1, zone })
    }

    /// Whether the text has no time of day.
    pub fn is_day(self) -> bool {
        self.first_ns != self.last_ns
    }
}

impl Moment {
    /// Reads a day or an instant. If the text names no zone, it is in `default`.
    pub fn parse(text: &str, default: Zone) -> Result<Self, TimeError> {
        let exact = ExactMoment::parse(text, default)?;
        let ms = |ns: i128| u64::try_from(ns / MILLISECOND_NS).unwrap_or(0);
        let (first_ms, last_ms) = (ms(exact.first_ns), ms(exact.last_ns));
        Ok(Self { first_ms, last_ms, is_day: exact.is_day(), zone: exact.zone })
    }

    /// As a deadline, which is the first millisecond that is too late. A day counts until its end.
    pub fn deadline_ms(self) -> u64 {
        if self.is_day { (self.last_ms + 1).min(LAST_MS) } else { self.first_ms }
    }
}

/// Logs have a space before the zone: `+0000` or `UTC` from Ruby and Fluentd, and `+0100 CET m=+0.25` from Go. An
/// abbreviation can mean several zones, so it counts for nothing beside an offset, and is no zone without one.
fn with_attached_offset(text: &str) -> Cow<'_, str> {
    const DAY_AND_SEPARATOR: usize = "2026-12-31 ".len();
    let Some((clock, zone)) = text.get(DAY_AND_SEPARATOR..).and_then(|it| it.split_once(' '))
    else {
        return text.into();
    };
    let is_offset = |word: &str| word.starts_with(['+', '-']);
    let is_abbreviation =
        |word: &str| is_offset(word) || word.bytes().all(|byte| byte.is_ascii_alphabetic());
    let zone = zone.split_once(" m=").map_or(zone, |(zone, _monotonic)| zone);
    let offset = match zone.split_once(' ') {
        None if ["Z", "UTC", "GMT"].contains(&zone) => "Z",
        None if is_offset(zone) => zone,
        Some((offset, name)) if is_offset(offset) && is_abbreviation(name) => offset,
        _ => return text.into(),
    };
    format!("{}{offset}", &text[..DAY_AND_SEPARATOR + clock.len()]).into()
}

fn valid<T>(result: Result<T, jiff::Error>) -> Result<T, TimeError> {
    result.map_err(|_| TimeError::NoTime)
}

fn zone_of(pieces: &Pieces<'_>) -> Result<Option<Zone>, TimeError> {
    let offset = pieces.to_numeric_offset().map(Zone::fixed);
    match pieces.time_zone_annotation().map(|it| it.kind()) {
        None => Ok(offset),
        Some(TimeZoneAnnotationKind::Offset(offset)) => Ok(Some(Zone::fixed(*offset))),
        // The offset suffices where the zone is unknown.
        Some(TimeZoneAnnotationKind::Named(name)) => {
            name.as_str().parse::<Zone>().or_else(|unknown| offset.ok_or(unknown)).map(Some)
        }
        Some(_) => Err(TimeError::NoTime),
    }
}

fn instant(local: DateTime, pieces: &Pieces<'_>, rules: &TimeZone) -> Result<Timestamp, TimeError> {
    let Some(written) = pieces.to_numeric_offset() else {
        return rules.to_ambiguous_timestamp(local).unambiguous().map_err(|_| TimeError::Ambiguous);
    };
    let time = valid(written.to_timestamp(local))?;
    let actual = rules.to_offset(time);
    // By RFC 9557, Z gives the instant and says nothing about the zone.
    if written != actual && !matches!(pieces.offset(), Some(PiecesOffset::Zulu)) {
        return Err(TimeError::OtherOffset(Zone::fixed(actual).to_string()));
    }
    Ok(time)
}
