//! Compares strings as times. A time without an offset counts as UTC, and a day as its first moment.

use jiff::{
    civil::{self, DateTime, Time},
    fmt::temporal::Pieces,
};

use super::{Comparison, Condition, Inequality, Limit, Path, Scalar, StringType};

const SECOND_NS: i128 = 1_000_000_000;
const EPOCH: DateTime = civil::datetime(1970, 1, 1, 0, 0, 0, 0);

/// A time of ISO 8601.
#[derive(Clone, Copy)]
pub(crate) struct Instant {
    /// Nanoseconds since 1970.
    pub(super) nanos: i128,
    has_offset: bool,
}

impl Instant {
    pub(crate) fn parse(text: &str) -> Option<Self> {
        // Most strings fail this test, before the parser makes an error.
        let [b'0'..=b'9', _, _, _, b'-', _, _, b'-', _, _, ..] = text.as_bytes() else {
            return None;
        };
        let pieces = Pieces::parse(text).ok()?;
        let local = pieces.date().to_datetime(pieces.time().unwrap_or(Time::MIN));
        let offset = pieces.to_numeric_offset();
        let offset_ns = offset.map_or(0, |offset| i128::from(offset.seconds()) * SECOND_NS);
        let nanos = local.duration_since(EPOCH).as_nanos() - offset_ns;
        Some(Self { nanos, has_offset: offset.is_some() })
    }

    /// The nearest double, which is all that the index and a sort have of a time: about a quarter of a microsecond.
    pub(crate) fn as_double(self) -> f64 {
        self.nanos as f64
    }
}

/// The comparison for the other values of a declared time. Only a time could satisfy it.
fn no_other_value() -> Comparison {
    Comparison::Equals(Scalar::Text("1970-01-01T00:00:00Z".to_owned()))
}

pub(super) fn is_of_declared_time(comparison: &Comparison) -> bool {
    matches!(comparison, Comparison::Time { otherwise, .. } if **otherwise == no_other_value())
}

/// Whether a path of times has one.
pub(super) fn is_time(path: &Path) -> Condition {
    let (inequality, otherwise) = (Some(Inequality::Greater), Box::new(no_other_value()));
    Condition::Compare(path.clone(), Comparison::Time { inequality, nanos: i128::MIN, otherwise })
}

/// A comparison with a string, as one of times. `None` unless the literal is a time. For a field that no class declares
/// as a time, it must have an offset, and be the bound of a range.
pub(super) fn compare(
    path: &Path,
    comparison: &Comparison,
    is_declared: bool,
) -> Option<Condition> {
    let (inequality, literal) = match comparison {
        Comparison::Equals(Scalar::Text(text)) if is_declared => (None, text),
        Comparison::Range(inequality, Limit::Text(text)) => (Some(*inequality), text),
        _ => return None,
    };
    // As text, `~` sorts after all times that begin with what precedes it.
    let text = literal.strip_suffix('~').unwrap_or(literal);
    let start = Instant::parse(text).filter(|start| is_declared || start.has_offset)?.nanos;
    let is_day = text.len() == "2027-01-04".len();
    let seconds = match text.len() {
        _ if is_day => 86_400,
        length if length == "2027-01-04T09:30".len() => 60,
        _ => 1,
    };
    let end = start + seconds * SECOND_NS;
    let against = |inequality, nanos| {
        let path = Path { strings: StringType::Time, ..path.clone() };
        let otherwise = Box::new(if is_declared { no_other_value() } else { comparison.clone() });
        Condition::Compare(path, Comparison::Time { inequality, nanos, otherwise })
    };
    let from = |nanos| against(Some(Inequality::GreaterOrEqual), nanos);
    let before = |nanos| against(Some(Inequality::Less), nanos);
    Some(match inequality {
        None if text != literal => return None,
        Some(Inequality::Less | Inequality::LessOrEqual) if text != literal => before(end),
        Some(_) if text != literal => from(end),
        None if is_day => Condition::All(vec![from(start), before(end)]),
        Some(Inequality::LessOrEqual) if is_day => before(end),
        Some(Inequality::Greater) if is_day => from(end),
        _ => against(inequality, start),
    })
}
