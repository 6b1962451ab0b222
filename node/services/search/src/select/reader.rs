//! Reads a transaction that may match a selection, checks it, and returns its rows.
//!
//! A *row* is one result of a [`Selection`]. A transaction has one row, or one for each of its outputs or classes. The
//! indexes only propose candidates, and this file decides. The sibling modules add the methods that find candidates.

use std::{
    collections::{BTreeMap, HashMap},
    sync::Arc,
};

use cairn_api_types::Unseen;
use cairn_ledger::{
    block::Place,
    ids::{Height, OutputReference, TransactionId},
    rules::{OutputState, Reads},
};
use cairn_query::origin::first_transaction;
use cairn_store::{
    Located, StoreError, StoreReader,
    paged::{REHEARSED_MAX, ReadScope, rehearse},
};

use crate::{
    Explanation, Row, Rows, Selection,
    filter::{RowContent, UnseenFilters},
    order::{Position, PositionedRow, SortKey},
    records,
    transaction::Transaction,
};

/// Maximum number of cached transactions that created assets. A full cache is emptied.
const CREATIONS_MAX: usize = 4096;

/// The state of the search for one page.
pub(super) struct RowReader<'s> {
    pub(super) store: &'s dyn StoreReader,
    pub(super) selection: &'s Selection,
    /// The last row of the previous page.
    pub(super) after: Option<Position>,
    /// The last block that counts.
    pub(super) as_of: Height,
    pub(super) explanation: Explanation,
    /// The number of bytes of transactions that may still be returned with their rows. It stays 0 unless the search
    /// index is used.
    pub(super) body_bytes_left: usize,
    /// Where reading ended although the page is not full.
    pub(super) ended_at: Option<Position>,
    /// With these, the rows that the filter cannot judge are kept in `unseen`.
    pub(super) unseen_filters: Option<UnseenFilters>,
    unseen: Vec<(PositionedRow, Unseen)>,
    /// A cache of the transactions that created the assets of the rows.
    creations: HashMap<TransactionId, Arc<[u8]>>,
}

/// A transaction that may have matching rows.
pub(super) struct Candidate {
    pub(super) place: Place,
    /// The indexes of the outputs that may match; `None` for all.
    pub(super) outputs: Option<Vec<u32>>,
}

impl Candidate {
    pub(super) fn with_all_outputs(place: Place) -> Self {
        Self { place, outputs: None }
    }
}

impl<'s> RowReader<'s> {
    /// `height` is the last block that can be read.
    pub(super) fn new(
        store: &'s dyn StoreReader,
        selection: &'s Selection,
        after: Option<Position>,
        height: Height,
    ) -> Self {
        Self {
            store,
            selection,
            after,
            as_of: selection.as_of.min(height),
            explanation: Explanation::default(),
            body_bytes_left: 0,
            ended_at: None,
            unseen_filters: None,
            unseen: Vec::new(),
            creations: HashMap::new(),
        }
    }

    pub(super) fn is_height_selected(&self, height: Height) -> bool {
        height <= self.as_of && self.selection.heights.contains(&height)
    }

    /// Calls `read` with the index of each place, after it has fetched what [`Self::read_rows`] needs for them.
    pub(super) fn read_each(
        &mut self,
        places: &[Place],
        mut read: impl FnMut(&mut Self, usize) -> Result<(), StoreError>,
    ) -> Result<(), StoreError> {
        let _scope = ReadScope::enter();
        self.prefetch_dropped(places);
        for (number, chunk) in places.chunks(REHEARSED_MAX).enumerate() {
            let mut copy = Self::new(self.store, self.selection, None, self.as_of);
            let _scope = rehearse(self.store, chunk, |place| copy.read_rows(**place, Some(&[])));
            (number * REHEARSED_MAX..).take(chunk.len()).try_for_each(|at| read(self, at))?;
        }
        Ok(())
    }

