//! Decides whether a column has dates, and in which order.

use std::collections::HashSet;

use super::{Doubt, Hints, Kind, SERIAL, Text, is_missing, is_serial};
use crate::{
    cells::Cell,
    days::{DateOrder, DateStyle, Years, date, fraction, plain_date},
    json::Json,
    names::Meaning,
    numbers::is_number,
};

/// The kind of a column of dates; `None` for others.
pub(super) fn dates(texts: &[Text<'_>], hints: Hints) -> Result<Option<Kind>, Doubt> {
    let is_rewritten =
        |text: &str| DateOrder::ALL.iter().any(|it| date(text, *it).is_some_and(|it| it != text));
    // Times with fractions of a second stay texts, unless dates above them are rewritten.
    let has_fraction = |text: &str| !fraction(text).is_empty() && is_plain_date(text);
    let first = texts.iter().find(|(_, text)| has_fraction(text) || is_rewritten(text));
    if first.is_some_and(|(_, text)| has_fraction(text)) {
        return Ok(None);
    }
    if let Some(kind) = with_short_years(texts, hints)? {
        return Ok(Some(kind));
    }
    let possible = orders_of(texts);
    let stated = hints.date.map(|it| it.order);
    match (stated, &possible[..], first) {
        (Some(stated), ..) if possible.contains(&stated) => {
            return Ok(Some(Kind::Date(DateStyle::of(stated))));
        }
        (Some(_), [DateOrder::YearMonthDay], _)
            if hints.keeps_timestamps
                && first.is_none_or(|it| is_plain_date(it.1))
                && texts.iter().all(|it| it.1.get(4..5) == Some("-")) =>
        {
            return Ok(None);
        }
        (Some(_), [_, ..], Some(text)) if is_plain_date(text.1) || !is_year_first(text.1) => {
            return Err(Doubt::or_date(
                *text,
                "is a date in another order than that of --date",
                &possible,
            ));
        }
        (_, [order, others @ ..], _) => {
            let differs =
                |text: &str| others.iter().any(|it| date(text, *it) != date(text, *order));
            if let Some(text) = texts.iter().find(|(_, text)| differs(text)) {
                return Err(Doubt::or_date(*text, "can mean two days", &possible));
            }
            return versions(texts, *order, hints.meaning)
                .map_or(Ok(Some(Kind::Date(DateStyle::of(*order)))), Err);
        }
        (_, [], _) => {}
    }
    let orders = DateOrder::ALL.into_iter().filter(|it| stated.is_none_or(|stated| stated == *it));
    // One text among dates would change all assets that were made from the column before.
    let is_date = |text: &str| orders.clone().any(|it| date(text, it).is_some());
    // A column of remarks may have one such as `March 24, 2026`, and no shorter version of it had dates.
    let begins_with_date =
        texts.iter().find(|it| !is_missing(it.1)).is_some_and(|it| !orders_of(&[*it]).is_empty());
    let changes = |text: &str| {
        let is_changed = |read: Option<String>| read.is_some_and(|it| it != text);
        let is_written = begins_with_date && !is_plain_date(text) && is_rewritten(text);
        is_written || orders.clone().any(|it| is_changed(plain_date(text, it)))
    };
    if !texts.iter().any(|(_, text)| changes(text)) {
        return Ok(None);
    }
    Err(match texts.iter().find(|(_, text)| !is_date(text)) {
        Some(text) => Doubt::of(*text, "is no date, and others are"),
        None => Doubt::of(texts[0], "has its day, month and year in another order than others"),
    })
}

/// Whether a text is what programs write for no date: `00.00.0000`, `0000-00-00 00:00:00`, `__/__/____`, SAP's
/// `00000000`, or the day 0 of a spreadsheet.
pub(super) fn is_empty_date(text: &str) -> bool {
    const DAY_ZERO: [&str; 6] =
        ["00.01.1900", "00/01/1900", "1/0/1900", "01/00/1900", "1900-01-00", "00-01-1900"];
    let is_midnight = |time: &str| time.contains(':') && time.chars().all(|c| "0:.Z".contains(c));
    let day = text.rsplit_once([' ', 'T']).filter(|(_, time)| is_midnight(time));
    let day = day.map_or(text, |(day, _)| day);
    let is_blank_part = |part: &str| part.chars().all(|c| "0_- ".contains(c));
    let has_blank_parts =
        |separator| day.matches(separator).count() == 2 && day.split(separator).all(is_blank_part);
    // `0.0.0` is a version, and `--` a line.
    let is_long_enough = day.len() > 5 || day.starts_with(['.', '/']);
    (is_long_enough && ['.', '/', '-'].into_iter().any(has_blank_parts))
        || day == "00000000"
        || DAY_ZERO.contains(&day)
}

fn is_plain_date(text: &str) -> bool {
    DateOrder::ALL.iter().any(|it| plain_date(text, *it).is_some())
}

fn is_year_first(text: &str) -> bool {
    text.bytes().take_while(u8::is_ascii_digit).count() == 4
}

/// The orders in which all texts are dates, if a flag says that they are.
fn stated_orders(texts: &[Text<'_>]) -> Vec<DateOrder> {
    let of_all = |order: &DateOrder| {
        let style = DateStyle { order: *order, years: Years::ANY };
        texts.iter().all(|(_, text)| style.read(text).is_some())
    };
    DateOrder::ALL.into_iter().filter(of_all).collect()
}

/// The kind of a column of dates with one such as `3/24/26`, which only a flag gives its order and its century.
/// `1.2.10` may be a version.
fn with_short_years(texts: &[Text<'_>], hints: Hints) -> Result<Option<Kind>, Doubt> {
    let Some(top) = texts.iter().find(|it| !is_missing(it.1)).copied() else {
        return Ok(None);
    };
    let is_short = |it: &Text<'_>| {
        !is_number(it.1) && orders_of(&[*it]).is_empty() && !stated_orders(&[*it]).is_empty()
    };
    // Below a text or a date of ISO 8601, earlier releases have left such a value as it is.
    let found = if orders_of(&[top]).is_empty() || is_year_first(top.1) {
        Some(top).filter(is_short)
    } else {
        texts.iter().copied().find(is_short)
    };
    let Some(first @ (_, text)) = found else { return Ok(None) };
    let is_surely_date = text.contains(|it: char| it == ':' || it.is_alphabetic());
    let is_like_date =
        is_surely_date || text.contains('/') || text.contains('.') && text.len() == 8;
    match hints.date {
        _ if hints.meaning == Meaning::Identifier => Ok(None),
        Some(style) if is_like_date => stated_dates(texts, style).map(Some),
        _ if is_surely_date || hints.meaning == Meaning::Date => {
            let present = Vec::from_iter(texts.iter().copied().filter(|it| !is_missing(it.1)));
            let doubt = Doubt::or_date(
                first,
                "may be a date whose order or century is open",
                &stated_orders(&present),
            );
            Err(Doubt { needs_column: true, ..doubt })
        }
        _ => Ok(None),
    }
}

/// The kind of a column that `--date` names.
pub(crate) fn kind_of_dates(cells: &[(u64, &Cell)], style: DateStyle) -> Result<Kind, Doubt> {
    let is_decided = |cell: &Cell| cell.is_void() || matches!(cell, Cell::Typed(Json::String(_)));
    let texts = cells.iter().filter(|(_, cell)| !is_decided(cell));
    stated_dates(&Vec::from_iter(texts.map(|(row, cell)| (*row, cell.shown()))), style)
}

fn stated_dates(texts: &[Text<'_>], style: DateStyle) -> Result<Kind, Doubt> {
    let Some(other) = texts.iter().copied().find(|it| style.read(it.1).is_none()) else {
        return Ok(Kind::Date(style));
    };
    let name = style.order.name();
    let orders = stated_orders(texts);
    let doubt = if (DateStyle { years: Years::ANY, ..style }).read(other.1).is_some() {
        let what =
            format!("can be in two centuries: {name},1950 in --date means the years 1950 to 2049");
        Doubt::of(other, &what)
    } else if !orders.is_empty() {
        Doubt::or_date(other, "is a date in another order than that of --date", &orders)
    } else if is_serial(other.1) {
        Doubt::of(other, SERIAL)
    } else {
        Doubt::of(other, &format!("is no date in the order {name}, which --date asks for"))
    };
    Err(Doubt { needs_column: true, ..doubt })
}

/// A value of a column of texts that seem to be dates, and are not written as in ISO 8601.
pub(crate) fn unread_date<'c>(cells: &[(u64, &'c Cell)], meaning: Meaning) -> Option<&'c str> {
    let texts = cells.iter().map(|(row, cell)| (*row, cell.shown()));
    let texts = Vec::from_iter(texts.filter(|(_, text)| !text.is_empty() && !is_missing(text)));
    let is_iso = |text: &str| is_year_first(text) && text.get(4..5) == Some("-");
    texts.first().filter(|(_, text)| !is_iso(text))?;
    let is_like_date = |text: &Text<'_>| {
        let runs = text.1.split(|it: char| !it.is_ascii_digit()).filter(|it| !it.is_empty());
        match meaning {
            Meaning::Date => runs.count() >= 3 && text.1.len() <= 60,
            Meaning::Unknown | Meaning::Quantity => {
                !is_number(text.1) && !stated_orders(&[*text]).is_empty()
            }
            Meaning::Identifier => false,
        }
    };
    let dates = Vec::from_iter(texts.iter().copied().filter(is_like_date).map(|(_, text)| text));
    // `1.2.10` is rather a version, and `22.2.18` or `1.02.18` a date.
    let is_no_version = |text: &&str| text.len() > "1.2.10".len() || !text.contains('.');
    let seems_so = 2 * dates.len() > texts.len()
        && (meaning == Meaning::Date || dates.iter().any(is_no_version));
    dates.first().copied().filter(|_| seems_so)
}

