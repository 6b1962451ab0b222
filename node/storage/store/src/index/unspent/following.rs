//! Keeps the [lists of unspent outputs](super) up to date. A *build* scans all transactions of the index in the order
//! of their ids, as of one height. After that the later blocks are added one by one. Both go in short *steps*, so that
//! reads and flushes get their turn.

use std::{collections::BTreeSet, sync::atomic::Ordering::Relaxed};

use cairn_ledger::{
    block::Place,
    ids::{Height, OutputReference},
    registry,
};

use super::{Lists, Reached, SpentEntry, entries_of};
use crate::{
    StoreError,
    files::corrupt,
    index::{
        Index,
        entry::{Entry, FORWARDS, Family, ID_KEY_MAX, key_bounds},
        row::{Output, Row},
    },
};

/// A step of a build scans a range of ids with about so many transactions, unless [`STEP_CHANGES`] ends it earlier.
const SCANNED_MAX: u64 = if cfg!(test) { 16 } else { 4096 };
/// Limits the work of a step. One that adds blocks ends with the block that reaches so many changes. One that scans
/// ends with the transaction that reaches so many outputs read and entries found, together.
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

    /// Takes one step for a read at a height, unless that would begin a long build. Returns whether the lists have the
    /// block.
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

    /// Takes one step towards a height, and returns whether it is reached. The lock of the lists is released after each
    /// block.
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
            if lists.unscanned.is_some() {
                drop(lists);
                if !self.scan()? {
                    return Ok(false);
                }
                continue;
            }
            let before = lists.changes;
            let added = self.add_next_block(&mut lists);
            changes += lists.changes - before;
            drop(lists);
            if self.unless_lists_are_damaged(added)?.is_none() {
                return Ok(false);
            }
        }
    }

    /// Adds the unspent outputs of the next transactions in the order of their ids. It reads them without the lock of
    /// the lists. Returns whether the lists are built.
    fn scan(&self) -> Result<bool, StoreError> {
        let mut lists = self.unspent.lists.write();
        // The first step of a build fixes the height as of which all steps scan.
        if lists.unscanned == Some(0) {
            lists.height = self.height();
            lists.oldest = lists.height;
        }
        let salt = lists.salt;
        let start = lists.reached();
        drop(lists);
        let Reached { height, unscanned: Some(first) } = start else { return Ok(true) };
        let steps = self.count(Family::Transactions).div_ceil(SCANNED_MAX).max(1);
        // A build of one step is short, and logs neither its start nor its end.
        if first == 0 && steps > 1 {
            tracing::info!(target: "cairn_node::store::index", height = height.0, "builds the lists of unspent outputs");
        }
        // Ids are hashes, so equal ranges of keys have about equally many transactions.
        let last = ID_KEY_MAX.min(first + ID_KEY_MAX / steps);
        let mut unscanned = (last < ID_KEY_MAX).then_some(last + 1);
        let mut unspent = BTreeSet::new();
        let mut outputs_read = 0;
        let mut previous_key = first;
        let mut previous = None;
        for entry in self.entries(Family::Transactions, key_bounds(first..=last), FORWARDS) {
            let entry = entry?;
            // A step ends only between two keys, because the next step reads all entries of its first key.
            if unspent.len() + outputs_read >= STEP_CHANGES && entry.key != previous_key {
                unscanned = Some(entry.key);
                break;
            }
            previous_key = entry.key;
            // A transaction that came with a snapshot may have a second row, which would cost a random read. The rows of
            // the snapshot are in the order of this scan, and have all outputs that were unspent then.
            let is_second_row = previous.replace(entry.sort_key()) == Some(entry.sort_key());
            if is_second_row || entry.place().height > height {
                continue;
            }
            let row =
                self.with_lookup(|lookup| lookup.transaction_row(Family::Transactions, &entry))?;
            for (at, output) in row.outputs() {
                outputs_read += 1;
                if !matches!(output, Output::Unknown) && !self.is_spent(&at, height)? {
                    unspent.extend(entries_of(entry.place(), &at, row.asset, &output));
                }
            }
        }
        let lists = &mut *self.unspent.lists.write();
        // The lock was released, so the result may be stale: the lists were discarded, and their new build has another
        // salt, or another thread has taken the same step.
        if lists.salt == salt && lists.reached() == start {
            for entry in unspent {
                lists.toggle(entry);
            }
            lists.changes += outputs_read;
            lists.unscanned = unscanned;
            if unscanned.is_none() && first > 0 {
                tracing::info!(target: "cairn_node::store::index", height = height.0, "the lists of unspent outputs are built");
            }
        }
        Ok(lists.unscanned.is_none())
    }

    fn add_next_block(&self, lists: &mut Lists) -> Result<(), StoreError> {
        let height = lists.height.next();
        let BlockChanges { created, spent } = self.changes_of(height)?;
        for entry in created.iter().chain(&spent) {
            lists.toggle(*entry);
        }
        for entry in spent {
            if lists.spent.len() >= SPENT_MAX
                && let Some(forgotten) = lists.spent.pop_front()
            {
                // A read at a lower height would need this entry, because its output was still unspent then.
                lists.oldest = forgotten.height;
            }
            lists.spent.push_back(SpentEntry { height, entry });
        }
        lists.changes += 1;
        lists.height = height;
        Ok(())
    }

    fn changes_of(&self, height: Height) -> Result<BlockChanges, StoreError> {
        // This error names the directory of the lists, so that they are built again, and not the whole index.
        let mismatch = || {
            corrupt(&self.lists_directory(), 0, format!("block {height} does not follow its lists"))
        };
        let mut changes = BlockChanges::default();
        let mut spent: Vec<OutputReference> = Vec::new();
        for row in self.block_rows(height)?.ok_or_else(mismatch)? {
            spent.extend(row.spenders().map(|(at, _)| at).filter(|at| !registry::is_key(at)));
            if let Row::Transaction(row) = row {
                let place = Place { height, index: row.index };
                let entries = |(at, output)| entries_of(place, &at, row.asset, &output);
                changes.created.extend(row.outputs().flat_map(entries));
            }
        }
        spent.sort_unstable();
        let by_transaction: Vec<_> =
            spent.chunk_by(|a, b| a.transaction == b.transaction).collect();
        let transactions = self.find_together(&by_transaction, |lookup, outputs| {
            lookup.transaction(&outputs[0].transaction)
        })?;
        for (outputs, transaction) in by_transaction.into_iter().zip(transactions) {
            let (place, row) = transaction.ok_or_else(mismatch)?;
            for at in outputs {
                let output = row.output_at(at.index).ok_or_else(mismatch)?;
                changes.spent.extend(entries_of(place, at, row.asset, &output));
            }
        }
        Ok(changes)
    }
}
