//! Writes a run, and the summary of a large one.

use std::{
    io, mem,
    path::{Path, PathBuf},
    sync::Arc,
};

use cairn_base::files::{RESERVE_BYTES, check_room};
use xxhash_rust::xxh3::Xxh3;

use super::{
    Guide, LARGE_PAGES, Run, RunInfo, Section, fence,
    footer::{self, FamilyFooter},
    page::OpenPage,
    path_of, seed_of,
    summary::SummaryWriter,
};
use crate::{
    StoreError,
    files::io_error,
    index::{
        PIECE_BYTES,
        entry::{Entry, Family, mix},
        filter, write_synced,
        writing::cut_short,
    },
    paged::{PagedFile, Pager, Residence},
};

/// A new file, which is written and synced in pieces.
pub(super) struct Appender {
    file: PagedFile,
    pager: Option<Arc<Pager>>,
    /// For a file that may be given up: the directory whose disk must keep its reserve.
    reserve_in: Option<PathBuf>,
    written: u64,
    unwritten: Vec<u8>,
}

impl Appender {
    pub(super) fn create(
        path: &Path,
        pager: Option<&Arc<Pager>>,
        residence: Residence,
    ) -> io::Result<Self> {
        let file = PagedFile::create(path, pager, residence)?;
        Ok(Self {
            file,
            pager: pager.cloned(),
            reserve_in: None,
            written: 0,
            unwritten: Vec::new(),
        })
    }

    pub(super) fn length(&self) -> u64 {
        self.written + self.unwritten.len() as u64
    }

    pub(super) fn append(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.unwritten.extend_from_slice(bytes);
        if self.unwritten.len() >= PIECE_BYTES { self.write() } else { Ok(()) }
    }

    fn write(&mut self) -> io::Result<()> {
        if let Some(pager) = &self.pager {
            pager.make_room();
        }
        if let Some(directory) = &self.reserve_in {
            check_room(directory, RESERVE_BYTES)?;
        }
        write_synced(self.file.local(), &self.unwritten, self.written)?;
        self.written = self.length();
        self.unwritten.clear();
        self.file.finish_to(self.written)
    }

    pub(super) fn finish(mut self) -> io::Result<PagedFile> {
        self.write()?;
        Ok(self.file)
    }
}

/// Where the fences and filters go while the pages are written.
enum GuideWriter {
    Footer(Vec<FamilyFooter>),
    Summary(SummaryWriter),
}

/// Writes a run, one family after the other.
pub(in crate::index) struct RunWriter {
    number: u64,
    pub(in crate::index) path: PathBuf,
    file: Appender,
    salt: u64,
    sections: Vec<Section>,
    guide: GuideWriter,
    /// The number of pages that have ended.
    pages: u64,
}

impl RunWriter {
    /// Begins a run. It gets a summary if the runs that are merged into it have many pages together.
    pub(in crate::index) fn create(
        directory: &Path,
        pager: Option<&Arc<Pager>>,
        number: u64,
        salt: u64,
        merged: &[Arc<Run>],
    ) -> Result<Self, StoreError> {
        let path = path_of(directory, number);
        let file = Appender::create(&path, pager, Residence::Evictable);
        let mut file = file.map_err(io_error("making", &path))?;
        // A merge may have begun without room for its result, and TiKV may stop taking the pages.
        file.reserve_in = (!merged.is_empty()).then(|| directory.to_owned());
        let guide = if merged.iter().map(|run| run.info.pages).sum::<u64>() > *LARGE_PAGES {
            GuideWriter::Summary(SummaryWriter::create(&path, pager, seed_of(number, salt))?)
        } else {
            GuideWriter::Footer(Vec::new())
        };
        Ok(Self { number, path, file, salt, sections: Vec::new(), guide, pages: 0 })
    }

