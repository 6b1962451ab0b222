//! Reads from a file on the volume, with or without waiting for the disk, and frees its first bytes.

use std::{
    fs::File,
    io,
    os::unix::fs::FileExt,
    sync::atomic::{AtomicU32, Ordering::Relaxed},
    time::Duration,
};

use cairn_base::clock::Stopwatch;

/// A read that takes longer has waited for the disk. Tests count reads, so theirs must not depend on time.
const CACHED_READ_MAX: Duration =
    if cfg!(test) { Duration::MAX } else { Duration::from_micros(100) };
/// After such a read, so many others are expected to wait too.
const SLOW_READS: u32 = 512;

static GUESS: CacheGuess = CacheGuess::new(CACHED_READ_MAX);

/// Whether a read may wait for the disk or for TiKV.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Wait {
    /// The read takes as long as it needs.
    Allowed,
    /// The read fails unless the bytes are in the page cache.
    Never,
}

pub(super) fn read_at(file: &File, bytes: &mut [u8], at: u64, wait: Wait) -> io::Result<()> {
    #[cfg(test)]
    super::cold_disk::before_read(file, bytes.len(), wait)?;
    match wait {
        Wait::Allowed => file.read_exact_at(bytes, at),
        Wait::Never => read_from_cache(file, bytes, at),
    }
}

#[cfg(target_os = "linux")]
fn read_from_cache(file: &File, bytes: &mut [u8], at: u64) -> io::Result<()> {
    use rustix::io::{Errno, ReadWriteFlags, preadv2};
    let length = bytes.len();
    match preadv2(file, &mut [io::IoSliceMut::new(bytes)], at, ReadWriteFlags::NOWAIT) {
        Ok(read) if read == length => Ok(()),
        // NFS, overlayfs and some sandboxes refuse the flag.
        Err(Errno::OPNOTSUPP | Errno::NOSYS | Errno::PERM) => {
            GUESS.read(|| file.read_exact_at(bytes, at))
        }
        Ok(_) | Err(_) => Err(io::ErrorKind::WouldBlock.into()),
    }
}

#[cfg(not(target_os = "linux"))]
fn read_from_cache(file: &File, bytes: &mut [u8], at: u64) -> io::Result<()> {
    GUESS.read(|| file.read_exact_at(bytes, at))
}

/// Frees the first bytes of a file, which keeps its length.
#[cfg(target_os = "linux")]
pub(super) fn punch_hole(file: &File, bytes: u64) -> io::Result<()> {
    use rustix::fs::{FallocateFlags, fallocate};
    if bytes == 0 {
        return Ok(());
    }
    Ok(fallocate(file, FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE, 0, bytes)?)
}

#[cfg(not(target_os = "linux"))]
pub(super) fn punch_hole(_file: &File, _bytes: u64) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

/// Where the system does not say what it has cached, the last reads do.
struct CacheGuess {
    cached_read_max: Duration,
    slow_reads_left: AtomicU32,
}

impl CacheGuess {
    const fn new(cached_read_max: Duration) -> Self {
        Self { cached_read_max, slow_reads_left: AtomicU32::new(0) }
    }

    fn read(&self, read: impl FnOnce() -> io::Result<()>) -> io::Result<()> {
        let left = self.slow_reads_left.load(Relaxed);
        if left > 0 {
            // Another thread's change may be lost, which only shifts the guess.
            self.slow_reads_left.store(left - 1, Relaxed);
            return Err(io::ErrorKind::WouldBlock.into());
        }
        let watch = Stopwatch::start();
        read()?;
        if watch.elapsed() >= self.cached_read_max {
            self.slow_reads_left.store(SLOW_READS, Relaxed);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_slow_read_defers_the_next_ones() {
        let reads_made = |cached_read_max| {
            let guess = CacheGuess::new(cached_read_max);
            (0..2 * SLOW_READS).filter(|_| guess.read(|| Ok(())).is_ok()).count()
        };
        assert_eq!(reads_made(Duration::MAX), 2 * SLOW_READS as usize);
        assert_eq!(reads_made(Duration::ZERO), 2);
    }
}
