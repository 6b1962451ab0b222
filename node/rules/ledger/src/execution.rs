//! Executes the transactions of a block on a state: computes outcomes and changes, and stores
//! nothing.
//!
//! 1. [`candidates`] checks each transaction without the state.
//! 2. [`decide`] checks them against the state, in order, which gives their outcomes.
//! 3. [`Decisions::changes`] computes the rows to store, and the hash of the new state.
//!
//! *Steps* measure the work of the checks against the state, and a [`Meter`] counts them. The [`Electorate`] has the
//! voters of elections, and the protocol in force.

mod candidate;
mod changes;

use std::collections::HashSet;

pub(crate) use candidate::restore_erased;
pub use candidate::{Candidate, candidates, replayed};
pub use changes::Decisions;

use crate::{
    election::Electorate,
    federation::ObserverChange,
    ids::{OutputReference, PublicKey, TransactionId},
    protocol::Protocol,
    refusal::{RecordedRefusal, Refusal},
    registry::Registry,
    rules::{self, Checker, OutputRow, OutputState, Reads, Time, View},
    transaction::{Declaration, Output, Parsed, group},
    work::Meter,
};

/// The outcome of a transaction of a block.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The transaction is part of the ledger.
    Committed,
    /// The transaction changed nothing. Every validator records the same reason.
    Refused(RecordedRefusal),
}

/// The transactions of a block have taken more steps than their limit.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Overrun {
    /// The steps of each transaction, up to the first one that does not fit. The steps of a group count for its first
    /// member.
    pub steps: Vec<usize>,
}

/// Decides the outcomes of the transactions of a block with the time `time_ms`, in order: each one sees the changes
/// of those before it. `read` returns rows of the state before the block.
///
/// # Errors
/// The outer error is the first one of `read`. The inner one says that the block takes more steps than `meter` allows.
pub fn decide<E>(
    mut read: impl FnMut(&Reads) -> Result<View, E>,
    electorate: &Electorate,
    time_ms: u64,
    transactions: &[Candidate],
    meter: Meter,
) -> Result<Result<Decisions, Overrun>, E> {
    let view = read(&reads_of(transactions, electorate))?;
    let time = Time::of_block(time_ms);
    Registry::with(read, |registry| {
        registry.meter = meter;
        let block = BlockExecution { view, ..BlockExecution::default() };
        block.run(&mut Checker { electorate, registry, time }, transactions)
    })
}

/// The transactions whose outcome is [`Outcome::Committed`], in order.
pub fn committed<'a>(
    transactions: &'a [Candidate],
    outcomes: &'a [Outcome],
) -> impl Iterator<Item = &'a Parsed> {
    transactions
        .iter()
        .zip(outcomes)
        .filter(|(_, outcome)| **outcome == Outcome::Committed)
        .filter_map(|(candidate, _)| candidate.admitted())
}

/// The rows that executing these transactions reads, each once. They include outputs that one
/// transaction of the block creates and another spends, which are not in the state yet.
pub fn reads_of(transactions: &[Candidate], electorate: &Electorate) -> Reads {
    let mut reads = Reads::default();
    for transaction in transactions.iter().filter_map(Candidate::admitted) {
        // A row in the view is not counted as work. A program without protocol 7 cannot parse such a transaction, and so
        // reads no row for it.
        let is_unparsable = transaction.earliest_protocol().includes(Protocol::V7)
            && rules::refusal_until_upgrade(transaction, electorate).is_some();
        if !is_unparsable {
            rules::reads(transaction, electorate, &mut reads);
        }
    }
    reads.transactions.sort_unstable();
    reads.transactions.dedup();
    reads.outputs.sort_unstable();
    reads.outputs.dedup();
    reads
}

/// The row that the state stores for an output.
pub fn row_of(asset: TransactionId, output: &Output) -> OutputRow {
    OutputRow {
        asset,
        amount: output.amount,
        condition: output.condition.fingerprint(),
        owners: output.public_keys.as_slice().into(),
    }
}

