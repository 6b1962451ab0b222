//! Dates in text files, which are written as a country does. They become those of ISO 8601, as the dates of
//! workbooks do.

use jiff::civil::{Date, Time};

/// The order of day, month and year.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DateOrder {
    /// 2026-12-31
    YearMonthDay,
    /// 31.12.2026
    DayMonthYear,
    /// 12/31/2026
    MonthDayYear,
}

impl DateOrder {
    pub(super) const ALL: [Self; 3] = [Self::YearMonthDay, Self::DayMonthYear, Self::MonthDayYear];

    /// The value of `--date`.
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::YearMonthDay => "year-month-day",
            Self::DayMonthYear => "day-month-year",
            Self::MonthDayYear => "month-day-year",
        }
    }
}

/// A date, or a date and a time, as workbooks have them: `2026-12-31` or `2026-12-31T18:30:00`. `None` for
/// anything else, also for years of two digits.
pub(super) fn date(value: &str, order: DateOrder) -> Option<String> {
    let (day, time) = match value.split_once([' ', 'T']) {
        Some((day, time)) => (day, Some(time.trim_start())),
        None => (value, None),
    };
    let separator = day.chars().find(|c| !c.is_ascii_digit()).filter(|c| "-/.".contains(*c))?;
    let parts: Vec<&str> = day.split(separator).collect();
    let [first, second, third] = parts[..] else { return None };
    let (year, month, day) = match order {
        DateOrder::YearMonthDay => (first, second, third),
        DateOrder::DayMonthYear => (third, second, first),
        // Only with slashes or hyphens.
        DateOrder::MonthDayYear if separator == '.' => return None,
        DateOrder::MonthDayYear => (third, first, second),
    };
    let number = |text: &str, digits: std::ops::RangeInclusive<usize>| {
        text.parse::<i16>().ok().filter(|_| digits.contains(&text.len()))
    };
    let short = |text: &str| i8::try_from(number(text, 1..=2)?).ok();
    let day = Date::new(number(year, 4..=4)?, short(month)?, short(day)?).ok()?;
    let Some(time) = time else { return Some(day.to_string()) };
    let (time, fraction) = time.split_at(time.len() - fraction(time).len());
    let time = match time.split(':').map(short).collect::<Option<Vec<i8>>>()?[..] {
        [hour, minute] => Time::new(hour, minute, 0, 0),
        [hour, minute, second] => Time::new(hour, minute, second, 0),
        _ => return None,
    };
    let time = time.ok()?;
    let is_day = time == Time::midnight() && fraction.is_empty();
    Some(if is_day { day.to_string() } else { format!("{day}T{time}{fraction}") })
}

/// The `.25` of a value that ends with a time such as `18:30:00.25`.
pub(super) fn fraction(value: &str) -> &str {
    let front = value.trim_end_matches(|c: char| c.is_ascii_digit());
    let seconds = front.strip_suffix('.').filter(|it| it.matches(':').count() == 2);
    seconds.filter(|_| front.len() < value.len()).map_or("", |it| &value[it.len()..])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_date_is_that_of_a_workbook() {
        use DateOrder::{DayMonthYear, MonthDayYear, YearMonthDay};
        #[rustfmt::skip]
        let table = [
            ("31.12.2026",          DayMonthYear,   Some("2026-12-31")),
            ("1/2/2026",            DayMonthYear,   Some("2026-02-01")),
            ("1/2/2026",            MonthDayYear, Some("2026-01-02")),
            ("2026/1/2",            YearMonthDay,  Some("2026-01-02")),
            ("31.12.2026 18:30",    DayMonthYear,   Some("2026-12-31T18:30:00")),
            ("2026-12-31T0:00:00",  YearMonthDay,  Some("2026-12-31")),
            ("31.12.2026",          MonthDayYear, None),
            ("30.2.2026",           DayMonthYear,   None),
            ("31.12.26",            DayMonthYear,   None),
            ("31/12.2026",          DayMonthYear,   None),
            ("2026-12-31T18:30Z",   YearMonthDay,  None),
            ("+1-2-2026",           DayMonthYear,   None),
            ("192.168.0.1",         DayMonthYear,   None),
            ("12",                  YearMonthDay,  None),
        ];
        for (text, order, expected) in table {
            assert_eq!(date(text, order).as_deref(), expected, "{text}");
        }
    }
}
