//! Reads the comparison that a table's form sends, by the type of its field.
//!
//! The result is a filter in the usual grammar, which the search reads as it reads any other.

use cairn_api::pages::ApiError;
use cairn_ledger::json::Value;
use cairn_search::Path;

use super::{Column, name_of, path_of, sample::Sample};
use crate::{
    classes,
    conditions::{self, EMPTY, FILLED},
    data,
    reader::Reader,
    schema,
    sealed::is_envelope,
    typed::{self, DAY_BYTES, FieldType, Unreadable},
};

/// A refusal repeats no more of a value.
pub(super) const TYPED_CHARS_MAX: usize = 60;

/// The fields of the form.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct Asked {
    pub(super) path: String,
    pub(super) operator: String,
    pub(super) typed: String,
}

/// How a comparison was read.
pub(super) struct Reading {
    pub(super) filter: String,
    /// The same in words.
    pub(super) words: String,
    /// The field, if its strings must be compared as numbers although the schema does not say so.
    pub(super) decimal: Option<Path>,
}

pub(super) enum Failure {
    /// A sentence with the cause and an example.
    Refused(String),
    Api(ApiError),
}

/// A comparison with what is known of its field.
struct Comparison<'a> {
    reader: &'a Reader,
    class: &'a str,
    asked: &'a Asked,
    column: Column,
    declared: Option<FieldType>,
    /// The newest values of the field.
    cells: Vec<&'a Value<'a>>,
}

impl From<ApiError> for Failure {
    fn from(error: ApiError) -> Self {
        Self::Api(error)
    }
}

impl Asked {
    /// `declared` are the columns that the class names.
    pub(super) fn read(
        &self,
        reader: &Reader,
        class: &str,
        declared: &[Column],
    ) -> Result<Reading, Failure> {
        let Self { path, operator, typed } = self;
        Path::parse(path)
            .map_err(|why| ApiError::Value { name: "field", wanted: why.to_string() })?;
        let sample = Sample::of(reader, class, Some(&format!("exists {path}")))?;
        let data = sample.data();
        let column = column_at(path, declared, &data);
        let name = column.as_ref().map_or_else(|| data::visible(path), name_of);
        if let Some((_, words)) = [EMPTY, FILLED].iter().find(|(sign, _)| sign == operator) {
            let filter = conditions::emptiness(path, operator == EMPTY.0);
            return Ok(Reading { filter, words: format!("{name} {words}"), decimal: None });
        }
        // A link can have any path and any operator of the grammar.
        let Some(column) = column.filter(|_| conditions::words(operator).is_some()) else {
            let filter =
                conditions::untyped(path, operator, typed).map_err(|why| self.refusal(&why))?;
            let words =
                format!("{name} {} {typed}", conditions::words(operator).unwrap_or(operator));
            return Ok(Reading { words: data::visible(&words), filter, decimal: None });
        };
        let declared = declared_type(reader, class, &column)?;
        let cells = Sample::cells(&data, &column);
        Comparison { reader, class, asked: self, column, declared, cells }.read()
    }

    fn refusal(&self, Unreadable(why): &Unreadable) -> Failure {
        let typed = data::one_line(&self.typed, TYPED_CHARS_MAX).unwrap_or_default();
        Failure::Refused(format!("“{typed}” {why}."))
    }
}