/// A block while its transactions are decided.
#[derive(Default)]
struct BlockExecution {
    /// The rows as the next transaction must see them.
    view: View,
    /// The outputs of the view that this block has created.
    own_outputs: HashSet<OutputReference>,
    /// The member keys that have admitted or revoked an observer in this block.
    changed_observers: Vec<PublicKey>,
    /// The steps of each transaction, up to the last one that took any.
    steps: Vec<usize>,
    total_steps: usize,
    decisions: Decisions,
}

impl BlockExecution {
    fn run(
        mut self,
        checker: &mut Checker<'_, '_>,
        transactions: &[Candidate],
    ) -> Result<Decisions, Overrun> {
        let protocol = checker.electorate.rules();
        self.decisions.outcomes.reserve(transactions.len());
        while self.next_index() < transactions.len() {
            let undecided = &transactions[self.next_index()..];
            if let Some(members) = leading_group(undecided, protocol) {
                self.decide_group(checker, &members)?;
                continue;
            }
            match &undecided[0] {
                Candidate::Admitted(transaction) => self.decide_single(checker, transaction)?,
                // In the replay of a block with erased transactions, the recorded refusal stands: see `replayed`.
                Candidate::Refused { refusal: Refusal::Certified(recorded), .. } => {
                    self.refuse(recorded.clone());
                }
                Candidate::Refused { bytes, refusal, .. } => {
                    // The parser has the newest rules, but the block records the reason of the protocol in force.
                    let refusal = rules::refusal_of(bytes, refusal.clone(), checker.electorate);
                    self.refuse(refusal.record_in(protocol));
                }
            }
        }
        Ok(self.decisions)
    }

    /// The index of the first transaction that has no outcome yet.
    fn next_index(&self) -> usize {
        self.decisions.outcomes.len()
    }

    /// Decides the members of a whole group. Unlike [`Self::decide_single`], it need not look for a change of observers
    /// or a new policy: both come in declarations, and the parser refuses a declaration in a group (`MEMBER_RULES` in
    /// `transaction/reserved/combination.rs`).
    fn decide_group(
        &mut self,
        checker: &mut Checker<'_, '_>,
        members: &[&Parsed],
    ) -> Result<(), Overrun> {
        let results = checker.check_group(&self.view, members);
        self.count_steps(&checker.registry.meter)?;
        assert_eq!(results.len(), members.len(), "all members of a group are decided together");
        for (member, result) in members.iter().zip(results) {
            match result {
                Ok(()) => self.commit(member),
                Err(refusal) => self.refuse(refusal.record_in(checker.electorate.rules())),
            }
        }
        Ok(())
    }

    fn decide_single(
        &mut self,
        checker: &mut Checker<'_, '_>,
        transaction: &Parsed,
    ) -> Result<(), Overrun> {
        let result = checker.check(&self.view, transaction);
        self.count_steps(&checker.registry.meter)?;
        if let Err(refusal) = result.and_then(|()| self.note_observer_change(transaction)) {
            self.refuse(refusal.record_in(checker.electorate.rules()));
            return Ok(());
        }
        // The registry caches the policy, and later transactions of the block must see a new one. A policy comes by a
        // declaration, or in a delivery from the first shard.
        if let Some(Declaration::Policy(_) | Declaration::Delivery(_)) = transaction.declaration() {
            checker.registry.forget_policy();
        }
        self.commit(transaction);
        Ok(())
    }

    /// Charges the steps since the last call to the transaction that was just checked, and has no outcome yet.
    fn count_steps(&mut self, meter: &Meter) -> Result<(), Overrun> {
        let total = meter.count().total();
        if total > self.total_steps {
            let index = self.next_index();
            self.steps.resize(index, 0);
            self.steps.push(total - self.total_steps);
            self.total_steps = total;
        }
        if meter.is_exceeded() {
            return Err(Overrun { steps: std::mem::take(&mut self.steps) });
        }
        Ok(())
    }

