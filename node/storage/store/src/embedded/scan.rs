//! Finds the records of the block log when it is opened.
//!
//! The scan begins after the last block whose place the file `places` has. [`super::record`] describes records and
//! their sectors, and [`super::segments`] the files.
//!
//! The first sector of a record contains its length. If a first sector is damaged, the scan
//! continues at the next intact one, so that one damaged block does not hide those behind it. A
//! block may have several records, because a damaged one is written again at the end of the log;
//! the last intact one counts.
//!
//! An unreadable sector counts as a damaged one within a record. Behind the last record it only ends the segment.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::File,
    io,
    ops::Range,
    path::Path,
};

use cairn_base::salvage::Salvaged;
use cairn_ledger::ids::Height;

use super::{
    heights::Heights,
    record::{Framing, RecordHeader, SECTOR, SectorState},
    segments::{
        KnownHeights, Span, is_compacted, places::Places, read_back, segment_lengths, segment_path,
    },
};
use crate::{
    StoreError,
    files::{corrupt, io_error},
};

/// The number of ranges of intact blocks that an error lists.
const RANGES_MAX: usize = 4;

/// No log reaches a later segment, which takes 64 PiB of blocks. So a file with a greater number is a stray one, and
/// counting on from a real one cannot overflow.
const SEGMENT_MAX: u32 = u32::MAX / 2;

/// The files of a log.
pub(super) struct Scan<'a> {
    pub(super) directory: &'a Path,
    pub(super) framing: &'a Framing,
    pub(super) segment_bytes: u64,
}

/// The result of a scan.
#[derive(Debug)]
pub(super) struct ScanResult {
    /// The segment of the next record.
    pub(super) segment: u32,
    /// The first sector of the next record.
    pub(super) sector: u32,
    /// The rest of a write that was interrupted by a crash. It is overwritten with zeros.
    pub(super) torn: Vec<Span>,
    /// See [`missing_blocks`].
    pub(super) missing: Heights,
    /// The last block that was written, even if its record is lost or damaged.
    pub(super) last: Height,
    /// The first damage.
    pub(super) damage: Option<StoreError>,
}

/// What a running scan has found so far.
struct ScanState<'a> {
    places: &'a mut Places,
    /// The last record found. Only this one may be incomplete after a crash.
    last: Option<LastRecord>,
    /// The first place without a record where one was expected.
    unreadable: Option<StoreError>,
    /// A record with a greater height is ignored, because each block after the committed ones takes at least a sector.
    /// The blocks that a snapshot has skipped take none. So if the snapshot's block is not known to be committed, real
    /// records can exceed this limit, and are ignored too.
    height_max: u64,
    /// Missing blocks up to this height are no damage.
    absent_to: Height,
    /// No block up to this height is looked for.
    checked_to: Height,
}

#[derive(Clone, Copy)]
struct LastRecord {
    height: Height,
    span: Span,
}

/// The end of the records of a segment, and the bytes after it.
struct SegmentEnd {
    segment: u32,
    sector: u32,
    rest: Salvaged,
}

