//! The block log: a block is committed as soon as it is written and synced here.
//!
//! Each block is one [record](super::record) of whole sectors. Its *place*, a [`Span`], says where that record is.
//!
//! Segments are files of a fixed size that are filled with zeros before they are used. So writing a
//! block changes data and no metadata: it takes one fdatasync, and the disk cannot
//! become full in between. The next segment is allocated in the background.
//!
//! No committed record is overwritten. A damaged block is written again at the end of the log, and the file [`places`]
//! has its new position. Erasing and pruning replace or remove whole segments ([`compaction`]).
//!
//! A *checkpoint* here is the head of the file `places`. It says up to which block the places are synced, and has a
//! digest of the segments' *fingerprints*, by which a start sees whether a segment was cut or compacted since.

mod compaction;
mod files;
pub(super) mod places;
pub(super) mod pruned;
mod reading;
mod relocation;
mod survey;
mod usage;

use std::{
    collections::BTreeMap,
    fs::File,
    io,
    ops::RangeInclusive,
    os::unix::fs::FileExt,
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

pub(super) use self::{
    compaction::is_compacted,
    files::{are_of_chain, read_back, segment_lengths, segment_path},
    reading::binary_form,
    survey::Survey,
};
use self::{
    files::{is_named, make_segment, open_segment, wipe},
    places::Places,
    relocation::Segments,
};
use super::{
    heights::Heights,
    record::{Framing, Payload, SECTOR},
    scan::ScanResult,
};
use crate::{
    DamagedBlocks, Findings, Problem, StoreError,
    files::{damaged_path, io_error, remove_if_there},
};

/// The size of a segment. Larger segments slow down the first start, which fills one with zeros. Smaller ones need more
/// files.
pub(super) const SEGMENT_BYTES: u64 = 32 * 1024 * 1024;

/// A larger record takes several writes, in order.
const WRITE_SECTORS_MAX: usize = 2 * 1024 * 1024 / SECTOR;

// A full block fits into a segment. A sector of 512 bytes holds 504 bytes of the block, and 4096 bytes leave room for
// the record's header and for rounding.
const _: () = assert!(SEGMENT_BYTES as usize > FRAME_BYTES_MAX / 504 * 512 + 4096);

/// The place of a record. A block without a record has no sectors, but still a position: if it is the last block, a
/// start [scans](super::scan) for later records from there.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Span {
    pub(super) segment: u32,
    /// Its first sector.
    pub(super) sector: u32,
    pub(super) sectors: u32,
}

impl Span {
    pub(super) fn has_record(&self) -> bool {
        self.sectors > 0
    }

    /// The first sector after the record.
    pub(super) fn end(&self) -> u32 {
        self.sector + self.sectors
    }

    /// The offset of the record in its file.
    pub(super) fn offset(&self) -> u64 {
        u64::from(self.sector) * SECTOR as u64
    }

    /// The size of the record.
    pub(super) fn bytes(&self) -> u64 {
        u64::from(self.sectors) * SECTOR as u64
    }
}

/// What is known about a log before its files are read.
#[derive(Debug, Default)]
pub(super) struct KnownHeights {
    /// Blocks up to this height were committed.
    pub(super) committed: Height,
    /// The log may lack blocks up to this height without being damaged, because the store began with a snapshot or has
    /// pruned them.
    pub(super) absent_to: Height,
    /// Blocks up to this height are pruned, so their records are not even looked for. It is at most `absent_to`.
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
    /// A reader shares it from reading a place until it has opened that file, so no segment is replaced in between.
    /// Commits do not need it.
    names: RwLock<()>,
    /// The last pruned block. It is 0 until the opening calls [`Log::set_pruned`].
    pruned_to: AtomicU64,
    /// For each segment in which [`Log::has_leftovers`] has found none, the end of the records that were in use when
    /// it began. While they still end there, the zeros behind them are not read again.
    zeros_from: Mutex<BTreeMap<u32, u64>>,
}

