//! Many erasures, found by their targets.

use std::collections::HashMap;

use super::{CommittedErasure, Erasable, Mark, mark_of, refused_names};
use crate::{block::Block, execution::Outcome, ids::TransactionId, transaction::claimed_id};

/// Committed erasures, in the order in which they were added.
#[derive(Clone, Debug, Default)]
pub struct ErasureSet {
    all: Vec<CommittedErasure>,
    /// The indexes in `all` of the erasures that name a transaction.
    by_target: HashMap<TransactionId, Vec<usize>>,
}

impl ErasureSet {
    /// Adds erasures after the earlier ones.
    pub fn add(&mut self, erasures: impl IntoIterator<Item = CommittedErasure>) {
        for erasure in erasures {
            for target in &erasure.erasure.targets {
                self.by_target.entry(target.transaction).or_default().push(self.all.len());
            }
            self.all.push(erasure);
        }
    }

    /// The erasures, in the order in which they were added.
    pub fn all(&self) -> &[CommittedErasure] {
        &self.all
    }

    /// The marks of the erasures that cover a transaction.
    pub fn covering(&self, transaction: &Erasable) -> impl Iterator<Item = Mark> {
        let names = match transaction {
            Erasable::Committed { id, .. } => std::slice::from_ref(id),
            Erasable::Refused { names, .. } => names,
        };
        let indexes = names.iter().filter_map(|name| self.by_target.get(name)).flatten();
        indexes
            .map(|index| &self.all[*index])
            .filter(|committed| committed.erasure.covers(transaction).is_ok())
            .map(|committed| committed.mark)
    }

    /// Whether the erasure that `mark` names is in the set, and covers the transaction at an index of a block.
    pub fn proves(&self, block: &Block, index: u32, mark: Mark) -> bool {
        let Ok(transaction) = Erasable::at(block, index) else { return false };
        self.covering(&transaction).any(|covering| covering == mark)
    }

    /// Erases the covered transactions that have no mark yet. Returns whether there was one.
    pub fn apply(&self, block: &mut Block) -> bool {
        if self.all.is_empty() {
            return false;
        }
        let mut due = Vec::new();
        for (index, name) in block.unerased() {
            if self.by_target.contains_key(&name)
                && let Ok(transaction) = Erasable::at(block, index)
                && let Some(mark) = self.covering(&transaction).next()
            {
                due.push((index, mark));
            }
        }
        let mut is_changed = false;
        for (index, mark) in due {
            is_changed |= block.erase(index, mark) == Ok(true);
        }
        is_changed
    }
}

impl Block {
    /// The index of each transaction without a mark, with each id by which an erasure can name it.
    pub fn unerased(&self) -> impl Iterator<Item = (u32, TransactionId)> {
        (0..).zip(self.body.iter().zip(&self.outcomes)).flat_map(|(index, (bytes, outcome))| {
            let names = if mark_of(bytes, outcome).is_some() {
                Vec::new()
            } else if *outcome == Outcome::Committed {
                Vec::from_iter(claimed_id(bytes))
            } else {
                refused_names(bytes, outcome)
            };
            names.into_iter().map(move |name| (index, name))
        })
    }
}
