//! The bytes of a chunk of a snapshot, which are the same at all validators. [`steps`] has those of a step.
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
    ids::{Hash, Height, OutputReference, TransactionId},
    state::{RowSum, StateHash},
};

use crate::{BlockTree, StoreError};

/// A snapshot has one partition for each first byte of an id.
pub(super) const PARTITIONS: usize = 256;

/// The size of a committed transaction in a chunk.
pub(super) const COMMITTED_BYTES: usize = 32 + 1 + 8 + 4;
/// The size of a spent output in a chunk.
pub(super) const SPENT_BYTES: usize = 32 + 4 + 32;

/// Where a transaction was committed, and whether it created an asset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Status {
    pub(super) place: Place,
    pub(super) created: bool,
}

impl Status {
    const TRANSFERRED: u8 = 1;
    const CREATED: u8 = 2;

    fn write(&self, writer: &mut Writer) {
        writer.u8(if self.created { Self::CREATED } else { Self::TRANSFERRED });
        writer.u64(self.place.height.0).u32(self.place.index);
    }

    pub(super) fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let created = match reader.u8()? {
            Self::TRANSFERRED => false,
            Self::CREATED => true,
            _ => return Err(reader.malformed()),
        };
        Ok(Self { place: Place { height: Height(reader.u64()?), index: reader.u32()? }, created })
    }
}

/// Transactions with their statuses, and spent outputs with their spenders, each sorted.
pub(super) type RuleRows = (Vec<(TransactionId, Status)>, Vec<(OutputReference, TransactionId)>);

pub(super) fn encode<'a>(
    (committed, spent): &RuleRows,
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
) -> Result<Vec<(TransactionId, Status)>, DecodeError> {
    (0..reader.u32()?)
        .map(|_| Ok((TransactionId(reader.array()?), Status::read(reader)?)))
        .collect()
}

/// Decodes the chunks of a snapshot, and checks their order.
#[derive(Default)]
pub(super) struct ChunkReader {
    /// The number of partitions that have ended.
    partition: usize,
    /// The greatest id so far.
    last: Option<TransactionId>,
    /// The sum over the transactions and the spenders so far.
    pub(super) rows: RowSum,
}

impl ChunkReader {
    /// The rows of the next chunk, and its steps.
    pub(super) fn read<'a>(
        &mut self,
        chunk: &'a [u8],
    ) -> Result<(RuleRows, &'a [u8]), DecodeError> {
        let mut reader = reader_of(chunk);
        let committed = read_committed(&mut reader)?;
        let mut spent = Vec::new();
        for _ in 0..reader.u32()? {
            let transaction = TransactionId(reader.array()?);
            let index = reader.u32()?;
            spent.push((OutputReference { transaction, index }, TransactionId(reader.array()?)));
        }
        // A tree panics on keys that are out of order.
        let ids = committed.iter().map(|it| it.0).chain(spent.iter().map(|it| it.0.transaction));
        let is_sorted =
            committed.is_sorted_by(|a, b| a.0 < b.0) && spent.is_sorted_by(|a, b| a.0 < b.0);
        if !is_sorted
            || ids.clone().any(|id| usize::from(id.0[0]) != self.partition || Some(id) <= self.last)
        {
            return Err(Reader::new("order of a snapshot's rows", &[]).malformed());
        }
        self.last = ids.max().or(self.last);
        committed.iter().for_each(|(id, it)| self.rows.add_committed(id, it.place, it.created));
        spent.iter().for_each(|(output, spender)| self.rows.add_spent(output, spender));
        Ok(((committed, spent), reader.rest()))
    }

    /// Returns the number of the partition that ends.
    pub(super) fn end_partition(&mut self) -> Result<usize, StoreError> {
        self.partition += 1;
        (self.partition <= PARTITIONS)
            .then_some(self.partition - 1)
            .ok_or_else(|| refused("it is too long"))
    }

    /// Checks that the snapshot after `last` is complete, and has the certified state. Returns the hash of that.
    /// Before protocol 4 it covers only the unspent outputs.
    pub(super) fn finish(
        self,
        outputs: StateHash,
        (tree, last): (&BlockTree, Height),
        state_root: Hash,
    ) -> Result<StateHash, StoreError> {
        let state = if outputs.root() == state_root {
            Some(outputs)
        } else {
            tree.frontier(last).ok().map(|blocks| outputs.with_past(self.rows, blocks))
        };
        let is_certified = |it: &StateHash| self.partition == PARTITIONS && it.root() == state_root;
        state.filter(is_certified).ok_or_else(|| {
            refused("its rows do not have the hash that the validators have certified")
        })
    }
}

/// The error for a snapshot that was not taken.
pub(super) fn refused(why: impl ToString) -> StoreError {
    StoreError::Foreign(why.to_string())
}
