//! Builds an index from the state at a height instead of from blocks, beside the one in use. A draft is complete once
//! its manifest names a block, and from then on [`IndexDirectory::resolve_drafts`] takes it after a crash.

use cairn_base::files::check_room;
use cairn_ledger::{
    block::Block,
    cores::Cores,
    ids::{Hash, Height, OutputReference},
    limits::TRANSACTION_BYTES_MAX,
    rules::OutputRow,
    state::StateHash,
};

use super::{EncodedRows, Index, IndexDirectory, Limits, Progress, memtable::UNKNOWN_ASSET};
use crate::{
    BlockTree, Rows, SnapshotPart, StoreError,
    chunk::{ChunkReader, CommitStatus, PastRows, refused, steps},
    files::{BUILD_RESERVE_BYTES, io_error},
    pool::AllCores,
};

/// An index that is being built.
pub(crate) struct DraftIndex {
    index: Index,
    limits: Limits,
    /// The hash of the unspent outputs so far.
    pub(super) outputs: StateHash,
}

impl DraftIndex {
    pub(super) fn create(directory: &IndexDirectory, limits: Limits) -> Result<Self, StoreError> {
        Ok(Self {
            index: Index::create(&directory.draft())?,
            limits,
            outputs: StateHash::default(),
        })
    }

    /// Builds a draft from the snapshot after the block `last`, and returns it with the hash of its state, which must
    /// have the certified `state_root`. The draft is complete after [`DraftIndex::finish`].
    ///
    /// # Errors
    /// [`StoreError::Foreign`], also for an error of the disk: to the caller of [`crate::Snapshots::install`] it means
    /// that the store is as before. The draft is removed, if the disk allows it.
    pub(super) fn from_snapshot(
        directory: &IndexDirectory,
        limits: Limits,
        last: &Block,
        state_root: Hash,
        tree: &BlockTree,
        parts: &mut dyn Iterator<Item = SnapshotPart>,
    ) -> Result<(Self, StateHash), StoreError> {
        let built = Self::create(directory, limits).and_then(|mut draft| {
            let reader = draft.add_parts(last.header.height, parts)?;
            let state =
                reader.finish(draft.outputs.clone(), tree, last.header.height, state_root)?;
            draft.add_last_block(last, &state)?;
            Ok((draft, state))
        });
        built.map_err(|error| {
            // Ignore errors: a leftover draft only wastes space.
            let _ = directory.draft().remove();
            refused(error)
        })
    }

    /// Adds all [chunks](crate::chunk) of the snapshot at a height. Returns the reader that has summed their rows.
    fn add_parts(
        &mut self,
        height: Height,
        parts: &mut dyn Iterator<Item = SnapshotPart>,
    ) -> Result<ChunkReader, StoreError> {
        let mut reader = ChunkReader::default();
        for part in parts {
            let SnapshotPart::Chunk(bytes) = part else {
                reader.end_partition()?;
                continue;
            };
            let path = &self.index.directory.path;
            check_room(path, BUILD_RESERVE_BYTES).map_err(io_error("making", path))?;
            let chunk = reader.read(&bytes).map_err(refused)?;
            let unspent = steps::take_created(chunk.steps).map_err(refused)?;
            self.add_state(height, &chunk.past, &unspent)?;
        }
        Ok(reader)
    }

    /// Adds the block of the snapshot. The manifest names it only after [`DraftIndex::finish`].
    fn add_last_block(&self, last: &Block, state: &StateHash) -> Result<(), StoreError> {
        self.add(EncodedRows::encode(&Rows::from_block(last).map_err(refused)?))?;
        // The rows are flushed here, where an error such as a full disk leaves the store as before. The store has begun
        // to change when it calls `finish`. The progress is set only after this flush, because a flush that saves it
        // makes the draft complete.
        self.index.flush()?;
        let height = last.header.height;
        self.index.update(|progress| {
            progress.height = height;
            progress.block = last.header.id();
            progress.header = Some(last.header.clone());
            progress.state = Some(state.clone());
            progress.snapshot = height;
            progress.unread = Progress::unread_before(height);
        });
        Ok(())
    }

    /// Adds the sorted rows of a range of ids in the state after a block.
    pub(super) fn add_state(
        &mut self,
        height: Height,
        rows: &PastRows,
        unspent: &[(OutputReference, OutputRow)],
    ) -> Result<(), StoreError> {
        let hash_of = |_, share: &[(OutputReference, OutputRow)]| {
            let mut hash = StateHash::default();
            for (at, row) in share {
                hash.add(at, row);
            }
            hash
        };
        for hash in AllCores.map(unspent, hash_of) {
            self.outputs.merge(&hash);
        }
        match encode_state(height, rows, unspent) {
            Some(encoded) => self.add(encoded),
            None => Err(refused("its outputs are not those of its transactions")),
        }
    }

    pub(super) fn add(&self, rows: EncodedRows) -> Result<(), StoreError> {
        self.index.tables.write().active.add(rows);
        self.index.flush_above(self.limits.flush_weight)
    }

    /// Sets which blocks the draft has. The manifest names them after [`DraftIndex::finish`].
    pub(super) fn set_progress(&self, progress: Progress) {
        self.index.update(|own| *own = progress);
    }

    /// Makes it complete and durable.
    pub(crate) fn finish(self) -> Result<(), StoreError> {
        self.index.flush().map(drop)
    }
}

/// Encodes the rows of a state; `None` unless reads would find exactly these unspent outputs.
fn encode_state(
    height: Height,
    PastRows { committed, spent }: &PastRows,
    mut unspent: &[(OutputReference, OutputRow)],
) -> Option<EncodedRows> {
    let mut encoded = EncodedRows::default();
    // A state does not say in which block an output was spent, so each spender gets the height of the state.
    for (at, spender) in spent {
        encoded.add_spender(height, at, spender);
    }
    for (id, CommitStatus { place, creates_asset }) in committed {
        let count = unspent.iter().take_while(|(at, _)| at.transaction == *id).count();
        let (own, later) = unspent.split_at(count);
        unspent = later;
        let asset = match own.first() {
            _ if *creates_asset => *id,
            Some((_, row)) => row.asset,
            None => UNKNOWN_ASSET,
        };
        // Spent outputs leave gaps.
        let mut outputs = Vec::new();
        for (at, row) in own {
            // The outputs must be in order. No transaction has more outputs than bytes, which bounds the gaps that a
            // peer can make this fill.
            let is_valid_index =
                (outputs.len()..TRANSACTION_BYTES_MAX).contains(&(at.index as usize));
            let is_spent = spent.binary_search_by_key(at, |(spent_at, _)| *spent_at).is_ok();
            // Reads as of `height` skip a transaction with a later place, so they would miss its unspent outputs.
            if !is_valid_index || is_spent || row.asset != asset || place.height > height {
                return None;
            }
            outputs.resize(at.index as usize, None);
            outputs.push(Some(row));
        }
        encoded.add_transaction(*place, id, &asset, &[], &outputs);
    }
    unspent.is_empty().then_some(encoded)
}
