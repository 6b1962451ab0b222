//! A file whose first pages may be only in TiKV.

use std::{
    ffi::OsString,
    fs::File,
    io,
    ops::Range,
    os::unix::fs::{FileExt, MetadataExt},
    path::Path,
    sync::{
        Arc, Weak,
        atomic::{AtomicU64, Ordering::SeqCst},
    },
};

use cairn_base::{files::open_uncached, pace::Pace};
use cairn_ledger::planted;
use parking_lot::{Mutex, RwLock};

use super::{
    FileId, LOG_TARGET, Pager, STEP_PAGES,
    batch::Caching,
    extent::{Extent, PAGE_BYTES, missing_page},
    local::{Wait, punch_hole, read_at},
    map::{PageMap, remove_paged_file},
};

/// Whether the pages of a file may leave the volume.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Residence {
    /// They are evicted when the cache is full. Such a file must not be mapped into memory.
    Evictable,
    /// They are uploaded only for resume points. A new volume fetches them in the background.
    Kept,
}

/// An open file whose bytes never change once they are [finished](Self::finish_to). Without a pager it is an ordinary
/// file. Its clones share the file.
#[derive(Clone)]
pub struct PagedFile {
    file: Arc<File>,
    paging: Option<Arc<Paging>>,
    caching: Caching,
}

/// What all handles of a file share.
pub(super) struct Paging {
    pager: Arc<Pager>,
    file: Arc<File>,
    directory: Arc<File>,
    name: OsString,
    pub(super) residence: Residence,
    /// The number of whole pages that never change.
    finished: AtomicU64,
    /// The pages from this one on are not evicted.
    first_kept: AtomicU64,
    /// Reads of the volume hold this lock, so that their pages are not evicted meanwhile.
    map: RwLock<PageMap>,
    /// Locked while pages are moved. It says whether this process has made the last extent, and so may add to it.
    owns_last_extent: Mutex<bool>,
}

impl std::fmt::Debug for PagedFile {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("PagedFile").field("file", &self.file).finish_non_exhaustive()
    }
}

fn id_of(file: &File) -> io::Result<FileId> {
    file.metadata().map(|metadata| (metadata.dev(), metadata.ino()))
}

impl PagedFile {
    /// Opens a file that never changes again.
    ///
    /// # Errors
    /// When the file or its map cannot be read.
    pub fn open(path: &Path, pager: Option<&Arc<Pager>>, residence: Residence) -> io::Result<Self> {
        let file = File::options().read(true).write(pager.is_some()).open(path)?;
        let file = Self::new(file, path, pager, residence)?;
        file.finish_to(file.length()?)?;
        Ok(file)
    }

    /// Makes an empty file in place of whatever has its name.
    ///
    /// # Errors
    /// Those of the file system.
    pub fn create(
        path: &Path,
        pager: Option<&Arc<Pager>>,
        residence: Residence,
    ) -> io::Result<Self> {
        remove_paged_file(path)?;
        let file = File::options().read(true).write(true).create_new(true).open(path)?;
        Self::new(file, path, pager, residence)
    }

    /// Takes a file that is open for reading and writing, and may still grow.
    ///
    /// # Errors
    /// When its map cannot be read.
    pub fn new(
        file: File,
        path: &Path,
        pager: Option<&Arc<Pager>>,
        residence: Residence,
    ) -> io::Result<Self> {
        let file = Arc::new(file);
        let paging = pager.map(|pager| pager.register(&file, path, residence)).transpose()?;
        let file = paging.as_ref().map_or(file, |paging| Arc::clone(&paging.file));
        Ok(Self { file, paging, caching: Caching::On })
    }

    /// A handle for a check of the file at `path`. It reads from the disk and from TiKV, and not from their caches.
    ///
    /// # Errors
    /// When the file is missing.
    pub fn uncached(&self, path: &Path) -> io::Result<Self> {
        Ok(Self { file: open_uncached(path)?.into(), caching: Caching::Off, ..self.clone() })
    }

