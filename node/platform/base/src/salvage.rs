//! Reads and writes files of which the disk may have lost sectors.

use std::{fs::File, io, ops::Range, os::unix::fs::FileExt};

/// The kernel reads a file in pages, so an unreadable sector costs its whole page.
const PAGE_BYTES: u64 = 4096;

/// A part of a file, as far as the disk can read it.
#[derive(Debug, Default)]
pub struct Salvaged {
    /// Bytes that are unreadable, or lie after the end of the file, are zero.
    pub bytes: Vec<u8>,
    /// The offsets of the unreadable bytes in the file, in ascending order. No range spans two pages.
    pub unreadable: Vec<Range<u64>>,
}

impl Salvaged {
    /// Reads `length` bytes from the offset `at`.
    ///
    /// # Errors
    /// Any error but that of an unreadable sector.
    pub fn read(file: &File, at: u64, length: usize) -> io::Result<Self> {
        Self::read_with(at, length, |at, length| read_padded(file, at, length))
    }

    /// Does [`Salvaged::read`] with a function that reads so many bytes from an offset.
    ///
    /// # Errors
    /// Any error of `read` but that of an unreadable sector.
    pub fn read_with(
        at: u64,
        length: usize,
        read: impl Fn(u64, usize) -> io::Result<Vec<u8>>,
    ) -> io::Result<Self> {
        match read(at, length) {
            Err(error) if is_unreadable(&error) => {}
            whole => return Ok(Self { bytes: whole?, unreadable: Vec::new() }),
        }
        let mut salvaged = Self::default();
        let end = at + length as u64;
        let mut start = at;
        while start < end {
            let page_end = (start + 1).next_multiple_of(PAGE_BYTES).min(end);
            match read(start, (page_end - start) as usize) {
                Err(error) if is_unreadable(&error) => {
                    salvaged.bytes.resize((page_end - at) as usize, 0);
                    salvaged.unreadable.push(start..page_end);
                }
                page => salvaged.bytes.extend(page?),
            }
            start = page_end;
        }
        Ok(salvaged)
    }

    /// Whether the disk has read every byte.
    pub fn is_whole(&self) -> bool {
        self.unreadable.is_empty()
    }
}

/// Whether a read has failed because the disk cannot read a sector.
pub fn is_unreadable(error: &io::Error) -> bool {
    rustix::io::Errno::from_io_error(error) == Some(rustix::io::Errno::IO)
}

/// Reads `length` bytes from the offset `at`. Those after the end of the file are zero.
///
/// # Errors
/// Those of the system.
pub fn read_padded(file: &File, at: u64, length: usize) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; length];
    let mut filled = 0;
    while filled < length {
        match file.read_at(&mut bytes[filled..], at + filled as u64) {
            Ok(0) => break,
            Ok(read) => filled += read,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    Ok(bytes)
}

/// Writes bytes at an offset. A write to a part of an unreadable page fails, because the kernel has to read the rest.
/// Such a page is replaced by zeros first, so the file's format must take zeros for damage.
///
/// # Errors
/// Those of the system.
pub fn write_over_damage(file: &File, bytes: &[u8], at: u64) -> io::Result<()> {
    let error = match file.write_all_at(bytes, at) {
        Err(error) if is_unreadable(&error) => error,
        written => return written,
    };
    let first = at / PAGE_BYTES * PAGE_BYTES;
    let length = file.metadata()?.len();
    let end = (at + bytes.len() as u64).next_multiple_of(PAGE_BYTES).min(length);
    let pages = Salvaged::read(file, first, end.saturating_sub(first) as usize)?;
    if pages.is_whole() {
        return Err(error);
    }
    for page in pages.unreadable {
        file.write_all_at(&[0; PAGE_BYTES as usize], page.start)?;
    }
    // The last page of the file may have been shorter.
    file.set_len(length)?;
    file.write_all_at(bytes, at)
}

#[cfg(test)]
mod tests {
    use rustix::io::Errno;

    use super::*;

    /// Reads ones from a disk whose second page fails with an error.
    fn read(at: u64, length: usize, error: Errno) -> io::Result<Salvaged> {
        Salvaged::read_with(at, length, |at, length| {
            let touches_page = at < 2 * PAGE_BYTES && at + length as u64 > PAGE_BYTES;
            if touches_page { Err(error.into()) } else { Ok(vec![1; length]) }
        })
    }

    #[test]
    fn only_the_unreadable_page_is_lost() {
        let salvaged = read(4000, 5000, Errno::IO).unwrap();
        assert_eq!(salvaged.bytes, [vec![1; 96], vec![0; 4096], vec![1; 808]].concat());
        assert_eq!(salvaged.unreadable, Vec::from_iter(Some(4096..8192)));
        assert!(read(0, 4096, Errno::IO).unwrap().is_whole());
        assert!(read(4000, 5000, Errno::ACCESS).is_err(), "another error is no damage");
    }
}
