//! Decides what the values of a column are. A spreadsheet does not say it: `1,234` is a thousand in one
//! country and a little more than one in another. What is ambiguous is a doubt, never a guess.

use std::{
    collections::{HashMap, HashSet},
    ops::Range,
};

use super::{
    cells::{Cell, Origin},
    days::{DateOrder, date},
    names::Meaning,
    numbers::{Decimal, is_number, is_shortened, number, stated_number},
};
use crate::cli::json::Json;

/// What spreadsheets of several languages save in place of a result.
const ERRORS: &str = "#N/A #DIV/0! #REF! #VALUE! #NAME? #NUM! #NULL! #SPILL! #CALC! #ERROR! #NV #WERT! \
    #BEZUG! #ZAHL! #VALEUR! #NOM? #NOMBRE! #N/D #¡VALOR! #¡REF! #¡DIV/0! #¿NOMBRE? #VALOR! #VALORE! #RIF! \
    #N/B #WAARDE! #Н/Д #ЗНАЧ! #ДЕЛ/0! #ССЫЛКА!";

/// What people write for a number that is missing.
const MISSING: [&str; 9] = ["n/a", "na", "nan", "null", "none", "nil", "unknown", "tbd", "k.a."];

/// The numbers of spreadsheets for the days from 1990 to 2040.
const RECENT_DAYS: Range<u32> = 32_874..51_136;

/// What the values of a column become.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Text,
    /// Of each value its own, which a workbook has.
    Own,
    Number(Decimal),
    Date(DateOrder),
    Boolean,
}

/// What decides where the values do not.
#[derive(Clone, Copy, Debug)]
pub(super) struct Hints {
    pub(super) decimal: Option<Decimal>,
    pub(super) date: Option<DateOrder>,
    pub(super) meaning: Meaning,
    /// Whether `--number` names the column.
    pub(super) is_number: bool,
}

/// Why a column has no kind. `--text` decides every doubt.
#[derive(Debug)]
pub(super) struct Doubt {
    pub(super) why: String,
    /// Whether `--number` decides it too.
    pub(super) may_be_number: bool,
}

/// A text, and the number of its row.
type Text<'a> = (u64, &'a str);

impl Kind {
    /// The value; `None` for an empty cell.
    pub(super) fn json(self, cell: &Cell) -> Option<Json> {
        let text = cell.shown();
        let typed = match (self, cell) {
            (_, Cell::Empty) => return None,
            (Self::Text, _) => None,
            (_, Cell::Typed(value)) => Some(value.clone()),
            (Self::Own, _) => None,
            (Self::Boolean, _) => Some(Json::Bool(text.eq_ignore_ascii_case("true"))),
            (Self::Number(decimal), _) => stated_number(text, decimal).map(Json::Number),
            (Self::Date(order), _) => date(text, order).map(Json::String),
        };
        Some(typed.unwrap_or_else(|| text.into()))
    }
}

impl Doubt {
    fn of((row, value): Text<'_>, what: &str) -> Self {
        Self { why: format!("row {row}: {value:?} {what}"), may_be_number: false }
    }

    fn or_number(text: Text<'_>, what: &str) -> Self {
        Self { may_be_number: true, ..Self::of(text, what) }
    }
}

