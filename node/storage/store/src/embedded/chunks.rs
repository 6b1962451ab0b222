//! The snapshot for a validator that joins: everything that the rules read, as of a recent height.
//!
//! It is not stored. Each chunk is computed when it is requested, from the current state without the
//! changes of later blocks. So it is the same on all validators, byte for byte, whatever their
//! heights are, and one can confirm what another has sent.

use std::{collections::BTreeSet, ops::RangeInclusive, sync::Arc, time::Duration};

use cairn_base::clock::Stopwatch;
use cairn_ledger::{
    execution::row_of,
    ids::{Height, OutputReference, TransactionId},
    registry, transaction,
};
use parking_lot::{Mutex, RwLock};

use super::{
    block_files::BlockFiles,
    index::Index,
    last_spent::LastSpent,
    outputs::{self, Outputs},
    query_index::QueryIndex,
    state::State,
};
use crate::{
    IdRange, StoreError, StoreReader,
    chunk::{COMMITTED_BYTES, RuleRows, encode},
    files::corrupt,
    pending::{Stored, TransactionStatus},
};

/// The number of rows that are read from the index at a time. A commit waits for that.
const SLICE_ROWS: usize = if cfg!(test) { 2 } else { 2048 };
/// The number of heights for which snapshots are served at the same time.
const HEIGHTS_MAX: usize = 3;
/// A height is forgotten when no chunk of it was requested for so long.
const UNUSED_AFTER: Duration = Duration::from_secs(60);
/// One request reads later blocks for at most this time.
const READ_WITHIN: Duration = Duration::from_secs(5);
/// A height is served until so many outputs were spent after it, or a quarter of the unspent ones if
/// that is more. This limits the memory.
const SPENT_MAX: u64 = 1_000_000;

/// The outputs that the blocks after a height have spent.
#[derive(Debug)]
struct SpentSince {
    height: Height,
    /// The last block that was read.
    to: Height,
    outputs: BTreeSet<OutputReference>,
    used: Stopwatch,
}

/// Computes chunks for peers.
#[derive(Debug)]
pub(super) struct Chunks {
    /// One entry for each height that peers are fetching, the last requested first.
    spent_since: Mutex<Vec<SpentSince>>,
    pub(super) last_spent: LastSpent,
    /// The maximum size of a chunk.
    bytes_max: usize,
    index: Arc<QueryIndex>,
    state: Arc<RwLock<State>>,
    blocks: Arc<BlockFiles>,
}

impl Chunks {
    pub(super) fn new(index: Arc<QueryIndex>, last_spent: LastSpent, bytes_max: usize) -> Self {
        let (state, blocks) = (Arc::clone(&index.state), Arc::clone(&index.blocks));
        Self { spent_since: Mutex::default(), last_spent, bytes_max, index, state, blocks }
    }

    /// The approximate number of outputs, spent or not: a measure of the work to execute all blocks.
    pub(super) fn output_count(&self) -> u64 {
        let state = self.state.read();
        let pending: usize = state.pending.blocks().map(|(_, rows)| rows.spenders().count()).sum();
        let indexed = self.index.current().as_ref().map_or(0, Index::spent_count);
        state.outputs.len() + pending as u64 + indexed
    }

    /// A chunk of the snapshot after the block at a height; `None` if it would be larger than a block.
    ///
    /// # Errors
    /// [`StoreError::Unreachable`] when the height is not reached, or too far back.
    pub(super) fn chunk(
        &self,
        store: &dyn StoreReader,
        height: Height,
        range: IdRange,
    ) -> Result<Option<Vec<u8>>, StoreError> {
        let ids = range.ids();
        let (mut steps, pending, indexed) = self.index.read(|state, _| {
            if state.tip.height < height {
                return Err(StoreError::Unreachable(format!("block {height} is not here yet")));
            }
            let steps = state.outputs.encode_some(ids.start().0[0].into(), |id| ids.contains(id));
            let pending: Vec<_> = state.pending.blocks().cloned().collect();
            Ok((steps, pending, state.pending.indexed()))
        })?;
        let Some((mut committed, mut spent)) = self.rule_rows((height, &ids), indexed, &pending)?
        else {
            return Ok(None);
        };
        // Last, so that it covers every block whose rows were read above.
        let spent_later = self.spent_since(height, &ids)?;
        committed.retain(|(_, status)| status.place().height <= height);
        spent.retain(|(at, _)| spent_later.binary_search(at).is_err());
        steps.extend(self.restore_outputs(store, &spent_later, &committed)?);
        let mut unspent = Vec::new();
        outputs::split(&steps, |at, step| unspent.push((at, step)))
            .expect("they were just written");
        unspent.sort_unstable_by_key(|(at, _)| *at);
        unspent.dedup_by_key(|(at, _)| *at);
        unspent.retain(|(at, _)| status_of(&committed, &at.transaction).is_some());
        let chunk = encode(&(committed, spent), unspent.into_iter().map(|(_, step)| step));
        Ok(Some(chunk).filter(|chunk| chunk.len() <= self.bytes_max))
    }

