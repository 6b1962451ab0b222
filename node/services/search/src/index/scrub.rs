//! Reads the files of the index, slowly and for ever, so that damage is found before a search reads
//! the damaged file.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use cairn_base::{
    clock::Stopwatch,
    pace::{Pace, pause},
};
use cairn_store::StoreReader;

use super::{
    IndexState,
    files::{CheckError, Defect, PIECE_BYTES, check_file},
    opening::{OpenError, UncheckedIndex},
};

/// The pause while the index is opened or built. A start does not check all files, so the first pass follows it soon.
const RETRY_PAUSE: Duration = Duration::from_secs(60);

/// The thread that compares the files with their checksums.
pub(super) struct Scrub {
    pub(super) state: Arc<IndexState>,
    pub(super) store: Arc<dyn StoreReader>,
    /// The time over which one pass spreads its reads.
    pub(super) period: Duration,
}

impl Scrub {
    pub(super) fn run(self) {
        loop {
            let pass = Stopwatch::start();
            let mut interval = self.period;
            if !self.state.is_searchable() {
                interval = interval.min(RETRY_PAUSE);
            } else if let Some(defect) = self.find_defect() {
                self.state.report_damage(&defect);
            }
            if !self.sleep(interval.saturating_sub(pass.elapsed())) {
                return;
            }
        }
    }

    /// Returns false, and ends early, if the index is stopped.
    fn sleep(&self, time: Duration) -> bool {
        pause(time, || !self.state.is_stopping())
    }

    /// The files that the index has now.
    fn list_files(&self) -> Result<Vec<PathBuf>, OpenError> {
        let index = UncheckedIndex::open(&self.state, &*self.store)?;
        Ok(index.files())
    }

    /// Reads the files until one is damaged.
    fn find_defect(&self) -> Option<Defect> {
        let files = match self.list_files() {
            Ok(files) => files,
            Err(OpenError::Unusable(defect)) => return Some(defect),
            // Neither error shows that the index is damaged. The next pass tries again.
            Err(OpenError::Store(_) | OpenError::Interrupted) => return None,
        };
        let directory = &self.state.directory;
        let size =
            |file: &PathBuf| directory.join(file).metadata().map_or(0, |metadata| metadata.len());
        let sleep = |time| self.sleep(time);
        let pace = Pace::over(self.period, files.iter().map(size).sum(), &sleep);
        for file in &files {
            // `check_file` calls the closure once for each piece, but does not pass its size. So each call counts as a
            // whole piece, or as the whole file if that is smaller.
            let piece = size(file).min(PIECE_BYTES as u64);
            let open = |path: &Path| self.state.access().open_uncached(path);
            let checked = check_file(directory.join(file), &open, &|| pace.has_read(piece));
            let Err(CheckError::Damaged(defect)) = checked else { continue };
            // A merge may have removed the file since it was listed.
            let is_obsolete = self.list_files().is_ok_and(|current| !current.contains(file));
            if !is_obsolete {
                return Some(defect);
            }
        }
        None
    }
}
