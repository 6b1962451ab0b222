//! Computes a chunk of the snapshot for a validator that joins ([`crate::chunk`]). Each entry names its block, so the
//! state at an earlier height is the index without the entries of later blocks. All validators get the same bytes.

use std::collections::BTreeMap;

use cairn_ledger::{
    encoding::Writer,
    ids::{Height, OutputReference, TransactionId},
};

use super::{
    Index,
    entry::{FORWARDS, Family, id_key, key_bounds},
    row::{Row, TransactionRow},
};
use crate::{
    IdRange, StoreError,
    chunk::{self, COMMITTED_BYTES, CommitStatus, PastRows, SPENT_BYTES, steps},
};

impl Index {
    /// See [`crate::Snapshots::chunk`]. It stops reading at `bytes_max`.
    pub(crate) fn chunk(
        &self,
        height: Height,
        range: IdRange,
        bytes_max: usize,
    ) -> Result<Option<Vec<u8>>, StoreError> {
        // An index that began with a snapshot knows no earlier state until it has the rows of all blocks before it.
        let heights = self.progress(|progress| {
            let lacks_history = progress.unlisted_after(Height(0)).is_some();
            let oldest = if lacks_history { progress.snapshot } else { Height(0) };
            oldest..=progress.height
        });
        if !heights.contains(&height) {
            let (oldest, tip) = heights.into_inner();
            let why =
                format!("it has the state after blocks {oldest} to {tip}, not after {height}");
            return Err(StoreError::Unreachable(why));
        }
        let ids = range.ids();
        let mut rows = ChunkRows::default();
        let first = id_key(ids.start());
        let last = id_key(ids.end());
        // An output's key is that of its transaction, followed by two bytes of its index.
        let output_keys = (first << 16)..=(last << 16 | 0xFFFF);
        for (family, keys) in
            [(Family::Spenders, output_keys), (Family::Transactions, first..=last)]
        {
            for entry in self.entries(family, key_bounds(keys), FORWARDS) {
                let entry = entry?;
                if entry.place().height > height {
                    continue;
                }
                match (family, self.with_lookup(|lookup| lookup.row(family, entry.key, entry.row))?)
                {
                    (Family::Transactions, Row::Transaction(row)) if ids.contains(&row.id) => {
                        let status = CommitStatus {
                            place: entry.place(),
                            creates_asset: row.id == row.asset,
                        };
                        rows.add_transaction(status, &row);
                    }
                    (Family::Spenders, row) => {
                        rows.spent
                            .extend(row.spenders().filter(|(at, _)| ids.contains(&at.transaction)));
                    }
                    // A key is only the beginning of an id, so this transaction may be outside the range.
                    _ => {}
                }
                if rows.bytes() > bytes_max {
                    return Ok(None);
                }
            }
        }
        // A range without entries was not compared with the limit above, and its chunk still has the two counts.
        Ok(if rows.bytes() <= bytes_max { Some(rows.encode()) } else { None })
    }
}

/// The rows of a chunk. The spent outputs must be added first, because any other output of a transaction counts as
/// unspent.
#[derive(Default)]
struct ChunkRows {
    spent: BTreeMap<OutputReference, TransactionId>,
    committed: BTreeMap<TransactionId, CommitStatus>,
    /// The unspent outputs, each encoded as one of the [`steps`] of a chunk.
    steps: BTreeMap<OutputReference, Vec<u8>>,
    /// The sum of the lengths of `steps`.
    step_bytes: usize,
}

impl ChunkRows {
    fn add_transaction(&mut self, status: CommitStatus, row: &TransactionRow) {
        self.committed.insert(row.id, status);
        for (at, output) in row.outputs() {
            // A transaction that came with a snapshot may have two rows, so `steps` may have the output already. It
            // must count only once in `step_bytes`.
            if !self.spent.contains_key(&at)
                && !self.steps.contains_key(&at)
                && let Some(output) = output.row(row.asset)
            {
                let mut step = Writer::default();
                steps::put_created(&mut step, at, &output);
                self.step_bytes += step.len();
                self.steps.insert(at, step.finish());
            }
        }
    }

    /// The length of the encoded chunk, with its two counts.
    fn bytes(&self) -> usize {
        2 * 4
            + self.committed.len() * COMMITTED_BYTES
            + self.spent.len() * SPENT_BYTES
            + self.step_bytes
    }

    fn encode(self) -> Vec<u8> {
        let counted_bytes = self.bytes();
        let past = PastRows {
            committed: Vec::from_iter(self.committed),
            spent: Vec::from_iter(self.spent),
        };
        let encoded = chunk::encode(&past, self.steps.values().map(Vec::as_slice));
        assert_eq!(encoded.len(), counted_bytes, "the limit was compared with the real length");
        encoded
    }
}
