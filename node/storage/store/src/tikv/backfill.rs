//! The history of a store that began with a snapshot. The blocks before it come from peers, oldest first. Until then,
//! reads of those blocks and of lists fail as unreachable.

use std::ops::Range;

use cairn_ledger::{block::Block, ids::Height};

use super::TikvStore;
use crate::{StoreError, StoreReader, certified};

impl TikvStore {
    /// The blocks that were not fetched yet.
    pub(super) fn absent(&self) -> Range<Height> {
        let pruned_to = self.pruned_to();
        self.index.index().progress(|it| {
            let unread = it.unread_after(pruned_to).unwrap_or_default();
            unread.start..unread.end.min(it.snapshot)
        })
    }

    /// Stores the first absent block, and ignores any other.
    pub(super) fn add_earlier(&self, block: &Block) -> Result<(), StoreError> {
        let (_fetching, header) = (self.fetching.lock(), &block.header);
        let (height, absent) = (header.height, self.absent());
        if absent.is_empty() || height != absent.start {
            return Ok(());
        }
        certified::check(block, self.blocks.genesis())?;
        let parent = self.header(Height(height.0 - 1)).ok().flatten().map(|it| it.id());
        let child = if height.next() == absent.end { self.header(absent.end)? } else { None };
        if parent.is_some_and(|it| it != header.parent)
            || child.is_some_and(|it| it.parent != header.id())
        {
            let alarm = "two blocks of one height are certified";
            tracing::error!(target: "cairn_node::store::tikv", alarm, height = height.0, "a peer has another block than was stored here");
            return Err(StoreError::Foreign(format!("block {height}: {alarm}")));
        }
        let _rewriting = self.blocks.rewriting.lock();
        self.blocks.write_copy(block)?;
        self.blocks.remove_damaged(height);
        self.index.add_earlier(block)
    }

    /// Gives the index the unread blocks that TiKV has: those from before the snapshot, a crash or a conversion.
    pub(super) fn index_stored_blocks(&self) -> Result<(), StoreError> {
        let (index, mut last) = (self.index.index(), self.pruned_to());
        let snapshot = index.progress(|it| it.snapshot);
        while let Some(Range { start: height, .. }) = index.progress(|it| it.unread_after(last)) {
            last = height;
            if height >= snapshot {
                match self.signals.retry(|| self.index.read_earlier(height)) {
                    Ok(()) | Err(StoreError::Damaged { .. }) => continue,
                    Err(error) => return Err(error),
                }
            }
            let is_there = self.signals.retry(|| self.blocks.sizes([height].into_iter()))? != [0];
            match is_there.then(|| self.signals.retry(|| self.blocks.read(height))) {
                Some(Ok(block)) => {
                    self.index.make_room().and_then(|()| self.index.add_earlier(&block))?
                }
                None | Some(Err(StoreError::Corrupt { .. })) => last = Height(snapshot.0 - 1),
                Some(Err(error)) => return Err(error),
            }
        }
        Ok(())
    }
}
