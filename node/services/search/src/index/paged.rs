//! The files of segments when the store has a [`Pager`], which moves their pages into TiKV.
//!
//! Such a file has holes, so it is read and never mapped. Each read is compared with the sums of its
//! [`pieces`](super::pieces), because a file whose map is lost reads as zeros. Memory has only what opens a segment,
//! and a few *windows*: the bytes that were read last.

use std::{
    cell::Cell,
    collections::{HashMap, VecDeque},
    io::{self, Write},
    ops::Range,
    path::{Path, PathBuf},
    sync::{Arc, Weak},
};

use cairn_store::{
    paged::{PagedFile, Pager, Residence, Wait, is_unreachable},
    sorted::lacks_resources,
};
use parking_lot::Mutex;
use tantivy::{
    HasLen,
    directory::{AntiCallToken, FileHandle, OwnedBytes, TerminatingWrite},
};

use super::{
    IndexState,
    files::{CheckError, Defect, check_file},
    pieces::{PIECE_BYTES, PieceSums, SUM_BYTES, match_sums, sums_path},
};

/// A merge reads a file from its beginning on, in small parts. Each of its windows is twice the last, up to this size.
const WINDOW_BYTES_MAX: usize = 512 * 1024;
const WINDOWS_MAX: usize = 32;
/// A larger read is divided, because its pages are copied several times.
const READ_BYTES_MAX: usize = 8 << 20;
/// After so many bytes, a writer lets the pager evict them.
const WRITE_STEP_BYTES: u64 = 1 << 20;
/// See [`with_small_reads`].
const SMALL_READ_BYTES_MAX: usize = 256 * 1024;

thread_local! {
    /// Within [`with_small_reads`]: whether a read was refused.
    static HAS_REFUSED: Cell<Option<bool>> = const { Cell::new(None) };
    static IS_OPENING: Cell<bool> = const { Cell::new(false) };
}

/// Runs code that opens a part of a segment. What it reads stays in memory while the segment exists. tantivy holds
/// those bytes anyway, but reads them again after each commit, which must not wait for TiKV.
pub(super) fn opening<T>(open: impl FnOnce() -> T) -> T {
    struct Reset(bool);
    impl Drop for Reset {
        fn drop(&mut self) {
            IS_OPENING.set(self.0);
        }
    }
    let _reset = Reset(IS_OPENING.replace(true));
    open()
}

/// Runs a read, and returns `None` if it needs a large range of evicted bytes.
pub(super) fn with_small_reads<T>(read: impl FnOnce() -> T) -> Option<T> {
    struct Reset;
    impl Drop for Reset {
        fn drop(&mut self) {
            HAS_REFUSED.set(None);
        }
    }
    let _reset = Reset;
    HAS_REFUSED.set(Some(false));
    Some(read()).filter(|_| HAS_REFUSED.get() == Some(false))
}

/// The open files of an index. The pager evicts only open files.
#[derive(Debug)]
pub(super) struct PagedFiles {
    /// `None` after the node has changed to the embedded store.
    pager: Option<Arc<Pager>>,
    state: Weak<IndexState>,
    open: Mutex<HashMap<PathBuf, Arc<SegmentFile>>>,
    windows: Arc<Mutex<VecDeque<Window>>>,
}

#[derive(Clone, Debug)]
struct Window {
    path: Arc<Path>,
    range: Range<usize>,
    bytes: OwnedBytes,
}

#[derive(Debug)]
struct SegmentFile {
    path: Arc<Path>,
    content: PagedFile,
    length: usize,
    /// A file of one piece has none. It is checked when it is opened.
    sums: Option<PagedFile>,
    /// The reads of [`opening`].
    kept: Mutex<HashMap<Range<usize>, OwnedBytes>>,
    windows: Arc<Mutex<VecDeque<Window>>>,
    state: Weak<IndexState>,
}

struct PagedWriter {
    files: Arc<PagedFiles>,
    path: PathBuf,
    content: PagedFile,
    written: u64,
    sums: PieceSums,
}

impl PagedFiles {
    pub(super) fn new(pager: Option<Arc<Pager>>, state: &Arc<IndexState>) -> Arc<Self> {
        let state = Arc::downgrade(state);
        Arc::new(Self { pager, state, open: Mutex::default(), windows: Arc::default() })
    }

    pub(super) fn open(&self, path: &Path) -> io::Result<Arc<dyn FileHandle>> {
        let mut open = self.open.lock();
        if let Some(file) = open.get(path) {
            return Ok(Arc::<SegmentFile>::clone(file));
        }
        let content = PagedFile::open(path, self.pager.as_ref(), Residence::Evictable)?;
        let length = usize::try_from(content.length()?).map_err(io::Error::other)?;
        let sums = if length > PIECE_BYTES {
            Some(PagedFile::open(&sums_path(path), self.pager.as_ref(), Residence::Kept)?)
        } else {
            let checked = check_file(path.to_owned(), &|_| Ok(content.clone()), &|| true);
            if let Err(CheckError::Damaged(defect)) = checked {
                return Err(report(&self.state, path, damaged(defect.why)));
            }
            None
        };
        let file = Arc::new(SegmentFile {
            path: path.into(),
            content,
            length,
            sums,
            kept: Mutex::default(),
            windows: Arc::clone(&self.windows),
            state: self.state.clone(),
        });
        open.insert(path.to_owned(), Arc::clone(&file));
        Ok(file)
    }

