//! Adds rows to an index, writes them to the disk, and merges its runs.
//!
//! New rows go into the *active* memtable. A flush *freezes* that one, so that commits and reads go on while it is
//! written. [`super`] describes the files.

use std::{mem, sync::Arc};

use cairn_ledger::{block::Header, ids::Height, state::StateHash};

use super::{
    EncodedRows, FrozenMemtable, Index, Progress, ROWS,
    cache::CachedOutput,
    entry::{Entries, Entry, FORWARDS, Family, key_bounds, merge_sorted},
    manifest::Manifest,
    memtable::Memtable,
    run::{Run, RunWriter, remove_run},
    write_synced,
};
use crate::{
    StoreError,
    files::{io_error, sync_directory},
};

/// So many runs of about the same size are merged into one.
const RUNS_TOGETHER: usize = 4;
/// Runs have about the same size if the largest is less than this many times the smallest.
const SIZE_RATIO_MAX: u64 = 3;
/// Runs below this size count as equal.
const RUN_BYTES_MIN: u64 = 1024 * 1024;
/// A merge asks whether to continue after so many entries.
const STEP_ENTRIES: usize = 64 * 1024;

/// The error of a write to an index whose directory was replaced.
pub(super) fn replaced_error() -> StoreError {
    StoreError::Unreachable("the query index was replaced".to_owned())
}

/// The error of long work that was told not to continue: because the process is about to end, a flush has failed, or the
/// index must be rebuilt. The thread of the index does not log it.
pub(super) fn cut_short() -> StoreError {
    StoreError::Unreachable("the process is about to end".to_owned())
}

/// The size below which runs are merged. Small runs go on being merged during long work on large ones, because each
/// run costs every lookup something.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct MergeBelow(u64);

impl MergeBelow {
    pub(super) const ANY_SIZE: Self = Self(u64::MAX);

    /// The limit during work on these runs. It excludes them, and is halved with each level of such work.
    pub(super) fn during<'a>(self, runs: impl IntoIterator<Item = &'a Run>) -> Self {
        Self(runs.into_iter().map(|run| run.info.bytes / 2).fold(self.0, u64::min))
    }

    pub(super) fn admits(self, run: &Run) -> bool {
        run.info.bytes < self.0
    }
}

impl Index {
    /// Adds the next block. `state` is the hash of the state after it; `None` if the caller sets that later.
    pub(crate) fn push(&self, header: &Header, rows: EncodedRows, state: Option<&StateHash>) {
        let block = header.id();
        let state = state.cloned();
        let tables = &mut *self.tables.write();
        let offset = tables.active.end();
        let progress = &mut tables.progress;
        assert_eq!(header.height, progress.height.next(), "blocks are indexed in order");
        progress.height = header.height;
        progress.block = block;
        progress.header = Some(header.clone());
        progress.state = state;
        // Outputs are inserted before any is removed, because a block may spend its own.
        for output in &rows.created {
            tables.cache.insert(CachedOutput { key: output.key, row: offset + output.row });
        }
        for key in rows.spent() {
            tables.cache.remove(key);
        }
        self.unspent.add_backlog(rows.len());
        tables.active.add(rows);
    }

    /// Adds an earlier block, if the index lacks its own rows. They take precedence over those of a snapshot. The cache
    /// and the lists of unspent outputs stay as they are, because the state includes the block already.
    pub(crate) fn add_earlier(&self, height: Height, rows: EncodedRows) {
        let tables = &mut *self.tables.write();
        if tables.progress.is_unread(height) {
            tables.progress.mark_read(height);
            tables.active.add(rows);
        }
    }

    /// Changes the progress. The next flush saves it.
    pub(crate) fn update(&self, change: impl FnOnce(&mut Progress)) {
        change(&mut self.tables.write().progress);
    }

    /// The weight of what is not on the disk yet.
    pub(crate) fn weight(&self) -> usize {
        self.tables.read().memtables().map(Memtable::weight).sum()
    }

