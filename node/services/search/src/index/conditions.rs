//! Translates filters and labels to queries of the index.
//!
//! A document is *irregular* at a path if the path's column does not describe its values there. Whether it matches a
//! range is unknown until it is read. So there are two queries for a condition: for the documents that may match, and
//! for those that certainly match. `not` exchanges the two.
//!
//! A *term* is a hash by which the index finds documents (see [`super::terms`]). The *ledger's terms* are something
//! else: the members of `metadata.$cairn`.

use std::ops::Bound;

use cairn_api_types::AssetKind;
use tantivy::{
    Searcher, Term,
    columnar::Cardinality,
    query::{AllQuery, BooleanQuery, ConstScoreQuery, EmptyQuery, Occur, Query, RangeQuery},
};

use super::{
    batched::count_in_batches,
    columns::ColumnMap,
    ranges::{PathRange, RangeCheck, ValueRange},
    schema::{Fields, column_path},
    terms::{
        PathHash, TermHash, decimal_term, equals_term, exists_term, hash_path, irregular_term,
        label_term, number_term, typed_term,
    },
};
use crate::{
    Label,
    filter::{Comparison, Condition, Inequality, Limit, Path, Scalar, StringType},
};

/// The fields in `metadata.$cairn` whose small numbers most documents have. A search for a number would read them all
/// in vain, because [`Condition::HasNumber`] does not hold for a number within the ledger's terms.
const COUNTER_FIELDS: [&str; 7] = [
    "class.version",
    "revision.number",
    "revision.class.version",
    "claims",
    "retire",
    "group.index",
    "group.size",
];

/// Builds the queries for one snapshot.
pub(super) struct QueryBuilder<'s> {
    pub(super) fields: &'s Fields,
    pub(super) columns: &'s ColumnMap,
    pub(super) searcher: &'s Searcher,
    pub(super) is_paged: bool,
}

/// A query that must or must not match, as tantivy takes it.
pub(super) type Clause = (Occur, Box<dyn Query>);
pub(super) type Clauses = Vec<Clause>;

/// Which documents the query for a condition finds.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Certainty {
    /// All that match, and perhaps others.
    Possible,
    /// Only documents that match, but perhaps not all.
    Certain,
}

/// The documents that may match a filter are those that the query finds, and that pass all checks.
pub(super) struct FilterQuery {
    pub(super) query: Box<dyn Query>,
    pub(super) range_checks: Vec<RangeCheck>,
}

/// The queries for one comparison.
struct ComparisonQueries {
    certain: Box<dyn Query>,
    /// The documents that must be read to decide.
    doubtful: Option<Box<dyn Query>>,
}

/// The operands of an `and`.
struct Operands<'c> {
    ranges: Vec<PathRange<'c>>,
    others: Vec<&'c Condition>,
}

impl Certainty {
    fn opposite(self) -> Self {
        match self {
            Self::Possible => Self::Certain,
            Self::Certain => Self::Possible,
        }
    }
}

impl ComparisonQueries {
    fn into_query(self, certainty: Certainty) -> Box<dyn Query> {
        match self.doubtful {
            Some(doubtful) if certainty == Certainty::Possible => {
                Box::new(BooleanQuery::union(vec![self.certain, doubtful]))
            }
            _ => self.certain,
        }
    }
}

