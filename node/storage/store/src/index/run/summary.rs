//! The *summary* of a large run has its fences and filters in parts, so that memory need not hold them all.
//!
//! A *part* has the fences of some consecutive pages, and the filter of their keys. The *head* has the first fence of
//! each part, and stays in memory. So a search reads one part, unless that part is *loaded* too.
//!
//! A summary follows from its run. One that is missing or damaged costs reads until it is made again, and never changes
//! an answer. Versions that know no summaries read the run without it.
//!
//! ```text
//! summary = part* ‖ head ‖ length of the head (u64) ‖ its hash (u64)
//! part    = CRC-32 ‖ 4 zeros ‖ fences ‖ filter                                           4,096 bytes
//! head    = tag ‖ checksum of the run ‖ for each family: entries ‖ pages ‖ the first fence of each part
//! ```

use std::{
    io,
    ops::Range,
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
};

use cairn_ledger::encoding::{Reader, Writer};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::{
    RunInfo, Section,
    fence::{self, Fence},
    page::checksum,
    writer::Appender,
};
use crate::{
    StoreError,
    files::io_error,
    index::{
        entry::{Bounds, Family, SortKey},
        filter,
    },
    paged::{PagedFile, Pager, Residence, Wait, is_unreachable},
};

const TAG: &[u8] = b"cairn/summary/1";
const PART_BYTES: usize = 4096;
/// The offset of the fences in a part.
const FENCES_AT: usize = 8;
/// So many parts are loaded with one read, and dropped together.
const GROUP_PARTS: usize = if cfg!(test) { 4 } else { 256 };
pub(in crate::index) const GROUP_BYTES: u64 = (GROUP_PARTS * PART_BYTES) as u64;

type Part = [u8; PART_BYTES];

/// The number of pages that one part covers. With point lookups the rest of the part is the filter, which then has
/// about 13 bits for a key, and lets one of 100 absent keys pass.
pub(super) fn pages_per_part(family: Family) -> u64 {
    match (family.has_point_lookups(), cfg!(test)) {
        (true, false) => 32,
        (false, false) => ((PART_BYTES - FENCES_AT) / size_of::<Fence>()) as u64,
        (true, true) => 2,
        (false, true) => 3,
    }
}

/// The bytes of a part that are its filter.
fn filter_bytes(family: Family) -> Range<usize> {
    let start = FENCES_AT + pages_per_part(family) as usize * size_of::<Fence>();
    start..if family.has_point_lookups() { PART_BYTES } else { start }
}

pub(super) fn path_beside(run: &Path) -> PathBuf {
    run.with_extension("summary")
}

/// The parts of one family.
#[derive(Debug, Default)]
struct FamilyParts {
    pages: u64,
    /// The number of the first one in the file.
    first: usize,
    /// The first fence of each.
    fences: Vec<Fence>,
}

impl FamilyParts {
    fn of_all(sections: &[Section], fences: impl Iterator<Item = Vec<Fence>>) -> Vec<Self> {
        let mut end = 0;
        let of_family = |(section, fences): (&Section, Vec<Fence>)| {
            end += fences.len();
            Self { pages: section.pages, first: end - fences.len(), fences }
        };
        sections.iter().zip(fences).map(of_family).collect()
    }
}

#[derive(Debug)]
struct SummaryFile {
    /// `None` if it is missing.
    file: Option<PagedFile>,
    /// The seed of its checksums.
    seed: u64,
    families: Vec<FamilyParts>,
    is_damaged: AtomicBool,
}

/// An open summary. Its copies share the file, and what is loaded.
#[derive(Clone, Debug)]
pub(super) struct Summary {
    shared: Arc<SummaryFile>,
    /// The first groups of parts. Keys are hashes, so no part is needed more often than another.
    loaded: Vec<Arc<[Part]>>,
}

impl Summary {
    fn new(file: Option<PagedFile>, seed: u64, families: Vec<FamilyParts>) -> Self {
        let shared = SummaryFile { file, seed, families, is_damaged: AtomicBool::new(false) };
        Self { shared: Arc::new(shared), loaded: Vec::new() }
    }

