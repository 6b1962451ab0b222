//! Finds the fields and literals that contradict the selected class. Such a query would get an empty or a wrong list.
//!
//! A row keeps the schema under which it was written, so a field can have the values that any version of the class
//! allows. Its format is that of the version by which [`Selection::apply_types`] has read the literals.

mod schemas;

use cairn_api_types::time::TimeError;
use cairn_ledger::{
    class::{Declared, ValueKind},
    json::{self, Strictness, Value},
};

pub use self::schemas::ClassSchemas;
use super::{Comparison, Condition, Limit, Path, Root, STAND_IN, Scalar, sorts_as_date, times};
use crate::{Selection, SortBy};

/// The members of `metadata.stand_in`, with the kind of each.
const STAND_IN_MEMBERS: [(&str, ValueKind); 8] = [
    ("bytes", ValueKind::Number),
    ("class", ValueKind::String),
    ("code", ValueKind::String),
    ("estimated", ValueKind::Boolean),
    ("events", ValueKind::Number),
    ("hash", ValueKind::String),
    ("original", ValueKind::Object),
    ("placeholders", ValueKind::String),
];

/// A field or a literal of a query that cannot be meant as it is written, unless [`crate::Search::refutes`] that.
#[derive(Clone, Debug, PartialEq, thiserror::Error)]
#[error("{parameter}: {why}")]
pub struct Contradiction {
    /// `filter` or `sort`.
    pub parameter: &'static str,
    /// The cause and the remedy.
    pub why: String,
    /// What a row would have to match to show that the query can be meant.
    pub(crate) refutation: Option<Box<Condition>>,
}

impl Selection {
    /// Checks filter and order after [`Selection::apply_types`]. `versions` has the class of that call, followed by other
    /// versions of it. It is empty for a selection without a class.
    pub fn contradictions(&self, versions: &[ClassSchemas]) -> Vec<Contradiction> {
        let mut tests = Vec::new();
        if let Some(filter) = &self.filter {
            filter.condition.collect_tests(&mut tests);
        }
        let has_valid_twin = |test: &Test<'_>| {
            tests.iter().any(|other| test.is_twin_of(other) && other.check(versions).is_ok())
        };
        let checked = tests.iter().filter(|test| !has_valid_twin(test));
        let mut found = Vec::from_iter(checked.filter_map(|test| test.check(versions).err()));
        if let SortBy::Field(path) = &self.sort
            && let Err(contradiction) = (Test { path, comparison: None }).check(versions)
        {
            found.push(Contradiction { parameter: "sort", ..contradiction });
        }
        found
    }
}

impl Contradiction {
    fn of_field(path: &Path, why: String) -> Self {
        Self {
            parameter: "filter",
            why,
            refutation: Some(Box::new(Condition::Exists(path.clone()))),
        }
    }

    fn of_value(path: &Path, comparison: &Comparison, why: String) -> Self {
        let refutation = Some(Box::new(Condition::Compare(path.clone(), comparison.clone())));
        Self { parameter: "filter", why, refutation }
    }

    /// A literal that is no time, date or decimal would match some rows as a text, so no row refutes this.
    fn of_literal(why: String) -> Self {
        Self { parameter: "filter", why, refutation: None }
    }
}

/// A comparison of a filter, or an `exists`.
struct Test<'c> {
    path: &'c Path,
    comparison: Option<&'c Comparison>,
}

