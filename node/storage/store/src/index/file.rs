//! Reads from a file of the index, with or without waiting for the disk.

use std::{fs::File, io, os::unix::fs::FileExt};

/// Whether a read may wait for the disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Wait {
    Allowed,
    /// The read fails unless the system says that it has the bytes in its page cache.
    Never,
}

pub(super) fn read_at(file: &File, bytes: &mut [u8], at: u64, wait: Wait) -> io::Result<()> {
    #[cfg(test)]
    super::tests::disk::before_read(file, bytes.len(), wait)?;
    match wait {
        Wait::Allowed => file.read_exact_at(bytes, at),
        Wait::Never if is_read_from_cache(file, bytes, at) => Ok(()),
        Wait::Never => Err(io::ErrorKind::WouldBlock.into()),
    }
}

/// Some file systems, such as NFS and overlayfs, refuse the flag.
#[cfg(target_os = "linux")]
fn is_read_from_cache(file: &File, bytes: &mut [u8], at: u64) -> bool {
    use rustix::io::{ReadWriteFlags, preadv2};
    let length = bytes.len();
    preadv2(file, &mut [io::IoSliceMut::new(bytes)], at, ReadWriteFlags::NOWAIT) == Ok(length)
}

#[cfg(not(target_os = "linux"))]
fn is_read_from_cache(_: &File, _: &mut [u8], _: u64) -> bool {
    false
}
