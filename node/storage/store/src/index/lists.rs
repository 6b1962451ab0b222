//! Reads the transactions of an asset and the outputs of an owner. A list may be long, so commits go on while it is
//! read. Each entry names its block, and those of later blocks are ignored.

use std::{iter, ops::RangeInclusive};

use cairn_ledger::{
    block::Place,
    ids::{Height, OutputReference, PublicKey, TransactionId},
};

use super::{
    Index,
    entry::{Bounds, Entries, Entry, Family, id_key, merged, owner_key, position, positions},
    row::TransactionRow,
};
use crate::{AssetRange, OwnedOutput, OwnerRange, Spent, StoreError};

impl Index {
    /// The number of entries of a family. Those that a snapshot had too count twice.
    pub(super) fn count(&self, family: Family) -> u64 {
        let tables = self.tables.read();
        let recent = tables.memtables().map(|it| it.count(family) as u64);
        tables.runs.iter().map(|run| run.count(family)).chain(recent).sum()
    }

    /// The entries within bounds, in order.
    pub(super) fn entries(&self, family: Family, bounds: Bounds, backwards: bool) -> Entries<'_> {
        let (mut recent, mut sources): (Vec<_>, Vec<_>) = {
            let tables = self.tables.read();
            let recent = tables.memtables().flat_map(|it| it.within(family, &bounds));
            let runs = tables.runs.iter().map(|run| run.within(family, bounds.clone(), backwards));
            (recent.collect(), runs.collect())
        };
        recent.sort_unstable_by(|a, b| if backwards { b.cmp(a) } else { a.cmp(b) });
        sources.push(Box::new(recent.into_iter().map(Ok)));
        merged(sources, backwards)
    }

    /// The transactions with a key. One that a snapshot had too has two rows, of which the later one counts.
    pub(super) fn transactions(
        &self,
        (family, key): (Family, u64),
        positions: RangeInclusive<u64>,
        backwards: bool,
    ) -> impl Iterator<Item = Result<(Place, TransactionRow), StoreError>> {
        let bounds = (key, *positions.start())..=(key, *positions.end());
        let mut entries = self.entries(family, bounds, backwards).peekable();
        iter::from_fn(move || {
            Some(entries.next()?.and_then(|mut entry| {
                let place = entry.place();
                let is_same =
                    |it: &Result<_, _>| it.as_ref().map_or(true, |it: &Entry| it.place() == place);
                while let Some(other) = entries.next_if(is_same) {
                    entry = entry.max(other?);
                }
                Ok((place, self.look(|it| it.transaction_row(family, &entry))?))
            }))
        })
    }

    /// The place of an asset's CREATE.
    pub(super) fn creation(&self, asset: &TransactionId) -> Result<Option<Place>, StoreError> {
        let found = self.look(|it| it.transaction(asset))?;
        Ok(found.filter(|(_, row)| row.asset == *asset).map(|(place, _)| place))
    }

    /// See [`crate::StoreReader::transactions_along`].
    pub(super) fn transactions_along(
        &self,
        asset: &TransactionId,
        range: &AssetRange,
    ) -> Result<Vec<Place>, StoreError> {
        let range = AssetRange { to: range.to.min(self.height()), ..*range };
        let (mut first, mut last) = positions(Height(0)..=range.to).into_inner();
        match range.after.map(position) {
            Some(after) if range.newest_first => last = last.min(after),
            Some(after) => first = after,
            None => {}
        }
        let key = (Family::Assets, id_key(asset));
        // A read of the CREATE alone does not begin the list.
        let transfers =
            iter::once_with(|| self.transactions(key, first..=last, range.newest_first));
        let transfers = transfers.flatten();
        let transfers = transfers.filter_map(|found| {
            found.map(|(place, row)| (row.asset == *asset).then_some(place)).transpose()
        });
        let created = self.creation(asset)?.map(Ok);
        let (before, after) = if range.newest_first { (None, created) } else { (created, None) };
        let all = before.into_iter().chain(transfers).chain(after);
        all.filter(|it| it.as_ref().map_or(true, |it| range.contains(*it)))
            .take(range.most)
            .collect()
    }

    fn outputs(
        &self,
        owner: &PublicKey,
        heights: RangeInclusive<Height>,
        backwards: bool,
    ) -> impl Iterator<Item = Result<OwnedOutput, StoreError>> {
        let key = (Family::Owners, owner_key(owner));
        self.transactions(key, positions(heights), backwards).flat_map(move |found| match found {
            Ok((place, row)) => {
                let owned = row.outputs().filter(|(_, it)| it.owners().contains(owner));
                let mut owned: Vec<_> =
                    owned.map(|(at, _)| Ok(OwnedOutput { height: place.height, at })).collect();
                if backwards {
                    owned.reverse();
                }
                owned
            }
            Err(error) => vec![Err(error)],
        })
    }

    /// See [`crate::StoreReader::outputs_of`]. It passes all outputs that the owner ever had.
    pub(super) fn outputs_of(
        &self,
        owner: &PublicKey,
        spent: Spent,
        most: usize,
    ) -> Result<Vec<OutputReference>, StoreError> {
        let tip = self.height();
        let select = |output: Result<OwnedOutput, StoreError>| {
            let at = output?.at;
            let is_wanted =
                spent == Spent::Either || self.is_spent(&at, tip)? == (spent == Spent::Yes);
            Ok(is_wanted.then_some(at))
        };
        let all = self.outputs(owner, Height(0)..=tip, false);
        all.filter_map(|it| select(it).transpose()).take(most).collect()
    }

    /// See [`crate::StoreReader::outputs_between`].
    pub(super) fn outputs_between(
        &self,
        owner: &PublicKey,
        range: &OwnerRange,
    ) -> Result<Vec<OwnedOutput>, StoreError> {
        let heights = *range.heights.start()..=self.height().min(*range.heights.end());
        range.take_whole_blocks(self.outputs(owner, heights, range.newest_first))
    }
}
