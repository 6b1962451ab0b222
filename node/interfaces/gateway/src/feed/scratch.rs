//! A private directory below `TMPDIR`. A process locks its own, and removes those that killed processes have left.

use std::{
    env,
    fs::{self, DirBuilder, File},
    io,
    os::unix::fs::DirBuilderExt,
    path::PathBuf,
};

use cairn_base::clock::random;
use parking_lot::Mutex;

const PREFIX: &str = "cairn-feed-";

/// The directory and its lock, from its first use on.
#[derive(Default)]
pub(super) struct Scratch(Mutex<Option<(PathBuf, File)>>);

impl Scratch {
    /// A path in the directory that does not exist yet.
    pub(super) fn new_path(&self) -> io::Result<PathBuf> {
        let name = || hex::encode(random::<8>());
        let mut own = self.0.lock();
        // A cleaner of temporary files may have removed it.
        if let Some((path, _)) = own.as_ref().filter(|(path, _)| path.is_dir()) {
            return Ok(path.join(name()));
        }
        remove_unlocked()?;
        let path = env::temp_dir().join(PREFIX.to_owned() + &name());
        DirBuilder::new().mode(0o700).create(&path)?;
        let lock = File::open(&path)?;
        lock.lock()?;
        Ok(own.insert((path, lock)).0.join(name()))
    }

    pub(super) fn remove(&self) {
        if let Some((path, _lock)) = self.0.lock().take() {
            // Ignore errors: the next index removes what is left.
            let _ = fs::remove_dir_all(path);
        }
    }
}

fn remove_unlocked() -> io::Result<()> {
    for entry in fs::read_dir(env::temp_dir())?.flatten() {
        if entry.file_name().to_string_lossy().starts_with(PREFIX)
            && entry.file_type().is_ok_and(|kind| kind.is_dir())
            && let Ok(directory) = File::open(entry.path())
            && directory.try_lock().is_ok()
        {
            // Ignore errors: a leftover only wastes space.
            let _ = fs::remove_dir_all(entry.path());
        }
    }
    Ok(())
}
