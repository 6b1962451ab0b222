//! Translates filters to queries of the index.
//!
//! Some documents have values that are in no column. Whether they match a range is unknown until
//! they are read. So there are two queries for a condition: for the documents that may match, and
//! for those that certainly match. `not` exchanges the two.

use std::{cmp::Ordering, ops::Bound};

use cairn_api_types::AssetKind;
use tantivy::{
    Searcher, Term,
    columnar::Cardinality,
    query::{AllQuery, BooleanQuery, EmptyQuery, Occur, Query, RangeQuery, TermQuery},
    schema::IndexRecordOption,
};

use super::{
    columns::Known,
    schema::{
        Fact, Fields, decimal_term, equals_term, exists_term, label_term, number_term, odd_term,
        path_name,
    },
};
use crate::{
    Label,
    filter::{Condition, Edge, Path, Scalar, Side, Test},
};

/// Terms whose small numbers most documents have. A search for a number would read them all in vain.
const COUNTING_TERMS: [&str; 7] = [
    "class.version",
    "revision.number",
    "revision.class.version",
    "claims",
    "retire",
    "group.index",
    "group.size",
];

/// The parts of the index that are needed to translate a filter.
pub(super) struct Lookup<'s> {
    pub(super) fields: &'s Fields,
    pub(super) columns: &'s Known,
    pub(super) searcher: &'s Searcher,
}

/// The bounds of a range of numbers.
pub(super) type NumberBounds = (Bound<f64>, Bound<f64>);

/// Queries that must or must not match.
pub(super) type Clauses = Vec<(Occur, Box<dyn Query>)>;

/// A range that is checked for each found document, instead of being looked up.
#[derive(Clone, Debug)]
pub(super) struct Within {
    /// The column.
    pub(super) column: String,
    /// The bounds of the number.
    pub(super) bounds: NumberBounds,
}

/// The queries for one comparison.
struct Leaf {
    holds: Box<dyn Query>,
    /// The documents that must be read to decide.
    doubtful: Option<Box<dyn Query>>,
}

impl Leaf {
    /// The query for the documents that may match, or for those that certainly match.
    fn query(self, may: bool) -> Box<dyn Query> {
        match self.doubtful {
            Some(doubtful) if may => Box::new(BooleanQuery::union(vec![self.holds, doubtful])),
            _ => self.holds,
        }
    }
}

