//! Executes the transactions of a block on a state: computes outcomes and changes, and stores
//! nothing.

mod changes;

use std::{collections::HashSet, sync::Arc};

use crate::{
    block::Block,
    election::Electorate,
    erasure::refused_id,
    federation::ObserverChange,
    ids::{OutputReference, PublicKey, TransactionId},
    json::Strictness,
    protocol::Protocol,
    refusal::{RecordedRefusal, Refusal},
    registry::Registry,
    rules::{self, Checker, OutputRow, OutputState, Reads, Time, View},
    transaction::{Admitted, Declaration, Output, Parsed, admit, claimed_id, group, parse_all},
    work::Meter,
};

pub use changes::Decisions;

#[doc(hidden)]
pub use crate::superseded::{Execution, decide_at, execute, execute_at};

/// The outcome of a transaction of a block.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The transaction is part of the ledger.
    Committed,
    /// The transaction changed nothing. Every validator records the same reason.
    Refused(RecordedRefusal),
}

/// Transactions have taken more steps than their limit.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Overrun {
    /// The steps of each transaction, up to the first one that does not fit. Those of a group count for its first member.
    pub steps: Vec<usize>,
}

/// The steps of the transactions that were checked so far.
#[derive(Default)]
struct Progress {
    steps: Vec<usize>,
    total: usize,
}

impl Progress {
    /// Gives the steps since the last call to the transaction with this index.
    fn note(&mut self, index: usize, meter: &Meter) -> Result<(), Overrun> {
        let total = meter.count().total();
        if total > self.total {
            self.steps.resize(index, 0);
            self.steps.push(total - std::mem::replace(&mut self.total, total));
        }
        if meter.is_exceeded() {
            Err(Overrun { steps: std::mem::take(&mut self.steps) })
        } else {
            Ok(())
        }
    }
}

/// Validates the transactions of a block without state, by the strict rules, with all signatures in
/// one batch.
///
/// `known` returns the transaction that was admitted earlier with exactly these bytes, if there is
/// one. It is not validated again, because the result would be the same.
pub fn candidates(
    body: &[Arc<[u8]>],
    known: impl Fn(&[u8]) -> Option<Arc<Admitted>>,
) -> Vec<Candidate> {
    let known: Vec<_> = body.iter().map(|bytes| known(bytes)).collect();
    let new = body.iter().zip(&known).filter(|(_, known)| known.is_none());
    let new: Vec<_> = new.map(|(bytes, _)| Arc::clone(bytes)).collect();
    let mut checked = check(&new).into_iter();
    let mut next = || checked.next().expect("check returns one result per new transaction");
    known.into_iter().map(|known| known.map_or_else(&mut next, Candidate::Admitted)).collect()
}

/// The same for a certified block, whose transactions may be erased. Never use it for a proposal.
///
/// A committed one is executed without its data. A refused one keeps its recorded outcome, and so do the refused
/// members of groups in that block, because it may have been one of them.
pub fn replayed(block: &Block, known: impl Fn(&[u8]) -> Option<Arc<Admitted>>) -> Vec<Candidate> {
    with_erased(block, candidates(&block.body, known))
}

/// Turns the [`candidates`] of a certified block into those of [`replayed`].
pub(crate) fn with_erased(block: &Block, mut all: Vec<Candidate>) -> Vec<Candidate> {
    let mut lacks_refused = false;
    let certified = |at: usize| {
        let bytes = Arc::clone(&block.body[at]);
        let outcome = &block.outcomes[at];
        match outcome {
            Outcome::Committed => Admitted::erased(&bytes).map(|it| Candidate::Admitted(it.into())),
            Outcome::Refused(why) => {
                let claimed_id = refused_id(&bytes, outcome);
                let refusal = Refusal::Certified(why.clone());
                Some(Candidate::Refused { bytes, claimed_id, refusal })
            }
        }
    };
    for at in block.marks().map(|(index, _)| index as usize) {
        let Some(candidate) = certified(at) else { continue };
        lacks_refused |= candidate.admitted().is_none();
        all[at] = candidate;
    }
    for (at, candidate) in all.iter_mut().enumerate().filter(|_| lacks_refused) {
        let group = candidate.admitted().and_then(Parsed::group);
        if let Some(recorded) = group.and_then(|_| certified(at)) {
            *candidate = recorded;
        }
    }
    all
}

