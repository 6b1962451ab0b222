//! Reads: the overlay answers first, under one lock, and the index answers the rest. TiKV is asked
//! only for the contents of blocks.

use std::{
    collections::{HashMap, HashSet},
    ops::{Range, RangeInclusive},
    sync::Arc,
};

use cairn_ledger::{
    block::{self, Block, Header, Place},
    encoding::DecodeError,
    genesis::Genesis,
    idempotency::IdempotencyKey,
    ids::{Height, OutputReference, PublicKey, TransactionId},
    rules::{OutputState, Reads, View},
};

use super::{
    Shared,
    authenticated::AuthenticatedKeys,
    families::{
        assets,
        blocks::{self, PIECE_BYTES, PIECES_MAX},
        ends::{self, Ends},
        owners, refusals, spenders, transactions,
    },
    overlay::PartialView,
};
use crate::{Located, Spent, StoreError, Stretch, pending::TransactionStatus, whole_blocks};

/// The maximum number of rows of a list per read.
const PAGE_ROWS: usize = 64;
/// The number for the first read, because most requests need only a few.
const FIRST_ROWS: usize = 4;

impl Shared {
    /// Reads the rows that the overlay lacks.
    fn complete(&self, partial: PartialView) -> Result<View, StoreError> {
        let PartialView { mut view, transactions, outputs, settled } = partial;
        let makers = outputs.iter().map(|at| at.transaction);
        let named: HashSet<_> = transactions.iter().copied().chain(makers).collect();
        let keys = named.iter().map(transactions::key).chain(outputs.iter().map(spenders::key));
        let found = self.read_index(keys.collect())?;
        let mut entries = HashMap::with_capacity(named.len());
        for id in named {
            entries.insert(id, self.transaction_row_in(&id, &found, settled)?);
        }
        for id in transactions {
            view.transactions.insert(id, entries[&id].is_some());
        }
        for at in outputs {
            let spender = self.spender_in(&at, &found, settled)?;
            let state = match (&entries[&at.transaction], spender) {
                (None, None) => OutputState::Unknown,
                (None, Some(user)) if IdempotencyKey::is_row(&at) => OutputState::Spent(user),
                (None, Some(_)) => {
                    let what = "a spent output does not exist";
                    return Err(self.index.damaged(what));
                }
                (Some(_), Some(spender)) => OutputState::Spent(spender),
                (Some(entry), None) => match entry.outputs.get(at.index as usize) {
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
        let last = self.scan_index(&refusals::range(id, settled), 1, true)?.pop();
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
            let page = self.scan_index(&range, most, backwards)?;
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
        let found = self.read_index(asked.map(spenders::key).collect())?;
        let mut spent = HashSet::new();
        for at in outputs {
            let is_spent = match later.get(at) {
                Some(is_spent) => *is_spent,
                None => self.spender_in(at, &found, tip)?.is_some(),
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

impl AuthenticatedKeys {
    /// The encoded form of a block.
    fn block_bytes(&self, height: Height) -> Result<Vec<u8>, StoreError> {
        let pieces = self.scan(blocks::range(height), PIECES_MAX + 1, false)?;
        blocks::join(&pieces, height).map_err(|missing| {
            self.damaged(&blocks::key(height, missing.0), "a piece of a block is not there")
        })
    }

    /// Reads a block, and verifies its height, and its certificate if the genesis names its validators.
    /// The keyed hashes prove that this validator wrote it, which it does only with certified blocks.
    pub(super) fn block(&self, height: Height, genesis: &Genesis) -> Result<Block, StoreError> {
        let bytes = self.block_bytes(height)?;
        let damaged = |what: String| self.damaged(&blocks::key(height, 0), what);
        let block = Block::decode(&bytes, genesis.validators().len())
            .map_err(|error| damaged(error.to_string()))?;
        if block.header.height != height || block.header.chain != genesis.chain() {
            return Err(damaged("it holds a block of another height or chain".to_owned()));
        }
        if block.header.federation.is_some() {
            return Ok(block);
        }
        let verified = block.certificate.verify(genesis);
        verified.map_err(|error| damaged(format!("its certificate proves nothing: {error}")))?;
        Ok(block)
    }
}

impl Shared {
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
        if let Some(entry) = self.transaction_row(id, settled)? {
            return Ok(Some(Located::Committed(entry.place)));
        }
        match later {
            Some(status) => Ok(Some(status.into())),
            None => Ok(self.refusal(id, settled)?.map(Located::Refused)),
        }
    }

    /// The place of an asset's CREATE transaction: from the overlay, otherwise from the index.
    fn made(
        &self,
        asset: &TransactionId,
        later: Option<TransactionStatus>,
        settled: Height,
    ) -> Result<Option<Place>, StoreError> {
        if let Some(TransactionStatus::Committed { place, created }) = later {
            return Ok(created.then_some(place));
        }
        let entry = self.transaction_row(asset, settled)?;
        Ok(entry.filter(|entry| entry.asset == *asset).map(|entry| entry.place))
    }

    pub(super) fn transactions_along(
        &self,
        asset: &TransactionId,
        stretch: &Stretch,
    ) -> Result<Vec<Place>, StoreError> {
        let (later, settled, pending) = {
            let overlay = &self.state.read().overlay;
            let pending: Vec<_> = overlay.transfers(asset).collect();
            (overlay.status(asset), overlay.settled(), pending)
        };
        let mut places = Vec::new();
        let mut take = |place: Place| {
            if stretch.holds(place) && places.len() < stretch.most {
                places.push(place);
            }
            places.len() < stretch.most
        };
        let to = stretch.to.min(settled);
        if stretch.most == 0 {
            return Ok(places);
        }
        if stretch.newest_first {
            let to = stretch.after.map_or(to, |after| after.height.min(to));
            if pending.into_iter().rev().all(&mut take)
                && self.transfers(asset, (Height(0), to), true, &mut take)?
            {
                let made = self.made(asset, later, settled)?;
                made.into_iter().all(&mut take);
                self.assert_made(made, &places)?;
            }
        } else {
            let made = self.made(asset, later, settled)?;
            let from = stretch.after.map_or(Height(0), |after| after.height);
            if made.into_iter().all(&mut take)
                && self.transfers(asset, (from, to), false, &mut take)?
            {
                pending.into_iter().all(&mut take);
            }
            self.assert_made(made, &places)?;
        }
        Ok(places)
    }

    /// An asset with transfers has a CREATE transaction. Otherwise its row was lost.
    fn assert_made(&self, made: Option<Place>, moved: &[Place]) -> Result<(), StoreError> {
        if made.is_some() || moved.is_empty() {
            return Ok(());
        }
        Err(self.index.damaged("a transferred asset does not exist"))
    }

    pub(super) fn last_transaction_of(
        &self,
        asset: &TransactionId,
    ) -> Result<Option<Place>, StoreError> {
        let to = Height(u64::MAX);
        let last = Stretch { to, newest_first: true, after: None, most: 1 };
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
            let page = self.scan_index(&range, PAGE_ROWS, false)?;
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
            let page = match self.scan_index(&range, PAGE_ROWS, backwards) {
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

    /// Reads a part of a block. A damaged block is fetched from a peer.
    pub(super) fn of_block<T>(
        &self,
        height: Height,
        read: impl FnOnce() -> Result<Option<T>, StoreError>,
    ) -> Result<Option<T>, StoreError> {
        if height == Height(0) || height > self.state.read().tip.height {
            return Ok(None);
        }
        read().map_err(|error| match error {
            StoreError::Corrupt { .. } => {
                self.was_found_damaged(height, &error);
                StoreError::Damaged { height }
            }
            other => other,
        })
    }

    pub(super) fn block(&self, height: Height) -> Result<Option<Arc<Block>>, StoreError> {
        if let Some(block) = self.recent.lock().get(height) {
            return Ok(Some(block));
        }
        let block = Arc::new(self.tikv.block(height, &self.genesis)?);
        self.recent.lock().put(Arc::clone(&block));
        Ok(Some(block))
    }

    pub(super) fn header(&self, height: Height) -> Result<Option<Header>, StoreError> {
        if let Some(block) = self.recent.lock().get(height) {
            return Ok(Some(block.header.clone()));
        }
        let key = blocks::key(height, 0);
        let Some(value) = self.tikv.get(key.clone())? else {
            return Err(self.tikv.damaged(&key, "a block is not there"));
        };
        let front = blocks::decode(&value).and_then(|(_, piece)| block::front(&piece));
        Ok(Some(front.map_err(self.tikv.malformed(&key))?))
    }

    pub(super) fn transaction(&self, place: Place) -> Result<Option<Arc<[u8]>>, StoreError> {
        if let Some(block) = self.recent.lock().get(place.height) {
            return Ok(block.body.get(place.index as usize).cloned());
        }
        let key = ends::key(place.height);
        let Some(value) = self.tikv.get(key.clone())? else {
            return Err(self.tikv.damaged(&key, "the ends of a block are not there"));
        };
        let ends = Ends::decode(&value).map_err(self.tikv.malformed(&key))?;
        let Some(part) = ends.of(place.index) else { return Ok(None) };
        let mut bytes = Vec::with_capacity(part.len());
        let numbers = part.start / PIECE_BYTES..part.end.div_ceil(PIECE_BYTES);
        let number = |number| u16::try_from(number).unwrap_or(u16::MAX);
        let keys = numbers.clone().map(|at| blocks::key(place.height, number(at)));
        let found = self.tikv.get_many(keys.collect())?;
        for at in numbers {
            let key = blocks::key(place.height, number(at));
            let piece = found.get(&key).and_then(|value| blocks::decode(value).ok());
            let start = part.start.saturating_sub(at * PIECE_BYTES);
            let end = part.end - at * PIECE_BYTES;
            let within = piece.and_then(|(_, mut piece)| {
                piece.truncate(end);
                (start <= piece.len()).then(|| piece.split_off(start))
            });
            let Some(within) = within else {
                return Err(self.tikv.damaged(&key, "a piece of a block is not there"));
            };
            bytes.extend(within);
        }
        if bytes.len() != part.len() {
            return Err(self.tikv.damaged(&key, "the ends of a block are not those of its pieces"));
        }
        Ok(Some(bytes.into()))
    }
}
