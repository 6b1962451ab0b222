//! The history of a store that began with a snapshot. The blocks before it come from peers, oldest first. Until then,
//! reads of those blocks and of lists fail as unreachable.

use std::ops::Range;

use cairn_ledger::{block::Block, ids::Height};

use super::{TikvStore, batch::ReadAhead};
use crate::{StoreError, StoreReader, certified, index::Indexer};

/// The first blocks after a height that were not fetched yet.
pub(super) fn absent_after(index: &Indexer, height: Height) -> Range<Height> {
    index.index().progress(|it| {
        let unread = it.unread_after(height).unwrap_or_default();
        unread.start..unread.end.min(it.snapshot)
    })
}

/// The last block up to `tip` that follows a stored one without a gap.
pub(super) fn last_in_sequence(index: &Indexer, height: Height, tip: Height) -> Height {
    let absent = absent_after(index, height);
    if absent.is_empty() { tip } else { tip.min(Height(absent.start.0 - 1)) }
}

impl TikvStore {
    /// The blocks that were not fetched yet.
    pub(super) fn absent(&self) -> Range<Height> {
        absent_after(&self.index, self.pruned_to())
    }

    /// Stores the first absent blocks in one write, if `blocks` begins with them. Returns their number.
    pub(super) fn add_earlier(&self, blocks: &[Block]) -> Result<usize, StoreError> {
        let _fetching = self.fetching.lock();
        let absent = self.absent();
        let wanted = blocks.iter().zip(absent.start.0..absent.end.0);
        let blocks = &blocks[..wanted.take_while(|(it, at)| it.header.height.0 == *at).count()];
        if blocks.is_empty() {
            return Ok(0);
        }
        let mut parent = self.header(Height(absent.start.0 - 1)).ok().flatten().map(|it| it.id());
        for block in blocks {
            certified::check(block, self.blocks.genesis())?;
            let header = &block.header;
            let height = block.header.height;
            let child = if height.next() == absent.end { self.header(absent.end)? } else { None };
            if parent.is_some_and(|it| it != header.parent)
                || child.is_some_and(|it| it.parent != header.id())
            {
                let alarm = "two blocks of one height are certified";
                tracing::error!(target: "cairn_node::store::tikv", alarm, height = height.0, "a peer has another block than was stored here");
                return Err(StoreError::Foreign(format!("block {height}: {alarm}")));
            }
            parent = Some(header.id());
        }
        let _rewriting = self.blocks.rewriting.lock();
        self.blocks.write_copies(blocks)?;
        for block in blocks {
            self.blocks.remove_damaged(block.header.height);
            self.index.add_earlier(block)?;
        }
        Ok(blocks.len())
    }

    /// Gives the index the unread blocks that TiKV has: those from before the snapshot, a crash or a conversion.
    pub(super) fn index_stored_blocks(&self) -> Result<(), StoreError> {
        let index = self.index.index();
        let mut last = self.pruned_to();
        let snapshot = index.progress(|it| it.snapshot);
        let mut ahead = ReadAhead::default();
        while let Some(Range { start: height, end }) = index.progress(|it| it.unread_after(last)) {
            last = height;
            if height >= snapshot {
                match self.signals.retry(|| self.index.add_stored_block(height)) {
                    Ok(()) | Err(StoreError::Damaged { .. }) => continue,
                    Err(error) => return Err(error),
                }
            }
            let is_there = ahead.has(height)
                || self.signals.retry(|| self.blocks.sizes([height].into_iter()))? != [0];
            let until = Height(end.min(snapshot).0 - 1);
            let read = || ahead.block(&self.tikv, self.blocks.genesis(), height, until);
            match is_there.then(|| self.signals.retry(read)) {
                Some(Ok(block)) => {
                    self.index.flush_if_full().and_then(|()| self.index.add_earlier(&block))?
                }
                None | Some(Err(StoreError::Corrupt { .. })) => last = Height(snapshot.0 - 1),
                Some(Err(error)) => return Err(error),
            }
        }
        Ok(())
    }
}
