//! Writes the newest entries of the lists as a run, and merges runs. Only the thread of the index does that.
//!
//! [`super`] explains the lists, and why equal entries cancel.
//!
//! ```text
//! manifest = tag ‖ salt of the index ‖ salt of the runs ‖ height ‖ last run ‖ runs ‖ first unscanned key ‖ CRC-32
//! ```

use std::{
    collections::BTreeSet,
    fs,
    io::Write,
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
    files::{io_error, replace},
    index::{
        Index,
        entry::{Entries, Entry},
        manifest::{self, FILE},
        run::{self, Run, RunInfo, RunWriter, remove_run},
        summaries::{replace_run, smallest_without_summary},
        writing::{
            FamilyEntries, MergeBelow, due_for_merge, entries_to_merge, replaced_error, write_run,
        },
    },
    paged::{Pager, ResumePoint},
};

/// Stands for the first unscanned key of lists that are built. No id has that key.
const BUILT: u64 = u64::MAX;
const TAG: &[u8] = b"cairn/unspent/1";

/// Lists with fewer changes are not saved, because a start repeats these in some milliseconds.
const SAVED_CHANGES_MIN: usize = 16 * 1024;
/// All runs are merged once reads have passed so many cancelled pairs, and at least as many as the runs have entries.
/// The merge then takes no longer than those reads did.
const PASSED_MIN: u64 = 256 * 1024;

/// A copy of the entries in memory.
pub(in crate::index) struct UnsavedLists {
    salt: u64,
    reached: Reached,
    entries: BTreeSet<Entry>,
    changes: usize,
}

/// The saved lists, or unbuilt ones if they are missing, damaged, or not those of the index on the disk.
///
/// # Errors
/// While TiKV does not answer, and has a part that is needed to open them.
pub(super) fn load(
    directory: &Path,
    pager: Option<&Arc<Pager>>,
    index_salt: u64,
    index_height: Height,
) -> Result<Lists, StoreError> {
    let lists = match read_saved(directory, pager, index_salt, index_height) {
        Some(Ok(lists)) => lists,
        Some(Err(error @ StoreError::Unreachable(_))) => return Err(error),
        Some(Err(_)) | None => Lists::unbuilt(0),
    };
    run::remove_others(directory, &lists.run_infos());
    Ok(lists)
}

fn read_saved(
    directory: &Path,
    pager: Option<&Arc<Pager>>,
    index_salt: u64,
    index_height: Height,
) -> Option<Result<Lists, StoreError>> {
    let bytes = manifest::read_checked(&directory.join(FILE)).ok()?;
    let mut reader = Reader::new("manifest of the unspent outputs", bytes.strip_prefix(TAG)?);
    let saved_index_salt = reader.u64().ok()?;
    let salt = reader.u64().ok()?;
    let height = Height(reader.u64().ok()?);
    let last_run = reader.u64().ok()?;
    let infos = manifest::read_runs(&mut reader).ok()?;
    let unscanned = match reader.u64().ok()? {
        BUILT => None,
        key => Some(key),
    };
    if saved_index_salt != index_salt || height > index_height {
        return None;
    }
    let open = |info: &RunInfo| Run::open(directory, pager, *info, salt).map(Arc::new);
    let runs = infos.iter().map(open).collect::<Result<_, _>>();
    Some(runs.map(|runs| Lists {
        salt,
        height,
        unscanned,
        runs,
        saved: Some(Reached { height, unscanned }),
        oldest: height,
        ..Lists::unbuilt(last_run)
    }))
}

impl Lists {
    fn run_infos(&self) -> Vec<RunInfo> {
        self.runs.iter().map(|run| run.info).collect()
    }

    /// `None` if they have nothing to save, as after they were discarded.
    fn encode_manifest(&self, index_salt: u64) -> Option<Vec<u8>> {
        let Reached { height, unscanned } = self.saved?;
        let mut writer = Writer::tagged(TAG);
        writer.u64(index_salt).u64(self.salt).u64(height.0).u64(self.last_run);
        manifest::write_runs(&mut writer, &self.run_infos());
        writer.u64(unscanned.unwrap_or(BUILT));
        Some(manifest::with_checksum(writer.finish()))
    }
}

