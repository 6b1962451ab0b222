//! Repairs damaged blocks: damage is detected when a block is read, and the block is replaced by
//! the copy of a peer.

use std::collections::BTreeSet;

use cairn_ledger::{
    block::Block,
    ids::{BlockId, Height},
};

use super::Shared;
use crate::{DamageCounts, StoreError, certified};

/// The damage since the start.
#[derive(Debug, Default)]
pub(super) struct Damage {
    /// Blocks that cannot be read.
    pub(super) heights: BTreeSet<Height>,
    /// Blocks before the snapshot that the store began with, which were not fetched yet. They are not
    /// counted as damaged.
    pub(super) absent: BTreeSet<Height>,
    pub(super) found: u64,
    pub(super) repaired: u64,
    /// Blocks that were read to find damage.
    pub(super) scrubbed: u64,
    /// When everything had last been read.
    pub(super) read_ms: Option<u64>,
    /// The last block that was found damaged. Of several consecutive ones, only the first is logged.
    last: Option<Height>,
}

impl Damage {
    /// Starts with the blocks that were damaged, and absent, when the store was opened.
    pub(super) fn of(heights: BTreeSet<Height>, absent: BTreeSet<Height>) -> Self {
        Self { found: heights.len() as u64, heights, absent, ..Self::default() }
    }

    /// Whether a block has to come from a peer.
    pub(super) fn lacks(&self, height: Height) -> bool {
        self.heights.contains(&height) || self.absent.contains(&height)
    }

    pub(super) fn counts(&self) -> DamageCounts {
        let Self { found, repaired, scrubbed, read_ms, .. } = *self;
        DamageCounts { blocks: scrubbed, damaged: found, repaired, read_ms }
    }
}

impl Shared {
    /// Reads a part of a block. A damaged block is fetched from a peer.
    ///
    /// # Errors
    /// [`StoreError::Damaged`] until it is repaired; [`StoreError::Unreachable`] while it is absent.
    pub(super) fn of_block<T>(
        &self,
        height: Height,
        read: impl FnOnce() -> Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        let is_absent = self.damage.lock().absent.contains(&height);
        if is_absent {
            return Err(self.backfill_error());
        }
        read().map_err(|error| match error {
            StoreError::Corrupt { .. } => {
                self.found_damaged(height, &error);
                StoreError::Damaged { height }
            }
            other => other,
        })
    }

    pub(super) fn found_damaged(&self, height: Height, error: &StoreError) {
        let mut damage = self.damage.lock();
        if damage.absent.contains(&height) || !damage.heights.insert(height) {
            return;
        }
        damage.found += 1;
        if damage.last.replace(height).is_some_and(|last| last.next() == height) {
            return;
        }
        if self.genesis.validators().len() > 1 {
            tracing::warn!(target: "cairn_node::store::embedded", %error, height = height.0, "a stored block is damaged: it is fetched from a peer");
        } else {
            tracing::error!(target: "cairn_node::store::embedded", %error, height = height.0, "a stored block is damaged, and there is no peer that has it");
        }
    }

    /// Stores the copy of a peer in place of a damaged or absent block.
    pub(super) fn repair(&self, block: &Block) -> Result<(), StoreError> {
        let height = block.header.height;
        if !self.damage.lock().lacks(height) {
            return Ok(());
        }
        certified::check(block, &self.genesis)?;
        let before = Height(height.0 - 1);
        let parent = self.read_header(before).ok().flatten().map(|header| header.id());
        let links = [
            (height, self.id_of(height), block.header.id()),
            (before, parent, block.header.parent),
        ];
        let differs = |(height, stored, named): (_, Option<_>, _)| {
            Some((height, stored.filter(|stored| *stored != named)?))
        };
        if let Some((height, stored)) = links.into_iter().find_map(differs) {
            let alarm = "two blocks of one height are certified";
            tracing::error!(target: "cairn_node::store::embedded", alarm, height = height.0, block = %stored, "a peer has another block than was stored here");
            return Err(StoreError::Foreign(format!("block {height}: {alarm}")));
        }
        let bytes = block.encode(self.genesis.validators().len());
        self.log.write_again(height, &bytes)?;
        {
            let mut damage = self.damage.lock();
            damage.absent.remove(&height);
            damage.repaired += u64::from(damage.heights.remove(&height));
        }
        // The index may wait for this block.
        self.notify();
        Ok(())
    }

    /// The id of a block according to the next block, if that can be read.
    fn id_of(&self, height: Height) -> Option<BlockId> {
        let tip = self.state.read().tip.clone();
        if height == tip.height {
            return Some(tip.block);
        }
        let next = self.read_header(height.next()).ok()??;
        Some(next.parent)
    }
}
