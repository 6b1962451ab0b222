//! Many erasures, found by their targets.

use std::collections::HashMap;

use super::{CommittedErasure, Erasable, Mark, refused_names};
use crate::{block::Block, execution::Outcome, ids::TransactionId, transaction::claimed_id};

/// Committed erasures, in the order in which they were added.
#[derive(Clone, Debug, Default)]
pub struct ErasureSet {
    all: Vec<CommittedErasure>,
    by_target: HashMap<TransactionId, Vec<usize>>,
}

impl ErasureSet {
    /// Adds erasures.
    pub fn add(&mut self, erasures: impl IntoIterator<Item = CommittedErasure>) {
        for erasure in erasures {
            for target in &erasure.erasure.targets {
                self.by_target.entry(target.transaction).or_default().push(self.all.len());
            }
            self.all.push(erasure);
        }
    }

    /// The erasures.
    pub fn all(&self) -> &[CommittedErasure] {
        &self.all
    }

    /// The marks of those that cover a transaction.
    pub fn covering(&self, transaction: &Erasable) -> impl Iterator<Item = Mark> {
        let names = match transaction {
            Erasable::Committed { id, .. } => std::slice::from_ref(id),
            Erasable::Refused { names, .. } => names,
        };
        let named = names.iter().filter_map(|it| self.by_target.get(it)).flatten();
        named
            .map(|at| &self.all[*at])
            .filter(|it| it.erasure.covers(transaction).is_ok())
            .map(|it| it.mark)
    }

    /// Whether a transaction of a block has this mark rightly.
    pub fn proves(&self, block: &Block, index: u32, mark: Mark) -> bool {
        Erasable::at(block, index).is_ok_and(|it| self.covering(&it).any(|it| it == mark))
    }

    /// Erases the covered transactions that have no mark yet. Returns whether there was one.
    pub fn apply(&self, block: &mut Block) -> bool {
        if self.all.is_empty() {
            return false;
        }
        let named = block.unerased().filter(|(_, name)| self.by_target.contains_key(name));
        let mark = |index| Some((index, self.covering(&Erasable::at(block, index).ok()?).next()?));
        let due: Vec<_> = named.filter_map(|(index, _)| mark(index)).collect();
        due.into_iter().filter(|(index, mark)| block.erase(*index, *mark) == Ok(true)).count() > 0
    }
}

impl Block {
    /// The index of each transaction without a mark, with each id by which an erasure can name it.
    pub fn unerased(&self) -> impl Iterator<Item = (u32, TransactionId)> {
        (0..).zip(self.body.iter().zip(&self.outcomes)).flat_map(|(index, (bytes, outcome))| {
            let names = match outcome {
                _ if super::mark_of(bytes, outcome).is_some() => Vec::new(),
                Outcome::Committed => Vec::from_iter(claimed_id(bytes)),
                Outcome::Refused(_) => refused_names(bytes, outcome),
            };
            names.into_iter().map(move |name| (index, name))
        })
    }
}
