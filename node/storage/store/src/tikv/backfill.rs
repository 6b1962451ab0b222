//! The history of a store that began with a snapshot. The blocks before it come from peers, oldest first. Until they
//! arrive they are *absent*, and reads of those blocks and of lists fail as unreachable.
//!
//! The index calls a block *unread* while it lacks its rows. The absent blocks are the unread blocks below the
//! snapshot.

use std::ops::Range;

use cairn_ledger::{block::Block, ids::Height};

use super::{TikvStore, batch::ReadAhead, repair::report_fork};
use crate::{StoreError, StoreReader, certified, index::Indexer};

/// The first absent blocks after a height.
pub(super) fn absent_after(index: &Indexer, height: Height) -> Range<Height> {
    index.index().progress(|progress| {
        let unread = progress.unread_after(height).unwrap_or_default();
        unread.start..unread.end.min(progress.snapshot)
    })
}

/// The last block up to `tip` that follows the stored block at `height` without a gap.
pub(super) fn last_in_sequence(index: &Indexer, height: Height, tip: Height) -> Height {
    let absent = absent_after(index, height);
    if absent.is_empty() { tip } else { tip.min(Height(absent.start.0 - 1)) }
}

impl TikvStore {
    /// The first absent blocks that are not pruned.
    pub(super) fn absent_heights(&self) -> Range<Height> {
        absent_after(&self.index, self.pruned_to())
    }

    /// Stores the first absent blocks in one write, if `blocks` begins with them. Returns their number.
    pub(super) fn backfill(&self, blocks: &[Block]) -> Result<usize, StoreError> {
        let _fetching = self.fetching.lock();
        let absent = self.absent_heights();
        let count = blocks
            .iter()
            .zip(absent.start.0..absent.end.0)
            .take_while(|(block, height)| block.header.height.0 == *height)
            .count();
        if count == 0 {
            return Ok(0);
        }
        let blocks = &blocks[..count];
        self.check_fills_gap(blocks, &absent)?;
        let _rewriting = self.blocks.rewriting.lock();
        self.blocks.write_peer_copies(blocks)?;
        for block in blocks {
            self.blocks.mark_repaired(block.header.height);
            self.index.add_earlier(block)?;
        }
        Ok(count)
    }

    /// Checks that the first blocks of a gap pass `certified::check`, and form a chain with the stored blocks around
    /// the gap. From protocol 2 on, the caller has verified the signatures of their certificates.
    fn check_fills_gap(&self, blocks: &[Block], gap: &Range<Height>) -> Result<(), StoreError> {
        // The block before the gap may be pruned or damaged. The first block is then not compared with its parent.
        let mut parent = self.parent_id(gap.start)?;
        for block in blocks {
            certified::check(block, self.blocks.genesis())?;
            let header = &block.header;
            let height = header.height;
            let child = if height.next() == gap.end { self.header(gap.end)? } else { None };
            let follows_parent = parent.is_none_or(|parent| parent == header.parent);
            let precedes_child = child.is_none_or(|child| child.parent == header.id());
            if !follows_parent || !precedes_child {
                return Err(report_fork(height));
            }
            parent = Some(header.id());
        }
        Ok(())
    }

    /// Gives the index the unread blocks that TiKV has. They were stored before a snapshot was installed, or the index
    /// has lost their rows in a crash, or did not get them when it was converted from an earlier version.
    pub(super) fn index_stored_blocks(&self) -> Result<(), StoreError> {
        let index = self.index.index();
        let mut handled = self.pruned_to();
        let snapshot = index.progress(|progress| progress.snapshot);
        let mut read_ahead = ReadAhead::default();
        while let Some(unread) = index.progress(|progress| progress.unread_after(handled)) {
            let height = unread.start;
            handled = height;
            // From the snapshot on, TiKV must have every block, so a missing block is damage. Before the snapshot it is
            // only absent.
            if height >= snapshot {
                match self.signals.retry(|| self.index.add_stored_block(height)) {
                    // A damaged block has been recorded, and reaches the index when a peer supplies it.
                    Ok(()) | Err(StoreError::Damaged { .. }) => continue,
                    Err(error) => return Err(error),
                }
            }
            let last = Height(unread.end.min(snapshot).0 - 1);
            match self.read_before_snapshot(&mut read_ahead, height, last)? {
                Some(block) => {
                    self.index.flush_if_full()?;
                    self.index.add_earlier(&block)?;
                }
                // This block and the later blocks before the snapshot come from peers.
                None => handled = Height(snapshot.0 - 1),
            }
        }
        Ok(())
    }

    /// `None` if TiKV lacks the block, or it is damaged. Reads ahead up to `last`.
    fn read_before_snapshot(
        &self,
        read_ahead: &mut ReadAhead,
        height: Height,
        last: Height,
    ) -> Result<Option<Block>, StoreError> {
        // Reading an absent block would leave a damage note. So its size is read first, which is 0 if it is absent.
        let is_stored = read_ahead.is_next(height)
            || self.signals.retry(|| self.blocks.read_sizes([height].into_iter()))? != [0];
        if !is_stored {
            return Ok(None);
        }
        let read = || read_ahead.read_block(&self.tikv, self.blocks.genesis(), height, last);
        match self.signals.retry(read) {
            Ok(block) => Ok(Some(block)),
            Err(StoreError::Corrupt { .. }) => Ok(None),
            Err(error) => Err(error),
        }
    }
}
