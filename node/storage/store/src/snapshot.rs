//! How a snapshot is divided, so that neither its sender nor its receiver holds all of it.
//!
//! A snapshot is the state after a block, which a validator that joins installs instead of executing all blocks. It has
//! one *partition* for each first byte of a transaction's id. A partition is one *chunk*, or is halved until each chunk
//! is small enough.

use std::{iter, ops::RangeInclusive};

use bytes::Bytes;
use cairn_ledger::{
    encoding::{DecodeError, Reader, Writer},
    ids::{Height, TransactionId},
};

use crate::{Snapshots, StoreError};

/// A part of a snapshot. The parts come in the order of the ids.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SnapshotPart {
    /// The result of [`Snapshots::chunk`].
    Chunk(Bytes),
    /// The end of the ids with one first byte. A snapshot is complete after 256 of them.
    EndOfPartition,
}

/// Transaction ids with the same first byte, given by their first eight bytes as a big-endian number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct IdRange {
    first: u64,
    last: u64,
}

impl IdRange {
    /// All ids with this first byte.
    pub fn of_partition(partition: u8) -> Self {
        let first = u64::from(partition) << 56;
        Self { first, last: first | (u64::MAX >> 8) }
    }

    /// Its lower and its upper half; `None` if it cannot be divided.
    pub fn halves(self) -> Option<[Self; 2]> {
        let Self { first, last } = self;
        let middle = self.first.midpoint(self.last);
        if first == last {
            return None;
        }
        Some([Self { first, last: middle }, Self { first: middle + 1, last }])
    }

    /// Writes the binary form.
    pub fn write(self, writer: &mut Writer) -> &mut Writer {
        writer.u64(self.first).u64(self.last)
    }

    /// Reads the binary form.
    pub fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let first = reader.u64()?;
        let last = reader.u64()?;
        let is_valid = first <= last && first >> 56 == last >> 56;
        if is_valid { Ok(Self { first, last }) } else { Err(reader.malformed()) }
    }

    /// The first byte of its ids.
    pub fn partition(self) -> u8 {
        self.first.to_be_bytes()[0]
    }

    /// The parts for the chunk of this range: the chunk, and then the end of the partition if no range follows in it.
    pub fn parts(self, chunk: Bytes) -> impl Iterator<Item = SnapshotPart> {
        let is_last = self.last == Self::of_partition(self.partition()).last;
        iter::once(SnapshotPart::Chunk(chunk))
            .chain(is_last.then_some(SnapshotPart::EndOfPartition))
    }

    /// Its first and its last id.
    pub fn ids(self) -> RangeInclusive<TransactionId> {
        let id = |front: u64, rest| {
            let mut id = [rest; 32];
            id[..8].copy_from_slice(&front.to_be_bytes());
            TransactionId(id)
        };
        id(self.first, 0)..=id(self.last, u8::MAX)
    }
}

/// Reads the snapshot after a block from a store in this process.
pub fn snapshot_parts(
    store: &dyn Snapshots,
    height: Height,
) -> impl Iterator<Item = Result<SnapshotPart, StoreError>> {
    read_ranges(store, height, (0..=u8::MAX).rev().map(IdRange::of_partition).collect())
}

/// Reads the parts of some ranges, which are a stack: the last one is read first. A range whose chunk would be too
/// large is halved.
pub(crate) fn read_ranges(
    store: &dyn Snapshots,
    height: Height,
    mut ranges: Vec<IdRange>,
) -> impl Iterator<Item = Result<SnapshotPart, StoreError>> {
    let next = move || {
        let range = ranges.pop()?;
        Some(match (store.chunk(height, range), range.halves()) {
            (Ok(Some(chunk)), _) => range.parts(chunk.into()).map(Ok).collect(),
            (Ok(None), Some([lower, upper])) => {
                ranges.extend([upper, lower]);
                Vec::new()
            }
            (Ok(None), None) => vec![Err(StoreError::Foreign("a chunk is too large".to_owned()))],
            (Err(error), _) => vec![Err(error)],
        })
    };
    iter::from_fn(next).flatten()
}
