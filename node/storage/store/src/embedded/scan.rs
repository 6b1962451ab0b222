//! Finds the records of the block log when it is opened.
//!
//! The first sector of a record contains its length. If a first sector is damaged, the scan
//! continues at the next intact one, so that one damaged block does not hide those behind it. A
//! block may have several records, because a damaged one is written again at the end of the log;
//! the last intact one counts.

use std::{
    fs::{self, File},
    io,
    path::Path,
};

use cairn_ledger::ids::Height;

use super::{
    heights::Heights,
    record::{Framing, Head, SECTOR, Sector},
    segments::{
        Known, Span, is_compacted, lengths, places::Places, read_back, read_padded, segment_path,
    },
};
use crate::{
    StoreError,
    files::{corrupt, io_error},
};

/// The number of ranges of intact blocks that an error lists.
const RANGES_MAX: usize = 4;

/// The files of a log.
pub(super) struct Scan<'a> {
    pub(super) directory: &'a Path,
    pub(super) framing: &'a Framing,
    pub(super) segment_bytes: u64,
}

/// The result of a scan.
#[derive(Debug)]
pub(super) struct Found {
    /// The place of the next record.
    pub(super) segment: u32,
    /// Its first sector.
    pub(super) sector: u32,
    /// The rest of a write that was interrupted by a crash. It is overwritten with zeros.
    pub(super) torn: Vec<Span>,
    /// Blocks whose file, or a part of it, is missing.
    pub(super) missing: Heights,
    /// The last block that was written, even if its record is lost or damaged.
    pub(super) last: Height,
    /// The first damage.
    pub(super) damage: Option<StoreError>,
}

/// The progress of a scan.
struct Progress<'a> {
    places: &'a mut Places,
    /// The last record found. Only this one may be incomplete after a crash.
    last: Option<(Height, Span)>,
    /// The first place without a record where one was expected.
    unreadable: Option<StoreError>,
    /// The maximum height, because each block after the known ones takes at least a sector.
    height_max: u64,
    /// Missing blocks up to this height are no damage.
    absent_to: Height,
    /// No block up to this height is looked for.
    checked_to: Height,
}

/// The end of the records of a segment, and the bytes after it.
struct SegmentEnd {
    segment: u32,
    sector: u32,
    bytes: Vec<u8>,
}

