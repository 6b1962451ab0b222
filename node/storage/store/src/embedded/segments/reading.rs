//! Reads a stored block, or only the sectors with its header or one of its transactions.
//!
//! The query index has the positions of the transactions as they were when it read the block. An
//! erasure or a repair may move them, so the records that these write begin with their own positions.
//!
//! ```text
//! payload = block
//!         | "cairn/ends/1" ‖ count (u32) ‖ the end of each transaction in the body (u32) ‖ block
//! ```

use std::{fs::File, ops::Range, path::PathBuf};

use cairn_ledger::{
    block::{self, Block, Header},
    ids::Height,
};

use super::{Framing, Log, SECTOR, Span, read_padded, segment_path, unreadable};
use crate::{StoreError, files::corrupt, pruned::Horizon, rows};

const ENDS_TAG: &[u8] = b"cairn/ends/1";

/// The payload of a block with the positions of its transactions.
pub(in crate::embedded) fn with_ends(block: &Block, encoded: &[u8]) -> Vec<u8> {
    let numbers = [block.header.transactions].into_iter().chain(rows::ends(block));
    let numbers: Vec<_> = numbers.map(u32::to_be_bytes).collect();
    [ENDS_TAG, numbers.as_flattened(), encoded].concat()
}

fn number(bytes: &[u8]) -> Option<usize> {
    bytes.first_chunk().map(|bytes| u32::from_be_bytes(*bytes) as usize)
}

/// The offset of the block in a payload that begins with these bytes.
fn block_at(front: &[u8]) -> usize {
    front.strip_prefix(ENDS_TAG).and_then(number).map_or(0, |count| ENDS_TAG.len() + 4 + 4 * count)
}

/// A record in an open file. It stays the same when its segment is replaced or removed.
pub(in crate::embedded) struct Record {
    file: File,
    path: PathBuf,
    height: Height,
    span: Span,
    framing: Framing,
}

impl Log {
    /// Opens the record of a block; `None` after the end of the log.
    pub(in crate::embedded) fn record(&self, height: Height) -> Result<Option<Record>, StoreError> {
        let _names = self.names.read();
        Horizon(self.pruned_to()).check(height)?;
        let Some(span) = self.span(height) else { return Ok(None) };
        let path = segment_path(&self.directory, span.segment);
        let file = File::open(&path).map_err(unreadable(&path, span.offset()))?;
        Ok(Some(Record { file, path, height, span, framing: self.framing }))
    }

    /// Reads the binary form of a block.
    pub(in crate::embedded) fn read(&self, height: Height) -> Result<Option<Vec<u8>>, StoreError> {
        self.record(height)?.map(|record| record.block()).transpose()
    }
}

impl Record {
    fn block(&self) -> Result<Vec<u8>, StoreError> {
        let sectors = self.sectors(0..self.span.sectors as usize)?;
        let payload = self.framing.payload(self.height, &sectors);
        let mut payload = payload.map_err(|number| self.damaged(number))?;
        payload.drain(..block_at(&payload).min(payload.len()));
        Ok(payload)
    }

    pub(in crate::embedded) fn header(&self) -> Result<Header, StoreError> {
        let header = block::front(&self.front()?.1);
        header.map_err(|error| corrupt(&self.path, self.span.offset(), error.to_string()))
    }

    /// Reads the transaction with an index. `indexed` is its range in the body according to the query
    /// index. Returns `None` if no transaction has that range.
    pub(in crate::embedded) fn transaction(
        &self,
        index: u32,
        indexed: Range<usize>,
    ) -> Result<Option<Vec<u8>>, StoreError> {
        let (at, front) = self.front()?;
        let body = at + Block::body_at(&front).ok_or_else(|| self.damaged(0))?;
        let within = if at == 0 { indexed } else { self.range_of(index)? };
        let with_length = body + within.start - 4..body + within.end;
        if Framing::sectors_of(&with_length).end > self.span.sectors as usize {
            return Ok(None);
        }
        let mut bytes = self.part(with_length)?;
        let length = number(bytes.drain(..4).as_slice());
        Ok((length == Some(bytes.len())).then_some(bytes))
    }

    /// The range of a transaction in the body, in a record that has its own positions.
    fn range_of(&self, index: u32) -> Result<Range<usize>, StoreError> {
        let at = ENDS_TAG.len() + 4 * index as usize;
        let ends = self.part(at..at + 8)?;
        let before = if index == 0 { Some(0) } else { number(&ends) };
        let range = before.zip(number(&ends[4..])).map(|(before, end)| before + 4..end);
        range.filter(|range| range.start <= range.end).ok_or_else(|| self.damaged(0))
    }

    /// The offset of the block in the payload, and its first bytes.
    fn front(&self) -> Result<(usize, Vec<u8>), StoreError> {
        let front = self.part(0..Block::HEAD_BYTES)?;
        match block_at(&front) {
            0 => Ok((0, front)),
            at => Ok((at, self.part(at..at + Block::HEAD_BYTES)?)),
        }
    }

    fn part(&self, part: Range<usize>) -> Result<Vec<u8>, StoreError> {
        let sectors = self.sectors(Framing::sectors_of(&part))?;
        self.framing.part(self.height, &part, &sectors).map_err(|number| self.damaged(number))
    }

    fn sectors(&self, numbers: Range<usize>) -> Result<Vec<u8>, StoreError> {
        if numbers.end > self.span.sectors as usize {
            return Err(self.damaged(self.span.sectors as usize));
        }
        let at = self.span.offset() + (numbers.start * SECTOR) as u64;
        read_padded(&self.file, at, numbers.len() * SECTOR).map_err(unreadable(&self.path, at))
    }

    fn damaged(&self, number: usize) -> StoreError {
        let at = self.span.offset() + (number * SECTOR) as u64;
        corrupt(&self.path, at, format!("this is not what was written of block {}", self.height))
    }
}
