//! Computes a chunk of the snapshot for a validator that joins ([`crate::chunk`]). Each entry names its block, so the
//! state at an earlier height is the index without the entries of later blocks. All validators get the same bytes.

use std::collections::BTreeMap;

use cairn_ledger::{
    encoding::Writer,
    ids::{Height, OutputReference, TransactionId},
};

use super::{
    Index,
    entry::{Family, id_key},
    row::{Row, TransactionRow},
};
use crate::{
    IdRange, StoreError,
    chunk::{self, COMMITTED_BYTES, SPENT_BYTES, Status, steps},
};

impl Index {
    /// See [`crate::Snapshots::chunk`]. It stops reading at `bytes_max`.
    pub(crate) fn chunk(
        &self,
        height: Height,
        range: IdRange,
        bytes_max: usize,
    ) -> Result<Option<Vec<u8>>, StoreError> {
        let (oldest, tip) = self.progress(|it| {
            (it.unlisted_after(Height(0)).map_or(Height(0), |_| it.snapshot), it.height)
        });
        if !(oldest..=tip).contains(&height) {
            let why =
                format!("it has the state after blocks {oldest} to {tip}, not after {height}");
            return Err(StoreError::Unreachable(why));
        }
        let ids = range.ids();
        let mut rows = ChunkRows::default();
        let first = id_key(ids.start());
        let last = id_key(ids.end());
        let families = [
            (Family::Spenders, first << 16, last << 16 | 0xFFFF),
            (Family::Transactions, first, last),
        ];
        for (family, first, last) in families {
            for entry in self.entries(family, (first, 0)..=(last, u64::MAX), false) {
                let entry = entry?;
                if entry.place().height > height {
                    continue;
                }
                match (family, self.look(|it| it.row(family, entry.key, entry.row))?) {
                    (Family::Transactions, Row::Transaction(row)) if ids.contains(&row.id) => {
                        let status = Status { place: entry.place(), created: row.id == row.asset };
                        rows.add_transaction(status, &row);
                    }
                    (Family::Spenders, row) => {
                        rows.spent
                            .extend(row.spenders().filter(|it| ids.contains(&it.0.transaction)));
                    }
                    _ => {}
                }
                if rows.bytes() > bytes_max {
                    return Ok(None);
                }
            }
        }
        Ok((rows.bytes() <= bytes_max).then(|| rows.encode()))
    }
}

/// The rows of a chunk. The spent outputs are added first.
#[derive(Default)]
struct ChunkRows {
    spent: BTreeMap<OutputReference, TransactionId>,
    committed: BTreeMap<TransactionId, Status>,
    steps: BTreeMap<OutputReference, Vec<u8>>,
    step_bytes: usize,
}

impl ChunkRows {
    fn add_transaction(&mut self, status: Status, row: &TransactionRow) {
        self.committed.insert(row.id, status);
        for (at, output) in row.outputs() {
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
        let rows = (Vec::from_iter(self.committed), Vec::from_iter(self.spent));
        chunk::encode(&rows, self.steps.values().map(Vec::as_slice))
    }
}