impl Scan<'_> {
    /// Finds the records after the known places and adds them, and the missing blocks after `checked_to`.
    pub(super) fn run(
        &self,
        known: Known,
        places: &mut Places,
        checked_to: Height,
    ) -> Result<Found, StoreError> {
        let lengths = lengths(self.directory)?;
        let Known { committed, absent_to, .. } = known;
        let last = places.get(places.height());
        let (first, from) = last.map_or((0, 0), |last| (last.segment, last.end()));
        let last_used = self.last_used(&lengths)?.unwrap_or(first).max(first);
        let sectors = self.segment_bytes / SECTOR as u64;
        let mut progress = Progress {
            last: last.map(|last| (places.height(), last)),
            places,
            checked_to,
            unreadable: None,
            height_max: committed.0 + (u64::from(last_used) + 1) * sectors,
            absent_to,
        };
        let mut end = SegmentEnd { segment: first, sector: from, bytes: Vec::new() };
        for segment in first..=last_used {
            let from = if segment == first { from } else { 0 };
            end = self.walk(segment, from, &mut progress)?;
            if segment < last_used && end.bytes.iter().any(|byte| *byte != 0) {
                let what = "no block begins here, and later ones are there";
                progress.no_record(&segment_path(self.directory, segment), end.sector, what);
            }
        }
        self.settle(&end, progress, &lengths, committed)
    }

    /// Lists the readable blocks for an error message, by reading all records.
    pub(super) fn intact(&self) -> Result<String, StoreError> {
        let mut places = Places::temporary(self.directory);
        self.run(Known::default(), &mut places, Height(0))?;
        let mut ranges: Vec<(u64, u64)> = Vec::new();
        for (Height(height), span) in places.iter(Height(1)) {
            let Some(span) = span.filter(|it| it.sectors > 0) else { continue };
            let path = segment_path(self.directory, span.segment);
            let at = u64::from(span.sector);
            let record = read_back(&path, at * SECTOR as u64, span.sectors as usize * SECTOR);
            if !record.is_ok_and(|record| self.is_whole(Height(height), &record)) {
                continue;
            }
            match ranges.last_mut() {
                Some((_, last)) if *last + 1 == height => *last = height,
                _ => ranges.push((height, height)),
            }
        }
        let shown = ranges.iter().take(RANGES_MAX).map(|(first, last)| {
            if first == last { first.to_string() } else { format!("{first} to {last}") }
        });
        let more = if ranges.len() > RANGES_MAX { " and others" } else { "" };
        Ok(match shown.collect::<Vec<_>>().join(", ") {
            none if none.is_empty() => "no block is intact".to_owned(),
            shown => format!("blocks {shown}{more} are intact"),
        })
    }

    /// The last segment with data; the one after it was created in advance.
    fn last_used(&self, lengths: &[u64]) -> Result<Option<u32>, StoreError> {
        for number in (0..lengths.len()).rev().filter(|number| lengths[*number] > 0) {
            let number = u32::try_from(number).expect("segments are numbered by u32");
            let path = segment_path(self.directory, number);
            let file = File::open(&path).map_err(io_error("opening", &path))?;
            let first = read_padded(&file, 0, SECTOR).map_err(io_error("reading", &path))?;
            if is_compacted(lengths[number as usize]) || first.iter().any(|byte| *byte != 0) {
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
        progress: &mut Progress<'_>,
    ) -> Result<SegmentEnd, StoreError> {
        let path = segment_path(self.directory, segment);
        let file = match File::open(&path) {
            Ok(file) => file,
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                progress.no_record(&path, 0, "the segment is missing");
                return Ok(SegmentEnd { segment, sector: from, bytes: Vec::new() });
            }
            Err(error) => return Err(io_error("opening", &path)(error)),
        };
        let read = |sector: u32, length: usize| {
            let at = u64::from(sector) * SECTOR as u64;
            read_padded(&file, at, length).map_err(io_error("reading", &path))
        };
        let length = file.metadata().map_err(io_error("looking at", &path))?.len();
        // Erased transactions may be longer, so a compacted segment may be larger than others.
        let end = if is_compacted(length) {
            length - length % SECTOR as u64
        } else {
            self.segment_bytes.max(length)
        };
        let record = |progress: &Progress<'_>, sector, first: &[u8]| {
            let fits =
                |span: &Span| u64::from(span.end()) * SECTOR as u64 <= end.max(self.segment_bytes);
            self.record(progress, segment, sector, first).filter(|(_, span)| fits(span))
        };
        let mut sector = from;
        loop {
            let left = end.saturating_sub(u64::from(sector) * SECTOR as u64);
            if left < SECTOR as u64 {
                return Ok(SegmentEnd { segment, sector, bytes: Vec::new() });
            }
            let first = read(sector, SECTOR)?;
            if let Some((height, span)) = record(progress, sector, &first) {
                // A second record of a block counts only if it is intact, because an earlier one
                // may be.
                let places = &progress.places;
                let needs_no_check = height > places.height() || places.get(height) == Some(span);
                if needs_no_check
                    || self.is_whole(height, &read(sector, span.sectors as usize * SECTOR)?)
                {
                    progress.place(height, span);
                }
                sector = span.end();
                continue;
            }
            let rest = read(sector, usize::try_from(left).expect("a segment fits memory"))?;
            let next = (sector..)
                .zip(rest.chunks_exact(SECTOR))
                .skip(1)
                .find(|(sector, bytes)| record(progress, *sector, bytes).is_some());
            let Some((next, _)) = next else {
                return Ok(SegmentEnd { segment, sector, bytes: rest });
            };
            progress.no_record(&path, sector, "no block begins here, and later ones are there");
            sector = next;
        }
    }

    /// The record that begins at a sector.
    fn record(
        &self,
        progress: &Progress<'_>,
        segment: u32,
        sector: u32,
        first: &[u8],
    ) -> Option<(Height, Span)> {
        let head = self.framing.head(first)?;
        let sectors = u32::try_from(head.sectors()).ok()?;
        let span = Span { segment, sector, sectors };
        let fits = sector.checked_add(sectors).is_some();
        let is_possible = (1..=progress.height_max).contains(&head.height.0);
        (fits && is_possible).then_some((head.height, span))
    }

    fn is_whole(&self, height: Height, record: &[u8]) -> bool {
        self.framing.payload(height, record).is_ok()
    }

    /// Determines the place of the next record, and checks that all committed blocks exist.
    fn settle(
        &self,
        end: &SegmentEnd,
        progress: Progress<'_>,
        lengths: &[u64],
        committed: Height,
    ) -> Result<Found, StoreError> {
        let Progress { places, last, unreadable, absent_to, checked_to, .. } = progress;
        let mut segment = end.segment;
        let mut sector = end.sector;
        let mut torn = Vec::new();
        let mut damage = None;
        let damaged = |Span { segment, sector, .. }: Span, height| {
            let path = segment_path(self.directory, segment);
            let at = u64::from(sector);
            corrupt(&path, at * SECTOR as u64, format!("block {height} is damaged"))
        };
        let next = places.height().next();
        let mut written = committed;
        match self.classify_rest(next, &end.bytes, committed) {
            AfterLastRecord::Nothing => {}
            AfterLastRecord::Torn(sectors) => torn.push(Span { segment, sector, sectors }),
            AfterLastRecord::Damaged => {
                written = written.max(next);
                damage = Some(damaged(Span { segment, sector, sectors: 0 }, next));
            }
        }
        let is_closed =
            |segment: u32| lengths.get(segment as usize).is_some_and(|it| is_compacted(*it));
        if let Some((height, last)) = last {
            match self.state_of_last(height, last)? {
                Sector::Whole => {}
                // The first sector exists, and some others do not.
                Sector::Unwritten if height.next() == next && height > committed => {
                    places.truncate(Height(height.0 - 1));
                    (segment, sector) = (last.segment, last.sector);
                    torn.push(last);
                }
                Sector::Unwritten | Sector::Damaged | Sector::Foreign => {
                    damage = damage.or_else(|| Some(damaged(last, height)));
                }
            }
        }
        if damage.is_some() {
            // Damaged data is not overwritten, because it may still be useful.
            (segment, sector) = (self.empty_after(end.segment, lengths)?, 0);
            torn.clear();
        } else if is_closed(segment) {
            (segment, sector) = (self.empty_after(end.segment, lengths)?, 0);
        }
        if committed > places.height() {
            places.set(committed, Span { segment: end.segment, sector: end.sector, sectors: 0 });
        }
        let missing = missing(places, checked_to, lengths);
        if let (Some(height), None) = (missing.iter().find(|it| *it > absent_to), &damage) {
            let span = places.get(height).unwrap_or_default();
            damage = unreadable.or_else(|| Some(damaged(span, height)));
        }
        Ok(Found { segment, sector, torn, missing, last: written.max(places.height()), damage })
    }

    /// Classifies the data after the last record.
    fn classify_rest(&self, next: Height, rest: &[u8], committed: Height) -> AfterLastRecord {
        let written =
            rest.chunks(SECTOR).rposition(|sector| *sector != [0; SECTOR][..sector.len()]);
        let Some(last) = written else { return AfterLastRecord::Nothing };
        let first = self.framing.sector_state(next, 0, &rest[..SECTOR.min(rest.len())]);
        let is_record = Head::claimed(rest).is_some() && first != Sector::Unwritten;
        if committed >= next || first == Sector::Damaged || is_record {
            return AfterLastRecord::Damaged;
        }
        AfterLastRecord::Torn(u32::try_from(last + 1).expect("a segment has fewer sectors"))
    }

    /// The worst state of the sectors of the last record.
    fn state_of_last(&self, height: Height, last: Span) -> Result<Sector, StoreError> {
        let path = segment_path(self.directory, last.segment);
        let file = match File::open(&path) {
            Ok(file) => file,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Sector::Foreign),
            Err(error) => return Err(io_error("opening", &path)(error)),
        };
        let at = u64::from(last.sector) * SECTOR as u64;
        let record = read_padded(&file, at, last.sectors as usize * SECTOR)
            .map_err(io_error("reading", &path))?;
        let judged = record.chunks(SECTOR).enumerate();
        let judged =
            judged.map(|(number, sector)| self.framing.sector_state(height, number, sector));
        Ok(judged.fold(Sector::Whole, |worst, sector| match (worst, sector) {
            (_, Sector::Whole) | (Sector::Damaged | Sector::Foreign, _) => worst,
            (_, sector) => sector,
        }))
    }

    /// The first segment after the given one that contains no data.
    fn empty_after(&self, segment: u32, lengths: &[u64]) -> Result<u32, StoreError> {
        for number in segment + 1.. {
            let length = lengths.get(number as usize).copied().unwrap_or_default();
            let path = segment_path(self.directory, number);
            if length == 0 {
                return Ok(number);
            }
            let bytes = fs::read(&path).map_err(io_error("reading", &path))?;
            if bytes.iter().all(|byte| *byte == 0) {
                return Ok(number);
            }
        }
        unreachable!("there are fewer segments than numbers")
    }
}

/// Blocks whose file, or the part of it with their record, is missing.
fn missing(places: &Places, after: Height, lengths: &[u64]) -> Heights {
    let is_missing = |span: Span| {
        let length = lengths.get(span.segment as usize).copied().unwrap_or_default();
        span.sectors == 0 || u64::from(span.end()) * SECTOR as u64 > length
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

impl Progress<'_> {
    fn no_record(&mut self, path: &Path, sector: u32, what: &str) {
        if self.unreadable.is_none() {
            self.unreadable = Some(corrupt(path, u64::from(sector) * SECTOR as u64, what));
        }
    }

    /// Takes a record as that of its height; heights between the others and it have none so far.
    fn place(&mut self, height: Height, span: Span) {
        if self.places.get(height) != Some(span) {
            self.places.set(height, span);
        }
        self.last = Some((height, span));
    }
}
