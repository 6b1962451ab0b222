//! A run is a file of sorted entries. It is never changed; merging replaces several runs by one.
//!
//! The first key and position of a page are its *fence*. The fences and the filters stay in memory, so a search reads
//! only the pages that may have its key. [`super::entry`] explains entries and families.
//!
//! ```text
//! run    = the pages of each family ‖ footer
//! page   = CRC-32 ‖ count (u16) ‖ (key less the one before ‖ height ‖ index ‖ row)* ‖ zeros       1,024 bytes
//! footer = for each family: entries ‖ pages ‖ (first key ‖ first position)* ‖ words ‖ filter      each a u64
//! ```

use std::{
    fs::{self, File},
    io,
    ops::Range,
    os::unix::fs::FileExt,
    path::{Path, PathBuf},
    sync::Arc,
};

use cairn_base::files::open_uncached;
use cairn_ledger::{
    block::Place,
    encoding::{DecodeError, Reader, Writer},
    ids::Height,
};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::{
    PIECE_BYTES,
    entry::{Bounds, Entries, Entry, Family, SortKey, key_bounds, mix, position, position_bounds},
    filter::Filter,
    write_synced,
};
use crate::{
    StoreError,
    files::{corrupt, io_error, read_error},
    varint::{put, take, take_u32},
};

const PAGE_BYTES: usize = 1024;
/// The size of a page's checksum and count.
const PAGE_HEAD_BYTES: usize = 4 + 2;
/// The longest encodings of an entry's key, height, index and row, each a varint. A [`position`] has 40 bits for
/// the height and 24 for the index, and a byte of a varint holds 7.
const ENTRY_BYTES_MAX: usize = 10 + 6 + 4 + 10;

/// What the manifest says of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct RunInfo {
    pub(super) number: u64,
    /// The length of the file.
    pub(super) bytes: u64,
    pub(super) pages: u64,
    /// The hash of its footer.
    pub(super) checksum: u64,
}

fn path_of(directory: &Path, number: u64) -> PathBuf {
    directory.join(format!("{number}.run"))
}

/// Removes all runs in a directory except `kept`. It ignores errors: a leftover run only wastes space.
pub(super) fn remove_others(directory: &Path, kept: &[RunInfo]) {
    let Ok(files) = fs::read_dir(directory) else { return };
    for path in files.flatten().map(|file| file.path()) {
        let is_kept = kept.iter().any(|info| path == path_of(directory, info.number));
        if !is_kept && path.extension().is_some_and(|extension| extension == "run") {
            let _ = fs::remove_file(path);
        }
    }
}

/// The part of a run with one family.
#[derive(Debug, Default)]
struct FamilySection {
    entries: u64,
    first_page: u64,
    /// The first key and position of each page.
    fences: Vec<SortKey>,
    filter: Filter,
}

#[derive(Debug)]
pub(super) struct Run {
    pub(super) info: RunInfo,
    pub(super) path: PathBuf,
    file: File,
    salt: u64,
    sections: Vec<FamilySection>,
}

impl Run {
    pub(super) fn open(directory: &Path, info: RunInfo, salt: u64) -> Result<Self, StoreError> {
        let path = path_of(directory, info.number);
        let at = info.pages * PAGE_BYTES as u64;
        let file = File::open(&path).map_err(read_error(&path, 0))?;
        let mut footer = vec![0; (info.bytes - at) as usize];
        file.read_exact_at(&mut footer, at).map_err(read_error(&path, at))?;
        if xxh3_64_with_seed(&footer, salt) != info.checksum {
            return Err(corrupt(&path, at, "its checksum does not match"));
        }
        let sections =
            read_footer(&footer).map_err(|error| corrupt(&path, at, error.to_string()))?;
        Ok(Self { info, path, file, salt, sections })
    }

    /// Reads a run from the disk, and compares it with its checksums. `has_read` is as in [`super::row::check`], with
    /// pages for offsets.
    pub(super) fn check(
        directory: &Path,
        info: RunInfo,
        salt: u64,
        first_page: u64,
        has_read: &dyn Fn(u64, u64) -> bool,
    ) -> Result<(), StoreError> {
        // This drops the file from the page cache. A missing file is found below.
        let _ = open_uncached(&path_of(directory, info.number));
        let run = Self::open(directory, info, salt)?;
        // The read of a page verifies its checksum. No entry is needed, and these bounds end the decoding early.
        let few_entries = position_bounds(0, 0..=0);
        for page in first_page..info.pages {
            run.read_page(page, &few_entries, &mut Vec::new())?;
            if !has_read(page + 1, PAGE_BYTES as u64) {
                break;
            }
        }
        Ok(())
    }

