//! Looks for the true members of a group among all that claim its positions.
//!
//! If there are too many combinations to try them all, the search leaves out the claims of some clients. Without
//! the claims of a single stranger only the true members remain, however many false ones there are.

use std::{cmp::Reverse, collections::HashMap, sync::Arc};

use cairn_ledger::{
    ids::Hash,
    limits::GROUP_MEMBERS_MAX,
    terms::GroupMember,
    transaction::{Admitted, group},
};

use super::{Claim, GroupError};
use crate::ClientId;

/// Maximum number of combinations of claimants that one arrival hashes.
const COMBINATIONS_MAX: usize = 1024;

/// The claims that have the same member hash. They differ at most in signatures and white space.
struct Claimant<'c> {
    shortest: &'c Claim,
    senders: Vec<ClientId>,
    /// The number of claims in this group of the sender that has fewest.
    fewest_claims: usize,
}

/// For each position, the indexes of the claimants that are tried there.
type Selection = Vec<Vec<usize>>;

/// The whole group of the member that has arrived, if these claims have it.
///
/// # Errors
/// [`GroupError::Crowded`] if none is found, and leaving out the client that claims most does not help: the
/// combinations are still too many, or there is no other client.
pub(super) fn whole(
    arrival: &Claim,
    claims: &[Claim],
) -> Result<Option<Vec<Arc<Admitted>>>, GroupError> {
    let GroupMember { hash, index, size } = arrival.position();
    let counts = claims_by_client(claims);
    let claimants = claimants(claims, &counts);
    let select = |is_kept: &dyn Fn(&Claimant<'_>) -> bool| {
        let mut selection: Selection = vec![Vec::new(); size];
        for (at, claimant) in claimants.iter().enumerate() {
            let position = claimant.shortest.position().index;
            let is_arrival = claimant.shortest.member_hash() == arrival.member_hash();
            if is_arrival || (position != index && is_kept(claimant)) {
                selection[position].push(at);
            }
        }
        selection
    };
    let mut selections = vec![select(&|_| true)];
    let mut is_crowded = false;
    if count(&selections[0]) > COMBINATIONS_MAX {
        let mut clients: Vec<ClientId> = counts.keys().copied().collect();
        clients.sort_by_cached_key(|client| Reverse(counts[client]));
        // The parties of a group and one stranger are at most so many clients.
        for client in clients.iter().take(GROUP_MEMBERS_MAX + 1) {
            selections.push(select(&|it| it.senders.iter().any(|sender| sender != client)));
        }
        let has_others = clients.len() > 1;
        is_crowded = !has_others || count(&selections[1]) > COMBINATIONS_MAX;
        for most in 1..=GROUP_MEMBERS_MAX {
            selections.push(select(&|it| it.fewest_claims <= most));
        }
        selections.sort_by(|a, b| count(a).cmp(&count(b)).then_with(|| a.cmp(b)));
        selections.dedup();
    }
    let mut tried =
        selections.iter().map(Vec::as_slice).flat_map(combinations).take(COMBINATIONS_MAX);
    let found = tried.find(|chosen| {
        group::combined(chosen.iter().map(|at| claimants[*at].shortest.member_hash())) == hash
    });
    let Some(chosen) = found else {
        return if is_crowded { Err(GroupError::Crowded) } else { Ok(None) };
    };
    Ok(Some(chosen.iter().map(|at| Arc::clone(&claimants[*at].shortest.transaction)).collect()))
}

fn claims_by_client(claims: &[Claim]) -> HashMap<ClientId, usize> {
    let mut counts = HashMap::new();
    for claim in claims {
        *counts.entry(claim.client).or_insert(0) += 1;
    }
    counts
}

/// The claimants in the order of their first claims.
fn claimants<'c>(claims: &'c [Claim], counts: &HashMap<ClientId, usize>) -> Vec<Claimant<'c>> {
    let mut claimants: Vec<Claimant<'c>> = Vec::new();
    let mut indexes: HashMap<Hash, usize> = HashMap::new();
    for claim in claims {
        let at = *indexes.entry(claim.member_hash()).or_insert(claimants.len());
        if at == claimants.len() {
            let senders = Vec::new();
            let fewest_claims = usize::MAX;
            claimants.push(Claimant { shortest: claim, senders, fewest_claims });
        }
        let claimant = &mut claimants[at];
        claimant.senders.push(claim.client);
        claimant.fewest_claims = claimant.fewest_claims.min(counts[&claim.client]);
        if claim.bytes() < claimant.shortest.bytes() {
            claimant.shortest = claim;
        }
    }
    claimants
}

/// The number of combinations.
fn count(selection: &[Vec<usize>]) -> usize {
    selection.iter().map(Vec::len).fold(1, usize::saturating_mul)
}

/// Each way to choose one claimant for each position.
fn combinations(selection: &[Vec<usize>]) -> impl Iterator<Item = Vec<usize>> {
    (0..count(selection)).map(move |mut number| {
        let mut chosen = Vec::with_capacity(selection.len());
        for position in selection {
            chosen.push(position[number % position.len()]);
            number /= position.len();
        }
        chosen
    })
}
