//! Reads rows: the overlay answers first, under one lock, and the index answers the rest. TiKV is not
//! asked.

use std::{
    collections::{HashMap, HashSet},
    ops::{Range, RangeInclusive},
    sync::Arc,
};

use cairn_ledger::{
    block::Place,
    encoding::DecodeError,
    ids::{Height, OutputReference, PublicKey, TransactionId},
    registry,
    rules::{OutputState, Reads, View},
};
use parking_lot::RwLock;

use super::{
    State,
    families::{assets, owners, refusals, spenders, transactions},
    index::Index,
    overlay::PartialView,
};
use crate::{AssetRange, Located, Spent, StoreError, pending::TransactionStatus, whole_blocks};

/// The maximum number of rows of a list per read.
const PAGE_ROWS: usize = 64;
/// The number for the first read, because most requests need only a few.
const FIRST_ROWS: usize = 4;

/// Answers queries as of the last block. Rows of the index above the overlay's settled height are ignored,
/// so the writer may add them at any time.
pub(super) struct RowReader {
    pub(super) state: Arc<RwLock<State>>,
    pub(super) index: Arc<Index>,
}

impl RowReader {
    pub(super) fn view(&self, reads: &Reads) -> Result<View, StoreError> {
        let partial = self.state.read().overlay.answer(reads);
        self.complete(partial)
    }

    pub(super) fn locate(&self, id: &TransactionId) -> Result<Option<Located>, StoreError> {
        let (later, settled) = {
            let overlay = &self.state.read().overlay;
            (overlay.status(id), overlay.settled())
        };
        if let Some(status @ TransactionStatus::Committed { .. }) = later {
            return Ok(Some(status.into()));
        }
        if let Some(entry) = self.index.transaction_row(id, settled)? {
            return Ok(Some(Located::Committed(entry.place)));
        }
        match later {
            Some(status) => Ok(Some(status.into())),
            None => Ok(self.refusal(id, settled)?.map(Located::Refused)),
        }
    }

    /// The place of an asset's CREATE transaction.
    pub(super) fn creation(&self, asset: &TransactionId) -> Result<Option<Place>, StoreError> {
        let (later, settled) = {
            let overlay = &self.state.read().overlay;
            (overlay.status(asset), overlay.settled())
        };
        self.made(asset, later, settled)
    }

    /// The same: from the overlay, otherwise from the index.
    fn made(
        &self,
        asset: &TransactionId,
        later: Option<TransactionStatus>,
        settled: Height,
    ) -> Result<Option<Place>, StoreError> {
        if let Some(TransactionStatus::Committed { place, created }) = later {
            return Ok(created.then_some(place));
        }
        let entry = self.index.transaction_row(asset, settled)?;
        Ok(entry.filter(|entry| entry.asset == *asset).map(|entry| entry.place))
    }

    pub(super) fn transactions_along(
        &self,
        asset: &TransactionId,
        range: &AssetRange,
    ) -> Result<Vec<Place>, StoreError> {
        let (later, settled, pending) = {
            let overlay = &self.state.read().overlay;
            let pending: Vec<_> = overlay.transfers(asset).collect();
            (overlay.status(asset), overlay.settled(), pending)
        };
        let mut places = Vec::new();
        let mut take = |place: Place| {
            if range.holds(place) && places.len() < range.most {
                places.push(place);
            }
            places.len() < range.most
        };
        let to = range.to.min(settled);
        if range.most == 0 {
            return Ok(places);
        }
        if range.newest_first {
            let to = range.after.map_or(to, |after| after.height.min(to));
            if pending.into_iter().rev().all(&mut take)
                && self.transfers(asset, (Height(0), to), true, &mut take)?
            {
                let made = self.made(asset, later, settled)?;
                made.into_iter().all(&mut take);
            }
        } else {
            let made = self.made(asset, later, settled)?;
            let from = range.after.map_or(Height(0), |after| after.height);
            if made.into_iter().all(&mut take)
                && self.transfers(asset, (from, to), false, &mut take)?
            {
                pending.into_iter().all(&mut take);
            }
        }
        Ok(places)
    }