    /// Stands in for a missing summary, with the first fences of the parts that it would have.
    pub(super) fn without_file(
        sections: &[Section],
        fences: impl Iterator<Item = Vec<Fence>>,
    ) -> Self {
        Self::new(None, 0, FamilyParts::of_all(sections, fences))
    }

    pub(super) fn file(&self) -> Option<&PagedFile> {
        self.shared.file.as_ref()
    }

    /// Reads the head. `None` if the file is damaged, or is that of another run.
    ///
    /// # Errors
    /// While only TiKV has the head, and does not answer.
    pub(super) fn open(
        file: PagedFile,
        info: RunInfo,
        seed: u64,
    ) -> io::Result<Option<(Vec<Section>, Self)>> {
        let mut outage = Ok(());
        let read = |bytes: &mut [u8], at| match file.read(bytes, at, Wait::Allowed) {
            Err(error) if is_unreachable(&error) => {
                outage = Err(error);
                None
            }
            result => result.ok(),
        };
        let opened = Self::read_head(&file, info, seed, read);
        outage.map(|()| opened)
    }

    fn read_head(
        file: &PagedFile,
        info: RunInfo,
        seed: u64,
        mut read: impl FnMut(&mut [u8], u64) -> Option<()>,
    ) -> Option<(Vec<Section>, Self)> {
        let mut end = [[0; 8]; 2];
        let end_at = file.length().ok()?.checked_sub(size_of_val(&end) as u64)?;
        read(end.as_flattened_mut(), end_at)?;
        let [length, hash] = end.map(u64::from_be_bytes);
        // A damaged length must not cause a large allocation: a head has less than a fence for each page.
        let length_max = PART_BYTES as u64 + info.pages * size_of::<Fence>() as u64;
        let head_at = end_at.checked_sub(length).filter(|_| length <= length_max)?;
        let mut head = vec![0; length as usize];
        read(&mut head, head_at)?;
        let mut reader = Reader::new("head of a summary", head.strip_prefix(TAG)?);
        if xxh3_64_with_seed(&head, seed) != hash || reader.u64().ok()? != info.checksum {
            return None;
        }
        let mut sections = Vec::new();
        let mut fences = Vec::new();
        for family in Family::ALL {
            let section = Section::after(&sections, reader.u64().ok()?, reader.u64().ok()?);
            let parts = section.pages.div_ceil(pages_per_part(family)) as usize;
            fences.push(reader.raw(parts * size_of::<Fence>()).ok()?.as_chunks().0.to_vec());
            sections.push(section);
        }
        let families = FamilyParts::of_all(&sections, fences.into_iter());
        Some((sections, Self::new(Some(file.clone()), seed, families)))
    }

    /// The pages of a family that may have entries within bounds. `hash` is that of their only key, if they have one.
    ///
    /// # Errors
    /// Only with [`Wait::Never`], or while TiKV does not answer.
    pub(super) fn pages(
        &self,
        family: Family,
        bounds: &Bounds,
        hash: Option<u64>,
        wait: Wait,
    ) -> io::Result<Range<u64>> {
        let parts = fence::covering(&self.shared.families[family as usize].fences, bounds);
        if parts.is_empty() {
            return Ok(0..0);
        }
        let first = self.pages_in(family, parts.start, bounds, hash, wait)?;
        if parts.len() == 1 {
            return Ok(first);
        }
        let start =
            if first.is_empty() { self.covered(family, parts.start).end } else { first.start };
        Ok(start..self.pages_in(family, parts.end - 1, bounds, hash, wait)?.end)
    }

    /// The pages that a part of a family covers.
    fn covered(&self, family: Family, part: usize) -> Range<u64> {
        let start = part as u64 * pages_per_part(family);
        start..self.shared.families[family as usize].pages.min(start + pages_per_part(family))
    }