fn check(new: &[Arc<[u8]>]) -> Vec<Candidate> {
    let mut unchecked = Vec::with_capacity(new.len());
    let read = |(bytes, answer): (&Arc<[u8]>, _)| match answer {
        Ok(parsed) => {
            unchecked.push(parsed);
            None
        }
        Err(refusal) => {
            let (bytes, claimed_id) = (Arc::clone(bytes), claimed_id(bytes));
            Some(Candidate::Refused { bytes, claimed_id, refusal })
        }
    };
    let refused: Vec<_> = new.iter().zip(parse_all(new, Strictness::Strict)).map(read).collect();
    let mut admitted = admit(unchecked).into_iter().map(|answer| match answer {
        Ok(transaction) => Candidate::Admitted(Arc::new(transaction)),
        Err(parsed) => Candidate::Refused {
            bytes: Arc::clone(parsed.bytes()),
            claimed_id: Some(parsed.id()),
            refusal: Refusal::SignatureInvalid,
        },
    });
    let mut next = || admitted.next().expect("admit returns one result per transaction");
    refused.into_iter().map(|refused| refused.unwrap_or_else(&mut next)).collect()
}

/// Decides the outcomes of the transactions of a block with the time `time_ms`, in order: each one sees the changes
/// of those before it. `read` returns rows of the state before the block. [`Decisions::changes`] then gives the
/// changes to that state.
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
        run(view, Checker { electorate, registry, time }, transactions)
    })
}

fn run(
    view: View,
    mut checker: Checker<'_, '_>,
    transactions: &[Candidate],
) -> Result<Decisions, Overrun> {
    let mut block = BlockExecution { view, ..BlockExecution::default() };
    let protocol = checker.electorate.rules();
    block.decisions.outcomes.reserve(transactions.len());
    let mut progress = Progress::default();
    while let rest @ [next, ..] = &transactions[block.decisions.outcomes.len()..] {
        // The parser of an earlier protocol refuses a member with the terms of a register, so its group is not whole.
        let is_known = |it: &&Parsed| {
            it.register_terms().is_none() || protocol.includes(it.earliest_protocol())
        };
        if let Some(members) =
            group::leading(rest.iter().map_while(|it| it.admitted().filter(is_known)))
        {
            let results = checker.check_group(&block.view, &members);
            progress.note(block.decisions.outcomes.len(), &checker.registry.meter)?;
            assert_eq!(results.len(), members.len(), "all members of a group are decided together");
            for (member, result) in members.iter().zip(results) {
                block.decide(member, result, protocol);
            }
            continue;
        }
        match next {
            Candidate::Refused { refusal: Refusal::Certified(why), .. } => {
                block.decisions.outcomes.push(Outcome::Refused(why.clone()));
            }
            Candidate::Refused { bytes, refusal, .. } => {
                let refusal = rules::refusal_of(bytes, refusal.clone(), checker.electorate);
                block.decisions.outcomes.push(Outcome::Refused(refusal.record_in(protocol)));
            }
            Candidate::Admitted(transaction) => {
                let result = checker.check(&block.view, transaction);
                progress.note(block.decisions.outcomes.len(), &checker.registry.meter)?;
                let result = result.and_then(|()| block.note_observer_change(transaction));
                if let (Ok(()), Some(Declaration::Policy(_) | Declaration::Delivery(_))) =
                    (&result, transaction.declaration())
                {
                    checker.registry.forget_policy();
                }
                block.decide(transaction, result, protocol);
            }
        }
    }
    Ok(block.decisions)
}

/// The committed ones of executed transactions, in order.
pub fn committed<'a>(
    transactions: &'a [Candidate],
    outcomes: &'a [Outcome],
) -> impl Iterator<Item = &'a Parsed> {
    transactions.iter().zip(outcomes).filter_map(|(candidate, outcome)| {
        match (candidate, outcome) {
            (Candidate::Admitted(transaction), Outcome::Committed) => Some(&***transaction),
            (Candidate::Admitted(_) | Candidate::Refused { .. }, _) => None,
        }
    })
}

