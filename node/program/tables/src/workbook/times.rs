//! The dates, times and durations of workbooks, which count days. They become texts of ISO 8601, rounded to
//! the second as a spreadsheet shows them.

use jiff::{
    SignedDuration, Span, SpanRelativeTo, Unit,
    civil::{DateTime, Time, date},
};

use super::formats::TimeParts;

const DAY_MILLISECONDS: i64 = 86_400_000;

/// The day from which a workbook counts.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) enum Epoch {
    /// The number 1 is 1 January 1900, and -1 is 29 December 1899, as in LibreOffice.
    #[default]
    Of1900,
    /// The same, in a file whose program counts earlier days in another way than others show them.
    OnlyFrom1900,
    Of1904,
}

/// A date, a time of day, or both. The error says what the cell has instead.
pub(super) fn of_serial(days: f64, epoch: Epoch, parts: TimeParts) -> Result<String, &'static str> {
    const NO_DAY: &str = "a date that is in no calendar: correct it, or write it as text";
    let milliseconds = milliseconds(days, parts);
    let day = milliseconds.div_euclid(DAY_MILLISECONDS);
    let first = match (epoch, day) {
        (_, 0..32) if parts.counts_days => return Ok(duration(days, parts)),
        (_, ..=366) if parts.counts_days => {
            return Err("a number of days that its format cuts: format it as [h]:mm");
        }
        _ if !parts.day && days < 0.0 => return Ok(duration(days, parts)),
        _ if !parts.day && (days < 1.0 || milliseconds == DAY_MILLISECONDS) => {
            return Ok(clock(milliseconds % DAY_MILLISECONDS));
        }
        (_, ..=366) if !parts.day => {
            return Err("a time of more than 24 hours, which its format cuts: format it as [h]:mm");
        }
        (Epoch::Of1904, _) => date(1904, 1, 1),
        (_, 0) if parts.clock && milliseconds > 0 => return Ok(clock(milliseconds)),
        // Excel shows 0 January and 29 February 1900.
        (_, 0 | 60) => return Err(NO_DAY),
        (Epoch::OnlyFrom1900, ..0) => {
            return Err(
                "a date before 1900, which programs read as different days: write it as text",
            );
        }
        (_, 1..60) => date(1899, 12, 31),
        _ => date(1899, 12, 30),
    };
    let moment = DateTime::from(first).checked_add(SignedDuration::from_millis(milliseconds));
    moment.ok().filter(|moment| moment.year() > 0).map(written).ok_or(NO_DAY)
}

/// Hours, minutes and seconds, such as `36:30:00`.
pub(super) fn duration(days: f64, parts: TimeParts) -> String {
    let milliseconds = milliseconds(days.abs(), parts);
    let sign = if days < 0.0 && milliseconds > 0 { "-" } else { "" };
    format!("{sign}{}", clock(milliseconds))
}

/// A date that the file has as text. It stays as it is, unless it has fractions that are not shown.
pub(super) fn of_iso(text: &str, parts: TimeParts) -> String {
    let moment = text.parse::<DateTime>().ok().filter(|it| it.subsec_nanosecond() != 0);
    let rounded = moment.filter(|_| !parts.fraction).and_then(|it| it.round(Unit::Second).ok());
    rounded.map_or_else(|| text.to_owned(), written)
}

/// The days of a duration such as `PT36H30M00S`.
pub(super) fn days_of_duration(text: &str) -> Option<f64> {
    // The parser takes nine digits of a fraction.
    let cut = text.find('.').and_then(|at| text.get(..at + 10).filter(|it| !it.ends_with('S')));
    let span: Span = cut.map_or_else(|| text.parse(), |cut| format!("{cut}S").parse()).ok()?;
    Some(span.total((Unit::Hour, SpanRelativeTo::days_are_24_hours())).ok()? / 24.0)
}

fn milliseconds(days: f64, parts: TimeParts) -> i64 {
    let step = if parts.fraction { 1.0 } else { 1000.0 };
    ((days * DAY_MILLISECONDS as f64 / step).round() * step) as i64
}

fn clock(milliseconds: i64) -> String {
    let seconds = milliseconds / 1000;
    let rest = milliseconds % 1000;
    let fraction = if rest == 0 { String::new() } else { format!(".{rest:03}") };
    format!("{:02}:{:02}:{:02}{fraction}", seconds / 3600, seconds / 60 % 60, seconds % 60)
}

fn written(moment: DateTime) -> String {
    match moment.time().duration_since(Time::midnight()).as_millis() {
        0 => moment.date().to_string(),
        milliseconds => format!("{}T{}", moment.date(), clock(milliseconds as i64)),
    }
}

#[cfg(test)]
mod tests {
    use super::{super::formats::time_parts, *};

    #[test]
    fn a_number_of_days_is_what_a_spreadsheet_shows() {
        use Epoch::{Of1900, Of1904, OnlyFrom1900};
        #[rustfmt::skip]
        let table = [
            (46023.0,            Of1900,       "yyyy-mm-dd",     Some("2026-01-01")),
            (44561.0,            Of1904,       "yyyy-mm-dd",     Some("2026-01-01")),
            (0.0,                Of1904,       "yyyy-mm-dd",     Some("1904-01-01")),
            (-1.0,               Of1904,       "yyyy-mm-dd",     Some("1903-12-31")),
            (1.0,                Of1900,       "yyyy-mm-dd",     Some("1900-01-01")),
            (61.0,               Of1900,       "mmm",            Some("1900-03-01")),
            (-4148.25,           Of1900,       "d.m.yyyy h:mm",  Some("1888-08-20T18:00:00")),
            (46_023.999_999_95,  Of1900,       "d.m.yyyy h:mm",  Some("2026-01-02")),
            (0.5 + 0.25 / 86400.0, Of1900,     "h:mm:ss.000",    Some("12:00:00.250")),
            (0.999_999_95,       Of1900,       "h:mm",           Some("00:00:00")),
            (-0.0625,            Of1904,       "h:mm",           Some("-01:30:00")),
            (1.5,                Of1900,       "d \"days\" h:mm", Some("36:00:00")),
            (40.0,               Of1900,       "d:hh:mm",        None),
            (46023.0,            Of1900,       "d",              Some("2026-01-01")),
            (1.5,                Of1900,       "h:mm",           None),
            (0.0,                Of1900,       "yyyy-mm-dd",     None),
            (60.0,               Of1900,       "yyyy-mm-dd",     None),
            (-4148.0,            OnlyFrom1900, "yyyy-mm-dd",     None),
            (20_260_101.0,       Of1900,       "yyyy-mm-dd",     None),
        ];
        for (days, epoch, format, expected) in table {
            let found = of_serial(days, epoch, time_parts(format));
            assert_eq!(found.as_deref().ok(), expected, "{days} as {format}");
        }
    }

    #[test]
    fn a_duration_of_opendocument_is_that_of_excel() {
        for (text, expected) in [
            ("PT36H30M00S", "36:30:00"),
            ("P1DT12H30M", "36:30:00"),
            ("-PT01H30M00S", "-01:30:00"),
            ("PT00H14M59.996000000012S", "00:15:00"),
        ] {
            assert_eq!(duration(days_of_duration(text).unwrap(), time_parts("")), expected);
        }
    }
}
