//! The block log: the only file that is written and synced when a block is committed.
//!
//! Segments are files of a fixed size that are filled with zeros before they are used. So writing a
//! block changes data and no metadata: it takes one fdatasync, and the disk cannot
//! become full in between. The next segment is allocated in the background.
//!
//! Nothing is overwritten. A damaged block is written again at the end of the log, and the file
//! [`places`] has its new position. Erasing and
//! pruning replace or remove whole segments ([`compaction`]).

mod compaction;
pub(super) mod places;
pub(super) mod pruned;
mod reading;
mod relocation;
mod survey;
mod usage;

use std::{
    collections::BTreeMap,
    fs::{self, File},
    io::{self, Write},
    ops::RangeInclusive,
    os::unix::fs::{FileExt, MetadataExt},
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64},
    },
    thread::{self, JoinHandle},
};

use cairn_base::files::{RESERVE_BYTES, check_room};
use cairn_ledger::{
    ids::{ChainId, Height},
    limits::FRAME_BYTES_MAX,
};
use parking_lot::{Mutex, RwLock};

pub(super) use self::{compaction::is_compacted, reading::binary_form, survey::Survey};
use self::{places::Places, relocation::Segments};
use super::{
    heights::Heights,
    record::{Framing, Payload, SECTOR},
    scan::Found,
};
use crate::{
    DamagedBlocks, Findings, Problem, StoreError,
    files::{corrupt, damaged_path, io_error, is_damage, remove_if_there, replace, sync_directory},
};

/// The size of a segment. Larger segments make the first start slower, smaller ones need more
/// files.
pub(super) const SEGMENT_BYTES: u64 = 32 * 1024 * 1024;

/// A larger record takes several writes, in order.
const WRITE_SECTORS_MAX: usize = 2 * 1024 * 1024 / SECTOR;

// A full block with its checksums fits into a segment.
const _: () = assert!(SEGMENT_BYTES as usize > FRAME_BYTES_MAX / 504 * 512 + 4096);

/// The place of a record. A block without a record has no sectors.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Span {
    pub(super) segment: u32,
    /// Its first sector.
    pub(super) sector: u32,
    pub(super) sectors: u32,
}

impl Span {
    /// The first sector after the record.
    pub(super) fn end(&self) -> u32 {
        self.sector + self.sectors
    }

    /// The offset of the record in its file.
    fn offset(&self) -> u64 {
        u64::from(self.sector) * SECTOR as u64
    }

    /// The size of the record.
    pub(super) fn bytes(&self) -> u64 {
        u64::from(self.sectors) * SECTOR as u64
    }
}

/// What is known about a log before its files are read.
#[derive(Debug, Default)]
pub(super) struct Known {
    /// Blocks up to this height were committed.
    pub(super) committed: Height,
    /// Blocks up to this height may be absent, because the store began with a snapshot or prunes.
    pub(super) absent_to: Height,
    /// Blocks up to this height are not needed.
    pub(super) pruned_to: Height,
}

/// The block log of one chain. Its locks are taken in this order: `names`, `moving`, `tail`, `places`.
#[derive(Debug)]
pub(super) struct Log {
    directory: PathBuf,
    framing: Framing,
    segment_bytes: u64,
    places: RwLock<Places>,
    /// Held while places of earlier blocks change, or are searched. Commits do not need it.
    moving: Mutex<()>,
    /// Whether places were repaired that the scrub has not reported yet.
    has_lost_places: AtomicBool,
    /// A new record is in `places` before this lock is released.
    tail: Mutex<Tail>,
    /// Readers hold it from the look at a place until its file is open. Commits do not need it.
    names: RwLock<()>,
    pruned_to: AtomicU64,
    /// The last block that [`Log::truncate`] has forgotten.
    forgotten_to: Mutex<Height>,
    /// For segments that were searched for leftovers, the offset from which there were none.
    zeros_from: Mutex<BTreeMap<u32, u64>>,
}

#[derive(Debug)]
struct Tail {
    segment: u32,
    file: Arc<File>,
    /// The place of the next record.
    sector: u32,
    /// The next segment, which a thread creates.
    next: Option<JoinHandle<Result<(), StoreError>>>,
    /// A write or sync failed, so nothing more is written.
    poisoned: bool,
    /// The buffer of the last write, which is reused because allocating a new one is slower.
    buffer: Vec<[u8; SECTOR]>,
}

