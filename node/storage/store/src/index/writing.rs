//! Adds rows to an index, writes them to the disk, and merges its runs.

use std::{fs, mem, path::Path, sync::Arc};

use cairn_base::files::{RESERVE_BYTES, check_room};
use cairn_ledger::{block::Header, ids::Height, state::StateHash};

use super::{
    EncodedRows, Index, Progress, ROWS,
    entry::{Entries, Entry, Family, merged},
    manifest::Manifest,
    memtable::Memtable,
    run::{Run, RunWriter},
    write_synced,
};
use crate::{
    StoreError,
    files::{io_error, sync_directory},
};

/// So many runs of about the same size are merged into one.
const RUNS_TOGETHER: usize = 4;
/// Runs below this size count as equal.
const RUN_BYTES_MIN: u64 = 1024 * 1024;
/// A merge asks whether to continue after so many entries.
const STEP_ENTRIES: usize = 64 * 1024;

pub(super) fn replaced() -> StoreError {
    StoreError::Unreachable("the query index was replaced".to_owned())
}

impl Index {
    /// Adds the next block. `state` is the hash of the state after it.
    pub(crate) fn push(&self, header: &Header, rows: EncodedRows, state: Option<&StateHash>) {
        let block = header.id();
        let state = state.cloned();
        let tables = &mut *self.tables.write();
        let offset = tables.active.end();
        let progress = &mut tables.progress;
        assert_eq!(header.height, progress.height.next(), "blocks are indexed in order");
        (progress.height, progress.block) = (header.height, block);
        (progress.header, progress.state) = (Some(header.clone()), state);
        rows.created.iter().for_each(|(key, row)| tables.unspent.insert(*key, offset + row));
        rows.spent().for_each(|key| tables.unspent.remove(key));
        self.unspent.add_backlog(rows.len());
        tables.active.add(rows);
    }

    /// Adds an earlier block, if it is unread. Its rows take precedence over those of a snapshot.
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
    /// be repeated, and writes the same bytes again.
    pub(crate) fn flush(&self) -> Result<Progress, StoreError> {
        let mut saved = self.saved.lock();
        let saved = saved.as_mut().ok_or_else(replaced)?;
        let earlier = self.tables.read().frozen.clone();
        earlier.map_or(Ok(()), |frozen| self.write_frozen(saved, &frozen))?;
        let frozen = {
            let tables = &mut *self.tables.write();
            if tables.active.rows.is_empty() && tables.progress == saved.progress {
                return Ok(saved.progress.clone());
            }
            let next = Memtable::new(tables.active.end(), self.salt);
            let frozen = (mem::replace(&mut tables.active, next), tables.progress.clone());
            Arc::clone(tables.frozen.insert(Arc::new(frozen)))
        };
        self.write_frozen(saved, &frozen).map(|()| saved.progress.clone())
    }

    fn write_frozen(
        &self,
        saved: &mut Manifest,
        (memtable, progress): &(Memtable, Progress),
    ) -> Result<(), StoreError> {
        write_synced(&self.rows, &memtable.rows, memtable.start)
            .map_err(io_error("writing", &self.directory.path.join(ROWS)))?;
        let mut runs = self.tables.read().runs.clone();
        if !memtable.rows.is_empty() {
            let writer = self.begin_run(saved)?;
            let path = writer.path.clone();
            let entries = |family| memtable.sorted(family).into_iter().map(Ok);
            let run = write_run(writer, |it| (memtable.count(it) as u64, entries(it)));
            runs.push(run.inspect_err(|_| remove(&path))?);
        }
        let row_bytes = memtable.end();
        let progress = progress.clone();
        self.save(saved, Manifest { row_bytes, progress, ..saved.clone() }, &runs)?;
        let tables = &mut *self.tables.write();
        (tables.runs, tables.frozen) = (runs, None);
        Ok(())
    }

    fn begin_run(&self, saved: &mut Manifest) -> Result<RunWriter, StoreError> {
        saved.last_run += 1;
        RunWriter::create(&self.directory.path, saved.last_run, self.salt)
    }

