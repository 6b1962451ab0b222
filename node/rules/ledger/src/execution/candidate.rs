//! The checks of a block's transactions that need no state: syntax and signatures.
//!
//! They turn the bytes of each transaction into a [`Candidate`], which [`super::decide`] then checks against the state.
//! An [erased](crate::erasure) transaction can no longer pass them, so a replay trusts the certificate of its block.

use std::sync::Arc;

use super::Outcome;
use crate::{
    block::Block,
    erasure::refused_id,
    ids::TransactionId,
    json::Strictness,
    refusal::Refusal,
    transaction::{Admitted, Parsed, admit, claimed_id, parse_all},
};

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

/// Validates the transactions of a block without state, by the strict rules, with all signatures in
/// one batch.
///
/// `find_admitted` returns the transaction that was admitted earlier with exactly these bytes, if there is
/// one. It is not validated again, because the result would be the same.
pub fn candidates(
    body: &[Arc<[u8]>],
    find_admitted: impl Fn(&[u8]) -> Option<Arc<Admitted>>,
) -> Vec<Candidate> {
    let admitted: Vec<_> = body.iter().map(|bytes| find_admitted(bytes)).collect();
    let mut unchecked = Vec::new();
    for (bytes, transaction) in body.iter().zip(&admitted) {
        if transaction.is_none() {
            unchecked.push(Arc::clone(bytes));
        }
    }
    let mut checked = validate(&unchecked).into_iter();
    let mut candidates = Vec::with_capacity(body.len());
    for transaction in admitted {
        candidates.push(match transaction {
            Some(transaction) => Candidate::Admitted(transaction),
            None => checked.next().expect("validate returns one result per transaction"),
        });
    }
    candidates
}

/// The [`candidates`] of a certified block, whose transactions may be erased. Never use it for a proposal.
///
/// An erased transaction that was committed is executed without its data. One that was refused keeps its recorded
/// outcome. So do all refused members of groups in that block: the erased transaction may have belonged to their group,
/// which would now look incomplete, and be refused for another reason than the block records.
pub fn replayed(
    block: &Block,
    find_admitted: impl Fn(&[u8]) -> Option<Arc<Admitted>>,
) -> Vec<Candidate> {
    restore_erased(block, candidates(&block.body, find_admitted))
}

/// Turns the [`candidates`] of a certified block into those of [`replayed`].
pub(crate) fn restore_erased(block: &Block, mut candidates: Vec<Candidate>) -> Vec<Candidate> {
    let mut has_erased_refusal = false;
    for (index, _) in block.marks() {
        // An invalid erased form of a committed transaction stays refused, so the replay contradicts the header.
        if let Some(certified) = certified_candidate(block, index as usize) {
            has_erased_refusal |= certified.admitted().is_none();
            candidates[index as usize] = certified;
        }
    }
    if has_erased_refusal {
        for (index, candidate) in candidates.iter_mut().enumerate() {
            let is_in_group = candidate.admitted().and_then(Parsed::group).is_some();
            // A committed member that is not erased has no certified candidate, and is executed as usual.
            if is_in_group && let Some(certified) = certified_candidate(block, index) {
                *candidate = certified;
            }
        }
    }
    candidates
}

/// The candidate that the recorded outcome vouches for. `None` for a committed transaction that is not erased.
fn certified_candidate(block: &Block, index: usize) -> Option<Candidate> {
    let bytes = Arc::clone(&block.body[index]);
    let outcome = &block.outcomes[index];
    match outcome {
        Outcome::Committed => Some(Candidate::Admitted(Arc::new(Admitted::from_erased(&bytes)?))),
        Outcome::Refused(recorded) => {
            let claimed_id = refused_id(&bytes, outcome);
            let refusal = Refusal::Certified(recorded.clone());
            Some(Candidate::Refused { bytes, claimed_id, refusal })
        }
    }
}

/// Parses transactions and verifies their signatures. Returns one candidate for each, in order.
fn validate(transactions: &[Arc<[u8]>]) -> Vec<Candidate> {
    let mut well_formed = Vec::with_capacity(transactions.len());
    // The slot of a well-formed transaction stays empty until its signatures are verified.
    let mut slots = Vec::with_capacity(transactions.len());
    for (bytes, result) in transactions.iter().zip(parse_all(transactions, Strictness::Strict)) {
        match result {
            Ok(parsed) => {
                well_formed.push(parsed);
                slots.push(None);
            }
            Err(refusal) => slots.push(Some(Candidate::Refused {
                bytes: Arc::clone(bytes),
                claimed_id: claimed_id(bytes),
                refusal,
            })),
        }
    }
    let mut verified = admit(well_formed).into_iter().map(|result| match result {
        Ok(transaction) => Candidate::Admitted(Arc::new(transaction)),
        Err(parsed) => Candidate::Refused {
            bytes: Arc::clone(parsed.bytes()),
            claimed_id: Some(parsed.id()),
            refusal: Refusal::SignatureInvalid,
        },
    });
    let mut next_verified = || verified.next().expect("admit returns one result per transaction");
    slots.into_iter().map(|malformed| malformed.unwrap_or_else(&mut next_verified)).collect()
}
