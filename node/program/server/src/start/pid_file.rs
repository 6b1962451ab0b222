//! The file with the id of the running process.

use std::path::{Path, PathBuf};

use crate::LOG_TARGET;

/// The file beside the configuration with the id of this validator's process. The process that has
/// locked the data directory writes it, and removes it when it ends in order.
pub(super) struct PidFile(PathBuf);

impl PidFile {
    /// Returns `None` if the configuration is on a read-only file system, as in a container.
    pub(super) fn write(home: &Path) -> Option<Self> {
        let path = home.join("pid");
        match std::fs::write(&path, format!("{}\n", std::process::id())) {
            Ok(()) => Some(Self(path)),
            Err(error) => {
                tracing::debug!(target: LOG_TARGET, %error, path = %path.display(), "no pid file");
                None
            }
        }
    }
}

impl Drop for PidFile {
    fn drop(&mut self) {
        let own_id = std::process::id().to_string();
        if std::fs::read_to_string(&self.0).is_ok_and(|text| text.trim() == own_id) {
            let _ = std::fs::remove_file(&self.0);
        }
    }
}
