//! Reads the files of an index from the disk, and compares them with their checksums: first the rows, then the runs.

use std::cell::Cell;

use cairn_base::pace::Pace;

use super::{Index, Manifest, ROWS, row};
use crate::{
    StoreError,
    files::{corrupt, read_error},
};

/// How far a check has come. The default is its beginning.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct CheckedTo {
    /// The salt of the index that was checked. The check of an index with another salt begins anew.
    salt: u64,
    /// The offset of the next row.
    row_bytes: u64,
    /// The number of the run that is being read; 0 during the rows.
    run: u64,
    /// The number of that run's pages that were read.
    pages: u64,
}

impl CheckedTo {
    pub(crate) fn encode(self) -> Vec<u8> {
        [self.salt, self.row_bytes, self.run, self.pages].map(u64::to_be_bytes).concat()
    }

    /// Reads the bytes of [`Self::encode`]. Unless they have four whole numbers, the check begins anew.
    pub(crate) fn decode(bytes: &[u8]) -> Self {
        let Ok(numbers) = <[[u8; 8]; 4]>::try_from(bytes.as_chunks().0) else {
            return Self::default();
        };
        let [salt, row_bytes, run, pages] = numbers.map(u64::from_be_bytes);
        Self { salt, row_bytes, run, pages }
    }
}

impl Index {
    /// Continues a check until its end, or until the pace stops it.
    pub(crate) fn check_files(
        &self,
        position: &Cell<CheckedTo>,
        pace: &Pace<'_>,
    ) -> Result<(), StoreError> {
        self.check_files_while(position, &|bytes| pace.has_read(bytes))
    }

    /// Like [`Self::check_files`]. `continues_after` gets the size of each read, and may end the check.
    pub(super) fn check_files_while(
        &self,
        position: &Cell<CheckedTo>,
        continues_after: &dyn Fn(u64) -> bool,
    ) -> Result<(), StoreError> {
        let (manifest, mut runs) = {
            let saved = self.saved.lock();
            // An index that was replaced has no files to check.
            let Some(manifest) = &*saved else { return Ok(()) };
            // The read verifies the checksum. An intact manifest may still be an older copy that was put back.
            if Manifest::read(&self.directory)?.runs != manifest.runs {
                return Err(corrupt(&self.directory.path, 0, "its manifest is an older one"));
            }
            let runs =
                self.tables.read().runs.iter().map(|run| run.without_loaded()).collect::<Vec<_>>();
            (manifest.clone(), runs)
        };
        if position.get().salt != self.salt {
            position.set(CheckedTo { salt: self.salt, ..CheckedTo::default() });
        }
        let should_continue = Cell::new(true);
        // Records the position after a read of so many bytes, and returns whether to continue.
        let has_read = |reached: CheckedTo, bytes| {
            position.set(reached);
            should_continue.set(continues_after(bytes));
            should_continue.get()
        };
        let start = position.get();
        if start.run == 0 {
            let path = self.directory.path.join(ROWS);
            let check_from = |first, has_read: &dyn Fn(u64, u64) -> bool| {
                let rows = self.rows.uncached(&path).map_err(read_error(&path, 0))?;
                row::check(&rows, &path, first..manifest.row_bytes, has_read)
            };
            let mut checked = check_from(start.row_bytes, &|row_bytes, bytes| {
                has_read(CheckedTo { row_bytes, ..start }, bytes)
            });
            let has_failed_at_once = matches!(checked, Err(StoreError::Corrupt { .. }))
                && position.get().row_bytes == start.row_bytes;
            if has_failed_at_once && start.row_bytes > 0 {
                // After the index was put back from a copy, the position may be inside a row, which is no damage.
                // A check of all rows decides. It ignores the pace, and records no position.
                checked = check_from(0, &|_, _| true);
            }
            // An error is no damage if the index was replaced meanwhile, because its files are removed then.
            if checked.is_err() && self.saved.lock().is_some() {
                return checked;
            }
        }
        // A new run has a higher number, so in this order one number says where a check continues.
        runs.sort_by_key(|run| run.info.number);
        for run in runs.into_iter().filter(|run| run.info.number >= start.run) {
            let info = run.info;
            if !should_continue.get() {
                break;
            }
            let first = if info.number == start.run { start.pages } else { 0 };
            let checked = run.check(first, &|pages, bytes| {
                has_read(CheckedTo { run: info.number, pages, ..start }, bytes)
            });
            // An error is no damage if the run was merged meanwhile, because its file is removed then.
            if checked.is_err()
                && self.saved.lock().as_ref().is_some_and(|saved| saved.runs.contains(&info))
            {
                return checked;
            }
        }
        Ok(())
    }
}