    /// Makes durable all that was added before this call, and returns the progress on the disk. After an error it may
    /// be repeated. It then writes the same rows at the same offsets, and their entries as a run with a new number.
    pub(crate) fn flush(&self) -> Result<Progress, StoreError> {
        let mut saved = self.saved.lock();
        let saved = saved.as_mut().ok_or_else(replaced_error)?;
        // A flush that has failed has left its memtable frozen.
        let unwritten = self.tables.read().frozen.clone();
        if let Some(frozen) = unwritten {
            self.write_frozen(saved, &frozen)?;
        }
        if let Some(frozen) = self.freeze(&saved.progress) {
            self.write_frozen(saved, &frozen)?;
        }
        Ok(saved.progress.clone())
    }

    /// Replaces the active memtable by an empty one; `None` if nothing has changed since the saved progress.
    fn freeze(&self, saved: &Progress) -> Option<Arc<FrozenMemtable>> {
        let tables = &mut *self.tables.write();
        assert!(tables.frozen.is_none(), "one memtable is flushed at a time");
        if tables.active.rows.is_empty() && tables.progress == *saved {
            return None;
        }
        let next = Memtable::new(tables.active.end(), self.salt);
        let memtable = mem::replace(&mut tables.active, next);
        let frozen = Arc::new(FrozenMemtable { memtable, progress: tables.progress.clone() });
        tables.frozen = Some(Arc::clone(&frozen));
        Some(frozen)
    }

    /// Appends the rows, writes the entries as a run, and replaces the manifest.
    fn write_frozen(
        &self,
        saved: &mut Manifest,
        frozen: &FrozenMemtable,
    ) -> Result<(), StoreError> {
        let memtable = &frozen.memtable;
        assert_eq!(memtable.start, saved.row_bytes, "new rows follow the saved ones");
        write_synced(self.rows.local(), &memtable.rows, memtable.start)
            .map_err(io_error("writing", &self.directory.path.join(ROWS)))?;
        let mut runs = self.tables.read().runs.clone();
        if !memtable.rows.is_empty() {
            let writer = self.begin_run(saved, &[])?;
            let path = writer.path.clone();
            let run = write_run(writer, &|| true, |family| FamilyEntries {
                filter_keys: memtable.count(family) as u64,
                entries: memtable.sorted(family).into_iter().map(Ok),
            });
            let run = run.inspect_err(|_| remove_run(&path))?;
            for family in Family::ALL {
                assert_eq!(
                    run.count(family),
                    memtable.count(family) as u64,
                    "a run has each entry of its memtable"
                );
            }
            runs.push(run);
        }
        let progress = frozen.progress.clone();
        self.save(saved, Manifest { row_bytes: memtable.end(), progress, ..saved.clone() }, &runs)?;
        {
            let tables = &mut *self.tables.write();
            tables.runs = runs;
            tables.frozen = None;
        }
        self.rows.finish_to(saved.row_bytes).map_err(io_error("writing", &self.directory.path))
    }

    fn begin_run(
        &self,
        saved: &mut Manifest,
        merged: &[Arc<Run>],
    ) -> Result<RunWriter, StoreError> {
        saved.last_run += 1;
        let pager = self.directory.pager.as_ref();
        RunWriter::create(&self.directory.path, pager, saved.last_run, self.salt, merged)
    }

    /// Replaces the manifest by `new`, with these runs. After an error the disk has either manifest,
    /// so the runs of both stay until the next start.
    fn save(
        &self,
        saved: &mut Manifest,
        new: Manifest,
        runs: &[Arc<Run>],
    ) -> Result<(), StoreError> {
        let new = Manifest { runs: runs.iter().map(|run| run.info).collect(), ..new };
        // The names of new runs must be durable before a manifest refers to them.
        sync_directory(&self.directory.path)?;
        new.write(&self.directory)?;
        *saved = new;
        Ok(())
    }

    /// The smallest runs that are due to be merged. It is empty if no merge is due.
    pub(super) fn runs_to_merge(&self, below: MergeBelow) -> Vec<Arc<Run>> {
        due_for_merge(&self.tables.read().runs, below)
    }

