//! The manifest of a long reading, during which erasures and merges replace files.

use std::sync::Arc;

use parking_lot::Mutex;

use super::{manifest::Manifest, manifest_file::ManifestFile, place::Place};
use crate::Error;

/// The newest known manifest that has the blocks of the first one.
pub(super) struct LiveManifest(Mutex<Arc<Manifest>>);

impl LiveManifest {
    pub(super) fn new(manifest: Manifest) -> Self {
        Self(Mutex::new(Arc::new(manifest)))
    }

    pub(super) fn get(&self) -> Arc<Manifest> {
        Arc::clone(&self.0.lock())
    }

    /// Reads the manifest again. It stays as it is after a deletion, damage or a repair, and if it cannot be read.
    pub(super) fn refresh(&self, place: &Place) -> Arc<Manifest> {
        let now = ManifestFile::read(place).and_then(|it| it.existing());
        if let Some(now) = now.ok().filter(|now| now.extends(&self.get())) {
            *self.0.lock() = Arc::new(now);
        }
        self.get()
    }

    /// Runs `read`, and runs it again if it failed and files were replaced meanwhile.
    pub(super) fn read<T>(
        &self,
        place: &Place,
        mut read: impl FnMut(&Manifest) -> Result<T, Error>,
    ) -> Result<T, Error> {
        loop {
            let used = self.get();
            let result = read(&used);
            if result.is_ok() || self.refresh(place).continues(&used) {
                return result;
            }
        }
    }
}
