//! Reads the files of the index, slowly and for ever, so that damage is found before a search needs
//! what is damaged.

use std::{path::PathBuf, sync::Arc, time::Duration};

use cairn_base::{
    clock::Stopwatch,
    files::open_uncached,
    pace::{Pace, pause},
};

use super::{
    Asked, IndexState,
    watermark::{CHECKED_BYTES, Listed, Unopened, check},
};
use cairn_store::StoreReader;

/// The thread that reads them.
pub(super) struct Scrub {
    pub(super) state: Arc<IndexState>,
    pub(super) store: Arc<dyn StoreReader>,
    pub(super) period: Duration,
}

impl Scrub {
    pub(super) fn run(self) {
        loop {
            let watch = Stopwatch::start();
            // Without a snapshot, the index is checked or built anyway.
            if self.state.is_shown()
                && let Some((path, why)) = self.damaged()
            {
                self.state.report_damage(&path, &why);
            }
            if !self.wait(self.period.saturating_sub(watch.elapsed())) {
                return;
            }
        }
    }

    fn wait(&self, time: Duration) -> bool {
        pause(time, || *self.state.asked.borrow() != Asked::Stop)
    }

    /// The files that the index has now.
    fn files(&self) -> Result<Vec<PathBuf>, Unopened> {
        let IndexState { path, fields, .. } = &*self.state;
        Listed::read(path, fields, &*self.store).map(|listed| listed.files())
    }

    /// Reads all files. Returns the first that is damaged.
    fn damaged(&self) -> Option<(PathBuf, String)> {
        let files = match self.files() {
            Ok(files) => files,
            Err(Unopened::Unusable { path, why }) => return Some((path, why)),
            Err(Unopened::Store(_) | Unopened::Interrupted) => return None,
        };
        let directory = &self.state.path;
        let size = |file: &PathBuf| directory.join(file).metadata().map_or(0, |file| file.len());
        let wait = |time| self.wait(time);
        let pace = Pace::over(self.period, files.iter().map(size).sum(), &wait);
        files.iter().find_map(|file| {
            // A small file is one short piece.
            let piece = size(file).min(CHECKED_BYTES as u64);
            let checked = check(directory.join(file), open_uncached, &|| pace.has_read(piece));
            let Err(Unopened::Unusable { path, why }) = checked else { return None };
            // Files that were merged into others are removed.
            let is_used = self.files().map_or(true, |now| now.contains(file));
            is_used.then_some((path, why))
        })
    }
}
