//! The outputs of an owner or an asset in the order of the chain, read part by part until a page is
//! full. The work for a page does not grow with the number of outputs.
//!
//! The store keeps three kinds of lists: unspent outputs, all outputs of an owner, and all transactions of an asset. A
//! *part* is the stretch of a list that one read returns. If few entries match, a page ends early, and its token names
//! the position that was reached.

use std::cmp::Reverse;

use cairn_ledger::{
    block::Place,
    ids::{Height, OutputReference, PublicKey, TransactionId},
    registry::Registry,
    rules::{OutputState, Reads, View},
};
use cairn_store::{
    AssetRange, OwnerRange, Spent, StoreError, UnspentList, UnspentOutput, UnspentRange,
};

use super::{
    EXAMINED_MAX,
    reader::{Candidate, RowReader},
};
use crate::{
    Label, Row,
    order::{Position, PositionedRow, SortKey},
};

/// How many outputs or transactions are read at once. Tests have many parts with few outputs.
const PART_SIZE: usize = if cfg!(test) { 3 } else { 512 };
/// How many outputs or transactions are listed for one page, which then ends early.
const LISTED_MAX: usize = if cfg!(test) { 400 } else { 100_000 };
/// A list with fewer entries is short. If both an owner and an asset are selected, the owner's list is walked, unless
/// it is long and the asset's list is short.
const SHORT_LIST: usize = if cfg!(test) { 4 } else { 1000 };

