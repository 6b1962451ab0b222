//! The *map* of a paged file says which of its pages are in TiKV, and has their keys. It lies beside the file.
//!
//! ```text
//! NAME.pages = tag ‖ evicted pages ‖ extents ‖ CRC-32
//! ```
//!
//! A damaged map counts as none. Evicted pages are then read as zeros, which the file's own checksums reject.

use std::{
    ffi::{OsStr, OsString},
    fs::{self, File},
    io::{self, Read, Write},
    ops::Range,
    path::Path,
};

use cairn_ledger::encoding::{Reader, Writer};
use rustix::fs::{AtFlags, Mode, OFlags, openat, renameat, unlinkat};

use super::extent::{Extent, Page};

/// What the name of a map adds to that of its file.
pub const MAP_SUFFIX: &str = ".pages";
/// The same for a map that is being written.
const DRAFT_SUFFIX: &str = ".pages-new";
const TAG: &[u8] = b"cairn/pages/1";

#[derive(Clone, Default)]
pub(super) struct PageMap {
    /// The uploaded pages, from the first of the file on.
    pub(super) extents: Vec<Extent>,
    /// So many of them are not on the volume.
    pub(super) evicted: u64,
}

fn with_suffix(name: &OsStr, suffix: &str) -> OsString {
    let mut name = name.to_owned();
    name.push(suffix);
    name
}

/// The name of the file to which a map, or the draft of one, belongs. Any other name is returned as it is.
pub fn paged_name(name: &str) -> &str {
    name.strip_suffix(MAP_SUFFIX).or(name.strip_suffix(DRAFT_SUFFIX)).unwrap_or(name)
}

/// Removes a file and its map, which destroys the keys of its pages. The caller syncs the directory.
///
/// # Errors
/// When one of them exists, and cannot be removed.
pub fn remove_paged_file(path: &Path) -> io::Result<()> {
    // The file goes first: the pager removes a map that it has written for a file without a name.
    for suffix in ["", DRAFT_SUFFIX, MAP_SUFFIX] {
        match fs::remove_file(with_suffix(path.as_os_str(), suffix)) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }
    }
    Ok(())
}

impl PageMap {
    pub(super) fn uploaded(&self) -> u64 {
        self.extents.iter().map(|extent| extent.pages).sum()
    }

    /// The uploaded pages with these numbers in the file.
    pub(super) fn pages(&self, numbers: Range<u64>) -> Vec<Page> {
        let mut pages = Vec::new();
        let mut first = 0;
        for extent in &self.extents {
            let within = numbers.start.max(first)..numbers.end.min(first + extent.pages);
            pages.extend(within.map(|number| extent.page(number - first)));
            first += extent.pages;
        }
        pages
    }

    /// Forgets all but the first pages.
    pub(super) fn truncate(&mut self, pages: u64) {
        let mut left = pages;
        for extent in &mut self.extents {
            extent.pages = extent.pages.min(left);
            left -= extent.pages;
        }
        self.extents.retain(|extent| extent.pages > 0);
        self.evicted = self.evicted.min(pages);
    }

    /// `None` if the bytes are damaged.
    pub(super) fn decode(bytes: &[u8]) -> Option<Self> {
        let (content, checksum) = bytes.split_last_chunk()?;
        let mut reader = Reader::new("map of pages", content.strip_prefix(TAG)?);
        let map =
            Self { evicted: reader.u64().ok()?, extents: Extent::read_all(&mut reader).ok()? };
        (crc32fast::hash(content).to_be_bytes() == *checksum).then_some(map)
    }

    /// Reads the map of a file in an open directory.
    pub(super) fn read(directory: &File, name: &OsStr) -> io::Result<Self> {
        let flags = OFlags::RDONLY | OFlags::CLOEXEC;
        let mut bytes = Vec::new();
        match openat(directory, with_suffix(name, MAP_SUFFIX), flags, Mode::empty()) {
            Ok(file) => drop(File::from(file).read_to_end(&mut bytes)?),
            Err(rustix::io::Errno::NOENT) => {}
            Err(error) => return Err(error.into()),
        }
        Ok(Self::decode(&bytes).unwrap_or_default())
    }

    /// Replaces the map of a file durably. It takes an open directory, and not a path as
    /// [`cairn_base::files::replace`] does, because another index may take the path meanwhile.
    pub(super) fn write(&self, directory: &File, name: &OsStr) -> io::Result<()> {
        let mut writer = Writer::tagged(TAG);
        Extent::write_all(writer.u64(self.evicted), &self.extents);
        let mut bytes = writer.finish();
        bytes.extend(crc32fast::hash(&bytes).to_be_bytes());
        let draft = with_suffix(name, DRAFT_SUFFIX);
        let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::TRUNC | OFlags::CLOEXEC;
        let mut file = File::from(openat(directory, &draft, flags, Mode::RUSR | Mode::WUSR)?);
        file.write_all(&bytes)?;
        file.sync_all()?;
        renameat(directory, &draft, directory, with_suffix(name, MAP_SUFFIX))?;
        directory.sync_all()
    }

    /// Removes the map of a file that was removed.
    pub(super) fn remove(directory: &File, name: &OsStr) {
        for suffix in [DRAFT_SUFFIX, MAP_SUFFIX] {
            // Ignore errors: the file's owner removes leftovers too.
            let _ = unlinkat(directory, with_suffix(name, suffix), AtFlags::empty());
        }
    }
}