/// The kind of the filled cells of a column together, each with the number of its row.
pub(super) fn kind_of(cells: &[(u64, &Cell)], hints: Hints) -> Result<Kind, Doubt> {
    let select = |is_wanted: fn(&Cell) -> bool| -> Vec<Text<'_>> {
        let wanted = cells.iter().filter(|(_, cell)| is_wanted(cell));
        wanted.map(|(row, cell)| (*row, cell.shown())).collect()
    };
    let texts = select(|cell| matches!(cell, Cell::Text(..)));
    let numbers = select(|cell| matches!(cell, Cell::Typed(Json::Number(_))));
    let times = select(|cell| matches!(cell, Cell::Typed(Json::String(_))));
    let formatted = select(|cell| matches!(cell, Cell::Text(_, Origin::Formatted)));
    if hints.is_number {
        return if texts.is_empty() { Ok(Kind::Own) } else { stated_numbers(&texts, hints) };
    }
    if let (Some(number), false) = (numbers.first(), times.is_empty()) {
        return Err(Doubt::or_number(*number, "is a number, and others are dates or times"));
    }
    let is_serial = |(_, cell): &(u64, &Cell)| {
        let days = cell.shown().split(['.', ',']).next().and_then(|days| days.parse().ok());
        days.is_some_and(|days| RECENT_DAYS.contains(&days))
    };
    if let [(row, first), ..] = cells
        && hints.meaning == Meaning::Date
        && formatted.is_empty()
        && cells.iter().all(is_serial)
    {
        let what =
            "may be a date as a spreadsheet counts it: format the column as dates, and save again";
        return Err(Doubt::or_number((*row, first.shown()), what));
    }
    match (&texts[..], &formatted[..], &numbers[..]) {
        ([], ..) => return Ok(Kind::Own),
        (_, [_, ..], []) => return Ok(Kind::Text),
        _ => {}
    }
    if let Some(error) = texts.iter().find(|(_, text)| is_error(text)) {
        return Err(Doubt::of(*error, "is an error of a spreadsheet: correct it"));
    }
    let kind = kind_of_texts(&texts, hints, has_words(cells))?;
    let is_marked = |cell: &Cell| matches!(cell, Cell::Text(_, Origin::Quoted | Origin::Stored));
    match (kind, formatted.first()) {
        (Kind::Number(_), Some(text)) => {
            Err(Doubt::or_number(*text, "is formatted as text, and others are numbers"))
        }
        (Kind::Number(_), None)
            if hints.meaning != Meaning::Quantity && cells.iter().all(|it| is_marked(it.1)) =>
        {
            Err(Doubt::or_number(texts[0], "looks like a number, and the file has it as a text"))
        }
        (Kind::Number(_), None) => Ok(kind),
        _ if numbers.is_empty() || has_words(cells) => Ok(kind),
        _ => Err(no_number(&texts)),
    }
}