impl Scan<'_> {
    /// Finds the records after the last of `places`, and adds their places. The result lists the missing blocks after
    /// `checked_to`; earlier ones are pruned, or known to be there.
    pub(super) fn run(
        &self,
        known: KnownHeights,
        places: &mut Places,
        checked_to: Height,
    ) -> Result<ScanResult, StoreError> {
        let lengths = segment_lengths(self.directory)?;
        let KnownHeights { committed, absent_to, .. } = known;
        let last_span = places.get(places.height());
        let first_segment = last_span.map_or(0, |span| span.segment);
        let first_sector = last_span.map_or(0, |span| span.end());
        let last_used = self.last_used(&lengths)?.unwrap_or(first_segment).max(first_segment);
        if last_used > SEGMENT_MAX {
            let path = segment_path(self.directory, last_used);
            let why = format!("{} is no part of the block log: move it away", path.display());
            return Err(StoreError::Foreign(why));
        }
        let sectors = self.segment_bytes / SECTOR as u64;
        let mut state = ScanState {
            last: last_span.map(|span| LastRecord { height: places.height(), span }),
            places,
            checked_to,
            unreadable: None,
            height_max: committed.0 + (u64::from(last_used) + 1) * sectors,
            absent_to,
        };
        let mut end =
            SegmentEnd { segment: first_segment, sector: first_sector, rest: Salvaged::default() };
        for segment in segments_to_walk(&lengths, first_segment, last_used) {
            let from = if segment == first_segment { first_sector } else { 0 };
            end = self.walk(segment, from, &mut state)?;
            if segment < last_used && !is_blank(&end.rest) {
                let what = "no block begins here, and later ones are there";
                state.note_unreadable(&segment_path(self.directory, segment), end.sector, what);
            }
        }
        self.conclude(&end, state, &lengths, committed)
    }

    /// Lists the readable blocks for an error message, by reading all records.
    pub(super) fn describe_intact_blocks(&self) -> Result<String, StoreError> {
        let mut places = Places::temporary(self.directory);
        let checked_to = Height(0);
        self.run(KnownHeights::default(), &mut places, checked_to)?;
        let mut ranges: Vec<Range<u64>> = Vec::new();
        for (Height(height), span) in places.iter(Height(1)) {
            let Some(span) = span.filter(Span::has_record) else { continue };
            let path = segment_path(self.directory, span.segment);
            let record = read_back(&path, span.offset(), span.bytes() as usize);
            if !record.is_ok_and(|record| self.is_intact(Height(height), &record)) {
                continue;
            }
            match ranges.last_mut() {
                Some(range) if range.end == height => range.end += 1,
                _ => ranges.push(height..height + 1),
            }
        }
        if ranges.is_empty() {
            return Ok("no block is intact".to_owned());
        }
        let describe = |range: &Range<u64>| {
            let first = range.start;
            let last = range.end - 1;
            if first == last { first.to_string() } else { format!("{first} to {last}") }
        };
        let shown = ranges.iter().take(RANGES_MAX).map(describe).collect::<Vec<_>>().join(", ");
        let more = if ranges.len() > RANGES_MAX { " and others" } else { "" };
        Ok(format!("blocks {shown}{more} are intact"))
    }

    /// The last segment that is compacted, or whose first sector has data or is unreadable. Later ones were created in advance.
    fn last_used(&self, lengths: &BTreeMap<u32, u64>) -> Result<Option<u32>, StoreError> {
        for (&number, &length) in lengths.iter().rev() {
            let path = segment_path(self.directory, number);
            let file = File::open(&path).map_err(io_error("opening", &path))?;
            let first = Salvaged::read(&file, 0, SECTOR).map_err(io_error("reading", &path))?;
            if is_compacted(length) || !is_blank(&first) {
                return Ok(Some(number));
            }
        }
        Ok(None)
    }

    /// Reads the records of a segment, starting at a sector.
    fn walk(
        &self,
        segment: u32,
        from: u32,
        state: &mut ScanState<'_>,
    ) -> Result<SegmentEnd, StoreError> {
        let path = segment_path(self.directory, segment);
        let file = match File::open(&path) {
            Ok(file) => file,
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                state.note_unreadable(&path, 0, "the segment is missing");
                return Ok(SegmentEnd { segment, sector: from, rest: Salvaged::default() });
            }
            Err(error) => return Err(io_error("opening", &path)(error)),
        };
        let read = |sector: u32, length: usize| {
            let at = u64::from(sector) * SECTOR as u64;
            Salvaged::read(&file, at, length).map_err(io_error("reading", &path))
        };
        let length = file.metadata().map_err(io_error("looking at", &path))?.len();
        // The erased form of a transaction may be longer than the original, so a compacted segment may be larger than
        // others.
        let end = if is_compacted(length) {
            length - length % SECTOR as u64
        } else {
            self.segment_bytes.max(length)
        };
        // A record may reach beyond the end of a file that was cut. It gets its place, and `missing_blocks` lists it.
        let record_at = |state: &ScanState<'_>, sector, first: &[u8]| {
            let (height, span) = self.decode_first_sector(state, segment, sector, first)?;
            let fits = span.offset() + span.bytes() <= end.max(self.segment_bytes);
            fits.then_some((height, span))
        };
        let mut sector = from;
        loop {
            let left = end.saturating_sub(u64::from(sector) * SECTOR as u64);
            if left < SECTOR as u64 {
                return Ok(SegmentEnd { segment, sector, rest: Salvaged::default() });
            }
            let first = read(sector, SECTOR)?.bytes;
            if let Some((height, span)) = record_at(state, sector, &first) {
                // A second record of a block counts only if it is intact, so that it never hides an intact first one.
                let places = &state.places;
                let needs_no_check = height > places.height() || places.get(height) == Some(span);
                if needs_no_check
                    || self.is_intact(height, &read(sector, span.bytes() as usize)?.bytes)
                {
                    state.place(height, span);
                }
                sector = span.end();
                continue;
            }
            // No record begins here. The scan continues at the next sector that begins one.
            let rest = read(sector, usize::try_from(left).expect("a segment fits memory"))?;
            let next = (sector..)
                .zip(rest.bytes.chunks_exact(SECTOR))
                .skip(1)
                .find(|(sector, bytes)| record_at(state, *sector, bytes).is_some());
            let Some((next, _)) = next else {
                return Ok(SegmentEnd { segment, sector, rest });
            };
            state.note_unreadable(&path, sector, "no block begins here, and later ones are there");
            sector = next;
        }
    }

    /// The height and the place of the record that begins with the sector `first`, if one does.
    fn decode_first_sector(
        &self,
        state: &ScanState<'_>,
        segment: u32,
        sector: u32,
        first: &[u8],
    ) -> Option<(Height, Span)> {
        let header = self.framing.header(first)?;
        let sectors = u32::try_from(header.sectors()).ok()?;
        let span = Span { segment, sector, sectors };
        let fits = sector.checked_add(sectors).is_some();
        let is_possible = (1..=state.height_max).contains(&header.height.0);
        (fits && is_possible).then_some((header.height, span))
    }

    fn is_intact(&self, height: Height, record: &[u8]) -> bool {
        self.framing.payload(height, record).is_ok()
    }

    /// Determines the place of the next record, and checks that all committed blocks exist.
    fn conclude(
        &self,
        end: &SegmentEnd,
        state: ScanState<'_>,
        lengths: &BTreeMap<u32, u64>,
        committed: Height,
    ) -> Result<ScanResult, StoreError> {
        let ScanState { places, last, unreadable, absent_to, checked_to, .. } = state;
        // The next record is written at the beginning of this span.
        let mut tail = Span { segment: end.segment, sector: end.sector, sectors: 0 };
        let after_last_record = tail;
        let mut torn = Vec::new();
        let mut damage = None;
        let next = places.height().next();
        let mut last_written = committed;
        match self.classify_rest(next, &end.rest.bytes, committed) {
            AfterLastRecord::Nothing => {}
            AfterLastRecord::Torn(sectors) => torn.push(Span { sectors, ..after_last_record }),
            AfterLastRecord::Damaged => {
                last_written = last_written.max(next);
                damage = Some(self.damaged_block(next, after_last_record));
            }
        }
        if let Some(LastRecord { height, span }) = last {
            match self.state_of_last(height, span)? {
                SectorState::Intact => {}
                // A crash has interrupted its write: the first sector exists, and some others do not. It is dropped
                // only if it is the highest block, and is not known to be committed.
                SectorState::Unwritten if height.next() == next && height > committed => {
                    places.truncate(Height(height.0 - 1));
                    tail = span;
                    torn.push(span);
                }
                SectorState::Unwritten | SectorState::Damaged | SectorState::Foreign => {
                    damage.get_or_insert_with(|| self.damaged_block(height, span));
                }
            }
        }
        let is_unusable = damage.is_some() || !end.rest.is_whole();
        if is_unusable {
            // Damaged data is not overwritten, because it may still be useful. A write to an unreadable page may fail.
            torn.clear();
        }
        let is_closed = lengths.get(&tail.segment).is_some_and(|length| is_compacted(*length));
        // Nothing is appended to a compacted segment, or behind damage in or after the last record. The log then goes
        // on in an empty segment. The damage of an earlier block, which is found below, does not move the tail.
        if is_unusable || is_closed {
            tail = Span { segment: self.empty_after(end.segment, lengths)?, ..Span::default() };
        }
        // Committed blocks that were not found get places without sectors, so that they are listed as missing.
        if committed > places.height() {
            places.set(committed, after_last_record);
        }
        let missing = missing_blocks(places, checked_to, lengths);
        if damage.is_none()
            && let Some(height) = missing.iter().find(|height| *height > absent_to)
        {
            let span = places.get(height).unwrap_or_default();
            damage = Some(unreadable.unwrap_or_else(|| self.damaged_block(height, span)));
        }
        let last = last_written.max(places.height());
        Ok(ScanResult { segment: tail.segment, sector: tail.sector, torn, missing, last, damage })
    }

    fn damaged_block(&self, height: Height, span: Span) -> StoreError {
        let path = segment_path(self.directory, span.segment);
        corrupt(&path, span.offset(), format!("block {height} is damaged"))
    }

    /// Classifies the data after the last record.
    fn classify_rest(&self, next: Height, rest: &[u8], committed: Height) -> AfterLastRecord {
        let written =
            rest.chunks(SECTOR).rposition(|sector| *sector != [0; SECTOR][..sector.len()]);
        let Some(last) = written else { return AfterLastRecord::Nothing };
        let first = self.framing.sector_state(next, 0, &rest[..SECTOR.min(rest.len())]);
        let is_record =
            RecordHeader::decode_unchecked(rest).is_some() && first != SectorState::Unwritten;
        // The bytes are no interrupted write if their block is known to be committed, or if their first sector looks
        // like that of a record. A disk writes a sector whole, so a crash alone would leave it intact or unwritten.
        if committed >= next || first == SectorState::Damaged || is_record {
            return AfterLastRecord::Damaged;
        }
        AfterLastRecord::Torn(u32::try_from(last + 1).expect("a segment has fewer sectors"))
    }

    /// The worst state of the sectors of the last record.
    fn state_of_last(&self, height: Height, last: Span) -> Result<SectorState, StoreError> {
        let path = segment_path(self.directory, last.segment);
        let file = match File::open(&path) {
            Ok(file) => file,
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                // No interrupted write removes a file, so this counts as damage and not as `Unwritten`.
                return Ok(SectorState::Foreign);
            }
            Err(error) => return Err(io_error("opening", &path)(error)),
        };
        let record = Salvaged::read(&file, last.offset(), last.bytes() as usize)
            .map_err(io_error("reading", &path))?;
        if !record.is_whole() {
            return Ok(SectorState::Damaged);
        }
        let mut worst = SectorState::Intact;
        for (number, sector) in record.bytes.chunks(SECTOR).enumerate() {
            match self.framing.sector_state(height, number, sector) {
                SectorState::Intact => {}
                SectorState::Unwritten => worst = SectorState::Unwritten,
                damage @ (SectorState::Damaged | SectorState::Foreign) => return Ok(damage),
            }
        }
        Ok(worst)
    }

    /// The first segment after the given one that contains no data.
    fn empty_after(&self, segment: u32, lengths: &BTreeMap<u32, u64>) -> Result<u32, StoreError> {
        for number in segment + 1.. {
            let Some(&length) = lengths.get(&number) else { return Ok(number) };
            let path = segment_path(self.directory, number);
            let whole =
                File::open(&path).and_then(|file| Salvaged::read(&file, 0, length as usize));
            if is_blank(&whole.map_err(io_error("reading", &path))?) {
                return Ok(number);
            }
        }
        unreachable!("there are fewer segments than numbers")
    }
}

