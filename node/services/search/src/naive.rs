//! Searches by reading all blocks, which is correct and slow. It serves [`crate::Search::without_index`], and tests
//! compare the results of the index with it.

use std::{
    collections::{BTreeMap, HashMap},
    sync::Arc,
};

use cairn_ledger::{
    block::Place,
    execution::Outcome,
    ids::{Height, OutputReference, TransactionId},
    json::Strictness,
    transaction::parse,
};
use cairn_store::{StoreError, StoreReader};

use crate::{
    Collection, Explanation, Page, Row, Rows, SearchError, Selection, Words,
    filter::RowContent,
    order::{Position, PositionedRow},
    ranking::Ranking,
    text::TextQuery,
    transaction::Transaction,
};

/// Finds transactions that contain the words, the best first.
pub(super) fn search_text(
    store: &dyn StoreReader,
    to: Height,
    collection: Collection,
    words: Words<'_>,
    most: usize,
) -> Result<Vec<Place>, StoreError> {
    let query = TextQuery::parse(words);
    let mut ranking = Ranking::new(store, collection, &query, to);
    for_each_committed(store, to, |place, bytes| ranking.add(place, bytes))?;
    let mut places = ranking.into_best_first();
    places.truncate(most);
    Ok(places)
}

/// Finds a page of rows in the blocks up to `to`.
pub(super) fn find_page(
    store: &dyn StoreReader,
    to: Height,
    selection: &Selection,
) -> Result<Page, SearchError> {
    let order = selection.order();
    let after = selection.start_after()?;
    let mut scan = Scan::new(selection);
    for_each_committed(store, to.min(selection.as_of), |place, bytes| {
        scan.add(place, bytes);
        Ok(())
    })?;
    let Scan { mut rows, spenders, examined, .. } = scan;
    for PositionedRow { row, .. } in &mut rows {
        row.spent_by = row.output_reference().and_then(|output| spenders.get(&output).copied());
    }
    if let Some(spent) = selection.spent {
        rows.retain(|entry| entry.row.spent_by.is_some() == spent);
    }
    order.sort_rows(&mut rows);
    if let Some(after) = &after {
        rows.retain(|entry| order.compare(&entry.position, after).is_gt());
    }
    let has_more = rows.len() > selection.most;
    rows.truncate(selection.most);
    let next = if has_more { rows.last().map(|last| last.position.page_token()) } else { None };
    let steps = vec!["every transaction of the chain is read".to_owned()];
    let explanation = Explanation { index: "chain", steps, examined };
    Ok(Page {
        rows: rows.into_iter().map(|entry| entry.row).collect(),
        next,
        unseen: Default::default(),
        explanation,
    })
}

/// Visits every committed transaction up to a height, in the order of the chain.
fn for_each_committed(
    store: &dyn StoreReader,
    to: Height,
    mut visit: impl FnMut(Place, &Arc<[u8]>) -> Result<(), StoreError>,
) -> Result<(), StoreError> {
    for height in (1..=to.0).map(Height) {
        // Only a height above the tip has no block.
        let Some(block) = store.block(height)? else { break };
        for (index, (bytes, outcome)) in (0..).zip(block.body.iter().zip(&block.outcomes)) {
            if *outcome == Outcome::Committed {
                visit(Place { height, index }, bytes)?;
            }
        }
    }
    Ok(())
}

/// The state of the ledger after the transactions that were read so far, and their matching rows.
struct Scan<'s> {
    selection: &'s Selection,
    /// The first transaction of each asset.
    creations: HashMap<TransactionId, Arc<[u8]>>,
    /// The last revision of each record.
    revisions: HashMap<TransactionId, Arc<[u8]>>,
    spenders: BTreeMap<OutputReference, TransactionId>,
    rows: Vec<PositionedRow>,
    examined: u64,
}

impl<'s> Scan<'s> {
    fn new(selection: &'s Selection) -> Self {
        Self {
            selection,
            creations: HashMap::new(),
            revisions: HashMap::new(),
            spenders: BTreeMap::new(),
            rows: Vec::new(),
            examined: 0,
        }
    }

    /// Applies the next transaction of the chain.
    fn add(&mut self, place: Place, bytes: &Arc<[u8]>) {
        let Some(transaction) = Transaction::parse(bytes) else { return };
        let Some(asset) = transaction.asset() else { return };
        self.creations.entry(asset).or_insert_with(|| Arc::clone(bytes));
        // An erased transaction does not parse here, so this search, unlike the index, misses what it spends.
        if let Ok(parsed) = parse(Arc::clone(bytes), Strictness::Lenient) {
            let inputs = parsed.inputs().iter().filter_map(|input| input.spends);
            // A transaction also counts as the spender of its own output that it retires, or moves to another ledger.
            for output in inputs.chain(parsed.withdrawn()) {
                self.spenders.insert(output, transaction.id());
            }
        }
        if transaction.is_revision() {
            let replaced = self.revisions.insert(asset, Arc::clone(bytes));
            if self.selection.follows_records()
                && let Some(replaced) = replaced.as_deref().and_then(Transaction::parse)
            {
                self.rows.retain(|entry| entry.row.transaction != replaced.id());
            }
        }
        if self.has_rows(&transaction, asset) {
            self.add_matching_rows(place, &transaction, asset);
        }
    }

    /// Whether a transaction has rows of the selected kind and asset.
    fn has_rows(&self, transaction: &Transaction<'_>, asset: TransactionId) -> bool {
        if transaction.is_revision() && self.selection.follows_records() {
            // A deleted record has no row.
            return transaction.terms().retire.is_none();
        }
        match self.selection.rows {
            Rows::Assets => transaction.creates_asset(),
            Rows::Records | Rows::Revisions => transaction.is_revision(),
            Rows::Outputs => self.selection.asset.is_none_or(|selected| selected == asset),
            Rows::Classes | Rows::Transactions => true,
        }
    }

    fn add_matching_rows(
        &mut self,
        place: Place,
        transaction: &Transaction<'_>,
        asset: TransactionId,
    ) {
        let selection = self.selection;
        let creation = self.creations.get(&asset).and_then(|bytes| Transaction::parse(bytes));
        let revision = self.revisions.get(&asset).and_then(|bytes| Transaction::parse(bytes));
        let data = revision.as_ref().or(creation.as_ref()).and_then(Transaction::own_data);
        let content = RowContent { asset: data, metadata: transaction.metadata() };
        self.examined += 1;
        let matches = selection.filter.as_ref().is_none_or(|filter| filter.holds(&content))
            && transaction.has_labels(&selection.labels, creation.as_ref())
            && selection.heights.contains(&place.height);
        if !matches {
            return;
        }
        // Each element gives one row. For a class, `Row::output` is its index among the transaction's new classes.
        let outputs = match selection.rows {
            Rows::Assets | Rows::Records | Rows::Revisions | Rows::Transactions => vec![None],
            Rows::Classes => (0..transaction.new_class_count()).map(Some).collect(),
            Rows::Outputs => (0..transaction.output_count()).map(Some).collect(),
        };
        let key = selection.order().key(&content);
        for output in outputs {
            if let (Some(output), Some(owner)) = (output, &selection.owner)
                && !transaction.is_owner(output, owner)
            {
                continue;
            }
            let position = Position { key: key.clone(), place, output: output.unwrap_or(0) };
            let row =
                Row { place, transaction: transaction.id(), output, spent_by: None, body: None };
            self.rows.push(PositionedRow { position, row });
        }
    }
}