    pub(super) fn last_transaction_of(
        &self,
        asset: &TransactionId,
    ) -> Result<Option<Place>, StoreError> {
        let to = Height(u64::MAX);
        let last = AssetRange { to, newest_first: true, after: None, most: 1 };
        Ok(self.transactions_along(asset, &last)?.pop())
    }

    pub(super) fn outputs_of(
        &self,
        owner: &PublicKey,
        spent: Spent,
        most: usize,
    ) -> Result<Vec<OutputReference>, StoreError> {
        let (tip, settled, pending) = {
            let state = self.state.read();
            let pending: Vec<_> = state.overlay.outputs(owner).map(|(_, at)| at).collect();
            (state.tip.height, state.overlay.settled(), pending)
        };
        let mut outputs = Vec::new();
        let mut range = owners::range(owner, &(Height(0)..=settled));
        while outputs.len() < most {
            let page = self.index.scan_complete(&range, PAGE_ROWS, false)?;
            let mut found = Vec::new();
            for (_, value) in &page {
                let outputs = owners::decode(value);
                found.extend(outputs.map_err(|error| self.index.malformed(error))?);
            }
            outputs.extend(self.only(spent, found, tip)?);
            let Some((last, _)) = page.last().filter(|_| page.len() == PAGE_ROWS) else {
                outputs.extend(self.only(spent, pending, tip)?);
                break;
            };
            range.start = after(last);
        }
        outputs.truncate(most);
        Ok(outputs)
    }

    pub(super) fn outputs_between(
        &self,
        owner: &PublicKey,
        heights: &RangeInclusive<Height>,
        newest_first: bool,
        least: usize,
    ) -> Result<Vec<(Height, OutputReference)>, StoreError> {
        let (settled, pending) = {
            let overlay = &self.state.read().overlay;
            let pending = overlay.outputs(owner).filter(|(height, _)| heights.contains(height));
            (overlay.settled(), pending.collect::<Vec<_>>())
        };
        let to = settled.min(*heights.end());
        let indexed =
            self.indexed_outputs(owners::range(owner, &(*heights.start()..=to)), newest_first);
        let pending = pending.into_iter().map(Ok);
        if newest_first {
            whole_blocks(pending.rev().chain(indexed), least)
        } else {
            whole_blocks(indexed.chain(pending), least)
        }
    }

    /// The outputs in a range of an owner's rows, read page by page.
    fn indexed_outputs(
        &self,
        mut range: Range<Vec<u8>>,
        backwards: bool,
    ) -> impl Iterator<Item = Result<(Height, OutputReference), StoreError>> {
        let mut ended = false;
        let pages = std::iter::from_fn(move || {
            if std::mem::replace(&mut ended, true) {
                return None;
            }
            let page = match self.index.scan_complete(&range, PAGE_ROWS, backwards) {
                Ok(page) => page,
                Err(error) => return Some(vec![Err(error)]),
            };
            if let Some((last, _)) = page.last().filter(|_| page.len() == PAGE_ROWS) {
                ended = false;
                if backwards {
                    range.end.clone_from(last);
                } else {
                    range.start = after(last);
                }
            }
            let rows = page.iter().map(|(key, value)| {
                let height = owners::height(key)?;
                Ok(owners::decode(value)?.into_iter().map(move |at| (height, at)))
            });
            let rows: Result<Vec<_>, DecodeError> = rows.collect();
            Some(match rows {
                Ok(rows) => rows.into_iter().flatten().map(Ok).collect(),
                Err(error) => vec![Err(self.index.malformed(error))],
            })
        });
        pages.flatten()
    }

    /// Filters outputs by whether they were spent up to a tip, which may not be the latest one any
    /// more.
    fn only(
        &self,
        wanted: Spent,
        mut outputs: Vec<OutputReference>,
        tip: Height,
    ) -> Result<Vec<OutputReference>, StoreError> {
        if wanted == Spent::Either {
            return Ok(outputs);
        }
        // The overlay is read before the index, so that a block whose rows are written in between
        // is in at least one of them.
        let later = self.state.read().overlay.spent_by(&outputs, tip);
        let spent = self.spent_among(&outputs, &later, tip)?;
        outputs.retain(|at| spent.contains(at) == (wanted == Spent::Yes));
        Ok(outputs)
    }

