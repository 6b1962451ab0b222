//! The dates that programs write for people: with the name of a month, a weekday, twelve hours or a zone.

use jiff::civil::Date;

use super::{DateOrder, DateStyle, Years, clock::Clock, names};
use crate::numbers::is_digits;

/// Longer texts are no dates, and are not searched for one.
const BYTES_MAX: usize = 100;

/// Words between the parts of a date, and between a date and its time.
const FILLERS: [&str; 20] = [
    "st", "nd", "rd", "th", "er", "of", "the", "de", "del", "den", "г", "года", "r", "at", "um",
    "à", "a", "las", "alle", "kl",
];

/// What follows the year, the month and the day in Chinese, Japanese and Korean.
const UNITS: [[char; 2]; 3] = [['年', '년'], ['月', '월'], ['日', '일']];

pub(super) fn date(value: &str, style: DateStyle) -> Option<String> {
    if value.len() > BYTES_MAX || !value.contains(|it: char| it.is_ascii_digit()) {
        return None;
    }
    let text = Vec::from_iter(value.split_whitespace()).join(" ").to_lowercase();
    let text = with_time_last(&text).unwrap_or(text);
    if let Some(day) = day(&text, style) {
        return Some(day.to_string());
    }
    text.match_indices([' ', 't']).find_map(|(at, separator)| {
        let time = &text[at + 1..];
        // Only ISO 8601 writes a time as six digits.
        let is_number = separator == " " && time.bytes().take_while(u8::is_ascii_digit).count() > 2;
        let clock = Clock::parse(time).filter(|_| !is_number)?;
        Some(format!("{}{}", day(&text[..at], style)?, clock.suffix()))
    })
}

/// C, Java and `date` end with the year: `tue mar 24 21:08:01 utc 2026`.
fn with_time_last(text: &str) -> Option<String> {
    let words = Vec::from_iter(text.split(' '));
    let [weekday, month, day, time, zone @ .., year] = &words[..] else { return None };
    let is_it = time.contains(':') && year.len() == 4 && names::month(month).is_some();
    is_it.then(|| format!("{weekday} {month} {day} {year} {time} {}", zone.join(" ")))
}

/// A day, perhaps after its weekday, which must be the right one.
fn day(text: &str, style: DateStyle) -> Option<Date> {
    let text = text.trim_end_matches([',', ' ']).trim_end_matches(" -");
    let alone = |text| numeric(text, style).or_else(|| with_month(text, style));
    alone(text).or_else(|| {
        let (weekday, rest) = text.split_once(' ')?;
        alone(rest).filter(|it| names::is_weekday_of(weekday.trim_end_matches([',', '.']), *it))
    })
}

/// `3/24/26`, `24. 3. 2026`, `2026年3月24日` or `20260324`.
fn numeric(text: &str, DateStyle { order, years }: DateStyle) -> Option<Date> {
    if let Some((year, rest)) = text.split_once(UNITS[0]) {
        let (month, day) = rest.split_once(UNITS[1])?;
        return of_parts([year, month.trim(), day.strip_suffix(UNITS[2])?.trim()], Years::Whole);
    }
    let mut text = text;
    while let Some((front, _)) =
        text.rsplit_once(' ').filter(|it| FILLERS.contains(&it.1.trim_end_matches('.')))
    {
        text = front;
    }
    let is_stated = years != Years::Whole;
    let parts = match text.chars().find(|it| !it.is_ascii_digit()) {
        None if text.len() == 8 && is_stated => match order {
            DateOrder::YearMonthDay => vec![&text[..4], &text[4..6], &text[6..]],
            _ => vec![&text[..2], &text[2..4], &text[4..]],
        },
        Some('.') if order == DateOrder::MonthDayYear && !is_stated => return None,
        Some('.') => text.strip_suffix('.').unwrap_or(text).split('.').map(str::trim).collect(),
        Some(separator @ ('-' | '/')) => text.split(separator).collect(),
        _ => return None,
    };
    let [first, second, third] = parts[..] else { return None };
    let parts = match order {
        DateOrder::YearMonthDay => [first, second, third],
        DateOrder::DayMonthYear => [third, second, first],
        DateOrder::MonthDayYear => [third, first, second],
    };
    of_parts(parts, years)
}

/// `march 24th, 2026`, `24-mar-26`, `24mar2026` or `24 de marzo de 2026`. A year of two digits is last, unless
/// the order says otherwise.
fn with_month(text: &str, DateStyle { order, years }: DateStyle) -> Option<Date> {
    let mut numbers = Vec::new();
    let mut month = None;
    let mut rest = text;
    while let Some(first) = rest.chars().next() {
        let is_alike =
            |it: char| it.is_ascii_digit() == first.is_ascii_digit() && it.is_alphanumeric();
        let end = rest.find(|it| !is_alike(it)).unwrap_or(rest.len()).max(first.len_utf8());
        let (token, later) = rest.split_at(end);
        match first {
            '0'..='9' => numbers.push(token),
            ' ' | ',' | '.' | '-' | '/' => {}
            _ if !numbers.is_empty() && FILLERS.contains(&token) || token == "den" => {}
            _ if month.is_none() => month = Some(names::month(token)?),
            _ => return None,
        }
        rest = later;
    }
    let month = month?.to_string();
    match numbers[..] {
        [year, day] if year.len() == 4 || day.len() < 4 && order == DateOrder::YearMonthDay => {
            of_parts([year, &month, day], years)
        }
        [day, year] => of_parts([year, &month, day], years),
        _ => None,
    }
}

fn of_parts([year, month, day]: [&str; 3], years: Years) -> Option<Date> {
    if ![year, month, day].into_iter().all(is_digits) || month.len() > 2 || day.len() > 2 {
        return None;
    }
    let year = match year.len() {
        4 => year.parse().ok()?,
        2 => years.of_short(year.parse().ok()?)?,
        _ => return None,
    };
    Date::new(year, month.parse().ok()?, day.parse().ok()?).ok()
}