    pub(super) fn count(&self, family: Family) -> u64 {
        self.sections[family as usize].entries
    }

    /// Adds the entries with a key to a list. `hash` is its [`mix`].
    pub(super) fn find(
        &self,
        family: Family,
        key: u64,
        hash: u64,
        found: &mut Vec<Entry>,
    ) -> Result<(), StoreError> {
        if !self.sections[family as usize].filter.may_have(hash) {
            return Ok(());
        }
        let bounds = key_bounds(key..=key);
        self.pages(family, &bounds).try_for_each(|page| self.read_page(page, &bounds, found))
    }

    /// The entries within bounds. Pages are read as they are needed.
    pub(super) fn within(
        self: &Arc<Self>,
        family: Family,
        bounds: Bounds,
        backwards: bool,
    ) -> Entries<'static> {
        let run = Arc::clone(self);
        let mut pages = self.pages(family, &bounds);
        // The rest of the current page. The next entry is the last one.
        let mut rest = Vec::new();
        Box::new(std::iter::from_fn(move || {
            while rest.is_empty() {
                let page = if backwards { pages.next_back() } else { pages.next() }?;
                if let Err(error) = run.read_page(page, &bounds, &mut rest) {
                    return Some(Err(error));
                }
                if !backwards {
                    rest.reverse();
                }
            }
            rest.pop().map(Ok)
        }))
    }

    /// The pages that may have entries within bounds.
    fn pages(&self, family: Family, bounds: &Bounds) -> Range<u64> {
        let FamilySection { first_page, fences, .. } = &self.sections[family as usize];
        // The last page that begins before the bounds may reach into them.
        let first = fences.partition_point(|fence| fence < bounds.start()).saturating_sub(1);
        let end = fences.partition_point(|fence| fence <= bounds.end());
        first_page + first as u64..first_page + end as u64
    }

    /// Adds the entries of a page that are within bounds to a list.
    fn read_page(
        &self,
        number: u64,
        bounds: &Bounds,
        found: &mut Vec<Entry>,
    ) -> Result<(), StoreError> {
        let mut page = [0; PAGE_BYTES];
        let at = number * PAGE_BYTES as u64;
        self.file.read_exact_at(&mut page, at).map_err(read_error(&self.path, at))?;
        let mut reader = Reader::new("page of the index", &page);
        let mut read = || {
            if reader.u32()? != page_checksum(self.salt, self.info.number, number, &page) {
                return Err(reader.malformed());
            }
            let mut key = 0_u64;
            for _ in 0..reader.u16()? {
                key = key.wrapping_add(take(&mut reader)?);
                if key > bounds.end().key {
                    break;
                }
                let height = Height(take(&mut reader)?);
                let index = take_u32(&mut reader)?;
                let position = position(Place { height, index });
                let entry = Entry { key, position, row: take(&mut reader)? };
                if entry.is_in(bounds) {
                    found.push(entry);
                }
            }
            Ok(())
        };
        read().map_err(|error: DecodeError| corrupt(&self.path, at, error.to_string()))
    }
}

/// The checksum of a page. It also covers the index's salt, the run and the page's number, so that a misplaced page is
/// detected too.
fn page_checksum(salt: u64, run: u64, number: u64, page: &[u8]) -> u32 {
    let mut hasher = crc32fast::Hasher::new_with_initial(mix(mix(run, salt), number) as u32);
    hasher.update(&page[4..]);
    hasher.finalize()
}

fn read_footer(footer: &[u8]) -> Result<Vec<FamilySection>, DecodeError> {
    let mut reader = Reader::new("footer", footer);
    let mut sections = vec![];
    let mut first_page = 0;
    for _ in Family::ALL {
        let entries = reader.u64()?;
        let pages = reader.u64()?;
        let fences =
            (0..pages).map(|_| Ok(SortKey { key: reader.u64()?, position: reader.u64()? }));
        let mut fences: Vec<_> = fences.collect::<Result<_, DecodeError>>()?;
        let mut words: Vec<_> =
            (0..reader.u64()?).map(|_| reader.u64()).collect::<Result<_, _>>()?;
        fences.shrink_to_fit();
        words.shrink_to_fit();
        sections.push(FamilySection { entries, first_page, fences, filter: Filter(words) });
        first_page += pages;
    }
    reader.finish()?;
    Ok(sections)
}

/// Writes a run, one family after the other.
pub(super) struct RunWriter {
    number: u64,
    pub(super) path: PathBuf,
    file: File,
    salt: u64,
    sections: Vec<FamilySection>,
    /// The number of pages that have ended.
    pages: u64,
    /// The last of these, which are not written yet.
    unwritten: Vec<u8>,
    page: OpenPage,
}