    /// The file on the volume, for writes behind the finished bytes.
    pub fn local(&self) -> &File {
        &self.file
    }

    /// Its length, with the evicted pages.
    ///
    /// # Errors
    /// Those of the file system.
    pub fn length(&self) -> io::Result<u64> {
        Ok(self.file.metadata()?.len())
    }

    /// The bytes at its beginning that only TiKV has.
    pub fn evicted_bytes(&self) -> u64 {
        self.paging.as_ref().map_or(0, |paging| paging.evicted_bytes())
    }

    /// Promises that the first bytes are written, and never change. The number never falls while the file is open. It
    /// may be lower than in an earlier process, whose later pages are then forgotten.
    ///
    /// # Errors
    /// When the map has to be changed, and cannot be.
    pub fn finish_to(&self, bytes: u64) -> io::Result<()> {
        let Some(paging) = &self.paging else { return Ok(()) };
        let pages = bytes / PAGE_BYTES;
        if paging.finished.fetch_max(pages, SeqCst) <= pages && paging.map.read().uploaded() > pages
        {
            let mut owns_last_extent = paging.owns_last_extent.lock();
            let mut map = paging.map.read().clone();
            // Another thread may have finished and uploaded more meanwhile.
            if map.uploaded() > paging.finished.load(SeqCst) {
                map.truncate(paging.finished.load(SeqCst));
                *owns_last_extent = false;
                paging.save(map)?;
            }
        }
        Ok(())
    }

    /// Keeps the bytes from an offset on from being evicted, such as those that are needed to open the file.
    pub fn keep_from(&self, offset: u64) {
        if let Some(paging) = &self.paging {
            paging.first_kept.store(offset / PAGE_BYTES, SeqCst);
        }
    }

    /// Reads exactly these bytes.
    ///
    /// # Errors
    /// [`super::is_unreachable`] tells an outage of TiKV. A page that TiKV has lost or changed is
    /// [`io::ErrorKind::InvalidData`].
    pub fn read(&self, bytes: &mut [u8], at: u64, wait: Wait) -> io::Result<()> {
        let Some(paging) = &self.paging else { return read_at(&self.file, bytes, at, wait) };
        let map = paging.map.read();
        let evicted = (map.evicted * PAGE_BYTES).saturating_sub(at).min(bytes.len() as u64);
        let (front, back) = bytes.split_at_mut(evicted as usize);
        if !back.is_empty() {
            read_at(&self.file, back, at + evicted, wait)?;
        }
        if front.is_empty() {
            return Ok(());
        }
        let pages = map.pages(at / PAGE_BYTES..(at + evicted).div_ceil(PAGE_BYTES));
        drop(map);
        let contents = paging.pager.read_pages(&pages, wait, self.caching)?.concat();
        front.copy_from_slice(&contents[(at % PAGE_BYTES) as usize..][..front.len()]);
        Ok(())
    }

    /// Brings all its pages back to the volume. Those of a [kept](Residence::Kept) file then stay.
    ///
    /// # Errors
    /// Those of [`Self::read`], and of the file system.
    pub fn fetch_all(&self) -> io::Result<()> {
        while self.paging.as_ref().map_or(Ok(false), |paging| paging.fetch_step())? {}
        Ok(())
    }

    /// Uploads the whole pages among the first bytes, which are finished, and returns their extents. `None` without a
    /// pager. `check` is called before each step, and may end the upload.
    pub(super) fn upload_to(
        &self,
        bytes: u64,
        check: &dyn Fn() -> io::Result<()>,
    ) -> io::Result<Option<Vec<Extent>>> {
        let Some(paging) = &self.paging else { return Ok(None) };
        let pages = bytes / PAGE_BYTES;
        assert!(pages <= paging.finished.load(SeqCst), "only finished pages are uploaded");
        loop {
            let mut owns_last_extent = paging.owns_last_extent.lock();
            let mut map = paging.map.read().clone();
            if map.uploaded() >= pages {
                map.truncate(pages);
                return Ok(Some(map.extents));
            }
            check()?;
            let end = pages.min(map.uploaded() + STEP_PAGES);
            paging.save(paging.upload_step(&mut owns_last_extent, end)?)?;
        }
    }
}

