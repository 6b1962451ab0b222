//! Drops old blocks. The steps are in an order that a crash cannot harm:
//!
//! 1. The query index and a snapshot are brought past the last block to drop, and synced. From now on
//!    they cannot be rebuilt.
//! 2. The index and the file `pruned` record that height. Reads below it fail.
//! 3. Segments and rows are removed. Any later call continues with that.

use std::{collections::BTreeMap, path::Path, sync::Arc};

use cairn_ledger::ids::{Height, OutputReference};

use super::{
    Embedded,
    index::{History, Index, OwnerRows},
    outputs::{self, PARTITIONS},
    record::SECTOR,
    state::State,
};
use crate::{
    StoreError,
    files::{corrupt, sync_directory},
};

/// The number of rows that are read at a time. A commit waits for that.
const SLICE_ROWS: usize = if cfg!(test) { 2 } else { 1024 };
/// The number of rows that are written or removed at a time.
const BATCH_ROWS: usize = if cfg!(test) { 3 } else { 128 * 1024 };
/// Removing old rows reads all that stay. So it waits until a sector was pruned for so many rows.
const ROWS_PER_SECTOR: u64 = 8;

/// The size of the blocks that were pruned since old rows were last removed; `None` if this process
/// has not removed any yet.
pub(super) type Unswept = Option<u64>;

/// The error for a part of a pruned store that cannot be rebuilt.
pub(super) fn irreplaceable(path: &Path, why: &dyn std::fmt::Display) -> StoreError {
    let what = format!(
        "{why}, and the blocks to rebuild it are pruned; a node with peers joins again at its \
         next start, and a single validator needs `cairn backup restore`"
    );
    corrupt(path, 0, what)
}

impl Embedded {
    /// See [`crate::Maintenance::prune`].
    pub(super) fn prune_blocks(&self, to: Height) -> Result<Height, StoreError> {
        let (mut unswept, log) = (self.unswept.lock(), self.blocks.log());
        self.chunks.last_spent.enable();
        self.chunks.last_spent.save();
        let to = to.min(Height(self.state.read().tip.height.0.saturating_sub(1)));
        // The index of a pruned store has the rows of all blocks that stay, so these are fetched first.
        let lacks_kept = self.blocks.damage().want_above(to);
        if to > log.pruned_to() && !lacks_kept {
            self.check_running()?;
            let mut bytes = 0;
            log.visit(log.pruned_to().next()..=to, |_, span| bytes += span.bytes());
            self.raise_horizon(to)?;
            *unswept = unswept.map(|before| before + bytes);
        }
        if log.pruned_to() > Height(0) {
            self.remove_segments()?;
            let rows = self.index.read(|_, index| Ok(index.history_rows()))?;
            if unswept.is_none_or(|bytes| bytes / SECTOR as u64 * ROWS_PER_SECTOR > rows) {
                History::ALL.into_iter().try_for_each(|family| self.sweep(family))?;
                *unswept = Some(0);
            }
            self.remove_merged_files()?;
        }
        Ok(log.pruned_to())
    }

    /// The least height up to which blocks must be pruned so that at most `bytes` stay.
    pub(super) fn height_for(&self, bytes: u64) -> Height {
        let log = self.blocks.log();
        let (mut sum, mut to) = (0, log.pruned_to());
        log.visit(log.kept(), |height, span| {
            sum += span.bytes();
            if sum > bytes {
                to = to.max(height);
            }
        });
        to
    }

    fn raise_horizon(&self, to: Height) -> Result<(), StoreError> {
        if let Some(last) = self.index.partial_to() {
            self.complete_partial_index(last, to)?;
        }
        self.state_files.save_above(to)?;
        let mut renewal = self.indexer.renewal.new_index.lock();
        let is_renewed = self.work.lock().renewal.is_some();
        if is_renewed && self.index.partial_to().is_none() || self.index.has_damage_note() {
            return Err(StoreError::Unreachable("the query index is damaged".to_owned()));
        }
        let (indexed, pending): (_, Vec<_>) = self.index.read(|state, _| {
            Ok((state.pending.indexed(), state.pending.blocks().cloned().collect()))
        })?;
        if indexed <= to {
            self.indexer.write_rows(&pending)?;
        }
        self.directory.require_pruning(self.blocks.chain())?;
        sync_directory(self.directory.path())?;
        self.with_index(|index| index.set_pruned(&self.blocks.chain(), to))?;
        self.indexer.renewal.discard(&mut renewal);
        self.work.update(|work| (work.renewal, work.renewal_error) = (None, None));
        self.blocks.set_pruned(to)
    }

