//! Checks transactions against the stored state, as a next block would. Signatures are not checked.

use std::sync::Arc;

use cairn_base::clock;
use cairn_ledger::{
    election::Electorate,
    federation::FederationTip,
    ids::Height,
    limits::{BATCH_STEPS_MAX, BLOCK_STEPS_MAX},
    refusal::{Refusal, Rule},
    registry::{self, Registry},
    rules::{self, Checker, Reads, Time, View},
    transaction::{Admitted, Declaration, Parsed},
    work::{Meter, StepCount, StepSum},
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

impl<'c, 'r> Checks<'c, 'r> {
    /// Applies the rules to one transaction or group.
    ///
    /// # Errors
    /// When that takes more steps than a batch may have. This protects chains of every protocol.
    pub fn within_steps<T>(
        &mut self,
        check: impl FnOnce(&mut Checker<'c, 'r>) -> T,
    ) -> Result<T, Refusal> {
        self.rules.registry.meter = Meter::up_to(BATCH_STEPS_MAX);
        let checked = check(&mut self.rules);
        let why = format_args!(
            "takes more than {BATCH_STEPS_MAX} steps to check, with its group: send fewer values or classes at once, or simplify the schema"
        );
        if self.rules.registry.meter.is_exceeded() {
            Err(Rule::ClassSchema.at("transaction", why))
        } else {
            Ok(checked)
        }
    }

    /// The steps of the last [`Self::within_steps`].
    pub fn steps(&self) -> StepCount {
        self.rules.registry.meter.count()
    }

    /// Checks a transaction that is alone. A member of a group is refused.
    pub fn check_alone(&mut self, view: &View, transaction: &Parsed) -> Result<(), Refusal> {
        self.within_steps(|rules| rules.check(view, transaction))??;
        self.check_admissible(transaction)
    }

    /// Checks the limits of the federation, and the targets of an erasure.
    pub fn check_admissible(&self, transaction: &Parsed) -> Result<(), Refusal> {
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
            transactions
                .into_iter()
                .map(|transaction| checks.check_alone(view, transaction))
                .collect()
        })
    }

    /// Notes the steps of transactions that enter the mempool without admission. It takes about the steps of a block;
    /// each further transaction counts as a whole batch.
    pub fn count_steps(&self, transactions: &[Arc<Admitted>]) -> Result<(), StoreError> {
        self.with_checks(transactions.iter().map(|it| &***it), |view, checks| {
            let mut sum = StepSum::default();
            for transaction in transactions {
                if sum.total() > BLOCK_STEPS_MAX {
                    transaction.note_steps(StepCount::of(BATCH_STEPS_MAX));
                    continue;
                }
                // The block decides whether it is valid.
                drop(checks.within_steps(|rules| rules.check_member(view, transaction)));
                transaction.note_steps(checks.steps());
                sum.add(checks.steps());
            }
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
        let federation = self.history().tip();
        let next = tip.height.next();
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