/// For code that reads and writes any file. A read is whole or fails, and may wait.
impl FileExt for PagedFile {
    fn read_at(&self, bytes: &mut [u8], at: u64) -> io::Result<usize> {
        self.read(bytes, at, Wait::Allowed).map(|()| bytes.len())
    }

    fn write_at(&self, bytes: &[u8], at: u64) -> io::Result<usize> {
        self.file.write_at(bytes, at)
    }
}

impl Pager {
    fn register(
        self: &Arc<Self>,
        file: &Arc<File>,
        path: &Path,
        residence: Residence,
    ) -> io::Result<Arc<Paging>> {
        let id = id_of(file)?;
        let mut files = self.files.lock();
        if let Some(paging) = files.get(&id).and_then(Weak::upgrade) {
            return Ok(paging);
        }
        let directory = self.open_directory(&path.with_file_name("."))?;
        let name = path.file_name().ok_or(io::ErrorKind::InvalidInput)?.to_owned();
        let map = PageMap::read(&directory, &name)?;
        // A crash may have come between the map and the hole. Ignore errors: the pages then only waste space.
        let _ = punch_hole(file, map.evicted * PAGE_BYTES);
        let paging = Arc::new(Paging {
            pager: Arc::clone(self),
            file: Arc::clone(file),
            directory,
            name,
            residence,
            finished: AtomicU64::new(0),
            first_kept: AtomicU64::new(u64::MAX),
            map: RwLock::new(map),
            owns_last_extent: Mutex::new(false),
        });
        files.insert(id, Arc::downgrade(&paging));
        Ok(paging)
    }

    /// The files of a directory share one handle of it.
    fn open_directory(&self, path: &Path) -> io::Result<Arc<File>> {
        let opened = Arc::new(File::open(path)?);
        let mut directories = self.directories.lock();
        directories.retain(|_, directory| directory.strong_count() > 0);
        let known = directories.entry(id_of(&opened)?).or_default();
        Ok(known.upgrade().unwrap_or_else(|| {
            *known = Arc::downgrade(&opened);
            opened
        }))
    }
}

impl Paging {
    pub(super) fn evicted_bytes(&self) -> u64 {
        self.map.read().evicted * PAGE_BYTES
    }

    /// The finished bytes on the volume that may leave it. A removed file leaves with its last handle.
    pub(super) fn evictable_bytes(&self) -> u64 {
        if self.residence == Residence::Kept || self.is_removed() {
            return 0;
        }
        let pages = self.finished.load(SeqCst).min(self.first_kept.load(SeqCst));
        (pages * PAGE_BYTES).saturating_sub(self.evicted_bytes())
    }

    pub(super) fn extents(&self) -> Vec<Extent> {
        self.map.read().extents.clone()
    }

    fn is_removed(&self) -> bool {
        self.file.metadata().is_ok_and(|metadata| metadata.nlink() == 0)
    }

