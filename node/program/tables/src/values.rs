//! Decides what the values of a column are. A spreadsheet does not say it: `1,234` is a thousand in one
//! country and a little more than one in another. What is ambiguous is a doubt, never a guess.

mod dates;
mod exported;

use std::{
    collections::{HashMap, HashSet},
    ops::Range,
};

use cairn_ledger::json::{self, Strictness};

use self::dates::{dates, is_empty_date};
pub(super) use self::dates::{kind_of_dates, may_be_codes, orders_of, unread_date};
use super::{
    cells::{Cell, Origin},
    days::{DateOrder, DateStyle, plain_date},
    names::{Meaning, lists},
    numbers::{
        Decimal, decimal_text, in_digits, is_digits, is_number, is_rare_number, is_shortened,
        rare_number, stated_number,
    },
    schema::FieldType,
    signs::without_side,
};
use crate::{json::Json, totals};

/// What spreadsheets of several languages save in place of a result.
const ERRORS: &str = "#N/A #DIV/0! #REF! #VALUE! #NAME? #NUM! #NULL! #SPILL! #CALC! #ERROR! #NV #WERT! \
    #BEZUG! #ZAHL! #VALEUR! #NOM? #NOMBRE! #N/D #¡VALOR! #¡REF! #¡DIV/0! #¿NOMBRE? #VALOR! #VALORE! #RIF! \
    #N/B #WAARDE! #Н/Д #ЗНАЧ! #ДЕЛ/0! #ССЫЛКА!";

/// What people write for a number that is missing.
const MISSING: [&str; 12] =
    ["\\N", "-", "–", "n/a", "na", "nan", "null", "none", "nil", "unknown", "tbd", "k.a."];

/// The numbers of spreadsheets for the days from 1990 to 2040.
const RECENT_DAYS: Range<u32> = 32_874..51_136;

const SERIAL: &str =
    "may be a date as a spreadsheet counts it: format the column as dates, and save again";

const SIDE: &str = "has a word for credit or debit, which banks and books give opposite signs: replace the words by \
    signs";

/// What the values of a column become.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Text,
    /// Of each value its own, which a workbook has.
    Own,
    Number(Decimal),
    /// Numbers as decimal strings.
    DecimalText(Decimal),
    Date(DateStyle),
    Boolean,
    /// Booleans that a schema asks for, which have more spellings.
    YesOrNo,
    /// Arrays or objects, written as JSON; in an export also values of several types.
    Nested,
}

/// What decides where the values do not.
#[derive(Clone, Copy, Debug)]
pub(super) struct Hints {
    pub(super) decimal: Option<Decimal>,
    pub(super) date: Option<DateStyle>,
    /// Whether timestamps such as `2026-12-31 18:30:00` stay texts under another order. They do where the
    /// released `--date` has made assets with such texts.
    pub(super) keeps_timestamps: bool,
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
    /// Whether `--empty` removes the doubtful value.
    pub(super) may_be_empty: bool,
    /// The values of `--date` that decide it.
    pub(super) orders: Vec<DateOrder>,
    /// Whether `--date` decides it only with the name of the column.
    pub(super) needs_column: bool,
}

/// A text, and the number of its row.
type Text<'a> = (u64, &'a str);

impl Kind {
    /// The value; `None` for an empty cell.
    pub(super) fn json(self, cell: &Cell) -> Option<Json> {
        let text = cell.shown();
        let typed = match (self, cell) {
            (_, Cell::Empty) => return None,
            (_, Cell::Typed(value)) if cell.is_void() => Some(value.clone()),
            (Self::Text, _) | (Self::Nested, Cell::Text(_, Origin::Exact)) => None,
            (Self::Number(_), Cell::Text(_, Origin::Json)) => nested(text),
            (Self::YesOrNo, _) => yes_or_no(text).map(Json::Bool),
            (Self::Nested, _) => nested(text),
            (Self::DecimalText(_), Cell::Typed(Json::Number(digits))) => {
                Some(Json::String(in_digits(digits)))
            }
            (Self::Date(style), Cell::Typed(Json::Number(_))) => style.read(text).map(Json::String),
            (_, Cell::Typed(value)) => Some(value.clone()),
            (Self::Own, _) => None,
            (Self::Boolean, _) => Some(Json::Bool(text.eq_ignore_ascii_case("true"))),
            (Self::Number(decimal), _) => stated_number(text, decimal).map(Json::Number),
            (Self::DecimalText(decimal), _) => decimal_text(text, decimal).map(Json::String),
            (Self::Date(style), _) => style.read(text).map(Json::String),
        };
        Some(typed.unwrap_or_else(|| text.into()))
    }