impl QueryBuilder<'_> {
    /// The query for the documents that may match the whole condition of a filter.
    pub(super) fn filter_query(&self, condition: &Condition) -> tantivy::Result<FilterQuery> {
        let conditions = match condition {
            Condition::All(conditions) if self.is_selective(conditions)? => conditions,
            _ => {
                let query = self.condition_query(condition, Certainty::Possible)?;
                return Ok(FilterQuery { query, range_checks: Vec::new() });
            }
        };
        // A selective `=` leaves few documents. Checking a range for each of them, in the collector, is cheaper than a
        // query that scans the range's whole column.
        let mut operands = self.split_operands(conditions)?;
        let mut range_checks = Vec::new();
        let mut scanned = Vec::new();
        for range in operands.ranges {
            match self.range_check(&range)? {
                Some(check) => range_checks.push(check),
                None => scanned.push(range),
            }
        }
        operands.ranges = scanned;
        Ok(FilterQuery { query: self.and_query(operands, Certainty::Possible)?, range_checks })
    }

    pub(super) fn condition_query(
        &self,
        condition: &Condition,
        certainty: Certainty,
    ) -> tantivy::Result<Box<dyn Query>> {
        match condition {
            Condition::Any(conditions) => {
                let mut queries = Vec::new();
                for condition in conditions {
                    queries.push(self.condition_query(condition, certainty)?);
                }
                Ok(Box::new(BooleanQuery::union(queries)))
            }
            Condition::All(conditions) => {
                self.and_query(self.split_operands(conditions)?, certainty)
            }
            Condition::Not(_) => Ok(all_of(vec![self.clause(condition, certainty)?])),
            Condition::Exists(path) => Ok(self.fields.term_query(exists_term(&hash_path(path)))),
            Condition::HasDecimal(path) => {
                Ok(self.fields.term_query(decimal_term(&hash_path(path))))
            }
            Condition::Compare(path, comparison) => {
                Ok(self.comparison_queries(path, comparison)?.into_query(certainty))
            }
            Condition::HasNumber { nearest, .. } => match certainty {
                Certainty::Possible => Ok(self.number_query(*nearest)),
                // The index has only the nearest double, and also finds numbers within the ledger's terms.
                Certainty::Certain => Ok(Box::new(EmptyQuery)),
            },
        }
    }

    /// Adds the clauses for the documents with a label.
    pub(super) fn add_label_clauses(&self, label: &Label, clauses: &mut Clauses) {
        match label {
            // An ordinary asset has no term for its kind, so it is found by excluding the other kinds.
            Label::Kind(AssetKind::Asset) => {
                for kind in AssetKind::WITHOUT_SHARES {
                    if let Some(term) = label_term(&Label::Kind(kind)) {
                        clauses.push((Occur::MustNot, self.fields.term_query(term)));
                    }
                }
            }
            // The short id is a column and has no term, so it is found by a range of one value.
            Label::Id(prefix) => {
                let id =
                    Bound::Included(Term::from_field_u64(self.fields.short_id, prefix.short_id()));
                let query: Box<dyn Query> = Box::new(RangeQuery::new(id.clone(), id));
                clauses.push((Occur::Must, query));
            }
            Label::AnyClass(names) => {
                let terms = names.iter().filter_map(|name| label_term(&Label::Class(name.clone())));
                let any = terms.map(|term| self.fields.term_query(term)).collect();
                // Without a score, the size of a class has no part in the ranking of a text search.
                let any = ConstScoreQuery::new(Box::new(BooleanQuery::union(any)), 0.0);
                clauses.push((Occur::Must, Box::new(any)));
            }
            // Every other label has a term.
            label => {
                if let Some(term) = label_term(label) {
                    clauses.push((Occur::Must, self.fields.term_query(term)));
                }
            }
        }
    }

    /// The documents that are irregular at a path; `None` if there are none. At a path of decimals or times, those are
    /// all that have a value there, except the ones whose values are all in its column for that type.
    pub(super) fn irregular_query(&self, path: &Path) -> tantivy::Result<Option<Box<dyn Query>>> {
        if self.count_irregular(path)? == 0 {
            return Ok(None);
        }
        let path_hash = hash_path(path);
        if path.strings == StringType::Text {
            return Ok(Some(self.fields.term_query(irregular_term(&path_hash))));
        }
        Ok(Some(all_of(vec![
            (Occur::Must, self.fields.term_query(exists_term(&path_hash))),
            (Occur::MustNot, self.fields.term_query(typed_term(&path_hash, path.strings))),
        ])))
    }

    /// The number of documents with a term. Those that a purge has deleted count until their segment is rewritten.
    pub(super) fn count(&self, term: TermHash) -> tantivy::Result<u64> {
        self.count_all(&[term])
    }

    /// The sum of [`Self::count`] over several terms.
    pub(super) fn count_all(&self, terms: &[TermHash]) -> tantivy::Result<u64> {
        let terms = terms.iter().map(|term| Term::from_field_bytes(self.fields.terms, term));
        let terms = Vec::from_iter(terms);
        if self.is_paged {
            return count_in_batches(self.searcher, &Vec::from_iter(&terms));
        }
        terms.iter().map(|term| self.searcher.doc_freq(term)).sum()
    }

    /// Adds one line for each comparison, which says how it is looked up.
    pub(super) fn explain(
        &self,
        condition: &Condition,
        lines: &mut Vec<String>,
    ) -> tantivy::Result<()> {
        match condition {
            Condition::Any(conditions) | Condition::All(conditions) => {
                for condition in conditions {
                    self.explain(condition, lines)?;
                }
            }
            Condition::Not(condition) => self.explain(condition, lines)?,
            Condition::HasDecimal(path) => lines.push(format!("decimals in {path}: by terms")),
            Condition::HasNumber { .. } => lines.push("a number in any field: by terms".to_owned()),
            Condition::Exists(path) => {
                let count = self.count(exists_term(&hash_path(path)))?;
                lines.push(format!("exists {path}: {count} documents, by terms"));
            }
            Condition::Compare(path, comparison) => {
                lines.push(self.explain_comparison(path, comparison)?)
            }
        }
        Ok(())
    }

    fn explain_comparison(&self, path: &Path, comparison: &Comparison) -> tantivy::Result<String> {
        Ok(match comparison {
            Comparison::Equals(scalar) => {
                let count = self.count(equals_term(&hash_path(path), scalar))?;
                format!("{path} equals: {count} documents, by terms")
            }
            Comparison::Long { number, .. } => {
                let count =
                    self.count(equals_term(&hash_path(path), &Scalar::Number(number.nearest)))?;
                format!("{path} against a long number: {count} documents must be read")
            }
            Comparison::Range(..)
            | Comparison::StartsWith(_)
            | Comparison::Decimal { .. }
            | Comparison::Time { .. } => {
                let count = self.count_irregular(path)?;
                let how = match self.columns.column_name(path) {
                    Some(_) => "by its column",
                    None => "it has no column",
                };
                format!("{path} within a range: {how}, {count} documents must be read")
            }
        })
    }

    /// Whether one of the conditions is an `=` that matches less than a quarter of all documents.
    fn is_selective(&self, conditions: &[Condition]) -> tantivy::Result<bool> {
        for condition in conditions {
            if let Condition::Compare(path, Comparison::Equals(scalar)) = condition
                && self.count(equals_term(&hash_path(path), scalar))? * 4 < self.searcher.num_docs()
            {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Separates the ranges from the other operands of an `and`. A range takes time for each document within it, so
    /// the ranges of one path, such as `a > 1 and a < 5`, are intersected. That is right only if no document has
    /// several values there: `[0, 9]` matches both of these ranges, but not their intersection.
    fn split_operands<'c>(&self, conditions: &'c [Condition]) -> tantivy::Result<Operands<'c>> {
        let mut ranges: Vec<PathRange<'c>> = Vec::new();
        let mut others = Vec::new();
        for condition in conditions {
            let Some(new) = PathRange::from_condition(condition) else {
                others.push(condition);
                continue;
            };
            let earlier = ranges.iter_mut().find(|earlier| {
                earlier.path == new.path && earlier.range.is_numeric() == new.range.is_numeric()
            });
            if let Some(earlier) = earlier
                && self.is_single_valued(&new)?
            {
                earlier.range.intersect(new.range);
            } else {
                ranges.push(new);
            }
        }
        Ok(Operands { ranges, others })
    }

    /// The check for a range. `None` unless it is a range of numbers, and the column has the only value of every
    /// document.
    fn range_check(&self, range: &PathRange<'_>) -> tantivy::Result<Option<RangeCheck>> {
        let Some(column) = self.columns.column_name(range.path) else { return Ok(None) };
        let Some(bounds) = range.range.number_bounds() else { return Ok(None) };
        if self.count_irregular(range.path)? > 0 || !self.is_single_valued(range)? {
            return Ok(None);
        }
        Ok(Some(RangeCheck { column, bounds }))
    }

    /// Whether no document has several values of the range's type in the column of its path. That holds without a
    /// column too: the documents are irregular then, and are read whatever the range is.
    fn is_single_valued(&self, range: &PathRange<'_>) -> tantivy::Result<bool> {
        let Some(column) = self.columns.column_name(range.path) else { return Ok(true) };
        let column = column_path(column);
        for segment in self.searcher.segment_readers() {
            let fast_fields = segment.fast_fields();
            let cardinality = if range.range.is_numeric() {
                fast_fields.column_opt::<f64>(&column)?.map(|numbers| numbers.get_cardinality())
            } else {
                fast_fields.str(&column)?.map(|texts| texts.ords().get_cardinality())
            };
            if cardinality == Some(Cardinality::Multivalued) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn and_query(
        &self,
        operands: Operands<'_>,
        certainty: Certainty,
    ) -> tantivy::Result<Box<dyn Query>> {
        let mut clauses = Clauses::new();
        for PathRange { path, range } in operands.ranges {
            clauses.push((Occur::Must, self.range_queries(path, range)?.into_query(certainty)));
        }
        for condition in operands.others {
            clauses.push(self.clause(condition, certainty)?);
        }
        Ok(all_of(clauses))
    }

    fn clause(&self, condition: &Condition, certainty: Certainty) -> tantivy::Result<Clause> {
        match condition {
            Condition::Not(negated) => {
                Ok((Occur::MustNot, self.condition_query(negated, certainty.opposite())?))
            }
            other => Ok((Occur::Must, self.condition_query(other, certainty)?)),
        }
    }

    fn comparison_queries(
        &self,
        path: &Path,
        comparison: &Comparison,
    ) -> tantivy::Result<ComparisonQueries> {
        let equal_to =
            |scalar: &Scalar| self.fields.term_query(equals_term(&hash_path(path), scalar));
        match comparison {
            Comparison::Equals(scalar) => {
                // A term is a hash, and counts as certain all the same: `TermHash` says how rare a collision is.
                Ok(ComparisonQueries { certain: equal_to(scalar), doubtful: None })
            }
            Comparison::Range(inequality, limit) => {
                self.range_queries(path, ValueRange::new(*inequality, limit))
            }
            Comparison::StartsWith(prefix) => {
                self.range_queries(path, ValueRange::with_prefix(prefix))
            }
            Comparison::Long { inequality, number } => {
                let same_double = equal_to(&Scalar::Number(number.nearest));
                self.rounded_queries(path, *inequality, number.nearest, same_double)
            }
            Comparison::Decimal { inequality, nearest, .. } => {
                let same_double = self.column_query(path, ValueRange::exactly(*nearest));
                self.rounded_queries(path, *inequality, *nearest, same_double)
            }
            Comparison::Time { inequality, nanos } => {
                let nearest = *nanos as f64;
                let mut doubtful = vec![self.column_query(path, ValueRange::exactly(nearest))];
                let as_text = Path { strings: StringType::Text, ..path.clone() };
                doubtful.extend(self.irregular_query(&as_text)?);
                Ok(ComparisonQueries {
                    certain: self.beyond_query(path, *inequality, nearest),
                    doubtful: Some(Box::new(BooleanQuery::union(doubtful))),
                })
            }
        }
    }

    /// The queries for a comparison with a number of which the index has only the nearest double. `same_double` finds
    /// the documents with that double, which must be read.
    fn rounded_queries(
        &self,
        path: &Path,
        inequality: Option<Inequality>,
        nearest: f64,
        same_double: Box<dyn Query>,
    ) -> tantivy::Result<ComparisonQueries> {
        let certain = self.beyond_query(path, inequality, nearest);
        let mut doubtful: Vec<Box<dyn Query>> = Vec::new();
        // The irregular documents must be read whenever the column is used: for an inequality, and for `=` with a
        // decimal string. `=` with a number uses the number's term, which irregular documents have too.
        if inequality.is_some() || path.strings != StringType::Text {
            doubtful.extend(self.irregular_query(path)?);
        }
        doubtful.push(same_double);
        Ok(ComparisonQueries { certain, doubtful: Some(Box::new(BooleanQuery::union(doubtful))) })
    }

    /// The documents whose doubles satisfy an inequality, however they were rounded.
    fn beyond_query(
        &self,
        path: &Path,
        inequality: Option<Inequality>,
        nearest: f64,
    ) -> Box<dyn Query> {
        let strict = match inequality {
            None => return Box::new(EmptyQuery),
            Some(Inequality::Less | Inequality::LessOrEqual) => Inequality::Less,
            Some(Inequality::Greater | Inequality::GreaterOrEqual) => Inequality::Greater,
        };
        self.column_query(path, ValueRange::new(strict, &Limit::Number(nearest)))
    }

    fn range_queries(&self, path: &Path, range: ValueRange) -> tantivy::Result<ComparisonQueries> {
        Ok(ComparisonQueries {
            certain: self.column_query(path, range),
            doubtful: self.irregular_query(path)?,
        })
    }

    /// The documents with a value within the range in the column of a path.
    fn column_query(&self, path: &Path, range: ValueRange) -> Box<dyn Query> {
        let Some(column) = self.columns.column_name(path) else { return Box::new(EmptyQuery) };
        let to_term = |limit: Limit| {
            // The flag says whether tantivy expands dots. The name of a column has none.
            let mut term = Term::from_field_json_path(self.fields.columns, column, false);
            match limit {
                Limit::Number(number) => term.append_type_and_fast_value(number),
                Limit::Text(text) => term.append_type_and_str(&text),
            }
            term
        };
        Box::new(RangeQuery::new(range.lower.map(to_term), range.upper.map(to_term)))
    }

    /// The documents with a number at any path. The paths with a column are known, and the others share a term.
    fn number_query(&self, number: f64) -> Box<dyn Query> {
        let counters = counter_paths();
        let mut queries = Vec::new();
        for path_hash in self.columns.paths().filter(|path_hash| !counters.contains(path_hash)) {
            queries.push(self.fields.term_query(equals_term(path_hash, &Scalar::Number(number))));
        }
        queries.push(self.fields.term_query(number_term(number)));
        Box::new(BooleanQuery::union(queries))
    }

    /// The number of documents that [`Self::irregular_query`] finds, counted as in [`Self::count`].
    fn count_irregular(&self, path: &Path) -> tantivy::Result<u64> {
        let path_hash = hash_path(path);
        if path.strings == StringType::Text {
            return self.count(irregular_term(&path_hash));
        }
        let with_value = self.count(exists_term(&path_hash))?;
        let typed = self.count(typed_term(&path_hash, path.strings))?;
        Ok(with_value.saturating_sub(typed))
    }
}

/// Combines clauses. If all are negations, they apply to the set of all documents.
pub(super) fn all_of(mut clauses: Clauses) -> Box<dyn Query> {
    if !clauses.iter().any(|(occur, _)| *occur == Occur::Must) {
        clauses.push((Occur::Must, Box::new(AllQuery)));
    }
    Box::new(BooleanQuery::new(clauses))
}

fn counter_paths() -> [PathHash; COUNTER_FIELDS.len()] {
    COUNTER_FIELDS.map(|field| {
        let path = Path::parse(&format!("metadata.\"$cairn\".{field}"));
        hash_path(&path.expect("the fields consist of plain keys"))
    })
}
