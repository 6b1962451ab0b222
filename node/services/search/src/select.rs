//! Finds a page of rows: the index names transactions that may match, which are then read and
//! checked.

use std::{
    collections::{BTreeMap, HashMap},
    sync::Arc,
};

use cairn_ledger::{
    block::Place,
    ids::{Height, OutputReference, TransactionId},
    rules::{OutputState, Reads},
};

use super::{
    Explanation, Page, Row, Rows, SearchError, Selection,
    document::{Document, Transaction},
    index::Index,
    newest::NewestBlocks,
    order::{Order, Position},
    records,
};
use cairn_query::{At, origin::first_transaction};
use cairn_store::{Located, Spent, StoreError, StoreReader, UnspentRange};

/// Maximum number of transactions that are read for one page.
pub(super) const EXAMINED_MAX: usize = 20_000;
/// Maximum number of documents in one query of the index.
const DOCUMENTS_MAX: usize = 4096;

/// Maximum number of bytes of transactions that are returned with their rows.
const BODIES_BYTES_MAX: usize = 8 * 1024 * 1024;

pub(super) type Placed = (Position, Row);

/// A page of rows. `index` is `None` for the outputs of an owner or an asset, which are found in the store.
pub(super) fn page(
    store: &dyn StoreReader,
    index: Option<&Index>,
    selection: &Selection,
) -> Result<At<Page>, SearchError> {
    let order = Order { sort: &selection.sort, descending: selection.descending };
    let after = selection
        .after
        .as_ref()
        .map(|page_token| Position::read(page_token, &order))
        .transpose()?;
    let snapshot = index.map(Index::snapshot).transpose()?;
    let mut height = snapshot.as_ref().map_or_else(|| store.tip().height, |read| read.height);
    let mut unindexed = Vec::new();
    if let Some(index) = index
        && let Some(newest) = NewestBlocks::read(store, height, selection.as_of)?
    {
        if newest.deserve_commit() {
            index.request_commit();
        }
        (height, unindexed) = (height.max(selection.as_of), newest.places(selection.rows));
    }
    let mut reading = Reading { after, ..Reading::new(store, selection, height) };
    let mut rows = match index.zip(snapshot) {
        _ if selection.most == 0 => Vec::new(),
        None if selection.sort == super::SortBy::Chain => reading.walk()?,
        None => reading.named()?,
        Some((index, snapshot)) => {
            let filtered = selection.filter.is_some() || selection.sort != super::SortBy::Chain;
            reading.explanation.index = if filtered { "fields" } else { "chain" };
            reading.explanation.steps = index.explain(&snapshot, selection)?;
            let mut rows = reading.unindexed(&unindexed)?;
            rows.extend(reading.indexed(index, &snapshot)?);
            rows
        }
    };
    rows.sort_by(|(a, _), (b, _)| order.compare(a, b));
    let more = rows.len() > selection.most;
    rows.truncate(selection.most);
    let next =
        if more { rows.last().map(|(position, _)| position) } else { reading.ended_at.as_ref() };
    let next = next.map(Position::page_token);
    let mut page = Page {
        rows: rows.into_iter().map(|(_, row)| row).collect(),
        next,
        explanation: reading.explanation.clone(),
    };
    // With a condition on `spent`, the spenders are known already.
    if selection.spent.is_none() {
        reading.tell_spenders(page.rows.iter_mut())?;
    }
    page.explanation.steps.push(format!("{} transactions were read", page.explanation.examined));
    Ok(At { height, found: page })
}

/// The number of rows. Only the transactions are read of which the index cannot say whether they match.
pub(super) fn count(
    store: &dyn StoreReader,
    index: &Index,
    selection: &Selection,
) -> Result<u64, SearchError> {
    let snapshot = index.snapshot()?;
    let (mut count, doubtful) = index.count(&snapshot, selection, EXAMINED_MAX + 1)?;
    let mut reading = Reading::new(store, selection, snapshot.height);
    reading.few(
        doubtful.len(),
        "too many transactions would have to be read to count them: add a condition with =, or dates",
    )?;
    reading.prefetch(doubtful.iter().map(|it| it.place));
    for document in doubtful {
        count += reading.rows_of(document.place, None)?.len() as u64;
    }
    Ok(count)
}

