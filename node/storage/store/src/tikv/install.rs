//! Continues from the snapshot of a later height.
//!
//! A second index, the *draft*, is built from the parts of the snapshot. If its outputs have the certified hash, the
//! last block is stored, and the tip moves to it. That commits the snapshot: the draft then replaces the index, also
//! after a crash.

use cairn_ledger::{
    block::{Block, Tip},
    ids::Hash,
};

use super::{
    TikvStore,
    families::{LETTERS, Watermark, range_of_heights},
    stored_tip::StoredTip,
};
use crate::{SnapshotPart, StoreError};

impl TikvStore {
    /// See [`crate::Snapshots::install`].
    pub(super) fn install_parts(
        &self,
        last: &Block,
        state_root: Hash,
        parts: &mut dyn Iterator<Item = SnapshotPart>,
    ) -> Result<(), StoreError> {
        let (draft, state) =
            self.index.build_draft(last, state_root, &self.directory.block_tree, parts)?;
        let tip = Tip::after(&last.header, state_root);
        let height = tip.height;
        let old_height = self.index.height();
        let stored = StoredTip { tip, state, writer: self.mover.process };
        let _fetching = self.fetching.lock();
        let _commits = self.committer.commits.lock();
        let rewriting = self.blocks.rewriting.lock();
        self.signals.retry(|| {
            self.mover.move_through(old_height)?;
            // A crash or a rollback may have left keys above the tip. They must not be taken for the blocks of these
            // heights: a recovery of the federation may since have abandoned their branch.
            for letter in LETTERS {
                self.tikv
                    .remove_range(range_of_heights(letter, old_height.next()..height.next()))?;
            }
            self.blocks.write_peer_copies(std::slice::from_ref(last))?;
            // Without this, a start would look for the blocks before the snapshot, and reject the new tip.
            self.tikv.raise_watermark(Watermark { height, block: stored.tip.block })
        })?;
        // The draft is finished first, so that a start which finds the new tip also finds the index for it.
        draft.finish()?;
        self.signals.retry(|| self.mover.jump_to(&stored))?;
        self.index.take_draft(&last.header, stored.state)?;
        // TiKV still has the blocks up to `old_height`, but the new index counts them as absent, and an erasure
        // skips absent blocks. So they are indexed before the lock lets an erasure run.
        self.index_stored_blocks()?;
        drop(rewriting);
        self.index.announce_tip();
        Ok(())
    }
}