impl RowReader<'_> {
    /// The rows of the page, and at least one more if another page follows. If finding so many takes too long, there
    /// are fewer, and `ended_at` is the position that was reached.
    pub(super) fn walk_outputs(&mut self) -> Result<Vec<PositionedRow>, StoreError> {
        let selection = self.selection;
        if let Some(list) = selection.unspent_list() {
            return self.walk_unspent(list);
        }
        match (selection.owner, selection.asset) {
            // Such a selection uses the search index, and does not come here.
            (None, None) => Ok(Vec::new()),
            (None, Some(asset)) => self.walk_asset(asset),
            (Some(owner), Some(asset)) if self.is_asset_list_shorter(&asset, &owner)? => {
                self.walk_asset(asset)
            }
            (Some(owner), _) => self.walk_owner(owner),
        }
    }

    /// Whether the asset's list is [short](SHORT_LIST), and the owner's is not. Two short lists are not compared.
    fn is_asset_list_shorter(
        &self,
        asset: &TransactionId,
        owner: &PublicKey,
    ) -> Result<bool, StoreError> {
        Ok(self.store.outputs_of(owner, Spent::Either, SHORT_LIST)?.len() == SHORT_LIST
            && self.store.transactions_of(asset, SHORT_LIST)?.len() < SHORT_LIST)
    }

    fn walk_unspent(&mut self, list: UnspentList) -> Result<Vec<PositionedRow>, StoreError> {
        let selection = self.selection;
        self.explanation.index = if selection.owner.is_some() { "owners" } else { "assets" };
        let needs_transactions = selection.filter.is_some() || !selection.labels.is_empty();
        let mut range = UnspentRange {
            list,
            as_of: self.as_of,
            newest_first: selection.descending,
            after: self.after.as_ref().map(Position::output_place),
            most: selection.most.saturating_add(1).min(LISTED_MAX),
        };
        let mut rows = Vec::new();
        let mut listed = 0;
        loop {
            let mut part = self.store.unspent_outputs(&range)?;
            listed += part.examined;
            if needs_transactions {
                self.remove_other_classes(&mut part.outputs)?;
                self.read_part(group_by_transaction(&part.outputs), &mut rows)?;
            } else {
                let selected = part
                    .outputs
                    .iter()
                    .filter(|output| self.is_height_selected(output.place.height));
                rows.extend(selected.map(unspent_row));
            }
            let Some(end) = part.next else { break };
            if self.is_page_full(&rows) {
                break;
            }
            if self.is_over_budget(listed) {
                self.ended_at = Some(Position::from_output(end));
                break;
            }
            range.after = Some(end);
            // The first part was only as long as the page. That did not suffice, so later parts may be longer.
            range.most = range.most.max(PART_SIZE);
        }
        self.explanation
            .steps
            .push(format!("{listed} outputs were looked at to find the unspent ones"));
        Ok(rows)
    }

    /// Removes the outputs whose assets have another class than the selected one. The state shows that, so their
    /// transactions need not be read.
    fn remove_other_classes(&self, outputs: &mut Vec<UnspentOutput>) -> Result<(), StoreError> {
        let selected = self.selection.labels.iter().find_map(|label| match label {
            Label::Class(name) => Some(name),
            _ => None,
        });
        let Some(selected) = selected else { return Ok(()) };
        Registry::with(
            |reads| self.store.view(reads),
            |registry| {
                let view = View::default();
                registry.prefetch_kinds(&view, outputs.iter().map(|output| output.row.asset));
                outputs.retain(|output| {
                    let class = registry.class_of(&view, output.row.asset);
                    class.is_none_or(|class| class.name == *selected)
                });
            },
        )
    }

    fn walk_owner(&mut self, owner: PublicKey) -> Result<Vec<PositionedRow>, StoreError> {
        self.explanation.index = "owners";
        let newest_first = self.selection.descending;
        let mut lowest = Height(0);
        let mut highest = self.as_of;
        match &self.after {
            Some(after) if newest_first => highest = highest.min(after.place.height),
            Some(after) => lowest = after.place.height,
            None => {}
        }
        let mut rows = Vec::new();
        let mut listed = 0;
        loop {
            // A part consists of whole blocks.
            let range = OwnerRange { heights: lowest..=highest, newest_first, least: PART_SIZE };
            let part = self.store.outputs_between(&owner, &range)?;
            listed += part.len();
            let candidates = self.find_candidates(part.iter().map(|output| output.at).collect())?;
            self.read_part(candidates, &mut rows)?;
            if part.len() < PART_SIZE || self.is_page_full(&rows) {
                break;
            }
            let end = part[part.len() - 1].height;
            if self.is_over_budget(listed) {
                let end_of_block = Place { height: end, index: self.last_index() };
                self.ended_at = Some(self.last_position_at(end_of_block));
                break;
            }
            if newest_first {
                highest = Height(end.0.saturating_sub(1));
            } else {
                lowest = end.next();
            }
        }
        self.explanation.steps.push(format!("{listed} outputs of the owner were looked at"));
        Ok(rows)
    }

    /// The transactions of those outputs whose state allows a match, in the order of the page.
    fn find_candidates(&self, outputs: Vec<OutputReference>) -> Result<Vec<Candidate>, StoreError> {
        let selection = self.selection;
        let reads = Reads { transactions: Vec::new(), outputs };
        let view = self.store.view(&reads)?;
        let mut possible = Vec::with_capacity(reads.outputs.len());
        for output in reads.outputs {
            let state = view.outputs.get(&output);
            let matches_asset = match (state, selection.asset) {
                (Some(OutputState::Unspent(row)), Some(asset)) => row.asset == asset,
                // The asset of a spent output is checked when its transaction is read.
                _ => true,
            };
            let matches_spent = match selection.spent {
                Some(spent) => self.spender(state)?.is_some() == spent,
                None => true,
            };
            if matches_asset && matches_spent {
                possible.push(output);
            }
        }
        let mut candidates = self.locate_outputs(possible)?;
        let in_chain = |candidate: &Candidate| (candidate.place.height, candidate.place.index);
        if selection.descending {
            candidates.sort_by_key(|candidate| Reverse(in_chain(candidate)));
        } else {
            candidates.sort_by_key(in_chain);
        }
        Ok(candidates)
    }

    fn walk_asset(&mut self, asset: TransactionId) -> Result<Vec<PositionedRow>, StoreError> {
        self.explanation.index = "assets";
        let newest_first = self.selection.descending;
        // The transaction at the page token may have further outputs.
        let mut after = self.after.as_ref().map(|after| place_before(after.place, newest_first));
        let mut rows = Vec::new();
        let mut listed = 0;
        loop {
            let range = AssetRange { to: self.as_of, newest_first, after, most: PART_SIZE };
            let part = self.store.transactions_along(&asset, &range)?;
            listed += part.len();
            let candidates = part.iter().copied().map(Candidate::with_all_outputs).collect();
            self.read_part(candidates, &mut rows)?;
            if part.len() < PART_SIZE || self.is_page_full(&rows) {
                break;
            }
            let end = part[part.len() - 1];
            if self.is_over_budget(listed) {
                self.ended_at = Some(self.last_position_at(end));
                break;
            }
            after = Some(end);
        }
        self.explanation.steps.push(format!("{listed} transactions of the asset were looked at"));
        Ok(rows)
    }

    /// Adds the rows of a part until the page is full. Transactions of earlier pages are not read.
    pub(super) fn read_part(
        &mut self,
        mut candidates: Vec<Candidate>,
        rows: &mut Vec<PositionedRow>,
    ) -> Result<(), StoreError> {
        if let Some(after) = &self.after {
            let order = self.selection.order();
            candidates.retain(|candidate| {
                order.compare(&self.last_position_at(candidate.place), after).is_ge()
            });
        }
        self.read_until_full(&candidates, rows)
    }

    /// Whether the page has to end early, because so much was listed or read for it.
    fn is_over_budget(&self, listed: usize) -> bool {
        listed >= LISTED_MAX || self.explanation.examined >= EXAMINED_MAX as u64
    }

    /// The position after which the transaction at a place has no more rows.
    fn last_position_at(&self, place: Place) -> Position {
        Position { key: SortKey::None, place, output: self.last_index() }
    }

    /// The index of a transaction or an output that comes last in the order of the page.
    fn last_index(&self) -> u32 {
        if self.selection.descending { 0 } else { u32::MAX }
    }
}

/// The outputs of one transaction are next to each other in the list.
fn group_by_transaction(outputs: &[UnspentOutput]) -> Vec<Candidate> {
    let mut candidates = Vec::new();
    for group in outputs.chunk_by(|a, b| a.place == b.place) {
        let indexes = group.iter().map(|output| output.at.index).collect();
        candidates.push(Candidate { place: group[0].place, outputs: Some(indexes) });
    }
    candidates
}

/// The row of an unspent output, which needs no transaction.
fn unspent_row(output: &UnspentOutput) -> PositionedRow {
    let place = output.place;
    let OutputReference { transaction, index } = output.at;
    PositionedRow {
        position: Position { key: SortKey::None, place, output: index },
        row: Row { place, transaction, output: Some(index), spent_by: None, body: None },
    }
}

/// The place that precedes this one in the order of the page. It is only a bound, and may have no transaction.
fn place_before(place: Place, newest_first: bool) -> Place {
    let Place { height, index } = place;
    if newest_first {
        Place { height, index: index.saturating_add(1) }
    } else if index > 0 {
        Place { height, index: index - 1 }
    } else {
        Place { height: Height(height.0.saturating_sub(1)), index: u32::MAX }
    }
}
