//! The disk below the journal. All I/O of an open journal passes through the trait [`Disk`].

use std::{
    fs::{File, OpenOptions},
    io,
    os::unix::fs::{FileExt, OpenOptionsExt},
    path::{Path, PathBuf},
};

use cairn_base::{files::in_file, salvage::is_unreadable};
use rustix::fs::{FlockOperation, flock};

/// A flat range of bytes with one owner.
pub trait Disk: Send {
    /// Fills `bytes` from `offset`. Reading past the end is an error.
    fn read_at(&self, offset: u64, bytes: &mut [u8]) -> io::Result<()>;

    /// Writes, extending where needed. Durable only after [`Disk::sync`].
    fn write_at(&mut self, offset: u64, bytes: &[u8]) -> io::Result<()>;

    /// Makes every write so far durable. An error is final: the kernel marks the failed pages clean, so a second
    /// call would succeed without writing them.
    fn sync(&mut self) -> io::Result<()>;

    /// The size in bytes.
    fn len(&self) -> io::Result<u64>;

    /// Whether the size is zero.
    fn is_empty(&self) -> io::Result<bool> {
        Ok(self.len()? == 0)
    }
}

/// A file, locked against other processes while it is open. Its errors include the path.
#[derive(Debug)]
pub(super) struct FileDisk {
    file: File,
    path: PathBuf,
}

impl FileDisk {
    /// Creates a file that only its owner may read. Fails if the file exists.
    pub(super) fn create(path: &Path) -> io::Result<Self> {
        let mut options = OpenOptions::new();
        Self::open_locked(path, options.read(true).write(true).create_new(true).mode(0o600))
    }

    /// Fails if the file does not exist.
    pub(super) fn open(path: &Path) -> io::Result<Self> {
        Self::open_locked(path, OpenOptions::new().read(true).write(true))
    }

    /// Fails with `ErrorKind::WouldBlock` if another process holds the lock.
    fn open_locked(path: &Path, options: &OpenOptions) -> io::Result<Self> {
        let file = options.open(path).map_err(in_file(path))?;
        flock(&file, FlockOperation::NonBlockingLockExclusive)
            .map_err(|error| in_file(path)(error.into()))?;
        Ok(Self { file, path: path.to_owned() })
    }
}

impl Drop for FileDisk {
    /// A child process that is just being started, such as a signer, shares the descriptor. Closing the file
    /// would leave the lock with that child.
    fn drop(&mut self) {
        // Ignore errors: the lock then ends with the last descriptor.
        let _ = flock(&self.file, FlockOperation::Unlock);
    }
}

impl Disk for FileDisk {
    fn read_at(&self, offset: u64, bytes: &mut [u8]) -> io::Result<()> {
        // With the path, the error of an unreadable sector would lose its number.
        let add_path =
            |error| if is_unreadable(&error) { error } else { in_file(&self.path)(error) };
        self.file.read_exact_at(bytes, offset).map_err(add_path)
    }

    fn write_at(&mut self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.file.write_all_at(bytes, offset).map_err(in_file(&self.path))
    }

    fn sync(&mut self) -> io::Result<()> {
        self.file.sync_data().map_err(in_file(&self.path))
    }

    fn len(&self) -> io::Result<u64> {
        Ok(self.file.metadata().map_err(in_file(&self.path))?.len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_descriptor_that_a_child_has_inherited_keeps_no_lock() {
        let path = std::env::temp_dir().join(format!("cairn-journal-lock-{}", std::process::id()));
        let disk = FileDisk::create(&path).unwrap();
        let _inherited = disk.file.try_clone().unwrap();
        assert_eq!(FileDisk::open(&path).unwrap_err().kind(), io::ErrorKind::WouldBlock);
        drop(disk);
        let opened = FileDisk::open(&path);
        std::fs::remove_file(&path).unwrap();
        opened.unwrap();
    }
}