/// The doubt about dates that may be identifiers, as `10.2.2019` is under the name `firmware`.
fn versions(texts: &[Text<'_>], order: DateOrder, meaning: Meaning) -> Option<Doubt> {
    // No version has a name of a month, or a time with twelve hours or a zone.
    let is_written = |text: &str| {
        !is_plain_date(text)
            && text.contains(|it: char| it == ':' || it == ' ' || it.is_alphabetic())
    };
    if meaning != Meaning::Identifier && texts.iter().any(|it| is_written(it.1)) {
        return None;
    }
    let has_part = |text: &str, is_it: fn(&str) -> bool| text.split('.').any(is_it);
    let is_only_date =
        |text: &str| text.contains(':') || has_part(text, |part| part.starts_with('0'));
    // The versions of a list share their first parts, and days spread over the month.
    let days: HashSet<u8> =
        texts.iter().filter_map(|it| it.1.split('.').next()?.parse().ok()).collect();
    let is_spread = days.len() > 2 && days.iter().any(|day| *day > 12);
    let mut rewritten = texts.iter().filter(|it| date(it.1, order).as_deref() != Some(it.1));
    // Shelves and files are numbered like `12-3-2019`.
    let is_code =
        |(_, text): &&Text<'_>| !text.contains(':') && text.split('-').any(|part| part.len() == 1);
    let doubtful = match meaning {
        Meaning::Date => None,
        Meaning::Identifier => rewritten.next(),
        _ if texts.iter().any(|it| is_code(&it)) => texts.iter().find(is_code),
        _ if is_spread || texts.iter().any(|(_, text)| is_only_date(text)) => None,
        _ => texts.iter().find(|(_, text)| has_part(text, |part| part.len() == 1)),
    };
    Some(Doubt::or_date(*doubtful?, "may be a version or a code", &[order]))
}

/// Whether only `--date` shows that these texts are dates and no codes.
pub(crate) fn may_be_codes(texts: &[Text<'_>], meaning: Meaning) -> bool {
    matches!(orders_of(texts)[..], [order] if versions(texts, order, meaning).is_some())
}

/// The orders in which all texts are dates.
pub(crate) fn orders_of(texts: &[Text<'_>]) -> Vec<DateOrder> {
    let of_all = |order: &DateOrder| texts.iter().all(|(_, text)| date(text, *order).is_some());
    DateOrder::ALL.into_iter().filter(|order| !texts.is_empty() && of_all(order)).collect()
}
