//! Watches files that operators replace while a validator runs, such as certificates and API keys.

use std::{
    collections::BTreeMap,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use parking_lot::Mutex;
use tokio::time::sleep;

/// Interval at which files are checked.
const LOOK: Duration = Duration::from_secs(2);

/// What is wrong with watched files, by path. Like the files, it belongs to the process.
static REJECTED: Mutex<BTreeMap<PathBuf, String>> = Mutex::new(BTreeMap::new());

/// Why files that were replaced are not in force as they are. The next start would fail for them.
pub fn rejected_files() -> Vec<String> {
    REJECTED.lock().values().cloned().collect()
}

/// Records the result of reading a file again.
pub(super) fn set_rejected(file: &Path, why: Option<String>) {
    match why {
        Some(why) => REJECTED.lock().insert(file.to_owned(), why),
        None => REJECTED.lock().remove(file),
    };
}

/// Metadata that changes when a file is replaced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Stamp {
    modified: (i64, i64),
    bytes: u64,
    inode: u64,
}

/// `None` if the file does not exist.
fn stamp(path: &Path) -> Option<Stamp> {
    let found = std::fs::metadata(path).ok()?;
    let modified = (found.mtime(), found.mtime_nsec());
    Some(Stamp { modified, bytes: found.size(), inode: found.ino() })
}

/// Detects replaced files.
pub(super) struct Watcher {
    files: Vec<PathBuf>,
    seen: Vec<Option<Stamp>>,
}

impl Watcher {
    /// Starts with the current versions. It must be created before the files are read, so that no
    /// change in between is missed.
    pub(super) fn of(files: Vec<PathBuf>) -> Self {
        let seen = files.iter().map(|file| stamp(file)).collect();
        Self { files, seen }
    }

    /// Whether a file was replaced since the last call.
    pub(super) fn look(&mut self) -> bool {
        let now: Vec<_> = self.files.iter().map(|file| stamp(file)).collect();
        let changed = now != self.seen;
        self.seen = now;
        changed
    }

    /// Calls `reload` whenever a file changes, until all other references to `of` are dropped.
    pub(super) fn follow<T, F>(mut self, of: &Arc<T>, reload: F)
    where
        T: Send + Sync + 'static,
        F: Fn(&T) + Send + Sync + Clone + 'static,
    {
        let of = Arc::downgrade(of);
        tokio::spawn(async move {
            loop {
                sleep(LOOK).await;
                let Some(of) = of.upgrade() else { return };
                let reload = reload.clone();
                // Runs on another thread, because a disk may block.
                let looked = tokio::task::spawn_blocking(move || {
                    if self.look() {
                        reload(&of);
                    }
                    self
                });
                match looked.await {
                    Ok(watcher) => self = watcher,
                    Err(_) => return,
                }
            }
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_replaced_file_is_detected_once() {
        let path = std::env::temp_dir().join(format!("cairn-watched-{}", std::process::id()));
        let _ = std::fs::remove_file(&path);
        let mut watcher = Watcher::of(vec![path.clone()]);
        assert!(!watcher.look());
        std::fs::write(&path, "one").unwrap();
        assert!(watcher.look() && !watcher.look(), "it is there now");
        let other = path.with_extension("new");
        std::fs::write(&other, "two").unwrap();
        std::fs::rename(&other, &path).unwrap();
        assert!(watcher.look() && !watcher.look(), "another file of the same size is in its place");
        std::fs::remove_file(&path).unwrap();
        assert!(watcher.look() && !watcher.look(), "it is gone");
    }
}
