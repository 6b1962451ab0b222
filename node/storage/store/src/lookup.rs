//! The arguments and results of look-ups in a store's index.
//!
//! A long list is read in *parts*. A range selects one part, and says where it begins and in which order it goes.

use std::ops::RangeInclusive;

use cairn_ledger::{
    block::Place,
    ids::{Height, OutputReference, PublicKey, TransactionId},
    rules::OutputRow,
};

use crate::StoreError;

/// Selects the outputs of an owner.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Spent {
    /// Spent and unspent outputs.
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

impl AssetRange {
    /// Whether a transaction at this place is selected.
    pub fn contains(&self, place: Place) -> bool {
        let order = |place: Place| (place.height, place.index);
        let follows_start = self.after.is_none_or(|after| {
            if self.newest_first {
                order(place) < order(after)
            } else {
                order(place) > order(after)
            }
        });
        follows_start && place.height <= self.to
    }

    /// Selects from an asset's transactions, which are given in the order of the chain. Errors are
    /// returned, not filtered out.
    pub fn select(
        &self,
        places: impl DoubleEndedIterator<Item = Result<Place, StoreError>>,
    ) -> Result<Vec<Place>, StoreError> {
        let selected = places.filter(|place| match place {
            Ok(place) => self.contains(*place),
            Err(_) => true,
        });
        if self.newest_first {
            selected.rev().take(self.most).collect()
        } else {
            selected.take(self.most).collect()
        }
    }
}

/// Selects a part of an owner's outputs, spent or not.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OwnerRange {
    /// The blocks that have created the outputs.
    pub heights: RangeInclusive<Height>,
    /// Reverses the order of the chain.
    pub newest_first: bool,
    /// The part ends with the block in which it reaches this number of outputs.
    pub least: usize,
}

impl OwnerRange {
    /// Takes the outputs of whole blocks, until it has [`Self::least`] or more.
    pub(crate) fn take_whole_blocks(
        &self,
        outputs: impl Iterator<Item = Result<OwnedOutput, StoreError>>,
    ) -> Result<Vec<OwnedOutput>, StoreError> {
        let mut taken: Vec<OwnedOutput> = Vec::new();
        for output in outputs {
            let output = output?;
            let begins_block = taken.last().is_none_or(|last| last.height != output.height);
            if begins_block && taken.len() >= self.least {
                break;
            }
            taken.push(output);
        }
        Ok(taken)
    }
}

/// An output of an owner, spent or not.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct OwnedOutput {
    /// The block that has created it.
    pub height: Height,
    /// Its transaction and index.
    pub at: OutputReference,
}

/// A list of unspent outputs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UnspentList {
    /// The outputs that have this key among their owners.
    Owner(PublicKey),
    /// The outputs of this asset.
    Asset(TransactionId),
    /// The outputs of this asset that have this key among their owners.
    Holding(PublicKey, TransactionId),
}

impl UnspentList {
    /// The list of an owner, an asset or both; `None` without either.
    pub fn new(owner: Option<PublicKey>, asset: Option<TransactionId>) -> Option<Self> {
        match (owner, asset) {
            (Some(owner), Some(asset)) => Some(Self::Holding(owner, asset)),
            (Some(owner), None) => Some(Self::Owner(owner)),
            (None, asset) => asset.map(Self::Asset),
        }
    }

    /// Whether it has the unspent outputs of this asset with these owners.
    pub(crate) fn has(&self, asset: &TransactionId, owners: &[PublicKey]) -> bool {
        match self {
            Self::Owner(owner) => owners.contains(owner),
            Self::Asset(id) => id == asset,
            Self::Holding(owner, id) => id == asset && owners.contains(owner),
        }
    }
}

/// The place of an output in the chain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OutputPlace {
    /// The place of its transaction.
    pub transaction: Place,
    /// Its index in that transaction.
    pub index: u32,
}

