//! Searches by reading all blocks, which is correct and slow. Tests compare the results of the
//! index with it.

use std::{
    collections::{BTreeMap, HashMap},
    sync::Arc,
};

use cairn_ledger::{
    block::Place,
    execution::Outcome,
    ids::{Height, OutputReference, TransactionId},
    json::Strictness,
    transaction,
};

use super::{
    Collection, Explanation, Page, Row, Rows, SearchError, Selection,
    document::{Document, Transaction},
    order::{Order, Position},
    records,
    text::Wanted,
};
use cairn_store::{StoreError, StoreReader};

/// Calls a function for every committed transaction up to a height, in the order of the chain.
fn each(
    store: &dyn StoreReader,
    to: Height,
    mut call: impl FnMut(Place, &Arc<[u8]>),
) -> Result<(), StoreError> {
    for height in (1..=to.0).map(Height) {
        let Some(block) = store.block(height)? else { break };
        for (index, (bytes, outcome)) in (0..).zip(block.body.iter().zip(&block.outcomes)) {
            if *outcome == Outcome::Committed {
                call(Place { height, index }, bytes);
            }
        }
    }
    Ok(())
}

/// Finds transactions that contain the words, the best first.
pub(super) fn text(
    store: &dyn StoreReader,
    to: Height,
    collection: Collection,
    words: &str,
    most: usize,
) -> Result<Vec<Place>, StoreError> {
    let wanted = Wanted::read(words);
    let mut found = Vec::new();
    each(store, to, |place, bytes| {
        let Some(transaction) = Transaction::read(bytes) else { return };
        if let Some(score) = transaction.score(collection, &wanted) {
            let is_outdated = records::is_outdated(store, &transaction, collection, to);
            found.push(is_outdated.map(|it| (!it).then_some((score, place))));
        }
    })?;
    let mut found: Vec<_> =
        found.into_iter().filter_map(Result::transpose).collect::<Result<_, _>>()?;
    // The sort is stable: transactions with the same score stay in the order of the chain.
    found.sort_by(|(a, _), (b, _)| b.total_cmp(a));
    Ok(found.into_iter().take(most).map(|(_, place)| place).collect())
}

/// A page of rows.
pub(super) fn select(
    store: &dyn StoreReader,
    to: Height,
    selection: &Selection,
) -> Result<Page, SearchError> {
    let order = Order { sort: &selection.sort, descending: selection.descending };
    let after = selection
        .after
        .as_ref()
        .map(|page_token| Position::read(page_token, &order))
        .transpose()?;
    let mut scan = Scan::new(selection, order);
    each(store, to.min(selection.as_of), |place, bytes| scan.take(place, bytes))?;
    let Scan { mut rows, spent, examined, .. } = scan;
    for (_, row) in &mut rows {
        let output =
            row.output.map(|index| OutputReference { transaction: row.transaction, index });
        row.spent_by = output.and_then(|output| spent.get(&output).copied());
    }
    rows.retain(|(_, row)| selection.spent.is_none_or(|spent| spent == row.spent_by.is_some()));
    rows.sort_by(|(a, _), (b, _)| order.compare(a, b));
    if let Some(after) = &after {
        rows.retain(|(position, _)| order.compare(position, after).is_gt());
    }
    let more = rows.len() > selection.most;
    rows.truncate(selection.most);
    let next = rows.last().filter(|_| more).map(|(position, _)| position.page_token());
    let steps = vec!["every transaction of the chain is read".to_owned()];
    let explanation = Explanation { index: "chain", steps, examined };
    Ok(Page { rows: rows.into_iter().map(|(_, row)| row).collect(), next, explanation })
}

struct Scan<'s> {
    selection: &'s Selection,
    order: Order<'s>,
    /// The transactions that created assets.
    assets: HashMap<TransactionId, Arc<[u8]>>,
    /// The last revision of each record.
    revisions: HashMap<TransactionId, Arc<[u8]>>,
    spent: BTreeMap<OutputReference, TransactionId>,
    rows: Vec<(Position, Row)>,
    examined: u64,
}

impl<'s> Scan<'s> {
    fn new(selection: &'s Selection, order: Order<'s>) -> Self {
        let assets = HashMap::new();
        let spent = BTreeMap::new();
        let rows = Vec::new();
        Self { selection, order, assets, revisions: HashMap::new(), spent, rows, examined: 0 }
    }

    fn take(&mut self, place: Place, bytes: &Arc<[u8]>) {
        let Some(read) = Transaction::read(bytes) else { return };
        let (id, Some(asset)) = (read.id(), read.asset()) else { return };
        self.assets.entry(asset).or_insert_with(|| Arc::clone(bytes));
        if let Ok(parsed) = transaction::parse(Arc::clone(bytes), Strictness::Lenient) {
            let spends = parsed.inputs().iter().filter_map(|input| input.spends);
            self.spent.extend(spends.chain(parsed.withdrawn()).map(|spent| (spent, id)));
        }
        let Selection { rows, filter, labels, heights, owner, asset: wanted_asset, .. } =
            self.selection;
        let is_revision = read.revision().is_some();
        let is_followed = is_revision && self.selection.follows_records();
        if is_revision
            && let Some(former) = self.revisions.insert(asset, Arc::clone(bytes))
            && is_followed
        {
            let former = Transaction::read(&former).map(|it| it.id());
            self.rows.retain(|(_, row)| Some(row.transaction) != former);
        }
        let outputs = match rows {
            Rows::Assets | Rows::Records if is_followed && read.terms().retire.is_some() => return,
            Rows::Assets if !read.makes() && !is_followed => return,
            Rows::Records | Rows::Revisions if !is_revision => return,
            Rows::Assets | Rows::Records | Rows::Revisions | Rows::Transactions => vec![None],
            Rows::Classes => (0..read.new_classes()).map(Some).collect(),
            Rows::Outputs => (0..read.outputs()).map(Some).collect(),
        };
        if *rows == Rows::Outputs && wanted_asset.is_some_and(|wanted| wanted != asset) {
            return;
        }
        let made = self.assets.get(&asset).cloned();
        let made = made.as_ref().and_then(|bytes| Transaction::read(bytes));
        let revision = self.revisions.get(&asset).cloned();
        let revision = revision.as_ref().and_then(|bytes| Transaction::read(bytes));
        let data = revision.as_ref().or(made.as_ref()).and_then(Transaction::own_data);
        let document = Document { asset: data, metadata: read.metadata() };
        self.examined += 1;
        if filter.as_ref().is_some_and(|filter| !filter.holds(&document))
            || !read.has_labels(labels, made.as_ref())
            || !heights.contains(&place.height)
        {
            return;
        }
        let key = self.order.key(&document);
        for output in outputs {
            let owned = |owner| output.is_none_or(|output| read.is_owner(output, owner));
            if owner.as_ref().is_none_or(owned) {
                let position = Position { key: key.clone(), place, output: output.unwrap_or(0) };
                self.rows.push((
                    position,
                    Row { place, transaction: id, output, spent_by: None, body: None },
                ));
            }
        }
    }
}
