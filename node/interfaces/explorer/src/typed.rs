//! The types of fields, and the numbers, days and times that people type for them.
//!
//! The importer's readers are in a later layer. They also learn a country's spelling from a whole column, and here there
//! is a single value. So a spelling is read only if it has one meaning in all countries.

use cairn_api_types::time::{Moment, TimeError, Zone};
use cairn_ledger::json::Value;

/// The type of a field's values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FieldType {
    Text,
    /// `9:30`, without a day.
    TimeOfDay,
    Boolean,
    Date,
    /// A day with a time of day.
    Time,
    /// A number in a string.
    Decimal,
    Number,
}

/// Why a typed value is refused. It continues a sentence that begins with the value, and has an example.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Unreadable(pub(super) String);

/// A year, a month, a day or an instant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Span {
    /// As in ISO 8601, without a zone.
    pub(super) start: String,
    /// Its first and its last day, or twice the instant, as literals of a filter. Each names its zone.
    pub(super) ends: [String; 2],
    /// The zone in which a filter reads them.
    zone: Zone,
}

impl FieldType {
    /// The type that most of these values have. `None` if none is a filled text, a number or a boolean.
    pub(super) fn of_values<'v>(values: impl Iterator<Item = &'v Value<'v>>) -> Option<Self> {
        let values = Vec::from_iter(values);
        let is_code = |text: &str| is_digits(text) && text.len() > 1 && text.starts_with('0');
        let has_codes = values.iter().filter_map(|value| value.as_str()).any(is_code);
        let types = Vec::from_iter(values.into_iter().filter_map(Self::of_value));
        let count = |wanted: Self| types.iter().filter(|found| **found == wanted).count();
        let (texts, decimals) = match has_codes {
            true => (count(Self::Text) + count(Self::Decimal), 0),
            false => (count(Self::Text), count(Self::Decimal)),
        };
        let number = if decimals > count(Self::Number) { Self::Decimal } else { Self::Number };
        let date = if count(Self::Time) > 0 { Self::Time } else { Self::Date };
        // Of equal counts, the last wins.
        let counts = [
            (Self::Text, texts),
            (Self::TimeOfDay, count(Self::TimeOfDay)),
            (Self::Boolean, count(Self::Boolean)),
            (date, count(Self::Date) + count(Self::Time)),
            (number, count(Self::Number) + decimals),
        ];
        let (most_frequent, most) = counts.into_iter().max_by_key(|(_, count)| *count)?;
        (most > 0).then_some(most_frequent)
    }

    pub(super) fn of_value(value: &Value<'_>) -> Option<Self> {
        match value {
            Value::Number(_) => Some(Self::Number),
            Value::Bool(_) => Some(Self::Boolean),
            Value::String(text) if text.trim().is_empty() => None,
            Value::String(text) => Some(Self::of_text(text)),
            Value::Null | Value::Array(_) | Value::Object(_) => None,
        }
    }

    fn of_text(text: &str) -> Self {
        let unsigned = text.strip_prefix('-').unwrap_or(text);
        if unsigned.splitn(2, '.').all(is_digits) {
            return Self::Decimal;
        }
        // Only this spelling sorts as the times do.
        let begins_with = |start: &str, bytes| start.get(..bytes) == text.get(..bytes);
        match (span(text), time_of_day(text)) {
            (Ok(span), _)
                if span.start.len() >= DAY_BYTES && begins_with(&span.start, DAY_BYTES) =>
            {
                if span.has_time() { Self::Time } else { Self::Date }
            }
            (_, Ok(time)) if time == text => Self::TimeOfDay,
            _ => Self::Text,
        }
    }

    /// Its name in `fields.js`.
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Text => "string",
            Self::TimeOfDay => "time",
            Self::Boolean => "boolean",
            Self::Date => "date",
            Self::Time => "date-time",
            Self::Decimal => "decimal",
            Self::Number => "number",
        }
    }
}

/// The length of `2027-01-31`.
pub(super) const DAY_BYTES: usize = 10;

impl Span {
    pub(super) fn has_time(&self) -> bool {
        self.start.len() > DAY_BYTES
    }

    /// Its meaning for a field of times, or for one of days.
    pub(super) fn in_words(&self, has_times: bool) -> String {
        let Self { start, zone, .. } = self;
        let unit = match start.len() {
            4 => "the whole year",
            7 => "the whole month",
            DAY_BYTES if has_times => "the whole day",
            DAY_BYTES => "the day",
            _ => "the time",
        };
        let start = start.replace('T', " ");
        if has_times { format!("{unit} {start} in {zone}") } else { format!("{unit} {start}") }
    }
}

