//! References that a spreadsheet takes for dates or times. It takes far more texts than an import does, such as `1-2`
//! and `SEPT2`, and any country's spreadsheet may have saved the file.

use std::{collections::BTreeSet, ops::RangeInclusive};

use jiff::{
    ToSpan,
    civil::{Date, date},
};

use super::are_of_one_series;
use crate::{
    days::names::{MONTHS, month},
    numbers::is_digits,
};

/// The day that spreadsheets number 0.
const EPOCH: Date = date(1899, 12, 30);

/// The years from now in which a number is taken for a day. Each such number costs lookups.
const SERIAL_YEARS: RangeInclusive<i16> = -5..=2;

/// The years from now in which a date without a year may have been saved.
const NEAR_YEARS: RangeInclusive<i16> = -1..=1;

/// No date with its time is longer.
const BYTES_MAX: usize = 48;

const SEPARATORS: &str = "-/., 年月日";

// In these formats, `d`, `m` and `y` are the shortest numbers, `D`, `M` and `Y` the padded ones, `w` is the name of
// the month, and `1` the last digit of the year.

/// The defaults of countries. Only these are tried with a time.
const USUAL_DAYS: &str = "Y-M-D|m/d/Y|M/D/Y|m/d/y|M/D/y|D/M/Y|d/m/Y|D/M/y|D.M.Y|D.M.y|D-M-Y|Y/m/d";
const OTHER_DAYS: &str = "Y-m-d|Y/M/D|Y.M.D|Y.m.d|Y. M. D.|Y. m. d.|Y. m. d|Y.M.D.|Y年m月d日|Y年M月D日|y-M-D|y/M/D|y.M.D|\
    d/m/y|d/M/Y|d.m.Y|d.M.Y|d.m.y|d. m. Y|D.M.Y.|d-m-Y|d-m-y|D-M-y|m-d-Y|M-D-Y|m-d-y|M-D-y";
const SHORTEST_DAYS: &str = "d-m-1|m-d-1|d/m/1|m/d/1|d.m.1";
const NAMED_DAYS: &str = "d-w-y|D-w-y|d-w-Y|D-w-Y|d-w.-y|D-w.-y|d w y|D w y|d w Y|D w Y|d w. Y|d. w y|D. w y|d. w Y|\
    D. w Y|D/w/y|D/w/Y|DwY|Dwy|w d, Y|w D, Y|w d Y|Y-w-D";
const MONTHS_OF_YEARS: &str = "Y-M|Y-m|Y/M|Y/m|Y.M|Y.m|M-Y|m-Y|M/Y|m/Y|M.Y|m.Y|Y年m月|Y年M月";
const NAMED_MONTHS: &str = "w-y|w y|w.-y|w. y|w.y|w/y|wy|w-Y|w Y|w.-Y|w. Y|w/Y|wY|w, Y|y-w|Y-w|Y w";
const NAMED_WITHOUT_YEAR: &str =
    "d-w|D-w|d-w.|D-w.|d w|D w|d. w|D. w|d.w|D.w|d/w|D/w|dw|w d|w-d|w-D|w D|wd|wD";
/// People type these, and no spreadsheet saves them. So `1-2` is not `2-1`.
const TYPED_MONTHS: &str = "m-y|M-y|m/y|M/y|m.y|M.y|y-M|y/M";
const TYPED_WITHOUT_YEAR: &str = "m-d|M-D|m-D|d-m|D-M|d-M|m/d|M/D|d/m|D/M|d.m|D.M|d.M|d.m.|D.M.";

/// A day that a text can mean.
#[derive(Clone, Copy)]
struct Reading {
    day: Date,
    form: Form,
}

#[derive(Clone, Copy, PartialEq)]
enum Form {
    Whole,
    /// The number of the day.
    Serial,
    /// A month, which becomes its first day.
    Month,
    WithoutYear,
}

/// A number or a name in a date.
#[derive(Clone, Copy)]
enum Part {
    Number { value: i16, digits: usize },
    Month(i8),
}

#[derive(Clone, Copy)]
struct Time {
    hour: u8,
    minute: u8,
    second: Option<u8>,
}

