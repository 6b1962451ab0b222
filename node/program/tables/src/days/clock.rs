//! The time of day after a date, with its zone.

use jiff::civil::Time;

/// The names of zones that mean one offset. `CST` and `IST` mean several.
#[rustfmt::skip]
const ZONES: [(&str, &str); 17] = [
    ("z", "Z"), ("utc", "Z"), ("gmt", "Z"), ("wet", "Z"), ("west", "+01:00"), ("cet", "+01:00"), ("cest", "+02:00"),
    ("mez", "+01:00"), ("mesz", "+02:00"), ("eet", "+02:00"), ("eest", "+03:00"), ("est", "-05:00"), ("edt", "-04:00"),
    ("mst", "-07:00"), ("mdt", "-06:00"), ("pst", "-08:00"), ("pdt", "-07:00"),
];

/// What stands after or before a time of twelve hours, each with whether it means the afternoon.
#[rustfmt::skip]
const HALVES: [(&str, bool); 12] = [
    ("am", false), ("pm", true), ("a.m.", false), ("p.m.", true), ("a. m.", false), ("p. m.", true),
    ("午前", false), ("午後", true), ("上午", false), ("下午", true), ("오전", false), ("오후", true),
];

pub(super) struct Clock {
    time: Time,
    /// With its point and all its digits, or empty.
    fraction: String,
    /// `Z`, an offset such as `+01:00`, or empty.
    zone: String,
}

impl Clock {
    /// Reads a whole text in lower case, such as `9:08:01 pm`, `21.08`, `21h08` or `21:08:01,5+0100`.
    pub(super) fn parse(text: &str) -> Option<Self> {
        let half = |text| HALVES.iter().find_map(|(word, it)| Some((*it, after(text, word)?)));
        let before = half(text);
        let mut rest = before.map_or(text, |it| it.1);
        let mut numbers = vec![take_digits(&mut rest)];
        let separator = rest.chars().next().filter(|it| ":.h".contains(*it));
        while numbers.len() < 3
            && let Some(next) = separator.and_then(|it| rest.strip_prefix(it))
        {
            rest = next;
            numbers.push(take_digits(&mut rest));
        }
        if let [basic] = numbers[..]
            && basic.len() == 6
        {
            numbers = vec![&basic[..2], &basic[2..4], &basic[4..]];
        }
        let mut fraction = String::new();
        if let Some(next) = rest.strip_prefix(['.', ',']).filter(|_| numbers.len() == 3) {
            rest = next;
            fraction = format!(".{}", Some(take_digits(&mut rest)).filter(|it| !it.is_empty())?);
        }
        let behind = half(rest.trim_start());
        let rest = behind.map_or(rest.trim_start(), |it| it.1);
        let is_afternoon = before.or(behind).map(|it| it.0);
        let (hour, others) = numbers.split_first()?;
        // `10:00-11:30` is a period.
        if others.len() < 2 && rest.starts_with('-') {
            return None;
        }
        let is_complete = !others.is_empty() || is_afternoon.is_some();
        if !is_complete || hour.len() > 2 || others.iter().any(|it| it.len() != 2) {
            return None;
        }
        let hour = match (hour.parse::<i8>().ok()?, is_afternoon) {
            (hour, None) => hour,
            (hour @ 1..=12, Some(is_afternoon)) => hour % 12 + 12 * i8::from(is_afternoon),
            _ => return None,
        };
        let part = |at: usize| others.get(at).map_or(Some(0), |it| it.parse().ok());
        let time = Time::new(hour, part(0)?, part(1)?, 0).ok()?;
        Some(Self { time, fraction, zone: zone(after(rest, "uhr").unwrap_or(rest))? })
    }

    /// What follows the day in ISO 8601. Midnight without a zone is the day itself, as in a workbook.
    pub(super) fn suffix(&self) -> String {
        let Self { time, fraction, zone } = self;
        let is_whole = fraction.trim_end_matches('0').len() <= 1;
        if *time == Time::midnight() && is_whole && zone.is_empty() {
            String::new()
        } else {
            format!("T{time}{fraction}{zone}")
        }
    }
}

fn after<'t>(text: &'t str, start: &str) -> Option<&'t str> {
    text.strip_prefix(start).map(str::trim_start)
}

fn take_digits<'t>(text: &mut &'t str) -> &'t str {
    let (digits, rest) = text.split_at(text.bytes().take_while(u8::is_ascii_digit).count());
    *text = rest;
    digits
}

/// A zone as RFC 3339 writes it; empty for an empty text.
fn zone(text: &str) -> Option<String> {
    if let Some((_, offset)) = ZONES.iter().find(|(name, _)| *name == text) {
        return Some((*offset).to_owned());
    }
    if text.is_empty() {
        return Some(String::new());
    }
    // JavaScript and Go write the name after the offset.
    let (text, name) = text.split_once(' ').unwrap_or((text, ""));
    let is_name = name.chars().all(|it| it.is_ascii_alphabetic()) && name.len() <= 4
        || name.starts_with('(') && name.ends_with(')');
    let text = after(text, "gmt").or(after(text, "utc")).unwrap_or(text);
    let (sign, mut rest) = text.split_at_checked(1).filter(|it| matches!(it.0, "+" | "-"))?;
    let digits = take_digits(&mut rest);
    let (hours, minutes) = match (digits.len(), rest.strip_prefix(':')) {
        (1 | 2, Some(minutes)) => (digits, minutes),
        (1 | 2, None) if rest.is_empty() => (digits, "00"),
        (4, None) if rest.is_empty() => digits.split_at(2),
        _ => return None,
    };
    let is_valid = hours.parse::<u8>().ok()? <= 14 && ["00", "15", "30", "45"].contains(&minutes);
    (is_valid && is_name).then(|| format!("{sign}{hours:0>2}:{minutes}"))
}