    /// Notes that a member of the federation changes its observers, and refuses its second change in one block. The
    /// rules check each change against the federation before the block, so they have not seen the first one.
    fn note_observer_change(&mut self, transaction: &Parsed) -> Result<(), Refusal> {
        if ObserverChange::of(transaction).is_some() {
            // `Federation::check_observer_change` has made sure that one member key is the only signer.
            let member = transaction.inputs()[0].owners_before[0];
            if self.changed_observers.contains(&member) {
                return Err(ObserverChange::stale_refusal());
            }
            self.changed_observers.push(member);
        }
        Ok(())
    }

    fn refuse(&mut self, refusal: RecordedRefusal) {
        self.decisions.outcomes.push(Outcome::Refused(refusal));
    }

    fn commit(&mut self, transaction: &Parsed) {
        let Self { view, own_outputs, decisions, .. } = self;
        decisions.outcomes.push(Outcome::Committed);
        let id = transaction.id();
        // Later transactions of the block see this one as committed.
        view.transactions.insert(id, true);
        for spent in rules::spent_outputs(transaction) {
            match view.outputs.insert(spent, OutputState::Spent(id)) {
                Some(OutputState::Unspent(_)) if own_outputs.contains(&spent) => {
                    decisions.transient.insert(spent);
                }
                Some(OutputState::Unspent(row)) => decisions.removed.push((spent, row)),
                other => panic!("the rules let {id} spend {spent:?}, which is {other:?}"),
            }
        }
        // The state keeps an entry of the registry as a spent output, whose spender is the value.
        for (key, value) in transaction.entries() {
            view.outputs.insert(*key, OutputState::Spent(*value));
        }
        for (index, output) in (0..).zip(transaction.outputs()) {
            let created = OutputReference { transaction: id, index };
            // The view has a row for each output that a transaction of the block spends. Other new outputs need none,
            // and `Decisions::changes` adds them to the state.
            if let Some(state) = view.outputs.get_mut(&created) {
                *state = OutputState::Unspent(row_of(transaction.asset(), output));
                own_outputs.insert(created);
            }
        }
        // A retired or locked output is spent as soon as it is created, so no later transaction can spend it.
        if let Some(withdrawn) = withdrawn_output(transaction) {
            view.outputs.insert(withdrawn, OutputState::Spent(id));
            decisions.transient.insert(withdrawn);
        }
    }
}

/// The members of the whole group with which these transactions begin, if there is one.
fn leading_group(transactions: &[Candidate], protocol: Protocol) -> Option<Vec<&Parsed>> {
    group::leading(transactions.iter().map_while(|candidate| {
        let member = candidate.admitted()?;
        // This program parses the terms of all protocols. A validator that knows only the protocol in force fails to
        // parse a member with later terms of a register, and so sees no whole group. Both must record the same
        // refusals.
        //
        // Any other member needs no such test, unless it has syntax of protocol 7. All other terms of
        // later protocols belong to declarations and motions, which cannot be in a group. And before protocol 3 each
        // member is refused for its own syntax, in a group or not. A new term that a member may have needs a test here.
        let earliest = member.earliest_protocol();
        let is_parsable = protocol.includes(earliest)
            || (member.register_terms().is_none() && !earliest.includes(Protocol::V7));
        is_parsable.then_some(member)
    }))
}

/// The output that a transaction retires, or moves to another ledger. The transaction is its spender.
fn withdrawn_output(transaction: &Parsed) -> Option<OutputReference> {
    // `planted!` is false except in tests that plant this bug to prove that they find it.
    if planted!(RetiredStays) {
        return None;
    }
    transaction.withdrawn()
}

#[cfg(test)]
pub(crate) mod tests;
