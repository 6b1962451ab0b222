//! Computes a chunk of the snapshot for a validator that joins ([`crate::chunk`]). Each row names its block, so
//! the state at an earlier height is the index without the rows of later blocks. TiKV is not asked.

use std::{collections::BTreeMap, ops::RangeInclusive, sync::Arc};

use cairn_ledger::{
    encoding::Writer,
    ids::{Height, OutputReference, TransactionId},
    rules::OutputRow,
};

use super::{
    families::{
        spenders,
        transactions::{self, TransactionRow},
    },
    reading::RowReader,
};
use crate::{
    IdRange, StoreError,
    chunk::{self, COMMITTED_BYTES, SPENT_BYTES},
    embedded::outputs,
    pending::TransactionStatus,
    rows::Rows,
};

impl RowReader {
    /// See [`crate::Snapshots::output_count`].
    pub(super) fn output_count(&self) -> u64 {
        let state = self.state.read();
        let pending: usize = state.overlay.blocks().map(|(_, rows)| rows.spenders().count()).sum();
        state.hash.rows() + pending as u64 + self.index.spent_count()
    }

    /// See [`crate::Snapshots::chunk`]. It stops reading at `bytes_max`.
    pub(super) fn chunk(
        &self,
        height: Height,
        range: IdRange,
        bytes_max: usize,
    ) -> Result<Option<Vec<u8>>, StoreError> {
        let (tip, indexed, pending): (_, _, Vec<_>) = {
            let state = self.state.read();
            let pending = state.overlay.blocks().map(|it| &it.1).filter(|it| it.height <= height);
            (
                state.tip.height,
                state.overlay.settled().min(height),
                pending.map(Arc::clone).collect(),
            )
        };
        let oldest = self.index.base().oldest_state();
        if !(oldest..=tip).contains(&height) {
            let why =
                format!("it has the state after blocks {oldest} to {tip}, not after {height}");
            return Err(StoreError::Unreachable(why));
        }
        self.index.assert_certain()?;
        let (ids, mut rows) = (range.ids(), ChunkRows::default());
        let malformed = |error| self.index.malformed(error);
        rows.spent.extend(
            pending
                .iter()
                .flat_map(|it| it.spenders())
                .filter(|it| ids.contains(&it.0.transaction))
                .copied(),
        );
        self.index.visit(spenders::LETTER, &ids, |key, value| {
            let (spender, spent_in) = spenders::decode(value).map_err(malformed)?;
            if spent_in <= indexed {
                rows.spent.insert(spenders::output_in(key).map_err(malformed)?, spender);
            }
            Ok(rows.bytes() <= bytes_max)
        })?;
        self.index.visit(transactions::LETTER, &ids, |key, value| {
            let id = transactions::id_in(key).map_err(malformed)?;
            let row @ TransactionRow { place, asset, .. } =
                TransactionRow::decode(key, value).map_err(malformed)?;
            if place.height <= indexed {
                rows.committed
                    .insert(id, TransactionStatus::Committed { place, created: asset == id });
                row.outputs_of(id).for_each(|(at, output)| rows.add_output(at, output));
            }
            Ok(rows.bytes() <= bytes_max)
        })?;
        pending.iter().for_each(|block| rows.add_block(block, &ids));
        Ok((rows.bytes() <= bytes_max).then(|| rows.encode()))
    }
}

/// The rows of a chunk. The spent outputs are added first.
#[derive(Default)]
struct ChunkRows {
    spent: BTreeMap<OutputReference, TransactionId>,
    committed: BTreeMap<TransactionId, TransactionStatus>,
    steps: BTreeMap<OutputReference, Vec<u8>>,
    step_bytes: usize,
}

impl ChunkRows {
    fn add_block(&mut self, block: &Rows, ids: &RangeInclusive<TransactionId>) {
        for it in block.committed.iter().filter(|it| ids.contains(&it.id)) {
            let (place, created) = (block.place(it.index), it.id == it.asset);
            self.committed.insert(it.id, TransactionStatus::Committed { place, created });
        }
        for it in block.created.iter().filter(|it| ids.contains(&it.at.transaction)) {
            self.add_output(it.at, &it.row);
        }
    }

    fn add_output(&mut self, at: OutputReference, output: &OutputRow) {
        if !self.spent.contains_key(&at) {
            let mut step = Writer::default();
            outputs::put_created(&mut step, at, output);
            self.step_bytes += self.steps.entry(at).or_insert(step.finish()).len();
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
