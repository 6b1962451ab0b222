//! Builds a header over executed transactions, and checks that a header commits to their outcomes.

use super::{FederationLink, Header, HeaderFault, Tip, count_committed, leaf_in, whole_sizes};
use crate::{
    cores::{Cores, SHARE},
    execution::{Candidate, Outcome},
    ids::{Hash, Position},
    limits::{BLOCK_BYTES_MAX, BLOCK_TRANSACTIONS_MAX},
    merkle,
};

// `summarize` spreads the transactions over the cores, in shares of `SHARE` each, and computes a Merkle root for each
// share. The root over those roots equals the root over all leaves only if `SHARE` is a power of two.
const _: () = assert!(SHARE.is_power_of_two());

/// The parts of the next header that do not follow from its transactions.
#[derive(Clone, Debug)]
pub struct HeaderDraft<'a> {
    /// The chain that the block extends.
    pub tip: &'a Tip,
    /// The block's [`Header::order_to`]: its last position in the log or, from protocol 3 on, a count of batches.
    pub order_to: Position,
    /// The federation before and after the block; `None` in protocol 1.
    pub federation: Option<FederationLink>,
    /// The index of the proposer among the validators.
    pub proposer: u16,
    /// The time by the proposer's clock. The header gets [`Tip::next_time`] of it.
    pub now_ms: u64,
}

/// Builds the header of a block whose transactions are `candidates`, and were executed with these `outcomes`.
///
/// # Panics
/// When the block exceeds the limits, `order_to` is not allowed after the tip, or the outcomes are not one for each
/// candidate.
pub fn build_header(
    cores: &impl Cores,
    draft: HeaderDraft<'_>,
    candidates: &[Candidate],
    outcomes: &[Outcome],
) -> Header {
    let HeaderDraft { tip, order_to, federation, proposer, now_ms } = draft;
    let Summary { transactions, committed, outcomes_root } =
        summarize(cores, federation.as_ref(), candidates, outcomes);
    assert!(transactions as usize <= BLOCK_TRANSACTIONS_MAX, "a block is cut within the limits");
    assert!(body_bytes(candidates) <= BLOCK_BYTES_MAX, "a block is cut within the limits");
    let header = Header {
        chain: tip.chain,
        height: tip.height.next(),
        parent: tip.block,
        time_ms: tip.next_time(now_ms),
        proposer,
        order_from: tip.order,
        order_to,
        transactions,
        committed,
        outcomes_root,
        state_root: tip.state_root,
        federation,
    };
    assert!(header.has_valid_advance(), "the draft continues the log as its protocol requires");
    header
}

/// Checks that the `candidates` fit in a block, and that the header commits to them and to their `outcomes`.
///
/// # Panics
/// When the outcomes are not one for each candidate.
pub fn check_outcomes(
    cores: &impl Cores,
    header: &Header,
    candidates: &[Candidate],
    outcomes: &[Outcome],
) -> Result<(), HeaderFault> {
    // Erased transactions do not count toward the limit: they met it while they were whole, and their marks may have
    // made them larger. Finding them takes time, so it is done only if all transactions together exceed the limit.
    let bytes = body_bytes(candidates);
    let sizes = whole_sizes(candidates.iter().map(Candidate::bytes), outcomes);
    if bytes > BLOCK_BYTES_MAX && sizes.sum::<usize>() > BLOCK_BYTES_MAX {
        return Err(HeaderFault::TooLarge { bytes });
    }
    let summary = summarize(cores, header.federation.as_ref(), candidates, outcomes);
    if header.transactions != summary.transactions {
        return Err(HeaderFault::Outcome("transactions"));
    }
    if header.committed != summary.committed {
        return Err(HeaderFault::Outcome("committed"));
    }
    if header.outcomes_root != summary.outcomes_root {
        return Err(HeaderFault::Outcome("outcomes_root"));
    }
    Ok(())
}

fn body_bytes(candidates: &[Candidate]) -> usize {
    candidates.iter().map(|candidate| candidate.bytes().len()).sum()
}

/// The fields of a header that follow from its transactions.
struct Summary {
    transactions: u32,
    committed: u32,
    outcomes_root: Hash,
}

fn summarize(
    cores: &impl Cores,
    link: Option<&FederationLink>,
    candidates: &[Candidate],
    outcomes: &[Outcome],
) -> Summary {
    assert_eq!(candidates.len(), outcomes.len(), "these candidates are what was executed");
    let to_u32 = |number: usize| u32::try_from(number).expect("limits keep blocks far below 2^32");
    let leaf_at = |index: usize| match (&candidates[index], &outcomes[index]) {
        // Admission has already hashed the parts of the transaction. Protocol 1 has no link, and its leaves do not use
        // those hashes.
        (Candidate::Admitted(transaction), Outcome::Committed) if link.is_some() => {
            transaction.leaf(to_u32(index))
        }
        (candidate, outcome) => leaf_in(link, to_u32(index), candidate.bytes(), outcome),
    };
    let subtree_roots = cores.map(candidates, |first, share| {
        let leaves: Vec<_> = (first..first + share.len()).map(leaf_at).collect();
        merkle::root(&leaves)
    });
    Summary {
        transactions: to_u32(candidates.len()),
        committed: count_committed(outcomes),
        outcomes_root: merkle::root(&subtree_roots),
    }
}
