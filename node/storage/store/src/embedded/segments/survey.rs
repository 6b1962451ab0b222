//! Reads the files of a log before it is opened, and changes no segment.
//!
//! The caller can thus look at the damage first, and then open the log, fail, or [refill](crate::embedded::refill) it.

use std::{fs, path::Path};

use cairn_ledger::ids::{ChainId, Height};

use super::{KnownHeights, Span, places::Places, read_back, relocation::Segments, segment_path};
use crate::{
    StoreError,
    embedded::{
        record::Framing,
        scan::{Scan, ScanResult},
    },
    files::io_error,
};

/// A log that is not open yet.
pub(in crate::embedded) struct Survey<'a> {
    pub(super) directory: &'a Path,
    pub(super) framing: Framing,
    pub(super) segment_bytes: u64,
    pub(super) places: Places,
    /// No kept block up to this height is missing, according to the checkpoint of the places; `None` without a valid
    /// checkpoint.
    pub(super) complete_to: Option<Height>,
    pub(super) scanned: ScanResult,
}

impl<'a> Survey<'a> {
    /// Reads the places, corrects them from the segments, and scans for the records after the last of them.
    pub(in crate::embedded) fn take(
        directory: &'a Path,
        chain: &ChainId,
        segment_bytes: u64,
        mut known: KnownHeights,
    ) -> Result<Self, StoreError> {
        fs::create_dir_all(directory).map_err(io_error("making", directory))?;
        let framing = Framing::new(chain);
        let (mut places, committed) = Places::open(directory, known.pruned_to);
        let complete_to = Segments { directory, framing: &framing }.check(&mut places)?;
        known.committed = known.committed.max(committed);
        let scan = Scan { directory, framing: &framing, segment_bytes };
        let checked_to = complete_to.unwrap_or_default().max(known.pruned_to);
        let scanned = scan.run(known, &mut places, checked_to)?;
        Ok(Self { directory, framing, segment_bytes, places, complete_to, scanned })
    }

    /// The last block that was written, even if it is lost.
    pub(in crate::embedded) fn last(&self) -> Height {
        self.scanned.last
    }

    /// The payload of a block; `None` if it is lost or damaged.
    pub(in crate::embedded) fn read(&self, height: Height) -> Result<Option<Vec<u8>>, StoreError> {
        let Some(span) = self.places.get(height).filter(Span::has_record) else {
            return Ok(None);
        };
        let path = segment_path(self.directory, span.segment);
        match read_back(&path, span.offset(), span.bytes() as usize) {
            Err(StoreError::Corrupt { .. }) => Ok(None),
            record => Ok(self.framing.payload(height, &record?).ok()),
        }
    }
}