/// The texts that can mean the same day or time as this one.
pub(super) fn spellings(text: &str, year: i16) -> Vec<String> {
    let (day, time) = split_time(text);
    let readings = readings(day, year);
    let mut texts = Vec::new();
    if let Some(time) = time {
        if day.is_empty() {
            return time.spellings();
        }
        readings.iter().for_each(|reading| texts.extend(time.on(reading.day)));
    }
    if time.is_none_or(Time::is_midnight) {
        let is_typed = day.len() <= "01.02.".len()
            && !day.contains(char::is_alphabetic)
            && !is_digits(day)
            && !parts(day).is_some_and(|parts| parts.iter().any(|part| part.has_four_digits()));
        readings.iter().for_each(|reading| texts.extend(reading.spellings(is_typed, year)));
    }
    // Only with slashes do two countries write the same form in different orders.
    texts.retain(|other| text.contains('/') || !are_of_one_series(text, other));
    texts
}

/// Whether a text that is no number is a date or a time.
pub(super) fn is_date(text: &str) -> bool {
    const LEAP_YEAR: i16 = 2000;
    let (day, time) = split_time(text);
    (time.is_some() && day.is_empty()) || !readings(day, LEAP_YEAR).is_empty()
}

fn readings(text: &str, year: i16) -> Vec<Reading> {
    if is_digits(text) {
        let days = text.parse::<u16>().ok();
        let day = days.and_then(|days| EPOCH.checked_add(i32::from(days).days()).ok());
        let day = day.filter(|day| SERIAL_YEARS.contains(&(day.year() - year)));
        return Vec::from_iter(day.map(|day| Reading { day, form: Form::Serial }));
    }
    let mut found = Vec::new();
    let mut add = |form, year: Option<i16>, month: Part, day: Option<i8>| {
        let day = || Date::new(year?, month.month()?, day?).ok();
        found.extend(day().map(|day| Reading { day, form }));
    };
    // No country writes the month first with points.
    let may_lead = |month: Part| matches!(month, Part::Month(_)) || !text.contains('.');
    match parts(text).unwrap_or_default()[..] {
        [first, second, third] => {
            add(Form::Whole, first.year(), second, third.day());
            add(Form::Whole, third.year(), second, first.day());
            add(Form::Whole, third.year().filter(|_| may_lead(first)), first, second.day());
        }
        [first, second] => {
            for (month, other) in [(first, second), (second, first)] {
                let of_month = other.year().filter(|_| other.day().is_none_or(|day| day > 12));
                add(Form::Month, of_month, month, Some(1));
            }
            for near in NEAR_YEARS.map(|offset| Some(year + offset)) {
                add(Form::WithoutYear, near, second, first.day());
                add(Form::WithoutYear, near.filter(|_| may_lead(first)), first, second.day());
            }
        }
        _ => {}
    }
    found
}

/// `None` if the text has anything but numbers, names of months and separators.
fn parts(text: &str) -> Option<Vec<Part>> {
    let is_separator = |character: char| SEPARATORS.contains(character);
    let mut parts = Vec::new();
    let mut rest = Some(text).filter(|text| text.len() <= BYTES_MAX)?;
    while let Some(first) = rest.chars().next() {
        let ends =
            |next: char| is_separator(next) || next.is_ascii_digit() != first.is_ascii_digit();
        let (word, after) = rest.split_at(rest.find(ends).unwrap_or(rest.len()));
        parts.push(match is_digits(word) {
            true => Part::Number { value: word.parse().ok()?, digits: word.len() },
            false => Part::Month(month(&word.to_lowercase())?),
        });
        rest = after.trim_start_matches(is_separator);
    }
    Some(parts)
}

/// The text before a time at its end, and that time.
fn split_time(text: &str) -> (&str, Option<Time>) {
    let split = || {
        let (front, rest) = text.split_once(':')?;
        let day = front.trim_end_matches(|character: char| character.is_ascii_digit());
        let hour: u8 = front[day.len()..].parse().ok()?;
        let (rest, hour) = match (rest.strip_suffix("AM"), rest.strip_suffix("PM")) {
            (Some(rest), _) => (rest, hour % 12),
            (_, Some(rest)) => (rest, hour % 12 + 12),
            (None, None) => (rest, hour),
        };
        let mut numbers = rest.trim_end().split(':').map(str::parse::<u8>);
        let minute = numbers.next()?.ok()?;
        let second = numbers.next().transpose().ok()?;
        Some((day.trim_end_matches([' ', 'T']), Some(Time { hour, minute, second })))
    };
    split().unwrap_or((text, None))
}