/// The page that takes the next entries.
#[derive(Default)]
struct OpenPage {
    entries: Writer,
    count: u16,
    /// An entry stores the difference between its key and this one.
    last_key: u64,
}

impl OpenPage {
    fn is_full(&self) -> bool {
        PAGE_HEAD_BYTES + self.entries.len() + ENTRY_BYTES_MAX > PAGE_BYTES
    }

    fn add(&mut self, entry: Entry) {
        let Place { height, index } = entry.place();
        for number in [entry.key - self.last_key, height.0, index.into(), entry.row] {
            put(&mut self.entries, number);
        }
        self.count += 1;
        self.last_key = entry.key;
        assert!(
            PAGE_HEAD_BYTES + self.entries.len() <= PAGE_BYTES,
            "no entry is longer than its limit"
        );
    }
}

impl RunWriter {
    pub(super) fn create(directory: &Path, number: u64, salt: u64) -> Result<Self, StoreError> {
        let path = path_of(directory, number);
        let file = File::options().read(true).write(true).create(true).truncate(true).open(&path);
        let file = file.map_err(io_error("making", &path))?;
        Ok(Self {
            number,
            path,
            file,
            salt,
            sections: Vec::new(),
            pages: 0,
            unwritten: Vec::new(),
            page: OpenPage::default(),
        })
    }

    /// Writes the next family from sorted entries. Its filter, if it has one, is made for `count` keys.
    pub(super) fn add_family(
        &mut self,
        count: u64,
        entries: impl Iterator<Item = Result<Entry, StoreError>>,
    ) -> Result<(), StoreError> {
        let family = Family::ALL[self.sections.len()];
        let filter =
            if family.has_point_lookups() { Filter::for_keys(count) } else { Filter::default() };
        let mut section =
            FamilySection { entries: 0, first_page: self.pages, fences: vec![], filter };
        for entry in entries {
            let entry = entry?;
            if self.page.is_full() {
                self.end_page().map_err(io_error("writing", &self.path))?;
            }
            if self.page.count == 0 {
                section.fences.push(entry.sort_key());
            }
            self.page.add(entry);
            section.entries += 1;
            section.filter.add(mix(entry.key, self.salt));
        }
        section.fences.shrink_to_fit();
        self.end_page().map_err(io_error("writing", &self.path))?;
        assert_eq!(
            section.fences.len() as u64,
            self.pages - section.first_page,
            "each page has a fence"
        );
        self.sections.push(section);
        Ok(())
    }

    fn end_page(&mut self) -> io::Result<()> {
        if self.page.count == 0 {
            return Ok(());
        }
        let next = OpenPage { entries: Writer::with_capacity(PAGE_BYTES), count: 0, last_key: 0 };
        let OpenPage { entries, count, .. } = std::mem::replace(&mut self.page, next);
        let mut page = [0; PAGE_BYTES];
        page[4..PAGE_HEAD_BYTES].copy_from_slice(&count.to_be_bytes());
        page[PAGE_HEAD_BYTES..][..entries.len()].copy_from_slice(&entries.finish());
        let checksum = page_checksum(self.salt, self.number, self.pages, &page);
        page[..4].copy_from_slice(&checksum.to_be_bytes());
        self.unwritten.extend_from_slice(&page);
        self.pages += 1;
        if self.unwritten.len() >= PIECE_BYTES {
            write_synced(&self.file, &self.unwritten, self.written())?;
            self.unwritten.clear();
        }
        Ok(())
    }

    /// The number of bytes in the file so far.
    fn written(&self) -> u64 {
        self.pages * PAGE_BYTES as u64 - self.unwritten.len() as u64
    }

    /// Ends and syncs the file.
    pub(super) fn finish(self) -> Result<Run, StoreError> {
        assert_eq!(self.sections.len(), Family::ALL.len(), "a run has a section for each family");
        let at = self.written();
        let footer_start = self.unwritten.len();
        let Self { number, path, file, salt, sections, pages, unwritten, .. } = self;
        let mut rest = Writer::after(unwritten);
        for FamilySection { entries, fences, filter, .. } in &sections {
            rest.u64(*entries).u64(fences.len() as u64);
            for fence in fences {
                rest.u64(fence.key).u64(fence.position);
            }
            rest.u64(filter.0.len() as u64);
            for word in &filter.0 {
                rest.u64(*word);
            }
        }
        let rest = rest.finish();
        write_synced(&file, &rest, at).map_err(io_error("writing", &path))?;
        let bytes = at + rest.len() as u64;
        let checksum = xxh3_64_with_seed(&rest[footer_start..], salt);
        Ok(Run { info: RunInfo { number, bytes, pages, checksum }, path, file, salt, sections })
    }
}
