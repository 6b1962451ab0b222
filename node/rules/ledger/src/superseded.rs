//! Released items that Cairn has replaced. Each one calls its successor, and is re-exported at its released path, so
//! that programs of earlier releases still compile. New code calls the successors.

use std::{convert::Infallible, sync::Arc};

use crate::{
    block::{
        Block, BlockReference, FederationLink, Header, HeaderDraft, HeaderFault, Tip, build_header,
        check_outcomes,
    },
    chain::Ancestry,
    cores::{Cores, OneCore},
    election::Electorate,
    execution::{Candidate, Decisions, Outcome, decide},
    federation::Member,
    genesis::{Genesis, Validator},
    ids::{ChainId, Hash, Height, OutputReference, Position, TransactionId},
    receipt::{BlockProof, Receipt, SetChange, digest_file},
    refusal::Refusal,
    registry::Registry,
    rules::{Checker, Reads, Time, View},
    signature::Sign,
    state::{Changes, RowSum, StateHash},
    transaction::{
        Parsed,
        build::{BuildError, propose_change},
    },
    trust::Trust,
    validator_set::ValidatorSet,
    vote::{Certificate, CertificateError},
    work::Meter,
};

/// Use [`build_header`].
#[doc(hidden)]
pub fn build(
    tip: &Tip,
    order_to: Position,
    candidates: &[Candidate],
    execution: &Execution,
    proposer: u16,
    time_ms: u64,
) -> Header {
    build_with(None, (tip, order_to), (candidates, execution), proposer, time_ms)
}

/// Use [`build_header`].
#[doc(hidden)]
pub fn build_with(
    federation: Option<FederationLink>,
    (tip, order_to): (&Tip, Position),
    (candidates, execution): (&[Candidate], &Execution),
    proposer: u16,
    now_ms: u64,
) -> Header {
    let draft = HeaderDraft { tip, order_to, federation, proposer, now_ms };
    build_header(&OneCore, draft, candidates, &execution.outcomes)
}

/// Use [`build_header`].
#[doc(hidden)]
pub fn build_on(
    cores: &impl Cores,
    (tip, order_to, federation): (&Tip, Position, Option<FederationLink>),
    (candidates, outcomes): (&[Candidate], &[Outcome]),
    (proposer, now_ms): (u16, u64),
) -> Header {
    let draft = HeaderDraft { tip, order_to, federation, proposer, now_ms };
    build_header(cores, draft, candidates, outcomes)
}

/// Use [`check_outcomes`].
#[doc(hidden)]
pub fn matches(
    header: &Header,
    candidates: &[Candidate],
    execution: &Execution,
) -> Result<(), HeaderFault> {
    check_outcomes(&OneCore, header, candidates, &execution.outcomes)
}

/// Use [`check_outcomes`].
#[doc(hidden)]
pub fn matches_on(
    cores: &impl Cores,
    header: &Header,
    (candidates, outcomes): (&[Candidate], &[Outcome]),
) -> Result<(), HeaderFault> {
    check_outcomes(cores, header, candidates, outcomes)
}

/// Use [`Decisions`].
#[doc(hidden)]
#[derive(Clone, Debug)]
pub struct Execution {
    /// One outcome for each transaction, in block order.
    pub outcomes: Vec<Outcome>,
    /// The changes to the state.
    pub changes: Changes,
}

/// Use [`decide`].
#[doc(hidden)]
pub fn decide_at<E>(
    read: impl FnMut(&Reads) -> Result<View, E>,
    electorate: &Electorate,
    time_ms: u64,
    transactions: &[Candidate],
) -> Result<Decisions, E> {
    let decisions = decide(read, electorate, time_ms, transactions, Meter::unlimited())?;
    Ok(decisions.expect("the meter has no limit"))
}

/// Use [`decide`], and then [`Decisions::changes`].
#[doc(hidden)]
pub fn execute_at<E>(
    read: impl FnMut(&Reads) -> Result<View, E>,
    state: &StateHash,
    electorate: &Electorate,
    time_ms: u64,
    transactions: &[Candidate],
) -> Result<Execution, E> {
    let decisions = decide_at(read, electorate, time_ms, transactions)?;
    let changes = decisions.changes(&OneCore, transactions, state.clone());
    Ok(Execution { outcomes: decisions.outcomes, changes })
}

/// Use [`decide`]. This function assumes the time 0, and a registry that has only the entries of `view`. That is
/// enough for protocols 1 and 2.
#[doc(hidden)]
pub fn execute(
    mut view: View,
    state: &StateHash,
    electorate: &Electorate,
    transactions: &[Candidate],
) -> Execution {
    // The first read returns the view, and all later ones return no rows.
    let read = |_: &Reads| Ok::<_, Infallible>(std::mem::take(&mut view));
    let Ok(execution) = execute_at(read, state, electorate, 0, transactions);
    execution
}

/// Use [`Checker::check`]. This function assumes what [`execute`] does.
#[doc(hidden)]
pub fn check(view: &View, transaction: &Parsed, electorate: &Electorate) -> Result<(), Refusal> {
    let read = |_: &Reads| Ok::<_, Infallible>(View::default());
    let Ok(result) = Registry::with(read, |registry| {
        Checker { electorate, registry, time: Time::of_block(0) }.check(view, transaction)
    });
    result
}

/// Use [`digest_file`].
#[doc(hidden)]
pub fn certified_digest(
    block: &Block,
    (state, path): (&StateHash, &[Hash]),
    voters: &ValidatorSet,
    changes: &[SetChange],
) -> Option<serde_json::Value> {
    digest_file(block, state, path, voters, changes)
}

/// Use [`propose_change`].
#[doc(hidden)]
pub fn proposal(
    change: &Member,
    seed: &str,
    (chain, voters): (ChainId, &[Validator]),
    proposer: &dyn Sign,
) -> Result<Vec<u8>, BuildError> {
    propose_change(change, seed, chain, voters, proposer)
}

impl Receipt {
    /// Use [`Receipt::new`].
    #[doc(hidden)]
    pub fn of(block: &Block, index: u32, genesis: &Genesis) -> Option<Self> {
        Self::new(block, index, genesis.set(), &[])
    }

    /// Use [`Receipt::new`].
    #[doc(hidden)]
    pub fn after(
        block: &Block,
        index: u32,
        voters: &ValidatorSet,
        changes: &[SetChange],
    ) -> Option<Self> {
        Self::new(block, index, voters, changes)
    }
}

impl BlockProof {
    /// Use [`BlockProof::receipt_for`].
    #[doc(hidden)]
    pub fn receipt(
        &self,
        (index, transaction): (u32, Arc<[u8]>),
        voters: &ValidatorSet,
        changes: &[SetChange],
    ) -> Option<Receipt> {
        self.receipt_for(index, transaction, voters, changes)
    }
}

impl<'a> Ancestry<'a> {
    /// Use [`Ancestry::with_voters`].
    #[doc(hidden)]
    pub fn new(
        trust: &'a Trust,
        (voters, since): (&'a ValidatorSet, Height),
        recoveries: &'a [BlockReference],
    ) -> Self {
        Self::with_voters(trust, voters, since, recoveries)
    }
}

impl Certificate {
    /// Use [`Certificate::verify_by`].
    #[doc(hidden)]
    pub fn verify(&self, genesis: &Genesis) -> Result<(), CertificateError> {
        self.verify_by(genesis.set())
    }
}

impl RowSum {
    /// Use [`RowSum::add_spent`].
    #[doc(hidden)]
    pub fn add_spender(&mut self, (output, spender): &(OutputReference, TransactionId)) {
        self.add_spent(output, spender);
    }
}
