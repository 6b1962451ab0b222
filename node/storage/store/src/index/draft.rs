//! Builds an index from the state at a height instead of from blocks, beside the one in use. A draft is complete once
//! its manifest names a block, and from then on [`IndexDirectory::resolve_drafts`] takes it after a crash.
//!
//! Until then its height is 0. For a snapshot, the rest of its [`Progress`] has the snapshot's block and the hash of the
//! rows so far, and each flush saves that together with the rows. So an installation can continue after a crash, behind
//! the greatest id of the draft. The certified hash then proves the rows from before the crash too.

use std::mem;

use cairn_ledger::{
    block::Block,
    cores::Cores,
    ids::{Hash, Height, OutputReference},
    limits::TRANSACTION_BYTES_MAX,
    rules::OutputRow,
    state::{RowSum, StateHash},
};

use super::{
    EncodedRows, Index, IndexDirectory, Limits, Progress, entry::Family, memtable::UNKNOWN_ASSET,
};
use crate::{
    BlockTree, IdRange, Rows, SnapshotPart, StoreError, UnfinishedSnapshot,
    chunk::{ChunkReader, CommitStatus, PastRows, refused, steps},
    pool::AllCores,
};

/// An index that is being built.
pub(crate) struct DraftIndex {
    index: Index,
    limits: Limits,
    /// The hash of the rows so far. For a snapshot it has the past, if the tree of blocks reaches that far.
    pub(super) state: StateHash,
}

impl DraftIndex {
    pub(super) fn create(directory: &IndexDirectory, limits: Limits) -> Result<Self, StoreError> {
        Ok(Self { index: Index::create(&directory.draft())?, limits, state: StateHash::default() })
    }

    /// Builds a draft from the snapshot after the block `last`, and returns it with the hash of its state, which must
    /// have the certified `state_root`. The draft is complete after [`DraftIndex::finish`].
    ///
    /// # Errors
    /// [`StoreError::Foreign`], also for an error of the disk: to the caller of [`crate::Snapshots::install`] it means
    /// that the store is as before. The draft is removed, unless the parts have only ended early, or the process ends.
    pub(super) fn from_snapshot(
        directory: &IndexDirectory,
        limits: Limits,
        last: &Block,
        state_root: Hash,
        tree: &BlockTree,
        parts: &mut dyn Iterator<Item = SnapshotPart>,
        is_running: &dyn Fn() -> bool,
    ) -> Result<(Self, StateHash), StoreError> {
        let mut parts = parts.peekable();
        let is_resumed = parts.next_if_eq(&SnapshotPart::Kept).is_some();
        let begun = if is_resumed {
            Self::resume(directory, limits, last, is_running)
        } else {
            Self::begin(directory, limits, last, tree)
        };
        let built = begun.and_then(|(mut draft, mut reader)| {
            // The check of its files may have ended early.
            if is_resumed && !is_running() {
                return Ok(None);
            }
            draft.add_parts(last.header.height, &mut reader, &mut parts)?;
            if !reader.is_complete() {
                return draft.index.flush().map(|_| None);
            }
            let state = draft.certified_state(state_root)?;
            draft.add_last_block(last, &state)?;
            Ok(Some((draft, state)))
        });
        let built = built.inspect_err(|_| Self::discard(directory)).map_err(refused)?;
        built.ok_or_else(|| refused("it is not complete"))
    }

    /// See [`crate::Snapshots::unfinished`].
    pub(super) fn unfinished(directory: &IndexDirectory) -> Option<UnfinishedSnapshot> {
        let index = Index::read(&directory.draft()).ok()?;
        let progress = Some(index.progress(Progress::clone)).filter(is_unfinished_snapshot)?;
        let missing = IdRange::all_after(&index.last_id().ok()??);
        Some(UnfinishedSnapshot { height: progress.snapshot, block: progress.block, missing })
    }

    pub(super) fn discard(directory: &IndexDirectory) {
        // Ignore errors: a leftover draft only wastes space.
        let _ = directory.draft().remove();
    }

    /// Makes an empty draft for the snapshot after a block.
    fn begin(
        directory: &IndexDirectory,
        limits: Limits,
        last: &Block,
        tree: &BlockTree,
    ) -> Result<(Self, ChunkReader), StoreError> {
        let mut draft = Self::create(directory, limits)?;
        // For protocol 4 the caller has put `last` into the tree. Earlier protocols need no past.
        if let Ok(blocks) = tree.frontier(last.header.height) {
            draft.state = StateHash::default().with_past(RowSum::default(), blocks);
        }
        draft.index.update(|progress| {
            progress.snapshot = last.header.height;
            progress.block = last.header.id();
        });
        Ok((draft, ChunkReader::default()))
    }

