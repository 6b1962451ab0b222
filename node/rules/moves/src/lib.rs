//! Builds the transactions of links and moves, whose rules [`cairn_ledger::link`] explains.
//!
//! [`evidence_of_block`] proves the notices of one ledger, and [`Author::carry`] turns them into transactions for
//! the other one. The crate does no I/O and reads no clock, so validators, clients and the simulation share it.

mod author;
mod evidence;
mod plan;
mod state;

pub use author::Author;
pub use evidence::{
    evidence_of_block, evidence_of_executed, evidence_of_receipt, known_to, notices_of_block,
    proof_of_block,
};
pub use plan::{Attempt, Plan, answer};
pub use state::State;
