//! Checksums for the pieces of a large file, so that a search checks only what it reads.
//!
//! tantivy's format has one checksum for a whole file. So `NAME.sums` beside it has the CRC-32 of each piece, in four
//! bytes, little-endian. It is only a shortcut, and is synced only with TiKV: if it is missing or wrong, the whole file is compared
//! with tantivy's checksum, and the sums are written again.

use std::{
    fs::{self, File},
    io::{self, Write},
    ops::Range,
    os::unix::fs::FileExt,
    path::{Path, PathBuf},
    sync::{
        Arc, OnceLock,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
};

use cairn_store::paged::remove_paged_file;
use parking_lot::Mutex;

use super::{
    access::Access,
    files::{CheckError, SUMS_SUFFIX, read_checked},
};

/// A page of the disk. A file of one piece has no sums, and is checked whole.
pub(super) const PIECE_BYTES: usize = 4096;
pub(super) const SUM_BYTES: usize = 4;
/// The most pieces of one read.
const READ_PIECES_MAX: usize = 256;

/// Computes the sums of a file from its bytes.
#[derive(Default)]
pub(super) struct PieceSums {
    sums: Vec<u8>,
    piece: crc32fast::Hasher,
    length: usize,
}

impl PieceSums {
    pub(super) fn update(&mut self, mut bytes: &[u8]) {
        while !bytes.is_empty() {
            let space = PIECE_BYTES - self.length % PIECE_BYTES;
            let (part, rest) = bytes.split_at(bytes.len().min(space));
            self.piece.update(part);
            self.length += part.len();
            if part.len() == space {
                self.end_piece();
            }
            bytes = rest;
        }
    }

    /// Stores the sums beside their file. Returns the file that it has written, if one was needed.
    pub(super) fn save(mut self, file: &Path) -> io::Result<Option<File>> {
        if self.length <= PIECE_BYTES {
            return Ok(None);
        }
        if !self.length.is_multiple_of(PIECE_BYTES) {
            self.end_piece();
        }
        let path = sums_path(file);
        match fs::read(&path) {
            Ok(stored) if stored == self.sums => return Ok(None),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            // A paged file never changes.
            Ok(_) | Err(_) => remove_paged_file(&path)?,
        }
        let mut file = File::create(path)?;
        file.write_all(&self.sums).map(|()| Some(file))
    }

    fn end_piece(&mut self) {
        self.sums.extend(std::mem::take(&mut self.piece).finalize().to_le_bytes());
    }
}

/// Compares a file on the disk with tantivy's checksum, and writes its sums if it is intact.
pub(super) fn check_whole(
    path: &Path,
    access: &Access,
    should_continue: &dyn Fn() -> bool,
) -> Result<(), CheckError> {
    let mut sums = PieceSums::default();
    let open = |path: &Path| access.open_uncached(path);
    read_checked(path.to_owned(), &open, should_continue, &mut |bytes| sums.update(bytes))?;
    #[cfg(test)]
    super::files::count_read(path, sums.length);
    // Ignore an error: the next start checks the whole file.
    let _ = sums.save(path);
    Ok(())
}

/// Whether whole pieces have these sums.
pub(super) fn match_sums(bytes: &[u8], sums: Vec<[u8; SUM_BYTES]>) -> bool {
    bytes.chunks(PIECE_BYTES).map(|piece| crc32fast::hash(piece).to_le_bytes()).eq(sums)
}

pub(super) fn sums_path(file: &Path) -> PathBuf {
    let mut path = file.as_os_str().to_owned();
    path.push(SUMS_SUFFIX);
    path.into()
}

/// The length of a file, if it has sums for that length.
pub(super) fn length_with_sums(path: &Path) -> Option<usize> {
    let length_of = |path: &Path| usize::try_from(fs::metadata(path).ok()?.len()).ok();
    let length = length_of(path).filter(|length| *length > PIECE_BYTES)?;
    (length_of(&sums_path(path))? == length.div_ceil(PIECE_BYTES) * SUM_BYTES).then_some(length)
}

/// A file whose pieces are checked when they are first read.
#[derive(Debug)]
pub(super) struct PiecewiseFile {
    path: PathBuf,
    length: usize,
    /// A bit for each piece, which is set once it has matched its sum.
    matched: Vec<AtomicU64>,
    /// The result of [`check_whole`], which decides after a mismatch.
    is_intact: OnceLock<bool>,
    /// The files are open only during a check, unless they are about to be removed.
    kept_open: Mutex<Option<Arc<OpenFiles>>>,
}

#[derive(Debug)]
struct OpenFiles {
    content: File,
    sums: File,
}

impl PiecewiseFile {
    /// `None` unless the file has sums for its length.
    pub(super) fn new(path: &Path) -> Option<Self> {
        let length = length_with_sums(path)?;
        let pieces = length.div_ceil(PIECE_BYTES);
        Some(Self {
            path: path.to_owned(),
            length,
            matched: (0..pieces.div_ceil(64)).map(|_| AtomicU64::new(0)).collect(),
            is_intact: OnceLock::new(),
            kept_open: Mutex::default(),
        })
    }

    /// Fails unless a range of bytes is as it was written.
    pub(super) fn check(&self, range: &Range<usize>) -> io::Result<()> {
        let is_intact = match self.is_intact.get() {
            Some(is_intact) => *is_intact,
            None => match self.matches_sums(range) {
                Ok(true) => true,
                Err(error) if cairn_store::sorted::lacks_resources(&error) => return Err(error),
                Ok(false) | Err(_) => *self
                    .is_intact
                    .get_or_init(|| check_whole(&self.path, &Access::new(None), &|| true).is_ok()),
            },
        };
        if is_intact {
            return Ok(());
        }
        let why = format!("{} does not match its checksum", self.path.display());
        Err(io::Error::new(io::ErrorKind::InvalidData, why))
    }

    /// Lets searches go on checking the file after it is removed.
    pub(super) fn keep_open(&self) {
        let files = self.open().ok();
        *self.kept_open.lock() = files;
    }

    /// The pieces are read and not mapped, because a disk error in a mapped file would end the process.
    fn matches_sums(&self, range: &Range<usize>) -> io::Result<bool> {
        if range.end > self.length {
            return Ok(false);
        }
        let end = range.end.div_ceil(PIECE_BYTES);
        let is_new =
            |piece: &usize| self.matched[piece / 64].load(Relaxed) & (1 << (piece % 64)) == 0;
        let mut next = range.start / PIECE_BYTES;
        while let Some(first) = (next..end).find(is_new) {
            next =
                first + 1 + (first + 1..end).take(READ_PIECES_MAX - 1).take_while(is_new).count();
            let files = self.open()?;
            let start = first * PIECE_BYTES;
            let mut bytes = vec![0; self.length.min(next * PIECE_BYTES) - start];
            files.content.read_exact_at(&mut bytes, start as u64)?;
            #[cfg(test)]
            super::files::count_read(&self.path, bytes.len());
            let mut sums = vec![[0; SUM_BYTES]; next - first];
            files.sums.read_exact_at(sums.as_flattened_mut(), (first * SUM_BYTES) as u64)?;
            if !match_sums(&bytes, sums) {
                return Ok(false);
            }
            for piece in first..next {
                self.matched[piece / 64].fetch_or(1 << (piece % 64), Relaxed);
            }
        }
        Ok(true)
    }

    fn open(&self) -> io::Result<Arc<OpenFiles>> {
        // The lock keeps the files from being removed meanwhile.
        let kept_open = self.kept_open.lock();
        if let Some(files) = &*kept_open {
            return Ok(Arc::clone(files));
        }
        let content = File::open(&self.path)?;
        Ok(Arc::new(OpenFiles { content, sums: File::open(sums_path(&self.path))? }))
    }
}