/// Reads transactions, and selects their rows.
pub(super) struct Reading<'s> {
    pub(super) store: &'s dyn StoreReader,
    pub(super) selection: &'s Selection,
    pub(super) order: Order<'s>,
    pub(super) after: Option<Position>,
    pub(super) as_of: Height,
    /// Cache: the transactions that created the assets of the rows.
    assets: HashMap<TransactionId, Arc<[u8]>>,
    pub(super) explanation: Explanation,
    /// The number of bytes of transactions that may still be returned with their rows.
    room: usize,
    /// Where reading ended although the page is not full.
    pub(super) ended_at: Option<Position>,
}

impl<'s> Reading<'s> {
    /// Begins with the first row. `height` is the last block that can be read.
    fn new(store: &'s dyn StoreReader, selection: &'s Selection, height: Height) -> Self {
        Self {
            store,
            selection,
            order: Order { sort: &selection.sort, descending: selection.descending },
            after: None,
            as_of: selection.as_of.min(height),
            assets: HashMap::new(),
            explanation: Explanation::default(),
            room: 0,
            ended_at: None,
        }
    }

    /// All matching outputs of the selected owner or asset, to be sorted by a field.
    fn named(&mut self) -> Result<Vec<Placed>, SearchError> {
        let mut rows = Vec::new();
        let of_owner = |owner| self.store.outputs_of(owner, Spent::Either, EXAMINED_MAX + 1);
        let outputs = match self.selection.unspent_list() {
            Some(list) => {
                let range = UnspentRange::first(list, self.as_of, EXAMINED_MAX + 1);
                let unspent = range.read_bounded(|range| self.store.unspent_outputs(range))?;
                if unspent.next.is_some() {
                    let advice =
                        "there are too many outputs to sort them by a field: leave out `sort`";
                    return Err(SearchError::TooMuch(advice.to_owned()));
                }
                Some(unspent.outputs.into_iter().map(|it| it.at).collect())
            }
            None => self.selection.owner.as_ref().map(of_owner).transpose()?,
        };
        // The asset may have few transactions, although its owner has many outputs.
        let outputs =
            outputs.filter(|it| it.len() <= EXAMINED_MAX || self.selection.asset.is_none());
        if let Some(outputs) = outputs {
            self.explanation.index =
                if self.selection.owner.is_some() { "owners" } else { "assets" };
            self.few(
                outputs.len(),
                "the owner has too many outputs to sort them by a field: leave out `sort`",
            )?;
            self.explanation.steps.push(format!("{} outputs are sorted", outputs.len()));
            let mut by_transaction: BTreeMap<TransactionId, Vec<u32>> = BTreeMap::new();
            for OutputReference { transaction, index } in outputs {
                by_transaction.entry(transaction).or_default().push(index);
            }
            let mut placed = Vec::new();
            for (transaction, outputs) in by_transaction {
                if let Some(Located::Committed(place)) = self.store.locate(&transaction)? {
                    placed.push((place, outputs));
                }
            }
            self.prefetch(placed.iter().map(|(place, _)| *place));
            for (place, outputs) in placed {
                rows.extend(self.rows_of(place, Some(&outputs))?);
            }
        } else if let Some(asset) = &self.selection.asset {
            self.explanation.index = "assets";
            let places = self.store.transactions_of(asset, EXAMINED_MAX + 1)?;
            self.few(places.len(), "the asset has too many transactions to sort its outputs by a field: leave out `sort`")?;
            self.explanation.steps.push(format!("the asset has {} transactions", places.len()));
            self.prefetch(places.iter().copied());
            for place in places {
                rows.extend(self.rows_of(place, None)?);
            }
        }
        Ok(self.settled(rows)?)
    }

    fn few(&self, count: usize, advice: &str) -> Result<(), SearchError> {
        if count > EXAMINED_MAX { Err(SearchError::TooMuch(advice.to_owned())) } else { Ok(()) }
    }

    /// The rows of the transactions that the index does not have yet.
    fn unindexed(&mut self, places: &[Place]) -> Result<Vec<Placed>, StoreError> {
        let mut rows = Vec::new();
        for place in places {
            rows.extend(self.rows_of(*place, None)?);
        }
        if !places.is_empty() {
            self.explanation
                .steps
                .push(format!("{} transactions are not indexed yet", places.len()));
        }
        self.settled(rows)
    }