/// A number as JSON writes it, with all its digits. A single point is the decimal mark, as in the cells of a table.
pub(super) fn number(typed: &str) -> Result<String, Unreadable> {
    let wrong = || Unreadable("is no number. Write one such as 1250.5".to_owned());
    let (sign, unsigned) = match typed.strip_prefix(['-', '−']) {
        Some(unsigned) => ("-", unsigned),
        None => ("", typed.strip_prefix('+').unwrap_or(typed)),
    };
    let (whole, fraction) = match unsigned.rfind(['.', ',']) {
        Some(at) if unsigned.matches(&unsigned[at..=at]).count() == 1 => {
            (&unsigned[..at], Some(&unsigned[at + 1..]))
        }
        _ => (unsigned, None),
    };
    if let Some(doubt) = two_meanings(typed, ',') {
        return Err(doubt);
    }
    let is_separator = |c: char| matches!(c, '.' | ',' | '\'' | '’') || c.is_whitespace();
    let groups: Vec<&str> = match whole.chars().find(|c| is_separator(*c)) {
        Some(separator) => whole.split(separator).collect(),
        None => vec![whole],
    };
    let is_whole = match &groups[..] {
        [""] => fraction.is_some(),
        [digits] => is_digits(digits),
        groups => are_thousands(groups),
    };
    if !is_whole || !fraction.is_none_or(is_digits) {
        return Err(wrong());
    }
    let fraction = fraction.map(|digits| format!(".{digits}")).unwrap_or_default();
    Ok(format!("{sign}{:0>1}{fraction}", groups.concat().trim_start_matches('0')))
}

/// The refusal of a number such as `1,250`, whose only mark may separate thousands or decimals.
pub(super) fn two_meanings(typed: &str, mark: char) -> Option<Unreadable> {
    let (front, end) = typed.split_once(mark)?;
    are_thousands(&[front.trim_start_matches(['-', '−', '+']), end]).then(|| {
        let fraction = format!("{front}.{end}");
        let fraction = fraction.trim_end_matches('0').trim_end_matches('.');
        // A further zero takes the doubt from a point before three digits.
        let zero = if !end.ends_with('0') { "0" } else { "" };
        Unreadable(format!("has two meanings. Write {front}{end} or {fraction}{zero}"))
    })
}

pub(super) fn boolean(typed: &str) -> Result<bool, Unreadable> {
    match typed.to_lowercase().as_str() {
        "true" | "yes" => Ok(true),
        "false" | "no" => Ok(false),
        _ => Err(Unreadable("is neither true nor false. Write one of these".to_owned())),
    }
}

/// `09:30` or `09:30:15.25`.
pub(super) fn time_of_day(typed: &str) -> Result<String, Unreadable> {
    let padded = if typed.find(':') == Some(1) { format!("0{typed}") } else { typed.to_owned() };
    let is_valid = padded.contains(':')
        && padded.chars().all(is_clock_char)
        && Moment::parse(&format!("2027-01-31T{padded}"), Zone::UTC).is_ok();
    let wrong = || Unreadable("is no time of day. Write one such as 14:30".to_owned());
    is_valid.then_some(padded).ok_or_else(wrong)
}

/// A year, a month, or a day that a time of day and a zone may follow. Only the day and the hour are spelled anew. The zone
/// goes to the parser of filters as it is typed, and is UTC if there is none.
pub(super) fn span(typed: &str) -> Result<Span, Unreadable> {
    let wrong = || {
        Unreadable("is no date. Write one such as 2027-01-31 or 2027-01-31 14:30+01:00".to_owned())
    };
    let is_year = typed.len() == 4 && is_digits(typed);
    if is_year || typed.len() == 7 && is_day(&format!("{typed}-01")) {
        let [first, last] = ["01", "12"]
            .map(|month| if is_year { format!("{typed}-{month}") } else { typed.to_owned() });
        let last_day = (29..=31).rfind(|day| is_day(&format!("{last}-{day}"))).unwrap_or(28);
        let ends = [format!("{first}-01[UTC]"), format!("{last}-{last_day}[UTC]")];
        return Ok(Span { start: typed.to_owned(), ends, zone: Zone::UTC });
    }
    let (day, rest) = typed.split_at(typed.find([' ', 'T', 't', '[']).unwrap_or(typed.len()));
    let day = match &days(day)[..] {
        [] => return Err(wrong()),
        [day] => day.clone(),
        days => return Err(Unreadable(format!("has two meanings. Write {}", days.join(" or ")))),
    };
    let rest = rest.strip_prefix(['T', 't']).unwrap_or(rest).trim_start();
    let (time, zone) = rest.split_at(rest.find(|c| !is_clock_char(c)).unwrap_or(rest.len()));
    let start = match time {
        "" => day,
        time => format!("{day}T{}", time_of_day(time).map_err(|_| wrong())?),
    };
    let end = format!("{start}{}", if zone.is_empty() { "[UTC]" } else { zone });
    let moment = Moment::parse(&end, Zone::UTC).map_err(|error| match error {
        TimeError::NoTime => wrong(),
        other => Unreadable(format!("cannot be read: {other}")),
    })?;
    Ok(Span { start, ends: [end.clone(), end], zone: moment.zone.ok_or_else(wrong)? })
}

