//! Finds the documents that may match a selection. The caller reads their transactions to decide.
//!
//! The index has one document for each committed transaction, with hashes and rounded numbers, so it cannot decide
//! every condition. A document that it can neither accept nor exclude is *doubtful*. A document is *irregular* at a
//! path if the path's column does not describe its values there (see [`super::columns`]).

use std::ops::RangeInclusive;

use cairn_ledger::block::Place;
use cairn_store::StoreError;
use tantivy::query::{AllQuery, BooleanQuery, EmptyQuery, Occur, Query};

use super::{
    Index, Snapshot,
    collector::{FirstCollector, FirstDocuments},
    conditions::{Certainty, Clause, Clauses, all_of},
    places::{pack_block_end, pack_place},
    ranges::RangeCheck,
    terms,
};
use crate::{Label, Path, Rows, Selection, SortBy, filter::StringType, order::Position};

/// The result of [`Index::count_matches`].
pub(crate) struct MatchCount {
    /// The number of documents that certainly match.
    pub(crate) certain: u64,
    /// The first of the other documents that may match.
    pub(crate) doubtful: Vec<Position>,
}

/// The documents that may match a selection are those that satisfy all clauses, and pass all checks.
struct SelectionQuery {
    clauses: Clauses,
    range_checks: Vec<RangeCheck>,
}

impl Index {
    /// The first documents that may match the selection, in its order, beginning with a position. Those of
    /// [`Self::find_irregular`] are left out.
    pub(crate) fn find_first(
        &self,
        snapshot: &Snapshot,
        selection: &Selection,
        from: Option<&Position>,
        most: usize,
    ) -> Result<FirstDocuments, StoreError> {
        self.run_search(|| {
            let SelectionQuery { mut clauses, range_checks } =
                self.build_selection_query(snapshot, selection)?;
            let mut sort_column = None;
            let mut time_column = None;
            if let SortBy::Field(path) = &selection.sort {
                // If the path has no column, every document with a sort key is irregular. Only the documents without a
                // key remain then.
                sort_column = snapshot.columns.column_name(path);
                if path.strings == StringType::Text {
                    let times = Path { strings: StringType::Time, ..path.clone() };
                    time_column = snapshot.columns.column_name(&times);
                }
                if let Some(irregular) = self.query_builder(snapshot).irregular_query(path)? {
                    clauses.push((Occur::MustNot, irregular));
                }
            }
            let collector = FirstCollector {
                range_checks,
                sort_column,
                time_column,
                sorts_by_field: selection.sort != SortBy::Chain,
                descending: selection.descending,
                from: from.cloned(),
                places: selected_places(snapshot, selection),
                most,
            };
            snapshot.search(&*all_of(clauses), &collector)
        })
    }

    /// Up to `most` documents that may match, and whose sort key is not in a column.
    pub(crate) fn find_irregular(
        &self,
        snapshot: &Snapshot,
        selection: &Selection,
        most: usize,
    ) -> Result<Vec<Position>, StoreError> {
        let SortBy::Field(path) = &selection.sort else { return Ok(Vec::new()) };
        self.run_search(|| {
            let Some(irregular) = self.query_builder(snapshot).irregular_query(path)? else {
                return Ok(Vec::new());
            };
            Ok(self
                .find_with_clause(snapshot, selection, (Occur::Must, irregular), most)?
                .documents)
        })
    }

    /// Up to `most` documents that may match, and do not create their assets.
    pub(crate) fn find_later_transactions(
        &self,
        snapshot: &Snapshot,
        selection: &Selection,
        most: usize,
    ) -> Result<Vec<Position>, StoreError> {
        self.run_search(|| {
            let clause = (Occur::MustNot, self.state.fields.term_query(terms::CREATION));
            Ok(self.find_with_clause(snapshot, selection, clause, most)?.documents)
        })
    }

    /// Counts the documents that certainly match, and finds up to `most` others that may.
    pub(crate) fn count_matches(
        &self,
        snapshot: &Snapshot,
        selection: &Selection,
        most: usize,
    ) -> Result<MatchCount, StoreError> {
        self.run_search(|| {
            let selects_by_id = selection.labels.iter().any(|label| matches!(label, Label::Id(_)));
            let certain_query: Box<dyn Query> = if selects_by_id {
                // No match is certain, because the index has only the first digits of each id.
                Box::new(EmptyQuery)
            } else if let Some(filter) = &selection.filter {
                self.query_builder(snapshot)
                    .condition_query(&filter.condition, Certainty::Certain)?
            } else {
                Box::new(AllQuery)
            };
            // The certain documents are only counted, so none is kept.
            let certain = self.find_with_clause(
                snapshot,
                selection,
                (Occur::Must, certain_query.box_clone()),
                0,
            )?;
            let doubtful =
                self.find_with_clause(snapshot, selection, (Occur::MustNot, certain_query), most)?;
            Ok(MatchCount { certain: certain.matched, doubtful: doubtful.documents })
        })
    }