pub(super) fn remove_runs(directory: &Path) {
    run::remove_others(directory, &[]);
}

impl Index {
    /// Whether the lists should be saved now, without waiting for the next flush of the index: they take much memory,
    /// a long build has ended, or reads pass many cancelled entries.
    pub(in crate::index) fn lists_need_saving(&self) -> bool {
        let lists = self.unspent.lists.read();
        let is_build_saved = lists.saved.is_some_and(|saved| saved.unscanned.is_none());
        // A build sets `oldest` to its height. One at height 0 has scanned nothing, and is not worth saving.
        let is_just_built =
            lists.unscanned.is_none() && !is_build_saved && lists.oldest > Height(0);
        let was_long = !lists.runs.is_empty() || lists.changes >= SAVED_CHANGES_MIN;
        lists.recent.len() >= RECENT_MAX / 2
            || (is_just_built && was_long)
            || self.passes_too_much(&lists)
    }

    /// Whether reads have passed so many cancelled entries that a merge of all runs pays off.
    pub(super) fn passes_too_much(&self, lists: &Lists) -> bool {
        let entries: u64 = lists.runs.iter().map(|run| run.count(SECTION)).sum();
        self.unspent.passed.load(Relaxed) >= entries.max(PASSED_MIN)
    }

    /// What [`Self::save_lists`] should write after the next flush of the index, if anything.
    pub(in crate::index) fn unsaved_lists(&self) -> Option<UnsavedLists> {
        // A start that repeats the changes may have to fetch their rows from TiKV.
        let is_paged = self.directory.pager.as_ref().is_some_and(|pager| pager.has_cache());
        let changes_min = if is_paged { 1 } else { SAVED_CHANGES_MIN };
        let is_due = self.lists_need_saving() || self.unspent.lists.read().changes >= changes_min;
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

    /// Writes a copy of the lists as a run. The index must be durable up to the height of the copy. A start discards
    /// lists that are ahead of the index on the disk, because their manifest has no block id by which it could check
    /// that they follow from the stored blocks.
    pub(in crate::index) fn save_lists(&self, unsaved: &UnsavedLists) -> Result<(), StoreError> {
        // Reads work without the lists, so a build leaves the rest of the disk to the blocks.
        let is_building = unsaved.reached.unscanned.is_some();
        if is_building {
            self.directory.check_room_to_build()?;
        }
        check_room(&self.directory.path, RESERVE_BYTES)
            .map_err(io_error("writing", &self.directory.path))?;
        let entries = Box::new(unsaved.entries.iter().copied().map(Ok));
        let run = self.write_list_run(unsaved.salt, entries, &[], &|| true)?;
        {
            let lists = &mut *self.unspent.lists.write();
            // The lists were discarded meanwhile, and are being built again.
            if lists.salt != unsaved.salt {
                remove_run(&run.path);
                return Ok(());
            }
            lists.runs.push(run);
            // The saved entries leave `recent`. One that was cancelled there after the copy is in the run all the same,
            // so it enters `recent` again, to cancel the run's entry.
            lists.recent = &lists.recent ^ &unsaved.entries;
            assert!(
                lists.changes >= unsaved.changes,
                "each copy of the lists is saved at most once"
            );
            lists.changes -= unsaved.changes;
            lists.saved = Some(unsaved.reached);
        }
        // The new run may make a merge due.
        self.unspent.request_work();
        self.write_lists_manifest()
    }

    /// Makes one summary that a run of the lists lacks. `should_continue` is as in [`Self::merge_lists`].
    pub(in crate::index) fn summarize_lists(
        &self,
        should_continue: &dyn Fn(MergeBelow) -> bool,
    ) -> Result<(), StoreError> {
        let Some(run) = smallest_without_summary(&self.unspent.lists.read().runs) else {
            return Ok(());
        };
        self.unspent.request_work();
        let below = MergeBelow::ANY_SIZE.during([&run]);
        let summarized = self.summarize(&run, &|| should_continue(below));
        if let Some(copy) = self.unless_lists_are_damaged(summarized)? {
            replace_run(&mut self.unspent.lists.write().runs, copy);
        }
        Ok(())
    }

    /// Merges the runs of the lists that are due. `should_continue` is as in [`Self::merge`], and is told which runs
    /// of the lists it may merge meanwhile.
    pub(in crate::index) fn merge_lists(
        &self,
        below: MergeBelow,
        should_continue: &dyn Fn(MergeBelow) -> bool,
    ) -> Result<(), StoreError> {
        let lists = self.unspent.lists.read();
        let salt = lists.salt;
        let runs = if below == MergeBelow::ANY_SIZE && self.passes_too_much(&lists) {
            self.unspent.passed.store(0, Relaxed);
            lists.runs.clone()
        } else {
            due_for_merge(&lists.runs, below)
        };
        drop(lists);
        if runs.len() < 2 {
            return Ok(());
        }
        // Other runs may be due afterwards, and a merge that fails is repeated.
        self.unspent.request_work();
        self.check_room_for_merge(&runs)?;
        let pairs = AtomicU64::new(0);
        let below = below.during(runs.iter().map(Arc::as_ref));
        let should_continue = || should_continue(below);
        let entries = without_pairs(entries_to_merge(&runs, SECTION, &should_continue), &pairs);
        let written = self.write_list_run(salt, entries, &runs, &should_continue);
        let Some(run) = self.unless_lists_are_damaged(written)? else { return Ok(()) };
        {
            let lists = &mut *self.unspent.lists.write();
            // The lists were discarded during the merge.
            if lists.salt != salt {
                remove_run(&run.path);
                return Ok(());
            }
            lists.runs.retain(|kept| runs.iter().all(|merged| merged.info != kept.info));
            lists.runs.push(run);
        }
        self.write_lists_manifest()?;
        for merged in &runs {
            remove_run(&merged.path);
        }
        Ok(())
    }

    fn write_list_run(
        &self,
        salt: u64,
        entries: Entries<'_>,
        merged: &[Arc<Run>],
        should_continue: &dyn Fn() -> bool,
    ) -> Result<Arc<Run>, StoreError> {
        let directory = self.lists_directory();
        let number = {
            let mut lists = self.unspent.lists.write();
            lists.last_run += 1;
            lists.last_run
        };
        let writer = {
            let saved = self.saved.lock();
            saved.as_ref().ok_or_else(replaced_error)?;
            if !directory.exists() {
                fs::create_dir(&directory).map_err(io_error("making", &directory))?;
            }
            RunWriter::create(&directory, self.directory.pager.as_ref(), number, salt, merged)?
        };
        let path = writer.path.clone();
        let mut entries = Some(entries);
        let run = write_run(writer, should_continue, |family| {
            // The other sections stay empty.
            let entries = if family == SECTION { entries.take() } else { None };
            FamilyEntries { filter_keys: 0, entries: entries.into_iter().flatten() }
        });
        // Another index may have taken the directory since the check above. Unlike `Index::merge`, this does not check
        // again, so it may remove a run of that index's lists. The next start then builds those lists again.
        run.inspect_err(|_| remove_run(&path))
    }

    /// Unlike `Index::save`, it does not sync the directory first. If a crash loses a run that the manifest names, the
    /// next start builds the lists again.
    fn write_lists_manifest(&self) -> Result<(), StoreError> {
        let Some(bytes) = self.unspent.lists.read().encode_manifest(self.salt) else {
            return Ok(());
        };
        let saved = self.saved.lock();
        saved.as_ref().ok_or_else(replaced_error)?;
        replace(&self.lists_directory().join(FILE), |file| file.write_all(&bytes))
    }

    /// Adds the saved lists to a resume point. The index on the disk is not behind them.
    pub(in crate::index) fn add_lists_to(&self, resume_point: &mut ResumePoint) {
        let lists = self.unspent.lists.read();
        if let Some(bytes) = lists.encode_manifest(self.salt) {
            resume_point.add_bytes(&self.lists_directory().join(FILE), bytes);
            lists.runs.iter().for_each(|run| run.add_to(resume_point));
        }
    }
}
