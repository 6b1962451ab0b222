//! Reads and watches files that operators replace while a validator runs, such as certificates and API keys.

use std::{
    collections::BTreeMap,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use parking_lot::Mutex;
use tokio::time::sleep;

const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// The last error that [`set_rejected`] got for each file. It is global, because the files belong to the process.
static REJECTED: Mutex<BTreeMap<PathBuf, String>> = Mutex::new(BTreeMap::new());

/// The error of each watched file that was replaced by an invalid one. The watched files hold API keys, an issuer's
/// keys, and the certificate and key for TLS. The next start would fail for such a file.
pub fn rejected_files() -> Vec<String> {
    REJECTED.lock().values().cloned().collect()
}

/// Records the result of reading a file again; `None` if the file is valid.
pub(super) fn set_rejected(path: &Path, reason: Option<String>) {
    match reason {
        Some(reason) => REJECTED.lock().insert(path.to_owned(), reason),
        None => REJECTED.lock().remove(path),
    };
}

/// Reads a text file of at most `bytes_max` bytes. The error does not name the file.
pub(super) fn read_text(path: &Path, bytes_max: u64) -> Result<String, String> {
    let size = std::fs::metadata(path).map_err(|error| error.to_string())?.len();
    if size > bytes_max {
        return Err(format!("has {size} bytes, at most {bytes_max} are read"));
    }
    cairn_base::text::read(path).map_err(|error| error.to_string())
}

/// Detects replaced files.
#[derive(Debug)]
pub struct FileWatcher {
    paths: Vec<PathBuf>,
    /// The version of each file at the last poll.
    versions: Vec<Option<FileVersion>>,
}

impl FileWatcher {
    /// Starts with the current versions. It must be created before the files are read, so that no
    /// change in between is missed.
    pub fn new(paths: Vec<PathBuf>) -> Self {
        let versions = paths.iter().map(|path| FileVersion::read(path)).collect();
        Self { paths, versions }
    }

    /// Starts a task that calls `reload` whenever a file changes. The task ends when `owner` is dropped.
    pub fn spawn<T, F>(mut self, owner: &Arc<T>, reload: F)
    where
        T: Send + Sync + 'static,
        F: Fn(&T) + Send + Sync + Clone + 'static,
    {
        let owner = Arc::downgrade(owner);
        tokio::spawn(async move {
            loop {
                sleep(POLL_INTERVAL).await;
                let Some(owner) = owner.upgrade() else { return };
                let reload = reload.clone();
                // The poll runs on another thread, because a disk may block.
                let poll = tokio::task::spawn_blocking(move || {
                    if self.detect_change() {
                        reload(&owner);
                    }
                    self
                });
                match poll.await {
                    Ok(watcher) => self = watcher,
                    // The poll has panicked, or the runtime is stopping. The watcher was moved into it, and is gone.
                    Err(_) => return,
                }
            }
        });
    }

    /// Returns whether a file was replaced since the last call.
    fn detect_change(&mut self) -> bool {
        let versions: Vec<_> = self.paths.iter().map(|path| FileVersion::read(path)).collect();
        let has_changed = versions != self.versions;
        self.versions = versions;
        has_changed
    }
}

/// Metadata that changes when a file is replaced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct FileVersion {
    modified_s: i64,
    modified_ns: i64,
    bytes: u64,
    inode: u64,
}

impl FileVersion {
    /// `None` if the file does not exist, or its metadata cannot be read.
    fn read(path: &Path) -> Option<Self> {
        let metadata = std::fs::metadata(path).ok()?;
        Some(Self {
            modified_s: metadata.mtime(),
            modified_ns: metadata.mtime_nsec(),
            bytes: metadata.size(),
            inode: metadata.ino(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_replaced_file_is_detected_once() {
        let path = std::env::temp_dir().join(format!("cairn-watched-{}", std::process::id()));
        let _ = std::fs::remove_file(&path);
        let mut watcher = FileWatcher::new(vec![path.clone()]);
        assert!(!watcher.detect_change());
        std::fs::write(&path, "one").unwrap();
        assert!(watcher.detect_change() && !watcher.detect_change(), "it is there now");
        let other = path.with_extension("new");
        std::fs::write(&other, "two").unwrap();
        std::fs::rename(&other, &path).unwrap();
        assert!(
            watcher.detect_change() && !watcher.detect_change(),
            "another file of the same size is in its place"
        );
        std::fs::remove_file(&path).unwrap();
        assert!(watcher.detect_change() && !watcher.detect_change(), "it is gone");
    }
}