    /// The same kind with numbers in place of decimal strings, as an amount needs them.
    pub(super) fn with_numbers(self) -> Self {
        if let Self::DecimalText(decimal) = self { Self::Number(decimal) } else { self }
    }

    /// The value that earlier releases made of the cell. `is_string` says that the schema asks for a string.
    pub(super) fn earlier_json(self, cell: &Cell, is_string: bool) -> Option<Json> {
        match (self, cell) {
            (Self::DecimalText(decimal), Cell::Text(text, _)) => {
                stated_number(text, decimal).map(Json::String)
            }
            (Self::Date(style), Cell::Text(text, _)) => match plain_date(text, style.order) {
                Some(day) => Some(Json::String(day)),
                None if is_number(text) && !is_string => Self::Number(Decimal::Point).json(cell),
                None => Self::Text.json(cell),
            },
            (Self::Date(_), _) => if is_string { Self::Text } else { Self::Own }.json(cell),
            _ => self.json(cell),
        }
    }
}

impl Doubt {
    fn of((row, value): Text<'_>, what: &str) -> Self {
        let why = format!("row {row}: {value:?} {what}");
        Self {
            why,
            may_be_number: false,
            may_be_empty: is_missing(value),
            orders: Vec::new(),
            needs_column: false,
        }
    }

    /// The doubt about a value that should be a number. It says why a word for credit or debit is no sign.
    fn of_no_number(text: Text<'_>, what: &str) -> Self {
        let is_amount = |amount| totals::values(&Cell::of(amount, Origin::Plain)).is_some();
        Self::of(text, if without_side(text.1).is_some_and(is_amount) { SIDE } else { what })
    }

    fn or_date(text: Text<'_>, what: &str, orders: &[DateOrder]) -> Self {
        Self { orders: orders.to_vec(), ..Self::of(text, what) }
    }

    fn or_number(text: Text<'_>, what: &str) -> Self {
        Self { may_be_number: true, ..Self::of(text, what) }
    }
}

/// The kind of the filled cells of a column together, each with the number of its row.
pub(super) fn kind_of(cells: &[(u64, &Cell)], hints: Hints) -> Result<Kind, Doubt> {
    if let Some(kind) = exported::kind(cells, hints.is_number.then_some(FieldType::Number)) {
        return Ok(kind);
    }
    let cells = &without_voids(cells)[..];
    let kind = kind_of_all(cells, hints)?;
    if kind != Kind::Text {
        return Ok(kind);
    }
    // A row that turns earlier values into texts would change the assets of a shorter version of the file.
    let first = |is_it: fn(&Cell) -> bool| cells.iter().position(|(_, cell)| is_it(cell));
    let text = first(|cell| matches!(cell, Cell::Text(..))).unwrap_or(0);
    let formatted = first(|cell| matches!(cell, Cell::Text(_, Origin::Formatted)));
    let other = first(|cell| !is_boolean(cell.shown()));
    let ends = [formatted, other, Some(text), Some(text + 1), Some(1)];
    for end in ends.into_iter().flatten().filter(|end| (1..cells.len()).contains(end)) {
        let Ok(earlier) = kind_of_all(&cells[..end], hints) else { continue };
        if cells[..end].iter().any(|(_, cell)| earlier.json(cell) != kind.json(cell)) {
            let mut doubt = Doubt::of(
                (cells[end].0, cells[end].1.shown()),
                "is a text, and the values above it are not",
            );
            doubt.may_be_number = cells.iter().all(|(_, cell)| is_stated_number(cell.shown()));
            if let Kind::Date(style) = earlier
                && cells.iter().all(|(_, cell)| style.read(cell.shown()).is_some())
            {
                doubt.orders.push(style.order);
            }
            return Err(doubt);
        }
    }
    Ok(kind)
}