/// Whether a part of a segment is readable, and was never written.
fn is_blank(part: &Salvaged) -> bool {
    part.is_whole() && part.bytes.iter().all(|byte| *byte == 0)
}

/// The segments from `first` to `last` that have a file, and the first of each gap, which is reported as missing.
fn segments_to_walk(lengths: &BTreeMap<u32, u64>, first: u32, last: u32) -> BTreeSet<u32> {
    let mut segments = BTreeSet::from([first, last]);
    for (&segment, _) in lengths.range(first..last) {
        segments.extend([segment, segment + 1]);
    }
    segments
}

/// The blocks after a height that have no record, or whose file is missing or ends before their record does. A block
/// whose entry in `places` is damaged is not listed: the first read of that entry searches the segments for its record.
fn missing_blocks(places: &Places, after: Height, lengths: &BTreeMap<u32, u64>) -> Heights {
    let is_missing = |span: Span| {
        let length = lengths.get(&span.segment).copied().unwrap_or_default();
        !span.has_record() || span.offset() + span.bytes() > length
    };
    let mut missing = Heights::default();
    for (height, _) in places.iter(after.next()).filter(|(_, span)| span.is_some_and(is_missing)) {
        missing.insert(height);
    }
    missing
}

/// The data after the last record.
enum AfterLastRecord {
    Nothing,
    /// A write that was interrupted by a crash, with this number of sectors.
    Torn(u32),
    /// A damaged block.
    Damaged,
}

impl ScanState<'_> {
    fn note_unreadable(&mut self, path: &Path, sector: u32, what: &str) {
        if self.unreadable.is_none() {
            self.unreadable = Some(corrupt(path, u64::from(sector) * SECTOR as u64, what));
        }
    }

    /// Sets the place of a block. If that skips heights, those blocks have no record so far.
    fn place(&mut self, height: Height, span: Span) {
        if self.places.get(height) != Some(span) {
            self.places.set(height, span);
        }
        self.last = Some(LastRecord { height, span });
    }
}
