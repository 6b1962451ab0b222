//! A file that passes between the plugin and `cairn`.

use std::{fs, io, path::PathBuf};

use crate::clock;

/// An unused path in the temporary directory. Its file is removed with it.
pub(super) struct ScratchFile(pub(super) PathBuf);

impl ScratchFile {
    pub(super) fn new(subject: &str) -> Self {
        Self(std::env::temp_dir().join(format!("cairn-{subject}-{:016x}.json", clock::random())))
    }

    pub(super) fn describe(&self, error: &io::Error) -> String {
        format!("{}: {error}", self.0.display())
    }
}

impl Drop for ScratchFile {
    fn drop(&mut self) {
        // Ignore errors: the file has no secret.
        let _ = fs::remove_file(&self.0);
    }
}
