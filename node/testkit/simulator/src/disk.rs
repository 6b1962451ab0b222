//! The disk of a machine: its free space, its unreadable pages, and the writes that a power cut can take back.

use std::{
    fs::{File, Metadata},
    io,
    ops::Range,
    os::{
        fd::AsRawFd,
        unix::fs::{FileExt, MetadataExt},
    },
    path::Path,
};

use cairn_testing::Random;

/// A sector is written whole or not at all.
const SECTOR_BYTES: u64 = 512;

/// The kernel reads and writes a file in pages.
const PAGE_BYTES: u64 = 4096;

#[derive(Default)]
pub(crate) struct Disk {
    /// `None`: without a limit. Removing a file frees nothing.
    pub(crate) free_bytes: Option<u64>,
    pub(crate) syncs_until_power_cut: Option<u64>,
    pub(crate) bad_pages: BadPages,
    /// In the order of their first write that is not synced.
    unsynced: Vec<Unsynced>,
}

/// A file with its writes since its last sync.
struct Unsynced {
    /// Opened anew, so that it holds no lock of the writer.
    file: File,
    identity: (u64, u64),
    writes: Vec<Write>,
}

struct Write {
    range: Range<u64>,
    /// The bytes that it has replaced, from the start of its range.
    replaced: Vec<u8>,
    length_before: u64,
}

fn identity(metadata: &Metadata) -> (u64, u64) {
    (metadata.dev(), metadata.ino())
}

/// The pages with a sector that cannot be read.
#[derive(Default)]
pub(crate) struct BadPages(Vec<BadPage>);

struct BadPage {
    /// While it is open, no other file gets its identity.
    _file: File,
    identity: (u64, u64),
    start: u64,
}

impl BadPages {
    pub(crate) fn add(&mut self, path: &Path, offset: u64) -> io::Result<()> {
        let file = File::open(path)?;
        let identity = identity(&file.metadata()?);
        self.0.push(BadPage { _file: file, identity, start: offset / PAGE_BYTES * PAGE_BYTES });
        Ok(())
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether a read of these bytes fails.
    pub(crate) fn fail_read(&self, metadata: &Metadata, range: &Range<u64>) -> bool {
        let end = range.end.min(metadata.len());
        let touches =
            |page: &BadPage| page.start < end && range.start < end.min(page.start + PAGE_BYTES);
        self.0.iter().any(|page| page.identity == identity(metadata) && touches(page))
    }

    /// Mends the pages that a write replaces whole, or that were cut off. Returns whether the write fails, because it
    /// has to read the rest of a page.
    pub(crate) fn fail_write(&mut self, metadata: &Metadata, range: &Range<u64>) -> bool {
        let length = metadata.len();
        let is_replaced = |page: &BadPage| {
            page.start >= length
                || range.start <= page.start && range.end >= page.start + PAGE_BYTES
        };
        self.0.retain(|page| page.identity != identity(metadata) || !is_replaced(page));
        let touches =
            |page: &BadPage| page.start < range.end && range.start < page.start + PAGE_BYTES;
        self.0.iter().any(|page| page.identity == identity(metadata) && touches(page))
    }
}

impl Disk {
    /// Takes free space. Returns whether there was enough.
    pub(crate) fn allocate(&mut self, bytes: u64) -> bool {
        let Some(free) = &mut self.free_bytes else { return true };
        free.checked_sub(bytes).map(|left| *free = left).is_some()
    }

    /// Remembers what a write is about to replace.
    pub(crate) fn note_write(
        &mut self,
        file: &File,
        metadata: &Metadata,
        range: Range<u64>,
    ) -> io::Result<()> {
        let identity = identity(metadata);
        let at = match self.unsynced.iter().position(|it| it.identity == identity) {
            Some(at) => at,
            None => {
                self.unsynced.retain(|it| it.file.metadata().is_ok_and(|found| found.nlink() > 0));
                let path = format!("/proc/self/fd/{}", file.as_raw_fd());
                // A user other than root cannot open a read-only file again. No power cut then tears it.
                let Ok(file) = File::options().read(true).write(true).open(path) else {
                    return Ok(());
                };
                self.unsynced.push(Unsynced { file, identity, writes: Vec::new() });
                self.unsynced.len() - 1
            }
        };
        let Unsynced { file, writes, .. } = &mut self.unsynced[at];
        let mut replaced =
            vec![0; range.end.min(metadata.len()).saturating_sub(range.start) as usize];
        file.read_exact_at(&mut replaced, range.start)?;
        writes.push(Write { range, replaced, length_before: metadata.len() });
        Ok(())
    }

    /// Makes the writes to a file last. Returns false if the power is to be cut instead.
    pub(crate) fn sync(&mut self, metadata: &Metadata) -> bool {
        if let Some(syncs) = &mut self.syncs_until_power_cut {
            let Some(fewer) = syncs.checked_sub(1) else { return false };
            *syncs = fewer;
        }
        self.unsynced.retain(|it| it.identity != identity(metadata));
        true
    }

    /// Of the unsynced writes to each file, keeps the first ones and some sectors of the next, and undoes the rest.
    pub(crate) fn cut_power(&mut self, random: &mut Random) -> io::Result<()> {
        self.syncs_until_power_cut = None;
        for Unsynced { file, writes, .. } in self.unsynced.drain(..) {
            let kept = random.below(writes.len() as u64 + 1) as usize;
            for (at, write) in writes.iter().enumerate().skip(kept).rev() {
                let Range { start, end } = write.range;
                let torn_at = (start + random.below(end - start)) / SECTOR_BYTES * SECTOR_BYTES;
                write.undo_from(if at == kept { torn_at.max(start) } else { start }, &file)?;
            }
        }
        Ok(())
    }
}

impl Write {
    fn undo_from(&self, offset: u64, file: &File) -> io::Result<()> {
        let kept_end = if offset > self.range.start { offset } else { 0 };
        // The file may have been truncated since, which stays.
        let length = file.metadata()?.len().min(self.length_before.max(kept_end));
        let replaced =
            self.replaced.get((offset - self.range.start) as usize..).unwrap_or_default();
        file.write_all_at(replaced, offset)?;
        file.set_len(length)
    }
}
