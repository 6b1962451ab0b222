//! Conditions over fields, such as `asset.kind = "car" and metadata.km < 1000`.
//!
//! ```text
//! filter     = and { "or" and }
//! and        = operand { "and" operand }
//! operand    = "not" operand | "(" filter ")" | "exists" path | comparison
//! comparison = path operator literal
//! path       = ( "asset" | "metadata" ) { "." key }
//! key        = letters, digits, "_" and "-", with a letter or "_" first; or a JSON string
//! operator   = "=" | "!=" | "<" | "<=" | ">" | ">=" | "^="
//! literal    = JSON string | JSON number | "true" | "false" | "null"
//! ```
//!
//! Words may be in any case. `==`, `<>`, `&&`, `||`, `≤`, `≥`, `≠`, and strings in other quotes are
//! accepted too, because each has one meaning.
//!
//! A filter is applied to a *row*: one result of a search, such as an asset or an output (see [`crate::Rows`]).
//!
//! Semantics:
//!
//! * A path selects zero or more values. Arrays are searched, both along the path and at its end,
//!   and a comparison holds if it holds for any of the values.
//! * A name with dots is the same as nested names: `asset.a.b` and `asset."a.b"` both find `{"a": {"b": 1}}` and
//!   `{"a.b": 1}`.
//! * `!=` is `not =`, so it also holds if there is no value.
//! * Two whole numbers are compared digit by digit, all other numbers as IEEE 754 doubles.
//!   Strings are compared by code points. Values of different types are never equal, and none is
//!   less than the other.
//! * Where the schema of the selected class has `"format": "decimal"`, strings and literals are compared as exact
//!   numbers. Where it has `"format": "date-time"`, they are compared as times: see `times`. A field or a literal that
//!   contradicts the schema is an error: see `contradictions`.
//! * `^=` compares the beginning of a string. `<`, `<=`, `>`, `>=` and `^=` accept strings of at
//!   most [`ORDER_BYTES_MAX`] bytes.
//! * `exists` holds for any value except `null`. An object counts as a value, an empty array does
//!   not.
//!
//! A text has at most [`FILTER_BYTES_MAX`] bytes, [`COMPARISONS_MAX`] comparisons and
//! [`NESTING_MAX`] levels of `not` and `(`.

mod bounds;
mod comparison;
mod contradictions;
mod parser;
mod path;
#[cfg(test)]
mod tests;
mod times;
mod unseen;

pub(crate) use self::{
    comparison::{Comparison, Inequality, Limit, Scalar, decimal_as_double, number_as_double},
    path::{Root, RowContent, StringType, parts_of},
    unseen::{ERASED_MARKER, SEALED_MARKER, UnseenFilters},
};
pub use self::{
    contradictions::{ClassSchemas, Contradiction},
    path::Path,
    times::{begins_like, sorts_as_date},
};
use crate::{Collection, order::KEY_BYTES_MAX};

/// Maximum length of a filter, in bytes.
pub const FILTER_BYTES_MAX: usize = 4096;
/// Maximum number of comparisons, where `exists` counts as one too. Each may require a scan of an index column.
pub const COMPARISONS_MAX: usize = 32;
/// Maximum nesting of `not` and `(`.
pub const NESTING_MAX: usize = 16;
/// Maximum length of strings for `<`, `<=`, `>`, `>=` and `^=`, in bytes.
pub const ORDER_BYTES_MAX: usize = 200;

/// The member of the metadata by which a gateway marks a stand-in for events: `docs/reference/gateway.md#stand-ins`.
const STAND_IN: &str = "stand_in";

// The index cuts long strings between two characters, and a character has up to four bytes. With this margin, a cut
// string is still longer than any literal of a range or of `^=`, so the part that is cut off never decides those.
const _: () = assert!(ORDER_BYTES_MAX + 4 <= KEY_BYTES_MAX);

/// A parsed filter.
#[derive(Clone, Debug, PartialEq)]
pub struct Filter {
    pub(super) condition: Condition,
}

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Condition {
    /// At least one holds.
    Any(Vec<Condition>),
    /// All hold.
    All(Vec<Condition>),
    Not(Box<Condition>),
    Exists(Path),
    Compare(Path, Comparison),
    /// A value at the path is a decimal string. The grammar lacks this condition: only `unseen` creates it.
    HasDecimal(Path),
    /// Some field within the root, outside `$cairn`, equals a given number. The grammar lacks this condition: only
    /// [`Filter::number_in`] creates it.
    HasNumber {
        root: Root,
        /// The comparison `=` with the number.
        equals: Comparison,
        /// The double that is nearest to the number.
        nearest: f64,
    },
}

