//! The stages of a block in the executor: executed, valid, decided, stored.
//!
//! Each stage is a type, and becomes the next one. An [`ExecutedBlock`] has the outcomes of its transactions. A
//! [`ValidBlock`] also matches its header, a [`DecidedBlock`] has a certificate, and a [`StoredBlock`] is durable. The
//! *pool* is the threads of [`cairn_store::pool`].

use std::sync::{Arc, Weak};

use cairn_ledger::{
    block::{self, Block, Body, FederationLink, Header, HeaderFault, Tip},
    execution::{Candidate, Decisions, Outcome},
    federation::{FederationTip, is_named},
    ids::TransactionId,
    state::{Changes, StateHash},
    vote::Certificate,
};
use cairn_store::pool::{AllCores, Job};

/// Transactions that were executed on the tip.
#[derive(Debug)]
pub(crate) struct ExecutedBlock {
    pub(super) candidates: Arc<[Candidate]>,
    pub(super) decisions: Decisions,
    /// The federation after the block.
    pub(super) federation: FederationTip,
    /// What the header must say about the federation.
    pub(super) link: Option<FederationLink>,
}

impl ExecutedBlock {
    /// Checks that a header states the results of this execution.
    pub(super) fn check_against(&self, header: &Header) -> Result<(), HeaderFault> {
        block::check_outcomes(&AllCores, header, &self.candidates, &self.decisions.outcomes)?;
        if !is_named(header, self.link.as_ref()) {
            return Err(HeaderFault::Outcome("federation"));
        }
        Ok(())
    }

    /// Starts the work that only storing the block needs. That work neither reads nor changes the store. `state` is
    /// the hash of the state before the block.
    pub(super) fn into_valid(self, state: StateHash) -> ValidBlock {
        let Self { candidates, decisions, federation, link: _ } = self;
        let transactions = Arc::clone(&candidates);
        let storable = Job::start(candidates.len(), move || StorableParts {
            body: to_body(&transactions),
            ids: transactions.iter().map(transaction_id).collect(),
            changes: decisions.changes(&AllCores, &transactions, state),
            outcomes: decisions.outcomes,
        });
        ValidBlock { candidates, federation, storable }
    }
}

/// An executed block that matches its header.
pub(super) struct ValidBlock {
    pub(super) candidates: Arc<[Candidate]>,
    federation: FederationTip,
    storable: Job<StorableParts>,
}

/// The parts of a block that the pool computes during the votes.
struct StorableParts {
    body: Body,
    ids: Vec<Option<TransactionId>>,
    changes: Changes,
    outcomes: Vec<Outcome>,
}

impl ValidBlock {
    /// Waits for the pool to finish its work on the block.
    pub(super) fn into_decided(self, header: Header, certificate: Certificate) -> DecidedBlock {
        // `decided` and `end_block` record the block's id, which a proposer has only after it has built the header.
        let federation = self.federation.decided(&header);
        let StorableParts { body, ids, mut changes, outcomes } = self.storable.wait();
        changes.state.end_block(header.id());
        let tip = Tip::after(&header, changes.state.root());
        let block = Arc::new(Block { header, body, outcomes, certificate });
        let transactions = Arc::downgrade(&self.candidates);
        let stored = StoredBlock { block, tip, ids, transactions, federation };
        DecidedBlock { stored, changes, candidates: self.candidates }
    }
}

/// A block with its certificate, ready to be stored.
pub(super) struct DecidedBlock {
    /// The caller gets this after the write.
    pub(super) stored: StoredBlock,
    pub(super) changes: Changes,
    pub(super) candidates: Arc<[Candidate]>,
}

/// A block that was just stored.
#[derive(Clone, Debug)]
pub struct StoredBlock {
    /// It is durable in the store, with its certificate.
    pub block: Arc<Block>,
    /// The tip for the next block.
    pub tip: Tip,
    /// The ids of its transactions, as far as they are readable.
    pub ids: Vec<Option<TransactionId>>,
    /// Its transactions as they were executed, until the executor frees them.
    pub transactions: Weak<[Candidate]>,
    /// The federation for the next block.
    pub federation: FederationTip,
}

pub(super) fn to_body(candidates: &[Candidate]) -> Body {
    candidates.iter().map(|candidate| Arc::clone(candidate.bytes())).collect()
}

fn transaction_id(candidate: &Candidate) -> Option<TransactionId> {
    match candidate {
        Candidate::Admitted(transaction) => Some(transaction.id()),
        Candidate::Refused { claimed_id, .. } => *claimed_id,
    }
}
