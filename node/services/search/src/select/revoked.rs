//! Revoked statements, found by their revocations. The index does not know whether an output is spent, so a list of few
//! revoked statements would otherwise read all statements.

use std::collections::BTreeSet;

use cairn_api_types::AssetKind;
use cairn_ledger::{block::Place, ids::Height};
use cairn_query::origin::first_transaction;
use cairn_store::{
    StoreError,
    paged::{REHEARSED_MAX, rehearse},
};

use super::{
    EXAMINED_MAX,
    reader::{Candidate, RowReader},
};
use crate::{
    Label, Rows, Selection,
    index::{Index, Snapshot},
    transaction::Transaction,
};

impl RowReader<'_> {
    /// The candidates in the snapshot, in the order of the page. `None` if the selection has other rows, or if reading
    /// its statements costs less. `unindexed` has the transactions after the snapshot.
    pub(super) fn find_revoked(
        &mut self,
        index: &Index,
        snapshot: &Snapshot,
        unindexed: &[Place],
    ) -> Result<Option<Vec<Candidate>>, StoreError> {
        let Some(mut revocations) = self.find_few_revocations(index, snapshot)? else {
            return Ok(None);
        };
        revocations.extend(unindexed);
        let store = self.store;
        let statement_of = |place: Place| -> Result<Option<Place>, StoreError> {
            let Some(bytes) = store.transaction(place)? else { return Ok(None) };
            let asset = Transaction::parse(&bytes).and_then(|transaction| transaction.asset());
            asset.map_or(Ok(None), |asset| first_transaction(store, &asset))
        };
        let mut places = BTreeSet::new();
        for chunk in revocations.chunks(REHEARSED_MAX) {
            let _scope = rehearse(store, chunk, |place| statement_of(**place));
            for revocation in chunk {
                let place = statement_of(*revocation)?.filter(|it| it.height <= snapshot.height);
                places.extend(place.map(|place| (place.height, place.index)));
            }
        }
        self.explanation.examined += revocations.len() as u64;
        let candidate = |(height, index)| Candidate::with_all_outputs(Place { height, index });
        let mut candidates = Vec::from_iter(places.into_iter().map(candidate));
        if self.selection.descending {
            candidates.reverse();
        }
        Ok(Some(candidates))
    }

    fn find_few_revocations(
        &self,
        index: &Index,
        snapshot: &Snapshot,
    ) -> Result<Option<Vec<Place>>, StoreError> {
        let selection = self.selection;
        let selects_revoked = selection.spent == Some(true)
            && selection.labels.contains(&Label::Kind(AssetKind::Statement))
            && selection.labels.contains(&Label::Creation);
        // The revocations include those of other statements, whose blocks may be dropped.
        if !selects_revoked || selection.uses_fields() || self.store.dropped_to() > Height(0) {
            return Ok(None);
        }
        let statements = index.find_first(snapshot, selection, self.after.as_ref(), 0)?.matched;
        // One way reads all revocations for each page, and the other `statements / revocations` statements for each row.
        let break_even = statements.saturating_mul(selection.most as u64).isqrt();
        let most = break_even.min(statements / 2).min(EXAMINED_MAX as u64) as usize;
        let of_statements = Selection {
            labels: selection.labels.iter().filter(|it| it.is_inherited()).cloned().collect(),
            ..Selection::all(Rows::Transactions, self.as_of)
        };
        let found = index.find_later_transactions(snapshot, &of_statements, most)?;
        Ok((found.len() < most).then(|| found.iter().map(|document| document.place).collect()))
    }
}