/// The end of the log, where records are written.
#[derive(Debug)]
struct Tail {
    segment: u32,
    file: Arc<File>,
    /// The place of the next record.
    sector: u32,
    /// The thread that creates the next segment.
    next: Option<JoinHandle<Result<(), StoreError>>>,
    /// A write or sync failed, so nothing more is written.
    is_poisoned: bool,
    /// The buffer of the last write, which is reused because allocating a new one is slower.
    buffer: Vec<[u8; SECTOR]>,
}

impl Tail {
    /// Fails if nothing more may be written.
    fn check(&self, directory: &Path) -> Result<(), StoreError> {
        if self.is_poisoned {
            let source = io::Error::other("an earlier write or sync failed; start the node again");
            return Err(io_error("committing", &segment_path(directory, self.segment))(source));
        }
        Ok(())
    }
}

impl Log {
    /// Opens the log, and removes an incomplete last record. Also returns the kept blocks that are missing: their part
    /// of the files is lost, they were given up as damaged, or they were never fetched.
    ///
    /// # Errors
    /// [`StoreError::Corrupt`] when a committed block after `known.absent_to` is missing or the last one is damaged,
    /// unless damaged blocks are fetched. No segment is changed in that case.
    pub(super) fn open(
        directory: &Path,
        chain: &ChainId,
        segment_bytes: u64,
        known: KnownHeights,
        on_damage: DamagedBlocks,
        findings: &Findings,
    ) -> Result<(Self, Heights), StoreError> {
        let absent_to = known.absent_to;
        let mut survey = Survey::take(directory, chain, segment_bytes, known)?;
        match survey.scanned.damage.take() {
            Some(damage) if !on_damage.has_peers() => return Err(damage),
            Some(damage) => {
                let missing =
                    survey.scanned.missing.iter().filter(|height| *height > absent_to).count();
                tracing::warn!(target: "cairn_node::store::embedded", error = %damage, blocks = missing, "the block log is damaged: what is missing is fetched from peers");
                let path = damaged_path(&damage, directory);
                findings.add(Problem::DamagedBlockLog { missing }, path, &damage);
            }
            None => {}
        }
        Self::from_survey(survey, findings)
    }