impl Tail {
    /// Fails if nothing more may be written.
    fn check(&self, directory: &Path) -> Result<(), StoreError> {
        if self.poisoned {
            let source = io::Error::other("an earlier write or sync failed; start the node again");
            return Err(io_error("committing", &segment_path(directory, self.segment))(source));
        }
        Ok(())
    }
}

impl Log {
    /// Opens the log, and removes an incomplete last record. Also returns the blocks that are
    /// missing because their part of the files is lost.
    ///
    /// # Errors
    /// [`StoreError::Corrupt`] when a committed block is missing or the last one is damaged, unless
    /// damaged blocks are fetched. Nothing is changed in that case.
    pub(super) fn open(
        directory: &Path,
        chain: &ChainId,
        segment_bytes: u64,
        known: Known,
        damaged: DamagedBlocks,
        findings: &Findings,
    ) -> Result<(Self, Heights), StoreError> {
        let absent_to = known.absent_to;
        let mut survey = Survey::take(directory, chain, segment_bytes, known)?;
        match survey.found.damage.take() {
            Some(damage) if damaged == DamagedBlocks::Refuse => return Err(damage),
            Some(damage) => {
                let missing = survey.found.missing.iter().filter(|it| *it > absent_to).count();
                tracing::warn!(target: "cairn_node::store::embedded", error = %damage, blocks = missing, "the block log is damaged: what is missing is fetched from peers");
                let path = damaged_path(&damage, directory);
                findings.add(Problem::DamagedBlockLog { missing }, path, &damage);
            }
            None => {}
        }
        Self::from_survey(survey, findings)
    }

    /// Does the same whatever damage was found.
    pub(super) fn from_survey(
        Survey { directory, framing, segment_bytes, mut places, complete_to, found }: Survey<'_>,
        findings: &Findings,
    ) -> Result<(Self, Heights), StoreError> {
        let Found { segment, sector, torn, missing, .. } = found;
        let segments = Segments { directory, framing: &framing };
        remove_if_there(&directory.join(compaction::DRAFT))?;
        for span in torn {
            let problem = Problem::TornBlock { sector: span.sector, sectors: span.sectors };
            findings.add(problem, segment_path(directory, span.segment), "");
            wipe(directory, span)?;
            findings.mark_repaired(problem);
        }
        let path = segment_path(directory, segment);
        let file = open_segment(&path, segment_bytes)?;
        places.fingerprints = segments.fingerprints(segment)?;
        places.last_gap = missing.last().unwrap_or_default();
        if complete_to.is_none() || places.has_changed() {
            // The last process may have ended before its sync.
            file.sync_data().map_err(io_error("FSYNC_FAILED: syncing a block", &path))?;
            let _ = places.save();
        }
        let log = Self {
            directory: directory.to_owned(),
            framing,
            segment_bytes,
            places: RwLock::new(places),
            moving: Mutex::default(),
            has_lost_places: AtomicBool::default(),
            names: RwLock::default(),
            pruned_to: AtomicU64::default(),
            forgotten_to: Mutex::new(Height(0)),
            zeros_from: Mutex::default(),
            tail: Mutex::new(Tail {
                segment,
                file: Arc::new(file),
                sector,
                next: None,
                poisoned: false,
                buffer: Vec::new(),
            }),
        };
        log.prepare_next(&mut log.tail.lock());
        Ok((log, missing))
    }

    pub(super) fn directory(&self) -> &Path {
        &self.directory
    }

    /// The last height.
    pub(super) fn height(&self) -> Height {
        self.places.read().height()
    }

    /// The places of the records of one of the [`places::pages`].
    fn spans(&self, page: RangeInclusive<Height>) -> Result<Vec<(Height, Span)>, StoreError> {
        self.read_places(|places| places.spans(page.clone()))
    }

    /// Forgets the blocks above a height. Their records stay in the files. The next opening finds
    /// them again, unless other blocks were appended at these heights.
    pub(super) fn truncate(&self, height: Height) {
        *self.forgotten_to.lock() = self.height();
        let places = &mut *self.places.write();
        places.truncate(height);
        let _ = places.save();
    }

