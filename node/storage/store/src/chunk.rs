//! The bytes of a chunk of a snapshot, which are the same at all validators. Each unspent output in it is a *step*,
//! whose bytes [`steps`] describes.
//!
//! A snapshot is the state after a block, for a validator that joins. It has 256 *partitions*, one for each first byte
//! of a transaction's id, and each is sent as one or more *chunks*.
//!
//! ```text
//! chunk = count (u32) ‖ (id ‖ status)*      the committed transactions of a range of ids
//!       ‖ count (u32) ‖ (output ‖ spender)* their spent outputs, and entries of the registry
//!       ‖ steps                             their unspent outputs; each part is sorted
//! ```

pub(crate) mod steps;

use cairn_ledger::{
    block::Place,
    encoding::{DecodeError, Reader, Writer},
    ids::{Height, OutputReference, TransactionId},
    state::RowSum,
};

use crate::{IdRange, StoreError};

/// A snapshot has one partition for each first byte of an id.
pub(super) const PARTITIONS: usize = 256;

/// The size of a committed transaction in a chunk.
pub(super) const COMMITTED_BYTES: usize = 32 + 1 + 8 + 4;
/// The size of a spent output in a chunk.
pub(super) const SPENT_BYTES: usize = 32 + 4 + 32;

/// Where a transaction was committed, and whether it created an asset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct CommitStatus {
    pub(super) place: Place,
    pub(super) creates_asset: bool,
}

impl CommitStatus {
    const TRANSFERRED: u8 = 1;
    const CREATED: u8 = 2;

    fn write(&self, writer: &mut Writer) {
        writer.u8(if self.creates_asset { Self::CREATED } else { Self::TRANSFERRED });
        writer.u64(self.place.height.0).u32(self.place.index);
    }

    pub(super) fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let creates_asset = match reader.u8()? {
            Self::TRANSFERRED => false,
            Self::CREATED => true,
            _ => return Err(reader.malformed()),
        };
        let place = Place { height: Height(reader.u64()?), index: reader.u32()? };
        Ok(Self { place, creates_asset })
    }
}

/// The rows of a chunk that never change: its first two parts.
pub(super) struct PastRows {
    /// Sorted by id.
    pub(super) committed: Vec<(TransactionId, CommitStatus)>,
    /// Spent outputs with their spenders, and entries of the registry. They are sorted by output.
    pub(super) spent: Vec<(OutputReference, TransactionId)>,
}

/// A decoded chunk.
pub(super) struct Chunk<'a> {
    pub(super) past: PastRows,
    /// The unspent outputs, which [`steps::take_created`] decodes.
    pub(super) steps: &'a [u8],
}

pub(super) fn encode<'a>(
    PastRows { committed, spent }: &PastRows,
    steps: impl Iterator<Item = &'a [u8]>,
) -> Vec<u8> {
    let count = |rows: usize| u32::try_from(rows).expect("a partition has fewer than 2^32 rows");
    let mut writer = Writer::default();
    writer.u32(count(committed.len()));
    for (id, status) in committed {
        status.write(writer.raw(&id.0));
    }
    writer.u32(count(spent.len()));
    for (at, spender) in spent {
        writer.raw(&at.transaction.0).u32(at.index).raw(&spender.0);
    }
    for step in steps {
        writer.raw(step);
    }
    writer.finish()
}

pub(super) fn reader_of(chunk: &[u8]) -> Reader<'_> {
    Reader::new("chunk of a snapshot", chunk)
}

/// Reads the first part of a chunk.
pub(super) fn read_committed(
    reader: &mut Reader<'_>,
) -> Result<Vec<(TransactionId, CommitStatus)>, DecodeError> {
    (0..reader.u32()?)
        .map(|_| Ok((TransactionId(reader.array()?), CommitStatus::read(reader)?)))
        .collect()
}

/// Decodes the chunks of a snapshot, and checks their order.
#[derive(Default)]
pub(super) struct ChunkReader {
    /// The number of partitions that have ended.
    partition: usize,
    /// The greatest id so far.
    last_id: Option<TransactionId>,
    /// The sum over the transactions and the spenders so far.
    pub(super) rows: RowSum,
}

impl ChunkReader {
    /// A reader for the chunks of [`IdRange::all_after`] an id.
    pub(super) fn after(id: TransactionId) -> Self {
        let next = IdRange::all_after(&id).first().map(|range| usize::from(range.partition()));
        Self { partition: next.unwrap_or(PARTITIONS), last_id: Some(id), rows: RowSum::default() }
    }

    /// Decodes the next chunk, checks the order of its [`PastRows`], and adds them to the sum. The steps are not
    /// checked here: the draft of the index decodes them, compares them with the transactions, and hashes them.
    pub(super) fn read<'a>(&mut self, chunk: &'a [u8]) -> Result<Chunk<'a>, DecodeError> {
        let mut reader = reader_of(chunk);
        let committed = read_committed(&mut reader)?;
        let mut spent = Vec::new();
        for _ in 0..reader.u32()? {
            let transaction = TransactionId(reader.array()?);
            let index = reader.u32()?;
            spent.push((OutputReference { transaction, index }, TransactionId(reader.array()?)));
        }
        let past = PastRows { committed, spent };
        self.check_order(&past)?;
        for (id, status) in &past.committed {
            self.rows.add_committed(id, status.place, status.creates_asset);
        }
        for (at, spender) in &past.spent {
            self.rows.add_spent(at, spender);
        }
        Ok(Chunk { past, steps: reader.rest() })
    }

    /// Checks that the rows are sorted, belong to the current partition, and follow those of the earlier chunks.
    fn check_order(&mut self, PastRows { committed, spent }: &PastRows) -> Result<(), DecodeError> {
        let is_sorted = committed.is_sorted_by(|(earlier, _), (later, _)| earlier < later)
            && spent.is_sorted_by(|(earlier, _), (later, _)| earlier < later);
        let committed_ids = committed.iter().map(|(id, _)| *id);
        let ids = committed_ids.chain(spent.iter().map(|(at, _)| at.transaction));
        let is_next =
            |id: TransactionId| usize::from(id.0[0]) == self.partition && Some(id) > self.last_id;
        if !is_sorted || !ids.clone().all(is_next) {
            return Err(Reader::new("order of a snapshot's rows", &[]).malformed());
        }
        self.last_id = ids.max().or(self.last_id);
        Ok(())
    }

    pub(super) fn end_partition(&mut self) -> Result<(), StoreError> {
        self.partition += 1;
        if self.partition > PARTITIONS {
            return Err(refused("it is too long"));
        }
        Ok(())
    }

    /// Whether all partitions have ended.
    pub(super) fn is_complete(&self) -> bool {
        self.partition == PARTITIONS
    }
}

/// The error for a snapshot that is not installed.
pub(super) fn refused(why: impl ToString) -> StoreError {
    StoreError::Foreign(why.to_string())
}