impl Test<'_> {
    fn check(&self, versions: &[ClassSchemas]) -> Result<(), Contradiction> {
        let Self { path, comparison } = *self;
        let declared = declared_in(versions, path, None)?;
        if declared == Declared::ANY {
            check_stand_in(path, comparison)?;
        }
        if let Some(outer) = schemas::single_value_above(versions, path) {
            let why =
                format!("by the schema of the class, {outer} has no fields: compare it itself");
            return Err(Contradiction::of_field(path, why));
        }
        comparison.map_or(Ok(()), |comparison| check_comparison(path, comparison, versions))
    }

    /// Whether the two are like `a = 17` and `a = "17"`. A caller who does not know the type of a field asks for both.
    fn is_twin_of(&self, other: &Self) -> bool {
        let quotes = |quoted: &Self, bare: &Self| match (quoted.comparison, bare.comparison) {
            (
                Some(Comparison::Equals(Scalar::Text(text))),
                Some(bare @ (Comparison::Equals(_) | Comparison::Long { inequality: None, .. })),
            ) => json::parse(text.as_bytes(), Strictness::Strict).is_ok_and(|it| bare.holds(&it)),
            _ => false,
        };
        self.path == other.path && (quotes(self, other) || quotes(other, self))
    }
}

impl Condition {
    fn collect_tests<'c>(&'c self, tests: &mut Vec<Test<'c>>) {
        match self {
            Self::Any(conditions) | Self::All(conditions) => {
                for condition in conditions {
                    condition.collect_tests(tests);
                }
            }
            Self::Not(condition) => condition.collect_tests(tests),
            Self::Exists(path) => tests.push(Test { path, comparison: None }),
            Self::Compare(path, comparison) => {
                tests.push(Test { path, comparison: Some(comparison) });
            }
            Self::HasDecimal(_) | Self::HasNumber { .. } => {}
        }
    }
}

/// What the versions of a class say about a field, and about `value` in it. Fails if they all forbid the field.
fn declared_in(
    versions: &[ClassSchemas],
    path: &Path,
    value: Option<&Value<'_>>,
) -> Result<Declared, Contradiction> {
    let Some(declared) = schemas::declared(versions, path, value) else {
        let why = format!("the schema is too complex to find {path} in it: leave out the class");
        return Err(Contradiction::of_literal(why));
    };
    if declared.is_forbidden() {
        let advice = match path.without_data() {
            Some(shorter) => format!("a path names a field without `data`, so write {shorter}"),
            None => "correct its name, in which case matters".to_owned(),
        };
        let why = format!("the schema of the class allows no field {path}: {advice}");
        return Err(Contradiction::of_field(path, why));
    }
    Ok(declared)
}

/// Checks a field within `metadata.stand_in`, which gateways write and no class declares.
fn check_stand_in(path: &Path, comparison: Option<&Comparison>) -> Result<(), Contradiction> {
    let parts = path.parts();
    let [STAND_IN, name, within @ ..] = &parts[..] else { return Ok(()) };
    if path.root != Root::Metadata || path.is_reserved() {
        return Ok(());
    }
    let kind = STAND_IN_MEMBERS.iter().find(|(own, _)| own == name).map(|(_, kind)| *kind);
    let Some(kind) = kind.filter(|kind| *kind == ValueKind::Object || within.is_empty()) else {
        let names = STAND_IN_MEMBERS.map(|(name, _)| name).join(", ");
        let why = format!("a stand-in has no field {path}: choose one of {names}");
        return Err(Contradiction::of_field(path, why));
    };
    let Some(comparison) = comparison.filter(|it| kind_of(it) != kind) else { return Ok(()) };
    let remedy = match kind {
        ValueKind::Number => "a number: write one, without quotes",
        ValueKind::Boolean => "true or missing: use `exists`",
        ValueKind::String => "a text: put the value in quotes",
        _ => return Ok(()),
    };
    Err(Contradiction::of_value(path, comparison, format!("in a stand-in, {path} is {remedy}")))
}

/// The kind of its literal.
fn kind_of(comparison: &Comparison) -> ValueKind {
    match comparison {
        Comparison::Equals(Scalar::Null) => ValueKind::Null,
        Comparison::Equals(Scalar::Bool(_)) => ValueKind::Boolean,
        Comparison::Equals(Scalar::Number(_))
        | Comparison::Range(_, Limit::Number(_))
        | Comparison::Long { .. }
        | Comparison::Decimal { .. } => ValueKind::Number,
        Comparison::Equals(Scalar::Text(_))
        | Comparison::Range(_, Limit::Text(_))
        | Comparison::Time { .. }
        | Comparison::StartsWith(_) => ValueKind::String,
    }
}

