//! Writes the newest entries of the lists as a run, and merges runs. Only the thread of the index does that.
//!
//! ```text
//! manifest = tag ‖ salt of the index ‖ salt of the runs ‖ height ‖ last run ‖ runs ‖ first unscanned key ‖ CRC-32
//! ```

use std::{
    collections::BTreeSet,
    fs,
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
};

use cairn_base::files::{RESERVE_BYTES, check_room};
use cairn_ledger::{
    encoding::{Reader, Writer},
    ids::Height,
};

use super::{Lists, Reached, SECTION, following::RECENT_MAX, without_pairs};
use crate::{
    StoreError,
    files::io_error,
    index::{
        Index,
        entry::{Entries, Entry},
        manifest::{self, FILE},
        run::{self, Run, RunName, RunWriter},
        writing::{due_for_merge, entries_to_merge, remove, replaced, write_run},
    },
};

/// Stands for the first unscanned key of lists that are built. No id has that key.
const BUILT: u64 = u64::MAX;
const TAG: &[u8] = b"cairn/unspent/1";

/// Lists with fewer changes are not saved, because a start repeats these in some milliseconds.
const SAVED_CHANGES_MIN: usize = 16 * 1024;
/// All runs are merged once reads have passed so many cancelled entries, and more than the runs have. The merge then
/// takes no longer than those reads did.
const PASSED_MIN: u64 = 256 * 1024;

/// A copy of the entries in memory.
pub(in crate::index) struct UnsavedLists {
    salt: u64,
    reached: Reached,
    entries: BTreeSet<Entry>,
    changes: usize,
}

/// The saved lists, or unbuilt ones if they are missing, damaged, or not those of the index on the disk.
pub(super) fn load(directory: &Path, index_salt: u64, index_height: Height) -> Lists {
    let read = || {
        let bytes = manifest::read_checked(&directory.join(FILE)).ok()?;
        let mut reader = Reader::new("manifest of the unspent outputs", bytes.strip_prefix(TAG)?);
        let mut number = || reader.u64().ok();
        let of_index = number()?;
        let salt = number()?;
        let height = Height(number()?);
        let last_run = number()?;
        let names = manifest::read_runs(&mut reader).ok()?;
        let unscanned = Some(reader.u64().ok()?).filter(|it| *it != BUILT);
        if of_index != index_salt || height > index_height {
            return None;
        }
        let open = |name: &RunName| Run::open(directory, *name, salt).ok().map(Arc::new);
        Some(Lists {
            salt,
            height,
            unscanned,
            runs: names.iter().map(open).collect::<Option<_>>()?,
            saved: Some(Reached { height, unscanned }),
            oldest: height,
            ..Lists::unbuilt(last_run)
        })
    };
    let lists = read().unwrap_or_else(|| Lists::unbuilt(0));
    run::remove_others(directory, &Vec::from_iter(lists.runs.iter().map(|it| it.name)));
    lists
}

pub(super) fn remove_runs(directory: &Path) {
    run::remove_others(directory, &[]);
}

impl Index {
    /// Whether the lists should be saved before the next flush of the index: they take much memory, a long build has
    /// ended, or reads pass many cancelled entries.
    pub(in crate::index) fn lists_need_saving(&self) -> bool {
        let lists = self.unspent.lists.read();
        let is_build_saved = lists.saved.is_some_and(|it| it.unscanned.is_none());
        let is_just_built =
            lists.unscanned.is_none() && !is_build_saved && lists.oldest > Height(0);
        let was_long = !lists.runs.is_empty() || lists.changes >= SAVED_CHANGES_MIN;
        lists.recent.len() >= RECENT_MAX / 2
            || (is_just_built && was_long)
            || self.passes_too_much(&lists)
    }

    pub(super) fn passes_too_much(&self, lists: &Lists) -> bool {
        let entries: u64 = lists.runs.iter().map(|run| run.count(SECTION)).sum();
        self.unspent.passed.load(Relaxed) >= entries.max(PASSED_MIN)
    }

    /// What [`Self::save_lists`] should write after the next flush of the index, if anything.
    pub(in crate::index) fn unsaved_lists(&self) -> Option<UnsavedLists> {
        let is_due =
            self.lists_need_saving() || self.unspent.lists.read().changes >= SAVED_CHANGES_MIN;
        is_due.then(|| self.copy_lists())
    }

