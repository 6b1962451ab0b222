//! Compares marks with the erasures that the chain has committed.

use std::{collections::BTreeMap, sync::Arc};

use super::{Erasable, Erasure, ErasureSet, Mark};
use crate::{
    block::{Block, Header, Place},
    execution::Outcome,
    ids::{Height, PublicKey},
    recovery::is_recovery,
    transaction::{Declaration, Parsed, parse_stored},
};

/// An erasure that a block has committed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommittedErasure {
    /// Its id, height and time, which the transactions that it covers get.
    pub mark: Mark,
    /// Its index in the block.
    pub index: u32,
    /// The keys that have signed it.
    pub signers: Vec<PublicKey>,
    /// Its ground and its targets.
    pub erasure: Erasure,
}

impl CommittedErasure {
    /// The erasure that a committed transaction of this block declares.
    pub fn of(header: &Header, index: u32, transaction: &Parsed) -> Option<Self> {
        let Some(Declaration::Erasure(erasure)) = transaction.declaration() else { return None };
        let Header { height, time_ms, .. } = *header;
        let mark = Mark { erasure: transaction.id(), height, time_ms };
        // A declaration is a CREATE, and so has exactly one input.
        let signers = transaction.signers(0).copied().collect();
        Some(Self { mark, index, signers, erasure: erasure.clone() })
    }

    /// Whether `mark` names this erasure, and this erasure covers the transaction.
    pub fn proves(&self, mark: Mark, transaction: &Erasable) -> bool {
        mark == self.mark && self.erasure.covers(transaction).is_ok()
    }
}

impl Block {
    /// The erasures that it commits, in order.
    pub fn erasures(&self) -> Vec<CommittedErasure> {
        // This test spares parsing most transactions. A sender can spell any letter as an escape.
        let may_declare = |text: &str| text.contains("\"erasure\"") || text.contains("\\u00");
        let mut erasures = Vec::new();
        for (index, (bytes, outcome)) in (0..).zip(self.body.iter().zip(&self.outcomes)) {
            if *outcome == Outcome::Committed
                && str::from_utf8(bytes).is_ok_and(may_declare)
                && let Ok(transaction) = parse_stored(Arc::clone(bytes))
                && let Some(erasure) = CommittedErasure::of(&self.header, index, &transaction)
            {
                erasures.push(erasure);
            }
        }
        erasures
    }
}

/// A mark that no committed erasure proves.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "transaction {} of block {} lacks its data, and block {} has no erasure {} that covers it",
    place.index, place.height, mark.height, mark.erasure
)]
pub struct FalseMark {
    /// The transaction that has it.
    pub place: Place,
    /// The erasure that the transaction claims.
    pub mark: Mark,
}

/// Checks all marks of a chain that is read from its first block on.
///
/// A restore to an earlier height keeps data erased, and its recovery takes back the erasure. So a mark is
/// *abandoned* instead of false if a recovery lies between its block and the one that it names. Any erasure that
/// covers its transaction proves such a mark, so members prove it by erasing again.
#[derive(Clone, Debug, Default)]
pub struct Claims {
    erasures: ErasureSet,
    /// The marks that wait for a later block, by the height of the erasure that they name.
    open: BTreeMap<Height, Vec<MarkedTransaction>>,
    last_recovery: Height,
    /// The transactions whose marks name a block without their erasure, after a recovery.
    abandoned: Vec<MarkedTransaction>,
}

#[derive(Clone, Debug)]
struct MarkedTransaction {
    place: Place,
    mark: Mark,
    transaction: Erasable,
}

impl Claims {
    /// Takes the next block.
    ///
    /// # Errors
    /// The first mark, of this block or an earlier one, that is now known to be false.
    pub fn note(&mut self, block: &Block) -> Result<(), FalseMark> {
        let height = block.header.height;
        if is_recovery(&block.header) {
            self.last_recovery = height;
        }
        self.erasures.add(block.erasures());
        for (index, mark) in block.marks() {
            let place = Place { height, index };
            let transaction = Erasable::at(block, index).map_err(|_| FalseMark { place, mark })?;
            self.open.entry(mark.height).or_default().push(MarkedTransaction {
                place,
                mark,
                transaction,
            });
        }
        while let Some(due) = self.open.first_entry()
            && *due.key() <= height
        {
            for marked in due.remove() {
                if self.erasures.covering(&marked.transaction).any(|mark| mark == marked.mark) {
                    continue;
                }
                if marked.place.height >= self.last_recovery {
                    return Err(FalseMark { place: marked.place, mark: marked.mark });
                }
                self.abandoned.push(marked);
            }
        }
        Ok(())
    }

    /// The marks that name an erasure above the last block, and are not abandoned.
    pub fn open(&self) -> impl Iterator<Item = (Place, Mark)> {
        let marks = self.open.values().flatten().map(|marked| (marked.place, marked.mark));
        marks.filter(|(place, _)| place.height >= self.last_recovery)
    }

    /// The number of abandoned marks that no erasure proves.
    pub fn abandoned(&self) -> usize {
        self.unproven().filter(|(place, _)| place.height < self.last_recovery).count()
    }

    /// The transactions with an open or abandoned mark that no erasure so far covers.
    pub fn unproven(&self) -> impl Iterator<Item = (Place, &Erasable)> {
        self.abandoned
            .iter()
            .chain(self.open.values().flatten())
            .filter(|marked| self.erasures.covering(&marked.transaction).next().is_none())
            .map(|marked| (marked.place, &marked.transaction))
    }

    /// The number of committed erasures so far.
    pub(crate) fn erasures(&self) -> usize {
        self.erasures.all().len()
    }
}
