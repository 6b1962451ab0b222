//! The disk below the journal: a file, or a simulated disk that loses or tears writes that were not
//! synced. All errors of a disk occur in these four functions.

use std::{
    fs::{File, OpenOptions},
    io,
    os::unix::fs::{FileExt, OpenOptionsExt},
    path::{Path, PathBuf},
    sync::Arc,
};

use cairn_base::files::in_file;
use parking_lot::Mutex;
use rustix::fs::{FlockOperation, flock};

/// Bytes that are written as one: a crash keeps or loses each sector by itself.
pub const SECTOR_BYTES: usize = 512;

/// A flat range of bytes with one owner.
pub trait Disk: Send {
    /// Fills `bytes` from `at`. Reading past the end is an error.
    fn read_at(&self, at: u64, bytes: &mut [u8]) -> io::Result<()>;
    /// Writes, extending where needed. Durable only after [`Disk::sync`].
    fn write_at(&mut self, at: u64, bytes: &[u8]) -> io::Result<()>;
    /// Makes every write so far durable. An error is final: the kernel marks the failed pages clean, so a second
    /// call would succeed without writing them.
    fn sync(&mut self) -> io::Result<()>;
    /// How many bytes there are.
    fn len(&self) -> io::Result<u64>;
    /// Whether there are none.
    fn is_empty(&self) -> io::Result<bool> {
        Ok(self.len()? == 0)
    }
}

/// A file, locked against other processes while it is open. Errors name it.
#[derive(Debug)]
pub(super) struct FileDisk {
    file: File,
    path: PathBuf,
}

impl FileDisk {
    /// Makes a new file that only its owner may read; one that is there is an error.
    pub(super) fn create(path: &Path) -> io::Result<Self> {
        let mut options = OpenOptions::new();
        Self::lock(path, options.read(true).write(true).create_new(true).mode(0o600))
    }

    /// Opens a file that is there.
    pub(super) fn open(path: &Path) -> io::Result<Self> {
        Self::lock(path, OpenOptions::new().read(true).write(true))
    }

    /// `ErrorKind::WouldBlock` when another process holds it.
    fn lock(path: &Path, options: &OpenOptions) -> io::Result<Self> {
        let file = options.open(path).map_err(in_file(path))?;
        flock(&file, FlockOperation::NonBlockingLockExclusive)
            .map_err(|error| in_file(path)(error.into()))?;
        Ok(Self { file, path: path.to_owned() })
    }
}

impl Drop for FileDisk {
    /// A child process that is just being started, such as a signer, shares the descriptor. Closing would leave it the lock.
    fn drop(&mut self) {
        // Ignore errors: the lock then ends with the last descriptor.
        let _ = flock(&self.file, FlockOperation::Unlock);
    }
}

impl Disk for FileDisk {
    fn read_at(&self, at: u64, bytes: &mut [u8]) -> io::Result<()> {
        self.file.read_exact_at(bytes, at).map_err(in_file(&self.path))
    }
    fn write_at(&mut self, at: u64, bytes: &[u8]) -> io::Result<()> {
        self.file.write_all_at(bytes, at).map_err(in_file(&self.path))
    }
    fn sync(&mut self) -> io::Result<()> {
        self.file.sync_data().map_err(in_file(&self.path))
    }
    fn len(&self) -> io::Result<u64> {
        Ok(self.file.metadata().map_err(in_file(&self.path))?.len())
    }
}

/// What was done to a simulated disk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Operation {
    /// Bytes were written there.
    Write(u64, Vec<u8>),
    /// Everything so far was made durable.
    Sync,
}

/// A disk in memory, for tests and simulation. Clones share the bytes, so that a test can simulate a crash while
/// the journal holds the disk.
#[derive(Clone, Debug, Default)]
pub struct SimulatedDisk(Arc<Mutex<Platter>>);

#[derive(Debug, Default)]
struct Platter {
    /// What a crash leaves for certain.
    durable: Vec<u8>,
    /// What reads see.
    cached: Vec<u8>,
    /// Written since the last sync, in order.
    unsynced: Vec<(u64, Vec<u8>)>,
    /// Everything since the disk was made, when a test asked for it.
    history: Option<Vec<Operation>>,
    syncs: u64,
    fail_syncs: bool,
}

