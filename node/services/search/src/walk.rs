//! The outputs of an owner or an asset in the order of the chain, read part by part until a page is
//! full. The work for a page does not grow with the number of outputs.

use std::collections::BTreeMap;

use cairn_ledger::{
    block::Place,
    ids::{Height, OutputReference, PublicKey, TransactionId},
    rules::{OutputState, Reads},
};
use cairn_store::{
    AssetRange, Located, OwnerRange, Spent, StoreError, UnspentList, UnspentOutput, UnspentRange,
};

use super::{
    Row, SearchError,
    order::{Key, Position},
    select::{EXAMINED_MAX, Placed, Reading},
};

/// How many outputs or transactions are read at once. Tests have many parts with few outputs.
const PART: usize = if cfg!(test) { 3 } else { 512 };
/// How many outputs are looked at for one page, which then ends early.
const OUTPUTS_MAX: usize = if cfg!(test) { 400 } else { 100_000 };
/// Of an owner and an asset, the one with fewer entries than this is read.
const SHORT: usize = if cfg!(test) { 4 } else { 1000 };

/// Transactions, with the outputs that may match; `None` for all.
type Part = Vec<(Place, Option<Vec<u32>>)>;

impl Reading<'_> {
    /// Rows in the order of the chain, at least one more than the page needs. If there may be
    /// others, but finding them takes long, `ended_at` is the position that was reached.
    pub(super) fn walk(&mut self) -> Result<Vec<Placed>, SearchError> {
        let selection = self.selection;
        if let Some(list) = selection.unspent_list() {
            return self.along_unspent(list);
        }
        match (selection.owner, selection.asset) {
            (None, None) => Ok(Vec::new()),
            (None, Some(asset)) => self.along_asset(asset),
            (Some(owner), Some(asset)) if self.is_shorter(&asset, &owner)? => {
                self.along_asset(asset)
            }
            (Some(owner), _) => self.along_owner(owner),
        }
    }

    fn along_unspent(&mut self, list: UnspentList) -> Result<Vec<Placed>, SearchError> {
        let selection = self.selection;
        self.explanation.index = if selection.owner.is_some() { "owners" } else { "assets" };
        let needs_text = selection.filter.is_some() || !selection.labels.is_empty();
        let mut range = UnspentRange {
            list,
            as_of: self.as_of,
            newest_first: self.order.descending,
            after: self.after.as_ref().map(Position::output_place),
            most: selection.most.saturating_add(1).min(OUTPUTS_MAX),
        };
        let mut rows = Vec::new();
        let mut seen = 0;
        loop {
            let part = self.store.unspent_outputs(&range)?;
            seen += part.examined;
            if needs_text {
                let transactions = part.outputs.chunk_by(|a, b| a.place == b.place);
                let indexes =
                    |outputs: &[UnspentOutput]| outputs.iter().map(|it| it.at.index).collect();
                self.take(
                    transactions.map(|it| (it[0].place, Some(indexes(it)))).collect(),
                    &mut rows,
                )?;
            } else {
                let selected = part.outputs.iter().filter(|it| self.is_selected(it.place.height));
                rows.extend(selected.map(placed));
            }
            let Some(end) = part.next.filter(|_| rows.len() <= selection.most) else { break };
            if self.is_long(seen, end.transaction) {
                self.ended_at = Some(Position::of_output(end));
                break;
            }
            (range.after, range.most) = (Some(end), range.most.max(PART));
        }
        self.explanation
            .steps
            .push(format!("{seen} outputs were looked at to find the unspent ones"));
        Ok(rows)
    }

    fn is_shorter(&self, asset: &TransactionId, owner: &PublicKey) -> Result<bool, StoreError> {
        Ok(self.store.outputs_of(owner, Spent::Either, SHORT)?.len() == SHORT
            && self.store.transactions_of(asset, SHORT)?.len() < SHORT)
    }

    fn along_owner(&mut self, owner: PublicKey) -> Result<Vec<Placed>, SearchError> {
        self.explanation.index = "owners";
        let descending = self.order.descending;
        let after = self.after.as_ref().map(|after| after.place.height);
        let (mut first, mut last) = match after {
            Some(after) if descending => (Height(0), self.as_of.min(after)),
            Some(after) => (after, self.as_of),
            None => (Height(0), self.as_of),
        };
        let mut rows = Vec::new();
        let mut seen = 0;
        loop {
            let range = OwnerRange { heights: first..=last, newest_first: descending, least: PART };
            let found = self.store.outputs_between(&owner, &range)?;
            seen += found.len();
            let end = found.last().filter(|_| found.len() >= PART).map(|output| output.height);
            let part = self.candidates(found.into_iter().map(|output| output.at).collect())?;
            self.take(part, &mut rows)?;
            let Some(end) = end.filter(|_| rows.len() <= self.selection.most) else { break };
            if self
                .is_long(seen, Place { height: end, index: if descending { 0 } else { u32::MAX } })
            {
                break;
            }
            if descending {
                last = Height(end.0.saturating_sub(1));
            } else {
                first = end.next();
            }
        }
        self.explanation.steps.push(format!("{seen} outputs of the owner were looked at"));
        Ok(rows)
    }

    /// The transactions of outputs that may match, in the order of the page.
    fn candidates(&self, outputs: Vec<OutputReference>) -> Result<Part, StoreError> {
        let selection = self.selection;
        let view =
            self.store.view(&Reads { transactions: Vec::new(), outputs: outputs.clone() })?;
        let mut by_transaction: BTreeMap<TransactionId, Vec<u32>> = BTreeMap::new();
        for output in outputs {
            let state = view.outputs.get(&output);
            // The assets of spent outputs are known when their transactions are read.
            let other = matches!((state, selection.asset), (Some(OutputState::Unspent(row)), Some(asset)) if row.asset != asset);
            let settled = match selection.spent {
                Some(spent) => self.spender(state)?.is_some() != spent,
                None => false,
            };
            if !other && !settled {
                by_transaction.entry(output.transaction).or_default().push(output.index);
            }
        }
        let mut part = Vec::with_capacity(by_transaction.len());
        for (transaction, outputs) in by_transaction {
            if let Some(Located::Committed(place)) = self.store.locate(&transaction)? {
                part.push((place, Some(outputs)));
            }
        }
        let order = |(place, _): &(Place, _)| (place.height, place.index);
        if self.order.descending {
            part.sort_by_key(|it| std::cmp::Reverse(order(it)));
        } else {
            part.sort_by_key(order);
        }
        Ok(part)
    }

    fn along_asset(&mut self, asset: TransactionId) -> Result<Vec<Placed>, SearchError> {
        self.explanation.index = "assets";
        let newest_first = self.order.descending;
        // The transaction at the page token may have further outputs.
        let mut after = self.after.as_ref().map(|after| beside(after.place, newest_first));
        let mut rows = Vec::new();
        let mut seen = 0;
        loop {
            let range = AssetRange { to: self.as_of, newest_first, after, most: PART };
            let places = self.store.transactions_along(&asset, &range)?;
            seen += places.len();
            let end = places.last().filter(|_| places.len() == PART).copied();
            self.take(places.into_iter().map(|place| (place, None)).collect(), &mut rows)?;
            let Some(end) = end.filter(|_| rows.len() <= self.selection.most) else { break };
            if self.is_long(seen, end) {
                break;
            }
            after = Some(end);
        }
        self.explanation.steps.push(format!("{seen} transactions of the asset were looked at"));
        Ok(rows)
    }

    /// Reads transactions until there are more rows than the page needs.
    fn take(&mut self, part: Part, rows: &mut Vec<Placed>) -> Result<(), StoreError> {
        let most = self.selection.most;
        let before_page_token = |place: Place| {
            let edge = |output| Position { key: Key::None, place, output };
            let last = edge(if self.order.descending { 0 } else { u32::MAX });
            self.after.as_ref().is_some_and(|after| self.order.compare(&last, after).is_lt())
        };
        let part: Part = part.into_iter().filter(|(place, _)| !before_page_token(*place)).collect();
        for some in part.chunks(most.saturating_add(1)) {
            let mut read = Vec::new();
            self.prefetch(some.iter().map(|(place, _)| *place));
            for (place, outputs) in some {
                read.extend(self.rows_of(*place, outputs.as_deref())?);
            }
            rows.extend(self.settled(read)?);
            if rows.len() > most {
                break;
            }
        }
        Ok(())
    }

    /// Whether the page has to end here, because much was read for it.
    fn is_long(&mut self, seen: usize, reached: Place) -> bool {
        let long = seen >= OUTPUTS_MAX || self.explanation.examined >= EXAMINED_MAX as u64;
        if long {
            let output = if self.order.descending { 0 } else { u32::MAX };
            self.ended_at = Some(Position { key: Key::None, place: reached, output });
        }
        long
    }
}

fn placed(output: &UnspentOutput) -> Placed {
    let UnspentOutput { place, at: OutputReference { transaction, index }, .. } = *output;
    let row = Row { place, transaction, output: Some(index), spent_by: None, body: None };
    (Position { key: Key::None, place, output: index }, row)
}

/// The place before this one in the order.
fn beside(place: Place, newest_first: bool) -> Place {
    let Place { height, index } = place;
    match (newest_first, index.checked_sub(1)) {
        (true, _) => Place { height, index: index.saturating_add(1) },
        (false, Some(index)) => Place { height, index },
        (false, None) => Place { height: Height(height.0.saturating_sub(1)), index: u32::MAX },
    }
}