/// Selects a part of a list of unspent outputs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct UnspentRange {
    /// Whose outputs are selected.
    pub list: UnspentList,
    /// The outputs that were unspent after this block; after the last one if it is not stored yet.
    pub as_of: Height,
    /// Reverses the order of the chain.
    pub newest_first: bool,
    /// Only those after this place, in the selected order.
    pub after: Option<OutputPlace>,
    /// The maximum number, at least 1.
    pub most: usize,
}

impl UnspentRange {
    /// A request ends after it has looked at so many outputs that it does not return, such as spent ones. That takes
    /// about half a second.
    pub const PASSED_MAX: usize = 100_000;

    /// The first outputs of a list, in the order of the chain.
    pub fn first(list: UnspentList, as_of: Height, most: usize) -> Self {
        Self { list, as_of, newest_first: false, after: None, most }
    }

    /// Whether a place comes after [`Self::after`], in the selected order.
    pub(crate) fn follows_start(&self, place: OutputPlace) -> bool {
        let order = |OutputPlace { transaction, index }: OutputPlace| {
            (transaction.height, transaction.index, index)
        };
        self.after.is_none_or(|after| {
            if self.newest_first {
                order(place) < order(after)
            } else {
                order(place) > order(after)
            }
        })
    }

    /// Joins the parts that `read` returns, until they have [`Self::most`] outputs or the list ends.
    pub fn read_all(
        self,
        read: impl Fn(&Self) -> Result<UnspentPart, StoreError>,
    ) -> Result<Vec<UnspentOutput>, StoreError> {
        Ok(self.join(usize::MAX, read)?.outputs)
    }

    /// Joins parts like [`Self::read_all`], but for a request: it also ends when it has passed
    /// [`Self::PASSED_MAX`] other outputs.
    pub fn read_bounded(
        self,
        read: impl Fn(&Self) -> Result<UnspentPart, StoreError>,
    ) -> Result<UnspentPart, StoreError> {
        self.join(Self::PASSED_MAX, read)
    }

    fn join(
        self,
        passed_max: usize,
        read: impl Fn(&Self) -> Result<UnspentPart, StoreError>,
    ) -> Result<UnspentPart, StoreError> {
        let mut all = UnspentPart::default();
        let mut rest = self;
        while rest.most > 0 && all.passed() < passed_max {
            let part = read(&rest)?;
            assert!(
                part.outputs.len() <= rest.most,
                "a part has no more outputs than were asked for"
            );
            rest.most -= part.outputs.len();
            rest.after = part.next;
            all.outputs.extend(part.outputs);
            all.examined += part.examined;
            all.next = part.next;
            if part.next.is_none() {
                break;
            }
        }
        Ok(all)
    }
}

/// An unspent output.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnspentOutput {
    /// The place of its transaction.
    pub place: Place,
    /// Its transaction and index.
    pub at: OutputReference,
    /// Its asset, amount and owners.
    pub row: OutputRow,
}

/// A part of a list of unspent outputs. It may be short, or empty, although the list goes on.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct UnspentPart {
    /// The outputs, in the selected order.
    pub outputs: Vec<UnspentOutput>,
    /// [`UnspentRange::after`] of the next part; `None` at the end of the list.
    pub next: Option<OutputPlace>,
    /// How many outputs were looked at for it. If the part has ended at the limit on the transactions that it reads,
    /// this is at least their number, so that transactions without an output of the list count as work too.
    pub examined: usize,
}

impl UnspentPart {
    /// How many outputs were looked at, and are not in it.
    pub fn passed(&self) -> usize {
        self.examined.saturating_sub(self.outputs.len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_ends_in_an_endless_history() {
        let place = OutputPlace { transaction: Place { height: Height(1), index: 0 }, index: 0 };
        let spent = UnspentPart { outputs: Vec::new(), next: Some(place), examined: 30_000 };
        let range = UnspentRange::first(UnspentList::Owner(PublicKey([1; 32])), Height(1), 5);
        let read = range.read_bounded(|_| Ok(spent.clone())).unwrap();
        assert_eq!((read.examined, read.next), (120_000, Some(place)));
    }
}
