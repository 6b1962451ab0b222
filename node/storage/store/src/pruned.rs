//! Decides whether the answer of a pruned store is whole. If that is not certain, the answer is
//! [`StoreError::Pruned`].
//!
//! A list may have had entries in the pruned blocks, which the index may lack. So it is whole only if the selected part
//! lies entirely in the kept blocks.

use cairn_ledger::{block::Place, ids::Height};

use crate::{AssetRange, OwnedOutput, OwnerRange, Spent, StoreError};

/// The last pruned block; 0 if there is none.
#[derive(Clone, Copy, Debug)]
pub(super) struct PrunedTo(pub(super) Height);

impl PrunedTo {
    /// Fails if blocks are pruned and an answer is not whole without them.
    pub(super) fn require(self, is_whole: bool) -> Result<(), StoreError> {
        if is_whole || self.0 == Height(0) {
            Ok(())
        } else {
            Err(StoreError::Pruned { to: self.0 })
        }
    }

    /// Fails for a pruned block. Height 0 is the genesis, which is no stored block.
    pub(super) fn check(self, height: Height) -> Result<(), StoreError> {
        self.require(height == Height(0) || height > self.0)
    }

    /// Checks the selected transactions of an asset whose CREATE or first arrival is at `creation`.
    pub(super) fn check_transactions(
        self,
        creation: Option<Place>,
        range: &AssetRange,
        places: Vec<Place>,
    ) -> Result<Vec<Place>, StoreError> {
        let is_kept = |place: &Place| place.height > self.0;
        // Newest first, a part is whole if it is full before it reaches the pruned blocks. Oldest first, it must begin
        // after them.
        let avoids_pruned_blocks = if range.newest_first {
            places.len() == range.most && places.iter().all(is_kept)
        } else {
            range.after.as_ref().is_some_and(is_kept)
        };
        // An asset that begins in the kept blocks, or after the range, has no selected transaction in a pruned block.
        // Without `creation` the asset does not exist: pruning keeps all committed ids, and the registry.
        let is_created_later =
            creation.is_none_or(|place| is_kept(&place) || place.height > range.to);
        self.require(avoids_pruned_blocks || is_created_later)?;
        Ok(places)
    }

    /// Checks the last transaction that the index has of an asset. If it is pruned, a later pruned one may be missing.
    pub(super) fn check_last_transaction(
        self,
        last: Option<Place>,
    ) -> Result<Option<Place>, StoreError> {
        self.require(last.is_none_or(|place| place.height > self.0))?;
        Ok(last)
    }

    /// Fails for a list with spent outputs, because any key may have had some in a pruned block.
    pub(super) fn check_spent(self, spent: Spent) -> Result<(), StoreError> {
        self.require(spent == Spent::No)
    }

    /// Checks the selected outputs of an owner.
    pub(super) fn check_outputs(
        self,
        range: &OwnerRange,
        outputs: Vec<OwnedOutput>,
    ) -> Result<Vec<OwnedOutput>, StoreError> {
        let ends_in_kept_blocks = range.newest_first
            && outputs.len() >= range.least
            && outputs.iter().all(|output| output.height > self.0);
        let selects_no_pruned_block = range.heights.is_empty() || *range.heights.start() > self.0;
        self.require(ends_in_kept_blocks || selects_no_pruned_block)?;
        Ok(outputs)
    }
}
