//! The rows that the search index proposes, and those of the newest blocks, which it lacks.
//!
//! The index returns documents in the order of the page. It cannot order the *irregular* ones, whose sort key is not in
//! a column, so all of those are read. The caller sorts the rows of all three sources together.

use cairn_ledger::block::Place;
use cairn_store::StoreError;

use super::{
    EXAMINED_MAX, check_examined_limit,
    reader::{Candidate, RowReader},
};
use crate::{
    SearchError,
    index::{Index, Snapshot},
    order::PositionedRow,
};

/// Maximum number of documents in one query of the index.
const DOCUMENTS_MAX: usize = 4096;

/// Maximum number of bytes of transactions that are returned with their rows.
const BODIES_BYTES_MAX: usize = 8 * 1024 * 1024;

impl RowReader<'_> {
    /// Unsorted rows that include those of the page, and one more if the page is not the last. `unindexed` has the
    /// candidates in the blocks after the snapshot.
    pub(super) fn read_with_index(
        &mut self,
        index: &Index,
        snapshot: &Snapshot,
        unindexed: &[Place],
    ) -> Result<Vec<PositionedRow>, SearchError> {
        self.explanation.index = if self.selection.uses_fields() { "fields" } else { "chain" };
        self.explanation.steps = index.explain(snapshot, self.selection)?;
        let mut rows = self.read_unindexed(unindexed)?;
        let irregular_rows = self.read_irregular(index, snapshot)?;
        // A row that keeps the bytes of its transaction spares the caller a second read. Rows keep them only from here
        // on: most rows of `read_in_order` belong to the page, unlike the rows that were read above.
        self.body_bytes_left = BODIES_BYTES_MAX;
        let mut in_order = Vec::new();
        match self.find_revoked(index, snapshot, unindexed)? {
            Some(candidates) => self.read_part(candidates, &mut in_order)?,
            None => in_order = self.read_in_order(index, snapshot)?,
        }
        rows.extend(in_order);
        rows.extend(irregular_rows);
        Ok(rows)
    }

    fn read_unindexed(&mut self, places: &[Place]) -> Result<Vec<PositionedRow>, StoreError> {
        let mut rows = Vec::new();
        for place in places {
            rows.extend(self.read_rows(*place, None)?);
        }
        if !places.is_empty() {
            self.explanation
                .steps
                .push(format!("{} transactions are not indexed yet", places.len()));
        }
        self.retain_by_spent(&mut rows)?;
        Ok(rows)
    }

    /// All rows whose sort key is not in a column. The index cannot order them, so any may belong to the page.
    fn read_irregular(
        &mut self,
        index: &Index,
        snapshot: &Snapshot,
    ) -> Result<Vec<PositionedRow>, SearchError> {
        let documents = index.find_irregular(snapshot, self.selection, EXAMINED_MAX + 1)?;
        check_examined_limit(
            documents.len(),
            "too many rows have values of several types, or rare ones, in the field to sort by: use a narrower filter, or another order",
        )?;
        let candidates: Vec<_> =
            documents.iter().map(|document| Candidate::with_all_outputs(document.place)).collect();
        Ok(self.read_candidates(&candidates)?)
    }

    /// Reads documents in the order of the page, until there are more rows than the page needs. A document may have no
    /// matching row, so the index is queried again for ever larger batches.
    fn read_in_order(
        &mut self,
        index: &Index,
        snapshot: &Snapshot,
    ) -> Result<Vec<PositionedRow>, SearchError> {
        let selection = self.selection;
        let mut rows = Vec::new();
        let mut from = self.after.clone();
        // A batch begins with the last document of the previous one.
        let mut already_read: Option<Place> = None;
        // One more for the document at `from`, and one to learn whether another page follows.
        let mut batch_size = selection.most.saturating_add(2).min(DOCUMENTS_MAX);
        loop {
            let batch = index.find_first(snapshot, selection, from.as_ref(), batch_size)?;
            // Only the first batch has counted all matches after the page token.
            if from == self.after {
                self.explanation.steps.push(format!("{} documents may match", batch.matched));
            }
            let places = batch.documents.iter().map(|document| document.place);
            let unread = places.filter(|place| Some(*place) != already_read);
            let candidates: Vec<_> = unread.map(Candidate::with_all_outputs).collect();
            self.read_until_full(&candidates, &mut rows)?;

            let is_last_batch = batch.documents.len() < batch_size;
            if is_last_batch || self.is_page_full(&rows) {
                return Ok(rows);
            }
            if self.explanation.examined > EXAMINED_MAX as u64 {
                return Err(SearchError::TooMuch(format!(
                    "more than {EXAMINED_MAX} transactions would have to be read: add a condition with =, or ask for a shorter page"
                )));
            }
            from = batch.documents.last().cloned();
            already_read = from.as_ref().map(|document| document.place);
            batch_size = batch_size.saturating_mul(4).min(DOCUMENTS_MAX);
        }
    }
}