    /// Announces the transactions that [`Self::read_rows`] reads next. If the selection uses fields, it also announces
    /// the transactions that created their assets. A store that has dropped old blocks reads them from a backup, which
    /// would be slow in the order of the page.
    fn prefetch_dropped(&self, places: &[Place]) {
        // A store that has dropped no block reads nothing from a backup.
        if self.store.dropped_to() == Height(0) {
            return;
        }
        let places: Vec<Place> =
            places.iter().copied().filter(|place| self.is_height_selected(place.height)).collect();
        self.store.prefetch(&places);
        if !self.selection.uses_fields() {
            return;
        }
        // Errors are ignored here, because the later read reports them.
        let mut creations = Vec::new();
        for place in places {
            let Ok(Some(bytes)) = self.store.transaction(place) else { break };
            if let Some(transaction) = Transaction::parse(&bytes)
                && !transaction.creates_asset()
                && let Some(asset) = transaction.asset()
                && let Ok(Some(creation)) = first_transaction(self.store, &asset)
            {
                creations.push(creation);
            }
        }
        self.store.prefetch(&creations);
    }

    /// Whether there are more rows than the page needs. The further row shows that another page follows.
    pub(super) fn is_page_full(&self, rows: &[PositionedRow]) -> bool {
        rows.len() > self.selection.most
    }

    /// Adds the rows of candidates that are in the order of the page, until the page is full.
    pub(super) fn read_until_full(
        &mut self,
        candidates: &[Candidate],
        rows: &mut Vec<PositionedRow>,
    ) -> Result<(), StoreError> {
        // The candidates of a chunk share one prefetch and one read of the spenders. One chunk fills the page if each
        // candidate has a row.
        for chunk in candidates.chunks(self.selection.most.saturating_add(1)) {
            rows.extend(self.read_candidates(chunk)?);
            if self.is_page_full(rows) {
                break;
            }
        }
        Ok(())
    }

    /// Groups outputs by their transactions. The candidates are in the order of the ids.
    pub(super) fn locate_outputs(
        &self,
        outputs: Vec<OutputReference>,
    ) -> Result<Vec<Candidate>, StoreError> {
        let mut by_transaction: BTreeMap<TransactionId, Vec<u32>> = BTreeMap::new();
        for output in outputs {
            by_transaction.entry(output.transaction).or_default().push(output.index);
        }
        let _scope = rehearse(self.store, by_transaction.keys(), |id| self.store.locate(id));
        let mut candidates = Vec::with_capacity(by_transaction.len());
        for (transaction, indexes) in by_transaction {
            if let Some(Located::Committed(place)) = self.store.locate(&transaction)? {
                candidates.push(Candidate { place, outputs: Some(indexes) });
            }
        }
        Ok(candidates)
    }

    /// The rows of these candidates that match the whole selection.
    pub(super) fn read_candidates(
        &mut self,
        candidates: &[Candidate],
    ) -> Result<Vec<PositionedRow>, StoreError> {
        let places = Vec::from_iter(candidates.iter().map(|candidate| candidate.place));
        let mut rows = Vec::new();
        self.read_each(&places, |reader, at| {
            rows.extend(reader.read_rows(places[at], candidates[at].outputs.as_deref())?);
            Ok(())
        })?;
        self.retain_by_spent(&mut rows)?;
        Ok(rows)
    }

