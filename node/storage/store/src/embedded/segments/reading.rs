//! Reads a stored block, or only the sectors with its header or one of its transactions.
//!
//! New records hold a [packed block](crate::packed_block). Those of earlier versions hold the binary
//! form, and are read whole for one transaction. Where an earlier version has erased or repaired a block, a list of
//! *ends* comes first. Reads skip that list.
//!
//! ```text
//! payload = packed block
//!         | block
//!         | "cairn/ends/1" ‖ count (u32) ‖ the end of each transaction in the body (u32) ‖ block
//! ```

use std::{fs::File, ops::Range, path::PathBuf, sync::Arc};

use cairn_base::salvage::read_padded;
use cairn_ledger::{
    block::{self, Block, Header},
    encoding::Reader,
    ids::Height,
    limits::STORED_TRANSACTION_BYTES_MAX,
};

use super::{Framing, Log, SECTOR, Span, segment_path};
use crate::{
    StoreError,
    files::{corrupt, read_error},
    packed_block::{self, Layout, decode_number},
    pruned::PrunedTo,
};

const ENDS_TAG: &[u8] = b"cairn/ends/1";

/// The binary form of the block in a payload; `None` if the payload is malformed.
pub(in crate::embedded) fn binary_form(mut payload: Vec<u8>) -> Option<Vec<u8>> {
    if Layout::read(&payload).is_some() {
        return packed_block::unpack(&payload);
    }
    payload.drain(..block_at(&payload).min(payload.len()));
    Some(payload)
}

/// The offset of the block in a payload of an earlier version that begins with these bytes; 0 if the
/// payload has no list of ends.
fn block_at(front: &[u8]) -> usize {
    match front.strip_prefix(ENDS_TAG).and_then(decode_number) {
        Some(count) => ENDS_TAG.len() + 4 + 4 * count,
        None => 0,
    }
}

/// A record in an open file. It stays the same when its segment is replaced or removed.
pub(in crate::embedded) struct OpenRecord {
    file: File,
    path: PathBuf,
    height: Height,
    span: Span,
    framing: Framing,
}

impl Log {
    /// Opens the record of a block; `None` after the end of the log.
    pub(in crate::embedded) fn record(
        &self,
        height: Height,
    ) -> Result<Option<OpenRecord>, StoreError> {
        let _names = self.names.read();
        PrunedTo(self.pruned_to()).check(height)?;
        let Some(span) = self.span(height)? else { return Ok(None) };
        let path = segment_path(&self.directory, span.segment);
        let file = File::open(&path).map_err(read_error(&path, span.offset()))?;
        Ok(Some(OpenRecord { file, path, height, span, framing: self.framing }))
    }

    /// Reads the payload of a block, and verifies its checksums. See [`binary_form`].
    pub(in crate::embedded) fn read(&self, height: Height) -> Result<Option<Vec<u8>>, StoreError> {
        self.record(height)?.map(|record| record.payload()).transpose()
    }
}

impl OpenRecord {
    /// Whether the record is not packed, because an earlier version has written it.
    pub(in crate::embedded) fn is_plain(&self) -> Result<bool, StoreError> {
        Ok(Layout::read(&self.part(0..packed_block::HEAD_BYTES)?).is_none())
    }

    pub(in crate::embedded) fn header(&self) -> Result<Header, StoreError> {
        let head = self.part(0..packed_block::HEAD_BYTES)?;
        let header = match (Layout::read(&head), block_at(&head)) {
            (Some(layout), _) => block::front(&head[layout.front.start..]),
            (None, 0) => block::front(&head),
            // The list of ends may be longer than `head`, so the block after it needs a read of its own.
            (None, at) => block::front(&self.part(at..at + Block::HEAD_BYTES)?),
        };
        header.map_err(|error| corrupt(&self.path, self.span.offset(), error.to_string()))
    }

    /// Reads the transaction with an index; `None` if the block has fewer.
    pub(in crate::embedded) fn transaction(
        &self,
        index: u32,
    ) -> Result<Option<Arc<[u8]>>, StoreError> {
        let Some(layout) = Layout::read(&self.part(0..packed_block::HEAD_BYTES)?) else {
            return self.plain_transaction(index);
        };
        let Some(offsets) = layout.offsets_of(index as usize) else { return Ok(None) };
        let within =
            packed_block::decode_range(&self.part(offsets)?).ok_or_else(|| self.malformed())?;
        let mut text = Vec::new();
        cairn_packed::unpack(&self.part(within)?, STORED_TRANSACTION_BYTES_MAX, &mut text)
            .map_err(|_| self.malformed())?;
        Ok(Some(text.into()))
    }

    /// Reads a transaction from a record of an earlier version, which has to be read whole.
    fn plain_transaction(&self, index: u32) -> Result<Option<Arc<[u8]>>, StoreError> {
        if index >= self.header()?.transactions {
            return Ok(None);
        }
        let payload = self.payload()?;
        let find = || -> Option<Arc<[u8]>> {
            let block = payload.get(block_at(&payload)..)?;
            let mut body = Reader::new("body", block.get(Block::body_at(block)?..)?);
            for _ in 0..index {
                body.bytes(STORED_TRANSACTION_BYTES_MAX).ok()?;
            }
            body.bytes(STORED_TRANSACTION_BYTES_MAX).ok().map(Arc::from)
        };
        find().map(Some).ok_or_else(|| self.malformed())
    }

    fn payload(&self) -> Result<Vec<u8>, StoreError> {
        let sectors = self.sectors(0..self.span.sectors as usize)?;
        self.framing.payload(self.height, &sectors).map_err(|number| self.damaged(number))
    }

    /// Reads a range of the payload, and verifies the checksums of only its sectors. The range may reach into the
    /// padding of the last sector. So [`packed_block::HEAD_BYTES`], which fit into one sector, can always be read.
    fn part(&self, part: Range<usize>) -> Result<Vec<u8>, StoreError> {
        let sectors = self.sectors(Framing::sectors_of(&part))?;
        self.framing.part(self.height, &part, &sectors).map_err(|number| self.damaged(number))
    }

    fn sectors(&self, numbers: Range<usize>) -> Result<Vec<u8>, StoreError> {
        if numbers.end > self.span.sectors as usize {
            return Err(self.damaged(self.span.sectors as usize));
        }
        let at = self.span.offset() + (numbers.start * SECTOR) as u64;
        read_padded(&self.file, at, numbers.len() * SECTOR).map_err(read_error(&self.path, at))
    }

    /// The error for a payload that cannot be decoded although its checksums are right. It names the first sector.
    fn malformed(&self) -> StoreError {
        self.damaged(0)
    }

    /// The error for damage in a sector, which is counted from the beginning of the record.
    fn damaged(&self, sector: usize) -> StoreError {
        let at = self.span.offset() + (sector * SECTOR) as u64;
        corrupt(&self.path, at, format!("this is not what was written of block {}", self.height))
    }
}