    /// Whether the files have forgotten blocks that were not fetched again. They may be the last intact copies.
    pub(super) fn has_forgotten_blocks(&self) -> bool {
        self.height() < *self.forgotten_to.lock()
    }

    /// Writes and syncs the record of a block above the last one. Blocks in between are missing.
    /// After an error nothing more is written, because the kernel marks pages clean that could not
    /// be synced, so that a later sync would succeed.
    pub(super) fn append(&self, height: Height, payload: &[&[u8]]) -> Result<(), StoreError> {
        let mut tail = self.tail.lock();
        let span = self.write(&mut tail, height, payload)?;
        self.places.write().append(height, span);
        Ok(())
    }

    /// Writes and syncs the record of a damaged or missing block.
    pub(super) fn write_again(&self, height: Height, payload: &[u8]) -> Result<(), StoreError> {
        let _moving = self.moving.lock();
        let mut tail = self.tail.lock();
        let span = self.write(&mut tail, height, &[payload])?;
        self.change_place(height, span);
        Ok(())
    }

    /// Forgets where a damaged block is, so that the next opening reports it as missing.
    pub(super) fn give_up(&self, height: Height) -> Result<(), StoreError> {
        if let Some(span) = self.span(height)? {
            let _moving = self.moving.lock();
            self.change_place(height, Span { sectors: 0, ..span });
        }
        Ok(())
    }

    fn change_place(&self, height: Height, span: Span) {
        self.places.write().change(height, span);
        self.zeros_from.lock().clear();
    }

    /// The size of all segments in use.
    pub(super) fn bytes(&self) -> u64 {
        let last = self.last_segment() as usize;
        lengths(&self.directory).unwrap_or_default().iter().take(last + 1).sum()
    }

    /// Continues in the next segment if the file of the last one was removed or replaced, because
    /// blocks that are written into it would be lost. Returns the path of that file.
    pub(super) fn leave_lost_segment(&self) -> Result<Option<PathBuf>, StoreError> {
        let mut tail = self.tail.lock();
        let path = segment_path(&self.directory, tail.segment);
        let open = tail.file.metadata().map_err(io_error("looking at", &path))?;
        let is_there = fs::metadata(&path)
            .is_ok_and(|named| (named.dev(), named.ino()) == (open.dev(), open.ino()));
        if is_there {
            return Ok(None);
        }
        self.roll(&mut tail)?;
        Ok(Some(path))
    }

    fn write(
        &self,
        tail: &mut Tail,
        height: Height,
        payload: &[&[u8]],
    ) -> Result<Span, StoreError> {
        tail.check(&self.directory)?;
        let payload = Payload::new(height, payload);
        let sectors = u32::try_from(payload.sectors()).expect("a record fits a segment");
        let capacity = self.segment_bytes / SECTOR as u64;
        if u64::from(tail.sector) + u64::from(sectors) > capacity {
            self.roll(tail)?;
        }
        let path = segment_path(&self.directory, tail.segment);
        tail.poisoned = true;
        self.write_sectors(tail, &payload).map_err(io_error("writing a block", &path))?;
        tail.file.sync_data().map_err(io_error("FSYNC_FAILED: syncing a block", &path))?;
        tail.poisoned = false;
        let span = Span { segment: tail.segment, sector: tail.sector, sectors };
        tail.sector += sectors;
        Ok(span)
    }

    fn write_sectors(&self, tail: &mut Tail, payload: &Payload<'_>) -> io::Result<()> {
        for first in (0..payload.sectors()).step_by(WRITE_SECTORS_MAX) {
            let count = WRITE_SECTORS_MAX.min(payload.sectors() - first);
            tail.buffer.resize(count.max(tail.buffer.len()), [0; SECTOR]);
            let sectors = &mut tail.buffer[..count];
            self.framing.frame(payload, first, sectors);
            let at = (u64::from(tail.sector) + first as u64) * SECTOR as u64;
            tail.file.write_all_at(sectors.as_flattened(), at)?;
        }
        Ok(())
    }

    /// The place of a record; `None` after the end of the log.
    pub(super) fn span(&self, height: Height) -> Result<Option<Span>, StoreError> {
        Ok(self.spans(height..=height)?.pop().map(|(_, span)| span))
    }