    /// The rows of one transaction that come after the page token, and match all of the selection except `spent`.
    /// `spent_by` is not set yet. `only_outputs` limits the rows to these outputs. Their owners are not checked,
    /// because they come from the store's list for the selected owner, if there is one.
    pub(super) fn read_rows(
        &mut self,
        place: Place,
        only_outputs: Option<&[u32]>,
    ) -> Result<Vec<PositionedRow>, StoreError> {
        if !self.is_height_selected(place.height) {
            return Ok(Vec::new());
        }
        self.explanation.examined += 1;
        // A committed transaction always parses and has an asset. Anything else has no rows.
        let Some(bytes) = self.store.transaction(place)? else { return Ok(Vec::new()) };
        let Some(transaction) = Transaction::parse(&bytes) else { return Ok(Vec::new()) };
        let Some(asset) = transaction.asset() else { return Ok(Vec::new()) };
        if !self.has_rows(&transaction, asset)? {
            return Ok(Vec::new());
        }
        let (key, unseen) = self.judge(place, &transaction, asset)?;
        if unseen.is_any() {
            for output in self.row_outputs(&transaction, only_outputs) {
                let position = Position { key: SortKey::None, place, output: output.unwrap_or(0) };
                let row = Row {
                    place,
                    transaction: transaction.id(),
                    output,
                    spent_by: None,
                    body: None,
                };
                self.unseen.push((PositionedRow { position, row }, unseen));
            }
        }
        let Some(key) = key else { return Ok(Vec::new()) };

        let mut body = None;
        if bytes.len() <= self.body_bytes_left {
            self.body_bytes_left -= bytes.len();
            body = Some(Arc::clone(&bytes));
        }
        let order = self.selection.order();
        let mut rows = Vec::new();
        for output in self.row_outputs(&transaction, only_outputs) {
            let position = Position { key: key.clone(), place, output: output.unwrap_or(0) };
            if self.after.as_ref().is_none_or(|after| order.compare(&position, after).is_gt()) {
                let body = body.clone();
                let row =
                    Row { place, transaction: transaction.id(), output, spent_by: None, body };
                rows.push(PositionedRow { position, row });
            }
        }
        Ok(rows)
    }

    /// The causes for which the filter could not judge rows that were read, and whose positions are wanted.
    pub(super) fn take_unseen(
        &mut self,
        is_wanted: impl Fn(&Position) -> bool,
    ) -> Result<Unseen, StoreError> {
        let mut rows = std::mem::take(&mut self.unseen);
        rows.retain(|(entry, _)| is_wanted(&entry.position));
        if let Some(spent) = self.selection.spent.filter(|_| !rows.is_empty()) {
            self.set_spenders(rows.iter_mut().map(|(entry, _)| &mut entry.row))?;
            rows.retain(|(entry, _)| entry.row.spent_by.is_some() == spent);
        }
        Ok(rows.into_iter().fold(Unseen::default(), |all, (_, causes)| all.or(causes)))
    }

    /// Removes the rows that do not match the selection's `spent`.
    pub(super) fn retain_by_spent(&self, rows: &mut Vec<PositionedRow>) -> Result<(), StoreError> {
        if let Some(spent) = self.selection.spent {
            self.set_spenders(rows.iter_mut().map(|entry| &mut entry.row))?;
            rows.retain(|entry| entry.row.spent_by.is_some() == spent);
        }
        Ok(())
    }