    /// Like [`Self::pages`], for one part. An empty result begins where the part does.
    fn pages_in(
        &self,
        family: Family,
        part: usize,
        bounds: &Bounds,
        hash: Option<u64>,
        wait: Wait,
    ) -> io::Result<Range<u64>> {
        let covered = self.covered(family, part);
        let number = self.shared.families[family as usize].first + part;
        let search = |part: &Part| {
            let filter = part[filter_bytes(family)].as_chunks().0;
            if hash.is_some_and(|hash| !filter::may_have(filter, hash)) {
                return covered.start..covered.start;
            }
            let pages = fence::covering(fences_in(part, &covered), bounds);
            covered.start + pages.start as u64..covered.start + pages.end as u64
        };
        if let Some(group) = self.loaded.get(number / GROUP_PARTS) {
            return Ok(search(&group[number % GROUP_PARTS]));
        }
        let mut part = [[0; PART_BYTES]];
        match self.read(number, &mut part, wait) {
            Ok(()) => Ok(search(&part[0])),
            Err(error) if wait == Wait::Never || is_unreachable(&error) => Err(error),
            Err(_) => Ok(covered),
        }
    }

    /// Reads consecutive parts, and records if they are damaged.
    fn read(&self, first: usize, parts: &mut [Part], wait: Wait) -> io::Result<()> {
        let SummaryFile { file, seed, .. } = &*self.shared;
        let file = file.as_ref().ok_or(io::ErrorKind::NotFound)?;
        let read = file.read(parts.as_flattened_mut(), (first * PART_BYTES) as u64, wait);
        let is_intact = |(number, part): (u64, &Part)| part[..4] == checksum(*seed, number, part);
        let checked = read.and_then(|()| {
            let are_intact = (first as u64..).zip(parts.iter()).all(is_intact);
            if are_intact { Ok(()) } else { Err(io::ErrorKind::InvalidData.into()) }
        });
        if wait == Wait::Allowed && checked.as_ref().is_err_and(|error| !is_unreachable(error)) {
            self.note_damage();
        }
        checked
    }

    pub(super) fn note_damage(&self) {
        self.shared.is_damaged.store(true, Relaxed);
    }

    pub(super) fn is_damaged(&self) -> bool {
        self.shared.is_damaged.load(Relaxed)
    }

    fn parts(&self) -> usize {
        self.shared.families.iter().map(|parts| parts.fences.len()).sum()
    }

    pub(super) fn groups(&self) -> usize {
        self.parts().div_ceil(GROUP_PARTS)
    }

    pub(super) fn loaded_groups(&self) -> usize {
        self.loaded.len()
    }

    pub(super) fn read_group(&self, group: usize) -> io::Result<Vec<Part>> {
        let first = group * GROUP_PARTS;
        let mut parts = vec![[0; PART_BYTES]; GROUP_PARTS.min(self.parts() - first)];
        self.read(first, &mut parts, Wait::Allowed)?;
        Ok(parts)
    }

    /// A copy that has so many groups loaded, or those before a damaged one.
    pub(super) fn with_loaded(&self, groups: usize) -> Self {
        let mut loaded: Vec<_> = self.loaded.iter().take(groups).cloned().collect();
        let missing = loaded.len()..groups;
        loaded.extend(missing.map_while(|group| self.read_group(group).ok().map(Arc::from)));
        Self { shared: Arc::clone(&self.shared), loaded }
    }

    /// The memory of its head.
    pub(super) fn head_bytes(&self) -> u64 {
        (self.parts() * size_of::<Fence>()) as u64
    }

    /// The size of its parts.
    pub(super) fn part_bytes(&self) -> u64 {
        (self.parts() * PART_BYTES) as u64
    }

    /// The fences of all pages of a family in order, those of some parts at a time.
    pub(super) fn fences(&self, family: Family) -> impl Iterator<Item = io::Result<Vec<Fence>>> {
        let FamilyParts { first, fences, .. } = &self.shared.families[family as usize];
        (0..fences.len()).step_by(GROUP_PARTS).map(move |start| {
            let mut parts = vec![[0; PART_BYTES]; GROUP_PARTS.min(fences.len() - start)];
            self.read(first + start, &mut parts, Wait::Allowed)?;
            let of_part = |(number, part)| fences_in(part, &self.covered(family, number));
            Ok((start..).zip(&parts).flat_map(of_part).copied().collect())
        })
    }