/// The rows that executing these transactions reads, each once. They include outputs that one
/// transaction of the block creates and another spends, which are not in the state yet.
pub fn reads_of(transactions: &[Candidate], electorate: &Electorate) -> Reads {
    let mut reads = Reads::default();
    for candidate in transactions {
        if let Candidate::Admitted(transaction) = candidate {
            rules::reads(transaction, electorate, &mut reads);
        }
    }
    reads.transactions.sort_unstable();
    reads.transactions.dedup();
    reads.outputs.sort_unstable();
    reads.outputs.dedup();
    reads
}

/// A block while its transactions are decided.
#[derive(Default)]
struct BlockExecution {
    /// The rows as the next transaction must see them.
    view: View,
    /// The outputs of the view that this block has created.
    own_outputs: HashSet<OutputReference>,
    /// The members that have admitted or revoked an observer in this block.
    changed_observers: Vec<PublicKey>,
    decisions: Decisions,
}

impl BlockExecution {
    /// Refuses a member's second change of observers: both were checked against the record before the block.
    fn note_observer_change(&mut self, transaction: &Parsed) -> Result<(), Refusal> {
        if ObserverChange::of(transaction).is_some() {
            let member = transaction.inputs()[0].owners_before[0];
            if self.changed_observers.contains(&member) {
                return Err(ObserverChange::stale());
            }
            self.changed_observers.push(member);
        }
        Ok(())
    }

    fn decide(&mut self, transaction: &Parsed, result: Result<(), Refusal>, protocol: Protocol) {
        match result {
            Ok(()) => self.commit(transaction),
            Err(why) => self.decisions.outcomes.push(Outcome::Refused(why.record_in(protocol))),
        }
    }

    fn commit(&mut self, transaction: &Parsed) {
        let Self { view, own_outputs, decisions, .. } = self;
        decisions.outcomes.push(Outcome::Committed);
        let id = transaction.id();
        view.transactions.insert(id, true);
        for at in transaction.inputs().iter().filter_map(|input| input.spends) {
            match view.outputs.insert(at, OutputState::Spent(id)) {
                Some(OutputState::Unspent(_)) if own_outputs.contains(&at) => {
                    decisions.transient.insert(at);
                }
                Some(OutputState::Unspent(row)) => decisions.removed.push((at, row)),
                other => panic!("the rules let {id} spend {at:?}, which is {other:?}"),
            }
        }
        for (key, value) in transaction.entries() {
            view.outputs.insert(*key, OutputState::Spent(*value));
        }
        for (index, output) in (0..).zip(transaction.outputs()) {
            let at = OutputReference { transaction: id, index };
            // The view has every output that a transaction of the block reads.
            if let Some(state) = view.outputs.get_mut(&at) {
                *state = OutputState::Unspent(row_of(transaction.asset(), output));
                own_outputs.insert(at);
            }
        }
        if let Some(at) = withdrawn(transaction) {
            view.outputs.insert(at, OutputState::Spent(id));
            decisions.transient.insert(at);
        }
    }
}

fn withdrawn(transaction: &Parsed) -> Option<OutputReference> {
    transaction.withdrawn().filter(|_| !planted!(RetiredStays))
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

/// A transaction of a block that is to be executed.
#[derive(Clone, Debug)]
pub enum Candidate {
    /// Valid without regard to the state.
    Admitted(Arc<Admitted>),
    /// Refused before execution. The block contains its bytes and the reason.
    Refused {
        /// The bytes as they were ordered.
        bytes: Arc<[u8]>,
        /// The id that the bytes claim, if it can be read. It identifies the transaction to its
        /// submitter.
        claimed_id: Option<TransactionId>,
        /// The reason in the newest protocol.
        refusal: Refusal,
    },
}

impl Candidate {
    /// The transaction, if it is valid without regard to the state.
    pub fn admitted(&self) -> Option<&Parsed> {
        match self {
            Self::Admitted(transaction) => Some(transaction),
            Self::Refused { .. } => None,
        }
    }

    /// The bytes as they were ordered.
    pub fn bytes(&self) -> &Arc<[u8]> {
        match self {
            Self::Admitted(transaction) => transaction.bytes(),
            Self::Refused { bytes, .. } => bytes,
        }
    }
}

#[cfg(test)]
pub(crate) mod tests;