    /// The steps that create spent outputs again, if they are of these transactions.
    fn restore_outputs(
        &self,
        store: &dyn StoreReader,
        spent: &[OutputReference],
        committed: &[(TransactionId, TransactionStatus)],
    ) -> Result<Vec<u8>, StoreError> {
        let mut restored = Outputs::new([0; 2]);
        let is_wanted = |at: &&OutputReference| {
            !registry::is_key(at) && status_of(committed, &at.transaction).is_some()
        };
        let mut spent: Vec<_> = spent.iter().filter(is_wanted).copied().collect();
        let remembered = self.last_spent.restore(&mut spent);
        for outputs in spent.chunk_by(|a, b| a.transaction == b.transaction) {
            let id = outputs[0].transaction;
            let Some(status) = status_of(committed, &id) else { continue };
            let lost =
                || corrupt(self.blocks.directory(), 0, format!("outputs of {id} are not there"));
            let bytes = store.transaction(status.place())?.ok_or_else(lost)?;
            let made = transaction::parse_stored(bytes).map_err(|_| lost())?;
            for at in outputs {
                let output = made.outputs().get(at.index as usize).ok_or_else(lost)?;
                let _ = restored.insert(*at, row_of(made.asset(), output));
            }
        }
        Ok([remembered, restored.take_steps()].concat())
    }

    /// The committed transactions of a range and their spent outputs, from the index and the blocks
    /// that were pending when it had the height `indexed`. `None` if those up to `height` alone exceed a chunk.
    fn rule_rows(
        &self,
        (height, ids): (Height, &RangeInclusive<TransactionId>),
        indexed: Height,
        pending: &[Stored],
    ) -> Result<Option<RuleRows>, StoreError> {
        let ((mut committed, mut spent), most) =
            (RuleRows::default(), self.bytes_max / COMMITTED_BYTES);
        let statuses = |index: &Index, after| index.statuses_in(ids, after, SLICE_ROWS);
        self.in_slices(indexed, statuses, |mut slice| {
            slice.retain(|it| matches!(it.1, TransactionStatus::Committed { place, .. } if place.height <= height));
            committed.extend(slice);
            committed.len() <= most
        })?;
        if committed.len() > most {
            return Ok(None);
        }
        let spenders = |index: &Index, after| index.spenders_in(ids, after, SLICE_ROWS);
        self.in_slices(indexed, spenders, |slice| {
            spent.extend(slice);
            true
        })?;
        for (_, rows) in pending {
            committed.extend(rows.committed.iter().filter(|it| ids.contains(&it.id)).map(|it| {
                let (place, created) = (rows.place(it.index), it.id == it.asset);
                (it.id, TransactionStatus::Committed { place, created })
            }));
            spent.extend(rows.spenders().filter(|(at, _)| ids.contains(&at.transaction)));
        }
        // The index may have taken in pending blocks meanwhile.
        committed.sort_by_key(|(id, _)| *id);
        committed.dedup();
        spent.sort();
        spent.dedup();
        Ok(Some((committed, spent)))
    }

    /// Reads rows, a slice after each last key, from an index that has at least the height `indexed`,
    /// until `take` returns false.
    fn in_slices<K: Copy, V>(
        &self,
        indexed: Height,
        slice: impl Fn(&Index, Option<K>) -> Result<Vec<(K, V)>, StoreError>,
        mut take: impl FnMut(Vec<(K, V)>) -> bool,
    ) -> Result<(), StoreError> {
        let mut after = None;
        loop {
            let more = self.index.read(|state, index| match state.pending.indexed() < indexed {
                true => Err(StoreError::Unreachable("the query index was rebuilt".to_owned())),
                false => slice(index, after),
            })?;
            let is_last = more.len() < SLICE_ROWS;
            after = more.last().map(|(key, _)| *key);
            if !take(more) || is_last {
                return Ok(());
            }
        }
    }

    /// The outputs of a range of transactions that were spent after a height, sorted.
    fn spent_since(
        &self,
        height: Height,
        ids: &RangeInclusive<TransactionId>,
    ) -> Result<Vec<OutputReference>, StoreError> {
        let (mut all, used) = (self.spent_since.lock(), Stopwatch::start());
        let known = all.iter().position(|it| it.height == height).map(|at| all.remove(at));
        let new = || SpentSince { height, to: height, outputs: BTreeSet::new(), used };
        all.insert(0, SpentSince { used, ..known.unwrap_or_else(new) });
        all.truncate(HEIGHTS_MAX);
        let since = &mut all[0];
        let (tip, unspent) = {
            let state = self.state.read();
            (state.tip.height, state.outputs.len())
        };
        while since.to < tip {
            let is_full = since.outputs.len() as u64 > SPENT_MAX.max(unspent / 4);
            if is_full || used.elapsed() > READ_WITHIN {
                return Err(StoreError::Unreachable(format!("block {height} is too far back")));
            }
            since.outputs.extend(self.spent_in(since.to.next())?.into_iter().map(|(at, _)| at));
            since.to = since.to.next();
        }
        let first = OutputReference { transaction: *ids.start(), index: 0 };
        let last = OutputReference { transaction: *ids.end(), index: u32::MAX };
        Ok(since.outputs.range(first..=last).copied().collect())
    }

    fn spent_in(
        &self,
        height: Height,
    ) -> Result<Vec<(OutputReference, TransactionId)>, StoreError> {
        if let Some(rows) = self.state.read().pending.rows(height) {
            return Ok(rows.spenders().copied().collect());
        }
        let blocks = self.blocks.reader();
        let (_, rows) = self.blocks.of_block(height, || blocks.parse(height, height).remove(0))?;
        Ok(rows.spenders().copied().collect())
    }

    /// Frees the memory for heights of which no chunk was requested for [`UNUSED_AFTER`].
    pub(super) fn forget_unused(&self) {
        if let Some(mut all) = self.spent_since.try_lock() {
            all.retain(|since| since.used.elapsed() < UNUSED_AFTER);
            self.last_spent.trim(!all.is_empty());
        }
    }
}

fn status_of<'a>(
    sorted: &'a [(TransactionId, TransactionStatus)],
    id: &TransactionId,
) -> Option<&'a TransactionStatus> {
    sorted.binary_search_by_key(id, |(id, _)| *id).ok().map(|at| &sorted[at].1)
}