impl Comparison<'_> {
    fn read(&self) -> Result<Reading, Failure> {
        let Asked { path, operator, typed } = self.asked;
        if let Some(text) = conditions::in_quotes(typed) {
            // The search compares every number with declared decimal strings as a number.
            let is_number = self.declared == Some(FieldType::Decimal) && operator != "^=";
            return if is_number { self.number(&text) } else { Ok(self.text(&text)) };
        }
        let has_numbers = self.cells.iter().any(|cell| matches!(cell, Value::Number(_)));
        let found = self.declared.or_else(|| FieldType::of_values(self.cells.iter().copied()));
        let reading = match found.unwrap_or(FieldType::Text) {
            // The validators do not check the format of a date.
            FieldType::Date | FieldType::Time if has_only_other_spellings(&self.cells) => {
                return self.among_texts();
            }
            FieldType::Number | FieldType::Boolean if operator == "^=" => {
                Err(self.refused("cannot begin a number, true or false. Choose another comparison"))
            }
            _ if operator == "^=" => Ok(self.text(typed)),
            FieldType::Text if has_numbers && self.is_order() && typed::number(typed).is_ok() => {
                self.number(typed)
            }
            FieldType::Text => return self.among_texts(),
            FieldType::Number | FieldType::Decimal => self.number(typed),
            FieldType::Boolean => self.boolean(),
            FieldType::Date | FieldType::Time => self.date(),
            FieldType::TimeOfDay => self.time_of_day(),
        };
        // A field can have a few texts such as `n/a` among its numbers or dates.
        if matches!(reading, Err(Failure::Refused(_))) && !self.is_order() {
            let sign = if operator == "^=" { "^=" } else { "=" };
            let filter = format!("{path} {sign} {}", data::quoted(typed));
            if !Sample::of(self.reader, self.class, Some(&filter))?.is_empty() {
                return Ok(self.text(typed));
            }
        }
        reading
    }

    fn text(&self, text: &str) -> Reading {
        let Asked { path, operator, .. } = self.asked;
        let filter = format!("{path} {operator} {}", data::quoted(text));
        self.reading(filter, &format!("the text “{text}”"))
    }

    /// Texts are ordered by their characters, which is not the order of numbers, or of dates with the day first.
    fn among_texts(&self) -> Result<Reading, Failure> {
        let Asked { path, operator, typed } = self.asked;
        if !self.is_order() {
            return Ok(Reading {
                filter: conditions::comparison(path, operator, typed),
                ..self.text(typed)
            });
        }
        let is_code = typed.starts_with('0') && typed.bytes().all(|byte| byte.is_ascii_digit());
        let is_number = typed::number(typed).is_ok() || typed::two_meanings(typed, ',').is_some();
        let is_misread = is_number && !is_code || typed::days(typed).iter().any(|day| day != typed);
        let is_sealed = self.cells.iter().any(|cell| is_envelope(cell))
            && self.cells.iter().all(|cell| cell.as_str().is_none_or(str::is_empty));
        if is_misread && is_sealed {
            let why = "cannot be compared, because this field is sealed. Only its readers can open it, on the page of each asset";
            return Err(self.refused(why));
        }
        if is_misread && !self.cells.is_empty() {
            let why = "would be compared letter by letter, because this field has texts. For that, write it in quotes";
            return Err(self.refused(&format!("{why}: \"{typed}\"")));
        }
        Ok(self.text(typed))
    }

    fn number(&self, typed: &str) -> Result<Reading, Failure> {
        let Asked { path, operator, .. } = self.asked;
        let has_three_places = |cell: &&Value<'_>| {
            data::plain(cell).split_once('.').is_some_and(|(_, fraction)| fraction.len() >= 3)
        };
        if let Some(doubt) = typed::two_meanings(typed, '.')
            && !self.cells.iter().any(has_three_places)
        {
            return Err(self.asked.refusal(&doubt));
        }
        let number = conditions::number(typed).map_err(|why| self.asked.refusal(&why))?;
        let is_declared = self.declared == Some(FieldType::Decimal);
        // The index has no column for numbers and strings together, so they are compared together only if there are both.
        let has_strings = is_declared || has_numeric_strings(self.reader, self.class, path)?;
        // Without quotes, a fraction is rounded to a double.
        let is_long = number.len() > f64::DIGITS as usize && !number.contains(['e', 'E']);
        let literal = if has_strings && is_long { data::quoted(&number) } else { number.clone() };
        let decimal = (has_strings && !is_declared).then(|| Path::in_data(self.column.clone()));
        let filter = format!("{path} {operator} {literal}");
        Ok(Reading { decimal, ..self.reading(filter, &format!("the number {number}")) })
    }

    fn boolean(&self) -> Result<Reading, Failure> {
        let Asked { path, operator, typed } = self.asked;
        let value = typed::boolean(typed).map_err(|why| self.asked.refusal(&why))?.to_string();
        if self.is_order() {
            return Err(self.refused("has no order. Choose “is” or “is not”"));
        }
        Ok(self.reading(conditions::comparison(path, operator, &value), &value))
    }

    fn time_of_day(&self) -> Result<Reading, Failure> {
        let Asked { path, operator, typed } = self.asked;
        let time = typed::time_of_day(typed).map_err(|why| self.asked.refusal(&why))?;
        Ok(self.reading(conditions::span(path, operator, &time), &format!("the time {time}")))
    }

    fn date(&self) -> Result<Reading, Failure> {
        let Asked { path, operator, typed } = self.asked;
        let span = typed::span(typed).map_err(|why| self.asked.refusal(&why))?;
        let is_time = |cell: &&Value<'_>| FieldType::of_value(cell) == Some(FieldType::Time);
        let has_times = self.declared == Some(FieldType::Time) || self.cells.iter().any(is_time);
        if span.has_time() && !has_times {
            let day = &span.start[..DAY_BYTES];
            return Err(
                self.refused(&format!("has a time of day, and this field has days. Write {day}"))
            );
        }
        // One comparison finds a day in a list. Each of two bounds could hold for another element.
        let is_equal_day = !has_times && !self.is_order();
        let filter = match is_equal_day {
            true => conditions::span(path, operator, &span.start),
            false => conditions::during(path, operator, &span),
        };
        let has_zone = !is_equal_day && typed.contains('[');
        Ok(self.reading(filter, &span.in_words(has_times || has_zone)))
    }

    fn is_order(&self) -> bool {
        self.asked.operator.starts_with(['<', '>'])
    }

    fn reading(&self, filter: String, value: &str) -> Reading {
        let operator = conditions::words(&self.asked.operator).unwrap_or_default();
        let words = data::visible(&format!("{} {operator} {value}", name_of(&self.column)));
        Reading { filter, words, decimal: None }
    }

    fn refused(&self, why: &str) -> Failure {
        self.asked.refusal(&Unreadable(data::visible(why)))
    }
}