    /// Rows that the index finds, until there are more than the page needs.
    fn indexed(
        &mut self,
        index: &Index,
        snapshot: &super::index::Snapshot,
    ) -> Result<Vec<Placed>, SearchError> {
        let selection = self.selection;
        let odd = index.odd_documents(snapshot, selection, EXAMINED_MAX + 1)?;
        self.few(
            odd.documents.len(),
            "too many rows have values of several types, or rare ones, in the field to sort by: use a narrower filter, or another order",
        )?;
        let mut odd_rows = Vec::new();
        self.prefetch(odd.documents.iter().map(|it| it.place));
        for document in &odd.documents {
            odd_rows.extend(self.rows_of(document.place, None)?);
        }
        let odd_rows = self.settled(odd_rows)?;

        // Most rows that are read from here on belong to the page.
        self.room = BODIES_BYTES_MAX;
        let mut rows = Vec::new();
        let mut from = self.after.clone();
        let mut done: Option<Place> = None;
        let mut ask = selection.most.saturating_add(2).min(DOCUMENTS_MAX);
        let step = selection.most.saturating_add(1);
        while rows.len() <= selection.most {
            let found = index.documents(snapshot, selection, from.as_ref(), ask)?;
            if from == self.after {
                self.explanation.steps.push(format!("{} documents may match", found.matched));
            }
            let last = found.documents.len() < ask;
            from = found.documents.last().cloned();
            let new = found.documents.iter().filter(|document| Some(document.place) != done);
            for chunk in new.collect::<Vec<_>>().chunks(step) {
                let mut read = Vec::new();
                self.prefetch(chunk.iter().map(|it| it.place));
                for document in chunk {
                    read.extend(self.rows_of(document.place, None)?);
                }
                rows.extend(self.settled(read)?);
                if rows.len() > selection.most {
                    break;
                }
            }
            if last {
                break;
            }
            done = from.as_ref().map(|document| document.place);
            if rows.len() <= selection.most && self.explanation.examined > EXAMINED_MAX as u64 {
                return Err(SearchError::TooMuch(format!(
                    "more than {EXAMINED_MAX} transactions would have to be read: add a condition with =, or ask for a shorter page"
                )));
            }
            ask = ask.saturating_mul(4).min(DOCUMENTS_MAX);
        }
        rows.extend(odd_rows);
        Ok(rows)
    }

    /// Announces the transactions that [`Self::rows_of`] reads next, and those that created their assets. They are read
    /// in the order of the page, which for a backup is the worst one.
    pub(super) fn prefetch(&self, places: impl Iterator<Item = Place>) {
        if self.store.dropped_to() == Height(0) {
            return;
        }
        let places = Vec::from_iter(places.filter(|it| self.is_selected(it.height)));
        self.store.prefetch(&places);
        if self.asks_for_assets() {
            // The read itself reports an error.
            let bodies = places.iter().map_while(|it| self.store.transaction(*it).ok()?);
            let assets =
                bodies.filter_map(|it| Transaction::read(&it).filter(|it| !it.makes())?.asset());
            let made = assets.filter_map(|it| first_transaction(self.store, &it).ok()?);
            self.store.prefetch(&Vec::from_iter(made));
        }
    }

    pub(super) fn is_selected(&self, height: Height) -> bool {
        height <= self.as_of && self.selection.heights.contains(&height)
    }

    /// The rows of one transaction that match and come after the page token. `spent_by` is not set yet.
    pub(super) fn rows_of(
        &mut self,
        place: Place,
        only: Option<&[u32]>,
    ) -> Result<Vec<Placed>, StoreError> {
        if !self.is_selected(place.height) {
            return Ok(Vec::new());
        }
        self.explanation.examined += 1;
        let Some(bytes) = self.store.transaction(place)? else { return Ok(Vec::new()) };
        let Some(read) = Transaction::read(&bytes) else { return Ok(Vec::new()) };
        let (id, Some(asset)) = (read.id(), read.asset()) else { return Ok(Vec::new()) };
        let selection = self.selection;
        let outputs: Vec<Option<u32>> = match (selection.rows, only) {
            (Rows::Assets | Rows::Records | Rows::Revisions, _) if !self.is_listed(&read)? => {
                return Ok(Vec::new());
            }
            (Rows::Assets | Rows::Records | Rows::Revisions | Rows::Transactions, _) => vec![None],
            (Rows::Classes, _) => (0..read.new_classes()).map(Some).collect(),
            (Rows::Outputs, Some(only)) => only.iter().copied().map(Some).collect(),
            (Rows::Outputs, None) => {
                let owns = |output: &u32| {
                    selection.owner.is_none_or(|owner| read.is_owner(*output, &owner))
                };
                (0..read.outputs()).filter(owns).map(Some).collect()
            }
        };
        if selection.rows == Rows::Outputs && selection.asset.is_some_and(|wanted| wanted != asset)
        {
            return Ok(Vec::new());
        }
        let needs_asset = self.asks_for_assets() || read.needs_origin(&selection.labels);
        let made = if read.makes() || !needs_asset { None } else { self.made(asset)? };
        let made = made.as_ref().and_then(|bytes| Transaction::read(bytes));
        let keeps_revision =
            read.own_data().is_none() && made.as_ref().is_some_and(|it| it.revision().is_some());
        let kept =
            if keeps_revision { records::revision_at(self.store, asset, place)? } else { None };
        let kept = kept.as_ref().and_then(|bytes| Transaction::read(bytes));
        let data = read.own_data().or_else(|| kept.as_ref().or(made.as_ref())?.own_data());
        let document = Document { asset: data, metadata: read.metadata() };
        if selection.filter.as_ref().is_some_and(|filter| !filter.holds(&document))
            || !read.has_labels(&selection.labels, made.as_ref())
        {
            return Ok(Vec::new());
        }
        let key = self.order.key(&document);
        let body = (bytes.len() <= self.room).then(|| Arc::clone(&bytes));
        self.room -= body.as_ref().map_or(0, |body| body.len());
        let row = |output: Option<u32>| {
            let position = Position { key: key.clone(), place, output: output.unwrap_or(0) };
            let body = body.clone();
            (position, Row { place, transaction: id, output, spent_by: None, body })
        };
        let after = |(position, _): &Placed| {
            self.after.as_ref().is_none_or(|after| self.order.compare(position, after).is_gt())
        };
        Ok(outputs.into_iter().map(row).filter(after).collect())
    }