    pub(super) fn create(
        self: &Arc<Self>,
        path: PathBuf,
    ) -> io::Result<impl TerminatingWrite + use<>> {
        self.forget(&path);
        let content = PagedFile::create(&path, self.pager.as_ref(), Residence::Evictable)?;
        let files = Arc::clone(self);
        Ok(PagedWriter { files, path, content, written: 0, sums: PieceSums::default() })
    }

    /// Closes a file, once the searches that use it have ended.
    pub(super) fn forget(&self, path: &Path) {
        self.open.lock().remove(path);
        self.windows.lock().retain(|window| *window.path != *path);
    }
}

fn damaged(why: impl Into<String>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, why.into())
}

/// Has the index checked if an error shows damage. tantivy would only log the error of a merge.
fn report(state: &Weak<IndexState>, path: &Path, error: io::Error) -> io::Error {
    if !is_unreachable(&error)
        && !lacks_resources(&error)
        && let Some(state) = state.upgrade()
    {
        state.report_damage(&Defect { path: path.to_owned(), why: error.to_string() });
    }
    error
}

impl SegmentFile {
    /// Reads whole pieces, and compares them with their sums.
    fn read_pieces(&self, range: &Range<usize>) -> io::Result<OwnedBytes> {
        let mut bytes = vec![0; range.len()];
        let starts = range.clone().step_by(READ_BYTES_MAX);
        for (start, part) in starts.zip(bytes.chunks_mut(READ_BYTES_MAX)) {
            self.content.read(part, start as u64, Wait::Allowed)?;
            let Some(file) = &self.sums else { continue };
            let mut sums = vec![[0; SUM_BYTES]; part.len().div_ceil(PIECE_BYTES)];
            let at = start / PIECE_BYTES * SUM_BYTES;
            file.read(sums.as_flattened_mut(), at as u64, Wait::Allowed)?;
            if !match_sums(part, sums) {
                return Err(damaged("its checksum does not match"));
            }
        }
        Ok(OwnedBytes::new(bytes))
    }

    /// A window that contains a range.
    fn window(&self, range: &Range<usize>) -> io::Result<Window> {
        let start = range.start - range.start % PIECE_BYTES;
        let mut end = range.end;
        let mut windows = self.windows.lock();
        let is_near = |window: &Window| {
            Arc::ptr_eq(&window.path, &self.path)
                && (window.range.start..=window.range.end).contains(&range.start)
        };
        if let Some(near) = windows.iter().position(is_near).and_then(|at| windows.remove(at)) {
            if range.end <= near.range.end {
                windows.push_front(near.clone());
                return Ok(near);
            }
            end = end.max(start + WINDOW_BYTES_MAX.min(2 * near.range.len()));
        }
        drop(windows);
        let range = start..end.next_multiple_of(PIECE_BYTES).min(self.length);
        let window =
            Window { path: Arc::clone(&self.path), bytes: self.read_pieces(&range)?, range };
        if window.range.len() <= WINDOW_BYTES_MAX {
            let mut windows = self.windows.lock();
            windows.push_front(window.clone());
            windows.truncate(WINDOWS_MAX);
        }
        Ok(window)
    }
}

impl FileHandle for SegmentFile {
    fn read_bytes(&self, range: Range<usize>) -> io::Result<OwnedBytes> {
        if range.end > self.length {
            return Err(report(&self.state, &self.path, damaged("its end is missing")));
        }
        if range.is_empty() {
            return Ok(OwnedBytes::empty());
        }
        if let Some(bytes) = self.kept.lock().get(&range) {
            return Ok(bytes.clone());
        }
        if range.len() > SMALL_READ_BYTES_MAX
            && HAS_REFUSED.get().is_some()
            && (range.start as u64) < self.content.evicted_bytes()
        {
            HAS_REFUSED.set(Some(true));
            return Err(io::ErrorKind::WouldBlock.into());
        }
        let window = self.window(&range).map_err(|error| report(&self.state, &self.path, error))?;
        let start = range.start - window.range.start;
        let bytes = window.bytes.slice(start..start + range.len());
        if !IS_OPENING.get() {
            return Ok(bytes);
        }
        // A copy does not keep the rest of the window.
        Ok(self.kept.lock().entry(range).or_insert(OwnedBytes::new(bytes.to_vec())).clone())
    }
}

impl HasLen for SegmentFile {
    fn len(&self) -> usize {
        self.length
    }
}

impl Write for PagedWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let bytes = &bytes[..bytes.len().min(WRITE_STEP_BYTES as usize)];
        let count = self.content.local().write(bytes)?;
        self.sums.update(&bytes[..count]);
        let steps = self.written / WRITE_STEP_BYTES;
        self.written += count as u64;
        if let Some(pager) = &self.files.pager
            && self.written / WRITE_STEP_BYTES > steps
        {
            self.content.finish_to(self.written)?;
            pager.make_room();
        }
        Ok(count)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl TerminatingWrite for PagedWriter {
    fn terminate_ref(&mut self, _: AntiCallToken) -> io::Result<()> {
        self.content.local().sync_data()?;
        // Without its sums, a start would have to fetch the whole file.
        if let Some(sums) = std::mem::take(&mut self.sums).save(&self.path)? {
            sums.sync_data()?;
        }
        self.files.open(&self.path).map(drop)
    }
}
