//! The times of the dropped blocks, so that the search for a time needs no block of the backup.
//!
//! ```text
//! entry H = the time of block H in Unix milliseconds (u64) ‖ CRC-32 over its id and that time (u32)
//! entry 0 = the height up to which all entries were written (u64) ‖ CRC-32 over 32 zeros and that height (u32)
//! ```
//!
//! So a missing entry, and that of another branch, count as damaged. Such an entry is written when its header is read.

use std::{
    fs::File,
    io,
    os::unix::fs::FileExt,
    path::{Path, PathBuf},
    sync::OnceLock,
};

use cairn_base::{clock::Stopwatch, files::open_uncached};
use cairn_ledger::{
    block::Header,
    ids::{BlockId, Height},
};
use cairn_store::{StoreError, StoreReader, paged::ResumePoint};
use parking_lot::Mutex;

use super::{ROUND, TieredStore};
use crate::backup::layout::crc;

const FILE: &str = "block-times";
const ENTRY_BYTES: usize = 12;

impl TieredStore {
    /// Adds the times and the erasures of all blocks to a resume point, so that a new volume does not read the backup.
    ///
    /// # Errors
    /// When their files cannot be saved or read.
    pub fn add_to_resume_point(&self, point: &mut ResumePoint) -> Result<(), StoreError> {
        self.erasures.add_to_resume_point(point)?;
        point.add_if_present(&self.times.path)
    }

    /// Takes the times that the node lacks from the backup. Returns whether more blocks are waiting. It leaves out the
    /// rest of a damaged file until the next start or scrub.
    ///
    /// # Errors
    /// When a header cannot be read, or the file cannot be written. The call may be repeated.
    pub fn fill_times(&self) -> Result<bool, StoreError> {
        let dropped_to = self.store.pruned_to();
        let filled = &mut *self.times.filled.lock();
        let filled = filled.get_or_insert_with(|| Filled {
            to: self.times.complete_to().min(dropped_to),
            has_gap: false,
        });
        let before = filled.to;
        let watch = Stopwatch::start();
        while filled.to < dropped_to && watch.elapsed() < ROUND {
            let height = filled.to.next();
            filled.to = match self.record_time(height) {
                Ok(()) => height,
                Err(_) if self.failures.is_damage_at(height) => {
                    filled.has_gap = true;
                    let file = self.files.blocks_beside(height);
                    file.map_or(height, |it| Height(*it.end()).min(dropped_to))
                }
                Err(error) => return Err(error),
            };
        }
        if filled.to > before && !filled.has_gap && filled.to > self.times.complete_to() {
            self.times.set_complete_to(filled.to)?;
        }
        Ok(filled.to < dropped_to)
    }

    /// Checks and syncs the times of the kept blocks up to `wanted`. Returns the height above which they must stay.
    pub(super) fn save_times(&self, wanted: Height) -> Height {
        let saved = &mut *self.times.saved_to.lock();
        *saved = self.store.pruned_to().max(*saved);
        let mut to = *saved;
        let watch = Stopwatch::start();
        while to < wanted && watch.elapsed() < ROUND && self.record_time(to.next()).is_ok() {
            to = to.next();
        }
        if to > *saved && self.times.sync().is_ok() {
            *saved = to;
        }
        if *saved < wanted { *saved } else { Height(u64::MAX) }
    }

    /// The time of a dropped block.
    pub(super) fn dropped_time(&self, height: Height) -> Result<Option<u64>, StoreError> {
        if let Some(time_ms) = self.recorded_time(height) {
            return Ok(Some(time_ms));
        }
        let header = self.header(height)?;
        // Ignore errors: the next read takes the header again.
        Ok(header.inspect(|it| drop(self.times.put(it))).map(|it| it.time_ms))
    }

    fn recorded_time(&self, height: Height) -> Option<u64> {
        self.times.read(height, self.store.block_tree().id(height).ok()??)
    }

    /// Writes the entry of a block, unless it is intact.
    fn record_time(&self, height: Height) -> Result<(), StoreError> {
        if self.recorded_time(height).is_some() {
            return Ok(());
        }
        self.times.put(&self.header(height)?.ok_or(StoreError::Damaged { height })?)
    }
}

pub(super) struct BlockTimes {
    path: PathBuf,
    /// Opened at the first use.
    file: OnceLock<File>,
    filled: Mutex<Option<Filled>>,
    /// The kept blocks up to this one have durable entries.
    saved_to: Mutex<Height>,
}

/// The dropped blocks that [`TieredStore::fill_times`] has passed.
struct Filled {
    to: Height,
    /// Whether it has left some out.
    has_gap: bool,
}

impl BlockTimes {
    pub(super) fn in_directory(data: &Path) -> Self {
        let (file, filled, saved_to) = Default::default();
        Self { path: data.join(FILE), file, filled, saved_to }
    }

    /// Begins to fill the file again, which reads each entry and writes the damaged ones.
    pub(super) fn check_all(&self) {
        // So that it is read from the disk. Entries that cannot be read count as damaged.
        let _ = open_uncached(&self.path);
        *self.filled.lock() = Some(Filled { to: Height(0), has_gap: false });
    }

    /// Writes the entry of a verified block.
    pub(super) fn put(&self, header: &Header) -> Result<(), StoreError> {
        self.write(header.height, header.id(), header.time_ms)
    }

    fn complete_to(&self) -> Height {
        // A file that was cut has lost entries.
        let entries = self.with(|it| Ok(it.metadata()?.len() / ENTRY_BYTES as u64)).unwrap_or(0);
        let stated = self.read(Height(0), BlockId([0; 32])).unwrap_or(0);
        Height(stated.min(entries.saturating_sub(1)))
    }

    fn set_complete_to(&self, Height(height): Height) -> Result<(), StoreError> {
        self.sync()?;
        self.write(Height(0), BlockId([0; 32]), height)
    }

    fn sync(&self) -> Result<(), StoreError> {
        self.with(File::sync_data)
    }

    /// `None` without an intact entry for the block with this id.
    fn read(&self, Height(height): Height, block: BlockId) -> Option<u64> {
        let mut found = [0; ENTRY_BYTES];
        self.with(|it| it.read_exact_at(&mut found, height * ENTRY_BYTES as u64)).ok()?;
        let value = u64::from_be_bytes(*found.first_chunk()?);
        (entry(block, value) == found).then_some(value)
    }

    fn write(&self, Height(height): Height, block: BlockId, value: u64) -> Result<(), StoreError> {
        self.with(|it| it.write_all_at(&entry(block, value), height * ENTRY_BYTES as u64))
    }

    fn with<T>(&self, work: impl FnOnce(&File) -> io::Result<T>) -> Result<T, StoreError> {
        let open =
            || File::options().create(true).truncate(false).read(true).write(true).open(&self.path);
        let done = match self.file.get() {
            Some(file) => work(file),
            None => open().and_then(|file| work(self.file.get_or_init(|| file))),
        };
        done.map_err(|source| StoreError::Io {
            doing: "using",
            path: self.path.display().to_string(),
            source,
        })
    }
}

fn entry(block: BlockId, value: u64) -> Vec<u8> {
    let value = value.to_be_bytes();
    let checksum = crc(&[&block.0[..], &value[..]].concat());
    [&value[..], &checksum.to_be_bytes()[..]].concat()
}