    /// The height of the first record of each segment that begins with one.
    pub(super) fn first_heights(&self) -> Result<Vec<(u32, Height)>, StoreError> {
        let first = |(segment, _)| {
            let sector = read_back(&segment_path(&self.directory, segment), 0, SECTOR).ok()?;
            Some((segment, self.framing.head(&sector)?.height))
        };
        let files = (0..).zip(lengths(&self.directory)?).filter(|(_, length)| *length > 0);
        Ok(files.filter_map(first).collect())
    }

    /// Continues in the next segment. After an error the state is unchanged, and the same call makes the
    /// file from its beginning.
    fn roll(&self, tail: &mut Tail) -> Result<(), StoreError> {
        let path = segment_path(&self.directory, tail.segment + 1);
        if let Some(making) = tail.next.take() {
            // An earlier error may be gone; the call below shows whether the segment can be created
            // now.
            let _ = making.join().expect("making a segment does not panic");
        }
        make_segment(&path, self.segment_bytes).map_err(|error| match error {
            // No space elsewhere helps a file that is larger than files may be.
            StoreError::Full { path, source, .. } => {
                let again = source.kind() != io::ErrorKind::FileTooLarge;
                StoreError::Full { path, source, again }
            }
            other => other,
        })?;
        tail.file = Arc::new(open_segment(&path, self.segment_bytes)?);
        tail.segment += 1;
        let fingerprint = self.segments().fingerprint(tail.segment, self.segment_bytes);
        self.places.write().fingerprints.insert(tail.segment, fingerprint);
        tail.sector = 0;
        self.prepare_next(tail);
        Ok(())
    }

    fn prepare_next(&self, tail: &mut Tail) {
        let path = segment_path(&self.directory, tail.segment + 1);
        let directory = self.directory.clone();
        let bytes = self.segment_bytes;
        let make = move || {
            // The rest of the space is for what has to be written.
            check_room(&directory, RESERVE_BYTES + bytes).map_err(io_error("making", &path))?;
            make_segment(&path, bytes)
        };
        // Without a thread, the segment is created when it is needed.
        tail.next = thread::Builder::new().name("segment".to_owned()).spawn(make).ok();
    }
}

#[cfg(test)]
impl Log {
    /// All later writes fail, because the file is replaced by a read-only handle.
    pub(super) fn break_disk(&self) {
        let mut tail = self.tail.lock();
        let path = segment_path(&self.directory, tail.segment);
        tail.file = Arc::new(File::open(path).unwrap());
    }

    /// Restores the file after [`Log::break_disk`].
    pub(super) fn restore_disk(&self) {
        let mut tail = self.tail.lock();
        let path = segment_path(&self.directory, tail.segment);
        tail.file = Arc::new(open_segment(&path, self.segment_bytes).unwrap());
    }

    /// The number of entries that were read from the file of places.
    pub(super) fn places_read(&self) -> u64 {
        self.places.read().entries_read.load(std::sync::atomic::Ordering::Relaxed)
    }

    /// Waits for the background thread.
    pub(super) fn finish_preparing(&self) {
        if let Some(making) = self.tail.lock().next.take() {
            making.join().unwrap().unwrap();
        }
    }
}

impl Drop for Log {
    fn drop(&mut self) {
        if let Some(making) = self.tail.get_mut().next.take() {
            // The next start detects an error again.
            let _ = making.join();
        }
    }
}

pub(super) fn segment_path(directory: &Path, segment: u32) -> PathBuf {
    directory.join(format!("{segment:08}.seg"))
}

/// The length of each segment file by its number; 0 for missing files.
pub(super) fn lengths(directory: &Path) -> Result<Vec<u64>, StoreError> {
    let listing = || io_error("listing", directory);
    let mut lengths = Vec::new();
    for entry in fs::read_dir(directory).map_err(listing())? {
        let entry = entry.map_err(listing())?;
        let name = entry.file_name();
        let number = name.to_str().and_then(|name| name.strip_suffix(".seg")?.parse().ok());
        let Some(number) = number.and_then(|number: u32| usize::try_from(number).ok()) else {
            continue;
        };
        if lengths.len() <= number {
            lengths.resize(number + 1, 0);
        }
        lengths[number] = match fs::metadata(entry.path()) {
            // Another thread has removed it.
            Err(error) if error.kind() == io::ErrorKind::NotFound => 0,
            file => file.map_err(listing())?.len(),
        };
    }
    Ok(lengths)
}

