//! Finds the rows that a filter cannot judge, because a field that it needs is erased, sealed, or not the declared time.
//!
//! [`crate::transaction`] replaces such a value by an object with a *marker*. The rules allow no user data with the name
//! of a marker. A comparison of a hidden value is unknown, and `and`, `or` and `not` follow Kleene's logic. So a row is
//! not *unseen* if the rest of the filter decides it.

use cairn_api_types::Unseen;

use super::{Condition, Filter, Path, Root, RowContent, StringType, times};

pub(crate) const ERASED_MARKER: &str = "$cairn-erased";
pub(crate) const SEALED_MARKER: &str = "$cairn-sealed";

/// The filters for the unseen rows of another filter, by their cause.
pub(crate) struct UnseenFilters {
    pub(crate) erased: Filter,
    pub(crate) sealed: Filter,
    pub(crate) malformed: Filter,
    /// An unseen row has a value at one of these paths.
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
        let times = markers.iter().filter(|path| path.strings == StringType::Time);
        let malformed = with_cause(times.map(is_malformed).collect());
        let is_marker = |key: &String| key == ERASED_MARKER || key == SEALED_MARKER;
        let asks_for_markers = filter.paths().iter().any(|path| path.keys.iter().any(is_marker));
        (!markers.is_empty() && !asks_for_markers).then_some(Self {
            erased,
            sealed,
            malformed,
            markers,
        })
    }

    pub(crate) fn judge(&self, content: &RowContent<'_>) -> Unseen {
        Unseen::new(
            self.erased.holds(content),
            self.sealed.holds(content),
            self.malformed.holds(content),
        )
    }
}

impl Condition {
    /// The condition in which each unknown comparison has this result. Adds the markers that it uses to `markers`.
    fn assuming(&self, result: bool, markers: &mut Vec<Path>) -> Self {
        let mut each = |conditions: &[Self]| {
            Vec::from_iter(conditions.iter().map(|condition| condition.assuming(result, markers)))
        };
        let hiding = match self {
            Self::Any(conditions) => return Self::Any(each(conditions)),
            Self::All(conditions) => return Self::All(each(conditions)),
            Self::Not(negated) => return Self::Not(Box::new(negated.assuming(!result, markers))),
            // Everybody sees that a sealed field exists.
            Self::Exists(path) => markers_above(path, path.keys.len()),
            Self::Compare(path, comparison) => {
                let declared = times::is_of_declared_time(comparison).then(|| path.clone());
                markers_above(path, path.keys.len() + 1).into_iter().chain(declared).collect()
            }
            Self::HasNumber { .. } => Vec::new(),
        };
        for path in &hiding {
            if !markers.contains(path) {
                markers.push(path.clone());
            }
        }
        // A hidden value satisfies no comparison, so the condition itself assumes `false`.
        let hides = |path: Path| match path.strings {
            StringType::Time => is_malformed(&path),
            _ => Self::Exists(path),
        };
        let hidden = hiding.into_iter().map(hides).filter(|_| result);
        Self::Any(hidden.chain([self.clone()]).collect())
    }
}

/// Whether a field that is declared as a time has a value in clear that is none.
fn is_malformed(path: &Path) -> Condition {
    let field = Path { strings: StringType::Text, ..path.clone() };
    let keys = field.keys.iter().cloned().chain([SEALED_MARKER.to_owned()]).collect();
    let is_sealed = Condition::Exists(Path { keys, ..field.clone() });
    let is_readable = Condition::Any(vec![times::is_time(path), is_sealed]);
    Condition::All(vec![Condition::Exists(field), Condition::Not(Box::new(is_readable))])
}

/// The markers that hide a path: that of an erasure, and those of envelopes at fewer than `depth` of its keys.
fn markers_above(path: &Path, depth: usize) -> Vec<Path> {
    // An erasure keeps the terms.
    if path.root == Root::Metadata && path.keys.first().is_some_and(|key| key == "$cairn") {
        return Vec::new();
    }
    let marker = |keys: &[String], marker: &str| Path {
        root: path.root,
        keys: keys.iter().cloned().chain([marker.to_owned()]).collect(),
        strings: StringType::Text,
    };
    let envelopes = (0..depth).map(|length| marker(&path.keys[..length], SEALED_MARKER));
    envelopes.chain([marker(&[], ERASED_MARKER)]).collect()
}