/// The same for a column whose type is known. What a spreadsheet has damaged is still a doubt.
pub(super) fn kind_of_type(
    wanted: FieldType,
    cells: &[(u64, &Cell)],
    hints: Hints,
) -> Result<Kind, Doubt> {
    if let Some(kind) = exported::kind(cells, Some(wanted)) {
        return Ok(kind);
    }
    let cells = &without_voids(cells)[..];
    let texts = cells.iter().filter(|(_, cell)| matches!(cell, Cell::Text(..)));
    let texts: Vec<_> = texts.map(|(row, cell)| (*row, cell.shown())).collect();
    let check_all = |fits: fn(&Cell) -> bool, what: &str| {
        let other = cells.iter().find(|(_, cell)| !fits(cell));
        other.map_or(Ok(()), |(row, cell)| Err(Doubt::of((*row, cell.shown()), what)))
    };
    check_no_error(&texts)?;
    check_not_shortened(&texts, hints)?;
    match wanted {
        FieldType::String => {
            let is_formatted =
                cells.iter().any(|it| matches!(it.1, Cell::Text(_, Origin::Formatted)));
            if is_formatted {
                return Ok(Kind::Text);
            }
            check_not_day_numbers(cells, hints)?;
            Ok(dates(&texts, hints)?.unwrap_or(Kind::Text))
        }
        FieldType::Number | FieldType::Decimal => {
            let fits = |it: &Cell| {
                matches!(it, Cell::Typed(Json::Number(_))) || is_stated_number(it.shown())
            };
            if let Some((row, cell)) = cells.iter().find(|(_, cell)| !fits(cell)) {
                let what = "is no number, and this column needs numbers";
                return Err(Doubt::of_no_number((*row, cell.shown()), what));
            }
            let kind = if wanted == FieldType::Number { Kind::Number } else { Kind::DecimalText };
            decimal_of(&texts, hints, stated_number).map(kind)
        }
        FieldType::Boolean => {
            let what = "is neither true nor false, which the class asks for";
            check_all(|it| yes_or_no(it.shown()).is_some(), what).map(|()| Kind::YesOrNo)
        }
        FieldType::Nested => {
            let what = r#"is no JSON such as ["a", "b"], which the class asks for"#;
            check_all(|it| nested(it.shown()).is_some(), what).map(|()| Kind::Nested)
        }
    }
}

fn without_voids<'c>(cells: &[(u64, &'c Cell)]) -> Vec<(u64, &'c Cell)> {
    cells.iter().copied().filter(|(_, cell)| !cell.is_void()).collect()
}

/// It knows what spreadsheets of several languages save for a boolean.
fn yes_or_no(text: &str) -> Option<bool> {
    match text.to_lowercase().as_str() {
        "true" | "yes" | "y" | "1" | "wahr" | "vrai" | "verdadero" | "vero" | "waar" => Some(true),
        "false" | "no" | "n" | "0" | "falsch" | "faux" | "falso" | "onwaar" => Some(false),
        _ => None,
    }
}

/// The value of JSON in which no object has a key twice.
pub(super) fn nested(text: &str) -> Option<Json> {
    json::parse(text.as_bytes(), Strictness::Strict).ok().map(Json::of)
}

pub(super) fn is_missing(text: &str) -> bool {
    MISSING.iter().any(|it| it.eq_ignore_ascii_case(text)) || is_empty_date(text)
}

fn is_boolean(text: &str) -> bool {
    ["true", "false"].iter().any(|it| it.eq_ignore_ascii_case(text))
}

/// Whether a text is like `01067`.
fn is_padded(text: &str) -> bool {
    text.len() > 1 && text.starts_with('0') && is_digits(text)
}

fn kind_of_all(cells: &[(u64, &Cell)], hints: Hints) -> Result<Kind, Doubt> {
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
    if formatted.is_empty() {
        check_not_day_numbers(cells, hints)?;
    }
    match (&texts[..], &formatted[..], &numbers[..]) {
        ([], ..) => return Ok(Kind::Own),
        (_, [_, ..], []) => return Ok(Kind::Text),
        _ => {}
    }
    check_no_error(&texts)?;
    let kind = kind_of_texts(&texts, hints, begins_as_text(cells, hints))?;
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
        _ if numbers.is_empty() || begins_as_text(cells, hints) => Ok(kind),
        _ => Err(no_number(&texts, hints)),
    }
}

/// Whether a text may be the number that a spreadsheet has for a recent day.
fn is_serial(text: &str) -> bool {
    let days = text.split(['.', ',']).next().and_then(|days| days.parse().ok());
    days.is_some_and(|days| RECENT_DAYS.contains(&days))
}

fn check_not_day_numbers(cells: &[(u64, &Cell)], hints: Hints) -> Result<(), Doubt> {
    if let [(row, first), ..] = cells
        && hints.meaning == Meaning::Date
        && cells.iter().all(|(_, cell)| is_serial(cell.shown()))
    {
        return Err(Doubt::or_number((*row, first.shown()), SERIAL));
    }
    Ok(())
}