    /// Whether any document may have a value at one of these paths. At a path of decimals, only a decimal string counts.
    pub(crate) fn has_any(&self, snapshot: &Snapshot, paths: &[Path]) -> Result<bool, StoreError> {
        let terms = paths.iter().map(|path| match path.strings {
            StringType::Decimal => terms::decimal_term(&terms::hash_path(path)),
            StringType::Text | StringType::Time => terms::exists_term(&terms::hash_path(path)),
        });
        let terms = Vec::from_iter(terms);
        self.run_search(|| Ok(self.query_builder(snapshot).count_all(&terms)? > 0))
    }

    /// Describes how the parts of a selection are looked up.
    pub(crate) fn explain(
        &self,
        snapshot: &Snapshot,
        selection: &Selection,
    ) -> Result<Vec<String>, StoreError> {
        self.run_search(|| {
            let mut lines = Vec::new();
            if let Some(filter) = &selection.filter {
                self.query_builder(snapshot).explain(&filter.condition, &mut lines)?;
            }
            if let SortBy::Field(path) = &selection.sort {
                let has_column = snapshot.columns.column_name(path).is_some();
                let how = if has_column { "by its column" } else { "by reading" };
                lines.push(format!("sorted by {path}: {how}"));
            }
            Ok(lines)
        })
    }

    /// The first documents of the chain that may match the selection, and satisfy a further clause.
    fn find_with_clause(
        &self,
        snapshot: &Snapshot,
        selection: &Selection,
        clause: Clause,
        most: usize,
    ) -> tantivy::Result<FirstDocuments> {
        let SelectionQuery { mut clauses, range_checks } =
            self.build_selection_query(snapshot, selection)?;
        clauses.push(clause);
        let collector = FirstCollector {
            range_checks,
            sort_column: None,
            time_column: None,
            sorts_by_field: false,
            descending: false,
            from: None,
            places: selected_places(snapshot, selection),
            most,
        };
        snapshot.search(&*all_of(clauses), &collector)
    }

    fn build_selection_query(
        &self,
        snapshot: &Snapshot,
        selection: &Selection,
    ) -> tantivy::Result<SelectionQuery> {
        let fields = &self.state.fields;
        let builder = self.query_builder(snapshot);
        let mut clauses = Clauses::new();
        // A record is an asset whose data changes by revisions. If the selection follows records, the row of a record
        // is its last revision. The CREATE is the first revision, so a ledger without later ones needs no such clauses.
        let follows_records =
            selection.follows_records() && builder.count(terms::LATER_REVISION)? > 0;
        match selection.rows {
            Rows::Assets if follows_records => {
                let either = vec![
                    fields.term_query(terms::CREATION),
                    fields.term_query(terms::LATER_REVISION),
                ];
                clauses
                    .push((Occur::Must, Box::new(BooleanQuery::union(either)) as Box<dyn Query>));
            }
            Rows::Assets => clauses.push((Occur::Must, fields.term_query(terms::CREATION))),
            Rows::Records | Rows::Revisions => {
                clauses.push((Occur::Must, fields.term_query(terms::REVISION)));
            }
            // Any transaction may have such rows. Classes are narrowed down by their label, below.
            Rows::Outputs | Rows::Classes | Rows::Transactions => {}
        }
        if follows_records {
            // Only the revision that is the last at this height stands for a record, and a deleted record has no row.
            let as_of = selection.as_of.min(snapshot.height);
            clauses.push((Occur::MustNot, self.revisions.replaced_query(&builder, as_of)?));
            clauses.push((Occur::MustNot, fields.term_query(terms::DELETION)));
        }
        for label in &selection.labels {
            builder.add_label_clauses(label, &mut clauses);
        }
        let mut range_checks = Vec::new();
        if let Some(filter) = &selection.filter {
            let filter_query = builder.filter_query(&filter.condition)?;
            clauses.push((Occur::Must, filter_query.query));
            range_checks = filter_query.range_checks;
        }
        Ok(SelectionQuery { clauses, range_checks })
    }
}

/// The packed places in the selected blocks.
fn selected_places(snapshot: &Snapshot, selection: &Selection) -> RangeInclusive<u64> {
    let first = *selection.heights.start();
    let last = selection.as_of.min(snapshot.height).min(*selection.heights.end());
    pack_place(Place { height: first, index: 0 })..=pack_block_end(last)
}