    /// Whether a transaction has a row in a selection of assets, records or revisions.
    fn is_listed(&self, transaction: &Transaction<'_>) -> Result<bool, StoreError> {
        Ok(match transaction.revision() {
            Some(_) if self.selection.follows_records() => {
                records::is_present(self.store, transaction, self.as_of)?
            }
            Some(_) if self.selection.rows == Rows::Revisions => true,
            Some(_) | None => self.selection.rows == Rows::Assets && transaction.makes(),
        })
    }

    /// Whether the selection uses fields, so that the asset's data is needed.
    fn asks_for_assets(&self) -> bool {
        self.selection.filter.is_some() || self.selection.sort != super::SortBy::Chain
    }

    /// The transaction that created an asset, or the first arrival of a voucher.
    fn made(&mut self, asset: TransactionId) -> Result<Option<Arc<[u8]>>, StoreError> {
        if let Some(known) = self.assets.get(&asset) {
            return Ok(Some(Arc::clone(known)));
        }
        let Some(place) = first_transaction(self.store, &asset)? else { return Ok(None) };
        let made = self.store.transaction(place)?;
        if let Some(bytes) = &made {
            if self.assets.len() >= DOCUMENTS_MAX {
                self.assets.clear();
            }
            self.assets.insert(asset, Arc::clone(bytes));
        }
        Ok(made)
    }

    /// Removes rows that do not match the selection's `spent`.
    pub(super) fn settled(&self, mut rows: Vec<Placed>) -> Result<Vec<Placed>, StoreError> {
        if let Some(spent) = self.selection.spent {
            self.tell_spenders(rows.iter_mut().map(|(_, row)| row))?;
            rows.retain(|(_, row)| row.spent_by.is_some() == spent);
        }
        Ok(rows)
    }

    /// Sets `spent_by` of each output.
    fn tell_spenders<'r>(&self, rows: impl Iterator<Item = &'r mut Row>) -> Result<(), StoreError> {
        let output = |row: &Row| {
            row.output.map(|index| OutputReference { transaction: row.transaction, index })
        };
        let rows: Vec<&mut Row> = rows.filter(|row| row.output.is_some()).collect();
        let outputs = rows.iter().filter_map(|row| output(row)).collect();
        let view = self.store.view(&Reads { transactions: Vec::new(), outputs })?;
        for row in rows {
            let state = output(row).and_then(|output| view.outputs.get(&output));
            row.spent_by = self.spender(state)?;
        }
        Ok(())
    }

    /// The transaction that had spent an output at `as_of`. Later ones do not count.
    pub(super) fn spender(
        &self,
        state: Option<&OutputState>,
    ) -> Result<Option<TransactionId>, StoreError> {
        let Some(OutputState::Spent(spender)) = state else { return Ok(None) };
        if self.store.tip().height <= self.as_of {
            return Ok(Some(*spender));
        }
        let located = self.store.locate(spender)?;
        let spent =
            matches!(located, Some(Located::Committed(place)) if place.height <= self.as_of);
        Ok(spent.then_some(*spender))
    }
}
