//! Reads the files of an index from the disk, and compares them with their checksums: first the rows, then the runs.

use std::cell::Cell;

use cairn_base::{files::open_uncached, pace::Pace};

use super::{Index, Manifest, ROWS, Run, row, unreadable};
use crate::{StoreError, files::corrupt};

/// How far a check has come. The default is its beginning.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct CheckedTo {
    /// The salt of the index, so that the check of another one begins anew.
    salt: u64,
    row_bytes: u64,
    /// The number of the run that is being read; 0 during the rows.
    run: u64,
    pages: u64,
}

impl CheckedTo {
    pub(crate) fn encode(self) -> Vec<u8> {
        [self.salt, self.row_bytes, self.run, self.pages].map(u64::to_be_bytes).concat()
    }

    /// Other bytes give the beginning.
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
        let mut manifest = {
            let saved = self.saved.lock();
            let Some(manifest) = &*saved else { return Ok(()) };
            if Manifest::read(&self.directory)?.runs != manifest.runs {
                return Err(corrupt(&self.directory.path, 0, "its manifest is an older one"));
            }
            manifest.clone()
        };
        if position.get().salt != self.salt {
            position.set(CheckedTo { salt: self.salt, ..CheckedTo::default() });
        }
        let goes_on = Cell::new(true);
        let has_read = |reached: CheckedTo, bytes| {
            position.set(reached);
            goes_on.set(pace.has_read(bytes));
            goes_on.get()
        };
        let start = position.get();
        if start.run == 0 {
            let path = self.directory.path.join(ROWS);
            let check_from = |first, has_read: &dyn Fn(u64, u64) -> bool| {
                let rows = open_uncached(&path).map_err(unreadable(&path, 0))?;
                row::check(rows, &path, first..manifest.row_bytes, has_read)
            };
            let mut checked = check_from(start.row_bytes, &|row_bytes, bytes| {
                has_read(CheckedTo { row_bytes, ..start }, bytes)
            });
            if checked.is_err()
                && start.row_bytes > 0
                && position.get().row_bytes == start.row_bytes
            {
                // After the index was put back from a copy, the position may be inside a row.
                checked = check_from(0, &|_, _| true);
            }
            if checked.is_err() && self.saved.lock().is_some() {
                return checked;
            }
        }
        manifest.runs.sort_by_key(|it| it.number);
        for name in manifest.runs.into_iter().filter(|it| it.number >= start.run) {
            if !goes_on.get() {
                break;
            }
            let first = if name.number == start.run { start.pages } else { 0 };
            let checked =
                Run::check(&self.directory.path, name, self.salt, first, &|pages, bytes| {
                    has_read(CheckedTo { run: name.number, pages, ..start }, bytes)
                });
            // A run that was merged into another is removed.
            if checked.is_err() && self.saved.lock().iter().any(|it| it.runs.contains(&name)) {
                return checked;
            }
        }
        Ok(())
    }
}