impl Lookup<'_> {
    /// The documents that may match a condition: those that the query finds and that are within the
    /// returned ranges.
    pub(super) fn may(
        &self,
        condition: &Condition,
    ) -> tantivy::Result<(Box<dyn Query>, Vec<Within>)> {
        let Condition::All(all) = condition else {
            return Ok((self.query(condition, true)?, Vec::new()));
        };
        if !self.is_selective(all)? {
            return Ok((self.query(condition, true)?, Vec::new()));
        }
        // For a few documents, checking each is cheaper than scanning a whole column.
        let mut within = Vec::new();
        let mut clauses = Vec::new();
        for (path, bounds) in self.ranges(all)? {
            match self.look_at(path, &bounds)? {
                Some(look) => within.push(look),
                None => clauses.push((Occur::Must, self.within(path, bounds)?.query(true))),
            }
        }
        for condition in all.iter().filter(|condition| bounds_of(condition).is_none()) {
            clauses.push(self.clause(condition, true)?);
        }
        Ok((all_of(clauses), within))
    }

    /// Whether a condition with `=` matches less than a quarter of all documents.
    fn is_selective(&self, all: &[Condition]) -> tantivy::Result<bool> {
        for condition in all {
            if let Condition::Compare(path, Test::Equals(scalar)) = condition
                && self.count(equals_term(&path_name(path), scalar))? * 4 < self.searcher.num_docs()
            {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// The range, if it is one of numbers and the column has the only value of every document.
    fn look_at(&self, path: &Path, bounds: &Bounds) -> tantivy::Result<Option<Within>> {
        let Some(column) = self.columns.column(path) else { return Ok(None) };
        if !is_number(bounds) || self.odd(path)?.is_some() || !self.has_one_value(path, true)? {
            return Ok(None);
        }
        let number = |edge: &Bound<Edge>| {
            edge.as_ref().map(|edge| match edge {
                Edge::Number(number) => *number,
                Edge::Text(_) => unreachable!("both ends are numbers"),
            })
        };
        Ok(Some(Within { column, bounds: (number(&bounds.0), number(&bounds.1)) }))
    }

    /// The clauses for the documents with a label.
    pub(super) fn labelled(&self, label: &Label) -> Clauses {
        let clause = |occur, label: &Label| label_term(label).map(|term| (occur, self.term(term)));
        match label {
            Label::Kind(AssetKind::Asset) => {
                let others = AssetKind::WITHOUT_SHARES.map(Label::Kind);
                others.iter().filter_map(|other| clause(Occur::MustNot, other)).collect()
            }
            Label::Id(prefix) => {
                let id =
                    Bound::Included(Term::from_field_u64(self.fields.short_id, prefix.short()));
                vec![(Occur::Must, Box::new(RangeQuery::new(id.clone(), id)))]
            }
            label => clause(Occur::Must, label).into_iter().collect(),
        }
    }

    /// The documents that may match a condition, or those that certainly match.
    pub(super) fn query(
        &self,
        condition: &Condition,
        may: bool,
    ) -> tantivy::Result<Box<dyn Query>> {
        match condition {
            Condition::Any(some) => {
                let some = some.iter().map(|condition| self.query(condition, may));
                Ok(Box::new(BooleanQuery::union(some.collect::<Result<_, _>>()?)))
            }
            Condition::All(all) => {
                let mut clauses: Clauses = Vec::new();
                for (path, bounds) in self.ranges(all)? {
                    clauses.push((Occur::Must, self.within(path, bounds)?.query(may)));
                }
                for condition in all.iter().filter(|condition| bounds_of(condition).is_none()) {
                    clauses.push(self.clause(condition, may)?);
                }
                Ok(all_of(clauses))
            }
            Condition::Not(_) => Ok(all_of(vec![self.clause(condition, may)?])),
            Condition::Exists(_) | Condition::Compare(..) => Ok(self.leaf(condition)?.query(may)),
            Condition::HasNumber(_, _, number) if may => Ok(self.with_number(*number)),
            Condition::HasNumber(..) => Ok(Box::new(EmptyQuery)),
        }
    }

    /// The documents with a number at any path. The paths with a column are known, and the others share a term.
    fn with_number(&self, number: f64) -> Box<dyn Query> {
        let of_term = |name: &str| Path::parse(&format!("metadata.\"$cairn\".{name}")).ok();
        let skipped =
            Vec::from_iter(COUNTING_TERMS.into_iter().filter_map(of_term).map(|it| path_name(&it)));
        let names = self.columns.names().filter(|it| !skipped.contains(it));
        let terms =
            names.map(|it| equals_term(it, &Scalar::Number(number))).chain([number_term(number)]);
        Box::new(BooleanQuery::union(terms.map(|it| self.term(it)).collect()))
    }

    /// The ranges among conditions that all must hold. The cost of a range is that of the documents
    /// within it, so the two bounds of one range are combined. That is possible only if no document
    /// has several values, of which each could match one of the bounds.
    fn ranges<'c>(&self, all: &'c [Condition]) -> tantivy::Result<Vec<(&'c Path, Bounds)>> {
        let mut ranges: Vec<(&Path, Bounds)> = Vec::new();
        for (path, bounds) in all.iter().filter_map(bounds_of) {
            let same = ranges
                .iter_mut()
                .find(|(other, there)| *other == path && is_number(there) == is_number(&bounds));
            match same {
                Some((_, there)) if self.has_one_value(path, is_number(&bounds))? => {
                    *there = intersection(std::mem::replace(there, NOTHING), bounds);
                }
                _ => ranges.push((path, bounds)),
            }
        }
        Ok(ranges)
    }

    /// Whether no document has more than one number, or more than one string, in the column of a
    /// path.
    fn has_one_value(&self, path: &Path, numbers: bool) -> tantivy::Result<bool> {
        let Some(column) = self.columns.column(path) else { return Ok(true) };
        let column = format!("columns.{column}");
        for segment in self.searcher.segment_readers() {
            let fast = segment.fast_fields();
            let cardinality = if numbers {
                fast.column_opt::<f64>(&column)?.map(|numbers| numbers.get_cardinality())
            } else {
                fast.str(&column)?.map(|texts| texts.ords().get_cardinality())
            };
            if cardinality == Some(Cardinality::Multivalued) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn clause(&self, condition: &Condition, may: bool) -> tantivy::Result<(Occur, Box<dyn Query>)> {
        match condition {
            Condition::Not(inner) => Ok((Occur::MustNot, self.query(inner, !may)?)),
            other => Ok((Occur::Must, self.query(other, may)?)),
        }
    }

    fn leaf(&self, condition: &Condition) -> tantivy::Result<Leaf> {
        match condition {
            Condition::Compare(path, Test::Equals(scalar)) => {
                Ok(self.exact(equals_term(&path_name(path), scalar)))
            }
            Condition::Compare(path, Test::Long(side, long)) => {
                let same = self.term(equals_term(&path_name(path), &Scalar::Number(long.nearest)));
                self.rounded(path, *side, long.nearest, same)
            }
            Condition::Compare(path, Test::Decimal(side, _, nearest)) => {
                let at = Bound::Included(Edge::Number(*nearest));
                self.rounded(path, *side, *nearest, self.in_column(path, (at.clone(), at)))
            }
            Condition::Exists(path) => Ok(self.exact(exists_term(&path_name(path)))),
            other => {
                let (path, bounds) = bounds_of(other).expect("only comparisons are leaves");
                self.within(path, bounds)
            }
        }
    }

    /// A comparison with a number of which the index has only the nearest double. The documents with the `same` double
    /// must be read.
    fn rounded(
        &self,
        path: &Path,
        side: Option<Side>,
        nearest: f64,
        same: Box<dyn Query>,
    ) -> tantivy::Result<Leaf> {
        let beyond = |side| self.in_column(path, range(side, &Edge::Number(nearest)));
        let holds: Box<dyn Query> = match side {
            None => Box::new(EmptyQuery),
            Some(Side::Below | Side::BelowOrAt) => beyond(Side::Below),
            Some(Side::Above | Side::AboveOrAt) => beyond(Side::Above),
        };
        // Every number has a term, and only decimal strings need their column for `=`.
        let odd = if side.is_some() || path.is_decimal { self.odd(path)? } else { None };
        let doubtful = BooleanQuery::union(odd.into_iter().chain([same]).collect());
        Ok(Leaf { holds, doubtful: Some(Box::new(doubtful)) })
    }

    /// The documents with a value within the bounds.
    fn within(&self, path: &Path, bounds: Bounds) -> tantivy::Result<Leaf> {
        Ok(Leaf { holds: self.in_column(path, bounds), doubtful: self.odd(path)? })
    }

    fn in_column(&self, path: &Path, bounds: Bounds) -> Box<dyn Query> {
        let Some(column) = self.columns.column(path) else { return Box::new(EmptyQuery) };
        let term = |edge: Edge| self.column_term(&column, &edge);
        Box::new(RangeQuery::new(bounds.0.map(term), bounds.1.map(term)))
    }

    fn exact(&self, term: Fact) -> Leaf {
        Leaf { holds: self.term(term), doubtful: None }
    }

    /// The documents with values at this path that are not in its column, if there are any.
    pub(super) fn odd(&self, path: &Path) -> tantivy::Result<Option<Box<dyn Query>>> {
        let name = path_name(path);
        Ok((self.odd_count(path)? > 0).then(|| {
            if path.is_decimal {
                all_of(vec![
                    (Occur::Must, self.term(exists_term(&name))),
                    (Occur::MustNot, self.term(decimal_term(&name))),
                ])
            } else {
                self.term(odd_term(&name))
            }
        }))
    }

    fn odd_count(&self, path: &Path) -> tantivy::Result<u64> {
        let name = path_name(path);
        if !path.is_decimal {
            return self.count(odd_term(&name));
        }
        Ok(self.count(exists_term(&name))?.saturating_sub(self.count(decimal_term(&name))?))
    }

    /// The number of documents with a term.
    pub(super) fn count(&self, term: Fact) -> tantivy::Result<u64> {
        self.searcher.doc_freq(&Term::from_field_bytes(self.fields.terms, &term))
    }

    pub(super) fn term(&self, term: Fact) -> Box<dyn Query> {
        let term = Term::from_field_bytes(self.fields.terms, &term);
        Box::new(TermQuery::new(term, IndexRecordOption::Basic))
    }

    fn column_term(&self, column: &str, edge: &Edge) -> Term {
        let mut term = Term::from_field_json_path(self.fields.columns, column, false);
        match edge {
            Edge::Number(number) => term.append_type_and_fast_value(*number),
            Edge::Text(text) => term.append_type_and_str(text),
        }
        term
    }

    /// Describes in one line for each comparison how it is looked up.
    pub(super) fn explain(&self, condition: &Condition) -> tantivy::Result<Vec<String>> {
        match condition {
            Condition::Any(inner) | Condition::All(inner) => {
                let lines = inner.iter().map(|condition| self.explain(condition));
                Ok(lines.collect::<Result<Vec<_>, _>>()?.concat())
            }
            Condition::Not(inner) => self.explain(inner),
            Condition::HasNumber(..) => Ok(vec!["a number in any field: by terms".to_owned()]),
            Condition::Exists(path) => {
                let count = self.count(exists_term(&path_name(path)))?;
                Ok(vec![format!("exists {path}: {count} documents, by terms")])
            }
            Condition::Compare(path, Test::Equals(scalar)) => {
                let count = self.count(equals_term(&path_name(path), scalar))?;
                Ok(vec![format!("{path} equals: {count} documents, by terms")])
            }
            Condition::Compare(path, Test::Long(_, long)) => {
                let same =
                    self.count(equals_term(&path_name(path), &Scalar::Number(long.nearest)))?;
                Ok(vec![format!("{path} against a long number: {same} documents must be read")])
            }
            Condition::Compare(path, Test::Range(..) | Test::Begins(_) | Test::Decimal(..)) => {
                let odd = self.odd_count(path)?;
                let how = match self.columns.column(path) {
                    Some(_) => "by its column",
                    None => "it has no column",
                };
                Ok(vec![format!("{path} within a range: {how}, {odd} documents must be read")])
            }
        }
    }
}

/// Combines clauses. If all are negations, they apply to the set of all documents.
pub(super) fn all_of(mut clauses: Clauses) -> Box<dyn Query> {
    if !clauses.iter().any(|(occur, _)| *occur == Occur::Must) {
        clauses.push((Occur::Must, Box::new(AllQuery)));
    }
    Box::new(BooleanQuery::new(clauses))
}

/// At least one side is bounded.
type Bounds = (Bound<Edge>, Bound<Edge>);

const NOTHING: Bounds = (Bound::Unbounded, Bound::Unbounded);

/// The bounds, if the condition is a range.
fn bounds_of(condition: &Condition) -> Option<(&Path, Bounds)> {
    match condition {
        Condition::Compare(path, Test::Range(side, edge)) => Some((path, range(*side, edge))),
        Condition::Compare(path, Test::Begins(start)) => Some((path, begins(start))),
        _ => None,
    }
}

fn is_number((low, _): &Bounds) -> bool {
    matches!(low, Bound::Included(Edge::Number(_)) | Bound::Excluded(Edge::Number(_)))
}

/// The intersection of two ranges of the same type.
fn intersection(one: Bounds, other: Bounds) -> Bounds {
    let before = |a: &Edge, b: &Edge| match (a, b) {
        (Edge::Number(a), Edge::Number(b)) => a.total_cmp(b),
        (Edge::Text(a), Edge::Text(b)) => a.cmp(b),
        _ => unreachable!("bounds of one kind"),
    };
    // The stricter of two bounds. Of two equal values, the excluded one.
    let tighter = |one: Bound<Edge>, other: Bound<Edge>, wanted: Ordering| {
        let (a, b) = match (&one, &other) {
            (Bound::Unbounded, _) => return other,
            (_, Bound::Unbounded) => return one,
            (Bound::Included(a) | Bound::Excluded(a), Bound::Included(b) | Bound::Excluded(b)) => {
                (a, b)
            }
        };
        match before(a, b) {
            Ordering::Equal if matches!(one, Bound::Excluded(_)) => one,
            Ordering::Equal => other,
            found if found == wanted => one,
            _ => other,
        }
    };
    (tighter(one.0, other.0, Ordering::Greater), tighter(one.1, other.1, Ordering::Less))
}

fn range(side: Side, edge: &Edge) -> Bounds {
    // The other bound restricts the range to values of the same type.
    let (lowest, highest) = match edge {
        Edge::Number(_) => {
            let [low, high] = [f64::NEG_INFINITY, f64::INFINITY].map(Edge::Number);
            (Bound::Included(low), Bound::Included(high))
        }
        Edge::Text(_) => (Bound::Included(Edge::Text(String::new())), Bound::Unbounded),
    };
    match side {
        Side::Below => (lowest, Bound::Excluded(edge.clone())),
        Side::BelowOrAt => (lowest, Bound::Included(edge.clone())),
        Side::Above => (Bound::Excluded(edge.clone()), highest),
        Side::AboveOrAt => (Bound::Included(edge.clone()), highest),
    }
}

/// The range of all strings that begin with `start`.
fn begins(start: &str) -> Bounds {
    let mut end: Vec<char> = start.chars().collect();
    let mut after = Bound::Unbounded;
    while let Some(last) = end.pop() {
        // Surrogates are not characters: U+E000 follows U+D7FF.
        let next = (u32::from(last) + 1..=u32::from(char::MAX)).find_map(char::from_u32);
        if let Some(next) = next {
            end.push(next);
            after = Bound::Excluded(Edge::Text(end.into_iter().collect()));
            break;
        }
    }
    (Bound::Included(Edge::Text(start.to_owned())), after)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_ranges_meet_where_both_hold() {
        let number = |number: f64| Edge::Number(number);
        let low = f64::NEG_INFINITY;
        let high = f64::INFINITY;
        let below = |edge| range(Side::Below, &number(edge));
        let from = |edge| range(Side::AboveOrAt, &number(edge));
        let above = |edge| range(Side::Above, &number(edge));
        let included = |edge| Bound::Included(number(edge));
        let excluded = |edge| Bound::Excluded(number(edge));
        for (one, other, both) in [
            (from(1.0), below(2.0), (included(1.0), excluded(2.0))),
            (from(1.0), above(1.0), (excluded(1.0), included(high))),
            (above(3.0), from(1.0), (excluded(3.0), included(high))),
            (below(5.0), below(4.0), (included(low), excluded(4.0))),
            (from(3.0), below(2.0), (included(3.0), excluded(2.0))),
        ] {
            assert_eq!(intersection(one.clone(), other.clone()), both);
            assert_eq!(intersection(other, one), both);
        }
        let text = |text: &str| Edge::Text(text.to_owned());
        let both = intersection(begins("b"), range(Side::Above, &text("ba")));
        assert_eq!(both, (Bound::Excluded(text("ba")), Bound::Excluded(text("c"))));
    }

    #[test]
    fn what_begins_with_a_string_ends_where_nothing_does() {
        let text = |text: &str| Edge::Text(text.to_owned());
        for (start, end) in [
            ("ab", Bound::Excluded(text("ac"))),
            ("a\u{d7ff}", Bound::Excluded(text("a\u{e000}"))),
            ("a\u{10ffff}\u{10ffff}", Bound::Excluded(text("b"))),
            ("\u{10ffff}", Bound::Unbounded),
            ("", Bound::Unbounded),
        ] {
            assert_eq!(begins(start), (Bound::Included(text(start)), end));
        }
    }
}
