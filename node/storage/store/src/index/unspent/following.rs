//! Builds the lists from all transactions of the index, and then adds its blocks one by one.

use std::{collections::BTreeSet, sync::atomic::Ordering::Relaxed};

use cairn_ledger::{
    block::Place,
    ids::{Height, OutputReference},
    registry,
};

use super::{Lists, entries_of};
use crate::{
    StoreError,
    files::corrupt,
    index::{
        Index,
        entry::{Entry, Family, ID_KEY_MAX},
        row::Row,
    },
};

/// About so many transactions are scanned in one step of a build.
const SCANNED_MAX: u64 = if cfg!(test) { 16 } else { 4096 };
/// A step ends with the block that makes so many changes.
const STEP_CHANGES: usize = 64 * 1024;
/// With so many unsaved entries, about 25 MB, the lists take no more blocks.
pub(super) const RECENT_MAX: usize = 512 * 1024;
/// So many entries of spent outputs are kept, in 8 MB. A transfer adds about three.
const SPENT_MAX: usize = if cfg!(test) { 600 } else { 256 * 1024 };

/// What one block changes.
#[derive(Default)]
struct BlockChanges {
    created: Vec<Entry>,
    spent: Vec<Entry>,
}

impl Index {
    /// Takes one step towards the last block of the index.
    pub(in crate::index) fn advance_lists(&self) -> Result<(), StoreError> {
        self.unspent.backlog.store(0, Relaxed);
        let advanced = self.advance_lists_to(self.height());
        if !matches!(advanced, Ok(true)) || self.lists_need_saving() {
            self.unspent.request_work();
        }
        advanced.map(drop)
    }

    /// The same for a read, which does not wait for a long build. Returns whether the lists have the block.
    pub(super) fn prepare_lists(&self, height: Height) -> Result<bool, StoreError> {
        {
            let lists = self.unspent.lists.read();
            match lists.unscanned {
                None if lists.height >= height => return Ok(true),
                Some(_) if self.count(Family::Transactions) > SCANNED_MAX => return Ok(false),
                Some(_) | None => {}
            }
        }
        self.advance_lists_to(height)
    }

    /// Returns whether one step has reached the height. The lock is released after each block.
    fn advance_lists_to(&self, height: Height) -> Result<bool, StoreError> {
        let mut changes = 0;
        loop {
            let mut lists = self.unspent.lists.write();
            if lists.unscanned.is_none() && lists.height >= height {
                return Ok(true);
            }
            if changes >= STEP_CHANGES || lists.recent.len() >= RECENT_MAX {
                return Ok(false);
            }
            let before = lists.changes;
            let added = match lists.unscanned {
                Some(first) => self.scan(&mut lists, first),
                None => self.add_next_block(&mut lists),
            };
            changes += lists.changes - before;
            let is_built = lists.unscanned.is_none();
            drop(lists);
            if self.unless_lists_are_damaged(added)?.is_none() || !is_built {
                return Ok(false);
            }
        }
    }

    /// Adds the unspent outputs of the next transactions in the order of their ids. Ids are spread evenly.
    fn scan(&self, lists: &mut Lists, first: u64) -> Result<(), StoreError> {
        if first == 0 {
            lists.height = self.height();
            lists.oldest = lists.height;
        }
        let steps = self.count(Family::Transactions).div_ceil(SCANNED_MAX).max(1);
        let last = ID_KEY_MAX.min(first + ID_KEY_MAX / steps);
        // A transaction that a snapshot had too has two rows.
        let mut found = BTreeSet::new();
        for entry in self.entries(Family::Transactions, (first, 0)..=(last, u64::MAX), false) {
            let entry = entry?;
            if entry.place().height > lists.height {
                continue;
            }
            let row = self.look(|it| it.transaction_row(Family::Transactions, &entry))?;
            lists.changes += 1;
            for (at, output) in row.outputs() {
                if !self.is_spent(&at, lists.height)? {
                    found.extend(entries_of(entry.place(), &at, row.asset, &output));
                }
            }
        }
        found.into_iter().for_each(|entry| lists.toggle(entry));
        lists.unscanned = (last < ID_KEY_MAX).then_some(last + 1);
        Ok(())
    }

    fn add_next_block(&self, lists: &mut Lists) -> Result<(), StoreError> {
        let height = lists.height.next();
        let BlockChanges { created, spent } = self.changes_of(height)?;
        created.iter().chain(&spent).for_each(|entry| lists.toggle(*entry));
        for entry in spent {
            if lists.spent.len() >= SPENT_MAX
                && let Some((forgotten, _)) = lists.spent.pop_front()
            {
                lists.oldest = forgotten;
            }
            lists.spent.push_back((height, entry));
        }
        lists.changes += 1;
        lists.height = height;
        Ok(())
    }

    fn changes_of(&self, height: Height) -> Result<BlockChanges, StoreError> {
        let misfit = || {
            corrupt(&self.lists_directory(), 0, format!("block {height} does not follow its lists"))
        };
        let mut changes = BlockChanges::default();
        let mut spent: Vec<OutputReference> = Vec::new();
        for row in self.block_rows(height)?.ok_or_else(misfit)? {
            spent.extend(row.spenders().map(|(at, _)| at).filter(|at| !registry::is_key(at)));
            if let Row::Transaction(row) = row {
                let place = Place { height, index: row.index };
                let entries = |(at, output)| entries_of(place, &at, row.asset, &output);
                changes.created.extend(row.outputs().flat_map(entries));
            }
        }
        spent.sort_unstable();
        for outputs in spent.chunk_by(|a, b| a.transaction == b.transaction) {
            let found = self.look(|it| it.transaction(&outputs[0].transaction))?;
            let (place, row) = found.ok_or_else(misfit)?;
            for at in outputs {
                let output = row.output_at(at.index).ok_or_else(misfit)?;
                changes.spent.extend(entries_of(place, at, row.asset, &output));
            }
        }
        Ok(changes)
    }
}