impl Reading {
    fn spellings(self, is_typed: bool, year: i16) -> Vec<String> {
        let Self { day, form } = self;
        let names = MONTHS[usize::from(day.month().unsigned_abs()) - 1];
        let all = abbreviations(names);
        let english = abbreviations(names.split(' ').next().unwrap_or_default());
        let mut texts = vec![(day - EPOCH).get_days().to_string()];
        let mut add = |formats: &str, names: &BTreeSet<String>| {
            for format in formats.split('|') {
                let count = if format.contains('w') { names.len() } else { 1 };
                texts.extend(names.iter().take(count).map(|name| written(format, day, name)));
            }
        };
        add(USUAL_DAYS, &english);
        add(OTHER_DAYS, &english);
        add("Y-M-D 00:00:00|Y-M-DT00:00:00|m/d/Y 0:00|D/M/Y 00:00|D.M.Y 00:00", &english);
        add(NAMED_DAYS, if form == Form::Whole { &all } else { &english });
        if day.year() % 100 < 10 && !is_typed {
            add(SHORTEST_DAYS, &english);
        }
        if day.day() == 1 && form != Form::WithoutYear {
            add(MONTHS_OF_YEARS, &english);
            add(NAMED_MONTHS, &all);
            if !is_typed {
                add(TYPED_MONTHS, &english);
            }
        }
        if NEAR_YEARS.contains(&(day.year() - year)) && form != Form::Month {
            add("m月d日", &english);
            add(NAMED_WITHOUT_YEAR, if form == Form::Serial { &english } else { &all });
            if !is_typed {
                add(TYPED_WITHOUT_YEAR, &english);
            }
        }
        texts
    }
}

impl Part {
    fn has_four_digits(self) -> bool {
        matches!(self, Self::Number { digits: 4, .. })
    }

    fn year(self) -> Option<i16> {
        match self {
            Self::Number { value: value @ 1900..2200, digits: 4 } => Some(value),
            Self::Number { value: value @ ..69, digits: ..=2 } => Some(2000 + value),
            Self::Number { value, digits: 2 } => Some(1900 + value),
            Self::Number { .. } | Self::Month(_) => None,
        }
    }

    fn month(self) -> Option<i8> {
        if let Self::Month(month) = self { Some(month) } else { self.day() }
    }

    fn day(self) -> Option<i8> {
        match self {
            Self::Number { value: value @ 1..=31, digits: ..=2 } => value.try_into().ok(),
            Self::Number { .. } | Self::Month(_) => None,
        }
    }
}

impl Time {
    fn is_midnight(self) -> bool {
        (self.hour, self.minute, self.second.unwrap_or(0)) == (0, 0, 0)
    }

    fn spellings(self) -> Vec<String> {
        let Self { hour, minute, second } = self;
        let half = if hour < 12 { "AM" } else { "PM" };
        let of_half = (hour % 12 + 11) % 12 + 1;
        let mut texts = Vec::new();
        for rest in [format!("{minute:02}"), format!("{minute:02}:{:02}", second.unwrap_or(0))] {
            texts.extend([format!("{hour}:{rest}"), format!("{hour:02}:{rest}")]);
            texts.extend([
                format!("{of_half}:{rest} {half}"),
                format!("{of_half:02}:{rest} {half}"),
            ]);
        }
        texts.dedup();
        texts
    }

    /// Its spellings after a day. A spreadsheet drops the seconds, so without them all are tried.
    fn on(self, day: Date) -> Vec<String> {
        let times = self.spellings();
        let mut texts = Vec::new();
        for day in USUAL_DAYS.split('|').map(|format| written(format, day, "")) {
            texts.extend(times.iter().map(|time| format!("{day} {time}")));
        }
        let Self { hour, minute, second } = self;
        for second in second.map_or(0..=59, |second| second..=second) {
            let with = |mark| format!("{day}{mark}{hour:02}:{minute:02}:{second:02}");
            texts.extend([' ', 'T'].map(with));
        }
        texts.push(format!("{day}T{hour:02}:{minute:02}"));
        texts
    }
}

/// The names, whole and cut to three and four letters.
fn abbreviations(names: &str) -> BTreeSet<String> {
    let cut = |name: &str| [3, 4, usize::MAX].map(|letters| name.chars().take(letters).collect());
    names.split(' ').flat_map(cut).collect()
}

fn written(format: &str, day: Date, month_name: &str) -> String {
    let part = |symbol: char| match symbol {
        'd' => day.day().to_string(),
        'D' => format!("{:02}", day.day()),
        'm' => day.month().to_string(),
        'M' => format!("{:02}", day.month()),
        '1' => (day.year() % 10).to_string(),
        'y' => format!("{:02}", day.year() % 100),
        'Y' => day.year().to_string(),
        'w' => month_name.to_owned(),
        other => other.to_string(),
    };
    format.chars().map(part).collect()
}