/// Whether the form compares the strings of a field as numbers, although no schema says so. Then a sort must do the same.
pub(super) fn has_undeclared_decimals(
    reader: &Reader,
    class: &str,
    path: &str,
) -> Result<bool, ApiError> {
    let sample = Sample::of(reader, class, Some(&format!("exists {path}")))?;
    let data = sample.data();
    let Some(column) = column_at(path, &[], &data) else { return Ok(false) };
    let cells = Sample::cells(&data, &column);
    let found = FieldType::of_values(cells.iter().copied());
    // A sort rounds numbers to doubles. Digits of one length are in the same order as texts, which are not rounded.
    let digits = |cell: &Value<'_>| {
        cell.as_str().filter(|text| text.bytes().all(|byte| byte.is_ascii_digit())).map(str::len)
    };
    let length = cells.first().and_then(|cell| digits(cell));
    let are_long_ids =
        length > Some(f64::DIGITS as usize) && cells.iter().all(|cell| digits(cell) == length);
    Ok(matches!(found, Some(FieldType::Number | FieldType::Decimal))
        && !are_long_ids
        && declared_type(reader, class, &column)?.is_none()
        && has_numeric_strings(reader, class, path)?)
}

/// The column with this path, among the declared ones and those of some rows.
fn column_at(path: &str, declared: &[Column], rows: &[Value<'_>]) -> Option<Column> {
    let mut columns = declared.to_vec();
    rows.iter().for_each(|data| super::add_columns(data, &[], &mut columns, usize::MAX));
    columns.into_iter().find(|column| path_of(column) == path)
}

fn declared_type(
    reader: &Reader,
    class: &str,
    column: &Column,
) -> Result<Option<FieldType>, ApiError> {
    let (version, parsed) = classes::version(reader, class, None)?;
    Ok(match Path::in_data(column.clone()).is_time_in(&parsed) {
        true => Some(FieldType::Time),
        false => schema::declared_type(&version, column),
    })
}

/// Whether a string of the field begins like a number.
fn has_numeric_strings(reader: &Reader, class: &str, path: &str) -> Result<bool, ApiError> {
    let filter = format!(r#"{path} >= "-" and {path} < ":""#);
    Ok(!Sample::of(reader, class, Some(&filter))?.is_empty())
}

/// Whether cells begin with a digit, and none is a date of ISO 8601.
pub(super) fn has_only_other_spellings(cells: &[&Value<'_>]) -> bool {
    let is_date = |cell: &&Value<'_>| {
        matches!(FieldType::of_value(cell), Some(FieldType::Date | FieldType::Time))
    };
    let mut texts = cells.iter().filter_map(|cell| cell.as_str());
    texts.any(|text| text.starts_with(|c: char| c.is_ascii_digit())) && !cells.iter().any(is_date)
}