fn kind_of_texts(texts: &[Text<'_>], hints: Hints, has_words: bool) -> Result<Kind, Doubt> {
    let is_boolean = |text: &str| ["true", "false"].iter().any(|it| it.eq_ignore_ascii_case(text));
    if texts.iter().all(|(_, text)| is_boolean(text)) {
        return Ok(Kind::Boolean);
    }
    if let Some(kind) = dates(texts, hints)? {
        return Ok(kind);
    }
    if let Some(text) = texts.iter().find(|(_, text)| is_shortened(text)) {
        let what = "is how a spreadsheet shortens long numbers: format the column as text or without an \
                    exponent, and save again";
        return Err(Doubt {
            may_be_number: no_number(texts).may_be_number,
            ..Doubt::of(*text, what)
        });
    }
    match texts.iter().filter(|(_, text)| is_number(text)).count() {
        numbers if numbers == texts.len() => {
            let decimal = decimal_of(texts, hints, number)?;
            identifiers(texts, decimal, hints).map_or(Ok(Kind::Number(decimal)), Err)
        }
        0 => Ok(Kind::Text),
        _ if has_words => Ok(Kind::Text),
        // A column of numbers that gets one text would change all assets that were made from it before.
        _ => Err(no_number(texts)),
    }
}

/// Whether the first value and most others are words, as in a list of titles that has `1984`. No shorter
/// version of such a file had a column of numbers.
fn has_words(cells: &[(u64, &Cell)]) -> bool {
    let is_word = |(_, cell): &(u64, &Cell)| {
        let is_missing = MISSING.iter().any(|it| it.eq_ignore_ascii_case(cell.shown()));
        matches!(cell, Cell::Text(text, _) if text.starts_with(char::is_alphabetic) && !is_missing)
    };
    cells.first().is_some_and(is_word)
        && 2 * cells.iter().filter(|cell| is_word(cell)).count() > cells.len()
}

fn is_error(text: &str) -> bool {
    let is_too_narrow = text.len() > 3 && text.bytes().all(|byte| byte == b'#');
    text.starts_with('#') && (is_too_narrow || ERRORS.split_whitespace().any(|it| it == text))
}

fn is_stated_number(text: &str) -> bool {
    Decimal::ALL.iter().any(|decimal| stated_number(text, *decimal).is_some())
}

fn no_number(texts: &[Text<'_>]) -> Doubt {
    let other = texts.iter().find(|(_, text)| !is_number(text)).unwrap_or(&texts[0]);
    let may_be_number = texts.iter().all(|(_, text)| is_stated_number(text));
    Doubt { may_be_number, ..Doubt::of(*other, "is no number, and others are") }
}

fn stated_numbers(texts: &[Text<'_>], hints: Hints) -> Result<Kind, Doubt> {
    match texts.iter().find(|(_, text)| !is_stated_number(text)) {
        Some(other) => Err(Doubt::of(*other, "is no number, which --number asks for")),
        None => decimal_of(texts, hints, stated_number).map(Kind::Number),
    }
}

/// The decimal mark with which `parse` reads all texts.
fn decimal_of(
    texts: &[Text<'_>],
    hints: Hints,
    parse: fn(&str, Decimal) -> Option<String>,
) -> Result<Decimal, Doubt> {
    let misfit = |decimal| texts.iter().find(|(_, text)| parse(text, decimal).is_none());
    let differs =
        |(_, text): &&Text<'_>| parse(text, Decimal::Point) != parse(text, Decimal::Comma);
    match (hints.decimal, misfit(Decimal::Point), misfit(Decimal::Comma)) {
        (Some(stated), ..) => misfit(stated).map_or(Ok(stated), |text| {
            Err(Doubt::of(*text, "does not have the decimal mark of --decimal"))
        }),
        (None, Some(text), Some(_)) => {
            Err(Doubt::of(*text, "does not have the same decimal mark as others"))
        }
        (None, Some(_), None) => Ok(Decimal::Comma),
        (None, None, Some(_)) => Ok(Decimal::Point),
        (None, None, None) => texts.iter().find(differs).map_or(Ok(Decimal::Point), |text| {
            let what = "can mean two numbers: --decimal point or --decimal comma says which";
            Err(Doubt::of(*text, what))
        }),
    }
}

/// The doubt about numbers that may be identifiers, which would lose a part of their spelling.
fn identifiers(texts: &[Text<'_>], decimal: Decimal, hints: Hints) -> Option<Doubt> {
    let find = |is_it: &dyn Fn(&str) -> bool| texts.iter().find(|(_, text)| is_it(text)).copied();
    let doubt = |text| Some(Doubt::or_number(text, "may be an identifier"));
    let has_fractions = find(&|text| text.contains(decimal.char())).is_some();
    let is_address = |text: &str| text.parse::<std::net::Ipv4Addr>().is_ok();
    match hints.meaning {
        _ if !has_fractions && find(&is_address).is_some() => return doubt(find(&is_address)?),
        Meaning::Quantity => return None,
        Meaning::Identifier => return doubt(find(&|text| text.parse::<i64>().is_err())?),
        Meaning::Date | Meaning::Unknown => {}
    }
    if has_fractions {
        return equal_numbers(texts).filter(|_| decimal == Decimal::Point);
    }
    // Identifiers have about one length, and quantities do not.
    let lengths: HashSet<usize> = texts.iter().map(|(_, text)| text.len()).collect();
    let is_varied = lengths.len() > 1 && lengths.iter().any(|length| *length <= "999 999".len());
    if is_varied && find(&|text| text.contains('.')).is_none() {
        return None;
    }
    // Only groups of three digits suggest thousands. Phones, parts and lists have them too.
    let is_list = |text: &str| text.split(',').all(|group| group.len() == 3) && text.contains(',');
    let is_doubtful = |text: &str| match hints.decimal {
        Some(_) => text.contains(' '),
        None => {
            text.contains([' ', '.'])
                || (is_list(text) && texts.iter().all(|it| it.1.len() % 4 == 3))
        }
    };
    doubt(find(&is_doubtful)?)
}

/// The doubt about two texts that are one number, as `1998.1` and `1998.10` are.
fn equal_numbers(texts: &[Text<'_>]) -> Option<Doubt> {
    let mut spellings = HashMap::new();
    texts.iter().filter(|(_, text)| text.contains('.')).find_map(|(row, text)| {
        let other = *spellings.entry(text.trim_end_matches('0')).or_insert(*text);
        let what = || format!("and {other:?} would be the same number");
        (other != *text).then(|| Doubt::or_number((*row, text), &what()))
    })
}

/// The kind of a column of dates; `None` for others.
fn dates(texts: &[Text<'_>], hints: Hints) -> Result<Option<Kind>, Doubt> {
    let orders =
        DateOrder::ALL.into_iter().filter(|it| hints.date.is_none_or(|stated| stated == *it));
    let of_all = |order: &DateOrder| texts.iter().all(|(_, text)| date(text, *order).is_some());
    let possible: Vec<DateOrder> = orders.clone().filter(of_all).collect();
    if let [order, ref others @ ..] = possible[..] {
        let differs = |text: &str| others.iter().any(|it| date(text, *it) != date(text, order));
        if let Some(text) = texts.iter().find(|(_, text)| differs(text)) {
            let what =
                "can mean two days: --date day-month-year or --date month-day-year says which";
            return Err(Doubt::of(*text, what));
        }
        return versions(texts, order, hints).map_or(Ok(Some(Kind::Date(order))), Err);
    }
    // One text among dates would change all assets that were made from the column before.
    let changes = |text: &str| orders.clone().any(|it| date(text, it).is_some_and(|it| it != text));
    let is_date = |text: &str| orders.clone().any(|it| date(text, it).is_some());
    if !texts.iter().any(|(_, text)| changes(text)) {
        return Ok(None);
    }
    Err(match texts.iter().find(|(_, text)| !is_date(text)) {
        Some(text) => Doubt::of(*text, "is no date, and others are"),
        None => Doubt::of(texts[0], "has its day, month and year in another order than others"),
    })
}

/// The doubt about dates that may be identifiers, as `10.2.2019` is under the name `firmware`.
fn versions(texts: &[Text<'_>], order: DateOrder, hints: Hints) -> Option<Doubt> {
    let has_part = |text: &str, is_it: fn(&str) -> bool| text.split('.').any(is_it);
    let is_only_date =
        |text: &str| text.contains(':') || has_part(text, |part| part.starts_with('0'));
    // The versions of a list share their first parts, and days spread over the month.
    let days: HashSet<u8> =
        texts.iter().filter_map(|it| it.1.split('.').next()?.parse().ok()).collect();
    let is_spread = days.len() > 2 && days.iter().any(|day| *day > 12);
    let doubtful = match hints.meaning {
        _ if hints.date.is_some() => None,
        Meaning::Date => None,
        Meaning::Identifier => texts.iter().find(|it| date(it.1, order).as_deref() != Some(it.1)),
        _ if is_spread || texts.iter().any(|(_, text)| is_only_date(text)) => None,
        _ => texts.iter().find(|(_, text)| has_part(text, |part| part.len() == 1)),
    };
    let what = format!("may be a version or a code: --date {} takes it for a date", order.name());
    Some(Doubt::of(*doubtful?, &what))
}