    /// Sets `spent_by` of each output.
    pub(super) fn set_spenders<'r>(
        &self,
        rows: impl Iterator<Item = &'r mut Row>,
    ) -> Result<(), StoreError> {
        let rows: Vec<&mut Row> = rows.filter(|row| row.output.is_some()).collect();
        let outputs = rows.iter().filter_map(|row| row.output_reference()).collect();
        let view = self.store.view(&Reads { transactions: Vec::new(), outputs })?;
        let _scope = rehearse(self.store, view.outputs.values(), |it| self.spender(Some(it)));
        for row in rows {
            let state = row.output_reference().and_then(|output| view.outputs.get(&output));
            row.spent_by = self.spender(state)?;
        }
        Ok(())
    }

    /// The transaction that had spent an output at `as_of`, given the output's latest state.
    pub(super) fn spender(
        &self,
        state: Option<&OutputState>,
    ) -> Result<Option<TransactionId>, StoreError> {
        let Some(OutputState::Spent(spender)) = state else { return Ok(None) };
        // The store has no block after `as_of`, so the height of the spender need not be looked up. The caller has read
        // `state` before this reads the tip, so the spender is not above that tip.
        if self.store.tip().height <= self.as_of {
            return Ok(Some(*spender));
        }
        match self.store.locate(spender)? {
            Some(Located::Committed(place)) if place.height <= self.as_of => Ok(Some(*spender)),
            _ => Ok(None),
        }
    }

    /// Whether a transaction has rows of the selected kind and asset.
    fn has_rows(
        &self,
        transaction: &Transaction<'_>,
        asset: TransactionId,
    ) -> Result<bool, StoreError> {
        let selection = self.selection;
        if selection.follows_records() && transaction.is_revision() {
            return records::is_present(self.store, transaction, self.as_of);
        }
        Ok(match selection.rows {
            Rows::Assets => transaction.creates_asset(),
            Rows::Records | Rows::Revisions => transaction.is_revision(),
            Rows::Outputs => selection.asset.is_none_or(|selected| selected == asset),
            Rows::Classes | Rows::Transactions => true,
        })
    }

    /// The value of [`Row::output`] for each row of a transaction.
    fn row_outputs(
        &self,
        transaction: &Transaction<'_>,
        only_outputs: Option<&[u32]>,
    ) -> Vec<Option<u32>> {
        match (self.selection.rows, only_outputs) {
            (Rows::Assets | Rows::Records | Rows::Revisions | Rows::Transactions, _) => vec![None],
            (Rows::Classes, _) => (0..transaction.new_class_count()).map(Some).collect(),
            (Rows::Outputs, Some(outputs)) => outputs.iter().copied().map(Some).collect(),
            (Rows::Outputs, None) => {
                let is_owned = |output: &u32| {
                    self.selection.owner.is_none_or(|owner| transaction.is_owner(*output, &owner))
                };
                (0..transaction.output_count()).filter(is_owned).map(Some).collect()
            }
        }
    }

    /// The sort key of a transaction's rows, or `None` if the filter or a label excludes them; and why the filter cannot
    /// judge them.
    fn judge(
        &mut self,
        place: Place,
        transaction: &Transaction<'_>,
        asset: TransactionId,
    ) -> Result<(Option<SortKey>, Unseen), StoreError> {
        let selection = self.selection;
        let needs_creation = !transaction.creates_asset()
            && (selection.uses_fields() || transaction.needs_origin(&selection.labels));
        let creation_bytes = if needs_creation { self.read_creation(asset)? } else { None };
        let creation = creation_bytes.as_deref().and_then(Transaction::parse);

        // A transfer of a record has the data of the last revision before it.
        let transfers_record = transaction.own_data().is_none()
            && creation.as_ref().is_some_and(Transaction::is_revision);
        let revision_bytes =
            if transfers_record { records::revision_at(self.store, asset, place)? } else { None };
        let revision = revision_bytes.as_deref().and_then(Transaction::parse);

        let data = match transaction.own_data() {
            Some(data) => Some(data),
            None => revision.as_ref().or(creation.as_ref()).and_then(Transaction::own_data),
        };
        let content = RowContent { asset: data, metadata: transaction.metadata() };
        let matches = selection.filter.as_ref().is_none_or(|filter| filter.holds(&content));
        let unseen = self.unseen_filters.as_ref().map(|filters| filters.judge(&content));
        let unseen = unseen.unwrap_or_default();
        let is_wanted = matches || unseen.is_any();
        if !is_wanted || !transaction.has_labels(&selection.labels, creation.as_ref()) {
            return Ok((None, Unseen::default()));
        }
        Ok((matches.then(|| selection.order().key(&content)), unseen))
    }

    /// The transaction that created an asset, or the first arrival of a voucher.
    fn read_creation(&mut self, asset: TransactionId) -> Result<Option<Arc<[u8]>>, StoreError> {
        if let Some(cached) = self.creations.get(&asset) {
            return Ok(Some(Arc::clone(cached)));
        }
        let Some(place) = first_transaction(self.store, &asset)? else { return Ok(None) };
        let Some(bytes) = self.store.transaction(place)? else { return Ok(None) };
        if self.creations.len() >= CREATIONS_MAX {
            self.creations.clear();
        }
        self.creations.insert(asset, Arc::clone(&bytes));
        Ok(Some(bytes))
    }
}
