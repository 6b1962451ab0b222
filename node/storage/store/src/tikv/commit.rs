//! Commits a block: writes its pieces and the tip to TiKV, pins the tip, and only then shows the block
//! to readers.

use std::sync::Arc;

use cairn_ledger::block::{BlockReference, Tip};
use cairn_tikv::Pair;
use parking_lot::Mutex;

use super::{
    authenticated::AuthenticatedKeys, block_keys::BlockKeys, families::TIP, pinned::Pinned,
    stored_tip::StoredTip,
};
use crate::{StoreError, index::Indexer, next_block::NextBlock, pool};

/// The only part that moves the tip.
pub(super) struct Committer {
    /// Identifies this process in the tip, so that an older process detects a newer one.
    pub(super) me: [u8; 16],
    /// Locked for a whole commit, before all other locks.
    pub(super) commits: Mutex<Commits>,
    pub(super) tikv: Arc<AuthenticatedKeys>,
    pub(super) blocks: Arc<BlockKeys>,
    pub(super) index: Arc<Indexer>,
}

/// The state of commits.
pub(super) struct Commits {
    pub(super) pinned: Pinned,
    /// Why all later commits fail.
    pub(super) over: Option<String>,
    /// The tips of unanswered writes since the last commit. TiKV may have one of them, and the next attempt may have more
    /// blocks or fewer.
    pub(super) unanswered: Vec<BlockReference>,
}

impl Committer {
    pub(super) fn commit(&self, blocks: &[NextBlock<'_>]) -> Result<(), StoreError> {
        let Some(last) = blocks.last() else { return Ok(()) };
        let mut commits = self.commits.lock();
        let tip = self.index.assert_next(blocks);
        let stored = StoredTip { tip, state: last.changes.state.clone(), writer: self.me };
        self.index.wait_for_capacity()?;
        let mut write = || {
            let mut pieces = Vec::new();
            for NextBlock { block, .. } in blocks {
                pieces.extend(self.blocks.pairs(block)?);
            }
            if blocks.len() > 1 {
                // The next start takes missing pieces for damage, unless they are of the one block after the pinned tip.
                self.tikv.put_each(std::mem::take(&mut pieces))?;
            }
            self.move_tip(&mut commits, &stored, pieces)
        };
        let encode = || Vec::from_iter(blocks.iter().map(NextBlock::encode_rows));
        let (rows, written) =
            pool::join(blocks.iter().map(|next| next.block.body.len()).sum(), encode, &mut write);
        written?;
        for (NextBlock { block, changes }, rows) in blocks.iter().zip(rows) {
            self.blocks.cache(block);
            self.index.commit(&block.header, rows, &changes.state);
        }
        Ok(())
    }

    /// Moves the tip in TiKV, and pins it. Readers still see the old one.
    pub(super) fn move_tip(
        &self,
        commits: &mut Commits,
        stored: &StoredTip,
        pieces: Vec<Pair>,
    ) -> Result<(), StoreError> {
        if let Some(why) = &commits.over {
            return Err(StoreError::Foreign(why.clone()));
        }
        let before = self.index.tip();
        let written = self
            .write(before, &commits.unanswered, stored, pieces)
            .and_then(|()| commits.pinned.pin(stored));
        if let Err(error) = written {
            // An unreachable store may have stored the block, so the caller repeats the commit.
            // After any other error, all later commits fail.
            if !matches!(error, StoreError::Unreachable(_)) {
                commits.over = Some(error.to_string());
            } else if !commits.unanswered.contains(&stored.tip.reference()) {
                commits.unanswered.push(stored.tip.reference());
            }
            return Err(error);
        }
        commits.unanswered.clear();
        Ok(())
    }

    /// Writes the pieces of a block and updates the tip concurrently. The block is committed when
    /// the validator has pinned the tip after that.
    fn write(
        &self,
        before: Tip,
        unanswered: &[BlockReference],
        stored: &StoredTip,
        pieces: Vec<Pair>,
    ) -> Result<(), StoreError> {
        let expected = [&[before.reference()][..], unanswered].concat();
        let stored = stored.clone();
        let tikv = Arc::clone(&self.tikv);
        let next = move |value: Option<&[u8]>| {
            let found = value.and_then(|value| StoredTip::decode(value).ok());
            match found {
                // An earlier attempt whose response was lost.
                Some(found) if found == stored => Ok(None),
                Some(found) if found.writer == stored.writer && expected.contains(&found.tip.reference()) => {
                    Ok(Some(stored.encode()))
                }
                Some(found) if found.writer != stored.writer => Err(StoreError::Foreign(format!(
                    "another process writes the keys below {} in TiKV; one is to go on alone",
                    tikv.name()
                ))),
                _ => Err(StoreError::Corrupt {
                    path: tikv.readable(TIP),
                    at: 0,
                    what: "the tip was removed or put back by another hand, or TiKV has lost its data; \
                           the next start goes on from what is there, with the blocks of peers; \
                           if no peer has them, restore a backup under a new prefix"
                        .to_owned(),
                }),
            }
        };
        self.tikv.update_and_put(TIP, next, pieces)
    }
}