/// Why a filter is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("at character {at}: {wanted}")]
pub struct FilterError {
    /// The position of the error in characters, from 1.
    pub at: usize,
    /// What is expected there.
    pub wanted: String,
}

impl Filter {
    /// Parses a filter.
    ///
    /// # Errors
    /// When the text is invalid, or exceeds a limit.
    pub fn parse(text: &str) -> Result<Self, FilterError> {
        Ok(Self { condition: parser::parse_filter(text)? })
    }

    /// The filter for a number in any field of an asset's data, or of metadata. `None` if the text is no JSON number.
    pub fn number_in(collection: Collection, text: &str) -> Option<Self> {
        // The text is parsed as the literal of a comparison. The path `asset` only completes the syntax.
        let condition = parser::parse_filter(&format!("asset = {text}")).ok()?;
        let Condition::Compare(_, equals) = condition else { return None };
        let nearest = match &equals {
            Comparison::Equals(Scalar::Number(nearest)) => *nearest,
            Comparison::Long { number, .. } => number.nearest,
            _ => return None,
        };
        let root = match collection {
            Collection::Assets => Root::Asset,
            Collection::Metadata => Root::Metadata,
        };
        Some(Self { condition: Condition::HasNumber { root, equals, nearest } })
    }

    /// Compares the strings of these fields as numbers, although no class declares that.
    #[doc(hidden)]
    pub fn compare_as_decimals(&mut self, fields: &[Path]) {
        self.condition.apply_types(&|path| {
            let is_same = |field: &Path| field.root == path.root && field.parts() == path.parts();
            if fields.iter().any(is_same) { StringType::Decimal } else { StringType::Text }
        });
    }

    /// Whether it has a path into metadata. A filter from [`Self::number_in`] has no path.
    pub fn reads_metadata(&self) -> bool {
        self.paths().iter().any(|path| path.root == Root::Metadata)
    }

    /// Its paths, in the order of the text.
    pub(super) fn paths(&self) -> Vec<&Path> {
        let mut paths = Vec::new();
        self.condition.collect_paths(&mut paths);
        paths
    }

    /// Whether a row matches.
    pub(super) fn holds(&self, content: &RowContent<'_>) -> bool {
        self.condition.holds(content)
    }
}

impl Condition {
    /// Makes the comparisons of strings compare exact numbers or times, at the paths that have those types.
    pub(super) fn apply_types(&mut self, type_of: &dyn Fn(&Path) -> StringType) {
        match self {
            Self::Any(conditions) | Self::All(conditions) => {
                for condition in conditions {
                    condition.apply_types(type_of);
                }
            }
            Self::Not(condition) => condition.apply_types(type_of),
            Self::Exists(_) | Self::HasDecimal(_) | Self::HasNumber { .. } => {}
            Self::Compare(path, comparison) => match type_of(path) {
                StringType::Decimal => {
                    if let Some(decimal) = comparison.to_decimal() {
                        path.strings = StringType::Decimal;
                        *comparison = decimal;
                    }
                }
                declared => {
                    let is_declared = declared == StringType::Time;
                    if let Some(of_times) = times::compare(path, comparison, is_declared) {
                        *self = of_times;
                    }
                }
            },
        }
    }

    fn collect_paths<'c>(&'c self, paths: &mut Vec<&'c Path>) {
        match self {
            Self::Any(conditions) | Self::All(conditions) => {
                for condition in conditions {
                    condition.collect_paths(paths);
                }
            }
            Self::Not(condition) => condition.collect_paths(paths),
            Self::Exists(path) | Self::Compare(path, _) | Self::HasDecimal(path) => {
                paths.push(path)
            }
            Self::HasNumber { .. } => {}
        }
    }

    fn holds(&self, content: &RowContent<'_>) -> bool {
        match self {
            Self::Any(conditions) => conditions.iter().any(|condition| condition.holds(content)),
            Self::All(conditions) => conditions.iter().all(|condition| condition.holds(content)),
            Self::Not(condition) => !condition.holds(content),
            Self::Exists(path) => path.exists(content),
            Self::HasDecimal(path) => {
                let mut texts = path.values(content).into_iter().filter_map(|value| value.as_str());
                texts.any(|text| decimal_as_double(text).is_some())
            }
            Self::Compare(path, comparison) => {
                path.values(content).into_iter().any(|value| comparison.holds(value))
            }
            Self::HasNumber { root, equals, .. } => {
                content.root(*root).is_some_and(|value| equals.holds_anywhere(value))
            }
        }
    }
}
