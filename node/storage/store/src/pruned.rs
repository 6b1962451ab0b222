//! Decides whether the answer of a pruned store is whole. If that is not certain, the answer is
//! [`StoreError::Pruned`].

use cairn_ledger::{block::Place, ids::Height};

use crate::{AssetRange, OwnedOutput, OwnerRange, Spent, StoreError};

/// The last pruned block; 0 if there is none.
#[derive(Clone, Copy, Debug)]
pub(super) struct Horizon(pub(super) Height);

impl Horizon {
    /// Fails if blocks are pruned and an answer is not whole without them.
    pub(super) fn require(self, is_whole: bool) -> Result<(), StoreError> {
        if is_whole || self.0 == Height(0) {
            Ok(())
        } else {
            Err(StoreError::Pruned { to: self.0 })
        }
    }

    /// Fails for a pruned block.
    pub(super) fn check(self, height: Height) -> Result<(), StoreError> {
        self.require(height == Height(0) || height > self.0)
    }

    /// Checks the selected transactions of an asset whose CREATE or first arrival is at `created`.
    pub(super) fn along(
        self,
        created: Option<Place>,
        range: &AssetRange,
        found: Vec<Place>,
    ) -> Result<Vec<Place>, StoreError> {
        let is_kept = |place: &Place| place.height > self.0;
        let stays_above = if range.newest_first {
            found.len() == range.most && found.iter().all(is_kept)
        } else {
            range.after.as_ref().is_some_and(is_kept)
        };
        let is_younger = created.is_none_or(|it| is_kept(&it) || it.height > range.to);
        self.require(stays_above || is_younger).map(|()| found)
    }

    /// Checks the last transaction of an asset.
    pub(super) fn last(self, found: Option<Place>) -> Result<Option<Place>, StoreError> {
        self.require(found.is_none_or(|place| place.height > self.0)).map(|()| found)
    }

    /// Fails for a list with spent outputs, because any key may have had some in a pruned block.
    pub(super) fn spent(self, spent: Spent) -> Result<(), StoreError> {
        self.require(spent == Spent::No)
    }

    /// Checks the outputs of an owner in a range of heights.
    pub(super) fn between(
        self,
        range: &OwnerRange,
        found: Vec<OwnedOutput>,
    ) -> Result<Vec<OwnedOutput>, StoreError> {
        let OwnerRange { heights, newest_first, least } = range;
        let ends_above = *newest_first
            && found.len() >= *least
            && found.iter().all(|output| output.height > self.0);
        self.require(ends_above || heights.is_empty() || *heights.start() > self.0).map(|()| found)
    }
}