    /// Reads the rows that the overlay lacks.
    fn complete(&self, partial: PartialView) -> Result<View, StoreError> {
        let PartialView { mut view, transactions, outputs, settled } = partial;
        let makers = outputs.iter().filter(|at| !registry::is_key(at)).map(|at| at.transaction);
        let named: HashSet<_> = transactions.iter().copied().chain(makers).collect();
        let keys = named.iter().map(transactions::key).chain(outputs.iter().map(spenders::key));
        let found = self.index.get_many(keys.collect())?;
        let mut entries = HashMap::with_capacity(named.len());
        for id in named {
            entries.insert(id, self.index.transaction_row_in(&id, &found, settled)?);
        }
        for id in transactions {
            view.transactions.insert(id, entries[&id].is_some());
        }
        for at in outputs {
            let spender = self.index.spender_in(&at, &found, settled)?;
            let state = match (entries.get(&at.transaction).and_then(Option::as_ref), spender) {
                (None, None) => OutputState::Unknown,
                (None, Some(value)) if registry::is_key(&at) => OutputState::Spent(value),
                (None, Some(_)) => {
                    let what = "a spent output does not exist";
                    return Err(self.index.damaged(what));
                }
                (Some(_), Some(spender)) => OutputState::Spent(spender),
                (Some(entry), None) => match entry.output(at.index) {
                    Some(row) => OutputState::Unspent(row.clone()),
                    None => OutputState::Unknown,
                },
            };
            view.outputs.insert(at, state);
        }
        Ok(view)
    }

    /// The place of the last refusal of a transaction, up to a height.
    fn refusal(&self, id: &TransactionId, settled: Height) -> Result<Option<Place>, StoreError> {
        let last = self.index.scan_complete(&refusals::range(id, settled), 1, true)?.pop();
        let place = last.map(|(key, value)| refusals::decode(&key, &value));
        place.transpose().map_err(|error| self.index.malformed(error))
    }

    /// Passes the places of an asset's transfers within a range of heights to `take`, in either
    /// direction, until it returns false. Returns whether it took all of them.
    fn transfers(
        &self,
        asset: &TransactionId,
        (from, to): (Height, Height),
        backwards: bool,
        take: &mut impl FnMut(Place) -> bool,
    ) -> Result<bool, StoreError> {
        let mut range = assets::range(asset, from, to);
        let mut most = FIRST_ROWS;
        loop {
            let page = self.index.scan_complete(&range, most, backwards)?;
            for (key, value) in &page {
                let places = assets::decode(key, value);
                let mut places = places.map_err(|error| self.index.malformed(error))?;
                if backwards {
                    places.reverse();
                }
                if !places.into_iter().all(&mut *take) {
                    return Ok(false);
                }
            }
            let Some((last, _)) = page.last().filter(|_| page.len() == most) else {
                return Ok(true);
            };
            most = PAGE_ROWS;
            if backwards {
                range.end.clone_from(last);
            } else {
                range.start = after(last);
            }
        }
    }

    /// Which of these outputs were spent up to a height. `later` answers it for outputs whose rows
    /// may not be written yet.
    fn spent_among(
        &self,
        outputs: &[OutputReference],
        later: &HashMap<OutputReference, bool>,
        tip: Height,
    ) -> Result<HashSet<OutputReference>, StoreError> {
        let asked = outputs.iter().filter(|at| !later.contains_key(at));
        let found = self.index.get_many(asked.map(spenders::key).collect())?;
        let mut spent = HashSet::new();
        for at in outputs {
            let is_spent = match later.get(at) {
                Some(is_spent) => *is_spent,
                None => self.index.spender_in(at, &found, tip)?.is_some(),
            };
            if is_spent {
                spent.insert(*at);
            }
        }
        Ok(spent)
    }
}

/// The smallest key that is greater than another.
fn after(key: &[u8]) -> Vec<u8> {
    [key, &[0]].concat()
}