/// Creates a segment of zeros, if it does not exist.
fn make_segment(path: &Path, bytes: u64) -> Result<(), StoreError> {
    if path.exists() {
        return Ok(());
    }
    let directory = path.parent().expect("segments lie in a directory");
    fs::create_dir_all(directory).map_err(io_error("making", directory))?;
    check_room(directory, bytes).map_err(io_error("making", path))?;
    // If the directory could not be synced, the next attempt creates the file again.
    replace(path, |file| fill(file, 0, bytes)).inspect_err(|_| drop(fs::remove_file(path)))
}

/// Writes zeros instead of leaving holes, which would cause changes of metadata later.
fn fill(file: &mut File, from: u64, to: u64) -> io::Result<()> {
    io::Seek::seek(file, io::SeekFrom::Start(from))?;
    let zeros = vec![0; 256 * 1024];
    let mut left = to.saturating_sub(from);
    while left > 0 {
        let some = usize::try_from(left).unwrap_or(usize::MAX).min(zeros.len());
        file.write_all(&zeros[..some])?;
        // In small pieces: a file system that keeps writes in order would otherwise include all of
        // them in the sync of another file, and a vote would wait for 32 MiB of zeros.
        file.sync_data()?;
        left -= some as u64;
    }
    Ok(())
}

/// Opens a segment for writing. Creates or extends it if necessary.
fn open_segment(path: &Path, bytes: u64) -> Result<File, StoreError> {
    make_segment(path, bytes)?;
    let mut file =
        File::options().read(true).write(true).open(path).map_err(io_error("opening", path))?;
    let length = file.metadata().map_err(io_error("looking at", path))?.len();
    if length < bytes {
        fill(&mut file, length, bytes)
            .and_then(|()| file.sync_all())
            .map_err(io_error("filling up", path))?;
    }
    Ok(file)
}

/// Overwrites the rest of an interrupted write with zeros.
fn wipe(directory: &Path, Span { segment, sector, sectors }: Span) -> Result<(), StoreError> {
    let path = segment_path(directory, segment);
    tracing::warn!(target: "cairn_node::store::embedded::segments", path = %path.display(), sector, sectors, "drops a block that was cut short");
    let at = u64::from(sector) * SECTOR as u64;
    File::options()
        .write(true)
        .open(&path)
        .and_then(|file| {
            file.write_all_at(&vec![0; sectors as usize * SECTOR], at)?;
            file.sync_all()
        })
        .map_err(io_error("wiping", &path))?;
    sync_directory(directory)
}

/// Whether the blocks in a directory belong to a chain; `None` without blocks.
pub(super) fn are_of_chain(directory: &Path, chain: &ChainId) -> Result<Option<bool>, StoreError> {
    let entries = match fs::read_dir(directory) {
        Ok(entries) => entries,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(io_error("listing", directory)(error)),
    };
    let framing = Framing::new(chain);
    let mut found = None;
    for entry in entries {
        let path = entry.map_err(io_error("listing", directory))?.path();
        if path.extension().is_none_or(|end| end != "seg") {
            continue;
        }
        let first = File::open(&path).and_then(|file| read_padded(&file, 0, SECTOR));
        let first = first.map_err(io_error("reading", &path))?;
        if framing.head(&first).is_some() {
            return Ok(Some(true));
        }
        if first.iter().any(|byte| *byte != 0) {
            found = Some(false);
        }
    }
    Ok(found)
}

/// Reads bytes of a record. Missing files and unreadable sectors count as damage.
pub(super) fn read_back(path: &Path, at: u64, length: usize) -> Result<Vec<u8>, StoreError> {
    File::open(path).and_then(|file| read_padded(&file, at, length)).map_err(unreadable(path, at))
}

fn unreadable(path: &Path, at: u64) -> impl Fn(io::Error) -> StoreError {
    move |error| {
        if is_damage(&error) {
            corrupt(path, at, error.to_string())
        } else {
            io_error("reading", path)(error)
        }
    }
}

/// Reads bytes. Those after the end of the file are zero.
pub(super) fn read_padded(file: &File, at: u64, length: usize) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; length];
    let mut have = 0;
    while have < length {
        match file.read_at(&mut bytes[have..], at + have as u64) {
            Ok(0) => break,
            Ok(some) => have += some,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    Ok(bytes)
}