    /// Gives the index that came with the snapshot after block `last` the rows that a pruned one has:
    /// those of the blocks above `to`, and the owners of the unspent outputs.
    fn complete_partial_index(&self, last: Height, to: Height) -> Result<(), StoreError> {
        let (mut blocks, mut weight) = (Vec::new(), 0);
        for height in (to.next().0..=last.0).map(Height) {
            self.check_running()?;
            let parse = || self.blocks.reader().parse(height, height).remove(0);
            let (header, rows) = self.blocks.of_block(height, parse)?;
            weight += rows.len() + 1;
            blocks.push((header.id(), Arc::new(rows)));
            if weight >= BATCH_ROWS || height == last {
                self.write_index(|index| index.add_earlier(&header.chain, &blocks))?;
                blocks.clear();
                weight = 0;
            }
        }
        if last > to.next() {
            self.state_files.record_places();
        }
        let mut rows = OwnerRows::default();
        for partition in 0..PARTITIONS {
            self.check_running()?;
            let (steps, mut unspent) =
                (self.state.read().outputs.encode_partition(partition), Vec::new());
            outputs::split(&steps, |at, _| unspent.push(at)).expect("they were just written");
            for slice in unspent.chunks(SLICE_ROWS) {
                self.index.read(|state, index| {
                    for (at, row) in
                        slice.iter().filter_map(|it| Some((it, state.outputs.get(it)?)))
                    {
                        let place = state.status(index, &at.transaction)?.map(|it| it.place());
                        if let Some(place) = place.filter(|it| it.height <= last) {
                            rows.add(place, at, &row);
                        }
                    }
                    Ok(())
                })?;
            }
            if rows.len() >= BATCH_ROWS || partition + 1 == PARTITIONS {
                self.write_index(|index| index.add_owners(std::mem::take(&mut rows)))?;
            }
        }
        Ok(())
    }

    /// Removes the segments without blocks, and packs those of which at most half is in use.
    fn remove_segments(&self) -> Result<(), StoreError> {
        let log = self.blocks.log();
        let (open, usage) = (log.last_segment(), log.usage()?);
        for (segment, usage) in usage.range(..open).filter(|(_, it)| it.bytes <= it.length / 2) {
            self.check_running()?;
            let _rewriting = self.blocks.rewriting();
            match log.pack(*segment, Some(usage), &BTreeMap::new()) {
                // A later segment may be removed without a copy.
                Ok(()) | Err(StoreError::Full { .. }) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Removes the rows of pruned blocks from a family.
    fn sweep(&self, family: History) -> Result<(), StoreError> {
        // After a crash, the spending of an output is certain only if the index has it.
        let is_unspent = |state: &State, at: &OutputReference| {
            state.outputs.contains(at) || state.pending.spender(at).is_some()
        };
        let (mut after, mut keys, mut is_changed) = (None, Vec::new(), false);
        loop {
            self.check_running()?;
            after = self.index.read(|state, index| {
                index.pruned_keys(
                    family,
                    (after, SLICE_ROWS),
                    |at| is_unspent(state, at),
                    &mut keys,
                )
            })?;
            if keys.len() >= BATCH_ROWS || after.is_none() && !keys.is_empty() {
                self.write_index(|index| index.remove_rows(family, std::mem::take(&mut keys)))?;
                is_changed = true;
            }
            match after {
                Some(_) => {}
                None if is_changed => return self.with_index(|index| index.merge(family)),
                None => return Ok(()),
            }
        }
    }

    fn remove_merged_files(&self) -> Result<(), StoreError> {
        // With this lock, the index stays the same one.
        let _writing = self.indexer.renewal.new_index.lock();
        let version = self.with_index(|index| Ok(index.version()))?;
        // Reads of earlier versions have ended when this lock is granted.
        drop(self.state.write());
        self.with_index(|index| index.remove_files_before(version))
    }

    fn write_index(
        &self,
        write: impl FnOnce(&Index) -> Result<(), StoreError>,
    ) -> Result<(), StoreError> {
        let _writing = self.indexer.renewal.new_index.lock();
        self.with_index(write)
    }

    /// Uses the index without the state, so that commits go on.
    fn with_index<T>(
        &self,
        call: impl FnOnce(&Index) -> Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        let closed = || StoreError::Unreachable("the query index is opened again".to_owned());
        call(self.index.current().as_ref().ok_or_else(closed)?)
    }
}