    /// Opens the draft of an unfinished snapshot. The saved hash says nothing of later damage, so all files are checked,
    /// as long as the process is running.
    fn resume(
        directory: &IndexDirectory,
        limits: Limits,
        last: &Block,
        is_running: &dyn Fn() -> bool,
    ) -> Result<(Self, ChunkReader), StoreError> {
        let index = Index::read(&directory.draft())?;
        let progress = index.progress(Progress::clone);
        let is_same = is_unfinished_snapshot(&progress) && progress.block == last.header.id();
        let (true, Some(state), Some(last_id)) = (is_same, progress.state, index.last_id()?) else {
            return Err(refused("the store has no part of it"));
        };
        match index.check_files_while(&Default::default(), &|_| is_running()) {
            // An outage of TiKV must not cost the download. Later reads and the scrub check the files too.
            Ok(()) | Err(StoreError::Unreachable(_)) => {
                Ok((Self { index, limits, state }, ChunkReader::after(last_id)))
            }
            Err(error) => Err(error),
        }
    }

    /// Adds [chunks](crate::chunk) of the snapshot at a height.
    fn add_parts(
        &mut self,
        height: Height,
        reader: &mut ChunkReader,
        parts: &mut dyn Iterator<Item = SnapshotPart>,
    ) -> Result<(), StoreError> {
        for part in parts {
            match part {
                SnapshotPart::Chunk(bytes) => self.add_chunk(height, reader, &bytes)?,
                SnapshotPart::EndOfPartition => reader.end_partition()?,
                SnapshotPart::Kept => return Err(refused("its parts are out of order")),
            }
        }
        Ok(())
    }

    fn add_chunk(
        &mut self,
        height: Height,
        reader: &mut ChunkReader,
        bytes: &[u8],
    ) -> Result<(), StoreError> {
        self.index.directory.check_room_to_build()?;
        let chunk = reader.read(bytes).map_err(refused)?;
        let unspent = steps::take_created(chunk.steps).map_err(refused)?;
        let rows = self.hash_and_encode(height, &chunk.past, &unspent)?;
        let past = mem::take(&mut reader.rows);
        self.state.add_past_rows(|_| past);
        // Only `add` flushes, so the hash is saved with exactly its rows.
        self.index.update(|progress| progress.state = Some(self.state.clone()));
        self.add(rows)
    }

    /// The hash of the whole snapshot, which must have the certified root. The protocol is not known here. Before
    /// protocol 4 the root is that of the unspent outputs alone, and the other rows are proven only by the validators
    /// that have sent or confirmed each chunk.
    fn certified_state(&self, state_root: Hash) -> Result<StateHash, StoreError> {
        // A hash caches a digest of its sums, which only decoding computes anew without adding a block.
        let with_past = StateHash::from_bytes(&self.state.to_bytes());
        let mut states = [self.state.without_past()].into_iter().chain(with_past);
        states.find(|state| state.root() == state_root).ok_or_else(|| {
            refused("its rows do not have the hash that the validators have certified")
        })
    }

    /// Adds the block of the snapshot. The manifest names it only after [`DraftIndex::finish`].
    fn add_last_block(&self, last: &Block, state: &StateHash) -> Result<(), StoreError> {
        // A draft that has come this far before a crash has the block already.
        if self.index.count(Family::Blocks) == 0 {
            self.add(EncodedRows::encode(&Rows::from_block(last).map_err(refused)?))?;
        }
        // The rows are flushed here, where an error such as a full disk leaves the store as before. The store has begun
        // to change when it calls `finish`. The progress is set only after this flush, because a flush that saves it
        // makes the draft complete.
        self.index.flush()?;
        let height = last.header.height;
        self.index.update(|progress| {
            progress.height = height;
            progress.header = Some(last.header.clone());
            progress.state = Some(state.clone());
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
        let encoded = self.hash_and_encode(height, rows, unspent)?;
        self.add(encoded)
    }

    /// Adds unspent outputs to the hash, and encodes them with the other rows of their range.
    fn hash_and_encode(
        &mut self,
        height: Height,
        rows: &PastRows,
        unspent: &[(OutputReference, OutputRow)],
    ) -> Result<EncodedRows, StoreError> {
        let hash_of = |_, share: &[(OutputReference, OutputRow)]| {
            let mut hash = StateHash::default();
            for (at, row) in share {
                hash.add(at, row);
            }
            hash
        };
        for hash in AllCores.map(unspent, hash_of) {
            self.state.merge(&hash);
        }
        encode_state(height, rows, unspent)
            .ok_or_else(|| refused("its outputs are not those of its transactions"))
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

/// Whether a draft with this progress has a part of a snapshot. Earlier versions save no hash in an incomplete draft.
pub(super) fn is_unfinished_snapshot(progress: &Progress) -> bool {
    progress.height == Height(0) && progress.snapshot > Height(0) && progress.state.is_some()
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