fn check_comparison(
    path: &Path,
    comparison: &Comparison,
    versions: &[ClassSchemas],
) -> Result<(), Contradiction> {
    let digits;
    let value = match comparison {
        Comparison::Equals(Scalar::Text(text)) => Some(Value::String(text.as_str().into())),
        Comparison::Equals(Scalar::Number(number)) => {
            digits = number.to_string();
            Some(Value::Number(&digits))
        }
        _ => None,
    };
    let declared = declared_in(versions, path, value.as_ref())?;
    let has_format = declared.is_decimal || declared.is_time || declared.is_date;
    let is_range = matches!(comparison, Comparison::Range(..));
    let kind = match comparison {
        Comparison::Decimal { .. } => return Ok(()),
        Comparison::Equals(Scalar::Text(text)) | Comparison::Range(_, Limit::Text(text)) => {
            let is_whole = is_range || text.len() >= "2027-01-31".len();
            // The empty text cannot be misread, and is the usual test for an empty cell.
            if text.is_empty() || (declared.is_date && is_whole && sorts_as_date(text)) {
                return Ok(());
            }
            // A field that has a format only in some rows can equal a word in the others.
            let is_word = !is_range && !text.starts_with(|c: char| c.is_ascii_digit());
            if has_format && !is_word {
                return Err(Contradiction::of_literal(wrong_type(path, comparison, declared)));
            }
            // Without a class too, a bound with a zone is meant as a time.
            if let Some(Err(error)) = times::literal_of(comparison)
                && is_range
                && error != TimeError::NoTime
            {
                return Err(Contradiction::of_literal(no_time(path, &error)));
            }
            ValueKind::FreeText
        }
        other => kind_of(other),
    };
    if !declared.allows(kind) && has_format {
        return Err(Contradiction::of_literal(wrong_type(path, comparison, declared)));
    }
    let why = match comparison {
        _ if !declared.allows(kind) => wrong_type(path, comparison, declared),
        _ if !declared.allows_value => format!(
            "the schema of the class does not allow this value in {path}: choose one of its `enum` or `const`"
        ),
        Comparison::StartsWith(start) if !schemas::can_begin_with(versions, path, start) => {
            format!(
                "the schema of the class allows no value in {path} that begins so: see its `enum` or `const`, in which case matters"
            )
        }
        Comparison::Equals(Scalar::Number(number))
            if number.fract() != 0.0 && schemas::has_only_integers(versions, path) =>
        {
            format!(
                "by the schema of the class, {path} has whole numbers: write one, or use < or >"
            )
        }
        _ => return Ok(()),
    };
    Err(Contradiction::of_value(path, comparison, why))
}

fn no_time(path: &Path, error: &TimeError) -> String {
    format!("the value for {path} is no time: {error}")
}

/// Says which literals the field takes.
fn wrong_type(path: &Path, comparison: &Comparison, declared: Declared) -> String {
    let (values, remedy) = if *comparison == Comparison::Equals(Scalar::Null) {
        ("no null", "`exists` tests for a value")
    } else if declared.is_decimal {
        ("decimal numbers", "write a number such as 1250.5")
    } else if declared.is_time {
        let error = times::literal_of(comparison).and_then(Result::err);
        return no_time(path, &error.unwrap_or(TimeError::NoTime));
    } else if declared.is_date {
        ("dates", "write a date such as \"2027-01-31\"")
    } else if declared.allows(ValueKind::String) {
        ("texts", "put the value in quotes")
    } else if declared.allows(ValueKind::Number) {
        ("numbers", "compare it with a number, without quotes")
    } else if declared.allows(ValueKind::Boolean) {
        ("true or false", "write one of them, without quotes")
    } else {
        ("no texts or numbers", "name a field within it, or use `exists`")
    };
    format!("by the schema of the class, {path} has {values}: {remedy}")
}