    /// Writes the next family from sorted entries. A filter in the footer is made for `count` keys.
    pub(in crate::index) fn add_family(
        &mut self,
        count: u64,
        entries: impl Iterator<Item = Result<Entry, StoreError>>,
    ) -> Result<(), StoreError> {
        let path = self.path.clone();
        let failed = io_error("writing", &path);
        let has_filter = Family::ALL[self.sections.len()].has_point_lookups();
        let mut footer = FamilyFooter::default();
        if has_filter && matches!(self.guide, GuideWriter::Footer(_)) {
            footer.filter = filter::for_keys(count);
        }
        let first_page = self.pages;
        let mut added = 0;
        let mut page = OpenPage::new();
        for entry in entries {
            let entry = entry?;
            if page.is_full() {
                self.end_page(mem::replace(&mut page, OpenPage::new())).map_err(&failed)?;
            }
            let hash = mix(entry.key, self.salt);
            match &mut self.guide {
                GuideWriter::Footer(_) => {
                    if page.is_empty() {
                        footer.fences.push(fence::of(entry.sort_key()));
                    }
                    filter::add(&mut footer.filter, hash);
                }
                GuideWriter::Summary(summary) => {
                    if page.is_empty() {
                        summary.begin_page(entry.sort_key()).map_err(&failed)?;
                    }
                    summary.add_key(hash);
                }
            }
            page.add(entry);
            added += 1;
        }
        if !page.is_empty() {
            self.end_page(page).map_err(&failed)?;
        }
        let section = Section::after(&self.sections, added, self.pages - first_page);
        match &mut self.guide {
            GuideWriter::Footer(footers) => {
                assert_eq!(footer.fences.len() as u64, section.pages, "each page has a fence");
                footer.fences.shrink_to_fit();
                footers.push(footer);
            }
            GuideWriter::Summary(summary) => summary.end_family().map_err(&failed)?,
        }
        self.sections.push(section);
        Ok(())
    }

    fn end_page(&mut self, page: OpenPage) -> io::Result<()> {
        self.file.append(&page.finish(seed_of(self.number, self.salt), self.pages))?;
        self.pages += 1;
        Ok(())
    }

    /// Ends and syncs the files. It gives up once `should_continue` returns false.
    pub(in crate::index) fn finish(
        self,
        should_continue: &dyn Fn() -> bool,
    ) -> Result<Run, StoreError> {
        let Self { number, path, mut file, salt, sections, guide, pages } = self;
        assert_eq!(sections.len(), Family::ALL.len(), "a run has a section for each family");
        let failed = io_error("writing", &path);
        let guide = match guide {
            GuideWriter::Footer(footers) => Guide::Footer(footers.into()),
            GuideWriter::Summary(summary) => Guide::Summary(summary.finish().map_err(&failed)?),
        };
        // An index that takes the place of another is opened without TiKV.
        file.file.keep_from(file.length());
        let mut hasher = Xxh3::with_seed(salt);
        let mut append = |bytes: &[u8]| {
            hasher.update(bytes);
            file.append(bytes).map_err(&failed)
        };
        for (family, section) in Family::ALL.into_iter().zip(&sections) {
            append(&footer::before_fences(section))?;
            match &guide {
                Guide::Footer(footers) => {
                    let FamilyFooter { fences, filter } = &footers[family as usize];
                    append(fences.as_flattened())?;
                    append(&footer::after_fences(filter))?;
                }
                Guide::Summary(summary) => {
                    for (step, fences) in summary.fences(family).enumerate() {
                        if step > 0 && !should_continue() {
                            return Err(cut_short());
                        }
                        append(fences.map_err(&failed)?.as_flattened())?;
                    }
                    append(&footer::after_fences(&[]))?;
                }
            }
        }
        let info = RunInfo { number, bytes: file.length(), pages, checksum: hasher.digest() };
        let file = file.finish().map_err(&failed)?;
        if let Guide::Summary(summary) = &guide {
            summary.write_head(&sections, info.checksum).map_err(&failed)?;
        }
        Ok(Run { info, path: path.clone(), file, salt, sections, guide })
    }
}
