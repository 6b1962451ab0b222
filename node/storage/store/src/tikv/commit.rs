//! Commits a block: writes its pieces and the tip to TiKV, pins the tip, and only then shows the block
//! to readers.
//!
//! The *tip* is the key that names the last block. To *pin* it is to copy it to the validator's own volume
//! ([`super::pinned`]). The *pieces* are the values into which a block is cut ([`super::families::blocks`]).

use std::sync::Arc;

use cairn_ledger::block::BlockReference;
use cairn_tikv::Pair;
use parking_lot::Mutex;

use super::{
    authenticated::AuthenticatedKeys, families::TIP, pinned::PinFile, remote_blocks::RemoteBlocks,
    stored_tip::StoredTip,
};
use crate::{StoreError, index::Indexer, next_block::NextBlock, pool};

/// The only part of an open store that moves the tip.
pub(super) struct Committer {
    /// Identifies this process in the tip, so that an older process detects a newer process.
    pub(super) process: [u8; 16],
    /// Locked for a whole commit. [`super`] gives the order of the locks.
    pub(super) commits: Mutex<CommitState>,
    pub(super) tikv: Arc<AuthenticatedKeys>,
    pub(super) blocks: Arc<RemoteBlocks>,
    pub(super) index: Arc<Indexer>,
}

pub(super) struct CommitState {
    pub(super) pinned: PinFile,
    /// Why all later commits fail.
    pub(super) fatal_error: Option<String>,
    /// The tips of unanswered writes since the last commit. TiKV may have one of them, which the next attempt must
    /// accept as the old tip. That attempt may commit more blocks or fewer, so its new tip may be another.
    pub(super) unanswered: Vec<BlockReference>,
}

impl Committer {
    pub(super) fn commit(&self, blocks: &[NextBlock<'_>]) -> Result<(), StoreError> {
        let Some(last) = blocks.last() else { return Ok(()) };
        let mut commits = self.commits.lock();
        let tip = self.index.assert_next(blocks);
        let stored = StoredTip { tip, state: last.changes.state.clone(), writer: self.process };
        self.index.wait_for_capacity()?;
        // The rows for the index are encoded while TiKV writes. The number of transactions tells the pool whether a
        // second thread is worthwhile.
        let transactions: usize = blocks.iter().map(|next| next.block.body.len()).sum();
        let encode = || Vec::from_iter(blocks.iter().map(NextBlock::encode_rows));
        let write = || self.write_blocks(&mut commits, blocks, &stored);
        let (rows, written) = pool::join(transactions, encode, write);
        written?;
        for (NextBlock { block, changes }, rows) in blocks.iter().zip(rows) {
            self.blocks.cache(block);
            self.index.commit(&block.header, rows, &changes.state);
        }
        Ok(())
    }

    fn write_blocks(
        &self,
        commits: &mut CommitState,
        blocks: &[NextBlock<'_>],
        stored: &StoredTip,
    ) -> Result<(), StoreError> {
        let mut pieces = Vec::new();
        for NextBlock { block, .. } in blocks {
            pieces.extend(self.blocks.encode_pairs(block)?);
        }
        if blocks.len() == 1 {
            return self.move_tip(commits, stored, pieces);
        }
        // With several blocks, the pieces are written before the tip. After a crash, a start (`TipSelection::select`)
        // tolerates missing pieces only in the one block after the pinned tip, and takes all others for damage.
        self.tikv.put_each(pieces)?;
        self.move_tip(commits, stored, Vec::new())
    }

    /// Moves the tip in TiKV while it writes `pieces`, and pins the tip. Readers still see the old tip.
    pub(super) fn move_tip(
        &self,
        commits: &mut CommitState,
        stored: &StoredTip,
        pieces: Vec<Pair>,
    ) -> Result<(), StoreError> {
        if let Some(why) = &commits.fatal_error {
            return Err(StoreError::Foreign(why.clone()));
        }
        let mut expected = vec![self.index.tip().reference()];
        expected.extend_from_slice(&commits.unanswered);
        let written =
            self.write_tip(expected, stored, pieces).and_then(|()| commits.pinned.pin(stored));
        match &written {
            Ok(()) => commits.unanswered.clear(),
            // TiKV may have stored the block, and the caller repeats the commit.
            Err(StoreError::Unreachable(_)) => {
                let reference = stored.tip.reference();
                if !commits.unanswered.contains(&reference) {
                    commits.unanswered.push(reference);
                }
            }
            Err(error) => commits.fatal_error = Some(error.to_string()),
        }
        written
    }

    /// Replaces the tip in TiKV if this process has left it at one of the `expected` blocks, and
    /// writes the pieces at the same time.
    fn write_tip(
        &self,
        expected: Vec<BlockReference>,
        new_tip: &StoredTip,
        pieces: Vec<Pair>,
    ) -> Result<(), StoreError> {
        let new_tip = new_tip.clone();
        let tikv = Arc::clone(&self.tikv);
        let decide = move |value: Option<&[u8]>| {
            match value.and_then(|value| StoredTip::decode(value).ok()) {
                // An earlier attempt has written it, and its response was lost.
                Some(current) if current == new_tip => Ok(None),
                Some(current) if current.writer != new_tip.writer => {
                    Err(other_writer_error(tikv.name()))
                }
                Some(current) if expected.contains(&current.tip.reference()) => {
                    Ok(Some(new_tip.encode()))
                }
                _ => Err(lost_tip_error(&tikv)),
            }
        };
        self.tikv.update_and_put(TIP, decide, pieces)
    }
}

pub(super) fn other_writer_error(prefix: &str) -> StoreError {
    StoreError::Foreign(format!(
        "another process writes the keys below {prefix} in TiKV; one is to go on alone"
    ))
}

fn lost_tip_error(tikv: &AuthenticatedKeys) -> StoreError {
    let what = "the tip was removed or put back by another hand, or TiKV has lost its data; \
                the next start goes on from what is there, with the blocks of peers; \
                if no peer has them, restore a backup under a new prefix";
    StoreError::Corrupt { path: tikv.describe_key(TIP), at: 0, what: what.to_owned() }
}
