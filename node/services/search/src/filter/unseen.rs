//! Finds the rows that a filter cannot judge, because a field that it needs is erased, sealed or *malformed*.
//! A malformed value is compared with a time and is none, or is an undeclared decimal string that would match as a
//! number. A stand-in for events that lacks the time is a cause of its own, because an audit trail keeps it for ever.
//!
//! [`crate::transaction`] replaces such a value by an object with a *marker*. The rules allow no user data with the name
//! of a marker. A comparison of a hidden value is unknown, and `and`, `or` and `not` follow Kleene's logic. So a row is
//! not *unseen* if the rest of the filter decides it.

use cairn_api_types::Unseen;

use super::{
    Comparison, Condition, Filter, Limit, Path, Root, RowContent, STAND_IN, Scalar, StringType,
    times,
};

pub(crate) const ERASED_MARKER: &str = "$cairn-erased";
pub(crate) const SEALED_MARKER: &str = "$cairn-sealed";

/// The filters for the unseen rows of another filter, by their cause.
pub(crate) struct UnseenFilters {
    pub(crate) erased: Filter,
    pub(crate) sealed: Filter,
    pub(crate) malformed: Filter,
    pub(crate) stand_ins: Option<Filter>,
    /// An unseen row has a value at one of these paths. At a path of decimals, that value is a decimal string.
    pub(crate) markers: Vec<Path>,
}

impl UnseenFilters {
    /// `None` if no row can be unseen.
    pub(crate) fn of(filter: &Filter) -> Option<Self> {
        let mut markers = Vec::new();
        let possible = filter.condition.assuming(true, &mut markers);
        let certain = filter.condition.assuming(false, &mut markers);
        let with_cause = |causes: Vec<Condition>| {
            let is_uncertain = Condition::Not(Box::new(certain.clone()));
            let all = vec![Condition::Any(causes), possible.clone(), is_uncertain];
            Filter { condition: Condition::All(all) }
        };
        let with_marker = |marker: &str| {
            let paths =
                markers.iter().filter(|path| path.keys.last().is_some_and(|key| key == marker));
            with_cause(paths.cloned().map(Condition::Exists).collect())
        };
        let (erased, sealed) = (with_marker(ERASED_MARKER), with_marker(SEALED_MARKER));
        let hidden = |strings: StringType| {
            Vec::from_iter(markers.iter().filter(|path| path.strings == strings).map(is_hidden))
        };
        let (mut malformed, no_times) = (hidden(StringType::Decimal), hidden(StringType::Time));
        let mut stand_ins = None;
        if !no_times.is_empty() {
            let lacks_time = |row| Condition::All(vec![row, Condition::Any(no_times.clone())]);
            let is_stand_in = Condition::Exists(stand_in_marker());
            malformed.push(lacks_time(Condition::Not(Box::new(is_stand_in.clone()))));
            stand_ins = Some(with_cause(vec![lacks_time(is_stand_in)]));
            markers.push(stand_in_marker());
        }
        let malformed = with_cause(malformed);
        let is_marker = |key: &String| key == ERASED_MARKER || key == SEALED_MARKER;
        let asks_for_markers = filter.paths().iter().any(|path| path.keys.iter().any(is_marker));
        (!markers.is_empty() && !asks_for_markers).then_some(Self {
            erased,
            sealed,
            malformed,
            stand_ins,
            markers,
        })
    }

    pub(crate) fn judge(&self, content: &RowContent<'_>) -> Unseen {
        Unseen::new(
            self.erased.holds(content),
            self.sealed.holds(content),
            self.malformed.holds(content),
        )
        .with_stand_ins(self.stand_ins.as_ref().is_some_and(|filter| filter.holds(content)))
    }
}

