//! What a header says about its transactions.

use super::{FederationLink, Header, HeaderFault, Tip, count_committed, leaf_in, whole_sizes};
use crate::{
    cores::{Cores, SHARE},
    execution::{Candidate, Outcome},
    ids::{Hash, Position},
    limits::{BLOCK_BYTES_MAX, BLOCK_TRANSACTIONS_MAX},
    merkle,
};

// The root over the roots of the shares is the root over all leaves.
const _: () = assert!(SHARE.is_power_of_two());

/// [`build_with`](super::build_with) on several cores. It needs only the outcomes.
///
/// # Panics
/// As [`build`](super::build).
pub fn build_on(
    cores: &impl Cores,
    (tip, order_to, federation): (&Tip, Position, Option<FederationLink>),
    decided: (&[Candidate], &[Outcome]),
    (proposer, time_ms): (u16, u64),
) -> Header {
    let Summary { transactions, committed, outcomes_root } =
        Summary::of(cores, federation.as_ref(), decided);
    assert!(transactions as usize <= BLOCK_TRANSACTIONS_MAX, "a block is cut within the limits");
    assert!(body_bytes(decided.0) <= BLOCK_BYTES_MAX, "a block is cut within the limits");
    let header = Header {
        chain: tip.chain,
        height: tip.height.next(),
        parent: tip.block,
        time_ms: tip.next_time(time_ms),
        proposer,
        order_from: tip.order,
        order_to,
        transactions,
        committed,
        outcomes_root,
        state_root: tip.state_root,
        federation,
    };
    assert!(header.has_valid_advance(), "a block takes at least one position of the log");
    header
}

/// [`matches`](super::matches()) on several cores. It needs only the outcomes.
pub fn matches_on(
    cores: &impl Cores,
    header: &Header,
    decided: (&[Candidate], &[Outcome]),
) -> Result<(), HeaderFault> {
    let bytes = body_bytes(decided.0);
    let whole = whole_sizes(decided.0.iter().map(Candidate::bytes), decided.1);
    if bytes > BLOCK_BYTES_MAX && whole.sum::<usize>() > BLOCK_BYTES_MAX {
        return Err(HeaderFault::TooLarge { bytes });
    }
    let Summary { transactions, committed, outcomes_root } =
        Summary::of(cores, header.federation.as_ref(), decided);
    let conditions = [
        ("transactions", header.transactions == transactions),
        ("committed", header.committed == committed),
        ("outcomes_root", header.outcomes_root == outcomes_root),
    ];
    let differs = conditions.iter().find(|(_, holds)| !holds);
    differs.map_or(Ok(()), |(what, _)| Err(HeaderFault::Outcome(what)))
}

fn body_bytes(candidates: &[Candidate]) -> usize {
    candidates.iter().map(|candidate| candidate.bytes().len()).sum()
}

struct Summary {
    transactions: u32,
    committed: u32,
    outcomes_root: Hash,
}

impl Summary {
    fn of(
        cores: &impl Cores,
        link: Option<&FederationLink>,
        decided: (&[Candidate], &[Outcome]),
    ) -> Self {
        let (candidates, outcomes) = decided;
        assert_eq!(candidates.len(), outcomes.len(), "these candidates are what was executed");
        let number = |at: usize| u32::try_from(at).expect("limits keep blocks far below 2^32");
        let leaf_at = |at: usize| match (&candidates[at], &outcomes[at]) {
            (Candidate::Admitted(transaction), Outcome::Committed) if link.is_some() => {
                transaction.leaf(number(at))
            }
            (candidate, outcome) => leaf_in(link, number(at), candidate.bytes(), outcome),
        };
        let subtrees = cores.map(candidates, |first, share| {
            let leaves: Vec<_> = (first..first + share.len()).map(leaf_at).collect();
            merkle::root(&leaves)
        });
        Self {
            transactions: number(candidates.len()),
            committed: count_committed(outcomes),
            outcomes_root: merkle::root(&subtrees),
        }
    }
}
