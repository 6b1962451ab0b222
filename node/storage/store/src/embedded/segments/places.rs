//! The file `places` says where the record of each block is, so that a start need not search all segments, and notices
//! the loss of the last blocks.
//!
//! ```text
//! entry = height (u64) ‖ segment (u32) ‖ sector (u32) ‖ sectors (u32) ‖ CRC-32
//! ```
//!
//! An entry is appended when its record is synced, and the last one of a height counts. The file itself is not synced.
//! Entries are in the order of the log, so a start finds the records of lost ones after those of the others.

use std::{
    fs::{self, File},
    io::{Read, Write},
    path::{Path, PathBuf},
};

use cairn_base::files::open_uncached;
use cairn_ledger::{encoding::Reader, ids::Height};

use super::{Log, Span, index_of};
use crate::{StoreError, files::replace};

pub(in crate::embedded) const FILE: &str = "places";
const ENTRY_BYTES: usize = 8 + 3 * 4 + 4;

impl Span {
    pub(super) fn encode(&self, height: Height) -> [u8; ENTRY_BYTES] {
        let mut bytes = [0; ENTRY_BYTES];
        bytes[..8].copy_from_slice(&height.0.to_be_bytes());
        let numbers = [self.segment, self.sector, self.sectors].map(u32::to_be_bytes);
        bytes[8..20].copy_from_slice(numbers.as_flattened());
        let checksum = crc32fast::hash(&bytes[..20]);
        bytes[20..].copy_from_slice(&checksum.to_be_bytes());
        bytes
    }

    /// `None` if the checksum is wrong.
    fn decode(bytes: &[u8]) -> Option<(Height, Self)> {
        let mut reader = Reader::new("place of a block", bytes);
        let height = Height(reader.u64().ok()?);
        let (segment, sector) = (reader.u32().ok()?, reader.u32().ok()?);
        let span = Self { segment, sector, sectors: reader.u32().ok()? };
        (height > Height(0) && span.encode(height) == bytes).then_some((height, span))
    }
}

/// The entries in the bytes of a file; `None` for a damaged one.
pub(in crate::embedded) fn entries(bytes: &[u8]) -> impl Iterator<Item = Option<(Height, Span)>> {
    bytes.chunks(ENTRY_BYTES).map(Span::decode)
}

/// What the file says.
#[derive(Debug, Default)]
pub(super) struct Recorded {
    /// The places according to the entries before the first damaged one, from height 1 on.
    pub(super) spans: Vec<Span>,
    /// The last block of any intact entry.
    pub(super) committed: Height,
}

/// The open file.
#[derive(Debug, Default)]
pub(super) struct Places {
    /// `None` after a write has failed, because no entry may follow a gap.
    file: Option<File>,
    /// The length and the checksum of what was written.
    written: (u64, crc32fast::Hasher),
}

impl Places {
    pub(super) fn open(directory: &Path) -> (Self, Recorded) {
        let path = directory.join(FILE);
        // Without the file, all segments are searched.
        let (bytes, mut recorded) = (fs::read(&path).unwrap_or_default(), Recorded::default());
        let mut is_intact = true;
        for entry in entries(&bytes) {
            is_intact &= entry.is_some();
            let Some((height, span)) = entry else { continue };
            recorded.committed = recorded.committed.max(height);
            if is_intact {
                let length = recorded.spans.len().max(index_of(height) + 1);
                recorded.spans.resize(length, Span { sectors: 0, ..span });
                recorded.spans[index_of(height)] = span;
            }
        }
        (if is_intact { Self::after(&path, &bytes) } else { Self::default() }, recorded)
    }

    fn after(path: &Path, bytes: &[u8]) -> Self {
        let mut hasher = crc32fast::Hasher::new();
        hasher.update(bytes);
        Self {
            file: File::options().append(true).open(path).ok(),
            written: (bytes.len() as u64, hasher),
        }
    }

    pub(super) fn is_open(&self) -> bool {
        self.file.is_some()
    }

    pub(super) fn add(&mut self, height: Height, span: Span) {
        let entry = span.encode(height);
        self.file = self.file.take().filter(|mut file| file.write_all(&entry).is_ok());
        self.written.0 += ENTRY_BYTES as u64;
        self.written.1.update(&entry);
    }

    /// Replaces the file. After an error there is none, because the old one may be wrong.
    pub(super) fn rewrite(&mut self, directory: &Path, spans: &[Span]) -> Result<(), StoreError> {
        *self = Self::default();
        let path = directory.join(FILE);
        let bytes = write(directory, spans).inspect_err(|_| drop(fs::remove_file(&path)))?;
        *self = Self::after(&path, &bytes);
        Ok(())
    }
}

/// Writes the file with the places from height 1 on, and returns its bytes.
pub(in crate::embedded) fn write(directory: &Path, spans: &[Span]) -> Result<Vec<u8>, StoreError> {
    let mut all: Vec<_> = (1..).map(Height).zip(spans).collect();
    all.sort_by_key(|(_, span)| (span.segment, span.sector));
    let bytes: Vec<_> = all.into_iter().flat_map(|(height, span)| span.encode(height)).collect();
    replace(&directory.join(FILE), |file| file.write_all(&bytes)).map(|()| bytes)
}

impl Log {
    /// Writes the file again if it is not as it was written. Returns its path then.
    pub(in crate::embedded) fn restore_places(&self) -> Result<Option<PathBuf>, StoreError> {
        let (path, mut found) = (self.directory.join(FILE), Vec::new());
        let (is_open, (length, hasher)) = {
            let places = &self.tail.lock().places;
            (places.is_open(), places.written.clone())
        };
        let read = open_uncached(&path).and_then(|file| file.take(length).read_to_end(&mut found));
        if is_open && read.is_ok() && crc32fast::hash(&found) == hasher.finalize() {
            return Ok(None);
        }
        let places = &mut self.tail.lock().places;
        places.rewrite(&self.directory, &self.spans.read()).map(|()| is_open.then_some(path))
    }
}