    /// Completes the file of a [`SummaryWriter`].
    pub(super) fn write_head(&self, sections: &[Section], run_checksum: u64) -> io::Result<()> {
        let SummaryFile { file, seed, families, .. } = &*self.shared;
        let file = file.as_ref().expect("a writer has made the file");
        let mut head = Writer::tagged(TAG);
        head.u64(run_checksum);
        for (section, parts) in sections.iter().zip(families) {
            head.u64(section.entries).u64(section.pages).raw(parts.fences.as_flattened());
        }
        let mut head = head.finish();
        head.extend(
            [head.len() as u64, xxh3_64_with_seed(&head, *seed)].map(u64::to_be_bytes).concat(),
        );
        crate::index::write_synced(file.local(), &head, self.part_bytes())?;
        file.finish_to(self.part_bytes() + head.len() as u64)
    }
}

fn fences_in<'a>(part: &'a Part, covered: &Range<u64>) -> &'a [Fence] {
    &part[FENCES_AT..].as_chunks().0[..(covered.end - covered.start) as usize]
}

/// Writes the parts of a summary, one family after the other.
pub(super) struct SummaryWriter {
    file: Appender,
    seed: u64,
    /// The families that have ended.
    families: Vec<FamilyParts>,
    current: FamilyParts,
    /// The part of the last page that has begun.
    part: Option<Box<Part>>,
}

impl SummaryWriter {
    pub(super) fn create(
        run: &Path,
        pager: Option<&Arc<Pager>>,
        seed: u64,
    ) -> Result<Self, StoreError> {
        let path = path_beside(run);
        // Reads may go on in the earlier file.
        let file =
            Appender::create(&path, pager, Residence::Kept).map_err(io_error("making", &path))?;
        Ok(Self { file, seed, families: Vec::new(), current: FamilyParts::default(), part: None })
    }

    fn family(&self) -> Family {
        Family::ALL[self.families.len()]
    }

    pub(super) fn begin_page(&mut self, first: SortKey) -> io::Result<()> {
        let fence = fence::of(first);
        let in_part = (self.current.pages % pages_per_part(self.family())) as usize;
        if in_part == 0 {
            self.end_part()?;
            self.current.fences.push(fence);
        }
        let part = self.part.get_or_insert_with(|| Box::new([0; PART_BYTES]));
        part[FENCES_AT..].as_chunks_mut().0[in_part] = fence;
        self.current.pages += 1;
        Ok(())
    }

    /// Adds the hash of a key on the page that has begun last.
    pub(super) fn add_key(&mut self, hash: u64) {
        let bytes = filter_bytes(self.family());
        let part = self.part.as_mut().expect("a page has begun");
        filter::add(part[bytes].as_chunks_mut().0, hash);
    }

    fn end_part(&mut self) -> io::Result<()> {
        let Some(mut part) = self.part.take() else { return Ok(()) };
        let checksum = checksum(self.seed, self.file.length() / PART_BYTES as u64, &part[..]);
        part[..4].copy_from_slice(&checksum);
        self.file.append(&part[..])
    }

    pub(super) fn end_family(&mut self) -> io::Result<()> {
        self.end_part()?;
        let first = self.current.first + self.current.fences.len();
        let mut ended =
            std::mem::replace(&mut self.current, FamilyParts { first, ..FamilyParts::default() });
        ended.fences.shrink_to_fit();
        self.families.push(ended);
        Ok(())
    }

    /// The summary, whose file lacks its head until [`Summary::write_head`].
    pub(super) fn finish(self) -> io::Result<Summary> {
        assert_eq!(self.families.len(), Family::ALL.len(), "a summary covers each family");
        Ok(Summary::new(Some(self.file.finish()?), self.seed, self.families))
    }
}
