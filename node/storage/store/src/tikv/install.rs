//! Continues from the snapshot of a later height.
//!
//! A second index is built chunk by chunk. If its outputs have the certified hash, the last block is stored, and the
//! tip moves to it. That commits the snapshot: the second index then replaces the first, also after a crash.

use std::mem;

use cairn_base::files::{RESERVE_BYTES, check_room};
use cairn_ledger::{
    block::{Block, Tip},
    cores::Cores,
    ids::{Hash, Height, OutputReference, TransactionId},
    limits::TRANSACTION_BYTES_MAX,
    rules::OutputRow,
    state::StateHash,
};
use cairn_tikv::Pair;

use super::{
    State, TikvStore,
    backfill::{FetchedBlocks, SnapshotBase},
    families::{
        LETTERS, Watermark, keys_at, rows_of, spenders,
        transactions::{self, TransactionRow},
    },
    index::{DRAFT, Index, ROWS_TOGETHER},
    overlay::Overlay,
    stored_tip::StoredTip,
};
use crate::{
    Findings, SnapshotPart, StoreError,
    chunk::{ChunkReader, RuleRows, refused},
    embedded::outputs,
    files::{io_error, sync_directory},
    pending::TransactionStatus,
    pool::AllCores,
};

/// The asset in the row of a transfer without unspent outputs, which a snapshot does not name.
const UNKNOWN_ASSET: TransactionId = TransactionId([0; 32]);

impl TikvStore {
    /// See [`crate::Snapshots::install`].
    pub(super) fn install_parts(
        &self,
        last: &Block,
        state_root: Hash,
        parts: &mut dyn Iterator<Item = SnapshotPart>,
    ) -> Result<(), StoreError> {
        let state = self.build_draft(last, state_root, parts).map_err(|error| {
            // Where it cannot be removed, it takes space only.
            let _ = self.directory.remove(&[DRAFT]);
            refused(error)
        })?;
        let tip = Tip::after(&last.header, state_root);
        self.switch_to(last, StoredTip { tip, state, writer: self.committer.me })
    }

    fn build_draft(
        &self,
        last: &Block,
        state_root: Hash,
        parts: &mut dyn Iterator<Item = SnapshotPart>,
    ) -> Result<StateHash, StoreError> {
        let (height, path) = (last.header.height, self.directory.join(DRAFT));
        if height <= self.state.read().tip.height {
            return Err(refused(format!("block {height} is here already")));
        }
        self.directory.remove(&[DRAFT])?;
        let draft = Index::open(&path, &self.tikv.binding(), height, &Findings::ignored())?;
        let (mut reader, mut state) = (ChunkReader::default(), StateHash::default());
        let (mut pairs, mut weight) = (Vec::new(), 0);
        for part in parts {
            let SnapshotPart::Chunk(chunk) = part else {
                reader.end_partition()?;
                continue;
            };
            let (rows, steps) = reader.read(&chunk).map_err(refused)?;
            let unspent = outputs::take_created(steps).map_err(refused)?;
            AllCores.map(&unspent, |_, share| hash_of(share)).iter().for_each(|it| state.merge(it));
            let misfit = || refused("its outputs are not those of its transactions");
            pairs.extend(pairs_of(&rows, &unspent, height).ok_or_else(misfit)?);
            weight += rows.0.len() + rows.1.len() + unspent.len();
            if weight >= ROWS_TOGETHER {
                check_room(&path, 4 * RESERVE_BYTES).map_err(io_error("making", &path))?;
                draft.write(&mem::take(&mut pairs), height)?;
                weight = 0;
            }
        }
        let state = reader.finish(state, (&self.directory.block_tree, height), state_root)?;
        draft.write(&pairs, height)?;
        let base = SnapshotBase { height, ..SnapshotBase::default() };
        draft.write_earlier(&rows_of(&self.blocks.rows(last)?), base)?;
        sync_directory(self.directory.path()).map(|()| state)
    }

    fn switch_to(&self, last: &Block, stored: StoredTip) -> Result<(), StoreError> {
        let (height, before) = (last.header.height, self.state.read().tip.height);
        self.writer.settle();
        if self.state.read().overlay.settled() < before {
            return Err(StoreError::Unreachable(
                "the rows of earlier blocks are not written yet".to_owned(),
            ));
        }
        let (mut fetched, mut commits) = (self.fetched.lock(), self.committer.commits.lock());
        let (rewriting, rows) = (self.blocks.rewriting.lock(), self.blocks.rows(last)?);
        self.directory.prepare_for(&last.header, self.blocks.genesis())?;
        self.signals.retry(|| {
            // What a crash or a rollback has left above the tip may be of an abandoned branch.
            for letter in LETTERS {
                self.tikv.remove_range(keys_at(letter, before.next()..height.next()))?;
            }
            self.blocks.write_copy(last, &rows)?;
            self.writer.move_watermark(Watermark { height, block: stored.tip.block })
        })?;
        self.signals.retry(|| self.committer.move_tip(&mut commits, &stored, Vec::new()))?;
        {
            let _no_readers = self.reader.write();
            self.index.switch_to_draft(&self.tikv.binding())?;
            (*fetched, *self.fetched_to.lock()) = (FetchedBlocks::default(), Height(0));
            *self.state.write() =
                State { tip: stored.tip, hash: stored.state, overlay: Overlay::new(height) };
        }
        // An erasure would skip the blocks from before the snapshot until they are found again.
        self.resume_backfill(&mut fetched)?;
        drop(rewriting);
        self.committer.tips.send_replace(height);
        Ok(())
    }
}

fn hash_of(outputs: &[(OutputReference, OutputRow)]) -> StateHash {
    let mut hash = StateHash::default();
    outputs.iter().for_each(|(at, row)| hash.add(at, row));
    hash
}

/// The rows of a chunk in the index. `None` unless reads would find exactly these unspent outputs.
fn pairs_of(
    (committed, spent): &RuleRows,
    unspent: &[(OutputReference, OutputRow)],
    height: Height,
) -> Option<Vec<Pair>> {
    let mut pairs: Vec<_> =
        spent.iter().map(|(at, by)| (spenders::key(at), spenders::encode(by, height))).collect();
    let mut unspent = unspent.chunk_by(|a, b| a.0.transaction == b.0.transaction).peekable();
    for (id, status) in committed {
        let TransactionStatus::Committed { place, created } = *status else { return None };
        let own = unspent.next_if(|it| it[0].0.transaction == *id).unwrap_or_default();
        let asset = if created { *id } else { own.first().map_or(UNKNOWN_ASSET, |it| it.1.asset) };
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
        pairs.push((transactions::key(id), TransactionRow::encode(place, id, &asset, &outputs)));
    }
    unspent.next().is_none().then_some(pairs)
}