    pub(in crate::index) fn copy_lists(&self) -> UnsavedLists {
        let lists = self.unspent.lists.read();
        UnsavedLists {
            salt: lists.salt,
            reached: lists.reached(),
            entries: lists.recent.clone(),
            changes: lists.changes,
        }
    }

    /// Writes a run. The index must be durable up to its height, so that no saved list has a block of another branch.
    pub(in crate::index) fn save_lists(&self, unsaved: &UnsavedLists) -> Result<(), StoreError> {
        // Reads work without the lists, so a build leaves the rest of the disk to the blocks.
        let reserves = if unsaved.reached.unscanned.is_some() { 4 } else { 1 };
        check_room(&self.directory.path, reserves * RESERVE_BYTES)
            .map_err(io_error("writing", &self.directory.path))?;
        let entries = Box::new(unsaved.entries.iter().copied().map(Ok));
        let run = self.write_list_run(unsaved.salt, entries)?;
        {
            let lists = &mut *self.unspent.lists.write();
            if lists.salt != unsaved.salt {
                remove(&run.path);
                return Ok(());
            }
            lists.runs.push(run);
            lists.recent = &lists.recent ^ &unsaved.entries;
            lists.changes -= unsaved.changes;
            lists.saved = Some(unsaved.reached);
        }
        self.unspent.request_work();
        self.write_lists_manifest()
    }

    /// Merges the runs of the lists that are due. `goes_on` is as in [`Self::merge`].
    pub(in crate::index) fn merge_lists(
        &self,
        goes_on: &dyn Fn() -> bool,
    ) -> Result<(), StoreError> {
        let (salt, runs) = {
            let lists = self.unspent.lists.read();
            let runs = if self.passes_too_much(&lists) {
                self.unspent.passed.store(0, Relaxed);
                lists.runs.clone()
            } else {
                due_for_merge(lists.runs.clone())
            };
            (lists.salt, runs)
        };
        if runs.len() < 2 {
            return Ok(());
        }
        // Other runs may be due afterwards, and a merge that fails is repeated.
        self.unspent.request_work();
        let bytes: u64 = runs.iter().map(|run| run.name.bytes).sum();
        check_room(&self.directory.path, RESERVE_BYTES + bytes)
            .map_err(io_error("merging", &self.directory.path))?;
        let pairs = AtomicU64::new(0);
        let entries = without_pairs(entries_to_merge(&runs, SECTION, goes_on), &pairs);
        let written = self.write_list_run(salt, entries);
        let Some(run) = self.unless_lists_are_damaged(written)? else { return Ok(()) };
        {
            let lists = &mut *self.unspent.lists.write();
            if lists.salt != salt {
                remove(&run.path);
                return Ok(());
            }
            lists.runs.retain(|it| runs.iter().all(|merged| merged.name != it.name));
            lists.runs.push(run);
        }
        self.write_lists_manifest()?;
        runs.iter().for_each(|run| remove(&run.path));
        Ok(())
    }

    fn write_list_run(&self, salt: u64, entries: Entries<'_>) -> Result<Arc<Run>, StoreError> {
        let directory = self.lists_directory();
        let number = {
            let mut lists = self.unspent.lists.write();
            lists.last_run += 1;
            lists.last_run
        };
        let writer = {
            let saved = self.saved.lock();
            saved.as_ref().ok_or_else(replaced)?;
            if !directory.exists() {
                fs::create_dir(&directory).map_err(io_error("making", &directory))?;
            }
            RunWriter::create(&directory, number, salt)?
        };
        let path = writer.path.clone();
        let mut entries = Some(entries);
        let run = write_run(writer, |family| {
            (0, entries.take_if(|_| family == SECTION).into_iter().flatten())
        });
        run.inspect_err(|_| remove(&path))
    }

    fn write_lists_manifest(&self) -> Result<(), StoreError> {
        let mut writer = Writer::tagged(TAG);
        {
            let lists = self.unspent.lists.read();
            let Some(Reached { height, unscanned }) = lists.saved else { return Ok(()) };
            writer.u64(self.salt).u64(lists.salt).u64(height.0).u64(lists.last_run);
            manifest::write_runs(&mut writer, &Vec::from_iter(lists.runs.iter().map(|it| it.name)));
            writer.u64(unscanned.unwrap_or(BUILT));
        }
        let saved = self.saved.lock();
        saved.as_ref().ok_or_else(replaced)?;
        manifest::write_checked(&self.lists_directory().join(FILE), writer.finish())
    }
}
