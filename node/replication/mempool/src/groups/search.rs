//! Looks for the true members of a group among all that claim its positions.
//!
//! If there are too many combinations to try them all, the search leaves out the claims of some clients. Without
//! the claims of a single stranger only the true members remain, however many false ones there are.
//!
//! A *claim* is a transaction that names a position in the group, as one client has sent it. A *combination* has one
//! claimant for each position. The true combination is the one whose member hashes give the hash of the group.

use std::{cmp::Reverse, collections::HashMap, sync::Arc};

use cairn_ledger::{
    ids::Hash,
    limits::GROUP_MEMBERS_MAX,
    terms::GroupMember,
    transaction::{Admitted, group},
};

use super::{Claim, GroupError};
use crate::ClientId;

/// Maximum number of combinations that one search hashes. Each member that arrives starts a search.
const COMBINATIONS_MAX: usize = 1024;

/// The claims that have the same member hash. They differ at most in signatures and white space.
struct Claimant<'c> {
    /// The claim that goes into the group. It is the shortest, because a stranger can enlarge a true member.
    shortest: &'c Claim,
    senders: Vec<ClientId>,
    /// Each of the `senders` has sent some number of claims in this group. This is the least of those numbers.
    fewest_claims: usize,
}

/// For each position of the group, the indexes of the claimants that are tried there.
type Selection = Vec<Vec<usize>>;

/// Finds the whole group of the member that has arrived, if these claims have it.
///
/// # Errors
/// [`GroupError::Crowded`] if none is found, and leaving out the client that claims most does not help: the
/// combinations are still too many, or there is no other client.
pub(super) fn find_group(
    arrival: &Claim,
    claims: &[Claim],
) -> Result<Option<Vec<Arc<Admitted>>>, GroupError> {
    let claim_counts = count_claims_by_client(claims);
    let claimants = merge_claims(claims, &claim_counts);
    let mut selections = vec![select(arrival, &claimants, |_| true)];
    let mut is_crowded = false;
    if count_combinations(&selections[0]) > COMBINATIONS_MAX {
        let mut clients: Vec<ClientId> = claim_counts.keys().copied().collect();
        clients.sort_by_cached_key(|client| Reverse(claim_counts[client]));
        // Leaves out one client at a time. If each member has its own client, and there is one stranger, there are at
        // most `GROUP_MEMBERS_MAX + 1` clients.
        for left_out in clients.iter().take(GROUP_MEMBERS_MAX + 1) {
            selections.push(select(arrival, &claimants, |claimant| {
                claimant.senders.iter().any(|sender| sender != left_out)
            }));
        }
        // `clients` begins with the client that has the most claims.
        let without_busiest_client = &selections[1];
        is_crowded =
            clients.len() == 1 || count_combinations(without_busiest_client) > COMBINATIONS_MAX;
        // Leaves out all clients with more than `max_claims` claims, which helps against several strangers. A client
        // that sends only true members has at most `GROUP_MEMBERS_MAX` claims.
        for max_claims in 1..=GROUP_MEMBERS_MAX {
            selections
                .push(select(arrival, &claimants, |claimant| claimant.fewest_claims <= max_claims));
        }
        // The smallest selections are tried first, and equal ones once.
        selections.sort_by(|a, b| {
            count_combinations(a).cmp(&count_combinations(b)).then_with(|| a.cmp(b))
        });
        selections.dedup();
    }
    let group_hash = arrival.position().hash;
    let all_combinations = selections.iter().flat_map(|selection| combinations(selection));
    for combination in all_combinations.take(COMBINATIONS_MAX) {
        let members = combination.iter().map(|index| claimants[*index].shortest);
        if group::combined(members.clone().map(Claim::member_hash)) == group_hash {
            return Ok(Some(members.map(|claim| Arc::clone(&claim.transaction)).collect()));
        }
    }
    if is_crowded { Err(GroupError::Crowded) } else { Ok(None) }
}

fn count_claims_by_client(claims: &[Claim]) -> HashMap<ClientId, usize> {
    let mut counts = HashMap::new();
    for claim in claims {
        *counts.entry(claim.client).or_insert(0) += 1;
    }
    counts
}

/// Returns the claimants in the order of their first claims.
fn merge_claims<'c>(
    claims: &'c [Claim],
    claim_counts: &HashMap<ClientId, usize>,
) -> Vec<Claimant<'c>> {
    let mut claimants: Vec<Claimant<'c>> = Vec::new();
    let mut index_by_hash: HashMap<Hash, usize> = HashMap::new();
    for claim in claims {
        let index = *index_by_hash.entry(claim.member_hash()).or_insert(claimants.len());
        if index == claimants.len() {
            claimants.push(Claimant {
                shortest: claim,
                senders: Vec::new(),
                fewest_claims: usize::MAX,
            });
        }
        let claimant = &mut claimants[index];
        claimant.senders.push(claim.client);
        claimant.fewest_claims = claimant.fewest_claims.min(claim_counts[&claim.client]);
        if claim.bytes() < claimant.shortest.bytes() {
            claimant.shortest = claim;
        }
    }
    claimants
}

/// Selects the member that has arrived for its own position, and the claimants that `is_kept` accepts for the others.
/// Only a combination with that member can complete a group now, so its rivals for the position are left out.
fn select(
    arrival: &Claim,
    claimants: &[Claimant<'_>],
    is_kept: impl Fn(&Claimant<'_>) -> bool,
) -> Selection {
    let GroupMember { index: arrival_position, size, .. } = arrival.position();
    let mut selection = vec![Vec::new(); size];
    for (index, claimant) in claimants.iter().enumerate() {
        let position = claimant.shortest.position().index;
        let is_arrival = claimant.shortest.member_hash() == arrival.member_hash();
        if is_arrival || (position != arrival_position && is_kept(claimant)) {
            selection[position].push(index);
        }
    }
    selection
}

fn count_combinations(selection: &[Vec<usize>]) -> usize {
    selection.iter().map(Vec::len).fold(1, usize::saturating_mul)
}

/// Each way to choose one claimant for each position. The number of a combination has one digit for each position.
fn combinations(selection: &[Vec<usize>]) -> impl Iterator<Item = Vec<usize>> {
    (0..count_combinations(selection)).map(move |mut number| {
        let mut combination = Vec::with_capacity(selection.len());
        for candidates in selection {
            combination.push(candidates[number % candidates.len()]);
            number /= candidates.len();
        }
        combination
    })
}
