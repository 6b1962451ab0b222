//! Checks transactions against the stored state, as a next block would. Signatures are not checked.

use std::sync::Arc;

use cairn_base::clock;
use cairn_ledger::{
    election::Electorate,
    federation::FederationTip,
    ids::Height,
    refusal::Refusal,
    registry::{self, Registry},
    rules::{self, Checker, Reads, Time, View},
    transaction::{Declaration, Parsed},
};

use super::{Query, StoreError};

/// The rules of the next block, and the limits of the federation for its members' transactions.
pub struct Checks<'c, 'r> {
    /// The rules. A deadline has passed for them only if a stored block has reached it.
    pub rules: Checker<'c, 'r>,
    federation: FederationTip,
    next: Height,
    query: &'c Query,
}

impl Checks<'_, '_> {
    /// Checks a transaction that is alone. A member of a group is refused.
    pub fn alone(&mut self, view: &View, transaction: &Parsed) -> Result<(), Refusal> {
        self.rules.check(view, transaction)?;
        self.admits(transaction)
    }

    /// Checks the limits of the federation, and the targets of an erasure.
    pub fn admits(&self, transaction: &Parsed) -> Result<(), Refusal> {
        if let Some(Declaration::Erasure(erasure)) = transaction.declaration() {
            self.query.check_targets(erasure)?;
        }
        self.federation.record().admits(self.next, transaction)
    }
}

impl Query {
    /// Each result is that of a next block with this transaction alone.
    pub fn check<'a>(
        &self,
        transactions: impl IntoIterator<Item = &'a Parsed> + Clone,
    ) -> Result<Vec<Result<(), Refusal>>, StoreError> {
        self.with_checks(transactions.clone(), |view, checks| {
            transactions.into_iter().map(|transaction| checks.alone(view, transaction)).collect()
        })
    }

    /// Calls `work` with the rows of these transactions.
    pub fn with_checks<'a, T>(
        &self,
        transactions: impl IntoIterator<Item = &'a Parsed>,
        work: impl FnOnce(&View, &mut Checks<'_, '_>) -> T,
    ) -> Result<T, StoreError> {
        // The tip is read first. With a later time than the view's, a committed transaction could be
        // called expired.
        let tip = self.tip();
        let (view, electorate) = self.view(transactions)?;
        let time = Time { reached_ms: tip.time_ms, expected_ms: tip.next_time(clock::unix_ms()) };
        let (federation, next) = (self.history().tip(), tip.height.next());
        Registry::with(
            |reads| self.store.view(reads),
            |registry| {
                let rules = Checker { electorate: &electorate, registry, time };
                work(&view, &mut Checks { rules, federation, next, query: self })
            },
        )
    }

    /// The part of the state that checking these transactions needs, and the voters in elections.
    pub fn view<'a>(
        &self,
        transactions: impl IntoIterator<Item = &'a Parsed>,
    ) -> Result<(View, Arc<Electorate>), StoreError> {
        let electorate = self.electorate();
        let mut reads = Reads::default();
        // Every CREATE needs the policy. On a chain without one, this saves a second read.
        reads.outputs.extend(electorate.rules().has_terms().then(|| registry::policy_key(1)));
        for transaction in transactions {
            rules::reads(transaction, &electorate, &mut reads);
            // The registry may read a later state, in which a declaration would conflict with itself.
            let declared = transaction.declaration().and(transaction.entries().first());
            reads.outputs.extend(declared.map(|(key, _)| *key));
        }
        Ok((self.store.view(&reads)?, electorate))
    }
}
