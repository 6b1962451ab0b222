//! The directory of a process's index. The index links the accounts, so only the gateway's user may enter it.
//!
//! Replicas on one machine each lock a numbered directory, which the next process takes over. Where the default place is
//! read-only, a process has a directory below `TMPDIR` instead, and removes those that killed processes have left.

use std::{
    env,
    fs::{self, DirBuilder, File, Permissions, TryLockError},
    io,
    os::unix::fs::{DirBuilderExt, PermissionsExt},
    path::{Path, PathBuf},
};

use cairn_base::{clock::random, files::in_file};
use parking_lot::Mutex;

const PREFIX: &str = "cairn-feed-";
const PRIVATE: u32 = 0o700;

/// So many processes can share a place.
const REPLICAS_MAX: u32 = 256;

pub(super) struct Home {
    place: PathBuf,
    is_default: bool,
    /// From its first use on.
    own: Mutex<Option<Locked>>,
}

struct Locked {
    path: PathBuf,
    is_temporary: bool,
    _lock: File,
}

impl Home {
    /// Only the default place gives way to `TMPDIR`.
    pub(super) fn new(configured: Option<PathBuf>, default: PathBuf) -> Self {
        let is_default = configured.is_none();
        Self { place: configured.unwrap_or(default), is_default, own: Mutex::default() }
    }

    /// A path in the directory that does not exist yet.
    pub(super) fn new_path(&self) -> io::Result<PathBuf> {
        Ok(self.directory()?.join(random_name()))
    }

    /// What earlier processes have left in the directory.
    pub(super) fn paths(&self) -> io::Result<Vec<PathBuf>> {
        fs::read_dir(self.directory()?)?.map(|entry| Ok(entry?.path())).collect()
    }

    pub(super) fn remove_temporary(&self) {
        if let Some(own) = self.own.lock().take_if(|own| own.is_temporary) {
            // Ignore errors: the next index removes what is left.
            let _ = fs::remove_dir_all(own.path);
        }
    }

    fn directory(&self) -> io::Result<PathBuf> {
        let mut own = self.own.lock();
        // Somebody may have removed it, such as a cleaner of temporary files.
        if let Some(own) = own.as_ref().filter(|own| own.path.is_dir()) {
            return Ok(own.path.clone());
        }
        let locked = match lasting(&self.place) {
            Err(_) if self.is_default => temporary().map_err(in_file(&env::temp_dir()))?,
            locked => locked.map_err(in_file(&self.place))?,
        };
        Ok(own.insert(locked).path.clone())
    }
}

fn lasting(place: &Path) -> io::Result<Locked> {
    for number in 0..REPLICAS_MAX {
        let path = place.join(format!("feed-{number}"));
        DirBuilder::new().recursive(true).mode(PRIVATE).create(&path)?;
        let lock = File::open(&path)?;
        match lock.try_lock() {
            Err(TryLockError::WouldBlock) => continue,
            locked => locked?,
        }
        // It also fails for the directory of another user, and on a read-only disk.
        lock.set_permissions(Permissions::from_mode(PRIVATE))?;
        return Ok(Locked { path, is_temporary: false, _lock: lock });
    }
    Err(io::Error::other("too many gateways use it"))
}

fn temporary() -> io::Result<Locked> {
    remove_unlocked()?;
    let path = env::temp_dir().join(PREFIX.to_owned() + &random_name());
    DirBuilder::new().mode(PRIVATE).create(&path)?;
    let lock = File::open(&path)?;
    lock.lock()?;
    Ok(Locked { path, is_temporary: true, _lock: lock })
}

fn random_name() -> String {
    hex::encode(random::<8>())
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
