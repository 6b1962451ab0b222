//! Dates in text files, which are written as a country does. They become those of ISO 8601, as the dates of
//! workbooks do.

mod clock;
pub(super) mod names;
mod written;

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

/// The century of a year of two digits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Years {
    /// No flag says that the column has dates, so such a year makes none.
    Whole,
    /// That on which spreadsheets and POSIX agree: 1969 to 2029.
    Usual,
    /// The hundred years from this one on.
    From(i16),
}

impl Years {
    /// It gives each year a century, which shows what could be a date.
    pub(super) const ANY: Self = Self::From(1950);

    fn of_short(self, year: i16) -> Option<i16> {
        match (self, year) {
            (Self::Usual, ..30) => Some(2000 + year),
            (Self::Usual, 69..) => Some(1900 + year),
            (Self::From(first), _) => Some(first + (year - first).rem_euclid(100)),
            (Self::Whole | Self::Usual, _) => None,
        }
    }
}

/// How the dates of a column are written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct DateStyle {
    pub(super) order: DateOrder,
    pub(super) years: Years,
}

impl DateStyle {
    /// Without a flag.
    pub(super) fn of(order: DateOrder) -> Self {
        Self { order, years: Years::Whole }
    }

    /// A date, or a date and a time, as workbooks have them: `2026-12-31` or `2026-12-31T18:30:00`, and with its zone if
    /// it has one. `None` for anything else.
    pub(super) fn read(self, value: &str) -> Option<String> {
        let own = plain_date(value, self.order).or_else(|| written::date(value, self));
        // A year of four digits in front has only one meaning.
        let is_stated = self.years != Years::Whole;
        own.or_else(|| date(value, DateOrder::YearMonthDay).filter(|_| is_stated))
    }
}

/// What [`DateStyle::read`] gives without a flag.
pub(super) fn date(value: &str, order: DateOrder) -> Option<String> {
    plain_date(value, order).or_else(|| written::date(value, DateStyle::of(order)))
}

/// The same for digits with a year of four, 24 hours and no zone. Earlier releases knew only these.
pub(super) fn plain_date(value: &str, order: DateOrder) -> Option<String> {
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
            ("2026-12-31T18:30Z",   YearMonthDay,  Some("2026-12-31T18:30:00Z")),
            ("+1-2-2026",           DayMonthYear,   None),
            ("192.168.0.1",         DayMonthYear,   None),
            ("12",                  YearMonthDay,  None),
        ];
        for (text, order, expected) in table {
            assert_eq!(date(text, order).as_deref(), expected, "{text}");
        }
    }

    /// What all orders that read a text make of it.
    fn meanings(text: &str) -> Vec<String> {
        let mut all = Vec::from_iter(DateOrder::ALL.iter().filter_map(|it| date(text, *it)));
        all.dedup();
        all
    }

    #[test]
    fn the_dates_of_spreadsheets_databases_and_programs_are_read() {
        #[rustfmt::skip]
        let table: [(&str, &[&str]); _] = [
            ("2026-03-24", &[
                "March 24, 2026", "Mar. 24th 2026", "24 March 2026", "24-Mar-2026", "24MAR2026", "2026-Mar-24",
                "Tuesday, March 24, 2026", "Dienstag, 24. März 2026", "mar. 24 mars 2026", "24 de marzo de 2026",
                "terça-feira, 24 de março de 2026", "24 марта 2026 г.", "24. 3. 2026", "2026. 03. 24.", "2026年3月24日",
                "2026년 3월 24일", "Tue 24/03/2026", "3/24/2026 12:00:00 AM", "3/24/2026 12:00:00.000 AM",
            ]),
            ("2026-03-24T21:08:01", &[
                "3/24/2026 9:08:01 PM", "3/24/2026, 9:08:01\u{202f}PM", "24/03/2026 9:08:01 p. m.", "24.3.2026, 21:08:01",
                "24.3.2026 21.08.01", "Mar 24, 2026 at 9:08:01pm", "Tue Mar 24 21:08:01 2026", "2026/3/24 下午9:08:01",
                "2026. 3. 24. 오후 9:08:01", "24/03/2026 - 21:08:01",
            ]),
            ("2026-03-24T21:08:00", &["Mar 24 2026  9:08PM", "24 mars 2026 à 21h08", "24.03.2026 um 21:08 Uhr"]),
            ("2026-03-24T12:00:00", &["3/24/2026 12:00 PM", "March 24, 2026 12 pm"]),
            ("2026-03-24T00:30:00", &["3/24/2026 12:30 AM"]),
            ("2026-03-24T21:08:01.250", &["24-MAR-2026 09.08.01.250 PM", "2026-03-24 21:08:01,250"]),
            ("2026-03-24T21:08:01Z", &[
                "2026-03-24T21:08:01Z", "2026-03-24 21:08:01 UTC", "Tue, 24 Mar 2026 21:08:01 GMT", "Tue Mar 24 21:08:01 UTC 2026",
            ]),
            ("2026-03-24T21:08:01+01:00", &[
                "2026-03-24 21:08:01+01", "2026-03-24T21:08:01+0100", "2026-03-24 21:08:01 +0100 CET", "2026/03/24 9:08:01 PM GMT+1",
                "Tue Mar 24 2026 21:08:01 GMT+0100 (Central European Standard Time)", "24.03.2026 21:08:01 MEZ",
            ]),
            ("2026-03-24T00:00:00-05:30", &["2026-03-24 00:00:00-05:30"]),
        ];
        for (expected, texts) in table {
            texts.iter().for_each(|text| assert_eq!(meanings(text), [expected], "{text}"));
        }
        #[rustfmt::skip]
        let others = [
            "Monday, March 24, 2026", "24 jui 2026", "March 2026", "3/24/2026 13:08 PM", "3/24/2026 0:08 AM", "3/24/2026 9",
            "3/24/2026 9:08 CST", "3/24/2026 9:08 sold", "24-Mar-26", "20260324", "May 5 to 2026", "31 April 2026", "é 1 é",
            "3/24/2026 10:00-12:00", "24.03.2026 123456", "March 24, 2026 - April 2, 2026",
        ];
        others.into_iter().for_each(|text| assert_eq!(meanings(text), [""; 0], "{text}"));
    }

    #[test]
    fn a_flag_gives_short_years_their_century() {
        use DateOrder::{DayMonthYear, MonthDayYear, YearMonthDay};
        #[rustfmt::skip]
        let table = [
            ("3/24/26 9:08 PM", MonthDayYear, Years::Usual,      Some("2026-03-24T21:08:00")),
            ("24-Mar-99",       DayMonthYear, Years::Usual,      Some("1999-03-24")),
            ("24.03.45",        DayMonthYear, Years::Usual,      None),
            ("24.03.45",        DayMonthYear, Years::From(1930), Some("1945-03-24")),
            ("24.03.29",        DayMonthYear, Years::From(1930), Some("2029-03-24")),
            ("20260324",        YearMonthDay, Years::Usual,      Some("2026-03-24")),
            ("20260324T210801Z", YearMonthDay, Years::Usual,     Some("2026-03-24T21:08:01Z")),
            ("03.24.2026",      MonthDayYear, Years::Usual,      Some("2026-03-24")),
            ("2026-03-24",      DayMonthYear, Years::Usual,      Some("2026-03-24")),
        ];
        for (text, order, years, expected) in table {
            assert_eq!(DateStyle { order, years }.read(text).as_deref(), expected, "{text}");
        }
    }
}