    /// After an error the disk has either manifest, so the runs of both stay until the next start.
    fn save(
        &self,
        saved: &mut Manifest,
        new: Manifest,
        runs: &[Arc<Run>],
    ) -> Result<(), StoreError> {
        let new = Manifest { runs: runs.iter().map(|run| run.name).collect(), ..new };
        sync_directory(&self.directory.path)?;
        new.write(&self.directory).map(|()| *saved = new)
    }

    /// The smallest runs that are due to be merged; none if there are none.
    pub(super) fn runs_to_merge(&self) -> Vec<Arc<Run>> {
        due_for_merge(self.tables.read().runs.clone())
    }

    /// Merges runs into one. It calls `goes_on` from time to time, which may flush, and gives up if that returns false.
    pub(super) fn merge(
        &self,
        runs: &[Arc<Run>],
        goes_on: &dyn Fn() -> bool,
    ) -> Result<(), StoreError> {
        let bytes: u64 = runs.iter().map(|run| run.name.bytes).sum();
        check_room(&self.directory.path, RESERVE_BYTES + bytes)
            .map_err(io_error("merging", &self.directory.path))?;
        let writer = self.begin_run(self.saved.lock().as_mut().ok_or_else(replaced)?)?;
        let path = writer.path.clone();
        let run = write_run(writer, |family| {
            let entries = entries_to_merge(runs, family, goes_on);
            (runs.iter().map(|run| run.count(family)).sum(), entries)
        });
        let mut saved = self.saved.lock();
        let saved = saved.as_mut().ok_or_else(replaced)?;
        let mut all = self.tables.read().runs.clone();
        all.retain(|run| runs.iter().all(|merged| merged.name != run.name));
        all.push(run.inspect_err(|_| remove(&path))?);
        self.save(saved, saved.clone(), &all)?;
        self.tables.write().runs = all;
        runs.iter().for_each(|run| remove(&run.path));
        Ok(())
    }

    /// Flushes and merges if the memtable has this weight. It is for an index that is being built. Runs stay as they
    /// are if the disk has no room for their merge.
    pub(crate) fn flush_above(&self, weight: usize) -> Result<(), StoreError> {
        if self.weight() < weight {
            return Ok(());
        }
        self.flush()?;
        loop {
            let runs = self.runs_to_merge();
            if runs.is_empty() {
                return Ok(());
            }
            match self.merge(&runs, &|| true) {
                Err(StoreError::Full { .. }) => return Ok(()),
                merged => merged?,
            }
        }
    }
}

pub(super) fn due_for_merge(mut runs: Vec<Arc<Run>>) -> Vec<Arc<Run>> {
    runs.sort_by_key(|run| run.name.bytes);
    let size = |run: &Arc<Run>| run.name.bytes.max(RUN_BYTES_MIN);
    let is_even = |it: &&[Arc<Run>]| size(&it[RUNS_TOGETHER - 1]) < 3 * size(&it[0]);
    runs.windows(RUNS_TOGETHER).find(is_even).unwrap_or_default().to_vec()
}

/// All entries of a family in order. They end with an error once `goes_on` returns false.
pub(super) fn entries_to_merge<'a>(
    runs: &[Arc<Run>],
    family: Family,
    goes_on: &'a dyn Fn() -> bool,
) -> Entries<'a> {
    let all = |run: &Arc<Run>| -> Entries<'a> {
        run.within(family, (0, 0)..=(u64::MAX, u64::MAX), false)
    };
    let entries = merged(runs.iter().map(all).collect(), false).enumerate();
    Box::new(entries.map(move |(at, entry)| {
        if at % STEP_ENTRIES != 0 || goes_on() {
            entry
        } else {
            Err(StoreError::Unreachable("the process is about to end".to_owned()))
        }
    }))
}

pub(super) fn write_run<E: Iterator<Item = Result<Entry, StoreError>>>(
    mut writer: RunWriter,
    mut entries: impl FnMut(Family) -> (u64, E),
) -> Result<Arc<Run>, StoreError> {
    for family in Family::ALL {
        let (count, entries) = entries(family);
        writer.add_family(count, entries)?;
    }
    writer.finish().map(Arc::new)
}

/// The next start removes what is left.
pub(super) fn remove(run: &Path) {
    let _ = fs::remove_file(run);
}
