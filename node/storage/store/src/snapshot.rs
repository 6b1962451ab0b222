//! How a snapshot is divided, so that neither its sender nor its receiver holds all of it.
//!
//! A snapshot is the state after a block, which a validator that joins installs instead of executing all blocks. It has
//! one *partition* for each first byte of a transaction's id. A partition is one *chunk*, or is halved until each chunk
//! is small enough.

use std::{iter, ops::RangeInclusive};

use bytes::Bytes;
use cairn_ledger::{
    encoding::{DecodeError, Reader, Writer},
    ids::{BlockId, Height, TransactionId},
    signers::Replacement,
};

use crate::{
    Snapshots, Store, StoreError,
    chunk::{ChunkReader, refused},
};

/// A part of a snapshot. The parts come in the order of the ids.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SnapshotPart {
    /// Stands for all parts that the store has of an [`UnfinishedSnapshot`]. Only the first part may be this one.
    Kept,
    /// The result of [`Snapshots::chunk`].
    Chunk(Bytes),
    /// The end of the ids with one first byte. A snapshot is complete after 256 of them.
    EndOfPartition,
}

/// A snapshot whose installation was interrupted. Nothing proves its rows yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnfinishedSnapshot {
    /// The snapshot is the state after the block at this height.
    pub height: Height,
    /// The id of that block.
    pub block: BlockId,
    /// The ranges whose parts must follow [`SnapshotPart::Kept`], in order.
    pub missing: Vec<IdRange>,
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

    /// The ranges after the chunk whose greatest id is this one. A chunk has all ids with the same first eight bytes.
    pub(crate) fn all_after(id: &TransactionId) -> Vec<Self> {
        let front = u64::from_be_bytes(*id.0.first_chunk().expect("an id has 32 bytes"));
        let Some(next) = front.checked_add(1) else { return Vec::new() };
        let partitions = (next.to_be_bytes()[0]..=u8::MAX).map(Self::of_partition);
        partitions.map(|range| Self { first: range.first.max(next), ..range }).collect()
    }

    /// The first eight bytes of its ids, as numbers.
    pub(crate) fn fronts(self) -> RangeInclusive<u64> {
        self.first..=self.last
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

/// The error for a chunk that will be there when the store has sorted its rows. Joining nodes look for its message in
/// the answers of their peers, so that must not change.
pub fn snapshot_not_ready() -> StoreError {
    StoreError::Unreachable("the snapshot is being prepared".to_owned())
}

/// Reads the snapshot after a block from a store in this process. It waits while the store sorts its rows.
pub fn snapshot_parts(
    store: &dyn Snapshots,
    height: Height,
) -> impl Iterator<Item = Result<SnapshotPart, StoreError>> {
    read_chunks((0..=u8::MAX).rev().map(IdRange::of_partition).collect(), move |range| {
        store.wait_for_chunk(height, range);
        store.chunk(height, range)
    })
}

/// All replacements of keys, also those of pruned blocks. It reads the whole snapshot after the last block.
///
/// # Errors
/// Those of [`Snapshots::chunk`]. [`StoreError::Foreign`] for a store without snapshots.
pub fn replacements(store: &dyn Store) -> Result<Vec<Replacement>, StoreError> {
    let snapshots = store.snapshots().ok_or_else(|| refused("the store has no snapshots"))?;
    let mut reader = ChunkReader::default();
    let mut replacements = Vec::new();
    for part in snapshot_parts(snapshots, store.tip().height) {
        if let SnapshotPart::Chunk(chunk) = part? {
            let entries = reader.read(&chunk).map_err(refused)?.past.spent;
            replacements.extend(entries.iter().filter_map(Replacement::in_entry));
        } else {
            reader.end_partition()?;
        }
    }
    Ok(replacements)
}

/// Reads the parts of some ranges, which are a stack: the last one is read first. It does not wait for a sort, so it may
/// fail with [`snapshot_not_ready`].
pub(crate) fn read_ranges(
    store: &dyn Snapshots,
    height: Height,
    ranges: Vec<IdRange>,
) -> impl Iterator<Item = Result<SnapshotPart, StoreError>> {
    read_chunks(ranges, move |range| store.chunk(height, range))
}

/// Reads a stack of ranges. A range whose chunk would be too large is halved.
fn read_chunks(
    mut ranges: Vec<IdRange>,
    read_chunk: impl Fn(IdRange) -> Result<Option<Vec<u8>>, StoreError>,
) -> impl Iterator<Item = Result<SnapshotPart, StoreError>> {
    let next = move || {
        let range = ranges.pop()?;
        Some(match (read_chunk(range), range.halves()) {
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