impl SimulatedDisk {
    /// A disk that already holds `bytes`, durably.
    pub fn holding(bytes: Vec<u8>) -> Self {
        let platter = Platter { durable: bytes.clone(), cached: bytes, ..Platter::default() };
        Self(Arc::new(Mutex::new(platter)))
    }
    /// A disk that remembers what was done to it.
    pub fn recording() -> Self {
        let platter = Platter { history: Some(Vec::new()), ..Platter::default() };
        Self(Arc::new(Mutex::new(platter)))
    }
    /// What was done to it, if it was made by [`SimulatedDisk::recording`].
    pub fn history(&self) -> Vec<Operation> {
        self.0.lock().history.clone().unwrap_or_default()
    }
    /// How often it was synced.
    pub fn syncs(&self) -> u64 {
        self.0.lock().syncs
    }
    /// From now on every sync fails.
    pub fn fail_syncs(&self) {
        self.0.lock().fail_syncs = true;
    }
    /// What reads see now.
    pub fn bytes(&self) -> Vec<u8> {
        self.0.lock().cached.clone()
    }
    /// Whether these bytes are somewhere in what a crash leaves for certain.
    pub fn holds_durably(&self, bytes: &[u8]) -> bool {
        memchr::memmem::find(&self.0.lock().durable, bytes).is_some()
    }
    /// Simulates a crash: of each sector that was written since the last sync, `keep` says
    /// whether it made it. Returns how many sectors were at stake.
    pub fn crash(&self, mut keep: impl FnMut() -> bool) -> usize {
        let mut platter = self.0.lock();
        let mut at_stake = 0;
        for (at, bytes) in std::mem::take(&mut platter.unsynced) {
            for (at, sector) in sectors(at, &bytes) {
                at_stake += 1;
                if keep() {
                    put(&mut platter.durable, at, sector);
                }
            }
        }
        platter.cached = platter.durable.clone();
        at_stake
    }
}

/// A write, cut where the disk may tear it.
pub(super) fn sectors(at: u64, bytes: &[u8]) -> Vec<(u64, &[u8])> {
    let mut cuts = Vec::new();
    let mut at = at;
    let mut rest = bytes;
    while !rest.is_empty() {
        let room = SECTOR_BYTES - usize::try_from(at).expect("fits memory") % SECTOR_BYTES;
        let (sector, after) = rest.split_at(room.min(rest.len()));
        cuts.push((at, sector));
        at += sector.len() as u64;
        rest = after;
    }
    cuts
}

/// Writes into a growing image; a hole reads as zeros.
pub(super) fn put(image: &mut Vec<u8>, at: u64, bytes: &[u8]) {
    let at = usize::try_from(at).expect("a simulated disk fits memory");
    let end = at + bytes.len();
    if image.len() < end {
        image.resize(end, 0);
    }
    image[at..end].copy_from_slice(bytes);
}

impl Disk for SimulatedDisk {
    fn read_at(&self, at: u64, bytes: &mut [u8]) -> io::Result<()> {
        let platter = self.0.lock();
        let at = usize::try_from(at).map_err(|_| io::ErrorKind::UnexpectedEof)?;
        let end = at.checked_add(bytes.len()).ok_or(io::ErrorKind::UnexpectedEof)?;
        let from = platter.cached.get(at..end).ok_or(io::ErrorKind::UnexpectedEof)?;
        bytes.copy_from_slice(from);
        Ok(())
    }
    fn write_at(&mut self, at: u64, bytes: &[u8]) -> io::Result<()> {
        let mut platter = self.0.lock();
        put(&mut platter.cached, at, bytes);
        platter.unsynced.push((at, bytes.to_vec()));
        if let Some(history) = &mut platter.history {
            history.push(Operation::Write(at, bytes.to_vec()));
        }
        Ok(())
    }
    fn sync(&mut self) -> io::Result<()> {
        let mut platter = self.0.lock();
        if platter.fail_syncs {
            return Err(io::Error::other("simulated fault"));
        }
        for (at, bytes) in std::mem::take(&mut platter.unsynced) {
            put(&mut platter.durable, at, &bytes);
        }
        platter.syncs += 1;
        if let Some(history) = &mut platter.history {
            history.push(Operation::Sync);
        }
        Ok(())
    }
    fn len(&self) -> io::Result<u64> {
        Ok(self.0.lock().cached.len() as u64)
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
