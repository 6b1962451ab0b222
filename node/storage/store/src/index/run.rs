//! A run is a file of sorted entries. It is never changed; merging replaces several runs by one.
//!
//! A search asks the run's [filters](super::filter) and [fences](fence), and reads only the pages that may have its key.
//! A small run has both in its [`footer`], and a large one in a [`summary`]. [`super::entry`] explains entries and
//! families.
//!
//! ```text
//! run = the pages of each family ‖ footer
//! ```

mod checking;
mod fence;
mod footer;
mod page;
mod scan;
mod summarizing;
mod summary;
mod writer;

use std::{
    fs,
    ops::Range,
    path::{Path, PathBuf},
    sync::{Arc, LazyLock},
};

use self::{
    footer::FamilyFooter,
    page::{PAGE_BYTES, Page},
    scan::PAGES_TOGETHER,
    summary::Summary,
};
pub(super) use self::{summary::GROUP_BYTES, writer::RunWriter};
use super::{
    entry::{Bounds, Entry, Family, key_bounds, mix},
    indexer::is_small_index,
    summaries::index_memory,
};
use crate::{
    StoreError,
    files::{corrupt, read_error},
    paged::{PagedFile, Pager, Residence, ResumePoint, Wait, paged_name, remove_paged_file},
};

/// A run with more pages has a summary. These are the entries of some 250,000 transfers.
static LARGE_PAGES: LazyLock<u64> =
    LazyLock::new(|| if cfg!(test) || is_small_index() { 16 } else { 16 * 1024 });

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

impl RunInfo {
    fn footer_at(self) -> u64 {
        self.pages * PAGE_BYTES as u64
    }
}

fn path_of(directory: &Path, number: u64) -> PathBuf {
    directory.join(format!("{number}.run"))
}

/// The seed of the checksums of a run's pages and summary.
fn seed_of(number: u64, salt: u64) -> u64 {
    mix(number, salt)
}

/// Removes the files of a run. It ignores errors: the next start removes each run that the manifest does not name.
pub(super) fn remove_run(run: &Path) {
    let _ = remove_paged_file(run);
    let _ = remove_paged_file(&summary::path_beside(run));
}

/// Removes all runs in a directory except `kept`. It ignores errors: a leftover run only wastes space.
pub(super) fn remove_others(directory: &Path, kept: &[RunInfo]) {
    let Ok(files) = fs::read_dir(directory) else { return };
    for name in files.flatten().map(|file| file.file_name()) {
        let path = directory.join(paged_name(&name.to_string_lossy()));
        let run = path.with_extension("run");
        let is_kept = kept.iter().any(|info| run == path_of(directory, info.number));
        if !is_kept && (path == run || path == summary::path_beside(&run)) {
            let _ = remove_paged_file(&path);
        }
    }
}

/// The part of a run with one family.
#[derive(Clone, Copy, Debug)]
struct Section {
    entries: u64,
    first_page: u64,
    pages: u64,
}

impl Section {
    fn after(earlier: &[Self], entries: u64, pages: u64) -> Self {
        // The numbers of a damaged footer are arbitrary until its checksum is compared.
        let first_page = earlier.last().map_or(0, |last| last.first_page.wrapping_add(last.pages));
        Self { entries, first_page, pages }
    }
}

/// Where a run has its fences and filters.
#[derive(Clone, Debug)]
enum Guide {
    Footer(Arc<[FamilyFooter]>),
    Summary(Summary),
}

/// An open run. Its copies share the file.
#[derive(Clone, Debug)]
pub(super) struct Run {
    pub(super) info: RunInfo,
    pub(super) path: PathBuf,
    file: PagedFile,
    salt: u64,
    sections: Vec<Section>,
    guide: Guide,
}

/// What the fences and filters of a run take.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct GuideSize {
    /// The bytes that are always in memory.
    pub(super) fixed_bytes: u64,
    /// The number of groups that can be loaded, each of at most [`GROUP_BYTES`].
    pub(super) groups: usize,
    pub(super) loaded_groups: usize,
}

impl Run {
    /// Reads the head of the summary, or else the footer.
    pub(super) fn open(
        directory: &Path,
        pager: Option<&Arc<Pager>>,
        info: RunInfo,
        salt: u64,
    ) -> Result<Self, StoreError> {
        Self::open_within(directory, pager, info, salt, index_memory() / 2)
    }

    /// Of a footer above `footer_bytes_max` it keeps only what the head of a summary would have.
    pub(super) fn open_within(
        directory: &Path,
        pager: Option<&Arc<Pager>>,
        info: RunInfo,
        salt: u64,
        footer_bytes_max: u64,
    ) -> Result<Self, StoreError> {
        let path = path_of(directory, info.number);
        let file =
            PagedFile::open(&path, pager, Residence::Evictable).map_err(read_error(&path, 0))?;
        file.keep_from(info.footer_at());
        let length = file.length().map_err(read_error(&path, 0))?;
        if length < info.bytes {
            return Err(corrupt(&path, length, "it is too short"));
        }
        let summary = PagedFile::open(&summary::path_beside(&path), pager, Residence::Kept);
        let open = |summary| Summary::open(summary, info, seed_of(info.number, salt));
        let summary = summary.map_or(Ok(None), open).map_err(read_error(&path, 0))?;
        if let Some((sections, summary)) = summary {
            return Ok(Self { info, path, file, salt, sections, guide: Guide::Summary(summary) });
        }
        let at = info.footer_at();
        let fits = info.bytes - at <= footer_bytes_max;
        let step = |family| if fits { 1 } else { summary::pages_per_part(family) };
        let (sections, footers) =
            footer::read(&file, info, salt, step).map_err(read_error(&path, at))?;
        let guide = if fits {
            Guide::Footer(footers.into())
        } else {
            let fences = footers.into_iter().map(|footer| footer.fences);
            Guide::Summary(Summary::without_file(&sections, fences))
        };
        Ok(Self { info, path, file, salt, sections, guide })
    }

