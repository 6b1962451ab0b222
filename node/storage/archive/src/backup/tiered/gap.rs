//! Decides which blocks of a lost or damaged file the search for erasures may pass.
//!
//! No block is served while an erasure may be unknown, and the backup's word for that does not count. But each
//! erasure is a declaration, and the node's own state says which blocks have committed one.

use std::{collections::BTreeSet, ops::RangeInclusive, time::Duration};

use cairn_base::pace::pause;
use cairn_ledger::{ids::Height, recovery::is_recovery};
use cairn_store::{Store, StoreError, blocks_with_declarations, snapshot_not_ready};

use super::TieredStore;

/// The pause after a round in which the store was sorting its rows. Callers begin the next round at once.
const NOT_READY_PAUSE: Duration = Duration::from_millis(100);

impl TieredStore {
    /// Returns false unless the block has just been found damaged, and is in no known gap.
    pub(super) fn begin_gap(&self, height: Height) -> bool {
        let mut gap = self.gap.lock();
        let is_new = self.failures.is_damage_at(height)
            && self.store.snapshots().is_some()
            && gap.as_ref().is_none_or(|it| !it.heights.contains(&height));
        let Some(file) = self.files.blocks_beside(height).filter(|_| is_new) else { return false };
        *gap = Some(Gap::new(height..=self.store.pruned_to().min(Height(*file.end()))));
        true
    }

    /// Works towards passing a block in the search for erasures. Returns false if the block must be read.
    pub(super) fn pass_gap(&self, height: Height) -> Result<bool, StoreError> {
        let mut gap = self.gap.lock();
        let Some(gap) = gap.as_mut().filter(|it| it.heights.contains(&height)) else {
            return Ok(false);
        };
        let Some(may_have_erasure) = gap.may_have_erasure(&*self.store, height)? else {
            return Ok(true);
        };
        let Some(block) = self.store.block_tree().id(height)?.filter(|_| !may_have_erasure) else {
            return Ok(false);
        };
        let is_recovery = self.own_copy(height).is_some_and(|it| is_recovery(&it.header));
        self.erasures.pass(height, block, is_recovery);
        Ok(true)
    }
}

/// Returns the error, unless it only says that the state cannot be searched yet.
pub(super) fn pause_if_not_ready(error: StoreError) -> Result<(), StoreError> {
    if error.to_string() != snapshot_not_ready().to_string() {
        return Err(error);
    }
    pause(NOT_READY_PAUSE, || true);
    Ok(())
}

/// Dropped blocks of one file, of which the first cannot be read.
pub(super) struct Gap {
    heights: RangeInclusive<Height>,
    /// The first bytes of the ids that are not searched yet.
    unsearched: RangeInclusive<u8>,
    with_declarations: BTreeSet<Height>,
}

impl Gap {
    fn new(heights: RangeInclusive<Height>) -> Self {
        Self { heights, unsearched: 0..=u8::MAX, with_declarations: BTreeSet::new() }
    }

    /// Whether one of its blocks may have an erasure. `None` if it has searched a part of the state, and must go on.
    fn may_have_erasure(
        &mut self,
        store: &dyn Store,
        height: Height,
    ) -> Result<Option<bool>, StoreError> {
        let Some(first_byte) = self.unsearched.clone().next() else {
            return Ok(Some(self.with_declarations.contains(&height)));
        };
        self.with_declarations.extend(blocks_with_declarations(store, &self.heights, first_byte)?);
        self.unsearched.next();
        Ok(None)
    }
}