    fn read_local(&self, pages: &Range<u64>) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; ((pages.end - pages.start) * PAGE_BYTES) as usize];
        self.file.read_exact_at(&mut bytes, pages.start * PAGE_BYTES)?;
        Ok(bytes)
    }

    /// Makes a map durable, and lets reads use it.
    fn save(&self, map: PageMap) -> io::Result<()> {
        // A removed file gets no map, which would keep its keys. Its name may also be that of another file by now.
        if !self.is_removed() {
            let written = map.write(&self.directory, &self.name);
            if self.is_removed() {
                PageMap::remove(&self.directory, &self.name);
            } else {
                written?;
            }
        }
        *self.map.write() = map;
        Ok(())
    }

    /// Uploads the pages before `end`. Returns the map with them, which the caller saves.
    fn upload_step(&self, owns_last_extent: &mut bool, end: u64) -> io::Result<PageMap> {
        let takes_foreign_extent = planted!(ExtentOfOtherProcess) && self.map.read().uploaded() > 0;
        if !*owns_last_extent && !takes_foreign_extent {
            // From now on the search for garbage sees the extent.
            self.map.write().extents.push(Extent::empty());
            *owns_last_extent = true;
        }
        let mut map = self.map.read().clone();
        let pages = map.uploaded()..end;
        let last = map.extents.last_mut().expect("this process has added an extent");
        self.pager.pages.append(last, &self.read_local(&pages)?)?;
        last.pages += pages.end - pages.start;
        Ok(map)
    }

    /// Uploads those of some uploaded pages again that TiKV lacks. The volume has them all.
    fn repair_uploaded(&self, numbers: Range<u64>) -> io::Result<()> {
        let pages = self.map.read().pages(numbers.clone());
        let contents = self.pager.fetch(&pages, Caching::Off)?;
        if contents.iter().all(Option::is_some) {
            return Ok(());
        }
        let path = Path::new(&self.name).display();
        tracing::warn!(target: LOG_TARGET, %path, "TiKV has lost or changed pages of a file: they are written again");
        let bytes = self.read_local(&numbers)?;
        let pages = pages.into_iter().zip(bytes.chunks(PAGE_BYTES as usize)).zip(contents);
        let lost = pages.filter_map(|(page, content)| content.is_none().then_some(page));
        self.pager.pages.put(lost)
    }

    /// Evicts its first pages on the volume. Returns false if it has none.
    pub(super) fn evict_step(&self) -> io::Result<bool> {
        let mut owns_last_extent = self.owns_last_extent.lock();
        let mut map = self.map.read().clone();
        let end = map.evicted + STEP_PAGES.min(self.evictable_bytes() / PAGE_BYTES);
        if end == map.evicted {
            return Ok(false);
        }
        // TiKV may have lost pages since their upload for a resume point.
        if !planted!(EvictedUnchecked) {
            self.repair_uploaded(map.evicted..end.min(map.uploaded()))?;
        }
        if map.uploaded() < end {
            map = self.upload_step(&mut owns_last_extent, end)?;
        }
        self.save(PageMap { evicted: end, ..map })?;
        punch_hole(&self.file, end * PAGE_BYTES).map(|()| true)
    }

    /// Brings its last evicted pages back to the volume. Returns false if it has none.
    pub(super) fn fetch_step(&self) -> io::Result<bool> {
        let _moving = self.owns_last_extent.lock();
        let map = self.map.read().clone();
        if map.evicted == 0 || self.is_removed() {
            return Ok(false);
        }
        let first = map.evicted.saturating_sub(STEP_PAGES);
        let contents = self.pager.fetch(&map.pages(first..map.evicted), Caching::Off)?;
        let contents: Vec<_> =
            contents.into_iter().collect::<Option<_>>().ok_or_else(missing_page)?;
        self.file.write_all_at(&contents.concat(), first * PAGE_BYTES)?;
        self.file.sync_data()?;
        self.save(PageMap { evicted: first, ..map }).map(|()| true)
    }

    /// See [`Pager::scrub`].
    pub(super) fn scrub(&self, pace: &Pace<'_>) -> io::Result<()> {
        let mut next = 0;
        loop {
            let moving = self.owns_last_extent.lock();
            let map = self.map.read().clone();
            let first = next.max(map.evicted);
            next = map.uploaded().min(first + STEP_PAGES);
            if next <= first || self.is_removed() {
                return Ok(());
            }
            self.repair_uploaded(first..next)?;
            drop(moving);
            if !pace.has_read((next - first) * PAGE_BYTES) {
                return Ok(());
            }
        }
    }
}
