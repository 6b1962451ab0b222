//! Checks transactions against the stored state, as a next block would. Signatures are not checked.
//!
//! Admission uses these checks to refuse a transaction before it takes space in a block. *Steps* measure the work of a
//! check, and batches and blocks limit them (see [`cairn_ledger::work`]).

use std::{ops::Deref, sync::Arc};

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
    /// The checker of the ledger. A deadline has passed for it only if a stored block has reached it.
    pub rules: Checker<'c, 'r>,
    federation: FederationTip,
    /// The height of the next block.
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
        if self.rules.registry.meter.is_exceeded() {
            let why = format_args!(
                "takes more than {BATCH_STEPS_MAX} steps to check, with its group: send fewer values or classes at once, or simplify the schema"
            );
            return Err(Rule::ClassSchema.at("transaction", why));
        }
        Ok(checked)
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

    /// Checks the limits of the federation, the targets of an erasure, and the payment of a refund.
    pub fn check_admissible(&self, transaction: &Parsed) -> Result<(), Refusal> {
        if let Some(Declaration::Erasure(erasure)) = transaction.declaration() {
            self.query.check_targets(erasure)?;
        }
        self.query.check_refund(transaction)?;
        self.federation.record().admits(self.next, transaction)
    }
}

impl Query {
    /// Checks each transaction as if it were the only one in the next block.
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

    /// Notes the steps of transactions that enter the mempool without admission. It checks them for about the steps of
    /// one block. Each further transaction is not checked, and counts as a whole batch.
    pub fn count_steps(&self, transactions: &[Arc<Admitted>]) -> Result<(), StoreError> {
        let parsed = transactions.iter().map(|admitted| Admitted::deref(admitted));
        self.with_checks(parsed, |view, checks| {
            let mut sum = StepSum::default();
            for transaction in transactions {
                if sum.total() > BLOCK_STEPS_MAX {
                    transaction.note_steps(StepCount::of(BATCH_STEPS_MAX));
                    continue;
                }
                // Only the steps are wanted, so the verdict is dropped. The block decides whether the transaction is
                // valid.
                drop(checks.within_steps(|rules| rules.check_member(view, transaction)));
                transaction.note_steps(checks.steps());
                sum.add(checks.steps());
            }
        })
    }

    /// Calls `work` with the part of the state that these transactions need, and with the checks of the next block.
    pub fn with_checks<'a, T>(
        &self,
        transactions: impl IntoIterator<Item = &'a Parsed>,
        work: impl FnOnce(&View, &mut Checks<'_, '_>) -> T,
    ) -> Result<T, StoreError> {
        // The tip is read first. With a later time than the view's, a committed transaction could be
        // called expired.
        let tip = self.tip();
        let electorate = self.electorate();
        let view = self.store.view(&reads_for(transactions, &electorate))?;
        let time = Time { reached_ms: tip.time_ms, expected_ms: tip.next_time(clock::steady_ms()) };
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
}

/// The keys of the state that checking these transactions needs.
fn reads_for<'a>(
    transactions: impl IntoIterator<Item = &'a Parsed>,
    electorate: &Electorate,
) -> Reads {
    let mut reads = Reads::default();
    // Every CREATE needs the policy, whose search begins at number 1. On a chain without a policy, reading that key now
    // saves a second read.
    if electorate.rules().has_terms() {
        reads.outputs.push(registry::policy_key(1));
    }
    for transaction in transactions {
        rules::reads(transaction, electorate, &mut reads);
        // The registry may read a later state, in which a declaration would conflict with itself.
        if transaction.declaration().is_some()
            && let Some((key, _)) = transaction.entries().first()
        {
            reads.outputs.push(*key);
        }
    }
    reads
}
