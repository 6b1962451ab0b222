//! Builds an index from the state at a height instead of from blocks, beside the one in use. A draft is complete once
//! its manifest names a block, and from then on [`IndexDirectory::resolve_drafts`] takes it after a crash.

use cairn_base::files::{RESERVE_BYTES, check_room};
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
    chunk::{ChunkReader, RuleRows, Status, refused, steps},
    files::io_error,
    pool::AllCores,
};

pub(crate) struct Draft {
    index: Index,
    limits: Limits,
    /// The hash of the unspent outputs so far.
    pub(super) outputs: StateHash,
}

impl Draft {
    pub(super) fn create(directory: &IndexDirectory, limits: Limits) -> Result<Self, StoreError> {
        Ok(Self {
            index: Index::create(&directory.draft())?,
            limits,
            outputs: StateHash::default(),
        })
    }

    /// Reads the snapshot after the block `last`, and compares it with the certified state. Returns the hash of that.
    /// The draft is complete after [`Draft::finish`].
    ///
    /// # Errors
    /// [`StoreError::Foreign`]; no file is left.
    pub(super) fn of_snapshot(
        (directory, limits): (&IndexDirectory, Limits),
        (last, state_root, tree): (&Block, Hash, &BlockTree),
        parts: &mut dyn Iterator<Item = SnapshotPart>,
    ) -> Result<(Self, StateHash), StoreError> {
        let height = last.header.height;
        let build = || {
            let mut draft = Self::create(directory, limits)?;
            let mut reader = ChunkReader::default();
            for part in parts {
                let SnapshotPart::Chunk(chunk) = part else {
                    reader.end_partition()?;
                    continue;
                };
                // The rest of the disk is for blocks.
                let path = &draft.index.directory.path;
                check_room(path, 4 * RESERVE_BYTES).map_err(io_error("making", path))?;
                let (rows, unspent) = reader.read(&chunk).map_err(refused)?;
                draft.add_state(height, &rows, &steps::take_created(unspent).map_err(refused)?)?;
            }
            let state = reader.finish(draft.outputs.clone(), (tree, height), state_root)?;
            draft.add(EncodedRows::encode(&Rows::from_block(last).map_err(refused)?))?;
            draft.index.flush()?;
            draft.index.update(|it| {
                (it.height, it.block, it.snapshot) = (height, last.header.id(), height);
                (it.header, it.state) = (Some(last.header.clone()), Some(state.clone()));
                it.unread = Vec::from_iter((height > Height(1)).then_some(Height(1)..height));
            });
            Ok((draft, state))
        };
        build().map_err(|error: StoreError| {
            // Where it cannot be removed, it takes space only.
            let _ = directory.draft().remove();
            refused(error)
        })
    }

    /// Adds the sorted rows of a range of ids in the state after a block.
    pub(super) fn add_state(
        &mut self,
        height: Height,
        rows: &RuleRows,
        unspent: &[(OutputReference, OutputRow)],
    ) -> Result<(), StoreError> {
        let hash_of = |_, share: &[(OutputReference, OutputRow)]| {
            let mut hash = StateHash::default();
            share.iter().for_each(|(at, row)| hash.add(at, row));
            hash
        };
        AllCores.map(unspent, hash_of).iter().for_each(|it| self.outputs.merge(it));
        let misfit = || refused("its outputs are not those of its transactions");
        self.add(encode(height, rows, unspent).ok_or_else(misfit)?)
    }

    pub(super) fn add(&self, rows: EncodedRows) -> Result<(), StoreError> {
        self.index.tables.write().active.add(rows);
        self.index.flush_above(self.limits.flush_weight)
    }

    /// Sets the blocks that it has.
    pub(super) fn set_progress(&self, progress: Progress) {
        self.index.update(|it| *it = progress);
    }

    /// Makes it complete and durable.
    pub(crate) fn finish(self) -> Result<(), StoreError> {
        self.index.flush().map(drop)
    }
}

/// `None` unless reads would find exactly these unspent outputs.
fn encode(
    height: Height,
    (committed, spent): &RuleRows,
    unspent: &[(OutputReference, OutputRow)],
) -> Option<EncodedRows> {
    let mut encoded = EncodedRows::default();
    spent.iter().for_each(|(at, by)| encoded.add_spender(height, at, by));
    let mut unspent = unspent.chunk_by(|a, b| a.0.transaction == b.0.transaction).peekable();
    for (id, Status { place, created }) in committed {
        let own = unspent.next_if(|it| it[0].0.transaction == *id).unwrap_or_default();
        let asset = if *created { *id } else { own.first().map_or(UNKNOWN_ASSET, |it| it.1.asset) };
        let mut outputs = Vec::new();
        for (at, row) in own {
            let is_next = (outputs.len()..TRANSACTION_BYTES_MAX).contains(&(at.index as usize));
            let is_spent = spent.binary_search_by_key(at, |it| it.0).is_ok();
            if !is_next || is_spent || row.asset != asset || place.height > height {
                return None;
            }
            outputs.resize(at.index as usize, None);
            outputs.push(Some(row));
        }
        encoded.add_transaction(*place, (id, &asset), &[], &outputs);
    }
    unspent.next().is_none().then_some(encoded)
}
