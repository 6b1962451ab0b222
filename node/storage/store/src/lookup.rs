//! The arguments and results of look-ups in a store's index.

use cairn_ledger::{block::Place, ids::Height};

use crate::StoreError;

/// Selects the outputs of an owner.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Spent {
    /// All.
    Either,
    /// Only spent outputs.
    Yes,
    /// Only unspent outputs.
    No,
}

/// The stored outcome of a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Located {
    /// It was committed at this place.
    Committed(Place),
    /// It was refused at this place; the last one if it was refused several times.
    Refused(Place),
}

/// Selects a part of an asset's transactions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AssetRange {
    /// Up to this height.
    pub to: Height,
    /// Newest first, instead of the order of the chain.
    pub newest_first: bool,
    /// Only those after this one, in the selected order.
    pub after: Option<Place>,
    /// The maximum number.
    pub most: usize,
}

/// Another name of [`AssetRange`].
pub type Stretch = AssetRange;

impl AssetRange {
    /// Whether a transaction at this place is selected.
    pub fn holds(&self, place: Place) -> bool {
        let order = |place: Place| (place.height, place.index);
        let behind = self.after.is_none_or(|after| {
            if self.newest_first {
                order(place) < order(after)
            } else {
                order(place) > order(after)
            }
        });
        behind && place.height <= self.to
    }

    /// Selects from an asset's transactions, which are given in the order of the chain. Errors are
    /// returned, not filtered out.
    pub fn select(
        &self,
        places: impl DoubleEndedIterator<Item = Result<Place, StoreError>>,
    ) -> Result<Vec<Place>, StoreError> {
        let held = places.filter(|place| place.as_ref().map_or(true, |place| self.holds(*place)));
        if self.newest_first {
            held.rev().take(self.most).collect()
        } else {
            held.take(self.most).collect()
        }
    }
}