/// The days of the calendar that a text can mean. With points, no country writes the month first.
pub(super) fn days(typed: &str) -> Vec<String> {
    let Some(separator) = typed.chars().find(|c| matches!(c, '-' | '/' | '.')) else {
        return Vec::new();
    };
    let orders = match Vec::from_iter(typed.split(separator))[..] {
        [year, month, day] if year.len() == 4 => vec![[year, month, day]],
        [day, month, year] if separator == '.' => vec![[year, month, day]],
        [first, second, year] => vec![[year, second, first], [year, first, second]],
        _ => Vec::new(),
    };
    let written =
        orders.into_iter().map(|[year, month, day]| format!("{year}-{month:0>2}-{day:0>2}"));
    let mut days = Vec::from_iter(written.filter(|day| is_day(day)));
    days.dedup();
    days
}

fn is_day(text: &str) -> bool {
    text.len() == DAY_BYTES
        && text.split('-').map(str::len).eq([4, 2, 2])
        && Moment::parse(text, Zone::UTC).is_ok()
}

fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

fn is_clock_char(c: char) -> bool {
    c.is_ascii_digit() || matches!(c, ':' | '.')
}

fn are_thousands(groups: &[&str]) -> bool {
    let [first, later @ ..] = groups else { return false };
    groups.iter().all(|group| is_digits(group))
        && first.len() <= 3
        && !first.starts_with('0')
        && later.iter().all(|group| group.len() == 3)
}

#[cfg(test)]
mod tests {
    use cairn_ledger::json::{self, Strictness};

    use super::*;

    fn outcome(read: Result<String, Unreadable>) -> String {
        read.unwrap_or_else(|Unreadable(why)| why)
    }

    #[test]
    fn a_number_is_read_only_if_it_has_one_meaning() {
        #[rustfmt::skip]
        let table = [
            ("20,5", "20.5"), ("−0,250", "-0.250"), ("+007", "7"), (".5", "0.5"), ("1.10", "1.10"), ("1250,000", "1250.000"),
            ("1,250.00", "1250.00"), ("1.250,5", "1250.5"), ("1 250", "1250"), ("1'250.5", "1250.5"), ("1.250.000", "1250000"),
            ("12345678901234567890123", "12345678901234567890123"),
            ("1,250", "has two meanings. Write 1250 or 1.25"), ("1,255", "has two meanings. Write 1255 or 1.2550"), ("-12,000", "has two meanings. Write -12000 or -12"),
        ];
        for (typed, expected) in table {
            assert_eq!(outcome(number(typed)), expected, "{typed}");
        }
        for typed in [
            "",
            "-",
            ".",
            "1,2,3",
            "1.2.3",
            "1,25.0",
            "1 25",
            "5.",
            "€5",
            "1.250,000.5",
            "01.01.2027",
            "٣",
        ] {
            assert!(outcome(number(typed)).starts_with("is no number"), "{typed}");
        }
    }

    #[test]
    fn a_date_is_read_only_if_it_has_one_meaning() {
        #[rustfmt::skip]
        let table = [
            ("1.2.2027", "2027-02-01"), ("2027/2/1", "2027-02-01"), ("24/12/1926", "1926-12-24"), ("12/24/2026", "2026-12-24"),
            ("01/01/2027", "2027-01-01"), ("2027-02", "2027-02"), ("2027", "2027"), ("9999-12-31", "9999-12-31"),
            ("1.2.2027 9:30", "2027-02-01T09:30"), ("2027-02-01T09:30:00.5+01:00", "2027-02-01T09:30:00.5"),
            ("01/02/2027", "has two meanings. Write 2027-02-01 or 2027-01-02"),
        ];
        for (typed, expected) in table {
            assert_eq!(outcome(span(typed).map(|span| span.start)), expected, "{typed}");
        }
        for typed in [
            "30.02.2027",
            "1.2.27",
            "2027-13",
            "20270201",
            "2027-02-01 25:00",
            "2027-02-01 2:30 pm",
            "é-é-éé",
        ] {
            assert!(span(typed).unwrap_err().0.starts_with("is no date"), "{typed}");
        }
    }

    #[test]
    fn a_field_has_the_type_of_most_values() {
        #[rustfmt::skip]
        let table = [
            (r#"[1, "1200", "n/a", ""]"#,                     Some(FieldType::Number)),
            (r#"["20.00", "100.50"]"#,                        Some(FieldType::Decimal)),
            (r#"["0018", "1200", "1300"]"#,                   Some(FieldType::Text)),
            (r#"["+420123456789"]"#,                          Some(FieldType::Text)),
            (r#"["2027-01-01", null]"#,                       Some(FieldType::Date)),
            (r#"["2027-01-01", "2027-01-01 10:00:00+01:00"]"#, Some(FieldType::Time)),
            (r#"["24.12.2026"]"#,                             Some(FieldType::Text)),
            (r#"["09:30"]"#,                                  Some(FieldType::TimeOfDay)),
            (r#"[null, "", {}]"#,                             None),
        ];
        for (text, expected) in table {
            let values = json::parse(text.as_bytes(), Strictness::Strict).unwrap();
            assert_eq!(FieldType::of_values(values.as_array().unwrap().iter()), expected, "{text}");
        }
    }
}