    /// Merges runs into one. It calls `should_continue` from time to time, which may flush, and gives up if that
    /// returns false.
    pub(super) fn merge(
        &self,
        runs: &[Arc<Run>],
        should_continue: &dyn Fn() -> bool,
    ) -> Result<(), StoreError> {
        self.check_room_for_merge(runs)?;
        let writer =
            self.begin_run(self.saved.lock().as_mut().ok_or_else(replaced_error)?, runs)?;
        let path = writer.path.clone();
        let run = write_run(writer, should_continue, |family| FamilyEntries {
            filter_keys: runs.iter().map(|run| run.count(family)).sum(),
            entries: entries_to_merge(runs, family, should_continue),
        });
        // This check comes before a failed run is removed. After a replacement, `path` may be a run of the new index.
        let mut saved = self.saved.lock();
        let saved = saved.as_mut().ok_or_else(replaced_error)?;
        let mut all = self.tables.read().runs.clone();
        all.retain(|run| runs.iter().all(|merged| merged.info != run.info));
        all.push(run.inspect_err(|_| remove_run(&path))?);
        self.save(saved, saved.clone(), &all)?;
        let replaced = mem::replace(&mut self.tables.write().runs, all);
        // Much memory may be freed here, for which commits must not wait.
        drop(replaced);
        for merged in runs {
            remove_run(&merged.path);
        }
        Ok(())
    }

    /// Flushes and merges if the memtable has this weight. It is for code that adds many blocks or rows itself, as in a
    /// replay or a draft. Runs stay as they are if the disk has no room for their merge, or TiKV does not answer.
    pub(crate) fn flush_above(&self, weight: usize) -> Result<(), StoreError> {
        if self.weight() < weight {
            return Ok(());
        }
        self.flush()?;
        loop {
            let runs = self.runs_to_merge(MergeBelow::ANY_SIZE);
            if runs.is_empty() {
                return Ok(());
            }
            match self.merge(&runs, &|| true) {
                Err(StoreError::Full { .. } | StoreError::Unreachable(_)) => return Ok(()),
                merged => merged?,
            }
        }
    }
}

/// The smallest [`RUNS_TOGETHER`] runs of about the same size, or none.
pub(super) fn due_for_merge(runs: &[Arc<Run>], below: MergeBelow) -> Vec<Arc<Run>> {
    let mut runs: Vec<_> = runs.iter().filter(|run| below.admits(run)).collect();
    runs.sort_by_key(|run| run.info.bytes);
    let size = |run: &Run| run.info.bytes.max(RUN_BYTES_MIN);
    let are_similar =
        |group: &&[&Arc<Run>]| size(group[RUNS_TOGETHER - 1]) < SIZE_RATIO_MAX * size(group[0]);
    let due = runs.windows(RUNS_TOGETHER).find(are_similar).unwrap_or_default();
    due.iter().map(|run| Arc::new(run.without_loaded())).collect()
}

/// All entries of a family in order. They end with an error once `should_continue` returns false.
pub(super) fn entries_to_merge<'a>(
    runs: &[Arc<Run>],
    family: Family,
    should_continue: &'a dyn Fn() -> bool,
) -> Entries<'a> {
    let all =
        |run: &Arc<Run>| -> Entries<'a> { run.within(family, key_bounds(0..=u64::MAX), FORWARDS) };
    let entries = merge_sorted(runs.iter().map(all).collect(), FORWARDS).enumerate();
    Box::new(entries.map(move |(number, entry)| {
        if number % STEP_ENTRIES != 0 || should_continue() { entry } else { Err(cut_short()) }
    }))
}

/// The input of one section of a run.
pub(super) struct FamilyEntries<E> {
    /// The number of keys for which the section's filter is made.
    pub(super) filter_keys: u64,
    /// The entries in order.
    pub(super) entries: E,
}

pub(super) fn write_run<E: Iterator<Item = Result<Entry, StoreError>>>(
    mut writer: RunWriter,
    should_continue: &dyn Fn() -> bool,
    mut entries_of: impl FnMut(Family) -> FamilyEntries<E>,
) -> Result<Arc<Run>, StoreError> {
    for family in Family::ALL {
        let FamilyEntries { filter_keys, entries } = entries_of(family);
        writer.add_family(filter_keys, entries)?;
    }
    writer.finish(should_continue).map(Arc::new)
}
