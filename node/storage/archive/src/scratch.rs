//! Temporary directories that outlive a killed process only until the next one is made beside them.

use std::{
    env,
    fs::{self, DirBuilder, File},
    io,
    os::unix::fs::{DirBuilderExt, MetadataExt},
    path::{Path, PathBuf},
};

use cairn_base::clock;
use rustix::fs::{Access, access, statfs};

use crate::Error;

const PREFIX: &str = "cairn-scratch-";
/// The file that is locked while the directory is in use.
const LOCK: &str = "scratch.lock";

/// A private directory, removed when dropped.
pub(crate) struct ScratchDirectory {
    pub(crate) path: PathBuf,
    _lock: File,
}

impl ScratchDirectory {
    pub(crate) fn new(parent: &Path) -> Result<Self, Error> {
        // Ignore errors: the directory is in use, or belongs to another user.
        for entry in fs::read_dir(parent).into_iter().flatten().flatten() {
            let _ = remove_if_abandoned(&entry);
        }
        let path = parent.join(format!("{PREFIX}{}", hex::encode(clock::random::<8>())));
        let make = || {
            fs::create_dir_all(parent)?;
            DirBuilder::new().mode(0o700).create(&path)?;
            // Under its final name the file is always locked.
            let lock = File::create_new(path.join("new"))?;
            lock.try_lock()?;
            fs::rename(path.join("new"), path.join(LOCK)).map(|()| lock)
        };
        let lock = make().map_err(|error| Error::unwritable(parent, error))?;
        Ok(Self { path, _lock: lock })
    }
}

impl Drop for ScratchDirectory {
    fn drop(&mut self) {
        // Ignore errors: the next directory beside it removes the rest.
        let _ = remove_marked(&self.path, LOCK);
    }
}

/// The first temporary directory of the system that is writable and on a disk.
pub(crate) fn default_parent() -> Option<PathBuf> {
    // Files in a tmpfs take memory.
    let is_on_disk = |path: &Path| statfs(path).is_ok_and(|it| it.f_type != 0x0102_1994);
    let mut all = env::var_os("TMPDIR")
        .into_iter()
        .chain(["/var/tmp".into(), "/tmp".into()])
        .map(PathBuf::from);
    all.find(|path| access(path, Access::WRITE_OK).is_ok() && is_on_disk(path))
}

/// Removes a directory. The file `mark` goes last, so that the rest is still recognised after a kill.
pub(crate) fn remove_marked(directory: &Path, mark: &str) -> io::Result<()> {
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            fs::remove_dir_all(entry.path())?;
        } else if entry.file_name() != mark {
            fs::remove_file(entry.path())?;
        }
    }
    fs::remove_dir_all(directory)
}

fn remove_if_abandoned(entry: &fs::DirEntry) -> io::Result<()> {
    if !entry.file_name().to_string_lossy().starts_with(PREFIX) {
        return Ok(());
    }
    // Others may write to the parent, so neither their links nor their directories are entered.
    let found = entry.metadata()?;
    if !found.is_dir() || found.uid() != rustix::process::geteuid().as_raw() {
        return Ok(());
    }
    let lock = File::options().write(true).open(entry.path().join(LOCK))?;
    lock.try_lock()?;
    remove_marked(&entry.path(), LOCK)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_directories_of_ended_processes_are_removed() {
        let parent = ScratchDirectory::new(&env::temp_dir()).unwrap();
        let in_use = ScratchDirectory::new(&parent.path).unwrap();
        let [killed, foreign] = ["cairn-scratch-00", "other"].map(|name| parent.path.join(name));
        for path in [&killed, &foreign] {
            fs::create_dir_all(path.join("rows")).unwrap();
            fs::write(path.join(LOCK), "").unwrap();
        }
        std::os::unix::fs::symlink(&foreign, parent.path.join("cairn-scratch-01")).unwrap();
        let dropped = ScratchDirectory::new(&parent.path).unwrap().path.clone();
        let all = [&in_use.path, &foreign.join("rows"), &killed, &dropped];
        assert_eq!(all.map(|it| it.exists()), [true, true, false, false]);
    }
}