impl Condition {
    /// The condition in which each unknown comparison has this result. Adds the markers that it uses to `markers`.
    fn assuming(&self, result: bool, markers: &mut Vec<Path>) -> Self {
        let mut each = |conditions: &[Self]| {
            Vec::from_iter(conditions.iter().map(|condition| condition.assuming(result, markers)))
        };
        let (hiding, comparison) = match self {
            Self::Any(conditions) => return Self::Any(each(conditions)),
            Self::All(conditions) => return Self::All(each(conditions)),
            Self::Not(negated) => return Self::Not(Box::new(negated.assuming(!result, markers))),
            // Everybody sees that a sealed field exists.
            Self::Exists(path) => (markers_above(path, path.parts().len()), None),
            Self::Compare(path, comparison) => {
                let mut hiding = markers_above(path, path.parts().len() + 1);
                let is_of_times = matches!(comparison, Comparison::Time { .. });
                hiding.extend(is_of_times.then(|| path.clone()));
                (hiding, as_of_decimals(path, comparison))
            }
            Self::HasDecimal(_) | Self::HasNumber { .. } => (Vec::new(), None),
        };
        for path in hiding.iter().chain(comparison.as_ref().map(|(path, _)| path)) {
            if !markers.contains(path) {
                markers.push(path.clone());
            }
        }
        // A hidden value satisfies no comparison, so the condition itself assumes `false`.
        let as_number = comparison.map(|(path, comparison)| {
            Self::All(vec![is_hidden(&path), Self::Compare(path, comparison)])
        });
        let hidden = hiding.iter().map(is_hidden).chain(as_number).filter(|_| result);
        Self::Any(hidden.chain([self.clone()]).collect())
    }
}

/// A comparison with a number, as a class with decimal strings at that path would make it.
fn as_of_decimals(path: &Path, comparison: &Comparison) -> Option<(Path, Comparison)> {
    let has_number = matches!(
        comparison,
        Comparison::Equals(Scalar::Number(_))
            | Comparison::Range(_, Limit::Number(_))
            | Comparison::Long { .. }
    );
    let decimal = comparison.to_decimal().filter(|_| has_number && !path.is_reserved())?;
    Some((Path { strings: StringType::Decimal, ..path.clone() }, decimal))
}

/// Whether a row has what one of [`UnseenFilters::markers`] stands for.
fn is_hidden(marker: &Path) -> Condition {
    match marker.strings {
        StringType::Text => Condition::Exists(marker.clone()),
        StringType::Decimal => Condition::HasDecimal(marker.clone()),
        StringType::Time => has_unknown_time(marker),
    }
}

/// Whether a field has a value in clear that is no time, or is missing from a stand-in. The empty text is no value.
fn has_unknown_time(path: &Path) -> Condition {
    let field = Path { strings: StringType::Text, ..path.clone() };
    let keys = field.keys.iter().cloned().chain([SEALED_MARKER.to_owned()]).collect();
    let is_sealed = Condition::Exists(Path { keys, ..field.clone() });
    let is_readable = Condition::Any(vec![times::is_time(path), is_sealed]);
    let is_empty =
        Condition::Compare(field.clone(), Comparison::Equals(Scalar::Text(String::new())));
    let is_filled =
        Condition::All(vec![Condition::Exists(field), Condition::Not(Box::new(is_empty))]);
    let needs_time = Condition::Any(vec![is_filled, Condition::Exists(stand_in_marker())]);
    Condition::All(vec![needs_time, Condition::Not(Box::new(is_readable))])
}

/// A field that each stand-in has.
fn stand_in_marker() -> Path {
    let keys = vec![STAND_IN.to_owned(), "events".to_owned()];
    Path { root: Root::Metadata, keys, strings: StringType::Text }
}

/// The markers that hide a path: that of an erasure, and those of envelopes at fewer than `depth` of its parts.
fn markers_above(path: &Path, depth: usize) -> Vec<Path> {
    // An erasure keeps the terms.
    if path.root == Root::Metadata && path.keys.first().is_some_and(|key| key == "$cairn") {
        return Vec::new();
    }
    let marker = |parts: &[&str], marker: &str| Path {
        root: path.root,
        keys: parts.iter().copied().chain([marker]).map(str::to_owned).collect(),
        strings: StringType::Text,
    };
    let parts = path.parts();
    let envelopes = (0..depth).map(|length| marker(&parts[..length], SEALED_MARKER));
    envelopes.chain([marker(&[], ERASED_MARKER)]).collect()
}