fn check_no_error(texts: &[Text<'_>]) -> Result<(), Doubt> {
    if let Some(error) = texts.iter().find(|(_, text)| is_error(text)) {
        return Err(Doubt::of(*error, "is an error of a spreadsheet: correct it"));
    }
    Ok(())
}

fn check_not_shortened(texts: &[Text<'_>], hints: Hints) -> Result<(), Doubt> {
    if let Some(text) = texts.iter().find(|(_, text)| is_shortened(text)) {
        let what = "is how a spreadsheet shortens long numbers: format the column as text or without an \
                    exponent, and save again";
        return Err(Doubt {
            may_be_number: no_number(texts, hints).may_be_number,
            ..Doubt::of(*text, what)
        });
    }
    Ok(())
}

fn kind_of_texts(texts: &[Text<'_>], hints: Hints, is_text: bool) -> Result<Kind, Doubt> {
    if texts.iter().all(|(_, text)| is_boolean(text)) {
        return Ok(Kind::Boolean);
    }
    if let Some(kind) = dates(texts, hints)? {
        return Ok(kind);
    }
    check_not_shortened(texts, hints)?;
    match (texts.iter().any(|it| is_number(it.1)), texts.iter().all(|it| is_rare_number(it.1))) {
        (true, true) => {
            let decimal = decimal_of(texts, hints, rare_number)?;
            identifiers(texts, decimal, hints).map_or(Ok(Kind::Number(decimal)), Err)
        }
        (false, true) => Err(Doubt::or_number(texts[0], "may be a number or a code")),
        // A column of numbers that gets one text would change all assets that were made from it before.
        (true, false) if !is_text => Err(no_number(texts, hints)),
        (_, false) => Ok(Kind::Text),
    }
}

/// Whether the first value is a code such as `01067`, or it and most others are words, as in a list of titles
/// that has `1984`. No shorter version of such a file had a column of numbers.
fn begins_as_text(cells: &[(u64, &Cell)], hints: Hints) -> bool {
    let is_word = |(_, cell): &(u64, &Cell)| matches!(cell, Cell::Text(text, _) if text.starts_with(char::is_alphabetic) && !is_missing(text));
    let Some(first) = cells.first() else { return false };
    (is_padded(first.1.shown()) && hints.meaning != Meaning::Quantity)
        || (is_word(first) && 2 * cells.iter().filter(|cell| is_word(cell)).count() > cells.len())
}

fn is_error(text: &str) -> bool {
    let is_too_narrow = text.len() > 3 && text.bytes().all(|byte| byte == b'#');
    text.starts_with('#') && (is_too_narrow || lists(ERRORS, text))
}

fn is_stated_number(text: &str) -> bool {
    Decimal::ALL.iter().any(|decimal| stated_number(text, *decimal).is_some())
}

fn no_number(texts: &[Text<'_>], hints: Hints) -> Doubt {
    let other = texts.iter().find(|(_, text)| !is_number(text)).unwrap_or(&texts[0]);
    if is_padded(other.1) && hints.meaning != Meaning::Quantity {
        return Doubt::of(*other, "is a code, and the values above it would be numbers without it");
    }
    let may_be_number = texts.iter().all(|(_, text)| is_stated_number(text));
    Doubt { may_be_number, ..Doubt::of_no_number(*other, "is no number, and others are") }
}

fn stated_numbers(texts: &[Text<'_>], hints: Hints) -> Result<Kind, Doubt> {
    match texts.iter().find(|(_, text)| !is_stated_number(text)) {
        Some(other) => Err(Doubt::of_no_number(*other, "is no number, which --number asks for")),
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
    let twofold = texts
        .iter()
        .filter(differs)
        .find(|it| Decimal::ALL.iter().all(|mark| parse(it.1, *mark).is_some()));
    // The flag decides only a column with a value that can mean two numbers.
    if let (Some(stated), Some(_)) = (hints.decimal, twofold) {
        let what = "does not have the decimal mark of --decimal";
        return misfit(stated).map_or(Ok(stated), |text| Err(Doubt::of(*text, what)));
    }
    match (misfit(Decimal::Point), misfit(Decimal::Comma), twofold) {
        (Some(text), Some(_), _) => {
            Err(Doubt::of(*text, "does not have the same decimal mark as others"))
        }
        (Some(_), None, _) => Ok(Decimal::Comma),
        (None, None, Some(text)) => {
            let what = "can mean two numbers: --decimal point or --decimal comma says which";
            Err(Doubt::of(*text, what))
        }
        (None, ..) => Ok(Decimal::Point),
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
        return equal_numbers(texts, decimal);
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
fn equal_numbers(texts: &[Text<'_>], decimal: Decimal) -> Option<Doubt> {
    let mut spellings = HashMap::new();
    texts.iter().find_map(|(row, text)| {
        let shortest = if text.contains(decimal.char()) {
            text.trim_end_matches('0').trim_end_matches(decimal.char())
        } else {
            *text
        };
        let other = *spellings.entry(shortest).or_insert(*text);
        let what = || format!("and {other:?} would be the same number");
        (other != *text).then(|| Doubt::or_number((*row, text), &what()))
    })
}