    fn seed(&self) -> u64 {
        seed_of(self.info.number, self.salt)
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
        wait: Wait,
        found: &mut Vec<Entry>,
    ) -> Result<(), StoreError> {
        let bounds = key_bounds(key..=key);
        let numbers = self.pages(family, &bounds, Some(hash), wait)?;
        // Nearly always there is no page, or one. Without an intact summary there are those of a whole part.
        for first in numbers.clone().step_by(PAGES_TOGETHER as usize) {
            let mut pages = vec![[0; PAGE_BYTES]; PAGES_TOGETHER.min(numbers.end - first) as usize];
            self.read_pages(first, &mut pages, wait)?;
            for (number, page) in (first..).zip(&pages) {
                self.decode_page(number, page, &bounds, found)?;
            }
        }
        Ok(())
    }

    /// The pages that may have entries within bounds. `hash` is that of their only key, if they have one.
    fn pages(
        &self,
        family: Family,
        bounds: &Bounds,
        hash: Option<u64>,
        wait: Wait,
    ) -> Result<Range<u64>, StoreError> {
        let pages = match &self.guide {
            Guide::Footer(footers) => footers[family as usize].pages(bounds, hash),
            Guide::Summary(summary) => {
                summary.pages(family, bounds, hash, wait).map_err(read_error(&self.path, 0))?
            }
        };
        let first_page = self.sections[family as usize].first_page;
        Ok(first_page + pages.start..first_page + pages.end)
    }

    fn read_pages(&self, first: u64, pages: &mut [Page], wait: Wait) -> Result<(), StoreError> {
        let at = first * PAGE_BYTES as u64;
        self.file.read(pages.as_flattened_mut(), at, wait).map_err(read_error(&self.path, at))
    }

    /// Adds the entries of a page that are within bounds to a list.
    fn decode_page(
        &self,
        number: u64,
        page: &Page,
        bounds: &Bounds,
        found: &mut Vec<Entry>,
    ) -> Result<(), StoreError> {
        page::decode(self.seed(), number, page, bounds, found)
            .map_err(|error| corrupt(&self.path, number * PAGE_BYTES as u64, error.to_string()))
    }

    /// Adds its files to a resume point.
    pub(super) fn add_to(&self, resume_point: &mut ResumePoint) {
        resume_point.add_paged(&self.path, &self.file, self.info.bytes);
        // A new volume makes a summary again that is left out.
        if let Guide::Summary(summary) = &self.guide
            && let Some(file) = summary.file().filter(|_| !summary.is_damaged())
            && let Ok(bytes) = file.length()
        {
            resume_point.add_paged(&self.summary_path(), file, bytes);
        }
    }

    /// The size of its files.
    pub(super) fn disk_bytes(&self) -> u64 {
        match &self.guide {
            Guide::Footer(_) => self.info.bytes,
            Guide::Summary(summary) => self.info.bytes + summary.part_bytes(),
        }
    }

    /// The room that a summary of its pages needs.
    pub(super) fn summary_bytes_max(&self) -> u64 {
        self.info.bytes / 8
    }

    pub(super) fn guide_size(&self) -> GuideSize {
        match &self.guide {
            Guide::Footer(footers) => GuideSize {
                fixed_bytes: footers.iter().map(FamilyFooter::bytes).sum(),
                ..GuideSize::default()
            },
            Guide::Summary(summary) => GuideSize {
                fixed_bytes: summary.head_bytes(),
                groups: summary.groups(),
                loaded_groups: summary.loaded_groups(),
            },
        }
    }

    /// A copy that has so many groups of its summary in memory, or those before a damaged one.
    pub(super) fn with_loaded(&self, groups: usize) -> Self {
        match &self.guide {
            Guide::Footer(_) => self.clone(),
            Guide::Summary(summary) => {
                Self { guide: Guide::Summary(summary.with_loaded(groups)), ..self.clone() }
            }
        }
    }

    /// A copy for long work, which must not keep memory that the index gives to other runs.
    pub(super) fn without_loaded(&self) -> Self {
        self.with_loaded(0)
    }

    pub(super) fn summary_path(&self) -> PathBuf {
        summary::path_beside(&self.path)
    }

    pub(super) fn has_damaged_summary(&self) -> bool {
        matches!(&self.guide, Guide::Summary(summary) if summary.is_damaged())
    }

    /// Whether it is large, and has no intact summary.
    pub(super) fn needs_summary(&self) -> bool {
        match &self.guide {
            Guide::Footer(_) => self.info.pages > *LARGE_PAGES,
            Guide::Summary(summary) => summary.is_damaged() || summary.file().is_none(),
        }
    }
}