    /// Opens the log like [`Log::open`], whatever damage the survey has found.
    pub(super) fn from_survey(
        survey: Survey<'_>,
        findings: &Findings,
    ) -> Result<(Self, Heights), StoreError> {
        let Survey { directory, framing, segment_bytes, mut places, complete_to, scanned } = survey;
        let ScanResult { segment, sector, torn, missing, .. } = scanned;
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
        // A new checkpoint spares the next start the search that this one had to make.
        if complete_to.is_none() || places.has_changed() {
            // The last process may have ended before its sync.
            file.sync_data().map_err(io_error("FSYNC_FAILED: syncing a block", &path))?;
            // Ignore errors: without a checkpoint, the next start only searches longer.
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
            zeros_from: Mutex::default(),
            tail: Mutex::new(Tail {
                segment,
                file: Arc::new(file),
                sector,
                next: None,
                is_poisoned: false,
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

    /// Ends the log at a height, because the later blocks are of an abandoned branch. Their records stay in the files
    /// as leftovers.
    pub(super) fn truncate(&self, height: Height) {
        let _moving = self.moving.lock();
        let mut places = self.places.write();
        places.truncate(height);
        // Ignore errors: the file `places` then keeps the entries of the later blocks, and the next start finds that
        // they do not follow.
        let _ = places.save();
        drop(places);
        self.zeros_from.lock().clear();
    }

    /// Writes and syncs the record of a block above the last one. Blocks in between are missing. After a failed write
    /// or sync of a record nothing more is written: the kernel marks the pages as clean, so a later sync would succeed
    /// although they are not on the disk.
    pub(super) fn append(&self, height: Height, payload: &[&[u8]]) -> Result<(), StoreError> {
        let mut tail = self.tail.lock();
        assert!(height > self.height(), "a block is appended above the last one");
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
        // The place is read before `moving` is locked, because the repair of a damaged entry takes that lock too.
        if let Some(span) = self.span(height)? {
            let _moving = self.moving.lock();
            self.change_place(height, Span { sectors: 0, ..span });
        }
        Ok(())
    }

    fn change_place(&self, height: Height, span: Span) {
        self.places.write().change(height, span);
        // The block's old record is a leftover now. If it was the last in its segment, the records in use now end
        // earlier. Should `zeros_from` have that very offset, `has_leftovers` would take the old record for zeros.
        self.zeros_from.lock().clear();
    }

    /// The size of all segments in use.
    pub(super) fn bytes(&self) -> u64 {
        let last = self.last_segment();
        // The size only sets the pace of a scrub, so 0 will do if the directory cannot be listed.
        let lengths = segment_lengths(&self.directory).unwrap_or_default();
        lengths.range(..=last).map(|(_, length)| length).sum()
    }

    /// Continues in the next segment if the file of the last one was removed or replaced, because
    /// blocks that are written into it would be lost. Returns the path of that file.
    pub(super) fn leave_lost_segment(&self) -> Result<Option<PathBuf>, StoreError> {
        let mut tail = self.tail.lock();
        let path = segment_path(&self.directory, tail.segment);
        if is_named(&tail.file, &path).map_err(io_error("looking at", &path))? {
            return Ok(None);
        }
        self.roll(&mut tail)?;
        Ok(Some(path))
    }

    /// Writes and syncs a record at the end of the log, and returns its place.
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
        // An error of either call leaves the flag set.
        tail.is_poisoned = true;
        self.write_sectors(tail, &payload).map_err(io_error("writing a block", &path))?;
        tail.file.sync_data().map_err(io_error("FSYNC_FAILED: syncing a block", &path))?;
        tail.is_poisoned = false;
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

    /// The height of the first record of each segment that begins with one, by the number of the segment. It omits
    /// a segment whose first sector cannot be read: the scrub reports that damage.
    pub(super) fn first_heights(&self) -> Result<BTreeMap<u32, Height>, StoreError> {
        let mut heights = BTreeMap::new();
        for segment in segment_lengths(&self.directory)?.into_keys() {
            if let Ok(sector) = read_back(&segment_path(&self.directory, segment), 0, SECTOR)
                && let Some(header) = self.framing.header(&sector)
            {
                heights.insert(segment, header.height);
            }
        }
        Ok(heights)
    }

    /// Continues in the next segment. After an error the log stays in its segment, and the next write that needs the
    /// space calls `roll` again. A segment that could not be created leaves no file, so it is then written anew.
    fn roll(&self, tail: &mut Tail) -> Result<(), StoreError> {
        let path = segment_path(&self.directory, tail.segment + 1);
        if let Some(making) = tail.next.take() {
            // Ignore the thread's error: its cause may be gone, and `make_segment` below tries again.
            let _ = making.join().expect("making a segment does not panic");
        }
        make_segment(&path, self.segment_bytes).map_err(|error| match error {
            // Nothing of the block was written, so the commit may be repeated once there is space. But no free space
            // helps if a segment exceeds the limit for the size of a file.
            StoreError::Full { path, source, .. } => {
                let may_retry = source.kind() != io::ErrorKind::FileTooLarge;
                StoreError::Full { path, source, may_retry }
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

    /// Creates the segment after the open one in the background.
    fn prepare_next(&self, tail: &mut Tail) {
        let path = segment_path(&self.directory, tail.segment + 1);
        let directory = self.directory.clone();
        let bytes = self.segment_bytes;
        let make = move || {
            // A segment is made ahead of need only if that leaves the reserve free.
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
            // Ignore errors: a segment that is missing is created when it is needed.
            let _ = making.join();
        }
    }
}
